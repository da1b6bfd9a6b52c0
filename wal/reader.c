#include "wal/reader.h"

#include <assert.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"

/* Reads begin small and double, because most branches are written only a few bytes. */
#define READ_MIN (UINT64_C(16) << 10)
#define READ_MAX (UINT64_C(4) << 20)

struct pfs_reader {
    struct pfs_io *io;
    char *dir;
    struct pfs_segment_id id;
    pfs_lsn pos;       /* where the next record begins */
    uint64_t prev;     /* checksum of the last record; 0: not known */
    pfs_lsn known_end; /* a record is known to end here; 0: none is */
    uint64_t known;    /* the checksum of that record */
    pfs_lsn limit;     /* the journal ends here; 0: not known */

    struct pfs_file *file; /* the open segment; NULL: none */
    pfs_lsn start;         /* its first LSN */
    pfs_lsn filled;        /* it has only zeros from here on */
    unsigned char *buf;    /* has the journal [from, to) */
    pfs_lsn from, to;
    uint64_t cap_bytes, read_bytes; /* of buf, and of the next read */
    struct pfs_entry *entries;
    unsigned cap_entries;
};

static int open_segment(struct pfs_reader *r, pfs_lsn start)
{
    struct pfs_file *file;
    int err;

    if (r->file && r->start == start)
        return 0;
    err = pfs_segment_open(r->io, r->dir, &r->id, start, PFS_IO_RDONLY, &file);
    if (err)
        return err;
    if (r->file)
        r->io->ops->close(r->file);
    r->file = file;
    r->start = start;
    r->filled = start + pfs_segment_filled(&r->id, file);
    return 0;
}

/* Get len bytes of the open segment. They are valid until the next call. */
static int bytes_at(struct pfs_reader *r, pfs_lsn lsn, uint64_t len, const unsigned char **out)
{
    if (lsn < r->from || lsn + len > r->to) {
        const uint64_t left = r->filled - pfs_min64(lsn, r->filled);
        const uint64_t want = pfs_max64(len, pfs_min64(r->read_bytes, left));
        const uint64_t data = pfs_min64(want, left);
        int err;

        r->from = r->to = lsn;
        if (want > r->cap_bytes) {
            free(r->buf);
            r->buf = malloc(want);
            r->cap_bytes = r->buf ? want : 0;
        }
        if (!r->buf)
            return pfs_fail(PFS_ENOMEM, "out of memory");
        err = data ? r->io->ops->pread(r->file, r->buf, data, PFS_SEGMENT_HEADER + lsn - r->start)
                   : 0;
        if (err)
            return err;
        memset(r->buf + data, 0, want - data);
        r->to = lsn + want;
        r->read_bytes = pfs_min64(2 * want + READ_MIN, READ_MAX);
    }
    *out = r->buf + (lsn - r->from);
    return 0;
}

int pfs_reader_create(struct pfs_io *io, const char *dir, const struct pfs_segment_id *id,
                      pfs_lsn lsn, uint64_t prev, struct pfs_reader **out)
{
    struct pfs_reader *r = calloc(1, sizeof(*r));

    assert(lsn >= PFS_LSN_FIRST && lsn % 8 == 0);
    if (!r)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    r->io = io;
    r->id = *id;
    r->pos = lsn;
    r->prev = prev;
    r->dir = strdup(dir);
    r->read_bytes = READ_MIN;
    if (!r->dir) {
        pfs_reader_destroy(r);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    *out = r;
    return 0;
}

void pfs_reader_destroy(struct pfs_reader *r)
{
    if (r->file)
        r->io->ops->close(r->file);
    free(r->dir);
    free(r->buf);
    free(r->entries);
    free(r);
}

pfs_lsn pfs_reader_position(const struct pfs_reader *r)
{
    return r->pos;
}

uint64_t pfs_reader_prev(const struct pfs_reader *r)
{
    return r->prev;
}

void pfs_reader_expect(struct pfs_reader *r, pfs_lsn lsn, uint64_t checksum)
{
    r->known_end = lsn;
    r->known = checksum;
}

void pfs_reader_limit(struct pfs_reader *r, pfs_lsn lsn)
{
    r->limit = lsn;
}

/* Whether a record differs from the one that is known to end at its place. */
static bool is_another(const struct pfs_reader *r, const struct pfs_record *rec)
{
    pfs_lsn end = r->pos + rec->len;

    return r->pos < r->known_end && end >= r->known_end &&
           (end > r->known_end || rec->checksum != r->known);
}

static int torn(struct pfs_reader *r, const char *why)
{
    char name[PFS_SEGMENT_NAME];

    pfs_segment_name(name, r->dir, pfs_segment_start(&r->id, r->pos));
    return pfs_fail(PFS_ETORN, "%s: %s at offset %" PRIu64 " (LSN %s)", name, why,
                    PFS_SEGMENT_HEADER + pfs_segment_offset(&r->id, r->pos),
                    pfs_lsn_print(r->pos).s);
}

/* Read the rest of the record whose header is rec, and verify it. */
static int read_entries(struct pfs_reader *r, const struct pfs_record *rec)
{
    const unsigned char *bytes;
    int err = pfs_record_entries_reserve(rec, &r->entries, &r->cap_entries);

    if (!err)
        err = bytes_at(r, rec->lsn, rec->len, &bytes);
    if (!err && pfs_record_decode(bytes, rec, r->entries))
        return torn(r, "checksum mismatch in the record");
    return err;
}

int pfs_reader_next(struct pfs_reader *r, struct pfs_record *rec, struct pfs_entry **entries_out)
{
    for (;;) {
        uint64_t off = pfs_segment_offset(&r->id, r->pos);
        uint64_t left = pfs_segment_size(&r->id) - off;
        const unsigned char *header;
        int err;

        if (r->limit && r->pos >= r->limit)
            return torn(r, "the journal ends");
        if (left < PFS_RECORD_HEADER) {
            r->pos += left;
            continue;
        }
        err = open_segment(r, r->pos - off);
        if (err == PFS_ENOENT)
            return torn(r, "no such segment");
        if (!err)
            err = bytes_at(r, r->pos, PFS_RECORD_HEADER, &header);
        if (err)
            return err;
        if (pfs_record_decode_header(header, r->pos, rec) || rec->len > left)
            return torn(r, "no valid record");
        if ((r->prev != 0 && rec->prev != r->prev) || is_another(r, rec))
            return torn(r, "an old record, from before the segment was reused");
        err = rec->op == PFS_OP_PAD ? 0 : read_entries(r, rec);
        if (err)
            return err;
        r->pos += rec->len;
        r->prev = rec->checksum;
        if (rec->op == PFS_OP_PAD)
            continue;
        *entries_out = r->entries;
        return 0;
    }
}

int pfs_reader_find_prev(struct pfs_io *io, const char *dir, const struct pfs_segment_id *id,
                         pfs_lsn from, uint64_t from_prev, pfs_lsn end, uint64_t *prev_out)
{
    struct pfs_entry *entries;
    struct pfs_reader *r;
    struct pfs_record rec;
    pfs_lsn start;
    int err;

    *prev_out = from_prev;
    if (end == from)
        return 0;
    assert(from < end);
    start = pfs_max64(from, pfs_segment_start(id, end - 1));
    err = pfs_reader_create(io, dir, id, start, start == from ? from_prev : 0, &r);
    if (err)
        return err;
    pfs_reader_limit(r, end);
    while ((err = pfs_reader_next(r, &rec, &entries)) == 0)
        continue;
    if (err == PFS_ETORN)
        err = r->pos == end
                  ? 0
                  : pfs_context(PFS_ECORRUPT, "the journal should reach %s", pfs_lsn_print(end).s);
    *prev_out = r->prev;
    pfs_reader_destroy(r);
    return err;
}

/* Find out whether a valid record in the open segment, at or after lsn, proves that lsn was
 * durable. */
static int proves_durable(struct pfs_reader *r, pfs_lsn lsn, bool *proves)
{
    const pfs_lsn end = r->start + pfs_segment_size(&r->id);
    int err = 0;

    *proves = false;
    for (pfs_lsn at = pfs_max64(lsn, r->start);
         !err && !*proves && at < r->filled && at + PFS_RECORD_HEADER <= end; at += 8) {
        const unsigned char *h;
        struct pfs_record rec;
        uint64_t len;

        err = bytes_at(r, at, PFS_RECORD_HEADER, &h);
        if (err || pfs_get64(h + 8) != at || pfs_record_decode_header(h, at, &rec))
            continue;
        len = PFS_RECORD_HEADER + (uint64_t)rec.n_entries * PFS_RECORD_ENTRY;
        if (at + len > end)
            continue;
        err = bytes_at(r, at, len, &h);
        *proves = !err && pfs_checksum(h + 8, len - 8) == rec.checksum && rec.durable > lsn;
    }
    return err;
}

int pfs_reader_check_tail(struct pfs_reader *r)
{
    char name[PFS_SEGMENT_NAME];
    pfs_lsn *starts, bad = r->pos;
    bool damaged;
    unsigned n;
    int err = pfs_segment_list(r->io, r->dir, &r->id, &starts, &n);

    if (err)
        return err;
    for (unsigned i = 0; i < n && !err; i++) {
        if (starts[i] + pfs_segment_size(&r->id) <= bad)
            continue;
        err = open_segment(r, starts[i]);
        if (!err)
            err = proves_durable(r, bad, &damaged);
        if (!err && damaged) {
            pfs_segment_name(name, r->dir, pfs_segment_start(&r->id, bad));
            err = pfs_fail(PFS_ECORRUPT,
                           "%s: damaged or missing at offset %" PRIu64
                           " (LSN %s): records after it show that it was durable",
                           name, PFS_SEGMENT_HEADER + pfs_segment_offset(&r->id, bad),
                           pfs_lsn_print(bad).s);
        }
    }
    free(starts);
    return err;
}
