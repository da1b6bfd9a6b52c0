#include "fs/mount/supervisor.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/child.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/path.h"
#include "base/problems.h"
#include "base/start_dir.h"
#include "fs/mount/handover.h"
#include "fs/mount/handover_dir.h"
#include "fs/mount/store_trial.h"
#include "fs/mount/successor.h"
#include "fs/postgres/fenced_servers.h"
#include "fs/serve/served_volume.h"
#include "objstore/objstore.h"

#define VARIABLE     "PAGEFS_RESUME" /* the numbers of the descriptors that a later worker gets */
#define READY        'R'
#define RESUMED      'S' /* only with a handover directory */
#define ENDING       'E'
#define EXIT_SYSTEM  2
#define EXIT_RESTART 75
#define CRASHES_MAX  10 /* within CRASHES_NS */
#define CRASHES_NS   (60 * PFS_NS_PER_S)

struct pfs_handover *pfs_handover;

static int memory = -1;  /* the file behind pfs_handover */
static int channel = -1; /* the workers' end of a socket pair */
static int held[PFS_HELD_LIMIT] = {-1, -1, -1};
static const char *handover_dir;
static bool is_resuming; /* a later worker that isn't ready yet */

union fd_message {
    struct cmsghdr head;
    char bytes[CMSG_SPACE(sizeof(held))];
};

void pfs_supervisor_use_dir(const char *dir)
{
    handover_dir = dir;
}

const char *pfs_supervisor_dir(void)
{
    return handover_dir;
}

static int map_memory(void)
{
    const size_t size = (size_t)lseek(memory, 0, SEEK_END);
    void *at = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, memory, 0);

    if (at == MAP_FAILED)
        return pfs_fail_errno(errno, "memory for the supervisor");
    (void)madvise(at, size, MADV_DONTDUMP); /* a core dump would touch all of it */
    pfs_handover = at;
    return 0;
}

static void set_fd_flags(int flags)
{
    fcntl(memory, F_SETFD, flags);
    fcntl(channel, F_SETFD, flags);
    for (int i = 0; i < PFS_HELD_LIMIT; i++)
        fcntl(held[i], F_SETFD, flags);
}

/* Ask the program that is installed now. */
static bool can_continue(void)
{
    const struct pfs_path option = pfs_path("--can-resume=%d", PFS_HANDOVER_NEWEST);
    struct pfs_child child = {.args = PFS_ARGS(pfs_handover->program, option.s)};

    return pfs_child_run(&child) == 0 && child.status == 0;
}

/* --- the supervisor --------------------------------------------------------------------------- */

struct supervisor {
    char **argv;
    int channel, signals;
    sigset_t mask; /* as the program was started */
    pid_t worker;
    bool asked_to_end;
    uint64_t crashed_ns[CRASHES_MAX]; /* a ring */

    /* With a handover directory. */
    int listener, ready_lock; /* or -1 */
    bool on_trial;            /* it continues another's mount, and has had no ready worker yet */
};

/* Others may hold the connection, too, so closing it would leave programs waiting. */
static void stop_servers_and_abort(void)
{
    pfs_fenced_servers_watch(held[PFS_HELD_FUSE], pfs_handover->device);
    pfs_fenced_servers_stop(0);
    if (handover_dir)
        pfs_connection_abort(pfs_handover->device, held[PFS_HELD_FUSE]);
}

static void offer_spares(struct supervisor *s)
{
    if (s->listener < 0 && (pfs_handover_put(handover_dir, "device", pfs_handover->device) ||
                            pfs_spare_listen(handover_dir, "supervisor", &s->listener)))
        pfs_log_warn("supervisor", "the mount can't be handed over: %s", pfs_err_message());
}

static void give_spares(const struct supervisor *s)
{
    const struct pfs_spare_fds spare = {PFS_HELD_LIMIT + 1, {held[0], held[1], held[2], memory}};

    pfs_spare_give(s->listener, &spare);
}

static void set_ready(struct supervisor *s, bool ready)
{
    pfs_close_quietly(s->ready_lock);
    s->ready_lock = -1;
    if (!ready)
        return;
    s->on_trial = false;
    offer_spares(s);
    if (pfs_handover_lock(handover_dir, "ready", true, &s->ready_lock))
        pfs_log_warn("supervisor", "%s", pfs_err_message());
}

static void let_go(void)
{
    for (int i = 0; i < PFS_HELD_LIMIT; i++) {
        if (held[i] >= 0)
            close(held[i]);
        held[i] = -1;
    }
}

static bool take_message(struct supervisor *s)
{
    union fd_message fds;
    char kind;
    struct iovec iov = {&kind, 1};
    struct msghdr msg = {
        .msg_iov = &iov, .msg_iovlen = 1, .msg_control = &fds, .msg_controllen = sizeof(fds)};

    if (recvmsg(s->channel, &msg, MSG_DONTWAIT) != 1)
        return false;
    if (kind == ENDING && handover_dir && held[PFS_HELD_FUSE] >= 0) {
        stop_servers_and_abort();
        pfs_close_quietly(s->listener);
        s->listener = -1;
    }
    if (kind != RESUMED)
        let_go();
    if (kind == READY && CMSG_FIRSTHDR(&msg) && fds.head.cmsg_len == CMSG_LEN(sizeof(held)))
        memcpy(held, fds.bytes + CMSG_LEN(0), sizeof(held));
    if (handover_dir)
        set_ready(s, kind != ENDING);
    if (kind == ENDING)
        (void)!send(s->channel, &kind, 1, MSG_NOSIGNAL);
    return true;
}

/* Pass signals on to the worker until it has ended. Returns its status. */
static int wait_for_worker(struct supervisor *s)
{
    struct signalfd_siginfo info;
    bool ended = false;
    int status = 0;

    while (!ended) {
        struct pollfd fds[] = {{.fd = s->signals, .events = POLLIN},
                               {.fd = s->channel, .events = POLLIN},
                               {.fd = s->listener, .events = POLLIN}};

        if (poll(fds, 3, -1) > 0 && fds[2].revents)
            give_spares(s);
        if (read(s->signals, &info, sizeof(info)) > 0 && info.ssi_signo != SIGCHLD) {
            s->asked_to_end = true;
            kill(s->worker, (int)info.ssi_signo);
        }
        ended = waitpid(s->worker, &status, WNOHANG) != 0;
        while (take_message(s))
            continue;
    }
    set_ready(s, false);
    return status;
}

/* In a new worker. A successor couldn't get rid of one that has outlived its supervisor. */
static void die_with(pid_t supervisor)
{
    if (handover_dir && (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != supervisor))
        _exit(EXIT_SYSTEM);
}

static void start_worker(struct supervisor *s)
{
    const pid_t self = getpid();
    char numbers[64];

    pfs_handover->restarts++;
    while ((s->worker = fork()) < 0) /* the last one may have died for lack of memory */
        (void)poll(NULL, 0, 1000);
    if (s->worker > 0)
        return;
    die_with(self);
    snprintf(numbers, sizeof(numbers), "%d %d %d %d %d", memory, channel, held[0], held[1],
             held[2]);
    setenv(VARIABLE, numbers, 1);
    if (!s->on_trial)
        unsetenv("PAGEFS_FAILPOINT");
    set_fd_flags(0);
    sigprocmask(SIG_SETMASK, &s->mask, NULL);
    (void)!chdir(pfs_handover->cwd); /* options may have relative paths */
    if (can_continue())
        execv(pfs_handover->program, s->argv);
    pfs_log_warn("supervisor", "%s can't continue the mount: using the version that made it",
                 pfs_handover->program);
    execv("/proc/self/exe", s->argv);
    _exit(EXIT_SYSTEM);
}

/* Returns NULL if another worker is to follow one that has ended like this. */
static const char *why_give_up(struct supervisor *s, int status)
{
    uint64_t *crashed_ns;

    if (s->asked_to_end)
        return "it was told to stop";
    if (pfs_handover->unfit)
        return "its disk has failed, so writes that weren't synced may be lost";
    if (!WIFSIGNALED(status))
        return WEXITSTATUS(status) == EXIT_RESTART ? NULL : "see the previous message";
    pfs_log_error("supervisor", "process %d, which served %s, has died: %s", (int)s->worker,
                  pfs_handover->mountpoint, strsignal(WTERMSIG(status)));
    crashed_ns = &s->crashed_ns[pfs_handover->crashes++ % CRASHES_MAX];
    if (*crashed_ns && pfs_mono_ns() - *crashed_ns < CRASHES_NS)
        return "its process dies again and again";
    *crashed_ns = pfs_mono_ns();
    return NULL;
}

static _Noreturn void supervise(struct supervisor *s)
{
    const char *why = NULL;

    prctl(PR_SET_NAME, "pagefs-superv");
    while (!why) {
        const int status = wait_for_worker(s);

        if (held[PFS_HELD_FUSE] < 0) /* it was never mounted, or is unmounted */
            _exit(WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_SYSTEM);
        if (s->on_trial && (WIFSIGNALED(status) || WEXITSTATUS(status) != EXIT_RESTART))
            _exit(EXIT_SYSTEM); /* the mount stays paused, for another supervisor */
        why = why_give_up(s, status);
        if (!why && handover_dir && pfs_handover_locker(handover_dir, "successor"))
            _exit(0);
        if (!why)
            start_worker(s);
    }
    pfs_log_error("supervisor", "the mount on %s can't continue: %s. Mount it again",
                  pfs_handover->mountpoint, why);
    stop_servers_and_abort();
    _exit(EXIT_SYSTEM);
}

static int sign_handover(bool to_syslog)
{
    struct pfs_handover *h = pfs_handover;

    h->supervisor = getpid();
    h->to_syslog = to_syslog;
    (void)!getcwd(h->cwd, sizeof(h->cwd));
    if (pfs_path_is_within(h->cwd, h->mountpoint)) /* chdir() would wait for us */
        strcpy(h->cwd, "/");
    return realpath("/proc/self/exe", h->program) ? 0 : pfs_fail_errno(errno, "/proc/self/exe");
}

static int make_handover(const struct pfs_mount_options *opt, const struct pfs_daemon *daemon)
{
    struct pfs_handover *h;
    int err;

    memory = memfd_create("pagefs-handover", MFD_CLOEXEC);
    if (memory < 0 ||
        ftruncate(memory, (off_t)(sizeof(*h) + opt->threads * sizeof(h->requests[0]))) != 0)
        return pfs_fail_errno(errno, "memory for the supervisor");
    err = map_memory();
    if (err)
        return err;
    h = pfs_handover;
    h->format = PFS_HANDOVER_FORMAT;
    h->pid_namespace = pfs_pid_namespace();
    snprintf(h->volume, sizeof(h->volume), "%s", opt->volume);
    snprintf(h->mountpoint, sizeof(h->mountpoint), "%s", opt->mountpoint);
    snprintf(h->source, sizeof(h->source), "%s", pfs_mount_options_source(opt));
    return sign_handover(daemon && daemon->log_fd < 0);
}

static int prepare_supervisor(struct supervisor *s, char **argv)
{
    sigset_t set;
    int ends[2];

    *s = (struct supervisor){.argv = argv, .listener = -1, .ready_lock = -1};
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGHUP);
    sigaddset(&set, SIGCHLD);
    signal(SIGCHLD, SIG_DFL);
    sigprocmask(SIG_BLOCK, &set, &s->mask);
    s->signals = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    if (s->signals < 0 || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
        return pfs_fail_errno(errno, "starting the supervisor");
    s->channel = ends[0];
    channel = ends[1];
    return 0;
}

/* Wait until the last worker is gone. The lock stays for the life of the process. */
static int become_only_worker(void)
{
    int lock;

    return handover_dir ? pfs_handover_lock(handover_dir, "worker", true, &lock) : 0;
}

int pfs_supervisor_start(const struct pfs_mount_options *opt, char **argv,
                         struct pfs_daemon *daemon)
{
    const pid_t self = getpid();
    struct supervisor s;
    int err = make_handover(opt, daemon);

    if (!err && handover_dir)
        err = pfs_handover_put(handover_dir, "local", opt->volume);
    if (err || (err = prepare_supervisor(&s, argv)))
        return err;
    if ((s.worker = fork()) < 0)
        return pfs_fail_errno(errno, "starting the supervisor");
    if (s.worker > 0) {
        if (daemon)
            pfs_daemon_leave_to_child(daemon);
        supervise(&s);
    }
    die_with(self);
    close(s.channel);
    close(s.signals);
    sigprocmask(SIG_SETMASK, &s.mask, NULL);
    return become_only_worker();
}

int pfs_supervisor_continue(const struct pfs_mount_options *opt, char **argv)
{
    struct pfs_spare_fds spare;
    struct supervisor s;
    int err;

    assert(handover_dir);
    /* In this order, so that no thread of the checks can take a signal. */
    if ((err = prepare_supervisor(&s, argv)) ||
        (err = pfs_successor_take(handover_dir, opt, &spare)))
        return err;
    memcpy(held, spare.fds, sizeof(held));
    memory = spare.fds[PFS_HELD_LIMIT];
    if ((err = map_memory()) || (err = sign_handover(false)))
        return err;
    s.on_trial = true;
    offer_spares(&s);
    start_worker(&s);
    supervise(&s);
}

/* --- workers ---------------------------------------------------------------------------------- */

int pfs_supervisor_join(struct pfs_mount_options *opt)
{
    const char *numbers = secure_getenv(VARIABLE);
    char **source;
    int err;

    if (!numbers ||
        sscanf(numbers, "%d %d %d %d %d", &memory, &channel, &held[0], &held[1], &held[2]) != 5)
        return 0;
    unsetenv(VARIABLE);
    set_fd_flags(FD_CLOEXEC);
    is_resuming = true;
    if ((err = become_only_worker()) || (err = map_memory()))
        return err;
    if (handover_dir && *pfs_handover_note(handover_dir, "fenced").s)
        return pfs_fail(PFS_EFENCED, "another mount has taken over");
    if (pfs_handover->format != PFS_HANDOVER_FORMAT)
        return pfs_fail(PFS_EVERSION,
                        "the mount was made by a version that this one can't continue");
    if (pfs_handover->to_syslog)
        pfs_log_to_syslog(program_invocation_short_name);
    opt->resumes = true;
    opt->takeover = false; /* whoever has taken over from us keeps the volume */
    opt->volume = strdup(pfs_handover->volume);
    opt->mountpoint = strdup(pfs_handover->mountpoint);
    source = pfs_served_is_url(pfs_handover->source)     ? &opt->served
             : pfs_objstore_is_url(pfs_handover->source) ? &opt->home
                                                         : NULL;
    if (source)
        *source = strdup(pfs_handover->source);
    return opt->volume && opt->mountpoint && (!source || *source)
               ? 0
               : pfs_fail(PFS_ENOMEM, "out of memory");
}

int pfs_supervisor_fd(enum pfs_held_fd which)
{
    return held[which];
}

int pfs_supervisor_memory(void)
{
    return memory;
}

int pfs_supervisor_ready(const int fds[PFS_HELD_LIMIT])
{
    union fd_message with = {.bytes = {0}};
    struct iovec iov = {(char[]){READY}, 1};
    const struct msghdr msg = {
        .msg_iov = &iov, .msg_iovlen = 1, .msg_control = &with, .msg_controllen = sizeof(with)};

    with.head = (struct cmsghdr){
        .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS, .cmsg_len = CMSG_LEN(sizeof(held))};
    memcpy(with.bytes + CMSG_LEN(0), fds, sizeof(held));
    return channel < 0 || sendmsg(channel, &msg, MSG_NOSIGNAL) == 1
               ? 0
               : pfs_fail_errno(errno, "passing the mount to its supervisor");
}

int pfs_supervisor_resumed(void)
{
    const int err = PFS_FAILPOINT("worker-resumed");

    is_resuming = err != 0;
    if (!err && handover_dir)
        (void)!send(channel, (char[]){RESUMED}, 1, MSG_NOSIGNAL);
    return err;
}

void pfs_supervisor_failed(int err)
{
    if (!handover_dir)
        return;
    pfs_handover_put_failure(handover_dir, err);
    if (err == PFS_EFENCED)
        (void)!pfs_handover_put(handover_dir, "fenced", "yes");
    if (!is_resuming)
        return;
    pfs_log_error("mount", "can't continue the mount: %s", pfs_err_message());
    syscall(SYS_exit_group, EXIT_SYSTEM); /* see pfs_supervisor_restart() */
}

void pfs_supervisor_ending(void)
{
    char kind = ENDING;

    if (channel >= 0 && send(channel, &kind, 1, MSG_NOSIGNAL) == 1)
        while (recv(channel, &kind, 1, 0) < 0 && errno == EINTR)
            continue;
}

void pfs_supervisor_poll(struct pfs_problems *problems)
{
    if (pfs_handover && getppid() != pfs_handover->supervisor)
        pfs_problem_set(problems, PFS_PROBLEM_SUPERVISOR, pfs_handover, 0,
                        "the supervisor, process %d, is gone", (int)pfs_handover->supervisor);
}

/* The next worker has to reach all of these before it can answer anything. */
static void note_absent(void *ctx, enum pfs_problem_kind kind, unsigned count, uint64_t lasts_ns,
                        const char *text)
{
    int *err = ctx;

    (void)count, (void)lasts_ns;
    if (kind == PFS_PROBLEM_STORE || kind == PFS_PROBLEM_QUORUM || kind == PFS_PROBLEM_PAGESERVER)
        *err = pfs_fail(
            PFS_EINVAL,
            "nothing was changed, since the mount would stand still until this is resolved: %s",
            text);
}

int pfs_supervisor_check(const struct pfs_mount_options *opt, struct pfs_problems *problems)
{
    int err = 0;

    if (!pfs_handover || getppid() != pfs_handover->supervisor)
        return pfs_fail(PFS_EINVAL, "its supervisor was killed: unmount it, and mount it again");
    if (pfs_handover->unfit)
        return pfs_fail(PFS_EINVAL, "its disk has failed: unmount it, and mount it again");
    if (!can_continue())
        return pfs_fail(PFS_EINVAL,
                        "%s can't continue a mount of this version, so nothing was changed: "
                        "unmount it, and mount it again",
                        pfs_handover->program);
    pfs_problems_each(problems, note_absent, &err);
    if (err)
        return err;
    if (handover_dir && pfs_handover_locker(handover_dir, "successor"))
        return 0; /* that supervisor has its own environment, and has tried the store with it */
    return pfs_store_trial_run(pfs_handover->program, pfs_handover->cwd, opt);
}

void pfs_supervisor_restart(void)
{
    pfs_log_info("mount", "exiting, to be replaced by %s", pfs_handover->program);
    /* As abruptly as by a signal. In _exit(), ThreadSanitizer would take a worker that has ended,
     * and waits to be joined, for a leak, and change the exit code. */
    syscall(SYS_exit_group, EXIT_RESTART);
    abort();
}
