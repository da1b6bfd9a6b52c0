/* Internals of databases.h. A database has a stored record (database_record.h), a branch and a
 * server. A *mask* replaces its sensitive data (apps/mask/mask.h). `mu` is the mutex in struct
 * pfs_databases. The rules:
 *
 * 1. One thread at a time *holds* a database. Only the holder changes the record, the branch or the
 *    server.
 * 2. Clients get in only while the record says "ready". That stage is set as the last step of a
 *    change, and cleared as the first. So a create that is interrupted leaves a database that
 *    admits nobody, and is done again from the start by the next create or reset.
 * 3. Before a branch is used, it is looked up, and compared with the record by uuid and id. If the
 *    name has passed to another branch, the database is gone, and that branch is left alone.
 * 4. A masked branch's *floor* is the first LSN at which its data is masked. The floor is closed
 *    (PFS_SCOPE_CLOSED) before the branch can be reached, and gets its LSN only after the masked
 *    server has been stopped and its files are durable.
 * 5. A *temporary* database serves one call, which holds it throughout. It has no clients and isn't
 *    listed. The watcher removes one that is left over.
 * 6. While a call works on a temporary database, it *lends* the real one: other threads may wake
 *    and use the real database, but wait if they want to change its data, its passwords or its
 *    branch.
 * 7. The volume knows which branches are databases, and keeps their data from becoming
 *    production's. It lets only a gateway replace the masked ones.
 * 8. A read-only database's server is *admitted* (opened to clients) only if it was started with
 *    PFS_DB_TO_SERVE. Settings change only while no server runs.
 * 9. A token gets a URL only after the record lists it. When a listed token ends, the password
 *    changes, and no server is admitted until its cluster has the new one. */
#ifndef PFS_APPS_GATEWAY_DATABASE_DATABASE_IMPL_H
#define PFS_APPS_GATEWAY_DATABASE_DATABASE_IMPL_H

#include <pthread.h>
#include <sys/queue.h>

#include "apps/gateway/database/database_record.h"
#include "apps/gateway/database/databases.h"
#include "base/io.h"
#include "base/json.h"
#include "base/uuid.h"
#include "fs/api/scope.h"
#include "pg/cluster/cluster.h"
#include "pg/copy/temp_lifecycle.h"
#include "pg/policy/rest_checkpoint.h"
#include "pg/roles/database_role.h"

#define PFS_DB_ROLE_PREFIX "pagefs_" /* followed by 20 hexadecimal digits */
#define PFS_DB_ROLE_BYTES  28
#define PFS_DB_PORT        "5432" /* only a part of the socket's name */
/* Attempts to change a busy branch, since the kernel reports closed files to a mount with a
 * delay. */
#define PFS_DB_CLOSE_TRIES 100
#define PFS_DB_UNCHANGED   "the reset failed, and the database keeps its earlier data"

enum pfs_db_server { PFS_DB_SLEEPING, PFS_DB_STARTING, PFS_DB_RUNNING, PFS_DB_STOPPING };

struct pfs_db {
    struct pfs_databases *all;
    char role[PFS_DB_ROLE_BYTES], uuid[PFS_UUID_TEXT], branch[PFS_REF_NAME_MAX + 1];

    /* Changed by the holder, under mu. */
    struct pfs_db_record record;
    enum pfs_db_server server; /* every state except SLEEPING counts against config.max_servers */
    pid_t pid;
    int pidfd;          /* -1: no process */
    uint64_t failed_ns; /* monotonic: when waking it for a client has last failed */
    int failed_err;     /* the error of that failure; 0: a server has run since */
    char failure[1024];
    uint64_t buffer_bytes; /* the server's share of all->spare_buffer_bytes */

    /* Only for the holder: the database's settings before the change that is under way; or NULL. */
    const struct pfs_db_settings *old_settings;
    struct pfs_pg_rest rest; /* only for the holder */

    /* Guarded by mu. */
    bool held;
    const char *holder;           /* the name of the holder's token; or NULL */
    bool interrupted;             /* its holder is to stop waiting for a server */
    struct pfs_db *temp, *origin; /* link a database and the temporary one that is made for it */
    /* Only if this is a replica set that is awake (replica_set.h). */
    struct pfs_db_replica_set *set;
    /* Only if this is a temporary database that serves as a replica. */
    struct pfs_db_replica *replica;
    TAILQ_ENTRY(pfs_db) in_queue;
    unsigned routes, clients;
    /* monotonic: when a client last disconnected without having logged in; or 0. */
    uint64_t turned_away_ns;
    /* monotonic: the times of the last use and the last check; checked_ns 0: check at once. */
    uint64_t used_ns, checked_ns;
    bool is_revoked; /* a token that has its URL has ended, and the password is yet to change */
    bool is_guarded; /* at the last check, its volume had it recorded as masked */
};

struct pfs_databases {
    struct pfs_databases_config config;
    struct pfs_io *state, *run;
    unsigned char secret[32];
    pthread_t watcher;

    pthread_mutex_t mu;     /* never held while waiting for a file, a volume or a server */
    pthread_cond_t changed; /* a database was released, a server has exited, or `canceled` is set */
    struct pfs_db **dbs;
    size_t n;
    TAILQ_HEAD(pfs_db_queue, pfs_db) queue; /* databases that are waiting for a server slot */
    struct pfs_db_source *sources;          /* the source branches of templates */
    unsigned servers, waiting, jobs;
    /* Memory left for extra buffers in long recoveries; a server keeps its share until it stops. */
    uint64_t spare_buffer_bytes;
    bool canceled;
    uint64_t starts, start_failures, refusals, ended_transactions;
};

/* A database's branch, as it was just looked up. Release it with json_decref(view.answer). */
struct pfs_db_view {
    const char *volume; /* borrowed */
    json_t *answer;     /* the reply to branch.lineage */
    uint32_t id;        /* 0: it has no branch */
};

/* --- database_table.c ------------------------------------------------------------------------- */

enum pfs_db_intent {
    PFS_DB_TO_USE, /* the caller accepts a database that is lent (rule 6) */
    PFS_DB_TO_CHANGE,
    PFS_DB_TO_END, /* interrupt the holder if it is masking, or waiting for a server */
    /* Like PFS_DB_TO_END, but only if the same token has created the database, or holds it. */
    PFS_DB_TO_END_OWN,
};

/* Hold a database, after waiting for its holder. If the database doesn't exist, *out is a new one
 * without a record. who: the token's name, which is borrowed; or NULL. Errors: PFS_ECANCELED. */
int pfs_db_take(struct pfs_databases *d, const char *uuid, const char *branch,
                enum pfs_db_intent intent, const char *who, struct pfs_db **out) PFS_MUST_USE;
/* Release a database that the caller holds. db may be NULL. */
void pfs_db_put(struct pfs_db *db);
/* Hold a new temporary database. origin, which the caller holds, may be NULL. */
int pfs_db_take_temp(struct pfs_databases *d, const char *uuid, struct pfs_db *origin,
                     struct pfs_db **out) PFS_MUST_USE;
/* Lend the origin of a temporary database to other threads (rule 6), and hold it again. Before
 * pfs_db_reclaim(), the temporary database's server must be stopped: the origin's current holder
 * may be waiting for that server's slot. */
void pfs_db_lend(struct pfs_db *db);
void pfs_db_reclaim(struct pfs_db *db);
/* Check that the gateway isn't stopping. Errors: PFS_ECANCELED. */
int pfs_db_check_running(struct pfs_databases *d) PFS_MUST_USE;
/* Whether this branch is a database whose server admits clients. */
bool pfs_db_is_running(struct pfs_databases *d, const char *uuid, const char *branch);
/* Whether connections keep its server from being stopped. The caller holds mu. */
bool pfs_db_is_wanted(const struct pfs_db *db);
/* Free a database that has no record, no holder and no client connections (routes). The caller
 * holds mu. */
void pfs_db_collect(struct pfs_db *db);
/* Hold a database that nobody holds, and call job in a new thread. The caller holds mu. */
int pfs_db_delegate(struct pfs_db *db, void (*job)(struct pfs_db *db)) PFS_MUST_USE;

/* --- database_store.c ------------------------------------------------------------------------- */

/* Read or create the gateway's secret, and pass each stored record to `add`, which takes ownership
 * of it. */
int pfs_db_records_load(struct pfs_databases *d,
                        int (*add)(struct pfs_databases *d, const char *role,
                                   struct pfs_db_record *record)) PFS_MUST_USE;
/* Durably replace the record by a copy of r. Pointers into the old one are then invalid. */
int pfs_db_save(struct pfs_db *db, const struct pfs_db_record *r) PFS_MUST_USE;
/* Like pfs_db_save(), and also set the floor of the branch `id` to `lsn`. */
int pfs_db_save_floor(struct pfs_db *db, const struct pfs_db_record *r, uint32_t id,
                      uint64_t lsn) PFS_MUST_USE;
/* Save only these fields. */
int pfs_db_save_expiry(struct pfs_db *db, uint64_t expires_ns) PFS_MUST_USE;
int pfs_db_save_stage(struct pfs_db *db, enum pfs_db_stage stage, const char *error) PFS_MUST_USE;
/* Remove the record. */
int pfs_db_erase(struct pfs_db *db) PFS_MUST_USE;
/* Whether the database has a record whose stage isn't PFS_DB_GONE. */
bool pfs_db_exists(const struct pfs_db *db);
/* Set the thread's error message to `why`, the message of an earlier failure, which may have
 * several lines. Returns err. */
int pfs_db_fail_again(int err, struct pfs_path why);
/* Generate a random name for a login role. */
int pfs_db_new_role(char role[PFS_DB_ROLE_BYTES]) PFS_MUST_USE;
/* Return the name of the database's login role, that role's password, and the hash key of the
 * database's mask. The password and the key are "" if they can't be computed. The caller holds the
 * database. */
const char *pfs_db_login_role(const struct pfs_db *db);
struct pfs_path pfs_db_password(const struct pfs_db *db);
struct pfs_path pfs_db_mask_key(const struct pfs_db *db);
/* Build the URL of the Postgres database `database` in db's cluster. role: a role of the cluster
 * that was copied, or NULL for db's own role. password may be "". */
struct pfs_path pfs_db_url(const struct pfs_db *db, const char *host, const char *role,
                           const char *password, const char *database);

/* --- database_branch.c: from pfs_db_is_masked() on, for the holder ---------------------------- */

/* Send a request to the volume, within the caller's scope. Takes ownership of `request`. reply may
 * be NULL. */
int pfs_db_ask(const struct pfs_db_caller *caller, json_t *request, json_t **reply) PFS_MUST_USE;
/* Send branch.lineage for `branch`, and return the reply in *out. */
int pfs_db_lineage(const char *volume, const char *branch, bool head, json_t **out) PFS_MUST_USE;
/* The branch's id in a reply to branch.lineage; 0: there is no such branch. */
uint32_t pfs_db_id_in(const json_t *answer);
/* The id of the branch's parent in an answer of branch.lineage. */
uint32_t pfs_db_parent_in(const json_t *answer);
/* Whether `db` is a non-temporary database that has a mask or descends from a masked state. The
 * caller holds the database or `mu`. */
bool pfs_db_is_masked(const struct pfs_db *db);
/* Have the volume record the branch's purpose (rule 7). Each pfs_db_refresh() tries this
 * again, so a failure is only logged. */
void pfs_db_guard(struct pfs_db *db, struct pfs_db_view *view);
/* Look up the database's branch. If the branch is gone, stop the server and forget the database. */
int pfs_db_refresh(struct pfs_db *db, struct pfs_db_view *view) PFS_MUST_USE;
/* Like pfs_db_refresh(), for a database that is known to have had a branch. Errors: also PFS_ESTALE
 * the branch is gone. */
int pfs_db_revalidate(struct pfs_db *db, struct pfs_db_view *view) PFS_MUST_USE;
/* Set the expiry time of the database's branch to the time in the record. */
int pfs_db_apply_expiry(const struct pfs_db *db, const struct pfs_db_view *view) PFS_MUST_USE;
/* Find the location of the database's volume. */
int pfs_db_find_volume(struct pfs_db *db, struct pfs_path *volume) PFS_MUST_USE;
/* Stop the database's server, and erase its record. If masked branches of the database still exist,
 * the record is kept as PFS_DB_GONE, for their floors. */
int pfs_db_forget(struct pfs_db *db, const char *volume) PFS_MUST_USE;
/* Set r->floors to the database's floors whose branches still exist, with capacity for one more
 * entry.
 * Ownership: the caller frees r->floors, also after an error. */
int pfs_db_floors(const struct pfs_db *db, const char *volume,
                  struct pfs_db_record *r) PFS_MUST_USE;
/* Whether the branch's expiry time has passed. */
bool pfs_db_has_expired(const struct pfs_db_view *view);

/* --- database_server.c, database_queue.c: for the holder -------------------------------------- */

enum pfs_db_purpose {
    PFS_DB_TO_SERVE,
    PFS_DB_TO_PREPARE, /* until it is admitted, superusers get in without a password */
    PFS_DB_TO_RECOVER, /* like PFS_DB_TO_PREPARE, without lazy redo */
    PFS_DB_TO_MASK,    /* like PFS_DB_TO_RECOVER, with autovacuum off */
    PFS_DB_TO_READ,    /* as a standby; replaces PFS_DB_TO_SERVE in a read-only database */
};

/* How long to wait for a server *slot*: the right to run one of the config.max_servers servers. */
enum pfs_db_slot_wait {
    PFS_DB_AT_ONCE,
    PFS_DB_IN_TURN,      /* up to config.wait_ns */
    PFS_DB_WHILE_ROUTED, /* like PFS_DB_IN_TURN, but only as long as a client is waiting */
};

/* Reserve a slot for a new server: the slot of the database's present server, which is stopped; a
 * free slot; or the slot of a server without clients. The database's server is then STARTING, and
 * must be admitted or stopped.
 * Errors: PFS_EAGAIN; PFS_EBUSY the wait was interrupted; PFS_ECANCELED. */
int pfs_db_server_reserve(struct pfs_db *db, enum pfs_db_slot_wait patience) PFS_MUST_USE;
/* Whether a slot is free, or can be taken from a server without clients. The caller holds mu. */
bool pfs_db_server_has_room(const struct pfs_databases *d);
/* Stop the server of `from`, and reserve its slot for `to`. The caller holds both databases, which
 * may be the same. */
void pfs_db_server_pass(struct pfs_db *from, struct pfs_db *to);
/* Start the database's server in its reserved slot, and wait until it is ready.
 * Errors: PFS_EBUSY another server runs on the branch; PFS_EPERM; PFS_EIO. */
int pfs_db_server_start(struct pfs_db *db, const struct pfs_db_view *view,
                        enum pfs_db_purpose purpose, struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Let the gateway log in to a running server as a superuser, until the next
 * pfs_db_server_admit(). */
int pfs_db_server_enter(struct pfs_db *db, const struct pfs_db_view *view,
                        struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Find the root of the database's branch in the volume's mount. */
int pfs_db_root(const struct pfs_db *db, const char *volume, struct pfs_path *out) PFS_MUST_USE;
/* Admit the server: let the database's roles log in, and nobody else. */
int pfs_db_server_admit(struct pfs_db *db) PFS_MUST_USE;
/* Reserve, start and admit the server of a database that is ready, unless it runs.
 * Errors: also PFS_ENOENT it has expired. */
int pfs_db_server_wake(struct pfs_db *db, const struct pfs_db_view *view,
                       enum pfs_db_slot_wait patience) PFS_MUST_USE;
/* Change the settings of a ready database, and restart its server with them. If that fails, it
 * keeps the old ones. Errors: also PFS_EBUSY the change would lose the rows of unlogged tables. */
int pfs_db_server_configure(struct pfs_db *db, const struct pfs_db_view *view,
                            const struct pfs_db_settings *settings) PFS_MUST_USE;
/* Admit clients after the database has been prepared. A read-only database's server is restarted
 * first. */
int pfs_db_server_open(struct pfs_db *db, const struct pfs_db_view *view) PFS_MUST_USE;
/* Stop the database's server, if it runs, by SIGINT or SIGQUIT, and by stronger signals if it
 * doesn't obey. The thread's error message stays as it is. */
void pfs_db_server_stop(struct pfs_db *db, int signal);
/* Take over a server that an earlier gateway process left running, or stop it if it wasn't
 * admitted. */
void pfs_db_server_adopt(struct pfs_db *db);
/* Send the server a signal; check whether its process has exited. The caller holds the database or
 * `mu`. */
void pfs_db_server_signal(const struct pfs_db *db, int signal);
bool pfs_db_server_has_ended(const struct pfs_db *db);
/* The paths of the server's socket directory, and of its socket. Threads: any. */
struct pfs_path pfs_db_socket_dir(const struct pfs_db *db);
struct pfs_path pfs_db_socket(const struct pfs_db *db);

/* --- database_read_only.c --------------------------------------------------------------------- */

/* Whether the cluster was shut down cleanly, with a wal_level that standbys accept. After a crash,
 * a standby might wait for ever for a record that tells it which transactions are running. */
bool pfs_db_can_stand_by(const struct pfs_pg_cluster *c);
/* Add the settings that a primary needs so that its cluster can later start as a standby. */
int pfs_db_allow_standby(const struct pfs_pg_cluster *c, struct pfs_pg_settings *s) PFS_MUST_USE;
/* Configure the server that is about to start as a standby; check that the running server is a
 * standby. */
int pfs_db_stand_by(const struct pfs_pg_cluster *c, struct pfs_pg_settings *s) PFS_MUST_USE;
int pfs_db_check_standby(const struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Check that a recovery would lose no rows. Errors: PFS_EBUSY. */
int pfs_db_check_no_unlogged_rows(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* --- database_urls.c: for the holder, except the last ----------------------------------------- */

/* Record that the caller's token gets a URL. Errors: PFS_EACCES the token has ended meanwhile. */
int pfs_db_urls_give(struct pfs_db *db, const struct pfs_db_caller *caller) PFS_MUST_USE;
/* Give the record a new password, which the next server gets. No admitted server may be running. */
int pfs_db_urls_end(struct pfs_db *db) PFS_MUST_USE;
/* If db->is_revoked is set, stop the server, and end the URLs. */
int pfs_db_urls_end_if_revoked(struct pfs_db *db) PFS_MUST_USE;
/* A record of pagefs 0.8 doesn't say which tokens have a URL. List the one that has created it. */
int pfs_db_urls_upgrade(struct pfs_db *db) PFS_MUST_USE;
/* Read the tokens that have a URL, and close the databases of those that have ended. Takes mu. */
void pfs_db_urls_check(struct pfs_databases *d);

/* --- database_watch.c ------------------------------------------------------------------------- */

/* The thread that stops idle servers, and notices what has happened to branches. */
void *pfs_db_watch(void *databases);

/* --- database_build.c: for the holder --------------------------------------------------------- */

/* The specification from which a database is built. */
struct pfs_db_plan {
    const char *from; /* the default point for a reset */
    /* The point to build the database from now; like `from`, encoded by pfs_db_encode(). */
    const char *point;
    const char *script;   /* the mask's rules or SQL; or NULL */
    const char *database; /* the name of the Postgres database; or NULL */
    bool superuser;
    uint64_t expires_ns;
    /* The columns when a script was first set (mask.h); or NULL. A changed script inherits them,
     * so that it has to name the newer ones. */
    const char *columns;
    const char *roles;                    /* as in struct pfs_db_record; or NULL */
    uint64_t rotations;                   /* as in struct pfs_db_record */
    const struct pfs_db_template *shared; /* the template that the point must be on; or NULL */
    struct pfs_db_settings settings;      /* of a new database; a reset keeps the record's */
    bool is_template;
    bool recovers; /* finish all of recovery before admitting clients */
};

/* A *template*: a branch on which crash recovery and the setup of the role are already done, so
 * that copies of it start faster. See database_template.c. */
struct pfs_db_template {
    char branch[PFS_REF_NAME_MAX + 1];
    uint32_t id, source_id; /* 0: there is none */
    pfs_lsn lsn;
    uint64_t taken_ns; /* monotonic; the template has all of its source's data up to this time */
    bool was_behind;   /* the volume's follower had stopped or lagged then */
    bool may_bypass;   /* its role may bypass row security; see database_role.h */
};

/* What a database's branch has from its ancestors (database_ancestry.c). */
struct pfs_db_ancestry {
    bool masked;              /* it descends from a masked state */
    struct pfs_path database; /* the database name in the nearest ancestor's URL; or "" */
};

/* Check that a plan exposes nothing that a mask hides. The first function resolves and checks the
 * plan's point; the second checks the branch that was created from the point.
 * Errors: PFS_EACCES; those of resolving the point. */
int pfs_db_check_point(const struct pfs_db *db, const struct pfs_db_caller *caller,
                       const struct pfs_db_plan *plan) PFS_MUST_USE;
int pfs_db_check_branch(const struct pfs_db *db, const struct pfs_db_plan *plan,
                        const struct pfs_db_view *view, struct pfs_db_ancestry *out) PFS_MUST_USE;

/* The record that the database has while it is being built from this plan. */
struct pfs_db_record pfs_db_planned(const struct pfs_db *db, const struct pfs_db_caller *caller,
                                    const struct pfs_db_plan *plan);
/* Create the branch of a new database, and make the database ready. Its server slot must be
 * reserved. The view is kept up to date. A temporary database has no server afterwards. */
int pfs_db_build(struct pfs_db *db, const struct pfs_db_caller *caller,
                 const struct pfs_db_plan *plan, struct pfs_db_view *view) PFS_MUST_USE;
/* Start a server in the reserved slot, give its roles the record's passwords, and admit it. added:
 * a further role, or NULL. After an error the caller stops the server. */
int pfs_db_set_passwords(struct pfs_db *db, const struct pfs_db_view *view,
                         const char *added) PFS_MUST_USE;
/* Give a database that is ready a new password. Its server is started anew for that. */
int pfs_db_rotate(struct pfs_db *db, const struct pfs_db_view *view) PFS_MUST_USE;
/* Give a role of the copied cluster a password, and allow it to log in. Errors: PFS_EINVAL this
 * role can't have a URL. */
int pfs_db_add_role(struct pfs_db *db, const struct pfs_db_view *view,
                    const char *role) PFS_MUST_USE;
/* Have the server on the source branch of a new database make a checkpoint, if one runs there. */
int pfs_db_checkpoint(const struct pfs_db *db, const char *volume, const char *source) PFS_MUST_USE;
/* Begin a checkpoint if the database's server has come to rest (pg/policy/rest_checkpoint.h). */
void pfs_db_checkpoint_if_at_rest(struct pfs_db *db, const char *volume);
/* Delete a database with its branch. */
int pfs_db_remove(struct pfs_db *db, const struct pfs_db_caller *caller,
                  struct pfs_db_view *view) PFS_MUST_USE;
/* Delete a temporary database with its branch. */
void pfs_db_discard(struct pfs_db *temp, const char *volume);
/* Discard a temporary database, and release the hold on it. Returns err, and preserves its
 * message. */
int pfs_db_end_temp(struct pfs_db *temp, const char *volume, int err) PFS_MUST_USE;

/* Call `inspect` with a server on a temporary copy of a point, which is within the caller's scope.
 * origin: a database that the caller holds, whose role the copy gets; or NULL. database: as in a
 * plan. */
typedef int pfs_db_inspect_fn(const struct pfs_db_login *login, const char *database, void *ctx);
int pfs_db_inspect(const struct pfs_db_caller *caller, struct pfs_db *origin, const char *point,
                   const char *database, pfs_db_inspect_fn *inspect, void *ctx) PFS_MUST_USE;

/* Give a replica's database, whose server slot is reserved, a branch and a running standby that
 * isn't admitted yet. After an error the caller discards the database. */
int pfs_db_build_standby(struct pfs_db *temp, const struct pfs_db_caller *caller,
                         const struct pfs_db_plan *plan, struct pfs_db_login *login) PFS_MUST_USE;

/* Turn a new temporary database into a template that expires after keep_ns, and set all of *out
 * except taken_ns. superuser: whether the role in the template's copies is a superuser. After an
 * error the caller discards the database. */
int pfs_db_build_template(struct pfs_db *temp, const struct pfs_db_caller *caller,
                          const char *source, bool superuser, uint64_t keep_ns,
                          struct pfs_db_template *out) PFS_MUST_USE;

/* --- database_template.c ---------------------------------------------------------------------- */

/* Reserve a server slot for a new database, and find or create a template of the plan's point that
 * was at most max_age_ns old at this call. If there can be none, *out is left as it is. *warning is
 * set if the last attempt to create a template has failed. */
int pfs_db_reserve_with_template(struct pfs_db *db, const struct pfs_db_caller *caller,
                                 const struct pfs_db_plan *plan, uint64_t max_age_ns,
                                 struct pfs_db_template *out,
                                 struct pfs_path *warning) PFS_MUST_USE;
/* Forget all templates, once no job runs. */
void pfs_db_templates_release(struct pfs_databases *d);

/* --- database_reset.c: for the holder --------------------------------------------------------- */

/* Replace a database's branch by a new one. If that fails, the database stays as it was, and its
 * record says why; but a database that was to get its first mask is closed to clients. The view is
 * kept up to date. */
int pfs_db_rebuild(struct pfs_db *db, const struct pfs_db_caller *caller,
                   const struct pfs_db_plan *plan, struct pfs_db_view *view) PFS_MUST_USE;
/* Like pfs_db_rebuild(), with the plan in the database's record. `point` and `script`, unless NULL,
 * override the recorded values. */
int pfs_db_reset(struct pfs_db *db, const struct pfs_db_caller *caller, const char *point,
                 const char *script, struct pfs_db_view *view) PFS_MUST_USE;
/* Complete the reset that an earlier gateway has begun, if there is one. */
int pfs_db_resume(struct pfs_db *db, struct pfs_db_view *view) PFS_MUST_USE;

/* --- database_diff.c: for the holder ---------------------------------------------------------- */

/* Describe how the database's schema has changed since it was created or reset, in the style of
 * diff -u.
 * Ownership: the caller frees *text. */
int pfs_db_diff(struct pfs_db *db, const struct pfs_db_caller *caller,
                const struct pfs_db_view *view, const char *database, char **text) PFS_MUST_USE;

/* --- database_status.c: under mu -------------------------------------------------------------- */

/* The fields of answers about one database, and of db.list. */
extern const struct pfs_field pfs_db_fields[], pfs_db_list_fields[];

/* Add the database's fields to the response `j`. entry: the description of its branch, as far as
 * the caller may see it. */
void pfs_db_describe(const struct pfs_db *db, const struct pfs_db_caller *caller,
                     const json_t *entry, json_t *j);
/* The operation db.list, which takes mu itself. */
int pfs_db_list(struct pfs_databases *d, const struct pfs_db_caller *caller, const json_t *request,
                json_t *answer) PFS_MUST_USE;

#endif
