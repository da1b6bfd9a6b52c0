/* Decides when a lazy recovery *drains*: redoes pages that nobody has asked for yet. No I/O.
 *
 * The drain shares the recovery's thread with the requests that wait for pages, and a step of it
 * can't be interrupted. It also competes for the CPUs with the copy's original.
 *
 *     a request has waited lately    the CPUs are    the drain
 *     no                             idle            runs without a pause
 *     no                             busy            uses its share
 *     yes                            either          uses its share
 *
 * The share is a fifth of one CPU for all recoveries of a mount together. It is counted in CPU time
 * of their threads, so a step that waits for a CPU or for a disk isn't charged for that. It makes
 * sure that a recovery ends, however busy its clients are. A new copy doesn't use it yet, and
 * leaves the CPUs to its first queries. */
#ifndef PFS_FS_POSTGRES_REDO_DRAIN_PACE_H
#define PFS_FS_POSTGRES_REDO_DRAIN_PACE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* For this long after a request has waited for a page, the drain uses only its share. */
#define PFS_DRAIN_QUIET_NS UINT64_C(100000000)
#define PFS_DRAIN_PART     5 /* the share is the time of one CPU, divided by this */

/* Of one recovery. Times are those of pfs_mono_ns(). Threads: one. */
struct pfs_drain_pace {
    _Atomic uint64_t *paid_ns; /* common to all recoveries: when their steps so far are paid off */
    uint64_t share_ns;         /* when this one may next use the share */
    uint64_t quiet_ns;         /* from then on, no request has waited lately */
};

enum pfs_drain_choice { PFS_DRAIN_WAIT, PFS_DRAIN_FREE, PFS_DRAIN_CHARGED };

/* Note that a request that had waited was answered. */
void pfs_drain_pace_served(struct pfs_drain_pace *p, uint64_t now_ns);

/* Decide whether to take a step now. cpus_are_idle is called only if the result depends on it. */
enum pfs_drain_choice pfs_drain_pace_choose(const struct pfs_drain_pace *p, uint64_t now_ns,
                                            bool (*cpus_are_idle)(void));
/* After PFS_DRAIN_WAIT: when to ask again. */
uint64_t pfs_drain_pace_next(const struct pfs_drain_pace *p, uint64_t now_ns);

/* Charge a step of PFS_DRAIN_CHARGED, which began at began_ns and has used cpu_ns. */
void pfs_drain_pace_charge(struct pfs_drain_pace *p, uint64_t began_ns, uint64_t cpu_ns);

#endif
