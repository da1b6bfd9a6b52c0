/* The writer's side of grants of disk space (disk_space.h). The writer asks ahead of time, in its
 * upkeep task, so a commit waits for the pageserver only if the grant is used up. */
#include "base/blocking.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/problems.h"
#include "fs/store/layer/layers.h"
#include "fs/store/space/disk_space.h"
#include "fs/store/space/reserve.h"
#include "fs/store/store_impl.h"

#define MIB         (UINT64_C(1) << 20)
#define SMALL_BYTES (2 * MIB) /* an idle writer keeps so much without asking again */
#define RENEW_NS    (15 * PFS_NS_PER_S)
#define RECHECK_NS  (2 * PFS_NS_PER_S) /* while writes are refused */
#define NAP_NS      20000000           /* pause while the pageserver applies what was written */
#define STATE_NAPS  25                 /* after so many, the store moves to the newest state */
#define LONG_NAPS   250                /* after so many pauses the wait is reported */

static struct pfs_space_source *source_of(const struct pfs_store *s)
{
    return s->config.server && s->role == PFS_STORE_WRITER ? s->config.server->space : NULL;
}

/* The caller holds space_mu. */
static struct pfs_space_request next_request(struct pfs_store *s)
{
    struct pfs_space_request request = {.since = s->grant.since, .number = ++s->grant.requests};

    pthread_mutex_lock(&s->commit_mu); /* no commit still goes by an earlier grant */
    request.head = s->head;
    pthread_mutex_unlock(&s->commit_mu);
    request.committed = pfs_min64(pfs_store_durable(s), request.head);
    request.holds = s->grant.until == PFS_LSN_MAX ? 0 : s->grant.until;
    request.wants_bytes = 2 * (request.head - s->grant.asked_head);
    return request;
}

/* Replace the grant. If the new one is lower, the owner counts the old one until it is asked again.
 * The caller holds space_mu. */
static int ask(struct pfs_store *s, uint32_t needs_bytes, struct pfs_space *space)
{
    struct pfs_space_source *source = source_of(s);
    struct pfs_space_request request;

    do {
        int err;

        request = next_request(s);
        request.needs_bytes = needs_bytes;
        err = source->ask(source, s->config.branch_id, &request, space);
        if (err)
            return err;
        s->grant.until = space->until;
    } while (pfs_max64(space->until, request.head) < request.holds);
    s->grant.asked_head = request.head;
    s->grant.asked_ns = pfs_mono_ns();
    return 0;
}

int pfs_store_grant_begin(struct pfs_store *s)
{
    struct pfs_space space;

    s->grant.until = source_of(s) ? s->head : PFS_LSN_MAX;
    s->grant.since = s->grant.asked_head = s->head;
    return source_of(s) ? ask(s, 0, &space) : 0;
}

void pfs_store_grant_end(struct pfs_store *s)
{
    struct pfs_space_source *source = source_of(s);
    struct pfs_space_request request;

    if (!source || s->grant.requests == 0 || s->grant.until == PFS_LSN_MAX)
        return;
    request = next_request(s);
    request.holds = 0;
    request.leaves = true;
    source->tell(source, s->config.branch_id, &request);
}

bool pfs_store_is_granted(const struct pfs_store *s, enum pfs_op op, uint64_t bytes)
{
    return s->head + bytes <= s->grant.until || pfs_op_frees_space(op);
}

static void report_waiting(struct pfs_store *s)
{
    static const char why[] = "writes wait for the pageserver to grant room; see its log";

    pfs_log_warn("store", "branch %u: %s", s->config.branch_id, why);
    pfs_problem_set(s->io->problems, PFS_PROBLEM_PAGESERVER, &s->grant, 0, "branch %u: %s",
                    s->config.branch_id, why);
}

int pfs_store_await_grant(struct pfs_store *s, enum pfs_op op, uint32_t bytes)
{
    struct pfs_space space = {0};
    int err = 0;

    pfs_blocking();
    pthread_mutex_lock(&s->space_mu);
    for (unsigned n = 0; !err && !space.full && !pfs_store_is_granted(s, op, bytes); n++) {
        if (n > 0) { /* the pageserver gets only what was synced */
            err = pfs_journal_sync(s->journal, s->head);
            (void)nanosleep(&(struct timespec){.tv_nsec = NAP_NS}, NULL);
        }
        if (n % STATE_NAPS == STATE_NAPS - 1) { /* our state keeps the pageserver's history */
            s->asked_ns = 0;
            pfs_task_wake(&s->renewal);
        }
        if (n == LONG_NAPS)
            report_waiting(s);
        if (!err)
            err = ask(s, bytes, &space);
    }
    pfs_problem_clear(s->io->problems, PFS_PROBLEM_PAGESERVER, &s->grant);
    pthread_mutex_unlock(&s->space_mu);
    if (err || !space.full)
        return err ? err : PFS_EAGAIN;
    (void)pfs_fail(PFS_ENOSPC, "the pageserver's disk is full; what is left is reserved for "
                               "removing files and collecting history");
    return pfs_store_refuse_write(s, bytes);
}

int pfs_store_check_granted(struct pfs_store *s, uint64_t bytes)
{
    struct pfs_space space;
    int err;

    if (!source_of(s) || s->grant.until == PFS_LSN_MAX || s->head + bytes <= s->grant.until)
        return 0;
    pfs_blocking();
    pthread_mutex_lock(&s->space_mu);
    err = ask(s, 0, &space);
    pthread_mutex_unlock(&s->space_mu);
    if (!err && space.total_bytes > 0 && bytes > space.available_bytes)
        err = pfs_fail(PFS_ENOSPC, "%llu bytes requested, %llu free on the pageserver",
                       (unsigned long long)bytes, (unsigned long long)space.available_bytes);
    return err;
}

/* When to ask again: at once if a quarter of the grant is used. Otherwise after a while, if the
 * owner may want to change it. The caller holds space_mu. */
static uint64_t renewal_due(const struct pfs_store *s)
{
    const pfs_lsn asked = s->grant.asked_head, until = s->grant.until;
    const uint64_t used = s->head - asked, granted = until - pfs_min64(until, asked);

    if (used > granted / 4)
        return 0;
    if (used > 0 || (until != PFS_LSN_MAX && granted > SMALL_BYTES))
        return s->grant.asked_ns + RENEW_NS;
    return PFS_NEVER;
}

uint64_t pfs_store_renew_grant(struct pfs_store *s)
{
    struct pfs_space space;
    uint64_t due_ns;

    if (!source_of(s) || pfs_store_is_fenced(s))
        return PFS_NEVER;
    if (pthread_mutex_trylock(&s->space_mu)) /* its holder may be waiting for a flush */
        return 0;
    if (renewal_due(s) <= pfs_mono_ns() && ask(s, 0, &space))
        pfs_log_debug("store", "%s: no room was granted: %s", s->dir, pfs_err_message());
    due_ns = renewal_due(s);
    pthread_mutex_unlock(&s->space_mu);
    return due_ns;
}

/* --- writes that were refused ----------------------------------------------------------------- */

int pfs_store_refuse_write(struct pfs_store *s, uint32_t bytes)
{
    if (s->config.lacks_space)
        s->config.lacks_space(s->config.ctx, s->config.branch_id);
    else
        pfs_problem_set(s->io->problems, PFS_PROBLEM_SPACE, s, 0, "branch %u can't be written: %s",
                        s->config.branch_id, pfs_err_message());
    s->refused_bytes = bytes ? bytes : 1;
    pfs_task_nudge(&s->upkeep);
    return PFS_ENOSPC;
}

/* Ask the owner, unless that was just done. */
static bool would_be_granted(struct pfs_store *s, uint32_t bytes)
{
    struct pfs_space space;
    bool granted;

    if (pthread_mutex_trylock(&s->space_mu))
        return false;
    granted =
        s->head + bytes <= s->grant.until || (pfs_mono_ns() >= s->grant.asked_ns + RECHECK_NS &&
                                              ask(s, bytes, &space) == 0 && !space.full);
    pthread_mutex_unlock(&s->space_mu);
    return granted;
}

/* The writer may have given up, so no later write can be relied on to end the problem. */
uint64_t pfs_store_recheck_space(struct pfs_store *s)
{
    const uint32_t bytes = s->refused_bytes;

    if (!bytes || pfs_store_is_fenced(s))
        return PFS_NEVER;
    if ((s->config.reserve &&
         pfs_reserve_available(s->config.reserve, s->io) <= pfs_store_headroom(s)) ||
        (source_of(s) && !would_be_granted(s, bytes)))
        return pfs_mono_ns() + RECHECK_NS;
    s->refused_bytes = 0;
    pfs_problem_clear(s->io->problems, PFS_PROBLEM_SPACE, s);
    return PFS_NEVER;
}
