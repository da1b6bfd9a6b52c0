/* pagefs umount: calls umount(8), then waits for the process that served the mount. The kernel
 * doesn't wait for it, but it still has data to save. Called as umount.fuse.pagefs, this is the
 * helper that umount(8) looks for (fs/mount/unmounting.h makes it findable). */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/socket.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "apps/cli/cmd.h"
#include "base/child.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/progress.h"
#include "fs/api/api.h"
#include "fs/api/control_client.h"
#include "fs/api/unmount_result.h"
#include "fs/client/client.h"
#include "fs/client/local_dir.h"
#include "fs/layout/home.h"
#include "fs/node/mountpoint.h"
#include "objstore/bucket_url.h"

#define POLL_NS (PFS_NS_PER_S / 50)
/* If neither the kernel nor the process says by then that the mount is gone, it is still in use. */
#define NOTICE_NS (2 * PFS_NS_PER_S)
#define LINE_NS   (10 * PFS_NS_PER_S) /* between two lines of progress, without a terminal */
#define ASK_S     10                  /* for a working mount to promise an answer */
#define FAILED    32                  /* exit code of umount(8) */
#define UNSAVED   16                  /* unmounted, but something written wasn't saved */

/* --- the process that serves the mount -------------------------------------------------------- */

struct server {
    char *volume;     /* its directory; NULL: not known */
    char *mounted_on; /* its mount point, if the volume was given */
    char holder[512]; /* "pid=…" of the writing process; "": none */
    bool has_died;    /* it wrote to object storage, and is gone, while its mount is still there */
    struct pfs_path unreadable; /* why its lock can't be read, as on a failed disk; or "" */
};

/* Errors: it is unknown whether a process has the volume. Otherwise `out` is "" if none has. */
static int find_holder(const char *path, char *out, size_t size)
{
    bool held;
    const int err = pfs_client_mounted(path, out, size, &held);

    if (err || !held)
        out[0] = '\0';
    return err;
}

struct by_name {
    const char *given; /* a volume, */
    const char *path;  /* or the directory that it is mounted on */
    char *volume;      /* of the last matching mount, which is on top */
    char *dir;         /* its mount point, if it was found by the volume */
    bool writes;       /* it isn't read-only */
    bool uploads;      /* it writes to object storage */
};

static int note_mount(void *ctx, const struct pfs_mount_entry *entry)
{
    struct by_name *b = ctx;

    const bool is_dir = strcmp(entry->dir, b->path) == 0;

    if (!is_dir && strcmp(entry->source, b->given) != 0 && strcmp(entry->source, b->path) != 0)
        return 0;
    free(b->volume);
    free(b->dir);
    b->volume = b->dir = NULL;
    if (strcmp(entry->type, PFS_MOUNT_TYPE) != 0)
        return 0;
    b->writes = !entry->readonly;
    b->uploads = b->writes && pfs_objstore_is_url(entry->source);
    b->dir = is_dir ? NULL : strdup(entry->dir);
    return pfs_mounts_volume(entry, &b->volume);
}

static int is_live_mount_of(void *url, const struct pfs_mount_entry *entry)
{
    struct statfs sf;

    return strcmp(entry->source, url) == 0 && (statfs(entry->dir, &sf) == 0 || errno != ENOTCONN);
}

/* umount(8) would take the last mount with a bucket's URL, whichever account that is in. So replace
 * the URL in *out by the right mount point. A dead mount may not tell its account. */
static int find_target(const char *given, struct pfs_path *out)
{
    struct pfs_local_dir found;
    int err;

    if (pfs_cloud_of(given) == PFS_CLOUD_NONE)
        return 0;
    err = pfs_local_dir_find(given, NULL, true, &found);
    if (err)
        return err;
    if (*found.mountpoint.s)
        *out = found.mountpoint;
    else if (pfs_mounts_walk(is_live_mount_of, out->s) != 0)
        return pfs_fail(PFS_ENOENT,
                        "%s is not mounted from the endpoint or account that the environment "
                        "names; give the mount point instead",
                        given);
    return 0;
}

static void find_server(const char *given, struct server *s)
{
    char *full = realpath(given, NULL);
    struct by_name by = {.given = given, .path = full ? full : given};
    struct statfs sf;
    int err = 0;

    memset(s, 0, sizeof(*s));
    if (pfs_mounts_walk(note_mount, &by) == 0 && by.volume)
        err = find_holder(by.volume, s->holder, sizeof(s->holder));
    /* Containers and other users don't see the directory. Then only an upload is in doubt. */
    if (err && (err == PFS_ENOENT || err == PFS_EACCES ? by.uploads : by.writes))
        s->unreadable = pfs_path("%s", pfs_err_message());
    if (by.volume && by.uploads && !s->holder[0])
        s->has_died = statfs(by.dir ? by.dir : by.path, &sf) != 0 && errno == ENOTCONN;
    s->volume = by.volume;
    s->mounted_on = by.dir;
    free(full);
}

/* Ask the mount to report in the end whether everything was saved. Returns the connection for the
 * answer, or -1 if the mount's version doesn't support this, or it doesn't answer. */
static int ask_outcome(const struct server *s)
{
    int dir = open(s->volume, O_RDONLY | O_DIRECTORY | O_CLOEXEC), fd;
    char promise = 0;

    if (dir < 0)
        return -1;
    if (pfs_control_ask(dir, PFS_UNMOUNT_RESULT_REQUEST, ASK_S, &fd))
        fd = -1;
    close(dir);
    if (fd >= 0 && (recv(fd, &promise, 1, 0) != 1 || promise != '\n')) {
        close(fd);
        fd = -1;
    }
    return fd;
}

/* The kernel tells watchers when the last use of a filesystem ends. -1: it can't be watched. */
static int watch_filesystem(const char *dir)
{
    const int fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);

    if (fd >= 0 && inotify_add_watch(fd, dir, IN_UNMOUNT) < 0) {
        close(fd);
        return -1;
    }
    return fd;
}

/* --- after unmounting ------------------------------------------------------------------------- */

static bool is_unmounted(int watch)
{
    return poll(&(struct pollfd){.fd = watch, .events = POLLIN}, 1, 0) == 1;
}

/* holder: what the process says about itself now. */
static struct pfs_path describe_progress(const char *what, const char *holder, uint64_t ns)
{
    const char *field = strstr(holder, PFS_HOLDER_UNSENT);
    const uint64_t bytes = field ? strtoull(field + strlen(PFS_HOLDER_UNSENT), NULL, 10) : 0;

    if (field && !bytes)
        return pfs_path("%s: the writes are uploaded; preparing for the next mount, %u s",
                        pfs_shown(what), (unsigned)(ns / PFS_NS_PER_S));
    return pfs_path("%s: what was written is still being sent, %u s%s", pfs_shown(what),
                    (unsigned)(ns / PFS_NS_PER_S),
                    bytes ? pfs_path(", %s left", pfs_bytes(bytes).s).s : "");
}

/* Wait until the process has ended. If the mount is still used elsewhere (a lazy unmount, another
 * namespace, a bind mount), it won't end, and this returns false. It also does if the lock can no
 * longer be read, and then sets s->unreadable. */
static bool wait_until_left(struct server *s, int watch, const char *what)
{
    const uint64_t began = pfs_mono_ns();
    struct pfs_progress progress;
    char now[sizeof(s->holder)];
    const size_t len = strlen(s->holder);
    uint64_t line_ns = LINE_NS;
    int err;

    pfs_progress_start(&progress, true);
    while ((err = find_holder(s->volume, now, sizeof(now))) == 0 &&
           strncmp(now, s->holder, len) == 0) {
        const uint64_t ns = pfs_mono_ns() - began;

        if (ns > NOTICE_NS && !is_unmounted(watch) && !strstr(now + len, "leaving"))
            break;
        if (ns > PFS_NS_PER_S && now[len])
            pfs_progress_show(&progress, "%s", describe_progress(what, now + len, ns).s);
        if (ns > line_ns && !progress.on) { /* for the log of a job, or of systemd */
            fprintf(stderr, "%s\n", describe_progress(what, now + len, ns).s);
            line_ns += LINE_NS;
        }
        nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
    }
    pfs_progress_clear(&progress);
    if (err && err != PFS_ENOENT) { /* a served mount removes its directory in the end */
        s->unreadable = pfs_path("%s", pfs_err_message());
        return false;
    }
    return strncmp(now, s->holder, len) != 0; /* the next process may have it already */
}

/* Whether the directory records that object storage lacks some of it, or that record can't be read.
 * Sets the error's message. */
static bool has_unsent(const struct server *s)
{
    struct pfs_home home;
    const int err = pfs_home_find(s->volume, &home);
    bool yes;

    if (err)
        return err != PFS_ENOENT;
    yes = !home.settled;
    if (yes)
        pfs_fail(PFS_EIO,
                 "some writes couldn't be uploaded to %s. They stay in %s, and are uploaded when "
                 "the volume is mounted on this machine again%s%s",
                 pfs_shown(home.url), pfs_shown(s->volume), home.unsent ? ": " : "",
                 home.unsent ? home.unsent : "");
    pfs_home_release(&home);
    return yes;
}

static int read_outcome(int fd)
{
    json_t *reply = NULL;
    int err = pfs_control_answer(fd, &reply);

    if (err)
        pfs_fail(err,
                 "the process that served the mount was killed while saving the remaining data");
    else
        err = pfs_api_take_error(&reply);
    json_decref(reply);
    return err;
}

/* The process has ended: report how, and return the exit code. fd: its answer, or -1. The directory
 * is checked, too, since it alone tells whether data is unsent. */
static int say_outcome(const struct server *s, char **argv, int fd)
{
    char holder[sizeof(s->holder)];
    const int err = fd >= 0 ? read_outcome(fd) : 0;
    const struct pfs_path why = pfs_path("%s", pfs_err_message());
    const bool is_taken = find_holder(s->volume, holder, sizeof(holder)) == 0 && *holder;
    const bool is_unsent = !is_taken && has_unsent(s);

    if (!err && !is_unsent)
        return CMD_OK;
    fprintf(stderr, "%s: unmounted, but not all that was written is saved: %s\n", argv[0],
            err ? why.s : pfs_err_message());
    if (err == PFS_EFENCED)
        return UNSAVED;
    if (is_unsent)
        fprintf(stderr, "Keep this machine's disk until `pagefs sync %s` succeeds.\n",
                pfs_shown(pfs_shell_word(s->volume).s));
    else
        fprintf(stderr,
                "Whatever programs had synced is safe. The mount's log says what went wrong: fix "
                "that, run `pagefs check %s`, mount it again and check what was written last.\n",
                pfs_shown(pfs_shell_word(s->volume).s));
    return UNSAVED;
}

/* Without the lock, only the process itself can tell when it has ended. Wait for that, unless the
 * mount is still used elsewhere. fd: its answer, or -1. Returns the exit code. */
static int say_unreadable(const struct server *s, char **argv, int fd, int watch)
{
    const int notice_ms = (int)(NOTICE_NS / (PFS_NS_PER_S / 1000));
    struct pollfd ends[2] = {{.fd = fd, .events = POLLIN}, {.fd = watch, .events = POLLIN}};
    const bool has_ended = fd >= 0 && poll(ends, 2, notice_ms) > 0 && poll(ends, 1, -1) == 1;

    if (has_ended && read_outcome(fd))
        fprintf(stderr, "%s: unmounted, but not all that was written is saved: %s\n", argv[0],
                pfs_err_message());
    else
        fprintf(stderr, "%s: unmounted, but it is unknown whether all that was written is saved\n",
                argv[0]);
    fprintf(stderr,
            "The volume's directory on this machine can't be read: %s. If its disk has failed "
            "(see dmesg), keep the disk: it may have the only copy of the last writes.\n",
            s->unreadable.s);
    return UNSAVED;
}

/* Without this, only the next command would show that the volume is still locked. */
static void say_still_used(const struct server *s, char **argv)
{
    char holder[sizeof(s->holder)];

    if (pfs_volume_is_mounted(s->volume) || find_holder(s->volume, holder, sizeof(holder)) ||
        strcmp(holder, s->holder) != 0)
        return;
    fprintf(stderr,
            "%s: unmounted here, but %s is still in use, probably in another mount namespace, such "
            "as a container's. Unmount it there, too. To find it: grep %s /proc/*/mountinfo\n",
            argv[0], pfs_shown(s->volume), PFS_MOUNT_TYPE);
}

/* The process goes on, for another mount of it. What was written here must be uploaded all the
 * same. Returns the exit code. */
static int sync_used_volume(const struct server *s, char **argv, bool answers)
{
    bool uploads;
    int err;

    if (answers)
        say_still_used(s, argv);
    err = pfs_check_exists(s->volume, "home", &uploads);
    if (!err && uploads)
        err = answers ? pfs_client_ask_new(s->volume, json_pack("{s:s}", "op", "sync"), NULL)
                      : pfs_fail(PFS_EIO, "the process that served the mount doesn't answer");
    if (!err)
        return CMD_OK;
    fprintf(stderr, "%s: unmounted, but object storage may lack the last writes: %s\n", argv[0],
            pfs_err_message());
    return UNSAVED;
}

/* The mount is gone: wait for its process, and return the exit code. */
static int await_saving(struct server *s, char **argv, int outcome, int watch)
{
    if (s->has_died) {
        fprintf(stderr,
                "%s: unmounted, but the mount's process had died, so object storage may lack the "
                "last writes. To upload them, mount the volume on this machine again\n",
                argv[0]);
        return UNSAVED;
    }
    if (*s->holder && wait_until_left(s, watch, argv[optind]))
        return say_outcome(s, argv, outcome);
    if (*s->unreadable.s)
        return say_unreadable(s, argv, outcome, watch);
    return *s->holder ? sync_used_volume(s, argv, outcome >= 0) : CMD_OK;
}

/* --- the command ------------------------------------------------------------------------------ */

static int call_umount(char **argv, const char *const *args)
{
    struct pfs_child child = {.args = args, .keeps_files = true};

    if (pfs_child_run(&child))
        return cmd_fail(argv, FAILED);
    return WIFEXITED(child.status) ? WEXITSTATUS(child.status) : FAILED;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    bool force = false, lazy = false, no_mtab = false, read_only = false, verbose = false;
    const char *namespace = NULL, *type;
    const struct pfs_option options[] = {
        {"force", 'f', NULL, "force the unmount", .flag = &force},
        {"lazy", 'l', NULL, "detach the mount now, and don't wait", .flag = &lazy},
        {"no-mtab", 'n', NULL, "don't write /etc/mtab", .flag = &no_mtab},
        {"read-only", 'r', NULL, "remount read-only if the unmount fails", .flag = &read_only},
        {"verbose", 'v', NULL, "print what is done", .flag = &verbose},
        {"namespace", 'N', "NS", "unmount in this mount namespace", .text = &namespace},
        {"types", 't', .text = &type}, /* already known */
        {0},
    };
    char flags[8] = "-i";
    const char *args[6] = {"umount", flags};
    struct pfs_path target;
    struct server server;
    int n = 2, outcome = -1, watch = -1, code = cmd_options(cmd, argc, argv, options);

    if (code >= 0)
        return code;
    for (const struct pfs_option *o = options; o->flag; o++)
        if (*o->flag)
            flags[strlen(flags)] = o->letter;
    if (namespace) {
        args[n++] = "-N";
        args[n++] = namespace;
    }
    if (argc - optind != 1)
        return cmd_usage_error(cmd, argv, "one directory is needed, or one volume");
    target = pfs_path("%s", argv[optind]);
    if (!namespace && find_target(argv[optind], &target))
        return cmd_fail(argv, FAILED);
    find_server(target.s, &server);
    args[n] = server.mounted_on ? server.mounted_on : target.s;
    if (!lazy && (*server.holder || *server.unreadable.s))
        outcome = ask_outcome(&server);
    if (outcome >= 0) /* otherwise the mount may hang */
        watch = watch_filesystem(args[n]);
    code = call_umount(argv, args);
    if (code == 0 && !lazy)
        code = await_saving(&server, argv, outcome, watch);
    if (watch >= 0)
        close(watch);
    free(server.volume);
    free(server.mounted_on);
    return code;
}

const struct cmd cmd_umount = {
    .name = "umount",
    .summary = "unmount, and wait until everything is saved",
    .usage = "[-flnrv] DIR | VOLUME",
    .help = "Unmount as umount(8) does, and return when the process that served the mount has\n"
            "saved everything: on disk, on safekeepers, in object storage. Then another\n"
            "machine can mount the volume. It waits as long as the upload makes progress. If\n"
            "that stops, the exit status is 16; unsent data stays on this machine, and is sent\n"
            "when the volume is mounted here again. `umount DIR` does the same where pagefs is\n"
            "installed.\n",
    .exit_codes = "0 unmounted, 2 wrong usage, 16 unmounted, but not all that was written is "
                  "saved, else those of umount(8)",
    .run = run,
};
