/* Routes the clients of the Postgres port to their servers. These clients haven't logged in yet, so
 * error messages reveal nothing about the machine or the data, and the most that a client can cause
 * is the start of a server. */
#include <stdlib.h>
#include <string.h>

#include "apps/gateway/database/database_impl.h"
#include "apps/gateway/port_prelogin.h"
#include "apps/gateway/replica/replica_set.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/proc_files.h"

#define RETRY_NS   PFS_NS_PER_S /* after a start that has failed */
#define WAKES_MAX  3            /* a reset may stop the server that a client has just woken */
#define SUSPECT_NS ((PFS_GUEST_LOGIN_S + 10) * PFS_NS_PER_S)

struct pfs_db_route {
    struct pfs_db *db;
    uint64_t since_ns;
    bool logged_in;
    unsigned wakes;
    struct pfs_db_replica_seat seat; /* in a replica set */
    char user[PFS_DB_ROLE_BYTES + 64];
};

static int wake(struct pfs_db *db)
{
    struct pfs_path volume;
    struct pfs_db_view view = {.volume = volume.s};
    int err = pfs_db_find_volume(db, &volume);

    if (!err && !(err = pfs_db_refresh(db, &view)))
        err = view.id ? pfs_db_server_wake(db, &view, PFS_DB_WHILE_ROUTED)
                      : pfs_fail(PFS_ENOENT, "it is gone");
    json_decref(view.answer);
    return err;
}

static void wake_job(struct pfs_db *db)
{
    const int err = wake(db);

    if (!err)
        return;
    pfs_log_warn("db", "database '%s' can't be woken: %.*s", pfs_db_decode(db->branch).s,
                 (int)strcspn(pfs_err_message(), "\n"), pfs_err_message());
    pthread_mutex_lock(&db->all->mu);
    db->failed_ns = pfs_mono_ns();
    db->failed_err = err;
    snprintf(db->failure, sizeof(db->failure), "%s", pfs_err_message());
    pthread_mutex_unlock(&db->all->mu);
}

/* Its own role, or ROLE.NAME for a role of its source. The caller holds mu. */
static bool has_user(const struct pfs_db *db, const char *user)
{
    const size_t len = strlen(db->role);

    return strncmp(user, db->role, len) == 0 && !*db->record.login &&
           ((!user[len] && !db->record.replicas) ||
            (user[len] == '.' && pfs_role_list_has(db->record.roles, user + len + 1)));
}

/* The caller holds mu. */
static int advance(struct pfs_db_route *r)
{
    struct pfs_db *db = r->db;

    if (!pfs_db_exists(db))
        return pfs_fail(PFS_ENOENT, "the database is gone");
    if (!has_user(db, r->user))
        return pfs_fail(PFS_ENOENT, "the database has no such role after its reset");
    if (db->record.replicas)
        return pfs_db_replica_seat_find(&r->seat, db);
    if (db->is_revoked) /* until the watcher's job has changed the password */
        return 0;
    if (db->server == PFS_DB_RUNNING && db->record.stage == PFS_DB_READY &&
        !pfs_db_server_has_ended(db))
        return 1;
    if (db->held || (db->record.stage != PFS_DB_READY && *db->record.pending_point))
        return 0;
    if (db->record.stage != PFS_DB_READY)
        return pfs_fail(PFS_EACCES, "the database admits nobody, since its mask or its reset has "
                                    "failed: `pagefs db list` shows why");
    if (db->failed_err == PFS_EAGAIN && r->since_ns <= db->failed_ns)
        return pfs_fail(PFS_EAGAIN, "%s", db->failure);
    if (db->all->canceled)
        return pfs_fail(PFS_ECANCELED, "the gateway is stopping");
    if (r->wakes == WAKES_MAX ||
        (db->failed_err && db->failed_err != PFS_EAGAIN && r->since_ns < db->failed_ns + RETRY_NS))
        return pfs_fail(
            PFS_EIO,
            "the database's server didn't start, or it has expired: `pagefs db start` shows why");
    r->wakes++;
    return pfs_db_delegate(db, wake_job);
}

/* The caller holds mu. */
static int set_out(struct pfs_db_route *r, const char *min_lsn)
{
    const int err = r->db->record.replicas ? pfs_db_replica_seat_init(&r->seat, r->db, min_lsn) : 0;

    return err ? err : advance(r);
}

int pfs_databases_route(struct pfs_databases *d, const char *user, const char *min_lsn,
                        struct pfs_db_route **out)
{
    struct pfs_db_route *r = calloc(1, sizeof(*r));
    int err;

    *out = NULL;
    if (!r)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    r->since_ns = pfs_mono_ns();
    snprintf(r->user, sizeof(r->user), "%s", user);
    pthread_mutex_lock(&d->mu);
    for (size_t i = 0; i < d->n && !r->db; i++)
        if (has_user(d->dbs[i], user))
            r->db = d->dbs[i];
    err = r->db ? set_out(r, min_lsn) : pfs_fail(PFS_ENOENT, "no database has this user");
    if (err >= 0) {
        r->db->routes++;
        *out = r;
    }
    pthread_mutex_unlock(&d->mu);
    if (err < 0)
        free(r);
    return err < 0 ? err : 0;
}

int pfs_db_route_poll(struct pfs_db_route *r, struct pfs_path *socket)
{
    int result;

    pthread_mutex_lock(&r->db->all->mu);
    result = advance(r);
    if (result == 1)
        *socket = pfs_db_socket(r->seat.replica ? r->seat.replica->db : r->db);
    pthread_mutex_unlock(&r->db->all->mu);
    return result;
}

enum pfs_session_end pfs_db_route_end(struct pfs_db_route *r)
{
    enum pfs_session_end end;

    pthread_mutex_lock(&r->db->all->mu);
    end = r->seat.replica ? pfs_db_replica_seat_end(&r->seat) : PFS_SESSION_STAYS;
    pthread_mutex_unlock(&r->db->all->mu);
    return end;
}

void pfs_db_route_logged_in(struct pfs_db_route *r)
{
    pthread_mutex_lock(&r->db->all->mu);
    r->db->clients += !r->logged_in;
    r->logged_in = true;
    pthread_mutex_unlock(&r->db->all->mu);
}

/* A login that is under way counts, unless one has just failed. So a series of connections that
 * never log in holds a server only until the first of them ends. */
bool pfs_db_is_wanted(const struct pfs_db *db)
{
    return db->clients ||
           (db->routes && (!db->turned_away_ns || pfs_mono_ns() - db->turned_away_ns > SUSPECT_NS));
}

void pfs_db_route_release(struct pfs_db_route *r)
{
    struct pfs_databases *d = r ? r->db->all : NULL;

    if (!d)
        return;
    pthread_mutex_lock(&d->mu);
    if (r->logged_in) {
        r->db->clients--;
        r->db->used_ns = pfs_mono_ns();
    } else {
        r->db->turned_away_ns = pfs_mono_ns();
    }
    pfs_db_replica_seat_leave(&r->seat);
    r->db->routes--;
    pfs_db_collect(r->db);
    pthread_mutex_unlock(&d->mu);
    free(r);
}

bool pfs_databases_find_backend(struct pfs_databases *d, pid_t backend, struct pfs_path *socket)
{
    const pid_t parent = pfs_proc_parent(backend);
    bool found = false;

    pthread_mutex_lock(&d->mu);
    for (size_t i = 0; i < d->n && !found; i++)
        if ((found = d->dbs[i]->server == PFS_DB_RUNNING && d->dbs[i]->pid == parent))
            *socket = pfs_db_socket(d->dbs[i]);
    pthread_mutex_unlock(&d->mu);
    return found;
}
