#include "fs/postgres/redo/crashed_cluster.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/checksum.h"
#include "base/parallel.h"
#include "fs/postgres/cluster_state.h"
#include "fs/postgres/crc32c.h"
#include "fs/postgres/redo/record_kinds.h"
#include "fs/postgres/redo/wal_writer.h"
#include "fs/volume/volume.h"

/* To decompress WAL takes longer than to decode it, so a walk reads pieces of it in parallel. */
#define PIECE_BYTES ((size_t)512 << 10)
#define SPAN_BYTES  (16 * PIECE_BYTES)
#define THREADS     4

/* --- files ------------------------------------------------------------------------------------ */

/* If not, it is only read in the background. */
static bool is_writable(const struct pfs_crashed_cluster *c)
{
    return pfs_store_role(pfs_tree_store(c->tree)) == PFS_STORE_WRITER;
}

int pfs_crashed_open_file(const struct pfs_crashed_cluster *c, const char *path,
                          struct pfs_crashed_file *out)
{
    struct pfs_attr attr;
    uint64_t ino;
    int err = pfs_pg_find_path(c->tree, c->data, path, &ino);

    *out = (struct pfs_crashed_file){0};
    if (err || !ino || (err = pfs_tree_getattr(c->tree, ino, &attr)))
        return err;
    if (!S_ISREG(attr.mode) || attr.uid != c->uid)
        return 0;
    out->ino = ino;
    out->size_bytes = attr.size;
    out->ctime_ns = attr.ctime_ns;
    return pfs_tree_open_file(c->tree, ino, (is_writable(c) ? O_RDWR : O_RDONLY) | O_NOATIME,
                              &out->handle);
}

void pfs_crashed_close_file(const struct pfs_crashed_cluster *c, struct pfs_crashed_file *f)
{
    if (f->handle)
        pfs_tree_release(c->tree, f->handle);
    f->handle = NULL;
}

int pfs_crashed_read_old(const struct pfs_crashed_cluster *c, const struct pfs_crashed_file *f,
                         void *buf, size_t len, uint64_t off, pfs_lsn *lsn_out)
{
    size_t got;
    const int err = pfs_file_read_old(c->tree, f->handle, buf, len, off, &got, lsn_out);

    if (err || got == len)
        return err;
    return pfs_fail(PFS_ECORRUPT, "inode %llu is too short", (unsigned long long)f->ino);
}

int pfs_crashed_read(const struct pfs_crashed_cluster *c, const struct pfs_crashed_file *f,
                     void *buf, size_t len, uint64_t off)
{
    return pfs_crashed_read_old(c, f, buf, len, off, &(pfs_lsn){0});
}

/* --- opening ---------------------------------------------------------------------------------- */

static int open_control(struct pfs_crashed_cluster *c)
{
    int err = pfs_crashed_open_file(c, "global/pg_control", &c->control_file);

    if (!err && !c->control_file.handle)
        return pfs_fail(PFS_ENOTSUP, "pg_control isn't in the data directory");
    if (!err)
        err = pfs_crashed_read(c, &c->control_file, &c->image, sizeof(c->image), 0);
    if (!err)
        err = pfs_pg_control_decode(&c->image, sizeof(c->image), PFS_PG_CONTROL_ALL, &c->control);
    if (err)
        return err;
    if (!pfs_control_image_is_usual(&c->image))
        return pfs_fail(PFS_ENOTSUP, "this version or build of Postgres isn't supported");
    if (c->control.state == PFS_PG_SHUT_DOWN)
        return pfs_fail(PFS_ENOTSUP, "the cluster needs no recovery");
    if (pfs_pg_control_timeline(&c->control) != c->control.timeline)
        return pfs_fail(PFS_ENOTSUP, "the WAL has several timelines");
    return 0;
}

static int check_absent(const struct pfs_crashed_cluster *c, const char *path)
{
    uint64_t ino;
    const int err = pfs_pg_find_path(c->tree, c->data, path, &ino);

    return err || !ino ? err : pfs_fail(PFS_ENOTSUP, "the cluster has %s", path);
}

static int note_entry(void *has_any, const char *name, const struct pfs_attr *attr, uint64_t off)
{
    (void)attr, (void)off;
    *(bool *)has_any |= *name != '.';
    return 0;
}

static int check_none_prepared(const struct pfs_crashed_cluster *c)
{
    struct pfs_handle *dir;
    bool has_any = false;
    uint64_t ino;
    int err = pfs_pg_find_path(c->tree, c->data, "pg_twophase", &ino);

    if (err || !ino || (err = pfs_tree_open_dir(c->tree, ino, &dir)))
        return err;
    err = pfs_tree_readdir(c->tree, dir, 0, false, note_entry, &has_any);
    pfs_tree_release(c->tree, dir);
    return has_any ? pfs_fail(PFS_ENOTSUP, "a prepared transaction is open") : err;
}

/* The server would read a segment that we can't, so that is refused, and not taken for the end. */
static int open_segments(struct pfs_crashed_cluster *c)
{
    const uint32_t segment_bytes = c->control.shape.segment_bytes;

    for (pfs_lsn lsn = c->control.redo;; lsn += segment_bytes) {
        const struct pfs_path path =
            pfs_path("pg_wal/%s", pfs_pg_segment_name(c->control.timeline, lsn, segment_bytes).s);
        int err = pfs_array_grow(&c->segments, c->n_segments, 1, sizeof(*c->segments));

        if (err || (err = pfs_crashed_open_file(c, path.s, &c->segments[c->n_segments])))
            return err;
        if (!c->segments[c->n_segments].handle)
            return check_absent(c, path.s);
        c->n_segments++;
    }
}

static int read_first_header(struct pfs_crashed_cluster *c)
{
    const uint32_t segment_bytes = c->control.shape.segment_bytes;
    const pfs_lsn redo = c->control.redo;
    int err;

    if (c->n_segments == 0)
        return pfs_fail(PFS_ENOTSUP, "the WAL isn't in the data directory");
    if ((err = pfs_crashed_read(c, c->segments, &c->first, sizeof(c->first), 0)))
        return err;
    if (!pfs_record_version_is_covered(c->first.page.magic))
        return pfs_fail(PFS_ENOTSUP, "this version of Postgres isn't supported");
    if (c->first.page.lsn != redo - redo % segment_bytes || redo < segment_bytes || redo % 8 != 0 ||
        c->first.segment_bytes != segment_bytes)
        return pfs_fail(PFS_ECORRUPT, "the WAL doesn't match pg_control");
    return 0;
}

int pfs_crashed_open(struct pfs_volume *volume, struct pfs_tree *tree, uint64_t data,
                     struct pfs_crashed_cluster *out)
{
    struct pfs_attr dir = {0};
    int err = pfs_tree_getattr(tree, data, &dir);

    *out =
        (struct pfs_crashed_cluster){.volume = volume, .tree = tree, .data = data, .uid = dir.uid};
    if (!err)
        err = open_control(out);
    if (!err)
        err = check_absent(out, "backup_label");
    if (!err)
        err = check_absent(out, pfs_path("pg_wal/%08X.history", out->control.timeline + 1).s);
    if (!err)
        err = check_none_prepared(out);
    if (!err)
        err = open_segments(out);
    return err ? err : read_first_header(out);
}

void pfs_crashed_close(struct pfs_crashed_cluster *c)
{
    pfs_crashed_close_file(c, &c->control_file);
    while (c->n_segments > 0)
        pfs_crashed_close_file(c, &c->segments[--c->n_segments]);
    free(c->segments);
    c->segments = NULL;
}

/* --- the WAL ---------------------------------------------------------------------------------- */

pfs_lsn pfs_crashed_segment_lsn(const struct pfs_crashed_cluster *c, uint64_t ino)
{
    for (size_t i = 0; i < c->n_segments; i++)
        if (c->segments[i].ino == ino)
            return c->first.page.lsn + i * c->first.segment_bytes;
    return 0;
}

int pfs_crashed_read_wal(const struct pfs_crashed_cluster *c, pfs_lsn lsn, void *buf, size_t len)
{
    const uint64_t nth = (lsn - c->first.page.lsn) / c->first.segment_bytes;

    if (nth >= c->n_segments)
        return pfs_fail(PFS_ENOENT, "there is no WAL at %s", pfs_lsn_print(lsn).s);
    return pfs_crashed_read(c, &c->segments[nth], buf, len, lsn % c->first.segment_bytes);
}

int pfs_crashed_read_record(const struct pfs_crashed_cluster *c, pfs_lsn lsn, uint32_t len_bytes,
                            struct pfs_buf *out)
{
    pfs_lsn at = lsn;
    uint32_t crc;
    int err;

    out->len = 0;
    err = pfs_buf_reserve(out, len_bytes);
    for (size_t n; !err && out->len < len_bytes; out->len += n) {
        at += pfs_wal_header_bytes(at, c->first.segment_bytes);
        n = pfs_min64(len_bytes - out->len, PFS_REDO_PAGE - at % PFS_REDO_PAGE);
        err = pfs_crashed_read_wal(c, at, out->data + out->len, n);
        at += n;
    }
    if (err)
        return err;
    crc = pfs_crc32c(0, out->data + PFS_RECORD_HEAD, len_bytes - PFS_RECORD_HEAD);
    crc = pfs_crc32c(crc, out->data, PFS_RECORD_CRC_AT);
    if (pfs_get32(out->data) != len_bytes || pfs_get32(out->data + PFS_RECORD_CRC_AT) != crc)
        return pfs_fail(PFS_ECORRUPT, "the WAL at %s has changed", pfs_lsn_print(lsn).s);
    return 0;
}

/* Branches that have diverged use the same LSNs and timelines, and may even agree in a whole page.
 * So this names the write of the last page: by its place in the journal, and by the branch that has
 * made it. Postgres writes in order, so the rest of the range was there by then. The page's content
 * reveals a cut, and the files' times reveal what other programs do, unless that is in the same
 * second as Postgres' last write. */
int pfs_crashed_stamp(const struct pfs_crashed_cluster *c, pfs_lsn from, pfs_lsn end, uint64_t *out)
{
    const uint32_t segment_bytes = c->first.segment_bytes;
    const size_t first = (from - c->first.page.lsn) / segment_bytes;
    const size_t last = (end - 1 - c->first.page.lsn) / segment_bytes;
    struct pfs_store *store = pfs_tree_store(c->tree);
    const uint64_t block = (end - 1) % segment_bytes / pfs_store_page_size(store);
    const struct pfs_catalog *catalog;
    struct pfs_page_version version;
    unsigned char page[PFS_REDO_PAGE];
    uint32_t writer;
    int err = pfs_crashed_read_wal(c, (end - 1) & ~(PFS_REDO_PAGE - 1), page, sizeof(page));

    if (!err)
        err = pfs_store_read_page(store, c->segments[last].ino, block, PFS_LSN_MAX, NULL, &version);
    if (err)
        return err;
    catalog = pfs_volume_catalog(c->volume);
    writer = pfs_catalog_origin(catalog, pfs_tree_id(c->tree), &version.lsn);
    pfs_volume_catalog_put(c->volume, catalog);
    *out = pfs_checksum(page, sizeof(page));
    for (size_t i = first; i <= last; i++) {
        const uint64_t facts[] = {*out, writer, version.lsn, c->segments[i].ino,
                                  c->segments[i].ctime_ns};

        *out = pfs_checksum(facts, sizeof(facts));
    }
    return 0;
}

/* --- walks ------------------------------------------------------------------------------------ */

struct wal_window {
    const struct pfs_crashed_cluster *cluster;
    pfs_lsn lsn, end; /* 0 before the first record */
    unsigned char *bytes;
    pfs_pg_record_cb *cb;
    void *ctx;
};

static int read_pages(void *window, pfs_lsn lsn, void *buf, size_t size, size_t *got)
{
    *got = size;
    return pfs_crashed_read_wal(((struct wal_window *)window)->cluster, lsn, buf, size);
}

static int read_piece(void *window, unsigned i)
{
    const struct wal_window *w = window;
    const size_t at = i * PIECE_BYTES;
    const int err = pfs_canceled();

    return err ? err : pfs_crashed_read_wal(w->cluster, w->lsn + at, w->bytes + at, PIECE_BYTES);
}

static int lend_pages(void *window, pfs_lsn lsn, const unsigned char **pages, size_t *got)
{
    struct wal_window *w = window;
    const unsigned threads = is_writable(w->cluster) ? THREADS : 1;

    *got = lsn < w->end ? w->end - lsn : 0;
    if (*got == 0)
        return 0;
    w->lsn = lsn - lsn % PIECE_BYTES;
    *pages = w->bytes + lsn % PIECE_BYTES;
    return pfs_parallel(threads, (unsigned)((w->end - w->lsn) / PIECE_BYTES), read_piece, w);
}

int pfs_crashed_wal_end(const struct pfs_crashed_cluster *c, pfs_lsn *out)
{
    struct wal_window w = {.cluster = c};
    const struct pfs_pg_wal_source source = {c->control.shape, read_pages, &w};

    return pfs_pg_wal_end(&source, c->control.redo, out);
}

uint64_t pfs_crashed_span_bytes(const struct pfs_crashed_cluster *c)
{
    return pfs_min64(SPAN_BYTES, c->first.segment_bytes);
}

static int pass_within_span(void *window, const struct pfs_pg_record *record)
{
    struct wal_window *w = window;

    if (!w->end)
        w->end = pfs_round_up(record->end, pfs_crashed_span_bytes(w->cluster));
    return record->end > w->end ? 1 : w->cb(w->ctx, record);
}

int pfs_crashed_walk_span(const struct pfs_crashed_cluster *c, pfs_lsn from, pfs_pg_record_cb *cb,
                          void *ctx)
{
    struct wal_window w = {.cluster = c, .cb = cb, .ctx = ctx};
    const struct pfs_pg_wal_source source = {c->control.shape, read_pages, &w};
    int err;

    if (from >= c->first.page.lsn + c->n_segments * c->first.segment_bytes)
        return 0;
    if (!(w.bytes = malloc(SPAN_BYTES)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_pg_wal_read_lent(&source, lend_pages, &w, from, pass_within_span, &w);
    free(w.bytes);
    return err > 0 ? 0 : err;
}
