/* The records below a prefix, in a directory that stands for any store. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/io.h"
#include "base/path.h"
#include "fs/registry/records.h"
#include "tests/lib/faultstore.h"
#include "tests/lib/golden.h"

#define OK(call)                                                                                   \
    do {                                                                                           \
        if ((call) != 0)                                                                           \
            fail_msg("%s: %s", #call, pfs_err_message());                                          \
    } while (0)

static char top[64];
static struct pfs_objstore *store, *faulty;

static int set_up(void **state)
{
    (void)state;
    strcpy(top, access("/dev/shm", W_OK) == 0 ? "/dev/shm/pagefs-XXXXXX" : "/tmp/pagefs-XXXXXX");
    assert_non_null(mkdtemp(top));
    OK(pfs_objstore_open(top, NULL, &store));
    faulty = faultstore_create(store, 1);
    return 0;
}

static int tear_down(void **state)
{
    char *name = strrchr(top, '/');
    struct pfs_io *io;

    (void)state;
    pfs_objstore_close(faulty);
    pfs_objstore_close(store);
    *name++ = '\0';
    OK(pfs_io_posix_create(top, &io));
    OK(pfs_io_remove_tree(io, name));
    io->ops->destroy(io);
    return 0;
}

/* The value is {"n": n}; 0 removes the record. */
static int put(struct pfs_objstore *in, const char *key, int n, uint64_t *version)
{
    json_t *value = n ? json_pack("{s:i}", "n", n) : NULL;
    const int err = pfs_records_put(in, "kind", key, value, version);

    json_decref(value);
    return err;
}

static uint64_t get(const char *key)
{
    uint64_t n;
    json_t *value;

    OK(pfs_records_get(store, "kind", key, &value, &n));
    n = pfs_json_uint(value, "n");
    json_decref(value);
    return n;
}

static void test_records__change_only_from_the_version_that_was_read(void **state)
{
    uint64_t first = 0, second, again = 0;

    (void)state;
    OK(put(store, "a", 1, &first));
    assert_int_equal(put(store, "a", 2, &(uint64_t){0}), PFS_ECHANGED);
    second = first;
    OK(put(store, "a", 2, &second));
    assert_int_equal(put(store, "a", 0, &first), PFS_ECHANGED);
    assert_int_equal(get("a"), 2);
    OK(put(store, "a", 0, &second));
    assert_int_equal(get("a") + second, 0);
    OK(put(store, "a", 1, &again));
    assert_int_equal(put(store, "a", 3, &first), PFS_ECHANGED);
}

static void interfere(void *left, const char *what, const char *name)
{
    if (strcmp(what, "put") == 0 && strstr(name, "records/") && *(unsigned *)left > 0)
        OK(put(store, pfs_path("g/%u", (*(unsigned *)left)--).s, 7, &(uint64_t){0}));
}

static void test_records__of_one_shard_do_not_conflict(void **state)
{
    unsigned left = 3;

    (void)state;
    faultstore_on_request(faulty, interfere, &left);
    OK(put(faulty, "g/mine", 1, &(uint64_t){0}));
    assert_int_equal(left, 0);
    assert_int_equal(get("g/1") + get("g/2") + get("g/3") + get("g/mine"), 22);
}

static void test_records__a_late_removal_spares_a_newer_record(void **state)
{
    uint64_t version = 0;

    (void)state;
    OK(put(store, "a", 1, &version));
    faultstore_at(faulty, 1, "records/", FAULTSTORE_LATE);
    assert_int_equal(put(faulty, "a", 0, &version), PFS_EUNKNOWN);
    OK(put(store, "a", 0, &version));
    OK(put(store, "a", 1, &version));
    faultstore_settle(faulty);
    assert_int_equal(get("a"), 1);
}

/* Count the records. The last one of each page is removed before the next is asked for. */
static size_t count(void)
{
    struct pfs_path after = {""};
    bool more = true;
    size_t n = 0;

    while (more) {
        json_t *list = json_array(), *record;
        size_t i;

        OK(pfs_records_list(store, "kind", NULL, n ? after.s : NULL, list, &more));
        assert_in_range(json_array_size(list), 1, PFS_RECORDS_PAGE);
        json_array_foreach(list, i, record) {
            after = pfs_path("%s", pfs_json_string(record, "key"));
            n++;
        }
        record = json_array_get(list, i - 1);
        OK(put(store, after.s, 0, &(uint64_t){pfs_json_uint(record, "version")}));
        json_decref(list);
    }
    return n;
}

static void test_records__are_listed_in_pages_and_groups(void **state)
{
    struct pfs_obj_stats before, after;
    json_t *list = json_array();
    bool more;

    (void)state;
    for (unsigned i = 0; i < 300; i++)
        OK(put(store, pfs_path("%u/%u", i % 100, i).s, 1, &(uint64_t){0}));
    pfs_obj_stats(store, &before);
    OK(pfs_records_list(store, "kind", "1", NULL, list, &more));
    pfs_obj_stats(store, &after);
    assert_int_equal(after.gets - before.gets, 1);
    assert_int_equal(json_array_size(list), 3);
    json_decref(list);
    assert_int_equal(count(), 300);
}

static void test_records__refuse_what_is_not_valid(void **state)
{
    json_t *value = json_object();
    uint64_t version = 0;

    (void)state;
    assert_int_equal(pfs_records_put(store, "../volumes", "a", value, &version), PFS_EINVAL);
    assert_int_equal(pfs_records_put(store, "kind", "", value, &version), PFS_EINVAL);
    for (unsigned i = 0; i < 20; i++)
        value = json_pack("{s:o}", "a", value);
    assert_int_equal(pfs_records_put(store, "kind", "a", value, &version), PFS_EINVAL);
    pfs_json_set_text(value, "a", pfs_path("%4090d", 1).s);
    assert_int_equal(pfs_records_put(store, "kind", "a", value, &version), PFS_EINVAL);
    json_decref(value);
}

/* This also pins down which shard has a key. */
static void test_records__reads_version_1(void **state)
{
    const char *const name = "records/kind/25";
    char golden[512];
    size_t len;

    (void)state;
    if (getenv("WRITE_GOLDEN")) {
        struct pfs_buf text;

        pfs_buf_init(&text, sizeof(golden));
        OK(put(store, "shop/main", 5, &(uint64_t){0}));
        OK(pfs_obj_get(store, NULL, name, 0, UINT64_MAX, &text, NULL));
        assert_int_equal(golden_write("records-1", text.data, text.len), 0);
        pfs_buf_release(&text);
    }
    len = golden_read("records-1", golden, sizeof(golden));
    OK(pfs_obj_put(store, NULL, name, golden, len, PFS_OBJ_ALWAYS, NULL, NULL));
    assert_int_equal(get("shop/main"), 5);
    golden[len - 9] ^= 1;
    OK(pfs_obj_put(store, NULL, name, golden, len, PFS_OBJ_ALWAYS, NULL, NULL));
    assert_int_equal(put(store, "shop/other", 1, &(uint64_t){0}), PFS_ECORRUPT);
}

#define TEST(name) cmocka_unit_test_setup_teardown(test_records__##name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(change_only_from_the_version_that_was_read),
        TEST(of_one_shard_do_not_conflict),
        TEST(a_late_removal_spares_a_newer_record),
        TEST(are_listed_in_pages_and_groups),
        TEST(refuse_what_is_not_valid),
        TEST(reads_version_1),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
