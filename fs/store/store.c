#include "fs/store/store.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/log.h"
#include "fs/store/merge/low_priority.h"
#include "fs/store/merge/store_prune.h"
#include "fs/store/store_impl.h"

#define MEMTABLE_BYTES ((size_t)24 << 20)
#define FLUSH_BYTES    (UINT64_C(256) << 20)
#define CACHE_BYTES    ((size_t)32 << 20)
#define FIRST_INO      2 /* 1 is the root */

static struct pfs_segment_id segment_id(const struct pfs_store_config *config)
{
    struct pfs_segment_id id = {.branch = config->branch_id, .size = config->segment_bytes};

    memcpy(id.uuid, config->uuid, sizeof(id.uuid));
    return id;
}

static pfs_lsn first_lsn(const struct pfs_store_config *config)
{
    return config->start ? config->start : PFS_LSN_FIRST;
}

int pfs_store_create(const struct pfs_store_config *config)
{
    struct pfs_segment_id id = segment_id(config);
    struct pfs_manifest m = {.branch_id = config->branch_id,
                             .start = first_lsn(config),
                             .flushed = first_lsn(config),
                             .durable = first_lsn(config),
                             .horizon = first_lsn(config),
                             .next_ino = config->first_ino ? config->first_ino : FIRST_INO,
                             .next_layer = 1};
    struct pfs_io *io = config->io;
    char dir[PFS_SEGMENT_NAME];
    int err;

    memcpy(m.uuid, config->uuid, sizeof(m.uuid));
    snprintf(dir, sizeof(dir), "%s/layers", config->dir);
    err = io->ops->mkdir(io, dir);
    if (err)
        return err;
    snprintf(dir, sizeof(dir), "%s/journal", config->dir);
    err = io->ops->mkdir(io, dir);
    if (!err)
        err = pfs_journal_create(io, dir, &id, m.start);
    if (!err)
        err = pfs_manifest_write(io, config->dir, &m);
    return err;
}

static void destroy(struct pfs_store *s)
{
    pfs_store_space_leave(s);
    pfs_store_grant_end(s);
    pfs_store_stream_end(s);
    if (s->replica)
        s->replica->ops->release(s->replica);
    if (s->journal)
        pfs_journal_close(s->journal);
    if (s->followed)
        pfs_journal_close(s->followed);
    if (s->sources)
        pfs_source_set_put(s->sources);
    if (s->active)
        pfs_memtable_ref_put(s->active);
    for (unsigned i = 0; i < s->n_frozen; i++)
        pfs_memtable_ref_put(s->frozen[i].memtable);
    for (unsigned i = 0; i < s->n_retired; i++)
        pfs_memtable_ref_put(s->retired[i]);
    for (unsigned i = 0; i < s->n_runs; i++)
        pfs_run_put(s->runs[i]);
    for (unsigned i = 0; i < s->n_replaced; i++)
        pfs_run_put(s->replaced[i]);
    if (s->served)
        pfs_layers_put(s->served);
    pfs_retain_release(&s->retain);
    pfs_manifest_release(&s->manifest);
    if (s->cache && !s->config.cache)
        pfs_block_cache_destroy(s->cache);
    pthread_mutex_destroy(&s->follow_mu);
    pthread_mutex_destroy(&s->commit_mu);
    pthread_mutex_destroy(&s->queue.mu);
    pthread_cond_destroy(&s->queue.changed);
    pthread_mutex_destroy(&s->sources_mu);
    pthread_mutex_destroy(&s->space_mu);
    pthread_mutex_destroy(&s->flush_mu);
    pthread_mutex_destroy(&s->manifest_mu);
    pthread_mutex_destroy(&s->compact_mu);
    pthread_mutex_destroy(&s->upload.mu);
    pthread_mutex_destroy(&s->stall_mu);
    pthread_mutex_destroy(&s->scans.mu);
    pthread_cond_destroy(&s->stall_over);
    free(s->frozen);
    free(s->runs);
    free(s->replaced);
    free(s->retired);
    free(s->dir);
    free(s->journal_dir);
    free(s->layers_dir);
    free(s);
}

static void init_locks(struct pfs_store *s)
{
    pthread_mutex_init(&s->follow_mu, NULL);
    pthread_mutex_init(&s->commit_mu, NULL);
    pthread_mutex_init(&s->queue.mu, NULL);
    pthread_cond_init(&s->queue.changed, NULL);
    pthread_mutex_init(&s->sources_mu, NULL);
    pthread_mutex_init(&s->space_mu, NULL);
    pthread_mutex_init(&s->flush_mu, NULL);
    pthread_mutex_init(&s->manifest_mu, NULL);
    pthread_mutex_init(&s->compact_mu, NULL);
    pthread_mutex_init(&s->upload.mu, NULL);
    pthread_mutex_init(&s->stall_mu, NULL);
    pthread_mutex_init(&s->scans.mu, NULL);
    pthread_cond_init(&s->stall_over, NULL);
}

static int init(struct pfs_store *s, const struct pfs_store_config *config)
{
    s->config = *config;
    s->role = config->role;
    s->segment_id = segment_id(config);
    s->io = config->io;
    s->config.start = first_lsn(config);
    s->upload.end = pfs_max64(config->uploaded, s->config.start);
    for (unsigned i = 0; i < PFS_HOLD_LIMIT; i++)
        s->holds[i] = PFS_LSN_MAX;
    if (config->hold)
        s->holds[PFS_HOLD_HOME] = config->hold;
    if (s->config.memtable_bytes == 0)
        s->config.memtable_bytes = MEMTABLE_BYTES;
    if (s->config.flush_journal_bytes == 0)
        s->config.flush_journal_bytes = FLUSH_BYTES;
    init_locks(s);
    s->dir = strdup(config->dir);
    if (!s->dir || asprintf(&s->journal_dir, "%s/journal", config->dir) < 0 ||
        asprintf(&s->layers_dir, "%s/layers", config->dir) < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    s->config.dir = s->dir;
    s->cache = config->cache;
    if (s->cache)
        return 0;
    return pfs_block_cache_create(config->cache_bytes ? config->cache_bytes : CACHE_BYTES,
                                  &s->cache);
}

int pfs_store_open(const struct pfs_store_config *config, struct pfs_store **out)
{
    struct pfs_store *s = calloc(1, sizeof(*s));
    int err;

    assert(!config->parent || config->fork <= first_lsn(config));
    assert(!config->parent || config->fork <= pfs_store_head(config->parent));
    if (!s)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = init(s, config);
    if (!err)
        err = pfs_store_recover(s);
    if (!err)
        err = pfs_store_grant_begin(s);
    if (!err)
        pfs_store_space_join(s);
    if (!err && config->background && (config->role != PFS_STORE_READER || config->server))
        err = pfs_store_upkeep_start(s);
    if (err) {
        destroy(s);
        return err;
    }
    *out = s;
    return 0;
}

int pfs_store_view_open(struct pfs_store *parent, pfs_lsn lsn, struct pfs_store **out)
{
    struct pfs_store *s = calloc(1, sizeof(*s));

    assert(lsn <= pfs_store_head(parent));
    if (!s)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    s->config = (struct pfs_store_config){.io = parent->io,
                                          .branch_id = parent->config.branch_id,
                                          .page_size = parent->config.page_size,
                                          .segment_bytes = parent->config.segment_bytes,
                                          .role = PFS_STORE_READER,
                                          .parent = parent,
                                          .fork = lsn,
                                          .start = lsn,
                                          .liveness = parent->config.liveness,
                                          .remote_io = parent->config.remote_io,
                                          .cache = parent->cache};
    memcpy(s->config.uuid, parent->config.uuid, sizeof(s->config.uuid));
    s->role = PFS_STORE_READER;
    s->segment_id = parent->segment_id;
    s->io = parent->io;
    s->cache = parent->cache;
    s->is_view = true;
    s->lacks_pages = !pfs_store_is_complete(parent, lsn);
    s->head = s->flushed = lsn;
    init_locks(s);
    *out = s;
    return 0;
}

void pfs_store_abandon(struct pfs_store *s)
{
    pfs_store_upkeep_stop(s);
    destroy(s);
}

/* Postgres's WAL position is recorded by time marks, which are added to other records. No more
 * records follow, so write one just for the last position. If this fails, only that position is
 * lost. */
static void mark_at_close(struct pfs_store *s)
{
    struct pfs_entry none;
    pfs_lsn lsn;

    if (s->role != PFS_STORE_WRITER || s->pg_lsn <= s->mark.pg_lsn ||
        s->config.mark_ns == UINT64_MAX)
        return;
    s->mark_due_ns = 0;
    (void)!pfs_store_commit(s, PFS_OP_TIMES, &none, 0, &lsn);
}

/* Whether the manifest has the end of a follower that was only looked at. */
static bool is_recorded(const struct pfs_store *s)
{
    return s->role == PFS_STORE_FOLLOWER && s->manifest.durable == s->head &&
           s->manifest.durable_prev == pfs_journal_prev(s->journal);
}

int pfs_store_close(struct pfs_store *s)
{
    int err = 0;

    pfs_store_upkeep_stop(s);
    if (s->role != PFS_STORE_READER) {
        pfs_store_reap(s);
        mark_at_close(s);
        /* Spare and prepared segments are no longer needed: they may be many times what the branch
         * has written, and on a full disk the manifest needs their space. */
        (void)pfs_journal_drop_spares(s->journal);
        if (s->role == PFS_STORE_WRITER)
            pfs_journal_drop_ready(s->journal);
        err = pfs_journal_sync(s->journal, s->head);
        if (!err && s->served)
            pfs_store_copy_pages(s, s->head);
        if (!err && !s->served && !is_recorded(s)) {
            s->manifest.durable = s->head;
            s->manifest.durable_prev = pfs_journal_prev(s->journal);
            s->manifest.next_ino = s->next_ino;
            /* After a failure, the next open recovers the store as after a crash. */
            if (pfs_manifest_write(s->io, s->dir, &s->manifest))
                pfs_log_warn("store",
                             "all data is saved, but the clean shutdown can't be recorded: %s",
                             pfs_err_message());
        }
    }
    destroy(s);
    return err;
}

struct pfs_source_set *pfs_store_sources(struct pfs_store *s)
{
    struct pfs_source_set *sources;

    pfs_low_priority_pause(); /* every read takes this lock */
    pthread_mutex_lock(&s->sources_mu);
    sources = pfs_source_set_get(s->sources);
    pthread_mutex_unlock(&s->sources_mu);
    pfs_low_priority_resume();
    return sources;
}

pfs_lsn pfs_store_clamp(const struct pfs_store *s, pfs_lsn lsn)
{
    return pfs_min64(lsn, s->head);
}

pfs_lsn pfs_store_head(const struct pfs_store *s)
{
    return s->head;
}

pfs_lsn pfs_store_durable(const struct pfs_store *s)
{
    /* A sync may cover a record whose commit isn't complete yet. Nobody else may see that
     * record. */
    return s->journal ? pfs_store_clamp(s, pfs_journal_durable(s->journal)) : s->head;
}

uint32_t pfs_store_page_size(const struct pfs_store *s)
{
    return s->config.page_size;
}

enum pfs_store_role pfs_store_role(const struct pfs_store *s)
{
    return s->role;
}

struct pfs_store *pfs_store_parent(const struct pfs_store *s)
{
    return s->config.parent;
}

pfs_lsn pfs_store_fork(const struct pfs_store *s)
{
    return s->config.parent ? s->config.fork : 0;
}

pfs_lsn pfs_store_start(const struct pfs_store *s)
{
    return s->config.start;
}

pfs_lsn pfs_store_child_start(const struct pfs_store *s, pfs_lsn fork)
{
    return pfs_round_up(fork, pfs_segment_size(&s->segment_id));
}

uint64_t pfs_store_new_ino(struct pfs_store *s)
{
    return s->next_ino++;
}

void pfs_store_end(struct pfs_store *s, pfs_lsn *end, uint64_t *prev)
{
    pthread_mutex_lock(&s->commit_mu);
    *end = s->head;
    *prev = s->journal ? pfs_journal_prev(s->journal) : 0;
    pthread_mutex_unlock(&s->commit_mu);
}
