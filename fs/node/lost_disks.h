/* Safekeepers that have lost their disks. Such a safekeeper can't know which volumes still count on
 * its former disk, and a closed volume has no leader that would tell it. So a pageserver compares
 * the reports of all, and tells it one such volume, or that there is none any more. Until then the
 * safekeeper isn't ready (consensus/safekeeper/safekeeper_ready.c). */
#ifndef PFS_NODE_LOST_DISKS_H
#define PFS_NODE_LOST_DISKS_H

#include "consensus/client/safekeeper_reports.h"
#include "fs/registry/registry.h"

/* What was found in one set of reports; zeroed at first. */
struct pfs_lost_disks {
    struct {
        uint64_t incarnation; /* of the former disk; 0: no volume misses one */
        uint8_t uuid[16];
        bool names_ours; /* the journals that the safekeeper was told of are among those seen */
    } of[PFS_MEMBERS_MAX];
};

/* Look at one volume. uuid: the id of its journals (base/uuid.h). parts: what each report says
 * about them, or NULL. Returns the report of a member that has another disk than the volume
 * expects; NULL: there is none. */
const struct pfs_report *pfs_lost_disks_find(struct pfs_lost_disks *lost,
                                             const struct pfs_reports *reports,
                                             const uint8_t uuid[16], const json_t *const *parts);
/* Whether all have answered, so that a loss that wasn't found doesn't exist. */
bool pfs_lost_disks_are_known(const struct pfs_reports *reports);
/* After all volumes: tell the safekeepers whose reports show that they don't know yet. What fails
 * is repeated after the next reports. Blocks on the network; base/cancel.h ends that. */
void pfs_lost_disks_tell(const struct pfs_lost_disks *lost, const struct pfs_reports *reports,
                         struct pfs_registry *registry, struct pfs_tls *tls);

#endif
