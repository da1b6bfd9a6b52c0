/* Creates memtables, freezes them for a flush, and publishes the source sets (source_set.h) through
 * which readers see them. */
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "fs/store/store_impl.h"

/* Find out where a search continues below the store's runs: in the ancestor that wrote what comes
 * before them. */
static void find_below(const struct pfs_store *s, struct pfs_source_set *sources)
{
    struct pfs_store *below = s->config.parent;
    pfs_lsn lsn = s->config.fork;

    if (s->n_runs)
        lsn = pfs_min64(lsn, s->runs[s->n_runs - 1]->from);
    while (below && below->config.parent && lsn <= below->config.start) {
        lsn = pfs_min64(lsn, below->config.fork);
        below = below->config.parent;
    }
    sources->below = below;
    sources->below_lsn = lsn;
}

int pfs_store_publish(struct pfs_store *s)
{
    unsigned n = 1 + s->n_frozen;
    struct pfs_memtable_ref **memtables = malloc(n * sizeof(*memtables));
    struct pfs_source_set *sources = NULL;
    struct pfs_layers *layers =
        s->served ? pfs_layers_get(s->served) : pfs_layers_of_runs(s->runs, s->n_runs);

    if (!memtables && layers)
        pfs_layers_put(layers);
    if (memtables) {
        memtables[0] = s->active;
        for (unsigned i = 0; i < s->n_frozen; i++)
            memtables[1 + i] = s->frozen[i].memtable;
        sources = pfs_source_set_create(memtables, n, layers);
        free(memtables);
    }
    if (!sources)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    find_below(s, sources);
    if (s->sources)
        pfs_source_set_put(s->sources);
    s->sources = sources;
    return 0;
}

/* Add a memtable in front of those that wait for a flush. The caller holds sources_mu. */
static int push_frozen(struct pfs_store *s, const struct pfs_frozen *one)
{
    if (s->n_frozen == s->cap_frozen) {
        unsigned cap = s->cap_frozen ? s->cap_frozen * 2 : 8;
        struct pfs_frozen *grown = realloc(s->frozen, cap * sizeof(*grown));

        if (!grown)
            return pfs_fail(PFS_ENOMEM, "out of memory");
        s->frozen = grown;
        s->cap_frozen = cap;
    }
    memmove(s->frozen + 1, s->frozen, s->n_frozen * sizeof(*s->frozen));
    s->frozen[0] = *one;
    s->n_frozen++;
    return 0;
}

static void pop_frozen(struct pfs_store *s)
{
    s->n_frozen--;
    memmove(s->frozen, s->frozen + 1, s->n_frozen * sizeof(*s->frozen));
}

int pfs_store_freeze_at(struct pfs_store *s, uint64_t prev)
{
    struct pfs_frozen old = {.memtable = s->active, .end = s->head, .prev = prev};
    struct pfs_memtable *mt;
    struct pfs_memtable_ref *fresh;
    int err;

    if (pfs_memtable_count(s->active->mt) == 0)
        return 0;
    err = pfs_memtable_create(s->head, s->config.index, &mt);
    if (err)
        return err;
    fresh = pfs_memtable_ref_create(mt);
    if (!fresh) {
        pfs_memtable_destroy(mt);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    pthread_mutex_lock(&s->sources_mu);
    err = push_frozen(s, &old);
    if (!err) {
        s->active = fresh;
        err = pfs_store_publish(s);
        if (err) { /* restore what the source set still contains */
            s->active = old.memtable;
            pop_frozen(s);
        }
    }
    pthread_mutex_unlock(&s->sources_mu);
    if (err)
        pfs_memtable_ref_put(fresh);
    else
        s->active_since_ns = pfs_mono_ns();
    return err;
}

int pfs_store_freeze(struct pfs_store *s)
{
    return pfs_store_freeze_at(s, pfs_journal_prev(s->journal));
}

/* The writer of a replicated journal and its followers begin their memtables at different records.
 * They all end one at each multiple of flush_journal_bytes. So a delta and the base that the writer
 * has found in its memtable get into the same layer of a pageserver, too. */
pfs_lsn pfs_store_memtable_end(const struct pfs_store *s)
{
    const uint64_t step = s->config.flush_journal_bytes;
    const pfs_lsn start = pfs_memtable_start(s->active->mt), end = start + pfs_store_flush_bytes(s);

    return s->config.replicated ? pfs_min64(end, (start / step + 1) * step) : end;
}

bool pfs_store_memtable_full(const struct pfs_store *s)
{
    if (pfs_memtable_count(s->active->mt) == 0) /* it is empty, even if the journal was padded */
        return false;
    return pfs_memtable_bytes(s->active->mt) >= s->config.memtable_bytes ||
           s->head >= pfs_store_memtable_end(s) || pfs_memtable_is_surplus(s->active->mt);
}
