#include "fs/volume/volume_log.h"

#include <stdlib.h>
#include <string.h>
#include <zstd.h>

#include "base/buf.h"
#include "base/bytes.h"
#include "fs/store/sealed.h"
#include "fs/volume/catalog/catalog_change.h"
#include "wal/journal.h"
#include "wal/reader.h"

#define DIR     "branches/0"
#define JOURNAL DIR "/journal"
#define N_FILES 3
#define REFS    1 /* index of the catalog among them */
#define PLAIN   UINT64_C(0)
#define ZSTD    UINT64_C(1)

/* Smaller files aren't compressed, because people may want to read them. */
#define PACK_BYTES ((size_t)16 << 10)

struct file {
    char *text; /* on the heap; ends with a NUL, which len doesn't count */
    size_t len;
};

struct pfs_volume_log {
    struct pfs_io *io;
    struct pfs_segment_id id;
    struct pfs_replica *replica;
    struct pfs_journal *journal;
    struct file files[N_FILES]; /* from the last record that was read */
    struct pfs_volume_texts last;
    bool any;
    pfs_lsn trimmed;   /* the first byte of a segment */
    size_t space_left; /* pfs_volume_log_space_left() */
};

/* --- a record's contents ---------------------------------------------------------------------- */

static int keep(struct file *f, const void *data, size_t len)
{
    char *text = pfs_text_of(data, len);

    if (!text)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    free(f->text);
    *f = (struct file){.text = text, .len = len};
    return 0;
}

static int unpack(struct file *f, const void *data, size_t len)
{
    const unsigned long long size = ZSTD_getFrameContentSize(data, len);
    char *text;
    size_t n;

    if (size > PFS_SEALED_MAX) /* also true for zstd's error codes */
        return pfs_fail(PFS_ECORRUPT, "a compressed file's length is missing or too large");
    text = malloc((size_t)size + 1);
    if (!text)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    n = ZSTD_decompress(text, (size_t)size, data, len);
    if (ZSTD_isError(n) || n != size) {
        free(text);
        return pfs_fail(PFS_ECORRUPT, "a compressed file can't be decompressed");
    }
    text[n] = '\0';
    free(f->text);
    *f = (struct file){.text = text, .len = n};
    return 0;
}

/* Take a file from its entry. A change of the catalog is added to the texts before it. */
static int take_file(struct pfs_volume_log *log, const struct pfs_entry *e)
{
    struct file *f = &log->files[e->key.a - 1], new = {0};
    const int err = e->key.b == ZSTD ? unpack(&new, e->data, e->len) : keep(&new, e->data, e->len);
    char *all;

    if (err)
        return err;
    if (f != &log->files[REFS] || !pfs_catalog_is_change(new.text, new.len)) {
        free(f->text);
        *f = new;
        return 0;
    }
    all = realloc(f->text, f->len + new.len + 1);
    if (all) {
        memcpy(all + f->len, new.text, new.len + 1);
        *f = (struct file){.text = all, .len = f->len + new.len};
    }
    free(new.text);
    return all ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static int take_record(struct pfs_volume_log *log, const struct pfs_record *rec,
                       const struct pfs_entry *entries)
{
    bool there[N_FILES] = {false};
    int err = 0;

    if (rec->op != PFS_OP_VOLUME)
        return pfs_fail(PFS_ECORRUPT, "a record that doesn't belong in the volume's own journal");
    for (unsigned i = 0; i < rec->n_entries && !err; i++) {
        const struct pfs_entry *e = &entries[i];

        if (e->key.type != PFS_KEY_VOLUME || e->key.a == 0 || e->kind != PFS_KIND_VALUE)
            err = pfs_fail(PFS_ECORRUPT, "an entry that isn't a file of the volume");
        else if (e->key.b > ZSTD)
            err = pfs_fail(
                PFS_EVERSION,
                "a file is compressed in a way that this program doesn't know; use a newer pagefs");
        else if (e->key.a <= N_FILES) { /* newer programs rely on others being skipped */
            err = take_file(log, e);
            there[e->key.a - 1] = true;
        }
    }
    if (!err && (!there[0] || !there[1]))
        err = pfs_fail(PFS_ECORRUPT, "a record without the volume's files");
    if (err)
        return err;
    if (!there[2])
        err = keep(&log->files[2], "", 0);
    log->last = (struct pfs_volume_texts){
        log->files[0].text, log->files[1].text, log->files[2].text,
        log->files[0].len,  log->files[1].len,  log->files[2].len,
    };
    log->any = true;
    return err;
}

pfs_lsn pfs_volume_log_end(const struct pfs_volume_log *log)
{
    return pfs_journal_end(log->journal);
}

const struct pfs_volume_texts *pfs_volume_log_last(const struct pfs_volume_log *log)
{
    return log->any ? &log->last : NULL;
}

int pfs_volume_log_catalog(const struct pfs_segment_id *id, const unsigned char *bytes,
                           pfs_lsn from, pfs_lsn to, struct pfs_catalog *out)
{
    struct pfs_entry *entries = malloc(PFS_RECORD_ENTRIES_MAX * sizeof(*entries));
    struct pfs_volume_log log = {0};
    struct pfs_record rec;
    int err = entries ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    for (pfs_lsn at = from; at < to && !err; at += rec.len) {
        const uint64_t left = pfs_segment_size(id) - pfs_segment_offset(id, at);

        rec.len = (uint32_t)left;
        if (left < PFS_RECORD_HEADER)
            continue;
        if (to - at < PFS_RECORD_HEADER ||
            pfs_record_decode_header(bytes + (at - from), at, &rec) || rec.len > to - at ||
            (rec.op != PFS_OP_PAD && pfs_record_decode(bytes + (at - from), &rec, entries)))
            err = pfs_fail(PFS_ECORRUPT, "no record at LSN %s", pfs_lsn_print(at).s);
        else if (rec.op != PFS_OP_PAD)
            err = take_record(&log, &rec, entries);
    }
    if (!err)
        err = log.any ? pfs_catalog_parse(log.last.refs, log.last.refs_len, out)
                      : pfs_fail(PFS_ECORRUPT, "it has no catalog");
    for (unsigned i = 0; i < N_FILES; i++)
        free(log.files[i].text);
    free(entries);
    return err ? pfs_context(err, "the volume's own journal") : 0;
}

/* --- opening ---------------------------------------------------------------------------------- */

static int make_dir(struct pfs_io *io, const char *name, const char *above)
{
    int err = io->ops->mkdir(io, name);

    if (err && err != PFS_EEXIST)
        return err;
    return io->ops->sync_dir(io, above);
}

static int make_dirs(struct pfs_io *io)
{
    int err = make_dir(io, "branches", ".");

    if (!err)
        err = make_dir(io, DIR, "branches");
    return err ? err : make_dir(io, JOURNAL, DIR);
}

/* Find where the local journal begins: at the first of the segments that are contiguous with the
 * newest one. Everything below was trimmed, and so was committed. If there is no journal, create
 * one at the very start. */
static int find_first(struct pfs_volume_log *log, pfs_lsn *first)
{
    pfs_lsn *starts;
    unsigned n;
    int err = pfs_segment_list(log->io, JOURNAL, &log->id, &starts, &n);

    *first = PFS_LSN_FIRST;
    if (err)
        return err;
    if (n == 0)
        err = pfs_journal_create(log->io, JOURNAL, &log->id, *first);
    else
        *first = starts[--n];
    while (n > 0 && starts[n - 1] + pfs_segment_size(&log->id) == *first)
        *first = starts[--n];
    free(starts);
    return err;
}

/* Read all local records. */
static int replay(struct pfs_volume_log *log, pfs_lsn first, pfs_lsn end)
{
    struct pfs_entry *entries;
    struct pfs_reader *reader;
    struct pfs_record rec;
    int err = pfs_reader_create(log->io, JOURNAL, &log->id, first, 0, &reader);

    if (err)
        return err;
    pfs_reader_limit(reader, end);
    while ((err = pfs_reader_next(reader, &rec, &entries)) == 0) {
        err = take_record(log, &rec, entries);
        if (err) {
            err = pfs_context(err, JOURNAL ": LSN %s", pfs_lsn_print(rec.lsn).s);
            break;
        }
    }
    if (err == PFS_ETORN)
        err = pfs_reader_position(reader) == end ? 0 : pfs_context(PFS_ECORRUPT, JOURNAL);
    pfs_reader_destroy(reader);
    return err;
}

/* Open the acquired journal for appending. */
static int open_journal(struct pfs_volume_log *log, pfs_lsn first, pfs_lsn end)
{
    struct pfs_journal_open how = {.io = log->io,
                                   .dir = JOURNAL,
                                   .id = log->id,
                                   .first = first,
                                   .start = first,
                                   .end = end,
                                   .durable = first,
                                   .replica = log->replica};
    int err = pfs_reader_find_prev(log->io, JOURNAL, &log->id, first, 0, end, &how.prev);

    if (!err)
        err = pfs_journal_open(&how, &log->journal);
    if (!err)
        pfs_journal_attach(log->journal);
    return err;
}

/* Remove the local journal, and create an empty one that begins at `first`. After a crash in
 * between, there is no journal. */
static int begin_anew(struct pfs_volume_log *log, pfs_lsn first)
{
    char name[PFS_SEGMENT_NAME];
    pfs_lsn *starts = NULL;
    unsigned n = 0;
    int err = pfs_segment_list(log->io, JOURNAL, &log->id, &starts, &n);

    while (n > 0 && !err) { /* newest first, so that the rest is contiguous */
        pfs_segment_name(name, JOURNAL, starts[--n]);
        err = log->io->ops->unlink(log->io, name);
    }
    free(starts);
    return err ? err : pfs_journal_create(log->io, JOURNAL, &log->id, first);
}

static int fetch_committed(struct pfs_replication *all, const struct pfs_acquire *how, pfs_lsn *end)
{
    pfs_lsn committed;
    const int err = all->ops->barrier(all, &how->id, &committed);

    return err ? err : all->ops->fetch(all, how, committed, end);
}

/* Bring the local journal up to date, and acquire it if `leads`. Safekeepers trim the segments
 * before the last whole catalog. If the local journal ends before theirs begins, start again where
 * theirs begins. */
static int catch_up(struct pfs_volume_log *log, struct pfs_replication *all, bool leads,
                    struct pfs_acquire *how, pfs_lsn *end)
{
    for (;;) {
        int err = leads ? all->ops->acquire(all, how, &log->replica, end)
                        : fetch_committed(all, how, end);

        if (err != PFS_ENOENT || *end <= how->first || pfs_segment_offset(&log->id, *end) != 0)
            return err;
        err = begin_anew(log, *end);
        if (err)
            return err;
        how->first = how->from = *end;
        *end = 0;
    }
}

static int load(struct pfs_volume_log *log, const struct pfs_volume_log_config *config, bool leads)
{
    struct pfs_acquire how = {.io = log->io, .dir = JOURNAL, .id = log->id, .fresh = config->fresh};
    pfs_lsn end = 0;
    int err = make_dirs(log->io);

    if (!err)
        err = find_first(log, &how.first);
    if (err)
        return err;
    how.from = how.first;
    err = catch_up(log, config->replication, leads, &how, &end);
    log->trimmed = how.first;
    if (!err && leads)
        err = open_journal(log, how.first, end);
    /* The journal may end with records of a writer that got no quorum for them. They count only
     * when we have one. */
    if (!err && leads)
        err = pfs_journal_sync(log->journal, pfs_journal_end(log->journal));
    if (!err)
        err = replay(log, how.first, end);
    if (!err && !log->any && !config->fresh)
        err = pfs_fail(PFS_ENOENT, "the safekeepers have nothing of the volume's own journal");
    return err;
}

static int open_log(const struct pfs_volume_log_config *config, bool leads,
                    struct pfs_volume_log **out)
{
    struct pfs_volume_log *log = calloc(1, sizeof(*log));
    int err;

    if (!log)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    log->io = config->io;
    log->id.size = config->segment_bytes;
    memcpy(log->id.uuid, config->uuid, sizeof(log->id.uuid));
    err = load(log, config, leads);
    if (err) {
        pfs_volume_log_close(log);
        return pfs_context(err, "the volume's own journal");
    }
    *out = log;
    return 0;
}

int pfs_volume_log_open(const struct pfs_volume_log_config *config, struct pfs_volume_log **out)
{
    return open_log(config, true, out);
}

int pfs_volume_log_fetch(const struct pfs_volume_log_config *config, struct pfs_volume_log **out)
{
    return open_log(config, false, out);
}

void pfs_volume_log_release(struct pfs_volume_log *log)
{
    if (log->replica)
        log->replica->ops->release(log->replica);
    log->replica = NULL;
}

void pfs_volume_log_close(struct pfs_volume_log *log)
{
    if (!log)
        return;
    pfs_volume_log_release(log);
    if (log->journal)
        pfs_journal_close(log->journal);
    for (unsigned i = 0; i < N_FILES; i++)
        free(log->files[i].text);
    free(log);
}

/* --- appending -------------------------------------------------------------------------------- */

struct packed {
    struct pfs_entry entries[N_FILES];
    void *memory[N_FILES]; /* on the heap, or NULL */
};

static int pack(struct pfs_entry *e, void **memory)
{
    size_t bound = ZSTD_compressBound(e->len), n;

    *memory = malloc(bound);
    if (!*memory)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    n = ZSTD_compress(*memory, bound, e->data, e->len, 3);
    if (ZSTD_isError(n))
        return pfs_fail(PFS_EINTERNAL, "zstd: %s", ZSTD_getErrorName(n));
    e->data = *memory;
    e->len = (uint32_t)n;
    e->key.b = ZSTD;
    return 0;
}

static int encode(const struct pfs_volume_texts *texts, struct packed *p)
{
    const char *const text[N_FILES] = {texts->volume, texts->refs, texts->writer};
    const size_t len[N_FILES] = {texts->volume_len, texts->refs_len, texts->writer_len};
    int err = 0;

    for (unsigned i = 0; i < N_FILES && !err; i++) {
        p->entries[i] = (struct pfs_entry){.key = pfs_key(PFS_KEY_VOLUME, i + 1, PLAIN),
                                           .kind = PFS_KIND_VALUE,
                                           .len = (uint32_t)len[i],
                                           .data = text[i]};
        if (len[i] > PFS_SEALED_MAX)
            err = pfs_fail(PFS_ENOSPC, "a file of %zu bytes is too long", len[i]);
        else if (len[i] > PACK_BYTES)
            err = pack(&p->entries[i], &p->memory[i]);
    }
    if (!err && pfs_record_len(p->entries, N_FILES) == 0)
        err = pfs_fail(PFS_ENOSPC, "the catalog of branches and snapshots is too long for a "
                                   "replicated volume, even compressed; delete some");
    return err;
}

/* Trim the journal here and on the safekeepers, up to a whole catalog that ends at `end`. A failure
 * only costs space. */
static void trim(struct pfs_volume_log *log, pfs_lsn end)
{
    pfs_lsn here = pfs_segment_start(&log->id, end - 1);

    if (here == log->trimmed)
        return;
    log->trimmed = here;
    log->replica->ops->elsewhere(log->replica, here);
    (void)!pfs_journal_trim(log->journal, here);
}

int pfs_volume_log_append(struct pfs_volume_log *log, const struct pfs_volume_texts *texts)
{
    struct packed p = {0};
    pfs_lsn end = 0;
    int err = log->replica ? encode(texts, &p) : pfs_fail(PFS_EFENCED, "it was handed over");

    if (!err) {
        pfs_record_seal_payloads(p.entries, N_FILES);
        do {
            err = pfs_journal_append(log->journal, PFS_OP_VOLUME, p.entries, N_FILES, &end);
            if (err)
                err = pfs_journal_settle(log->journal, err);
        } while (err == PFS_EAGAIN);
    }
    if (!err)
        err = pfs_journal_sync(log->journal, end);
    if (!err && pfs_catalog_is_change(texts->refs, texts->refs_len)) {
        log->space_left -= pfs_min64(log->space_left, texts->refs_len);
    } else if (!err) {
        log->space_left = (PFS_RECORD_MAX - pfs_record_len(p.entries, N_FILES)) / 2;
        trim(log, end);
    }
    for (unsigned i = 0; i < N_FILES; i++)
        free(p.memory[i]);
    return err ? pfs_context(err, "the volume's own journal") : 0;
}

size_t pfs_volume_log_space_left(const struct pfs_volume_log *log)
{
    return log->space_left;
}
