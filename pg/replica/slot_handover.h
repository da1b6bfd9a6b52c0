/* Hands a primary's replication slots to its *successor*, the standby that replaces it, with all
 * that their readers need: the WAL from the oldest restart_lsn on, and the files of pg_logical.
 *
 * Postgres loads slots only at its start, and a standby that doesn't know them removes those files.
 * So this takes two steps. Before the fail-over's commit point (the seal, failover.h), everything
 * is *staged* in the successor's data directory, where its server doesn't look. When the successor
 * has the primary's branch name, its server is stopped, the files are *installed*, and it is
 * started and promoted. Either step can be repeated after a crash.
 *
 * A slot on disk may be behind the one in the primary's memory, but never ahead: as after a crash,
 * a reader may get changes twice, and misses none. The primary has kept the catalog rows that the
 * slot on disk needs, and the successor has replayed nothing else. */
#ifndef PFS_PG_REPLICA_SLOT_HANDOVER_H
#define PFS_PG_REPLICA_SLOT_HANDOVER_H

#include <stdatomic.h>
#include <stdint.h>

#include "pg/process/server.h"

struct pfs_pg_handover {
    const struct pfs_pg_cluster *primary, *successor;
    const char *primary_root, *successor_root; /* the root directories of their branches */
    _Atomic uint64_t *stuck_ms; /* reset to 0 whenever the work makes progress; or NULL */
    bool is_prepared;           /* pfs_pg_slots_prepare() has succeeded */
    bool may_decline;           /* the caller can run a server on the primary's branch instead */

    /* From pfs_pg_catch_up(). */
    pfs_lsn end;       /* end of the primary's WAL, which the successor has replayed */
    char own_slot[64]; /* the slot that the successor streamed from; it isn't handed over */
    bool archives;     /* the successor is to archive what the primary hasn't */
};

/* While the primary runs: copy the WAL from before its last checkpoint that its slots keep, so that
 * staging only has to rename it. Errors: those of files. */
int pfs_pg_slots_prepare(struct pfs_pg_handover *h) PFS_MUST_USE;

/* Stage the persistent slots of a fenced primary, in place of any that were staged before. They
 * become durable with the successor's next sync. *declined: no slots were staged, since copying
 * their WAL would take longer than a recovery of the primary. Errors: those of files. */
int pfs_pg_slots_stage(const struct pfs_pg_handover *h, bool *declined) PFS_MUST_USE;

/* Whether any slots are staged, so that the server needs a restart before its promotion. */
int pfs_pg_slots_are_staged(const struct pfs_pg_cluster *c, bool *out) PFS_MUST_USE;

/* Install the staged slots, if any. No server may run, and the branch must have got its primary's
 * name. */
int pfs_pg_slots_install(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Add the settings without which Postgres would refuse to load the cluster's slots: the primary may
 * have had them on its command line. */
int pfs_pg_slots_settings(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
