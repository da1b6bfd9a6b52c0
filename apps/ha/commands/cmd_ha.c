/* pagefs ha: the command lines of automatic fail-over. */
#include "apps/ha/ha.h"

#include <errno.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/cli/server_options.h"
#include "base/json.h"
#include "fs/node/mountpoint.h"
#include "pg/replica/renewal_due.h"

#define TIMEOUT_MS     5000
#define TIMEOUT_MIN_MS 2000 /* an idle writer is heard once a second */

static bool as_json, here; /* options that only concern this command */
static struct pfs_consent consent = {.names = "unlogged"};

/* --- the command line ------------------------------------------------------------------------- */

static int take_mount_options(void *ctx, const char *text)
{
    struct pfs_path *all = ctx;

    if (*text)
        *all = pfs_path("%s,%s", all->s, text);
    return 0;
}

/* Returns an exit code, or -1 to continue. Commands with mount options take a URL. */
static int parse(const struct cmd *cmd, int argc, char **argv, struct pfs_ha *ha)
{
    const bool has_url = strstr(cmd->shared_options, "options");
    uint64_t timeout_ns = ha->timeout_ms * 1000000;
    const char *node = NULL, *renew_after = NULL;
    const struct pfs_option options[] = {
        {"options", 'o', "OPTIONS", "as for mount.pagefs: ca=, cert=, key=, ...",
         .take = take_mount_options, .ctx = &ha->options},
        {"branch", 'b', "NAME", "the primary's branch (default: main)", .text = &ha->branch},
        {"node", 'n', "NAME", "this host's name in the cluster (default: its host name)",
         .text = &node},
        CMD_PGDATA(&ha->pgdata),
        {"pg-bindir", 'B', "DIR", "default: the installed programs of the cluster's version",
         .text = &ha->bindir},
        {"timeout", 't', "TIME", "how long the primary's host may be silent (default: 5s)",
         .span = &timeout_ns},
        {"primary", 'P', "CONNINFO", "for the standby, such as 'user=replicator'",
         .text = &ha->primary},
        {"health", 'l', "HOST:PORT", "GET /health is 200 on the primary only; also /metrics",
         .text = &ha->health},
        {"set", 's', "NAME=VALUE", "a setting of the server; repeatable",
         .take = cmd_pg_take_setting, .ctx = &ha->settings},
        {"cold", 'c', NULL, "run no standby; only start the server when it is needed",
         .flag = &ha->cold},
        {"original", 'O', NULL, "make the branch's cluster the original, if it is a copy",
         .flag = &ha->original},
        {"initdb", 'i', NULL, "if the branch is empty, make a cluster in DIR/data",
         .flag = &ha->initdb},
        {"initdb-option", 'I', "OPTION", "an option for initdb; repeatable",
         .texts = ha->initdb_options, .max = PFS_HA_INITDB_OPTIONS},
        {"manual-access", 'M', NULL, "change neither roles, nor pg_hba.conf, nor listen_addresses",
         .flag = &ha->manual_access},
        {"renew-after", 0, "TIME",
         "the least age at which the standby is renewed, or never (default: 1h)",
         .text = &renew_after},
        {"end-idle-sessions", 0, NULL, "renew the standby even if idle clients are connected",
         .flag = &ha->end_idle_sessions},
        CMD_JSON(&as_json),
        {"here", 0, NULL, "on another host: fence the primary, as if it had failed, and take over",
         .flag = &here, .refused_letter = 'H'},
        CMD_IGNORE(&consent),
        {0},
    };
    const int code = cmd_options(cmd, argc, argv, options);

    if (code >= 0)
        return code;
    if (node)
        ha->node = pfs_path("%s", node);
    if (*ha->initdb_options && !ha->initdb)
        return cmd_usage_error(cmd, argv, "--initdb-option needs --initdb");
    if (ha->initdb && ha->pgdata && (strchr(ha->pgdata, '/') || *ha->pgdata == '.'))
        return cmd_usage_error(cmd, argv, "with --initdb, --pgdata must be a name, such as data");
    if (pfs_pg_renew_after_parse(renew_after, &ha->renew_after_ns))
        return cmd_usage_error(cmd, argv, "%s", pfs_err_message());
    ha->timeout_ms = timeout_ns / 1000000;
    if (ha->timeout_ms < TIMEOUT_MIN_MS)
        return cmd_usage_error(cmd, argv, "--timeout must be at least 2s");
    if (argc - optind != 1 + has_url)
        return cmd_usage_error(cmd, argv, "it needs %s", cmd->usage);
    ha->url = has_url ? argv[optind] : NULL;
    if (has_url && !pfs_served_is_url(ha->url))
        return cmd_usage_error(
            cmd, argv, "%s: the volume must be on pageservers, pagefs://HOST:PORT", ha->url);
    return pfs_ref_name_check(ha->node.s)
               ? cmd_usage_error(cmd, argv, "--node: %s", pfs_err_message())
               : -1;
}

/* The mount there may be dead, or hang, so it isn't touched. */
static int resolve_dir(const char *given, struct pfs_path *out)
{
    struct pfs_path a = pfs_path("%s", given), b = a, parent;
    char device[32];

    if (realpath(dirname(a.s), parent.s)) {
        *out = pfs_path("%s/%s", parent.s + (parent.s[1] == '\0'), basename(b.s));
        if (pfs_mountpoint_device(out->s, device, sizeof(device)))
            return 0;
    }
    return realpath(given, out->s) ? 0 : pfs_fail_errno(errno, "%s", given);
}

static int run_with(const struct cmd *cmd, int argc, char **argv, int (*work)(struct pfs_ha *ha))
{
    struct pfs_ha ha = {.branch = "main", .options = {"rw"}, .timeout_ms = TIMEOUT_MS};
    int code;

    gethostname(ha.node.s, HOST_NAME_MAX + 1);
    code = parse(cmd, argc, argv, &ha);
    if (code < 0 && geteuid() != 0) {
        pfs_fail(PFS_EPERM, "only root can do this: use sudo");
        code = cmd_fail(argv, CMD_FAILED);
    }
    if (code < 0)
        code =
            resolve_dir(argv[argc - 1], &ha.dir) || work(&ha) ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
    pfs_ha_release(&ha);
    return code;
}

/* --- the commands ----------------------------------------------------------------------------- */

static void print_status(const json_t *status)
{
    const char *writer = pfs_json_string(status, "writer"),
               *problem = pfs_json_string(status, "problem");

    printf("%s: %s%s; branch %s %s%s\n", pfs_json_string(status, "node"),
           pfs_json_string(status, "role"),
           strcmp(pfs_json_string(status, "role"), "standby") != 0 ? ""
           : pfs_json_bool(status, "streaming")                    ? ", streaming"
                                                                   : ", not streaming",
           pfs_json_string(status, "branch"), *writer ? "is written at " : "has no known writer",
           writer);
    if (pfs_json_uint(status, "delay_ms"))
        printf("Its replay is delayed by %.10g s; %llu bytes of WAL wait for that\n",
               (double)pfs_json_uint(status, "delay_ms") / 1000,
               (unsigned long long)pfs_json_uint(status, "lag_bytes"));
    if (*pfs_json_string(status, "renewal_obstacle"))
        printf("The standby isn't renewed yet: %s\n", pfs_json_string(status, "renewal_obstacle"));
    if (pfs_json_bool(status, "maintenance"))
        puts("A command keeps the server stopped, for a restart or an upgrade");
    if (*pfs_json_string(status, "standby_problem"))
        printf("PROBLEM the standby serves no current data: %s\n",
               pfs_json_string(status, "standby_problem"));
    if (*problem)
        printf("PROBLEM %s\n", problem);
}

/* Takes the status. */
static int show(int err, json_t *status)
{
    if (!err && as_json) {
        json_dumpf(status, stdout, JSON_INDENT(2));
        putchar('\n');
    } else if (!err) {
        print_status(status);
    }
    json_decref(status);
    return err;
}

static int show_status(struct pfs_ha *ha)
{
    json_t *status = NULL;
    const int err = pfs_ha_status(ha, &status);

    return show(err, status);
}

static int switch_over(struct pfs_ha *ha)
{
    json_t *status = NULL;
    const int err = pfs_ha_switch_over(ha, here, &consent, &status);

    return show(err, status);
}

static int restart(struct pfs_ha *ha)
{
    json_t *status = NULL;
    const int err = pfs_ha_restart(ha, &status);

    return show(err, status);
}

static int run_agent(const struct cmd *cmd, int argc, char **argv)
{
    return run_with(cmd, argc, argv, pfs_ha_agent);
}

static int run_status(const struct cmd *cmd, int argc, char **argv)
{
    return run_with(cmd, argc, argv, show_status);
}

static int run_switch(const struct cmd *cmd, int argc, char **argv)
{
    return run_with(cmd, argc, argv, switch_over);
}

static int run_restart(const struct cmd *cmd, int argc, char **argv)
{
    return run_with(cmd, argc, argv, restart);
}

static int run_mount(const struct cmd *cmd, int argc, char **argv)
{
    return run_with(cmd, argc, argv, pfs_ha_mount);
}

static int run_claim(const struct cmd *cmd, int argc, char **argv)
{
    return run_with(cmd, argc, argv, pfs_ha_claim);
}

static const struct cmd agent = {
    .name = "ha run",
    .summary = "keep a branch's server running, on this host or another",
    .usage = "pagefs://HOST:PORT DIR [-o OPTIONS] [OPTION...]",
    .help = "Run this on each host, as pagefs-ha@.service does. One of them mounts the branch\n"
            "on DIR and runs the primary; the others run standbys there. When the primary\n"
            "fails, it is fenced, and another host takes over with every acknowledged commit.\n"
            "The agents set up a role and a rule for their standbys, unless pg_hba.conf has\n"
            "its own for that.\n",
    .exit_codes = "0 stopped by a signal, 1 it failed to start, 2 wrong usage",
    .shared_options = "options branch node pgdata pg-bindir timeout primary health set cold "
                      "original initdb initdb-option manual-access renew-after end-idle-sessions",
    .run = run_agent,
};

static const struct cmd status = {
    .name = "ha status",
    .summary = "show this host's role",
    .usage = "DIR [--json]",
    .help = "Show what the agent for DIR runs, where the primary is, and what fails.\n",
    .exit_codes = "0 shown, 1 no agent runs, 2 wrong usage",
    .shared_options = "json",
    .run = run_status,
};

static const struct cmd switching = {
    .name = "ha switch-over",
    .summary = "move the primary to another host",
    .usage = "DIR [--here] [--ignore unlogged]",
    .help = "On the primary's host: shut the server down, and wait until another host has\n"
            "taken over. This one then runs a standby. It is refused while no pageserver\n"
            "answers, or Postgres wouldn't start with its configuration files. Unlogged\n"
            "tables become empty, so their rows are an obstacle.\n",
    .exit_codes = "0 it has moved, 1 it hasn't, 2 wrong usage",
    .shared_options = "here ignore",
    .run = run_switch,
};

static const struct cmd restarting = {
    .name = "ha restart",
    .summary = "restart all servers in turn, to apply changed settings",
    .usage = "DIR [--json]",
    .help = "On the primary's host, after ALTER SYSTEM or an edit of its files: check the\n"
            "configuration, restart the standbys one at a time, and then the primary, without\n"
            "a fail-over. If a standby doesn't come back, the primary is left running.\n",
    .exit_codes = "0 they run with the new settings, 1 they don't, 2 wrong usage",
    .shared_options = "json",
    .run = run_restart,
};

static const struct cmd mounting = {
    .name = "ha mount",
    .is_internal = true,
    .summary = "for Patroni: mount a new replica",
    .usage = "pagefs://HOST:PORT DIR [-o OPTIONS] [OPTION...]",
    .help = "Mount a new replica of the branch on DIR, or the branch itself if nobody writes\n"
            "to it. No server is started. The mount removes itself when it is fenced.\n",
    .shared_options = "options branch node pgdata pg-bindir timeout original",
    .run = run_mount,
};

static const struct cmd claim = {
    .name = "ha claim",
    .is_internal = true,
    .summary = "for Patroni: fence the primary before a promotion",
    .usage = "DIR [OPTION...]",
    .help = "Fence the primary, give the standby on DIR the rest of its WAL, and give its\n"
            "branch the primary's name. A standby that can't catch up is stopped and\n"
            "unmounted.\n",
    .exit_codes = "0 it may be promoted, 1 it must not, 2 wrong usage",
    .shared_options = "branch pgdata pg-bindir timeout",
    .run = run_claim,
};

const struct cmd *const cmd_ha[] = {&agent,    &status, &switching, &restarting,
                                    &mounting, &claim,  NULL};
