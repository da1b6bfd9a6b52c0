/* Background maintenance of databases that no call is working on. The watcher thread only decides
 * which databases are due. Each is then handled in a thread of its own, so that a volume that hangs
 * doesn't delay the others.
 *
 * The volume deletes an expired branch, by its own clock, once nothing uses it. The gateway stops
 * the branch's server to allow that, and removes the record afterwards. */
#include <errno.h>
#include <signal.h>

#include "apps/gateway/database/database_impl.h"
#include "apps/gateway/replica/replica_set.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/client/compute_mount.h"
#include "pg/wake/activity.h"

#define TICK_NS    (PFS_NS_PER_S / 2)
#define RUNNING_NS (5 * PFS_NS_PER_S) /* between two checks of a server's branch */
#define EXPIRED_NS (60 * PFS_NS_PER_S)
#define GUARD_NS   (60 * PFS_NS_PER_S)
#define GONE_NS    (3600 * PFS_NS_PER_S)
#define SPARE_JOBS 16

/* The caller holds mu. */
static bool is_unused(const struct pfs_db *db)
{
    return db->server == PFS_DB_RUNNING && !pfs_db_is_wanted(db) &&
           pfs_mono_ns() - db->used_ns >= db->all->config.idle_ns;
}

/* A statement may go on after its client has left. That, and autovacuum, postpone the stop. */
static void stop_if_idle(struct pfs_db *db)
{
    const bool is_idle = pfs_pg_is_idle(&(struct pfs_pg_use){0}, db->pid, 0);
    bool stops;

    pthread_mutex_lock(&db->all->mu);
    stops = is_unused(db) && is_idle;
    if (stops)
        db->server = PFS_DB_STOPPING;
    pthread_mutex_unlock(&db->all->mu);
    if (stops)
        pfs_db_server_stop(db, SIGINT);
}

/* For the holder, or under mu. */
static bool is_unfinished(const struct pfs_db *db)
{
    return !db->temp && (*db->record.login || *db->record.pending_point || db->record.previous_id);
}

static int check_branch(struct pfs_db *db, struct pfs_db_view *view)
{
    const int err = pfs_db_exists(db) ? pfs_db_refresh(db, view) : pfs_db_forget(db, view->volume);
    const uint64_t expires_ns = pfs_json_uint(view->answer, "expires_ns");

    if (err || !view->id)
        return err;
    if (*db->record.login) {
        pfs_db_discard(db, view->volume);
        return 0;
    }
    if (is_unfinished(db))
        return pfs_db_resume(db, view);
    if (db->server == PFS_DB_RUNNING && pfs_db_has_expired(view)) {
        pfs_log_info("db", "database '%s' has expired", pfs_db_decode(db->branch).s);
        pfs_db_server_stop(db, SIGINT);
    }
    if (db->record.stage != PFS_DB_READY || expires_ns == db->record.expires_ns)
        return 0;
    return pfs_db_save_expiry(db, expires_ns);
}

/* Its mount has died. */
static bool is_lost(const struct pfs_db *db)
{
    return !pfs_client_branch_id(pfs_path("/proc/%d/cwd", (int)db->pid).s) && errno == ENOTCONN;
}

/* It has no branch that the volume could delete. A create that was interrupted gave out no URL. */
static void tend_replica_set(struct pfs_db *db)
{
    if (db->record.stage == PFS_DB_READY && !pfs_db_replicas_have_expired(db))
        return;
    if (pfs_db_replicas_remove(db))
        pfs_log_warn("db", "database '%s': %s", pfs_db_decode(db->branch).s, pfs_err_message());
}

static void tend(struct pfs_db *db)
{
    struct pfs_path volume;
    struct pfs_db_view view = {.volume = volume.s};

    if (pfs_db_urls_end_if_revoked(db))
        pfs_log_error("db", "database '%s' stays closed: %s", pfs_db_decode(db->branch).s,
                      pfs_err_message());
    if (db->server == PFS_DB_RUNNING && (pfs_db_server_has_ended(db) || is_lost(db))) {
        pfs_log_warn("db", "the server of database '%s' has ended, or has lost its mount",
                     pfs_db_decode(db->branch).s);
        pfs_db_server_stop(db, SIGQUIT);
    }
    if (db->server == PFS_DB_RUNNING)
        stop_if_idle(db);
    if (pfs_db_find_volume(db, &volume) || check_branch(db, &view))
        pfs_log_debug("db", "database '%s': %s", pfs_db_decode(db->branch).s, pfs_err_message());
    else if (db->server == PFS_DB_RUNNING)
        pfs_db_checkpoint_if_at_rest(db, volume.s);
    json_decref(view.answer);
}

/* The caller holds mu. A branch that has children outlasts its time. */
static bool is_due(const struct pfs_db *db, uint64_t wall_ns)
{
    const uint64_t expires_ns = db->record.expires_ns;
    const uint64_t ago_ns = db->checked_ns ? pfs_mono_ns() - db->checked_ns : UINT64_MAX;
    const bool expired = expires_ns && expires_ns <= wall_ns;

    if (!pfs_db_exists(db))
        return ago_ns >= GONE_NS;
    if (db->is_revoked)
        return true;
    if (is_unfinished(db) && ago_ns >= RUNNING_NS)
        return true;
    /* An older version may have made it. Its volume may not be mounted yet. */
    if (pfs_db_is_masked(db) && !db->is_guarded && ago_ns >= GUARD_NS)
        return true;
    if (expired && (wall_ns - expires_ns < EXPIRED_NS ? ago_ns >= TICK_NS : ago_ns >= EXPIRED_NS))
        return true;
    if (db->server == PFS_DB_RUNNING)
        return ago_ns >= RUNNING_NS || is_unused(db) || pfs_db_server_has_ended(db);
    return !db->checked_ns;
}

void *pfs_db_watch(void *databases)
{
    struct pfs_databases *d = databases;

    pthread_mutex_lock(&d->mu);
    while (!d->canceled) {
        const uint64_t until_ns = pfs_mono_ns() + TICK_NS, wall_ns = pfs_wall_ns();

        pthread_mutex_unlock(&d->mu);
        pfs_db_urls_check(d);
        pthread_mutex_lock(&d->mu);
        for (size_t i = 0; i < d->n && d->jobs < d->config.max_servers + d->waiting + SPARE_JOBS;
             i++) {
            struct pfs_db *db = d->dbs[i];

            if (db->record.stage && !db->held && is_due(db, wall_ns) &&
                pfs_db_delegate(db, db->record.replicas ? tend_replica_set : tend) == 0)
                db->checked_ns = pfs_mono_ns();
        }
        while (!d->canceled && pfs_cond_wait_until(&d->changed, &d->mu, until_ns))
            continue;
    }
    pthread_mutex_unlock(&d->mu);
    return NULL;
}
