#include "pg/ha/branch_start.h"

#include <stdlib.h>
#include <string.h>

#include "base/beneath.h"
#include "base/interrupt.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "pg/ha/pg_replica.h"
#include "pg/ha/slot_handover.h"
#include "pg/ha/succession.h"
#include "pg/server/copy_settings.h"
#include "pg/server/grant_login.h"
#include "pg/server/isolation.h"
#include "pg/server/keep_warm.h"
#include "pg/server/listening.h"
#include "pg/server/owner.h"
#include "pg/server/subscriptions.h"
#include "pg/server/timeline_recovery.h"
#include "pg/server/tuning.h"

static int add_settings(const struct pfs_pg_options *o, const struct pfs_pg_cluster *c,
                        enum pfs_pg_part part, struct pfs_pg_settings *s)
{
    int err = part == PFS_PG_COPY       ? pfs_pg_copy_settings(s, c, &o->settings)
              : part != PFS_PG_ORIGINAL ? pfs_pg_standby_settings(s, c, o->copy)
                                        : 0;

    if (!err && part == PFS_PG_COPY)
        err = pfs_pg_copy_memory(s, c);
    if (!err && part == PFS_PG_COPY)
        err = pfs_pg_tuning_add_images(s, c, &o->settings);
    if (!err && part == PFS_PG_REPLICA)
        err = pfs_pg_replica_settings(s);
    if (!err && (part == PFS_PG_COPY || o->copy))
        err = pfs_pg_copy_listening(s, c, !o->sockets_only);
    if (!err && (part == PFS_PG_HEIR || part == PFS_PG_COPY))
        err = pfs_pg_slots_settings(s, c);
    if (!err && o->port)
        err = pfs_pg_settings_add(s, "port=%u", o->port);
    if (!err)
        err = pfs_pg_settings_append(s, &o->settings);
    return err;
}

/* Decide whether the server runs on a copy. The cluster in the default branch is the original, with
 * an archive and with standbys for which it keeps replication slots; that remains so when the
 * branch is replaced by another state. A cluster in a branch of another one is a copy. Only the
 * user knows about the branch that existed from the start and is no longer the default: it may be
 * what a restore has replaced, or be in use again after branches were renamed. */
static int original_or_copy(const struct pfs_pg_options *o, const json_t *branch,
                            enum pfs_pg_part *part)
{
    const bool copy = o->copy || (!o->original && !pfs_json_bool(branch, "default"));

    *part = copy ? PFS_PG_COPY : PFS_PG_ORIGINAL;
    if (o->copy && o->original)
        return pfs_fail(PFS_EINVAL, "--copy and --original can't be combined");
    if (copy && !o->copy && strcmp(pfs_json_string(branch, "fork"), "0/0") == 0)
        return pfs_fail(PFS_EINVAL,
                        "another branch has taken the place of %s: give --copy to keep its server "
                        "apart from the one there, or --original if it continues as the original, "
                        "with its archive and replication slots",
                        pfs_json_string(branch, "name"));
    return 0;
}

/* If the user interrupts this, the server is stopped again. */
static int wait_for_server(const struct pfs_pg_cluster *c, const struct pfs_pg_child *child,
                           struct pfs_pg_server *server)
{
    int err = pfs_pg_server_wait(c, child, pfs_interrupted, server);

    if (err <= 0)
        return err;
    err = pfs_pg_server_stop(child->pid, SIGINT, 60);
    return err ? err : pfs_fail(PFS_ECANCELED, "interrupted: the server was stopped again");
}

/* Disconnect the kinds of subscriptions that this branch hasn't dealt with yet. The mark lists
 * those that it has: any that exist of them now are its own, and so are its slots. */
static int disconnect_inherited(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s,
                                const char *mark)
{
    const unsigned done = (unsigned)atoi(mark), kinds = pfs_pg_subscription_kinds(s) & ~done;
    const int err = kinds ? pfs_pg_subscriptions_disconnect(c, s, kinds, pfs_interrupted) : 0;

    if (err || !kinds)
        return err;
    return pfs_pg_mark_write(c, PFS_PG_MARK_COPY, pfs_path("%u", done | kinds).s);
}

int pfs_pg_settle_subscriptions(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s,
                                bool copy)
{
    struct pfs_path mark;
    int err;

    if (!copy)
        return pfs_pg_subscriptions_reconnect(c, s, NULL);
    if ((err = pfs_pg_mark_read(c, PFS_PG_MARK_COPY, &mark)) || *mark.s ||
        pfs_exists(c->data, "standby.signal"))
        return err;
    return pfs_pg_subscriptions_disconnect(c, s, PFS_PG_BUILT_IN, NULL);
}

static int run(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s, bool mortal,
               struct pfs_pg_server *server)
{
    struct pfs_pg_child child;
    struct pfs_pg_isolated_port port;
    int err = pfs_pg_isolated_port_open(c, s, &port);

    if (!err && !(err = pfs_pg_server_spawn(c, s, c->data, mortal, &child)) &&
        (err = pfs_pg_isolated_port_start(c, &port, child.pid))) {
        close(child.log_fd);
        (void)!pfs_pg_server_stop(child.pid, SIGQUIT, 60);
    }
    pfs_pg_isolated_port_close(&port);
    return err ? err : wait_for_server(c, &child, server);
}

static bool is_local(const char *addresses)
{
    return !addresses || !*addresses || !strcmp(addresses, "localhost") ||
           !strcmp(addresses, "127.0.0.1");
}

/* The original's key or its passphrase may not be had here. A copy can do without TLS if only this
 * machine reaches it, which isn't known of a server on request. */
static bool may_drop_tls(const struct pfs_pg_cluster *c, const struct pfs_pg_options *o)
{
    char ssl[8];

    return !o->mortal && !pfs_pg_settings_find(&o->settings, "ssl") &&
           is_local(pfs_pg_settings_find(&o->settings, "listen_addresses")) &&
           is_local(pfs_pg_settings_find(&o->settings, "listen-addresses")) &&
           pfs_pg_cluster_setting(c, "ssl", ssl, sizeof(ssl)) == 0 && strcmp(ssl, "on") == 0;
}

static int run_copy(const struct pfs_pg_cluster *c, struct pfs_pg_settings *s, const char *mark,
                    const struct pfs_pg_options *o, struct pfs_pg_server *server)
{
    const char *workers = pfs_pg_settings_find(s, "max_worker_processes");
    struct pfs_path why;
    int err = disconnect_inherited(c, s, mark);

    if (workers && strcmp(workers, "0") == 0 &&
        !pfs_pg_settings_find(&o->settings, "max_worker_processes"))
        fputs("To keep pg_cron before 1.6 from starting jobs, the copy has no workers for parallel "
              "queries or subscriptions. With --set max_worker_processes=8 it has them instead of "
              "pg_cron.\n",
              stderr);
    if (err || (err = run(c, s, o->mortal, server)) != PFS_EIO || !may_drop_tls(c, o))
        return err;
    why = pfs_path("%s", pfs_err_message());
    if (!(err = pfs_pg_settings_add(s, "ssl=off")) && !(err = run(c, s, o->mortal, server)))
        fprintf(stderr, "The copy runs with ssl=off. With its original's TLS settings, %s\n",
                why.s);
    return err;
}

static int start_server(const struct pfs_pg_cluster *c, enum pfs_pg_part part,
                        struct pfs_pg_options *o, struct pfs_pg_server *server)
{
    struct pfs_pg_settings settings = {0};
    struct pfs_path mark = {""};
    int err = pfs_pg_choose_port(c, part == PFS_PG_COPY || part == PFS_PG_REPLICA, &o->port);

    if (!err && part == PFS_PG_COPY)
        err = pfs_pg_mark_read(c, PFS_PG_MARK_COPY, &mark);
    if (!err)
        err = add_settings(o, c, part, &settings);
    if (!err)
        err = part == PFS_PG_COPY ? run_copy(c, &settings, mark.s, o, server)
                                  : run(c, &settings, o->mortal, server);
    pfs_pg_settings_release(&settings);
    return err;
}

/* Whether Debian's tools know the cluster, and would start it as the options say. */
static bool is_for_debian(const struct pfs_pg_cluster *c, const struct pfs_pg_options *o)
{
    char port[16];

    for (unsigned i = 0; i < o->settings.n; i++)
        if (strncmp(o->settings.all[i], "config_file=", strlen("config_file=")) != 0)
            return false;
    if (!*pfs_pg_debian_name(c).s ||
        strcmp(c->bindir, pfs_path("/usr/lib/postgresql/%s/bin", c->version).s) != 0)
        return false;
    /* A configuration that can't be read stops either way of starting it. */
    return !o->port || (pfs_pg_cluster_setting(c, "port", port, sizeof(port)) == 0 &&
                        o->port == (unsigned)atoi(port));
}

static int check_seal(const struct pfs_pg_place *p, const struct pfs_pg_cluster *c,
                      const char *name, enum pfs_pg_part *part)
{
    struct pfs_path heir;
    int err = pfs_pg_mark_read(c, PFS_PG_MARK_SEAL, &heir);

    if (!err && *heir.s && *part == PFS_PG_ORIGINAL &&
        !pfs_pg_place_branch_by_id(p, strtoull(heir.s, NULL, 10))) {
        *part = PFS_PG_HEIR; /* its own */
        err = pfs_pg_succession_resume(p->volume, c);
        if (!err)
            err = pfs_pg_mark_read(c, PFS_PG_MARK_SEAL, &heir);
    }
    if (err || !*heir.s)
        return err;
    return pfs_fail(PFS_EPERM,
                    "a replica has taken over from %s, so no server may run on it: make a branch "
                    "of it. If `pagefs pg promote` was interrupted, run that again",
                    name);
}

/* Marks are files that a branch's users may write, so they never give its server more than a copy
 * has. For a replica, o->copy is set if its primary is a copy. */
static int find_part(const struct pfs_pg_place *p, const struct pfs_pg_cluster *c, const char *name,
                     struct pfs_pg_options *o, struct pfs_path *of, enum pfs_pg_part *part)
{
    int err = check_seal(p, c, name, part);

    if (err || (err = pfs_pg_mark_read(c, PFS_PG_MARK_REPLICA, of)) || !*of->s)
        return err;
    if (strcmp(of->s, name) == 0) {
        *part = *part == PFS_PG_COPY ? PFS_PG_COPY : PFS_PG_HEIR;
        return pfs_pg_replica_stop_streaming(c);
    }
    if (o->copy || *pfs_json_string(pfs_pg_place_branch(p, name), "owner"))
        return pfs_fail(PFS_EPERM,
                        "%s is a replica, which can't run as a copy: make a branch of it", name);
    if (!pfs_exists(c->data, "standby.signal"))
        return pfs_fail(PFS_EINVAL, "this replica was promoted by hand, and has left its primary's "
                                    "history: delete the branch, and make another");
    *part = PFS_PG_REPLICA;
    o->copy = !o->original && strcmp(of->s, pfs_pg_place_default(p)) != 0;
    return 0;
}

/* A replica that has run before can start while its primary is away. */
static int start_replica(const struct pfs_pg_cluster *c, const struct pfs_pg_primary *primary,
                         const char *name, struct pfs_pg_options *o, struct pfs_pg_server *server)
{
    struct pfs_pg_control control;
    struct pfs_pg_session *hold;
    int err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);

    if (err)
        return err;
    err = pfs_pg_replica_stream_from(c, primary, name, &hold);
    if (control.state == PFS_PG_SHUT_DOWN_IN_RECOVERY ||
        control.state == PFS_PG_IN_ARCHIVE_RECOVERY)
        err = 0;
    if (!err)
        err = start_server(c, PFS_PG_REPLICA, o, server);
    pfs_pg_sql_close(&hold);
    return err;
}

static int promote(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server)
{
    char standby[2] = "t";
    struct pfs_pg_session *conn = NULL;
    int err = pfs_pg_replica_promote(c, server->pid);

    if (!err)
        err = pfs_pg_sql_open_local(c, server, &conn);
    for (; !err && *standby == 't'; pfs_pg_pause())
        err = pfs_pg_sql(conn, "select pg_is_in_recovery()", NULL, standby, sizeof(standby));
    if (!err) /* new replicas need one */
        err = pfs_pg_sql(conn, "checkpoint", NULL, NULL, 0);
    pfs_pg_sql_close(&conn);
    return err;
}

/* Postgres notes the command line of each start. */
static int last_ran_as_copy(const struct pfs_pg_cluster *c, bool *out)
{
    char *line = NULL;
    size_t room = 0;
    FILE *f;
    const int err = pfs_pg_read_as_owner(c->data, "postmaster.opts", &f);

    *out = false;
    if (err)
        return err == PFS_ENOENT ? 0 : err;
    while (!*out && getline(&line, &room, f) > 0)
        *out = strstr(line, PFS_PG_COPY_SIGN) != NULL;
    free(line);
    fclose(f);
    return 0;
}

/* Whether the copy's slots and subscriptions are its own: it has run on this branch, or is the
 * replica of such a copy and has taken over from it. If pg_ctl has run it as an original since,
 * they may be those of production. */
static int has_run_as_copy(const struct pfs_pg_cluster *c, bool *out)
{
    struct pfs_path mark, of;
    int err;

    if ((err = last_ran_as_copy(c, out)) || (err = pfs_pg_mark_read(c, PFS_PG_MARK_COPY, &mark)) ||
        (err = pfs_pg_mark_read(c, PFS_PG_MARK_REPLICA, &of)))
        return err;
    *out &= *mark.s || (*of.s && pfs_exists(c->data, PFS_PG_MARK_COPY));
    if (!*out)
        return pfs_pg_remove_as_owner(c, PFS_PG_MARK_COPY);
    return *mark.s ? 0 : pfs_pg_mark_write(c, PFS_PG_MARK_COPY, pfs_path("%d", PFS_PG_BUILT_IN).s);
}

/* A copy that keeps its sockets among the original's files has to do without a sandbox. */
static int detach(struct pfs_pg_cluster *c, const char *root,
                  const struct pfs_pg_confinement *confinement, const struct pfs_pg_options *o)
{
    bool again, hidden;
    int err;

    if ((err = has_run_as_copy(c, &again)) ||
        (err = pfs_pg_sandbox_make_with(c, root, confinement)) ||
        (err = again ? pfs_pg_cluster_detach_again(c) : pfs_pg_cluster_detach(c)) ||
        (err = pfs_pg_sockets_are_hidden(c, &o->settings, &hidden)))
        return err;
    if (hidden) {
        pfs_pg_sandbox_release(&c->sandbox);
        err = pfs_pg_cluster_detach_again(c);
    }
    return err ? err : pfs_pg_isolate(c, &o->settings);
}

int pfs_pg_branch_confine(struct pfs_pg_cluster *c, const char *root,
                          const struct pfs_pg_confinement *confinement,
                          const struct pfs_pg_options *o, struct pfs_pg_settings *s)
{
    struct pfs_path mark;
    int err = detach(c, root, confinement, o);

    if (!err && (!pfs_pg_sandbox_exists(&c->sandbox) || c->sandbox.network <= 0))
        return pfs_fail(PFS_EPERM, "the server can't be kept from its original's files and from "
                                   "the network: that takes root, and in a container "
                                   "CAP_SYS_ADMIN and CAP_NET_ADMIN");
    if (err || (err = pfs_pg_copy_settings(s, c, &o->settings)) ||
        (err = pfs_pg_slots_settings(s, c)) || (err = pfs_pg_settings_append(s, &o->settings)) ||
        (err = pfs_pg_mark_read(c, PFS_PG_MARK_COPY, &mark)) ||
        (err = disconnect_inherited(c, s, mark.s)))
        return err;
    return pfs_pg_remove_as_owner(c, PFS_PG_MARK_REPLICA);
}

static int start_as(struct pfs_pg_cluster *c, const char *root, enum pfs_pg_part part,
                    struct pfs_pg_options *o, struct pfs_pg_server *server)
{
    int err = part == PFS_PG_COPY ? detach(c, root, NULL, o) : pfs_pg_cluster_attach(c);

    if (!err && part == PFS_PG_ORIGINAL && !(err = pfs_pg_timeline_resume(c)))
        err = pfs_pg_subscriptions_reconnect(c, &o->settings, pfs_interrupted);
    if (!err)
        err = pfs_pg_slots_install(c);
    if (!err && part == PFS_PG_HEIR)
        err = pfs_pg_replica_resume_promotion(c);
    if (!err)
        err = part == PFS_PG_ORIGINAL && is_for_debian(c, o) ? pfs_pg_debian_start(c, server)
                                                             : start_server(c, part, o, server);
    if (!err && part == PFS_PG_HEIR)
        err = promote(c, server);
    return err ? err : pfs_pg_remove_as_owner(c, PFS_PG_MARK_REPLICA);
}

static int check_none_runs(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_server server;

    pfs_pg_server_look(c->data, &server);
    if (server.lost)
        return pfs_fail(PFS_EEXIST,
                        "a server whose mount is gone still runs, process %d: end it with pagefs "
                        "pg stop",
                        (int)server.pid);
    return server.pid ? pfs_fail(PFS_EEXIST, "a server runs there already: process %d, port %u",
                                 (int)server.pid, server.port)
                      : 0;
}

int pfs_pg_branch_start(const struct pfs_pg_place *p, const char *name,
                        const struct pfs_pg_options *given, struct pfs_pg_started *out)
{
    const json_t *branch = pfs_pg_place_branch(p, name);
    struct pfs_pg_options o = *given;
    struct pfs_pg_started s = {.branch = pfs_path("%s", name)};
    struct pfs_pg_cluster *c = &s.cluster;
    struct pfs_path root, of;
    struct pfs_pg_primary primary = {
        .volume = p->volume, .mount = p->mount, .branch = of.s, .conninfo = o.primary};
    int lock, err;

    pfs_catch_interrupts();
    if ((err = pfs_pg_place_check_quota(p, name)) ||
        (err = original_or_copy(&o, branch, &s.part)) ||
        (err = pfs_pg_place_cluster(p, name, &o, &root, c)) ||
        (err = find_part(p, c, name, &o, &of, &s.part)) ||
        (err = pfs_pg_cluster_find_config(c, &o.settings, s.part != PFS_PG_ORIGINAL)))
        return err;
    if (s.part != PFS_PG_COPY && pfs_pg_isolation_is_wanted(&o.settings))
        return pfs_fail(
            PFS_EINVAL,
            "--isolated is for copies, and the server on %s is none: make a branch of it", name);
    o.sockets_only = o.sockets_only && !pfs_pg_grant_may_listen(c);
    /* In a copy of the past, roles and passwords are valid that the original has dropped since. */
    o.sockets_only |= !json_is_false(json_object_get(branch, "of_past"));
    primary.pgdata = c->data + strlen(root.s);
    if (!(err = pfs_pg_server_lock(c, &lock)) && !(err = check_none_runs(c)))
        err = s.part == PFS_PG_REPLICA ? start_replica(c, &primary, name, &o, &s.server)
                                       : start_as(c, root.s, s.part, &o, &s.server);
    pfs_close_quietly(lock);
    if (err == PFS_EROFS)
        pfs_context(err,
                    "branch %s can't be written here (`pagefs cluster status` shows its writer)",
                    name);
    s.sockets_only = o.sockets_only;
    s.sandboxed = pfs_pg_sandbox_exists(&c->sandbox);
    pfs_pg_sandbox_release(&c->sandbox);
    if (!err && (s.part == PFS_PG_ORIGINAL || s.part == PFS_PG_HEIR))
        pfs_pg_tuning_warn(c, &o.settings);
    if (!err && s.part != PFS_PG_REPLICA)
        (void)pfs_pg_warm_resume(c, p->volume, name, primary.pgdata, true);
    if (!err)
        *out = s;
    return err;
}

/* --- new replicas ----------------------------------------------------------------------------- */

static int set_up(struct pfs_pg_place *p, const char *of, const char *name,
                  const struct pfs_pg_options *o, struct pfs_pg_started *out)
{
    struct pfs_pg_cluster c;
    struct pfs_path root;
    int err;

    if ((err = pfs_pg_place_refresh(p)) || (err = pfs_pg_place_cluster(p, name, o, &root, &c)) ||
        (err = pfs_pg_replica_prepare(&c, of)))
        return err;
    return pfs_pg_branch_start(p, name, o, out);
}

int pfs_pg_branch_start_replica(struct pfs_pg_place *p, const char *of, const char *given,
                                const struct pfs_pg_options *o, struct pfs_pg_started *out)
{
    struct pfs_path name = given ? pfs_path("%s", given) : pfs_path("%s-replica", of), why;
    char *title, *rest;
    int err;

    if (!pfs_pg_place_branch(p, of))
        return PFS_ENOENT;
    for (unsigned n = 2; !given && pfs_pg_place_branch(p, name.s); n++)
        name = pfs_path("%s-replica-%u", of, n);
    pfs_catch_interrupts();
    err = pfs_client_ask_new(
        p->volume, json_pack("{s:s, s:s, s:s}", "op", "branch.create", "name", name.s, "from", of),
        NULL);
    if (err || (err = set_up(p, of, name.s, o, out)) == 0)
        return err;
    why = pfs_path("%s", pfs_err_message());
    if (pfs_client_ask_new(p->volume,
                           json_pack("{s:s, s:s}", "op", "branch.delete", "name", name.s), NULL))
        fprintf(stderr, "branch %s is left: %s\n", name.s, pfs_err_message());
    rest = why.s;
    title = strsep(&rest, "\n"); /* the server's last words may follow */
    return rest ? pfs_fail_lines(err, title, rest) : pfs_fail(err, "%s", title);
}
