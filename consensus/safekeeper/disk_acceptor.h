/* An acceptor with a disk, for one branch of one volume on a safekeeper. It carries out the actions
 * that the state machine (consensus/acceptor.h) requests, in order.
 *
 *     DIR/control      the control file (control_file.h)
 *     DIR/journal/     segments (wal/rawlog.h) with the same bytes as the writer's, so that
 *                      `pagefs journal dump` can read them
 *
 * It doesn't sync the journal itself, but reports when a sync is needed
 * (pfs_disk_acceptor_wants_sync()). The caller syncs many acceptors together
 * (pfs_disk_acceptor_sync()); answers that depend on a sync are sent only after it.
 *
 * After an error it must be closed and opened again, as after a crash. The only exception is
 * PFS_ENOSPC for an append, which is refused and treated as a lost message. Threads: one at a
 * time. */
#ifndef PFS_CONSENSUS_SAFEKEEPER_DISK_ACCEPTOR_H
#define PFS_CONSENSUS_SAFEKEEPER_DISK_ACCEPTOR_H

#include <stdbool.h>

#include "base/io.h"
#include "consensus/acceptor.h"
#include "wal/segment.h"

struct pfs_disk_acceptor;

struct pfs_disk_acceptor_config {
    struct pfs_io *io;           /* borrowed */
    const char *dir;             /* below io; copied */
    struct pfs_segment_id whose; /* volume, branch */
    struct pfs_peer_id node;     /* this safekeeper: a control file of another one is refused */
    bool create;                 /* create it if it doesn't exist */
    bool keep_all;               /* never drop journal, whatever the leader says */
    /* Send a message with its data, which are borrowed for the call. */
    void (*send)(void *ctx, struct pfs_disk_acceptor *hosted, const struct pfs_message *m);
    /* Whether the journal may grow by this many bytes (quota, free space). NULL: always. */
    bool (*may_grow)(void *ctx, struct pfs_disk_acceptor *hosted, uint64_t bytes);
    void *ctx;
};

/* Open or create the acceptor in config->dir. Errors: PFS_ENOENT it doesn't exist, and `create`
 * isn't set; PFS_ECORRUPT it is damaged, or has lost committed journal (the message names the file
 * and the remedy); PFS_EVERSION, PFS_EIO, PFS_ENOSPC. */
int pfs_disk_acceptor_open(const struct pfs_disk_acceptor_config *config,
                           struct pfs_disk_acceptor **out) PFS_MUST_USE;
void pfs_disk_acceptor_close(struct pfs_disk_acceptor *hosted); /* doesn't sync */
/* Read the control file of an acceptor that isn't open. The journal's end is reported as the file's
 * commit LSN; the real end may be later.
 * Errors: those of pfs_disk_acceptor_open(). */
int pfs_disk_acceptor_peek(const struct pfs_disk_acceptor_config *config,
                           struct pfs_acceptor *out) PFS_MUST_USE;

/* Handle a message, or the once-a-second tick. `may_trim`: the sender has the right to make us drop
 * journal. If the tick sets *rests, the branch is idle, and the caller should call
 * pfs_disk_acceptor_settle(). */
int pfs_disk_acceptor_receive(struct pfs_disk_acceptor *hosted, const struct pfs_message *m,
                              bool may_trim) PFS_MUST_USE;
int pfs_disk_acceptor_tick(struct pfs_disk_acceptor *hosted, bool *rests) PFS_MUST_USE;
/* Drop the committed journal below `lsn`, which is durable elsewhere (pfs_acceptor_trim()). Waits
 * for a disk sync. */
int pfs_disk_acceptor_trim(struct pfs_disk_acceptor *hosted, pfs_lsn lsn) PFS_MUST_USE;
/* Report that there is no connection to `node`, so that journal is fetched from another peer
 * (pfs_acceptor_unreachable()). May be called from `send`. */
void pfs_disk_acceptor_unreachable(struct pfs_disk_acceptor *hosted, struct pfs_peer_id node);
/* Record the commit LSN on disk, so that a loss of committed journal is noticed. Call this when the
 * tick says that the branch is idle, and before closing. Takes a sync. */
int pfs_disk_acceptor_settle(struct pfs_disk_acceptor *hosted) PFS_MUST_USE;

/* pfs_disk_acceptor_wants_sync() returns whether the state machine is waiting for a sync.
 * pfs_disk_acceptor_sync() syncs everything written, and then lets the state machine continue. */
bool pfs_disk_acceptor_wants_sync(const struct pfs_disk_acceptor *hosted);
int pfs_disk_acceptor_sync(struct pfs_disk_acceptor *hosted) PFS_MUST_USE;

/* Prepare the next segments if there are too few. Call this when there is nothing else to do. */
int pfs_disk_acceptor_upkeep(struct pfs_disk_acceptor *hosted) PFS_MUST_USE;
/* Free the space that is kept for further appends; see pfs_rawlog_shrink(). May take syncs. */
int pfs_disk_acceptor_shrink(struct pfs_disk_acceptor *hosted) PFS_MUST_USE;

/* Read journal from [m->begin, m->end) as the message's data: whole records of up to `most` bytes
 * in total, or more if the first record is longer. m->end becomes the end of the last record read.
 * The data is valid until the next call.
 * Errors: PFS_ENOENT, PFS_ECORRUPT, PFS_EIO; the acceptor stays usable. */
int pfs_disk_acceptor_load(struct pfs_disk_acceptor *hosted, struct pfs_message *m,
                           size_t most) PFS_MUST_USE;

/* The state machine. */
const struct pfs_acceptor *pfs_disk_acceptor_core(const struct pfs_disk_acceptor *hosted);

#endif
