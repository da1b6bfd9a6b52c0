#include "base/cancel.h"

#include <errno.h>
#include <stddef.h>
#include <time.h>

#include "base/bytes.h"
#include "base/clock.h"

static _Thread_local const atomic_bool *canceled_by;
static _Thread_local uint64_t canceled_at_ns;
static _Thread_local bool (*canceled_if)(void *ctx);
static _Thread_local void *canceled_if_ctx;
static _Thread_local unsigned ignored_sources = PFS_CANCEL_SIGNALS;

static sigset_t blocked_signals;
static atomic_int last_signal;

void pfs_cancel_by(const atomic_bool *flag)
{
    canceled_by = flag;
}

void pfs_cancel_at(uint64_t ns)
{
    canceled_at_ns = ns;
}

void pfs_cancel_if(bool (*gives_up)(void *ctx), void *ctx)
{
    canceled_if = gives_up;
    canceled_if_ctx = ctx;
}

void pfs_cancel_on_signals(void)
{
    pfs_cancel_signal_set(&blocked_signals);
    sigprocmask(SIG_BLOCK, &blocked_signals, NULL);
    ignored_sources &= ~(unsigned)PFS_CANCEL_SIGNALS;
}

void pfs_cancel_signal_set(sigset_t *out)
{
    static const int all[] = {SIGINT, SIGTERM, SIGHUP};
    struct sigaction action;

    sigemptyset(out);
    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++)
        if (sigaction(all[i], NULL, &action) == 0 && action.sa_handler != SIG_IGN)
            sigaddset(out, all[i]);
}

int pfs_cancel_last_signal(void)
{
    return last_signal;
}

void pfs_cancel_forget_signal(void)
{
    last_signal = 0;
}

const atomic_bool *pfs_cancel_flag(void)
{
    return canceled_by;
}

static bool has_signal(void)
{
    const int errnum = errno;
    const int received = sigtimedwait(&blocked_signals, NULL, &(struct timespec){0});

    errno = errnum;
    if (received > 0)
        last_signal = received;
    return last_signal != 0;
}

/* Returns the error message, or NULL if the work may continue. */
static const char *why_canceled(unsigned except)
{
    const unsigned sources = ~(ignored_sources | except);

    if ((sources & PFS_CANCEL_SIGNALS) && has_signal())
        return "interrupted";
    if ((sources & PFS_CANCEL_DEADLINE) && canceled_at_ns && pfs_mono_ns() >= canceled_at_ns)
        return "no answer in time";
    if ((sources & PFS_CANCEL_FLAG) && canceled_by && *canceled_by)
        return "canceled";
    if ((sources & PFS_CANCEL_CALLBACK) && canceled_if && canceled_if(canceled_if_ctx))
        return "canceled";
    return NULL;
}

int pfs_canceled(void)
{
    return pfs_canceled_except(0);
}

int pfs_canceled_except(unsigned sources)
{
    const char *why = why_canceled(sources);

    return why ? pfs_fail(PFS_ECANCELED, "%s", why) : 0;
}

bool pfs_is_canceled(void)
{
    return why_canceled(0) != NULL;
}

int pfs_cancel_sleep(uint64_t ns)
{
    const uint64_t until = pfs_mono_ns() + ns;
    uint64_t now;
    int err;

    while (!(err = pfs_canceled()) && (now = pfs_mono_ns()) < until) {
        const struct timespec step = pfs_timespec_of_ns(pfs_min64(until - now, PFS_NS_PER_S / 10));

        nanosleep(&step, NULL);
    }
    return err;
}

unsigned pfs_cancel_ignore(unsigned sources)
{
    const unsigned before = ignored_sources;

    ignored_sources |= sources;
    return before;
}

void pfs_cancel_restore(unsigned ignored)
{
    ignored_sources = ignored;
}
