/* Opens and closes one of the volumes of a pageserver that serves a whole prefix (node_table.h).
 * Opening, pending maintenance (due_work.h) and closing may take long, so a thread is started for
 * these steps. In between, a task checks whether the volume is idle or must be closed. */
#include "fs/node/node_table_impl.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/log_volume.h"
#include "base/thread.h"
#include "fs/layout/home.h"
#include "fs/node/due_work.h"
#include "fs/volume/scratch_dir.h"
#include "fs/volume/unsent/unsent.h"

#define POLL_MAX_NS (5 * PFS_NS_PER_S)  /* longest interval between idle checks */
#define OPENING_NS  (10 * PFS_NS_PER_S) /* an opening that takes longer is a problem */
#define POLL_PARTS  4                   /* idle checks per `close_after_ns` */
#define POLL_SLACK  8                   /* a check may be early by the interval divided by this */

struct session {
    struct pfs_node_table *table;
    struct pfs_table_entry *entry;
    struct pfs_registry_entry volume;
    struct pfs_path place, dir;
    struct pfs_mount_options opt; /* borrows its strings */
    struct pfs_node *node;
    struct pfs_reminder reminder;
    void *attached;      /* by config.attach */
    uint64_t generation; /* of the catalog, at the opening */
    bool was_open;       /* for callers */
    bool is_done;        /* it is closed for being idle, with all its work done */
    bool has_thread;     /* guarded by the table's mu, like retry_ns */
    uint64_t retry_ns;   /* its work is put off until then */
};

/* The caller holds mu. */
static void set_state(struct pfs_table_entry *e, enum pfs_volume_state state)
{
    assert(state != PFS_VOLUME_OPEN || (e->state == PFS_VOLUME_OPENING && e->node));
    assert(state != PFS_VOLUME_CLOSED || !e->node);
    e->state = state;
    e->since_ns = pfs_mono_ns();
    pthread_cond_broadcast(&e->table->event);
    pfs_task_wake(&e->table->keeper);
}

/* --- opening ---------------------------------------------------------------------------------- */

/* After a restore or a move, the directory may be that of the volume's former place. It isn't
 * removed, since it may have the only copy of some commits. */
static void set_aside_former_dir(const struct session *s)
{
    struct pfs_volume_dir *locked;
    struct pfs_home home;

    if (pfs_home_find(s->dir.s, &home))
        return;
    if (strcmp(home.url, s->place.s) != 0 &&
        pfs_volume_dir_open(s->dir.s, PFS_VOLUME_WRITE, 0, &locked) == 0) {
        const struct pfs_path aside =
            pfs_path("%s.former-%llx", s->dir.s, (unsigned long long)home.writer_id);

        if (rename(s->dir.s, aside.s) == 0)
            pfs_log_warn("pageserver",
                         "this machine's data of %s is now in %s; remove that unless `pagefs "
                         "recover --local` still needs it",
                         home.url, aside.s);
        pfs_volume_dir_close(locked);
    }
    pfs_home_release(&home);
}

static int find_place(struct session *s)
{
    struct pfs_node_table *t = s->table;
    char uuid[PFS_UUID_TEXT];
    const int err = pfs_registry_refresh(t->registry);

    pfs_uuid_print(s->entry->uuid, uuid);
    if (!pfs_registry_by_uuid(t->registry, s->entry->uuid, &s->volume) ||
        s->volume.state != PFS_REGISTRY_LIVE)
        return pfs_fail(PFS_ENOENT, "it was deleted");
    if (err)
        return pfs_context(PFS_EIO, "the list of volumes can't be read");
    pfs_log_about(s->volume.name);
    s->place = pfs_registry_place(t->registry, &s->volume);
    s->dir = t->config.local ? pfs_path("%s/%s", t->config.local, uuid) : s->place;
    if (!t->config.local)
        return 0;
    set_aside_former_dir(s);
    return pfs_home_make_dir(s->dir.s);
}

static int make_node(struct session *s)
{
    struct pfs_node_table *t = s->table;
    struct pfs_node_config config = t->config.node;
    int err;

    s->opt = *config.opt;
    s->opt.volume = s->dir.s;
    s->opt.home = t->config.local ? s->place.s : NULL;
    s->opt.listen = (char *)pfs_peers_self(t->peers);
    s->opt.standby = s->opt.takeover = s->opt.home != NULL;
    config.opt = &s->opt;
    config.listener = t->listener;
    config.prefix_store = pfs_registry_store(t->registry);
    config.peers = t->peers;
    config.problems = s->entry->problems;
    config.on_loss = &s->entry->watcher;
    err = pfs_node_open(&config, PFS_NODE_CLOSED, &s->node);
    if (err)
        return err;
    if (s->node->share)
        pfs_workers_log_about(s->node->share, s->volume.name);
    pthread_mutex_lock(&t->mu);
    s->entry->node = s->node;
    if (s->entry->stop)
        pfs_node_stop(s->node);
    pthread_mutex_unlock(&t->mu);
    return 0;
}

/* Somebody may have put another volume at its place. */
static int check_uuid(const struct session *s)
{
    const struct pfs_volume_info *info = pfs_volume_dir_info(s->node->volume_dir);

    if (memcmp(info->uuid, s->entry->uuid, 16) == 0)
        return 0;
    return pfs_fail(PFS_ECORRUPT, "%s holds another volume now, %s", s->place.s, info->uuid_text);
}

static int open_volume(struct session *s)
{
    int err = PFS_FAILPOINT("volume-opens");

    pfs_cancel_by(&s->entry->stop);
    if (!err)
        err = find_place(s);
    pfs_cancel_by(NULL); /* a node has its own ways to stop, which save what was written */
    if (!err)
        err = make_node(s);
    if (!err && s->opt.standby)
        err = pfs_node_become(s->node, PFS_NODE_STANDBY);
    if (!err)
        err = pfs_node_become(s->node, PFS_NODE_OWNER);
    if (!err)
        err = check_uuid(s);
    if (err)
        return err;
    s->generation = pfs_volume_generation(s->node->volume);
    pfs_cancel_by(&s->entry->stop);
    err = pfs_reminder_take(pfs_registry_store(s->table->registry), s->entry->uuid, &s->reminder);
    if (err)
        return pfs_context(PFS_EIO, "its reminder can't be stored");
    err = pfs_volume_dir_set_holder(
        s->node->volume_dir, pfs_path(PFS_SERVED_SCHEME "%s/%s", s->opt.listen, s->volume.name).s);
    if (!err && s->table->config.attach)
        s->attached = s->table->config.attach(s->node);
    if (!err)
        pfs_table_hand_over(s->entry, s->node->volume);
    return err;
}

/* --- while it is open ------------------------------------------------------------------------- */

/* The caller holds mu. */
static bool is_idle(const struct session *s)
{
    struct pfs_table_entry *e = s->entry;

    if (pfs_pageserver_connections(s->node->pageserver) > 0) {
        e->used_ns = e->used_ns ? pfs_mono_ns() : 0; /* a peek doesn't make it used */
        return false;
    }
    return !e->used_ns || pfs_mono_ns() - e->used_ns >= s->table->config.close_after_ns;
}

/* Do the work of an idle volume while it still takes calls, and have it closed if none has come.
 * Errors: those of the work. */
static int close_if_idle(struct session *s)
{
    struct pfs_node_table *t = s->table;
    struct pfs_table_entry *e = s->entry;
    uint64_t used_ns;
    bool idle;
    int err;

    pthread_mutex_lock(&t->mu);
    idle = is_idle(s) && !e->stop;
    used_ns = e->used_ns;
    pthread_mutex_unlock(&t->mu);
    if (!idle)
        return 0;
    err = pfs_due_work_do(s->node, s->generation, &s->reminder);
    if (err == PFS_EAGAIN)
        return 0;
    pthread_mutex_lock(&t->mu);
    idle = !e->stop && e->used_ns == used_ns && is_idle(s);
    if (idle) {
        e->stop = true;
        set_state(e, PFS_VOLUME_CLOSING);
    }
    pthread_mutex_unlock(&t->mu);
    s->is_done = idle && !err;
    return idle && err ? pfs_context(err, "its pending maintenance failed") : 0;
}

static uint64_t poll_ns(const struct pfs_node_table *t)
{
    return pfs_min64(t->config.close_after_ns / POLL_PARTS, POLL_MAX_NS);
}

/* Polls that are due at about the same time share one wake-up. */
static uint64_t next_poll_ns(const struct pfs_node_table *t)
{
    const uint64_t ns = pfs_mono_ns() + poll_ns(t);

    return ns - ns % (poll_ns(t) / POLL_SLACK + 1);
}

static void *resume(void *session);

/* The task of an open volume. While nobody is connected, it sleeps until the volume is idle. */
static uint64_t watch(void *session)
{
    struct session *s = session;
    struct pfs_node_table *t = s->table;
    struct pfs_table_entry *e = s->entry;
    uint64_t next_ns = next_poll_ns(t);
    bool has_thread, has_states, is_lost;

    pthread_mutex_lock(&t->mu);
    has_thread = s->has_thread;
    pthread_mutex_unlock(&t->mu);
    if (has_thread)
        return PFS_NEVER;
    has_states = pfs_pageserver_upkeep(s->node->pageserver);
    is_lost = pfs_node_wait_until(s->node, 0) != 0;
    pthread_mutex_lock(&t->mu);
    if (e->stop || is_lost || (is_idle(s) && pfs_mono_ns() >= s->retry_ns))
        s->has_thread = pfs_thread_start(NULL, "page-volume", resume, s) == 0;
    else if (!has_states && pfs_pageserver_connections(s->node->pageserver) == 0)
        next_ns = pfs_max64(s->retry_ns, e->used_ns ? e->used_ns + t->config.close_after_ns : 0);
    pthread_mutex_unlock(&t->mu);
    return next_ns;
}

void pfs_table_note_use(struct pfs_table_entry *e)
{
    e->used_ns = pfs_mono_ns();
    pfs_task_wake_at(&e->watcher, e->used_ns + poll_ns(e->table));
}

static int announce(struct session *s)
{
    struct pfs_node_table *t = s->table;
    const struct pfs_task_config config = {s->node->config.workers, PFS_LANE_VOLUME, watch, s, 0};
    const int err = pfs_task_start(&s->entry->watcher, &config, PFS_NEVER);

    if (err)
        return err;
    pthread_mutex_lock(&t->mu);
    t->opens++;
    s->was_open = true;
    s->entry->err = 0;
    pfs_problem_clear(s->entry->problems, PFS_PROBLEM_PAGESERVER, s->entry);
    if (s->entry->used_ns) /* its callers may have to come again */
        s->entry->used_ns = pfs_mono_ns();
    set_state(s->entry, PFS_VOLUME_OPEN);
    if (s->entry->reader)
        pfs_task_wake(&t->copy_closer);
    pthread_mutex_unlock(&t->mu);
    pfs_log_info("pageserver", "volume %s is open", s->volume.name);
    return 0;
}

/* Let the task take over, unless the volume is to be closed. */
static bool leave_to_task(struct session *s)
{
    struct pfs_node_table *t = s->table;
    bool stays;

    pthread_mutex_lock(&t->mu);
    stays = !s->entry->stop;
    s->has_thread = !stays;
    s->retry_ns = pfs_mono_ns() + poll_ns(t);
    if (stays)
        pfs_task_wake(&s->entry->watcher); /* it has ignored what has happened meanwhile */
    pthread_mutex_unlock(&t->mu);
    return stays;
}

/* --- closing ---------------------------------------------------------------------------------- */

/* Half a directory must never be taken for a whole one. */
static void remove_local_dir(const struct session *s)
{
    const struct pfs_path gone = pfs_path("%s.gone", s->dir.s);

    pfs_scratch_dir_remove(gone.s);
    if (rename(s->dir.s, gone.s) == 0)
        pfs_scratch_dir_remove(gone.s);
}

/* Closed volumes should use no local disk space. Remove the volume's directory if the store has all
 * of its contents, or if it is outdated, so that the next open would empty it. The directory's lock
 * guards against another pageserver that was given the same directory. Returns whether the store
 * has everything. */
static bool tidy_local_dir(const struct session *s)
{
    struct pfs_volume_dir *locked;
    struct pfs_home home;
    bool settled = false;

    if (pfs_volume_dir_open_held(s->dir.s, PFS_VOLUME_READ, 0, -1, &locked))
        return false;
    if (pfs_home_find(s->dir.s, &home) == 0) {
        settled = home.settled;
        if ((settled || home.generation == 0) && pfs_unsent_dirs(s->dir.s, NULL, NULL) == 0)
            remove_local_dir(s);
        pfs_home_release(&home);
    }
    pfs_volume_dir_close(locked);
    return settled;
}

/* Returns an error if written data may be lost. */
static int close_volume(struct session *s)
{
    struct pfs_node_table *t = s->table;
    const bool was_owner = s->node && s->node->role == PFS_NODE_OWNER;
    struct pfs_path why;
    bool is_published;
    int err;

    pfs_cancel_by(NULL);
    pfs_task_stop(&s->entry->watcher);
    pthread_mutex_lock(&t->mu);
    s->entry->stop = true;
    set_state(s->entry, PFS_VOLUME_CLOSING);
    pthread_mutex_unlock(&t->mu);
    if (was_owner) {
        pfs_volume_dir_set_leaving(s->node->volume_dir);
        pfs_node_ending(s->node);
    }
    if (s->attached)
        t->config.detach(s->attached);
    err = s->node ? pfs_node_become(s->node, PFS_NODE_CLOSED) : 0;
    pthread_mutex_lock(&t->mu);
    s->entry->node = NULL;
    pthread_mutex_unlock(&t->mu);
    (void)pfs_node_close(s->node);
    pfs_problems_clear_all(s->entry->problems, 1u << PFS_PROBLEM_PAGESERVER |
                                                   1u << PFS_PROBLEM_DAMAGE |
                                                   1u << PFS_PROBLEM_COPIES);
    why = pfs_path("%s", pfs_err_message());
    is_published = !s->opt.home || tidy_local_dir(s);
    if (err || !was_owner || !is_published) {
        s->is_done = false;
        return err ? pfs_fail(err, "%s", why.s) : 0;
    }
    if (s->is_done && pfs_reminder_leave(pfs_registry_store(t->registry), &s->reminder)) {
        pfs_log_warn("pageserver", "volume %s: %s", s->volume.name, pfs_err_message());
        s->is_done = false;
    }
    return 0;
}

/* --- the thread ------------------------------------------------------------------------------- */

/* Note this thread's error. Returns whether it is a new one. The caller holds mu. */
static bool note_failure(struct pfs_table_entry *e, int err, const char *why)
{
    const bool is_new = e->failures == 0 || strncmp(e->why, why, sizeof(e->why) - 1) != 0;

    e->table->failures++;
    e->failures++;
    e->err = err;
    snprintf(e->why, sizeof(e->why), "%.*s", (int)sizeof(e->why) - 1, why);
    pfs_problem_set(e->problems, PFS_PROBLEM_PAGESERVER, e, 0, "%s", e->why);
    return is_new;
}

/* err, why: what has kept it from opening, or has ended it. */
static void finish(struct session *s, int err, const char *why, int close_err)
{
    struct pfs_node_table *t = s->table;
    struct pfs_table_entry *e = s->entry;

    pthread_mutex_lock(&t->mu);
    if (close_err && close_err != PFS_ECANCELED && t->stopped && !t->close_err) {
        t->close_err = close_err;
        snprintf(t->close_why, sizeof(t->close_why), "volume %s: %.500s", s->volume.name,
                 pfs_err_message());
    }
    if (err && note_failure(e, err, why))
        pfs_log(err == PFS_EFENCED ? PFS_LOG_WARN : PFS_LOG_ERROR, "pageserver", "%s", why);
    if (!err) /* even without an error, unfinished work must not be repeated without a pause */
        e->failures = s->is_done ? 0 : e->failures + 1;
    if (!err)
        e->err = 0;
    e->was_open = s->was_open;
    if (s->is_done)
        e->journal_seen = e->journal_found;
    e->due_ns = s->is_done ? s->reminder.due_ns : s->reminder.name[0] ? 0 : e->due_ns;
    set_state(e, PFS_VOLUME_CLOSED);
    assert(t->n_active > 0);
    t->n_active--;
    pthread_mutex_unlock(&t->mu);
}

/* err: what has kept the volume from opening, or has ended it. */
static void end(struct session *s, int err)
{
    const struct pfs_path why = pfs_path("volume %s%s: %s", s->volume.name,
                                         s->was_open ? "" : " can't be opened", pfs_err_message());
    const int close_err = close_volume(s);

    if (close_err && !err)
        pfs_log_warn("pageserver", "volume %s: %s", s->volume.name, pfs_err_message());
    else if (s->was_open)
        pfs_log_info("pageserver", "volume %s is closed", s->volume.name);
    finish(s, err, why.s, close_err);
    free(s);
}

static void *resume(void *session)
{
    struct session *s = session;
    int err = pfs_node_wait_until(s->node, 0);

    pfs_log_about(s->volume.name);
    pfs_cancel_by(&s->entry->stop);
    if (!err)
        err = close_if_idle(s);
    if (err || !leave_to_task(s))
        end(s, err);
    return NULL;
}

static void *run(void *session)
{
    struct session *s = session;
    int err = open_volume(s);

    if (!err)
        err = announce(s);
    if (!err)
        return resume(s);
    end(s, s->entry->stop ? 0 : err); /* no error if it is no longer wanted */
    return NULL;
}

void pfs_table_begin(struct pfs_table_entry *e)
{
    struct session *s = calloc(1, sizeof(*s));
    int err = s ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    assert(e->state == PFS_VOLUME_CLOSED && !e->node && !e->table->stopped);
    e->stop = false;
    e->was_open = false;
    e->used_ns = 0;
    if (!e->err) /* it lasts through attempts that are given up */
        pfs_problem_set(e->problems, PFS_PROBLEM_PAGESERVER, e, OPENING_NS,
                        "the volume doesn't open: it waits for its safekeepers, the store or its "
                        "last owner");
    if (s) {
        s->table = e->table;
        s->entry = e;
        s->has_thread = true;
        err = pfs_thread_start(NULL, "page-volume", run, s);
    }
    if (err) {
        (void)note_failure(e, err, pfs_err_message());
        free(s);
    }
    e->table->n_active += !err;
    pfs_table_check_soon(e->table);
    pfs_table_watch_registry(e->table);
    set_state(e, err ? PFS_VOLUME_CLOSED : PFS_VOLUME_OPENING);
}

void pfs_table_end(struct pfs_table_entry *e)
{
    if (e->state != PFS_VOLUME_CLOSED && !atomic_exchange(&e->stop, true) && e->node)
        pfs_node_stop(e->node);
    pfs_task_wake(&e->watcher);
}
