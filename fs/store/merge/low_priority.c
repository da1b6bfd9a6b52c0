#include "fs/store/merge/low_priority.h"

#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#define IOPRIO_IDLE (3 << 13)

static _Thread_local bool low, may_be_nice, lifted;
static _Thread_local unsigned pauses;
static _Thread_local int usual_nice; /* of the process, which may have been started with one */
static _Thread_local long usual_ioprio;

static int set_nice(int nice)
{
    return setpriority(PRIO_PROCESS, (id_t)syscall(SYS_gettid), nice);
}

static void set_low(bool on)
{
    (void)!syscall(SYS_ioprio_set, 1, 0, on ? IOPRIO_IDLE : usual_ioprio);
    if (may_be_nice)
        (void)!set_nice(on ? 19 : usual_nice);
}

/* Raise the nice value only if the system allows lowering it again (CAP_SYS_NICE). Otherwise a
 * thread that gets no processor time could be holding a lock. */
void pfs_low_priority_begin(void)
{
    if (low)
        return;
    low = true;
    usual_nice = getpriority(PRIO_PROCESS, (id_t)syscall(SYS_getpid));
    usual_ioprio = syscall(SYS_ioprio_get, 1, syscall(SYS_getpid));
    if (usual_ioprio >> 13 <= 0) /* it has no class; old kernels add a level that they refuse */
        usual_ioprio = 0;
    may_be_nice = set_nice(usual_nice + 1) == 0 && set_nice(usual_nice) == 0;
    set_low(true);
}

bool pfs_low_priority_is_on(void)
{
    return low && pauses == lifted;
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
