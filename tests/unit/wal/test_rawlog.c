/* A journal kept as bytes, and where records end in it: what calls say and refuse. Crashes are
 * tests/sim/sim_rawlog.c's. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "tests/lib/memio.h"
#include "wal/rawlog.h"
#include "wal/record.h"

#define DIR     "journal"
#define SEGMENT (UINT32_C(64) << 10)
#define FIRST   PFS_LSN_FIRST

struct fixture {
    struct pfs_io *io;
    struct pfs_segment_id id;
    struct pfs_rawlog *log;
    unsigned char bytes[4 * SEGMENT]; /* of LSN n at n - FIRST */
    pfs_lsn end;                      /* of what was made */
    uint64_t prev;
    unsigned char *buf; /* PFS_RECORD_MAX */
};

static unsigned char *at(struct fixture *f, pfs_lsn lsn)
{
    return f->bytes + (lsn - FIRST);
}

/* A record of so many bytes of payload, the last half of them zeros; or a pad up to the segment's
 * end for 0. Returns where it begins. */
static pfs_lsn make(struct fixture *f, uint32_t len)
{
    static unsigned char payload[SEGMENT];
    struct pfs_entry entry = {.key = pfs_key(PFS_KEY_PAGE, 2, f->end),
                              .kind = PFS_KIND_VALUE,
                              .len = len,
                              .data = payload};
    struct pfs_record rec = {.lsn = f->end, .prev = f->prev, .op = len ? PFS_OP_WRITE : PFS_OP_PAD};

    memset(payload, 0, sizeof(payload));
    memset(payload, 0x5a, len / 2);
    pfs_record_seal_payloads(&entry, 1);
    rec.len =
        len ? pfs_record_len(&entry, 1) : (uint32_t)(SEGMENT - pfs_segment_offset(&f->id, f->end));
    pfs_record_encode(&rec, len ? &entry : NULL, len ? 1 : 0, at(f, f->end));
    memcpy(at(f, f->end) + PFS_RECORD_HEADER + PFS_RECORD_ENTRY, payload, len);
    f->prev = rec.checksum;
    f->end += rec.len;
    return rec.lsn;
}

static int put(struct fixture *f, pfs_lsn begin, pfs_lsn end)
{
    return pfs_rawlog_write(f->log, at(f, begin), (uint32_t)(end - begin), end);
}

static void reopen(struct fixture *f, pfs_lsn from)
{
    pfs_rawlog_close(f->log);
    f->log = NULL;
    assert_int_equal(pfs_rawlog_open(f->io, DIR, &f->id, FIRST, from, &f->log), 0);
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    *state = f;
    f->io = memio_create();
    f->id = (struct pfs_segment_id){.uuid = "a journal", .branch = 1, .size = SEGMENT};
    f->end = FIRST;
    f->buf = malloc(PFS_RECORD_MAX);
    return f->io->ops->mkdir(f->io, DIR) || pfs_rawlog_open(f->io, DIR, &f->id, 0, 0, &f->log) ||
           pfs_rawlog_reset(f->log, FIRST);
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    if (f->log)
        pfs_rawlog_close(f->log);
    f->io->ops->destroy(f->io);
    free(f->buf);
    free(f);
    return 0;
}

/* --- spans ------------------------------------------------------------------------------------ */

static void test_span__ends_with_the_last_whole_record(void **state)
{
    struct fixture *f = *state;
    struct pfs_span span;
    pfs_lsn second = (make(f, 1000), make(f, 2000)), third = make(f, 3000), end = f->end;

    assert_int_equal(pfs_span_find(&f->id, f->bytes, sizeof(f->bytes), false, FIRST, end, &span),
                     0);
    assert_true(span.begin == FIRST && span.end == end);
    assert_in_range(span.data_len, third - FIRST + 1500, third - FIRST + 1600); /* no zeros */
    assert_int_equal(pfs_span_find(&f->id, f->bytes, span.data_len, true, FIRST, end, &span), 0);
    assert_int_equal(span.end, end);
    assert_int_equal(pfs_span_find(&f->id, f->bytes, span.data_len, false, FIRST, end, &span), 0);
    assert_int_equal(span.end, third);
    assert_int_equal(
        pfs_span_find(&f->id, f->bytes, sizeof(f->bytes), false, FIRST, third + 8, &span), 0);
    assert_int_equal(span.end, third);
    assert_int_equal(
        pfs_span_find(&f->id, f->bytes, sizeof(f->bytes), false, FIRST, second - 8, &span),
        PFS_ETORN);
    assert_int_equal(pfs_span_find(&f->id, f->bytes + 8, 4096, false, FIRST + 8, end, &span),
                     PFS_ETORN);
}

static void test_span__ends_with_a_pad(void **state)
{
    struct fixture *f = *state;
    struct pfs_span span;
    pfs_lsn pad = (make(f, 1000), make(f, 0));

    make(f, 1000);
    assert_int_equal(pfs_span_find(&f->id, f->bytes, sizeof(f->bytes), false, FIRST, f->end, &span),
                     0);
    assert_int_equal(span.end, FIRST + SEGMENT);
    assert_in_range(span.data_len, pad - FIRST + 1, pad - FIRST + PFS_RECORD_HEADER);
    /* Of the pad the header is enough. */
    assert_int_equal(pfs_span_find(&f->id, f->bytes, (size_t)(pad - FIRST) + PFS_RECORD_HEADER,
                                   false, FIRST, f->end, &span),
                     0);
    assert_int_equal(span.end, FIRST + SEGMENT);
}

/* --- logs ------------------------------------------------------------------------------------- */

static void test_rawlog__takes_whole_records_only(void **state)
{
    struct fixture *f = *state;
    pfs_lsn second = (make(f, 1000), make(f, 1000)), end = f->end;
    struct pfs_span span;

    assert_int_equal(put(f, FIRST, second + 8), PFS_ECORRUPT);
    assert_int_equal(put(f, second, end), PFS_ECORRUPT); /* it would stand elsewhere */
    assert_int_equal(put(f, FIRST, FIRST), PFS_ECORRUPT);
    assert_int_equal(pfs_rawlog_end(f->log), FIRST);
    assert_int_equal(put(f, FIRST, second), 0);
    assert_int_equal(put(f, second, end), 0);
    make(f, 0);
    make(f, 1000);
    assert_int_equal(put(f, end, f->end), PFS_ECORRUPT); /* over the end of a segment */
    assert_int_equal(put(f, end, FIRST + SEGMENT), 0);
    assert_int_equal(put(f, FIRST + SEGMENT, f->end), 0);
    assert_int_equal(pfs_rawlog_read(f->log, second, f->end, f->buf, PFS_RECORD_MAX, &span), 0);
    assert_int_equal(span.end, FIRST + SEGMENT);
    assert_memory_equal(f->buf, at(f, second), span.data_len);
    assert_int_equal(pfs_rawlog_read(f->log, f->end, f->end + 8, f->buf, PFS_RECORD_MAX, &span),
                     PFS_ENOENT);
}

/* It ended where a segment begins that was never made: that is no loss. Without the one before it
 * is. */
static void test_rawlog__ends_before_a_segment_that_is_not_there(void **state)
{
    struct fixture *f = *state;

    make(f, 1000);
    make(f, 0);
    assert_int_equal(put(f, FIRST, f->end), 0);
    assert_int_equal(pfs_rawlog_sync(f->log, f->end), 0);
    assert_int_equal(f->end, FIRST + SEGMENT);
    reopen(f, f->end);
    assert_int_equal(pfs_rawlog_end(f->log), f->end);
    make(f, 1000);
    assert_int_equal(put(f, FIRST + SEGMENT, f->end), 0);
    assert_int_equal(pfs_rawlog_truncate(f->log, FIRST + SEGMENT), 0);
    reopen(f, FIRST + SEGMENT);
    assert_int_equal(pfs_rawlog_end(f->log), FIRST + SEGMENT);
    pfs_rawlog_close(f->log);
    f->log = NULL;
    assert_int_equal(pfs_rawlog_open(f->io, DIR, &f->id, FIRST, FIRST + 2 * SEGMENT, &f->log),
                     PFS_ECORRUPT);
}

static void test_rawlog__no_space_changes_nothing(void **state)
{
    struct fixture *f = *state;
    pfs_lsn second = (make(f, 1000), make(f, 1000));

    assert_int_equal(put(f, FIRST, second), 0);
    memio_fail_at(f->io, 1, PFS_ENOSPC, false);
    assert_int_equal(put(f, second, f->end), PFS_ENOSPC);
    assert_true(memio_failed(f->io));
    assert_int_equal(pfs_rawlog_end(f->log), second);
    assert_int_equal(pfs_rawlog_sync(f->log, second), 0);
    reopen(f, FIRST);
    assert_int_equal(pfs_rawlog_end(f->log), second);
    assert_int_equal(put(f, second, f->end), 0);
}

static void test_rawlog__a_failed_sync_poisons(void **state)
{
    struct fixture *f = *state;
    pfs_lsn second = (make(f, 1000), make(f, 1000));

    assert_int_equal(put(f, FIRST, second), 0);
    memio_fail_at(f->io, 1, PFS_EIO, false);
    assert_int_equal(pfs_rawlog_sync(f->log, second), PFS_EIO);
    assert_int_equal(pfs_rawlog_sync(f->log, second), PFS_EIO); /* the next would succeed */
    assert_int_equal(put(f, second, f->end), PFS_EIO);
    assert_int_equal(pfs_rawlog_truncate(f->log, FIRST), PFS_EIO);
    reopen(f, FIRST);
    assert_int_equal(put(f, second, f->end), 0);
    assert_int_equal(pfs_rawlog_sync(f->log, f->end), 0);
}

static void test_rawlog__damage_is_told(void **state)
{
    struct fixture *f = *state;
    pfs_lsn second = (make(f, 1000), make(f, 1000));
    struct pfs_span span;
    unsigned char *file;
    size_t len;

    assert_int_equal(put(f, FIRST, f->end), 0);
    file = memio_bytes(f->io, DIR "/0000000001000000.seg", &len);
    assert_non_null(file);
    file[PFS_SEGMENT_HEADER + (second - FIRST) + 8] ^= 1; /* the LSN it says it stands at */
    assert_int_equal(pfs_rawlog_read(f->log, second, f->end, f->buf, PFS_RECORD_MAX, &span),
                     PFS_ECORRUPT);
    assert_int_equal(pfs_rawlog_read(f->log, FIRST, f->end, f->buf, PFS_RECORD_MAX, &span), 0);
    assert_int_equal(span.end, second);
}

/* So the kernel needn't read the block from the disk. */
static void test_rawlog__the_first_write_to_a_block_fills_it(void **state)
{
    struct fixture *f = *state;
    const pfs_lsn second = (make(f, 1000), make(f, 4096)), third = make(f, 104);
    uint64_t before;

    assert_int_equal(put(f, FIRST, second), 0);
    before = memio_written(f->io);
    assert_int_equal(put(f, second, third), 0);
    assert_int_equal(memio_written(f->io) - before, FIRST + 2 * 4096 - second);
    before = memio_written(f->io);
    assert_int_equal(put(f, third, f->end), 0);
    assert_int_equal(memio_written(f->io) - before, f->end - third);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_span__ends_with_the_last_whole_record, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_span__ends_with_a_pad, setup, teardown),
        cmocka_unit_test_setup_teardown(test_rawlog__takes_whole_records_only, setup, teardown),
        cmocka_unit_test_setup_teardown(test_rawlog__ends_before_a_segment_that_is_not_there, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_rawlog__no_space_changes_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_rawlog__a_failed_sync_poisons, setup, teardown),
        cmocka_unit_test_setup_teardown(test_rawlog__damage_is_told, setup, teardown),
        cmocka_unit_test_setup_teardown(test_rawlog__the_first_write_to_a_block_fills_it, setup,
                                        teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
