/* The record of a replica: its source, its owner, and how its server is started.
 *
 * Every replica has one, whoever has made it. The *owner* decides when the replica is started,
 * renewed and stopped: the user (`pagefs pg replica`), an agent of `pagefs ha`, or a gateway. An
 * agent or a gateway never starts a replica twice, so it records no port and no settings.
 *
 * The record is the file PFS_PG_MARK_REPLICA, a mark (pg_replica.h) with two lines:
 *
 *     7 main
 *     {"owner": "user", "port": 5433, "settings": ["work_mem=8MB"], ...}
 *
 * Up to version 0.7, pagefs reads and writes only the first line. It keeps the options for renewals
 * in PFS_PG_RENEWAL_MARK, and the rest is then taken from the server's last command line. */
#ifndef PFS_PG_REPLICA_REPLICA_RECORD_H
#define PFS_PG_REPLICA_REPLICA_RECORD_H

#include "pg/process/pg_place.h"

struct pfs_pg_renewal_options {
    uint64_t after_ns; /* as in renewal_due.h */
    bool ends_idle;
};

struct pfs_pg_replica_record {
    struct pfs_path source;         /* the name of the primary's branch; "": this isn't a replica */
    char owner[PFS_PG_LABEL_BYTES]; /* the label of its manager (pg/cluster/spec.h) */
    unsigned port;                  /* 0: the user has given none */
    struct pfs_path bindir;         /* "": the user has given none */
    struct pfs_pg_settings settings;
    struct pfs_pg_renewal_options renewal;
};

/* A record without a port or settings, whose replica isn't renewed by a watcher. owner: NULL
 * for PFS_PG_BY_USER. */
struct pfs_pg_replica_record pfs_pg_replica_record(const char *source, const char *owner);
/* Read a cluster's record. Ownership: the caller releases out->settings, even after an error. */
int pfs_pg_replica_record_read(const struct pfs_pg_cluster *c,
                               struct pfs_pg_replica_record *out) PFS_MUST_USE;
/* Replace the record, atomically and durably. */
int pfs_pg_replica_record_write(const struct pfs_pg_cluster *c,
                                const struct pfs_pg_replica_record *record) PFS_MUST_USE;
/* Put the options of a start into *record. Each that is given replaces the recorded one. A start
 * with a port or settings has only the settings that it names, so that one can be dropped; any
 * other start *keeps_settings. *notice is a sentence about that for the user, or "". */
int pfs_pg_replica_record_update(struct pfs_pg_replica_record *record,
                                 const struct pfs_pg_options *given, bool *keeps_settings,
                                 struct pfs_path *notice) PFS_MUST_USE;

/* A replica on a mount of this machine. */
struct pfs_pg_replica {
    struct pfs_path name;   /* of its branch */
    struct pfs_path pgdata; /* below the branch's root, as "/data" or "/" */
    struct pfs_pg_cluster cluster;
    struct pfs_pg_server server; /* pid 0: none runs on this machine */
    struct pfs_pg_replica_record record;
};

/* Find the replica on the branch `name`. Ownership: the caller releases out->record.settings, even
 * after an error. Errors: PFS_EINVAL the branch isn't a replica. */
int pfs_pg_replica_find(const struct pfs_pg_place *p, const char *name, const char *pgdata,
                        struct pfs_pg_replica *out) PFS_MUST_USE;

#endif
