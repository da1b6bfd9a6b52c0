#include "fs/store/low_priority.h"

#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#define IOPRIO_DEFAULT 0
#define IOPRIO_IDLE    (3 << 13)

static _Thread_local bool low, may_be_nice, lifted;
static _Thread_local unsigned pauses;

static int set_nice(int nice)
{
    return setpriority(PRIO_PROCESS, (id_t)syscall(SYS_gettid), nice);
}

static void set_low(bool on)
{
    (void)!syscall(SYS_ioprio_set, 1, 0, on ? IOPRIO_IDLE : IOPRIO_DEFAULT);
    if (may_be_nice)
        (void)!set_nice(on ? 19 : 0);
}

/* Raise the nice value only if the system allows lowering it again (CAP_SYS_NICE). Otherwise a
 * thread that gets no processor time could be holding a lock. */
void pfs_low_priority_begin(void)
{
    if (low)
        return;
    low = true;
    may_be_nice = set_nice(1) == 0 && set_nice(0) == 0;
    set_low(true);
}

void pfs_low_priority_pause(void)
{
    if (low && pauses++ == 0)
        set_low(false);
}

void pfs_low_priority_resume(void)
{
    if (low && --pauses == 0)
        set_low(true);
}

void pfs_low_priority_lift(bool lift)
{
    if (!low || lift == lifted)
        return;
    lifted = lift;
    if (lift)
        pfs_low_priority_pause();
    else
        pfs_low_priority_resume();
}
