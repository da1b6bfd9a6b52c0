#include "fs/mount/handover_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/child.h"
#include "base/clock.h"
#include "fs/api/api.h"
#include "fs/api/control_client.h"

#define RELIEVE_S 10

/* --- locks ------------------------------------------------------------------------------------ */

int pfs_handover_lock(const char *dir, const char *name, bool wait, int *fd)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    const struct pfs_path path = pfs_path("%s/%s", dir, name);
    int err;

    *fd = open(path.s, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (*fd < 0)
        return pfs_fail_errno(errno, "%s", path.s);
    if (TEMP_FAILURE_RETRY(fcntl(*fd, wait ? F_SETLKW : F_SETLK, &lock)) == 0)
        return 0;
    err = errno == EAGAIN || errno == EACCES
              ? pfs_fail(PFS_EBUSY, "the mount of %s already has a %s", dir, name)
              : pfs_fail_errno(errno, "locking %s", path.s);
    close(*fd);
    *fd = -1;
    return err;
}

pid_t pfs_handover_locker(const char *dir, const char *name)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    const int fd = open(pfs_path("%s/%s", dir, name).s, O_RDONLY | O_CLOEXEC);

    if (fd < 0)
        return errno == ENOENT ? 0 : -1;
    (void)fcntl(fd, F_GETLK, &lock);
    close(fd);
    return lock.l_type == F_UNLCK ? 0 : lock.l_pid > 0 ? lock.l_pid : -1;
}

/* The lock's holder is checked a second time, to prove that the pidfd doesn't refer to another
 * process that has reused the pid. */
void pfs_handover_signal(const char *dir, const char *name, int signal)
{
    const pid_t pid = pfs_handover_locker(dir, name);
    const int process = pid > 0 ? (int)syscall(SYS_pidfd_open, pid, 0) : -1;

    if (process >= 0 && pfs_handover_locker(dir, name) == pid)
        (void)syscall(SYS_pidfd_send_signal, process, signal, NULL, 0);
    pfs_close_quietly(process);
}

/* --- notes ------------------------------------------------------------------------------------ */

int pfs_handover_put(const char *dir, const char *name, const char *text)
{
    const struct pfs_path path = pfs_path("%s/%s", dir, name);
    const struct pfs_path next = pfs_path("%s.%d", path.s, (int)gettid());

    (void)unlink(text ? next.s : path.s);
    if (text && (symlink(text, next.s) != 0 || rename(next.s, path.s) != 0))
        return pfs_fail_errno(errno, "%s", path.s);
    return 0;
}

struct pfs_path pfs_handover_note(const char *dir, const char *name)
{
    struct pfs_path text;
    const ssize_t len = readlink(pfs_path("%s/%s", dir, name).s, text.s, sizeof(text.s) - 1);

    text.s[len > 0 ? len : 0] = '\0';
    return text;
}

void pfs_handover_put_failure(const char *dir, int err)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());

    if (pfs_handover_put(dir, "failure", pfs_path("%d %.900s", err, why.s).s))
        (void)pfs_fail(err, "%s", why.s);
}

int pfs_handover_failure(const char *dir)
{
    const struct pfs_path note = pfs_handover_note(dir, "failure");
    char *text;
    const long err = strtol(note.s, &text, 10);

    if (*text != ' ')
        return 0;
    return pfs_fail(err < 0 && err > PFS_ERR_LIMIT ? (int)err : PFS_EIO, "%s", text + 1);
}

/* --- leaving ---------------------------------------------------------------------------------- */

/* A worker that restarts doesn't answer. */
static int ask_to_restart(const char *dir)
{
    const int volume = open(pfs_path("%s/local", dir).s, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    json_t *reply = NULL;
    int fd, err = volume < 0 ? pfs_fail_errno(errno, "%s/local", dir)
                             : pfs_control_ask(volume, "restart", RELIEVE_S, &fd);

    pfs_close_quietly(volume);
    if (!err && pfs_control_answer(fd, &reply) == 0)
        err = pfs_api_take_error(&reply);
    json_decref(reply);
    return err;
}

int pfs_handover_stop_supervisor(const char *dir)
{
    const int err = pfs_handover_locker(dir, "ready") ? ask_to_restart(dir) : 0;
    const uint64_t until_ns = pfs_mono_ns() + RELIEVE_S * PFS_NS_PER_S;

    while (pfs_handover_locker(dir, "supervisor")) {
        if (err)
            return err;
        if (pfs_mono_ns() > until_ns)
            return pfs_fail(PFS_EAGAIN, "the process that serves the mount isn't responding");
        (void)poll(NULL, 0, PFS_CHILD_POLL_MS);
    }
    return 0;
}
