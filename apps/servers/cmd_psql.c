/* pagefs psql: creates a temporary branch at a point in history, runs a temporary Postgres server
 * and psql on it, and removes everything. The server stops when this process exits, for whatever
 * reason; a branch that is left behind expires. */
#include <errno.h>
#include <fnmatch.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "apps/cli/cmd.h"
#include "apps/cli/moment.h"
#include "apps/cli/server_options.h"
#include "apps/cli/target.h"
#include "base/cancel.h"
#include "base/child.h"
#include "base/daemon.h"
#include "base/notice.h"
#include "base/path.h"
#include "fs/client/locate.h"
#include "pg/cluster/roles.h"
#include "pg/copy/temp_copy.h"
#include "pg/instance/unlogged_notice.h"
#include "pg/policy/foreign_servers.h"
#include "pg/sandbox/isolation.h"
#include "pg/sql/sql.h"

#define PSQL_FAILED 125 /* psql's own exit codes are 0 to 3 */
#define RENEW_S     60
#define READ_ONLY   "default_transaction_read_only=on"

struct session {
    struct pfs_temp_branch place;
    struct pfs_pg_cluster cluster;
    struct pfs_pg_child server;
    struct pfs_pg_role role;  /* as whom psql connects by default */
    struct pfs_path database; /* and to which */
    const char *own_database; /* a project's; or NULL */
    bool is_writable;
    char **psql_argv; /* [0] is reserved for the program's name */
};

/* --- signals: blocked, and handled at suitable moments ---------------------------------------- */

static sigset_t taken;

static void take_signals(void)
{
    pfs_cancel_on_signals();
    pfs_cancel_signal_set(&taken);
    sigaddset(&taken, SIGCHLD);
    sigprocmask(SIG_BLOCK, &taken, NULL);
}

/* --- psql ------------------------------------------------------------------------------------- */

/* In psql's process. */
static const char *set_environment(void *session)
{
    /* Variables that would make psql connect elsewhere, or expect something of the server that this
     * one doesn't offer. */
    static const char *const elsewhere[] = {"PGHOSTADDR",
                                            "PGSERVICE",
                                            "PGSSLMODE",
                                            "PGREQUIRESSL",
                                            "PGREQUIREPEER",
                                            "PGREQUIREAUTH",
                                            "PGCHANNELBINDING",
                                            "PGSSLNEGOTIATION",
                                            "PGGSSENCMODE",
                                            "PGTARGETSESSIONATTRS",
                                            NULL};
    const struct session *s = session;

    for (unsigned i = 0; elsewhere[i]; i++)
        unsetenv(elsewhere[i]);
    setenv("PGHOST", s->place.own, 1);
    setenv("PGPORT", PFS_PG_TEMP_PORT, 1);
    if (*s->role.name)
        setenv("PGUSER", s->role.name, 0);
    setenv("PGDATABASE", s->database.s, 0);
    if (!s->is_writable) { /* a client's option overrides those of its role and its database */
        const char *given = getenv("PGOPTIONS");

        setenv("PGOPTIONS", pfs_path("%s -c " READ_ONLY, given ? given : "").s, 1);
    }
    return NULL;
}

/* Forward a signal to psql. A terminal's Ctrl-C reaches psql anyway; one sent by another process
 * doesn't. *ending is set to a signal that ends this process, too. */
static void hand_on(pid_t psql, const siginfo_t *info, int *ending)
{
    if (info->si_signo == SIGINT && info->si_code == SI_KERNEL)
        return;
    if (info->si_signo != SIGINT)
        *ending = info->si_signo;
    kill(psql, info->si_signo == SIGINT ? SIGINT : SIGTERM);
}

/* Returns its exit code, or -1 if it can't be started. */
static int run_psql(struct session *s)
{
    const struct timespec renew = {.tv_sec = RENEW_S};
    struct pfs_path program = pfs_path("%s/psql", s->cluster.bindir);
    struct pfs_child psql = {.args = (const char *const *)s->psql_argv,
                             .program = access(program.s, X_OK) == 0 ? NULL : "psql",
                             .keeps_files = true,
                             .death_signal = SIGTERM,
                             .prepare = set_environment,
                             .ctx = s};
    siginfo_t info;
    int status, signal, ending = 0;

    s->role = pfs_pg_role_choose(&s->cluster, false);
    s->database = s->own_database ? pfs_path("%s", s->own_database)
                                  : pfs_pg_sql_default_database(&s->cluster);
    s->psql_argv[0] = program.s;
    if (pfs_is_canceled())
        return 128 + pfs_cancel_last_signal();
    if (pfs_child_start(&psql))
        return -1;
    while (waitpid(psql.pid, &status, WNOHANG) != psql.pid) {
        signal = sigtimedwait(&taken, &info, &renew);
        if (signal < 0 && errno == EAGAIN)
            pfs_temp_branch_renew(&s->place);
        else if (signal > 0 && signal != SIGCHLD)
            hand_on(psql.pid, &info, &ending);
    }
    if (ending) {
        (void)raise(ending); /* it is blocked, and limits the waits of the cleanup */
        return 128 + ending;
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

/* --- the command ------------------------------------------------------------------------------ */

static void name_unlogged_tables(const struct session *s)
{
    struct pfs_pg_server server;
    const bool is_found = pfs_pg_server_inspect(s->cluster.data, &server) == 0;
    const struct pfs_path text = pfs_pg_unlogged_notice(&s->cluster, is_found ? &server : NULL);

    if (*text.s)
        pfs_notice("%s", text.s);
}

static int session(char **argv, const char *volume, const char *point, char **psql_argv,
                   bool is_writable, struct pfs_pg_options *o)
{
    struct session s = {.is_writable = is_writable, .psql_argv = psql_argv};
    struct pfs_path plain;
    int code, err;

    err = cmd_point_to_read(volume, point, &plain);
    point = plain.s;
    if (!err)
        err = cmd_target_complete(
            volume, (struct cmd_target){&point, &s.own_database, .bindir = &o->bindir});
    take_signals();
    if (!err)
        err = pfs_temp_branch_make(volume, point, pfs_daemon_tell, &s.place);
    if (err)
        return err > 0 ? 128 + pfs_cancel_last_signal() : cmd_fail(argv, PSQL_FAILED);
    err = pfs_pg_temp_start(&s.place, o, &s.cluster, &s.server);
    if (err == 0)
        name_unlogged_tables(&s);
    code = err == 0 ? run_psql(&s) : PSQL_FAILED;
    if (err < 0 || code < 0)
        code = cmd_fail(argv, PSQL_FAILED);
    if (pfs_pg_temp_end(&s.server))
        cmd_fail(argv, code);
    /* A branch that is left behind expires. But if our own mount fails, the volume may stay in use,
     * or lack what others have written through that mount. */
    const bool has_own_mount = s.place.mount_pid != 0;

    if (pfs_temp_branch_end(&s.place))
        code = cmd_fail(argv, has_own_mount && code == 0 ? PSQL_FAILED : code);
    return pfs_cancel_last_signal() ? 128 + pfs_cancel_last_signal() : code;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct pfs_pg_options o = {.only_queried = true};
    const char *given = NULL;
    bool isolated = false, foreign_servers = false, is_writable = false;
    const struct pfs_option options[] = {
        CMD_VOLUME(&given),
        CMD_PGDATA(&o.pgdata),
        CMD_PG_BINDIR(&o.bindir),
        {"isolated", 0, NULL, "the server can't connect to anything, as for `pagefs pg start`",
         .flag = &isolated},
        CMD_FOREIGN_SERVERS(&foreign_servers),
        {"throwaway", 0, NULL, "allow changes, which are discarded when psql ends",
         .flag = &is_writable},
        CMD_PG_SET(&o.settings),
        {0},
    };
    const bool lacks_point = argc > 1 && fnmatch("-[cdflUAqtX]*", argv[1], 0) == 0;
    int code =
        lacks_point
            ? cmd_usage_error(cmd, argv,
                              "POINT comes before the options of psql, as in: pagefs psql @-5min "
                              "-c ... For today's data in a project, use `pagefs dev psql`")
            : cmd_options_and_operands(cmd, argc, argv, options, 1, argc,
                                       "POINT is missing: main@-5min, for example");
    char *volume;
    int err;

    /* The server is read-only, too, for a connection string that has options of its own. */
    if (code < 0 &&
        ((isolated && cmd_pg_take_setting(&o.settings, PFS_PG_ISOLATED "=on")) ||
         (foreign_servers && cmd_pg_take_setting(&o.settings, PFS_PG_FOREIGN_SERVERS "=on")) ||
         (!is_writable && cmd_pg_take_setting(&o.settings, READ_ONLY))))
        code = cmd_fail(argv, PSQL_FAILED);
    err = code < 0 ? pfs_find_volume(given, &volume) : 0;
    if (err) {
        code = cmd_no_volume(cmd, argv, err);
    } else if (code < 0) {
        code = session(argv, volume, argv[optind], argv + optind, is_writable, &o);
        free(volume);
    }
    pfs_pg_settings_release(&o.settings);
    return code;
}

const struct cmd cmd_psql = {
    .name = "psql",
    .points_are_operands = true,
    .summary = "query a database as it was at a point in history",
    .usage = "[OPTION...] POINT [ARGUMENT OF PSQL...]",
    .help = "Create a temporary branch at POINT, start a private Postgres server on it, run\n"
            "psql, and remove everything again. The original database isn't disturbed.\n"
            "The session is read-only, unless you give --throwaway. Unlogged tables are\n"
            "empty unless the server was shut down at POINT; a warning names them.\n"
            "\n"
            "    pagefs psql main@-5min -c 'select count(*) from orders'\n",
    .exit_codes = "psql's own; 125 psql was not reached, the volume wasn't saved, or wrong usage; "
                  "128 plus the signal that ended it",
    .usage_code = PSQL_FAILED,
    .failed_code = PSQL_FAILED,
    .options_first = true,
    .takes_url = true,
    .run = run,
};
