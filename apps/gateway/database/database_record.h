/* The gateway's persistent record of a database. It is stored as a JSON object in
 * STATE/db/ROLE.json, under the names of the fields; "floors" is {"ID": LSN}. */
#ifndef PFS_APPS_GATEWAY_DATABASE_DATABASE_RECORD_H
#define PFS_APPS_GATEWAY_DATABASE_DATABASE_RECORD_H

#include "apps/gateway/database/database_settings.h"
#include "base/err.h"
#include "base/json.h"

enum pfs_db_stage {
    PFS_DB_UNRECORDED, /* it has no record yet, or none any more */
    PFS_DB_PREPARING,
    /* A reset is under way, so the name may already belong to a branch other than branch_id. */
    PFS_DB_REPLACING,
    PFS_DB_READY,
    PFS_DB_FAILED,
    PFS_DB_GONE, /* the database is deleted; the record remains only for its floors (see below) */
};

/* A branch's *floor*: the first LSN at which its data is masked. It is PFS_SCOPE_CLOSED if masking
 * isn't complete, and 0 if the branch has no mask. */
struct pfs_db_floor {
    uint32_t id;
    uint64_t lsn;
};

/* Unset strings are "". To change a record, copy the struct, set fields in the copy, and save the
 * copy. The copy only borrows what it points to. */
struct pfs_db_record {
    enum pfs_db_stage stage;
    const char *error; /* why the database failed or, if it is ready, why its last reset failed */

    const char *uuid, *volume_name, *volume; /* `volume` is where the volume was found */
    const char *branch;
    /* 0: the branch is being created, and is recognized by its expiry time, claim_ns. */
    uint64_t branch_id;
    uint64_t claim_ns;    /* the expiry time with which the branch is created */
    uint64_t previous_id; /* the branch before a reset, until config.replaced has been called */

    const char *from, *database, *created_by, *changed_by;
    uint64_t created_ns, expires_ns;
    uint64_t rotations;     /* how often its password was changed */
    bool has_old_passwords; /* its cluster may still have those from before the last change */
    /* The ids of the tokens that have obtained a URL since that change, separated by commas. */
    const char *url_tokens;
    bool superuser;
    bool may_bypass;   /* its role may bypass row security; see database_role.h */
    const char *roles; /* the roles of the copied cluster that have a URL, separated by commas */
    const char *login; /* only of a temporary database: the login role that it is set up for */
    struct pfs_db_settings settings;

    /* Only for a replica set (replica_set.h). A set's record is in STATE/replicas, which older
     * gateways don't read. A set has no branch, and one role. */
    uint64_t replicas, max_lag_ns;

    /* A reset that is under way: its point, its mask if that is new, and its scope as JSON. */
    const char *pending_point, *pending_script, *pending_scope;

    const char *script; /* the database's own masking script */
    /* The columns when a script was first set, and a warning for its author (mask.h). */
    const char *columns, *warning;
    /* The database has been ready at least once; stored as the presence of the key "masked". */
    bool was_ready;
    bool masked; /* it has a mask, or descends from a masked state */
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

/* Encode a record as JSON. Returns NULL if memory is short, or a text isn't UTF-8. Ownership: the
 * caller's. */
json_t *pfs_db_record_encode(const struct pfs_db_record *r);
/* Decode a record. Ownership: takes json, which may be NULL; the caller releases *out, which is
 * empty after an error. Errors: PFS_ECORRUPT; PFS_ENOMEM. */
int pfs_db_record_decode(json_t *json, struct pfs_db_record *out) PFS_MUST_USE;

/* The entry of r->floors for a branch, or NULL. */
struct pfs_db_floor *pfs_db_record_find(const struct pfs_db_record *r, uint64_t id);
/* Whether this is the record of the database named `branch`, and the branch with this id belongs or
 * once belonged to that database. */
bool pfs_db_record_has_had(const struct pfs_db_record *r, const char *uuid, uint64_t id,
                           const char *branch);
/* Remove from r->floors the entries of branches without a mask. */
void pfs_db_record_keep_masks(struct pfs_db_record *r);
/* Like pfs_databases_floor(), but consults only this record. */
uint64_t pfs_db_record_floor(const struct pfs_db_record *r, const char *uuid, uint32_t branch_id,
                             const char *branch);

#endif
