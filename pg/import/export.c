#include "pg/import/export.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/json.h"
#include "base/json_fields.h"
#include "pg/cluster/owner.h"
#include "pg/copy/temp_copy.h"
#include "pg/import/config_carry.h"
#include "pg/import/export_update.h"
#include "pg/import/transfer.h"
#include "pg/instance/disarm.h"
#include "pg/policy/cluster_detach.h"
#include "pg/policy/copy_settings.h"
#include "pg/policy/tuning_rules.h"
#include "pg/process/pg_place.h"
#include "pg/process/role_of_data.h"

/* Begin the transfer, and take up an earlier export if the user wants that. */
static int begin(const struct pfs_temp_branch *branch, const struct pfs_pg_cluster *c,
                 const char *target, bool updates, struct pfs_pg_transfer *t)
{
    json_t *record;
    int err = pfs_pg_export_read_record(c, target, &record);

    *t = (struct pfs_pg_transfer){.target_fd = -1, .work_fd = -1};
    if (!err && record && !updates)
        err = pfs_fail(PFS_EEXIST, "the target already has a cluster from an earlier export: add "
                                   "--update to bring that up to date, or choose an empty one");
    if (!err)
        err = pfs_pg_transfer_begin(c, target, record ? PFS_TRANSFER_UPDATES : PFS_TRANSFER_NEW, t);
    if (!err && record)
        err = pfs_pg_export_patch(branch, record, t);
    json_decref(record);
    return err ? err : pfs_pg_transfer_drop_stale(t);
}

static int copy_out(const struct pfs_temp_branch *branch, const struct pfs_pg_cluster *c,
                    const char *target, bool updates, struct pfs_pg_cluster *out)
{
    struct pfs_pg_transfer t;
    bool recovers;
    int err = begin(branch, c, target, updates, &t);

    if (!err)
        err = pfs_pg_transfer_files(&t);
    if (!err)
        err = pfs_pg_config_carry(&(struct pfs_pg_config_source){.cluster = c}, &t.to);
    if (!err)
        err = pfs_pg_tuning_remove(&t.to);
    if (!err) /* other filesystems tear pages */
        err = pfs_pg_append_as_owner(&t.to, "postgresql.auto.conf", "\nfull_page_writes = on\n");
    if (!err)
        err = pfs_check_exists(t.to.data, "recovery.signal", &recovers);
    if (!err && recovers) /* see pfs_pg_cluster_detach() */
        err = pfs_pg_append_as_owner(&t.to, "postgresql.auto.conf", "restore_command = 'false'\n");
    if (!err)
        err = pfs_pg_transfer_finish(&t);
    if (!err)
        err = pfs_pg_export_write_record(branch, &t);
    *out = t.to;
    pfs_pg_transfer_release(&t);
    return err;
}

/* Whether the export has all that its original has: it is the state in which that has shut down. */
static bool is_last_state(const struct pfs_temp_branch *branch, const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control ours, theirs;
    struct pfs_pg_cluster original = *c;
    enum pfs_pg_instance_role role;
    struct pfs_pg_place p = {0};
    struct pfs_path root;
    bool is_last =
        !pfs_pg_place_open(branch->volume, &p) &&
        !pfs_pg_place_root(&p, pfs_json_string(pfs_pg_place_branch(&p, branch->branch), "upstream"),
                           &root);

    pfs_pg_place_close(&p);
    if (is_last)
        PFS_SET_TEXT(original.data, pfs_path("%s%s", root.s, c->data + strlen(branch->root)).s);
    return is_last && !pfs_pg_data_role(original.data, &role) && role == PFS_PG_ORIGINAL &&
           !pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &ours) &&
           !pfs_pg_cluster_control(&original, PFS_PG_CONTROL_HEAD, &theirs) &&
           theirs.state == PFS_PG_SHUT_DOWN && ours.checkpoint == theirs.checkpoint;
}

/* Slots and subscriptions are only kept in the state in which the original has shut down. In any
 * other state, their consumers and publishers may be further on. */
static int make_original(const struct pfs_temp_branch *branch, const struct pfs_pg_cluster *c,
                         const struct pfs_pg_settings *server)
{
    int err = pfs_pg_role_file_set(c, false);

    if (!err && !is_last_state(branch, c) && !(err = pfs_pg_disarm_slots(c)))
        err = pfs_pg_append_as_owner(c, PFS_PG_REWOUND_MARK, "");
    return err ? err : pfs_pg_rearm(c, server);
}

static int make_copy(const struct pfs_pg_cluster *c, const struct pfs_pg_options *o,
                     const struct pfs_pg_settings *server)
{
    struct pfs_pg_settings lines = {0};
    int err;

    /* The file keeps it a copy even in the default branch of another volume. */
    if (!(err = pfs_pg_role_file_set(c, true)) &&
        !(err = pfs_pg_job_settings(&lines, c, &o->settings, false)) &&
        !(err = pfs_pg_disarm_slots(c)))
        err = pfs_pg_disarm(&(struct pfs_pg_disarm){
            .cluster = c, .lines = &lines, .server = server, .may_run_sql = true});
    pfs_pg_settings_release(&lines);
    return err;
}

/* The export is started without a mount, so its files get their role beforehand. The role block of
 * its branch is replaced first: it may hide the cluster's own settings. */
static int give_role(const struct pfs_temp_branch *branch, const struct pfs_pg_cluster *c,
                     const struct pfs_pg_options *o)
{
    struct pfs_pg_settings s = {0};
    int err;

    if (!(err = pfs_pg_disarm_begin(c)) && !(err = pfs_pg_copy_settings(&s, c, &o->settings)) &&
        !(err = pfs_pg_settings_add_list(&s, PFS_ARGS("shared_buffers=64MB", "fsync=off"))) &&
        !(err = pfs_pg_settings_append(&s, &o->settings)))
        err = o->original ? make_original(branch, c, &s) : make_copy(c, o, &s);
    pfs_pg_settings_release(&s);
    return err;
}

/* A branch that is open doesn't expire, however long this takes. */
int pfs_pg_export(const struct pfs_temp_branch *branch, const struct pfs_pg_options *o,
                  const char *target, bool updates, struct pfs_pg_cluster *out)
{
    const int fd = open(branch->root, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct pfs_pg_cluster c;
    int err;

    if (fd < 0)
        return pfs_fail_errno(errno, "%s", branch->root);
    if (!(err = pfs_pg_temp_find(branch, o, &c)) && !(err = pfs_pg_cluster_detach(&c)) &&
        !(err = give_role(branch, &c, o)))
        err = copy_out(branch, &c, target, updates, out);
    close(fd);
    return err;
}
