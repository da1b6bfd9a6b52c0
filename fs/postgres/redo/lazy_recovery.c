/* Creates, claims and finishes a lazy recovery, and runs its thread. */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/blocking.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/cpu_limit.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/priority.h"
#include "base/thread.h"
#include "fs/postgres/redo/drain_pace.h"
#include "fs/postgres/redo/lazy_impl.h"
#include "fs/postgres/redo/record_kinds.h"
#include "fs/postgres/redo/summary_task.h"

#define PAGE_COST_BYTES (64 << 10) /* of WAL, which Postgres replays in the time of one page */
#define START_NS        (60 * PFS_NS_PER_S) /* for the worker; then recovery is plain */
#define POLL_MS         250

/* --- endings ---------------------------------------------------------------------------------- */

/* Ending the connection wakes the thread, and ends the worker. */
static void end_as(struct pfs_lazy_recovery *z, enum pfs_lazy_state state)
{
    z->state = state;
    if (state == PFS_LAZY_LOST)
        (void)syscall(SYS_pidfd_send_signal, z->server_pidfd, SIGQUIT, NULL, 0);
    else
        (void)!pfs_redo_send(z->fd, PFS_REDO_GOODBYE, "", 0);
    (void)shutdown(z->fd, SHUT_RDWR);
}

void pfs_lazy_give_up(struct pfs_lazy_recovery *z)
{
    const bool is_needed = z->state >= PFS_LAZY_REPLAYING && !z->is_abandoned;

    if (z->state >= PFS_LAZY_OVER)
        return;
    if (is_needed)
        pfs_log_error("redo",
                      "stopping the server with pid %d, which loses nothing and recovers normally "
                      "at its next start: %s",
                      (int)z->server, pfs_err_message());
    else if (!z->is_abandoned)
        pfs_log_info("redo", "a copy uses normal recovery: %s", pfs_err_message());
    end_as(z, is_needed ? PFS_LAZY_LOST : PFS_LAZY_OVER);
}

static void give_up_in_turn(struct pfs_lazy_recovery *z)
{
    pthread_mutex_lock(&z->turn);
    pfs_lazy_give_up(z);
    pthread_mutex_unlock(&z->turn);
}

int pfs_lazy_check(const struct pfs_lazy_recovery *z)
{
    return z->state == PFS_LAZY_LOST ? pfs_fail(PFS_EIO, "a lazy recovery has failed") : 0;
}

int pfs_lazy_store_control(struct pfs_lazy_recovery *z, const struct pfs_control_image *image)
{
    return pfs_file_write(z->cluster.tree, z->cluster.control_file.handle, image, sizeof(*image), 0,
                          0);
}

/* The journal has one order, so no state has the new checkpoint without all pages. */
int pfs_lazy_end(struct pfs_lazy_recovery *z, bool is_drained, bool server_may_live)
{
    int err = is_drained ? PFS_FAILPOINT("redo-drained") : 0;

    if (err)
        return err;
    pfs_mutex_lock(&z->turn);
    if (z->state == PFS_LAZY_RUNNING && is_drained) {
        err = pfs_lazy_store_control(z, &z->written);
    } else if (z->state == PFS_LAZY_RUNNING ||
               (z->state == PFS_LAZY_REPLAYING && server_may_live)) {
        err = pfs_fail(PFS_EBUSY, "a server is just starting");
    } else if (z->state == PFS_LAZY_REPLAYING && z->reader != 0) {
        /* Its orphans may go on, and believe that the skeleton was all there is to replay. */
        err = pfs_fail(PFS_EIO, "it died during its recovery");
        pfs_lazy_give_up(z);
    }
    if (!err && z->state < PFS_LAZY_OVER)
        end_as(z, PFS_LAZY_OVER);
    pthread_mutex_unlock(&z->turn);
    return err ? err : pfs_lazy_check(z);
}

/* To cancel a step would lose the recovery, so the caller can only be canceled between two. */
int pfs_lazy_recovery_finish(struct pfs_lazy_recovery *z)
{
    const atomic_bool *cancel_flag = pfs_cancel_flag();
    const bool is_running = z->state == PFS_LAZY_RUNNING;
    int result = 0;

    while (is_running && result == 0) {
        pfs_cancel_by(NULL);
        result = pfs_lazy_drain_step(z);
        pfs_cancel_by(cancel_flag);
        if (result == 0)
            result = pfs_canceled();
    }
    return result < 0 ? result : pfs_lazy_end(z, is_running, true);
}

struct pfs_lazy_progress pfs_lazy_recovery_progress(struct pfs_lazy_recovery *z)
{
    const enum pfs_lazy_state state = z->state;

    if (!pfs_lazy_is_active(state))
        return (struct pfs_lazy_progress){.is_lost = state == PFS_LAZY_LOST};
    return (struct pfs_lazy_progress){false, z->pages, pfs_lazy_files_count(&z->files)};
}

bool pfs_lazy_recovery_has_redone(const struct pfs_lazy_recovery *z)
{
    return z->has_redone;
}

/* --- the offer -------------------------------------------------------------------------------- */

/* To start a redo process takes longer than to recover a few pages. */
static int check_worthwhile(const struct pfs_lazy_recovery *z)
{
    const uint64_t wal_bytes = z->index.last.end - z->cluster.control.redo;

    if (wal_bytes + z->pages * PAGE_COST_BYTES < z->options.wal_min_bytes)
        return pfs_fail(PFS_ENOTSUP, "there is little WAL to replay");
    return 0;
}

/* The server reads the checkpoint first, with the first page of its segment. That must not look
 * like a pass from the skeleton's first page to its last (lazy_access.c). */
static int check_ends(const struct pfs_lazy_recovery *z)
{
    const struct pfs_crashed_cluster *c = &z->cluster;
    const pfs_lsn first_segment_end = c->first.page.lsn + c->first.segment_bytes;

    if (z->index.checkpoint_end > z->skeleton.last_page &&
        c->control.checkpoint < first_segment_end)
        return pfs_fail(PFS_ENOTSUP, "there is little WAL to replay");
    if (z->index.last.end < c->control.min_recovery && z->index.last.type != XLOG_SWITCH)
        return pfs_fail(PFS_ECORRUPT, "the WAL ends before the data is consistent");
    return 0;
}

static int prepare(struct pfs_lazy_recovery *z)
{
    int err = pfs_redo_index_build(&z->cluster, false, &z->index);

    if (err || (err = pfs_lazy_files_open(&z->index, &z->files)))
        return err;
    z->pages = pfs_lazy_files_count(&z->files);
    err = check_worthwhile(z);
    if (!err)
        err = pfs_skeleton_build(&z->index, &z->skeleton);
    if (!err)
        err = check_ends(z);
    return err ? err : PFS_FAILPOINT("redo-indexed");
}

static void offer(struct pfs_lazy_recovery *z)
{
    struct pfs_redo_offer o = {.secret = z->options.secret,
                               .state = pfs_store_head(pfs_tree_store(z->cluster.tree)),
                               .magic = z->cluster.first.page.magic,
                               .control = z->cluster.image};
    const int err = prepare(z);

    pfs_summary_task_nudge(0);
    o.blocks_max = z->index.blocks_max;
    pthread_mutex_lock(&z->turn);
    if (err) {
        (void)!pfs_redo_send_error(z->fd, err);
        end_as(z, PFS_LAZY_OVER);
    } else if (z->state == PFS_LAZY_INDEXING) {
        z->state = PFS_LAZY_OFFERED;
        (void)!pfs_redo_send(z->fd, PFS_REDO_OFFER, &o, sizeof(o));
    }
    pthread_mutex_unlock(&z->turn);
}

/* --- the claim -------------------------------------------------------------------------------- */

/* The worker answers once its redo process has replayed a first record. */
static int introduce(struct pfs_lazy_recovery *z, pid_t server)
{
    uint64_t program;
    int err;

    z->server = server;
    z->server_pidfd = (int)syscall(SYS_pidfd_open, server, 0);
    if (z->server_pidfd < 0)
        return pfs_fail_errno(errno, "watching process %d", (int)server);
    pfs_cancel_at(pfs_mono_ns() + START_NS);
    err = pfs_redo_introduce(z->fd, server, &program);
    pfs_cancel_at(0);
    if (err)
        return pfs_context(err, "waiting for the redo worker");
    z->redo = pfs_page_redo_create(&z->index, z->fd, program);
    return z->redo ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

/* Like Postgres, note that a standby's pages are ahead of its checkpoint before they are. */
static int change_files(struct pfs_lazy_recovery *z)
{
    const struct pfs_pg_control *control = &z->cluster.control;
    struct pfs_control_image image = z->cluster.image;
    int err = 0;

    if (control->min_recovery && control->min_recovery < z->index.last.end) {
        pfs_control_image_set_minimum(&image, z->index.last.end, control->timeline);
        err = pfs_lazy_store_control(z, &image);
    }
    return err ? err : pfs_lazy_files_resize(&z->files);
}

static void forget_map(void *recovery, uint64_t dir, const char *name, uint64_t ino)
{
    const struct pfs_lazy_recovery *z = recovery;

    (void)dir, (void)name;
    z->host.forget(z->host.ctx, ino);
}

static int forget_files(struct pfs_lazy_recovery *z)
{
    for (size_t i = 0; i < z->files.n; i++)
        z->host.forget(z->host.ctx, z->files.all[i].stored.ino);
    z->host.forget(z->host.ctx, z->cluster.control_file.ino);
    return z->host.await_forgotten(z->host.ctx);
}

/* The kernel forgets the files while we don't have the turn, since it waits for their reads. */
int pfs_lazy_recovery_claim(struct pfs_lazy_recovery *z, pid_t server)
{
    int err = PFS_ENOTSUP, forget_err;
    bool has_begun = false;

    pthread_mutex_lock(&z->turn);
    if (z->state == PFS_LAZY_OFFERED && (err = introduce(z, server)))
        pfs_lazy_give_up(z);
    if (!err) {
        z->state = PFS_LAZY_REPLAYING;
        has_begun = true;
        err = change_files(z);
    }
    pthread_mutex_unlock(&z->turn);
    if (!has_begun)
        return err;
    if (!err)
        err = pfs_map_repair_in_tree(&z->skeleton.repair, z->cluster.tree, z->cluster.data,
                                     forget_map, z);
    forget_err = forget_files(z);
    if (err || (err = forget_err) || (err = PFS_FAILPOINT("redo-claimed")))
        give_up_in_turn(z);
    return err;
}

/* --- the thread ------------------------------------------------------------------------------- */

/* Pressure lasts for seconds, and the drain itself can cause it, so look at this moment first.
 * Where priorities are off, nobody measures pressure. */
static bool cpus_are_idle(void)
{
    if (pfs_cpu_is_spare(""))
        return true;
    return !pfs_priority_is_pressed() && strcmp(pfs_priority_stats().level, "off") != 0;
}

/* Take a step if one is due. Returns when to call this again; 0: at once. */
static uint64_t drain_in_background(struct pfs_lazy_recovery *z, struct pfs_drain_pace *pace)
{
    const uint64_t began_ns = pfs_mono_ns(), cpu_ns = pfs_thread_cpu_ns();
    const enum pfs_drain_choice choice = pfs_drain_pace_choose(pace, began_ns, cpus_are_idle);
    int result;

    if (choice == PFS_DRAIN_WAIT)
        return pfs_drain_pace_next(pace, began_ns);
    result = PFS_FAILPOINT("redo-drain");
    if (!result)
        result = pfs_lazy_drain_step(z);
    if (result > 0)
        result = pfs_lazy_end(z, true, true);
    if (choice == PFS_DRAIN_CHARGED)
        pfs_drain_pace_charge(pace, began_ns, pfs_thread_cpu_ns() - cpu_ns);
    return result < 0 ? began_ns + PFS_NS_PER_S : 0;
}

/* Serve the parked requests, and drain when there are none, until the connection ends. */
static void work(struct pfs_lazy_recovery *z)
{
    static _Atomic uint64_t paid_ns;
    struct pfs_drain_pace pace = {.paid_ns = &paid_ns};
    struct pollfd fds[] = {{.fd = z->fd, .events = POLLRDHUP},
                           {.fd = z->wake_fd, .events = POLLIN}};
    uint64_t drain_ns = UINT64_MAX;

    while (!fds[0].revents) {
        const bool drains = z->options.drain_after_s && z->state == PFS_LAZY_RUNNING;
        const uint64_t now_ns = pfs_mono_ns();
        uint64_t wait_ms = 0;

        if (drains && drain_ns == UINT64_MAX) {
            drain_ns = now_ns;
            pace.share_ns = now_ns + z->options.drain_after_s * PFS_NS_PER_S;
        }
        if (pfs_lazy_serve_next(z))
            pfs_drain_pace_served(&pace, pfs_mono_ns());
        else if (now_ns >= drain_ns)
            drain_ns = drain_in_background(z, &pace);
        else
            wait_ms = pfs_min64((drain_ns - now_ns) / (PFS_NS_PER_S / 1000) + 1, POLL_MS);
        if (poll(fds, 2, (int)wait_ms) > 0 && fds[1].revents)
            (void)!eventfd_read(z->wake_fd, &(eventfd_t){0});
    }
    pfs_fail(PFS_EIO, z->is_interrupted ? "the mount is ending" : "the redo worker has ended");
    give_up_in_turn(z);
}

static void release_parts(struct pfs_lazy_recovery *z)
{
    pfs_page_redo_destroy(z->redo);
    z->redo = NULL;
    pfs_row_hints_destroy(z->hints);
    z->hints = NULL;
    pfs_skeleton_release(&z->skeleton);
    pfs_lazy_files_close(&z->files);
    pfs_redo_index_release(&z->index);
    pfs_crashed_close(&z->cluster);
}

static void *run(void *recovery)
{
    struct pfs_lazy_recovery *z = recovery;

    pfs_cancel_by(&z->is_abandoned);
    offer(z);
    work(z);
    pfs_cancel_by(NULL);
    while (pfs_lazy_serve_next(z))
        continue;
    if (z->state == PFS_LAZY_OVER) {
        z->host.leave(z->host.ctx);
        release_parts(z);
    }
    return NULL;
}

int pfs_lazy_recovery_create(struct pfs_volume *volume, struct pfs_tree *tree, uint64_t data,
                             const struct pfs_redo_options *options, int fd,
                             struct pfs_lazy_recovery **out)
{
    struct pfs_lazy_recovery *z = calloc(1, sizeof(*z));
    int err;

    if (!z) {
        close(fd);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    z->options = *options;
    z->fd = fd;
    z->server_pidfd = -1;
    pthread_mutex_init(&z->turn, NULL);
    pthread_mutex_init(&z->mu, NULL);
    z->wake_fd = eventfd(0, EFD_CLOEXEC);
    err = z->wake_fd < 0 ? pfs_fail_errno(errno, "creating an eventfd") : 0;
    if (err || (err = pfs_crashed_open(volume, tree, data, &z->cluster))) {
        (void)!pfs_redo_send_error(fd, err);
        pfs_lazy_recovery_destroy(z);
        return err;
    }
    *out = z;
    return 0;
}

int pfs_lazy_recovery_start(struct pfs_lazy_recovery *z, const struct pfs_lazy_host *host)
{
    int err;

    z->host = *host;
    err = pfs_thread_start(&z->thread, "lazy-redo", run, z);
    z->has_thread = !err;
    if (err)
        give_up_in_turn(z);
    return err;
}

void pfs_lazy_recovery_interrupt(struct pfs_lazy_recovery *z)
{
    z->is_interrupted = true;
    (void)shutdown(z->fd, SHUT_RDWR);
}

void pfs_lazy_recovery_abandon(struct pfs_lazy_recovery *z)
{
    z->is_abandoned = true;
    (void)shutdown(z->fd, SHUT_RDWR);
    if (z->has_thread)
        pthread_join(z->thread, NULL);
}

void pfs_lazy_recovery_destroy(struct pfs_lazy_recovery *z)
{
    release_parts(z);
    pfs_close_quietly(z->server_pidfd);
    close(z->fd);
    pfs_close_quietly(z->wake_fd);
    pthread_mutex_destroy(&z->turn);
    pthread_mutex_destroy(&z->mu);
    free(z->parked);
    free(z);
}
