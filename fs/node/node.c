/* Opens, stops and closes a node, and handles the events that make it leave a role. node_roles.c
 * opens and closes the parts of each role. */
#include "fs/node/node_impl.h"

#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "consensus/client/quorum.h"
#include "fs/node/mountpoint.h"
#include "fs/node/safekeepers.h"

/* --- events ----------------------------------------------------------------------------------- */

/* End the waits of the parts, if the node is in a hurry, and release mu. */
static void unlock_hurrying(struct pfs_node *node)
{
    if (node->hurried) {
        if (node->quorum)
            pfs_quorum_stop(node->quorum);
        pfs_served_volume_stop(node->served);
        if (node->role == PFS_NODE_STANDBY) /* others have uploads to finish */
            pfs_remote_cancel(node->remote);
    }
    pthread_mutex_unlock(&node->mu);
}

void pfs_node_set_quorum(struct pfs_node *node, struct pfs_quorum *quorum)
{
    pthread_mutex_lock(&node->mu);
    node->quorum = quorum;
    unlock_hurrying(node);
}

void pfs_node_set_served(struct pfs_node *node, struct pfs_served_volume *served)
{
    pthread_mutex_lock(&node->mu);
    node->served = served;
    unlock_hurrying(node);
}

void pfs_node_set_remote(struct pfs_node *node, struct pfs_remote *remote)
{
    pthread_mutex_lock(&node->mu);
    node->remote = remote;
    unlock_hurrying(node);
}

void pfs_node_cancel_waits(struct pfs_node *node)
{
    pthread_mutex_lock(&node->mu);
    node->hurried = true;
    unlock_hurrying(node);
}

void pfs_node_stop(struct pfs_node *node)
{
    pthread_mutex_lock(&node->mu);
    if (!node->hurried && (node->stopped || node->ending || !node->ready)) {
        if (node->quorum)
            pfs_log_warn("mount",
                         "no longer waiting for a quorum; what wasn't acknowledged is dropped");
        node->hurried = true;
    }
    node->stopped = true;
    pthread_cond_broadcast(&node->event);
    unlock_hurrying(node);
}

void pfs_node_ending(struct pfs_node *node)
{
    bool was_ending;

    pthread_mutex_lock(&node->mu);
    was_ending = atomic_exchange(&node->ending, true);
    if (!was_ending && node->ready && node->volume) /* requests may be waiting for an upload */
        pfs_mirror_end_waits(node->volume, PFS_ENDING_MS);
    pthread_cond_broadcast(&node->event);
    pthread_mutex_unlock(&node->mu);
    if (!was_ending)
        pfs_safekeepers_ending(node->safekeepers);
}

/* The volume stays open from being ready to ending. The caller holds mu. */
static void tell_volume_of_losses(struct pfs_node *node)
{
    if (node->ready && !node->ending && node->role == PFS_NODE_COMPUTE)
        pfs_volume_lost(node->volume);
}

void pfs_node_lose(void *ctx, uint32_t branch, int err, const char *why)
{
    struct pfs_node *node = ctx;
    const char *volume = node->opt->volume;
    const char *what = err == PFS_EFENCED  ? "another mount has taken over"
                       : err == PFS_ESTALE ? "it is gone"
                                           : "replication has failed";

    if (err == PFS_EFENCED || err == PFS_ESTALE)
        node->frontend->lost(node->frontend_ctx, branch);
    if (branch != 0) {
        pthread_mutex_lock(&node->mu);
        tell_volume_of_losses(node);
        pthread_mutex_unlock(&node->mu);
        pfs_log_error("mount", "volume %s, branch number %u: %s (%s): it can't be written here",
                      volume, (unsigned)branch, what, why);
        return;
    }
    pfs_problem_set(node->problems, PFS_PROBLEM_FENCED, node, 0, "%s: %s", what, why);
    pthread_mutex_lock(&node->mu);
    if (node->role == PFS_NODE_OWNER)
        pfs_log_error("pageserver", "volume %s: %s (%s): shutting down", volume, what, why);
    else
        pfs_log_error("mount",
                      "volume %s: %s (%s): it can no longer be written here, only read; unmount it",
                      volume, what, why);
    node->lost = err;
    if (node->config.on_loss)
        pfs_task_wake(node->config.on_loss);
    pthread_cond_broadcast(&node->event);
    pthread_mutex_unlock(&node->mu);
}

int pfs_node_wait_until(struct pfs_node *node, uint64_t ns)
{
    int lost;

    pthread_mutex_lock(&node->mu);
    while (!(lost = node->role == PFS_NODE_OWNER ? node->lost : 0) && !node->stopped &&
           !node->ending) {
        if (ns == UINT64_MAX)
            pthread_cond_wait(&node->event, &node->mu);
        else if (ns == 0 || !pfs_cond_wait_until(&node->event, &node->mu, ns))
            break;
    }
    pthread_mutex_unlock(&node->mu);
    if (!lost)
        return 0;
    return pfs_fail(lost, "%s",
                    lost == PFS_EFENCED ? "another pageserver has taken the volume over"
                                        : "the volume can no longer be written here");
}

int pfs_node_wait(struct pfs_node *node)
{
    return pfs_node_wait_until(node, UINT64_MAX);
}

/* --- from role to role ------------------------------------------------------------------------ */

static void set_role(struct pfs_node *node, enum pfs_node_role role)
{
    pthread_mutex_lock(&node->mu);
    node->role = role;
    node->ready = node->ending = false;
    node->lost = 0;
    pthread_mutex_unlock(&node->mu);
}

/* Returns the earlier error with its message, if there is one, and else that of saving. */
static int leave(struct pfs_node *node, int earlier)
{
    char why[1024];
    int err;

    if (node->role == PFS_NODE_CLOSED)
        return earlier;
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    pfs_node_ending(node);
    err = pfs_node_close_parts(node);
    malloc_trim(0); /* the next role has other threads, which allocate from other arenas */
    set_role(node, PFS_NODE_CLOSED);
    pfs_problem_clear(node->problems, PFS_PROBLEM_FENCED, node);
    if (!node->config.problems)
        pfs_problems_clear_all(node->problems, 0);
    if (err && !earlier)
        return err;
    (void)pfs_fail(PFS_EIO, "%s", why);
    return earlier;
}

int pfs_node_become(struct pfs_node *node, enum pfs_node_role role)
{
    /* Taking over is bound to the root that the standby saw last, so its parts stay. */
    const bool takes_over = node->role == PFS_NODE_STANDBY && role == PFS_NODE_OWNER;
    int err = takes_over ? 0 : leave(node, 0);

    if (err || role == PFS_NODE_CLOSED)
        return err;
    set_role(node, role);
    err = node->stopped ? 0 : pfs_node_open_parts(node);
    pthread_mutex_lock(&node->mu);
    if (!err && node->stopped)
        err = pfs_fail(PFS_ECANCELED, "stopped before it was ready");
    node->ready = !err;
    tell_volume_of_losses(node); /* of any that came too early */
    pthread_mutex_unlock(&node->mu);
    if (err && node->config.handover.failed)
        node->config.handover.failed(err);
    return err ? leave(node, err) : 0;
}

int pfs_node_open(const struct pfs_node_config *config, enum pfs_node_role role,
                  struct pfs_node **out)
{
    struct pfs_node *node = malloc(sizeof(*node));
    int err;

    if (!node)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    *node = (struct pfs_node){.config = *config,
                              .opt = config->opt,
                              .problems = config->problems,
                              .frontend = config->frontend ? config->frontend : &pfs_no_frontend,
                              .frontend_ctx = config->frontend_ctx,
                              .started_wall_ns = pfs_wall_ns(),
                              .started_mono_ns = pfs_mono_ns()};
    pthread_mutex_init(&node->mu, NULL);
    pthread_cond_init(&node->event, NULL);
    err = node->problems ? 0 : pfs_problems_create(&node->problems);
    if (!err && config->resources && (err = pfs_workers_share(config->workers, &node->share)) == 0)
        node->config.workers = node->share;
    if (!err)
        err = pfs_node_become(node, role);
    if (err)
        (void)pfs_node_close(node);
    else
        *out = node;
    return err;
}

static void free_options(struct pfs_mount_options *opt)
{
    if (opt)
        pfs_mount_options_release(opt);
    free(opt);
}

int pfs_node_open_dir(const char *dir, const char *url, const char *store_options, bool write,
                      struct pfs_node **out)
{
    struct pfs_mount_options *opt = malloc(sizeof(*opt));
    const struct pfs_node_config config = {.opt = opt, .use = PFS_NODE_COMMAND};
    int err;

    if (!opt)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_mount_options_init(opt);
    opt->readonly = !write;
    opt->archive_ns = 0;
    opt->volume = strdup(dir);
    opt->home = url ? strdup(url) : NULL;
    opt->home_options = store_options ? strdup(store_options) : NULL;
    if (!opt->volume || (url && !opt->home) || (store_options && !opt->home_options))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    else
        err = pfs_node_open(&config, write ? PFS_NODE_EMBEDDED : PFS_NODE_READER, out);
    if (err)
        free_options(opt);
    else
        (*out)->own_opt = opt;
    return url ? err : pfs_mounts_explain_no_volume(err, dir);
}

int pfs_node_close(struct pfs_node *node)
{
    int err;

    if (!node)
        return 0;
    err = leave(node, 0);
    if (node->problems != node->config.problems)
        pfs_problems_destroy(node->problems);
    pfs_workers_destroy(node->share);
    free_options(node->own_opt);
    json_decref(node->traffic.answer);
    pthread_cond_destroy(&node->event);
    pthread_mutex_destroy(&node->mu);
    free(node);
    return err;
}

const char *pfs_node_mountpoint(const struct pfs_node *node)
{
    return node->opt->mountpoint ? node->opt->mountpoint : "-";
}
