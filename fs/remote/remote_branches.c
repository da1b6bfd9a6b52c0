/* Implements what a volume requests from object storage: fetching missing branches, and
 * uploading. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/layout/fetch.h"
#include "fs/layout/journal_piece.h"
#include "fs/remote/remote_impl.h"
#include "fs/volume/mirror.h"
#include "wal/record.h"

#define CHECK_NS (30 * PFS_NS_PER_S)

struct pfs_remote *pfs_remote_of(struct pfs_remote_branches *remote_branches)
{
    return (struct pfs_remote *)remote_branches;
}

/* Find a branch in the root. The caller releases *out. */
static int find_branch(struct pfs_remote *r, uint32_t id, struct pfs_root_branch *out)
{
    const struct pfs_root_branch *found;
    int err = 0;

    pthread_mutex_lock(&r->mu);
    found = pfs_root_find(&r->root, id);
    if (!found && r->offline)
        err = pfs_fail(PFS_EIO, "branch %" PRIu32 " isn't here, and the store doesn't answer: %s",
                       id, r->unreached);
    else if (!found)
        err = pfs_fail(PFS_ENOENT, "%s has no branch with number %" PRIu32, r->store->url, id);
    else
        err = pfs_root_branch_copy(found, out);
    pthread_mutex_unlock(&r->mu);
    return err;
}

/* The lowest number for new layers. No previous writer can have used it: a layer that one has
 * uploaded, and to which nothing refers, may be removed at any later time. */
static uint64_t first_layer(struct pfs_remote *r)
{
    uint64_t generation;

    pthread_mutex_lock(&r->mu);
    generation = r->root.generation;
    pthread_mutex_unlock(&r->mu);
    return generation << 32;
}

static int fetch(struct pfs_remote_branches *remote_branches, const struct pfs_store_config *config)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_remote *r = pfs_remote_of(remote_branches);
    struct pfs_root_branch branch;
    struct pfs_manifest manifest;
    const uint64_t began_ns = pfs_mono_ns();
    int err = find_branch(r, config->branch_id, &branch);

    if (err)
        return err;
    r->grown = true;
    err = pfs_fetch_manifest(r->store, &call, &branch, &manifest);
    if (!err) {
        manifest.next_layer = pfs_max64(manifest.next_layer, first_layer(r));
        err = pfs_fetch_branch(r->store, &call, &branch, &manifest, false, config->segment_bytes,
                               config->io);
        pfs_manifest_release(&manifest);
    }
    if (!err)
        err = config->io->ops->sync_dir(config->io, "branches");
    if (!err)
        pfs_log_info("remote", "%s was fetched up to LSN %s, in %llu ms", config->dir,
                     pfs_lsn_print(pfs_root_branch_end(&branch)).s,
                     (unsigned long long)((pfs_mono_ns() - began_ns) / 1000000));
    free(branch.pieces);
    /* A missing object is damage here, not "no such branch". */
    return err == PFS_ENOENT ? pfs_fail(PFS_ECORRUPT, "%s", pfs_err_message()) : err;
}

static pfs_lsn has(struct pfs_remote_branches *remote_branches, uint32_t id)
{
    struct pfs_remote *r = pfs_remote_of(remote_branches);
    const struct pfs_root_branch *found;
    pfs_lsn end;

    pthread_mutex_lock(&r->mu);
    found = pfs_root_find(&r->root, id);
    end = found ? pfs_root_branch_end(found) : 0;
    pthread_mutex_unlock(&r->mu);
    return end;
}

static bool has_all(struct pfs_remote_branches *remote_branches, uint32_t id,
                    const struct pfs_mirrored *closed)
{
    struct pfs_remote *r = pfs_remote_of(remote_branches);
    struct pfs_root_branch there;
    bool yes;

    if (find_branch(r, id, &there))
        return false;
    yes = pfs_root_branch_end(&there) >= closed->end;
    pthread_rwlock_rdlock(&r->publisher_lock);
    yes =
        yes && r->publisher && pfs_publisher_sent(r->publisher, id, there.manifest, closed->layers);
    pthread_rwlock_unlock(&r->publisher_lock);
    free(there.pieces);
    /* Once the branch has left this disk, only the remembered root tells how far it went. */
    return yes && pfs_remote_remember_journal(r) == 0;
}

/* Where the records begin in the bytes of `all`. Journal that is in layers may have been replaced
 * by a hole, which is followed by the end of a record. Nothing from `limit` on is skipped. */
static pfs_lsn skip_hole(const struct pfs_piece_ref *all, const unsigned char *bytes, pfs_lsn limit)
{
    static const unsigned char zeros[PFS_RECORD_HEADER];
    struct pfs_record rec;
    pfs_lsn at = all->from;

    if (all->to - at < sizeof(zeros) || memcmp(bytes, zeros, sizeof(zeros)) != 0)
        return at;
    while (at < limit && at + PFS_RECORD_HEADER <= all->to &&
           pfs_record_decode_header(bytes + (at - all->from), at, &rec))
        at += sizeof(uint64_t);
    return at;
}

/* Whether the local journal consists of whole records that follow each other, at least from `piece`
 * on. Then a difference means that it has diverged, and not that it is damaged, which its readers
 * will report. A record or a hole begins at `from`. */
static bool is_journal(struct pfs_store *store, pfs_lsn from, const struct pfs_piece_ref *piece)
{
    const struct pfs_segment_id *whose = pfs_store_segments(store);
    const pfs_lsn end = pfs_segment_start(whose, from) + pfs_segment_size(whose);
    struct pfs_piece_ref all = {.from = from, .to = pfs_min64(pfs_store_head(store), end)};
    struct pfs_buf raw;
    bool yes;

    pfs_buf_init(&raw, PFS_SEGMENT_SIZE);
    yes = pfs_buf_reserve(&raw, (size_t)(all.to - all.from)) == 0 &&
          pfs_store_read_journal(store, all.from, all.to, raw.data) == 0;
    if (yes) {
        all.from = skip_hole(&all, raw.data, piece->from);
        yes = pfs_piece_is_valid(whose, &all, raw.data + (all.from - from));
    }
    pfs_buf_release(&raw);
    return yes;
}

/* Compare the records only: what follows the last record of a full segment has no meaning. */
static bool same_records(const struct pfs_piece_ref *piece, const unsigned char *here,
                         const unsigned char *there)
{
    const size_t len = (size_t)(piece->to - piece->from);
    struct pfs_record rec;

    for (size_t at = 0; len - at >= PFS_RECORD_HEADER; at += rec.len) {
        if (memcmp(here + at, there + at, PFS_RECORD_HEADER) != 0)
            return false;
        if (pfs_record_decode_header(there + at, piece->from + at, &rec) || rec.len > len - at)
            return true; /* what can't be read proves nothing */
        if (rec.op != PFS_OP_PAD && memcmp(here + at, there + at, rec.len) != 0)
            return false;
    }
    return true;
}

/* Find out whether the local journal contains this piece, which is fetched only if the checksums
 * differ. Damage on either side shows no difference, and is left to those who read it. */
static int has_piece(struct pfs_remote *r, uint32_t branch, const struct pfs_piece_ref *piece,
                     struct pfs_store *store, bool *yes)
{
    const size_t len = (size_t)(piece->to - piece->from);
    char name[PFS_OBJ_NAME_SIZE];
    struct pfs_buf here, there, object;
    int err;

    *yes = true;
    pfs_object_piece(name, branch, piece);
    pfs_buf_init(&here, PFS_SEGMENT_SIZE);
    pfs_buf_init(&there, PFS_SEGMENT_SIZE);
    pfs_buf_init(&object, PFS_PIECE_MAX);
    err = pfs_buf_reserve(&here, len);
    if (!err && pfs_store_read_journal(store, piece->from, piece->to, here.data) == 0 &&
        pfs_checksum(here.data, len) != piece->checksum) {
        err = pfs_obj_get(r->store, NULL, name, 0, UINT64_MAX, &object, NULL);
        if (!err)
            err = pfs_piece_decode(name, pfs_store_segments(store), piece, object.data, object.len,
                                   &there);
        if (!err)
            *yes = same_records(piece, here.data, there.data);
    }
    pfs_buf_release(&here);
    pfs_buf_release(&there);
    pfs_buf_release(&object);
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}

int pfs_remote_goes_on(struct pfs_remote *r, const struct pfs_root_branch *there,
                       struct pfs_store *store, bool *yes)
{
    const struct pfs_piece_ref *last = there->n_pieces ? &there->pieces[there->n_pieces - 1] : NULL;
    const struct pfs_segment_id *whose = pfs_store_segments(store);
    const pfs_lsn first = pfs_store_journal_first(store);
    int err;

    *yes = pfs_store_head(store) >= pfs_root_branch_end(there);
    if (!*yes || !last || first > last->from) /* journal that is only in layers can't be compared */
        return 0;
    err = has_piece(r, there->id, last, store, yes);
    if (!err && !*yes)
        *yes = !is_journal(store, pfs_max64(first, pfs_segment_start(whose, last->from)), last);
    return err;
}

static pfs_lsn needs(struct pfs_remote_branches *remote_branches, uint32_t id)
{
    struct pfs_root_branch there;
    pfs_lsn from;

    if (find_branch(pfs_remote_of(remote_branches), id, &there))
        return 0;
    from = there.n_pieces ? there.pieces[there.n_pieces - 1].from & ~(PFS_SEGMENT_SIZE - 1)
                          : pfs_root_branch_end(&there);
    free(there.pieces);
    return from;
}

static int goes_on(struct pfs_remote_branches *remote_branches, uint32_t id,
                   struct pfs_store *store, bool *yes)
{
    struct pfs_root_branch there;
    int err = find_branch(pfs_remote_of(remote_branches), id, &there);

    *yes = true;
    if (err) /* the store lacks the branch, or an offline mount compares it later */
        return err == PFS_ENOMEM ? err : 0;
    err = pfs_remote_goes_on(pfs_remote_of(remote_branches), &there, store, yes);
    free(there.pieces);
    return err;
}

static int no_writer(const struct pfs_remote *r)
{
    return pfs_fail(PFS_EROFS, "%s is open read-only", r->store->url);
}

static int commit(struct pfs_remote_branches *remote_branches, struct pfs_store *store, pfs_lsn lsn)
{
    struct pfs_remote *r = pfs_remote_of(remote_branches);
    int err;

    pthread_rwlock_rdlock(&r->publisher_lock);
    err = r->publisher ? pfs_publish_commit(r->publisher, store, lsn) : no_writer(r);
    pthread_rwlock_unlock(&r->publisher_lock);
    return err;
}

static int settle(struct pfs_remote_branches *remote_branches, uint32_t branch)
{
    struct pfs_remote *r = pfs_remote_of(remote_branches);
    int err = pfs_remote_reach(r);

    if (err)
        return err;
    pthread_rwlock_rdlock(&r->publisher_lock);
    err = r->publisher ? pfs_publish_branch(r->publisher, branch) : no_writer(r);
    pthread_rwlock_unlock(&r->publisher_lock);
    return err;
}

static int make_room(struct pfs_remote_branches *remote_branches, uint32_t branch)
{
    struct pfs_remote *r = pfs_remote_of(remote_branches);
    const int err = settle(remote_branches, branch);

    pthread_rwlock_rdlock(&r->publisher_lock);
    if (!err && r->publisher)
        pfs_publish_evict_all(r->publisher);
    pthread_rwlock_unlock(&r->publisher_lock);
    return err;
}

static int sync_with(struct pfs_remote *r, uint32_t branch, bool as_layers)
{
    int err = pfs_remote_reach(r);

    if (err)
        return err;
    pthread_rwlock_rdlock(&r->publisher_lock);
    if (!r->publisher)
        err = no_writer(r);
    else
        err = as_layers ? pfs_publish_layers(r->publisher) : pfs_publish_sync(r->publisher, branch);
    pthread_rwlock_unlock(&r->publisher_lock);
    return err;
}

int pfs_remote_sync(struct pfs_remote *r, uint32_t branch)
{
    return sync_with(r, branch, false);
}

int pfs_remote_sync_layers(struct pfs_remote *r)
{
    return sync_with(r, 0, true);
}

uint64_t pfs_remote_mark_production(struct pfs_remote *r)
{
    uint64_t mark;

    if (!r || !r->config.commits_wait)
        return 0;
    pthread_rwlock_rdlock(&r->publisher_lock);
    mark = r->publisher ? pfs_publisher_production(r->publisher) : 0;
    pthread_rwlock_unlock(&r->publisher_lock);
    return mark;
}

int pfs_remote_await_production(struct pfs_remote *r, uint64_t mark)
{
    int err;

    if (!mark || mark == pfs_remote_mark_production(r))
        return 0;
    pthread_rwlock_rdlock(&r->publisher_lock);
    err = r->publisher ? pfs_publish_production(r->publisher) : no_writer(r);
    pthread_rwlock_unlock(&r->publisher_lock);
    return err ? pfs_context(err, "that is done on this machine, but not in %s", r->store->url) : 0;
}

int pfs_remote_publish_catalog(struct pfs_remote *r)
{
    int err;

    if (!r)
        return 0;
    pthread_rwlock_rdlock(&r->publisher_lock);
    err = r->publisher ? pfs_publish_catalog(r->publisher) : no_writer(r);
    pthread_rwlock_unlock(&r->publisher_lock);
    return err;
}

static int collect(struct pfs_remote_branches *remote_branches, bool now, uint64_t *removed)
{
    struct pfs_remote *r = pfs_remote_of(remote_branches);
    int err = pfs_remote_reach(r);

    if (err)
        return err;
    pthread_rwlock_rdlock(&r->publisher_lock);
    err = r->publisher ? pfs_publish_collect(r->publisher, now, removed) : no_writer(r);
    pthread_rwlock_unlock(&r->publisher_lock);
    return err;
}

static void uncache(struct pfs_remote_branches *remote_branches, const char *name,
                    uint64_t size_bytes)
{
    pfs_obj_io_uncache(remote_branches->io, name, size_bytes);
}

static int warm(struct pfs_remote_branches *remote_branches, struct pfs_warmed *out)
{
    struct pfs_remote *r = pfs_remote_of(remote_branches);
    int err = 0;

    pthread_mutex_lock(&r->warm_mu);
    if (!r->warmer)
        err = pfs_warmer_create(r->volume, r->store, r->remote_branches.io, r->cache_bytes / 2,
                                &r->warmer);
    if (!err)
        err = pfs_warmer_step(r->warmer, out);
    /* The next request starts from the beginning. */
    if (!err && out->done_bytes == out->all_bytes) {
        pfs_warmer_destroy(r->warmer);
        r->warmer = NULL;
    }
    pthread_mutex_unlock(&r->warm_mu);
    return err;
}

/* A machine that has just got the volume prefetches its most-read layers. */
uint64_t pfs_remote_warm_all(void *arg)
{
    struct pfs_remote *r = arg;
    struct pfs_warmed so_far = {0, 1};
    int err = 0;

    pfs_cancel_by(&r->ending);
    while (!err && !r->ending && so_far.done_bytes < so_far.all_bytes)
        err = warm(&r->remote_branches, &so_far);
    if (err && !r->ending)
        pfs_log_info("remote", "the most-read layers aren't prefetched: %s", pfs_err_message());
    else if (!err && so_far.all_bytes && !r->ending)
        pfs_log_info("remote", "the most-read layers are here now, %llu MiB",
                     (unsigned long long)(so_far.all_bytes >> 20));
    return PFS_NEVER;
}

static int check_ours(struct pfs_remote_branches *remote_branches)
{
    const struct pfs_remote *r = pfs_remote_of(remote_branches);
    const struct pfs_obj_call call = {.deadline_ns = pfs_mono_ns() + CHECK_NS,
                                      .cancel = pfs_cancel_flag()};
    struct pfs_obj_info info;
    const int err = r->offline ? 0 : pfs_obj_head(r->store, &call, PFS_OBJECT_ROOT, &info);

    if (err || r->offline || strcmp(info.etag, r->etag) == 0)
        return err;
    return pfs_fail(PFS_EFENCED, "%s: another process has taken the volume over", r->store->url);
}

void pfs_remote_init_branches(struct pfs_remote *r)
{
    r->remote_branches.check_ours = check_ours;
    r->remote_branches.fetch = fetch;
    r->remote_branches.has = has;
    r->remote_branches.has_all = has_all;
    r->remote_branches.needs = needs;
    r->remote_branches.goes_on = goes_on;
    r->remote_branches.commit = r->config.commits_wait ? commit : NULL;
    r->remote_branches.settle = settle;
    r->remote_branches.make_room = make_room;
    r->remote_branches.collect = collect;
    r->remote_branches.uncache = uncache;
    r->remote_branches.warm = warm;
}
