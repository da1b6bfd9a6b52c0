/* What the gateway keeps about a database. It is stored as a JSON object in STATE/db/ROLE.json,
 * under the names of the fields; "floors" is {"ID": LSN}. */
#ifndef PFS_APPS_GATEWAY_DATABASE_DATABASE_RECORD_H
#define PFS_APPS_GATEWAY_DATABASE_DATABASE_RECORD_H

#include "apps/gateway/database/database_settings.h"
#include "base/err.h"
#include "base/json.h"

enum pfs_db_stage {
    PFS_DB_UNRECORDED, /* it has no record yet, or none any more */
    PFS_DB_PREPARING,
    PFS_DB_REPLACING, /* its name may have passed to another branch than branch_id */
    PFS_DB_READY,
    PFS_DB_FAILED,
    PFS_DB_GONE, /* only its floors matter */
};

/* The first LSN at which a branch is masked; PFS_SCOPE_CLOSED if its mask isn't complete;
 * 0 if it has none. */
struct pfs_db_floor {
    uint32_t id;
    uint64_t lsn;
};

/* A text that isn't set is "". To change a record, assign it to a variable, set fields, and save
 * that variable, which only borrows what it points to. */
struct pfs_db_record {
    enum pfs_db_stage stage;
    const char *error; /* why the database failed or, if it is ready, why its last reset failed */

    const char *uuid, *volume_name, *volume; /* `volume` is where the volume was found */
    const char *branch;
    uint64_t branch_id;   /* 0: the branch is being created, and is known by claim_ns */
    uint64_t claim_ns;    /* the expiry time with which the branch is created */
    uint64_t previous_id; /* the branch before a reset, until config.replaced has been called */

    const char *from, *database, *created_by, *changed_by;
    uint64_t created_ns, expires_ns;
    uint64_t rotations; /* how often its password was changed */
    bool superuser;
    bool may_bypass;   /* its role may bypass row security; see database_role.h */
    const char *roles; /* the source's roles that have a URL, separated by commas */
    const char *login; /* only of a temporary database: the login role that it is set up for */
    struct pfs_db_settings settings;

    /* Only for a replica set (replica_set.h). A set's record is in STATE/replicas, which older
     * gateways don't read. A set has no branch, and one role. */
    uint64_t replicas, max_lag_ns;

    /* A reset that is under way: its point, its mask if that is new, and its scope as JSON. */
    const char *pending_point, *pending_script, *pending_scope;

    const char *script;            /* the database's own masking script */
    const char *columns, *warning; /* see mask.h */
    bool was_ready;                /* stored as the presence of "masked" */
    bool masked;                   /* it has a mask, or descends from a masked state */
    /* An entry for each branch that the database has had, oldest first. The record is kept as long
     * as one of its masked branches exists. */
    struct pfs_db_floor *floors;
    size_t n_floors;

    json_t *storage; /* owns the texts */
};

/* Make an empty record. */
void pfs_db_record_init(struct pfs_db_record *r);
/* Free a decoded record, and leave it empty. */
void pfs_db_record_release(struct pfs_db_record *r);

/* Returns NULL if memory is short, or a text isn't UTF-8. Ownership: the caller's. */
json_t *pfs_db_record_encode(const struct pfs_db_record *r);
/* Ownership: takes json, which may be NULL; the caller releases *out, which is empty after an
 * error. Errors: PFS_ECORRUPT; PFS_ENOMEM. */
int pfs_db_record_decode(json_t *json, struct pfs_db_record *out) PFS_MUST_USE;

/* The entry for a branch, or NULL. */
struct pfs_db_floor *pfs_db_record_find(const struct pfs_db_record *r, uint64_t id);
/* Whether this is the record of the database named `branch`, and the branch with this id belongs or
 * once belonged to that database. */
bool pfs_db_record_has_had(const struct pfs_db_record *r, const char *uuid, uint64_t id,
                           const char *branch);
/* Remove the entries of branches without a mask. */
void pfs_db_record_keep_masks(struct pfs_db_record *r);
/* Like pfs_databases_floor(), but consults only this record. */
uint64_t pfs_db_record_floor(const struct pfs_db_record *r, const char *uuid, uint32_t branch_id,
                             const char *branch);

#endif
