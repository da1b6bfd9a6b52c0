#include "apps/csi/csi_mounts.h"

#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/csi/csi_mount_dir.h"
#include "apps/csi/csi_mount_keeper.h"
#include "apps/csi/csi_mount_metrics.h"
#include "apps/csi/csi_mount_spares.h"
#include "apps/csi/csi_mount_steps.h"
#include "base/beneath.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "fs/api/api.h"
#include "fs/api/control_client.h"
#include "fs/api/control_socket.h"
#include "fs/mount/handover_dir.h"

#define KEEPER_NS (10 * PFS_NS_PER_S) /* how long a call waits for a keeper to appear */
#define POLL_MS   50
#define STATUS_S  3

static const struct csi_driver *driver;

static bool is_keeper(void)
{
    return driver->roles & CSI_ROLE_MOUNTS;
}

/* --- starting and ending ---------------------------------------------------------------------- */

/* Leaves *reply NULL if that keeper isn't ready, or ends first. */
static int ask_keeper(unsigned number, const char *line, json_t **reply)
{
    const int dir = open(csi_keeper_dir(number).s, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int fd = -1, err = dir < 0 ? PFS_ENOENT : pfs_control_ask(dir, line, STATUS_S, &fd);

    pfs_close_quietly(dir);
    if (err)
        return 0;
    while (!err && poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, POLL_MS) != 1)
        err = pfs_canceled();
    if (err)
        close(fd);
    else if (pfs_control_answer(fd, reply))
        *reply = NULL;
    return err;
}

/* Takes the request, which can be repeated. */
static int ask_keepers(json_t *request)
{
    const uint64_t until_ns = pfs_mono_ns() + KEEPER_NS;
    char *line = json_dumps(request, JSON_COMPACT);
    json_t *reply = NULL;
    int err = line && strlen(line) < PFS_CONTROL_LINE_MAX - 1
                  ? 0
                  : pfs_fail(PFS_EINVAL, "the target or the options are too long, or not UTF-8");

    while (!err && !reply) {
        unsigned numbers[CSI_KEEPERS_MAX];
        const unsigned n = csi_keepers(numbers);

        for (unsigned i = 0; i < n && !err && !reply; i++)
            err = ask_keeper(numbers[i], line, &reply);
        if (!err && !reply)
            err = pfs_mono_ns() < until_ns
                      ? pfs_cancel_sleep(POLL_MS * PFS_NS_PER_S / 1000)
                      : pfs_fail(PFS_EAGAIN,
                                 "no pagefs-csi --role mounts with the state directory %s is ready "
                                 "on this node: look at its pod",
                                 driver->state_dir);
    }
    if (!err)
        err = pfs_api_take_error(&reply);
    json_decref(reply);
    json_decref(request);
    free(line);
    return err;
}

/* Otherwise the pod would get the bare directory, and write to the node's disk. */
static int check_propagation(const char *target)
{
    struct csi_mount_stack stack;
    json_t *record;
    int err = csi_mount_record_read(csi_mount_dir_of(target).s, &record);

    if (!err)
        err = csi_mount_stack(pfs_json_string(record, "mountpoint"), &stack);
    json_decref(record);
    if (err || stack.top != CSI_TOP_NOTHING)
        return err ? PFS_EIO : 0;
    (void)!csi_mount_end(target);
    return pfs_fail(PFS_EIO,
                    "the mount on %s didn't appear outside of its pod: the kubelet's directory "
                    "needs mountPropagation Bidirectional in the role mounts, and HostToContainer "
                    "in the role node",
                    target);
}

int csi_mount_start(const struct csi_mount *mount)
{
    int err;

    if (is_keeper())
        return csi_step_start(mount, driver->mount_options);
    err =
        ask_keepers(json_pack("{s:s, s:s, s:s, s:s, s:s*, s:o*}", "op", "start", "target",
                              mount->target, "url", mount->url, "options", mount->options, "shared",
                              driver->mount_options, "note", json_deep_copy(mount->note)));
    if (err)
        return err;
    (void)csi_spares_hold(csi_mount_dir_of(mount->target).s);
    return check_propagation(mount->target);
}

int csi_mount_end(const char *target)
{
    return is_keeper() ? csi_step_end(target)
                       : ask_keepers(json_pack("{s:s, s:s}", "op", "end", "target", target));
}

/* --- finding ---------------------------------------------------------------------------------- */

static void set_state(struct csi_mount *m, enum csi_mount_state state, const char *why)
{
    m->state = state;
    snprintf(m->why, sizeof(m->why), "%.1000s", why);
}

static void ask_status(const char *dir, struct csi_mount *m)
{
    const int volume = open(pfs_path("%s/local", dir).s, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const json_t *problem;
    int fd;

    if (volume < 0 || pfs_control_ask(volume, "status", STATUS_S, &fd) ||
        pfs_control_answer(fd, &m->status)) {
        m->status = NULL;
        set_state(m, CSI_MOUNT_PAUSED, "the mount doesn't answer");
    }
    pfs_close_quietly(volume);
    problem = json_array_get(json_object_get(m->status, "problems"), 0);
    if (problem)
        snprintf(m->why, sizeof(m->why), "%s. %s", pfs_json_string(problem, "text"),
                 pfs_json_string(problem, "advice"));
}

static int find_state(const char *dir, struct csi_mount *m)
{
    struct csi_mount_stack stack;
    const int err = csi_mount_stack(pfs_json_string(m->record, "mountpoint"), &stack);

    if (err)
        return err;
    if (stack.top == CSI_TOP_NOTHING)
        return pfs_fail(PFS_ENOENT, "nothing is mounted on %s", m->target);
    if (*pfs_handover_note(dir, "fenced").s)
        set_state(m, CSI_MOUNT_FENCED,
                  "another mount has taken the branch over, or it is gone: delete the pod");
    else if (stack.top == CSI_TOP_PAGEFS && pfs_handover_locker(dir, "ready"))
        set_state(m, CSI_MOUNT_SERVING, "");
    else if (stack.top == CSI_TOP_PAGEFS && csi_spares_hold(dir) != PFS_ENOENT)
        set_state(m, CSI_MOUNT_PAUSED, "the mount waits for a process to continue it");
    else
        set_state(m, CSI_MOUNT_DEAD,
                  pfs_path("the mount has died, and isn't mounted again yet: %s",
                           pfs_handover_failure(dir) ? pfs_err_message() : "see the log")
                      .s);
    return 0;
}

static int find_in(const char *dir, struct csi_mount *out)
{
    int err;

    *out = (struct csi_mount){0};
    if ((err = csi_mount_record_read(dir, &out->record)))
        return err;
    out->target = pfs_json_string(out->record, "target");
    out->url = pfs_json_string(out->record, "url");
    out->options = pfs_json_string(out->record, "options");
    out->note = json_object_get(out->record, "note");
    return find_state(dir, out);
}

int csi_mount_find(const char *target, bool ask, struct csi_mount *out)
{
    const struct pfs_path dir = csi_mount_dir_of(target);
    const int err = find_in(dir.s, out);

    if (!err && ask && out->state == CSI_MOUNT_SERVING)
        ask_status(dir.s, out);
    return err == PFS_ENOENT ? pfs_fail(err, "no volume is mounted on %s", target) : err;
}

void csi_mount_release(struct csi_mount *mount)
{
    json_decref(mount->status);
    json_decref(mount->record);
    *mount = (struct csi_mount){0};
}

struct walk {
    int (*cb)(void *ctx, const struct csi_mount *mount);
    void *ctx;
};

static int visit(void *ctx, const char *dir)
{
    const struct walk *walk = ctx;
    struct csi_mount mount;
    int err = find_in(dir, &mount);

    err = !err ? walk->cb(walk->ctx, &mount) : err == PFS_ENOENT ? 0 : err;
    csi_mount_release(&mount);
    return err;
}

int csi_mount_each(int (*cb)(void *ctx, const struct csi_mount *mount), void *ctx)
{
    return csi_mount_dirs(visit, &(struct walk){cb, ctx});
}

/* --- the part --------------------------------------------------------------------------------- */

static int start(struct csi_driver *d, void **ctx)
{
    const int err = csi_mount_root_open(d);

    (void)ctx;
    driver = d;
    return err ? err : is_keeper() ? csi_keeper_start(d) : csi_spares_start("node");
}

static void stop(void *ctx)
{
    (void)ctx;
    if (is_keeper())
        csi_keeper_stop();
    else
        csi_spares_stop();
}

static bool unhealthy(void *ctx, char *why, size_t size)
{
    (void)ctx;
    return is_keeper() && csi_keeper_unhealthy(why, size);
}

static void metrics(void *ctx, FILE *f)
{
    (void)ctx;
    if (!is_keeper())
        return;
    csi_keeper_metrics(f);
    csi_mount_metrics(f);
}

const struct csi_part csi_mounts_part = {.roles = CSI_ROLE_NODE | CSI_ROLE_MOUNTS,
                                         .start = start,
                                         .stop = stop,
                                         .unhealthy = unhealthy,
                                         .metrics = metrics};
