/* A quorum in memory for tests: what a volume's safekeepers hold, beyond the end of any machine,
 * and for each machine the struct pfs_replication by which its stores reach them. What a journal
 * holds is taken when somebody waits for it, and not before: what nobody waited for is lost with
 * its machine. Threads: any. */
#ifndef PFS_TESTS_LIB_MEMQUORUM_H
#define PFS_TESTS_LIB_MEMQUORUM_H

#include <stdbool.h>

#include "wal/replica.h"
#include "wal/span.h"

struct memquorum;
struct memquorum_machine;

struct memquorum *memquorum_create(void);
/* Its machines must have been closed. */
void memquorum_destroy(struct memquorum *q);

struct memquorum_machine *memquorum_machine(struct memquorum *q);
struct pfs_replication *memquorum_replication(struct memquorum_machine *m);
/* Who waits, and would have to, gets PFS_ECANCELED. */
void memquorum_stop(struct memquorum_machine *m);
/* All its replicas must have been released. */
void memquorum_machine_close(struct memquorum_machine *m);

/* While it is down, whoever needs it waits. */
void memquorum_set_down(struct memquorum *q, bool down);
/* The nth wait from now that has something to wait for fails with err, though what it waits for is
 * committed, if `committed` says so, and not else; 0: never. */
void memquorum_fail_at(struct memquorum *q, unsigned nth, int err, bool committed);
bool memquorum_failed(const struct memquorum *q);

/* From now on, the journal that a new writer finds counts as committed only after a wait. */
void memquorum_inherit(struct memquorum *q);

/* What it holds of a branch ends here; 0: nothing. */
pfs_lsn memquorum_end(struct memquorum *q, uint32_t branch);
/* And it begins here. */
pfs_lsn memquorum_first(struct memquorum *q, uint32_t branch);
/* Who was elected last, if that one still exists; only to be compared. */
const struct memquorum_machine *memquorum_leader(struct memquorum *q, uint32_t branch);
/* Was it told that the branch is no more? None may be acquired after that: it aborts. */
bool memquorum_dropped(struct memquorum *q, uint32_t branch);
void memquorum_deaf(struct memquorum *q, bool deaf); /* nothing of that reaches it */
/* The next piece of a journal from `from` on, as safekeepers send it; *data is borrowed until a
 * writer waits. PFS_ENOENT: there is no more. */
int memquorum_piece(struct memquorum *q, const struct pfs_segment_id *id, pfs_lsn from,
                    const unsigned char **data, struct pfs_span *out);
/* It lets go of what is below lsn, as safekeepers may when layers are elsewhere. */
void memquorum_trim(struct memquorum *q, uint32_t branch, pfs_lsn lsn);

#endif
