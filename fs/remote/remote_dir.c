/* Manages the local directory of a volume in object storage, and the ownership of the volume. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/parallel.h"
#include "base/path.h"
#include "base/waiting.h"
#include "fs/layout/fetch.h"
#include "fs/layout/journal_tail.h"
#include "fs/layout/writer.h"
#include "fs/remote/remote_impl.h"
#include "fs/volume/scratch_dir.h"

#define OWN_TRIES  20
#define ASK_NS     (PFS_NS_PER_S / 4)
#define SOON_NS    (5 * PFS_NS_PER_S)  /* a mount that is being unmounted says so by then */
#define LEAVING_NS (70 * PFS_NS_PER_S) /* and then replaces the root at least this often */

/* --- the directory ---------------------------------------------------------------------------- */

/* Check that the store honours conditional writes. That takes five round trips, so the volumes of a
 * bucket share the result. */
static int check_store(struct pfs_remote *r, const struct pfs_obj_call *call)
{
    struct pfs_remote_shared *shared = r->config.shared;
    int err;

    if (shared && shared->checked_ns) {
        r->home.checked_place = r->store->place;
        r->home.checked_ns = shared->checked_ns;
    }
    err = pfs_home_check_store(&r->home, r->store, call);
    if (!err && shared)
        shared->checked_ns = r->home.checked_ns;
    return err;
}

/* What a machine needs first of a volume. A writer's further steps only save time: claiming the
 * root repeats one that has failed, and reports its error. */
enum first_step { FETCH_FILES, CHECK_STORE, FETCH_MEMBERS, FIRST_STEPS };

struct first_steps {
    struct pfs_remote *r;
    struct pfs_io *io;
};

static int take_first_step(void *ctx, unsigned step)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    const struct first_steps *first = ctx;
    struct pfs_remote *r = first->r;

    if (step == FETCH_FILES)
        return pfs_fetch_volume(r->store, &call, &r->root, first->io);
    if (step == CHECK_STORE)
        (void)!check_store(r, &call);
    else
        (void)!pfs_remote_members(r, (uint8_t[16]){0}, &(struct pfs_members){0});
    return 0;
}

/* Create the volume's files in an empty directory. */
static int make_volume(struct pfs_remote *r)
{
    const unsigned steps = r->config.readonly || !r->config.mount ? 1 : FIRST_STEPS;
    struct pfs_io *io;
    int lock_fd, err = pfs_volume_dir_begin(r->dir, &io, &lock_fd);

    if (err)
        return err;
    r->new_here = true;
    err = pfs_home_write(io, &r->home); /* first, or the directory would look like a local volume */
    if (!err)
        err = io->ops->mkdir(io, "branches");
    if (err == PFS_EEXIST)
        err = 0;
    if (!err)
        err = pfs_parallel(steps, steps, take_first_step, &(struct first_steps){r, io});
    r->fresh = !err;
    close(lock_fd);
    io->ops->destroy(io);
    return err;
}

static bool is_volume(const char *dir)
{
    return access(pfs_path("%s/volume", dir).s, F_OK) == 0;
}

bool pfs_remote_wrote_last(const struct pfs_home *home, const struct pfs_root *root)
{
    return home->generation != 0 &&
           (root->writer_id == home->writer_id || root->generation == home->generation);
}

bool pfs_remote_is_past(const struct pfs_remote *r, const struct pfs_root *root)
{
    return pfs_remote_wrote_last(&r->home, root) && r->catalog < root->catalog;
}

/* Create a temporary directory for a reader, so that it disturbs nobody, unless the local directory
 * has newer data than the store. */
static int make_own_dir(struct pfs_remote *r)
{
    const bool has_dir = !r->store->is_past && is_volume(r->dir);
    bool is_newer = has_dir && !r->home.settled && pfs_remote_wrote_last(&r->home, &r->root);
    char *dir;
    int err;

    if (r->went_back) /* it has no root */
        return 0;
    err = has_dir ? pfs_remote_check_to_read(r, &is_newer) : 0;
    if (err || is_newer)
        return err;
    err = pfs_scratch_dir_make(r->config.dir, &dir);
    if (err)
        return err;
    free(r->dir);
    r->dir = dir;
    r->own_dir = true;
    return 0;
}

int pfs_remote_prepare_dir(struct pfs_remote *r)
{
    char *parent = strdup(r->dir), *slash = parent ? strrchr(parent, '/') : NULL;
    int err = parent ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    if (!err && slash && slash != parent) {
        *slash = '\0';
        err = pfs_home_make_dir(parent);
    }
    free(parent);
    if (!err && r->config.readonly)
        err = make_own_dir(r);
    if (!err && r->own_dir)
        err = pfs_lease_take(r->store, &r->root, r->etag, r->config.workers, &r->lease);
    if (!err && r->own_dir)
        err = pfs_tails_follow(r->store, &(struct pfs_obj_call){.cancel = pfs_cancel_flag()},
                               &r->root);
    if (!err && !is_volume(r->dir))
        err = make_volume(r);
    return err;
}

/* --- becoming the writer ---------------------------------------------------------------------- */

/* Another mount has written to the volume since we did: replace the outdated local data.
 * is_only_copy: it may have commits that neither the store nor safekeepers have. */
static int begin_anew(struct pfs_remote *r, bool is_only_copy)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    int err;

    if (r->past)
        pfs_log_warn("remote",
                     "%s is older than what was uploaded from it, so it is fetched again. Was it "
                     "restored from a copy, or has its disk lost writes?",
                     r->dir);
    if (is_only_copy)
        err = pfs_unsent_set_aside(r->io, 0, &r->aside);
    else
        err = pfs_io_remove_tree(r->io, "branches");
    if (!err || err == PFS_ENOENT)
        err = r->io->ops->mkdir(r->io, "branches");
    return err ? err : pfs_fetch_volume(r->store, &call, &r->root, r->io);
}

/* Record that the local data is outdated. This must happen before the root becomes ours: otherwise,
 * after an interruption, the next mount would take the data for its own latest writes. */
static int forget(struct pfs_remote *r)
{
    if (r->home.generation == 0)
        return 0;
    r->home.generation = 0;
    return pfs_home_write(r->io, &r->home);
}

/* Wait for another writer. A mount that was just unmounted is still uploading, and says so soon.
 * Returns false if it is time to give up. */
static bool wait_for_writer(const struct pfs_remote *r, uint64_t began_ns)
{
    const bool leaving = pfs_writer_is_leaving(&r->root);
    const uint64_t until_ns = began_ns + (leaving ? LEAVING_NS : SOON_NS);
    char writer[512];

    if (pfs_mono_ns() >= until_ns)
        return false;
    pfs_writer_say(&r->root, writer, sizeof(writer));
    pfs_waiting_for(began_ns, until_ns, "%s, which %s %s", writer,
                    leaving ? "was unmounted and still sends to" : "may be leaving", r->store->url);
    nanosleep(&(struct timespec){.tv_nsec = ASK_NS}, NULL);
    pfs_waiting_over();
    return true;
}

/* An owner that hands over goes on uploading until its successor has the root. */
static bool is_same_leaver(const struct pfs_root *root, uint64_t generation)
{
    return root->generation == generation && pfs_writer_is_leaving(root);
}

/* A takeover that may lose acknowledged commits needs consent. `follows`: also look for gaps in the
 * tails, which takes long enough for a busy writer to replace the root. */
static int check_loss(struct pfs_remote *r, const struct pfs_obj_call *call, bool follows)
{
    const struct pfs_root_branch *damaged;
    struct pfs_members safekeepers;
    char writer[512];
    uint8_t uuid[16];
    int err;

    r->took_all_commits = false;
    if (!r->config.takeover || !pfs_remote_elsewhere(r, writer, sizeof(writer)))
        return 0;
    err = pfs_remote_members(r, uuid, &safekeepers);
    if (err || safekeepers.n > 0 || pfs_writer_replicates(&r->root))
        return err;
    err = follows ? pfs_tails_follow(r->store, call, &r->root) : 0;
    damaged = pfs_tails_find_gap(&r->root);
    r->took_all_commits = r->root.has_all_commits && !damaged;
    if (err || r->took_all_commits || r->config.accepts_loss)
        return err;
    if (damaged)
        return pfs_fail(
            PFS_EPERM,
            "%s has lost or damaged commits that %s made after %s. Nothing was changed. "
            "Mount the volume on that machine, which has them. If it is lost, accept "
            "the loss with `pagefs takeover --ignore loss`",
            r->store->url, writer, pfs_writer_say_newest(&r->root, damaged->id).s);
    return pfs_fail(
        PFS_EPERM,
        "%s may lack commits, because %s didn't wait for their upload (max_upload_lag). "
        "The newest data of the default branch is from %s. Nothing was changed. Unmount "
        "the volume on that machine, or mount it there again. If it is lost, accept the "
        "loss with `pagefs takeover --ignore loss`",
        r->store->url, writer, pfs_writer_say_newest(&r->root, r->root.default_branch).s);
}

bool pfs_remote_took_all_commits(const struct pfs_remote *r)
{
    return r && r->took_all_commits;
}

/* Try to replace the root that was read. *ours: the directory has the volume's newest state. */
static int try_to_take_root(struct pfs_remote *r, const struct pfs_obj_call *call,
                            struct pfs_writer *self, bool *ours)
{
    enum pfs_store_state state = PFS_STORE_CURRENT;
    struct pfs_root last;
    int err = pfs_remote_check_to_write(r, call, &r->root, r->etag, &last, &state);
    const struct pfs_root *newest = state == PFS_STORE_BEHIND ? &last : &r->root;

    if (!err) {
        r->past |= pfs_remote_is_past(r, newest);
        *ours = pfs_remote_wrote_last(&r->home, newest) && !r->past && state != PFS_STORE_RECOVERED;
        r->home.settled &= state == PFS_STORE_CURRENT;
        /* Otherwise the publisher says so, once it has uploaded what the last mount has left. */
        self->has_all_commits =
            r->config.commits_wait && (!*ours || r->home.settled || newest->has_all_commits);
    }
    if (!err && !*ours) {
        state = PFS_STORE_CURRENT; /* the directory is set aside, so nothing is uploaded from it */
        err = r->config.resumes ? pfs_fail(PFS_EFENCED, "another mount has taken over") : forget(r);
    }
    if (!err)
        err = pfs_remote_bind(r);
    if (!err)
        err = pfs_remote_claim_root(r, call, self, state, &last, &r->root, r->etag);
    pfs_root_release(&last);
    return err;
}

/* Replace the root. The previous writer may replace it, too, until it is fenced. */
static int take_root(struct pfs_remote *r, struct pfs_writer *self, bool *ours)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    const uint64_t generation = r->root.generation;
    uint64_t began_ns = pfs_mono_ns();
    unsigned changed = 0;
    int err = check_store(r, &call);

    while (!err) {
        const uint64_t sequence = r->root.sequence;

        err = check_loss(r, &call, changed == 0);
        if (!err)
            err = try_to_take_root(r, &call, self, ours);
        if (err == PFS_ECHANGED ? ++changed == OWN_TRIES
                                : err != PFS_EBUSY || !wait_for_writer(r, began_ns))
            break;
        pfs_root_release(&r->root);
        r->fresh = false;
        err = pfs_root_get(r->store, &call, &r->root, r->etag);
        if (!err && r->config.standby && !is_same_leaver(&r->root, generation))
            err = pfs_fail(PFS_EFENCED, "another pageserver took the volume over first");
        if (!err && r->root.sequence != sequence && pfs_writer_is_leaving(&r->root))
            began_ns = pfs_mono_ns(); /* its upload makes progress */
    }
    r->owned = !err && !r->intact.generation;
    return err ? err : PFS_FAILPOINT("home-owned");
}

static int claim(struct pfs_remote *r, struct pfs_volume_dir *volume_dir)
{
    struct pfs_writer self = {.uuid = pfs_volume_dir_info(volume_dir)->uuid_text,
                              .writer_id = r->home.writer_id,
                              .takeover = r->config.takeover,
                              .vouches = r->vouches};
    struct pfs_catalog catalog;
    bool ours = true; /* until the store says otherwise */
    bool is_replicated;
    int err = pfs_volume_dir_catalog(volume_dir, &catalog);

    if (err)
        return err;
    /* With safekeepers, missing data comes from them. */
    r->catalog = catalog.safekeepers.n > 0 ? UINT64_MAX : catalog.generation;
    r->binds |= catalog.safekeepers.n > 0;
    is_replicated = catalog.safekeepers.n > 0 && catalog.incarnation == r->root.binding.incarnation;
    pfs_catalog_release(&catalog);
    err = pfs_writer_text(r->config.mount ? r->config.mount : "-", r->config.listen,
                          r->config.replicates, &r->writer);
    if (err)
        return err;
    self.writer = r->writer;
    strcpy(r->uuid, self.uuid);
    r->io = pfs_volume_dir_io(volume_dir);
    if (!r->offline)
        err = take_root(r, &self, &ours);
    r->new_here |= !ours;
    if (!err && !ours && !r->fresh)
        err = begin_anew(r, !r->home.settled && !is_replicated);
    if (err)
        return err;
    if (!r->offline)
        r->home.generation = r->root.generation;
    r->home.settled |= !ours; /* otherwise as the last mount left it */
    r->remote_branches.had_unsent = !r->home.settled;
    free(r->home.unsent);
    r->home.unsent = NULL;
    if (r->owned)
        pfs_remote_remember(r, &r->root);
    return pfs_home_write(r->io, &r->home);
}

struct pfs_path pfs_remote_set_aside(const struct pfs_remote *r)
{
    return r && *r->aside.s ? pfs_path("%s/%s", r->dir, r->aside.s) : (struct pfs_path){""};
}

int pfs_remote_note_writing(struct pfs_remote *r)
{
    struct pfs_home home = r->home;

    home.settled = false;
    return pfs_home_write(r->io, &home);
}

int pfs_remote_volume(struct pfs_remote *r, unsigned wait_ms, int lock_fd,
                      struct pfs_volume_dir **out)
{
    /* If others may open the directory, only one at a time: even a reader writes what it
     * fetches. */
    int err = pfs_volume_dir_open_held(r->dir, r->own_dir ? PFS_VOLUME_READ : PFS_VOLUME_WRITE,
                                       wait_ms, lock_fd, out);

    if (err || r->config.readonly)
        return err;
    err = claim(r, *out);
    if (err)
        pfs_volume_dir_close(*out);
    return err;
}
