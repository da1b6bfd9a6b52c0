#include "apps/ha/ha_watch.h"

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/child.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/metrics.h"
#include "base/process.h"
#include "base/thread.h"

#define POLL_NS (200 * 1000 * 1000)
#define STEP_MS 1000 /* if this process was paused for longer, that time doesn't count */
/* In timeouts: how long the mount may be unheard, and one turn of the agent may take. */
#define UNHEARD_MAX 2
#define STUCK_MAX   6

const char *const pfs_ha_roles[] = {"spare", "starting", "standby", "primary"};

static sigset_t taken;

void pfs_ha_watch_signals(void)
{
    pfs_cancel_signal_set(&taken);
    sigaddset(&taken, PFS_HA_STEP_DOWN);
    sigaddset(&taken, PFS_HA_STEP_UP);
    pthread_sigmask(SIG_BLOCK, &taken, NULL);
}

/* --- the thread ------------------------------------------------------------------------------- */

static void end_all(struct pfs_ha_watch *w, const char *why)
{
    const pid_t mount = w->ha->own.pid, fence = w->fence.pid, server = w->server;

    w->stuck_ms = w->unheard_ms = 0;
    if (!mount)
        return;
    w->role = PFS_HA_SPARE;
    pfs_log_warn("ha", "stopping the server and its mount: %s", why);
    pfs_server_resume(&w->pause, SIGQUIT);
    pfs_pg_server_shut_down(server, SIGQUIT);
    if (fence)
        kill(fence, SIGKILL);
    kill(mount, SIGKILL);
}

/* Pause the primary while another host may be taking over. */
static void keep_lease(struct pfs_ha_watch *w)
{
    const enum pfs_ha_role role = w->role;
    /* If the pause has made a query of the agent time out, it takes the server for starting. */
    const bool is_primary = role == PFS_HA_PRIMARY || (role == PFS_HA_STARTING && w->pause.server);
    const pid_t server = is_primary ? w->server : 0;
    const bool cut_off = server && pfs_mono_ms() >= w->lease_ms;

    if (w->pause.server &&
        (!cut_off || w->pause.server != server || pfs_server_pause_has_lapsed(&w->pause))) {
        if (!cut_off && server)
            pfs_log_info("ha", "the safekeepers hear from this host again: resuming the server");
        pfs_server_resume(&w->pause, 0);
    }
    w->cut_off = cut_off;
    /* The agent may be waiting for the paused server, and then doesn't notice these. */
    if (w->pause.server && (w->replaced || pfs_child_has_ended(w->mount)))
        end_all(w, "the mount was fenced, or has ended");
    if (!cut_off || w->pause.server || w->role != PFS_HA_PRIMARY)
        return;
    pfs_log_warn("ha",
                 "pausing the server: no quorum of safekeepers says that it hears from this host");
    if (pfs_server_pause(&w->pause, server))
        end_all(w, pfs_err_message());
}

/* Take a signal, waiting so long for it, and do what is due. Returns whether to go on. */
static bool poll_once(struct pfs_ha_watch *w, long wait_ns)
{
    const int signal = sigtimedwait(&taken, NULL, &(struct timespec){.tv_nsec = wait_ns});
    const uint64_t now_ms = pfs_mono_ms(), ms = pfs_min64(now_ms - w->polled_ms, STEP_MS);

    w->polled_ms = now_ms;
    if (signal == PFS_HA_STEP_DOWN)
        w->step_down = true;
    else if (signal == PFS_HA_STEP_UP)
        w->step_up = true;
    else if (signal > 0)
        w->stop = true;
    keep_lease(w);
    w->unheard_ms += ms;
    if (w->unheard_ms > UNHEARD_MAX * w->ha->timeout_ms)
        end_all(w, "no quorum of safekeepers hears from this host");
    if (!w->reads && atomic_fetch_add(&w->stuck_ms, ms) > STUCK_MAX * w->ha->timeout_ms)
        end_all(w, "they don't answer");
    if (wait_ns || now_ms / STEP_MS != (now_ms - ms) / STEP_MS)
        pfs_process_notify("WATCHDOG=1");
    return !w->ends;
}

static bool poll_meanwhile(void *ctx)
{
    return poll_once(ctx, 0);
}

/* The safekeepers may be replaced while the server runs, and the agent reads the catalog only when
 * something happens. So go by the named branch's own configuration. Returns whether that has other
 * members than those that were asked. Called with mu. */
static bool follow_members(struct pfs_ha_watch *w, const struct pfs_reports *reports)
{
    const uint32_t named = w->named;
    struct pfs_config config = pfs_reports_config(reports, w->journals, named);

    if (named != w->config_of)
        w->config_term = w->generation = 0;
    w->config_of = named;
    if (pfs_config_cmp(config.term, config.generation, w->config_term, w->generation) <= 0)
        return false;
    w->config_term = config.term;
    w->generation = config.generation;
    if (pfs_members_same(&config.now, &w->members))
        return false;
    pfs_members_locate(&config.now, &w->members);
    w->members = config.now;
    return true;
}

static void hang_up(struct pfs_ha_watch *w)
{
    for (unsigned i = 0; i < PFS_MEMBERS_MAX; i++) {
        if (w->links[i])
            pfs_trunks_put(w->links[i]);
        w->links[i] = NULL;
    }
    pfs_trunks_destroy(w->trunks);
    w->trunks = NULL;
}

/* Open connections save each question a TLS handshake. After a missing answer they are closed: a
 * new connection notices the end of an outage sooner than TCP's retransmissions do. */
static void keep_connections(struct pfs_ha_watch *w, const struct pfs_reports *reports)
{
    for (unsigned i = 0; i < reports->n; i++) {
        if (!reports->at[i].doc) {
            hang_up(w);
            return;
        }
    }
    pfs_tls_refresh(w->ha->tls);
    if (w->trunks || pfs_trunks_create(w->ha->tls, &w->trunks))
        return;
    for (unsigned i = 0; i < reports->n; i++)
        w->links[i] = pfs_trunks_hold(w->trunks, reports->at[i].address);
}

/* Called with mu, for each new set of reports. */
static void note_missed(struct pfs_ha_watch *w)
{
    const uint32_t named = w->named;
    struct pfs_writer_liveness news;

    pfs_writer_judge(&w->reports, w->journals, named, w->ha->timeout_ms, &news);
    if (w->missed.branch != named || w->missed.term != news.term)
        w->missed.since_ms = w->asked_ms;
    w->missed.branch = news.state == PFS_WRITER_MISSED ? named : 0;
    w->missed.term = news.term;
}

static void ask(struct pfs_ha_watch *w)
{
    const uint64_t now_ms = pfs_mono_ms();
    const uint32_t mounted = w->ha->own.branch;
    const pid_t mount = w->ha->own.pid;
    struct pfs_report_wait wait = pfs_ha_report_wait(w->ha);
    struct pfs_members members;
    struct pfs_reports reports;
    struct pfs_writer_liveness news;
    uint8_t journals[16];

    wait.meanwhile = poll_meanwhile;
    wait.ctx = w;
    pthread_mutex_lock(&w->mu);
    members = w->members;
    memcpy(journals, w->journals, sizeof(journals));
    pthread_mutex_unlock(&w->mu);
    if (!pfs_members_identical(&members, &w->asked))
        hang_up(w);
    w->asked = members;
    wait.trunks = w->trunks;
    if (pfs_reports_await(&members, w->ha->tls, journals, &wait, &reports))
        return;
    pfs_writer_judge(&reports, journals, mounted, w->ha->timeout_ms, &news);
    pthread_mutex_lock(&w->mu);
    /* Former journals and former members miss every writer. */
    if (memcmp(journals, w->journals, sizeof(journals)) != 0 || follow_members(w, &reports)) {
        pthread_mutex_unlock(&w->mu);
        pfs_reports_release(&reports);
        return;
    }
    pfs_reports_release(&w->reports);
    w->reports = reports;
    w->asked_ms = now_ms;
    note_missed(w);
    pthread_mutex_unlock(&w->mu);
    if (!mounted || mount != w->mount)
        w->term = 0;
    w->mount = mount;
    if (mounted && !w->term && news.state == PFS_WRITER_HEARD)
        w->term = news.term;
    w->replaced = w->term && news.term > w->term;
    if (!mounted || (news.state == PFS_WRITER_HEARD && !w->replaced)) {
        w->unheard_ms = 0;
        w->lease_ms = now_ms + w->ha->timeout_ms - (mounted ? news.silence_ms : 0);
    } else { /* a host whose connections have ended is replaced without the timeout */
        w->lease_ms = 0;
    }
    keep_lease(w);
    keep_connections(w, &reports); /* only this thread releases them */
}

static void *watch(void *arg)
{
    struct pfs_ha_watch *w = arg;

    w->polled_ms = pfs_mono_ms();
    do
        ask(w);
    while (poll_once(w, POLL_NS));
    pfs_server_resume(&w->pause, 0);
    hang_up(w);
    return NULL;
}

/* Take the safekeepers and the journals' id from the agent's catalog. A recovery changes that id,
 * and what was reported about the former journals then says nothing. Called with mu. */
static void follow_catalog(struct pfs_ha_watch *w)
{
    const struct pfs_catalog *catalog = &w->ha->catalog;
    uint8_t journals[16];
    bool are_other_journals;

    pfs_served_volume_journals(w->ha->pageservers, catalog, journals);
    are_other_journals = memcmp(journals, w->journals, sizeof(journals)) != 0;
    if (are_other_journals) {
        memcpy(w->journals, journals, sizeof(journals));
        pfs_reports_release(&w->reports);
        w->missed.branch = 0;
    }
    if (are_other_journals || !pfs_members_identical(&w->listed, &catalog->safekeepers)) {
        w->members = w->listed = catalog->safekeepers;
        w->config_of = 0;
    }
}

uint64_t pfs_ha_watch_writer(struct pfs_ha_watch *w, uint32_t branch,
                             struct pfs_writer_liveness *out)
{
    uint64_t asked_ms;

    pthread_mutex_lock(&w->mu);
    follow_catalog(w);
    pfs_writer_judge(&w->reports, w->journals, branch, w->ha->timeout_ms, out);
    asked_ms = w->asked_ms;
    pthread_mutex_unlock(&w->mu);
    return asked_ms;
}

uint64_t pfs_ha_watch_missed_since(struct pfs_ha_watch *w, uint32_t branch, uint64_t term)
{
    uint64_t since_ms = UINT64_MAX;

    pthread_mutex_lock(&w->mu);
    if (w->missed.branch == branch && w->missed.term == term)
        since_ms = w->missed.since_ms;
    pthread_mutex_unlock(&w->mu);
    return since_ms;
}

/* --- the health port -------------------------------------------------------------------------- */

enum pfs_ha_role pfs_ha_watch_shown_role(const struct pfs_ha_watch *w)
{
    const enum pfs_ha_role role = w->role;

    return role == PFS_HA_PRIMARY && !w->commits ? PFS_HA_STARTING : role;
}

static const char *why_not_primary(void *ctx)
{
    const struct pfs_ha_watch *w = ctx;

    if (w->role == PFS_HA_STANDBY && w->standby_fails)
        return "standby, without current data\n";
    if (w->role != PFS_HA_PRIMARY)
        return w->role == PFS_HA_STANDBY ? "standby\n" : "no server\n";
    return w->cut_off ? "cut off\n" : w->commits ? NULL : "accepts no commits\n";
}

static char *metrics_text(void *ctx)
{
    static const struct pfs_metric role = {.name = "role",
                                           .help = "1 for the role that this host has"};
    static const struct pfs_metric takeovers = {.name = "takeovers",
                                                .kind = PFS_COUNTER,
                                                .help = "times that this host became the primary"};
    static const struct pfs_metric bad_configuration = {
        .name = "bad_configuration", .help = "1 while Postgres refuses the cluster's settings"};
    static const struct pfs_metric standby_failing = {
        .name = "standby_failing",
        .help = "1 while the standby serves old data, or admits no clients"};
    const struct pfs_ha_watch *w = ctx;
    const enum pfs_ha_role now = pfs_ha_watch_shown_role(w);
    char *text = NULL;
    size_t len;
    FILE *f = open_memstream(&text, &len);

    if (!f)
        return NULL;
    pfs_metric_head(f, "pagefs_ha_", &role);
    for (unsigned i = 0; i <= PFS_HA_PRIMARY; i++)
        pfs_metric_sample(f, "pagefs_ha_", &role, i == now, "role=\"%s\"", pfs_ha_roles[i]);
    pfs_metric_head(f, "pagefs_ha_", &takeovers);
    pfs_metric_sample(f, "pagefs_ha_", &takeovers, w->takeovers, NULL);
    pfs_metric_head(f, "pagefs_ha_", &bad_configuration);
    pfs_metric_sample(f, "pagefs_ha_", &bad_configuration, w->bad_configuration, NULL);
    pfs_metric_head(f, "pagefs_ha_", &standby_failing);
    pfs_metric_sample(f, "pagefs_ha_", &standby_failing, w->standby_fails, NULL);
    fclose(f);
    return text;
}

int pfs_ha_watch_start(struct pfs_ha_watch *w, struct pfs_ha *ha)
{
    const struct pfs_metrics_source source = {metrics_text, why_not_primary, .ctx = w};
    int err;

    w->ha = ha;
    follow_catalog(w);
    if (ha->health && (err = pfs_metrics_http_start(ha->health, &source, &w->http)))
        return pfs_context(err, "--health");
    pthread_mutex_init(&w->mu, NULL);
    err = pfs_thread_start(&w->thread, "ha-watch", watch, w);
    if (err)
        pfs_metrics_http_stop(w->http);
    return err;
}

void pfs_ha_watch_stop(struct pfs_ha_watch *w)
{
    w->ends = true;
    pthread_join(w->thread, NULL);
    pfs_metrics_http_stop(w->http);
    pfs_reports_release(&w->reports);
    pthread_mutex_destroy(&w->mu);
}
