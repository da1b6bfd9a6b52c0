/* Imports an existing cluster, the original, into the default branch of a volume. In a
 * *switch-over*, the original is then stopped, and the imported cluster is started in its place.
 * Progress and warnings go to standard error. */
#ifndef PFS_PG_IMPORT_IMPORT_H
#define PFS_PG_IMPORT_IMPORT_H

#include <stdatomic.h>
#include <stdio.h>

#include "base/consent.h"
#include "fs/postgres/markers.h"
#include "fs/postgres/wal/pg_wal_reader.h"
#include "pg/copy/temp_branch.h"
#include "pg/import/transfer.h"
#include "pg/policy/outage.h"
#include "pg/sql/sql.h"

#define PFS_PG_IMPORT_SLOT      "pagefs_import" /* also the standby's application_name */
#define PFS_PG_IMPORT_OBSTACLES "collations,unlogged,slots"

struct pfs_pg_import {
    struct pfs_pg_cluster from;
    struct pfs_pg_server server; /* the original's server; pid 0: none runs on this machine */
    struct pfs_pg_session *conn; /* session with the original; NULL: its server isn't running */
    /* The session opened with the user's connection string, if that led to a server on this
     * machine; otherwise NULL. Its parameters are then used for replication, and the user has to
     * stop the server. */
    struct pfs_pg_session *given;
    enum pfs_pg_instance_role role; /* as the user has named it; or PFS_PG_NO_ROLE */
    struct pfs_consent consent;     /* for PFS_PG_IMPORT_OBSTACLES */
    bool switches;
    bool replaces; /* replace an earlier import */
    bool forces;   /* replace it even if it was changed since */
    /* keeps_going: list and skip a dump's statements that fail. has_failures: some statement has
     * failed. */
    bool keeps_going;
    atomic_bool has_failures;
    bool is_cluster_dump; /* a result: the dump has template1, as that of pg_dumpall does */
    /* Unless NULL, called to fill transfer.to instead of copying the original's files. */
    int (*restore)(struct pfs_pg_import *im);
    const char *backup;      /* for `restore`: a dump's file, or a pgBackRest stanza */
    char *const *more_dumps; /* further dumps, which are loaded after `backup` */
    unsigned n_more_dumps;
    const char *backup_config; /* pgBackRest's configuration file; "": its default */
    /* Fills a new cluster's database instead of pg_dump, while its server runs; or NULL. */
    int (*fill)(const struct pfs_pg_import *im);
    const void *fill_ctx;
    /* Unless NULL, makes the cluster for a dump instead of initdb. The cluster may then have any
     * superuser, and other roles. encoding: the dump's, if UTF8 has turned out not to do; or "". */
    int (*initdb)(const struct pfs_pg_import *im, const char *encoding);
    /* Unless NULL, called before and after a dump is loaded, while the new cluster's server
     * runs. */
    int (*adjust)(const struct pfs_pg_import *im, bool is_loaded);
    void *adjust_ctx;
    const struct pfs_pg_settings *settings; /* for the server that loads a dump; or NULL */
    const char *excluded_extensions;        /* not loaded; comma-separated, or NULL */
    const char *excluded_schemas;           /* not loaded; comma-separated, or NULL */
    const char *locale;                     /* replaces locales that this machine lacks; or NULL */
    const struct pfs_pg_settings *configuration; /* for the new postgresql.conf; or NULL */
    uint64_t max_rate; /* of a base backup, in bytes a second; 0: no limit */
    /* For a follower: the text of its mark file (fs/postgres/follower_mark.h); or NULL. */
    const char *mark;
    FILE *advice; /* receives the commands that the user has to run afterwards */
    /* How the original was started; pid 0: this command hasn't begun to stop it. */
    struct pfs_pg_outage outage;
    const char *private_dir; /* belongs to the cluster's owner */
    struct pfs_pg_transfer transfer;
    /* Facts about a running original, for a switch-over: */
    uint32_t segment_bytes;
    struct pfs_path service; /* its systemd service; "" if none is known */
    /* The names of its physical slots, comma-separated, if the original is on another machine; or
     * NULL. */
    char *physical_slots;
};

/* Fail if `original`, the source of an import, is the path of a missing file or directory. URLs and
 * connection strings aren't checked. */
int pfs_pg_import_check_exists(const char *original) PFS_MUST_USE;

/* Find the original by its directory or a connection string, and the volume, which is created if it
 * doesn't exist. *im must be zeroed, except for the caller's options; release it in any case. The
 * caller frees *volume. */
int pfs_pg_import_find(struct pfs_pg_import *im, const char *original, const char *target,
                       const struct pfs_pg_options *o, char **volume) PFS_MUST_USE;
void pfs_pg_import_release(struct pfs_pg_import *im);

/* Copy the original. With im->switches, also start the copy in the original's place. If a
 * switch-over fails, the original is restarted where possible, unless the copy is running and only
 * fails to accept commits. *branch is set to the name of the default branch. */
int pfs_pg_import_run(struct pfs_pg_import *im, const struct pfs_temp_branch *place,
                      struct pfs_path *branch) PFS_MUST_USE;

/* --- its parts -------------------------------------------------------------------------------- */

/* Set the owner of a copy that has no files here yet: the user postgres if this process runs as
 * root, and otherwise the current user. */
int pfs_pg_import_owner(struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Connect to the original, and find the programs of its version. bindir may be NULL. */
int pfs_pg_import_connect(struct pfs_pg_import *im, const char *conninfo,
                          const char *bindir) PFS_MUST_USE;
/* Copy the original into the branch with this root. */
int pfs_pg_import_copy(struct pfs_pg_import *im, const char *root) PFS_MUST_USE;

/* Implementations of `restore`. In import_dump.c: create a new cluster, and load into it the dumps
 * in im->backup and im->more_dumps, or a dump of im->conn's database. */
int pfs_pg_import_dump(struct pfs_pg_import *im) PFS_MUST_USE;
/* In import_backup.c. The first function copies the base backup in im->from. The second restores
 * pgBackRest's oldest backup, or its newest if this import replaces an earlier one. */
int pfs_pg_import_base_backup(struct pfs_pg_import *im) PFS_MUST_USE;
int pfs_pg_import_pgbackrest(struct pfs_pg_import *im) PFS_MUST_USE;
/* Make the cluster that is replaced equal to the one in the directory im->backup. */
int pfs_pg_import_patch(struct pfs_pg_import *im) PFS_MUST_USE;

/* Give the copy the settings that the original has now. May be repeated. Errors: PFS_EINVAL no
 * server could start with them. */
int pfs_pg_import_config(const struct pfs_pg_import *im) PFS_MUST_USE;
/* Like pfs_pg_import_config(), but write to a scratch directory, to find mistakes before anything
 * is copied. */
int pfs_pg_import_try_config(const struct pfs_pg_import *im) PFS_MUST_USE;

/* Copy a running cluster, with its settings. If the import switches over, the original is stopped
 * on return, and the copy has all of its WAL. */
int pfs_pg_import_running(struct pfs_pg_import *im) PFS_MUST_USE;

/* Check for the obstacles to pfs_pg_import_running(). The first function asks the original before
 * anything is copied; `conninfo` leads there. The second finds what has been created since, or is
 * in a database that the role may not enter, and records the slots that a plain import lacks.
 * Errors: PFS_EPERM the user hasn't accepted an obstacle. */
int pfs_pg_import_check_source(struct pfs_pg_import *im, const char *conninfo) PFS_MUST_USE;
int pfs_pg_import_check_copy(struct pfs_pg_import *im) PFS_MUST_USE;

/* Find the checkpoint of the original's shutdown at the end of a stopped standby's WAL.
 * Errors: PFS_EIO the WAL ends with another record. */
int pfs_pg_import_find_shutdown(const struct pfs_pg_cluster *copy, struct pfs_pg_record *last,
                                bool *is_replayed) PFS_MUST_USE;

/* Whether no server has written to a stopped cluster since its dump was loaded. */
bool pfs_pg_import_is_unchanged(const struct pfs_pg_cluster *old);
/* Record the cluster's present state as the baseline for pfs_pg_import_is_unchanged(). */
int pfs_pg_import_mark_unchanged(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Whether a stopped standby's WAL creates a tablespace, which it must not replay. */
bool pfs_pg_import_meets_tablespace(const struct pfs_pg_cluster *copy);

/* Copy the files that replication doesn't send (slots, older WAL, unlogged tables, statistics), and
 * take the copy out of recovery. The original must be on this machine, and `shutdown` is its
 * shutdown checkpoint. Errors: PFS_ECHANGED the original has run since. */
int pfs_pg_import_rest(const struct pfs_pg_import *im,
                       const struct pfs_pg_record *shutdown) PFS_MUST_USE;
/* Copy WAL while the original still runs, which is most of the work of pfs_pg_import_rest(). */
void pfs_pg_import_gather_wal(const struct pfs_pg_import *im);
/* Remove the WAL that pfs_pg_import_gather_wal() has copied in an earlier attempt. */
int pfs_pg_import_drop_gathered(const struct pfs_pg_import *im) PFS_MUST_USE;

/* After a switch-over, advise the commands that are still needed for the next boot, if any. */
void pfs_pg_import_advise_boot(const struct pfs_pg_import *im, const char *volume,
                               const char *branch);
/* The service of systemd that runs a server; or "". */
struct pfs_path pfs_pg_import_service(pid_t server);
/* A path as `systemd-escape --path` prints it. */
struct pfs_path pfs_systemd_escape(const char *path);
/* Whether /etc/fstab or a unit mounts a volume on this directory at boot. */
bool pfs_is_mounted_at_boot(const char *dir);
/* The line of /etc/fstab for the mount of `source` on `dir`, which has this status. */
struct pfs_path pfs_fstab_line(const char *source, const char *dir, const json_t *status);

#endif
