/* Brings an existing cluster into the default branch of a volume. Progress and warnings go to
 * standard error. */
#ifndef PFS_PG_IMPORT_IMPORT_H
#define PFS_PG_IMPORT_IMPORT_H

#include <stdatomic.h>
#include <stdio.h>

#include "fs/postgres/markers.h"
#include "fs/postgres/wal/pg_wal_reader.h"
#include "pg/cluster/sql.h"
#include "pg/copy/temp_branch.h"
#include "pg/import/transfer.h"
#include "pg/policy/outage.h"

#define PFS_PG_IMPORT_SLOT "pagefs_import" /* and the application_name of the standby */

struct pfs_pg_import {
    struct pfs_pg_cluster from;
    struct pfs_pg_server server; /* pid 0: none runs on this machine */
    struct pfs_pg_session *conn; /* NULL: none runs at all */
    /* If a connection string has led to a server on this machine: that session. It says how to
     * replicate, and the user stops the server. Otherwise NULL. */
    struct pfs_pg_session *given;
    bool switches;
    bool replaces; /* it takes the place of an earlier import */
    bool forces;   /* even if that was changed since */
    /* A dump's statements that fail are listed and left out; whether there were any. */
    bool keeps_going;
    atomic_bool has_failures;
    /* Fills transfer.to instead of a copy of the original's files; or NULL. */
    int (*restore)(struct pfs_pg_import *im);
    const char *backup;        /* for that: a dump's file, or a stanza of pgBackRest */
    const char *backup_config; /* pgBackRest's configuration file; "": its default */
    /* Fills a new cluster's database instead of pg_dump, while its server runs; or NULL. */
    int (*fill)(const struct pfs_pg_import *im);
    const void *fill_ctx;
    /* Is called before and after a dump is loaded, while that server runs; or NULL. */
    int (*adjust)(const struct pfs_pg_import *im, bool is_loaded);
    void *adjust_ctx;
    const struct pfs_pg_settings *settings; /* for that server; or NULL */
    const char *excluded_extensions;        /* likewise, with commas */
    const char *excluded_schemas;           /* likewise */
    const char *locale;                     /* replaces those that this machine lacks; or NULL */
    const struct pfs_pg_settings *configuration; /* for its postgresql.conf; or NULL */
    uint64_t max_rate;           /* of a base backup, in bytes a second; 0: no limit */
    const char *mark;            /* the text of a follower's mark; or NULL */
    FILE *advice;                /* receives the commands that the user has to run afterwards */
    struct pfs_pg_outage outage; /* pid 0: this command hasn't begun to stop the server */
    const char *private_dir;     /* of the cluster's owner */
    struct pfs_pg_transfer transfer;
    /* Of a running original, for a switch-over: */
    uint32_t segment_bytes;
    struct pfs_path service; /* of systemd; "" if it isn't known to have one */
    char *physical_slots;    /* if it is on another machine: their names, with commas; or NULL */
};

/* Find the original by its directory or a connection string, and the volume, which is made if it
 * doesn't exist. *im is zeros at first, but for the choices; release it in any case. The
 * caller frees *volume. */
int pfs_pg_import_find(struct pfs_pg_import *im, const char *original, const char *target,
                       const struct pfs_pg_options *o, char **volume) PFS_MUST_USE;
void pfs_pg_import_release(struct pfs_pg_import *im);

/* Copy it, and if it switches over, start the copy in its place; after an error the original then
 * runs again, if that is possible, unless the copy runs and only fails to accept commits.
 * *branch is the name of the default branch. */
int pfs_pg_import_run(struct pfs_pg_import *im, const struct pfs_temp_branch *place,
                      struct pfs_path *branch) PFS_MUST_USE;

/* --- its parts -------------------------------------------------------------------------------- */

/* Set the owner of a copy that has no files here yet: postgres, or the user if that isn't root. */
int pfs_pg_import_owner(struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Connect to the original, and find the programs of its version. bindir may be NULL. */
int pfs_pg_import_connect(struct pfs_pg_import *im, const char *conninfo,
                          const char *bindir) PFS_MUST_USE;
/* Copy it into the branch with this root. */
int pfs_pg_import_copy(struct pfs_pg_import *im, const char *root) PFS_MUST_USE;

/* Functions for `restore`. import_dump.c: make a new cluster, and load a dump into it: that in the
 * file im->backup, or one of im->conn's database. */
int pfs_pg_import_dump(struct pfs_pg_import *im) PFS_MUST_USE;
/* import_backup.c: copy the base backup in im->from; restore the oldest one of pgBackRest, or the
 * newest if it replaces another. */
int pfs_pg_import_base_backup(struct pfs_pg_import *im) PFS_MUST_USE;
int pfs_pg_import_pgbackrest(struct pfs_pg_import *im) PFS_MUST_USE;
/* Make the cluster that is replaced equal to the one in the directory im->backup. */
int pfs_pg_import_patch(struct pfs_pg_import *im) PFS_MUST_USE;

/* Give the copy the settings that the original has now. May be repeated. Errors: PFS_EINVAL no
 * server could start with them. */
int pfs_pg_import_config(const struct pfs_pg_import *im) PFS_MUST_USE;
/* The same with a scratch directory, to find mistakes before anything is copied. */
int pfs_pg_import_try_config(const struct pfs_pg_import *im) PFS_MUST_USE;

/* Copy a running cluster, with its settings. If the import switches over, the original is stopped
 * on return, and the copy has all of its WAL. */
int pfs_pg_import_running(struct pfs_pg_import *im) PFS_MUST_USE;

/* Find the checkpoint of the original's shutdown at the end of a stopped standby's WAL.
 * Errors: PFS_EIO it ends otherwise. */
int pfs_pg_import_find_shutdown(const struct pfs_pg_cluster *copy, struct pfs_pg_record *last,
                                bool *is_replayed) PFS_MUST_USE;

/* Whether no server has written to a stopped cluster since its dump was loaded. */
bool pfs_pg_import_is_unchanged(const struct pfs_pg_cluster *old);
/* From now on, count its present state as the one that was loaded. */
int pfs_pg_import_mark_unchanged(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Whether a stopped standby's WAL creates a tablespace, which it must not replay. */
bool pfs_pg_import_meets_tablespace(const struct pfs_pg_cluster *copy);

/* For an original on this machine, which has shut down with this record: give the copy what a
 * standby lacks, and end its recovery. Errors: PFS_ECHANGED the original has run since. */
int pfs_pg_import_rest(const struct pfs_pg_import *im,
                       const struct pfs_pg_record *shutdown) PFS_MUST_USE;
/* Do the bulk of that while the original still runs. */
void pfs_pg_import_gather_wal(const struct pfs_pg_import *im);
/* Remove what an earlier attempt has gathered in that way. */
int pfs_pg_import_drop_gathered(const struct pfs_pg_import *im) PFS_MUST_USE;

/* After a switch-over, advise the commands that are still needed for the next boot, if any. */
void pfs_pg_import_tell_boot(const struct pfs_pg_import *im, const char *volume,
                             const char *branch);
/* The service of systemd that runs a server; or "". */
struct pfs_path pfs_pg_import_service(pid_t server);
/* A path as `systemd-escape --path` prints it. */
struct pfs_path pfs_systemd_escape(const char *path);

#endif
