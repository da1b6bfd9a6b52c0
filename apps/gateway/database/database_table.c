/* The gateway's in-memory table of databases, and the exclusive holds that threads take on them
 * (database_impl.h). */
#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "apps/gateway/database/database_impl.h"
#include "apps/gateway/replica/replica_set.h"
#include "base/array.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/cpu_limit.h"
#include "base/thread.h"

#define SERVER_BYTES (UINT64_C(256) << 20) /* of the machine's memory */
#define AGAIN_NS     (PFS_NS_PER_S / 10)   /* the server may not have been started yet */

/* --- entries ---------------------------------------------------------------------------------- */

/* The caller holds mu. */
static int add(struct pfs_databases *d, const char *role, const char *uuid, const char *branch,
               struct pfs_db **out)
{
    struct pfs_db *db = calloc(1, sizeof(*db));

    if (!db || pfs_array_grow(&d->dbs, d->n, 1, sizeof(struct pfs_db *))) {
        free(db);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    *db = (struct pfs_db){.all = d, .pidfd = -1, .checked_ns = pfs_mono_ns()};
    pfs_db_record_init(&db->record);
    snprintf(db->role, sizeof(db->role), "%s", role);
    snprintf(db->uuid, sizeof(db->uuid), "%s", uuid);
    snprintf(db->branch, sizeof(db->branch), "%s", branch);
    *out = d->dbs[d->n++] = db;
    return 0;
}

void pfs_db_collect(struct pfs_db *db)
{
    struct pfs_databases *d = db->all;
    size_t i = 0;

    if (db->record.stage || db->held || db->temp || db->routes)
        return;
    assert(db->server == PFS_DB_SLEEPING);
    while (d->dbs[i] != db)
        i++;
    memmove(d->dbs + i, d->dbs + i + 1, (--d->n - i) * sizeof(struct pfs_db *));
    free(db);
}

/* One that is gone has given up its name, and its role never comes back. */
static struct pfs_db *find(const struct pfs_databases *d, const char *uuid, const char *branch)
{
    for (size_t i = 0; i < d->n; i++) {
        struct pfs_db *db = d->dbs[i];

        if (strcmp(db->branch, branch) == 0 && strcmp(db->uuid, uuid) == 0 &&
            (db->held || pfs_db_exists(db)))
            return db;
    }
    return NULL;
}

bool pfs_db_is_running(struct pfs_databases *d, const char *uuid, const char *branch)
{
    const struct pfs_db *db;
    bool is_running;

    pthread_mutex_lock(&d->mu);
    db = find(d, uuid, branch);
    is_running = db && db->server == PFS_DB_RUNNING;
    pthread_mutex_unlock(&d->mu);
    return is_running;
}

static bool is_taken(const struct pfs_db *db, enum pfs_db_intent intent)
{
    return db->held || (db->temp && (intent != PFS_DB_TO_USE || db->record.stage != PFS_DB_READY));
}

static void interrupt(struct pfs_db *db)
{
    const struct pfs_db *built = db->temp ? db->temp : db;

    if (*db->record.login)
        return;
    db->interrupted = true;
    if (built->record.stage == PFS_DB_PREPARING && *built->record.script)
        pfs_db_server_signal(built, SIGQUIT);
}

static bool is_own(const struct pfs_db *db, const char *who)
{
    return who && (strcmp(db->record.created_by, who) == 0 ||
                   (db->holder && strcmp(db->holder, who) == 0));
}

int pfs_db_take(struct pfs_databases *d, const char *uuid, const char *branch,
                enum pfs_db_intent intent, const char *who, struct pfs_db **out)
{
    char role[PFS_DB_ROLE_BYTES];
    struct pfs_db *db = NULL;
    int err = pfs_db_new_role(role);

    pthread_mutex_lock(&d->mu);
    while (!err && !d->canceled && (db = find(d, uuid, branch)) && is_taken(db, intent)) {
        if (db->replica) { /* it is held for all its life */
            err = pfs_fail(PFS_EBUSY, "'%s' is one of the gateway's replicas", branch);
            break;
        }
        const bool ends =
            intent == PFS_DB_TO_END || (intent == PFS_DB_TO_END_OWN && is_own(db, who));

        if (ends)
            interrupt(db);
        pfs_cond_wait_until(&d->changed, &d->mu, ends ? pfs_mono_ns() + AGAIN_NS : UINT64_MAX);
    }
    if (!err && d->canceled)
        err = pfs_fail(PFS_ECANCELED, "the gateway is stopping");
    if (!err && !db)
        err = add(d, role, uuid, branch, &db);
    *out = err ? NULL : db;
    if (*out) {
        db->held = true;
        db->holder = who;
    }
    pthread_mutex_unlock(&d->mu);
    return err;
}

static void put_locked(struct pfs_db *db)
{
    assert(db->held && db->server != PFS_DB_STARTING && db->server != PFS_DB_STOPPING);
    db->held = db->interrupted = false;
    db->holder = NULL;
    if (db->origin)
        db->origin->temp = NULL;
    db->origin = NULL;
    pthread_cond_broadcast(&db->all->changed);
    pfs_db_collect(db);
}

void pfs_db_put(struct pfs_db *db)
{
    struct pfs_databases *d = db ? db->all : NULL;

    if (!d)
        return;
    pthread_mutex_lock(&d->mu);
    put_locked(db);
    pthread_mutex_unlock(&d->mu);
}

int pfs_db_take_temp(struct pfs_databases *d, const char *uuid, struct pfs_db *origin,
                     struct pfs_db **out)
{
    const struct pfs_temp_name branch = pfs_temp_name(PFS_FOR_STAGING);
    const int err = pfs_db_take(d, uuid, branch.s, PFS_DB_TO_CHANGE, NULL, out);

    if (!*out || !origin)
        return err;
    pthread_mutex_lock(&d->mu);
    origin->temp = *out;
    (*out)->origin = origin;
    pthread_mutex_unlock(&d->mu);
    return 0;
}

void pfs_db_lend(struct pfs_db *db)
{
    assert(db->temp);
    pfs_db_put(db);
}

void pfs_db_reclaim(struct pfs_db *db)
{
    pthread_mutex_lock(&db->all->mu);
    assert(db->temp->server == PFS_DB_SLEEPING);
    while (db->held)
        pthread_cond_wait(&db->all->changed, &db->all->mu);
    db->held = true;
    pthread_mutex_unlock(&db->all->mu);
}

int pfs_db_check_running(struct pfs_databases *d)
{
    bool canceled;

    pthread_mutex_lock(&d->mu);
    canceled = d->canceled;
    pthread_mutex_unlock(&d->mu);
    return canceled ? pfs_fail(PFS_ECANCELED, "the gateway is stopping") : 0;
}

struct job {
    struct pfs_db *db;
    void (*run)(struct pfs_db *db);
};

static void *job_main(void *arg)
{
    const struct job job = *(struct job *)arg;
    struct pfs_databases *d = job.db->all;

    free(arg);
    job.run(job.db);
    pthread_mutex_lock(&d->mu);
    put_locked(job.db);
    d->jobs--;
    pthread_mutex_unlock(&d->mu);
    return NULL;
}

int pfs_db_delegate(struct pfs_db *db, void (*run)(struct pfs_db *db))
{
    struct job *job = malloc(sizeof(*job));
    int err;

    assert(!db->held);
    if (!job)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    *job = (struct job){db, run};
    if ((err = pfs_thread_start(NULL, "db-job", job_main, job))) {
        free(job);
        return err;
    }
    db->held = true;
    db->all->jobs++;
    return 0;
}

/* --- opening and closing ---------------------------------------------------------------------- */

/* No volume is asked here: it may not be mounted yet. */
static int add_loaded(struct pfs_databases *d, const char *role, struct pfs_db_record *record)
{
    struct pfs_db *db = NULL;
    const int err = add(d, role, record->uuid, record->branch, &db);

    if (!db) {
        pfs_db_record_release(record);
        return err;
    }
    db->record = *record;
    pfs_db_server_adopt(db);
    if (db->record.stage != PFS_DB_READY || *record->login || *record->pending_point ||
        record->previous_id || pfs_db_is_masked(db))
        db->checked_ns = 0;
    return 0;
}

/* Tokens may have ended while no gateway ran. That must be known before the port opens. */
static int check_tokens(struct pfs_databases *d)
{
    int err = 0;

    for (size_t i = 0; i < d->n && !err; i++)
        err = pfs_db_urls_upgrade(d->dbs[i]);
    pfs_db_urls_check(d);
    return err;
}

/* Only the last part is made private: other programs have their files beside it. */
static int make_run_dir(const char *path)
{
    struct pfs_path dir = pfs_path("%s", path);

    if (*path != '/' || strpbrk(path, ",\"") ||
        strlen(path) + PFS_DB_ROLE_BYTES + sizeof("/.s.PGSQL." PFS_DB_PORT) >
            sizeof((struct sockaddr_un){0}.sun_path))
        return pfs_fail(PFS_EINVAL,
                        "%s can't hold the servers' sockets: --run-dir must be an absolute path of "
                        "at most 60 bytes, without commas or quotes",
                        path);
    for (char *slash = dir.s; (slash = strchr(slash + 1, '/'));) {
        *slash = '\0';
        if (mkdir(dir.s, 0755) == 0)
            (void)chmod(dir.s, 0755);
        *slash = '/';
    }
    if ((mkdir(path, 0711) != 0 && errno != EEXIST) || chmod(path, 0711) != 0)
        return pfs_fail_errno(errno, "%s", path);
    return 0;
}

static void destroy(struct pfs_databases *d)
{
    for (size_t i = 0; i < d->n; i++) {
        if (d->dbs[i]->pidfd >= 0)
            close(d->dbs[i]->pidfd);
        pfs_db_record_release(&d->dbs[i]->record);
        free(d->dbs[i]);
    }
    free(d->dbs);
    pfs_db_templates_release(d);
    if (d->state)
        d->state->ops->destroy(d->state);
    if (d->run)
        d->run->ops->destroy(d->run);
    explicit_bzero(d->secret, sizeof(d->secret));
    pthread_cond_destroy(&d->changed);
    pthread_mutex_destroy(&d->mu);
    free(d);
}

int pfs_databases_open(const struct pfs_databases_config *config, struct pfs_databases **out)
{
    const uint64_t memory = pfs_memory_limit_bytes("");
    struct pfs_databases *d = calloc(1, sizeof(*d));
    int err;

    if (!d)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    d->config = *config;
    d->spare_buffer_bytes = memory / 8;
    if (!config->max_servers)
        d->config.max_servers = (unsigned)pfs_max64(memory / SERVER_BYTES, 2);
    if (!config->idle_ns)
        d->config.idle_ns = PFS_DB_IDLE_NS;
    TAILQ_INIT(&d->queue);
    pthread_mutex_init(&d->mu, NULL);
    pthread_cond_init(&d->changed, NULL);
    if ((err = make_run_dir(config->run_dir)) ||
        (err = pfs_io_posix_create(config->run_dir, &d->run)) ||
        (err = pfs_io_posix_create(config->state_dir, &d->state)) ||
        (err = pfs_db_records_load(d, add_loaded)) || (err = check_tokens(d)) ||
        (err = pfs_thread_start(&d->watcher, "db-watch", pfs_db_watch, d))) {
        destroy(d);
        return err;
    }
    *out = d;
    return 0;
}

/* Whoever waits for a server that isn't admitted yet is released by its end. */
void pfs_databases_cancel(struct pfs_databases *d)
{
    pthread_mutex_lock(&d->mu);
    d->canceled = true;
    for (size_t i = 0; i < d->n; i++)
        if (d->dbs[i]->server == PFS_DB_STARTING)
            pfs_db_server_signal(d->dbs[i], SIGQUIT);
    pthread_cond_broadcast(&d->changed);
    pthread_mutex_unlock(&d->mu);
}

void pfs_databases_close(struct pfs_databases *d)
{
    if (!d)
        return;
    pfs_databases_cancel(d);
    pthread_join(d->watcher, NULL);
    pthread_mutex_lock(&d->mu);
    while (d->jobs)
        pthread_cond_wait(&d->changed, &d->mu);
    pthread_mutex_unlock(&d->mu);
    for (size_t i = 0; i < d->n; i++) /* all at once */
        pfs_db_server_signal(d->dbs[i], SIGINT);
    for (size_t i = 0; i < d->n; i++)
        pfs_db_server_stop(d->dbs[i], SIGINT);
    destroy(d);
}

/* --- questions -------------------------------------------------------------------------------- */

uint64_t pfs_databases_floor(struct pfs_databases *d, const char *uuid, uint32_t branch_id,
                             const char *branch)
{
    uint64_t floor = 0;

    pthread_mutex_lock(&d->mu);
    for (size_t i = 0; i < d->n; i++)
        floor = pfs_max64(floor, pfs_db_record_floor(&d->dbs[i]->record, uuid, branch_id, branch));
    pthread_mutex_unlock(&d->mu);
    return floor;
}

bool pfs_databases_need_volume(struct pfs_databases *d, const char *volume_name)
{
    bool needed = false;

    pthread_mutex_lock(&d->mu);
    for (size_t i = 0; i < d->n && !needed; i++)
        needed = (d->dbs[i]->held || d->dbs[i]->set || d->dbs[i]->server != PFS_DB_SLEEPING) &&
                 strcmp(d->dbs[i]->record.volume_name, volume_name) == 0;
    pthread_mutex_unlock(&d->mu);
    return needed;
}

void pfs_databases_status(struct pfs_databases *d, json_t *status)
{
    uint64_t databases = 0, clients = 0, failed = 0, replicas = 0, missing = 0, frozen = 0,
             down = 0;

    pthread_mutex_lock(&d->mu);
    for (size_t i = 0; i < d->n; i++) {
        if (!pfs_db_exists(d->dbs[i]) || *d->dbs[i]->record.login)
            continue;
        databases++;
        failed += *d->dbs[i]->record.error != 0;
        clients += d->dbs[i]->clients;
        if (d->dbs[i]->set) {
            const uint64_t ready = pfs_db_replicas_count_ready(d->dbs[i]->set);

            replicas += ready;
            frozen += pfs_db_replicas_count(d->dbs[i]->set, PFS_REPLICA_FROZEN);
            down += pfs_db_replicas_are_down(d->dbs[i]->set);
            missing += pfs_max64(d->dbs[i]->record.replicas, ready) - ready;
        }
    }
    pfs_json_set_uint(status, "databases", databases);
    pfs_json_set_uint(status, "servers", d->servers);
    pfs_json_set_uint(status, "max_servers", d->config.max_servers);
    pfs_json_set_uint(status, "clients", clients);
    pfs_json_set_uint(status, "waiting", d->waiting);
    pfs_json_set_uint(status, "failed", failed);
    pfs_json_set_uint(status, "starts", d->starts);
    pfs_json_set_uint(status, "start_failures", d->start_failures);
    pfs_json_set_uint(status, "refusals", d->refusals);
    pfs_json_set_uint(status, "replicas", replicas);
    pfs_json_set_uint(status, "replicas_missing", missing);
    pfs_json_set_uint(status, "replicas_frozen", frozen);
    pfs_json_set_uint(status, "replica_sets_down", down);
    pfs_json_set_uint(status, "ended_transactions", d->ended_transactions);
    pthread_mutex_unlock(&d->mu);
}
