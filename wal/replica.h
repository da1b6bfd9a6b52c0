/* The interface through which a quorum of safekeepers, instead of the local disk, decides when a
 * journal is durable (implemented by consensus/client/quorum.h). It keeps sockets out of the
 * journal and the store.
 *
 * With a replica, the local journal is a cache of what the quorum has. It is written, but never
 * synced for durability; "durable" means committed by the quorum. When it is opened again, whatever
 * isn't known to be committed is dropped, and the rest is fetched from the quorum.
 *
 *     acquire ──▶ recovery reads the local files ──▶ attach ──▶ written, wait … ──▶ release
 *     fetch ──▶ the local files have more of what another process writes
 *     hold ──▶ nobody writes, and the journal's end is known ──▶ let_go */
#ifndef PFS_WAL_REPLICA_H
#define PFS_WAL_REPLICA_H

#include <stdatomic.h>
#include <stdbool.h>

#include "base/io.h"
#include "wal/segment.h"

struct pfs_journal;
struct pfs_replica; /* replicates one branch's journal */

/* What to do if the journal has a writer. */
enum pfs_acquire_mode {
    PFS_ACQUIRE_TAKEOVER, /* fence the current writer */
    PFS_ACQUIRE_IF_FREE,  /* fail with PFS_EBUSY, without disturbing the writer */
};

struct pfs_acquire {
    struct pfs_io *io;
    const char *dir;          /* directory of the journal, below io */
    struct pfs_segment_id id; /* volume, branch */
    /* The local journal begins at this LSN, the first byte of a segment. */
    pfs_lsn first;
    /* Recovery may begin here, at the end of a record at or past `first`. Everything below is known
     * to be committed, and is held in layers. */
    pfs_lsn from;
    /* Everything in the local journal below this is known to be committed. 0: derive this LSN from
     * the journal's records. */
    pfs_lsn known;
    /* The quorum has never acknowledged any of this journal. The local files are complete, and are
     * copied to the safekeepers. */
    bool fresh;
    enum pfs_acquire_mode mode;
};

/* The replication of a volume: one object for all of its branches. */
struct pfs_replication {
    const struct pfs_replication_ops *ops;
};

struct pfs_replication_ops {
    /* Become the only writer of the journal and fence the previous one. On return the local files
     * hold the journal from `from` to *end_out, including everything that was ever acknowledged,
     * and no one else can append to it; a fresh journal is committed completely. Waits while there
     * is no quorum, unless replication is being stopped. Errors: PFS_EFENCED a newer writer is
     * active; PFS_ENOENT the quorum no longer has a part that is missing here (the message names
     * the range): its journal begins at *end_out, 0 if that isn't known; PFS_EBUSY this process has
     * already acquired the journal, or how->mode forbids fencing its writer (the message says where
     * the writer is); PFS_ECANCELED stopped; PFS_EIO, PFS_ENOSPC, PFS_ECORRUPT, PFS_ENOMEM.
     * Ownership: the caller frees *out with ops->release. */
    int (*acquire)(struct pfs_replication *all, const struct pfs_acquire *how,
                   struct pfs_replica **out, pfs_lsn *end_out);
    /* Become the leader of a journal that the safekeepers have, without local files and without
     * writing. On return the journal ends at *end_out and is fully committed. Until `let_go` is
     * called, nobody can acquire it with PFS_ACQUIRE_IF_FREE, but it may be fetched. Threads of one
     * process share a hold. Waits while there is no quorum, unless replication is being stopped.
     * Errors: PFS_EBUSY this process has acquired the journal, or `mode` forbids fencing its
     * writer; PFS_EFENCED, PFS_ESTALE, PFS_ECANCELED, PFS_EIO, PFS_ENOMEM. Threads: any. */
    int (*hold)(struct pfs_replication *all, const struct pfs_segment_id *id,
                enum pfs_acquire_mode mode, pfs_lsn *end_out);
    /* Release a journal after a successful `hold`. Never waits. */
    void (*let_go)(struct pfs_replication *all, uint32_t branch);
    /* Fetch committed journal without becoming its writer and without disturbing the current one.
     * On return the local files hold it from how->from to *end_out, the end of a record at or past
     * `to` (0: as far as a quorum of the safekeepers knows now). Existing local data stays, and may
     * be read meanwhile; what follows *end_out may be uncommitted. how->fresh is ignored. Waits
     * while no reachable safekeeper has the journal, unless replication is being stopped. Errors:
     * PFS_ENOENT the safekeepers no longer have a part that is missing here: their journal begins
     * at *end_out, 0 if that isn't known; PFS_EBUSY it is acquired, or another thread is fetching
     * it; PFS_EAGAIN most safekeepers have no such journal, and this process doesn't own the
     * volume; PFS_ECANCELED, PFS_EIO, PFS_ENOSPC, PFS_ECORRUPT, PFS_ENOMEM. */
    int (*fetch)(struct pfs_replication *all, const struct pfs_acquire *how, pfs_lsn to,
                 pfs_lsn *end_out);
    /* Find an LSN that is committed, can be fetched, and covers everything that was acknowledged
     * before the call, whether the writer lives, stalls or is dead. Never disturbs a writer. If
     * there is no writer, and only an election can decide whether the last records are committed,
     * this briefly holds the journal. Waits until the LSN can be determined, unless replication is
     * being stopped or the caller is canceled.
     * Errors: PFS_EAGAIN as for fetch; PFS_ECANCELED, PFS_ENOMEM. Threads: any. */
    int (*barrier)(struct pfs_replication *all, const struct pfs_segment_id *id, pfs_lsn *out);
    /* Report which of the branches with ids below `limit` still exist. `ids` lists them in
     * ascending order, without branch 0, and is copied. This process can no longer write the other,
     * deleted branches. If this process leads branch 0, safekeepers may delete their journals for
     * good; those that can't be reached now are told at a later call. Never waits. */
    void (*live)(struct pfs_replication *all, const uint32_t *ids, uint32_t n, uint32_t limit);
    /* Like `live`, but report a single branch that no longer exists. */
    void (*deleted)(struct pfs_replication *all, uint32_t id);
};

struct pfs_replica {
    const struct pfs_replica_ops *ops;
    /* Appenders wait while more than this is written but not committed (pfs_journal_throttle()). 0:
     * no limit. */
    uint64_t behind_bytes;
    atomic_bool fenced; /* another process has become the journal's writer, or deleted it */
};

struct pfs_replica_ops {
    /* The journal has been opened at the end that acquire returned. From now on the replica's
     * threads read from it with pfs_journal_pread(). */
    void (*attach)(struct pfs_replica *r, struct pfs_journal *journal);
    /* The journal now extends to `end`, the end of a record. Called for each record under the
     * commit lock, so it never waits. */
    void (*written)(struct pfs_replica *r, pfs_lsn end);
    /* Return once everything below lsn is committed. Waits while there is no quorum. Errors:
     * PFS_EFENCED, PFS_ESTALE the branch was deleted, PFS_EIO, all permanent; PFS_ECANCELED
     * replication is being stopped. Threads: any, without locks. */
    int (*wait)(struct pfs_replica *r, pfs_lsn lsn);
    /* The LSN below which everything is committed. Threads: any; cheap. */
    pfs_lsn (*committed)(const struct pfs_replica *r);
    /* The local journal is about to drop everything below `first`, the first byte of a segment. On
     * return the replica no longer reads below it. */
    void (*trim)(struct pfs_replica *r, pfs_lsn first);
    /* Allow the safekeepers to drop the journal below `lsn`. That part is in layers in object
     * storage or, for branch 0 (the volume's own journal), is no longer needed. */
    void (*elsewhere)(struct pfs_replica *r, pfs_lsn lsn);
    /* The journal is about to be closed. On return the replica no longer reads it. Frees r. */
    void (*release)(struct pfs_replica *r);
};

#endif
