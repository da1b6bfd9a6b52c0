/* Flushes frozen memtables to layer files, adds these to the manifest, and trims the part of the
 * journal that is no longer needed. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "fs/store/store_impl.h"

/* How far a journal is durable, and the checksum of the record that ends there. */
struct durable {
    pfs_lsn end;
    uint64_t prev;
};

static int make_durable(struct pfs_store *s, struct durable *out)
{
    pthread_mutex_lock(&s->commit_mu);
    out->end = pfs_journal_end(s->journal);
    out->prev = pfs_journal_prev(s->journal);
    pthread_mutex_unlock(&s->commit_mu);
    return pfs_journal_sync(s->journal, out->end);
}

int pfs_store_reserve_run(struct pfs_store *s)
{
    struct pfs_run **runs;

    pthread_mutex_lock(&s->sources_mu);
    runs = realloc(s->runs, (s->n_runs + 1) * sizeof(struct pfs_run *));
    if (runs)
        s->runs = runs;
    pthread_mutex_unlock(&s->sources_mu);
    return runs ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

/* Allocate slots for one more run and one more retired memtable. */
static int reserve(struct pfs_store *s)
{
    struct pfs_memtable_ref **retired =
        realloc(s->retired, (s->n_retired + 1) * sizeof(struct pfs_memtable_ref *));

    if (!retired)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    s->retired = retired;
    return pfs_store_reserve_run(s);
}

/* Replace the memtable by the run. The caller holds manifest_mu. */
static void swap_in(struct pfs_store *s, struct pfs_memtable_ref *memtable, struct pfs_run *run)
{
    pthread_mutex_lock(&s->sources_mu);
    memmove(s->runs + 1, s->runs, s->n_runs * sizeof(struct pfs_run *));
    s->runs[0] = run;
    s->n_runs++;
    s->n_frozen--;
    assert(s->frozen[s->n_frozen].memtable == memtable);
    if (pfs_store_publish(s)) {
        pfs_log_error("store", "%s: out of memory, exiting", s->dir);
        abort();
    }
    pthread_mutex_unlock(&s->sources_mu);
    s->retired[s->n_retired++] = memtable;
}

/* Add the run to the manifest, which then owns the list of layers. After an error the manifest in
 * memory is unchanged, but the files stay, because the manifest on disk may name them. The caller
 * holds manifest_mu. */
static int enter(struct pfs_store *s, const struct pfs_manifest_run *run, uint64_t prev,
                 const struct durable *durable)
{
    struct pfs_manifest *m = &s->manifest;
    pfs_lsn old_flushed = m->flushed;
    uint64_t old_prev = m->flushed_prev;
    int err = pfs_manifest_add_run(m, run->from, run->to);

    if (err)
        return err;
    m->runs[m->n_runs - 1] = *run;
    m->flushed = run->to;
    m->flushed_prev = prev;
    m->durable = durable->end;
    m->durable_prev = durable->prev;
    m->next_ino = s->next_ino;
    err = pfs_manifest_write(s->io, s->dir, m);
    if (err) {
        m->n_runs--;
        m->flushed = old_flushed;
        m->flushed_prev = old_prev;
    }
    return err;
}

/* Write a frozen memtable to layers, and open them. After an error, nothing is left of them. */
static int make_run(struct pfs_store *s, const struct pfs_frozen *f, struct pfs_manifest_run *made,
                    struct durable *durable, struct pfs_run **out)
{
    int err;

    *made = (struct pfs_manifest_run){.from = pfs_memtable_start(f->memtable->mt), .to = f->end};
    /* The journal must be durable up to the end of the run. Otherwise a crash could take back LSNs
     * that the layers already contain, and new records would get them. */
    err = make_durable(s, durable);
    if (!err)
        err = pfs_store_write_layers(s, f->memtable->mt, made);
    if (!err)
        err = pfs_store_open_run(s, made, out);
    if (err) {
        pfs_store_remove_layers(s, made);
        pfs_manifest_run_release(made);
    }
    return err;
}

int pfs_store_drop_unnamed(struct pfs_store *s, const struct pfs_manifest_run *run, uint64_t fresh,
                           int err)
{
    struct pfs_manifest found;
    char name[256], why[512];

    snprintf(why, sizeof(why), "%s", pfs_err_message());
    if (pfs_manifest_read(s->io, s->dir, &found) == 0) {
        for (unsigned i = 0; i < run->n_layers; i++) {
            const uint64_t number = run->layers[i].number;

            pfs_manifest_layer_name(name, s->dir, number);
            if (number >= fresh && !pfs_manifest_layer_is_kept(run, &run->layers[i]) &&
                !pfs_manifest_names(&found, number))
                (void)!s->io->ops->unlink(s->io, name);
        }
        pfs_manifest_release(&found);
    }
    return pfs_fail(err, "%s", why);
}

static int flush_oldest(struct pfs_store *s)
{
    const uint64_t began_ns = pfs_mono_ns();
    struct pfs_manifest_run made;
    struct durable durable;
    struct pfs_run *run;
    struct pfs_frozen f;
    int err;

    pthread_mutex_lock(&s->sources_mu);
    f = s->frozen[s->n_frozen - 1];
    pthread_mutex_unlock(&s->sources_mu);
    err = PFS_FAILPOINT("flush-begins");
    if (!err)
        err = make_run(s, &f, &made, &durable, &run);
    if (err)
        return err;
    err = PFS_FAILPOINT("flush-layer-made");
    pthread_mutex_lock(&s->manifest_mu);
    if (!err)
        err = reserve(s);
    if (!err)
        err = enter(s, &made, f.prev, &durable);
    if (!err) {
        (void)!PFS_FAILPOINT("flush-entered");
        swap_in(s, f.memtable, run);
    } else {
        err = pfs_store_drop_unnamed(s, &made, 0, err);
        pfs_manifest_run_release(&made);
    }
    pthread_mutex_unlock(&s->manifest_mu);
    if (err) {
        pfs_run_put(run);
        return err;
    }
    s->flushed = f.end;
    s->flushes++;
    s->flush_busy_ns += pfs_mono_ns() - began_ns;
    return 0;
}

pfs_lsn pfs_store_journal_needed_from(const struct pfs_store *s)
{
    pfs_lsn lsn = s->n_retired ? pfs_memtable_start(s->retired[0]->mt) : s->flushed;

    for (unsigned i = 0; i < PFS_HOLD_LIMIT; i++)
        lsn = pfs_min64(lsn, s->holds[i]);
    return lsn;
}

int pfs_store_trim(struct pfs_store *s)
{
    pfs_lsn keep, first;
    unsigned n = 0;
    int err;

    pthread_mutex_lock(&s->flush_mu);
    /* If we have the only reference to a retired memtable, it is in no source set, so nobody can
     * get a reference to it any more. */
    while (n < s->n_retired && s->retired[n]->refs == 1)
        pfs_memtable_ref_put(s->retired[n++]);
    s->n_retired -= n;
    if (s->n_retired)
        memmove(s->retired, s->retired + n, s->n_retired * sizeof(struct pfs_memtable_ref *));
    keep = pfs_store_journal_needed_from(s);
    first = pfs_store_files_begin(s);
    err = PFS_FAILPOINT("journal-trim-begins");
    if (!err)
        err = pfs_journal_trim(s->journal, keep);
    if (s->role == PFS_STORE_FOLLOWER && pfs_store_files_begin(s) != first)
        s->journaled.removals++;
    pthread_mutex_unlock(&s->flush_mu); /* later holds apply to what is left */
    return err ? err : PFS_FAILPOINT("journal-trimmed");
}

bool pfs_store_drop_spares(struct pfs_store *s)
{
    return s->journal && pfs_journal_drop_spares(s->journal);
}

/* Flush the oldest memtable. If the last attempt ran out of space, try again only when more is
 * free. Otherwise, on a disk that others have filled, the layer would be written, fail and be
 * removed again and again. */
static int flush_if_space(struct pfs_store *s)
{
    uint64_t have, total, needs;
    int err;

    pthread_mutex_lock(&s->sources_mu);
    needs = s->frozen[s->n_frozen - 1].end - s->flushed; /* if nothing can be compressed */
    pthread_mutex_unlock(&s->sources_mu);
    if (s->io->ops->space(s->io, &have, &total))
        have = needs;
    if (s->starved_bytes && have < needs && have < s->starved_bytes + needs / 8)
        return pfs_fail(PFS_ENOSPC, "%s: a layer needs up to %llu MiB, but only %llu are free",
                        s->dir, (unsigned long long)(needs >> 20) + 1,
                        (unsigned long long)have >> 20);
    err = flush_oldest(s);
    if (err == PFS_ENOSPC && pfs_store_drop_spares(s)) /* spares are made again later */
        err = flush_oldest(s);
    /* Another thread may use part of the released space first, so one release may not be enough. */
    while (err == PFS_ENOSPC && s->config.reserve &&
           pfs_reserve_release(s->config.reserve, s->io, needs))
        err = flush_oldest(s);
    s->starved_bytes = 0;
    if (err == PFS_ENOSPC && s->io->ops->space(s->io, &have, &total) == 0)
        s->starved_bytes = have + 1;
    return err;
}

int pfs_store_flush_one(struct pfs_store *s, bool *more_out)
{
    int err = 0;

    pthread_mutex_lock(&s->flush_mu);
    if (s->n_frozen > 0)
        err = s->served ? pfs_store_flush_to_server(s) : flush_if_space(s);
    *more_out = s->n_frozen > 0 && !s->served; /* a pageserver takes its time: don't wait for it */
    pthread_mutex_unlock(&s->flush_mu);

    pthread_mutex_lock(&s->stall_mu);
    s->flush_round++;
    s->flush_error = err;
    pthread_cond_broadcast(&s->stall_over);
    pthread_mutex_unlock(&s->stall_mu);
    pfs_store_changed(s);
    return err;
}

int pfs_store_flush(struct pfs_store *s)
{
    bool more = true;
    int err;

    if (s->role == PFS_STORE_READER)
        return pfs_fail(PFS_EROFS, "the volume is open read-only");
    pthread_mutex_lock(&s->commit_mu);
    err = pfs_store_freeze(s);
    pthread_mutex_unlock(&s->commit_mu);
    while (!err && more)
        err = pfs_store_flush_one(s, &more);
    if (!err)
        err = pfs_store_trim(s);
    return err;
}
