#include "pg/process/single_user.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/cancel.h"
#include "pg/cluster/owner.h"

#define MESSAGE_BYTES 600

/* Left out are those whose DROP DATABASE was interrupted, and template0 as initdb has made it. */
#define DATABASE "database:"
static const char list_databases[] =
    "select '" DATABASE "' || oid || ':' || encode(namesend(datname), 'hex') "
    "from pg_database "
    "where datconnlimit <> -2 and datname <> current_database() "
    "and (datname <> 'template0' or datallowconn)\n";

/* Postgres may end with 0 after a signal, so the last statement shows that all have run. */
#define DONE "all statements have run"

static int outcome(const struct pfs_pg_single *j, const struct pfs_child *child)
{
    const size_t len = strlen(child->err_text);
    const char *tail = child->err_text + (len > MESSAGE_BYTES ? len - MESSAGE_BYTES : 0);

    if (child->status <= 0 && strstr(child->out_text, DONE))
        return 0;
    if (pfs_is_canceled())
        return pfs_fail(PFS_ECANCELED, "interrupted");
    return pfs_fail_lines(PFS_EIO, j->failure, tail);
}

int pfs_pg_single_run(const struct pfs_pg_single *j, const char *database, const char *sql,
                      char **output)
{
    /* Only a prepared transaction can have a lock, and nobody would end it. Nor would a standby
     * ever confirm a commit. */
    static const char *const ours[] = {"exit_on_error=on",
                                       "search_path=",
                                       "client_encoding=SQL_ASCII",
                                       "default_transaction_read_only=off",
                                       "statement_timeout=0",
                                       "lock_timeout=1s",
                                       "synchronous_standby_names=",
                                       "huge_pages=off",
                                       "session_preload_libraries=",
                                       "local_preload_libraries=",
                                       "log_destination=stderr",
                                       "log_statement=none",
                                       "log_min_error_statement=panic",
                                       PFS_PG_SINGLE_SPEC};
    enum { OURS = sizeof(ours) / sizeof(*ours) };
    const struct pfs_pg_cluster *c = j->cluster;
    const struct pfs_path program = pfs_path("%s/postgres", c->bindir);
    const struct pfs_path config = pfs_path("config_file=%s", c->config);
    /* The configuration may name the directory of the cluster that this one has replaced. */
    const struct pfs_path data = pfs_path("data_directory=%s", c->data);
    const char *args[11 + 2 * (PFS_PG_SETTINGS_MAX + OURS)] = {program.s, "--single", "-D",
                                                               c->data,   "-c",       config.s};
    struct pfs_child child = {.args = args,
                              .dir = "/",
                              .in = memfd_create("statements", MFD_CLOEXEC),
                              .out = PFS_CHILD_CAPTURE,
                              .err = PFS_CHILD_CAPTURE,
                              .fourth = c->sandbox.pin,
                              .group = PFS_CHILD_OWN_SESSION,
                              .death_signal = SIGKILL, /* during recovery it ignores others */
                              .cancelable = true};
    unsigned n = 6;
    int err;

    for (unsigned i = 0; i < j->settings->n + OURS; i++) {
        args[n++] = "-c";
        args[n++] = i < j->settings->n ? j->settings->all[i] : ours[i - j->settings->n];
    }
    args[n++] = "-c";
    args[n++] = data.s;
    args[n++] = "--";
    args[n] = database;
    if (child.in < 0 || dprintf(child.in, "%sselect '" DONE "'\n", sql) < 0 ||
        lseek(child.in, 0, SEEK_SET) != 0)
        err = pfs_fail_errno(errno, "writing statements for Postgres");
    else
        err = pfs_pg_owner_start(c, pfs_pg_server_stale_pid(c).s, &child);
    if (child.in >= 0)
        close(child.in);
    if (err || (err = pfs_child_wait(&child)))
        return err;
    err = outcome(j, &child);
    if (!err && output && !(*output = strdup(child.out_text)))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_child_release(&child);
    return err;
}

/* Each of the databases that initdb makes may have been dropped. The first failure is reported. */
static int run_anywhere(const struct pfs_pg_single *j, const char *sql, char **output)
{
    int err = pfs_pg_single_run(j, "template1", sql, output);
    const struct pfs_error why = pfs_err_save();

    if (err != PFS_EIO)
        return err;
    if (pfs_pg_single_run(j, "postgres", sql, output) == 0 ||
        pfs_pg_single_run(j, "template0", sql, output) == 0)
        return 0;
    return pfs_err_restore(err, &why);
}

unsigned long pfs_pg_single_next(const char **at, const char *label, char name[PFS_PG_NAME_BYTES])
{
    char *end = *at ? strstr(*at, label) : NULL;
    const unsigned long oid = end ? strtoul(end + strlen(label), &end, 10) : 0;
    unsigned len = 0;

    if (!oid)
        return 0;
    for (end += *end == ':'; len < PFS_PG_NAME_BYTES - 1 && isxdigit((unsigned char)*end) && end[1];
         end += 2)
        name[len++] = (char)strtoul((char[]){end[0], end[1], '\0'}, NULL, 16);
    name[len] = '\0';
    *at = end;
    return oid;
}

struct pfs_path pfs_pg_single_line(const char *statement)
{
    struct pfs_path line = pfs_path("%s", statement);

    for (char *at = line.s; (at = strchr(at, '\n')) && at[1];)
        *at = ' ';
    return line;
}

int pfs_pg_single_everywhere(const struct pfs_pg_single *j, const char *shared, const char *each,
                             pfs_pg_database_test *is_needed, char **output)
{
    char name[PFS_PG_NAME_BYTES];
    unsigned long oid;
    int err;

    *output = NULL;
    err = run_anywhere(j, pfs_path("%s%s%s", shared, each, *each ? list_databases : "").s, output);
    for (const char *at = *output; !err && (oid = pfs_pg_single_next(&at, DATABASE, name));)
        if (is_needed(j->cluster, pfs_path("%s/base/%lu", j->cluster->data, oid).s))
            err = pfs_pg_single_run(j, name, each, NULL);
    return err;
}
