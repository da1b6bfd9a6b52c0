#include "apps/cli/server_options.h"

#include <string.h>

#include "pg/policy/foreign_servers.h"
#include "pg/sandbox/isolation.h"

int cmd_pg_take_setting(void *settings, const char *text)
{
    return strchr(text, '=') ? pfs_pg_settings_add(settings, "%s", text)
                             : pfs_fail(PFS_EINVAL, "--set %s: must be NAME=VALUE", text);
}

static int take_names(void *ctx, const char *names)
{
    struct pfs_path *list = ctx;

    *list = pfs_path("%s%s%s", list->s, *list->s ? "," : "", names);
    return pfs_path_check(list->s);
}

int cmd_pg_read_options(const struct cmd *cmd, int argc, char **argv, unsigned operands,
                        struct cmd_pg_options *o)
{
    uint64_t port = o->pg.port;
    bool isolated = false, foreign_servers = false;
    const struct pfs_option options[] = {
        CMD_VOLUME(&o->volume),
        CMD_PGDATA(&o->pg.pgdata),
        {"mode", 'm', "MODE",
         "fast (default): disconnect clients; smart: wait for them; immediate: like a crash",
         .text = &o->mode},
        {"name", 'n', "NAME", "the replica's branch (default: BRANCH-replica)", .text = &o->name},
        {"primary", 'P', "CONNINFO",
         "how a replica logs in, such as 'user=replicator'; host and port are found automatically",
         .text = &o->pg.primary},
        {"renew-after", 0, "TIME",
         "the least age at which a replica is replaced by a fresh one, or never (default: 1h)",
         .text = &o->renew_after},
        {"end-idle-sessions", 0, NULL,
         "renew a replica even if it has clients, at a moment when none is in a transaction",
         .flag = &o->ends_idle},
        {"watch", 0, NULL, "wait until it is due; a replica's start runs this in the background",
         .flag = &o->watch},
        {"listen", 'l', "[HOST:]PORT",
         "HOST is 127.0.0.1 by default. Without this option, the socket comes from systemd: "
         "pagefs-on-request@.socket",
         .text = &o->listen},
        {"insecure", 0, NULL, "listen beyond loopback, where clients may come without TLS",
         .flag = &o->insecure},
        {"idle", 'i', "TIME", "stop the server after this long without use (default: 5min)",
         .text = &o->idle},
        CMD_PG_BINDIR(&o->pg.bindir),
        CMD_PG_SET(&o->pg.settings),
        {"copy", 0, NULL,
         "make it a copy, which archives nothing and runs no subscriptions or jobs",
         .flag = &o->pg.copy},
        {"original", 0, NULL,
         "make it the original, which archives and runs jobs, and say what it lacks",
         .flag = &o->pg.original},
        {"isolated", 0, NULL,
         "block a copy's outgoing connections: foreign servers, dblink and programs reach neither "
         "the network nor other servers' sockets",
         .flag = &isolated},
        CMD_FOREIGN_SERVERS(&foreign_servers),
        {"port", 'p', "N",
         "the server's port. An original gets its configured one by default. A copy, or a server "
         "without a configured port, gets the first free one from 5433",
         .number = &port, .min = 1, .max = 65535},
        CMD_JSON(&o->json),
        CMD_SCRIPT(&o->script),
        {"switch-over", 0, NULL,
         "afterwards, stop the original and start the copy in its place, losing no commit; with "
         "CONNINFO, you are told when to stop it. VOLUME must be mounted",
         .flag = &o->switch_over, .refused_letter = 's'},
        {"logical", 'L', NULL, "copy one database with pg_dump, which needs no REPLICATION",
         .flag = &o->logical},
        {"replace", 'R', NULL,
         "replace an earlier import of a dump or a URL; its history and branches stay",
         .flag = &o->replace},
        {"update", 0, NULL, "bring an earlier export in DIR up to date", .flag = &o->update},
        CMD_URL_DATABASE(&o->database),
        CMD_URL_ROLE(&o->role),
        {"superuser", 'S', NULL, "make that role a superuser", .flag = &o->superuser},
        {"forget", 'F', NULL, "don't use the options of earlier imports", .flag = &o->forget},
        {"force", 0, NULL, "when an earlier import is replaced: even if it was changed since",
         .flag = &o->force},
        {"exclude-schema", 0, "NAME,...", "leave these schemas of a dump out", .take = take_names,
         .ctx = &o->excluded_schemas},
        {"exclude-extension", 0, "NAME,...", "leave these extensions of a dump out",
         .take = take_names, .ctx = &o->excluded_extensions},
        {"locale", 0, "NAME", "replaces the locales of a dump that this machine lacks",
         .text = &o->locale},
        {"keep-going", 0, NULL, "list the statements of a dump that fail, and load the rest",
         .flag = &o->keep_going},
        CMD_IGNORE(&o->consent),
        {0},
    };
    const int code = cmd_options_and_operands(
        cmd, argc, argv, options, (int)operands - o->operand_is_optional,
        o->takes_more_dumps ? argc : (int)operands,
        operands == 1 && !o->logical ? "which branch?" : pfs_path("it needs %s", cmd->usage).s);

    o->pg.port = (unsigned)port;
    if (code < 0 && argc - optind > (int)operands) {
        o->more_dumps = argv + optind + 1;
        o->n_more_dumps = (unsigned)(argc - optind) - operands;
    }
    if (code < 0 && isolated && cmd_pg_take_setting(&o->pg.settings, PFS_PG_ISOLATED "=on"))
        return cmd_fail(argv, CMD_FAILED);
    if (code < 0 && foreign_servers &&
        cmd_pg_take_setting(&o->pg.settings, PFS_PG_FOREIGN_SERVERS "=on"))
        return cmd_fail(argv, CMD_FAILED);
    if (code < 0 && o->pg.copy && o->pg.original)
        return cmd_usage_error(cmd, argv, "--copy and --original can't be combined");
    return code;
}
