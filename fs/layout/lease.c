#include "fs/layout/lease.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/layout/writer.h"
#include "objstore/bundle.h"

#define PREFIX    "readers/"
#define NAME_SIZE 80
#define FIRST_NS  (5 * PFS_NS_PER_S) /* limit for the first attempt; pause after a failure */
#define RENEW_NS  (120 * PFS_NS_PER_S)
/* The lease has expired; allows for small differences of clocks. */
#define DEAD_NS            (900 * PFS_NS_PER_S)
#define GENERATION_DEAD_NS (7 * 86400 * PFS_NS_PER_S)
#define END_NS             (2 * PFS_NS_PER_S) /* time limit for removing the lease */

struct pfs_lease {
    struct pfs_objstore *store;
    uint64_t id;
    uint64_t generation; /* that is read; 0: the current state */
    struct pfs_task renewal;
    _Atomic uint64_t wanted; /* the sequence of the root that is read */
    /* Used by the task until it is stopped: whether an object exists, and its sequence. */
    bool made;
    uint64_t stored;
    unsigned failures; /* in a row */
};

static void name_of(const struct pfs_lease *l, uint64_t sequence, char name[NAME_SIZE])
{
    const int len = snprintf(name, NAME_SIZE, PREFIX "%016" PRIx64 "-%" PRIx64, l->id, sequence);

    if (l->generation)
        snprintf(name + len, NAME_SIZE - (size_t)len, "-g%" PRIu64, l->generation);
}

/* This isn't canceled when the reader ends: a lease that is left holds garbage until it expires. */
static void give_back(const struct pfs_lease *l, uint64_t sequence)
{
    const struct pfs_obj_call call = {.deadline_ns = pfs_mono_ns() + END_NS};
    char name[NAME_SIZE];
    const char *names[] = {name};

    name_of(l, sequence, name);
    if (pfs_obj_is_denied(pfs_obj_remove(l->store, &call, names, 1)))
        (void)!pfs_obj_put(l->store, &call, name, "ended\n", 6, PFS_OBJ_ALWAYS, NULL, NULL);
}

/* Store the lease for this root, and only then remove the one for an earlier root. */
static int put(struct pfs_lease *l, const struct pfs_obj_call *call, uint64_t sequence)
{
    char name[NAME_SIZE];
    int err;

    name_of(l, sequence, name);
    err = pfs_obj_put(l->store, call, name, "", 0, PFS_OBJ_ALWAYS, NULL, NULL);
    if (err == PFS_ECANCELED) /* it may have been stored */
        give_back(l, sequence);
    if (err)
        return err;
    if (l->made && l->stored != sequence)
        give_back(l, l->stored);
    l->made = true;
    l->stored = sequence;
    return 0;
}

static uint64_t renew(void *arg)
{
    struct pfs_lease *l = arg;
    const struct pfs_obj_call call = {.cancel = &l->renewal.stopping};
    const int err = put(l, &call, l->wanted);

    l->failures = err ? l->failures + 1 : 0;
    if (l->failures == 2 && err != PFS_ECANCELED) /* many readers are finished by then */
        pfs_log_warn("remote",
                     "can't record in %s that it is being read, so objects that its writer removes "
                     "may go missing here in a few minutes: %s",
                     l->store->url, pfs_err_message());
    return pfs_mono_ns() + (l->failures == 1 ? FIRST_NS : RENEW_NS);
}

/* Whoever removes objects lists the leases first. If ours was too late for that, the root that
 * made them garbage was in place before, so the root that we read now doesn't refer to them. */
static int read_root_again(struct pfs_lease *l, struct pfs_root *root, char etag[PFS_OBJ_ETAG_MAX])
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    char new_etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root again;
    const int err = pfs_root_get(l->store, &call, &again, new_etag);

    if (err)
        return err;
    pfs_root_release(root);
    *root = again;
    memcpy(etag, new_etag, sizeof(new_etag));
    return 0;
}

/* The same for a generation: expiry lists the leases after it has removed the bundle. */
static int check_generation(const struct pfs_lease *l)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_obj_info info;
    const int err = pfs_obj_head(l->store, &call, pfs_bundle_name(l->generation).s, &info);

    if (err != PFS_ENOENT)
        return err;
    return pfs_fail(err, "%s: generation %" PRIu64 " has just expired", l->store->url,
                    l->generation);
}

static int begin(struct pfs_lease *l, struct pfs_root *root, char etag[PFS_OBJ_ETAG_MAX])
{
    const struct pfs_obj_call call = {.deadline_ns = pfs_mono_ns() + FIRST_NS,
                                      .cancel = pfs_cancel_flag()};
    int err = pfs_writer_id_make(&l->id);

    if (err)
        return err;
    l->failures = put(l, &call, root->sequence) != 0;
    if (l->made)
        err = l->generation ? check_generation(l) : read_root_again(l, root, etag);
    l->wanted = root->sequence;
    return err;
}

static int take(struct pfs_objstore *store, uint64_t generation, struct pfs_root *root,
                char etag[PFS_OBJ_ETAG_MAX], struct pfs_workers *workers, struct pfs_lease **out)
{
    struct pfs_lease *l = calloc(1, sizeof(*l));
    const struct pfs_task_config config = {workers, PFS_LANE_VOLUME, renew, l, 0};
    char why[1024];
    int err;

    if (!l)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    l->store = store;
    l->generation = generation;
    err = begin(l, root, etag);
    if (!err)
        err = pfs_task_start(&l->renewal, &config, pfs_mono_ns() + (l->made ? RENEW_NS : FIRST_NS));
    if (!err) {
        *out = l;
        return 0;
    }
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    pfs_lease_end(l);
    return pfs_fail(err, "%s", why);
}

int pfs_lease_take(struct pfs_objstore *store, struct pfs_root *root, char etag[PFS_OBJ_ETAG_MAX],
                   struct pfs_workers *workers, struct pfs_lease **out)
{
    struct pfs_objstore *below;
    const uint64_t generation = pfs_bundle_view_number(store, &below);

    return take(below, generation, root, etag, workers, out);
}

int pfs_lease_take_generation(struct pfs_objstore *store, uint64_t number, struct pfs_lease **out)
{
    char etag[PFS_OBJ_ETAG_MAX];

    return take(store, number, &(struct pfs_root){0}, etag, NULL, out);
}

void pfs_lease_advance(struct pfs_lease *l, uint64_t sequence)
{
    if (l && atomic_exchange(&l->wanted, sequence) != sequence)
        pfs_task_wake(&l->renewal);
}

void pfs_lease_end(struct pfs_lease *l)
{
    if (!l)
        return;
    pfs_task_stop(&l->renewal);
    if (l->made)
        give_back(l, l->stored);
    free(l);
}

struct pfs_lease_info pfs_lease_parse(const char *name, const struct pfs_obj_info *info,
                                      uint64_t now_ns)
{
    struct pfs_lease_info lease = {.is_lease = true};
    uint64_t id, dead_ns;

    if (sscanf(name, PREFIX "%16" SCNx64 "-%16" SCNx64 "-g%19" SCNu64, &id, &lease.sequence,
               &lease.generation) < 2)
        return (struct pfs_lease_info){0};
    dead_ns = lease.generation ? GENERATION_DEAD_NS : DEAD_NS;
    lease.is_live = info->size_bytes == 0 && info->modified_ns + dead_ns >= now_ns;
    return lease;
}

struct oldest {
    struct pfs_objstore *store;
    const struct pfs_obj_call *call;
    uint64_t now_ns, sequence;
};

static int note(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct oldest *o = ctx;
    const struct pfs_lease_info lease = pfs_lease_parse(name, info, o->now_ns);

    if (lease.is_lease && !lease.is_live) {
        const int err = pfs_obj_remove(o->store, o->call, &name, 1);

        return pfs_obj_is_denied(err) ? 0 : err;
    }
    if (lease.is_lease && !lease.generation && lease.sequence < o->sequence)
        o->sequence = lease.sequence;
    return 0;
}

int pfs_lease_oldest(struct pfs_objstore *store, const struct pfs_obj_call *call, uint64_t now_ns,
                     uint64_t *out)
{
    struct oldest o = {.store = store, .call = call, .now_ns = now_ns, .sequence = UINT64_MAX};
    int err = pfs_obj_list(store, call, PREFIX, "", note, &o);

    *out = o.sequence;
    return err;
}
