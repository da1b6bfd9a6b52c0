/* The catalog: names, finding, what is refused on reading; golden/refs_v6.bin holds its format fast
 * (WRITE_GOLDEN=1 replaces it, for a new version). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/store/sealed.h"
#include "fs/volume/catalog/catalog.h"
#include "tests/lib/golden.h"
#include "tests/lib/jsonfail.h"
#include "tests/lib/memio.h"

#define MIB (UINT64_C(1) << 20)

static int setup(void **state)
{
    *state = memio_create();
    return 0;
}

static int teardown(void **state)
{
    struct pfs_io *io = *state;

    io->ops->destroy(io);
    return 0;
}

static void said(const char *words)
{
    if (!strstr(pfs_err_message(), words))
        fail_msg("no \"%s\" in: %s", words, pfs_err_message());
}

/* main (1), a nameless one (2) on it, dev (3) on that, two snapshots. */
static void make(struct pfs_catalog *c)
{
    struct pfs_branch_ref gone = {.id = 2,
                                  .created_ns = 20,
                                  .parent = 1,
                                  .fork = 20 * MIB + 8,
                                  .start = 32 * MIB,
                                  .first_ino = 40,
                                  .made = true};
    struct pfs_branch_ref dev = {.id = 3,
                                 .name = "dev",
                                 .created_ns = 30,
                                 .parent = 2,
                                 .fork = 33 * MIB,
                                 .start = 48 * MIB,
                                 .first_ino = 50,
                                 .succeeds = true,
                                 .protect = true,
                                 .expires_ns = 1000,
                                 .retention_ns = 5,
                                 .retention_bytes = 6};
    struct pfs_snapshot_ref late = {.name = "z", .branch = 3, .lsn = 48 * MIB, .created_ns = 31};
    struct pfs_snapshot_ref early = {.name = "before it",
                                     .branch = 1,
                                     .lsn = 17 * MIB,
                                     .created_ns = 11,
                                     .expires_ns = 12,
                                     .n_holds = 2,
                                     .holds = {"audit", "b\xc3\xa4r"}};

    assert_int_equal(pfs_catalog_init(c, 10), 0);
    assert_int_equal(pfs_catalog_add_branch(c, &dev), 0);
    assert_int_equal(pfs_catalog_add_branch(c, &gone), 0);
    assert_int_equal(pfs_catalog_add_snapshot(c, &late), 0);
    assert_int_equal(pfs_catalog_add_snapshot(c, &early), 0);
    c->next_id = 7;
    c->generation = 9;
    c->retention_bytes = 1000;
    c->retention_is_strict = true;
}

static void same(const struct pfs_catalog *x, const struct pfs_catalog *y)
{
    assert_int_equal(x->generation, y->generation);
    assert_int_equal(x->next_id, y->next_id);
    assert_int_equal(x->default_branch, y->default_branch);
    assert_int_equal(x->retention_ns, y->retention_ns);
    assert_int_equal(x->retention_bytes, y->retention_bytes);
    assert_int_equal(x->retention_is_strict, y->retention_is_strict);
    assert_memory_equal(&x->safekeepers, &y->safekeepers, sizeof(x->safekeepers));
    assert_int_equal(x->n_branches, y->n_branches);
    assert_int_equal(x->n_snapshots, y->n_snapshots);
    assert_memory_equal(x->branches, y->branches, x->n_branches * sizeof(*x->branches));
    assert_memory_equal(x->snapshots, y->snapshots, x->n_snapshots * sizeof(*x->snapshots));
}

/* --- in memory -------------------------------------------------------------------------------- */

static void test_catalog__finds(void **state)
{
    struct pfs_catalog c, copy;

    (void)state;
    make(&c);
    assert_int_equal(c.branches[0].id, 1);
    assert_int_equal(c.branches[1].id, 2);
    assert_int_equal(c.branches[2].id, 3);
    assert_string_equal(c.snapshots[0].name, "before it");
    assert_ptr_equal(pfs_catalog_branch(&c, 2), &c.branches[1]);
    assert_null(pfs_catalog_branch(&c, 4));
    assert_null(pfs_catalog_branch(&c, 0));
    assert_ptr_equal(pfs_catalog_find_branch(&c, "dev"), &c.branches[2]);
    assert_null(pfs_catalog_find_branch(&c, "")); /* not the nameless one */
    assert_ptr_equal(pfs_catalog_find_snapshot(&c, "z"), &c.snapshots[1]);
    assert_null(pfs_catalog_find_snapshot(&c, "dev"));
    assert_true(pfs_catalog_has_child(&c, 1));
    assert_false(pfs_catalog_has_child(&c, 3));
    assert_int_equal(pfs_catalog_copy(&c, &copy), 0);
    same(&c, &copy);
    pfs_catalog_remove_branch(&c, 3);
    pfs_catalog_remove_branch(&c, 4);
    pfs_catalog_remove_snapshot(&c, "before it");
    pfs_catalog_remove_snapshot(&c, "dev");
    assert_int_equal(c.n_branches, 2);
    assert_int_equal(c.n_snapshots, 1);
    assert_string_equal(c.snapshots[0].name, "z");
    assert_non_null(pfs_catalog_find_branch(&copy, "dev"));
    pfs_catalog_release(&c);
    pfs_catalog_release(&copy);
}

static void test_catalog__says_what_there_is(void **state)
{
    const struct pfs_snapshot_ref *snapshot;
    const struct pfs_branch_ref *branch;
    struct pfs_catalog c;

    (void)state;
    make(&c);
    assert_int_equal(pfs_catalog_get_branch(&c, "main", &branch), 0);
    assert_int_equal(branch->id, 1);
    assert_int_equal(pfs_catalog_get_branch(&c, "mian", &branch), PFS_ENOENT);
    said("no branch 'mian'; did you mean 'main'?; there is: main, dev");
    assert_int_equal(pfs_catalog_get_branch(&c, "production", &branch), PFS_ENOENT);
    said("no branch 'production'; there is: main, dev");
    assert_int_equal(pfs_catalog_get_snapshot(&c, "before_it", &snapshot), PFS_ENOENT);
    said("no snapshot 'before_it'; did you mean 'before it'?");
    assert_int_equal(pfs_catalog_no_name(&c, PFS_REF_ANY, "q"), PFS_ENOENT);
    said("no branch or snapshot 'q'; there is: main, dev, 'before it', z");
    pfs_catalog_remove_snapshot(&c, "before it");
    pfs_catalog_remove_snapshot(&c, "z");
    assert_int_equal(pfs_catalog_get_snapshot(&c, "z", &snapshot), PFS_ENOENT);
    said("nor any other");
    for (unsigned i = 0; i < 40; i++) {
        struct pfs_branch_ref ref = {.id = 100 + i};

        snprintf(ref.name, sizeof(ref.name), "branch-with-a-name-%u", i);
        assert_int_equal(pfs_catalog_add_branch(&c, &ref), 0);
    }
    assert_int_equal(pfs_catalog_get_branch(&c, "q", &branch), PFS_ENOENT);
    said(", ...");
    pfs_catalog_release(&c);
}

static void test_catalog__home(void **state)
{
    static const struct {
        pfs_lsn asked, found;
        uint32_t origin;
    } of_dev[] = {
        {PFS_LSN_MAX, PFS_LSN_MAX, 3},   {48 * MIB + 1, 48 * MIB + 1, 3},
        {48 * MIB, 33 * MIB, 2},         {33 * MIB, 33 * MIB, 2},
        {32 * MIB + 1, 32 * MIB + 1, 2}, {32 * MIB, 20 * MIB + 8, 1},
        {20 * MIB + 8, 20 * MIB + 8, 1}, {17 * MIB, 17 * MIB, 1},
    };
    struct pfs_catalog c;
    pfs_lsn lsn = 1;

    (void)state;
    make(&c);
    for (unsigned i = 0; i < sizeof(of_dev) / sizeof(of_dev[0]); i++) {
        lsn = of_dev[i].asked;
        assert_int_equal(pfs_catalog_origin(&c, 3, &lsn), of_dev[i].origin);
        assert_true(lsn == of_dev[i].found);
    }
    assert_int_equal(pfs_catalog_origin(&c, 4, &lsn), 0);
    pfs_catalog_release(&c);
}

/* --- names ------------------------------------------------------------------------------------ */

static void test_catalog__names(void **state)
{
    static const char *const good[] = {"main", "a b", "b\xc3\xa4r", "x-", "x.y", "\xf0\x9f\x90\x98",
                                       "1",    "\\",  "x,y"};
    static const struct {
        const char *name, *words;
    } bad[] = {
        {"", "empty"},
        {"a/b", "it has a '/'"},
        {"a@b", "it has a '@'"},
        {"a:b", "it has a ':'"},
        {".", "begins with '.'"},
        {"..", "begins with '.'"},
        {"-x", "begins with '-'"},
        {" x", "begins with a blank"},
        {"x ", "ends with a blank"},
        {"a\nb", "control characters (byte 2)"},
        {"a\x7f", "control characters (byte 2)"},
        {"\xc2\x85", "control characters (byte 1)"},
        {"a\xff", "not UTF-8 (byte 2)"},
        {"\xc0\xaf", "not UTF-8 (byte 1)"},         /* a '/' in disguise */
        {"\xe0\x80\xaf", "not UTF-8 (byte 1)"},     /* again */
        {"\xed\xa0\x80", "not UTF-8 (byte 1)"},     /* a surrogate */
        {"\xf4\x90\x80\x80", "not UTF-8 (byte 1)"}, /* past U+10FFFF */
        {"\xf0\x9f\x90", "not UTF-8 (byte 1)"},     /* cut */
    };
    char name[PFS_REF_NAME_MAX + 2];

    (void)state;
    for (unsigned i = 0; i < sizeof(good) / sizeof(good[0]); i++)
        assert_int_equal(pfs_ref_name_check(good[i]), 0);
    for (unsigned i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        assert_int_equal(pfs_ref_name_check(bad[i].name), PFS_EINVAL);
        said(bad[i].words);
    }
    memset(name, 'n', sizeof(name));
    name[PFS_REF_NAME_MAX] = '\0';
    assert_int_equal(pfs_ref_name_check(name), 0);
    name[PFS_REF_NAME_MAX] = 'n';
    name[PFS_REF_NAME_MAX + 1] = '\0';
    assert_int_equal(pfs_ref_name_check(name), PFS_ENAMETOOLONG);
    name[PFS_HOLD_NAME_MAX + 1] = '\0';
    assert_int_equal(pfs_hold_name_check(name), PFS_ENAMETOOLONG);
    name[PFS_HOLD_NAME_MAX] = '\0';
    assert_int_equal(pfs_hold_name_check(name), 0);
    assert_int_equal(pfs_hold_name_check("a/b"), PFS_EINVAL);
}

/* --- on disk ---------------------------------------------------------------------------------- */

static void test_catalog__comes_back(void **state)
{
    struct pfs_catalog c, again;

    make(&c);
    assert_int_equal(pfs_catalog_read(*state, &again), PFS_ENOENT);
    assert_int_equal(pfs_catalog_write(*state, &c), 0);
    assert_int_equal(pfs_catalog_read(*state, &again), 0);
    same(&c, &again);
    pfs_catalog_release(&again);
    pfs_catalog_release(&c);
    assert_int_equal(pfs_catalog_init(&c, 1), 0);
    assert_int_equal(pfs_catalog_write(*state, &c), 0);
    assert_int_equal(pfs_catalog_read(*state, &again), 0);
    same(&c, &again);
    pfs_catalog_release(&again);
    pfs_catalog_release(&c);
}

/* Today's text is still that of the file `name`, and the file `old_name` has the same catalog. */
static void golden_is_kept(struct pfs_io *io, const struct pfs_catalog *c, const char *name,
                           const char *old_name)
{
    unsigned char golden[4096], *bytes;
    struct pfs_catalog again;
    size_t len, golden_len;

    assert_int_equal(pfs_catalog_write(io, c), 0);
    bytes = memio_bytes(io, "refs", &len);
    if (getenv("WRITE_GOLDEN"))
        assert_int_equal(golden_write(name, bytes, len), 0);
    golden_len = golden_read(name, golden, sizeof(golden));
    assert_int_equal(golden_len, len);
    assert_memory_equal(golden, bytes, len);
    assert_int_equal(pfs_catalog_read(io, &again), 0);
    same(c, &again);
    assert_false(again.needs_migration);
    pfs_catalog_release(&again);

    memio_put(io, "refs", golden, golden_read(old_name, golden, sizeof(golden)));
    assert_int_equal(pfs_catalog_read(io, &again), 0);
    same(c, &again);
    /* A reader that stores it again, as a restore does, leaves the migration to the owner. */
    assert_int_equal(pfs_catalog_write(io, &again), 0);
    pfs_catalog_release(&again);
    assert_int_equal(pfs_catalog_read(io, &again), 0);
    assert_true(again.needs_migration);
    pfs_catalog_release(&again);
}

static int text_of(const void *catalog, char **text, size_t *len)
{
    return pfs_catalog_text(catalog, text, len);
}

static void test_catalog__without_memory(void **state)
{
    struct pfs_catalog c;

    (void)state;
    make(&c);
    jsonfail_each(text_of, &c);
    pfs_catalog_release(&c);
}

static void test_catalog__golden(void **state)
{
    struct pfs_catalog c;

    make(&c);
    golden_is_kept(*state, &c, "refs_v6.bin", "refs_v1.bin");
    pfs_catalog_release(&c);
}

static void make_replicated(struct pfs_catalog *c)
{
    static const struct pfs_members members = {
        .n = 3,
        .at = {{{1, UINT64_C(0x9f3c000000000001)}, "sk1.example:5454"},
               {{2, 2}, "[::1]:5454"},
               {{77, UINT64_MAX}, "127.0.0.1:1"}},
    };

    make(c);
    c->safekeepers = members;
    c->branches[0].replicated = true;
}

static void test_catalog__golden_of_a_replicated_volume(void **state)
{
    struct pfs_catalog c;

    make_replicated(&c);
    golden_is_kept(*state, &c, "refs_v6_replicated.bin", "refs_v2.bin");
    pfs_catalog_release(&c);
}

static void replicated_nonsense(struct pfs_io *io, const char *key, json_t *value,
                                const char *words)
{
    struct pfs_catalog c;
    json_t *doc;

    make_replicated(&c);
    assert_int_equal(pfs_catalog_write(io, &c), 0);
    pfs_catalog_release(&c);
    assert_int_equal(pfs_sealed_read(io, "refs", "pagefs-refs", 6, &doc), 0);
    if (value)
        json_object_set_new(json_array_get(json_object_get(doc, "safekeepers"), 1), key, value);
    else
        json_object_del(doc, key);
    assert_int_equal(pfs_sealed_write(io, ".", "refs", "pagefs-refs", 6, doc), 0);
    json_decref(doc);
    assert_int_equal(pfs_catalog_read(io, &c), PFS_ECORRUPT);
    said(words);
}

static void test_catalog__safekeepers_that_make_no_sense(void **state)
{
    char longer[200];

    memset(longer, 'a', sizeof(longer));
    longer[199] = '\0';
    replicated_nonsense(*state, "id", json_integer(0), "makes no sense");
    replicated_nonsense(*state, "id", json_integer(1), "makes no sense"); /* there is one */
    replicated_nonsense(*state, "id", json_integer(-1), "'id'");
    replicated_nonsense(*state, "incarnation", json_integer(5), "'incarnation'");
    replicated_nonsense(*state, "incarnation", json_string("0000000000000000"), "makes no sense");
    replicated_nonsense(*state, "address", json_string(longer), "'address'");
    replicated_nonsense(*state, "safekeepers", NULL, "has no safekeepers");
}

/* One thing of the made one is changed: where (a path of keys and places) and to what (JSON). */
static const struct {
    const char *path, *json, *words;
} nonsense[] = {
    {"generation", "0", "generation 0"},
    {"generation", "-1", "'generation'"},
    {"next_id", "3", "not below next_id"},
    {"next_id", "262145", "next_id 262145"},
    {"next_id", "4294967303", "'next_id'"},
    {"default_branch", "2", "default branch"},
    {"default_branch", "9", "default branch"},
    {"keep_ns", "\"x\"", "'keep_ns'"},
    {"keep_bytes", "1.5", "'keep_bytes'"},
    {"branches", "{}", "'branches'"},
    {"branches", "[]", "default branch"},
    {"snapshots", "null", "'snapshots'"},
    {"branches/0/id", "0", "branch id 0"},
    {"branches/0/id", "2", "out of order"},
    {"branches/0/name", "\"a/b\"", "an invalid name"},
    {"branches/0/name", "\"a\\u0000b\"", "\\u0000"},
    {"branches/0/name", "7", "'name'"},
    {"branches/0/fork", "\"0/1000000\"", "has no parent to read from"},
    {"branches/0/made", "false", "has no parent to read from"},
    {"branches/0/start", "\"0/0\"", "can't start at"},
    {"branches/0/start", "\"FFFFFFFF/FFFFFFFF\"", "'start'"},
    {"branches/0/start", "16777216", "'start'"},
    {"branches/0/first_ino", "1", "first inode"},
    {"branches/0/created_ns", "-5", "'created_ns'"},
    {"branches/1/parent", "0", "has no parent to read from"},
    {"branches/1/parent", "2", "is younger"},
    {"branches/1/parent", "3", "is younger"},
    {"branches/2/parent", "1", "neither a name nor children"},
    {"branches/2/parent", "4", "which doesn't exist"},
    {"branches/2/id", "300000", "branch id 300000"},
    {"branches/2/fork", "\"0/0\"", "where it left"},
    {"branches/2/fork", "\"0/3000001\"", "can't start at"},
    {"branches/2/fork", "\"x\"", "'fork'"},
    {"branches/2/name", "\"main\"", "the name 'main' is used twice"},
    {"branches/2/protect", "1", "'protect'"},
    {"branches/2/succeeds", "\"yes\"", "'succeeds'"},
    {"snapshots/1/name", "\"dev\"", "the name 'dev' is used twice"},
    {"snapshots/1/name", "\"a\"", "out of order"},
    {"snapshots/1/name", "\"\"", "an invalid name"},
    {"snapshots/1/branch", "5", "branch 5, which doesn't exist"},
    {"snapshots/1/lsn", "\"0/0\"", "an invalid LSN"},
    {"snapshots/0/holds", "7", "'holds'"},
    {"snapshots/0/holds", "[7]", "a hold"},
    {"snapshots/0/holds", "[\"a\", \"a\"]", "held twice"},
    {"snapshots/0/holds", "[\"\"]", "empty"},
    {"snapshots/0/holds", "[1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17]", "too long"},
};

static void change(json_t *doc, const char *path, const char *json)
{
    json_t *value = json_loads(json, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL), *at = doc;
    char key[64];
    size_t len;

    assert_non_null(value);
    while (path[len = strcspn(path, "/")]) {
        snprintf(key, sizeof(key), "%.*s", (int)len, path);
        at = json_is_array(at) ? json_array_get(at, strtoul(key, NULL, 10))
                               : json_object_get(at, key);
        path += len + 1;
    }
    json_object_set_new(at, path, value);
}

static void test_catalog__sealed_nonsense_is_refused(void **state)
{
    struct pfs_catalog c, again;
    json_t *doc;

    make(&c);
    for (unsigned i = 0; i < sizeof(nonsense) / sizeof(nonsense[0]); i++) {
        assert_int_equal(pfs_catalog_write(*state, &c), 0);
        assert_int_equal(pfs_sealed_read(*state, "refs", "pagefs-refs", 6, &doc), 0);
        change(doc, nonsense[i].path, nonsense[i].json);
        assert_int_equal(pfs_sealed_write(*state, ".", "refs", "pagefs-refs", 6, doc), 0);
        json_decref(doc);
        if (pfs_catalog_read(*state, &again) != PFS_ECORRUPT)
            fail_msg("accepted: %s = %s", nonsense[i].path, nonsense[i].json);
        said(nonsense[i].words);
        said("refs: ");
    }
    pfs_catalog_release(&c);
}

/* Any call fails, once or for good: the old one is there, or the new one. */
static void test_catalog__replaced_or_not(void **state)
{
    struct pfs_catalog c, found;
    unsigned nth = 0;
    bool failed;
    int err;

    make(&c);
    assert_int_equal(pfs_catalog_write(*state, &c), 0);
    do {
        uint64_t before = c.generation;

        c.generation++;
        memio_fail_at(*state, ++nth, PFS_EIO, true);
        err = pfs_catalog_write(*state, &c);
        failed = memio_failed(*state);
        memio_fail_at(*state, 0, 0, false);
        assert_int_equal(err, failed ? PFS_EIO : 0);
        assert_int_equal(pfs_catalog_read(*state, &found), 0);
        assert_in_range(found.generation, err ? before : c.generation, c.generation);
        c.generation = found.generation;
        pfs_catalog_release(&found);
    } while (failed);
    assert_in_range(nth, 6, 12);
    pfs_catalog_release(&c);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_catalog__finds),
        TEST(test_catalog__says_what_there_is),
        TEST(test_catalog__home),
        TEST(test_catalog__names),
        TEST(test_catalog__comes_back),
        TEST(test_catalog__golden),
        TEST(test_catalog__without_memory),
        TEST(test_catalog__golden_of_a_replicated_volume),
        TEST(test_catalog__safekeepers_that_make_no_sense),
        TEST(test_catalog__sealed_nonsense_is_refused),
        TEST(test_catalog__replaced_or_not),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
