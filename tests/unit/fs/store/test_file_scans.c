/* Which pages are prefetched for which reads. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "fs/store/file_scans.h"

#define PAGES 131072 /* of the file */
#define READ  128    /* as the kernel asks for them */

struct fixture {
    struct pfs_file_scans scans;
    uint8_t times[PAGES]; /* how often each page was prefetched */
    uint64_t page_bytes, prefetched, end, calls;
    bool lacks_index;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    assert_non_null(f);
    pthread_mutex_init(&f->scans.mu, NULL);
    f->page_bytes = 1600;
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    free(*state);
    return 0;
}

static bool prefetch(void *ctx, uint64_t first, uint64_t end, uint64_t window_end, uint64_t *bytes)
{
    struct fixture *f = ctx;

    assert_true(first < end && end <= window_end && window_end <= PAGES);
    if (f->lacks_index)
        return false;
    for (uint64_t page = first; page < end; page++)
        f->times[page]++;
    f->prefetched += end - first;
    f->end = pfs_max64(f->end, end);
    f->calls++;
    *bytes = (end - first) * f->page_bytes;
    return true;
}

/* Returns whether the pages were prefetched before this read. */
static bool reads(struct fixture *f, uint64_t first, uint64_t n)
{
    const bool was_foreseen = f->times[first] && f->times[first + n - 1];

    pfs_file_scans_read(&f->scans, 7, first, n, PAGES, prefetch, f);
    return was_foreseen;
}

static void test_file_scans__a_scan_is_foreseen_from_its_third_read(void **state)
{
    struct fixture *f = *state;

    for (uint64_t page = 0; page < PAGES; page += READ) {
        assert_int_equal(reads(f, page, READ), page >= 2 * READ);
        assert_true(f->end <= (page + READ) * (PFS_SCAN_GROWTH + 1));
    }
    assert_int_equal(f->prefetched, PAGES); /* nothing twice */
    assert_true(f->calls < PAGES / PFS_SCAN_STEP_PAGES + 10);
}

static void test_file_scans__the_window_is_limited_in_stored_bytes(void **state)
{
    struct fixture *f = *state;

    f->page_bytes = 8192;
    for (uint64_t page = 0; page < PAGES; page += READ) {
        reads(f, page, READ);
        assert_true((f->end - page - READ) * f->page_bytes <= PFS_SCAN_BYTES_MAX);
    }
}

/* Each takes the next 512 pages when it has finished its last ones. */
static void test_file_scans__parallel_workers_share_a_scan(void **state)
{
    const uint64_t workers = 4, share = 512;
    struct fixture *f = *state;
    unsigned unforeseen = 0;

    for (uint64_t base = 0; base < PAGES; base += workers * share)
        for (uint64_t at = 0; at < share; at += READ)
            for (uint64_t i = 0; i < workers; i++)
                unforeseen += !reads(f, base + i * share + at, READ);
    assert_true(unforeseen <= workers);
    assert_true(f->prefetched < PAGES + PAGES / 10);
}

static void test_file_scans__a_scan_page_by_page_is_recognized(void **state)
{
    struct fixture *f = *state;

    for (uint64_t page = 0; page < PAGES; page++)
        assert_true(reads(f, page, 1) || page < 3 * PFS_SCAN_READ_PAGES);
}

static void test_file_scans__lookups_prefetch_nothing(void **state)
{
    struct fixture *f = *state;
    unsigned seed = 1;

    for (unsigned i = 0; i < 10000; i++)
        reads(f, (uint64_t)rand_r(&seed) % PAGES, 1);
    assert_int_equal(f->prefetched, 0);
    reads(f, 1000, READ);
    assert_int_equal(f->prefetched, READ);
}

/* They all fall into the window of a scan that has stopped. */
static void test_file_scans__random_reads_dont_drive_a_scan_far(void **state)
{
    struct fixture *f = *state;
    uint64_t end;

    for (uint64_t page = 0; page < 4096; page += READ)
        reads(f, page, READ);
    end = f->end;
    for (unsigned i = 0; i < 100; i++)
        reads(f, f->end - 16, 16);
    assert_true(f->end <= end + 100 * 2 * 16 + PFS_SCAN_STEP_PAGES);
}

static void test_file_scans__a_step_without_its_index_is_repeated(void **state)
{
    struct fixture *f = *state;

    f->lacks_index = true;
    reads(f, 0, READ);
    reads(f, READ, READ);
    f->lacks_index = false;
    assert_false(reads(f, 2 * READ, READ));
    assert_true(reads(f, 3 * READ, READ));
    assert_int_equal(f->times[0], 0); /* it was read meanwhile */
}

#define TEST(f) cmocka_unit_test_setup_teardown(test_file_scans__##f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_scan_is_foreseen_from_its_third_read),
        TEST(the_window_is_limited_in_stored_bytes),
        TEST(parallel_workers_share_a_scan),
        TEST(a_scan_page_by_page_is_recognized),
        TEST(lookups_prefetch_nothing),
        TEST(random_reads_dont_drive_a_scan_far),
        TEST(a_step_without_its_index_is_repeated),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
