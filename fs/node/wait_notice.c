#include "fs/node/wait_notice.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"

#define POLL_NS  (PFS_NS_PER_S / 10)
#define SAME_NS  PFS_NS_PER_S /* pause before asking again */
#define TELL_NS  (2 * PFS_NS_PER_S)
#define AGAIN_NS (5 * PFS_NS_PER_S) /* pause before another message */

static _Thread_local pid_t started_in; /* the process in which this thread has a notice; or 0 */

/* Tell the user what the thread has been waiting for, if that is new. */
static uint64_t run(void *arg)
{
    struct pfs_wait_notice *p = arg;
    const uint64_t ns = pfs_mono_ns();
    char what[sizeof(p->last)], most[48] = "";
    uint64_t until_ns;

    if (!pfs_waiting_get(&p->waiting, TELL_NS, what, sizeof(what), &until_ns))
        return ns + POLL_NS;
    pfs_waiting_ask(&p->waiting, what, sizeof(what));
    if (strcmp(what, p->last) == 0)
        return pfs_mono_ns() + SAME_NS;
    if (until_ns)
        snprintf(most, sizeof(most), " (%u s more at most)",
                 (unsigned)(until_ns > ns ? (until_ns - ns) / PFS_NS_PER_S + 1 : 0));
    p->tell(PFS_WAIT_NOTICE "%s%s", what, most);
    memcpy(p->last, what, sizeof(what));
    return ns + AGAIN_NS;
}

void pfs_wait_notice_start(struct pfs_wait_notice *p, pfs_tell_fn *tell)
{
    const struct pfs_task_config config = {.lane = PFS_LANE_VOLUME, .run = run, .arg = p};

    *p = (struct pfs_wait_notice){.tell = tell, .waiting = PFS_WAITING_INIT};
    /* A forked child can't use its parent's workers, which may have held their locks. */
    if (started_in && started_in != getpid()) {
        pfs_waiting_listen(NULL);
        return;
    }
    started_in = getpid();
    if (pfs_task_start(&p->task, &config, pfs_mono_ns() + TELL_NS) == 0)
        pfs_waiting_listen(&p->waiting);
}

void pfs_wait_notice_stop(struct pfs_wait_notice *p)
{
    pfs_waiting_listen(NULL);
    started_in = 0;
    pfs_task_stop(&p->task);
    pthread_mutex_destroy(&p->waiting.mu);
    pthread_mutex_destroy(&p->waiting.ask_mu);
}
