/* In which order a mount asks its pageservers for a read. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "fs/serve/read_order.h"

#define PARTS 3000

/* A letter for each server: n is a nearby reader, f a far one, and - none. */
static unsigned candidates(const char *kinds, const uint32_t *read_ms,
                           struct pfs_read_candidate *all)
{
    const unsigned n = (unsigned)strlen(kinds);

    for (unsigned i = 0; i < n; i++)
        all[i] = (struct pfs_read_candidate){.id = 1000 + i,
                                             .is_reader = kinds[i] != '-',
                                             .is_nearby = kinds[i] == 'n',
                                             .read_us = read_ms ? read_ms[i] * 1000 : 0};
    return n;
}

static unsigned first_for(const char *kinds, uint64_t ino, uint64_t page)
{
    const struct pfs_key key = pfs_key(PFS_KEY_PAGE, ino, page);
    struct pfs_read_candidate all[4];
    unsigned order[4] = {0};

    pfs_read_order(all, candidates(kinds, NULL, all), 0, &key, order);
    return order[0];
}

static void test_read_order__groups(void **state)
{
    static const struct {
        const char *kinds;
        uint32_t read_ms[4];
        unsigned first;
        const char *order;
    } rows[] = {
        {"---", {0}, 1, "120"},        {"-fn", {0}, 0, "210"},
        {"-n--", {0}, 2, "1230"},      {"nf-", {99, 1}, 0, "012"}, /* as slow as object storage */
        {"nf-", {100, 1}, 0, "102"},                               /* slower */
        {"nf-", {100, 0}, 0, "102"},                               /* the other gets a try */
        {"nf-", {300, 100}, 0, "012"},                             /* all are slow */
        {"nf-", {400, 100}, 0, "102"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++)
        for (uint64_t ino = 1; ino < 20; ino++) {
            const struct pfs_key key = pfs_key(PFS_KEY_PAGE, ino, 0);
            struct pfs_read_candidate all[4];
            const unsigned n = candidates(rows[i].kinds, rows[i].read_ms, all);
            unsigned order[4] = {0};
            char text[5] = "";

            pfs_read_order(all, n, rows[i].first, &key, order);
            for (unsigned k = 0; k < n; k++)
                text[k] = (char)('0' + order[k]);
            assert_string_equal(text, rows[i].order);
        }
}

static void test_read_order__each_reader_has_its_parts(void **state)
{
    unsigned parts[3] = {0};

    (void)state;
    for (uint64_t part = 0; part < PARTS; part++) {
        const uint64_t page = part * PFS_READ_PART_PAGES;
        const unsigned usual = first_for("fff", 7, page);

        parts[usual]++;
        assert_int_equal(first_for("fff", 7, page + PFS_READ_PART_PAGES - 1), usual);
        assert_true(usual == 0 || first_for("-ff", 7, page) == usual);
    }
    for (unsigned i = 0; i < 3; i++)
        assert_in_range(parts[i], PARTS / 3 * 9 / 10, PARTS / 3 * 11 / 10);
}

static void test_read_order__a_busy_reader_comes_after_its_equals(void **state)
{
    static const struct {
        const char *kinds;
        unsigned calls;
        bool gives_way;
    } rows[] = {{"ff", 7, false}, {"ff", 8, true}, {"nn", 8, true}, {"nf", 50, false}};

    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++)
        for (uint64_t ino = 1; ino < 20; ino++) {
            const struct pfs_key key = pfs_key(PFS_KEY_PAGE, ino, 0);
            struct pfs_read_candidate all[2];
            const unsigned n = candidates(rows[i].kinds, NULL, all);
            unsigned order[2] = {0};

            all[0].calls = rows[i].calls;
            pfs_read_order(all, n, 0, &key, order);
            assert_int_equal(order[0], rows[i].gives_way ? 1 : first_for(rows[i].kinds, ino, 0));
        }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_read_order__groups),
        cmocka_unit_test(test_read_order__each_reader_has_its_parts),
        cmocka_unit_test(test_read_order__a_busy_reader_comes_after_its_equals),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
