/* Leases protect the objects that a process reads in object storage from garbage collection. A
 * lease is an object `readers/ID-SEQUENCE`, which the reader renews. SEQUENCE is the sequence
 * number of the root object (root.h) that is being read. While the lease exists, the volume's
 * writer removes nothing to which that root or a later root refers. Without leases, unreferenced
 * objects stay for ten minutes in a volume that is in use, and are removed at once in a backup.
 *
 * A reader of a backup's earlier generation N (generations.h) has the lease
 * `readers/ID-SEQUENCE-gN`, which only keeps that generation from expiring. Such a lease lasts a
 * week without renewal, since the generation may hold the last copy of some data. A lease object is
 * empty; a reader whose credentials can't delete releases its lease by writing data into the
 * object. */
#ifndef PFS_LAYOUT_LEASE_H
#define PFS_LAYOUT_LEASE_H

#include <stdint.h>

#include "base/err.h"
#include "base/workers.h"
#include "fs/layout/root.h"
#include "objstore/objstore.h"

struct pfs_lease;

/* Take a lease for reading *root, and renew it until pfs_lease_end(). The writer may have replaced
 * the root before the lease was stored, so the root is read again afterwards, and *root and its
 * etag are replaced. A reader that can't write its lease continues without a lease: objects may
 * then be missing, but are never wrong. The store is borrowed, like the workers, which may be NULL.
 * Errors: those of pfs_root_get(); PFS_ENOMEM, PFS_EIO (no thread). */
int pfs_lease_take(struct pfs_objstore *store, struct pfs_root *root, char etag[PFS_OBJ_ETAG_MAX],
                   struct pfs_workers *workers, struct pfs_lease **out) PFS_MUST_USE;
/* Take a lease on a generation of a prefix's backup. `store` is the store of the prefix's registry.
 * Errors: PFS_ENOENT the generation has just expired; those of pfs_lease_take(). */
int pfs_lease_take_generation(struct pfs_objstore *store, uint64_t number,
                              struct pfs_lease **out) PFS_MUST_USE;
/* Declare that the reader now needs only objects to which the root with this sequence refers.
 * Doesn't wait. lease may be NULL. */
void pfs_lease_advance(struct pfs_lease *lease, uint64_t sequence);
void pfs_lease_end(struct pfs_lease *lease); /* lease may be NULL */

struct pfs_lease_info {
    bool is_lease, is_live;
    uint64_t sequence;
    uint64_t generation; /* 0: the lease isn't for an earlier generation */
};
/* Parse a listed object as a lease. Returns zeros if it isn't a lease. */
struct pfs_lease_info pfs_lease_parse(const char *name, const struct pfs_obj_info *info,
                                      uint64_t now_ns);

/* Find the sequence of the oldest root that has a lease, ignoring leases on generations; UINT64_MAX
 * if there is none. Removes expired leases. now_ns comes from pfs_volume_now(), so that a clock
 * that has leapt ahead expires no lease. */
int pfs_lease_oldest(struct pfs_objstore *store, const struct pfs_obj_call *call, uint64_t now_ns,
                     uint64_t *sequence_out) PFS_MUST_USE;

#endif
