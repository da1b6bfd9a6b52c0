/* Manages a store's space when the disk fills up. Ordinary writes fail when only the reserve is
 * left (reserve.h), but operations that free space continue. As free space gets scarce, memtables
 * are flushed earlier, so that little data is on disk twice: in the journal, and in the layers made
 * from it. */
#include "base/blocking.h"
#include "base/bytes.h"
#include "base/log.h"
#include "fs/store/merge/store_prune.h"
#include "fs/store/space/reserve.h"
#include "fs/store/store_impl.h"

#define MIB       (UINT64_C(1) << 20)
#define PART      8          /* measure the free space again after 1/8 of it was written */
#define FLUSH     32         /* flush after 1/32 of the free space, as in reserve.h */
#define CHECK_MAX (16 * MIB) /* but after this much at the latest */
#define FLUSH_MIN (4 * MIB)  /* but not before this much was written */
#define LEAVE_MAX (256 * MIB)
#define NAMES_MAX (MIB / 4) /* of journal, while data waits for uploads */

bool pfs_op_frees_space(enum pfs_op op)
{
    switch (op) {
    case PFS_OP_UNLINK:
    case PFS_OP_RMDIR:
    case PFS_OP_TRUNCATE:
    case PFS_OP_FALLOCATE: /* makes holes, or only changes a size: writes no data */
    case PFS_OP_REAP:
    case PFS_OP_TIMES: /* written at a file's last close, not asked for by anybody */
        return true;
    default:
        return false;
    }
}

void pfs_store_space_join(struct pfs_store *s)
{
    if (!s->config.reserve || s->role == PFS_STORE_READER)
        return;
    s->journaled.head = &s->head;
    s->journaled.flushed = &s->flushed;
    s->journaled.upkeep = &s->upkeep;
    pfs_reserve_join(s->config.reserve, &s->journaled);
}

void pfs_store_space_leave(struct pfs_store *s)
{
    if (s->journaled.head)
        pfs_reserve_leave(s->config.reserve, &s->journaled);
    s->journaled.head = NULL;
}

uint64_t pfs_store_headroom(struct pfs_store *s)
{
    const struct pfs_store_config *c = &s->config;

    return c->headroom ? c->headroom(c->ctx, c->branch_id) : 0;
}

static bool has_space(struct pfs_store *s, uint64_t headroom)
{
    const uint64_t all = pfs_reserve_available(s->config.reserve, s->io);
    const uint64_t available = all - pfs_min64(all, headroom);

    s->space_until = s->head + pfs_min64(available / PART, CHECK_MAX);
    if (available > 0)
        s->full_since = 0;
    return available > 0;
}

/* Whether a flush would free space. It frees whole segments. What isn't flushed counts twice: for
 * the journal, and for the layer that it becomes. */
static bool flush_helps(const struct pfs_store *s)
{
    return s->head - s->flushed >= FLUSH_MIN || pfs_segment_start(&s->segment_id, s->flushed) !=
                                                    pfs_segment_start(&s->segment_id, s->head);
}

bool pfs_store_drop_replaced(struct pfs_store *s)
{
    if (s->replaced_layers == 0 || pthread_mutex_trylock(&s->compact_mu))
        return false;
    pfs_store_reap(s);
    pthread_mutex_unlock(&s->compact_mu);
    return true;
}

/* Try to free disk space. A writer waits for a flush only if that helps; otherwise this returns
 * false at once. */
static bool reclaim_space(struct pfs_store *s, uint64_t headroom)
{
    bool found;
    int err = 0;

    pfs_mutex_lock(&s->space_mu);
    found = has_space(s, headroom) || (pfs_store_drop_spares(s) && has_space(s, headroom)) ||
            (pfs_store_drop_replaced(s) && has_space(s, headroom));
    while (!found && !err && flush_helps(s)) {
        pfs_blocking();
        err = pfs_store_flush(s);
        found = has_space(s, headroom);
    }
    pthread_mutex_unlock(&s->space_mu);
    return found;
}

/* Uploads empty this disk, and the mount repeats a refused request meanwhile
 * (fs/mount/space_wait.h). Nothing is waited for here, under the locks of the tree: a merge or a
 * collection may need object storage, which may be away.
 *
 * The kernel locks a directory while a name in it changes. If that change waited, nobody could
 * list the directory or remove a file from it. So some records without data are still accepted. */
static int refuse_until_upload(struct pfs_store *s, enum pfs_op op, uint64_t headroom)
{
    pfs_lsn since = 0;

    if (atomic_compare_exchange_strong(&s->full_since, &since, s->head))
        since = s->head;
    if (op != PFS_OP_WRITE && s->head < since + NAMES_MAX &&
        s->config.reserve->available >= headroom / 2)
        return 0;
    if (!headroom) /* a copy doesn't stop production's merges */
        (void)pfs_reserve_stop_merges(s->config.reserve);
    (void)pfs_fail(PFS_ENOSPC, "%s: the disk is full; writers wait while uploads can free space",
                   s->dir);
    return pfs_store_refuse_write(s, 0);
}

int pfs_store_check_space(struct pfs_store *s, enum pfs_op op)
{
    uint64_t headroom;

    if (!s->journaled.head || s->head < s->space_until || pfs_op_frees_space(op))
        return 0;
    headroom = pfs_store_headroom(s);
    if (has_space(s, headroom) || reclaim_space(s, headroom))
        return 0;
    if (s->config.remote_io || s->config.server)
        return refuse_until_upload(s, op, headroom);
    /* A copy that stays full doesn't keep stopping production's merges. */
    if (!(headroom && s->refused_bytes) && pfs_reserve_claim(s->config.reserve) &&
        reclaim_space(s, headroom))
        return 0;
    (void)pfs_fail(PFS_ENOSPC, "%s: the disk is full; what is left is reserved for %s", s->dir,
                   headroom ? "the default branch and protected ones"
                            : "removing files and collecting history");
    return pfs_store_refuse_write(s, 0);
}

static bool has_local_layers(struct pfs_store *s)
{
    struct pfs_source_set *sources = pfs_store_sources(s);
    bool any = false;

    for (unsigned r = 0; r < sources->n_runs && !any; r++)
        for (unsigned i = 0; i < sources->runs[r]->n && !any; i++)
            any = pfs_layer_is_local(sources->runs[r]->layers[i].layer);
    pfs_source_set_put(sources);
    return any;
}

/* Follow the data on its way, so that none is missed that moves on meanwhile: from a memtable to a
 * layer and its flushed journal, and from a merge to the layers that it makes and replaces. */
bool pfs_store_uploads_can_free(struct pfs_store *s)
{
    pfs_lsn first;

    if (!s->journaled.head || !s->journal || pfs_store_is_fenced(s))
        return false;
    if (s->config.reserve->available == 0)
        (void)pfs_store_drop_spares(s);
    if (s->head - s->flushed >= pfs_store_flush_bytes(s) || s->n_frozen > 0)
        return !pfs_journal_poisoned(s->journal);
    first = pfs_store_journal_first(s);
    if (first && first < pfs_segment_start(&s->segment_id, s->flushed))
        return true;
    if (!s->config.remote_io)
        return false;
    return s->config.reserve->claimed || has_local_layers(s) || s->replaced_layers > 0 ||
           pfs_store_shrink_journal(s);
}

void pfs_store_free_space(struct pfs_store *s)
{
    (void)pfs_store_drop_spares(s);
    (void)pfs_store_drop_replaced(s);
    pfs_mutex_lock(&s->space_mu);
    if (flush_helps(s) ? pfs_store_flush(s) : pfs_store_trim(s))
        pfs_log_debug("store", "%s: %s", s->dir, pfs_err_message());
    pthread_mutex_unlock(&s->space_mu);
    (void)pfs_store_stream_trim(s);
}

/* A volume in object storage has no grants that would keep disk space free for production. Instead,
 * the journal of a database copy waits on the safekeepers while only the headroom is left. Journal
 * up to a state that the catalog names is exempt, because production may be based on that state. */
static uint64_t intake_headroom(struct pfs_store *s)
{
    return s->config.remote_io && s->head >= s->config.reaches ? pfs_store_headroom(s) : 0;
}

/* Whether the journal and the layer made from it fit without the reserve, and the headroom is
 * still free. */
static bool has_space_for(struct pfs_store *s, uint64_t bytes, uint64_t headroom)
{
    if (has_space(s, headroom) && s->config.reserve->available >= 2 * bytes)
        return true;
    s->space_until = 0;
    return false;
}

/* These records are committed, and records that free space may be queued after them. So they may
 * use the reserve, as long as all of them can still be flushed. If the volume is in object storage,
 * uploads free space instead. */
static bool fits_into_reserve(struct pfs_store *s, uint64_t bytes)
{
    uint64_t have, total;

    return !s->config.remote_io &&
           (s->io->ops->space(s->io, &have, &total) || have >= s->head - s->flushed + 2 * bytes);
}

int pfs_store_check_intake(struct pfs_store *s, uint64_t bytes)
{
    uint64_t headroom;

    if (!s->journaled.head || s->head + bytes <= s->space_until)
        return 0;
    headroom = intake_headroom(s);
    if (has_space_for(s, bytes, headroom))
        return 0;
    pfs_store_free_space(s);
    if (!headroom)
        (void)pfs_reserve_claim(s->config.reserve);
    pfs_store_stream_trim_locked(s);
    if (has_space_for(s, bytes, headroom) || fits_into_reserve(s, bytes))
        return 0;
    return pfs_fail(PFS_ENOSPC, "%s: the disk is full, so the journal waits on the safekeepers",
                    s->dir);
}

uint64_t pfs_store_flush_bytes(const struct pfs_store *s)
{
    const uint64_t available = s->config.reserve ? s->config.reserve->available : UINT64_MAX;

    return pfs_min64(pfs_max64(available / FLUSH, FLUSH_MIN), s->config.flush_journal_bytes);
}

/* A writer that needs a flush gets the last one's error, but space may have been freed since. */
static bool flush_works_again(struct pfs_store *s)
{
    bool has_failed, more;

    pthread_mutex_lock(&s->stall_mu);
    has_failed = s->flush_error == PFS_ENOSPC;
    pthread_mutex_unlock(&s->stall_mu);
    return has_failed && pfs_store_flush_one(s, &more) == 0;
}

bool pfs_store_use_reserve(struct pfs_store *s, enum pfs_op op)
{
    if (s->config.remote_io && flush_works_again(s))
        return true;
    return s->config.reserve && (pfs_reserve_recall(s->config.reserve) ||
                                 (pfs_op_frees_space(op) &&
                                  pfs_reserve_release(s->config.reserve, s->io, PFS_RESERVE_STEP)));
}

uint64_t pfs_store_merge_space(const struct pfs_store *s)
{
    uint64_t available, total;

    if (s->config.reserve)
        available = pfs_reserve_available(s->config.reserve, s->io);
    else if (s->io->ops->space(s->io, &available, &total))
        available = UINT64_MAX;
    return available - pfs_min64(available / 2, LEAVE_MAX);
}
