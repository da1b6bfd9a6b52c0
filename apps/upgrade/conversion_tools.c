/* Runs Postgres' programs for a conversion: initdb, and pg_upgrade or pg_dumpall. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/upgrade/conversion_impl.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/notice.h"
#include "base/progress.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/cluster/spec.h"

#define JOBS_MAX       8 /* each takes a connection */
#define FINDINGS_BYTES 3000
/* Steps that have succeeded, and advice about files that are about to be deleted. */
#define NOISE                                                                                      \
    " ok$|^-+$|^Performing|^ +/|^Consult|^the probable|re-initdb|^new cluster before|^Failure"

int pfs_conversion_initdb(const struct pfs_converter *v)
{
    const struct pfs_path program = pfs_path("%s/initdb", v->new.bindir);
    const char *args[PFS_PG_SETTINGS_MAX + 9] = {
        program.s, "--no-sync", "--auth=peer", "--locale=C", "-U", v->superuser, "-D", v->new.data};
    struct pfs_child child = {.args = args, .out = PFS_CHILD_NULL};
    int err = pfs_pg_remove_tree_as_owner(&v->old, v->new.data);

    memcpy(args + 8, v->initdb.all, v->initdb.n * sizeof(*args));
    if (!err)
        err = pfs_pg_tool_start(&v->new, &child);
    return err ? err : pfs_pg_tool_wait(&child);
}

/* --- pg_upgrade ------------------------------------------------------------------------------- */

/* Show the output of a program, indented. Returns whether it has this word. */
static bool show(const struct pfs_converter *v, const char *const *args, const char *word)
{
    struct pfs_child child = {
        .args = args, .out = PFS_CHILD_CAPTURE, .capture_max = FINDINGS_BYTES};
    bool has_word;

    if (pfs_pg_tool_start(&v->old, &child) || pfs_child_wait(&child))
        return false;
    has_word = word && strstr(child.out_text, word);
    for (char *rest = child.out_text; rest;) {
        const char *line = strsep(&rest, "\n");

        if (*line)
            pfs_notice("    %s", line);
    }
    pfs_child_release(&child);
    return has_word;
}

/* pg_upgrade refers to lists and logs that go away with the branch, so show those, too. */
static int explain_failure(const struct pfs_converter *v)
{
    const struct pfs_path output = pfs_path("%s/" PFS_CONVERSION_OUTPUT, v->work.s);
    const char *hint = "";

    pfs_notice("pg_upgrade says:");
    show(v, PFS_ARGS("grep", "-avE", NOISE, output.s), NULL);
    show(v, PFS_ARGS("grep", "-arh", "--include=*.txt", "", v->work.s), NULL);
    if (show(v,
             PFS_ARGS("grep", "-arhE", "-m3", "--include=pg_upgrade*.log",
                      "error:|^psql:.*ERROR:|FATAL:|^Command was", v->work.s),
             "pg_attver"))
        hint =
            ": this release of the old version has a fix that the new one lacks. Install the new "
            "version's latest minor release, or choose another version";
    return pfs_fail(PFS_EIO, "pg_upgrade can't convert the cluster%s", hint);
}

static void quit_if_ready(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_server server;

    pfs_pg_server_inspect(c->data, &server);
    if (server.ready)
        pfs_pg_server_shut_down(server.pid, SIGQUIT);
}

/* pg_upgrade is never sent a signal, not even if we are killed, since it would leave its server
 * behind. An interrupt ends that server instead, so that pg_upgrade fails. */
static void await_pg_upgrade(const struct pfs_converter *v, pid_t pid)
{
    struct pfs_progress progress;

    pfs_progress_start(&progress, true);
    while (!pfs_child_has_ended(pid)) {
        if (pfs_is_canceled()) {
            quit_if_ready(&v->old);
            quit_if_ready(&v->new);
        }
        pfs_progress_waiting(&progress, "pg_upgrade");
        pfs_pg_pause();
    }
    pfs_progress_clear(&progress);
}

/* These pass through two shells, so they name the file relative to pg_upgrade's working
 * directory. The spec tells the mount that pagefs has prepared the server. */
static struct pfs_path server_options(const struct pfs_pg_cluster *c)
{
    const struct pfs_pg_spec spec = {PFS_PG_COPY, PFS_PG_PRIMARY, PFS_PG_BY_COMMAND, false};

    return pfs_path("-c config_file=%s.conf -c %s", c->version, pfs_pg_spec_setting(&spec).s);
}

/* Its output is filtered, and so must be in English. --retain keeps its lists and logs. */
int pfs_conversion_link(const struct pfs_converter *v)
{
    const struct pfs_path program = pfs_path("%s/pg_upgrade", v->new.bindir);
    const struct pfs_path jobs =
        pfs_path("%u", (unsigned)pfs_min64((uint64_t)sysconf(_SC_NPROCESSORS_ONLN), JOBS_MAX));
    const struct pfs_path old_options = server_options(&v->old);
    const struct pfs_path new_options = server_options(&v->new);
    struct pfs_child child = {
        .args =
            PFS_ARGS("env", "-C", v->work.s, "LANGUAGE=C", program.s, "--link", "--retain", "-j",
                     jobs.s, "-U", v->superuser, "-s", v->how->private_dir, "-b", v->old.bindir,
                     "-B", v->new.bindir, "-d", v->old.data, "-D", v->new.data, "-o", old_options.s,
                     "-O", new_options.s, atoi(v->new.version) >= 15 ? "--no-sync" : NULL),
        .dir = "/",
        .in = PFS_CHILD_NULL,
        .group = PFS_CHILD_OWN_SESSION};
    int err;

    pfs_pg_owner_begin(&v->old);
    err = pfs_pg_open_as_owner(v->work.s, PFS_CONVERSION_OUTPUT, O_WRONLY | O_CREAT, &child.out);
    pfs_pg_owner_end();
    if (err)
        return err;
    child.err = child.out;
    err = pfs_pg_owner_start(&v->old, NULL, &child);
    close(child.out);
    if (err)
        return err;
    await_pg_upgrade(v, child.pid);
    err = pfs_pg_tool_wait(&child);
    if (!err)
        return pfs_conversion_show_warnings(v);
    return err == PFS_EIO ? explain_failure(v) : err;
}

/* --- pg_dumpall ------------------------------------------------------------------------------- */

/* The dump would drop and create the role that loads it. */
static int load(const struct pfs_converter *v, const char *dump)
{
    const struct pfs_path psql = pfs_path("%s/psql", v->new.bindir);
    const struct pfs_path filter =
        pfs_path("1,/^.connect/{/^(DROP ROLE IF EXISTS|CREATE ROLE) \"?%s\"?;$/d}", v->superuser);

    return pfs_pg_run_pipe(&v->new, PFS_CHILD_NULL, PFS_ARGS("sed", "-E", filter.s, dump),
                           PFS_ARGS(psql.s, "-Xq", "-o/dev/null", "-vON_ERROR_STOP=1", "-h",
                                    v->how->private_dir, "-p", PFS_CONVERSION_PORT, "-U",
                                    v->superuser,
                                    "dbname=postgres options=--client_min_messages=warning"),
                           NULL);
}

/* The old pg_dumpall knows what its minor release has added, which the new one may not. */
int pfs_conversion_dump(const struct pfs_converter *v)
{
    const struct pfs_path dump = pfs_path("%s/dump.sql", v->work.s);
    int err = pfs_conversion_start(&v->old, NULL);

    if (!err)
        err =
            pfs_pg_run_tool(&v->old, PFS_ARGS("pg_dumpall", "--clean", "--if-exists", "--no-sync",
                                              "-h", v->how->private_dir, "-p", PFS_CONVERSION_PORT,
                                              "-U", v->superuser, "-f", dump.s));
    err = pfs_conversion_stop(&v->old, err);
    if (!err)
        err = pfs_conversion_start(&v->new, NULL);
    if (!err)
        err = load(v, dump.s);
    return pfs_conversion_stop(&v->new, err);
}
