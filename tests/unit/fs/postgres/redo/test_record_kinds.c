/* How lazy redo treats each WAL record, and what it reads in those of tables. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/postgres/redo/record_kinds.h"
#include "tests/lib/redo_records.h"

#define REFUSED PFS_RECORD_REFUSED
#define PINNED  PFS_RECORD_PINNED
#define MOVABLE PFS_RECORD_MOVABLE
#define LAZY    PFS_RECORD_LAZY

static unsigned char bytes[REDO_RECORD_MAX];

enum { PG18 = 0xD118, PG19 = 0xD122 };

static enum pfs_record_treatment treatment_in(uint16_t magic, const struct redo_record *r)
{
    struct pfs_pg_record record = redo_encode(r, bytes);
    const struct pfs_pg_record_parts parts = redo_parts(r, bytes);

    record.magic = magic;
    return pfs_record_treatment(&record, &parts);
}

static enum pfs_record_treatment treatment_of(const struct redo_record *r)
{
    return treatment_in(REDO_MAGIC, r);
}

/* A letter for each of a manager's 16 kinds: pinned, movable, lazy, or a dot if it is refused. The
 * numbers are those of Postgres' headers, and so check our names for them. */
static void test_record_kinds__each_type_has_its_treatment(void **state)
{
    static const char *const managers[] = {
        "ppmmpppmp.ll..p.", /* XLOG */
        "mpmmmmm.m.mmm...", /* Transaction */
        ".mm.............", /* Storage */
        "mm..............", /* CLOG */
        ".mm.............", /* Database */
        "................", /* Tablespace */
        "mmmm............", /* MultiXact */
        "m...............", /* RelMap */
        "mmm.............", /* Standby */
        "mllllllm.....l..", /* Heap2 */
        "lllmlllll.l.....", /* Heap */
        "lllllllllllllml.", /* Btree */
        "lllllllllllll...", /* Hash */
        ".lllllllll......", /* Gin */
        "llml..lm........", /* Gist */
        "l...............", /* Sequence */
        ".llllllll.......", /* SPGist */
        "llllll...ll.....", /* BRIN */
        "mm..............", /* CommitTs */
        "mm..............", /* ReplicationOrigin */
        "l...............", /* Generic */
        "m...............", /* LogicalMessage */
    };

    (void)state;
    for (unsigned type = 0; type <= 0xFFF0; type += 0x10) {
        const bool is_built_in = type >> 8 < sizeof(managers) / sizeof(*managers);
        const int letter = is_built_in ? managers[type >> 8][type >> 4 & 15] : '.';
        const struct redo_record bare = {type};
        const struct redo_record with_page = {type, {{TABLE, .id = type == XLOG_HEAP2_VISIBLE}}};
        const enum pfs_record_treatment otherwise = letter == '.' ? REFUSED : PINNED;

        if (treatment_of(&bare) != (letter == 'm' ? MOVABLE : otherwise) ||
            treatment_of(&with_page) != (letter == 'l' ? LAZY : otherwise))
            fail_msg("the type %#x isn't treated as '%c'", type, letter);
    }
}

static void test_record_kinds__unknown_pages_and_flags_are_left_to_the_server(void **state)
{
    static const struct {
        const char *name;
        struct redo_record record;
        enum pfs_record_treatment treatment;
    } rows[] = {
        {"a delete with the map", CLEAR_BY_REF(0), LAZY},
        {"setting bits", SET_VISIBLE(0), LAZY},
        {"an update with two pages and two of the map",
         {XLOG_HEAP_UPDATE, {{TABLE}, {TABLE, 1}, MAP_PAGE(0), MAP_PAGE(1)}},
         LAZY},
        {"an image of the map", {XLOG_FPI, {MAP_PAGE(0)}}, LAZY},
        {"one for hints", {XLOG_FPI_FOR_HINT, {MAP_PAGE(0)}}, LAZY},
        {"a flag in the header", {XLOG_HEAP_DELETE | 2, {{TABLE}}}, PINNED},
        {"a delete with two pages", {XLOG_HEAP_DELETE, {{TABLE}, {TABLE, 1}}}, PINNED},
        {"... or the last id", {XLOG_HEAP_DELETE, {{TABLE, .id = 32}}}, PINNED},
        {"... or another fork", {XLOG_HEAP_DELETE, {{TABLE}, {TABLE, 0, PFS_FORK_SPACE}}}, PINNED},
        {"an update with the map as page 1", {XLOG_HEAP_UPDATE, {{TABLE}, MAP_PAGE(0)}}, PINNED},
        {"pruning with the map", {XLOG_HEAP2_PRUNE_ON_ACCESS, {{TABLE}, MAP_PAGE(0)}}, PINNED},
        {"an index with a map", {XLOG_BTREE_INSERT_LEAF, {{TABLE}, MAP_PAGE(0)}}, PINNED},
        {"all flags of an insert", {XLOG_HEAP_INSERT, {{TABLE}}, {0x3F << 16}}, LAZY},
        {"... and the next", {XLOG_HEAP_INSERT, {{TABLE}}, {0x40 << 16}}, PINNED},
        {"all of a multi-insert", {XLOG_HEAP2_MULTI_INSERT, {{TABLE}}, {0x3F}}, LAZY},
        {"... and the next", {XLOG_HEAP2_MULTI_INSERT, {{TABLE}}, {0x40}}, PINNED},
        {"all of a delete", {XLOG_HEAP_DELETE, {{TABLE}}, {0, 0x1F << 24}}, LAZY},
        {"... and the next", {XLOG_HEAP_DELETE, {{TABLE}}, {0, 0x20 << 24}}, PINNED},
        {"all of an update", {XLOG_HEAP_UPDATE, {{TABLE}}, {0, 0x7F << 24}}, LAZY},
        {"... and the next", {XLOG_HEAP_UPDATE, {{TABLE}}, {0, 0x80u << 24}}, PINNED},
        {"a lock's second flag", {XLOG_HEAP_LOCK, {{TABLE}}, {0, 2 << 24}}, PINNED},
        {"data that ends with the flags", {XLOG_HEAP_DELETE, {{TABLE}}, .main_bytes = 8}, LAZY},
        {"... or before them", {XLOG_HEAP_DELETE, {{TABLE}}, .main_bytes = 7}, PINNED},
        {"a type without flags", {XLOG_HEAP_INPLACE, {{TABLE}}, {UINT32_MAX}}, LAZY},
    };

    (void)state;
    EACH_ROW(i, rows)
        if (treatment_of(&rows[i].record) != rows[i].treatment)
            fail_msg("row %zu, %s", i, rows[i].name);
}

static void test_record_kinds__postgres_19_has_its_own_types_and_flags(void **state)
{
    enum { PRUNE = XLOG_HEAP2_PRUNE_VACUUM_SCAN, SETS = 0x100 };
    static const struct {
        const char *name;
        struct redo_record record;
        enum pfs_record_treatment in_18, in_19;
    } rows[] = {
        {"the record that only sets bits", SET_VISIBLE(0), LAZY, REFUSED},
        {"GiST's new LSN", {0x0E70}, MOVABLE, REFUSED},
        {"anyone's new LSN", {0x00C0}, REFUSED, MOVABLE},
        {"the state of logical decoding", {0x00F0}, REFUSED, PINNED},
        {"a further manager", {0x1600}, REFUSED, REFUSED},
        {"pruning", {PRUNE, {{TABLE}}, {0xFE}}, LAZY, LAZY},
        {"... that sets bits", {PRUNE, {{TABLE}, MAP_PAGE(0)}, {0x3FE}}, PINNED, LAZY},
        {"... in a scan", {0x0910, {{TABLE}, MAP_PAGE(0)}, {SETS}}, PINNED, LAZY},
        {"... in a second pass", {0x0930, {{TABLE}, MAP_PAGE(0)}, {SETS}}, PINNED, LAZY},
        {"... without the map", {PRUNE, {{TABLE}}, {SETS}}, LAZY, PINNED},
        {"... with a second page", {PRUNE, {{TABLE}, {TABLE, 1}}, {SETS}}, PINNED, PINNED},
        {"... that only has the map", {PRUNE, {{TABLE}, MAP_PAGE(0)}}, PINNED, PINNED},
        {"... with the next flag", {PRUNE, {{TABLE}}, {0x400}}, LAZY, PINNED},
        {"... or the unused one", {PRUNE, {{TABLE}}, {1}}, LAZY, PINNED},
        {"... with half of its flags", {PRUNE, {{TABLE}}, .main_bytes = 1}, LAZY, PINNED},
        {"COPY FREEZE", {XLOG_HEAP2_MULTI_INSERT, {{TABLE}, MAP_PAGE(0)}, {0x20}}, LAZY, LAZY},
        {"a delete by REPACK", {XLOG_HEAP_DELETE, {{TABLE}}, {0, 0x20 << 24}}, PINNED, PINNED},
    };

    (void)state;
    EACH_ROW(i, rows)
        if (treatment_in(PG18, &rows[i].record) != rows[i].in_18 ||
            treatment_in(PG19, &rows[i].record) != rows[i].in_19)
            fail_msg("row %zu, %s", i, rows[i].name);
}

static void test_record_kinds__flags_tell_whose_bits_are_cleared(void **state)
{
    enum { OLD = 1 << 24, NEW = 2 << 24 };
    static const struct {
        struct redo_record record;
        unsigned cleared; /* a bit for each of its pages */
    } rows[] = {
        {CHANGE(0), 0},
        {CLEAR(0), 1},
        {CLEAR_BY_REF(0), 1},
        {{XLOG_HEAP_DELETE, {{TABLE}}, {0, NEW}}, 0},
        {{XLOG_HEAP_INSERT, {{TABLE}}, {1 << 16}}, 1},
        {{XLOG_HEAP_INSERT | XLOG_HEAP_INIT_PAGE, {{TABLE}}, {1 << 16}}, 1},
        {{XLOG_HEAP_INSERT, {{TABLE}}, {1, OLD}}, 0},
        {{XLOG_HEAP2_MULTI_INSERT, {{TABLE}}, {1}}, 1},
        {{XLOG_HEAP_LOCK, {{TABLE}}, {0, OLD}}, 1},
        {{XLOG_HEAP2_LOCK_UPDATED, {{TABLE}}, {0, OLD}}, 1},
        {{XLOG_HEAP_HOT_UPDATE, {{TABLE}}, {0, OLD}}, 1},
        {{XLOG_HEAP_UPDATE, {{TABLE}}, {0, NEW}}, 1},
        {{XLOG_HEAP_UPDATE, {{TABLE}, {TABLE, 0, PFS_FORK_VISIBLE, 3}}, {0, OLD}}, 1},
        {{XLOG_HEAP_UPDATE, {{TABLE}, {TABLE, 1}}, {0, NEW}}, 1},
        {{XLOG_HEAP_UPDATE, {{TABLE}, {TABLE, 1}}, {0, OLD}}, 2},
        {{XLOG_HEAP_UPDATE, {{TABLE}, {TABLE, 1}, MAP_PAGE(0)}, {0, OLD | NEW}}, 3},
        {{XLOG_HEAP_INPLACE, {{TABLE}}, {UINT32_MAX, UINT32_MAX}}, 0},
        {{XLOG_HEAP2_PRUNE_ON_ACCESS, {{TABLE}, MAP_PAGE(0)}, {0x3FE}}, 0},
        {{XLOG_BTREE_INSERT_LEAF, {{TABLE}}, {UINT32_MAX, UINT32_MAX}}, 0},
    };

    (void)state;
    EACH_ROW(i, rows) {
        const struct pfs_pg_record_parts parts = redo_parts(&rows[i].record, bytes);

        for (unsigned j = 0; j < parts.n_blocks; j++)
            if (pfs_record_clears_visible(rows[i].record.type, &parts, &parts.blocks[j]) !=
                (rows[i].cleared >> j & 1))
                fail_msg("row %zu, page %u", i, j);
    }
}

static void test_record_kinds__rows_change_by_inserts_but_not_by_pruning(void **state)
{
    (void)state;
    assert_true(pfs_record_changes_rows(XLOG_HEAP_INSERT));
    assert_true(pfs_record_changes_rows(XLOG_HEAP2_MULTI_INSERT | XLOG_HEAP_INIT_PAGE));
    assert_false(pfs_record_changes_rows(XLOG_HEAP2_PRUNE_ON_ACCESS));
    assert_false(pfs_record_changes_rows(XLOG_BTREE_INSERT_LEAF));
}

static void test_record_kinds__transactions_wrap_around(void **state)
{
    static const uint32_t rows[][3] = {
        {0, 0, 0}, {0, UINT32_MAX, UINT32_MAX}, {3, 4, 4},         {UINT32_MAX, 0, UINT32_MAX},
        {4, 3, 4}, {UINT32_MAX, 3, 3},          {3, UINT32_MAX, 3}};

    (void)state;
    EACH_ROW(i, rows)
        assert_int_equal(pfs_record_newer_xid(rows[i][0], rows[i][1]), rows[i][2]);
}

static void test_record_kinds__only_six_versions_are_covered(void **state)
{
    static const uint16_t magics[] = {0xD10D, 0xD110, 0xD113, 0xD116, PG18, PG19};
    unsigned n = 0;

    (void)state;
    EACH_ROW(i, magics)
        assert_true(pfs_record_version_is_covered(magics[i]));
    for (unsigned magic = 0; magic <= UINT16_MAX; magic++)
        n += pfs_record_version_is_covered((uint16_t)magic);
    assert_int_equal(n, 6);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_record_kinds__each_type_has_its_treatment),
        cmocka_unit_test(test_record_kinds__unknown_pages_and_flags_are_left_to_the_server),
        cmocka_unit_test(test_record_kinds__postgres_19_has_its_own_types_and_flags),
        cmocka_unit_test(test_record_kinds__flags_tell_whose_bits_are_cleared),
        cmocka_unit_test(test_record_kinds__rows_change_by_inserts_but_not_by_pruning),
        cmocka_unit_test(test_record_kinds__transactions_wrap_around),
        cmocka_unit_test(test_record_kinds__only_six_versions_are_covered),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
