/* How segments are prepared; test_journal.c has the rest of the pool. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/lib/memio.h"
#include "tests/lib/wal_fixture.h"

#define SEGMENT 65536

static void test_segment_pool__is_written_ahead_for_many_syncs_however_fast(void **state)
{
    struct wal w;
    bool wanted;

    (void)state;
    wal_init(&w, SEGMENT);
    for (unsigned i = 1; i <= 400; i++) {
        wal_add_len(&w, i, 200);
        assert_int_equal(pfs_journal_sync(w.journal, pfs_journal_end(w.journal)), 0);
        if (i == 100 || i == 400) {
            const uint64_t before = memio_written(w.io);

            assert_int_equal(pfs_journal_prepare(w.journal, &wanted), 0);
            assert_true(memio_written(w.io) - before >= SEGMENT);
        }
    }
    wal_release(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_segment_pool__is_written_ahead_for_many_syncs_however_fast),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
