/* Which pageserver should have a volume, and which ones are drained. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/path.h"
#include "fs/node/drained_list.h"
#include "fs/node/peers.h"
#include "fs/volume/scratch_dir.h"

#define VOLUMES 3000
#define THREE   "db1:5455+db2:5455+db3:5455"

static struct pfs_placement parsed(const char *list)
{
    struct pfs_placement p;

    assert_int_equal(pfs_placement_parse(list, &p), 0);
    return p;
}

static unsigned choose(const struct pfs_placement *p, unsigned live, unsigned drained, unsigned n)
{
    uint8_t uuid[16] = {0};

    pfs_put32(uuid, n);
    return pfs_placement_choose(p, live, drained, uuid);
}

static void test_placement__spreads_evenly_and_moves_only_what_it_must(void **state)
{
    const struct pfs_placement p = parsed(THREE);
    unsigned of_all[3] = {0}, of_two[3] = {0};

    (void)state;
    for (unsigned n = 0; n < VOLUMES; n++) {
        const unsigned usual = choose(&p, 7, 0, n), without_first = choose(&p, 6, 0, n);

        of_all[usual]++;
        of_two[without_first]++;
        assert_true(usual == 0 || without_first == usual);
        assert_int_equal(choose(&p, 7, 1, n), without_first);
    }
    for (unsigned i = 0; i < 3; i++)
        assert_in_range(of_all[i], VOLUMES / 3 * 9 / 10, VOLUMES / 3 * 11 / 10);
    assert_int_equal(of_two[0], 0);
    assert_in_range(of_two[1], VOLUMES / 2 * 9 / 10, VOLUMES / 2 * 11 / 10);
}

static void test_placement__is_the_same_in_any_order_and_version(void **state)
{
    const struct pfs_placement p = parsed(THREE), q = parsed("db3:5455+db2:5455+db1:5455");
    char chosen[21] = "";

    (void)state;
    for (unsigned n = 0; n < 20; n++) {
        assert_int_equal(choose(&p, 7, 0, n), 2 - choose(&q, 7, 0, n));
        chosen[n] = (char)('0' + choose(&p, 7, 0, n));
    }
    assert_string_equal(chosen, "20100202120212111001");
}

static void test_placement__a_drained_one_is_better_than_none(void **state)
{
    const struct pfs_placement p = parsed(THREE);

    (void)state;
    for (unsigned n = 0; n < 20; n++)
        assert_int_equal(choose(&p, 2, 2, n), 1);
}

static void test_placement__finds_a_host_and_refuses_bad_lists(void **state)
{
    struct pfs_placement p = parsed("a:1+a:2+[::1]:1+b:1");
    struct pfs_path many = {"a:1"};
    unsigned index = 0;

    (void)state;
    assert_int_equal(pfs_placement_find(&p, "b", &index), 0);
    assert_int_equal(index, 3);
    assert_int_equal(pfs_placement_find(&p, "a:2", &index), 0);
    assert_int_equal(index, 1);
    assert_int_equal(pfs_placement_find(&p, "::1", &index), 0);
    assert_int_equal(pfs_placement_find(&p, "a", &index), PFS_EINVAL);
    assert_int_equal(pfs_placement_find(&p, "c", &index), PFS_ENOENT);
    assert_int_equal(pfs_placement_parse("", &p), PFS_EINVAL);
    assert_int_equal(pfs_placement_parse("a:1+b", &p), PFS_EINVAL);
    assert_int_equal(pfs_placement_parse("a:1+a:1", &p), PFS_EINVAL);
    for (unsigned i = 0; i < PFS_PAGESERVERS_MAX; i++)
        many = pfs_path("%s+b:%u", many.s, i);
    assert_int_equal(pfs_placement_parse(many.s, &p), PFS_EINVAL);
}

static void test_placement__readers_are_in_other_zones_first(void **state)
{
    static const struct {
        const char *zones[4];
        unsigned candidates, wanted, n, n_zones;
    } rows[] = {
        {{"", "", "", ""}, 15, 0, 2, 1},     {{"", "", "", ""}, 15, 3, 3, 1},
        {{"a", "a", "a", "a"}, 15, 0, 2, 1}, {{"a", "a", "a", "b"}, 15, 0, 2, 2},
        {{"a", "a", "b", "c"}, 15, 0, 3, 3}, {{"a", "a", "b", "c"}, 15, 1, 1, 1},
        {{"a", "a", "b", "b"}, 15, 2, 2, 2}, {{"a", "a", "b", "b"}, 15, 9, 4, 2},
        {{"a", "a", "b", "c"}, 7, 0, 2, 2},  {{"a", "a", "b", "c"}, 3, 3, 2, 1},
        {{"", "", "", ""}, 15, 1, 1, 1},     {{"", "", "", ""}, 1, 0, 1, 1},
    };
    const struct pfs_placement p = parsed(THREE "+db4:5455");

    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++)
        for (unsigned volume = 0; volume < 50; volume++) {
            struct pfs_reader_choice c = {.owner = choose(&p, rows[i].candidates, 0, volume),
                                          .candidates = rows[i].candidates,
                                          .wanted = rows[i].wanted};
            unsigned readers[PFS_PAGESERVERS_MAX], elsewhere = 0;
            uint8_t uuid[16] = {0};

            pfs_put32(uuid, volume);
            memcpy(c.zones, rows[i].zones, sizeof(rows[i].zones));
            assert_int_equal(pfs_placement_readers(&p, &c, uuid, readers), rows[i].n);
            assert_int_equal(readers[0], c.owner);
            for (unsigned k = 1; k < rows[i].n_zones; k++)
                for (unsigned before = 0; before < k; before++)
                    assert_string_not_equal(c.zones[readers[k]], c.zones[readers[before]]);
            for (unsigned k = 0; k < p.n; k++)
                elsewhere |= (unsigned)(strcmp(c.zones[k], c.zones[c.owner]) != 0) << k;
            if (rows[i].n_zones > 1) /* the standby gets the volume if the owner's zone is lost */
                assert_int_equal(readers[1], choose(&p, c.candidates & elsewhere, 0, volume));
        }
}

/* --- with a store ----------------------------------------------------------------------------- */

static int setup(void **state)
{
    char dir[] = "/tmp/test-placement.XXXXXX";

    return !mkdtemp(dir) || pfs_objstore_open(dir, NULL, (struct pfs_objstore **)state);
}

static int teardown(void **state)
{
    struct pfs_objstore *store = *state;

    pfs_scratch_dir_remove(strstr(store->url, "/tmp/test-placement."));
    pfs_objstore_close(store);
    return 0;
}

static void test_placement__the_last_one_cannot_be_drained(void **state)
{
    const struct pfs_placement p = parsed(THREE), q = parsed("db2:5455+db4:5455");
    struct pfs_drained first, d;

    assert_int_equal(pfs_drained_change(*state, &p, 1, true, 7, &first), 0);
    assert_int_equal(pfs_drained_change(*state, &p, 1, true, 7, &d), 0);
    assert_int_equal(d.sequence, first.sequence);
    assert_int_equal(pfs_drained_change(*state, &p, 0, true, 3, &d), PFS_EBUSY);
    assert_int_equal(pfs_drained_change(*state, &p, 0, true, 7, &d), 0);
    assert_int_equal(pfs_drained_change(*state, &p, 2, true, 7, &d), PFS_EBUSY);
    assert_int_equal(pfs_drained_change(*state, &q, 0, false, 3, &d), 0);
    assert_int_equal(pfs_drained_read(*state, &p, &d), 0);
    assert_int_equal(d.which, 1);
    assert_true(d.sequence > first.sequence);
}

static void test_placement__a_pageserver_finds_itself_in_the_list(void **state)
{
    struct pfs_peers_config config = {
        .list = "127.0.0.1:1+127.0.0.1:2", .listen = "[::]:2", .store = *state};
    struct pfs_peers *peers;

    assert_int_equal(pfs_peers_create(&config, &peers), 0);
    assert_string_equal(pfs_peers_self(peers), "127.0.0.1:2");
    pfs_peers_destroy(peers);
    config.list = "127.0.0.1:2+127.0.0.2:2";
    assert_int_equal(pfs_peers_create(&config, &peers), PFS_EINVAL);
    assert_non_null(strstr(pfs_err_message(), "--advertise"));
    config.advertise = "127.0.0.2";
    assert_int_equal(pfs_peers_create(&config, &peers), 0);
    assert_string_equal(pfs_peers_self(peers), "127.0.0.2:2");
    pfs_peers_destroy(peers);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_placement__spreads_evenly_and_moves_only_what_it_must),
        cmocka_unit_test(test_placement__is_the_same_in_any_order_and_version),
        cmocka_unit_test(test_placement__a_drained_one_is_better_than_none),
        cmocka_unit_test(test_placement__readers_are_in_other_zones_first),
        cmocka_unit_test(test_placement__finds_a_host_and_refuses_bad_lists),
        cmocka_unit_test_setup_teardown(test_placement__the_last_one_cannot_be_drained, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_placement__a_pageserver_finds_itself_in_the_list,
                                        setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
