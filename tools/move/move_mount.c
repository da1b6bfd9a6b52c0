#include "tools/move/move_mount.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "apps/servers/cmd_pg.h"
#include "base/json.h"
#include "base/proc_files.h"
#include "consensus/client/safekeeper_reports.h"
#include "fs/client/client.h"
#include "fs/client/local_dir.h"
#include "fs/client/mount_launch.h"
#include "fs/node/mountpoint.h"
#include "fs/node/tls_files.h"
#include "tools/move/move_config.h"

#define ASK_MS 5000

void move_mount_release(struct move_mount *m)
{
    pfs_pg_pause_destroy(m->pause);
    json_decref(m->status);
    *m = (struct move_mount){0};
}

int move_mount_find(const struct move_place *source, struct move_mount *m)
{
    char holder[512] = "";
    bool is_held = false;
    int err = 0;

    move_mount_release(m);
    if (*source->local.s && pfs_exists(source->local.s, "volume"))
        err = pfs_client_mounted(source->local.s, holder, sizeof(holder), &is_held);
    if (err || !is_held || !strstr(holder, "mount=/") || strstr(holder, "leaving="))
        return err;
    err = pfs_client_ask_new(source->local.s, json_pack("{s:s}", "op", "status"), &m->status);
    m->dir = pfs_path("%s", pfs_json_string(m->status, "mountpoint"));
    if (strncmp(pfs_json_string(m->status, "options"), "rw,", 3) != 0)
        move_mount_release(m);
    return err;
}

int move_mount_prepare(struct move_mount *m)
{
    const pid_t pid = (pid_t)pfs_json_uint(m->status, "pid");
    struct stat process;

    if (!pfs_mountpoint_device(m->dir.s, (char[32]){0}, 32))
        return pfs_fail(PFS_EBUSY, "the mount on %s is in another namespace", m->dir.s);
    if (stat(pfs_proc_path(pid, "").s, &process) != 0 || process.st_uid != geteuid())
        return pfs_fail(PFS_EBUSY, "the mount on %s is another user's", m->dir.s);
    return pfs_pg_pause_prepare(m->dir.s, pid, &cmd_pg_restart_report, &m->pause);
}

/* Wait for a child process. If it fails, it has printed the reason itself. */
static int await_success(struct pfs_child *child, const char *what, const char *dir)
{
    const int err = pfs_child_wait(child);

    if (err || (WIFEXITED(child->status) && WEXITSTATUS(child->status) == 0))
        return err;
    return pfs_fail(PFS_EIO, "%s %s has failed", what, dir);
}

int move_mount_stop(struct move_mount *m)
{
    const char *const args[] = {"pagefs", "umount", m->dir.s, NULL};
    struct pfs_child child = {.args = args, .program = "/proc/self/exe"};
    char before[32] = "", after[32] = "";
    int err = pfs_pg_pause_begin(m->pause);

    (void)pfs_mountpoint_device(m->dir.s, before, sizeof(before));
    if (err || (err = pfs_child_start(&child)))
        return err;
    err = await_success(&child, "unmounting", m->dir.s);
    m->is_unmounted =
        !pfs_mountpoint_device(m->dir.s, after, sizeof(after)) || strcmp(before, after) != 0;
    return err;
}

/* --- the next mount --------------------------------------------------------------------------- */

static void drop(char **option)
{
    free(*option);
    *option = NULL;
}

/* Drop what was meant for one mount only, and what the place can't have. */
static void adapt(struct pfs_mount_options *opt, bool is_served, bool uploads, bool has_safekeepers)
{
    opt->takeover = opt->accepts_loss = false;
    drop(&opt->takeover_from);
    drop(&opt->volume_uuid);
    drop(&opt->safekeepers);
    if (!uploads) {
        opt->max_upload_lag_s = 0;
        opt->never_waits = opt->offline = false;
    }
    if (!is_served && !has_safekeepers && !opt->listen) {
        drop(&opt->ca);
        drop(&opt->cert);
        drop(&opt->key);
    }
}

static void add_safekeepers(struct pfs_path *options, const json_t *safekeepers)
{
    for (size_t i = 0; i < json_array_size(safekeepers); i++)
        *options = pfs_path("%s%s%s", options->s, i ? "+" : ",safekeepers=",
                            pfs_json_string(json_array_get(safekeepers, i), "address"));
}

/* A volume remembers its certificate in its directory, which the next mount doesn't use. */
static int add_recorded_certificate(struct pfs_path *options, const char *dir)
{
    struct pfs_tls_files files;
    const int err = pfs_tls_files_find(NULL, dir, &files);

    if (!err && files.ca)
        *options = pfs_path("%s,ca=%s,cert=%s,key=%s", options->s, pfs_escaped(files.ca, ',').s,
                            pfs_escaped(files.cert, ',').s, pfs_escaped(files.key, ',').s);
    else if (!err && files.insecure)
        *options = pfs_path("%s,insecure", options->s);
    pfs_tls_files_release(&files);
    return err;
}

static void add_store_options(struct pfs_path *options, const char *store_options)
{
    for (size_t len; *store_options; store_options += len + (store_options[len] == ',')) {
        len = strcspn(store_options, ",");
        if (len > 0)
            *options = pfs_path("%s,store_%.*s", options->s, (int)len, store_options);
    }
}

int move_mount_options(const struct move_mount *m, const struct move_place *place, bool is_source,
                       const char *more, struct pfs_path *out)
{
    const bool is_served = *place->served.s, uploads = place->store && !is_served;
    const char *log = pfs_json_string(m->status, "log");
    const json_t *safekeepers =
        json_object_get(json_object_get(m->status, "replication"), "safekeepers");
    /* Those of a cluster stay behind, and a used directory can't get any. */
    const bool has_safekeepers =
        uploads && json_array_size(safekeepers) > 0 && !json_object_get(m->status, "pageservers");
    struct pfs_mount_options opt;
    int err;

    pfs_mount_options_init(&opt);
    err = pfs_mount_options_add(&opt, pfs_json_string(m->status, "options"), false);
    adapt(&opt, is_served, uploads, has_safekeepers);
    pfs_mount_options_print(&opt, out->s, sizeof(out->s));
    if (has_safekeepers)
        add_safekeepers(out, safekeepers);
    if (has_safekeepers && !opt.ca && !err)
        err = add_recorded_certificate(out, pfs_json_string(m->status, "volume"));
    if (uploads)
        add_store_options(out, place->options);
    if (uploads && is_source)
        *out = pfs_path("%s,local=%s", out->s, pfs_escaped(place->local.s, ',').s);
    if (*log == '/' && strcmp(log, "/var/log/pagefs.log") != 0) /* the default without syslog */
        *out = pfs_path("%s,log=%s", out->s, pfs_escaped(log, ',').s);
    if (!err && is_served && !is_source)
        err = pfs_mount_add_certificate(out);
    if (more)
        *out = pfs_path("%s,%s", out->s, more);
    if (!err && !(err = pfs_mount_options_add(&opt, out->s, false)))
        err = pfs_mount_options_check(&opt);
    if (!err && !place->store && !is_served &&
        (opt.local || opt.safekeepers || opt.max_upload_lag_s))
        err = pfs_fail(PFS_EINVAL, "local, safekeepers and max_upload_lag aren't for a directory");
    pfs_mount_options_release(&opt);
    return err ? pfs_context(err, "the options for mounting %s", place->name.s) : 0;
}

static int ask_all(const struct pfs_members *members, struct pfs_tls *tls)
{
    struct pfs_reports reports;
    int err = pfs_reports_ask(members, tls, (const uint8_t[16]){0}, ASK_MS, &reports);

    if (err)
        return err;
    for (unsigned i = 0; i < reports.n && !err; i++)
        if (!reports.at[i].doc)
            err = pfs_fail(PFS_EIO, "safekeeper %s doesn't answer: %s", reports.at[i].address,
                           reports.at[i].why);
    pfs_reports_release(&reports);
    return err;
}

int move_mount_check_safekeepers(const char *options)
{
    struct pfs_tls_files files = {0};
    struct pfs_mount_options opt;
    struct pfs_members members;
    struct pfs_tls *tls = NULL;
    int err;

    pfs_mount_options_init(&opt);
    if (!(err = pfs_mount_options_add(&opt, options, false)))
        err = pfs_mount_options_check(&opt);
    pfs_mount_options_safekeepers(&opt, &members);
    if (!err && members.n > 0 && !(err = pfs_tls_files_find(&opt, NULL, &files)) &&
        !(err = pfs_tls_files_load(&files, &members, &tls)))
        err = ask_all(&members, tls);
    pfs_tls_free(tls);
    pfs_tls_files_release(&files);
    pfs_mount_options_release(&opt);
    return err ? pfs_context(err, "the destination couldn't be mounted with its safekeepers") : 0;
}

int move_mount_check_local_dir(const struct move_place *place, const char *options,
                               const char *uuid)
{
    struct pfs_mount_options opt;
    struct pfs_local_dir usual;
    int err;

    if (!place->store || *place->served.s)
        return 0;
    pfs_mount_options_init(&opt);
    err = pfs_mount_options_add(&opt, options, false);
    if (!err && !opt.local)
        err = pfs_local_dir_find(place->name.s, place->options, false, &usual);
    if (!err)
        err = pfs_home_check_volume(opt.local ? opt.local : usual.dir.s, uuid, place->name.s);
    pfs_mount_options_release(&opt);
    return err;
}

const char *move_mount_operand(const struct move_place *place)
{
    return *place->served.s ? place->served.s : place->name.s;
}

int move_mount_start(struct move_mount *m, const struct move_place *place, const char *options,
                     const json_t *configs)
{
    const char *const args[] = {"-o", options, NULL};
    struct pfs_child child = {.out = STDERR_FILENO};
    int err = 0;

    if (m->is_unmounted &&
        !(err = pfs_mount_launch(args, move_mount_operand(place), m->dir.s, &child)))
        err = await_success(&child, "mounting it on", m->dir.s);
    if (err)
        return err;
    m->is_unmounted = false;
    move_config_remove(configs);
    return pfs_pg_pause_end(m->pause, m->dir.s) ? 0
                                                : pfs_fail(PFS_EIO, "a server didn't start again");
}
