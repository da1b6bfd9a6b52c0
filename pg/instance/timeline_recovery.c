#include "pg/instance/timeline_recovery.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/cancel.h"
#include "base/child.h"
#include "base/failpoint.h"
#include "base/json.h"
#include "base/notice.h"
#include "base/path.h"
#include "fs/client/locate.h"
#include "pg/cluster/cluster.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/pending_timeline.h"
#include "pg/cluster/unlogged.h"
#include "pg/config/cluster_config.h"
#include "pg/config/config_source.h"
#include "pg/instance/disarm.h"
#include "pg/policy/cluster_detach.h"
#include "pg/policy/subscriptions.h"
#include "pg/process/role_of_data.h"
#include "pg/process/server.h"
#include "pg/process/single_user.h"
#include "pg/scratch/scratch_databases.h"

#define SOON_MS   10000
#define AUTO_CONF "postgresql.auto.conf"

struct recovery {
    const char *root;
    bool all;     /* all clusters that needed recovery were recovered */
    unsigned n;   /* of those */
    bool emptied; /* the unlogged tables of one, if it has any */
};

/* Run a server for a single session with empty input: it recovers, then shuts down. The
 * configuration may be that of a cluster elsewhere. */
static bool run_postgres(const struct pfs_pg_cluster *c)
{
    const struct pfs_path program = pfs_path("%s/postgres", c->bindir);
    const struct pfs_path data = pfs_path("data_directory=%s", c->data);
    const struct pfs_path config = pfs_path("config_file=%s", c->config);
    struct pfs_child child = {
        .args = PFS_ARGS(program.s, "--single", "-D", c->data, "-c", config.s, "-c", data.s, "-c",
                         "log_destination=stderr", "-c", "logging_collector=off", "-c",
                         "huge_pages=off", "-c", PFS_PG_SINGLE_SPEC, "template1"),
        .dir = "/",
        .in = PFS_CHILD_NULL,
        .keeps_files = true, /* the pipe of pfs_pg_timelines_recover_soon() */
        .group = PFS_CHILD_OWN_SESSION,
        .death_signal = SIGKILL, /* during recovery it ignores all other signals */
    };
    int err;

    pfs_pg_owner_begin(c);
    err =
        pfs_pg_open_as_owner(c->data, PFS_PG_SERVER_LOG, O_WRONLY | O_CREAT | O_APPEND, &child.out);
    pfs_pg_owner_end();
    if (err)
        return false;
    child.err = child.out;
    err = pfs_pg_owner_start(c, NULL, &child);
    close(child.out);
    return !err && !pfs_child_wait(&child) && child.status == 0 &&
           !pfs_pg_timeline_is_pending(c->data);
}

static int read_auto_conf(const struct pfs_pg_cluster *c, struct pfs_buf *text)
{
    return pfs_pg_config_read(&(struct pfs_pg_config_source){.cluster = c},
                              pfs_path("%s/" AUTO_CONF, c->data).s, text);
}

/* Our lock doesn't keep pg_ctl out. */
static int check_not_started(const struct pfs_pg_cluster *c)
{
    bool is_locked;
    const int err = pfs_check_exists(c->data, "postmaster.pid", &is_locked);

    return is_locked ? pfs_fail(PFS_EBUSY, "a server was started in the meantime") : err;
}

/* Meanwhile the recovery is pending again. So if this is cut short, the next start empties all of
 * them, and none is left that doesn't match its indexes. pending: the settings for that. */
static int put_unlogged_back(const struct pfs_pg_cluster *c, const char *pending)
{
    struct pfs_buf recovered;
    int err;

    if (!(err = read_auto_conf(c, &recovered)) && !(err = check_not_started(c)) &&
        !(err = pfs_pg_replace_as_owner(c, AUTO_CONF, pending)) &&
        !(err = pfs_pg_append_as_owner(c, "recovery.signal", "")) &&
        !(err = pfs_pg_unlogged_put_back(c)) && !(err = PFS_FAILPOINT("unlogged-put-back")) &&
        !(err = check_not_started(c)) && !(err = pfs_pg_remove_as_owner(c, "recovery.signal")))
        err = pfs_pg_replace_as_owner(c, AUTO_CONF, (char *)recovered.data);
    pfs_buf_release(&recovered);
    return err;
}

/* A cluster that was shut down has nothing to replay, so its unlogged tables are still valid. */
static bool run_recovery(struct recovery *r, const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;
    struct pfs_buf pending;
    unsigned n = 0;
    const bool keeps = !read_auto_conf(c, &pending) &&
                       !pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control) &&
                       control.state == PFS_PG_SHUT_DOWN && !pfs_pg_unlogged_discard(c) &&
                       !pfs_pg_unlogged_set_aside(c, &n);
    const bool is_done =
        run_postgres(c) && (!keeps || n == 0 || !put_unlogged_back(c, (char *)pending.data));

    r->n++;
    r->emptied |= !keeps;
    (void)!pfs_pg_unlogged_discard(c);
    pfs_buf_release(&pending);
    return is_done;
}

/* Ignores errors: recovery can mostly do without the configuration. */
static void find_config(struct pfs_pg_cluster *c)
{
    const struct pfs_pg_settings none = {0};

    if (pfs_pg_cluster_find_config(c, &none, false))
        snprintf(c->config, sizeof(c->config), "%s/postgresql.auto.conf", c->data);
}

static bool is_original(const char *data)
{
    enum pfs_pg_instance_role role;

    return pfs_pg_data_role(data, &role) == 0 && role == PFS_PG_ORIGINAL;
}

/* A former copy's block would keep the new timeline's history out of the archive. */
static int prepare_original(const struct pfs_pg_cluster *c)
{
    const int err = pfs_pg_cluster_attach(c);

    return err ? err : pfs_pg_role_block_write(c, PFS_PG_ORIGINAL, PFS_BLOCK_NONE, NULL);
}

/* A copy's links out of the volume lead to its original's files. */
static int turn_links_of_copy(const struct pfs_pg_cluster *c)
{
    return pfs_pg_cluster_redirect_links(c, false);
}

static int resume(void *root, const char *relative)
{
    struct pfs_pg_cluster c;

    if (pfs_pg_timeline_has_settings(pfs_path("%s/%s", (const char *)root, relative).s) &&
        pfs_pg_cluster_open(root, relative, NULL, &c) == 0)
        (void)!pfs_pg_timeline_resume(&c);
    return 0;
}

static bool resume_all(const char *root)
{
    return pfs_pg_cluster_each(root, NULL, resume, pfs_path("%s", root).s) == 0;
}

/* Returns false if the cluster is left to its next start. */
static bool recover_cluster(struct recovery *r, struct pfs_pg_cluster *c)
{
    int lock = -1;
    bool is_done;

    if (is_original(c->data) ? prepare_original(c) : pfs_pg_owner_run(c, turn_links_of_copy))
        return false;
    find_config(c);
    is_done = pfs_pg_server_lock(c, &lock) == 0 && run_recovery(r, c);
    pfs_close_quietly(lock);
    if (!is_done)
        (void)!pfs_pg_timeline_resume(c);
    return is_done;
}

void pfs_pg_timeline_keep_unlogged(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_cluster recovered = *c;
    struct pfs_pg_control control;

    if (!pfs_pg_timeline_is_pending(c->data) ||
        pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control) ||
        control.state != PFS_PG_SHUT_DOWN)
        return;
    if (pfs_pg_scratch_take_in(c) == 0 && pfs_pg_unlogged_may_exist(c))
        (void)recover_cluster(&(struct recovery){0}, &recovered);
}

/* Ignores errors: if something is wrong, the next start reports it. */
static int recover(void *ctx, const char *relative)
{
    struct recovery *r = ctx;
    struct pfs_pg_cluster c;

    resume(pfs_path("%s", r->root).s, relative);
    if (!pfs_pg_timeline_is_pending(pfs_path("%s/%s", r->root, relative).s))
        return 0;
    if (pfs_pg_cluster_open(r->root, relative, NULL, &c) || !recover_cluster(r, &c))
        r->all = false;
    return 0;
}

static void tell_of_next_start(const char *root, const char *relative)
{
    struct pfs_pg_cluster c;

    if (pfs_pg_cluster_find(root, relative, &c) == 0 && pfs_pg_subscriptions_may_exist(&c))
        pfs_notice("The subscriptions in %s will be disabled at its next start, since their "
                   "publishers won't send again what the later state has received.",
                   c.data);
}

/* The original's next start would do this, too, but only the mount's log would tell of it. */
static int rearm(void *root, const char *relative)
{
    const struct pfs_path data = pfs_path("%s/%s", (const char *)root, relative);
    const struct pfs_pg_settings none = {0};
    struct pfs_pg_server server;
    struct pfs_pg_cluster c;

    if (pfs_pg_server_inspect(data.s, &server) || server.pid || !pfs_pg_rearm_is_needed(data.s) ||
        !is_original(data.s))
        return 0;
    const unsigned ignored = pfs_cancel_ignore(PFS_CANCEL_ALL);

    if (pfs_pg_cluster_open(root, relative, NULL, &c) || pfs_pg_cluster_attach(&c) ||
        pfs_pg_cluster_find_config(&c, &none, false) || pfs_pg_rearm(&c, &none))
        tell_of_next_start(root, relative);
    pfs_cancel_restore(ignored);
    return 0;
}

/* Returns false if some are left to their next start. */
static bool recover_and_rearm(struct recovery *r)
{
    return pfs_pg_cluster_each(r->root, NULL, recover, r) == 0 &&
           pfs_pg_cluster_each(r->root, NULL, rearm, pfs_path("%s", r->root).s) == 0 && r->all;
}

static bool recover_all(const char *root)
{
    return recover_and_rearm(&(struct recovery){.root = root, .all = true});
}

/* Returns false if the work took too long, and was ended. */
static bool run_briefly(bool (*work)(const char *root), const char *root)
{
    struct pollfd all = {.events = POLLIN};
    int ends[2]; /* each started process keeps the second one open until it has ended */
    bool is_late;
    pid_t child;

    if (pipe(ends) != 0)
        return true;
    fflush(NULL);
    child = fork();
    if (child == 0) {
        close(ends[0]);
        _exit(!work(root));
    }
    close(ends[1]);
    all.fd = ends[0];
    is_late = child > 0 && poll(&all, 1, SOON_MS) <= 0;
    if (is_late) {
        kill(child, SIGKILL);
        (void)poll(&all, 1, SOON_MS);
        pfs_notice("Postgres is left to recover when it is started.");
    }
    close(ends[0]);
    return !is_late;
}

void pfs_pg_timelines_recover_soon(const char *root)
{
    if (!run_briefly(recover_all, root))
        run_briefly(resume_all, root);
}

void pfs_pg_timelines_changed(const char *volume, json_t *reply)
{
    struct pfs_path root = {""};
    struct recovery r = {.root = root.s, .all = true};
    char *mount;

    if (pfs_find_mount(volume, &mount) == 0) {
        root = pfs_path("%s/branches/%s", mount, pfs_json_string(reply, "name"));
        free(mount);
    }
    if (pfs_json_bool(reply, "new_timeline")) {
        const bool recovered = *root.s && recover_and_rearm(&r);

        pfs_json_set_bool(reply, "recovered", recovered);
        pfs_json_set_bool(reply, "keeps_unlogged", recovered && r.n > 0 && !r.emptied);
    } else if (*root.s) {
        (void)!pfs_pg_cluster_each(root.s, NULL, rearm, root.s);
    }
}
