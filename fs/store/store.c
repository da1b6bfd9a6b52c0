#include "fs/store/store.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/log.h"
#include "fs/store/merge/low_priority.h"
#include "fs/store/merge/store_prune.h"
#include "fs/store/store_impl.h"

#define MEMTABLE_BYTES ((size_t)24 << 20)
#define FLUSH_BYTES    (UINT64_C(256) << 20)
#define CACHE_BYTES    ((size_t)32 << 20)
#define FIRST_INO      2  /* 1 is the root */
#define SMALL          16 /* records with up to this many entries need no allocation */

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
    pthread_mutex_destroy(&s->sources_mu);
    pthread_mutex_destroy(&s->space_mu);
    pthread_mutex_destroy(&s->flush_mu);
    pthread_mutex_destroy(&s->manifest_mu);
    pthread_mutex_destroy(&s->compact_mu);
    pthread_mutex_destroy(&s->upload.mu);
    pthread_mutex_destroy(&s->stall_mu);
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
    pthread_mutex_init(&s->sources_mu, NULL);
    pthread_mutex_init(&s->space_mu, NULL);
    pthread_mutex_init(&s->flush_mu, NULL);
    pthread_mutex_init(&s->manifest_mu, NULL);
    pthread_mutex_init(&s->compact_mu, NULL);
    pthread_mutex_init(&s->upload.mu, NULL);
    pthread_mutex_init(&s->stall_mu, NULL);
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

/* Wait for a flush to free a memtable. The caller holds commit_mu, which is released while
 * waiting. */
static int stall(struct pfs_store *s)
{
    uint64_t round;
    int err;

    s->stalls++;
    pfs_blocking();
    if (!s->upkeep.started) { /* no other thread flushes */
        bool more;

        pthread_mutex_unlock(&s->commit_mu);
        err = pfs_store_flush_one(s, &more);
        pthread_mutex_lock(&s->commit_mu);
        return err;
    }
    pthread_mutex_lock(&s->stall_mu);
    if (s->n_frozen <
        pfs_store_frozen_max(s)) { /* a flush has just ended, and there may be no other */
        pthread_mutex_unlock(&s->stall_mu);
        return 0;
    }
    round = s->flush_round;
    pthread_mutex_unlock(&s->commit_mu);
    pfs_store_upkeep_kick(s);
    while (s->flush_round == round && !s->flush_error)
        pthread_cond_wait(&s->stall_over, &s->stall_mu);
    err = s->flush_error;
    pthread_mutex_unlock(&s->stall_mu);
    pthread_mutex_lock(&s->commit_mu);
    return err ? pfs_fail(err, "the memtable can't be flushed: %s", pfs_err_text(err)) : 0;
}

/* Ensure that the active memtable isn't full. The caller holds commit_mu. While flushes fail for
 * lack of space, operations that free space may still use the full memtable, up to twice its normal
 * size. */
static int ensure_memtable_space(struct pfs_store *s, enum pfs_op op)
{
    while (pfs_store_memtable_full(s)) {
        int err;

        if (s->n_frozen >= pfs_store_frozen_max(s)) {
            err = stall(s);
            if (err == PFS_ENOSPC && pfs_op_frees_space(op) &&
                pfs_memtable_bytes(s->active->mt) < 2 * s->config.memtable_bytes)
                return 0;
            if (err)
                return err;
            continue;
        }
        err = pfs_store_freeze(s);
        if (err)
            return err;
        pfs_store_upkeep_kick(s);
    }
    return 0;
}

static int reserve_and_append(struct pfs_store *s, enum pfs_op op, struct pfs_entry *entries,
                              unsigned n_entries, pfs_lsn *end)
{
    int err = pfs_memtable_reserve(s->active->mt, entries, n_entries);

    return err ? err : pfs_journal_append(s->journal, op, entries, n_entries, end);
}

/* Append the entries to the journal. If a time mark is due, it is added after them and counted in
 * *n_entries, so `entries` must have one spare element. The caller holds commit_mu. */
static int append(struct pfs_store *s, enum pfs_op op, struct pfs_entry *entries,
                  unsigned *n_entries, unsigned char mark[PFS_TIME_MARK_BYTES], pfs_lsn *end)
{
    struct pfs_entry *extra = &entries[*n_entries];
    int err;

    if (!pfs_mark_next(s, mark, extra))
        return reserve_and_append(s, op, entries, *n_entries, end);
    err = reserve_and_append(s, op, entries, *n_entries + 1, end);
    if (!err) {
        pfs_mark_made(s, extra, *end);
        ++*n_entries;
    } else if (err == PFS_EAGAIN || err == PFS_ENOSPC || err == PFS_ENOMEM || err == PFS_EINVAL) {
        /* The mark may be the cause, so try without it. */
        err = reserve_and_append(s, op, entries, *n_entries, end);
    }
    return err;
}

/* Try once. Errors: also PFS_EAGAIN, try again. */
static int try_commit(struct pfs_store *s, enum pfs_op op, struct pfs_entry *entries,
                      unsigned n_entries, pfs_lsn *before, pfs_lsn *end)
{
    const uint32_t bytes = s->config.server ? pfs_record_len(entries, n_entries) : 0;
    unsigned char mark[PFS_TIME_MARK_BYTES];
    uint64_t payload = 0;
    int err;

    pfs_mutex_lock(&s->commit_mu);
    err = ensure_memtable_space(s, op);
    if (!err && !pfs_store_is_granted(s, op, bytes)) {
        pthread_mutex_unlock(&s->commit_mu);
        return pfs_store_await_grant(s, op, bytes);
    }
    *before = s->head;
    if (!err)
        err = append(s, op, entries, &n_entries, mark, end);
    if (!err) {
        assert(*end > *before);
        for (unsigned i = 0; i < n_entries; i++) {
            pfs_memtable_insert(s->active->mt, &entries[i], *end);
            payload += entries[i].len;
        }
        s->commits++;
        s->payload_bytes += payload;
    }
    s->head = pfs_journal_end(s->journal); /* a failed append may have left an empty record */
    pthread_mutex_unlock(&s->commit_mu);
    return err ? pfs_journal_settle(s->journal, err) : 0;
}

int pfs_store_commit(struct pfs_store *s, enum pfs_op op, const struct pfs_entry *given,
                     unsigned n_entries, pfs_lsn *lsn_out)
{
    struct pfs_entry small[SMALL + 1], *entries = small;
    const uint64_t step = pfs_segment_size(&s->segment_id) / PFS_JOURNAL_AHEAD;
    pfs_lsn before = 0, end = 0;
    int err;

    assert(s->role != PFS_STORE_FOLLOWER);
    if (s->role == PFS_STORE_READER)
        return pfs_fail(PFS_EROFS, "the volume is open read-only");
    if (n_entries > SMALL) {
        entries = malloc((n_entries + 1) * sizeof(*entries));
        if (!entries)
            return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    if (n_entries > 0)
        memcpy(entries, given, n_entries * sizeof(*entries));
    pfs_record_seal_payloads(entries, n_entries);
    pfs_mark_recover(s);
    pfs_store_slow_down(s, entries, n_entries);
    pfs_store_compact_slow_down(s, entries, n_entries);
    err = pfs_store_check_space(s, op);
    if (!err && s->config.may_grow && !pfs_op_frees_space(op))
        err = s->config.may_grow(s->config.ctx, s->config.branch_id);
    if (!err)
        err = pfs_journal_throttle(s->journal);
    if (!err)
        do
            err = try_commit(s, op, entries, n_entries, &before, &end);
        while (err == PFS_EAGAIN || (err == PFS_ENOSPC && pfs_store_use_reserve(s, op)));

    if (!err) {
        *lsn_out = end;
        pfs_journal_writeback(s->journal);
        if (before / step != end / step)
            pfs_store_upkeep_kick(s); /* it may be time to prepare more segments */
    }
    pfs_store_changed(s); /* a failed append may have left an empty record, too */
    if (entries != small)
        free(entries);
    return err;
}

int pfs_store_sync(struct pfs_store *s, pfs_lsn lsn)
{
    if (s->role != PFS_STORE_WRITER)
        return 0;
    return pfs_journal_sync(s->journal, pfs_store_clamp(s, lsn));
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
