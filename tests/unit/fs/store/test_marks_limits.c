/* A mark never makes an operation fail that would have worked without; damaged ones. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fs/store/marks/marks.h"
#include "tests/lib/memio.h"

#define SEGMENT (4u << 20)
#define TABLE   (PFS_RECORD_HEADER + PFS_RECORD_ENTRY)

struct branch {
    struct pfs_io *io;
    struct pfs_store_config config;
    struct pfs_store *store;
};

/* The first record after that is to have a mark. */
static void open_store(struct branch *b)
{
    if (pfs_store_open(&b->config, &b->store))
        fail_msg("open: %s", pfs_err_message());
}

static int make_branch(void **state, uint32_t segment_bytes)
{
    struct branch *b = *state = calloc(1, sizeof(*b));

    b->io = memio_create();
    b->config = (struct pfs_store_config){.io = b->io,
                                          .dir = "branches/1",
                                          .uuid = "0123456789abcde",
                                          .branch_id = 1,
                                          .page_size = 8192,
                                          .segment_bytes = segment_bytes};
    if (b->io->ops->mkdir(b->io, "branches") || b->io->ops->mkdir(b->io, "branches/1") ||
        pfs_store_create(&b->config))
        return -1;
    open_store(b);
    return 0;
}

static int setup(void **state)
{
    return make_branch(state, SEGMENT);
}

static int setup_small(void **state)
{
    return make_branch(state, 8192);
}

static int teardown(void **state)
{
    struct branch *b = *state;

    pfs_store_abandon(b->store);
    b->io->ops->destroy(b->io);
    free(b);
    return 0;
}

static int commit(struct branch *b, uint32_t len, pfs_lsn *lsn)
{
    static unsigned char data[PFS_RECORD_MAX];
    struct pfs_entry e = {
        .key = pfs_key(PFS_KEY_INODE, 1, 0), .kind = PFS_KIND_VALUE, .len = len, .data = data};

    return pfs_store_commit(b->store, PFS_OP_SETATTR, &e, 1, lsn);
}

static void has_no_mark(struct branch *b)
{
    struct pfs_time_mark mark;

    assert_int_equal(pfs_marks_at_lsn(b->store, PFS_LSN_MAX, &mark), PFS_ENOENT);
}

/* The mark that wasn't in the record is in the next one. */
static void next_has_it(struct branch *b)
{
    struct pfs_time_mark mark;
    pfs_lsn lsn, before = pfs_store_head(b->store);

    assert_int_equal(commit(b, 10, &lsn), 0);
    assert_int_equal(pfs_marks_at_lsn(b->store, PFS_LSN_MAX, &mark), 0);
    assert_int_equal(mark.lsn, lsn);
    assert_int_equal(mark.before, before);
}

static void test_marks_limits__the_largest_record(void **state)
{
    struct branch *b = *state;
    pfs_lsn lsn;

    assert_int_equal(commit(b, PFS_RECORD_MAX - TABLE + 1, &lsn), PFS_EINVAL);
    has_no_mark(b);
    assert_int_equal(commit(b, PFS_RECORD_MAX - TABLE, &lsn), 0);
    assert_int_equal(commit(b, PFS_RECORD_MAX - TABLE - PFS_RECORD_ENTRY, &lsn), 0); /* half */
    has_no_mark(b);
    next_has_it(b);
}

static void test_marks_limits__a_whole_segment(void **state)
{
    struct branch *b = *state;
    pfs_lsn lsn;

    assert_int_equal(commit(b, 8192 - TABLE, &lsn), 0);
    has_no_mark(b);
    next_has_it(b);
}

static void test_marks_limits__the_longest_table(void **state)
{
    static struct pfs_entry many[PFS_RECORD_ENTRIES_MAX];
    struct branch *b = *state;
    pfs_lsn lsn;

    for (unsigned i = 0; i < PFS_RECORD_ENTRIES_MAX; i++)
        many[i] = (struct pfs_entry){.key = pfs_key(PFS_KEY_ORPHAN, i, 0), .kind = PFS_KIND_VALUE};
    assert_int_equal(pfs_store_commit(b->store, PFS_OP_TIMES, many, PFS_RECORD_ENTRIES_MAX, &lsn),
                     0);
    has_no_mark(b);
    next_has_it(b);
}

/* What is larger by a mark has no room any more. */
static void test_marks_limits__the_end_of_the_disk(void **state)
{
    struct branch *b = *state;
    pfs_lsn lsn;

    memio_fail_at(b->io, 1, PFS_ENOSPC, false);
    assert_int_equal(commit(b, 10, &lsn), 0);
    assert_true(memio_failed(b->io));
    has_no_mark(b);
    next_has_it(b);
}

/* A last mark that is damaged keeps nobody from opening the branch; the next one is good. */
static void test_marks_limits__a_damaged_one(void **state)
{
    struct branch *b = *state;
    struct pfs_entry e = {.key = pfs_key(PFS_KEY_MARK, PFS_MARK_TIME, 0),
                          .kind = PFS_KIND_VALUE,
                          .len = 3,
                          .data = "abc"};
    struct pfs_time_mark got;
    pfs_lsn lsn;

    pfs_store_abandon(b->store);
    b->config.mark_ns = UINT64_MAX; /* none that would come after it */
    open_store(b);
    assert_int_equal(pfs_store_commit(b->store, PFS_OP_TIMES, &e, 1, &lsn), 0);
    assert_int_equal(pfs_marks_at_lsn(b->store, PFS_LSN_MAX, &got), PFS_ECORRUPT);
    assert_int_equal(pfs_marks_lsn_of_time(b->store, 0, &lsn, &got), PFS_ECORRUPT);
    assert_int_equal(pfs_marks_lsn_of_pg(b->store, 0, &lsn), PFS_ECORRUPT);
    pfs_store_abandon(b->store);
    b->config.mark_ns = 0;
    open_store(b);
    next_has_it(b);
}

static void test_marks_limits__values_that_cannot_be(void **state)
{
    unsigned char v[PFS_TIME_MARK_BYTES] = {0};
    struct pfs_time_mark mark;

    (void)state;
    v[0] = 5;  /* time */
    v[8] = 40; /* before */
    assert_int_equal(pfs_time_mark_decode(v, sizeof(v), 41, &mark), 0);
    assert_int_equal(pfs_time_mark_decode(v, sizeof(v), 40, &mark), PFS_ECORRUPT);
    assert_int_equal(pfs_time_mark_decode(v, sizeof(v) - 1, 41, &mark), PFS_ECORRUPT);
    v[32] = 6; /* the epoch began later */
    assert_int_equal(pfs_time_mark_decode(v, sizeof(v), 41, &mark), PFS_ECORRUPT);
    v[32] = 5;
    v[24] = 41; /* or past it */
    assert_int_equal(pfs_time_mark_decode(v, sizeof(v), 41, &mark), PFS_ECORRUPT);
}

#define TEST(name, set_up)                                                                         \
    cmocka_unit_test_setup_teardown(test_marks_limits__##name, set_up, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_largest_record, setup), TEST(a_whole_segment, setup_small),
        TEST(the_longest_table, setup),  TEST(the_end_of_the_disk, setup),
        TEST(a_damaged_one, setup),      cmocka_unit_test(test_marks_limits__values_that_cannot_be),
    };

    return cmocka_run_group_tests_name("marks_limits", tests, NULL, NULL);
}
