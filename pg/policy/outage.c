#include "pg/policy/outage.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/path.h"
#include "base/proc_files.h"
#include "base/textfile.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/policy/listening.h"
#include "pg/policy/tuning_rules.h"
#include "pg/sql/sql.h"

/* --- before ----------------------------------------------------------------------------------- */

/* The short options of postgres, as the settings that it makes of them. A row with a value is for
 * arguments that begin with it; in the others, the argument completes the setting. */
static const struct {
    char letter;
    const char *value, *setting;
} short_options[] = {
    {'B', NULL, "shared_buffers="},
    {'c', NULL, ""},
    {'-', NULL, ""},
    {'d', "0", "log_min_messages=notice"},
    {'d', NULL, "log_min_messages=debug"},
    {'E', "", "log_statement=all"},
    {'e', "", "datestyle=euro"},
    {'F', "", "fsync=off"},
    {'f', "b", "enable_bitmapscan=off"},
    {'f', "h", "enable_hashjoin=off"},
    {'f', "i", "enable_indexscan=off"},
    {'f', "m", "enable_mergejoin=off"},
    {'f', "n", "enable_nestloop=off"},
    {'f', "o", "enable_indexonlyscan=off"},
    {'f', "s", "enable_seqscan=off"},
    {'f', "t", "enable_tidscan=off"},
    {'h', NULL, "listen_addresses="},
    {'i', "", "listen_addresses=*"},
    {'k', NULL, "unix_socket_directories="},
    {'l', "", "ssl=on"},
    {'N', NULL, "max_connections="},
    {'O', "", "allow_system_table_mods=on"},
    {'P', "", "ignore_system_indexes=on"},
    {'S', NULL, "work_mem="},
    {'s', "", "log_statement_stats=on"},
    {'t', "e", "log_executor_stats=on"},
    {'t', "pa", "log_parser_stats=on"},
    {'t', "pl", "log_planner_stats=on"},
    {'W', NULL, "post_auth_delay="},
};
#define WITH_ARGUMENT "BCcDdfhkNoprStW-"

/* Each level of -d adds to the ones below. */
static int add_debugging(struct pfs_pg_settings *s, int level)
{
    static const char *const all[] = {"log_connections=on",  "log_disconnections=on",
                                      "log_statement=all",   "debug_print_parse=on",
                                      "debug_print_plan=on", "debug_print_rewritten=on"};
    int err = 0;

    for (int i = 0; level > 0 && i <= level && i < 6 && !err; i++)
        err = pfs_pg_settings_add(s, "%s", all[i]);
    return err;
}

/* Those that aren't listed set nothing, or the directory and the port, which we know. */
static int add_option(struct pfs_pg_settings *s, char letter, const char *argument)
{
    const int err = letter == 'd' ? add_debugging(s, atoi(argument)) : 0;

    for (size_t i = 0; !err && i < sizeof(short_options) / sizeof(*short_options); i++) {
        const char *value = short_options[i].value;

        if (short_options[i].letter == letter &&
            (!value || strncmp(argument, value, strlen(value)) == 0))
            return pfs_pg_settings_add(s, "%s%s", short_options[i].setting, value ? "" : argument);
    }
    return err;
}

int pfs_pg_outage_read(FILE *f, struct pfs_pg_outage *o)
{
    char *arg = NULL, waiting = '\0'; /* the option whose argument comes next */
    size_t capacity = 0;
    int err = 0;

    if (getdelim(&arg, &capacity, '\0', f) <= 0)
        err = pfs_fail(PFS_EIO, "the command line of process %d can't be read", (int)o->pid);
    else if (*arg == '/')
        o->bindir = pfs_path("%.*s", (int)(strrchr(arg, '/') - arg), arg);
    while (!err && getdelim(&arg, &capacity, '\0', f) > 0) {
        const char *at = *arg == '-' && !waiting ? arg + 1 : "";

        if (waiting)
            err = add_option(&o->settings, waiting, arg);
        for (; !err && *at && !strchr(WITH_ARGUMENT, *at); at++)
            err = add_option(&o->settings, *at, "");
        if (!err && *at && at[1])
            err = add_option(&o->settings, *at, at + 1);
        waiting = *at && !at[1] ? *at : '\0';
    }
    free(arg);
    o->spec = (struct pfs_pg_spec){0};
    for (unsigned i = 0; i < o->settings.n && !o->spec.is_recorded; i++) {
        pfs_pg_spec_read(&o->spec, o->settings.all[i]);
        o->first_given = o->spec.is_recorded ? i + 1 : 0;
    }
    return err;
}

int pfs_pg_outage_note(const struct pfs_pg_server *server, struct pfs_pg_outage *out)
{
    const struct pfs_proc_path path = pfs_proc_path(server->pid, "cmdline");
    struct pfs_proc_file arguments = pfs_proc_open(path.s, '\0');
    int err;

    *out = (struct pfs_pg_outage){.pid = server->pid, .port = server->port};
    out->data = pfs_path("%s", server->data);
    err = arguments.f ? pfs_pg_outage_read(arguments.f, out) : pfs_fail_errno(errno, "%s", path.s);
    pfs_proc_close(&arguments);
    return err;
}

/* The file has one line: PROGRAM "ARGUMENT" "ARGUMENT". Quotes within an argument aren't
 * escaped. */
int pfs_pg_outage_of_last_start(const char *data, struct pfs_pg_outage *out)
{
    char *line = NULL, *to;
    size_t capacity = 0;
    FILE *f, *arguments;
    int err = pfs_pg_read_as_owner(data, "postmaster.opts", &f);

    *out = (struct pfs_pg_outage){0};
    if (err)
        return err == PFS_ENOENT ? 0 : err;
    if (getdelim(&line, &capacity, '\0', f) > 0 && strstr(line, " \"")) {
        to = strstr(line, " \"");
        *to++ = '\0';
        for (const char *from = to + 1; *from && strcmp(from, "\"\n") != 0;) {
            const bool is_between = strncmp(from, "\" \"", 3) == 0;

            *to++ = is_between ? '\0' : *from;
            from += is_between ? 3 : 1;
        }
        arguments = fmemopen(line, (size_t)(to - line), "r");
        err =
            arguments ? pfs_pg_outage_read(arguments, out) : pfs_fail(PFS_ENOMEM, "out of memory");
        if (arguments)
            fclose(arguments);
    }
    free(line);
    fclose(f);
    return err;
}

/* A reload keeps the old rules if the file has a mistake, but a start fails. A rule that has a type
 * as well as an error is accepted, and only can't match. */
static int check_hba(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_server server;
    char mistake[256] = "";

    pfs_pg_server_inspect(c->data, &server);
    if (server.ready)
        (void)!pfs_pg_sql_once(
            c, &server,
            "select 'line ' || line_number || ': ' || error from pg_hba_file_rules "
            "where error is not null and type is null",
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

/* To compute shared_memory_size, Postgres goes through most of its start, and takes the lock file.
 * That of a server which was killed isn't the configuration's fault. */
int pfs_pg_outage_check_start(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *given)
{
    const bool is_thorough = atoi(c->version) >= 15 && !pfs_exists(c->data, "postmaster.pid");
    const struct pfs_path config = pfs_path("--config_file=%s", c->config);
    const struct pfs_path data = pfs_path("--data_directory=%s", c->data);
    const char *args[2 * PFS_PG_SETTINGS_MAX + 8] = {
        "postgres", "-C", is_thorough ? "shared_memory_size" : "port", "-D", c->data};
    struct pfs_child child = {.args = args, .out = PFS_CHILD_NULL, .err = PFS_CHILD_CAPTURE};
    unsigned n = 5;
    int err;

    for (unsigned i = 0; i < given->n; i++) {
        args[n++] = "-c";
        args[n++] = given->all[i];
    }
    args[n++] = config.s;
    args[n] = data.s;
    err = pfs_pg_tool_start(c, &child);
    if (!err)
        err = pfs_child_wait(&child);
    if (err)
        return err;
    if (child.status != 0)
        err = pfs_fail_lines(
            PFS_EINVAL, "Postgres refuses its configuration:", pfs_textfile_trim(child.err_text));
    pfs_child_release(&child);
    return err;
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
    pfs_cancel_signal_set(&ignored);
    handle_ignored(SIG_IGN);
    sigprocmask(SIG_UNBLOCK, &ignored, NULL); /* blocked ones would stay pending */
}

void pfs_pg_outage_end(void)
{
    sigprocmask(SIG_BLOCK, &ignored, NULL);
    handle_ignored(SIG_DFL);
}

/* --- afterwards ------------------------------------------------------------------------------- */

/* Versions that made no record told the settings that they had chosen by their spelling. These may
 * no longer be safe, and the next start decides again. */
int pfs_pg_outage_given(const struct pfs_pg_outage *o, struct pfs_pg_settings *out)
{
    int err = 0;

    for (unsigned i = o->first_given; i < o->settings.n && !err; i++) {
        const char *setting = o->settings.all[i];

        if (o->spec.is_recorded || (strstr(setting, PFS_PG_CHOSEN_ADDRESSES) != setting &&
                                    !pfs_pg_tuning_has_added(setting)))
            err = pfs_pg_settings_add(out, "%s", setting);
    }
    return err;
}
