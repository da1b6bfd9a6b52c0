/* Loads a dump and scripts into a new database on a draft server (dev_apply.h). Scripts expect the
 * environment of the postgres container image: they log in without a password, as a superuser who
 * owns the database. So for the time of the load, the draft's private socket trusts all roles, and
 * the owner is a superuser. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/dev/config/dev_apply.h"
#include "base/beneath.h"
#include "base/notice.h"
#include "base/textfile.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/import/dump.h"
#include "pg/sql/sql_bulk.h"

#define RULES           "pg_hba.conf"
#define RULES_BYTES_MAX (1 << 20)
#define TRUST_RULE      "local all all trust # while pagefs dev loads a database\n"
#define ARGS_MAX        32

struct loading {
    const struct pfs_dev_server *server;
    const char *database, *owner;
};

/* --- scripts ---------------------------------------------------------------------------------- */

static const struct script_kind {
    const char *pattern;
    const char *decoder; /* or NULL */
    bool is_program;
} script_kinds[] = {
    {"*.sql", NULL, false},       {"*.sql.gz", "gzip", false}, {"*.sql.xz", "xz", false},
    {"*.sql.zst", "zstd", false}, {"*.sh", NULL, true},        {0},
};

static const struct script_kind *kind_of(const char *path)
{
    for (const struct script_kind *kind = script_kinds; kind->pattern; kind++)
        if (fnmatch(kind->pattern, path, FNM_CASEFOLD) == 0)
            return kind;
    return NULL;
}

/* Run a command in a script's directory, with variables that lead to the database. input: a command
 * whose output it reads; or NULL. */
static int run_connected(const struct loading *l, const char *script, const char *const *input,
                         const char *const *command)
{
    const char *path = getenv("PATH");
    const struct pfs_path dir = pfs_dump_parent(script);
    const struct pfs_path variables[] = {
        pfs_path("PATH=%s:%s", l->server->cluster->bindir, path ? path : "/usr/bin:/bin"),
        pfs_path("PGDATA=%s", l->server->cluster->data),
        pfs_path("PGHOST=%s", l->server->sockets),
        pfs_path("PGPORT=%u", l->server->port),
        pfs_path("PGUSER=%s", l->owner),
        pfs_path("PGDATABASE=%s", l->database),
        pfs_path("POSTGRES_USER=%s", l->owner),
        pfs_path("POSTGRES_DB=%s", l->database),
    };
    const char *args[ARGS_MAX] = {"env", "-C", dir.s, "-uPGHOSTADDR", "-uPGSERVICE"};
    size_t n = 0;

    while (args[n])
        n++;
    for (size_t i = 0; i < sizeof(variables) / sizeof(*variables); i++)
        args[n++] = variables[i].s;
    args[n++] = "nice"; /* env would take a command with a = in its path for a variable */
    args[n++] = "-n0";
    while (*command)
        args[n++] = *command++;
    if (input)
        return pfs_pg_run_pipe(NULL, PFS_CHILD_NULL, input, args, NULL);
    struct pfs_child child = {.args = args, .in = PFS_CHILD_NULL, .out = STDERR_FILENO};
    const int err = pfs_pg_tool_start(NULL, &child);

    return err ? err : pfs_pg_tool_wait(&child);
}

/* If a script leaves a transaction open, psql succeeds, but the work is rolled back. */
#define CHECK_COMMITTED                                                                            \
    "-cdo $$ begin if now() <> statement_timestamp() then raise 'the last transaction has no "     \
    "COMMIT'; end if; end $$"

/* psql can't read UTF-16, and silently skips the rest of a line after a NUL. */
static int check_encoding(const char *path, bool *is_utf16)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    char head[512];
    const ssize_t len = fd < 0 ? -1 : read(fd, head, sizeof(head));

    pfs_close_quietly(fd);
    if (len < 0)
        return pfs_fail_errno(errno, "%s", path);
    *is_utf16 = pfs_textfile_encoding(head, (size_t)len) != NULL;
    if (!*is_utf16 && memchr(head, '\0', (size_t)len))
        return pfs_fail(PFS_EINVAL, "%s is not text: " PFS_TEXTFILE_HAS_NUL, path);
    return 0;
}

static int run_sql(const struct loading *l, const char *path, const char *decoder)
{
    const char *const *decompress = PFS_ARGS(decoder, "-cd", path);
    const char *const *convert = PFS_ARGS("iconv", "-fUTF-16", "-tUTF-8", path);
    bool is_utf16 = false;
    const int err = decoder ? 0 : check_encoding(path, &is_utf16);
    const char *const *input = decoder ? decompress : is_utf16 ? convert : NULL;

    return err ? err
               : run_connected(l, path, input,
                               PFS_ARGS("psql", "-Xqw", "-o/dev/null", "-vON_ERROR_STOP=1", "-f",
                                        input ? "-" : path, CHECK_COMMITTED));
}

static int run_script(const struct loading *l, const char *path)
{
    const struct script_kind *kind = kind_of(path);
    int err;

    if (!kind)
        return pfs_fail(PFS_EINVAL, "%s isn't *.sql, *.sql.gz, *.sql.xz, *.sql.zst or *.sh", path);
    if (kind->is_program && access(path, X_OK) != 0)
        return pfs_fail(PFS_EACCES, "%s isn't executable: run chmod +x on it", path);
    pfs_notice("running %s", path);
    if (kind->is_program)
        err = run_connected(l, path, NULL, PFS_ARGS(path));
    else
        err = run_sql(l, path, kind->decoder);
    return err == PFS_EIO ? pfs_fail(err, "%s has failed, and nothing of it is kept", path) : err;
}

static int is_visible(const struct dirent *file)
{
    return *file->d_name != '.';
}

/* Run one script, or those of a directory in the order of their names. */
static int run_scripts(const struct loading *l, const char *path)
{
    struct dirent **files;
    const int n = scandir(path, &files, is_visible, alphasort);
    int err = 0;

    if (n < 0)
        return errno == ENOTDIR ? run_script(l, path) : pfs_fail_errno(errno, "%s", path);
    for (int i = 0; i < n; i++) {
        const struct pfs_path file = pfs_path("%s/%s", path, files[i]->d_name);

        if (!err && kind_of(file.s))
            err = run_script(l, file.s);
        else if (!err)
            pfs_notice("ignoring %s", file.s);
        free(files[i]);
    }
    free(files);
    return err;
}

/* --- the load --------------------------------------------------------------------------------- */

static int load_dump(const struct loading *l, const char *path)
{
    const struct pfs_path port = pfs_path("%u", l->server->port);
    const struct pfs_dump_target target = {port.s, l->owner, l->database};
    struct pfs_pg_import im = {.from = *l->server->cluster,
                               .transfer.to = *l->server->cluster,
                               .private_dir = l->server->sockets,
                               .backup = path};

    return pfs_dump_into(&im, &target);
}

static int load_all(const struct loading *l, const struct pfs_dev_spec *d)
{
    const struct pfs_dev_entry *dump = pfs_dev_spec_find(d, PFS_DEV_KEY_DUMP, l->database);
    int err = dump ? load_dump(l, dump->value) : 0;

    if (err)
        return pfs_context(err, "%s", dump->where);
    for (const struct pfs_dev_entry *e = d->entries; e; e = e->next) {
        err = pfs_dev_entry_is(e, PFS_DEV_KEY_INIT, l->database) ? run_scripts(l, e->value) : 0;
        if (err)
            return pfs_context(err, "%s", e->where);
    }
    return 0;
}

/* Add or remove the rule. Other lines stay, since a script may have added some. */
static int set_trust(const struct pfs_pg_cluster *c, struct pfs_pg_session *s, bool trusts)
{
    const size_t len = strlen(TRUST_RULE);
    struct pfs_buf text;
    int err = 0;

    pfs_buf_init(&text, RULES_BYTES_MAX);
    if (trusts)
        err = pfs_buf_add(&text, TRUST_RULE, len);
    if (!err)
        err = pfs_textfile_read_in(c->data, RULES, &text);
    char *rule = err || trusts ? NULL : strstr((char *)text.data, TRUST_RULE);

    if (rule)
        memmove(rule, rule + len, strlen(rule + len) + 1);
    if (!err)
        err = pfs_pg_replace_as_owner(c, RULES, (char *)text.data);
    pfs_buf_release(&text);
    return err ? err : pfs_pg_sql(s, "select pg_reload_conf()", NULL, NULL, 0);
}

/* *undo is the statement that gives the owner its own attributes again. */
static int begin(const struct loading *l, struct pfs_path *undo)
{
    struct pfs_pg_session *s;
    int err = pfs_dev_connect(l->server, l->database, &s);

    if (!err)
        err = pfs_pg_sql(s,
                         "select format('alter role %I %ssuperuser %slogin', rolname, case when "
                         "not rolsuper then 'no' end, case when not rolcanlogin then 'no' end) "
                         "from pg_roles where rolname = $1",
                         l->owner, undo->s, sizeof(undo->s));
    if (!err)
        err = pfs_dev_run_generated(s, "select format('alter role %I superuser login', $1::text)",
                                    PFS_ARGS(l->owner));
    if (!err)
        err = set_trust(l->server->cluster, s, true);
    pfs_pg_sql_close(&s);
    return err;
}

static int finish(const struct loading *l, const char *undo)
{
    struct pfs_pg_session *s;
    int err = pfs_dev_connect(l->server, l->database, &s);

    if (!err)
        err = pfs_pg_sql_runf(s, "%s", undo);
    if (!err)
        err = set_trust(l->server->cluster, s, false);
    pfs_pg_sql_close(&s);
    return err;
}

/* After an error nothing needs to be undone, since the draft is discarded. */
int pfs_dev_load(const struct pfs_dev_server *draft, const struct pfs_dev_spec *d,
                 const char *database, const char *owner)
{
    const struct loading l = {draft, database, owner};
    struct pfs_path undo;
    int err = begin(&l, &undo);

    if (!err)
        err = load_all(&l, d);
    return err ? err : finish(&l, undo.s);
}
