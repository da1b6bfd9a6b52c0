/* Invalidates the logical replication slots of Postgres clusters that were set back to an older
 * state.
 *
 * A subscriber asks for the changes after the last position that it has seen, and knows nothing of
 * timelines. The restored server uses those positions again, so the subscriber would skip new rows
 * and look healthy. An invalid slot gives it an error instead. The slot stays, as "lost", so that
 * no client creates it anew and goes on as if nothing had happened.
 *
 * Physical slots stay valid, since standbys check the timeline. So do the slots of a standby, which
 * will replay the same WAL again. */
#ifndef PFS_FS_POSTGRES_LOGICAL_SLOTS_H
#define PFS_FS_POSTGRES_LOGICAL_SLOTS_H

#include "base/buf.h"
#include "fs/postgres/timeline.h"

#define PFS_SLOT_NAMES_BYTES ((size_t)1 << 20) /* maximum size of `names` */
#define PFS_SLOT_STATE_BYTES 1024              /* maximum size of a slot's state file */

struct pfs_slot {
    bool persistent, logical;
    uint64_t restart_lsn; /* 0: it keeps no WAL */
};

/* Decode the file pg_replslot/NAME/state of any slot. False: it is damaged, and *out is zeros. */
bool pfs_slot_decode(const void *bytes, size_t len_bytes, struct pfs_slot *out);

/* Append the names of the slots that pfs_logical_slots_invalidate() would change, each with its
 * '\0'. Names that are there already aren't repeated. */
int pfs_logical_slots_list(struct pfs_tree *tree, struct pfs_buf *names) PFS_MUST_USE;

/* Invalidate the logical slots in a tree, and append their names as pfs_logical_slots_list() does.
 * Each slot is changed by a single write. `renewed` is called for each changed file. May be
 * repeated. Nobody else may use the tree yet. */
int pfs_logical_slots_invalidate(struct pfs_tree *tree, pfs_renewed_cb *renewed, void *ctx,
                                 struct pfs_buf *names) PFS_MUST_USE;

#endif
