/* The life cycle of one replica: creates, monitors and deletes its branch and its standby. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/gateway/replica/replica_feed.h"
#include "apps/gateway/replica/replica_set.h"
#include "base/beneath.h"
#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "fs/postgres/wal/pg_segments.h"
#include "pg/cluster/owner.h"
#include "pg/replica/renewal_due.h"

#define LIFE_NS     (3600 * PFS_NS_PER_S) /* of its branch, if no gateway comes back to delete it */
#define ROLE_NS     PFS_NS_PER_S          /* between two checks of the role */
#define STALLED_NS  (20 * PFS_NS_PER_S)   /* without progress, while it catches up */
#define BACKOFF_MAX 4                     /* a start is repeated after at most 2^4 seconds */

/* What only the replica's thread needs. */
struct replica_life {
    struct pfs_db_replica *replica;
    struct pfs_databases *all;
    struct pfs_db_record record; /* a copy of the set's */
    struct pfs_db_replica_source source;
    struct pfs_pg_session *session; /* a superuser's, opened before clients are admitted */
    struct pfs_pg_control control;
    pfs_lsn replayed;
    pfs_lsn reached; /* no record that ends at or below this is left to replay */
    uint64_t moved_ns, checked_ns, measured_ns;
    bool is_given_up; /* it drains, and isn't expected to catch up */
};

/* --- starting --------------------------------------------------------------------------------- */

static int take_place(struct replica_life *l)
{
    struct pfs_db *db;
    const int err = pfs_db_take_temp(l->all, l->record.uuid, NULL, &db);

    if (err)
        return err;
    pthread_mutex_lock(&l->all->mu);
    l->replica->db = db;
    db->replica = l->replica;
    pthread_mutex_unlock(&l->all->mu);
    return pfs_db_server_reserve(db, PFS_DB_IN_TURN);
}

static int start_standby(struct replica_life *l, struct pfs_db_login *login)
{
    struct pfs_db *db = l->replica->db;
    const struct pfs_db_caller caller = {.databases = l->all,
                                         .who = l->record.created_by,
                                         .volume_name = l->record.volume_name,
                                         .volume = l->source.volume.s};
    const struct pfs_db_plan plan = {.from = l->record.from,
                                     .point = l->record.from,
                                     .roles = l->record.roles,
                                     .settings = l->record.settings,
                                     .expires_ns = pfs_wall_ns() + LIFE_NS};

    return pfs_db_build_standby(db, &caller, &plan, login);
}

static int admit_clients(struct replica_life *l)
{
    struct pfs_db *db = l->replica->db;
    struct pfs_db_record r = db->record;
    int err;

    r.database = pfs_pg_sql_database(l->session);
    if ((err = pfs_db_save(db, &r)))
        return err;
    pthread_mutex_lock(&l->all->mu);
    l->replica->set->database = pfs_path("%s", r.database);
    pthread_mutex_unlock(&l->all->mu);
    return pfs_db_server_admit(db);
}

/* Let the set's thread end our waits for the standby. */
static int share_socket(struct replica_life *l)
{
    const int fd = fcntl(pfs_pg_sql_socket(l->session), F_DUPFD_CLOEXEC, 0);

    if (fd < 0)
        return pfs_fail_errno(errno, "connecting to a replica");
    pthread_mutex_lock(&l->all->mu);
    l->replica->probe_fd = fd;
    pthread_mutex_unlock(&l->all->mu);
    return 0;
}

static int start_replica(struct replica_life *l)
{
    struct pfs_db_login login;
    int err = take_place(l);

    if (!err)
        err = start_standby(l, &login);
    if (!err)
        err = PFS_FAILPOINT("db-started");
    if (!err)
        err = pfs_pg_cluster_control(&login.cluster, PFS_PG_CONTROL_ALL, &l->control);
    if (!err)
        err = pfs_db_replica_open_database(&login, l->record.database, &l->session);
    if (!err)
        err = share_socket(l);
    return err ? err : admit_clients(l);
}

/* --- watching --------------------------------------------------------------------------------- */

/* Whether the record after the last replayed one has arrived only in part. Postgres flushes whole
 * pages, so its WAL may end like that for as long as it is quiet. If in doubt, the answer is no. */
static bool is_next_record_cut(const struct replica_life *l, pfs_lsn received)
{
    const struct pfs_pg_wal_shape *c = &l->control.shape;
    const pfs_lsn start = l->replayed + pfs_pg_wal_header_bytes(c, l->replayed);
    const struct pfs_path file = pfs_pg_segment_name(l->replica->timeline, start, c->segment_bytes);
    uint32_t len_bytes; /* a record begins with its length */
    bool is_read;
    int fd;

    if (received <= start || received % c->page_bytes != 0)
        return false;
    if (pfs_pg_open_as_owner(l->replica->cluster.data, pfs_path("pg_wal/%s", file.s).s, O_RDONLY,
                             &fd))
        return false;
    is_read = pread(fd, &len_bytes, sizeof(len_bytes), (off_t)(start % c->segment_bytes)) ==
              sizeof(len_bytes);
    close(fd);
    return is_read && pfs_pg_wal_record_end(c, start, len_bytes) > received;
}

static int read_progress(struct replica_life *l)
{
    static const char query[] =
        "select pg_last_wal_replay_lsn(), coalesce(pg_last_wal_receive_lsn(), '0/0') "
        "where pg_is_in_recovery()";
    const pfs_lsn before = l->replayed;
    pfs_lsn received;
    const int err = pfs_pg_sql(l->session, query, NULL, NULL, 0);

    if (err)
        return pfs_context(err, "a replica has failed");
    if (pfs_lsn_parse(pfs_pg_sql_value(l->session, 0, 0), &l->replayed) ||
        pfs_lsn_parse(pfs_pg_sql_value(l->session, 0, 1), &received))
        return pfs_fail(PFS_EIO, "a replica is no longer a standby");
    if (l->replayed != before)
        l->moved_ns = pfs_mono_ns();
    l->reached = is_next_record_cut(l, received) ? received : l->replayed;
    return 0;
}

/* Production may give the role more rights at any time. */
static int check_role_if_due(struct replica_life *l)
{
    if (pfs_mono_ns() - l->checked_ns < ROLE_NS)
        return 0;
    l->checked_ns = pfs_mono_ns();
    return pfs_db_replica_check_role(l->session, l->record.roles);
}

/* Replay takes the primary's exclusive locks. On a replica that was given up, it may release them
 * after hours, or never. A client that waits for one is better off on another replica. */
static int end_blocked_sessions(struct replica_life *l)
{
    static const char query[] =
        "select pg_terminate_backend(client.pid) "
        "from pg_stat_activity client, pg_stat_activity replay "
        "where client.backend_type = 'client backend' and client.state = 'active' "
        "and replay.backend_type = 'startup' and replay.pid = any (pg_blocking_pids(client.pid))";

    return pfs_pg_sql(l->session, query, NULL, NULL, 0);
}

/* Keep its branch, and return why it is due for renewal, or NULL. */
static const char *check_branch(struct replica_life *l)
{
    const uint64_t after_ns = l->all->config.renew_after_ns;
    const char *volume = l->source.volume.s, *branch = l->replica->db->branch;
    struct pfs_pg_replica_cost cost = {0};
    int err;

    if (pfs_mono_ns() - l->measured_ns < pfs_pg_renewal_interval_ns(after_ns))
        return NULL;
    l->measured_ns = pfs_mono_ns();
    err = pfs_temp_renew(volume, branch, LIFE_NS);
    if (!err && l->measured_ns - l->replica->added_ns >= after_ns)
        err = pfs_pg_replica_cost_measure(volume, branch, l->record.from, &cost);
    if (!err)
        return pfs_pg_renewal_reason(&cost, after_ns);
    pfs_log_warn("db", "replica %s: %s", branch, pfs_err_message());
    return NULL;
}

/* Tell the set what was found, and pause. Returns the replica's phase. */
static enum pfs_db_replica_phase publish_progress(struct replica_life *l, const char *why_due)
{
    struct pfs_db_replica *r = l->replica;
    enum pfs_db_replica_phase phase;

    pthread_mutex_lock(&l->all->mu);
    if (why_due && !r->is_due)
        pfs_log_info("db", "replica %s is due for renewal: %s", r->db->branch, why_due);
    r->is_due |= why_due != NULL;
    r->replayed_lsn = l->reached;
    r->fresh_ns = pfs_max64(r->fresh_ns, pfs_pg_wal_samples_time_of(&r->set->samples, l->reached));
    if (pfs_db_replica_is_current(r))
        pfs_db_replica_enter(r, PFS_REPLICA_SERVING);
    pfs_db_replicas_pause(r->set);
    phase = r->state.phase;
    l->is_given_up = phase == PFS_REPLICA_DRAINING && r->state.health >= PFS_REPLICA_STUCK;
    pthread_mutex_unlock(&l->all->mu);
    return phase;
}

static int watch_replica(struct replica_life *l)
{
    l->measured_ns = pfs_mono_ns();
    for (enum pfs_db_replica_phase phase = PFS_REPLICA_STARTING; phase != PFS_REPLICA_ENDING;) {
        const char *why_due = check_branch(l);
        int err = read_progress(l);

        if (!err)
            err = check_role_if_due(l);
        if (!err && l->is_given_up)
            err = end_blocked_sessions(l);
        if (err)
            return err;
        phase = publish_progress(l, why_due);
        if (phase == PFS_REPLICA_STARTING && pfs_mono_ns() - l->moved_ns > STALLED_NS)
            return pfs_fail(PFS_EIO, "a new replica gets no WAL: if the primary has removed it "
                                     "already, raise its wal_keep_size");
    }
    return 0;
}

/* --- ending ----------------------------------------------------------------------------------- */

/* The caller holds mu, as for the next. A replica that was told to end hasn't failed. */
static void stop_serving(struct pfs_db_replica *r, int err)
{
    struct pfs_db_replica_set *set = r->set;

    if (r->state.phase != PFS_REPLICA_ENDING)
        pfs_db_replicas_note_failure(set, err);
    if (r->state.phase == PFS_REPLICA_STARTING)
        set->retry_ns = pfs_mono_ns() + (PFS_NS_PER_S << pfs_min64(set->failures++, BACKOFF_MAX));
    pfs_db_replica_enter(r, PFS_REPLICA_ENDING);
    pfs_close_quietly(r->probe_fd);
    r->probe_fd = -1;
}

static void leave_set(struct pfs_db_replica *r)
{
    struct pfs_db_replica_set *set = r->set;
    unsigned kept = 0;

    for (unsigned i = 0; i < set->n; i++)
        if (set->members[i] != r)
            set->members[kept++] = set->members[i];
    set->n = kept;
    r->set = NULL;
    if (!r->state.sessions)
        free(r);
}

/* If its branch can't be deleted now, the watcher tries again. */
static void delete_replica(struct replica_life *l)
{
    struct pfs_db_replica *r = l->replica;
    struct pfs_db *db = r->db;

    pfs_pg_sql_close(&l->session);
    pfs_db_replica_feed_stop(r->feed);
    pfs_pg_sql_close(&r->wal_hold);
    if (!db)
        return;
    pfs_db_discard(db, l->source.volume.s);
    pthread_mutex_lock(&l->all->mu);
    r->db = NULL;
    db->replica = NULL;
    pthread_mutex_unlock(&l->all->mu);
    pfs_db_put(db);
}

void *pfs_db_replica_main(void *replica)
{
    struct pfs_db_replica *r = replica;
    struct replica_life l = {.replica = r, .all = r->set->db->all};
    int err;

    pthread_mutex_lock(&l.all->mu);
    l.source = r->set->source;
    err = pfs_db_record_decode(pfs_db_record_encode(&r->set->db->record), &l.record);
    pthread_mutex_unlock(&l.all->mu);
    if (!err)
        err = start_replica(&l);
    if (!err)
        err = watch_replica(&l);

    pthread_mutex_lock(&l.all->mu);
    stop_serving(r, err);
    pthread_mutex_unlock(&l.all->mu);
    delete_replica(&l);
    pfs_db_record_release(&l.record);

    pthread_mutex_lock(&l.all->mu);
    leave_set(r);
    pthread_mutex_unlock(&l.all->mu);
    return NULL;
}
