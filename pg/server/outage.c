#include "pg/server/outage.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/interrupt.h"
#include "base/path.h"
#include "pg/server/copy_settings.h"
#include "pg/server/listening.h"
#include "pg/server/run_tool.h"
#include "pg/server/sql.h"
#include "pg/server/tuning.h"

/* --- before ----------------------------------------------------------------------------------- */

/* What comes before the argument of an option of postgres to make a setting of it; or NULL. */
static const char *setting_of(const char *option)
{
    static const char *const all[][2] = {{"-c", ""},
                                         {"-h", "listen_addresses="},
                                         {"-k", "unix_socket_directories="},
                                         {"-B", "shared_buffers="},
                                         {"-N", "max_connections="}};

    for (unsigned i = 0; i < sizeof(all) / sizeof(*all); i++)
        if (strncmp(option, all[i][0], 2) == 0)
            return all[i][1];
    return NULL;
}

static int read_arguments(FILE *f, struct pfs_pg_outage *o)
{
    const char *name = NULL;
    char *arg = NULL;
    size_t room = 0;
    int err = 0;

    if (getdelim(&arg, &room, '\0', f) <= 0)
        err = pfs_fail(PFS_EIO, "the command line of process %d can't be read", (int)o->pid);
    else if (*arg == '/')
        o->bindir = pfs_path("%.*s", (int)(strrchr(arg, '/') - arg), arg);
    while (!err && getdelim(&arg, &room, '\0', f) > 0) {
        const char *own = strncmp(arg, "--", 2) == 0 ? "" : setting_of(arg);

        if (name || (own && arg[2]))
            err =
                pfs_pg_settings_add(&o->settings, "%s%s", name ? name : own, name ? arg : arg + 2);
        name = !name && own && !arg[2] ? own : NULL;
    }
    free(arg);
    return err;
}

int pfs_pg_outage_note(const struct pfs_pg_server *server, struct pfs_pg_outage *out)
{
    const struct pfs_path path = pfs_path("/proc/%d/cmdline", (int)server->pid);
    FILE *f = fopen(path.s, "re");
    int err;

    *out = (struct pfs_pg_outage){.pid = server->pid, .port = server->port};
    out->data = pfs_path("%s", server->data);
    if (!f)
        return pfs_fail_errno(errno, "%s", path.s);
    err = read_arguments(f, out);
    fclose(f);
    return err;
}

/* A reload keeps the old rules if the file has a mistake, but a start fails. */
static int check_hba(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_server server;
    char mistake[256] = "";

    pfs_pg_server_look(c->data, &server);
    if (server.ready)
        (void)!pfs_pg_sql_once(
            c, &server,
            "select 'line ' || line_number || ': ' || error from pg_hba_file_rules "
            "where error is not null and error not like 'hostssl record cannot match%' "
            "and error not like 'hostgssenc record cannot match%'",
            mistake, sizeof(mistake));
    return *mistake
               ? pfs_fail(PFS_EINVAL, "Postgres would not start with its pg_hba.conf: %s", mistake)
               : 0;
}

int pfs_pg_outage_check_config(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s)
{
    const struct pfs_path config = pfs_path("config_file=%s", c->config);
    const char *args[2 * PFS_PG_SETTINGS_MAX + 8] = {"postgres", "-C", "port",  "-D",
                                                     c->data,    "-c", config.s};
    char port[16];

    for (unsigned i = 0; i < s->n; i++) {
        args[7 + 2 * i] = "-c";
        args[8 + 2 * i] = s->all[i];
    }
    if (pfs_pg_tool_last_line(c, args, port, sizeof(port)) && *port)
        return check_hba(c);
    (void)!pfs_pg_run_tool(c, args); /* once more, for its message */
    return pfs_fail(PFS_EINVAL, "Postgres would not start with the settings for %s; see above",
                    c->data);
}

static sigset_t ignored; /* during the outage */

static void handle_ignored(void (*handler)(int))
{
    for (int number = 1; number < NSIG; number++)
        if (sigismember(&ignored, number) == 1)
            signal(number, handler);
}

void pfs_pg_outage_begin(void)
{
    pfs_interrupt_signals(&ignored);
    handle_ignored(SIG_IGN);
    sigprocmask(SIG_UNBLOCK, &ignored, NULL); /* blocked ones would stay pending */
}

void pfs_pg_outage_end(void)
{
    sigprocmask(SIG_BLOCK, &ignored, NULL);
    handle_ignored(SIG_DFL);
}

/* --- afterwards ------------------------------------------------------------------------------- */

static bool has_setting(const struct pfs_pg_outage *o, const char *setting)
{
    for (unsigned i = 0; i < o->settings.n; i++)
        if (strcmp(o->settings.all[i], setting) == 0)
            return true;
    return false;
}

/* The option with which a server gets the part that it had; NULL: it takes none. Only copies and
 * their replicas are started without jobs and archive, and only replicas follow new
 * timelines. */
static const char *part_of(const struct pfs_pg_outage *o)
{
    if (!has_setting(o, "archive_mode=off") || !has_setting(o, PFS_PG_COPY_SIGN))
        return "--original";
    return has_setting(o, "recovery_target_timeline=latest") ? NULL : "--copy";
}

int pfs_pg_outage_start(const struct pfs_pg_outage *o, const char *volume, const char *branch,
                        const char *pgdata, bool unchanged)
{
    const struct pfs_path data = pfs_path("/%s", pgdata + strspn(pgdata, "/"));
    const struct pfs_path port = pfs_path("%u", o->port);
    const char *args[2 * PFS_PG_SETTINGS_MAX + 14] = {PFS_SELF, "pg", "start", branch, "-V",
                                                      volume,   "-D", data.s,  "-p",   port.s};
    unsigned n = 10;

    if (*o->bindir.s) {
        args[n++] = "--pg-bindir";
        args[n++] = o->bindir.s;
    }
    for (unsigned i = 0; i < o->settings.n; i++) {
        if (!unchanged && strstr(o->settings.all[i], PFS_PG_CHOSEN_ADDRESSES) == o->settings.all[i])
            continue; /* the branch may be a copy of the past by now */
        if (pfs_pg_tuning_has_added(o->settings.all[i]))
            continue; /* they may no longer be safe, and the new start decides again */
        args[n++] = "--set";
        args[n++] = o->settings.all[i];
    }
    args[n] = unchanged ? part_of(o) : o->part;
    return pfs_pg_run_tool(NULL, args);
}

int pfs_pg_outage_start_outside(const struct pfs_pg_outage *o, const struct pfs_pg_cluster *c)
{
    struct pfs_pg_settings s = {0};
    struct pfs_pg_server server;
    struct pfs_pg_child child;
    int err;

    if (*pfs_pg_debian_name(c).s)
        return pfs_pg_debian_start(c, &server);
    err = pfs_pg_settings_append(&s, &o->settings);
    if (!err)
        err = pfs_pg_settings_add(&s, "port=%u", o->port);
    if (!err)
        err = pfs_pg_server_spawn(c, &s, c->data, false, &child);
    pfs_pg_settings_release(&s);
    return err ? err : pfs_pg_server_wait(c, &child, NULL, &server);
}
