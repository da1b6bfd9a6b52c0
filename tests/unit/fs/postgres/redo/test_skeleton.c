/* The WAL that a lazily recovering server replays. */
#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "fs/postgres/redo/skeleton.h"
#include "fs/postgres/wal/pg_xact_record.h"
#include "tests/lib/redo_fixture.h"

/* A letter for each record after the checkpoint, a capital one if it has its real LSN. Fillers and
 * switches are left out. Subtransactions follow a '+'. */
struct replay {
    struct redo_fixture *x;
    struct pfs_skeleton skeleton;
    char text[24];
    unsigned n_commits;
    struct pfs_pg_record last;
    uint32_t newest_xid, truncated_forks;
};

static int read_page(void *replay, pfs_lsn lsn, void *buf, size_t size, size_t *got)
{
    const struct replay *r = replay;

    (void)size;
    *got = lsn <= r->skeleton.last_page ? PFS_REDO_PAGE : 0;
    if (*got)
        pfs_skeleton_read(&r->skeleton, lsn, buf);
    return 0;
}

static int note_record(void *replay, const struct pfs_pg_record *record)
{
    struct replay *r = replay;
    const int letter = (int)record->xid;

    r->last = *record;
    r->newest_xid = (uint32_t)pfs_max64(r->newest_xid, record->xid);
    if (record->type == XLOG_SMGR_TRUNCATE)
        r->truncated_forks = pfs_get32(record->data + offsetof(struct pfs_pg_truncation, forks));
    if (letter && record->type != XLOG_NOOP)
        r->text[strlen(r->text)] =
            (char)(record->lsn == r->x->lsn[letter - 'a' + 1] ? toupper(letter) : letter);
    return 0;
}

static int note_commits(void *replay, const struct pfs_pg_record *record)
{
    struct replay *r = replay;
    struct pfs_pg_xact xact;

    if (!pfs_pg_xact_is_end(record) || pfs_pg_xact_decode(record, 1300, &xact))
        return note_record(replay, record);
    r->n_commits += 1 + (unsigned)xact.n_subxids;
    (void)note_record(replay, record);
    for (size_t i = 0; i < xact.n_subxids && i < 4; i++)
        sprintf(r->text + strlen(r->text), "+%c", (char)pfs_pg_xact_subxid(&xact, i));
    return 0;
}

/* The walk begins at the record before the checkpoint, which shares its page. */
static struct replay replay(struct redo_fixture *x, const char *name)
{
    struct replay r = {.x = x};
    struct pfs_pg_wal_source source = {.read = read_page, .ctx = &r};

    redo_expect(name, redo_index(x), NULL);
    redo_expect(name, pfs_skeleton_build(&x->index, &r.skeleton), NULL);
    source.shape = x->cluster.control.shape;
    redo_expect(name, pfs_pg_wal_read(&source, REDO_SEGMENT, note_commits, &r), NULL);
    pfs_skeleton_release(&r.skeleton);
    if (r.last.lsn != x->lsn[x->n_records] || r.last.end != x->end[x->n_records])
        fail_msg("%s: it ends with another record than the real WAL", name);
    assert_int_equal(r.newest_xid, x->index.newest_xid);
    return r;
}

/* clang-format off */
#define PLAIN          {XLOG_XACT_COMMIT, .main_bytes = 8}
#define PLAIN_OF(xid_) {XLOG_XACT_COMMIT, .main_bytes = 8, .xid = (xid_)}
#define WITH_FLAG(flag) \
    {XLOG_XACT_COMMIT | XLOG_XACT_HAS_INFO, .main = {0, 0, flag}, .main_bytes = 20}

static const struct {
    const char *name;
    struct redo_record wal[8];
    const char *text;
    uint32_t truncated_forks;
} rows[] = {
    {"only lazy records", {CHANGE(0), CHANGE(1)}, ""},
    {"commits move to the front", {CHANGE(0), COMMIT, CHANGE(0), COMMIT, CHANGE(0)}, "bd"},
    {"... but not the last record", {CHANGE(0), COMMIT, CHANGE(0), COMMIT}, "bD"},
    {"... nor past a pinned one",
     {CHANGE(0), {XLOG_PARAMETER_CHANGE}, CHANGE(0), COMMIT, CHANGE(0)}, "Bd"},
    {"plain commits are folded", {PLAIN, CHANGE(0), PLAIN, WITH_FLAG(1), CHANGE(0)}, "A+c+d"},
    {"... in the order of numbers", {PLAIN_OF('c'), PLAIN, PLAIN_OF('a'), CHANGE(0)}, "A+b+c"},
    {"... but not the last record", {PLAIN, PLAIN, PLAIN}, "A+bC"},
    {"... nor one alone", {PLAIN, {XLOG_CHECKPOINT_ONLINE}, CHANGE(0)}, "AB"},
    {"... nor across another record", {PLAIN, PLAIN, {CLOG_ZEROPAGE}, PLAIN, CHANGE(0)}, "A+bcd"},
    {"... nor others", {PLAIN, WITH_FLAG(8), {XLOG_XACT_ABORT, .main_bytes = 8}, CHANGE(0)}, "ABC"},
    {"... nor after new settings", {{XLOG_PARAMETER_CHANGE}, PLAIN, PLAIN, CHANGE(0)}, "ABC"},
    {"a prepared transaction",
     {CHANGE(0), PREPARE('b'), CHANGE(0), COMMIT_PREPARED('b'), CHANGE(0)}, "Bd"},
    {"an eager relation",
     {CHANGE(0), {XLOG_HEAP_DELETE, {{OTHER_TABLE}}}, MAKE_EAGER(OTHER_TABLE), CHANGE(0), COMMIT,
      CHANGE(0)}, "BCe"},
    {"... with records in an earlier summary",
     {CHANGE(0), NEXT_SEGMENT, COMMIT, NEXT_SEGMENT, MAKE_EAGER(TABLE), COMMIT}, "AcEF"},
    {"... because of its files", {CHANGE(0), CLEAR(PFS_VISIBLE_BLOCKS)}, "AB"},
    {"a dropped relation", {CHANGE(0), DROP, COMMIT}, "bC"},
    {"several segments", {CHANGE(0), NEXT_SEGMENT, NEXT_SEGMENT, COMMIT, CHANGE(0)}, "d"},
    {"a switch at the end", {CHANGE(0), COMMIT, NEXT_SEGMENT}, "b"},
    {"a long last record", {COMMIT, {XLOG_HEAP_DELETE, {{TABLE}}, .main_bytes = 20000}}, "A"},
    {"a long commit", {CHANGE(0), {XLOG_XACT_COMMIT, .main_bytes = 20000}, CHANGE(0)}, "b"},
    {"a lazy relation's truncation", {CHANGE(0), TRUNCATE(1), CHANGE(0)}, "b", SMGR_TRUNCATE_FSM},
    {"an eager one's", {MAKE_EAGER(TABLE), TRUNCATE(1)}, "AB",
     SMGR_TRUNCATE_HEAP | SMGR_TRUNCATE_VM | SMGR_TRUNCATE_FSM},
};
/* clang-format on */

static void test_skeleton__has_all_but_the_records_of_lazy_relations(void **state)
{
    struct redo_fixture *x = *state;

    EACH_ROW(i, rows) {
        struct replay r;

        redo_begin(x);
        redo_add_all(x, rows[i].wal);
        r = replay(x, rows[i].name);
        if (strcmp(r.text, rows[i].text) != 0)
            fail_msg("%s: %s instead of %s", rows[i].name, r.text, rows[i].text);
        assert_int_equal(r.truncated_forks, rows[i].truncated_forks);
    }
}

static void test_skeleton__folds_any_number_of_commits_unless_their_times_are_tracked(void **state)
{
    struct redo_fixture *x = *state;
    struct replay r;

    redo_begin(x);
    redo_set(x, CONTROL_TRACKS_COMMITS, 1);
    redo_add_all(x, (struct redo_record[]){PLAIN, PLAIN, CHANGE(0), {0}});
    assert_string_equal(replay(x, "tracked").text, "AB");

    redo_begin(x);
    for (unsigned i = 0; i < 4100; i++)
        redo_add(x, (struct redo_record)PLAIN_OF('a'));
    redo_add(x, (struct redo_record)CHANGE(0));
    r = (struct replay){.x = x};
    redo_expect("the index", redo_index(x), NULL);
    redo_expect("many", pfs_skeleton_build(&x->index, &r.skeleton), NULL);
    redo_expect(
        "reading",
        pfs_pg_wal_read(&(struct pfs_pg_wal_source){x->cluster.control.shape, read_page, &r},
                        REDO_SEGMENT, note_commits, &r),
        NULL);
    pfs_skeleton_release(&r.skeleton);
    assert_int_equal(r.n_commits, 4100);
}

static void test_skeleton__ends_where_the_index_does(void **state)
{
    static const struct redo_record wal[] = {MAKE_EAGER(TABLE), COMMIT, {0}};
    struct redo_fixture *x = *state;
    struct pfs_skeleton skeleton = {0};

    redo_begin(x);
    redo_add_all(x, wal);
    redo_expect("the index", redo_index(x), NULL);
    redo_add(x, (struct redo_record){XLOG_PARAMETER_CHANGE});
    redo_expect("more WAL", pfs_skeleton_build(&x->index, &skeleton), NULL);
    pfs_skeleton_release(&skeleton);
    redo_write(x, redo_segment_path(x->lsn[2]).s, "!", 1, x->lsn[2] % REDO_SEGMENT + 40);
    redo_expect("less", pfs_skeleton_build(&x->index, &skeleton), "has changed");
    pfs_skeleton_release(&skeleton);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_skeleton__has_all_but_the_records_of_lazy_relations),
        cmocka_unit_test(test_skeleton__folds_any_number_of_commits_unless_their_times_are_tracked),
        cmocka_unit_test(test_skeleton__ends_where_the_index_does),
    };

    return cmocka_run_group_tests(tests, redo_setup, redo_teardown);
}
