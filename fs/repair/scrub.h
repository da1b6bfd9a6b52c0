/* Scrubbing: reads and verifies all objects or files of a volume now and then, slowly, so that
 * damage is found while a backup still has the data. The volume may be open, here or elsewhere.
 *
 * A pass that finds no fault stores its time in the object `verified`, as a line with the seconds
 * since 1970. So restarts and takeovers neither repeat a pass nor put it off. Before the first
 * pass, the volume's creation time is used. A fault raises a problem (base/problems.h) of the kind
 * "damage", keyed by the address of the problem list itself. A pass that finds no fault clears the
 * problem. Until the next regular pass, only the first faulty object is watched: an early pass is
 * due when that object has been replaced or is no longer needed.
 *
 * A volume in a directory is treated alike; scrub_directory.c has the differences. Local layers of
 * a volume in a store are verified when they are uploaded, and are only a cache from then on.
 *
 * Threads: any; base/cancel.h cancels a pass. */
#ifndef PFS_REPAIR_SCRUB_H
#define PFS_REPAIR_SCRUB_H

#include <stdint.h>

#include "base/problems.h"

struct pfs_objstore;
struct pfs_registry;
struct pfs_registry_entry;
struct pfs_volume_dir;

struct pfs_scrub {
    uint64_t every_ns, bytes_per_s;
    struct pfs_problems *problems; /* of the volume; borrowed */
    _Atomic uint64_t verified_ns;  /* by the wall clock; 0: not known yet */
    /* About the last pass that found a fault. `failed_ns`: when it finished, by the wall clock.
     * `faulty`: the name of the first faulty object. `faulty_version`: a number that changes when
     * that object is replaced; 0 if the object was missing. */
    uint64_t failed_ns, faulty_version;
    char faulty[128];
    uint32_t segment_bytes; /* the journals' segment size; 0 except in tests */
};

/* Whether a pass may be due, as far as is known without reading anything. */
bool pfs_scrub_is_due(const struct pfs_scrub *scrub);

/* Find out when the volume was verified, and run a pass if one is due. While no pass is due, only
 * the first call sends requests. Finding damage isn't an error. Errors: PFS_ECANCELED; those of the
 * store. */
int pfs_scrub_objects(struct pfs_scrub *scrub, struct pfs_objstore *store) PFS_MUST_USE;
/* Like pfs_scrub_objects(), but for a volume below a prefix in object storage. */
int pfs_scrub_registered(struct pfs_scrub *scrub, struct pfs_registry *registry,
                         const struct pfs_registry_entry *entry) PFS_MUST_USE;
/* Like pfs_scrub_objects(), but for a volume in a directory. `dir` may be open in any mode;
 * pfs_scrub_path() takes the directory's path instead. */
int pfs_scrub_directory(struct pfs_scrub *scrub, struct pfs_volume_dir *dir) PFS_MUST_USE;
int pfs_scrub_path(struct pfs_scrub *scrub, const char *path) PFS_MUST_USE;

#endif
