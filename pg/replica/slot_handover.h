/* Hands a primary's replication slots to its heir, with all that their readers need: the WAL from
 * the oldest restart_lsn on, and the files of pg_logical.
 *
 * Postgres loads slots only at its start, and a standby that doesn't know them removes those files.
 * So this takes two steps. Before the seal, everything is *staged* in the heir's data directory,
 * where its server doesn't look. When the heir has the name, its server is stopped, the files are
 * *installed*, and it is started and promoted. Either step can be repeated after a crash.
 *
 * A slot on disk may be behind the one in the primary's memory, but never ahead: as after a crash,
 * a reader may get changes twice, and misses none. The primary has kept the catalog rows that the
 * slot on disk needs, and the heir has replayed nothing else. */
#ifndef PFS_PG_REPLICA_SLOT_HANDOVER_H
#define PFS_PG_REPLICA_SLOT_HANDOVER_H

#include <stdatomic.h>
#include <stdint.h>

#include "pg/cluster/server.h"

struct pfs_pg_handover {
    const struct pfs_pg_cluster *primary, *heir;
    const char *primary_root, *heir_root; /* of their branches */
    _Atomic uint64_t *stuck_ms;           /* is set to 0 as the work goes on; or NULL */
    bool is_prepared;                     /* from pfs_pg_slots_prepare() */
    bool may_decline; /* the caller can run a server on the primary's branch instead */

    /* From pfs_pg_catch_up(). */
    pfs_lsn end;       /* of the primary's WAL, which the heir has replayed */
    char own_slot[64]; /* the one by which the heir has streamed, and which is left behind */
    bool archives;     /* the heir is to archive what the primary hasn't */
};

/* While the primary runs: copy the WAL from before its last checkpoint that its slots keep, so that
 * staging only has to rename it. Errors: those of files. */
int pfs_pg_slots_prepare(struct pfs_pg_handover *h) PFS_MUST_USE;

/* Stage the persistent slots of a fenced primary, in place of any that were staged before. That is
 * durable with the heir's next sync. *declined: none were, since copying their WAL would take
 * longer than a recovery of the primary. Errors: those of files. */
int pfs_pg_slots_stage(const struct pfs_pg_handover *h, bool *declined) PFS_MUST_USE;

/* Whether some are staged, so that the server needs a restart before its promotion. */
int pfs_pg_slots_are_staged(const struct pfs_pg_cluster *c, bool *out) PFS_MUST_USE;

/* Install them, if so. No server may run, and the branch must have got its primary's name. */
int pfs_pg_slots_install(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Add the settings without which Postgres would refuse to load the cluster's slots: the primary may
 * have had them on its command line. */
int pfs_pg_slots_settings(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
