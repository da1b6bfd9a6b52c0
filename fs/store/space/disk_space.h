/* Grants of space on a pageserver's disk, for the branches that other machines write.
 *
 * A record can't be refused once it is committed, and records that free space can only be applied
 * after all earlier records. So a writer asks before it writes. The pageserver that owns the volume
 * grants it the right to write journal up to an LSN, and only operations that free space may go
 * beyond that LSN. The records of all other operations are called *ordinary*.
 *
 * Invariants
 *  1. No ordinary record ends above the LSN that its writer was granted (store_space_grant.c).
 *  2. The owner counts each branch's journal from what it has applied up to the highest grant that
 *     a writer may hold, whether that journal is written, committed or neither. It grants more
 *     only while twice the sum, for journal and layers, fits its disk without the reserve
 *     (fs/volume/space/space_ledger.h).
 *  3. The owner stores a grant on its disk before it replies (fs/volume/space/space_grants.h). A
 *     grant
 *     never expires. It is released when its journal is applied, when the writer or its successor
 *     reports a smaller grant, or when the branch is deleted. */
#ifndef PFS_FS_STORE_SPACE_DISK_SPACE_H
#define PFS_FS_STORE_SPACE_DISK_SPACE_H

#include <stdbool.h>
#include <stdint.h>

#include "wal/lsn.h"

/* The size reported for a volume whose space is unlimited, because it is in object storage. */
#define PFS_SPACE_UNLIMITED (UINT64_C(1) << 50)

struct pfs_space_request {
    /* Together these order the requests of all writers of a branch: the head at which this writer
     * began, and a count of its requests. */
    pfs_lsn since;
    uint64_t number;
    pfs_lsn head;         /* of the writer's journal; 0: the caller only wants the sizes */
    pfs_lsn committed;    /* the journal up to here is sure to reach the owner */
    pfs_lsn holds;        /* the writer won't write past this LSN unless the reply allows it */
    uint32_t needs_bytes; /* size of a record that waits for space; 0: there is none */
    uint64_t wants_bytes; /* how much the writer expects to write soon */
    bool leaves;          /* the writer won't write any more */
};

struct pfs_space {
    pfs_lsn until; /* replaces the writer's previous grant; PFS_LSN_MAX: there is no limit */
    bool full;     /* the waiting record doesn't fit, and applying the journal won't change that */
    uint64_t total_bytes, free_bytes;
    /* the part of free_bytes that ordinary writes of the branch may take */
    uint64_t available_bytes;
};

/* The interface through which a mount asks the volume's owner for grants. Threads: any. */
struct pfs_space_source {
    /* Request a grant. Waits while no pageserver answers. A pageserver that doesn't support grants
     * sets no limit, and reports sizes of 0. Errors: PFS_ECANCELED, PFS_ENOMEM, PFS_ECORRUPT. */
    int (*ask)(struct pfs_space_source *source, uint32_t branch,
               const struct pfs_space_request *request, struct pfs_space *out);
    /* Send a request in the background, and ignore its answer. */
    void (*tell)(struct pfs_space_source *source, uint32_t branch,
                 const struct pfs_space_request *request);
    /* Get the total and free space for a branch (0: no branch), taking its quota into account. If
     * the reply takes more than a second, *out gets the last known sizes. Returns false if no sizes
     * are known. */
    bool (*get_sizes)(struct pfs_space_source *source, uint32_t branch, struct pfs_space *out);
};

#endif
