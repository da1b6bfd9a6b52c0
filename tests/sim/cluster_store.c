/* The object store: a directory, at the end of a network. A request takes time on its way there and
 * back, and is carried out in one step. If the way back is cut, the caller doesn't learn that.
 * A machine's puts share the bandwidth of its link. The put of a piece of journal may be carried
 * out again, or only, much later. */
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "objstore/objstore_impl.h"
#include "tests/sim/cluster_os.h"

#define PACKETS_PER_S 5 /* in which a limited link carries data */

static const struct pfs_objstore_ops *dir_ops;

/* When a call gives up if it makes no progress from now on. */
static uint64_t limit_of(const struct pfs_obj_call *call)
{
    if (call->deadline_ns)
        return call->deadline_ns;
    return os->now_ns + (call->patience_ns ? call->patience_ns : os->store_timeout_ns);
}

/* Send the body of a put. Progress extends the limit only for a call with patience_ns. */
static int upload(const struct pfs_obj_call *call, uint64_t len)
{
    struct os_machine *m = &os->machines[os_self->machine];
    uint64_t until_ns = limit_of(call);

    while (len > 0 && m->upload_bytes_per_s) {
        const uint64_t part = pfs_min64(len, m->upload_bytes_per_s / PACKETS_PER_S);

        if (pfs_obj_canceled(call))
            return pfs_fail(PFS_ECANCELED, "the upload was canceled");
        if (os->now_ns >= until_ns)
            return pfs_fail(PFS_EUNKNOWN, "the upload has timed out");
        if (os->blocked[os_self->machine][OS_CONTROL]) {
            os_sleep(SEC / PACKETS_PER_S);
            continue;
        }
        m->link_busy_ns =
            pfs_max64(m->link_busy_ns, os->now_ns) + part * SEC / m->upload_bytes_per_s;
        os_wait(NULL, m->link_busy_ns);
        len -= part;
        if (call->patience_ns)
            until_ns = limit_of(call);
    }
    return 0;
}

static int travel(const struct pfs_obj_call *call, unsigned from, unsigned to)
{
    const uint64_t until_ns = limit_of(call);

    os_step();
    os_sleep(os_span(os->latency_ns, 20 * os->latency_ns) +
             os_below(os->machines[os_self->machine].slow_ns + 1));
    while (os->blocked[from][to]) {
        if (pfs_obj_canceled(call))
            return PFS_ECANCELED;
        if (os->now_ns >= until_ns)
            return pfs_fail(PFS_EIO, "the store doesn't answer");
        os_sleep(200 * MS);
    }
    return 0;
}

static int arrive(const struct pfs_obj_call *call)
{
    const int err = travel(call, os_self->machine, OS_CONTROL);

    os_atomic = !err;
    return err;
}

/* lost: the error if the answer doesn't come. */
static int come_back(const struct pfs_obj_call *call, int result, int lost)
{
    int err;

    os_atomic = false;
    err = travel(call, OS_CONTROL, os_self->machine);
    return err ? pfs_fail(err == PFS_EIO ? lost : err, "the store's answer hasn't come") : result;
}

/* A put of this process that is still on its way. */
static struct {
    char name[PFS_OBJ_NAME_MAX + 1];
    void *data; /* NULL: there is none */
    size_t len;
} late;

static bool delay_put(const char *name, const void *data, size_t len, enum pfs_obj_if cond)
{
    if (late.data || cond != PFS_OBJ_IF_ABSENT || !strstr(name, "/journal/") || !os_one_in(2))
        return false;
    os_say("FAULT a put of %s will arrive late", name);
    strcpy(late.name, name);
    late.data = memcpy(malloc(len + 1), data, len);
    late.len = len;
    return true;
}

static void deliver_late_put(struct pfs_objstore *store, const struct pfs_obj_call *call)
{
    if (!late.data || !os_one_in(8))
        return;
    os_say("the late put of %s arrives", late.name);
    (void)!dir_ops->put(store, call, late.name, late.data, late.len, PFS_OBJ_IF_ABSENT, NULL,
                        &(struct pfs_obj_info){0});
    free(late.data);
    late.data = NULL;
}

static int put(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
               const void *data, size_t len, enum pfs_obj_if cond, const char *etag,
               struct pfs_obj_info *info)
{
    struct os_machine *m = &os->machines[os_self->machine];
    bool loses_reply, is_late;
    int err = upload(call, len);

    if (!err)
        err = arrive(call);
    if (err)
        return err;
    deliver_late_put(store, call);
    loses_reply = m->loses_reply_in && --m->loses_reply_in == 0;
    /* A late put without a reply hasn't taken effect yet; one with a reply is a duplicate. */
    is_late = (loses_reply || os_one_in(8)) && delay_put(name, data, len, cond);
    if (!is_late || !loses_reply)
        err = dir_ops->put(store, call, name, data, len, cond, etag, info);
    err = come_back(call, err, PFS_EUNKNOWN);
    if (loses_reply) {
        os_say("FAULT the reply to the put of %s is lost", name);
        m->lost_reply_ns = os->now_ns;
        return pfs_fail(PFS_EUNKNOWN, "the store's answer was lost");
    }
    return err;
}

static int get(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
               uint64_t off, uint64_t len, struct pfs_buf *out, struct pfs_obj_info *info)
{
    const int err = arrive(call);

    return err ? err
               : come_back(call, dir_ops->get(store, call, name, off, len, out, info), PFS_EIO);
}

static int head(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                struct pfs_obj_info *info)
{
    const int err = arrive(call);

    return err ? err : come_back(call, dir_ops->head(store, call, name, info), PFS_EIO);
}

static int list(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *prefix,
                const char *after, pfs_obj_list_cb *cb, void *ctx)
{
    const int err = arrive(call);

    os_atomic = false; /* cb may do anything */
    return err ? err : come_back(call, dir_ops->list(store, call, prefix, after, cb, ctx), PFS_EIO);
}

static int remove_some(struct pfs_objstore *store, const struct pfs_obj_call *call,
                       const char *const *names, unsigned n)
{
    const int err = arrive(call);

    return err ? err : come_back(call, dir_ops->remove(store, call, names, n), PFS_EIO);
}

WRAP(int, pfs_obj_dir_open, const char *path, const struct pfs_obj_options *options,
     struct pfs_objstore **out)
{
    static struct pfs_objstore_ops ops;
    const int err = REAL(pfs_obj_dir_open)(path, options, out);

    if (err)
        return err;
    dir_ops = (*out)->ops;
    ops = *dir_ops;
    ops.put = put;
    ops.get = get;
    ops.head = head;
    ops.list = list;
    ops.remove = remove_some;
    (*out)->ops = &ops;
    (*out)->timeout_ns = os->store_timeout_ns;
    return 0;
}
