/* Recovers a store when it is opened: reads the manifest, opens its layers, removes unreferenced
 * layer files, and replays the journal into memtables. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/store/store_impl.h"
#include "wal/reader.h"

#define LONG_SEGMENTS 128 /* 2 GiB */

struct cleaning {
    struct pfs_store *s;
    struct pfs_layer_numbers named;
};

/* Remove a file from layers/ unless it is a layer that the manifest names. */
static int remove_unnamed(void *ctx, const char *file)
{
    const struct cleaning *c = ctx;
    struct pfs_store *s = c->s;
    char name[512], canonical[256];
    uint64_t number;

    if (sscanf(file, "%16" SCNx64 ".delta", &number) == 1 &&
        pfs_layer_numbers_have(&c->named, number)) {
        pfs_manifest_layer_name(canonical, s->dir, number);
        if (strcmp(strrchr(canonical, '/') + 1, file) == 0)
            return 0;
    }
    snprintf(name, sizeof(name), "%s/%s", s->layers_dir, file);
    pfs_log_info("store", "removing %s, which no manifest names", name);
    return s->io->ops->unlink(s->io, name);
}

static int remove_garbage(struct pfs_store *s)
{
    struct cleaning c = {.s = s};
    int err = pfs_layer_numbers_of(&s->manifest, &c.named);

    if (!err)
        err = s->io->ops->list(s->io, s->layers_dir, remove_unnamed, &c);
    free(c.named.at);
    return err;
}

uint64_t pfs_store_layer_number(struct pfs_store *s)
{
    uint64_t number;

    pthread_mutex_lock(&s->manifest_mu);
    number = s->manifest.next_layer++;
    pthread_mutex_unlock(&s->manifest_mu);
    return number;
}

int pfs_store_open_run(struct pfs_store *s, const struct pfs_manifest_run *from,
                       struct pfs_run **out)
{
    return pfs_store_reopen_run(s, from, NULL, 0, out);
}

/* The open layer, if one of the runs has it. */
static struct pfs_layer *find_open(struct pfs_run *const *runs, unsigned n_runs,
                                   const struct pfs_manifest_layer *l)
{
    for (unsigned i = 0; i < n_runs; i++) {
        const struct pfs_run_layer *found = pfs_run_layer_of(runs[i], &l->first);

        if (found && found->number == l->number)
            return found->layer;
    }
    return NULL;
}

int pfs_store_reopen_run(struct pfs_store *s, const struct pfs_manifest_run *from,
                         struct pfs_run *const *old, unsigned n_old, struct pfs_run **out)
{
    struct pfs_run *run = pfs_run_create(from->from, from->to, from->n_layers);
    int err = 0;

    if (!run)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (; run->n < from->n_layers && !err; run->n++) {
        const struct pfs_manifest_layer *l = &from->layers[run->n];
        struct pfs_run_layer *to = &run->layers[run->n];
        struct pfs_layer *open = find_open(old, n_old, l);
        char name[256], object[256];
        const struct pfs_layer_object remote = {.io = s->config.remote_io, .name = object};

        *to = (struct pfs_run_layer){
            .number = l->number, .first = l->first, .last = l->last, .lost = l->lost};
        run->has_lost |= l->lost.first.type != 0;
        if (open) {
            to->layer = pfs_layer_share(open);
            continue;
        }
        pfs_manifest_layer_name(name, s->dir, l->number);
        pfs_manifest_object_name(object, s->config.branch_id, l);
        err = pfs_layer_open_any(s->io, name, remote.io ? &remote : NULL, &l->info, s->cache,
                                 &to->layer);
        /* A run in an unknown format, or of another volume, is refused at once. Once the store is
         * open, layers are new, and each must be readable before its sources are deleted. */
        if (!err && (run->n == 0 || s->journal) && pfs_layer_is_local(to->layer))
            err = pfs_layer_load(to->layer);
        if (err == PFS_ENOENT)
            err = pfs_fail(PFS_ECORRUPT, "%s: missing, but the manifest names it", name);
    }
    if (err) {
        pfs_run_put(run);
        return err;
    }
    pfs_run_add_up(run);
    *out = run;
    return 0;
}

static int open_runs(struct pfs_store *s)
{
    const struct pfs_manifest *m = &s->manifest;
    int err = 0;

    s->runs = calloc(m->n_runs + 1, sizeof(struct pfs_run *));
    if (!s->runs)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (unsigned i = m->n_runs; i-- > 0 && !err;) {
        err = pfs_store_open_run(s, &m->runs[i], &s->runs[s->n_runs]);
        if (!err)
            s->n_runs++;
    }
    return err;
}

static int set_memtable(struct pfs_store *s, pfs_lsn start)
{
    struct pfs_memtable *mt;
    int err = pfs_memtable_create(start, s->config.index, &mt);

    if (err)
        return err;
    s->active = pfs_memtable_ref_create(mt);
    if (!s->active) {
        pfs_memtable_destroy(mt);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    s->active_since_ns = pfs_mono_ns();
    pthread_mutex_lock(&s->sources_mu);
    err = pfs_store_publish(s);
    pthread_mutex_unlock(&s->sources_mu);
    return err;
}

int pfs_store_apply(struct pfs_store *s, const struct pfs_record *rec,
                    const struct pfs_entry *entries, uint64_t prev)
{
    pfs_lsn end = rec->lsn + rec->len;
    int err = 0;

    if (pfs_store_memtable_full(s))
        err = pfs_store_freeze_at(s, prev);
    if (!err)
        err = pfs_memtable_reserve(s->active->mt, pfs_memtable_space_for(entries, rec->n_entries));
    if (err)
        return err;
    for (unsigned i = 0; i < rec->n_entries; i++) {
        const struct pfs_mem_version *v = pfs_memtable_seek(s->active->mt, &entries[i].key, end);

        if (v && v->lsn == end && pfs_key_cmp(&v->key, &entries[i].key) == 0)
            return pfs_fail(PFS_ECORRUPT, "%s: the record at LSN %s names a key twice",
                            s->journal_dir, pfs_lsn_print(rec->lsn).s);
        pfs_memtable_insert(s->active->mt, &entries[i], end);
        if (entries[i].key.type == PFS_KEY_INODE && entries[i].key.a >= s->next_ino)
            s->next_ino = entries[i].key.a + 1;
    }
    s->head = end;
    s->recovered_records++;
    return 0;
}

/* The journal must reach at least this LSN: the durable end that the manifest contains, its
 * horizon, which is written only when the journal is durable up to there, and what the caller of
 * pfs_store_open() knows. */
pfs_lsn pfs_store_known_end(struct pfs_store *s)
{
    pfs_lsn end;

    pthread_mutex_lock(&s->manifest_mu);
    end = pfs_max64(s->manifest.durable, s->manifest.horizon);
    pthread_mutex_unlock(&s->manifest_mu);
    return pfs_max64(end, s->config.reaches);
}

/* Flush frozen memtables until only as many are left as may wait during normal operation. */
int pfs_store_flush_some(struct pfs_store *s)
{
    bool more;
    int err = 0;

    while (!err && s->n_frozen > PFS_FROZEN_MAX)
        err = pfs_store_flush_one(s, &more);
    return err;
}

int pfs_store_journal_reader(struct pfs_store *s, struct pfs_reader **out)
{
    const struct pfs_manifest *m = &s->manifest;
    int err =
        pfs_reader_create(s->io, s->journal_dir, &s->segment_id, m->flushed, m->flushed_prev, out);

    if (!err && m->durable_prev)
        pfs_reader_expect(*out, m->durable, m->durable_prev);
    return err;
}

int pfs_store_replay(struct pfs_store *s, pfs_lsn end)
{
    uint64_t prev = s->manifest.flushed_prev;
    struct pfs_entry *entries;
    struct pfs_reader *reader;
    struct pfs_record rec;
    int err = pfs_store_journal_reader(s, &reader);

    if (err)
        return err;
    pfs_reader_limit(reader, end);
    while ((err = pfs_reader_next(reader, &rec, &entries)) == 0) {
        err = pfs_store_apply(s, &rec, entries, prev);
        if (!err)
            err = pfs_store_flush_some(s);
        if (err)
            break;
        prev = pfs_reader_prev(reader);
    }
    if (err == PFS_ETORN)
        err = pfs_reader_position(reader) == end
                  ? 0
                  : pfs_context(PFS_ECORRUPT, "the journal should reach LSN %s",
                                pfs_lsn_print(end).s);
    pfs_reader_destroy(reader);
    return err;
}

/* Read the journal to its end. Apply its records, unless that is done later. On return, *how says
 * where the journal continues. */
static int read_journal(struct pfs_store *s, struct pfs_journal_open *how, bool apply)
{
    struct pfs_entry *entries;
    struct pfs_reader *reader;
    struct pfs_record rec;
    uint64_t prev = s->manifest.flushed_prev;
    int err = pfs_store_journal_reader(s, &reader);

    if (err)
        return err;
    while ((err = pfs_reader_next(reader, &rec, &entries)) == 0) {
        if (apply)
            err = pfs_store_apply(s, &rec, entries, prev);
        if (err)
            break;
        prev = pfs_reader_prev(reader);
        how->durable = pfs_max64(how->durable, pfs_min64(rec.durable, rec.lsn));
    }
    how->end = pfs_reader_position(reader);
    how->prev = pfs_reader_prev(reader);
    if (err == PFS_ETORN)
        err = pfs_reader_check_tail(reader);
    if (!err && how->end < pfs_store_known_end(s)) {
        char name[PFS_SEGMENT_NAME];

        pfs_segment_name(name, s->journal_dir, pfs_segment_start(&s->segment_id, how->end));
        err = pfs_fail(PFS_ECORRUPT,
                       "%s: damaged or missing at offset %" PRIu64 " (LSN %s): the journal was "
                       "durable up to %s",
                       name, PFS_SEGMENT_HEADER + pfs_segment_offset(&s->segment_id, how->end),
                       pfs_lsn_print(how->end).s, pfs_lsn_print(pfs_store_known_end(s)).s);
    }
    pfs_reader_destroy(reader);
    return err;
}

static bool has_segment(struct pfs_store *s, pfs_lsn start)
{
    struct pfs_file *file;

    if (pfs_segment_open(s->io, s->journal_dir, &s->segment_id, start, PFS_IO_RDONLY, &file))
        return false;
    s->io->ops->close(file);
    return true;
}

pfs_lsn pfs_store_journal_start(struct pfs_store *s)
{
    const uint64_t size = pfs_segment_size(&s->segment_id);
    const pfs_lsn held = pfs_max64(s->config.hold, s->manifest.start);
    pfs_lsn start = s->manifest.flushed, first = pfs_segment_start(&s->segment_id, start);

    if (!s->config.hold || s->role == PFS_STORE_READER)
        return start;
    while (first > held && has_segment(s, first - size))
        start = first -= size;
    return start;
}

static int read_manifest(struct pfs_store *s)
{
    int err = pfs_manifest_read(s->io, s->dir, &s->manifest);

    if (err == PFS_ENOENT)
        return pfs_fail(PFS_ECORRUPT, "%s/manifest is missing", s->dir);
    if (err)
        return err;
    if (memcmp(s->manifest.uuid, s->config.uuid, 16) != 0)
        return pfs_fail(PFS_ECORRUPT, "%s/manifest belongs to another volume", s->dir);
    if (s->manifest.branch_id != s->config.branch_id)
        return pfs_fail(PFS_ECORRUPT, "%s/manifest belongs to branch %u, not %u", s->dir,
                        s->manifest.branch_id, s->config.branch_id);
    if (s->manifest.start != s->config.start)
        return pfs_fail(
            PFS_ECORRUPT, "%s/manifest: the journal begins at LSN %s, but the catalog says %s",
            s->dir, pfs_lsn_print(s->manifest.start).s, pfs_lsn_print(s->config.start).s);
    s->next_ino = s->manifest.next_ino;
    s->flushed = s->head = s->manifest.flushed;
    s->horizon = s->manifest.horizon;
    return pfs_store_load_forks(s);
}

/* No writer leaves this much journal to replay: it was copied here to rebuild all layers. Its index
 * may need more memory than there is, so memtables are flushed during the replay. That takes an
 * open journal, so the journal is read twice, first to find its end. */
static bool is_long(struct pfs_store *s)
{
    const uint64_t long_bytes = LONG_SEGMENTS * pfs_segment_size(&s->segment_id);

    return s->role != PFS_STORE_READER &&
           has_segment(s, pfs_segment_start(&s->segment_id, s->manifest.flushed + long_bytes));
}

int pfs_store_open_journal(struct pfs_store *s, const struct pfs_journal_open *how)
{
    struct pfs_journal *journal;
    int err = pfs_journal_open(how, &journal);

    if (!err)
        s->journal = journal;
    return err;
}

static int recover_long(struct pfs_store *s, struct pfs_journal_open *how)
{
    int err = read_journal(s, how, false);

    if (!err)
        err = pfs_store_open_journal(s, how);
    return err ? err : pfs_store_replay(s, how->end);
}

int pfs_store_recover(struct pfs_store *s)
{
    const bool reads = s->role == PFS_STORE_READER || s->config.server;
    struct pfs_journal_open how = {.io = s->io,
                                   .dir = s->journal_dir,
                                   .id = s->segment_id,
                                   .readonly = s->role != PFS_STORE_WRITER};
    uint64_t started = pfs_mono_ns();
    int err = s->config.server ? pfs_store_ask_server(s) : read_manifest(s);

    if (err)
        return err;
    how.first = s->manifest.start;
    how.durable = s->manifest.durable;
    /* The last process may have been killed between renaming the manifest and syncing the
     * directory, so a power failure could still bring the older manifest back. Prevent that before
     * removing anything that the older one needs. */
    if (!reads)
        err = s->io->ops->sync_dir(s->io, s->dir);
    how.start = pfs_store_journal_start(s);
    if (!err)
        err = open_runs(s);
    /* Do this before the replay of a long journal writes layers: after an interrupted replay, they
     * get the numbers of the layers that it left behind. */
    if (!err && !reads)
        err = remove_garbage(s);
    if (!err)
        err = set_memtable(s, s->manifest.flushed);
    if (!err && s->config.server && s->role == PFS_STORE_READER)
        return 0; /* the pageserver has the rest */
    if (!err && s->config.replicated)
        err = pfs_store_recover_replicated(s, &how);
    else if (!err)
        err = is_long(s) ? recover_long(s, &how) : read_journal(s, &how, true);
    if (!err && !s->journal)
        err = pfs_store_open_journal(s, &how);
    if (!err)
        s->head = pfs_journal_end(s->journal);
    s->recovery_ms = (pfs_mono_ns() - started) / 1000000;
    return err;
}
