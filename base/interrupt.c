#include "base/interrupt.h"

#include <stdatomic.h>
#include <stddef.h>
#include <time.h>

static sigset_t caught;
static atomic_bool interrupted;

void pfs_interrupt_signals(sigset_t *out)
{
    static const int all[] = {SIGINT, SIGTERM, SIGHUP};
    struct sigaction action;

    sigemptyset(out);
    for (unsigned i = 0; i < 3; i++)
        if (sigaction(all[i], NULL, &action) == 0 && action.sa_handler != SIG_IGN)
            sigaddset(out, all[i]);
}

void pfs_catch_interrupts(void)
{
    pfs_interrupt_signals(&caught);
    sigprocmask(SIG_BLOCK, &caught, NULL);
}

bool pfs_interrupted(void)
{
    if (sigtimedwait(&caught, NULL, &(struct timespec){0}) > 0)
        interrupted = true;
    return interrupted;
}

int pfs_check_interrupt(void)
{
    return pfs_interrupted() ? pfs_fail(PFS_ECANCELED, "interrupted") : 0;
}

void pfs_forget_interrupt(void)
{
    interrupted = 0;
}
