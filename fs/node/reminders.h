/* Reminders say when a closed volume must be opened again for maintenance (due_work.h). They are
 * objects in the prefix's store, with all their data in their names, so one listing finds the work
 * of all volumes:
 *
 *     pageservers/reminders/UUID.DUE.CHANGED.SWEPT.COLLECTED.JOURNAL.RANDOM.INCARNATION
 *
 * Numbers are hexadecimal; older programs omit INCARNATION.
 *
 * Only a volume's owner replaces its reminder. It first stores a new one, and then removes those
 * that it has seen since it became the owner. So after any interruption there is at least one, and
 * an owner that was replaced can't remove the last. A volume with several reminders counts as due.
 *
 * Errors: those of the store; PFS_ENOMEM. Threads: any; base/cancel.h cancels the waits. */
#ifndef PFS_NODE_REMINDERS_H
#define PFS_NODE_REMINDERS_H

#include "objstore/objstore.h"

#define PFS_REMINDER_NAME 176

struct pfs_reminder { /* times are in ns of the wall clock */
    uint8_t uuid[16];
    /* UINT64_MAX: never. 0: the volume is open, or wasn't closed with all its work done. */
    uint64_t due_ns;
    uint64_t changed_ns;          /* when the volume was last found to have changed */
    uint64_t swept_ns;            /* when its garbage in the store was last removed */
    uint64_t collected_ns;        /* when retention was last applied to all its branches */
    uint64_t journal;             /* pfs_journal_digest() of the journal that has been published */
    uint32_t incarnation;         /* of that journal */
    char name[PFS_REMINDER_NAME]; /* name of the reminder's object; "": it isn't stored */
};

/* Read the reminders of all volumes, one for each. The caller frees *out. */
int pfs_reminders_list(struct pfs_objstore *store, struct pfs_reminder **out,
                       size_t *n_out) PFS_MUST_USE;

/* For a volume's new owner: read its reminder into *out, and replace that by one that is due. A
 * volume without one counts as due, and as changed, swept and collected just now. */
int pfs_reminder_take(struct pfs_objstore *store, const uint8_t uuid[16],
                      struct pfs_reminder *out) PFS_MUST_USE;
/* Replace the object that pfs_reminder_take() has stored by one with the values in *r. */
int pfs_reminder_leave(struct pfs_objstore *store, struct pfs_reminder *r) PFS_MUST_USE;
/* Remove the reminder's object from the store. */
int pfs_reminder_remove(struct pfs_objstore *store, const struct pfs_reminder *r) PFS_MUST_USE;

#endif
