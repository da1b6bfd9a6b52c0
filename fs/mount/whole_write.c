#include "fs/mount/whole_write.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/epoch.h"
#include "base/log.h"
#include "base/priority.h"
#include "base/proc_files.h"
#include "base/proc_stat.h"

#define YIELDS     200 /* looks at a running caller before there are pauses between them */
#define PAUSE_NS   500000
#define USER_TICKS 3  /* more than rounding can add to a thread's time outside the kernel */
#define PIECES_MAX 64 /* pieces of the caller's memory read by one system call */

/* A system call that writes, as its caller made it. */
struct call {
    long nr;
    unsigned long long arg[6];
};

/* What it writes: `total` bytes, from `n` pieces of its memory. */
struct source {
    struct iovec pieces[IOV_MAX];
    size_t n;
    uint64_t total;
};

/* Open /proc/PID/syscall files, kept because a thread that writes will write again. Each refers to
 * that very process: once it has ended, reading fails, even if its number is reused. */
static struct {
    atomic_flag taken; /* set while a thread uses this entry */
    uint32_t pid;
    int fd; /* valid if pid isn't 0 */
} callers[8];

/* Read /proc/PID/syscall. Errors: negative errno. */
static ssize_t read_syscall(uint32_t pid, char *text, size_t size)
{
    const unsigned i = pid % (sizeof(callers) / sizeof(*callers));
    ssize_t n = -1;

    if (atomic_flag_test_and_set_explicit(&callers[i].taken, memory_order_acquire))
        return pfs_proc_read(pfs_proc_path((pid_t)pid, "syscall").s, text, size);
    if (callers[i].pid == pid)
        n = pread(callers[i].fd, text, size - 1, 0);
    if (n <= 0) {
        if (callers[i].pid)
            close(callers[i].fd);
        callers[i].fd = open(pfs_proc_path((pid_t)pid, "syscall").s, O_RDONLY | O_CLOEXEC);
        callers[i].pid = callers[i].fd < 0 ? 0 : pid;
        n = callers[i].fd < 0 ? -1 : pread(callers[i].fd, text, size - 1, 0);
    }
    n = n < 0 ? -errno : n;
    atomic_flag_clear_explicit(&callers[i].taken, memory_order_release);
    text[n > 0 ? n : 0] = '\0';
    return n;
}

/* The thread's CPU time outside the kernel, in ticks; UINT64_MAX if that can't be read. */
static uint64_t user_ticks(uint32_t pid)
{
    struct pfs_proc_stat thread;

    return pfs_proc_stat_read_thread((pid_t)pid, &thread) ? thread.user_ticks : UINT64_MAX;
}

static bool is_running(const char *text)
{
    return strncmp(text, "running", 7) == 0;
}

/* Read /proc/PID/syscall when the thread sleeps. It is about to, but may have no CPU for any time.
 * The text is empty if it runs its own code instead: its write was asynchronous, or was aborted.
 * Errors: negative errno; -ECANCELED the mount is ending. */
static ssize_t await_sleep(const struct pfs_write_part *part, char *text, size_t size)
{
    const struct timespec pause = {.tv_nsec = PAUSE_NS};
    ssize_t n = read_syscall(part->pid, text, size);
    uint64_t before;

    for (unsigned i = 0; i < YIELDS && is_running(text); i++) {
        if (i == 0)
            pfs_blocking();
        pfs_priority_yield();
        n = read_syscall(part->pid, text, size);
    }
    if (!is_running(text))
        return n;
    before = user_ticks(part->pid);
    pfs_epoch_pause();
    while (n > 0 && is_running(text)) {
        const uint64_t ticks = user_ticks(part->pid);

        nanosleep(&pause, NULL);
        if (part->is_ending && part->is_ending(part->ctx))
            n = -ECANCELED;
        else if (ticks != UINT64_MAX && ticks > before && ticks - before >= USER_TICKS)
            *text = '\0';
        else
            n = read_syscall(part->pid, text, size);
    }
    pfs_epoch_resume();
    return n;
}

/* Find the system call in which the caller waits. Errors: those of await_sleep(). */
static int read_call(const struct pfs_write_part *part, struct call *call)
{
    char text[256] = "";
    const ssize_t n = await_sleep(part, text, sizeof(text));

    if (n < 0)
        return (int)n;
    if (sscanf(text, "%ld %llx %llx %llx %llx %llx %llx", &call->nr, &call->arg[0], &call->arg[1],
               &call->arg[2], &call->arg[3], &call->arg[4], &call->arg[5]) != 7)
        call->nr = -1; /* none, or a kernel thread */
    return 0;
}

static const char *why_unseen(uint32_t pid, int err)
{
    return pid ? strerror(err)
               : "it is in another pid namespace; in Kubernetes, the mount's pod needs hostPID";
}

/* The caller can't be inspected. That is no problem if it is dead. */
static void cannot_tell(const struct pfs_write_part *part, int err)
{
    static atomic_bool told;
    const char *why = why_unseen(part->pid, err);

    if (told || (part->pid && kill((pid_t)part->pid, 0) != 0 && errno == ESRCH) ||
        atomic_exchange(&told, true))
        return;
    pfs_problem_set(part->problems, PFS_PROBLEM_UNSEEN, &told, 0,
                    "can't see how much a program writes at a time (%s), so a page that it writes "
                    "may be journaled in two halves",
                    why);
    pfs_log_warn("mount",
                 "can't see how much a program writes at a time (%s), so a page that it writes "
                 "may be journaled in two halves: leave full_page_writes on for servers in "
                 "other containers, or on mounts that aren't root's",
                 why);
}

/* Whether the kernel lets this process read the caller's memory: 0, or an errno. Nothing is at the
 * address that is tried, but the permission is checked first. */
static int try_inspecting(uint32_t pid)
{
    char byte;
    const struct iovec local = {&byte, 1}, remote = {NULL, 1};

    if (pid == 0)
        return ESRCH;
    if (process_vm_readv((pid_t)pid, &local, 1, &remote, 1, 0) >= 0)
        return 0;
    return errno == EFAULT || errno == ESRCH ? 0 : errno;
}

int pfs_whole_write_admit(uint32_t pid, bool strict, struct pfs_problems *problems)
{
    static atomic_bool told;
    const int err = strict || pid == 0 ? try_inspecting(pid) : 0;

    if (err && !strict)
        cannot_tell(&(struct pfs_write_part){.problems = problems}, err);
    if (!err || !strict)
        return 0;
    (void)pfs_fail(PFS_EPERM,
                   "refused a program's write: its pages could be torn, since the mount can't see "
                   "how much it writes at a time (%s)",
                   why_unseen(pid, err));
    if (!atomic_exchange(&told, true)) {
        pfs_problem_set(problems, PFS_PROBLEM_UNSEEN, &told, 0, "%s", pfs_err_message());
        pfs_log_error("mount", "%s", pfs_err_message());
    }
    return PFS_EPERM;
}

/* Copy from the thread's memory. Returns the number of bytes copied, 0 after a failure. */
static size_t read_memory(const struct pfs_write_part *part, const struct iovec *from, size_t n,
                          void *to, size_t size)
{
    const struct iovec local = {.iov_base = to, .iov_len = size};
    const ssize_t got = process_vm_readv((pid_t)part->pid, &local, 1, from, n, 0);

    if (got < 0 && errno != EFAULT)
        cannot_tell(part, errno);
    return got > 0 ? (size_t)got : 0;
}

static bool find_source(const struct pfs_write_part *part, const struct call *call,
                        struct source *source)
{
    switch (call->nr) {
    case SYS_write:
    case SYS_pwrite64:
        source->pieces[0] = (struct iovec){(void *)(uintptr_t)call->arg[1], call->arg[2]};
        source->n = 1;
        break;
    case SYS_writev:
    case SYS_pwritev:
    case SYS_pwritev2: {
        const size_t bytes = call->arg[2] * sizeof(struct iovec);
        const struct iovec array = {(void *)(uintptr_t)call->arg[1], bytes};

        if (call->arg[2] > IOV_MAX || read_memory(part, &array, 1, source->pieces, bytes) != bytes)
            return false;
        source->n = call->arg[2];
        break;
    }
    default:
        return false;
    }
    source->total = 0;
    for (size_t i = 0; i < source->n; i++)
        source->total += source->pieces[i].iov_len;
    return true;
}

/* Find the offset in the file at which the system call began to write. */
static bool find_start(uint32_t pid, const struct call *call, uint64_t *start_out)
{
    const bool has_offset = call->nr == SYS_pwrite64 || call->nr == SYS_pwritev ||
                            (call->nr == SYS_pwritev2 && (long long)call->arg[3] != -1);
    char name[48], text[256];

    if (call->nr == SYS_pwritev2 && call->arg[5] & ~(unsigned long long)(RWF_DSYNC | RWF_SYNC))
        return false;
    if (has_offset) {
        *start_out = call->arg[3];
        return true;
    }
    /* The file's position only moves when the call ends. */
    snprintf(name, sizeof(name), "fdinfo/%d", (int)call->arg[0]);
    return pfs_proc_read(pfs_proc_path((pid_t)pid, name).s, text, sizeof(text)) > 0 &&
           sscanf(text, "pos: %" SCNu64, start_out) == 1;
}

/* Leave out the first `skip` bytes. */
static void skip_bytes(struct source *source, uint64_t skip)
{
    size_t i = 0;

    for (; i < source->n && skip >= source->pieces[i].iov_len; i++)
        skip -= source->pieces[i].iov_len;
    memmove(source->pieces, source->pieces + i, (source->n - i) * sizeof(*source->pieces));
    source->n -= i;
    if (source->n > 0) {
        source->pieces[0].iov_base = (char *)source->pieces[0].iov_base + skip;
        source->pieces[0].iov_len -= skip;
    }
}

/* The largest file that the caller may make: the kernel cuts off longer writes. (prlimit() would
 * need more rights.) */
static uint64_t size_limit(uint32_t pid)
{
    static const char title[] = "Max file size";
    char text[2048];
    const char *line;
    uint64_t limit;

    (void)pfs_proc_read(pfs_proc_path((pid_t)pid, "limits").s, text, sizeof(text));
    line = strstr(text, title);
    if (!line)
        return 0;
    return sscanf(line + strlen(title), "%" SCNu64, &limit) == 1 ? limit : UINT64_MAX;
}

/* Determine how many of the following bytes are wanted. */
static uint64_t bytes_wanted(const struct pfs_write_part *part, uint64_t rest, uint32_t page_size)
{
    const uint64_t end = part->off + part->size;
    const uint64_t limit = size_limit(part->pid);
    uint64_t until = end + rest;

    if (part->size + rest > part->max) {
        until = part->off + part->max;
        until -= until % page_size;
    }
    until = pfs_min64(until, limit);
    return until > end ? until - end : 0;
}

size_t pfs_whole_write(const struct pfs_write_part *part, uint32_t page_size)
{
    struct source source;
    struct call call;
    uint64_t start, done, rest;
    size_t n = 0;
    int err;

    if ((part->off + part->size) % page_size == 0)
        return part->size; /* all pages in it are whole */
    err = part->pid ? read_call(part, &call) : -ESRCH;
    if (err == -ECANCELED)
        return 0;
    if (err) {
        cannot_tell(part, -err);
        return part->size;
    }
    if (!find_source(part, &call, &source) || source.total <= part->size)
        return part->size;
    if (!find_start(part->pid, &call, &start) || start > part->off)
        return part->size;
    done = part->off - start + part->size;
    if (done >= source.total)
        return part->size;
    rest = bytes_wanted(part, source.total - done, page_size);
    skip_bytes(&source, done);
    for (size_t got = 1; n < rest && source.n > 0 && got > 0; n += got) {
        got = read_memory(part, source.pieces, pfs_min64(source.n, PIECES_MAX),
                          part->data + part->size + n, rest - n);
        skip_bytes(&source, got);
    }
    return part->size + n;
}
