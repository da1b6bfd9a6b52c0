/* Upgrades each database on a new branch, which then replaces the database's branch. No rows are
 * moved, so databases go on sharing their pages, unless pg_upgrade fails and they have to be
 * dumped. */
#include "apps/dev/dev_upgrade.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/dev/dev_database.h"
#include "apps/upgrade/conversion.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "pg/import/import.h"

#define WORK    "~upgrade" /* that branch */
#define WORK_NS (7 * 86400 * PFS_NS_PER_S)

struct upgrade {
    struct dev_project *project;
    struct pfs_pg_cluster programs; /* the new ones */
    const char *old_bindir;
};

static int find_programs(struct pfs_pg_cluster *c, const char *bindir)
{
    int err = pfs_pg_import_owner(c);

    if (!err)
        err = pfs_pg_cluster_programs(c, bindir);
    return err ? err : pfs_pg_cluster_ask_version(c);
}

/* --- one cluster ------------------------------------------------------------------------------ */

static int convert(const struct upgrade *u, struct pfs_pg_cluster *c)
{
    const struct pfs_path root = dev_root(u->project, WORK);
    struct pfs_path sockets = pfs_path("%s/pagefs-XXXXXX", dev_socket_dir());
    struct pfs_pg_conversion how = {.root = root.s,
                                    .cluster = c,
                                    .programs = &u->programs,
                                    .private_dir = sockets.s,
                                    .analyzes_fully = true,
                                    .may_dump = true};
    int err;

    if (!mkdtemp(sockets.s) || chown(sockets.s, c->uid, (gid_t)-1) != 0)
        return pfs_fail_errno(errno, "%s", sockets.s);
    err = pfs_pg_convert(&how);
    (void)rmdir(sockets.s);
    return err;
}

/* The first start ends a recovery that the branch may be prepared for. The second shows that the
 * new version accepts the project's settings. */
static int upgrade_work(const struct upgrade *u, struct pfs_dev_metadata *metadata)
{
    const struct dev_project *p = u->project;
    const char *old_bindir = u->old_bindir ? u->old_bindir : metadata->bindir;
    struct pfs_pg_started at = {0};
    int err = dev_cluster_find(p, WORK, old_bindir, &at.cluster);
    const bool was_unchanged = !err && pfs_pg_import_is_unchanged(&at.cluster);

    if (!err)
        err = dev_server_start(p, WORK, old_bindir, &at);
    if (!err)
        err = dev_server_stop(p, WORK);
    if (!err)
        err = convert(u, &at.cluster);
    if (!err)
        err = dev_server_start(p, WORK, u->programs.bindir, &at);
    if (!err)
        err = dev_server_stop(p, WORK);
    if (!err && was_unchanged) /* so that a newer dump may still replace an import */
        err = pfs_pg_import_mark_unchanged(&at.cluster);
    if (err)
        return err;
    PFS_SET_TEXT(metadata->bindir, u->programs.bindir);
    if (*metadata->options.bindir) /* or the next import would go back to the old version */
        PFS_SET_TEXT(metadata->options.bindir, u->programs.bindir);
    return pfs_dev_metadata_save(dev_root(p, WORK).s, metadata);
}

/* --- one database ----------------------------------------------------------------------------- */

int dev_upgrade_remove_work(struct dev_project *p)
{
    return dev_branch_exists(p, WORK) ? dev_branch_remove(p, WORK) : 0;
}

static int replace_by_upgrade(const struct upgrade *u, const char *branch, bool is_import)
{
    struct dev_project *p = u->project;
    const char *from = is_import ? pfs_dev_import_point(&p->catalog) : branch;
    struct pfs_dev_metadata metadata;
    struct pfs_path kept;
    int err = dev_metadata_require(p, branch, &metadata);

    if (!err) /* an upgrade that was killed has left it */
        err = dev_upgrade_remove_work(p);
    if (!err)
        err = dev_server_stop(p, branch);
    if (!err)
        err = dev_volume_create(p, WORK, from, pfs_wall_ns() + WORK_NS);
    if (!err)
        err = upgrade_work(u, &metadata);
    if (!err)
        err = dev_branch_adopt(p, branch, WORK, false, &kept);
    if (!err && is_import) /* it has no work of the user to keep */
        err = dev_branch_remove(p, kept.s);
    pfs_dev_metadata_release(&metadata);
    const struct pfs_error why = pfs_err_save();

    pfs_cancel_forget_signal();
    if (dev_upgrade_remove_work(p))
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
