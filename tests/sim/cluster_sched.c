/* The baton, time, processes and the trace. */
#include <errno.h>
#include <execinfo.h>
#include <linux/futex.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "tests/sim/cluster_os.h"

#define DETAIL_NS (500 * MS)
#define STEP_NS   200
#define STEPS_MAX 20000000 /* no run takes so many, unless a thread spins */
#define TEXT_MAX  1400

enum { BATON_NONE, BATON_RUN, BATON_TELL };

struct os *os;
_Thread_local struct os_thread *os_self;
_Thread_local bool os_atomic;

/* --- the trace -------------------------------------------------------------------------------- */

void os_hash(uint64_t value)
{
    os->hash = (os->hash ^ value) * UINT64_C(0x9E3779B97F4A7C15);
    os->hash ^= os->hash >> 29;
}

void os_say(const char *fmt, ...)
{
    const uint64_t us = (os->now_ns - OS_BOOT_NS) / US;
    char text[TEXT_MAX], *line = os->trace + os->trace_len;
    va_list ap;
    int len;

    va_start(ap, fmt);
    vsnprintf(text, sizeof(text), fmt, ap);
    va_end(ap);
    for (char *at; (at = strstr(text, OS_ROOT)) != NULL;)
        memmove(at, at + strlen(OS_ROOT), strlen(at + strlen(OS_ROOT)) + 1);
    if (os->trace_len + 2 * TEXT_MAX > OS_TRACE_BYTES)
        return;
    len = sprintf(line, "# %3u.%06u %-4s %s\n", (unsigned)(us / 1000000), (unsigned)(us % 1000000),
                  os->machines[os_self->machine].name, text);
    os_hash(pfs_checksum(line, (size_t)len));
    os->trace_len += (size_t)len;
}

void os_fail(const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(os->failure, sizeof(os->failure), fmt, ap);
    va_end(ap);
    os_say("FAILED %s", os->failure);
    kill(os->machines[OS_CONTROL].pid, SIGKILL); /* the others end with it */
    for (;;)
        pause();
}

WRAP(void, __assert_fail, const char *what, const char *file, unsigned line, const char *function)
{
    if (os_self)
        os_fail("crash: %s:%u: %s: the assertion `%s' failed", file, line, function, what);
    REAL(__assert_fail)(what, file, line, function);
}

/* The exported functions on this thread's stack. */
static void say_stack(void)
{
    void *frames[32];
    const int n = backtrace(frames, 32);
    char **names = backtrace_symbols(frames, n), text[1024] = "";

    for (int i = 0; names && i < n; i++) {
        const char *name = strstr(names[i], "(pfs_");

        if (name)
            snprintf(text + strlen(text), sizeof(text) - strlen(text), " %.*s",
                     (int)strcspn(name + 1, "+"), name + 1);
    }
    if (*text)
        os_say("thread %s is in%s", os_self->name, text);
    free(names);
}

/* --- the baton -------------------------------------------------------------------------------- */

static void give(struct os_thread *to, uint32_t baton)
{
    os->running = (unsigned)(to - os->threads);
    to->baton = baton;
    syscall(SYS_futex, &to->baton, FUTEX_WAKE, 1, NULL, NULL, 0);
}

static void take(void)
{
    for (uint32_t baton; (baton = atomic_exchange(&os_self->baton, BATON_NONE)) != BATON_RUN;) {
        if (baton == BATON_TELL) {
            say_stack();
            give(&os->threads[0], BATON_RUN);
        }
        syscall(SYS_futex, &os_self->baton, FUTEX_WAIT, BATON_NONE, NULL, NULL, 0);
    }
}

void os_say_threads(void)
{
    for (unsigned i = 1; i < os->n_threads; i++)
        if (os->threads[i].used && !os->threads[i].done) {
            give(&os->threads[i], BATON_TELL);
            take();
        }
}

/* Any thread that can run, after time has passed until one can. That of OS_CONTROL never waits for
 * good. */
static struct os_thread *choose(void)
{
    for (;;) {
        struct os_thread *ready[OS_THREADS], *const end = os->threads + os->n_threads;
        const uint64_t now_ns = os->now_ns;
        uint64_t next_ns;
        unsigned n = 0;

        if (os->net_due_ns <= now_ns)
            os_net_run();
        next_ns = os->net_due_ns;
        for (struct os_thread *t = os->threads; t < end; t++) {
            uint64_t at_ns = t->wake_ns;

            if (at_ns == NEVER || (at_ns > now_ns && at_ns >= next_ns))
                continue;
            at_ns = pfs_max64(pfs_max64(at_ns, t->stalled_ns), os->machines[t->machine].stalled_ns);
            if (at_ns <= now_ns)
                ready[n++] = t;
            else if (at_ns < next_ns)
                next_ns = at_ns;
        }
        if (n > 0)
            return ready[os_below(n)];
        os->now_ns = pfs_max64(next_ns, now_ns);
    }
}

static void pass(void)
{
    const int errnum = errno;
    struct os_thread *next = choose();

    os_hash(os->now_ns * OS_THREADS + (uint64_t)(next - os->threads));
    if (next != os_self) {
        os->switches++;
        give(next, BATON_RUN);
        take();
    }
    errno = errnum;
}

/* --- steps and waits -------------------------------------------------------------------------- */

uint64_t os_span(uint64_t min_ns, uint64_t max_ns)
{
    const unsigned doublings = 63 - (unsigned)__builtin_clzll(max_ns / min_ns);
    const uint64_t from_ns = min_ns << os_below(doublings + 1);

    return pfs_min64(from_ns + os_below(from_ns), max_ns);
}

void os_trouble(unsigned machine, uint64_t until_ns)
{
    os->machines[machine].troubled_ns = pfs_max64(os->machines[machine].troubled_ns, until_ns);
}

void os_trap(void)
{
    os->machines[os_self->machine].stalled_ns = NEVER;
    os_wake(OS_CONTROL, os, true);
    pass();
}

static void stall(void)
{
    const uint64_t ns = os_span(10 * US, os->stall_max_ns);

    os->stalls++;
    os_self->stalled_ns = os->now_ns + ns;
    if (ns >= OS_LONG_NS)
        os_trouble(os_self->machine, os_self->stalled_ns);
    if (ns >= 10 * MS)
        os_say("FAULT thread %s stalls for %u ms", os_self->name, (unsigned)(ns / MS));
    pass();
}

static void count_step(void)
{
    const uint64_t steps = atomic_load_explicit(&os->steps, memory_order_relaxed);

    atomic_store_explicit(&os->steps, steps + 1, memory_order_relaxed);
    os->now_ns += STEP_NS;
    if (os->now_ns - os->detail_ns < DETAIL_NS)
        say_stack();
    if (steps == STEPS_MAX) {
        say_stack();
        os_fail("progress: the run takes too many steps, the last in thread %s", os_self->name);
    }
}

void os_step(void)
{
    struct os_machine *m;

    if (!os_self || os_atomic || os_self->machine == OS_CONTROL)
        return;
    m = &os->machines[os_self->machine];
    count_step();
    if (m->trap && --m->trap == 0)
        os_trap();
    else if (os_one_in(os->stall_in))
        stall();
    else if (os_one_in(os->switch_in))
        pass();
}

void os_wait(const void *key, uint64_t until_ns)
{
    count_step();
    os->waits += os_self->machine != OS_CONTROL;
    os_self->key = key;
    os_self->wake_ns = until_ns;
    pass();
    os_self->key = NULL;
    os_self->wake_ns = 0;
}

void os_sleep(uint64_t ns)
{
    os_wait(NULL, os->now_ns + ns);
}

void os_wake(unsigned machine, const void *key, bool all)
{
    struct os_thread *one = NULL, *const end = os->threads + os->n_threads;
    unsigned n = 0;

    for (struct os_thread *t = os->threads; t < end; t++) {
        if (t->key != key || t->machine != machine || t->wake_ns <= os->now_ns)
            continue;
        if (all)
            t->wake_ns = 0;
        else if (os_one_in(++n))
            one = t;
    }
    if (one)
        one->wake_ns = 0;
}

/* --- threads and processes -------------------------------------------------------------------- */

struct os_thread *os_thread_add(unsigned machine)
{
    unsigned i = 0;

    while (i < OS_THREADS && os->threads[i].used)
        i++;
    if (i == OS_THREADS)
        os_fail("limit: there are more than %d threads", OS_THREADS);
    if (i >= os->n_threads)
        os->n_threads = i + 1;
    os->threads[i] = (struct os_thread){.used = true, .machine = machine, .name = "main"};
    return &os->threads[i];
}

void os_thread_enter(struct os_thread *t)
{
    os_self = t;
    take();
}

void os_thread_leave(void)
{
    os_self->done = true;
    os_self->used = !os_self->detached;
    os_self->wake_ns = NEVER;
    os_wake(os_self->machine, os_self, true);
    os_self = NULL;
    give(choose(), BATON_RUN);
}

/* A process that ends by itself takes the baton with it. */
static void on_child(int signal, siginfo_t *info, void *unused)
{
    (void)signal, (void)unused;
    for (unsigned i = 0; i < OS_MACHINES; i++)
        if (os->machines[i].pid == info->si_pid)
            os_fail("crash: the process of %s has ended with %s %d in thread %s",
                    os->machines[i].name, info->si_code == CLD_EXITED ? "exit code" : "signal",
                    info->si_status, os->threads[os->running].name);
}

void os_spawn(unsigned machine, void (*run)(void))
{
    struct os_machine *m = &os->machines[machine];
    struct os_thread *t = os_thread_add(machine);
    const pid_t pid = fork();

    if (pid < 0)
        os_fail("limit: fork: %s", strerror(errno));
    if (pid > 0) {
        m->pid = pid;
        m->lives++;
        return;
    }
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != os->machines[OS_CONTROL].pid)
        _exit(EXIT_FAILURE);
    os_thread_enter(t);
    run();
    m->ended = true;
    os_trap();
}

void os_kill(unsigned machine)
{
    struct os_machine *m = &os->machines[machine];
    const pid_t pid = m->pid;

    m->pid = 0;
    kill(pid, SIGKILL);
    waitpid(pid, NULL, 0);
    m->ended = false;
    m->stalled_ns = m->trap = 0;
    for (unsigned i = 0; i < os->n_threads; i++)
        if (os->threads[i].machine == machine)
            os->threads[i] = (struct os_thread){.wake_ns = NEVER};
    os_close_all(machine);
}

void *os_share(size_t size)
{
    void *p =
        mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

    if (p == MAP_FAILED) {
        perror("mmap");
        exit(2);
    }
    return p;
}

void os_begin(uint64_t seed)
{
    const struct sigaction action = {.sa_sigaction = on_child,
                                     .sa_flags = SA_SIGINFO | SA_RESTART | SA_NOCLDSTOP};

    sigaction(SIGCHLD, &action, NULL);
    os->machines[OS_CONTROL].pid = getpid();
    os->rng = rng_make(seed);
    os->now_ns = OS_BOOT_NS;
    os_self = os_thread_add(OS_CONTROL);
    os_net_begin();
    os_disk_begin();
}
