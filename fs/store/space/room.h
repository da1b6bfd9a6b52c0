/* Room on the disk of a pageserver, for the branches that other machines write.
 *
 * A record can't be refused once it is committed, and records that free space can only be applied
 * after those before them. So a writer asks first. The owner of the volume grants it the journal up
 * to an LSN, and only operations that free space go beyond that.
 *
 * Invariants
 * 1. No ordinary record of a writer ends above the LSN that it holds (store_room.c).
 * 2. The owner counts each branch's journal from what it has applied up to the highest LSN that a
 *    writer may hold, whether that journal is written, committed or neither. It grants more only
 *    while twice the sum, for journal and layers, fits its disk without the reserve
 *    (fs/volume/space/room_ledger.h).
 * 3. A grant is on the owner's disk before it is answered (fs/volume/space/room_grants.h). It never
 *    expires: it ends when it is applied, when the writer or its successor says that it holds less,
 *    or with the branch. */
#ifndef PFS_FS_STORE_SPACE_ROOM_H
#define PFS_FS_STORE_SPACE_ROOM_H

#include <stdbool.h>
#include <stdint.h>

#include "wal/lsn.h"

/* The size of a volume whose room isn't limited, because it is in object storage. */
#define PFS_ROOM_UNLIMITED (UINT64_C(1) << 50)

struct pfs_room_request {
    /* Together these order the requests of all writers of a branch: the head at which this writer
     * began, and a count of its requests. */
    pfs_lsn since;
    uint64_t number;
    pfs_lsn head;         /* of its journal; 0: the caller only wants to know the sizes */
    pfs_lsn committed;    /* so much of it is sure to reach the owner */
    pfs_lsn holds;        /* it writes no further, unless the answer allows that */
    uint32_t needs_bytes; /* of a record that is waiting; 0: none is */
    uint64_t wants_bytes; /* how much it expects to write soon */
    bool leaves;          /* it writes nothing more */
};

struct pfs_room {
    pfs_lsn until; /* replaces what the writer holds; PFS_LSN_MAX: there is no limit */
    bool full;     /* the waiting record doesn't fit, and applying the journal won't change that */
    uint64_t total_bytes, free_bytes;
    uint64_t room_bytes; /* the part of free_bytes that ordinary writes of the branch may take */
};

/* The owner, as a mount reaches it. Threads: any. */
struct pfs_room_source {
    /* Waits while no pageserver answers. One that knows no grants sets no limit, and its sizes are
     * 0. Errors: PFS_ECANCELED, PFS_ENOMEM, PFS_ECORRUPT. */
    int (*ask)(struct pfs_room_source *source, uint32_t branch,
               const struct pfs_room_request *request, struct pfs_room *out);
    /* Send a request in the background, and ignore its answer. */
    void (*tell)(struct pfs_room_source *source, uint32_t branch,
                 const struct pfs_room_request *request);
    /* Get the sizes for a branch (0: none), with its quota. If the answer takes more than a second,
     * these are the last ones known. Returns false if none are. */
    bool (*look)(struct pfs_room_source *source, uint32_t branch, struct pfs_room *out);
};

#endif
