/* Which relations are lazy, which of their pages are pending, and how long their files become. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/cpu_limit.h"
#include "tests/lib/redo_fixture.h"

#define MAIN PFS_FORK_MAIN
#define MAP  PFS_FORK_VISIBLE

static const struct pfs_lazy_file *file_of(struct redo_fixture *x, unsigned fork, uint32_t block)
{
    return pfs_lazy_files_find(&x->files, redo_find(x, redo_path(fork, block).s));
}

/* A letter for each block after the claim: stored or zeros, and a capital one if it is pending. */
static void describe_fork(struct redo_fixture *x, unsigned fork, char *out)
{
    const struct pfs_lazy_file *f = file_of(x, fork, 0);

    for (uint32_t i = 0; i < redo_size(x, redo_path(fork, 0).s) / PFS_REDO_PAGE; i++) {
        const bool is_pending = f && pfs_lazy_file_pending(f, i, i + 1);

        *out++ = (*redo_page_text(x, fork, i).s ? "sS" : "zZ")[is_pending];
    }
    *out = '\0';
}

static struct pfs_path describe(struct redo_fixture *x)
{
    const struct pfs_pg_file_id id = {FILE_OF(TABLE)};
    const struct pfs_redo_relation *r = pfs_oid_map_get(&x->index.by_key, pfs_pg_relation_key(&id));
    char table[16], map[16];

    assert_non_null(r);
    if (r->is_eager || r->is_dropped) {
        assert_null(file_of(x, MAIN, 0));
        return pfs_path(r->is_eager ? "eager" : "dropped");
    }
    redo_expect("resizing", pfs_lazy_files_resize(&x->files), NULL);
    describe_fork(x, MAIN, table);
    describe_fork(x, MAP, map);
    return pfs_path("%s %s", table, map);
}

/* clang-format off */
static const struct {
    const char *name;
    struct redo_record wal[6];
    const char *result; /* the table and its visibility map */
} rows[] = {
    {"changes", {CHANGE(0), CHANGE(3), CHANGE(0)}, "SssS s"},
    {"cleared bits", {CLEAR(1)}, "sSss S"},
    {"set bits", {SET_VISIBLE(1)}, "sSss S"},
    {"the next block", {INIT(4)}, "ssssZ s"},
    {"a later block", {INIT(6), INIT(5)}, "sssszZZ s"},
    {"a truncation", {CHANGE(1), CHANGE(2), TRUNCATE(2)}, "sS S"},
    {"... in a later summary", {CHANGE(1), CHANGE(2), NEXT_SEGMENT, TRUNCATE(2)}, "sS S"},
    {"... to nothing", {CLEAR(0), TRUNCATE(0)}, " "},
    {"... of new blocks", {INIT(6), TRUNCATE(5)}, "ssssz S"},
    {"... beyond the end", {TRUNCATE(9)}, "ssss S"},
    {"... twice", {TRUNCATE(1), INIT(3), TRUNCATE(3)}, "szz S"},
    {"... and growth", {CHANGE(2), CHANGE(3), TRUNCATE(2), INIT(3)}, "sszZ S"},
    {"... of the table alone", {TRUNCATE_FORKS(0, SMGR_TRUNCATE_HEAP)}, " s"},
    {"... of the map alone", {CLEAR(0), TRUNCATE_FORKS(0, SMGR_TRUNCATE_VM)}, "Ssss "},
    {"... at the end of the map's page", {TRUNCATE(PFS_VISIBLE_BLOCKS)}, "ssss s"},
    {"... within a page that the map lacks", {TRUNCATE(PFS_VISIBLE_BLOCKS + 1)}, "ssss s"},
    {"a new table", {CREATE_FORK(MAIN), INIT(0)}, "Ssss s"},
    {"a new map", {CHANGE(0), CREATE_FORK(MAP)}, "Ssss s"},
    {"an image of the free space map",
     {{XLOG_FPI, {{TABLE, 9, PFS_FORK_SPACE, .has_image = true}}}}, "ssss s"},
    {"another table is eager", {CHANGE(0), MAKE_EAGER(OTHER_TABLE)}, "Ssss s"},
    {"another database is dropped", {CHANGE(0), {XLOG_DBASE_DROP, .main = {6}}}, "Ssss s"},
    {"a drop", {CHANGE(0), DROP}, "dropped"},
    {"its number is used again", {DROP, INIT(0)}, "eager"},
    {"... without a drop", {CHANGE(0), CREATE_FORK(MAIN)}, "eager"},
    {"... in a tablespace", {CHANGE(0), {XLOG_SMGR_CREATE, .main = {7, 5, TABLE, MAP}}}, "eager"},
    {"a record that isn't lazy", {CHANGE(0), MAKE_EAGER(TABLE), CHANGE(0)}, "eager"},
    {"... in an earlier summary", {MAKE_EAGER(TABLE), NEXT_SEGMENT, CHANGE(0)}, "eager"},
    {"a tablespace", {{XLOG_HEAP_DELETE, {{TABLE, .tablespace = 7}}}}, "eager"},
    {"an unlogged table", {CREATE_FORK(PFS_FORK_INIT)}, "eager"},
    {"... by its image", {{XLOG_FPI, {{TABLE, 0, PFS_FORK_INIT, .has_image = true}}}}, "eager"},
    {"the first of two relations", {{RM_GENERIC, {{TABLE}, {OTHER_TABLE}}}}, "eager"},
    {"the second", {{RM_GENERIC, {{OTHER_TABLE}, {TABLE}}}}, "eager"},
    {"its database is created",
     {{XLOG_DBASE_CREATE_WAL_LOG, .main = {REDO_DATABASE}}, CHANGE(0)}, "eager"},
    {"a map that grows", {CLEAR(PFS_VISIBLE_BLOCKS)}, "eager"},
    {"... again", {TRUNCATE(0), INIT(0), SET_VISIBLE(0)}, "eager"},
    {"a file that is missing", {INIT(PFS_FILE_BLOCKS)}, "eager"},
    {"a longer truncation",
     {{XLOG_SMGR_TRUNCATE, .main = {0, FILE_OF(TABLE), 7}, .main_bytes = 24}}, "eager"},
    {"a truncation of an unknown fork", {TRUNCATE_FORKS(0, 8)}, "eager"},
};
/* clang-format on */

static void test_redo_index__records_decide_what_is_pending(void **state)
{
    struct redo_fixture *x = *state;

    EACH_ROW(i, rows) {
        struct pfs_path result;

        redo_begin(x);
        redo_add_all(x, rows[i].wal);
        redo_expect(rows[i].name, redo_index(x), NULL);
        result = describe(x);
        if (strcmp(result.s, rows[i].result) != 0)
            fail_msg("%s: '%s' instead of '%s'", rows[i].name, result.s, rows[i].result);
    }
}

static void test_redo_index__odd_files_make_a_relation_eager(void **state)
{
    struct redo_fixture *x = *state;

    redo_begin(x);
    redo_add(x, (struct redo_record)CHANGE(0));
    redo_resize(x, redo_path(MAIN, 0).s, PFS_REDO_PAGE + 1);
    redo_expect("half a page", redo_index(x), NULL);
    assert_string_equal(describe(x).s, "eager");

    redo_begin(x);
    redo_add(x, (struct redo_record)TRUNCATE(0));
    redo_remove(x, redo_path(MAIN, 0).s);
    redo_expect("no file", redo_index(x), NULL);
    assert_string_equal(describe(x).s, "eager");
}

static void test_redo_index__some_wal_rules_lazy_redo_out(void **state)
{
    static const struct {
        struct redo_record wal[4];
        const char *error;
    } cases[] = {
        {{{XLOG_TBLSPC_CREATE}}, "isn't supported"},
        {{CHANGE(0), NEXT_SEGMENT, {XLOG_END_OF_RECOVERY}}, "isn't supported"},
        {{{XLOG_SMGR_TRUNCATE, .main_bytes = 19}}, "too short"},
        {{{XLOG_SMGR_CREATE, .main_bytes = 15}}, "too short"},
        {{{XLOG_SMGR_CREATE, .main = {FILE_OF(TABLE)}, .main_bytes = 16}}, NULL},
        {{{XLOG_SMGR_CREATE, .main = {FILE_OF(TABLE), 4}}}, NULL},
        {{PREPARE(7)}, "prepared transaction"},
        {{PREPARE(7), COMMIT_PREPARED(8)}, "prepared transaction"},
        {{PREPARE(7), NEXT_SEGMENT, COMMIT_PREPARED(7)}, NULL},
        {{{XLOG_HEAP_DELETE, {{1, .is_shared = true}}}}, NULL},
        {{{XLOG_HEAP_DELETE, {{2, .is_shared = true}}}}, "shared catalog"},
        {{{XLOG_HEAP_DELETE | 1, {{1, .is_shared = true}}}}, "shared catalog"},
    };
    struct redo_fixture *x = *state;

    EACH_ROW(i, cases) {
        redo_begin(x);
        redo_resize(x, "global/1", PFS_REDO_PAGE);
        redo_resize(x, "global/2", 0);
        redo_add_all(x, cases[i].wal);
        redo_expect(pfs_path("row %zu", i).s, redo_index(x), cases[i].error);
    }
}

static void test_redo_index__the_checkpoint_must_be_in_the_wal(void **state)
{
    struct redo_fixture *x = *state;

    redo_begin(x);
    redo_add(x, (struct redo_record)CHANGE(0));
    redo_add(x, (struct redo_record){XLOG_CHECKPOINT_SHUTDOWN});
    redo_expect("the first", redo_index(x), NULL);
    assert_int_equal(x->index.checkpoint_end, x->end[0]);
    redo_set(x, CONTROL_CHECKPOINT, (uint32_t)x->lsn[2]);
    redo_expect("the second", redo_index(x), NULL);
    assert_int_equal(x->index.checkpoint_end, x->end[2]);
    redo_set(x, CONTROL_CHECKPOINT, (uint32_t)x->lsn[1]);
    redo_expect("none", redo_index(x), "ends before its checkpoint");
}

static void test_redo_index__the_wal_ends_at_a_broken_link(void **state)
{
    static const struct redo_record wal[] = {CHANGE(0), NEXT_SEGMENT, INIT(9), NEXT_SEGMENT, {0}};
    struct redo_fixture *x = *state;

    redo_begin(x);
    redo_add_all(x, wal);
    x->wal.previous += 8;
    redo_add(x, (struct redo_record)INIT(11));
    redo_expect("a link", redo_index(x), NULL);
    assert_int_equal(x->index.last.lsn, x->lsn[4]);
    assert_int_equal(x->index.newest_xid, 'c');
    assert_int_equal(x->index.blocks_max, 10);
}

static void test_redo_index__ranges_end_with_their_group_and_file(void **state)
{
    static const struct redo_record wal[] = {
        INIT(0), INIT(63), INIT(64), INIT(PFS_FILE_BLOCKS - 1), INIT(PFS_FILE_BLOCKS), {0}};
    static const uint64_t last = UINT64_C(1) << 63;
    static const uint64_t ranges[][3] = {{0, 0, 0},      {0, 1, 1},
                                         {0, 63, 1},     {0, 64, last | 1},
                                         {1, 63, 0},     {1, 99, last},
                                         {63, 64, last}, {64, 65, 1},
                                         {65, 64, 0},    {PFS_FILE_BLOCKS, UINT32_MAX, 0}};
    struct redo_fixture *x = *state;

    redo_begin(x);
    redo_add_all(x, wal);
    redo_resize(x, redo_path(MAIN, PFS_FILE_BLOCKS).s, 0);
    redo_expect("two files", redo_index(x), NULL);
    EACH_ROW(i, ranges)
        assert_int_equal(pfs_lazy_file_pending(file_of(x, MAIN, 0), ranges[i][0], ranges[i][1]),
                         ranges[i][2]);
    assert_int_equal(pfs_lazy_files_count(&x->files), 5);
    redo_expect("resizing", pfs_lazy_files_resize(&x->files), NULL);
    assert_int_equal(redo_size(x, redo_path(MAIN, 0).s), PFS_FILE_BLOCKS * PFS_REDO_PAGE);
    assert_int_equal(redo_size(x, redo_path(MAIN, PFS_FILE_BLOCKS).s), PFS_REDO_PAGE);

    redo_add(x, (struct redo_record)TRUNCATE(PFS_FILE_BLOCKS - 1));
    redo_expect("a truncation", redo_index(x), NULL);
    redo_expect("resizing", pfs_lazy_files_resize(&x->files), NULL);
    assert_int_equal(redo_size(x, redo_path(MAIN, 0).s), (PFS_FILE_BLOCKS - 1) * PFS_REDO_PAGE);
    assert_int_equal(redo_size(x, redo_path(MAIN, PFS_FILE_BLOCKS).s), 0);
}

static int note_record(void *text, const struct pfs_redo_entry *e, const unsigned char *kept)
{
    (void)e;
    strncat(text, (const char *)kept + PFS_RECORD_XID_AT, 1);
    return 0;
}

/* The summaries 0 and 64 share a bit. */
static void test_redo_index__a_replaced_page_forgets_earlier_summaries(void **state)
{
    struct redo_fixture *x = *state;
    char text[8] = "";

    redo_begin(x);
    redo_add(x, (struct redo_record)CHANGE(0));
    for (unsigned i = 0; i < 64; i++)
        redo_add(x, (struct redo_record)NEXT_SEGMENT);
    redo_add(x, (struct redo_record){XLOG_FPI, {{TABLE, .has_image = true}}, .xid = 'z'});
    redo_expect("65 summaries", redo_index(x), NULL);
    assert_int_equal(x->index.n_summaries, 65);
    assert_int_equal(
        pfs_redo_index_read(&x->index, x->index.relations, MAIN, 0, 0, note_record, text), 0);
    assert_string_equal(text, "z");
}

static void test_redo_index__memory_is_bounded(void **state)
{
    struct redo_fixture *x = *state;

    redo_begin(x);
    redo_expect("an index", redo_index(x), NULL);
    redo_expect("too much", pfs_redo_index_charge(&x->index, UINT64_C(1) << 50), "doesn't fit");
    redo_expect("after its release", redo_index(x), NULL);
}

static void test_redo_index__work_ahead_takes_no_memory_from_recoveries(void **state)
{
    const uint64_t most_bytes = pfs_memory_limit_bytes("") / 4 / 3 * 2;
    struct redo_fixture *x = *state;
    struct pfs_redo_index ahead;

    redo_begin(x);
    redo_expect("a recovery", redo_index(x), NULL);
    redo_expect("work ahead", pfs_redo_index_build(&x->cluster, true, &ahead), NULL);
    redo_expect("its memory", pfs_redo_index_charge(&ahead, most_bytes), NULL);
    redo_expect("the recovery's", pfs_redo_index_charge(&x->index, most_bytes), NULL);
    redo_expect("more work ahead", pfs_redo_index_charge(&ahead, 1), "doesn't fit");
    pfs_redo_index_release(&ahead);
    redo_expect("too much", pfs_redo_index_charge(&x->index, most_bytes), "doesn't fit");
    redo_expect("after its release", redo_index(x), NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_redo_index__records_decide_what_is_pending),
        cmocka_unit_test(test_redo_index__odd_files_make_a_relation_eager),
        cmocka_unit_test(test_redo_index__some_wal_rules_lazy_redo_out),
        cmocka_unit_test(test_redo_index__the_checkpoint_must_be_in_the_wal),
        cmocka_unit_test(test_redo_index__the_wal_ends_at_a_broken_link),
        cmocka_unit_test(test_redo_index__ranges_end_with_their_group_and_file),
        cmocka_unit_test(test_redo_index__a_replaced_page_forgets_earlier_summaries),
        cmocka_unit_test(test_redo_index__memory_is_bounded),
        cmocka_unit_test(test_redo_index__work_ahead_takes_no_memory_from_recoveries),
    };

    return cmocka_run_group_tests(tests, redo_setup, redo_teardown);
}
