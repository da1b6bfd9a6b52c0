/* A follower: the default branch of a volume replicates a Postgres server that runs elsewhere, the
 * *source*. A long-running process, the *agent*, keeps the replication going. In a *cut-over*, the
 * follower replaces its source as production. docs/design/following.md has the reasons. Beside the
 * follower's mount point DIR there are:
 *
 *     DIR.pagefs/               the volume, unless the user has mounted one on DIR
 *     DIR.follow/settings       struct pfs_follow_settings, as JSON
 *     DIR.follow/taken-over     the same file after a cut-over, so that no agent starts
 *     DIR.follow/lock           byte 0 is locked by a command, byte 1 by the agent
 *     DIR.follow/log            the agent's, unless it runs in the foreground
 *     DIR.follow/server/        the server's socket, configuration and log, and the password
 *     DIR.follow/wal/           during a base backup, the WAL since its start (wal_spool.h)
 *     DIR.follow/backup/        a later base backup, until it is compared with the branch
 *
 * So no copy of the branch can reach the source. Only root runs this. Threads: one. */
#ifndef PFS_APPS_FOLLOW_FOLLOW_H
#define PFS_APPS_FOLLOW_FOLLOW_H

#include "apps/follow/wal_spool.h"
#include "base/consent.h"
#include "base/json_fields.h"
#include "fs/postgres/follower_mark.h"
#include "pg/import/import.h"
#include "pg/instance/branch_start.h"
#include "pg/logical/source_reader.h"
#include "pg/process/pg_place.h"

#define PFS_FOLLOW_OBSTACLES "collations,publication"
#define PFS_FOLLOW_RATE      (50 << 20)
#define PFS_FOLLOWER_PORT    "5432" /* only a part of its socket's name */
#define PFS_FOLLOW_FENCED                                                                          \
    "a cut-over may have left the source read-only: run ALTER DATABASE ... RESET "                 \
    "default_transaction_read_only there, and reconnect its clients"

enum pfs_follow_kind { PFS_FOLLOW_STREAMING, PFS_FOLLOW_LOGICAL, PFS_FOLLOW_ARCHIVE };
extern const char *const pfs_follow_kinds[3];

/* A follower's stored settings and state. All fields are zero if nothing is followed yet. */
struct pfs_follow_settings {
    char source[PATH_MAX]; /* a connection string without its password, or where the backups are */
    char shown[PATH_MAX];  /* `source` as it is shown to users */
    /* The name of the slot and of all else that the follower creates on the source. */
    char name[64];
    char system[32];           /* the source's system identifier */
    char schema[64];           /* the hash of the source's tables that pagefs 0.4 has stored */
    char collations[PATH_MAX]; /* how the source sorts (pg/sql/collations.h) */
    bool copied;               /* the first copy of the source is complete */
    bool is_copying;           /* the agent has begun another copy */
    bool is_rewound;           /* the source has gone back in time since the last copy */
    uint64_t resync_ns, resync_delay_ns; /* time of the last resync; minimum delay until the next */

    /* For an archive. timeline: the timeline to follow, or 0. other_timeline: the newest timeline
     * that is known not to be the one to follow. */
    uint64_t timeline, other_timeline;
    bool is_timeline_chosen; /* the user chose `timeline` over all others now in the archive */

    /* The state of a cut-over (apps/follow/cutover). */
    bool has_fenced;            /* the cut-over has made the source read-only */
    bool must_unfence;          /* it has given up, and the agent is to reverse that */
    bool is_production;         /* the cut-over is complete */
    uint64_t final_lsn;         /* the follower has the source's commits up to here */
    char final_definitions[64]; /* the schema's fingerprint at `final_lsn` */
    char database[64];

    /* Options, as the user gave them. */
    char restore_command[PATH_MAX], backup_config[PATH_MAX], bindir[PATH_MAX];
    char mount_options[PATH_MAX];
    char excluded_schemas[PATH_MAX], excluded_extensions[PATH_MAX]; /* comma-separated */
    bool unbounded, event_trigger, never_resyncs;
    uint64_t max_rate; /* in bytes a second; 0: PFS_FOLLOW_RATE */
    struct pfs_pg_settings set;
    struct pfs_consent consent; /* for PFS_FOLLOW_OBSTACLES */
};

struct pfs_follow {
    struct pfs_path dir, state, server_dir;
    int lock_fd;
    struct pfs_follow_settings settings;
    enum pfs_follow_kind kind;
    bool has_taken_over; /* it has replaced its source, and never follows again */

    /* Set by pfs_follow_mount(). */
    struct pfs_pg_place place;
    struct pfs_path branch, root, data;
    uint32_t branch_id;
    bool has_mounted; /* the volume wasn't mounted before */

    struct pfs_wal_spool *spool; /* from a base backup until the standby streams; or NULL */
};

/* The user's options. Strings may be NULL. */
struct pfs_follow_options {
    const char *source, *restore_command, *mount_options;
    const char *excluded_schemas, *excluded_extensions;
    bool logical, unbounded, resync, event_trigger, auto_resync, no_auto_resync;
    uint64_t timeline, max_rate;
    struct pfs_pg_options pg;
    struct pfs_consent consent; /* adds to what was accepted earlier */

    bool is_automatic; /* the agent asks for a resync, and not the user */
    pfs_lsn fork;      /* with `is_automatic`: rewinding to this position is enough; or 0 */
};

/* --- follow.c --------------------------------------------------------------------------------- */

/* Lock the follower on this mount point, and read its settings. Close it in any case.
 * Errors: PFS_ENOENT there is none, unless `creates`; PFS_EBUSY another command holds the lock. */
int pfs_follow_open(const char *dir, bool creates, struct pfs_follow *f) PFS_MUST_USE;
void pfs_follow_close(struct pfs_follow *f);
/* The mount point of a volume if this branch of it is a follower; or "". */
struct pfs_path pfs_follow_of(const struct pfs_pg_place *p, const char *branch);
/* The directory of Postgres' programs that the user has chosen; or NULL. */
const char *pfs_follow_bindir(const struct pfs_follow *f);
/* Save the follower's settings durably. */
int pfs_follow_save(const struct pfs_follow *f) PFS_MUST_USE;
/* Durably write `text` to the file `name` in DIR.follow. Errors: those of writing; PFS_ENOMEM
 * `text` is NULL. */
int pfs_follow_store(const struct pfs_follow *f, const char *name, const char *text) PFS_MUST_USE;
/* Save the follower's settings, and record in one durable step that it has replaced its source. */
int pfs_follow_take_over(struct pfs_follow *f) PFS_MUST_USE;
/* Check that the follower hasn't taken over from its source. Errors: PFS_EPERM it has. */
int pfs_follow_check_not_over(const struct pfs_follow *f) PFS_MUST_USE;
/* Find the follower's volume, which is created and mounted if need be. */
int pfs_follow_mount(struct pfs_follow *f) PFS_MUST_USE;
/* Find the follower's cluster and its programs. */
int pfs_follow_cluster(const struct pfs_follow *f, struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Overwrite the cluster's mark file, which records the span of time that the follower covers
 * (fs/postgres/follower_mark.h). pfs_follow_unmark() only records in the mark that the branch no
 * longer follows. */
int pfs_follow_write_mark(const struct pfs_pg_cluster *c,
                          const struct pfs_follow_mark *mark) PFS_MUST_USE;
int pfs_follow_unmark(const struct pfs_follow *f) PFS_MUST_USE;
/* Stop the follower's agent and server, if they run. */
int pfs_follow_pause(const struct pfs_follow *f) PFS_MUST_USE;
/* Whether the follower's agent is running. */
bool pfs_follow_has_agent(const struct pfs_follow *f);
/* Take the command's lock again, or give it up. */
int pfs_follow_lock(const struct pfs_follow *f) PFS_MUST_USE;
int pfs_follow_unlock(const struct pfs_follow *f) PFS_MUST_USE;
/* Exchange the command's lock for the agent's. */
int pfs_follow_become_agent(const struct pfs_follow *f) PFS_MUST_USE;
/* Release the command's lock, start an agent in the background, and wait until the follower
 * replicates. */
int pfs_follow_resume(struct pfs_follow *f) PFS_MUST_USE;
/* The name of the follower's systemd unit. */
struct pfs_path pfs_follow_unit(const struct pfs_follow *f);
/* Describe what is followed, for pg/logical. The result borrows both arguments. */
struct pfs_logical_scope pfs_follow_scope(const struct pfs_follow *f,
                                          const struct pfs_pg_cluster *c);
/* Make the follower's branch an ordinary one, and remove the report in the volume's status. */
int pfs_follow_release_branch(const struct pfs_follow *f) PFS_MUST_USE;
/* Like pfs_follow_release_branch(), and also remove DIR.follow. A failure to release the branch is
 * only a warning. */
int pfs_follow_remove(const struct pfs_follow *f) PFS_MUST_USE;

/* --- follow_source.c: all that is done on the source ------------------------------------------ */

/* Remove libpq's variables from the environment. A stored connection string is complete, but they
 * would still act on it: PGPASSWORD wins over its password file, and PGHOSTADDR over its host. Call
 * this after connecting to the URLs that the user has given, and before using a stored one. */
void pfs_follow_clear_environment(void);
/* Check that a session is with the cluster that `c` follows. Errors: PFS_ECHANGED it isn't. */
int pfs_follow_check_cluster(const struct pfs_follow *f, const struct pfs_pg_cluster *c,
                             struct pfs_pg_session *s) PFS_MUST_USE;
/* Check that a session is in the database that a logical follower has copied.
 * Errors: PFS_EINVAL it isn't. */
int pfs_follow_check_database(const struct pfs_follow *f, struct pfs_pg_session *s) PFS_MUST_USE;
/* Connect to the source, and check that it is the server that was followed before. */
int pfs_follow_connect(const struct pfs_follow *f, struct pfs_pg_session **out) PFS_MUST_USE;
/* If a logical follower has several hosts, have its connections go to the one that is primary. */
void pfs_follow_seek_primary(struct pfs_follow *f);
/* Check that following can work and does no harm, and report what it will create on the source.
 * Sets f->settings.system. */
int pfs_follow_check(struct pfs_follow *f, const struct pfs_pg_import *im) PFS_MUST_USE;

struct pfs_follow_slot {
    bool is_permanent; /* the standby streams from a permanent slot, not a temporary one */
    bool is_unbounded; /* nothing limits the WAL that a slot keeps */
};
/* Check the source's settings again. For streaming, also create or drop the permanent slot, so that
 * it exists exactly if it can't fill the source's disk. Errors: PFS_EPERM following could harm the
 * source. */
int pfs_follow_keep_slot(const struct pfs_follow *f, struct pfs_pg_session *s,
                         struct pfs_follow_slot *out) PFS_MUST_USE;
/* Record the source's collation order in the settings. Returns 1 if that has changed them. */
int pfs_follow_note_collations(struct pfs_follow *f, struct pfs_pg_session *s) PFS_MUST_USE;
/* Let standbys synchronize the logical slot, if the source can and nobody reads the slot now. */
int pfs_follow_allow_failover(const struct pfs_follow *f, const struct pfs_pg_cluster *c,
                              struct pfs_pg_session *s) PFS_MUST_USE;
/* The source sends a failover slot's changes only after the standbys in synchronized_standby_slots
 * have them. Returns the slots of such standbys that aren't connected; "" also if the source can't
 * be asked. */
struct pfs_path pfs_follow_missing_standbys(const struct pfs_follow *f);

/* --- follow_copy.c ---------------------------------------------------------------------------- */

/* Copy the source, to which the import is connected, while no agent runs. */
int pfs_follow_copy(struct pfs_follow *f, const struct pfs_follow_options *o,
                    const struct pfs_pg_import *im) PFS_MUST_USE;

/* --- follow_setup.c --------------------------------------------------------------------------- */

/* Merge the user's request into the settings, stop a running agent, and copy the source if there is
 * no copy yet or the request asks for a new one. A copy that fails leaves nothing on the source. */
int pfs_follow_set_up(struct pfs_follow *f, const struct pfs_follow_options *order) PFS_MUST_USE;
/* Stop following for good. force: even if the source can't be cleaned up. */
int pfs_follow_end(struct pfs_follow *f, bool force) PFS_MUST_USE;
/* Make a streaming follower the original, if it has all commits of its stopped source.
 * consent: for the obstacles `slots` and `unlogged`. */
int pfs_follow_promote(struct pfs_follow *f, const struct pfs_pg_options *o,
                       struct pfs_consent *consent, struct pfs_pg_started *out) PFS_MUST_USE;

/* --- follow_agent.c --------------------------------------------------------------------------- */

/* Run the agent until this process is interrupted: keep the mount and the server running, and
 * report the follower's status. */
int pfs_follow_agent(struct pfs_follow *f) PFS_MUST_USE;

#endif
