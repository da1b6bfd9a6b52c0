/* pg_upgrade runs on a branch of each database, which then takes its place. With --link it
 * moves no rows, so databases go on sharing their pages; and it can't harm the original.
 * Where it fails, the cluster is dumped and loaded instead. */
#include "tools/dev/dev_upgrade.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/interrupt.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/import/import.h"
#include "tools/dev/dev_database.h"

#define WORK    "~upgrade" /* that branch */
#define WORK_NS (7 * 86400 * PFS_NS_PER_S)

struct upgrade {
    struct dev_project *project;
    struct pfs_pg_cluster programs; /* the new ones */
    const char *old_bindir;
};

static int find_programs(struct pfs_pg_cluster *c, const char *bindir)
{
    char version[256];
    int err = pfs_pg_import_owner(c);

    if (!err)
        err = pfs_pg_cluster_programs(c, bindir);
    if (!err)
        err = pfs_pg_cluster_ask(c, version, sizeof(version), "postgres", "--version", NULL);
    if (!err)
        snprintf(c->version, sizeof(c->version), "%d",
                 atoi(version + strcspn(version, "0123456789")));
    return err;
}

/* --- one cluster ------------------------------------------------------------------------------ */

/* Create the new cluster as an import does. Since Postgres 18, initdb turns checksums on. */
static int make_cluster(const struct pfs_pg_cluster *old, const struct pfs_pg_cluster *new)
{
    char checksums[8];
    int err = pfs_pg_cluster_setting(old, "data_checksums", checksums, sizeof(checksums));
    const char *option = !err && strcmp(checksums, "on") == 0 ? "--data-checksums"
                         : atoi(new->version) >= 18           ? "--no-data-checksums"
                                                              : NULL;

    if (!err)
        err = pfs_pg_run_pipe(new, PFS_CHILD_NULL,
                              PFS_ARGS("initdb", "-N", "-EUTF8", "--locale=C.UTF-8", "--auth=peer",
                                       "-D", new->data, option),
                              PFS_ARGS("cat"), NULL);
    for (const char *const *name = PFS_ARGS("postgresql.conf", "postgresql.auto.conf",
                                            "pg_hba.conf", "pg_ident.conf", PFS_PG_DUMP_MARK);
         !err && *name; name++)
        if (pfs_exists(old->data, *name))
            err = pfs_pg_run_tool(new,
                                  PFS_ARGS("cp", pfs_path("%s/%s", old->data, *name).s, new->data));
    return err;
}

/* pg_upgrade writes files in its working directory. */
static int run_pg_upgrade(const struct pfs_pg_cluster *old, const struct pfs_pg_transfer *t,
                          const char *sockets)
{
    const struct pfs_path program = pfs_path("%s/pg_upgrade", t->to.bindir);
    struct pfs_child child = {.args = PFS_ARGS("env", "-C", t->work.s, program.s, "--link",
                                               "--no-sync", "-b", old->bindir, "-B", t->to.bindir,
                                               "-d", old->data, "-D", t->to.data, "-s", sockets),
                              .in = PFS_CHILD_NULL,
                              .out = PFS_CHILD_CAPTURE};
    int err = pfs_pg_tool_start(old, &child);

    if (err)
        return err;
    err = pfs_pg_tool_wait(&child);
    pfs_child_release(&child);
    return err;
}

static int start_privately(const struct pfs_pg_cluster *c, const char *sockets, const char *port)
{
    const struct pfs_path options =
        pfs_path("-c listen_addresses= -c fsync=off -k %s -p %s", pfs_shell_word(sockets).s, port);

    return pfs_pg_run_tool(c, PFS_ARGS("pg_ctl", "start", "-sw", "-D", c->data, "-o", options.s,
                                       "-l", pfs_path("%s/" PFS_PG_SERVER_LOG, c->data).s));
}

/* Returns `err` if that is an error. */
static int stop_privately(const struct pfs_pg_cluster *c, int err)
{
    const struct pfs_error why = pfs_err_save();
    int stop_err = 0;

    pfs_forget_interrupt();
    if (pfs_exists(c->data, "postmaster.pid"))
        stop_err = pfs_pg_run_tool(c, PFS_ARGS("pg_ctl", "stop", "-sw", "-t3600", "-D", c->data));
    return err ? pfs_err_restore(err, &why) : stop_err;
}

/* The dump would drop and create the role that loads it. */
static int load(const struct pfs_pg_cluster *new, const char *dump, const char *sockets)
{
    const struct pfs_path psql = pfs_path("%s/psql", new->bindir);
    const struct pfs_path filter =
        pfs_path("1,/^.connect/{/^(DROP ROLE IF EXISTS|CREATE ROLE) \"?%s\"?;$/d}", new->user);

    return pfs_pg_run_pipe(new, PFS_CHILD_NULL, PFS_ARGS("sed", "-E", filter.s, dump),
                           PFS_ARGS(psql.s, "-Xq", "-o/dev/null", "-vON_ERROR_STOP=1", "-h",
                                    sockets, "-p2",
                                    "dbname=postgres options=--client_min_messages=warning"),
                           NULL);
}

/* The old pg_dumpall knows what its minor release has added, which the new one may not. */
static int dump_and_load(const struct pfs_pg_cluster *old, const struct pfs_pg_transfer *t,
                         const char *sockets)
{
    const struct pfs_path dump = pfs_path("%s/dump.sql", t->work.s);
    int err = start_privately(old, sockets, "1");

    if (!err)
        err = pfs_pg_run_tool(old, PFS_ARGS("pg_dumpall", "--clean", "--if-exists", "--no-sync",
                                            "-h", sockets, "-p1", "-f", dump.s));
    err = stop_privately(old, err);
    if (err)
        return err;
    err = start_privately(&t->to, sockets, "2");
    if (!err)
        err = load(&t->to, dump.s, sockets);
    if (!err)
        err = pfs_pg_run_tool(old, PFS_ARGS("rm", dump.s));
    return stop_privately(&t->to, err);
}

static int begin_anew(const struct pfs_pg_cluster *old, const struct pfs_pg_transfer *t)
{
    const int err = pfs_pg_transfer_clear(t);

    return err ? err : make_cluster(old, &t->to);
}

static int carry_over(const struct pfs_pg_cluster *old, const struct pfs_pg_transfer *t,
                      const char *sockets)
{
    int err = begin_anew(old, t);

    if (err)
        return err;
    err = run_pg_upgrade(old, t, sockets);
    if (err != PFS_EIO) /* it has succeeded, or was interrupted */
        return err;
    pfs_notice(
        "pg_upgrade can't convert it, so it is dumped and loaded, which takes its full size");
    err = begin_anew(old, t);
    return err ? err : dump_and_load(old, t, sockets);
}

/* pg_upgrade has reset the WAL, and `pg log` can't read across that. It treats a new directory as a
 * new cluster, whose history begins here, so move the files into one. */
static int renew_directory(const struct pfs_pg_transfer *t)
{
    const struct pfs_path used = pfs_path("%s/used", t->work.s);
    int err = pfs_pg_run_tool(&t->to, PFS_ARGS("mv", t->to.data, used.s));

    if (!err)
        err = pfs_pg_run_tool(&t->to, PFS_ARGS("mkdir", "-m700", t->to.data));
    return err ? err
               : pfs_pg_run_tool(&t->to, PFS_ARGS("find", used.s, "-mindepth", "1", "-maxdepth",
                                                  "1", "-exec", "mv", "-t", t->to.data, "{}", "+"));
}

static int convert(const struct upgrade *u, const struct pfs_pg_cluster *old)
{
    struct pfs_path sockets = pfs_path("%s/pagefs-XXXXXX", dev_socket_dir());
    struct pfs_pg_transfer t;
    int err = pfs_pg_transfer_begin(old, dev_root(u->project, WORK).s, true, &t);

    strcpy(t.to.bindir, u->programs.bindir);
    strcpy(t.to.version, u->programs.version);
    if (!err && (!mkdtemp(sockets.s) || chown(sockets.s, old->uid, (gid_t)-1) != 0))
        err = pfs_fail_errno(errno, "%s", sockets.s);
    if (!err)
        err = carry_over(old, &t, sockets.s);
    (void)rmdir(sockets.s);
    if (!err)
        err = renew_directory(&t);
    if (!err)
        err = pfs_pg_transfer_finish(&t);
    pfs_pg_transfer_release(&t);
    return err;
}

/* pg_upgrade wants a cluster that was shut down, and leaves one without statistics. */
static int upgrade_work(const struct upgrade *u, struct pfs_dev_choices *choices)
{
    const struct dev_project *p = u->project;
    const char *old_bindir = u->old_bindir ? u->old_bindir : choices->bindir;
    struct pfs_pg_started at = {0};
    int err = dev_server_start(p, WORK, old_bindir, &at);

    if (!err)
        err = dev_server_stop(p, WORK);
    if (!err)
        err = convert(u, &at.cluster);
    if (!err)
        err = dev_server_start(p, WORK, u->programs.bindir, &at);
    if (!err)
        err = pfs_pg_run_tool(&at.cluster, PFS_ARGS("vacuumdb", "-aZq", "-h", at.server.sockets,
                                                    "-p", pfs_path("%u", at.server.port).s));
    if (!err)
        err = dev_server_stop(p, WORK);
    if (!err) /* so that a newer dump may replace an import */
        err = pfs_pg_remove_as_owner(&at.cluster, "postmaster.opts");
    if (err)
        return err;
    PFS_SET_TEXT(choices->bindir, u->programs.bindir);
    if (*choices->options.bindir) /* or the next import would go back to the old version */
        PFS_SET_TEXT(choices->options.bindir, u->programs.bindir);
    return pfs_dev_choices_save(dev_root(p, WORK).s, choices);
}

/* --- one database ----------------------------------------------------------------------------- */

static int remove_work(struct dev_project *p)
{
    return dev_branch_exists(p, WORK) ? dev_branch_remove(p, WORK) : 0;
}

static int replace_by_upgrade(const struct upgrade *u, const char *branch, bool is_import)
{
    struct dev_project *p = u->project;
    const char *from = is_import ? pfs_dev_import_point(&p->catalog) : branch;
    struct pfs_dev_choices choices;
    struct pfs_path kept;
    int err = dev_choices_require(p, branch, &choices);

    if (!err) /* an upgrade that was killed has left it */
        err = remove_work(p);
    if (!err)
        err = dev_server_stop(p, branch);
    if (!err)
        err = dev_volume_create(p, WORK, from, pfs_wall_ns() + WORK_NS);
    if (!err)
        err = upgrade_work(u, &choices);
    if (!err)
        err = dev_branch_adopt(p, branch, WORK, &kept);
    if (!err && is_import) /* it has no work of the user to keep */
        err = dev_branch_remove(p, kept.s);
    pfs_dev_choices_release(&choices);
    const struct pfs_error why = pfs_err_save();

    pfs_forget_interrupt();
    if (remove_work(p))
        pfs_notice("warning: %s", pfs_err_message());
    return pfs_err_restore(err, &why);
}

static int upgrade_one(const struct upgrade *u, const char *branch, bool is_import,
                       struct pfs_text_list *done)
{
    const struct pfs_path name = is_import ? pfs_path("the import") : pfs_dev_name_of(branch);
    struct dev_database db = {.branch = pfs_path("%s", branch),
                              .pins = dev_server_is_pinned(u->project, branch)};
    struct pfs_pg_cluster old;
    int err = pfs_pg_cluster_find(dev_root(u->project, branch).s, "data", &old);

    if (!err && atoi(old.version) >= atoi(u->programs.version))
        return 0;
    if (!err) {
        pfs_notice("upgrading %s from Postgres %s to %s", name.s, old.version, u->programs.version);
        err = replace_by_upgrade(u, branch, is_import);
    }
    if (!err && db.pins)
        err = dev_database_start(u->project, &db);
    if (!err)
        err = pfs_text_list_add(done, pfs_dev_name_of(branch).s);
    return err ? pfs_context(err, "upgrading %s", name.s) : 0;
}

int dev_upgrade(struct dev_project *p, const char *bindir, const char *old_bindir,
                struct pfs_text_list *done)
{
    struct upgrade u = {.project = p, .old_bindir = old_bindir};
    struct pfs_dev_catalog all = {0};
    int err = dev_check_origin(p, PFS_DEV_IMPORTED);

    dev_forget_environment();
    if (!err && dev_is_loading(p))
        err = pfs_fail(PFS_EBUSY, "`pagefs dev init` is loading a dump: wait for that");
    if (!err)
        err = find_programs(&u.programs, bindir);
    if (!err)
        err = pfs_dev_catalog_copy(&p->catalog, &all);
    if (!err)
        err = upgrade_one(&u, PFS_DEV_IMPORTED, true, done);
    for (size_t i = 0; !err && i < all.n_branches; i++) {
        const struct pfs_dev_record *record = dev_record_of(p, &all.branches[i]);

        if (record && !record->run) /* a run's copy is in use, and soon gone */
            err = upgrade_one(&u, all.branches[i].name, false, done);
    }
    if (!err && done->n == 0)
        pfs_notice("nothing is older than Postgres %s, in %s; --pg-bindir names another one",
                   u.programs.version, u.programs.bindir);
    pfs_dev_catalog_release(&all);
    return err;
}
