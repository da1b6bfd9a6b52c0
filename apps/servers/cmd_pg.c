/* pagefs pg stop and pg list, and the helpers that the Postgres-specific commands share. */
#include "apps/servers/cmd_pg.h"

#include <stdlib.h>
#include <string.h>

#include "apps/cli/advice.h"
#include "apps/cli/table.h"
#include "apps/cli/target.h"
#include "base/beneath.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "fs/client/locate.h"
#include "pg/copy/replica_renewal.h"
#include "pg/instance/branch_servers.h"

/* --- volumes of other users ------------------------------------------------------------------- */

/* Whether the volume is another user's, so that its mount has to run the command. If so, the caller
 * frees *volume. */
static bool is_delegated(const struct cmd_pg_options *o, char **volume)
{
    if (geteuid() == 0 || pfs_find_volume(o->volume, volume))
        return false;
    if (pfs_client_is_delegated(*volume, NULL))
        return true;
    free(*volume);
    return false;
}

int cmd_pg_delegate(const struct cmd_pg_options *o, const char *op, char **argv)
{
    json_t *reply = NULL;
    char *volume;
    int err, code;

    if (!is_delegated(o, &volume))
        return -1;
    if (o->pg.pgdata || o->pg.bindir || o->pg.port || o->pg.original || o->pg.primary ||
        o->renew_after || o->ends_idle || o->pg.settings.n ||
        (o->mode && strcmp(o->mode, "fast") != 0))
        err = pfs_fail(PFS_EACCES, "only root and the volume's owner may give options");
    else
        err = pfs_client_ask_new(volume,
                                 json_pack("{s:s, s:o, s:o*}", "op", op, "name",
                                           pfs_json_text(argv[optind]), "json",
                                           o->json ? json_true() : NULL),
                                 &reply);
    fputs(pfs_json_string(reply, "text"), stdout);
    fputs(pfs_json_string(reply, "failure"), stderr);
    code = json_object_get(reply, "text") ? CMD_OK : CMD_FAILED;
    json_decref(reply);
    free(volume);
    return err ? cmd_fail(argv, CMD_FAILED) : code;
}

/* --- after a branch has gone back in time ----------------------------------------------------- */

static void print_lost_slots(const json_t *slots)
{
    if (json_array_size(slots) == 0)
        return;
    printf("Invalidated the logical replication slots there:");
    for (size_t i = 0; i < json_array_size(slots); i++)
        printf("%s %s", i ? "," : "", json_string_value(json_array_get(slots, i)));
    printf(
        ".\nTheir subscribers would miss rows: create them again, with a new copy of the tables\n");
}

void cmd_pg_print_timelines(const json_t *reply, bool is_own_past)
{
    const bool is_copy = strcmp(pfs_json_string(reply, "role"), "copy") == 0;

    print_lost_slots(json_object_get(reply, "lost_slots"));
    if (!pfs_json_bool(reply, "new_timeline"))
        return;
    printf("Postgres %s a new timeline there%s.\n%s",
           pfs_json_bool(reply, "recovered") ? "has begun" : "will begin",
           pfs_json_bool(reply, "recovered") ? "" : ", when it is started and has recovered",
           pfs_json_bool(reply, "keeps_unlogged") ? "" : "Its unlogged tables are empty.\n");
    if (!is_copy && !pfs_json_bool(reply, "recovered"))
        puts("That start disables its subscriptions, if it has any, since they would skip rows.");
    if (is_own_past)
        puts("Its standbys need pg_rewind or a new base backup: see TIMELINES in pagefs(7)");
    else if (is_copy)
        cmd_advise(stdout,
                   "It is a copy, which archives nothing. To make it the original: "
                   "pagefs pg start %s --original\n",
                   pfs_shown(pfs_shell_word(pfs_json_string(reply, "name")).s));
    else
        puts("Take a new full base backup, also for each standby. pg_rewind and incremental\n"
             "backups on an older one may be refused: see TIMELINES in pagefs(7)");
}

/* --- stop ------------------------------------------------------------------------------------- */

struct stopping {
    const char *name;
    int signal;
    unsigned n;
};

static int stop_one(void *ctx, const char *root, const char *relative,
                    const struct pfs_pg_server *server)
{
    struct stopping *s = ctx;
    const int err = pfs_pg_servers_stop(root, relative, server, s->signal);

    s->n++;
    if (!err)
        printf("branch %s: process %d has stopped\n", s->name, (int)server->pid);
    return err;
}

/* A mount of 0.8 runs `pg stop` and `pg list` for its users with --copy as the first argument. */
static void skip_copy_of_0_8(int *argc, char ***argv)
{
    if (!getenv("PAGEFS_DELEGATED") || *argc < 2 || strcmp((*argv)[1], "--copy") != 0)
        return;
    (*argv)[1] = (*argv)[0];
    ++*argv;
    --*argc;
}

static int run_stop(const struct cmd *cmd, int argc, char **argv)
{
    static const struct {
        const char *name;
        int signal;
    } modes[] = {{"fast", SIGINT}, {"smart", SIGTERM}, {"immediate", SIGQUIT}};
    struct cmd_pg_options o = {.mode = "fast"};
    struct stopping s = {0};
    struct pfs_pg_place p = {0};
    struct pfs_path branch, root;
    int code, hold = -1, err;

    skip_copy_of_0_8(&argc, &argv);
    code = cmd_pg_read_options(cmd, argc, argv, 1, &o);
    if (code < 0)
        code = cmd_pg_delegate(&o, "pg.stop", argv);
    if (code >= 0)
        return code;
    for (unsigned i = 0; i < 3; i++)
        if (strcmp(o.mode, modes[i].name) == 0)
            s.signal = modes[i].signal;
    if (!s.signal)
        return cmd_usage_error(cmd, argv, "--mode %s: must be fast, smart or immediate", o.mode);
    err = pfs_pg_place_open(o.volume, &p);
    if (!err) {
        branch = cmd_stored_name(p.volume, argv[optind]);
        err = pfs_pg_replica_renewal_hold(&p, branch.s, &hold);
    }
    if (!err)
        err = pfs_pg_place_root(&p, branch.s, &root);
    s.name = argv[optind];
    if (!err)
        err = pfs_pg_servers_each(root.s, o.pg.pgdata, stop_one, &s);
    if (!err && s.n == 0)
        err = pfs_fail(PFS_ENOENT, "no server runs on branch %s", s.name);
    pfs_close_quietly(hold);
    pfs_pg_place_close(&p);
    return err ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
}

static const struct cmd stop = {
    .name = "pg stop",
    .summary = "stop the Postgres server on a branch",
    .usage = "BRANCH [--mode fast|smart|immediate]",
    .help = "Stop the Postgres server on a branch, and wait until it has stopped.\n",
    .exit_codes = "0 stopped, 1 none is running, or it doesn't stop, 2 wrong usage",
    .shared_options = "volume pgdata mode",
    .run = run_stop,
};

/* --- list ------------------------------------------------------------------------------------- */

static int list_delegated(const char *volume, json_t *servers)
{
    json_t *reply, *list;
    int err = pfs_client_ask_new(volume, json_pack("{s:s}", "op", "pg.list"), &reply);

    if (err)
        return err;
    list = json_loads(pfs_json_string(reply, "text"), 0, NULL);
    if (json_array_extend(servers, json_object_get(list, "servers")) != 0)
        err = pfs_fail_lines(PFS_EIO,
                             "the mount can't list them:", pfs_json_string(reply, "failure"));
    json_decref(list);
    json_decref(reply);
    return err;
}

/* A server's state in `pg list`. Scripts get a replica's lag and problem in other columns. */
static struct pfs_path state_of(const json_t *server, bool script)
{
    const unsigned lag_s = (unsigned)(pfs_json_uint(server, "lag_ns") / PFS_NS_PER_S);

    if (pfs_json_bool(server, "lost"))
        return pfs_path("mount gone");
    if (!pfs_json_bool(server, "ready"))
        return pfs_path("not ready");
    if (json_is_false(json_object_get(server, "streaming")))
        return pfs_path("%snot streaming", script ? "" : "ready, ");
    if (script)
        return pfs_path("%s", *pfs_json_string(server, "problem") ? "stale" : "ready");
    if (*pfs_json_string(server, "problem"))
        return pfs_path("ready, but %s", pfs_json_string(server, "problem"));
    if (lag_s > 0)
        return pfs_path("ready, %u s behind", lag_s);
    return pfs_path("%s", pfs_json_bool(server, "warm") ? "ready, kept warm" : "ready");
}

static void print_servers(const json_t *servers, bool script)
{
    const char *const titles[] = {"BRANCH",  "VERSION", ">PROCESS",
                                  ">PORT",   "SOCKETS", "DATA",
                                  "STATE",   "ROLE",    script ? "LAG" : NULL,
                                  "PROBLEM", NULL};
    const json_t *server;
    struct cmd_table t;
    size_t i;

    cmd_table_init(&t, script, titles);
    json_array_foreach(servers, i, server) {
        cmd_table_text_of(&t, server, "branch");
        cmd_table_text_of(&t, server, "version");
        cmd_table_number(&t, pfs_json_uint(server, "pid"));
        cmd_table_number(&t, pfs_json_uint(server, "port"));
        cmd_table_text_of(&t, server, "sockets");
        cmd_table_text_of(&t, server, "data");
        cmd_table_text(&t, state_of(server, script).s);
        cmd_table_text_of(&t, server, "role");
        if (script) {
            cmd_table_number_of(&t, server, "lag_ns");
            cmd_table_text_of(&t, server, "problem");
        }
    }
    cmd_table_print(&t);
}

static int run_list(const struct cmd *cmd, int argc, char **argv)
{
    struct cmd_pg_options o = {0};
    struct pfs_pg_place p = {0};
    json_t *servers;
    char *volume;
    int code, err;

    skip_copy_of_0_8(&argc, &argv);
    code = cmd_pg_read_options(cmd, argc, argv, 0, &o);
    if (code >= 0)
        return code;
    servers = json_array();
    if (is_delegated(&o, &volume)) {
        err = list_delegated(volume, servers);
        free(volume);
    } else if (!(err = pfs_pg_place_open(o.volume, &p))) {
        err = pfs_pg_servers_list(&p, servers);
    }
    pfs_pg_place_close(&p);
    if (err) {
        json_decref(servers);
        return cmd_fail(argv, CMD_FAILED);
    }
    if (o.json)
        return cmd_print_json(argv, json_pack("{s:o}", "servers", servers), false);
    print_servers(servers, o.script);
    json_decref(servers);
    return CMD_OK;
}

static const struct cmd list = {
    .name = "pg list",
    .summary = "list the Postgres servers that run on branches",
    .usage = "[--json | --script]",
    .help = "List all Postgres servers on the branches of a mounted volume, whoever started\n"
            "them. ROLE says whether a server is the original, or a copy.\n",
    .shared_options = "volume json script",
    .run = run_list,
};

const struct cmd *const cmd_pg[] = {&cmd_pg_start,
                                    &stop,
                                    &list,
                                    &cmd_pg_replica,
                                    &cmd_pg_renew,
                                    &cmd_pg_promote,
                                    &cmd_pg_on_request,
                                    &cmd_pg_keep_warm,
                                    NULL};
