#include "pg/policy/lazy_start.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/progress.h"
#include "fs/postgres/redo/redo_worker.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/pending_timeline.h"
#include "pg/config/cluster_config.h"
#include "pg/policy/quick_recovery.h"
#include "pg/policy/stale_views.h"
#include "pg/policy/subscriptions.h"

#define WAL_MIN_BYTES (16 << 20) /* less is replayed about as fast as a redo process starts */
#define DRAIN_AFTER_S 10         /* busy CPUs are left to the first queries */
#define POLL_MS       50
#define RELEASE_MS    60000

enum lazy_mode { OFF, ON, ALWAYS, REQUIRE, MODES };

static int find_mode(const struct pfs_pg_settings *given, enum lazy_mode *out)
{
    static const char *const names[MODES] = {"off", "on", "always", "require"};
    const char *setting = pfs_pg_settings_find(given, PFS_PG_LAZY_REDO);
    const char *text = setting ? setting : getenv(PFS_PG_LAZY_REDO_VARIABLE);

    for (*out = OFF; *out < MODES; ++*out)
        if (strcasecmp(text && *text ? text : "on", names[*out]) == 0)
            return 0;
    return pfs_fail(PFS_EINVAL, "%s must be on, off, always or require, not '%s'",
                    setting ? PFS_PG_LAZY_REDO : PFS_PG_LAZY_REDO_VARIABLE, text);
}

/* --- asking ----------------------------------------------------------------------------------- */

static int check_suits(const struct pfs_pg_lazy_start *l, const struct pfs_pg_cluster *c)
{
    if (pfs_pg_recovery_has_user_settings(l->given) || pfs_pg_timeline_is_pending(c->data))
        return pfs_fail(PFS_ENOTSUP, "it has settings for recovery or archiving");
    if (pfs_pg_subscriptions_are_stored(c))
        return pfs_fail(PFS_ENOTSUP, "its subscriptions must be disconnected first");
    if (l->changes_foreign_servers)
        return pfs_fail(PFS_ENOTSUP, "its foreign servers must be dealt with first");
    if (pfs_pg_views_are_stale(c))
        return pfs_fail(PFS_ENOTSUP, "its materialized views must be refreshed first");
    return 0;
}

/* The kernel chooses an abstract address. */
static int listen_for_mount(struct pfs_redo_options *options, int *fd)
{
    struct sockaddr *address = (struct sockaddr *)&options->address;

    options->address.sun_family = AF_UNIX;
    options->address_bytes = sizeof(options->address);
    *fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (*fd < 0 || bind(*fd, address, sizeof(sa_family_t)) != 0 || listen(*fd, 4) != 0 ||
        getsockname(*fd, address, &options->address_bytes) != 0)
        return pfs_fail_errno(errno, "creating a socket");
    return 0;
}

/* The mount has connected when the ioctl returns, also if it only has a reason to refuse. */
static int send_options(struct pfs_pg_lazy_start *l, struct pfs_pg_cluster *c,
                        struct pfs_redo_options *options)
{
    struct stat data;
    int listener = -1, errnum, err = 0;

    if (stat(c->data, &data) != 0 || getentropy(&options->secret, sizeof(options->secret)) != 0)
        return pfs_fail_errno(errno, "%s", c->data);
    options->data_st_ino = data.st_ino;
    options->thread = gettid();
    if (!c->sandbox.pin)
        err = pfs_pg_open_as_owner(c->data, "PG_VERSION", O_RDONLY, &c->sandbox.pin);
    if (!err && !(err = listen_for_mount(options, &listener))) {
        errnum = ioctl(c->sandbox.pin, PFS_IOCTL_REDO_ASK, options) == 0 ? EPROTO : errno;
        l->mount_fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
        if (l->mount_fd < 0)
            err = pfs_fail_errno(errnum, "the mount doesn't offer it here");
    }
    pfs_close_quietly(listener);
    return err;
}

static int await_offer(struct pfs_pg_lazy_start *l, uint64_t secret)
{
    struct pollfd mount = {.fd = l->mount_fd, .events = POLLIN};
    struct pfs_progress progress;
    struct pfs_buf message;
    int type = 0;

    pfs_progress_start(&progress, true);
    while (!type && poll(&mount, 1, POLL_MS) <= 0) {
        pfs_progress_waiting(&progress, "the mount to read the WAL");
        if (pfs_is_canceled())
            type = pfs_fail(PFS_ECANCELED, "interrupted");
    }
    pfs_progress_clear(&progress);
    pfs_buf_init(&message, PFS_REDO_MESSAGE_MAX);
    if (!type)
        type = pfs_redo_receive(l->mount_fd, &message);
    if (type == PFS_REDO_OFFER && message.len == sizeof(l->offer))
        memcpy(&l->offer, message.data, sizeof(l->offer));
    pfs_buf_release(&message);
    if (type < 0)
        return type;
    return l->offer.secret == secret
               ? 0
               : pfs_fail(PFS_ENOTSUP, "the mount didn't offer lazy recovery");
}

int pfs_pg_lazy_ask(struct pfs_pg_lazy_start *l, struct pfs_pg_cluster *c)
{
    struct pfs_redo_options options = {.drain_after_s = l->is_kept ? DRAIN_AFTER_S : 0};
    enum lazy_mode mode;
    int err = find_mode(l->given, &mode);

    if (err || mode == OFF)
        return err;
    l->is_required = mode == REQUIRE;
    options.wal_min_bytes = mode == ON ? WAL_MIN_BYTES : 0;
    err = check_suits(l, c);
    if (!err)
        err = send_options(l, c, &options);
    if (!err)
        err = await_offer(l, options.secret);
    c->sandbox.is_token = !err;
    if (!err || err == PFS_ECANCELED)
        return err;
    pfs_pg_lazy_release(l);
    return l->is_required ? pfs_context(PFS_ENOTSUP, "this state can't be recovered lazily") : 0;
}

/* --- the worker ------------------------------------------------------------------------------- */

struct worker_order {
    struct pfs_pg_cluster cluster; /* first, since that is what the child is given */
    struct pfs_redo_setup setup;
    int mount_fd;
};

static int fork_worker(const struct pfs_pg_cluster *c)
{
    const struct worker_order *order = (const struct worker_order *)c;

    /* The worker outlives this command, and must not inherit its sources of cancellation. */
    const unsigned ignored = pfs_cancel_ignore(PFS_CANCEL_SIGNALS | PFS_CANCEL_CALLBACK);
    const int err = pfs_redo_worker_fork(&order->setup, order->mount_fd);

    pfs_cancel_restore(ignored);
    return err;
}

/* Whether hints are logged decides which LSN a redo gives to a page that becomes all-visible. */
static int find_logs_hints(const struct pfs_pg_lazy_start *l, const struct pfs_pg_cluster *c,
                           bool *out)
{
    char value[8] = "on";
    const int err = pfs_control_image_has_checksums(&l->offer.control)
                        ? 0
                        : pfs_pg_cluster_setting(c, "wal_log_hints", value, sizeof(value));

    *out = strcmp(value, "on") == 0;
    return err;
}

/* The mark comes first, so that no state has a lazily redone page without it. */
static int add_mark(struct pfs_pg_lazy_start *l, const struct pfs_pg_cluster *c)
{
    struct stat st;

    if (lstat(pfs_path("%s/" PFS_PG_LAZY_MARK, c->data).s, &st) == 0)
        l->earlier_marks_bytes = st.st_size;
    return pfs_pg_append_as_owner(c, PFS_PG_LAZY_MARK,
                                  pfs_path("%s\n", pfs_lsn_print(l->offer.state).s).s);
}

int pfs_pg_lazy_start_worker(struct pfs_pg_lazy_start *l, const struct pfs_pg_cluster *c)
{
    struct worker_order order = {*c, {c->bindir, c->version, false, l->offer}, l->mount_fd};
    int err;

    if (!c->sandbox.is_token)
        return 0;
    err = find_logs_hints(l, c, &order.setup.logs_hints);
    if (!err && l->is_kept)
        err = add_mark(l, c);
    if (!err)
        err = pfs_pg_owner_run(&order.cluster, fork_worker);
    pfs_pg_lazy_release(l);
    return err;
}

int pfs_pg_lazy_confirm(const struct pfs_pg_cluster *c)
{
    if (ioctl(c->sandbox.pin, PFS_IOCTL_REDO_WAS_CLAIMED) == 0)
        return 0;
    return pfs_fail(PFS_ENOTSUP, "this state can't be recovered lazily: see the mount's log");
}

/* --- after a failure -------------------------------------------------------------------------- */

static int remove_mark(const struct pfs_pg_lazy_start *l, const struct pfs_pg_cluster *c)
{
    int fd, err;

    if (l->earlier_marks_bytes == 0)
        return pfs_pg_remove_as_owner(c, PFS_PG_LAZY_MARK);
    pfs_pg_owner_begin(c);
    err = pfs_pg_open_as_owner(c->data, PFS_PG_LAZY_MARK, O_WRONLY, &fd);
    pfs_pg_owner_end();
    if (err)
        return err;
    if (ftruncate(fd, l->earlier_marks_bytes) != 0)
        err = pfs_fail_errno(errno, "%s/" PFS_PG_LAZY_MARK, c->data);
    close(fd);
    return err;
}

/* The kernel releases the token some time after the server's last process has closed it. */
static int await_release(int file_fd)
{
    const uint64_t until_ms = pfs_mono_ms() + RELEASE_MS;

    while (ioctl(file_fd, PFS_IOCTL_REDO_IS_OVER) != 0 && errno == EBUSY) {
        if (pfs_is_canceled())
            return pfs_fail(PFS_ECANCELED, "interrupted");
        if (pfs_mono_ms() > until_ms)
            return pfs_fail(PFS_EBUSY, "processes of the server that has failed are still running: "
                                       "end them, and start it again");
        pfs_pg_pause();
    }
    return 0;
}

/* Without a redone page there is nothing to check, and a check would fail as this start has. */
int pfs_pg_lazy_withdraw(const struct pfs_pg_lazy_start *l, struct pfs_pg_cluster *c)
{
    const bool is_unused = ioctl(c->sandbox.pin, PFS_IOCTL_REDO_IS_UNUSED) == 0;
    int pin, err = pfs_pg_open_as_owner(c->data, "PG_VERSION", O_RDONLY, &pin);

    if (err)
        return err;
    close(c->sandbox.pin);
    c->sandbox.pin = pin;
    c->sandbox.is_token = false;
    err = await_release(pin);
    return !err && l->is_kept && is_unused ? remove_mark(l, c) : err;
}

void pfs_pg_lazy_release(struct pfs_pg_lazy_start *l)
{
    if (l->mount_fd > 0)
        close(l->mount_fd);
    l->mount_fd = 0;
}
