/* Power cuts, kills and failing disks under a journal kept as bytes (wal/rawlog.h), as an acceptor
 * keeps one: records come, and what is not committed may be taken back and come otherwise.
 *
 * After each crash the log ends where a record ends, at or behind what was synced; and each byte of
 * it is the one that was written there last, so nothing that was truncated ever comes back.
 *
 * At the end disks with faults that nobody can cope with: each has to be found.
 *
 * seeds.h says which seeds are run. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/log.h"
#include "tests/sim/rng.h"
#include "tests/sim/seeds.h"
#include "wal/rawlog.h"
#include "wal/record.h"

#define DIR         "journal"
#define SEGMENT     (UINT32_C(64) << 10)
#define JOURNAL     (UINT64_C(4) << 20) /* a run ends when it has become so long */
#define RECORDS     65536
#define PAYLOAD_MAX 6000
#define OPS         400
#define PLANT_SEEDS 400

struct piece {
    pfs_lsn begin, end;
    uint64_t checksum; /* of the last record up to its end */
};

struct run {
    struct rng rng;
    struct pfs_io *io;
    struct pfs_segment_id id;
    struct pfs_rawlog *log; /* NULL: to be opened */
    struct crash_result *result;
    int trace;
    unsigned char *bytes; /* what was written last at each LSN from PFS_LSN_FIRST on */
    struct piece *pieces; /* [first, end), those that a failed call may have written included */
    unsigned n;
    pfs_lsn first, synced, least; /* least: it ends there at least, whatever a call was doing */
    unsigned char *buf;
};

static bool __attribute__((format(printf, 2, 3))) wrong(struct run *r, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    if (!r->result->failure[0])
        vsnprintf(r->result->failure, sizeof(r->result->failure), fmt, ap);
    va_end(ap);
    return false;
}

static void __attribute__((format(printf, 2, 3))) tell(const struct run *r, const char *fmt, ...)
{
    va_list ap;

    if (!r->trace)
        return;
    va_start(ap, fmt);
    printf("# ");
    vprintf(fmt, ap);
    printf("\n");
    va_end(ap);
}

static unsigned char *at(const struct run *r, pfs_lsn lsn)
{
    return r->bytes + (lsn - PFS_LSN_FIRST);
}

static pfs_lsn end_of(const struct run *r)
{
    return r->n ? r->pieces[r->n - 1].end : r->first;
}

/* --- what is written -------------------------------------------------------------------------- */

static void add_piece(struct run *r, pfs_lsn end, uint64_t checksum)
{
    r->pieces[r->n] = (struct piece){end_of(r), end, checksum};
    r->n++;
}

/* One more record, or what fills the segment up. Half of each payload is zeros at its end, which
 * need not be written as such. */
static void make_record(struct run *r)
{
    pfs_lsn lsn = end_of(r);
    uint64_t left = SEGMENT - pfs_segment_offset(&r->id, lsn);
    uint64_t prev = r->n ? r->pieces[r->n - 1].checksum : 0;
    static unsigned char payload[PAYLOAD_MAX];
    uint32_t len = (uint32_t)rng_below(&r->rng, rng_one_in(&r->rng, 3) ? PAYLOAD_MAX : 200) + 1;
    struct pfs_entry entry = {
        .key = pfs_key(PFS_KEY_PAGE, 2, lsn), .kind = PFS_KIND_VALUE, .len = len, .data = payload};
    struct pfs_record rec = {
        .lsn = lsn, .durable = r->synced, .time_ns = rng_next(&r->rng), .prev = prev};

    if (left < PFS_RECORD_HEADER) {
        memset(at(r, lsn), 0, left);
        add_piece(r, lsn + left, prev);
        return;
    }
    memset(payload, 0, sizeof(payload));
    for (uint32_t i = 0; i < len / 2; i++)
        payload[i] = (unsigned char)rng_next(&r->rng);
    rec.len = pfs_record_len(&entry, 1);
    rec.op = PFS_OP_WRITE;
    memset(at(r, lsn), 0, pfs_min64(left, rec.len));
    if (rec.len > left) {
        rec.op = PFS_OP_PAD;
        rec.len = (uint32_t)left;
        pfs_record_encode(&rec, NULL, 0, at(r, lsn));
    } else {
        pfs_record_seal_payloads(&entry, 1);
        pfs_record_encode(&rec, &entry, 1, at(r, lsn));
        memcpy(at(r, lsn) + PFS_RECORD_HEADER + PFS_RECORD_ENTRY, payload, len);
    }
    add_piece(r, lsn + rec.len, rec.checksum);
}

/* --- crashes ---------------------------------------------------------------------------------- */

static bool check_content(struct run *r)
{
    pfs_lsn lsn = r->first, end = pfs_rawlog_end(r->log);
    struct pfs_span span;

    while (lsn < end) {
        if (pfs_rawlog_read(r->log, lsn, end, r->buf, PFS_RECORD_MAX, &span))
            return simdisk_is_off(r->io) ||
                   wrong(r, "what is there can't be read: %s", pfs_err_message());
        if (span.begin != lsn || span.end <= lsn || span.end > end)
            return wrong(r, "a read at %s tells of %s to %s", pfs_lsn_print(lsn).s,
                         pfs_lsn_print(span.begin).s, pfs_lsn_print(span.end).s);
        if (memcmp(r->buf, at(r, lsn), span.data_len) != 0)
            return wrong(r, "between %s and %s it isn't what was written", pfs_lsn_print(lsn).s,
                         pfs_lsn_print(span.end).s);
        for (pfs_lsn k = lsn + span.data_len; k < span.end; k++)
            if (*at(r, k))
                return wrong(r, "zeros at %s that were not written", pfs_lsn_print(k).s);
        lsn = span.end;
    }
    return true;
}

/* The log is open: it has to be what it may be. Where no header fits any more it may have gone on
 * to the next segment. */
static bool check_opened(struct run *r)
{
    pfs_lsn end = pfs_rawlog_end(r->log);
    unsigned n;

    if (end > end_of(r) && end - end_of(r) < PFS_RECORD_HEADER &&
        pfs_segment_offset(&r->id, end) == 0)
        make_record(r);
    n = r->n;

    while (n > 0 && r->pieces[n - 1].end > end)
        n--;
    if (end < r->least || end > end_of(r) || (n ? r->pieces[n - 1].end : r->first) != end)
        return wrong(r, "opened, it ends at %s; synced was %s, written %s", pfs_lsn_print(end).s,
                     pfs_lsn_print(r->least).s, pfs_lsn_print(end_of(r)).s);
    r->n = n;
    r->synced = r->least = end;
    return check_content(r);
}

static bool open_log(struct run *r)
{
    pfs_lsn from = r->first;
    unsigned known = 0;
    int err;

    while (known < r->n && r->pieces[known].end <= r->least)
        known++;
    if (known > 0 && !rng_one_in(&r->rng, 4))
        from = r->pieces[rng_below(&r->rng, known)].end;
    err = pfs_rawlog_open(r->io, DIR, &r->id, r->first, from, &r->log);
    tell(r, "open first=%s from=%s: %s, ends at %s", pfs_lsn_print(r->first).s,
         pfs_lsn_print(from).s, err ? pfs_err_message() : "open",
         pfs_lsn_print(err ? 0 : pfs_rawlog_end(r->log)).s);
    if (!err && pfs_rawlog_end(r->log) == 0) { /* its first segment was not begun, or not kept */
        err = pfs_rawlog_reset(r->log, r->first);
        if (err)
            pfs_rawlog_close(r->log);
    }
    if (!err && !check_opened(r))
        return false;
    if (simdisk_is_off(r->io)) {
        if (!err)
            pfs_rawlog_close(r->log);
        r->log = NULL;
        return true;
    }
    if (!err)
        return true;
    r->log = NULL;
    return wrong(r, "it can't be opened: %s", pfs_err_message());
}

/* The log has failed, or is left by a process that ended; go on with what is there. */
static bool crash(struct run *r)
{
    enum simdisk_cut cut = rng_one_in(&r->rng, 3) ? SIMDISK_KILL : SIMDISK_POWER;

    tell(r, "crash: %s", cut == SIMDISK_KILL ? "the process" : "power");
    r->result->lives++;
    if (r->log)
        pfs_rawlog_close(r->log);
    r->log = NULL;
    if (!simdisk_is_off(r->io))
        simdisk_power_off(r->io);
    simdisk_heal(r->io);
    simdisk_power_on(r->io, cut);
    if (rng_one_in(&r->rng, 3))
        simdisk_cut_at(r->io, 1 + (unsigned)rng_below(&r->rng, 20)); /* in recovery */
    while (!r->log)
        if (!open_log(r))
            return false;
        else if (!r->log)
            simdisk_power_on(r->io, SIMDISK_POWER);
    simdisk_cut_at(r->io, rng_one_in(&r->rng, 2) ? 1 + (unsigned)rng_below(&r->rng, 120) : 0);
    if (rng_one_in(&r->rng, 3))
        simdisk_fail(r->io, (enum simdisk_fault)rng_below(&r->rng, SIMDISK_FAULTS), 40);
    return true;
}

/* --- calls ------------------------------------------------------------------------------------ */

/* Some records, which stand in one segment. */
static int do_write(struct run *r)
{
    const pfs_lsn begin = end_of(r);
    unsigned before = r->n, count = 1 + (unsigned)rng_below(&r->rng, 4);
    struct pfs_span span;
    pfs_lsn end;
    int err;

    while (r->n < before + count && (r->n == before || pfs_segment_offset(&r->id, end_of(r)) != 0))
        make_record(r);
    end = end_of(r);
    if (pfs_span_find(&r->id, at(r, begin), (size_t)(end - begin), false, begin, end, &span)) {
        wrong(r, "what was made is no span: %s", pfs_err_message());
        return 0;
    }
    while (r->n > before && end_of(r) > span.end) /* it ends with a pad */
        r->n--;
    err = pfs_rawlog_write(r->log, at(r, begin), span.data_len, span.end);
    tell(r, "write %s to %s: %d", pfs_lsn_print(begin).s, pfs_lsn_print(span.end).s, err);
    if (err == PFS_ENOSPC)
        r->n = before; /* nothing has changed */
    return err == PFS_ENOSPC ? 0 : err;
}

static int do_sync(struct run *r)
{
    int err = pfs_rawlog_sync(r->log, end_of(r));

    tell(r, "sync %s: %d", pfs_lsn_print(end_of(r)).s, err);
    if (!err)
        r->synced = r->least = end_of(r);
    return err;
}

static int do_truncate(struct run *r)
{
    unsigned back = (unsigned)rng_below(&r->rng, pfs_min64(r->n, 20) + 1), left = r->n - back;
    pfs_lsn lsn = left ? r->pieces[left - 1].end : r->first;
    int err;

    r->least = pfs_min64(r->least, lsn);
    err = pfs_rawlog_truncate(r->log, lsn);
    tell(r, "truncate to %s: %d", pfs_lsn_print(lsn).s, err);
    if (err)
        return err;
    r->n = left;
    r->synced = r->least = lsn;
    return 0;
}

/* The control file has the new first byte before anything goes. */
static int do_trim(struct run *r)
{
    unsigned known = 0, drop;
    int err;

    while (known < r->n && r->pieces[known].end <= r->least)
        known++;
    if (known == 0)
        return 0;
    drop = 1 + (unsigned)rng_below(&r->rng, known);
    r->first = r->pieces[drop - 1].end;
    err = pfs_rawlog_trim(r->log, r->first);
    tell(r, "trim to %s: %d", pfs_lsn_print(r->first).s, err);
    if (drop == r->n) /* its checksum is still needed */
        r->pieces[0] = r->pieces[drop - 1];
    else
        memmove(r->pieces, r->pieces + drop, (r->n - drop) * sizeof(*r->pieces));
    r->n = drop == r->n ? 0 : r->n - drop;
    return err;
}

static int do_read(struct run *r)
{
    struct pfs_span span;
    pfs_lsn begin;
    int err;

    if (r->n == 0)
        return 0;
    begin = r->pieces[rng_below(&r->rng, r->n)].begin;
    err = pfs_rawlog_read(r->log, begin, end_of(r), r->buf, PFS_RECORD_MAX, &span);
    if (err == PFS_ECORRUPT)
        wrong(r, "read at %s: %s", pfs_lsn_print(begin).s, pfs_err_message());
    else if (!err && memcmp(r->buf, at(r, begin), span.data_len) != 0)
        wrong(r, "read at %s: not what was written", pfs_lsn_print(begin).s);
    return 0; /* a read that fails harms nothing */
}

static int do_prepare(struct run *r)
{
    bool wanted;

    (void)!pfs_rawlog_prepare(r->log, &wanted);
    return 0;
}

static int do_shrink(struct run *r)
{
    const int err = pfs_rawlog_shrink(r->log);

    tell(r, "shrink: %d", err);
    return err == PFS_ENOSPC ? 0 : err;
}

static int do_one(struct run *r)
{
    switch (rng_below(&r->rng, 20)) {
    case 0:
        return do_truncate(r);
    case 1:
        return do_trim(r);
    case 2:
    case 3:
        return do_read(r);
    case 4:
        return do_prepare(r);
    case 5:
    case 6:
    case 7:
    case 8:
        return do_sync(r);
    case 9:
        return do_shrink(r);
    default:
        return do_write(r);
    }
}

/* --- runs ------------------------------------------------------------------------------------- */

static bool begin(struct run *r)
{
    if (r->io->ops->mkdir(r->io, DIR) || r->io->ops->sync_dir(r->io, ".") ||
        pfs_rawlog_open(r->io, DIR, &r->id, 0, 0, &r->log))
        return wrong(r, "an empty log: %s", pfs_err_message());
    if (pfs_rawlog_reset(r->log, r->first))
        return wrong(r, "its beginning: %s", pfs_err_message());
    return true;
}

static void run_one(const struct crash_options *options, struct crash_result *result)
{
    static unsigned char buf[PFS_RECORD_MAX];
    static struct piece pieces[RECORDS];
    struct run r = {.rng = rng_make(options->seed),
                    .io = simdisk_create(options->seed, options->plant),
                    .id = {.uuid = "a journal", .branch = 3, .size = SEGMENT},
                    .result = result,
                    .trace = options->trace,
                    .bytes = calloc(1, JOURNAL + 2 * (size_t)SEGMENT),
                    .pieces = pieces,
                    .buf = buf};
    bool good;

    if (!r.bytes)
        abort();
    simdisk_trace(r.io, options->trace > 1);
    r.first = r.synced = r.least = PFS_LSN_FIRST + rng_below(&r.rng, 500) * 8;
    good = begin(&r);
    simdisk_cut_at(r.io, 1 + (unsigned)rng_below(&r.rng, 200));
    for (unsigned i = 0; good && i < OPS && end_of(&r) < PFS_LSN_FIRST + JOURNAL; i++) {
        int err = do_one(&r);

        result->ops++;
        if (result->failure[0])
            break;
        if (err || simdisk_is_off(r.io) || rng_one_in(&r.rng, 60))
            good = crash(&r);
    }
    if (r.log)
        pfs_rawlog_close(r.log);
    result->calls += simdisk_calls(r.io);
    r.io->ops->destroy(r.io);
    free(r.bytes);
}

static bool finds(enum simdisk_plant plant)
{
    for (uint64_t seed = 1; seed <= PLANT_SEEDS; seed++) {
        struct crash_options options = {.seed = seed, .plant = plant};
        struct crash_result result = {0};

        run_one(&options, &result);
        if (result.failure[0]) {
            printf("# %s, seed %" PRIu64 ": %s\n", simdisk_plant_name(plant), seed, result.failure);
            return true;
        }
    }
    return false;
}

int main(void)
{
    /* Those that are about what this does: it renames nothing that isn't whole. */
    static const enum simdisk_plant plants[] = {SIMDISK_SYNC_NOTHING, SIMDISK_SYNC_SKIPS,
                                                SIMDISK_TEARS_SYNCED, SIMDISK_WRITE_LIES,
                                                SIMDISK_READ_FLIPS,   SIMDISK_SYNCDIR_NOTHING};
    const unsigned n_plants = sizeof(plants) / sizeof(plants[0]);
    struct crash_result result = {0};
    int failed;

    pfs_log_set_level(PFS_LOG_ERROR);
    seeds_run(run_one, 500, SIMDISK_HONEST, &result);
    failed = result.failure[0] != 0;
    printf("%sok 1 - what was synced is there, and nothing that was taken back\n",
           failed ? "not " : "");
    for (unsigned i = 0; i < n_plants && !getenv("SEED"); i++) {
        bool found = finds(plants[i]);

        failed += !found;
        printf("%sok %u - a disk that is bad is found: %s\n", found ? "" : "not ", i + 2,
               simdisk_plant_name(plants[i]));
    }
    printf("1..%u\n", getenv("SEED") ? 1 : 1 + n_plants);
    return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
