#include "fs/layout/journal_piece.h"

#include <stdlib.h>
#include <string.h>
#include <zstd.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/parallel.h"
#include "base/path.h"
#include "wal/journal.h"
#include "wal/rawlog.h"
#include "wal/record.h"

#define MAGIC   "pfspiece"
#define VERSION 1
#define LEVEL   1
/* So many pieces are fetched in parallel, unless they are longer than this together. */
#define AHEAD       PFS_PARALLEL_MAX
#define AHEAD_BYTES (8 * PFS_SEGMENT_SIZE)

_Static_assert(sizeof(MAGIC) - 1 == 8, "the magic has 8 bytes");

/* --- the object ------------------------------------------------------------------------------- */

bool pfs_piece_is_valid(const struct pfs_segment_id *whose, const struct pfs_piece_ref *piece,
                        const void *bytes)
{
    struct pfs_entry *entries = malloc(PFS_RECORD_ENTRIES_MAX * sizeof(*entries));
    struct pfs_record rec = {0};
    pfs_lsn at = piece->from;
    bool right = entries != NULL;

    while (at < piece->to && right) {
        const uint64_t left = pfs_segment_size(whose) - pfs_segment_offset(whose, at);
        const unsigned char *buf = (const unsigned char *)bytes + (at - piece->from);
        const uint64_t prev = rec.checksum;

        if (left < PFS_RECORD_HEADER)
            break;
        right = piece->to - at >= PFS_RECORD_HEADER && !pfs_record_decode_header(buf, at, &rec) &&
                rec.len <= piece->to - at && (prev == 0 || rec.prev == prev) &&
                !pfs_record_decode(buf, &rec, entries);
        at += rec.len;
    }
    free(entries);
    return right;
}

pfs_lsn pfs_piece_find_end(const struct pfs_piece_ref *piece, const void *bytes, pfs_lsn from,
                           pfs_lsn enough, uint64_t *time_ns)
{
    struct pfs_record rec;

    for (pfs_lsn at = from; at + PFS_RECORD_HEADER <= piece->to; at += rec.len) {
        if (pfs_record_decode_header((const unsigned char *)bytes + (at - piece->from), at, &rec))
            break;
        if (rec.op != PFS_OP_PAD)
            *time_ns = rec.time_ns;
        if (at + rec.len >= enough && at + rec.len + PFS_RECORD_HEADER <= piece->to)
            return at + rec.len;
    }
    return piece->to;
}

int pfs_piece_encode(const struct pfs_segment_id *whose, struct pfs_piece_ref *piece,
                     const void *bytes, struct pfs_buf *out)
{
    const size_t len = (size_t)(piece->to - piece->from), start = out->len;
    unsigned char *head;
    size_t packed;
    int err = pfs_buf_reserve(out, PFS_PIECE_HEADER + ZSTD_compressBound(len));

    if (err)
        return err;
    packed = ZSTD_compress(out->data + start + PFS_PIECE_HEADER, ZSTD_compressBound(len), bytes,
                           len, LEVEL);
    if (ZSTD_isError(packed))
        return pfs_fail(PFS_ENOMEM, "the journal can't be compressed: %s",
                        ZSTD_getErrorName(packed));
    piece->checksum = pfs_checksum(bytes, len);
    head = out->data + start;
    memcpy(head, MAGIC, 8);
    pfs_put32(head + 8, VERSION);
    pfs_put32(head + 12, whose->branch);
    memcpy(head + 16, whose->uuid, 16);
    pfs_put64(head + 32, piece->from);
    pfs_put64(head + 40, piece->to);
    pfs_put64(head + 48, piece->checksum);
    pfs_put64(head + 56, packed);
    out->len += PFS_PIECE_HEADER + packed;
    return 0;
}

int pfs_piece_read_header(const char *name, const void *data, size_t len,
                          struct pfs_piece_ref *piece)
{
    const unsigned char *head = data;
    const pfs_lsn to = len < PFS_PIECE_HEADER ? 0 : pfs_get64(head + 40);

    if (to <= piece->from || to - piece->from > PFS_SEGMENT_SIZE)
        return pfs_fail(PFS_ECORRUPT, "%s: not a piece of a journal", name);
    piece->to = to;
    piece->checksum = pfs_get64(head + 48);
    return 0;
}

int pfs_piece_decode(const char *name, const struct pfs_segment_id *whose,
                     const struct pfs_piece_ref *piece, const void *data, size_t len,
                     struct pfs_buf *out)
{
    const size_t raw_len = (size_t)(piece->to - piece->from), start = out->len;
    const unsigned char *head = data;
    size_t n;
    int err;

    if (len < PFS_PIECE_HEADER || memcmp(head, MAGIC, 8) != 0)
        return pfs_fail(PFS_ECORRUPT, "%s: not a piece of a journal", name);
    if (pfs_get32(head + 8) > VERSION)
        return pfs_fail(PFS_EVERSION, "%s: version %u, written by a newer pagefs", name,
                        pfs_get32(head + 8));
    if (pfs_get32(head + 12) != whose->branch || memcmp(head + 16, whose->uuid, 16) != 0 ||
        pfs_get64(head + 32) != piece->from || pfs_get64(head + 40) != piece->to ||
        pfs_get64(head + 48) != piece->checksum || pfs_get64(head + 56) != len - PFS_PIECE_HEADER)
        return pfs_fail(PFS_ECORRUPT, "%s: it is the wrong piece, or truncated", name);
    err = pfs_buf_reserve(out, raw_len);
    if (err)
        return err;
    n = ZSTD_decompress(out->data + start, raw_len, head + PFS_PIECE_HEADER,
                        len - PFS_PIECE_HEADER);
    if (ZSTD_isError(n) || n != raw_len ||
        pfs_checksum(out->data + start, raw_len) != piece->checksum)
        return pfs_fail(PFS_ECORRUPT, "%s: checksum mismatch", name);
    out->len += raw_len;
    return 0;
}

int pfs_piece_fetch(struct pfs_objstore *store, const struct pfs_obj_call *call,
                    const struct pfs_segment_id *whose, const struct pfs_piece_ref *piece,
                    struct pfs_buf *out)
{
    char name[PFS_OBJ_NAME_SIZE];
    struct pfs_buf data;
    int err;

    pfs_object_piece(name, whose->branch, piece);
    pfs_buf_init(&data, PFS_PIECE_MAX);
    err = pfs_obj_get(store, call, name, 0, UINT64_MAX, &data, NULL);
    if (err == PFS_ENOENT)
        err = pfs_fail(PFS_ENOENT, "%s: %s is missing, though the volume refers to it", store->url,
                       name);
    if (!err)
        err = pfs_piece_decode(name, whose, piece, data.data, data.len, out);
    pfs_buf_release(&data);
    return err;
}

int pfs_piece_read(struct pfs_io *disk, const struct pfs_segment_id *whose,
                   const struct pfs_piece_ref *piece, struct pfs_buf *out)
{
    const struct pfs_path dir = pfs_path("branches/%u/journal", (unsigned)whose->branch);
    const size_t len = (size_t)(piece->to - piece->from);
    void *bytes = pfs_buf_extend(out, len);
    struct pfs_file *file;
    int err;

    if (!bytes)
        return PFS_ENOMEM;
    err = pfs_segment_open(disk, dir.s, whose, pfs_segment_start(whose, piece->from), 0, &file);
    if (err)
        return err;
    err = file->ops->pread(file, bytes, len,
                           PFS_SEGMENT_HEADER + pfs_segment_offset(whose, piece->from));
    file->ops->close(file);
    return err;
}

/* --- a journal made of pieces ----------------------------------------------------------------- */

struct fetch {
    struct pfs_objstore *store;
    const struct pfs_obj_call *call;
    const struct pfs_segment_id *whose;
    const struct pfs_root_branch *branch;
    const struct pfs_piece_ref *pieces; /* those being fetched */
    struct pfs_buf raw[AHEAD];          /* the uncompressed journal of each */
};

static int fetch_one(void *ctx, unsigned i)
{
    struct fetch *f = ctx;

    f->raw[i].len = 0;
    return pfs_piece_fetch(f->store, f->call, f->whose, &f->pieces[i], &f->raw[i]);
}

static int write_one(const struct fetch *f, unsigned i, struct pfs_rawlog *log)
{
    size_t len = f->raw[i].len;

    while (len >= 8 && pfs_get64(f->raw[i].data + len - 8) == 0)
        len -= 8;
    return pfs_rawlog_write(log, f->raw[i].data, (uint32_t)len, f->pieces[i].to);
}

/* Fetch several pieces in parallel, then append them to the log in order. */
static int fetch_all(struct fetch *f, struct pfs_rawlog *log)
{
    const struct pfs_root_branch *b = f->branch;
    int err = pfs_rawlog_reset(log, b->pieces[0].from);

    for (unsigned i = 0, n; i < b->n_pieces && !err; i += n) {
        f->pieces = &b->pieces[i];
        n = (unsigned)pfs_min64(AHEAD, b->n_pieces - i);
        while (n > 1 && f->pieces[n - 1].to - f->pieces[0].from > AHEAD_BYTES)
            n--;
        err = pfs_parallel(n, n, fetch_one, f);
        for (unsigned k = 0; k < n && !err; k++)
            err = write_one(f, k, log);
        for (unsigned k = AHEAD_BYTES / PFS_SEGMENT_SIZE; k < n; k++)
            pfs_buf_release(&f->raw[k]); /* or each of them would grow to a whole segment */
    }
    return err ? err : pfs_rawlog_sync(log, pfs_rawlog_end(log));
}

int pfs_pieces_fetch(struct pfs_objstore *store, const struct pfs_obj_call *call,
                     const struct pfs_segment_id *whose, const struct pfs_root_branch *branch,
                     struct pfs_io *io, const char *dir)
{
    struct fetch f = {.store = store, .call = call, .whose = whose, .branch = branch};
    struct pfs_rawlog *log;
    int err;

    if (branch->n_pieces == 0)
        return pfs_journal_create(io, dir, whose, pfs_segment_start(whose, branch->flushed));
    err = pfs_rawlog_open(io, dir, whose, 0, 0, &log);
    if (err)
        return err;
    for (unsigned i = 0; i < AHEAD; i++)
        pfs_buf_init(&f.raw[i], pfs_segment_size(whose));
    err = fetch_all(&f, log);
    for (unsigned i = 0; i < AHEAD; i++)
        pfs_buf_release(&f.raw[i]);
    pfs_rawlog_close(log);
    return err;
}
