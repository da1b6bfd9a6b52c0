/* The commands that start servers on branches: pg start, replica, renew, promote and on-request. */
#include <dirent.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/advice.h"
#include "apps/cli/managers.h"
#include "apps/cli/target.h"
#include "apps/follow/follow.h"
#include "apps/ha/promotion.h"
#include "apps/servers/cmd_pg.h"
#include "base/beneath.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/client/mount_launch.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/roles.h"
#include "pg/copy/replica_renewal.h"
#include "pg/instance/branch_restart.h"
#include "pg/instance/branch_servers.h"
#include "pg/instance/renewal_watch.h"
#include "pg/instance/systemd_unit.h"
#include "pg/replica/renewal_due.h"
#include "pg/wake/on_request.h"

/* Recovery ends with a checkpoint, which gives each of them a file. */
static void print_prepared(FILE *to, const struct pfs_pg_cluster *c)
{
    const struct dirent *entry;
    unsigned n = 0;
    DIR *dir;

    pfs_pg_owner_begin(c);
    dir = opendir(pfs_path("%s/pg_twophase", c->data).s);
    pfs_pg_owner_end();
    if (!dir)
        return;
    while ((entry = readdir(dir)))
        n += entry->d_name[0] != '.';
    closedir(dir);
    if (n > 0)
        fprintf(to,
                "Prepared transactions hold locks in it (%u): see pg_prepared_xacts, and end them "
                "with ROLLBACK PREPARED or COMMIT PREPARED.\n",
                n);
}

/* What a server is, for people and in JSON. */
enum part { ORIGINAL, COPY, REPLICA, PROMOTED };

static enum part part_of(const struct pfs_pg_spec *spec)
{
    if (spec->mode != PFS_PG_PRIMARY)
        return spec->mode == PFS_PG_STANDBY ? REPLICA : PROMOTED;
    return spec->role == PFS_PG_COPY ? COPY : ORIGINAL;
}

static void print_text(FILE *to, const struct pfs_pg_started *s)
{
    static const char *const parts[] = {"", " as a copy", " as a replica", " as the primary"};
    const struct pfs_pg_cluster *c = &s->cluster;
    const struct pfs_pg_server *server = &s->server;
    const bool by_grant = pfs_pg_spec_is_by(&s->spec, PFS_PG_BY_GRANT);
    const bool sudo = geteuid() == 0 && *c->user && !by_grant;
    const struct pfs_pg_role role = pfs_pg_role_choose(c, false);
    const enum part part = part_of(&s->spec);

    fprintf(to, "branch %s: Postgres %s runs on it%s, process %d, port %u\n", s->branch.s,
            c->version, parts[part], (int)server->pid, server->port);
    fprintf(to, "connect: %spsql -h %s -p %u%s postgres\n",
            sudo ? pfs_path("sudo -u %s ", c->user).s : "",
            *server->sockets ? pfs_shell_word(server->sockets).s : "localhost", server->port,
            strcmp(role.name, c->user) != 0 ? pfs_path(" -U %s", pfs_shell_word(role.name).s).s
                                            : "");
    if (part == COPY && s->wants_tcp && s->sockets_only && *server->sockets)
        fputs("As a copy of the past it takes no TCP connections; --set listen_addresses=localhost "
              "allows them.\n",
              to);
    if (by_grant && !s->sockets_only)
        fprintf(to,
                "or with a role's password, if the original listens on loopback: psql -h localhost "
                "-p %u -U ROLE DATABASE\n",
                server->port);
    if (part == COPY)
        print_prepared(to, c);
}

static int print_json(char **argv, const struct pfs_pg_started *s)
{
    static const char *const roles[] = {"original", "copy", "replica", "primary"};
    json_t *doc = pfs_pg_servers_describe(s->branch.s, &s->cluster, &s->server);

    pfs_json_set_text(doc, "role", roles[part_of(&s->spec)]);
    pfs_json_set_bool(doc, "sandbox", s->sandboxed);
    return cmd_print_json(argv, doc, false);
}

/* A mount made here would have to outlive the command, at a place and with options that only the
 * user can choose. */
static int advise_mount(const char *url, int argc, char **argv)
{
    struct pfs_path options = {"X-mount.mkdir"}, again = pfs_path("%s", argv[0]);

    pfs_mount_add_certificate(&options);
    for (int i = 1; i < argc; i++)
        again = pfs_path("%s %s", again.s, pfs_shell_word(argv[i]).s);
    cmd_advise(stderr,
               "%s: a server needs the volume to be mounted on its machine. As root:\n"
               "    mount -t pagefs %s /mnt/pagefs -o %s\n"
               "    %s\n",
               argv[0], pfs_shell_word(url).s, pfs_shell_word(options.s).s, again.s);
    return CMD_FAILED;
}

/* What a command has found before it does its work, and the server that it has started. */
struct job {
    struct cmd_pg_options o;
    struct pfs_pg_place place;
    const char *branch;
    struct pfs_pg_renewal_options renewal;
    struct pfs_pg_started started;
    bool is_incomplete;
};

static int run_on_branch(const struct cmd *cmd, int argc, char **argv, int (*work)(struct job *j))
{
    struct job j = {.o.pg.needs = pfs_pg_user_needs(getenv("PAGEFS_DELEGATED") != NULL),
                    .o.consent.names = "files,slots,unlogged"}; /* only `pg promote` has --ignore */
    struct pfs_path branch = {""};
    int code = cmd_pg_read_options(cmd, argc, argv, 1, &j.o);

    if (code < 0 && pfs_pg_renew_after_parse(j.o.renew_after, &j.renewal.after_ns))
        code = cmd_usage_error(cmd, argv, "%s", pfs_err_message());
    j.renewal.ends_idle = j.o.ends_idle;
    if (j.o.renew_after || j.o.ends_idle || cmd == &cmd_pg_replica)
        j.o.pg.renewal = &j.renewal;
    if (code < 0 && cmd == &cmd_pg_start)
        code = cmd_pg_delegate(&j.o, "pg.start", argv);
    if (code < 0) {
        const bool is_open = pfs_pg_place_open(j.o.volume, &j.place) == 0;

        if (is_open)
            branch = cmd_stored_name(j.place.volume, argv[optind]);
        j.branch = branch.s;
        if (is_open && work(&j) == 0)
            code = j.is_incomplete ? CMD_INCOMPLETE : CMD_OK;
        else if (pfs_pg_place_is_elsewhere(&j.place))
            code = advise_mount(j.place.volume, argc, argv);
        else
            code = cmd_fail(argv, CMD_FAILED);
    }
    cmd_advise(stderr, "%s", j.started.notices.s);
    if (j.started.server.pid && j.o.json)
        code = print_json(argv, &j.started) == CMD_OK ? code : CMD_FAILED;
    else if (j.started.server.pid)
        print_text(stdout, &j.started);
    pfs_pg_place_close(&j.place);
    pfs_pg_settings_release(&j.o.pg.settings);
    return code;
}

/* --- start ------------------------------------------------------------------------------------ */

static int start(struct job *j)
{
    int err = pfs_pg_branch_start(&j->place, j->branch, &j->o.pg, &j->started);

    if (!err && (err = pfs_pg_unit_write_pid(j->started.server.pid)))
        j->started.server.pid = 0; /* don't report it as running */
    return err;
}

static int run_start(const struct cmd *cmd, int argc, char **argv)
{
    return run_on_branch(cmd, argc, argv, start);
}

const struct cmd cmd_pg_start = {
    .name = "pg start",
    .summary = "start a Postgres server on a branch",
    .usage = "BRANCH [--port N] [OPTION...]",
    .help =
        "Start a Postgres server on a branch of a mounted volume, as the owner of its\n"
        "data directory, and wait until it accepts connections.\n"
        "\n"
        "A cluster has one original, normally on the default branch. A branch of it, a\n"
        "restored backup and a trial import are copies, whoever starts them, until you\n"
        "give --original. A copy archives nothing, runs no inherited subscriptions or\n"
        "jobs, reaches no inherited foreign servers, and has its own tablespaces. It loses\n"
        "the original's replication slots. Its unlogged tables are empty unless the\n"
        "original was shut down; a warning names them.\n"
        "\n"
        "A copy listens on its sockets, and on loopback if its configuration does. A copy\n"
        "of a past state listens only on its sockets. So does one started under `pagefs\n"
        "allow`, unless TCP needs a password. --set listen_addresses= overrides that.\n"
        "\n"
        "The server's output is in " PFS_PG_SERVER_LOG " in the data directory. An original that\n"
        "Debian's pg_createcluster has made is started by pg_ctlcluster, and keeps its log.\n",
    .exit_codes = "0 it is running, 1 it isn't, 2 wrong usage",
    .shared_options = "volume pgdata pg-bindir set port primary json copy original isolated "
                      "foreign-servers renew-after end-idle-sessions",
    .run = run_start,
};

/* --- replica, renew and promote --------------------------------------------------------------- */

static int make_replica(struct job *j)
{
    return pfs_pg_replica_create(&j->place, j->branch, j->o.name, &j->o.pg, &j->started);
}

static int run_replica(const struct cmd *cmd, int argc, char **argv)
{
    return run_on_branch(cmd, argc, argv, make_replica);
}

const struct cmd cmd_pg_replica = {
    .name = "pg replica",
    .from = CMD_FIRST_OPERAND,
    .summary = "start a streaming standby, without a base backup",
    .usage = "BRANCH [--name NAME] [--primary CONNINFO] [OPTION...]",
    .help = "Create a child of BRANCH, and start a hot standby on it that streams from the\n"
            "server on BRANCH, on whichever machine that runs. `pagefs pg promote` lets it\n"
            "take over without losing a commit. To remove it, stop it and delete its branch.\n"
            "`pagefs pg start` starts it again, on its port and with its --set values.\n"
            "\n"
            "So that it keeps sharing its primary's storage, it is regularly replaced by a\n"
            "fresh one while it has no clients: see `pagefs pg renew --help`.\n",
    .exit_codes = "0 it is running, 1 it isn't, 2 wrong usage",
    .shared_options = "volume pgdata pg-bindir set port name primary json copy original isolated "
                      "foreign-servers renew-after end-idle-sessions",
    .run = run_replica,
};

static int renew(struct job *j)
{
    struct pfs_pg_replica replica;
    int err = pfs_pg_replica_find(&j->place, j->branch, j->o.pg.pgdata, &replica);

    if (!err && (!replica.server.ready || replica.server.lost))
        err = pfs_fail(PFS_ENOENT, "no server is ready on branch %s on this machine", j->branch);
    if (!err && j->o.watch && j->o.ends_idle)
        err = pfs_fail(PFS_EINVAL, "--watch uses the options with which the replica was started");
    if (!err && j->o.watch)
        pfs_pg_renewal_watch(&j->place, &replica);
    else if (!err)
        err = pfs_pg_replica_renew(&j->place, &replica, j->o.ends_idle, &j->started);
    pfs_pg_settings_release(&replica.record.settings);
    return err;
}

static int run_renew(const struct cmd *cmd, int argc, char **argv)
{
    return run_on_branch(cmd, argc, argv, renew);
}

const struct cmd cmd_pg_renew = {
    .name = "pg renew",
    .summary = "replace a replica by a fresh one, to free its space",
    .usage = "REPLICA [--end-idle-sessions]",
    .help = "A replica stores all that it replays a second time. Replace it by a fresh branch\n"
            "of its primary, with the same name, port and configuration. Its server restarts,\n"
            "so this is refused while it has clients. No running query is ended.\n"
            "\n"
            "This happens by itself when a replica stores over 5 % of what its primary does,\n"
            "or is older than the primary's history.\n",
    .exit_codes = "0 it was renewed, 1 it wasn't, 2 wrong usage",
    .shared_options = "volume pgdata end-idle-sessions watch json",
    .run = run_renew,
};

static int promote_replica(struct job *j)
{
    int hold, err = pfs_pg_replica_renewal_hold(&j->place, j->branch, &hold);

    if (!err)
        err = pfs_pg_promote(&j->place, j->branch, &j->o.pg, &j->o.consent, &j->started,
                             &j->is_incomplete);
    pfs_close_quietly(hold);
    return err;
}

static int promote(struct job *j)
{
    const struct pfs_path dir = pfs_follow_of(&j->place, j->branch);
    struct pfs_follow f;
    int err;

    if (!*dir.s)
        return promote_replica(j);
    if (!(err = pfs_follow_open(dir.s, false, &f)))
        err = pfs_follow_promote(&f, &j->o.pg, &j->o.consent, &j->started);
    pfs_follow_close(&f);
    return err;
}

static int run_promote(const struct cmd *cmd, int argc, char **argv)
{
    return run_on_branch(cmd, argc, argv, promote);
}

const struct cmd cmd_pg_promote = {
    .name = "pg promote",
    .summary = "let a replica take its primary's place, without loss",
    .usage = "REPLICA [OPTION...]",
    .help = "Fence the primary, wherever it runs, and give the standby on the branch REPLICA\n"
            "the WAL that it hasn't received, out of the volume. Its branch then gets the\n"
            "name of the primary's, and its server is started again there as the primary, on\n"
            "the same port. It has the primary's replication slots, and the files beside the\n"
            "cluster. The old branch is kept as NAME-DATE for as long as history is.\n"
            "\n"
            "A running primary is only stopped once the replica has replayed what it has\n"
            "received, and nothing else is in the way. If the replica fails even so, it is\n"
            "started again.\n"
            "\n"
            "REPLICA may be the branch of `pagefs follow`, once you have stopped its source.\n"
            "\n"
            "Obstacles: unlogged (such tables would be emptied), slots (a follower lacks its\n"
            "source's logical slots), files (those beside the cluster can't be copied).\n",
    .exit_codes = "0 it is the primary and accepts commits, 1 it doesn't, 2 wrong usage, 4 it is, "
                  "but a file that was written meanwhile is only on the old branch",
    .shared_options = "volume pgdata pg-bindir set port ignore json copy original isolated "
                      "foreign-servers",
    .run = run_promote,
};

/* --- around a reset or a restore -------------------------------------------------------------- */

static const char *manager_name(const struct pfs_pg_spec *spec)
{
    static const struct {
        const char *label, *name;
    } names[] = {{PFS_PG_BY_ON_REQUEST, "`pagefs pg on-request`"},
                 {PFS_PG_BY_GATEWAY, "the gateway"},
                 {PFS_PG_BY_HA, "`pagefs ha run`"},
                 {PFS_PG_BY_FOLLOW, "`pagefs follow`"}};

    for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
        if (pfs_pg_spec_is_by(spec, names[i].label))
            return names[i].name;
    return "the command that has started it";
}

static void tell_outage(const char *branch, const struct pfs_pg_outage *server)
{
    fprintf(stderr, "branch %s: process %d has stopped\n", branch, (int)server->pid);
    if (!pfs_pg_spec_is_restarted(&server->spec))
        fprintf(stderr, "Its next start is left to %s.\n", manager_name(&server->spec));
}

static void tell_restart(const struct pfs_pg_started *s)
{
    cmd_advise(stderr, "%s", s->notices.s);
    print_text(stderr, s);
}

static void tell_failure(void)
{
    cmd_advise(stderr, "pagefs pg start: %s\n", pfs_err_message());
}

const struct pfs_pg_restart_report cmd_pg_restart_report = {tell_outage, tell_restart,
                                                            tell_failure};

int cmd_pg_restart_around(const char *volume, const json_t *request, int (*work)(void *ctx),
                          void *ctx)
{
    return pfs_pg_restart_around(volume, request, work, ctx, &cmd_pg_restart_report);
}

/* --- on-request ------------------------------------------------------------------------------- */

static int start_requested(const struct pfs_pg_on_request *r)
{
    struct pfs_pg_started started;
    const int err = pfs_pg_branch_start(r->place, r->branch, r->options, &started);

    if (err)
        return err;
    cmd_advise(stderr, "%s", started.notices.s);
    print_text(stdout, &started);
    fflush(stdout);
    return 0;
}

static void tell_stopped(const struct pfs_pg_on_request *r)
{
    printf("Stopped the server on branch %s.\n", r->branch);
    fflush(stdout);
}

static int serve_requests(struct job *j)
{
    struct pfs_pg_on_request r = {.place = &j->place,
                                  .branch = j->branch,
                                  .listen = j->o.listen,
                                  .insecure = j->o.insecure,
                                  .options = &j->o.pg,
                                  .start = start_requested,
                                  .stopped = tell_stopped};
    const int err = pfs_parse_span(j->o.idle ? j->o.idle : "5min", &r.idle_ns);

    return err ? err : pfs_pg_on_request(&r);
}

static int run_on_request(const struct cmd *cmd, int argc, char **argv)
{
    return run_on_branch(cmd, argc, argv, serve_requests);
}

const struct cmd cmd_pg_on_request = {
    .name = "pg on-request",
    .summary = "start a server at its first connection, stop it when idle",
    .usage = "BRANCH [--listen [HOST:]PORT] [--idle TIME] [OPTION...]",
    .help = "Wait for a client, start the server on BRANCH, and pass connections on to it.\n"
            "Stop it when nobody has used it for some time and its work is done, and wait\n"
            "again. Port checks don't count as clients; pg_isready does. To the server, all\n"
            "clients come from 127.0.0.1.\n"
            "It chooses its own port, so there is no --port.\n",
    .exit_codes = "0 stopped by a signal, 1 the server can't run, 2 wrong usage",
    .shared_options = "volume pgdata pg-bindir set listen insecure idle copy original isolated "
                      "foreign-servers renew-after end-idle-sessions",
    .run = run_on_request,
};
