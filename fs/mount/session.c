#include "fs/mount/session.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/daemon.h"
#include "base/disk_watch.h"
#include "base/log.h"
#include "base/priority.h"
#include "base/thread.h"
#include "fs/api/api.h"
#include "fs/api/control_socket.h"
#include "fs/api/prometheus.h"
#include "fs/mount/frontend.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/handover.h"
#include "fs/mount/invalidator.h"
#include "fs/mount/loop.h"
#include "fs/mount/mount.h"
#include "fs/mount/newest_state.h"
#include "fs/mount/ops.h"
#include "fs/mount/parking.h"
#include "fs/mount/redo_tokens.h"
#include "fs/mount/resume.h"
#include "fs/mount/server_maintenance.h"
#include "fs/mount/supervisor.h"
#include "fs/node/mountpoint.h"
#include "fs/node/stop_signals.h"
#include "fs/postgres/fenced_servers.h"
#include "fs/tree/scratch.h"

/* The kernel reads ahead 128 KiB unless told otherwise. Several requests at once keep the mount
 * busy while the reader copies. Data from elsewhere has a read-ahead of its own, and costs more if
 * it isn't needed. */
#define READAHEAD_KIB        4096
#define REMOTE_READAHEAD_KIB 1024

/* --- the session ----------------------------------------------------------------------------- */

/* The last message of libfuse in this thread, for the text of a failure. */
static _Thread_local char fuse_said[512];

static void note_fuse_log(enum fuse_log_level level, const char *fmt, va_list ap)
{
    char text[sizeof(fuse_said)], *at = text;

    vsnprintf(text, sizeof(text), fmt, ap);
    text[strcspn(text, "\n")] = '\0';
    if (strncmp(at, "fuse: ", 6) == 0)
        at += 6;
    snprintf(fuse_said, sizeof(fuse_said), "%s", at);
    pfs_log(level <= FUSE_LOG_ERR ? PFS_LOG_WARN : PFS_LOG_DEBUG, "fuse", "%s", at);
}

static int fail_fuse(const char *what, const char *object)
{
    return pfs_fail(PFS_EIO, "%s %s: %s", what, object,
                    fuse_said[0] ? fuse_said : "see fusermount3's message above");
}

static int new_session(struct pfs_mount *m)
{
    char *list = NULL, *argv[] = {"pagefs", "-o", NULL, NULL};
    struct fuse_args args = {.argc = 3, .argv = argv};
    int err = pfs_mount_options_for_fuse(m->node->opt, geteuid() == 0, &list);

    if (err)
        return err;
    argv[2] = list;
    m->se = fuse_session_new(&args, &pfs_mount_ops, sizeof(pfs_mount_ops), m);
    if (!m->se)
        err = fail_fuse("mount options", list);
    fuse_opt_free_args(&args);
    free(list);
    return err;
}

static int mount_session(struct pfs_mount *m)
{
    char inherited[32], device[32];
    bool uring;

    snprintf(inherited, sizeof(inherited), "/dev/fd/%d", pfs_supervisor_fd(PFS_HELD_FUSE));
    if (access("/dev/fuse", F_OK) != 0 && !pfs_mountpoint_is_fd(m->node->opt->mountpoint))
        return pfs_fail(PFS_ENOENT, "/dev/fuse: %s (is the kernel module loaded? modprobe fuse)",
                        strerror(errno));
    if (fuse_session_mount(m->se, m->node->opt->resumes ? inherited : m->node->opt->mountpoint) !=
        0)
        return fail_fuse("mounting on", m->node->opt->mountpoint);
    pfs_invalidator_attach(fuse_session_fd(m->se));
    uring = !m->node->opt->no_uring && !m->node->opt->supervise &&
            pfs_mountpoint_device(m->node->opt->mountpoint, device, sizeof(device)) &&
            pfs_invalidator_allow_uring(device);
    m->handles.connection = fuse_session_fd(m->se);
    return pfs_wire_attach(m->se, uring,
                           geteuid() == 0 && pfs_scratch_is_on(m->trees.config.scratch));
}

static int shake_hands(struct pfs_mount *m)
{
    const int err = pfs_wire_shake_hands(m->se);

    return err == PFS_EIO ? fail_fuse("starting the mount on", m->node->opt->mountpoint) : err;
}

/* Make sequential reads of a large file take few requests. Best effort: only root may set this. */
static void set_readahead(const char *device, int kib)
{
    char path[96], text[16];
    int fd, len;

    snprintf(path, sizeof(path), "/sys/class/bdi/%s/read_ahead_kb", device);
    fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    len = snprintf(text, sizeof(text), "%d\n", kib);
    if (write(fd, text, (size_t)len) != len)
        pfs_log_debug("mount", "%s: %s", path, strerror(errno));
    close(fd);
}

/* What serves commands and notifies the kernel while requests are answered. */
struct services {
    struct pfs_mount *m;
    struct pfs_control *control, *delegated;
    pthread_t main, stopper;
    atomic_bool loop_ended;
};

/* Whether no other mount uses the volume's directory. */
static bool has_dir(const struct pfs_mount *m)
{
    return !m->node->opt->readonly || m->node->served;
}

static int start_services(struct services *s)
{
    int err = pfs_notifier_start(s->m);
    char device[32];

    if (!err)
        pfs_newest_state_begin(s->m);
    if (!err && has_dir(s->m) && pfs_control_start(s->m->node, NULL, &s->control) != 0)
        pfs_log_warn("mount", "no control socket, so `pagefs status` will show less: %s",
                     pfs_err_message());
    if (s->control && geteuid() == 0 &&
        pfs_mountpoint_device(s->m->node->opt->mountpoint, device, sizeof(device)) &&
        pfs_control_start(s->m->node, device, &s->delegated) != 0)
        pfs_log_info("mount", "`pagefs allow` has no effect here: %s", pfs_err_message());
    if (s->control)
        pfs_server_maintenance_start(s->m->node);
    return err;
}

/* A notification to the kernel may wait for a request, and that request for a quorum. From now on,
 * such waits have a time limit. */
static void stop_services(struct services *s)
{
    pfs_node_ending(s->m->node);
    pfs_redo_stop();
    pfs_newest_state_end(s->m);
    pfs_server_maintenance_stop();
    pfs_control_stop(s->delegated);
    pfs_control_stop(s->control);
    pfs_notifier_stop(s->m);
}

/* End the loop when the node is stopped, and in any case the services. If it is stopped, they end
 * first, since they may wait for a request. */
static void *stop_when_asked(void *arg)
{
    struct services *s = arg;

    (void)pfs_node_wait(s->m->node);
    stop_services(s);
    fuse_session_exit(s->m->se);
    /* The loop checks the session and then sleeps. A signal between the two has no effect, so it is
     * sent repeatedly. */
    while (!s->loop_ended) {
        pthread_kill(s->main, PFS_WAKE_SIGNAL);
        nanosleep(&(struct timespec){.tv_nsec = 5 * 1000 * 1000}, NULL);
    }
    return NULL;
}

/* The kernel has accepted the mount: find its device, and pass it to the supervisor, if any. */
static int settle_in(struct pfs_mount *m, int control_fd, char device[32])
{
    const int fds[PFS_HELD_LIMIT] = {[PFS_HELD_FUSE] = fuse_session_fd(m->se),
                                     [PFS_HELD_LOCK] = pfs_volume_dir_lock_fd(m->node->volume_dir),
                                     [PFS_HELD_CONTROL] = control_fd};

    if (m->node->opt->resumes) {
        strcpy(device, pfs_handover->device);
        return pfs_supervisor_resumed();
    }
    if (pfs_mountpoint_device(m->node->opt->mountpoint, device, 32))
        set_readahead(device,
                      m->node->remote || m->node->served ? REMOTE_READAHEAD_KIB : READAHEAD_KIB);
    if (pfs_handover)
        strcpy(pfs_handover->device, device);
    return pfs_supervisor_ready(fds);
}

/* Serve the mount, from the first request to the last. */
static int serve(struct pfs_mount *m, pfs_mount_ready_cb *ready, void *ctx)
{
    const char *mountpoint = m->node->opt->mountpoint;
    struct services services = {.m = m, .main = pthread_self()};
    char device[32] = "";
    int control_fd;
    int err = m->node->opt->resumes ? shake_hands(m) : 0; /* the notifier may have work at once */

    if (!err)
        err = start_services(&services);
    if (err)
        return err;
    control_fd = fcntl(pfs_control_fd(services.control), F_DUPFD_CLOEXEC, 0); /* a stop closes it */
    err = pfs_thread_start(&services.stopper, "stopper", stop_when_asked, &services);
    if (err) {
        close(control_fd);
        stop_services(&services);
        pfs_notifier_release(m);
        return err;
    }
    err = shake_hands(m);
    if (!err)
        err = settle_in(m, control_fd, device);
    if (err)
        pfs_supervisor_failed(err);
    close(control_fd);
    if (!err && !fuse_session_exited(m->se)) {
        pfs_fenced_servers_watch(fuse_session_fd(m->se), device);
        pfs_log_info("mount", "volume %s is mounted on %s", m->node->opt->volume, mountpoint);
        pfs_parking_start(m, device);
        if (ready)
            ready(ctx);
        err = pfs_loop_run(m->se, m->node->opt->threads, m->node->opt->spin_us,
                           !m->node->opt->no_awake);
        pfs_fenced_servers_watch(-1, device);
    } else if (!err) {
        err = pfs_fail(PFS_ECANCELED, "stopped by a signal before it was ready");
    }
    pfs_volume_dir_set_leaving(m->node->volume_dir);
    services.loop_ended = true;
    pfs_node_ending(m->node);
    pthread_join(services.stopper, NULL);
    pfs_parking_await_empty();
    pfs_parking_stop();
    pfs_invalidator_stop(); /* its descriptor would keep the connection */
    pfs_supervisor_ending();
    fuse_session_unmount(m->se);
    /* libfuse only ends connections that it has made; it closes this descriptor later. */
    if (m->node->opt->resumes)
        dup3(pfs_volume_dir_fd(m->node->volume_dir), fuse_session_fd(m->se), O_CLOEXEC);
    if (device[0] && !pfs_supervisor_dir()) /* there, the dead mount guards its mountpoint */
        pfs_mountpoint_detach_dead(mountpoint, device);
    pfs_notifier_release(m);
    return err;
}

static int mount_and_serve(struct pfs_mount *m, pfs_mount_ready_cb *ready, void *ctx)
{
    int err = new_session(m);

    if (err)
        return err;
    /* First, so that whoever sees the mount can also find its daemon. */
    if (has_dir(m))
        err = pfs_volume_dir_set_holder(m->node->volume_dir, m->node->opt->mountpoint);
    if (!err)
        err = mount_session(m);
    if (!err)
        err = serve(m, ready, ctx);
    else
        fuse_session_unmount(m->se);
    pfs_invalidator_stop();
    fuse_session_destroy(m->se);
    return err;
}

/* --- from start to end ------------------------------------------------------------------------ */

static int run(struct pfs_mount *m, pfs_mount_ready_cb *ready, void *ctx)
{
    struct pfs_node *node = m->node;
    struct pfs_metrics_http *metrics = NULL;
    struct pfs_disk_watch watch = {.dir = node->opt->volume, .problems = node->problems};
    char why[1024];
    bool replicated;
    int close_err, err = pfs_node_become(node, node->opt->served     ? PFS_NODE_COMPUTE
                                               : node->opt->readonly ? PFS_NODE_READER
                                                                     : PFS_NODE_EMBEDDED);

    if (err)
        return err;
    replicated = node->safekeepers != NULL;
    pfs_unmount_result_init(&m->outcome);
    pfs_relative_init(&m->relative);
    pthread_mutex_init(&m->rmdirs.mu, NULL);
    err = pfs_prometheus_start(node, &metrics);
    if (!err && metrics && !node->opt->readonly) /* other mounts notice at their next write */
        err = pfs_disk_watch_start(&watch);
    if (!err)
        err = mount_and_serve(m, ready, ctx);
    if (err)
        pfs_supervisor_failed(err);
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    (void)pfs_disk_watch_stop(&watch, 0); /* closing the node tells whether anything is lost */
    pfs_metrics_http_stop(metrics);
    pthread_mutex_destroy(&m->rmdirs.mu);
    pfs_relative_release(&m->relative);
    close_err = pfs_node_become(node, PFS_NODE_CLOSED);
    pfs_unmount_result_send(&m->outcome, close_err);
    if (err) /* the user wants to know what failed first */
        return pfs_fail(err, "%s", why);
    if (!close_err)
        pfs_log_info("mount", "volume %s is unmounted, all of it is on %s", node->opt->volume,
                     replicated ? "a quorum of its safekeepers" : "disk");
    return close_err;
}

int pfs_mount_run(const struct pfs_mount_options *opt, pfs_mount_ready_cb *ready, void *ctx)
{
    struct pfs_mount m = {0};
    const struct pfs_node_config config = {.opt = opt,
                                           .frontend = &pfs_mount_frontend,
                                           .frontend_ctx = &m,
                                           .trees = &m.trees.config,
                                           .request = pfs_api_serve,
                                           .change = pfs_api_change,
                                           .tell = pfs_daemon_tell,
                                           .handover = pfs_resume_handover(opt)};
    struct pfs_stop_signals signals;
    int err;

    pfs_stop_signals_block();
    fuse_set_log_func(note_fuse_log);
    pfs_mount_trees_init(&m.trees, opt);
    err = pfs_invalidator_start();
    if (!err)
        err = pfs_node_open(&config, PFS_NODE_CLOSED, &m.node);
    if (!err && pfs_handover)
        pfs_problems_raise(m.node->problems, PFS_PROBLEM_JOURNAL, &pfs_handover->unfit);
    if (!err)
        err = pfs_stop_signals_start(&signals, m.node);
    if (!err) {
        if (!opt->no_priority)
            pfs_priority_start(PFS_PRIORITY_NORMAL);
        err = run(&m, ready, ctx);
        pfs_priority_stop();
        pfs_stop_signals_end(&signals);
    }
    pfs_invalidator_stop();
    (void)pfs_node_close(m.node);
    pfs_mount_trees_release(&m.trees);
    return err;
}
