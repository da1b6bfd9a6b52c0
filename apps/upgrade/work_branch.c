#include "apps/upgrade/work_branch.h"

#include <errno.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/upgrade/debian_cluster.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/notice.h"
#include "fs/client/client.h"
#include "pg/cluster/owner.h"
#include "pg/config/cluster_config.h"
#include "pg/copy/temp_lifecycle.h"
#include "pg/process/role_of_data.h"
#include "pg/replica/pg_replica.h"
#include "pg/replica/succession.h"

#define LIFE_NS (86400 * PFS_NS_PER_S)

static int make_private_dir(struct pfs_pg_work_branch *w)
{
    struct pfs_path dir = {"/tmp/pagefs-XXXXXX"};

    if (!mkdtemp(dir.s) || chown(dir.s, w->cluster.uid, (gid_t)-1) != 0)
        return pfs_fail_errno(errno, "%s", dir.s);
    w->private_dir = dir;
    return 0;
}

int pfs_pg_work_branch_make(struct pfs_pg_deployment *d, const char *from,
                            struct pfs_pg_work_branch *out)
{
    const struct pfs_path name = pfs_path("upgrade-%08x", (uint32_t)pfs_random_id());
    struct pfs_pg_control control;
    int err = pfs_pg_cluster_control(&d->cluster, PFS_PG_CONTROL_HEAD, &control);

    *out = (struct pfs_pg_work_branch){.checkpoint = control.checkpoint};
    if (!err)
        err = pfs_temp_send(
            d->place.volume,
            pfs_temp_request(name.s, from, PFS_FOR_SCRATCH, pfs_wall_ns() + LIFE_NS), NULL);
    if (err)
        return err;
    out->name = name;
    err = pfs_pg_place_refresh(&d->place);
    if (!err)
        err = pfs_pg_place_root(&d->place, name.s, &out->root);
    if (!err)
        err = pfs_pg_branch_named(d->place.volume, name.s, &out->id);
    if (!err)
        err = pfs_pg_cluster_find(out->root.s, d->pgdata.s, &out->cluster);
    return err ? err : make_private_dir(out);
}

void pfs_pg_work_branch_end(const struct pfs_pg_deployment *d, struct pfs_pg_work_branch *w)
{
    const struct pfs_error why = pfs_err_save();

    if (*w->private_dir.s)
        (void)!pfs_pg_remove_tree_as_owner(&w->cluster, w->private_dir.s);
    if (*w->name.s)
        pfs_temp_discard(d->place.volume, w->name.s);
    (void)pfs_err_restore(PFS_EIO, &why);
}

static bool is_in_log_directory(const struct pfs_pg_deployment *d, const char *path)
{
    struct pfs_path dir, real, file = pfs_path("%s/%s", d->root.s, path);

    if (pfs_pg_cluster_setting(&d->cluster, "log_directory", dir.s, sizeof(dir.s)))
        return false;
    if (*dir.s != '/')
        dir = pfs_path("%s/%s", d->cluster.data, dir.s);
    if (!realpath(dir.s, real.s) || strcmp(real.s, d->cluster.data) == 0)
        return false;
    return strcmp(dirname(file.s), real.s) == 0;
}

/* By processes that outlive the server for a moment. */
static bool is_written_late(const struct pfs_pg_deployment *d, const char *path)
{
    const char *suffix = strrchr(path, '.');

    if (suffix && strcmp(suffix, ".log") == 0)
        return true;
    return strstr(path, PFS_PG_WARM_PIDS) || is_in_log_directory(d, path);
}

/* Whatever has changed on the deployment's branch since this was made from it would be lost. */
static int check_parent_unchanged(const struct pfs_pg_deployment *d,
                                  const struct pfs_pg_work_branch *w)
{
    const json_t *branch = pfs_pg_place_branch_by_id(&d->place, w->id), *file;
    const struct pfs_path fork = pfs_path("%s@%s", d->branch, pfs_json_string(branch, "fork"));
    json_t *reply = NULL;
    int err = pfs_client_ask_new(
        d->place.volume, json_pack("{s:s, s:s, s:s}", "op", "diff", "a", fork.s, "b", d->branch),
        &reply);

    for (size_t i = 0; !err && (file = json_array_get(json_object_get(reply, "files"), i)); i++) {
        const char *path = pfs_json_string(file, "path");

        if (strcmp(pfs_json_string(file, "kind"), "meta") != 0 && !is_written_late(d, path))
            err = pfs_fail(PFS_ECHANGED, "%s was changed in the meantime", pfs_shown(path));
    }
    json_decref(reply);
    return err;
}

/* pg_upgrade makes a new cluster, which would count as an original (fs/postgres/cluster_role.h).
 * Without the mark, the next start would take a copy's own slots and subscriptions for its
 * original's. */
static int carry_role(const struct pfs_pg_cluster *from, const struct pfs_pg_cluster *to)
{
    enum pfs_pg_instance_role role;
    struct pfs_path mark;
    int err;

    if ((err = pfs_pg_data_role(from->data, &role)) ||
        (err = pfs_pg_role_file_set(to, role == PFS_PG_COPY)) ||
        (err = pfs_pg_mark_read(from, PFS_PG_MARK_COPY, &mark)))
        return err;
    return *mark.s ? pfs_pg_mark_write(to, PFS_PG_MARK_COPY, mark.s) : 0;
}

/* A request may have been carried out although it has failed, so only the catalog tells. */
static int pass_name(const struct pfs_pg_deployment *d, struct pfs_pg_work_branch *w)
{
    const char *volume = d->place.volume;
    const char *follow = d->has_agent ? NULL : d->branch; /* an agent mounts anew */
    const int err =
        pfs_pg_succession_hand_over(volume, &d->cluster, w->checkpoint, &w->cluster, follow);
    const struct pfs_path why = pfs_path("%s", err ? pfs_err_message() : "its branch was deleted");
    uint32_t named;

    if (pfs_pg_branch_named(volume, d->branch, &named) == 0 && named == w->id)
        return 0;
    /* Delete the work branch first, so that a rename request still in flight finds no successor. */
    if (pfs_client_ask_new(
            volume, json_pack("{s:s, s:s}", "op", "branch.delete", "name", w->name.s), NULL) == 0 &&
        pfs_pg_succession_undo(volume, d->branch, &d->cluster, d->id) == 0)
        return pfs_fail(PFS_EIO, "the new cluster can't take over: %s", why.s);
    return pfs_fail(PFS_EAGAIN,
                    "it isn't known which version %s has, but no commit is lost: start it "
                    "with `pagefs pg start`, unless an agent does. The cause: %s",
                    d->branch, why.s);
}

int pfs_pg_work_branch_adopt(struct pfs_pg_deployment *d, struct pfs_pg_work_branch *w)
{
    const char *version = w->cluster.version;
    const bool is_upgrade = atoi(version) > atoi(d->cluster.version);
    struct pfs_error why;
    int err = carry_role(&d->cluster, &w->cluster);

    if (!err && d->is_debians)
        err = pfs_pg_debian_activate(&d->cluster, version,
                                     *w->debian_draft.s ? w->debian_draft.s : NULL);
    if (!err)
        err = PFS_FAILPOINT("upgrade-prepared");
    if (!err && is_upgrade) /* as late as possible */
        err = check_parent_unchanged(d, w);
    if (!err) {
        err = pass_name(d, w);
        w->name.s[0] = '\0';
    }
    (void)!PFS_FAILPOINT("upgrade-renamed");
    why = pfs_err_save();
    if (d->is_debians && err != PFS_EAGAIN &&
        pfs_pg_debian_retire_others(&d->cluster, err ? d->cluster.version : version))
        pfs_notice("warning: Debian has two clusters with this data directory, and pg_dropcluster "
                   "on either deletes it: %s",
                   pfs_err_message());
    return pfs_err_restore(err, &why);
}
