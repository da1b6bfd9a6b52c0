/* Opens and closes the components that a node needs in each role (node.h), in the required
 * order. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "consensus/client/follower.h"
#include "fs/backup/clone_receipt.h"
#include "fs/node/absent_branches.h"
#include "fs/node/directory_protection.h"
#include "fs/node/member_change.h"
#include "fs/node/mountpoint.h"
#include "fs/node/node_impl.h"
#include "fs/node/one_time_options.h"
#include "fs/node/peers.h"
#include "fs/node/safekeepers.h"
#include "fs/node/shared_resources.h"
#include "fs/node/standby.h"
#include "fs/node/takeover_notice.h"
#include "fs/node/unsettled_branches.h"
#include "fs/postgres/pg_points.h"
#include "fs/serve/calls.h"
#include "fs/serve/ingest.h"
#include "fs/tree/tree_liveness.h"

/* How long to wait for a daemon that has been unmounted and still syncs. */
#define DEPARTING_WAIT_MS 10000

static bool is_service(const struct pfs_node *node)
{
    return node->config.use == PFS_NODE_SERVICE;
}

/* --- where the volume comes from -------------------------------------------------------------- */

static void note_published(void *ctx, uint32_t branch, pfs_lsn lsn)
{
    const struct pfs_node *node = ctx;

    pfs_safekeepers_published(node->safekeepers, branch, lsn);
}

static int open_remote(struct pfs_node *node, struct pfs_remote_config config)
{
    struct pfs_remote *remote = node->remote;
    int err;

    pfs_node_set_remote(node, NULL);
    pfs_remote_close(remote);
    config.problems = node->problems;
    config.published = note_published;
    config.ctx = node;
    config.url = node->opt->home;
    config.options = node->opt->home_options;
    config.dir = node->opt->volume;
    config.workers = node->config.workers;
    config.cache_dir = node->opt->cache_dir;
    config.cache_bytes = node->opt->cache_bytes;
    pfs_resources_join_remote(node->config.resources, &config);
    err = pfs_remote_open(&config, &remote);
    if (!err)
        pfs_node_set_remote(node, remote);
    return err;
}

int pfs_node_open_home(struct pfs_node *node)
{
    const struct pfs_mount_options *opt = node->opt;
    const struct pfs_remote_config config = {
        .mount = is_service(node) ? pfs_node_mountpoint(node) : NULL,
        .listen = opt->listen,
        .interval_ns = opt->upload_interval_s * PFS_NS_PER_S,
        .max_lag_ns = opt->max_upload_lag_s * PFS_NS_PER_S,
        .commits_wait = !opt->max_upload_lag_s && !opt->never_waits && !opt->offline,
        .accepts_loss = opt->accepts_loss,
        .revived = opt->ignores_move && !opt->resumes ? &node->was_revived : NULL,
        .readonly = opt->readonly || node->role == PFS_NODE_READER,
        .takeover = opt->takeover,
        .resumes = opt->resumes,
        .standby = opt->standby,
        .replicates = node->config.prefix_store && opt->safekeepers,
        .offline = opt->offline,
        .cold = opt->cold};
    bool has_changed = false;
    int err = open_remote(node, config);

    if (err || config.readonly)
        return err;
    err = pfs_safekeepers_check_place(node);
    if (!err && node->remote)
        err = pfs_one_time_options_in_store(node, &has_changed);
    return err || !has_changed ? err : open_remote(node, config);
}

static int open_home_in_turn(struct pfs_node *node)
{
    return node->remote ? pfs_standby_await_turn(node) : pfs_node_open_home(node);
}

static int open_home_to_read(struct pfs_node *node)
{
    return open_remote(node, (struct pfs_remote_config){.readonly = true});
}

static int open_served(struct pfs_node *node)
{
    const struct pfs_mount_options *opt = node->opt;
    const struct pfs_served_volume_config config = {
        .url = opt->served,
        .problems = node->problems,
        .ca_file = opt->ca,
        .cert_file = opt->cert,
        .key_file = opt->key,
        .zone = opt->zone,
        .workers = node->config.workers,
        .pool = {opt->pool_min, opt->pool_max, opt->pool_idle_s}};
    struct pfs_served_volume *served;
    const int err = pfs_served_volume_open(&config, opt->volume, &served);

    if (!err)
        pfs_node_set_served(node, served);
    return err;
}

/* --- the directory, and the safekeepers ------------------------------------------------------- */

static unsigned departing_wait_ms(const char *dir)
{
    char *full = realpath(dir, NULL);
    const bool mounted = full && pfs_volume_is_mounted(full);

    free(full);
    return mounted ? 0 : DEPARTING_WAIT_MS;
}

static int open_dir(struct pfs_node *node, enum pfs_volume_mode mode)
{
    const char *dir = node->opt->volume;
    const int lock_fd = node->opt->resumes ? node->config.handover.lock_fd : -1;
    const unsigned wait_ms = node->role == PFS_NODE_STANDBY ? 0 : departing_wait_ms(dir);
    struct pfs_volume_dir *volume_dir;
    int err = node->remote ? pfs_remote_volume(node->remote, wait_ms, lock_fd, &volume_dir)
                           : pfs_volume_dir_open_held(dir, mode, wait_ms, lock_fd, &volume_dir);

    if (err)
        return err;
    pfs_volume_dir_io(volume_dir)->problems = node->problems;
    pfs_resources_join_disk(node->config.resources, volume_dir);
    node->volume_dir = volume_dir;
    return 0;
}

/* Don't stop the current writer for a node that can't write itself. */
static int probe_safekeepers(struct pfs_node *node)
{
    struct pfs_members members;
    uint8_t uuid[16];
    int err = pfs_remote_members(node->remote, uuid, &members);

    if (!err && members.n > 0)
        err = pfs_safekeepers_probe(node, uuid, &members);
    return err ? pfs_context(pfs_safekeepers_advise(node, err),
                             "%s can't be taken over: its safekeepers",
                             pfs_mount_options_source(node->opt))
               : 0;
}

static int open_to_write(struct pfs_node *node)
{
    char other[512];
    const bool takes_over =
        node->opt->takeover && pfs_remote_elsewhere(node->remote, other, sizeof(other));
    int err = takes_over ? probe_safekeepers(node) : 0;

    if (!err && !node->remote && is_service(node))
        err = pfs_one_time_options_in_dir(node);
    if (!err)
        err = pfs_safekeepers_find(node);
    if (!err)
        err = open_dir(node, PFS_VOLUME_WRITE);
    if (!err && node->config.use != PFS_NODE_COMMAND)
        err = pfs_safekeepers_start(node);
    node->writes_lost = (takes_over && !node->safekeepers) || node->was_revived;
    if (!err && takes_over)
        pfs_takeover_report(node, other);
    return err;
}

/* Without its safekeepers, a directory may be all that is left, and must be readable. So commands
 * can check it and back it up, and a mount can show it if the user asks for that. */
static int settle(struct pfs_node *node)
{
    if (node->remote || node->opt->resumes || pfs_unsettled_branches_fetch(node->opt) == 0)
        return 0;
    pfs_context(PFS_EIO,
                "%s wasn't unmounted cleanly, and may lack its last commits, which can't be "
                "fetched from its safekeepers",
                node->opt->volume);
    if (is_service(node) && !node->opt->offline) {
        const struct pfs_error why = pfs_err_save();

        return pfs_fail(PFS_EIO, "%s. Start them, or read it without those commits: -o ro,offline",
                        why.message);
    }
    pfs_log_warn("mount", "%s", pfs_err_message());
    node->may_lack_commits = true;
    return 0;
}

static int open_to_read(struct pfs_node *node)
{
    const char *dir = node->opt->volume;
    char why[1024];
    int err = is_service(node) || node->remote ? 0 : pfs_absent_branches_fetch(dir);

    if (!err)
        err = settle(node);
    if (!err)
        err = open_dir(node, PFS_VOLUME_READ);
    if (err != PFS_EBUSY || !is_service(node))
        return err;
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    return pfs_fail(err,
                    "%s. A writable mount has the volume to itself; read past states there, as "
                    "snapshots/main@-5min (below .pagefs/ if it mounts one branch)",
                    why);
}

/* The directory is a temporary one, which nobody shares. */
static int open_to_compute(struct pfs_node *node)
{
    return node->opt->readonly ? open_dir(node, PFS_VOLUME_WRITE) : open_to_write(node);
}

static int open_to_follow(struct pfs_node *node)
{
    struct pfs_members members;
    uint8_t uuid[16];
    int err = open_dir(node, PFS_VOLUME_READ);

    if (!err)
        err = pfs_remote_members(node->remote, uuid, &members);
    return err ? err : pfs_safekeepers_join(node, uuid, &members);
}

/* --- the volume ------------------------------------------------------------------------------- */

static bool follows(const struct pfs_node *node)
{
    return (node->role == PFS_NODE_OWNER || node->role == PFS_NODE_STANDBY) && node->safekeepers;
}

static enum pfs_volume_role volume_role(const struct pfs_node *node)
{
    switch (node->role) {
    case PFS_NODE_OWNER: /* without safekeepers, nobody else can write */
        return follows(node) ? PFS_AS_OWNER : PFS_AS_EMBEDDED;
    case PFS_NODE_STANDBY:
        return PFS_AS_STANDBY;
    case PFS_NODE_COMPUTE:
        return node->opt->readonly ? PFS_AS_COMPUTE_READER : PFS_AS_COMPUTE;
    case PFS_NODE_READER:
        return PFS_AS_READER;
    default:
        return PFS_AS_EMBEDDED;
    }
}

/* Record at the owner that the clusters of a branch that went back in time are prepared. */
static int note_prepared(void *ctx, const char *branch)
{
    struct pfs_node *node = ctx;

    return node->config.change(
        node, json_pack("{s:s, s:s, s:b}", "op", "branch.set", "name", branch, "rewound", 0));
}

static int confirm_catalog(void *ctx)
{
    struct pfs_node *node = ctx;

    return pfs_served_volume_confirm(node->served, node->volume);
}

static pfs_lsn backed_up(void *ctx, uint32_t branch)
{
    struct pfs_node *node = ctx;

    return pfs_clone_receipts_reach(pfs_volume_dir_io(node->volume_dir), node->remote, branch,
                                    pfs_wall_ns());
}

/* Without this cache, pages are fetched again after a restart, but everything works. */
static void open_disk_pages(struct pfs_node *node)
{
    const struct pfs_mount_options *opt = node->opt;
    struct pfs_disk_pages_config config = {.bytes = opt->cache_bytes,
                                           .page_size = node->page_size,
                                           .even_encrypted = opt->cache_dir || opt->cache_bytes};
    const struct pfs_path dir = pfs_remote_cache_place(opt->cache_dir, &config.bytes);

    config.dir = dir.s;
    if (pfs_served_volume_use_disk(node->served, &config))
        pfs_log_warn("mount", "no cache on disk: %s", pfs_err_message());
}

static int open_volume(struct pfs_node *node)
{
    const struct pfs_mount_options *opt = node->opt;
    struct pfs_volume_config config = {
        .volume_dir = node->volume_dir,
        .role = volume_role(node),
        .background = is_service(node),
        .workers = node->config.workers,
        .memtable_bytes = opt->memtable_bytes,
        .cache_bytes = opt->block_cache_bytes,
        .flush_journal_bytes = opt->flush_journal_bytes,
        .liveness = &pfs_tree_liveness,
        .remote_branches = pfs_remote_branches(node->remote),
        .mounted_branch = opt->branch,
        .archive_ns = opt->archive_ns,
        .trees = node->config.trees,
        .find_target = pfs_pg_points_find,
        .server = pfs_served_volume_server(node->served),
        .prepared = note_prepared,
        .confirm_catalog = confirm_catalog,
        .backed_up = backed_up,
        .ctx = node,
    };
    int err;

    assert(node->volume_dir && !node->volume);
    node->page_size = pfs_volume_dir_info(node->volume_dir)->page_size;
    if (node->served)
        pfs_served_volume_set_page_size(node->served, node->page_size);
    if (node->served && !opt->no_disk_cache && node->config.use == PFS_NODE_SERVICE)
        open_disk_pages(node);
    pfs_resources_join_volume(node->config.resources, &config);
    pfs_safekeepers_configure(node->safekeepers, &config);
    err = pfs_volume_open(&config, &node->volume);
    if (err)
        return err;
    if (opt->listen) /* before a branch is opened, and its horizon can move */
        pfs_volume_serves(node->volume, PFS_SERVED_KEEP_S * PFS_NS_PER_S, NULL, NULL);
    if (node->served && opt->resumes) /* the file has an older catalog */
        err = pfs_served_volume_request(node->served, node->volume, NULL, NULL);
    return err ? err : pfs_member_change_start(node);
}

/* --- what runs -------------------------------------------------------------------------------- */

static json_t *list_readers(void *ctx)
{
    const struct pfs_node *node = ctx;

    return pfs_peers_for_mounts(node->config.peers, pfs_volume_dir_info(node->volume_dir)->uuid);
}

/* Until now, the node may have stood by, and answered reads at the same address. */
static int start_pageserver(struct pfs_node *node)
{
    struct pfs_pageserver_config config = pfs_node_listener(node);

    config.request = node->config.request;
    config.readers = node->config.peers ? list_readers : NULL;
    config.ctx = node;
    config.encrypted = pfs_remote_is_encrypted(node->remote);
    pfs_standby_hand_over(pfs_standby_used(node->standby), node->volume);
    pfs_standby_stop(node->standby);
    node->standby = NULL;
    return config.listen ? pfs_pageserver_start(&config, &node->pageserver) : 0;
}

struct pfs_pageserver_config pfs_node_listener(const struct pfs_node *node)
{
    return (struct pfs_pageserver_config){.listener = node->config.listener,
                                          .listen = node->opt->listen,
                                          .ca_file = node->opt->ca,
                                          .cert_file = node->opt->cert,
                                          .key_file = node->opt->key,
                                          .insecure = node->opt->insecure,
                                          .zone = node->opt->zone,
                                          .volume = node->volume};
}

static int start_ingest(struct pfs_node *node)
{
    const struct pfs_catalog *c;
    struct pfs_follower_config config;
    struct pfs_members members;

    if (!follows(node))
        return 0;
    c = pfs_volume_catalog(node->volume);
    pfs_members_both(&c->safekeepers, &c->next_safekeepers, &members);
    pfs_safekeepers_follower(node->safekeepers, &members, &config);
    pfs_volume_catalog_put(node->volume, c);
    return pfs_ingest_start(node->volume, &config, &node->ingest);
}

static int start_managing(struct pfs_node *node)
{
    int err = pfs_safekeepers_check_again(node);

    if (!err)
        err = pfs_remote_start(node->remote, node->volume);
    if (!err)
        err = start_ingest(node);
    if (err)
        return err;
    pfs_takeover_rescue(node);
    pfs_directory_protect(node);
    pfs_mirror_limit_age(node->volume, node->opt->max_upload_lag_s * PFS_NS_PER_S);
    err = pfs_scrubber_start(node);
    return err ? err : start_pageserver(node);
}

static int start_compute(struct pfs_node *node)
{
    const int err = pfs_served_volume_follow(node->served, node->volume);

    return err ? err : start_pageserver(node);
}

/* --- the roles -------------------------------------------------------------------------------- */

struct role {
    int (*open_source)(struct pfs_node *node); /* node->remote or node->served, if it has one */
    int (*open_dir)(struct pfs_node *node);    /* node->volume_dir and node->safekeepers */
    int (*start)(struct pfs_node *node);       /* the rest, when the volume is open */
};

static const struct role roles[] = {
    [PFS_NODE_EMBEDDED] = {pfs_node_open_home, open_to_write, start_managing},
    [PFS_NODE_OWNER] = {open_home_in_turn, open_to_write, start_managing},
    [PFS_NODE_STANDBY] = {pfs_standby_begin, NULL, NULL},
    [PFS_NODE_COMPUTE] = {open_served, open_to_compute, start_compute},
    [PFS_NODE_READER] = {pfs_node_open_home, open_to_read, start_pageserver},
};

/* The copy of the volume from which a standby answers reads. */
static const struct role standby_copy = {open_home_to_read, open_to_follow, start_ingest};

/* Pageservers or a store that are away are waited for at boot, and by programs on a mount that is
 * being resumed. */
static int open_source(struct pfs_node *node, const struct role *role)
{
    for (;;) {
        int err = role->open_source(node);

        if (err != PFS_EIO || !(node->opt->resumes || node->opt->netdev))
            return err;
        pfs_log_warn("mount", "can't continue yet: %s", pfs_err_message());
        if (node->config.tell && !node->opt->resumes)
            node->config.tell("no answer yet; trying again, because of option _netdev");
        err = pfs_cancel_sleep(PFS_NS_PER_S);
        if (err)
            return err;
    }
}

/* These steps wait for other machines, which a stop ends. A command has its own ways for that. */
static int reach_volume(struct pfs_node *node, const struct role *role)
{
    const atomic_bool *callers_flag = pfs_cancel_flag();
    int err;

    if (is_service(node))
        pfs_cancel_by(&node->hurried);
    err = open_source(node, role);
    if (!err && node->opt->max_upload_lag_s && !node->remote)
        err = pfs_fail(PFS_EINVAL, "option max_upload_lag: %s isn't uploaded by this mount",
                       pfs_mount_options_source(node->opt));
    if (!err && role->open_dir)
        err = role->open_dir(node);
    pfs_cancel_by(callers_flag);
    return err;
}

static int open_parts(struct pfs_node *node, const struct role *role)
{
    int err;

    assert(!node->volume && !node->ingest && !node->pageserver);
    err = reach_volume(node, role);
    if (err || !role->start)
        return err;
    err = open_volume(node);
    if (!err)
        err = node->frontend->attach(node->frontend_ctx);
    return err ? err : role->start(node);
}

int pfs_node_open_parts(struct pfs_node *node)
{
    const bool tells = is_service(node) && node->config.tell;
    struct pfs_wait_notice notice;
    int err;

    if (tells)
        pfs_wait_notice_start(&notice, node->config.tell);
    err = open_parts(node, &roles[node->role]);
    if (tells)
        pfs_wait_notice_stop(&notice);
    if (!err)
        pfs_safekeepers_ready(node->safekeepers);
    return err;
}

int pfs_node_open_copy(struct pfs_node *node)
{
    pthread_mutex_lock(&node->mu);
    node->role = PFS_NODE_STANDBY;
    pthread_mutex_unlock(&node->mu);
    return open_parts(node, &standby_copy);
}

/* An owner that is told to stop doesn't make its successor wait for its uploads. */
static bool hands_over(const struct pfs_node *node)
{
    return node->role == PFS_NODE_OWNER && node->ready && node->stopped && node->remote &&
           node->safekeepers;
}

/* Close each tree, then its store, which syncs. Returns the first error. */
static int close_volume(struct pfs_node *node)
{
    char why[1024];
    int err, close_err;

    pfs_mirror_end_waits(node->volume, PFS_ENDING_MS);
    pfs_volume_stop(node->volume);
    pfs_scrubber_stop(&node->scrubber);
    node->frontend->detach(node->frontend_ctx);
    pfs_pageserver_stop(node->pageserver);
    pfs_served_volume_stop_in(node->served, PFS_ENDING_MS);
    pfs_member_change_close(node->member_change);
    if (hands_over(node))
        pfs_remote_hand_over(node->remote);
    pfs_served_volume_unfollow(node->served);
    pfs_ingest_stop(node->ingest);
    if (node->role == PFS_NODE_STANDBY) { /* nothing of a copy is worth saving */
        pfs_volume_abandon(node->volume);
        return 0;
    }
    pfs_branches_close(node->volume);
    err = pfs_remote_stop(node->remote); /* all has been written, and can still be read */
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    close_err = pfs_volume_close(node->volume);
    return err ? pfs_fail(err, "%s", why) : close_err;
}

int pfs_node_close_parts(struct pfs_node *node)
{
    struct pfs_served_volume *served = node->served;
    struct pfs_remote *remote = node->remote;
    const int err = node->volume ? close_volume(node) : 0;
    char why[1024];

    snprintf(why, sizeof(why), "%s", pfs_err_message());
    pfs_standby_stop(node->standby);
    pfs_safekeepers_close(node->safekeepers);
    if (node->volume_dir)
        pfs_volume_dir_close(node->volume_dir);
    pfs_node_set_remote(node, NULL);
    pfs_remote_close(remote);
    pfs_node_set_served(node, NULL);
    pfs_served_volume_close(served);
    node->volume_dir = NULL;
    node->volume = NULL;
    node->safekeepers = NULL;
    node->ingest = NULL;
    node->pageserver = NULL;
    node->standby = NULL;
    return err ? pfs_fail(err, "%s", why) : 0;
}
