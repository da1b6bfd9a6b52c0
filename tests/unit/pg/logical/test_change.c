/* Messages of both output plugins, and which transactions a snapshot sees. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/path.h"
#include "pg/logical/change.h"

#define COUNT(all) (sizeof(all) / sizeof(*(all)))
#define REFUSED    "refused"

static struct pfs_pg_change change;

static void print_tuple(struct pfs_path *out, const char *title, const struct pfs_pg_tuple *tuple)
{
    if (tuple->exists)
        *out = pfs_path("%s %s:", out->s, title);
    for (const struct pfs_pg_datum *v = tuple->values; v < tuple->values + tuple->n; v++) {
        assert_false(v->text && v->is_unchanged);
        if (v->text)
            *out = pfs_path("%s %s=<%s>", out->s, v->column, v->text);
        else
            *out = pfs_path("%s %s=%s", out->s, v->column, v->is_unchanged ? "same" : "null");
    }
}

static struct pfs_path print_change(const struct pfs_pg_change *c)
{
    static const char *const kinds[] = {"none",   "begin",  "commit",   "insert",
                                        "update", "delete", "truncate", "message"};
    struct pfs_path out = pfs_path("%s", kinds[c->kind]);

    if (c->kind == PFS_PG_CHANGE_BEGIN)
        return pfs_path("begin %u", c->xid);
    if (c->kind == PFS_PG_CHANGE_COMMIT)
        return pfs_path("commit %s", c->time);
    if (c->kind == PFS_PG_CHANGE_MESSAGE)
        return pfs_path("message %s <%s>", c->prefix, c->content);
    for (size_t i = 0; i < c->n_tables; i++)
        out = pfs_path("%s %s/%s", out.s, c->tables[i].schema, c->tables[i].name);
    if (c->kind == PFS_PG_CHANGE_TRUNCATE && c->restarts_identity)
        out = pfs_path("%s anew", out.s);
    print_tuple(&out, "old", &c->old);
    print_tuple(&out, "new", &c->new);
    return out;
}

/* len_bytes 0: it is test_decoding's. */
static struct pfs_path decoded(const char *message, size_t len_bytes)
{
    const size_t len = len_bytes ? len_bytes : strlen(message);
    char *copy = memcpy(calloc(1, len + 1), message, len);
    const int err = len_bytes ? pfs_pg_change_from_pgoutput(copy, len, &change)
                              : pfs_pg_change_from_text(copy, &change);
    const struct pfs_path out = err ? pfs_path(REFUSED) : print_change(&change);

    assert_true(err == 0 || err == PFS_ECORRUPT);
    free(copy);
    return out;
}

static void test_change__a_snapshot_sees_what_had_ended(void **state)
{
    static const struct {
        const char *snapshot;
        uint32_t xid;
        bool is_seen;
    } cases[] = {
        {"10:10:", 9, true},
        {"10:10:", 10, false},
        {"10:10:", 11, false},
        /* Those that were running: the first, one in the middle, and the last. */
        {"10:20:10,14,17", 9, true},
        {"10:20:10,14,17", 10, false},
        {"10:20:10,14,17", 11, true},
        {"10:20:10,14,17", 14, false},
        {"10:20:10,14,17", 17, false},
        {"10:20:10,14,17", 19, true},
        {"10:20:10,14,17", 20, false},
        {"7:9:7", 7, false},
        /* In the second epoch. */
        {"4294967306:4294967316:4294967306", 9, true},
        {"4294967306:4294967316:4294967306", 10, false},
        {"4294967306:4294967316:4294967306", 19, true},
        {"4294967306:4294967316:4294967306", 20, false},
        /* Across a wraparound, from either side. */
        {"4294967290:4294967301:4294967290,4294967299", 4294967289, true},
        {"4294967290:4294967301:4294967290,4294967299", 4294967290, false},
        {"4294967290:4294967301:4294967290,4294967299", 4294967295, true},
        {"4294967290:4294967301:4294967290,4294967299", 3, false},
        {"4294967290:4294967301:4294967290,4294967299", 4, true},
        {"4294967290:4294967301:4294967290,4294967299", 5, false},
        {"4294967290:4294967290:", 3, false},
        /* Half of the circle is the past. */
        {"10:10:", 2147483657, false},
        {"10:10:", 2147483658, true},
        /* A table that has no copy has no snapshot. */
        {"", 9, false},
    };

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++)
        if (pfs_pg_snapshot_sees(cases[i].snapshot, cases[i].xid) != cases[i].is_seen)
            fail_msg("%u in %s", cases[i].xid, cases[i].snapshot);
}

static void test_change__from_test_decoding(void **state)
{
    static const char *const cases[][2] = {
        {"BEGIN 4294967295", "begin 4294967295"},
        {"COMMIT 7 (at 2026-01-31 12:00:00.5+00)", "commit 2026-01-31 12:00:00.5+00"},
        {"table s.t: INSERT: id[integer]:1 v[text]:'a b'", "insert s/t new: id=<1> v=<a b>"},
        {"table s.t: INSERT:", "insert s/t new:"},
        {"table s.t: INSERT: (no-tuple-data)", "insert s/t"},
        {"table s.t: UPDATE: id[integer]:1", "update s/t new: id=<1>"},
        {"table s.t: UPDATE: old-key: id[integer]:1 new-tuple: id[integer]:2",
         "update s/t old: id=<1> new: id=<2>"},
        {"table s.t: DELETE: id[integer]:1", "delete s/t old: id=<1>"},
        {"table s.t: DELETE: (no-tuple-data)", "delete s/t"},
        {"table s.t: TRUNCATE: (no-flags)", "truncate s/t"},
        {"table s.t, r.u: TRUNCATE: restart_seqs cascade", "truncate s/t r/u anew"},
        {"table s.t: TRUNCATE: cascade", "truncate s/t"},
        /* Values that look like the format's own words. */
        {"table s.t: INSERT: a[text]:null b[text]:'null'", "insert s/t new: a=null b=<null>"},
        {"table s.t: UPDATE: a[text]:unchanged-toast-datum b[text]:'unchanged-toast-datum'",
         "update s/t new: a=same b=<unchanged-toast-datum>"},
        {"table s.t: INSERT: a[text]:' new-tuple: b[c]:1'",
         "insert s/t new: a=< new-tuple: b[c]:1>"},
        {"table s.t: INSERT: a[text]:'' b[text]:'''' c[text]:'it''s\n\"'",
         "insert s/t new: a=<> b=<'> c=<it's\n\">"},
        {"table s.t: INSERT: a[bit]:B'01' b[text[]]:'{B}' c[numeric]:NaN",
         "insert s/t new: a=<01> b=<{B}> c=<NaN>"},
        {"table \"a.b\".\"c\"\": d,\": INSERT: \"x[\"[s.\"y:\"]:1",
         "insert a.b/c\": d, new: x[=<1>"},
        {"message: transactional: 1 prefix: p, sz: 4 content:a, b", "message p <a, b>"},
        {"message: transactional: 1 prefix: p, sz: 0", "message p <>"},
        {"message: transactional: 0 prefix: p, sz: 1 content:a", "none"},
        /* A format that has changed. */
        {"", REFUSED},
        {"BEGIN xid=7", REFUSED},
        {"COMMIT 7", REFUSED},
        {"PREPARE TRANSACTION 'a', txid 7", REFUSED},
        {"table s.t: MERGE: id[integer]:1", REFUSED},
        {"table s.t: INSERT: id=1", REFUSED},
        {"table s.t: INSERT: a[text]:'cut", REFUSED},
    };

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++)
        assert_string_equal(decoded(cases[i][0], 0).s, cases[i][1]);
    pfs_pg_change_release(&change);
}

static void test_change__a_row_has_at_most_1600_columns(void **state)
{
    static char message[(PFS_PG_COLUMNS_MAX + 4) * sizeof(" a[b]:1")];

    (void)state;
    for (unsigned n = PFS_PG_COLUMNS_MAX; n <= PFS_PG_COLUMNS_MAX + 1; n++) {
        char *end = stpcpy(message, "table s.t: INSERT:");

        for (unsigned i = 0; i < n; i++)
            end = stpcpy(end, " a[b]:1");
        assert_int_equal(pfs_pg_change_from_text(message, &change),
                         n == PFS_PG_COLUMNS_MAX ? 0 : PFS_ECORRUPT);
        assert_int_equal(change.new.n, PFS_PG_COLUMNS_MAX);
    }
    pfs_pg_change_release(&change);
}

/* clang-format off */
#define BYTES(text)  text, sizeof(text) - 1
#define LSN          "\1\2\3\4\5\6\7\10"
#define SECOND       "\0\0\0\0\0\x0f\x42\x41" /* and a microsecond, after the start of 2000 */
#define T            "\0\0\x40\1"
#define U            "\x80\0\x40\1"
#define COLUMN(name) "\1" name "\0" "\0\0\0\x19" "\xff\xff\xff\xff"
#define TWO          "\0\2"
#define TEXT(letter) "t\0\0\0\1" letter

/* In order: the later ones need the tables of the earlier. */
static const struct {
    const char *bytes;
    size_t len_bytes;
    const char *meaning;
} binary[] = {
    {BYTES("B" LSN SECOND "\xff\0\0\7"), "begin 4278190087"},
    {BYTES("C" "\0" LSN LSN SECOND), "commit 2000-01-01T00:00:01.000001Z"},
    {BYTES("I" T "N" TWO "n" "n"), REFUSED},
    {BYTES("R" T "s\0" "t\0" "d" TWO COLUMN("a") COLUMN("b")), "none"},
    {BYTES("R" U "r\0" "u\0" "f" "\0\0"), "none"},
    {BYTES("I" T "N" TWO TEXT("1") "n"), "insert s/t new: a=<1> b=null"},
    {BYTES("I" T "N" TWO "t\0\0\0\0" "t\0\0\0\2xy"), "insert s/t new: a=<> b=<xy>"},
    {BYTES("I" U "N" "\0\0"), "insert r/u new:"},
    {BYTES("U" T "N" TWO TEXT("1") "u"), "update s/t new: a=<1> b=same"},
    {BYTES("U" T "K" TWO TEXT("1") "n" "N" TWO TEXT("2") TEXT("3")),
     "update s/t old: a=<1> b=null new: a=<2> b=<3>"},
    {BYTES("D" T "O" TWO TEXT("1") TEXT("2")), "delete s/t old: a=<1> b=<2>"},
    {BYTES("T" "\0\0\0\1" "\1" T), "truncate s/t"},
    {BYTES("T" "\0\0\0\2" "\2" T U), "truncate s/t r/u anew"},
    {BYTES("O" LSN "origin\0"), "none"},
    {BYTES("Y" T "s\0" "type\0"), "none"},
    /* A table's description replaces the earlier one. */
    {BYTES("R" U "r\0" "v\0" "d" "\0\1" COLUMN("c")), "none"},
    {BYTES("I" U "N" "\0\1" "n"), "insert r/v new: c=null"},
    {BYTES("I" U "N" TWO "n" "n"), REFUSED},
    {BYTES("I" T "N" TWO "n" "b"), REFUSED},
    {BYTES("I" T "X" TWO "n" "n"), REFUSED},
    {BYTES("T" "\0\0\0\1" "\0" "\0\0\0\7"), REFUSED},
    {BYTES("S" "\0\0\0\7" "\1"), REFUSED},
};
/* clang-format on */

static void test_change__from_pgoutput(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT(binary); i++) {
        const char *bytes = binary[i].bytes;

        if (!strchr("OY", *bytes)) /* without its last byte, it is refused */
            assert_string_equal(decoded(bytes, binary[i].len_bytes - 1).s, REFUSED);
        assert_string_equal(decoded(bytes, binary[i].len_bytes).s, binary[i].meaning);
    }
    pfs_pg_change_release(&change);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_change__a_snapshot_sees_what_had_ended),
        cmocka_unit_test(test_change__from_test_decoding),
        cmocka_unit_test(test_change__a_row_has_at_most_1600_columns),
        cmocka_unit_test(test_change__from_pgoutput),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
