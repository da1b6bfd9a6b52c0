/* Lets a mount work while its object store is unreachable (the option `offline`).
 *
 * The machine that wrote last has everything that is needed: data newer than the store is on its
 * disk anyway. But it can't know whether another machine has written since. So it keeps trying to
 * reach the store. If nobody else has written, this mount becomes the writer, as if the volume had
 * been mounted at that moment. Otherwise this mount is fenced like any other. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "fs/layout/writer.h"
#include "fs/remote/remote_impl.h"

#define ASK_NS  (PFS_NS_PER_S / 4)
#define LAST_NS (5 * PFS_NS_PER_S) /* for the last attempt, when the mount ends */

static void note(struct pfs_remote *r, const char *why)
{
    pthread_mutex_lock(&r->mu);
    snprintf(r->unreached, sizeof(r->unreached), "%.255s", why);
    pthread_mutex_unlock(&r->mu);
}

int pfs_remote_go_offline(struct pfs_remote *r, int err)
{
    char why[1024];

    if (err != PFS_EIO || r->config.readonly)
        return err;
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    if (r->home.generation == 0) /* there is no local data, or it is outdated */
        return r->config.offline ? pfs_fail(err,
                                            "%s; option offline can't be used, because this "
                                            "machine wasn't the last to write to the volume",
                                            why)
                                 : err;
    if (!r->config.offline)
        return r->config.mount
                   ? pfs_fail(err, "%s; to mount what this machine has, use option offline", why)
                   : err;
    pfs_log_warn("remote",
                 "%s: mounted without the store (option offline). If another machine has taken the "
                 "volume over, writes made here from now on won't be part of it",
                 why);
    r->offline = true;
    note(r, why);
    return 0;
}

/* Check that the branches opened here while offline continue what the store has. Errors: PFS_ESTALE
 * they don't; those of the store. */
static int check_goes_on(struct pfs_remote *r, const struct pfs_root *root)
{
    struct pfs_store *store;
    bool yes = !pfs_remote_is_past(r, root);
    int err = 0;

    for (unsigned i = 0; i < root->n_branches && yes && !err; i++) {
        if (pfs_mirror_borrow(r->volume, root->branches[i].id, NULL, &store) || !store)
            continue; /* it is checked when it is opened again */
        err = pfs_remote_goes_on(r, &root->branches[i], store, &yes);
        pfs_mirror_borrow_end(r->volume, store);
    }
    if (err || yes)
        return err;
    return pfs_fail(PFS_ESTALE,
                    "%s is older than what was uploaded from it: it was restored from a copy, or "
                    "its disk has lost writes. What was written since isn't part of the volume",
                    r->dir);
}

/* Claim the root that was read, unless another machine has written to the volume. */
static int claim(struct pfs_remote *r, const struct pfs_obj_call *call, struct pfs_root *root,
                 char etag[PFS_OBJ_ETAG_MAX])
{
    const struct pfs_writer self = {
        .uuid = r->uuid, .writer_id = r->home.writer_id, .writer = r->writer};
    enum pfs_store_state state = PFS_STORE_CURRENT;
    struct pfs_root last;
    int err = pfs_remote_check_to_write(r, call, root, etag, &last, &state);
    const struct pfs_root *newest = state == PFS_STORE_BEHIND ? &last : root;
    const bool is_taken_over =
        !err && (state == PFS_STORE_RECOVERED || !pfs_remote_wrote_last(&r->home, newest));

    if (!err && !is_taken_over)
        err = check_goes_on(r, newest);
    if (err == PFS_ESTALE)
        pfs_log_error("remote", "%s", pfs_err_message());
    if (is_taken_over || err == PFS_ESTALE)
        err = pfs_writer_report_fenced(r->volume, r->store, root);
    else if (!err)
        err = pfs_remote_claim_root(r, call, &self, state, &last, root, etag);
    pfs_root_release(&last);
    return err;
}

static int take_up(struct pfs_remote *r, const struct pfs_obj_call *call)
{
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root root;
    int err = pfs_home_check_store(&r->home, r->store, call);

    if (!err)
        err = pfs_root_get(r->store, call, &root, etag);
    if (err)
        return err;
    err = claim(r, call, &root, etag);
    r->fenced = err == PFS_EFENCED;
    if (err) {
        pfs_root_release(&root);
        return err;
    }
    pthread_mutex_lock(&r->mu);
    pfs_root_release(&r->root);
    r->root = root;
    memcpy(r->etag, etag, sizeof(etag));
    pthread_mutex_unlock(&r->mu);
    if (!r->intact.generation)
        pfs_remote_remember(r, &root);
    r->home.generation = root.generation;
    if (pfs_remote_note_writing(r)) /* the owner in the root says the same */
        pfs_log_warn("remote", "%s/home: %s", r->dir, pfs_err_message());
    return 0;
}

/* The caller holds reach_mu, and there is no publisher. */
static int reach(struct pfs_remote *r, const struct pfs_obj_call *call)
{
    int err = r->fenced ? pfs_fail(PFS_EFENCED, "another mount writes to the volume now")
                        : take_up(r, call);

    if (!err) {
        err = pfs_remote_publish(r);
        if (err)
            pfs_remote_unpublish(r);
    }
    if (!err)
        pfs_log_info("remote", "%s answers again, and nobody else has written to the volume",
                     r->store->url);
    else if (err != PFS_ECANCELED)
        note(r, pfs_err_message());
    r->offline = err != 0;
    return err;
}

int pfs_remote_reach(struct pfs_remote *r)
{
    const struct pfs_obj_call call = {.cancel = &r->ending};
    int err = 0;

    pthread_mutex_lock(&r->reach_mu);
    if (r->offline && r->volume)
        err = r->ending ? pfs_fail(PFS_ECANCELED, "the mount is shutting down") : reach(r, &call);
    pthread_mutex_unlock(&r->reach_mu);
    return err;
}

void pfs_remote_stop_asking(struct pfs_remote *r)
{
    const struct pfs_obj_call call = {.deadline_ns = pfs_mono_ns() + LAST_NS};

    pfs_task_stop(&r->asker);
    pthread_mutex_lock(&r->reach_mu);
    if (r->offline && !r->fenced)
        (void)!reach(r, &call);
    pthread_mutex_unlock(&r->reach_mu);
}

static uint64_t ask(void *arg)
{
    struct pfs_remote *r = arg;

    return pfs_remote_reach(r) && !r->fenced ? pfs_mono_ns() + ASK_NS : PFS_NEVER;
}

int pfs_remote_start_reconnecting(struct pfs_remote *r)
{
    const struct pfs_task_config config = {r->config.workers, PFS_LANE_VOLUME, ask, r, 0};
    const struct pfs_catalog *c = pfs_volume_catalog(r->volume);
    const bool replicated = c->safekeepers.n > 0;

    pfs_volume_catalog_put(r->volume, c);
    if (replicated) /* another machine may not know yet that an fsync relies on them */
        return pfs_fail(
            PFS_ENOTSUP,
            "%s doesn't answer, and option offline is not for a volume with safekeepers",
            r->store->url);
    return r->config.interval_ns == UINT64_MAX ? 0 : pfs_task_start(&r->asker, &config, 0);
}
