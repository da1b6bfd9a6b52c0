#include "fs/mount/server_maintenance.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/child.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "base/log_file.h"
#include "base/workers.h"
#include "fs/api/production_state.h"
#include "fs/mount/caller.h"
#include "fs/mount/fuse_node.h"
#include "fs/mount/supervisor.h"
#include "fs/postgres/outside_parts.h"
#include "fs/postgres/pidfiles.h"
#include "fs/postgres/timeline.h"

#define CHECK_NS     (10 * PFS_NS_PER_S)
#define COMMAND_NS   (60 * PFS_NS_PER_S)
#define FORGET_NS    (10 * PFS_NS_PER_S)
#define PAUSE_FACTOR 100 /* the search for parts outside takes at most a hundredth of the time */
#define RETRY_BYTES  (1 << 20) /* a log that stays too long is tried again after this much more */

static struct {
    struct pfs_node *node;
    struct pfs_task check, trim, outside;
    atomic_bool is_checking, is_stopping;
    struct pfs_production_health health; /* written by the task `check`, under mu */
    json_t *replicas;                    /* the same; NULL: the volume has none */
} maintenance;
static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;

/* Run `pagefs pg VERB [OPTION]` on this mount, and parse what it prints, if anything.
 * Errors: PFS_EAGAIN it has taken too long; PFS_EIO it has failed. */
static int run_command(const char *verb, const char *option, json_t **answer)
{
    char program[PATH_MAX];
    struct pfs_child child = {
        .args = PFS_ARGS("pagefs", "pg", verb, "-V", maintenance.node->opt->volume, option),
        .program = program,
        .dir = "/",
        .in = PFS_CHILD_NULL,
        .out = PFS_CHILD_CAPTURE,
        .err = PFS_CHILD_CAPTURE,
        .death_signal = SIGKILL,
        .deadline_ns = pfs_mono_ns() + COMMAND_NS,
        .cancelable = true};
    int err;

    *answer = NULL;
    if (!pfs_program_find("pagefs", program, sizeof(program)))
        return pfs_fail_errno(ENOENT, "running pagefs");
    pfs_cancel_by(&maintenance.is_stopping);
    err = pfs_child_run(&child);
    pfs_cancel_by(NULL);
    if (err)
        return pfs_context(pfs_mono_ns() >= child.deadline_ns ? PFS_EAGAIN : err, "pagefs pg %s",
                           verb);
    *answer = json_loads(child.out_text, 0, NULL);
    if (!*answer && child.status != 0)
        err = pfs_fail(PFS_EIO, "%.*s", (int)strcspn(child.err_text, "\n"), child.err_text);
    pfs_child_release(&child);
    return err;
}

/* --- production ------------------------------------------------------------------------------- */

static bool has_record(void)
{
    const struct pfs_node *node = maintenance.node;
    const struct pfs_path file = pfs_production_file(
        node->opt->volume, node->served != NULL, pfs_volume_dir_info(node->volume_dir)->uuid_text,
        pfs_node_mountpoint(node));

    return access(file.s, F_OK) == 0;
}

static struct pfs_production_health not_checked(const char *why)
{
    return (struct pfs_production_health){has_record() ? PFS_PRODUCTION_UNKNOWN
                                                       : PFS_PRODUCTION_NONE,
                                          pfs_path("not checked: %s", why)};
}

static void publish(const struct pfs_production_health *health)
{
    const bool is_problem = pfs_production_problem(health->state) != PFS_PROBLEM_LIMIT;

    if (health->state != maintenance.health.state)
        pfs_log(is_problem ? PFS_LOG_WARN : PFS_LOG_INFO, "production", "%s", health->text.s);
    pthread_mutex_lock(&mu);
    maintenance.health = *health;
    pfs_production_report(health, maintenance.node->problems);
    pthread_mutex_unlock(&mu);
}

static void check_production(void)
{
    json_t *answer;
    const int err = run_command("production", "--for-mount", &answer);
    struct pfs_production_health health =
        err ? not_checked(pfs_err_message()) : pfs_production_from_json(answer);

    /* The command limits its wait for a login, so a query or the mount itself hangs. */
    if (err == PFS_EAGAIN && has_record())
        health = (struct pfs_production_health){
            PFS_PRODUCTION_NO_CLIENTS, {"production hasn't answered its check within a minute"}};
    json_decref(answer);
    if (!maintenance.is_stopping)
        publish(&health);
}

static bool has_replicas(void)
{
    const struct pfs_catalog *c = pfs_volume_catalog(maintenance.node->volume);
    bool has = false;

    for (unsigned i = 0; i < c->n_branches && !has; i++)
        has = c->branches[i].purpose == PFS_FOR_STANDBY;
    pfs_volume_catalog_put(maintenance.node->volume, c);
    return has;
}

static void check_replicas(void)
{
    json_t *answer = NULL;
    const int err = has_replicas() ? run_command("production", "--for-replicas", &answer) : 0;

    if (err)
        answer = json_pack(
            "{s:i, s:o}", err == PFS_EAGAIN ? "failing" : "unchecked", 1, "text",
            pfs_json_text(pfs_path("the check of the replicas: %s", pfs_err_message()).s));
    if (*pfs_json_string(answer, "text") && !maintenance.is_stopping &&
        strcmp(pfs_json_string(answer, "text"), pfs_json_string(maintenance.replicas, "text")) != 0)
        pfs_log_warn("replica", "%s", pfs_json_string(answer, "text"));
    pthread_mutex_lock(&mu);
    json_decref(maintenance.replicas);
    maintenance.replicas = answer;
    pfs_replicas_report(answer, maintenance.node->problems);
    pthread_mutex_unlock(&mu);
}

static uint64_t check_servers(void *arg)
{
    (void)arg;
    check_production();
    check_replicas();
    return pfs_mono_ns() + CHECK_NS;
}

/* A mount that nobody monitors, as on a laptop, runs no checks and never wakes for them. */
static void begin_checks_if_wanted(void)
{
    if (!maintenance.check.started || maintenance.is_checking)
        return;
    if (maintenance.node->opt->metrics || has_record()) {
        maintenance.is_checking = true;
        pfs_task_wake_at(&maintenance.check, pfs_mono_ns() + PFS_NS_PER_S);
        /* Servers may be running from before a restart of the mount. */
        pfs_server_maintenance_recheck_links();
    }
}

void pfs_server_maintenance_status(json_t *status)
{
    begin_checks_if_wanted();
    if (!maintenance.is_checking)
        return;
    pthread_mutex_lock(&mu);
    json_object_set_new(status, "production", pfs_production_to_json(&maintenance.health));
    if (maintenance.replicas)
        json_object_set_new(status, "replicas", json_deep_copy(maintenance.replicas));
    pthread_mutex_unlock(&mu);
}

/* --- parts outside the volume ----------------------------------------------------------------- */

/* A tablespace outside may get its first table at any time, so the search is repeated for as long
 * as there are such links. */
static uint64_t check_outside(void *arg)
{
    struct pfs_problems *problems = maintenance.node->problems;
    const uint64_t began_ns = pfs_mono_ns();
    struct pfs_pg_outside outside;
    int err;

    (void)arg;
    pfs_cancel_by(&maintenance.is_stopping);
    err = pfs_pg_outside_find(maintenance.node->volume, false, &outside);
    pfs_cancel_by(NULL);
    if (*outside.text.s)
        pfs_problem_set(problems, PFS_PROBLEM_OUTSIDE, &maintenance, 0, "%s", outside.text.s);
    else if (!err)
        pfs_problem_clear(problems, PFS_PROBLEM_OUTSIDE, &maintenance);
    if (!err && !outside.has_links)
        return PFS_NEVER;
    return began_ns + pfs_max64(CHECK_NS, PAUSE_FACTOR * (pfs_mono_ns() - began_ns));
}

void pfs_server_maintenance_recheck_links(void)
{
    pfs_task_wake_at(&maintenance.outside, pfs_mono_ns() + PFS_NS_PER_S);
}

/* --- logs ------------------------------------------------------------------------------------- */

static uint64_t trim_logs(void *arg)
{
    json_t *answer;

    (void)arg;
    if (run_command("trim-logs", NULL, &answer) && !maintenance.is_stopping)
        pfs_log_warn("mount", "a server's log keeps growing: %s", pfs_err_message());
    json_decref(answer);
    return PFS_NEVER;
}

/* A request has no file name, but Postgres itself opens no file in the way that we open its
 * log. The command goes by the name, so a wrong guess only costs a run. */
void pfs_server_maintenance_written(int flags, uint64_t offset, size_t len_bytes)
{
    const uint64_t end = offset + len_bytes;

    if ((flags & (O_ACCMODE | O_APPEND)) != (O_RDWR | O_APPEND) || end <= PFS_LOG_FILE_MAX_BYTES)
        return;
    if (offset / RETRY_BYTES != end / RETRY_BYTES && pfs_caller_is_postgres())
        pfs_task_wake_at(&maintenance.trim, pfs_mono_ns() + PFS_NS_PER_S);
}

/* --- a server's start ------------------------------------------------------------------------- */

struct starting_server {
    struct pfs_mount *mount;
    uint32_t branch;
};

static void forget_file(void *server, uint64_t dir, const char *name, uint64_t ino)
{
    const struct starting_server *s = server;

    (void)dir;
    (void)name;
    pfs_notifier_forget_range(&s->mount->notifier, pfs_tree_st_ino(s->branch, ino), 0, PFS_FILE_MAX,
                              FORGET_NS);
}

/* Postgres creates its pid file before it reads any table, and only if no other server runs. */
void pfs_server_maintenance_created(struct pfs_mount *m, const struct pfs_fuse_node *dir,
                                    const char *name)
{
    struct starting_server server = {m, dir->branch};

    if (!pfs_pidfiles_is_name(name))
        return;
    pfs_timeline_before_start(dir->tree, dir->ino, forget_file, &server);
    pfs_server_maintenance_recheck_links();
}

/* --- start and stop --------------------------------------------------------------------------- */

void pfs_server_maintenance_start(struct pfs_node *node)
{
    const struct pfs_task_config check = {.lane = PFS_LANE_VOLUME, .run = check_servers};
    const struct pfs_task_config trim = {.lane = PFS_LANE_VOLUME, .run = trim_logs};
    const struct pfs_task_config outside = {.lane = PFS_LANE_VOLUME, .run = check_outside};

    /* The servers on a CSI driver's mount are in pods, which Kubernetes looks after. */
    if (node->opt->readonly || pfs_supervisor_dir())
        return;
    maintenance.node = node;
    maintenance.health = not_checked("the first check is still to come");
    if (pfs_task_start(&maintenance.check, &check, PFS_NEVER) ||
        pfs_task_start(&maintenance.trim, &trim, PFS_NEVER) ||
        pfs_task_start(&maintenance.outside, &outside, PFS_NEVER))
        pfs_log_warn("mount", "can't check production and trim logs: %s", pfs_err_message());
    begin_checks_if_wanted();
}

void pfs_server_maintenance_stop(void)
{
    maintenance.is_stopping = true;
    pfs_task_stop(&maintenance.check);
    pfs_task_stop(&maintenance.trim);
    pfs_task_stop(&maintenance.outside);
}
