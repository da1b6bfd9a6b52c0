/* Support for copying a store elsewhere (store_mirror.h). */
#include "base/bytes.h"
#include "base/clock.h"
#include "fs/store/store_impl.h"

/* --- layers ----------------------------------------------------------------------------------- */

static int copy_run(const struct pfs_manifest_run *from, struct pfs_manifest *to)
{
    int err = pfs_manifest_add_run(to, from->from, from->to);

    for (unsigned i = 0; i < from->n_layers && !err; i++)
        err = pfs_manifest_run_add(&to->runs[to->n_runs - 1], &from->layers[i]);
    if (!err) {
        to->runs[to->n_runs - 1].retain = from->retain;
        to->runs[to->n_runs - 1].horizon = from->horizon;
    }
    return err;
}

/* Copy the manifest for a copy of the store. That copy needs no journal, because it ends where the
 * layers do. The caller holds manifest_mu. */
static int copy_manifest(const struct pfs_store *s, struct pfs_manifest *out)
{
    const struct pfs_manifest *m = &s->manifest;
    int err;

    *out = *m;
    out->durable = m->flushed;
    out->durable_prev = m->flushed_prev;
    out->horizon = pfs_min64(m->horizon, m->flushed);
    out->next_ino = s->next_ino;
    out->n_runs = 0;
    out->runs = NULL;
    out->merge = NULL;
    err = pfs_retain_copy(&s->retain, &out->kept);
    for (unsigned i = 0; i < m->n_runs && !err; i++)
        err = copy_run(&m->runs[i], out);
    if (err)
        pfs_manifest_release(out);
    return err;
}

int pfs_store_pin_layers(struct pfs_store *s, struct pfs_manifest *manifest,
                         struct pfs_source_set **pins)
{
    struct pfs_source_set *sources;
    int err;

    pthread_mutex_lock(&s->manifest_mu);
    err = copy_manifest(s, manifest);
    sources = pfs_store_sources(s); /* has the manifest's runs, as manifest_mu is held */
    pthread_mutex_unlock(&s->manifest_mu);
    *pins =
        err ? NULL
            : pfs_source_set_create(NULL, 0, pfs_layers_of_runs(sources->runs, sources->n_runs));
    pfs_source_set_put(sources); /* its memtables would keep journal from being trimmed */
    if (!err && !*pins) {
        pfs_manifest_release(manifest);
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    }
    return err;
}

void pfs_store_unpin_layers(struct pfs_source_set *pins)
{
    pfs_source_set_put(pins);
}

uint64_t pfs_store_layers_version(const struct pfs_store *store)
{
    struct pfs_store *s = (struct pfs_store *)(uintptr_t)store;
    uint64_t version;

    pthread_mutex_lock(&s->manifest_mu);
    version = pfs_manifest_version(&s->manifest);
    pthread_mutex_unlock(&s->manifest_mu);
    return version;
}

static int copy_layer(struct pfs_layer *layer, struct pfs_buf *out, struct pfs_layer_loss *loss)
{
    const size_t size = (size_t)pfs_layer_info(layer)->size_bytes;
    int err = pfs_buf_reserve(out, size);

    if (!err)
        err = pfs_layer_salvage(layer, out->data + out->len, loss);
    if (!err)
        out->len += size;
    return err;
}

int pfs_pinned_layer_read(struct pfs_source_set *pins, uint64_t number, struct pfs_buf *out,
                          struct pfs_layer_loss *loss)
{
    for (unsigned r = 0; r < pins->n_runs; r++)
        for (unsigned i = 0; i < pins->runs[r]->n; i++)
            if (pins->runs[r]->layers[i].number == number)
                return copy_layer(pins->runs[r]->layers[i].layer, out, loss);
    return pfs_fail(PFS_EINTERNAL, "layer %llu isn't pinned", (unsigned long long)number);
}

bool pfs_store_has_old_layers(const struct pfs_store *s)
{
    return s->replaced_layers > 0;
}

/* --- journal ---------------------------------------------------------------------------------- */

const struct pfs_segment_id *pfs_store_segments(const struct pfs_store *s)
{
    return &s->segment_id;
}

pfs_lsn pfs_store_hold_journal(struct pfs_store *s, enum pfs_hold who, pfs_lsn lsn)
{
    struct pfs_journal_stats stats;

    pthread_mutex_lock(&s->flush_mu); /* prevents trimming meanwhile */
    if (s->holds[who] != lsn)
        pfs_task_nudge(&s->upkeep);
    s->holds[who] = lsn;
    pfs_journal_stats(s->journal, &stats);
    pthread_mutex_unlock(&s->flush_mu);
    return pfs_max64(lsn, stats.start ? stats.start : stats.end); /* it may have no segment yet */
}

pfs_lsn pfs_store_journal_first(const struct pfs_store *s)
{
    struct pfs_journal_stats stats;

    pfs_journal_stats(s->journal, &stats);
    return stats.start;
}

int pfs_store_read_journal(struct pfs_store *s, pfs_lsn from, pfs_lsn to, void *buf)
{
    return pfs_journal_pread(s->journal, buf, (size_t)(to - from), from);
}

void pfs_store_note_published(struct pfs_store *s, pfs_lsn lsn)
{
    s->elsewhere = lsn;
    if (s->replica)
        s->replica->ops->elsewhere(s->replica, lsn);
}

pfs_lsn pfs_store_published_lsn(const struct pfs_store *s)
{
    return s->elsewhere;
}

/* When the record at lsn was written; now, if it can't be read. The journal is held from there. */
static uint64_t time_of_record(struct pfs_store *s, pfs_lsn lsn)
{
    const pfs_lsn next_segment = pfs_round_up(lsn, pfs_segment_size(&s->segment_id));
    unsigned char header[PFS_RECORD_HEADER];
    struct pfs_record rec;

    if (next_segment - lsn < sizeof(header))
        lsn = next_segment;
    if (lsn >= s->head || lsn < pfs_store_journal_first(s) ||
        pfs_store_read_journal(s, lsn, lsn + sizeof(header), header) ||
        pfs_record_decode_header(header, lsn, &rec))
        return pfs_wall_ns();
    return rec.time_ns;
}

struct pfs_backlog pfs_store_upload_backlog(struct pfs_store *s)
{
    struct pfs_backlog backlog = {.to = s->head};

    pthread_mutex_lock(&s->upload.mu);
    backlog.from = pfs_min64(s->upload.end, backlog.to);
    if (backlog.from < backlog.to && s->config.hold) {
        if (!s->upload.since_ns)
            s->upload.since_ns = time_of_record(s, backlog.from);
        backlog.since_ns = s->upload.since_ns;
    }
    pthread_mutex_unlock(&s->upload.mu);
    return backlog;
}

uint64_t pfs_backlog_age_ns(const struct pfs_backlog *backlog)
{
    const uint64_t now = pfs_wall_ns();

    return backlog->since_ns ? now - pfs_min64(now, backlog->since_ns) : 0;
}

void pfs_store_note_uploaded(struct pfs_store *s, pfs_lsn lsn)
{
    pthread_mutex_lock(&s->upload.mu);
    if (lsn > s->upload.end) {
        s->upload.end = lsn;
        s->upload.since_ns = 0;
    }
    pthread_mutex_unlock(&s->upload.mu);
}

void pfs_store_fence(struct pfs_store *s, const char *why)
{
    if (s->journal && s->role == PFS_STORE_WRITER)
        pfs_journal_fence(s->journal, why);
}

bool pfs_store_is_fenced(const struct pfs_store *s)
{
    return s->journal && s->role == PFS_STORE_WRITER && pfs_journal_fenced(s->journal);
}

void pfs_store_set_commit_delay(struct pfs_store *s, uint64_t ns)
{
    s->commit_delay_ns = ns;
}
