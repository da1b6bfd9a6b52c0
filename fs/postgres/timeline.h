/* Prepares Postgres clusters that were set back to an older state to begin a new timeline.
 *
 * Otherwise the server would write WAL again that archives and standbys already have, in the same
 * timeline, and mix two histories. Postgres begins a new timeline after recovery from an archive.
 * So the data directory is prepared for such a recovery, from an archive that has nothing. However
 * the server is started next, it recovers the existing WAL, as after a crash, and continues in the
 * first unused timeline.
 *
 * Besides recovery.signal this takes:
 * - settings for this one recovery, in postgresql.auto.conf, because the cluster's own settings
 *   might fetch the abandoned WAL from the archive. The recovery's last command removes them;
 * - a history file in pg_wal for each timeline that was used after this state: that is how Postgres
 *   knows that it is taken;
 * - marking the existing WAL as archived, unless it was still to be archived: the archive already
 *   has these files, or others by the same names, and might refuse them;
 * - the pages of visibility maps that this kind of recovery would miss (map_repair.h);
 * - if the cluster has diverged from the one it replaces, a script for that (divergence.h).
 *
 * Every cluster but a standby also gets PFS_PG_REWOUND_MARK, and keeps its role (cluster_role.h).
 *
 * These aren't prepared: standbys, which follow their primary; clusters that are being recovered,
 * and base backups, whose users have already decided how to recover; clusters with
 * wal_level=minimal, which have neither archive nor standby; and versions before Postgres 12. A
 * server's own backup_label doesn't make it a base backup (exclusive_backup.h). */
#ifndef PFS_FS_POSTGRES_TIMELINE_H
#define PFS_FS_POSTGRES_TIMELINE_H

#include "fs/postgres/markers.h"
#include "fs/tree/observer.h"

/* The suffix of each line that this module adds to postgresql.auto.conf. */
#define PFS_TIMELINE_MARK " # pagefs: for a new timeline"

struct pfs_timelines {
    uint32_t latest; /* the latest timeline of any cluster in the tree; 0: there is no cluster */
    unsigned n;      /* number of clusters that pfs_timelines_begin() would prepare */
    unsigned n_primaries; /* number of clusters that aren't standbys */
};

/* Find the timelines that the clusters in the tree have used. */
int pfs_timelines_scan(struct pfs_tree *tree, struct pfs_timelines *out) PFS_MUST_USE;

/* Prepare all clusters to begin a timeline later than r->timeline and than those that they have
 * used. *n_out is the number of prepared clusters. r->before, the newer state that was replaced,
 * shows which WAL has been archived since. May be repeated. Nobody else may use the tree yet. */
int pfs_timelines_begin(struct pfs_tree *tree, const struct pfs_rewind *r,
                        unsigned *n_out) PFS_MUST_USE;

/* Let a provisional tree, whose branch this process hasn't acquired yet (fs/tree/provisional.h),
 * show the settings and signal files that pfs_timelines_begin() will create. Postgres reads its
 * settings before its first write, and commands look for the signals. */
int pfs_timelines_show(struct pfs_tree *tree) PFS_MUST_USE;

/* A server is about to start in the directory `data`. If an earlier server was stopped during the
 * recovery that pfs_timelines_begin() prepared, it may have truncated the visibility maps again:
 * repair them once more, and call `renewed` for each changed file. That reads the WAL since the
 * checkpoint. */
void pfs_timeline_before_start(struct pfs_tree *tree, uint64_t data, pfs_renewed_cb *renewed,
                               void *ctx);

#endif
