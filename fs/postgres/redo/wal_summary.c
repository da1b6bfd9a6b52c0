/* Compresses and reads the zstd frames of a WAL summary. wal_summarize.c decides what goes into
 * them. */
#include "fs/postgres/redo/wal_summary.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/array.h"
#include "base/bytes.h"

#define LEVEL (-3) /* a start waits for the newest summary */

int pfs_redo_page_id_compare(const void *a, const void *b)
{
    const struct pfs_redo_page_id *x = a, *y = b;
    const int order = memcmp(x, y, offsetof(struct pfs_redo_page_id, block));

    return order ? order : (x->block > y->block) - (x->block < y->block);
}

size_t pfs_redo_entry_bytes(const struct pfs_redo_entry *e)
{
    return sizeof(*e) + pfs_round_up(e->kept_bytes, 8);
}

static const struct pfs_redo_entry *entry_at(const struct pfs_buf *entries, size_t at)
{
    return (const void *)(entries->data + at);
}

int pfs_wal_summary_add_frame(struct pfs_wal_summary *s, enum pfs_summary_list list,
                              const struct pfs_buf *entries, ZSTD_CCtx *zstd)
{
    struct pfs_summary_frame frame = {.first = entry_at(entries, 0)->page,
                                      .at = (uint32_t)s->bytes.len,
                                      .raw_bytes = (uint32_t)entries->len};
    size_t len = ZSTD_compressBound(entries->len);
    int err = pfs_array_grow(&s->frames[list], s->n_frames[list], 1, sizeof(frame));

    if (err || (err = pfs_buf_reserve(&s->bytes, len)))
        return err;
    for (size_t at = 0; at < entries->len; at += pfs_redo_entry_bytes(entry_at(entries, at)))
        frame.last = entry_at(entries, at)->page;
    ZSTD_CCtx_setParameter(zstd, ZSTD_c_compressionLevel, LEVEL);
    ZSTD_CCtx_setParameter(zstd, ZSTD_c_checksumFlag, 1);
    len = ZSTD_compress2(zstd, s->bytes.data + frame.at, len, entries->data, entries->len);
    if (ZSTD_isError(len))
        return pfs_fail(PFS_ENOMEM, "zstd: %s", ZSTD_getErrorName(len));
    frame.len_bytes = (uint32_t)len;
    s->bytes.len += len;
    s->frames[list][s->n_frames[list]++] = frame;
    return 0;
}

void pfs_wal_summary_release(struct pfs_wal_summary *s)
{
    for (unsigned list = 0; list < PFS_SUMMARY_LISTS; list++)
        free(s->frames[list]);
    pfs_buf_release(&s->bytes);
}

/* --- reading ---------------------------------------------------------------------------------- */

void pfs_summary_reader_release(struct pfs_summary_reader *r)
{
    ZSTD_freeDCtx(r->zstd);
    pfs_buf_release(&r->stored);
    for (unsigned i = 0; i < PFS_READER_FRAMES; i++)
        pfs_buf_release(&r->loaded[i].raw);
}

static int ensure_capacity(struct pfs_summary_reader *r, const struct pfs_summary_frame *f)
{
    if (!r->zstd) {
        pfs_buf_init(&r->stored, UINT32_MAX);
        for (unsigned i = 0; i < PFS_READER_FRAMES; i++)
            pfs_buf_init(&r->loaded[i].raw, UINT32_MAX);
        r->zstd = ZSTD_createDCtx();
    }
    if (!r->zstd || pfs_buf_reserve(&r->stored, f->len_bytes))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return pfs_buf_reserve(&r->loaded[r->place].raw, f->raw_bytes);
}

static bool decompress(const struct pfs_wal_summary *s, struct pfs_summary_reader *r,
                       const struct pfs_summary_frame *f)
{
    const size_t len = f->len_bytes;
    unsigned char *stored = s->bytes.data ? s->bytes.data + f->at : r->stored.data;
    unsigned char *raw = r->loaded[r->place].raw.data;

    if (!s->bytes.data && pread(s->fd, stored, len, (off_t)(s->offset + f->at)) != (ssize_t)len)
        return false;
    return ZSTD_decompressDCtx(r->zstd, raw, f->raw_bytes, stored, len) == f->raw_bytes;
}

static int load_frame(struct pfs_wal_summary *s, struct pfs_summary_reader *r,
                      const struct pfs_summary_frame *f)
{
    struct pfs_loaded_frame *loaded = &r->loaded[r->place];
    const int err = ensure_capacity(r, f);

    if (err || loaded->frame == f)
        return err;
    loaded->last_at = 0;
    loaded->frame = decompress(s, r, f) ? f : NULL;
    if (loaded->frame)
        return 0;
    s->is_damaged = true;
    return pfs_fail(PFS_ECORRUPT, "the cached summary of the WAL at %s is damaged",
                    pfs_lsn_print(s->from).s);
}

/* The first frame that doesn't end before the page. */
static size_t find_frame(const struct pfs_summary_frame *frames, size_t n,
                         const struct pfs_redo_page_id *page)
{
    size_t low = 0;

    for (size_t high = n; low < high;) {
        const size_t middle = (low + high) / 2;

        if (pfs_redo_page_id_compare(&frames[middle].last, page) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* The offset of a loaded frame's first entry that isn't for an earlier page. Scans and the drain
 * ask for pages in order, so the search continues where the last one has ended. */
static size_t find_entry(struct pfs_loaded_frame *loaded, const struct pfs_redo_page_id *page)
{
    const struct pfs_buf *raw = &loaded->raw;
    size_t at = loaded->last_at;

    if (pfs_redo_page_id_compare(&entry_at(raw, at)->page, page) > 0)
        at = 0;
    /* find_frame() has made sure that the frame's last entry ends this loop. */
    while (pfs_redo_page_id_compare(&entry_at(raw, at)->page, page) < 0)
        at += pfs_redo_entry_bytes(entry_at(raw, at));
    return loaded->last_at = at;
}

/* Call cb for the entries of a loaded frame, or for those of a page. */
static int read_frame(struct pfs_loaded_frame *loaded, const struct pfs_redo_page_id *page,
                      pfs_redo_entry_cb *cb, void *ctx)
{
    int err = 0;

    for (size_t at = page ? find_entry(loaded, page) : 0; at < loaded->frame->raw_bytes && !err;) {
        const struct pfs_redo_entry *e = entry_at(&loaded->raw, at);

        if (page && pfs_redo_page_id_compare(&e->page, page) != 0)
            break;
        err = cb(ctx, e, loaded->raw.data + at + sizeof(*e));
        at += pfs_redo_entry_bytes(e);
    }
    return err;
}

int pfs_wal_summary_read(struct pfs_wal_summary *s, struct pfs_summary_reader *r,
                         enum pfs_summary_list list, const struct pfs_redo_page_id *page,
                         pfs_redo_entry_cb *cb, void *ctx)
{
    const struct pfs_summary_frame *frames = s->frames[list];
    const size_t n = s->n_frames[list];
    int err = 0;

    for (size_t i = page ? find_frame(frames, n, page) : 0; i < n && !err; i++) {
        if (page && pfs_redo_page_id_compare(&frames[i].first, page) > 0)
            break;
        err = load_frame(s, r, &frames[i]);
        if (!err)
            err = read_frame(&r->loaded[r->place], page, cb, ctx);
    }
    return err;
}
