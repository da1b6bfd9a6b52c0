#include "pg/copy/temp_branch.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/child.h"
#include "base/clock.h"
#include "base/detach.h"
#include "base/json.h"
#include "base/path.h"
#include "base/progress.h"
#include "base/remove_tree.h"
#include "fs/client/client.h"
#include "fs/client/locate.h"
#include "fs/client/mount_launch.h"
#include "fs/node/wait_notice.h"
#include "pg/copy/temp_lifecycle.h"

#define LIFE_NS      (3600 * PFS_NS_PER_S) /* if this process is killed */
#define BUSY_SECONDS 30                    /* the kernel may still be closing files */
/* Before an interrupt ends a request: most are finished by then, and cleaned up. */
#define ASK_SECONDS 2
#define END_SECONDS 60 /* for the mount to end, if the command was interrupted before */
#define WAITS       "mount.pagefs: " PFS_WAIT_NOTICE

/* --- a mount of our own ----------------------------------------------------------------------- */

static int start_mount(struct pfs_temp_branch *t, int log_fd)
{
    const bool is_served = pfs_served_is_url(t->volume); /* then it leaves no pages behind */
    struct pfs_path options = pfs_path("nosuid,nodev%s", is_served ? ",nodiskcache" : "");
    struct pfs_child child = {.out = log_fd, .err = log_fd, .death_signal = SIGTERM};
    int err = is_served ? pfs_mount_add_certificate(&options) : 0;

    if (!err)
        err = pfs_mount_launch(PFS_ARGS("-f", "-o", options.s), t->volume, t->mount, &child);
    t->mount_pid = child.pid;
    return err;
}

/* Pass on what the mount is waiting for; other messages are only for its log. last: the last line
 * of its output. */
static void listen_to(pfs_tell_fn *tell, FILE *log, char *last, size_t size)
{
    char *line = NULL;
    size_t capacity = 0;
    long at = ftell(log);
    ssize_t n;

    while ((n = getline(&line, &capacity, log)) > 0 && line[n - 1] == '\n') {
        if (tell && strncmp(line, WAITS, strlen(WAITS)) == 0)
            tell(PFS_WAIT_NOTICE "%.*s", (int)((size_t)n - 1 - strlen(WAITS)),
                 line + strlen(WAITS));
        snprintf(last, size, "%.*s", (int)n - 1, line);
        at = ftell(log);
    }
    free(line);
    fseek(log, at, SEEK_SET); /* the line may not be complete yet */
}

/* Returns 1 if interrupted. */
static int wait_for_mount(struct pfs_temp_branch *t, FILE *log)
{
    char seen[PATH_MAX], last[2048] = "no error message";
    struct stat st;
    int status;

    snprintf(seen, sizeof(seen), "%s/branches", t->mount);
    while (stat(seen, &st) != 0) {
        const bool ended = waitpid(t->mount_pid, &status, WNOHANG) == t->mount_pid;

        listen_to(t->tell, log, last, sizeof(last));
        if (ended) {
            t->mount_pid = 0;
            return pfs_fail(PFS_EIO, "%s is not mounted, and mounting it failed: %s", t->volume,
                            last);
        }
        if (pfs_is_canceled())
            return 1;
        (void)poll(NULL, 0, PFS_CHILD_POLL_MS);
    }
    return 0;
}

static int mount_it(struct pfs_temp_branch *t)
{
    FILE *log;
    int fd, err;

    snprintf(t->mount, sizeof(t->mount), "%s/m", t->own);
    snprintf(t->log, sizeof(t->log), "%s/mount.log", t->dir);
    if (mkdir(t->mount, 0755) != 0)
        return pfs_fail_errno(errno, "%s", t->mount);
    fd = open(t->log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    log = fd < 0 ? NULL : fopen(t->log, "re");
    if (!log) {
        err = pfs_fail_errno(errno, "%s", t->log);
        if (fd >= 0)
            close(fd);
        return err;
    }
    err = start_mount(t, fd);
    close(fd);
    if (!err)
        err = wait_for_mount(t, log);
    fclose(log);
    return err;
}

/* The mount limits its own waits, and an upload may take any time. Sets t->mount_pid to 0 when it
 * has ended. */
static int await_end(struct pfs_temp_branch *t, int *status)
{
    const uint64_t patient_until_ns =
        pfs_mono_ns() + (pfs_is_canceled() ? END_SECONDS : ASK_SECONDS) * PFS_NS_PER_S;
    struct pfs_progress progress;
    pid_t ended;

    pfs_progress_start(&progress, true);
    while ((ended = waitpid(t->mount_pid, status, WNOHANG)) == 0) {
        if (pfs_mono_ns() > patient_until_ns && pfs_is_canceled())
            break;
        pfs_progress_waiting(&progress, "the mount to save what was written");
        (void)poll(NULL, 0, PFS_CHILD_POLL_MS);
    }
    pfs_progress_clear(&progress);
    if (!ended)
        return pfs_fail(
            PFS_ECANCELED,
            "interrupted: the mount, process %d, is still saving what was written; see %s",
            (int)t->mount_pid, t->log);
    t->mount_pid = 0;
    return ended < 0 ? pfs_fail(PFS_EIO, "the mount's exit status is unknown") : 0;
}

/* Only the mount's exit status tells whether everything has reached the disk or the bucket. */
static int end_mount(struct pfs_temp_branch *t)
{
    char last[2048] = "no error message";
    FILE *log;
    int status, err;

    kill(t->mount_pid, SIGTERM);
    err = await_end(t, &status);
    if (err || status == 0)
        return err;
    if (WIFSIGNALED(status)) {
        snprintf(last, sizeof(last), "%s", strsignal(WTERMSIG(status)));
    } else if ((log = fopen(t->log, "re"))) {
        listen_to(NULL, log, last, sizeof(last));
        fclose(log);
    }
    return pfs_fail(PFS_EIO, "not all that was written to %s is saved, since its mount failed: %s",
                    t->volume, last);
}

/* Look for the pageservers first: that fails sooner than a mount, and says what to do. Afterwards
 * requests go to our mount, which has to let go of the branch before it is deleted. */
static int mount_served(struct pfs_temp_branch *t)
{
    struct pfs_client *client;
    int err = pfs_client_open(t->volume, &client);

    pfs_client_close(client);
    if (!err)
        err = mount_it(t);
    if (!err && !(err = pfs_find_volume(t->mount, &t->local)))
        t->volume = t->local;
    return err;
}

/* Find the directory that contains `branches`, on the existing mount or a new one of our own. */
static int reach(struct pfs_temp_branch *t, char *dir, size_t size)
{
    char holder[512], *found;
    bool mounted;
    int err = pfs_client_mounted(t->volume, holder, sizeof(holder), &mounted);

    if (err)
        return err;
    if (!mounted) {
        err = pfs_served_is_url(t->volume) ? mount_served(t) : mount_it(t);
        snprintf(dir, size, "%s", t->mount);
        return err;
    }
    err = pfs_find_mount(t->volume, &found);
    if (err)
        return pfs_context(err, "the mount (%s) isn't usable", holder);
    snprintf(dir, size, "%s", found);
    free(found);
    return 0;
}

/* --- the branch ------------------------------------------------------------------------------- */

struct answer {
    int err;
    char why[2048];
};

/* Send a request from a child process, which can be killed if the mount doesn't answer because it
 * waits for its safekeepers. Frees the request. Returns 1 if interrupted; the mount may still carry
 * it out. */
static int ask_or_end(const struct pfs_temp_branch *t, json_t *request)
{
    struct answer answer = {.err = PFS_EIO, .why = "asking the mount failed"};
    const uint64_t long_ns = pfs_mono_ns() + ASK_SECONDS * PFS_NS_PER_S;
    struct pfs_wait_notice notice;
    bool ended = false;
    json_t *reply;
    int ends[2];
    pid_t child;

    if (pipe2(ends, O_CLOEXEC) != 0)
        return pfs_fail_errno(errno, "a pipe");
    /* A Ctrl-C must not reach the child. */
    child = pfs_detach(&(struct pfs_detach){.what = "asking the mount",
                                            .inherit = PFS_INHERIT_ALL,
                                            .parentage = PFS_DETACH_TIED_CHILD});
    if (child == 0) {
        pfs_wait_notice_start(&notice, t->tell);
        answer.err = pfs_temp_send(t->volume, request, &reply);
        if (t->tell && pfs_json_bool(reply, "approximate"))
            t->tell("%s", PFS_APPROXIMATE);
        snprintf(answer.why, sizeof(answer.why), "%s", answer.err ? pfs_err_message() : "");
        _exit(write(ends[1], &answer, sizeof(answer)) != sizeof(answer));
    }
    close(ends[1]);
    while (child > 0 && !ended && waitpid(child, NULL, WNOHANG) == 0) {
        ended = pfs_mono_ns() > long_ns && pfs_is_canceled();
        (void)poll(NULL, 0, PFS_CHILD_POLL_MS);
    }
    if (ended)
        (void)!pfs_child_stop(child, SIGKILL, 10);
    else if (read(ends[0], &answer, sizeof(answer)) < 0)
        pfs_fail_errno(errno, "a pipe");
    close(ends[0]);
    json_decref(request);
    if (ended)
        return 1;
    return answer.err ? pfs_fail(answer.err, "%s", answer.why) : 0;
}

static int make_branch(struct pfs_temp_branch *t, const char *point)
{
    const struct pfs_temp_name name = pfs_temp_name(PFS_FOR_SCRATCH);
    int err;

    assert(!*t->branch);
    t->renewed_ns = pfs_mono_ns();
    err = ask_or_end(t, pfs_temp_request(name.s, point, PFS_FOR_SCRATCH, pfs_wall_ns() + LIFE_NS));
    if (!err)
        snprintf(t->branch, sizeof(t->branch), "%s", name.s);
    return err && pfs_is_canceled() ? 1 : err;
}

int pfs_temp_branch_let_in(const struct pfs_temp_branch *t, uid_t uid, gid_t gid)
{
    if (geteuid() == 0 && chown(t->own, uid, gid) != 0)
        return pfs_fail_errno(errno, "%s", t->own);
    return 0;
}

void pfs_temp_branch_renew(struct pfs_temp_branch *t)
{
    if (!*t->branch || pfs_mono_ns() < t->renewed_ns + LIFE_NS / 4)
        return;
    if (t->renewal > 0 && waitpid(t->renewal, NULL, WNOHANG) == 0)
        return; /* the mount may be waiting for its safekeepers */
    t->renewed_ns = pfs_mono_ns();
    fflush(NULL);
    t->renewal = fork();
    if (t->renewal == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        _exit(pfs_temp_renew(t->volume, t->branch, LIFE_NS) != 0);
    }
}

static int delete_branch(const struct pfs_temp_branch *t)
{
    const uint64_t deadline = pfs_mono_ns() + BUSY_SECONDS * PFS_NS_PER_S;
    int err;

    for (;;) {
        err = ask_or_end(t, json_pack("{s:s, s:s}", "op", "branch.delete", "name", t->branch));
        if (err != PFS_EBUSY || pfs_mono_ns() > deadline)
            break;
        (void)poll(NULL, 0, PFS_CHILD_POLL_MS);
    }
    if (err > 0)
        err = pfs_fail(PFS_ECANCELED, "interrupted while the mount wasn't responding");
    return err ? pfs_context(err, "branch %s is left behind, and expires within the hour",
                             t->branch)
               : 0;
}

/* --- creating and removing everything --------------------------------------------------------- */

int pfs_temp_branch_end(struct pfs_temp_branch *t)
{
    int err = *t->branch ? delete_branch(t) : 0, end_err = 0;

    if (t->mount_pid)
        end_err = end_mount(t);
    if (end_err)
        err = end_err;
    if (!t->mount_pid) {
        const struct pfs_error why = pfs_err_save();
        const int remove_err = pfs_remove_tree(t->dir);

        err = err ? pfs_err_restore(err, &why) : remove_err;
    }
    free(t->local);
    t->local = NULL;
    return err;
}

int pfs_temp_branch_make(const char *volume, const char *point, pfs_tell_fn *tell,
                         struct pfs_temp_branch *t)
{
    char dir[PATH_MAX], why[2048];
    int err;

    *t = (struct pfs_temp_branch){.volume = volume, .dir = "/tmp/pagefs-XXXXXX", .tell = tell};
    if (!mkdtemp(t->dir))
        return pfs_fail_errno(errno, "creating a directory in /tmp");
    snprintf(t->own, sizeof(t->own), "%s/s", t->dir);
    err = chmod(t->dir, 0711) || mkdir(t->own, 0700) ? pfs_fail_errno(errno, "%s", t->own) : 0;
    if (!err)
        err = reach(t, dir, sizeof(dir));
    if (!err && point)
        err = make_branch(t, point);
    if (!err) {
        snprintf(t->root, sizeof(t->root), "%.3000s/branches/%s", dir, t->branch);
        return 0;
    }
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    (void)!pfs_temp_branch_end(t);
    return err > 0 ? err : pfs_fail(err, "%s", why);
}
