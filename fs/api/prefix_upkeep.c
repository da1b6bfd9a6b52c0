#include "fs/api/prefix_upkeep.h"

#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/api/prefix_journals.h"
#include "fs/layout/home.h"

#define POLL_NS     (2 * PFS_NS_PER_S) /* at the registry's copy, which takes no request */
#define ROUND_NS    (600 * PFS_NS_PER_S)
#define CREATING_NS (60 * PFS_NS_PER_S) /* until then, a creation is left to whoever began it */
#define SLACK_NS    (60 * PFS_NS_PER_S)

/* A clock that leaps ahead purges nothing: like pfs_volume_now(), this never advances by much more
 * than the time that has passed. */
static uint64_t now_ns(const struct pfs_prefix_upkeep *u)
{
    const uint64_t up_ns = pfs_clock_ns(CLOCK_BOOTTIME) - u->began_boot_ns;

    return pfs_min64(pfs_wall_ns(), u->began_wall_ns + up_ns + up_ns / 1000 + SLACK_NS);
}

/* --- local directories ------------------------------------------------------------------------ */

struct sweep {
    struct pfs_registry *registry;
    struct pfs_path local;
    struct pfs_io *io;
};

/* The directory may have writes that are nowhere else. So it isn't enough that the registry lacks
 * its volume, which may belong to another prefix. */
static int remove_if_purged(void *ctx, const char *name)
{
    const struct sweep *s = ctx;
    struct pfs_registry_entry entry;
    struct pfs_home home;
    uint8_t uuid[16];

    if (pfs_uuid_parse(name, uuid) ||
        (pfs_registry_by_uuid(s->registry, uuid, &entry) && entry.state != PFS_REGISTRY_PURGING) ||
        pfs_home_find(pfs_path("%s/%s", s->local.s, name).s, &home))
        return 0;
    if (pfs_registry_was_purged(s->registry, home.url, uuid) && pfs_io_remove_tree(s->io, name))
        pfs_log_warn("registry", "%s was purged: %s", home.url, pfs_err_message());
    pfs_home_release(&home);
    return pfs_canceled();
}

static int sweep_local(struct pfs_node_table *t)
{
    struct sweep s = {.registry = pfs_node_table_registry(t), .local = pfs_node_table_local(t)};
    int err = *s.local.s ? pfs_io_posix_create(s.local.s, &s.io) : PFS_ENOENT;

    if (err)
        return err == PFS_ENOENT ? 0 : err;
    err = s.io->ops->list(s.io, ".", remove_if_purged, &s);
    s.io->ops->destroy(s.io);
    return err;
}

/* --- rounds ----------------------------------------------------------------------------------- */

static uint64_t due_ns(const struct pfs_registry_entry *e)
{
    return e->state == PFS_REGISTRY_CREATING  ? e->created_ns + CREATING_NS
           : e->state == PFS_REGISTRY_DELETED ? e->purge_ns
           : e->state == PFS_REGISTRY_PURGING ? 0
                                              : UINT64_MAX;
}

static int advance(struct pfs_node_table *t, struct pfs_registry_entry *e, uint64_t wall_ns)
{
    struct pfs_registry *r = pfs_node_table_registry(t);
    int err;

    if (e->state == PFS_REGISTRY_CREATING)
        return pfs_context(pfs_registry_complete(r, e), "volume %s can't be created", e->name);
    err = pfs_node_table_evict(t, e->uuid);
    if (!err)
        err = pfs_registry_purge(r, e->uuid, wall_ns, pfs_prefix_forget, t);
    if (!err)
        pfs_log_info("registry", "the deleted volume %s was purged", e->name);
    if (err && pfs_registry_by_uuid(r, e->uuid, e) && due_ns(e) > wall_ns)
        return 0; /* it was brought back */
    return err ? pfs_context(err, "the deleted volume %s isn't purged yet", e->name) : 0;
}

/* One volume that fails doesn't hold up the others. */
static int do_round(struct pfs_prefix_upkeep *u)
{
    struct pfs_registry *r = pfs_node_table_registry(u->table);
    const uint64_t wall_ns = now_ns(u);
    struct pfs_registry_entry *all;
    struct pfs_path why = {""};
    int first_err = 0, err;
    unsigned n;

    u->sequence = pfs_registry_sequence(r);
    u->round_ns = pfs_mono_ns() + ROUND_NS;
    if ((err = pfs_registry_list(r, &all, &n)))
        return err;
    for (unsigned i = 0; i < n && !pfs_canceled(); i++) {
        if (due_ns(&all[i]) > wall_ns) {
            u->round_ns = pfs_min64(u->round_ns,
                                    pfs_mono_ns() + pfs_min64(due_ns(&all[i]) - wall_ns, ROUND_NS));
        } else if ((err = advance(u->table, &all[i], wall_ns)) && !first_err) {
            first_err = err;
            why = pfs_path("%s", pfs_err_message());
        }
    }
    free(all);
    err = sweep_local(u->table);
    return first_err ? pfs_fail(first_err, "%s", why.s) : err;
}

static uint64_t poll_registry(void *arg)
{
    struct pfs_prefix_upkeep *u = arg;
    struct pfs_problems *problems = pfs_node_table_problems(u->table);
    struct pfs_registry *r = pfs_node_table_registry(u->table);
    int err = 0, round_err;

    pfs_cancel_by(&u->task.stopping);
    if (pfs_mono_ns() < u->round_ns && pfs_registry_sequence(r) == u->sequence)
        return pfs_mono_ns() + POLL_NS;
    if (!u->has_scanned) /* only once: it may take a request for each volume */
        u->has_scanned = !(err = pfs_registry_scan(r));
    if ((round_err = do_round(u)))
        err = round_err;
    if (!err || err == PFS_ECANCELED) {
        u->failures = 0;
        pfs_problem_clear(problems, PFS_PROBLEM_STORE, u);
    } else {
        if (u->failures == 0)
            pfs_log_warn("registry", "%s", pfs_err_message());
        pfs_problem_set(problems, PFS_PROBLEM_STORE, u, 0, "%s", pfs_err_message());
        u->round_ns = pfs_mono_ns() + pfs_backoff(u->failures++, POLL_NS, ROUND_NS);
    }
    return pfs_mono_ns() + POLL_NS;
}

int pfs_prefix_upkeep_start(struct pfs_prefix_upkeep *u, struct pfs_node_table *t)
{
    const struct pfs_task_config config = {.lane = PFS_LANE_VOLUME, .run = poll_registry, .arg = u};

    *u = (struct pfs_prefix_upkeep){
        .table = t, .began_wall_ns = pfs_wall_ns(), .began_boot_ns = pfs_clock_ns(CLOCK_BOOTTIME)};
    return pfs_task_start(&u->task, &config, 0);
}

void pfs_prefix_upkeep_stop(struct pfs_prefix_upkeep *u)
{
    pfs_task_stop(&u->task);
}
