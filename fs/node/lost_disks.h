/* Detects safekeepers that have lost their disks. Such a safekeeper can't know which volumes still
 * count on its former disk, and a closed volume has no leader that would tell it. So a pageserver
 * compares the reports of all safekeepers. It sends the affected safekeeper the id of one volume
 * that still expects the former disk, or a message that no such volume is left. The safekeeper
 * isn't ready until none is left (consensus/safekeeper/safekeeper_ready.c). */
#ifndef PFS_NODE_LOST_DISKS_H
#define PFS_NODE_LOST_DISKS_H

#include "consensus/client/safekeeper_reports.h"
#include "fs/registry/registry.h"

/* The findings for each safekeeper, from one set of reports. Starts out zeroed. */
struct pfs_lost_disks {
    struct {
        /* The incarnation of the safekeeper's former disk; 0: no volume expects a former disk. */
        uint64_t incarnation;
        uint8_t uuid[16];
        /* The volume that the safekeeper reports as "missed_by" is among the volumes checked. */
        bool names_ours;
    } of[PFS_MEMBERS_MAX];
};

/* Check one volume, and add the findings to *lost. uuid: the id of its journals (base/uuid.h).
 * parts: what each report says about these journals, or NULL. Returns the report of a member whose
 * disk isn't the one that the volume expects, or NULL if there is no such member. */
const struct pfs_report *pfs_lost_disks_find(struct pfs_lost_disks *lost,
                                             const struct pfs_reports *reports,
                                             const uint8_t uuid[16], const json_t *const *parts);
/* Whether all safekeepers have answered, so that no lost disk can have gone undetected. */
bool pfs_lost_disks_are_known(const struct pfs_reports *reports);
/* After all volumes were checked, send the findings to the safekeepers whose reports don't reflect
 * them yet. A failed message is sent again after the next reports. Blocks on the network;
 * base/cancel.h cancels the wait. */
void pfs_lost_disks_tell(const struct pfs_lost_disks *lost, const struct pfs_reports *reports,
                         struct pfs_registry *registry, struct pfs_tls *tls);

#endif
