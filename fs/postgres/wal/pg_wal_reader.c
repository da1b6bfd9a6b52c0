#include "fs/postgres/wal/pg_wal_reader.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/bytes.h"
#include "fs/postgres/crc32c.h"
#include "fs/postgres/wal/pg_segments.h"

#define CHUNK_BYTES (128 << 10) /* read at once, at most: whole pages of one segment */
#define DATA_BYTES  8192        /* a longer record has no `data`, unless it is a transaction's */
#define KEPT_BYTES  (4 << 20)   /* of a record, with all its pages; the rest is only checked */
#define KEPT_MAX    (64 << 20)  /* of a transaction's: millions of subtransactions or tables */
#define HEAD_BYTES  48          /* of a record, up to the tablespace of its first page */
#define FETCH_BYTES 2048 /* lent pages are in another processor's cache: fetch so far ahead */
#define END         1    /* a result: the WAL ends here */
#define ABANDONED   2    /* a result: a crash cut this record short, and the WAL goes on */

#define PAGE_HEADER_BYTES    20
#define SEGMENT_HEADER_BYTES 16

struct record_header {
    uint32_t len_bytes, xid;
    uint64_t previous;
    uint8_t info, manager, padding[2];
    uint32_t crc;
};
_Static_assert(sizeof(struct record_header) == 24, "a record's header");

struct reader {
    struct pfs_pg_wal_shape shape;
    const struct pfs_pg_wal_source *source;
    pfs_lsn at;       /* of the next byte */
    pfs_lsn previous; /* the last record; 0: none yet */
    pfs_lsn page;     /* the last one that was entered */
    uint16_t magic;   /* of that */
    pfs_lsn chunk_lsn;
    size_t chunk_bytes;
    struct pfs_buf record;      /* what is kept of it */
    const unsigned char *chunk; /* in the buffer, or lent */
    unsigned char *buffer;
    pfs_pg_wal_lender *lend; /* or NULL */
    void *lend_ctx;
};

static int reader_init(struct reader *r, const struct pfs_pg_wal_source *source)
{
    assert(pfs_pg_wal_shape_is_valid(&source->shape));
    *r = (struct reader){.shape = source->shape, .source = source, .buffer = malloc(CHUNK_BYTES)};
    pfs_buf_init(&r->record, KEPT_MAX);
    return r->buffer ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static void reader_release(struct reader *r)
{
    pfs_buf_release(&r->record);
    free(r->buffer);
}

/* --- pages ------------------------------------------------------------------------------------ */

static bool read_shape(const char *dir, const char *name, uint64_t system_id,
                       struct pfs_pg_wal_shape *out)
{
    struct pfs_pg_segment_header header;
    bool is_ours;
    FILE *f;

    if (!pfs_pg_is_segment_name(name) || pfs_pg_file_open(dir, name, &f))
        return false;
    is_ours = fread(&header, sizeof(header), 1, f) == 1 && header.system_id == system_id;
    fclose(f);
    if (is_ours)
        *out = (struct pfs_pg_wal_shape){header.segment_bytes, header.page_bytes,
                                         _Alignof(struct pfs_pg_segment_header)};
    return is_ours && pfs_pg_wal_shape_is_valid(out);
}

/* Where the control file doesn't tell the shape, any used segment of the cluster does. */
static int find_shape(const char *path, uint64_t system_id, struct pfs_pg_wal_shape *out)
{
    DIR *dir = opendir(path);
    const struct dirent *entry;

    if (!dir)
        return pfs_fail_errno(errno, "%s", path);
    while ((entry = readdir(dir)) && !read_shape(path, entry->d_name, system_id, out))
        continue;
    closedir(dir);
    return entry ? 0 : pfs_fail(PFS_ENOTSUP, "%s has no WAL in a form that pagefs knows", path);
}

/* Have the page at this LSN in the chunk. Chunks grow while the reader goes straight on. */
static int load_page(struct reader *r, pfs_lsn page)
{
    int err;

    if (page < r->chunk_lsn || page - r->chunk_lsn >= r->chunk_bytes) {
        const size_t ahead = page == r->chunk_lsn + r->chunk_bytes ? r->chunk_bytes : 0;
        const size_t size =
            pfs_min64(ahead + r->shape.page_bytes, CHUNK_BYTES - page % CHUNK_BYTES);

        r->chunk_lsn = page;
        r->chunk_bytes = 0;
        err = r->lend ? r->lend(r->lend_ctx, page, &r->chunk, &r->chunk_bytes) : 0;
        if (!err && r->chunk_bytes == 0) {
            r->chunk = r->buffer;
            err = r->source->read(r->source->ctx, page, r->buffer, size, &r->chunk_bytes);
        }
        r->chunk_bytes = err ? 0 : r->chunk_bytes - r->chunk_bytes % r->shape.page_bytes;
        if (err)
            return err;
    }
    return page - r->chunk_lsn + r->shape.page_bytes <= r->chunk_bytes ? 0 : END;
}

static size_t place_in_page(const struct reader *r)
{
    return r->at & (r->shape.page_bytes - 1);
}

/* Check the page that has r->at, and move past its header. */
static int enter_page(struct reader *r, struct pfs_pg_page_header *header)
{
    const pfs_lsn page = r->at - place_in_page(r);
    const int err = load_page(r, page);

    if (err)
        return err;
    memcpy(header, r->chunk + (page - r->chunk_lsn), PAGE_HEADER_BYTES);
    if (header->magic >> 12 != 0xD || header->lsn != page)
        return END;
    r->page = page;
    r->magic = header->magic;
    if (r->at == page)
        r->at += pfs_round_up(PAGE_HEADER_BYTES, r->shape.align_bytes) +
                 (page % r->shape.segment_bytes == 0 ? SEGMENT_HEADER_BYTES : 0);
    return 0;
}

static int continue_record(struct reader *r, uint32_t rest_bytes)
{
    struct pfs_pg_page_header header;
    const int err = enter_page(r, &header);

    if (err)
        return err == PFS_ENOENT ? END : err;
    if (pfs_pg_page_overwrites(&header))
        return ABANDONED;
    return header.flags & PFS_PG_PAGE_CONTINUES && header.rest_bytes == rest_bytes ? 0 : END;
}

/* --- records ---------------------------------------------------------------------------------- */

static bool is_whole_transaction(const unsigned char *bytes, uint32_t len_bytes)
{
    return len_bytes <= KEPT_MAX &&
           bytes[offsetof(struct record_header, manager)] == PFS_PG_TRANSACTIONS;
}

/* Read the record at r->at; it is copied only if it spans pages. *crc is the checksum of what
 * follows its header. */
static int read_bytes(struct reader *r, struct pfs_pg_record *out, uint32_t *crc)
{
    const size_t page_bytes = r->shape.page_bytes, header_bytes = sizeof(struct record_header);
    const uint32_t len_bytes = out->len_bytes;

    if (len_bytes <= page_bytes - place_in_page(r)) {
        out->bytes = r->chunk + (r->at - r->chunk_lsn);
        out->kept_bytes = len_bytes;
        if (r->at - r->chunk_lsn + FETCH_BYTES < r->chunk_bytes)
            __builtin_prefetch(out->bytes + FETCH_BYTES);
        *crc = pfs_crc32c(0, out->bytes + header_bytes, len_bytes - header_bytes);
        r->at += len_bytes;
        return 0;
    }
    *crc = 0;
    r->record.len = 0;
    for (uint32_t done = 0, n; done < len_bytes; done += n, r->at += n) {
        int err = place_in_page(r) == 0 ? continue_record(r, len_bytes - done) : 0;
        const unsigned char *from;
        size_t of_header;

        if (err)
            return err;
        from = r->chunk + (r->at - r->chunk_lsn);
        n = (uint32_t)pfs_min64(len_bytes - done, page_bytes - place_in_page(r));
        if ((done < KEPT_BYTES || is_whole_transaction(r->record.data, len_bytes)) &&
            (err = pfs_buf_add(&r->record, from, n)))
            return err;
        of_header = done < header_bytes ? pfs_min64(n, header_bytes - done) : 0;
        *crc = pfs_crc32c(*crc, from + of_header, n - of_header);
    }
    out->bytes = r->record.data;
    out->kept_bytes = r->record.len;
    return 0;
}

static void find_main_data(const unsigned char *bytes, struct pfs_pg_record *record)
{
    enum { TOP_XID = 252, ORIGIN, LONG_DATA, SHORT_DATA }; /* tags of parts; lower ones are pages */
    size_t at = sizeof(struct record_header);

    while (at < record->len_bytes && (bytes[at] == TOP_XID || bytes[at] == ORIGIN))
        at += bytes[at] == TOP_XID ? 1 + 4 : 1 + 2;
    if (at >= record->len_bytes || bytes[at] < LONG_DATA)
        return;
    at += bytes[at] == LONG_DATA ? 1 + 4 : 1 + 1;
    if (at > record->len_bytes)
        return;
    record->data = bytes + at;
    record->data_bytes = record->len_bytes - at;
}

/* The header of a page has 4 bytes, 5 or 7 more with an image, and then the tablespace and the
 * database. Which flags mean the 7 depends on the version, so try both. */
static bool is_of_shared_catalog(const struct pfs_pg_record *record)
{
    enum { AT = sizeof(struct record_header), HAS_IMAGE = 0x10 };
    static const uint32_t shared[2] = {1664, 0}; /* pg_global, and no database */
    const unsigned char *page = record->bytes + AT;

    if (record->len_bytes < HEAD_BYTES || page[0] != 0)
        return false;
    if (!(page[1] & HAS_IMAGE))
        return memcmp(page + 4, shared, sizeof(shared)) == 0;
    return memcmp(page + 9, shared, sizeof(shared)) == 0 ||
           memcmp(page + 11, shared, sizeof(shared)) == 0;
}

static int read_record(struct reader *r, struct pfs_pg_record *out)
{
    struct record_header header;
    struct pfs_pg_page_header page;
    uint32_t crc;
    int err = r->previous && r->at - r->page < r->shape.page_bytes ? 0 : enter_page(r, &page);

    if (err)
        return err == PFS_ENOENT && r->previous ? END : err;
    *out = (struct pfs_pg_record){.lsn = r->at, .magic = r->magic};
    /* Records are aligned, so the length is on this page even if the rest of the header isn't. */
    memcpy(&out->len_bytes, r->chunk + (r->at - r->chunk_lsn), sizeof(out->len_bytes));
    if (out->len_bytes < sizeof(header))
        return END;
    err = read_bytes(r, out, &crc);
    if (err)
        return err;
    memcpy(&header, out->bytes, sizeof(header));
    if (pfs_crc32c(crc, &header, offsetof(struct record_header, crc)) != header.crc ||
        (r->previous && header.previous != r->previous))
        return END;
    out->xid = header.xid;
    out->type = (unsigned)header.manager << 8 | (header.info & 0xF0u);
    if (out->len_bytes <= DATA_BYTES || is_whole_transaction(out->bytes, out->len_bytes))
        find_main_data(out->bytes, out);
    out->is_shared = is_of_shared_catalog(out);
    r->previous = out->lsn;
    out->end = (r->at + r->shape.align_bytes - 1) & ~(pfs_lsn)(r->shape.align_bytes - 1);
    out->next = out->type == PFS_PG_SWITCH ? pfs_round_up(r->at, r->shape.segment_bytes) : out->end;
    r->at = out->next;
    return 0;
}

static int walk(struct reader *r, pfs_pg_record_cb *cb, void *ctx)
{
    struct pfs_pg_record record;

    for (;;) {
        int err = read_record(r, &record);

        if (err == END)
            return 0;
        if (err != ABANDONED && (err || (err = cb(ctx, &record))))
            return err;
    }
}

int pfs_pg_wal_read(const struct pfs_pg_wal_source *source, pfs_lsn from, pfs_pg_record_cb *cb,
                    void *ctx)
{
    return pfs_pg_wal_read_lent(source, NULL, NULL, from, cb, ctx);
}

int pfs_pg_wal_read_lent(const struct pfs_pg_wal_source *source, pfs_pg_wal_lender *lend,
                         void *lend_ctx, pfs_lsn from, pfs_pg_record_cb *cb, void *ctx)
{
    struct reader r;
    int err = reader_init(&r, source);

    r.lend = lend;
    r.lend_ctx = lend_ctx;
    r.at = pfs_round_up(from, r.shape.align_bytes);
    if (!err)
        err = walk(&r, cb, ctx);
    reader_release(&r);
    return err;
}

/* --- searching -------------------------------------------------------------------------------- */

/* Move to where the first record on a page begins, or beyond the page if none does. */
static int try_page(struct reader *r, pfs_lsn page, bool *is_valid)
{
    struct pfs_pg_page_header header;
    int err;

    r->at = page;
    err = enter_page(r, &header);
    *is_valid = !err;
    if (!err && header.flags & PFS_PG_PAGE_CONTINUES)
        r->at += pfs_round_up(header.rest_bytes, r->shape.align_bytes);
    return err == END || err == PFS_ENOENT ? 0 : err;
}

/* Move *page, which is valid, on in steps to the last valid one before `limit`. */
static int last_valid(struct reader *r, pfs_lsn *page, uint64_t step, pfs_lsn limit)
{
    /* Without a limit, strides grow until one goes too far. */
    for (uint64_t n = limit == PFS_LSN_MAX ? 1 : UINT32_MAX; limit - *page > step;) {
        const uint64_t stride = pfs_min64(n, pfs_max64((limit - *page) / step / 2, 1));
        const pfs_lsn at = *page + stride * step;
        bool is_valid;
        const int err = try_page(r, at, &is_valid);

        if (err)
            return err;
        *(is_valid ? page : &limit) = at;
        n = 2 * stride;
    }
    return 0;
}

/* The last valid page of the segment that has *page, up to that one: a switch leaves the rest of a
 * segment unused. *page is 0 if none is. */
static int last_in_segment(struct reader *r, pfs_lsn *page)
{
    const pfs_lsn wanted = *page;
    bool is_valid;
    int err = try_page(r, wanted, &is_valid);

    if (err || is_valid)
        return err;
    *page -= *page % r->shape.segment_bytes;
    err = try_page(r, *page, &is_valid);
    if (!err && is_valid)
        return last_valid(r, page, r->shape.page_bytes, wanted);
    *page = 0;
    return err;
}

/* Find the first record on the last page before `page` on which any begins. The newest page won't
 * do: it may have been written while records were still being copied into it. */
static int start_before(struct reader *r, pfs_lsn floor, pfs_lsn page, pfs_lsn *out)
{
    for (*out = floor; page > floor + r->shape.page_bytes;) {
        bool is_valid = false;
        int err;

        page -= r->shape.page_bytes;
        err = last_in_segment(r, &page);
        if (!err && page)
            err = try_page(r, page, &is_valid);
        if (err || !is_valid) {
            *out = 0;
            return err;
        }
        if (r->at < page + r->shape.page_bytes) {
            *out = pfs_max64(r->at, floor);
            break;
        }
    }
    return 0;
}

int pfs_pg_wal_seek(const struct pfs_pg_wal_source *source, pfs_lsn floor, pfs_lsn lsn,
                    pfs_lsn *out)
{
    struct reader r;
    int err = reader_init(&r, source);

    lsn -= lsn > 0;
    if (!err)
        err = start_before(&r, floor, lsn - lsn % r.shape.page_bytes, out);
    reader_release(&r);
    return err;
}

static int note_next(void *out, const struct pfs_pg_record *record)
{
    *(pfs_lsn *)out = record->next;
    return 0;
}

int pfs_pg_wal_end(const struct pfs_pg_wal_source *source, pfs_lsn floor, pfs_lsn *out)
{
    const uint32_t segment_bytes = source->shape.segment_bytes;
    pfs_lsn page = floor - floor % segment_bytes;
    struct reader r;
    int err = reader_init(&r, source);

    if (!err)
        err = last_valid(&r, &page, segment_bytes, PFS_LSN_MAX);
    if (!err)
        err = last_valid(&r, &page, r.shape.page_bytes, page + segment_bytes);
    if (!err)
        err = start_before(&r, floor, page, out);
    if (!err) {
        r.at = *out = *out ? *out : floor;
        err = walk(&r, note_next, out);
    }
    reader_release(&r);
    return err;
}

/* --- a directory ------------------------------------------------------------------------------ */

static int read_segments(void *segments, pfs_lsn lsn, void *buf, size_t size, size_t *got)
{
    return pfs_pg_segments_read(segments, lsn, buf, size, got);
}

/* Release the segments even after an error. */
static int open_dir(const char *dir, const struct pfs_pg_control *control, uint32_t timeline,
                    struct pfs_pg_segments *segments, struct pfs_pg_wal_source *source)
{
    int err;

    *segments = (struct pfs_pg_segments){0};
    *source = (struct pfs_pg_wal_source){control->shape, read_segments, segments};
    err = source->shape.segment_bytes ? 0 : find_shape(dir, control->system_id, &source->shape);
    return err ? err : pfs_pg_segments_init(segments, dir, source->shape.segment_bytes, timeline);
}

int pfs_pg_wal_walk(const char *dir, const struct pfs_pg_control *control, uint32_t timeline,
                    pfs_lsn from, pfs_pg_record_cb *cb, void *ctx)
{
    struct pfs_pg_segments segments;
    struct pfs_pg_wal_source source;
    int err = open_dir(dir, control, timeline, &segments, &source);

    if (!err)
        err = pfs_pg_wal_read(&source, from, cb, ctx);
    pfs_pg_segments_release(&segments);
    return err;
}

int pfs_pg_wal_end_of_dir(const char *dir, const struct pfs_pg_control *control, pfs_lsn *out)
{
    struct pfs_pg_segments segments;
    struct pfs_pg_wal_source source;
    int err = open_dir(dir, control, control->timeline, &segments, &source);

    if (!err)
        err = pfs_pg_wal_end(&source, control->redo, out);
    pfs_pg_segments_release(&segments);
    return err;
}

static int keep_record(void *ctx, const struct pfs_pg_record *record)
{
    struct pfs_pg_record *last = ctx;

    *last = *record;
    last->data = last->bytes = NULL;
    last->data_bytes = last->kept_bytes = 0;
    return 0;
}

int pfs_pg_wal_last(const char *dir, const struct pfs_pg_control *control, uint32_t timeline,
                    pfs_lsn from, struct pfs_pg_record *out)
{
    *out = (struct pfs_pg_record){0};
    return pfs_pg_wal_walk(dir, control, timeline, from, keep_record, out);
}
