/* Talks to the `pagefs ha` agent of this host: reads its status, and has it step down or take
 * over. */
#include <fcntl.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "apps/ha/ha.h"
#include "apps/ha/pending_settings.h"
#include "apps/ha/unlogged_rows.h"
#include "base/clock.h"
#include "base/detach.h"
#include "base/json.h"
#include "base/peer_error.h"
#include "base/progress.h"
#include "fs/node/mountpoint.h"
#include "pg/config/cluster_config.h"
#include "pg/instance/branch_servers.h"
#include "pg/policy/outage.h"
#include "pg/replica/succession.h"
#include "pg/sql/commits.h"

#define SWITCH_MS   600000
#define STORAGE_MS  15000
#define STANDBYS_MS 30000

int pfs_ha_status(const struct pfs_ha *ha, json_t **status)
{
    const int fd = open(pfs_runtime_path("ha", ha->dir.s).s, O_RDONLY | O_CLOEXEC);
    struct flock lock = {.l_type = F_RDLCK, .l_start = 1}; /* see pfs_ha_agent() */
    char text[4096] = "";

    json_decref(*status);
    *status = NULL;
    if (fd >= 0 && fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK && lock.l_pid > 0)
        for (unsigned i = 0; i < 100 && pread(fd, text, sizeof(text) - 1, 0) >= 0 &&
                             !(*status = json_loads(text, 0, NULL));
             i++)
            pfs_pg_pause(); /* it is just being written */
    if (fd >= 0)
        close(fd);
    if (json_object_set_new(*status, "pid", json_integer(lock.l_pid)))
        return pfs_fail(PFS_ENOENT, "no agent runs for %s: start one with `pagefs ha run`",
                        ha->dir.s);
    return 0;
}

static enum pfs_reason problem_of(const json_t *status)
{
    return pfs_err_reason(pfs_peer_error_take_text(PFS_EAGAIN, pfs_json_string(status, "problem")));
}

bool pfs_ha_has_role(const json_t *status, const char *role)
{
    return strcmp(pfs_json_string(status, "role"), role) == 0;
}

/* The old primary is back in line when it streams, or, without a standby, sees another writer. */
bool pfs_ha_has_handed_over(const json_t *status)
{
    if (pfs_json_bool(status, "warm"))
        return pfs_json_bool(status, "streaming");
    return pfs_ha_has_role(status, "spare") && *pfs_json_string(status, "writer");
}

static int wait_for_switch(const struct pfs_ha *ha, bool here, json_t **status)
{
    const uint64_t takeovers = pfs_json_uint(*status, "takeovers"),
                   until_ms = pfs_mono_ms() + SWITCH_MS;
    uint64_t waits_ms = pfs_mono_ms(); /* since when the commits of a server here wait */
    struct pfs_progress progress;
    bool has_tried = false;
    int err;

    pfs_progress_start(&progress, true);
    while ((err = pfs_ha_status(ha, status)) == 0 && (here || !pfs_ha_has_handed_over(*status))) {
        if (pfs_json_uint(*status, "takeovers") > takeovers) {
            err = here ? 0
                       : pfs_fail(PFS_EAGAIN,
                                  "no other host has taken over, so this one is the primary again");
            break;
        }
        /* If this host fails after it has fenced the primary, any may take the branch. */
        has_tried |= pfs_ha_has_role(*status, "starting");
        if (here && has_tried && !pfs_ha_has_role(*status, "starting") &&
            pfs_ha_has_handed_over(*status)) {
            err = pfs_fail(PFS_EAGAIN, "another host has become the primary instead: see "
                                       "`pagefs ha status`, and try again");
            break;
        }
        if (pfs_mono_ms() > until_ms) {
            err = pfs_fail(PFS_EAGAIN, "it isn't done after ten minutes: see `pagefs ha status`");
            break;
        }
        if (problem_of(*status) != PFS_REASON_COMMITS_WAIT) {
            waits_ms = pfs_mono_ms();
        } else if (pfs_mono_ms() > waits_ms + STANDBYS_MS) {
            err = pfs_fail(PFS_EAGAIN, "this host has taken over, but %s",
                           pfs_json_string(*status, "problem"));
            break;
        }
        pfs_progress_waiting(&progress, "the new primary");
        pfs_pg_pause();
    }
    pfs_progress_clear(&progress);
    return err;
}

/* A mount waits for the pageserver and the safekeepers as long as it takes, and not even SIGKILL
 * ends such a request. So a child asks, and is left behind if need be. */
static int check_storage(const struct pfs_ha *ha, const char *branch)
{
    const uint64_t until_ms = pfs_mono_ms() + STORAGE_MS;
    const pid_t child = pfs_detach(
        &(struct pfs_detach){.what = "fork",
                             .inherit = PFS_INHERIT_FILES | PFS_INHERIT_DIR | PFS_INHERIT_SIGNALS,
                             .parentage = PFS_DETACH_TIED_CHILD});
    int status = -1;
    uint32_t id;

    if (child == 0)
        _exit(
            pfs_pg_branch_named(pfs_path("%s/" PFS_HIDDEN_NAME "/" PFS_LOCAL_NAME "/", ha->dir.s).s,
                                branch, &id) != 0);
    if (child < 0)
        return child;
    while (waitpid(child, &status, WNOHANG) == 0 && pfs_mono_ms() < until_ms)
        pfs_pg_pause();
    if (status == -1)
        kill(child, SIGKILL);
    return status == 0 ? 0
                       : pfs_fail(PFS_EAGAIN, "no pageserver answers, or too few safekeepers do");
}

static int would_wait(const struct pfs_pg_synchrony *sync)
{
    return pfs_fail(PFS_EAGAIN,
                    "its commits could wait for synchronous standbys (synchronous_standby_names = "
                    "'%.200s'): name all hosts there, and run a standby on each",
                    sync->names.s);
}

/* One of the standbys becomes the primary, and this host may take its place among them. A server
 * that doesn't let us in is one more reason to switch over. */
static int check_synchrony(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                           const json_t *status)
{
    struct pfs_pg_synchrony sync = {0};
    struct pfs_pg_session *s;
    const int err =
        pfs_pg_sql_open_local(c, server, &s) ? 0 : pfs_pg_commits_synchrony(s, NULL, &sync);
    const bool returns = pfs_json_bool(status, "warm") &&
                         pfs_pg_standby_names_match(sync.names.s, pfs_json_string(status, "node"));

    pfs_pg_sql_close(&s);
    if (err || !sync.needed || sync.streaming + returns > sync.needed)
        return err;
    return would_wait(&sync);
}

/* Every host gets the primary's configuration files. */
static int check_config(void *status, const char *root, const char *relative,
                        const struct pfs_pg_server *server)
{
    struct pfs_pg_outage running;
    struct pfs_pg_cluster c;
    int err = pfs_pg_outage_note(server, &running);

    if (!err)
        err = pfs_pg_cluster_open(root, relative, *running.bindir.s ? running.bindir.s : NULL, &c);
    if (!err)
        err = pfs_pg_cluster_find_config(&c, &running.settings, false);
    if (!err)
        err = pfs_pg_outage_check_config(&c, &running.settings);
    pfs_pg_settings_release(&running.settings);
    return err ? err : check_synchrony(&c, server, status);
}

static int check_unlogged(void *consent, const char *root, const char *relative,
                          const struct pfs_pg_server *server)
{
    struct pfs_pg_cluster c;
    const int err = pfs_pg_cluster_find(root, relative, &c);

    (void)server;
    return err ? err : pfs_ha_check_unlogged(&c, consent);
}

/* Whether there is another host can't be checked: one without a standby is seen by nobody. If none
 * takes over, the agent starts the server here again. */
static int check_step_down(const struct pfs_ha *ha, const json_t *status)
{
    int err = check_storage(ha, pfs_json_string(status, "branch"));

    if (!err)
        err = pfs_pg_servers_each(ha->dir.s, NULL, check_config, (void *)status);
    return err ? pfs_context(err, "the primary keeps running, since no host could take over") : 0;
}

/* The standby here tells how to reach the primary. One that doesn't answer is no loss. Its host may
 * come back as a standby, under a name that isn't known here. */
static int check_step_up(void *status, const char *root, const char *relative,
                         const struct pfs_pg_server *standby)
{
    const char *node = pfs_json_string(status, "node");
    struct pfs_pg_session *s = NULL;
    struct pfs_pg_synchrony sync;
    struct pfs_pg_outage running;
    struct pfs_pg_cluster c;
    struct pfs_path conninfo;
    const bool is_silent =
        pfs_pg_outage_note(standby, &running) ||
        pfs_pg_cluster_open(root, relative, *running.bindir.s ? running.bindir.s : NULL, &c) ||
        pfs_pg_sql_once(&c, standby, "show primary_conninfo", conninfo.s, sizeof(conninfo.s)) ||
        pfs_pg_sql_open(&c, conninfo.s, &s) || !pfs_pg_sql_is_superuser(s) ||
        pfs_pg_commits_synchrony(s, node, &sync);

    pfs_pg_sql_close(&s);
    pfs_pg_settings_release(&running.settings);
    if (is_silent || (sync.streaming + 1 >= sync.needed &&
                      pfs_pg_standby_names_others(sync.names.s, node) >= sync.needed))
        return 0;
    return pfs_context(would_wait(&sync),
                       "the primary keeps running, since this host can't take over");
}

int pfs_ha_switch_over(const struct pfs_ha *ha, bool here, struct pfs_consent *consent,
                       json_t **out)
{
    int err = pfs_ha_status(ha, out);
    const json_t *status = *out;
    const bool primary = pfs_ha_has_role(status, "primary");

    if (!err && !primary && !here)
        err = pfs_fail(PFS_EINVAL,
                       "this host isn't the primary: run this there, or take over with --here");
    if (!err &&
        (pfs_ha_has_role(status, "starting") || (!primary && !*pfs_json_string(status, "writer"))))
        err =
            pfs_fail(PFS_EAGAIN,
                     "this host isn't ready, or a fail-over is under way: see `pagefs ha status`");
    if (!err && here && pfs_ha_has_role(status, "spare") && *pfs_json_string(status, "problem"))
        err = pfs_fail(PFS_EAGAIN, "this host isn't ready: %s", pfs_json_string(status, "problem"));
    if (!err && primary && !here)
        err = check_step_down(ha, status);
    if (!err && primary && !here)
        err = pfs_pg_servers_each(ha->dir.s, NULL, check_unlogged, consent);
    if (!err && here && pfs_json_bool(status, "streaming"))
        err = pfs_pg_servers_each(ha->dir.s, NULL, check_step_up, *out);
    if (!err && primary != here) {
        json_t *pending = pfs_ha_pending_find(ha, status, here);

        kill((pid_t)pfs_json_uint(status, "pid"), primary ? PFS_HA_STEP_DOWN : PFS_HA_STEP_UP);
        err = wait_for_switch(ha, here, out);
        if (!err)
            pfs_ha_pending_report(pending);
        json_decref(pending);
    }
    return err;
}
