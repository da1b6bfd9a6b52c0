/* Helpers for the operations db.*: take an exclusive *hold* on a database, check that the caller
 * may access it, and build the response. */
#ifndef PFS_APPS_GATEWAY_DATABASE_DATABASE_CALL_H
#define PFS_APPS_GATEWAY_DATABASE_DATABASE_CALL_H

#include "apps/gateway/database/database_impl.h"

/* Short enough to leave space for the longer name that a replaced branch gets. */
#define PFS_DB_NAME_MAX 200

/* An operation on one database. */
struct pfs_db_call {
    const struct pfs_db_caller *caller;
    const json_t *request;
    const char *name;
    struct pfs_db *db;
    struct pfs_db_view view;
    enum pfs_db_intent intent;
    bool only_reads; /* the call changes nothing, so the database may be another token's */
    bool is_missing; /* the database doesn't exist, or is outside the caller's subtree */
    /* A role of the cluster that was copied, to use in the URL; "": the database's own role. */
    struct pfs_path role;
    struct pfs_path warning;
};

/* Begin a call, which holds nothing yet. */
struct pfs_db_call pfs_db_call_begin(const struct pfs_db_caller *caller, const json_t *request,
                                     enum pfs_db_intent intent);
/* Finish the call, and release its database. Returns the error for the client. */
int pfs_db_call_end(struct pfs_db_call *c, int err) PFS_MUST_USE;

/* Hold the call's database (rule 1 in database_impl.h). The database then either has a branch and a
 * record, or is a replica set, or is new. */
int pfs_db_call_hold(struct pfs_databases *d, struct pfs_db_call *c) PFS_MUST_USE;
/* Hold the call's database, which must exist, and which the caller must be allowed to change.
 * Getting a URL counts as a change, since a URL allows writes. */
int pfs_db_call_hold_own(struct pfs_databases *d, struct pfs_db_call *c) PFS_MUST_USE;
/* Like pfs_db_call_hold_own(), but refuses a replica set, which has no data and no password of its
 * own. */
int pfs_db_call_hold_copy(struct pfs_databases *d, struct pfs_db_call *c) PFS_MUST_USE;
/* Whether the call's database is a replica set. */
bool pfs_db_call_has_set(const struct pfs_db_call *c);

/* Check that the database is the caller's, or that the caller may change those of others. A
 * database belongs to the name of the token that has created it, and so passes to a later token of
 * that name. Errors: PFS_EACCES. */
int pfs_db_call_check_owner(const struct pfs_db_call *c) PFS_MUST_USE;
/* Check that the caller may see, or change, the database's branch. *entry receives the reply to
 * branch.check; `entry` may be NULL. */
int pfs_db_call_check_branch(const struct pfs_db_call *c, bool change, json_t **entry) PFS_MUST_USE;
/* The name of the Postgres database, within the cluster, that the call refers to. */
const char *pfs_db_call_database(const struct pfs_db_call *c);
/* Describe the database in the answer, with or without its URL. */
int pfs_db_call_answer(const struct pfs_db_call *c, bool url, json_t *answer) PFS_MUST_USE;

#endif
