/* Every file that pagefs puts into a data directory, apart from Postgres' own. DATA DIRECTORIES in
 * pagefs(5) describes them, and `make lint` checks both lists.
 *
 * They are ordinary files: a branch inherits them, a restore reverts them, and an export has them.
 * So they hold only facts about the data. What a branch is for, and what the user has asked for on
 * it, belongs in the catalog (fs/volume/catalog/purpose.h). */
#ifndef PFS_FS_POSTGRES_MARKERS_H
#define PFS_FS_POSTGRES_MARKERS_H

/* Facts that hold for every copy of the cluster's data. */
/* The cluster is a copy, whatever its branch holds (cluster_role.h). */
#define PFS_PG_ROLE_FILE   "pagefs.role"
#define PFS_PG_SOURCE_FILE "pagefs.source" /* up to 0.8: the server that it was imported from */
/* The cluster may lack rows that its publishers have sent. Before it runs as an original, its
 * subscriptions are disabled. */
#define PFS_PG_REWOUND_MARK "pagefs.rewound"
#define PFS_PG_LOST_SLOTS   "pagefs.lost-slots" /* the slots that were removed from a copy */
#define PFS_PG_DUMP_MARK    "pagefs.dump"       /* the cluster was loaded from a dump */
#define PFS_PG_MASKED_MARK  "pagefs.masked"     /* a random id of the last masking */
/* The cluster was a follower until the time in this file. */
#define PFS_PG_FOLLOWED_MARK "pagefs.followed"
/* Names the server that the cluster has replaced by a cutover. While the default branch has this
 * file, it can't be given a state of the former follower. */
#define PFS_PG_CUTOVER_MARK "pagefs.cutover"
#define PFS_PG_GAPS_FILE    "pagefs.gaps" /* what may differ from the source */
/* How the source of a physical follower sorts text (pg/sql/collations.h). */
#define PFS_PG_COLLATIONS_FILE "pagefs.collations"
/* The cluster comes from a logical follower, and its materialized views are out of date. */
#define PFS_PG_STALE_VIEWS_MARK "pagefs.stale-views"
/* How far a logical follower has read its source's WAL. */
#define PFS_PG_POSITION_FILE "pagefs.position"
#define PFS_PG_DIVERGED_FILE "pagefs.diverged" /* a script for the end of its next recovery */
#define PFS_PG_LAZY_MARK     "pagefs.lazy"     /* states that were recovered lazily; not exported */
#define PFS_PG_ACCESS_MARK   "pagefs.access"   /* pagefs ha may set up access for standbys */
#define PFS_PG_PASSWORD_FILE "pagefs.pgpass"   /* for a standby's primary */
#define PFS_PG_TLS_FILE      "pagefs.tls"      /* a self-signed certificate and its key */
/* Created before any inherited subscription, built-in or of pglogical, is disconnected. */
#define PFS_PG_DISCONNECTED           "pagefs.disconnected"
#define PFS_PG_DISCONNECTED_PGLOGICAL "pagefs.disconnected-pglogical"
/* Created before any inherited foreign server or dblink is turned off. */
#define PFS_PG_DISCONNECTED_FOREIGN "pagefs.disconnected-foreign"

/* Each of the following files names a branch or a process, and has no effect on other branches or
 * processes. */
/* The span of its source's time that a follower covers. */
#define PFS_PG_FOLLOWER_MARK "pagefs.follower"
/* The branch that has dealt with inherited slots, subscriptions and foreign servers. */
#define PFS_PG_MARK_COPY "pagefs.copy"
/* The cluster is a standby whose primary is on another branch (pg/replica/replica_record.h). */
#define PFS_REPLICA_NAME    "pagefs.replica"
#define PFS_PG_RENEWAL_MARK "pagefs.renewal" /* up to 0.7: when that replica is renewed */
/* The branch that has replaced this primary in a fail-over; the cluster isn't a standby. */
#define PFS_SEAL_NAME      "pagefs.heir"
#define PFS_PG_SLOTS_STAGE "pagefs.slots.d" /* logical slots, for after a promotion */
#define PFS_PG_SLOTS_MARK  "pagefs.slots"   /* pagefs.slots.d is complete */
/* Files beside the cluster were copied to this replica (pg/replica/other_files.h). */
#define PFS_PG_CARRIED_MARK "pagefs.carried"
/* The major versions of Postgres on a standby's host. */
#define PFS_PG_PROGRAMS_MARK "pagefs.programs"
#define PFS_PG_PERMIT_MARK   "pagefs.permit"  /* whether a standby may be renewed */
#define PFS_PG_UPGRADE_FILE  "pagefs.upgrade" /* which branch has the previous major version */
#define PFS_PG_WARM_SETTING  "pagefs.warm"    /* see pg/policy/warm_setting.h */
/* Pids of the server, of the process that keeps it warm, and of that process's backend. */
#define PFS_PG_WARM_PIDS     "pagefs.warm.pid"
#define PFS_PG_COPY_PID_FILE "pagefs-postgres.pid" /* a copy's external_pid_file */
#define PFS_PG_SERVER_LOG    "pagefs-postgres.log"

/* While a cluster has scratch databases (pg/scratch/scratch_databases.h). */
#define PFS_PG_SCRATCH_MARK "pagefs.scratch"  /* the branch whose server uses them */
#define PFS_PG_OWN_BASE     "pagefs.base"     /* the directory that was `base` before */
#define PFS_PG_CAPTURE_DIR  "pagefs.base.new" /* copies of them, for a new branch */
/* They were missing in the state that is recovered from the checkpoint in this file. */
#define PFS_PG_PARTIAL_MARK "pagefs.partial"

/* Work in progress, which means nothing in a copy. */
#define PFS_PG_DRAFT        "pagefs.tmp"      /* the new content of a file that is being replaced */
#define PFS_PG_KEY_DRAFT    "pagefs.tmp.key"  /* like PFS_PG_DRAFT, for a file with a private key */
#define PFS_PG_UNLOGGED_DIR "pagefs.unlogged" /* unlogged tables, during a recovery */
#define PFS_PG_UPGRADE_DIR  "pagefs.upgrade.d" /* the new cluster, during a major upgrade */
#define PFS_PG_RECOVER_DUMP "pagefs.recover"   /* on the scratch branch of `pg recover` */

/* In the root of a branch, which may be a data directory. */
#define PFS_HA_PASSWORD_FILE ".pagefs-replication"
/* The search for clusters skips hidden names such as this. */
#define PFS_HA_INITDB_DRAFT ".pagefs-initdb"

#endif
