/* The shipped safekeepers, pageservers and mounts of a served volume under faults: runs seeds as
 * the environment says. cluster_os.h tells how, and cluster_model.h what is checked. The scenario
 * "bucket" has a volume without servers instead, and its own rules (cluster_bucket.h).
 *
 *   (nothing)                  the short list of fixed runs below
 *   TIER=full                  the long one
 *   SEED=n                     replay this one, and print its trace
 *   DETAIL=ms                  ... with each step in the half second from this time on
 *   SEEDS, SIM_SECONDS         how many to run from SEED_BASE on, or for how much CPU time
 *   SCENARIO=name              "bucket", "rollback", or one of cluster_world.c or cluster_trials.c
 *   SURVEY=1                   go on after failures, with one line for each
 *   EXCEPT="rule…"             go on within a run if one of these is broken */
#include <inttypes.h>
#include <malloc.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/sim/cluster_world.h"

#define STUCK_S    120 /* of real time without a step */
#define TAIL_LINES 50

struct run {
    uint64_t seed;
    const char *scenario; /* NULL: the seed chooses it */
};

/* Every run that has ever failed. Add a new one here, as its "replay with" line names it. A change
 * of the product changes the schedule, so a fault also needs a trial or a unit test. */
static const struct run once_failed[] = {
    {10, "names"},     /* a standby opened a branch on a parent that hadn't reached the fork */
    {1, "fork"},       /* the same, as a trial */
    {1, "rolling"},    /* a safekeeper waited for journal that its peers had trimmed */
    {1034, "owners"},  /* a replaced owner answered a lookup with its last names */
    {2035, "owners"},  /* the answer to a promotion described another branch */
    {2152, "names"},   /* each barrier was given up before it turned to an election */
    {70840, "all"},    /* a promotion that had waited for a reset answered for another branch */
    {12, "bucket"},    /* a rescue took the gap after a spare segment for damage */
    {54, "bucket"},    /* after a second takeover, rescued writes were in a branch that expires */
    {6, "bucket"},     /* a new branch had its final name in the bucket before its data */
    {2, "bucket"},     /* a rescue took a fetched branch without a segment for damaged */
    {13, "bucket"},    /* after a crash, the status showed no lag for unopened branches */
    {194, "rollback"}, /* a sync didn't notice that another branch's tail had lost pieces */
};
#define ONCE_FAILED (sizeof(once_failed) / sizeof(once_failed[0]))

/* After those come the seeds from 1 on. Every third is a trial, so the long list has each once. */
#define SHORT_SEEDS 2
#define FULL_SEEDS  (3 * TRIALS)
/* Last come these of the scenarios "bucket" and "rollback", in turn. */
#define SHORT_BUCKET_SEEDS 2
#define FULL_BUCKET_SEEDS  32

static struct {
    uint64_t seeds, failures, steps, switches, stalls, simulated_ns, counts[COUNTS];
} total;

static uint64_t number(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);

    return text && *text ? strtoull(text, NULL, 10) : otherwise;
}

static uint64_t cpu_ms(void)
{
    struct rusage r;

    getrusage(RUSAGE_CHILDREN, &r);
    return (uint64_t)((r.ru_utime.tv_sec + r.ru_stime.tv_sec) * 1000 +
                      (r.ru_utime.tv_usec + r.ru_stime.tv_usec) / 1000);
}

/* --- one seed --------------------------------------------------------------------------------- */

/* Passing the baton is cheapest on one CPU, and if a thread that is woken doesn't interrupt. */
static _Noreturn void direct(struct run run, const char *dir, pid_t parent)
{
    static const char *const settings[] = {"PAGEFS_CA",
                                           "PAGEFS_CERT",
                                           "PAGEFS_KEY",
                                           "PAGEFS_FAILPOINT",
                                           "PAGEFS_TEST_SMALL_CATALOG",
                                           "PAGEFS_TEST_GARBAGE_SECONDS",
                                           "NOTIFY_SOCKET"};
    cpu_set_t one;

    CPU_ZERO(&one);
    CPU_SET(sched_getcpu(), &one);
    (void)sched_setaffinity(0, sizeof(one), &one);
    (void)sched_setscheduler(0, SCHED_BATCH, &(struct sched_param){0});
    mallopt(M_ARENA_MAX, 1);
    mallopt(M_MMAP_THRESHOLD, 256 << 10); /* calloc() needn't touch what is never used */
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++)
        unsetenv(settings[i]);
    sigprocmask(SIG_SETMASK, &(sigset_t){0}, NULL);
    os->detail_ns = getenv("DETAIL") ? OS_BOOT_NS + number("DETAIL", 0) * MS : 0;
    if (getppid() == parent && chdir(dir) == 0) {
        world_run(run.seed, run.scenario);
        os->finished = true;
    }
    _exit(EXIT_SUCCESS);
}

/* Wait for all processes of a run. Returns which of the blocked signals has ended it, or 0. */
static int watch(pid_t director, const sigset_t *signals)
{
    uint64_t steps = 0;
    int ended_by = 0;
    pid_t pid;

    for (unsigned idle_s = 0; (pid = waitpid(-1, NULL, WNOHANG)) >= 0;) {
        const int got =
            pid > 0 ? SIGCHLD : sigtimedwait(signals, NULL, &(struct timespec){.tv_sec = 1});

        if (pid == director)
            director = 0;
        if (got > 0 && got != SIGCHLD)
            ended_by = got;
        if (ended_by && director)
            kill(director, SIGKILL);
        if (got > 0)
            continue;
        idle_s = steps == os->steps ? idle_s + 1 : 0;
        steps = os->steps;
        if (idle_s == STUCK_S && director) {
            const struct os_thread *t = &os->threads[os->running];

            snprintf(os->failure, sizeof(os->failure),
                     "stuck: thread %s of %s takes no step. It spins, or waits in a function of "
                     "the C library that needs a WRAP() in tests/sim/cluster_*.c",
                     t->name, os->machines[t->machine].name);
            kill(director, SIGKILL);
        }
    }
    if (!os->finished && !os->failure[0])
        strcpy(os->failure, "crash: the director has ended");
    return ended_by;
}

/* Leaves the result in `os` and `world`. */
static void run_seed(struct run run)
{
    char dir[] = "/dev/shm/pagefs-sim.XXXXXX";
    const pid_t self = getpid();
    sigset_t signals, before;
    int ended_by;
    pid_t pid;

    if (os) {
        munmap(os, sizeof(*os));
        munmap(world, sizeof(*world));
    }
    os = os_share(sizeof(*os));
    world = os_share(sizeof(*world));
    sigemptyset(&signals);
    sigaddset(&signals, SIGCHLD);
    sigaddset(&signals, SIGHUP);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &signals, &before);
    fflush(stdout);
    if (!mkdtemp(dir) || (pid = fork()) < 0) {
        perror(dir);
        exit(2);
    }
    if (pid == 0)
        direct(run, dir, self);
    ended_by = watch(pid, &signals);
    os_remove_tree(dir);
    sigprocmask(SIG_SETMASK, &before, NULL);
    if (ended_by)
        exit(128 + ended_by);
}

static void print_trace(unsigned lines)
{
    size_t from = os->trace_len;

    while (from > 0 && (os->trace[from - 1] != '\n' || lines-- > 0))
        from--;
    fwrite(os->trace + from, 1, os->trace_len - from, stdout);
}

/* --- many ------------------------------------------------------------------------------------- */

static void count(void)
{
    total.seeds++;
    total.failures += os->failure[0] != 0;
    total.steps += os->steps;
    total.switches += os->switches;
    total.stalls += os->stalls;
    total.simulated_ns += os->now_ns - OS_BOOT_NS;
    for (int i = 0; i < COUNTS; i++)
        total.counts[i] += world->counts[i];
}

static void print_totals(void)
{
    static const char *const names[COUNTS] = {
        "fsyncs", "reads",  "elections",      "owners", "fenced", "requests", "changes of members",
        "faults", "audits", "unsent branches"};

    printf("# %" PRIu64 " seeds in %" PRIu64 " ms of CPU: %" PRIu64 " simulated seconds, %" PRIu64
           " steps, %" PRIu64 " switches, %" PRIu64 " stalls of threads\n#",
           total.seeds, cpu_ms(), total.simulated_ns / SEC, total.steps, total.switches,
           total.stalls);
    for (int i = 0; i < COUNTS; i++)
        printf(" %" PRIu64 " %s%c", total.counts[i], names[i], i + 1 < COUNTS ? ',' : '\n');
}

/* Run a seed again in a new process, whose addresses are different. */
static bool replays(struct run run, uint64_t hash)
{
    char text[32];
    int status;
    pid_t pid;

    fflush(stdout);
    pid = fork();
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGTERM);
        snprintf(text, sizeof(text), "%" PRIu64, run.seed);
        setenv("SEED", text, 1);
        if (run.scenario)
            setenv("SCENARIO", run.scenario, 1);
        snprintf(text, sizeof(text), "%" PRIu64, hash);
        execl("/proc/self/exe", "sim_cluster", text, (char *)NULL);
        _exit(127);
    }
    return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

/* The run with this index. False: there are no more. */
static bool choose_run(uint64_t i, struct run *out)
{
    const char *tier = getenv("TIER"), *scenario = getenv("SCENARIO");
    const uint64_t ms = number("SIM_SECONDS", 0) * 1000;
    uint64_t seeds = getenv("SEED") ? 1 : number("SEEDS", 0);

    if (!seeds && !ms) {
        const bool is_full = tier && strcmp(tier, "full") == 0;

        seeds = is_full ? FULL_SEEDS : SHORT_SEEDS;
        if (!scenario && i < ONCE_FAILED) {
            *out = once_failed[i];
            return true;
        }
        i -= scenario ? 0 : ONCE_FAILED;
        if (!scenario && i >= seeds) {
            i -= seeds;
            seeds = is_full ? FULL_BUCKET_SEEDS : SHORT_BUCKET_SEEDS;
            *out = (struct run){number("SEED_BASE", 1) + i / 2, i % 2 ? "rollback" : "bucket"};
            return i < seeds;
        }
    }
    *out = (struct run){number("SEED", number("SEED_BASE", 1)) + i, scenario};
    return seeds ? i < seeds : cpu_ms() < ms;
}

int main(int argc, char **argv)
{
    const bool one = getenv("SEED"), survey = number("SURVEY", 0);
    struct run run, first = {0};
    uint64_t hash = 0;
    bool same;

    prctl(PR_SET_CHILD_SUBREAPER, 1);
    while (choose_run(total.seeds, &run)) {
        run_seed(run);
        if (argc > 1) /* from replays() */
            return os->hash != strtoull(argv[1], NULL, 10);
        if (total.seeds == 0) {
            first = run;
            hash = os->hash;
        }
        count();
        if (one || (os->failure[0] && !survey))
            print_trace(one ? UINT32_MAX : TAIL_LINES);
        if (os->failure[0] && survey) {
            printf("# %" PRIu64 " %s %s\n", run.seed, world->name, os->failure);
        } else if (os->failure[0]) {
            printf("# %s\n# replay with SEED=%" PRIu64 " SCENARIO=%s\n", os->failure, run.seed,
                   world->name ? world->name : run.scenario);
            break;
        }
    }
    print_totals();
    printf("%sok 1 - no rule is broken\n", total.failures ? "not " : "");
    same = total.failures || replays(first, hash);
    printf("%sok 2 - seed %" PRIu64 " replays exactly%s\n1..2\n", same ? "" : "not ", first.seed,
           total.failures ? " # SKIP" : "");
    return total.failures || !same ? EXIT_FAILURE : EXIT_SUCCESS;
}
