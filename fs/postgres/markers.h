/* Every file that pagefs puts into a data directory, apart from Postgres' own. DATA DIRECTORIES in
 * pagefs(5) describes them, and `make lint` checks both lists.
 *
 * They are ordinary files: a branch inherits them, a restore reverts them, and an export has them.
 * So they hold only facts about the data. What a branch is for, and what the user has asked for on
 * it, belongs in the catalog (fs/volume/catalog/purpose.h). */
#ifndef PFS_FS_POSTGRES_MARKERS_H
#define PFS_FS_POSTGRES_MARKERS_H

/* True of every copy of the data. */
#define PFS_PG_SOURCE_FILE   "pagefs.source"   /* the server that it was imported from */
#define PFS_PG_DUMP_MARK     "pagefs.dump"     /* it was loaded from a dump */
#define PFS_PG_MASKED_MARK   "pagefs.masked"   /* a random id of the last masking */
#define PFS_PG_FOLLOWED_MARK "pagefs.followed" /* it was a follower until the time in this file */
#define PFS_PG_CUTOVER_MARK  "pagefs.cutover"  /* it has what a logical follower lacks */
#define PFS_PG_GAPS_FILE     "pagefs.gaps"     /* what may differ from the source */
#define PFS_PG_POSITION_FILE "pagefs.position" /* how much of the source's WAL it has */
#define PFS_PG_DIVERGED_FILE "pagefs.diverged" /* a script for the end of its next recovery */
#define PFS_PG_LAZY_MARK     "pagefs.lazy"     /* states that were recovered lazily; not exported */
#define PFS_PG_ACCESS_MARK   "pagefs.access"   /* pagefs ha may set up access for standbys */
#define PFS_PG_PASSWORD_FILE "pagefs.pgpass"   /* for a standby's primary */
#define PFS_PG_TLS_FILE      "pagefs.tls"      /* a certificate and its key, for `pagefs dev` */
/* Made before any subscription of that kind is disconnected. */
#define PFS_PG_DISCONNECTED           "pagefs.disconnected"
#define PFS_PG_DISCONNECTED_PGLOGICAL "pagefs.disconnected-pglogical"

/* These name a branch or a process, and give no role to any other. */
#define PFS_PG_FOLLOWER_MARK "pagefs.follower" /* which of its source's times it has */
#define PFS_PG_MARK_COPY     "pagefs.copy" /* what it had inherited is cleaned up; not exported */
#define PFS_REPLICA_NAME     "pagefs.replica"  /* its primary is on another branch */
#define PFS_PG_RENEWAL_MARK  "pagefs.renewal"  /* when that replica is renewed */
#define PFS_SEAL_NAME        "pagefs.heir"     /* a fail-over has replaced it; it is no standby */
#define PFS_PG_SLOTS_STAGE   "pagefs.slots.d"  /* logical slots, for after a promotion */
#define PFS_PG_SLOTS_MARK    "pagefs.slots"    /* that directory is complete */
#define PFS_PG_PROGRAMS_MARK "pagefs.programs" /* the versions that its standby's host has */
#define PFS_PG_PERMIT_MARK   "pagefs.permit"   /* whether a standby may be renewed */
#define PFS_PG_UPGRADE_FILE  "pagefs.upgrade"  /* which branch has the previous major version */
#define PFS_PG_WARM_WISH     "pagefs.warm"     /* see pg/policy/warm_wish.h */
#define PFS_PG_WARM_PIDS     "pagefs.warm.pid" /* of server, keeper and keeper's backend */
#define PFS_PG_COPY_PID_FILE "pagefs-postgres.pid" /* a copy's external_pid_file */
#define PFS_PG_SERVER_LOG    "pagefs-postgres.log"

/* Work in progress, which means nothing in a copy. */
#define PFS_PG_DRAFT        "pagefs.tmp"       /* replaces another file */
#define PFS_PG_KEY_DRAFT    "pagefs.tmp.key"   /* the same, with a private key */
#define PFS_PG_UNLOGGED_DIR "pagefs.unlogged"  /* unlogged tables, during a recovery */
#define PFS_PG_UPGRADE_DIR  "pagefs.upgrade.d" /* the new cluster, during a major upgrade */
#define PFS_PG_RECOVER_DUMP "pagefs.recover"   /* on the scratch branch of `pg recover` */

/* In the root of a branch, which may be a data directory. */
#define PFS_HA_PASSWORD_FILE ".pagefs-replication"
#define PFS_HA_INITDB_DRAFT  ".pagefs-initdb" /* no cluster is looked for in a name with a dot */

#endif
