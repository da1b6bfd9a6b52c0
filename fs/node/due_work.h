/* Maintenance that a volume needs even while it is unused. A pageserver does this work before it
 * closes the volume. The volume's *reminder*, a stored object (reminders.h), says when more work is
 * due. "Window" below means the retention window.
 *
 *   work                             is due
 *   -------------------------------  ----------------------------------------------------------
 *   applying and publishing journal  when the safekeepers have other journal than they had
 *   expiry, scheduled snapshots      at their times
 *   removing garbage in the store    an hour after a change; hourly while changes go on
 *   retention                        a window after a change; once a window while changes go on
 *   recording that time has passed   daily, while other work is ahead (volume_clock.c)
 *
 * Threads: any; base/cancel.h cancels the waits. */
#ifndef PFS_NODE_DUE_WORK_H
#define PFS_NODE_DUE_WORK_H

#include "fs/node/node.h"
#include "fs/node/reminders.h"

/* Do the work that is due on an open node, and update the reminder *r. generation: the generation
 * that the volume's catalog had when the node was opened. *r is unchanged after an error.
 * Errors: PFS_EAGAIN the node must stay open for a while, since mounts may still request states
 * that retention would remove; those of the work. */
int pfs_due_work_do(struct pfs_node *node, uint64_t generation,
                    struct pfs_reminder *r) PFS_MUST_USE;

/* When to repeat work that was last done at done_ns. The volume last changed at changed_ns, and the
 * work can only act on a change that is at least wait_ns old. UINT64_MAX: never. */
uint64_t pfs_due_after(uint64_t changed_ns, uint64_t done_ns, uint64_t wait_ns);

/* Compute a digest that changes whenever the journal of any branch grows. parts: what n safekeepers
 * report about one volume (consensus/client/report.h); some may be NULL. Errors: PFS_EAGAIN most of
 * the parts are NULL; PFS_ENOMEM. */
int pfs_journal_digest(const json_t *const *parts, unsigned n, uint64_t *out) PFS_MUST_USE;

#endif
