#include "apps/follow/follow.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/durable.h"
#include "base/io.h"
#include "base/json.h"
#include "base/notice.h"
#include "base/progress.h"
#include "base/remove_tree.h"
#include "base/replace_file.h"
#include "fs/api/follower_report.h"
#include "fs/client/compute_mount.h"
#include "fs/client/mount_launch.h"
#include "fs/node/mountpoint.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/policy/import_source.h"

#define STOP_S     60
#define BEGIN_MS   20000 /* a first problem may pass by itself */
#define TAKEN_OVER "taken-over"

enum { COMMAND_BYTE, AGENT_BYTE };

const char *const pfs_follow_kinds[] = {"streaming", "logical", "archive"};

/* --- its directory ---------------------------------------------------------------------------- */

static int set_lock(const struct pfs_follow *f, off_t byte, short type)
{
    if (fcntl(f->lock_fd, F_SETLK, &(struct flock){.l_type = type, .l_start = byte, .l_len = 1}) !=
        0)
        return pfs_fail(PFS_EBUSY, "another `pagefs follow` is running on %s", f->dir.s);
    return 0;
}

/* The mount there may be dead, so it isn't touched. */
static int find_paths(const char *dir, struct pfs_follow *f)
{
    struct pfs_path a = pfs_path("%s", dir), b = a, parent;
    const char *name = basename(b.s);

    if (!realpath(dirname(a.s), parent.s))
        return pfs_fail_errno(errno, "%s", dir);
    if (name[strspn(name, "./")] == '\0')
        return pfs_fail(PFS_EINVAL, "%s: name the mount point, as in /srv/pg", dir);
    f->dir = pfs_path("%s/%s", parent.s + (parent.s[1] == '\0'), name);
    f->state = pfs_path("%s.follow", f->dir.s);
    f->server_dir = pfs_path("%s/server", f->state.s);
    return 0;
}

static int open_state(struct pfs_follow *f, bool creates)
{
    struct pfs_pg_cluster owner;
    struct stat st;
    const int err = pfs_pg_import_owner(&owner);

    if (err)
        return err;
    if (!creates && !pfs_exists(f->state.s, "settings") && !pfs_exists(f->state.s, TAKEN_OVER))
        return pfs_fail(PFS_ENOENT, "%s follows no server: begin with `pagefs follow SOURCE %s`",
                        f->dir.s, pfs_shell_word(f->dir.s).s);
    if ((pfs_mkdir_durably(f->state.s, 0700) != 0 && errno != EEXIST) ||
        lstat(f->state.s, &st) != 0)
        return pfs_fail_errno(errno, "%s", f->state.s);
    if (st.st_uid != 0 || !S_ISDIR(st.st_mode) || (st.st_mode & 022))
        return pfs_fail(PFS_EPERM, "%s must be a directory that only root can change", f->state.s);
    (void)mkdir(f->server_dir.s, 0700);
    f->lock_fd = open(pfs_path("%s/lock", f->state.s).s, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (f->lock_fd < 0 || chown(f->state.s, 0, owner.gid) != 0 || chmod(f->state.s, 0750) != 0 ||
        lchown(f->server_dir.s, owner.uid, owner.gid) != 0)
        return pfs_fail_errno(errno, "%s", f->state.s);
    return set_lock(f, COMMAND_BYTE, F_WRLCK);
}

#define FIELD(member) PFS_JSON_FIELD(struct pfs_follow_settings, member)
static const struct pfs_json_field fields[] = {FIELD(source),
                                               FIELD(shown),
                                               FIELD(name),
                                               FIELD(system),
                                               FIELD(schema),
                                               FIELD(copied),
                                               FIELD(restore_command),
                                               FIELD(backup_config),
                                               FIELD(bindir),
                                               FIELD(mount_options),
                                               FIELD(unbounded),
                                               FIELD(collations),
                                               FIELD(is_copying),
                                               FIELD(is_rewound),
                                               FIELD(resync_ns),
                                               FIELD(resync_delay_ns),
                                               FIELD(timeline),
                                               FIELD(other_timeline),
                                               FIELD(is_timeline_chosen),
                                               FIELD(excluded_schemas),
                                               FIELD(excluded_extensions),
                                               FIELD(event_trigger),
                                               FIELD(never_resyncs),
                                               FIELD(max_rate),
                                               FIELD(has_fenced),
                                               FIELD(must_unfence),
                                               FIELD(is_production),
                                               FIELD(final_lsn),
                                               FIELD(final_definitions),
                                               FIELD(database),
                                               {0}};

static const char *settings_name(const struct pfs_follow *f)
{
    return f->has_taken_over ? TAKEN_OVER : "settings";
}

static int load_settings(struct pfs_follow *f)
{
    const struct pfs_path path = pfs_path("%s/%s", f->state.s, settings_name(f));
    json_error_t error = {0};
    json_t *j = json_load_file(path.s, 0, &error);
    const json_t *set = json_object_get(j, "set");
    int err = json_is_object(j) ? 0 : pfs_fail(PFS_ECORRUPT, "%s: %s", path.s, error.text);

    pfs_json_fields_read(fields, j, &f->settings);
    PFS_SET_TEXT(f->settings.consent.given, pfs_json_string(j, "ignore"));
    while (f->kind < PFS_FOLLOW_ARCHIVE &&
           strcmp(pfs_json_string(j, "kind"), pfs_follow_kinds[f->kind]) != 0)
        f->kind++;
    for (size_t i = 0; !err && i < json_array_size(set); i++)
        err =
            pfs_pg_settings_add(&f->settings.set, "%s", json_string_value(json_array_get(set, i)));
    json_decref(j);
    return err;
}

/* Ownership: the caller's. */
static char *print_settings(const struct pfs_follow *f)
{
    json_t *j = pfs_json_fields_write(fields, &f->settings), *set = json_array();
    char *text;

    for (unsigned i = 0; i < f->settings.set.n; i++)
        json_array_append_new(set, pfs_json_text(f->settings.set.all[i]));
    json_object_set_new(j, "set", set);
    pfs_json_set_text(j, "ignore", f->settings.consent.given);
    pfs_json_set_text(j, "kind", pfs_follow_kinds[f->kind]);
    text = json_dumps(j, JSON_INDENT(2));
    json_decref(j);
    return text;
}

int pfs_follow_open(const char *dir, bool creates, struct pfs_follow *f)
{
    bool has_settings;
    int err;

    *f = (struct pfs_follow){.lock_fd = -1, .settings.consent.names = PFS_FOLLOW_OBSTACLES};
    if (geteuid() != 0)
        return pfs_fail(PFS_EPERM, "only root can do this: use sudo");
    if ((err = find_paths(dir, f)) || (err = open_state(f, creates)))
        return err;
    if ((err = pfs_check_exists(f->state.s, TAKEN_OVER, &f->has_taken_over)) ||
        (err = pfs_check_exists(f->state.s, settings_name(f), &has_settings)))
        return err;
    err = has_settings ? load_settings(f) : 0;
    pfs_follow_seek_primary(f);
    return err;
}

void pfs_follow_close(struct pfs_follow *f)
{
    pfs_wal_spool_stop(&f->spool);
    pfs_close_quietly(f->lock_fd);
    pfs_pg_settings_release(&f->settings.set);
    pfs_pg_place_close(&f->place);
}

struct pfs_path pfs_follow_of(const struct pfs_pg_place *p, const char *branch)
{
    const struct pfs_follow_report report = pfs_follow_report_read(p->volume);

    return pfs_path("%s", strcmp(branch, pfs_pg_place_default(p)) == 0 ? report.dir : "");
}

const char *pfs_follow_bindir(const struct pfs_follow *f)
{
    return *f->settings.bindir ? f->settings.bindir : NULL;
}

int pfs_follow_store(const struct pfs_follow *f, const char *name, const char *text)
{
    struct pfs_io *io = NULL;
    int err = text ? pfs_io_posix_create(f->state.s, &io) : pfs_fail(PFS_ENOMEM, "out of memory");

    if (text && !err) {
        err = pfs_io_replace_file(io, ".", name, text, strlen(text));
        io->ops->destroy(io);
    }
    return err;
}

int pfs_follow_save(const struct pfs_follow *f)
{
    char *text = print_settings(f);
    const int err = pfs_follow_store(f, settings_name(f), text);

    free(text);
    return err;
}

int pfs_follow_take_over(struct pfs_follow *f)
{
    const struct pfs_path old = pfs_path("%s/settings", f->state.s);
    const int err = pfs_follow_save(f);

    if (err)
        return err;
    if (rename(old.s, pfs_path("%s/" TAKEN_OVER, f->state.s).s) != 0)
        return pfs_fail_errno(errno, "renaming %s", old.s);
    f->has_taken_over = true;
    return pfs_follow_save(f); /* this syncs the directory */
}

int pfs_follow_check_not_over(const struct pfs_follow *f)
{
    if (!f->has_taken_over)
        return 0;
    return pfs_fail(PFS_EPERM,
                    "%s has taken over from %s, and no longer follows it: see `pagefs cutover %s`",
                    f->dir.s, f->settings.shown, pfs_shell_word(f->dir.s).s);
}

struct pfs_logical_scope pfs_follow_scope(const struct pfs_follow *f,
                                          const struct pfs_pg_cluster *c)
{
    return (struct pfs_logical_scope){.cluster = c,
                                      .source = f->settings.source,
                                      .name = f->settings.name,
                                      .excluded_schemas = f->settings.excluded_schemas,
                                      .excluded_extensions = f->settings.excluded_extensions,
                                      .consent = &f->settings.consent};
}

int pfs_follow_release_branch(const struct pfs_follow *f)
{
    if (f->place.volume)
        pfs_follow_report_write(f->place.volume, NULL);
    return f->branch_id ? pfs_pg_place_set_purpose(&f->place, f->branch.s, PFS_FOR_USER) : 0;
}

int pfs_follow_remove(const struct pfs_follow *f)
{
    if (pfs_follow_release_branch(f))
        pfs_notice("warning: the branch still counts as a follower: %s", pfs_err_message());
    return pfs_remove_tree(f->state.s);
}

/* --- its volume ------------------------------------------------------------------------------- */

static int mount_own(struct pfs_follow *f)
{
    const struct pfs_path volume = pfs_path("%s.pagefs", f->dir.s);
    const char *given = f->settings.mount_options;
    const struct pfs_path options = pfs_path("branch=main,supervise%s%s", *given ? "," : "", given);
    struct pfs_child child = {0};
    int err = 0;

    if (access(volume.s, F_OK) != 0) {
        if (f->settings.copied)
            return pfs_fail(PFS_ENOENT, "mount the volume on %s first", f->dir.s);
        if (rmdir(f->dir.s) != 0 && errno != ENOENT)
            return pfs_fail_errno(
                errno, "%s must be a mount of pagefs, or a new or empty directory", f->dir.s);
        pfs_notice("creating the volume %s", volume.s);
        err = pfs_pg_run_tool(NULL, PFS_ARGS(PFS_SELF, "init", "--quiet", "--", volume.s));
    }
    (void)mkdir(f->dir.s, 0755);
    if (err || (err = pfs_mount_launch(PFS_ARGS("-o", options.s), volume.s, f->dir.s, &child)) ||
        (err = pfs_child_wait(&child)))
        return err;
    f->has_mounted = child.status == 0;
    return child.status ? pfs_fail(PFS_EIO, "%s can't be mounted", volume.s) : 0;
}

int pfs_follow_mount(struct pfs_follow *f)
{
    int err = pfs_compute_clear(f->dir.s) == PFS_EBUSY ? 0 : mount_own(f);

    if (err)
        return err;
    pfs_pg_place_close(&f->place);
    f->place = (struct pfs_pg_place){0};
    if ((err = pfs_pg_place_open(f->dir.s, &f->place)))
        return err;
    f->branch = pfs_path("%s", pfs_pg_place_default(&f->place));
    err = pfs_pg_place_root(&f->place, f->branch.s, &f->root);
    f->data = pfs_path("%s/data", f->root.s);
    f->branch_id = pfs_client_branch_id(f->root.s);
    if (err || f->has_taken_over)
        return err;
    return pfs_pg_place_set_purpose(&f->place, f->branch.s, PFS_FOR_FOLLOWER);
}

int pfs_follow_cluster(const struct pfs_follow *f, struct pfs_pg_cluster *c)
{
    return pfs_pg_cluster_open(f->root.s, "data", pfs_follow_bindir(f), c);
}

int pfs_follow_write_mark(const struct pfs_pg_cluster *c, const struct pfs_follow_mark *mark)
{
    const struct pfs_path text = pfs_follow_mark_print(mark);
    int fd = -1, err;

    pfs_pg_owner_begin(c);
    err = pfs_pg_open_as_owner(c->data, PFS_PG_FOLLOWER_MARK, O_WRONLY, &fd);
    pfs_pg_owner_end();
    if (!err && (pwrite(fd, text.s, strlen(text.s), 0) < 0 || (!mark->branch && fsync(fd) != 0)))
        err = pfs_fail_errno(errno, "%s/" PFS_PG_FOLLOWER_MARK, c->data);
    pfs_close_quietly(fd);
    return err;
}

int pfs_follow_unmark(const struct pfs_follow *f)
{
    struct pfs_follow_mark mark;
    struct pfs_pg_cluster c;
    int err = pfs_pg_source_mark(f->data.s, PFS_PG_FOLLOWER_MARK, &mark);

    if (err || !mark.branch || (err = pfs_pg_cluster_find(f->root.s, "data", &c)))
        return err;
    mark.branch = 0;
    return pfs_follow_write_mark(&c, &mark);
}

/* --- its agent -------------------------------------------------------------------------------- */

static pid_t agent_of(const struct pfs_follow *f)
{
    struct flock lock = {.l_type = F_WRLCK, .l_start = AGENT_BYTE, .l_len = 1};

    return fcntl(f->lock_fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK ? lock.l_pid : 0;
}

/* The server of an agent that was killed is already shutting down. Any other isn't ours to stop. */
int pfs_follow_pause(const struct pfs_follow *f)
{
    struct pfs_pg_server server = {0};
    int err = pfs_pg_server_end(agent_of(f), SIGTERM, STOP_S);

    if (!err && *f->data.s)
        err = pfs_pg_server_inspect(f->data.s, &server);
    return server.pid && strcmp(server.sockets, f->server_dir.s) == 0
               ? pfs_pg_server_end(server.pid, SIGQUIT, STOP_S)
               : err;
}

bool pfs_follow_has_agent(const struct pfs_follow *f)
{
    return agent_of(f) != 0;
}

int pfs_follow_lock(const struct pfs_follow *f)
{
    return set_lock(f, COMMAND_BYTE, F_WRLCK);
}

int pfs_follow_unlock(const struct pfs_follow *f)
{
    return set_lock(f, COMMAND_BYTE, F_UNLCK);
}

int pfs_follow_become_agent(const struct pfs_follow *f)
{
    const int err = set_lock(f, AGENT_BYTE, F_WRLCK);

    return err ? err : pfs_follow_unlock(f);
}

struct pfs_path pfs_follow_unit(const struct pfs_follow *f)
{
    return pfs_path("pagefs-follow@%s", pfs_systemd_escape(f->dir.s).s);
}

static int start_agent(const struct pfs_follow *f)
{
    const struct pfs_path unit = pfs_follow_unit(f), log = pfs_path("%s/log", f->state.s);
    struct pfs_child child = {.args = PFS_ARGS("pagefs", "follow", "--foreground", f->dir.s),
                              .program = PFS_SELF,
                              .dir = "/",
                              .in = PFS_CHILD_NULL,
                              .group = PFS_CHILD_OWN_SESSION};
    int err;

    if (pfs_exists("/run/systemd", "system") &&
        pfs_exists("/etc/systemd/system/multi-user.target.wants", pfs_path("%s.service", unit.s).s))
        return pfs_pg_run_tool(NULL, PFS_ARGS("systemctl", "restart", unit.s));
    child.out = child.err = open(log.s, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    err = child.out < 0 ? pfs_fail_errno(errno, "%s", log.s) : pfs_child_start(&child);
    pfs_close_quietly(child.out);
    return err;
}

int pfs_follow_resume(struct pfs_follow *f)
{
    const uint64_t began_ns = pfs_wall_ns();
    uint64_t until_ms = pfs_mono_ms() + BEGIN_MS;
    struct pfs_progress progress;
    bool follows = false;
    int err;

    if ((err = pfs_follow_unlock(f)) || (err = start_agent(f)))
        return err;
    pfs_progress_start(&progress, true);
    while (!err && !follows && !(err = pfs_canceled())) {
        const struct pfs_follow_report report = pfs_follow_report_read(f->place.volume);
        const bool is_new = report.checked_ns > began_ns;
        const char *problem = is_new ? report.problem : "";

        follows = is_new && !*problem && (f->spool ? report.is_streaming : report.has_begun);
        if (is_new && report.is_copying && pfs_follow_report_is_live(&report))
            until_ms = pfs_mono_ms() + BEGIN_MS;
        if (*problem && (report.needs_resync || pfs_mono_ms() > until_ms))
            err = pfs_fail(PFS_EAGAIN, "the agent is running, but can't follow: %s", problem);
        else if (pfs_mono_ms() > until_ms && !agent_of(f))
            err = pfs_fail(PFS_EIO, "the agent has exited: see %s/log", f->state.s);
        pfs_progress_waiting(&progress, is_new && report.is_copying
                                            ? "a new copy (see `pagefs status`)"
                                            : "the follower to replicate");
        pfs_pg_pause();
    }
    pfs_progress_clear(&progress);
    return err;
}
