/* Serves the volumes for which this pageserver is a reader (placement.h) but which it doesn't have
 * open. Like any standby, it answers their reads from a read-only copy of the volume (standby.h).
 * The first read starts the copy; reads go to another pageserver until the copy is ready. */
#include "fs/node/node_table_impl.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "fs/node/standby.h"
#include "fs/serve/calls.h"

/* Longest interval between checks whether a copy is in use. */
#define POLL_MAX_NS (5 * PFS_NS_PER_S)

struct pfs_table_reader {
    struct pfs_registry_entry volume;
    struct pfs_path place, dir;
    struct pfs_mount_options opt; /* borrows its strings */
    struct pfs_standby *standby;
    uint64_t used_ns; /* guarded by the table's mu, like is_closing */
    bool is_closing;
};

/* --- beginning; the caller holds mu ----------------------------------------------------------- */

static bool may_have_copy(const struct pfs_table_entry *e)
{
    const struct pfs_node_table *t = e->table;

    if (t->stopped || (e->state == PFS_VOLUME_OPEN && !e->stop))
        return false;
    return pfs_table_is_live(e->table, e->uuid) && pfs_peers_is_reader(t->peers, e->uuid);
}

/* The preferred pageserver needs none, unless it has to wait for an owner that hangs. */
static bool needs_copy(const struct pfs_table_entry *e)
{
    if (pfs_peers_other(e->table->peers, e->uuid))
        return true;
    return e->state == PFS_VOLUME_OPENING && pfs_mono_ns() >= e->since_ns + CALL_WAIT_NS;
}

/* The copy's directory isn't the volume's own, which may have data that a killed owner has left.
 * Those of all copies begin alike, so any new one removes what a killed reader has left. */
static int start(struct pfs_node_table *t, struct pfs_table_reader *r)
{
    struct pfs_node_config config = t->config.node;

    r->place = pfs_registry_place(t->registry, &r->volume);
    r->dir = pfs_path("%s/reader", t->config.local);
    r->opt = *config.opt;
    r->opt.volume = r->dir.s;
    r->opt.home = r->place.s;
    r->opt.listen = (char *)pfs_peers_self(t->peers);
    config.opt = &r->opt;
    config.listener = t->listener;
    return pfs_standby_start_copy(&config, &r->standby);
}

/* After a failure, the next read tries again. */
static void begin(struct pfs_table_entry *e)
{
    struct pfs_node_table *t = e->table;
    struct pfs_table_reader *r = calloc(1, sizeof(*r));

    if (!r || !pfs_registry_by_uuid(t->registry, e->uuid, &r->volume) || start(t, r)) {
        free(r);
        return;
    }
    pfs_log_info("pageserver", "answering reads of volume %s from a copy", r->volume.name);
    e->reader = r;
    t->n_active++;
    pfs_table_watch_registry(t);
    pfs_task_wake(&t->copy_closer);
}

int pfs_table_enter_copy(struct pfs_node_table *t, const uint8_t uuid[16], uint32_t branch,
                         const struct pfs_call *call, struct pfs_pageserver **out)
{
    struct pfs_table_entry *e;
    int err = PFS_ENOENT;

    /* Only a read that names its journals can be checked against the copy's. */
    if (!pfs_call_reads(call->kind) || !call->journals || !t->config.local)
        return err;
    pthread_mutex_lock(&t->mu);
    e = pfs_table_get(t, uuid);
    if (e && !e->reader && may_have_copy(e) && needs_copy(e))
        begin(e);
    if (e && e->reader && !e->reader->is_closing && may_have_copy(e)) {
        e->reader->used_ns = pfs_mono_ns();
        if (pfs_standby_enter(e->reader->standby, branch, out))
            err = 0;
        else if (!pfs_table_copy_has_failed(e))
            err = pfs_fail(PFS_EAGAIN, "it is opening its copy of the volume");
    }
    pthread_mutex_unlock(&t->mu);
    return err;
}

bool pfs_table_copy_has_failed(const struct pfs_table_entry *e)
{
    return e->reader && !e->reader->is_closing && pfs_standby_has_failed(e->reader->standby);
}

/* --- ending ----------------------------------------------------------------------------------- */

void pfs_table_hand_over(struct pfs_table_entry *e, struct pfs_volume *vol)
{
    struct pfs_standby_branches used;

    pthread_mutex_lock(&e->table->mu);
    used = pfs_standby_used(e->reader && !e->reader->is_closing ? e->reader->standby : NULL);
    pthread_mutex_unlock(&e->table->mu);
    pfs_standby_hand_over(used, vol);
}

/* The caller holds mu. */
static bool must_close(const struct pfs_table_entry *e, uint64_t now_ns)
{
    struct pfs_table_reader *r = e->reader;

    if (pfs_standby_is_used(r->standby))
        r->used_ns = now_ns;
    return !may_have_copy(e) || now_ns >= r->used_ns + e->table->config.close_after_ns;
}

/* The caller holds mu, which is released meanwhile. An entry with a reader isn't removed. */
static void close_copy(struct pfs_table_entry *e)
{
    struct pfs_node_table *t = e->table;
    struct pfs_table_reader *r = e->reader;

    r->is_closing = true;
    pthread_mutex_unlock(&t->mu);
    (void)PFS_FAILPOINT("copy-closes");
    pfs_standby_stop(r->standby);
    pfs_log_info("pageserver", "the copy of volume %s is closed", r->volume.name);
    pthread_mutex_lock(&t->mu);
    e->reader = NULL;
    t->n_active--;
    pthread_cond_broadcast(&t->event);
    free(r);
}

uint64_t pfs_table_close_copies(void *table)
{
    struct pfs_node_table *t = table;
    const uint64_t poll_ns = pfs_min64(t->config.close_after_ns / 4, POLL_MAX_NS);
    uint64_t now_ns, next_ns = PFS_NEVER;

    pthread_mutex_lock(&t->mu);
    now_ns = pfs_mono_ns();
    for (size_t i = 0; i < t->n_entries; i++) {
        struct pfs_table_entry *e = t->entries[i];

        if (e->reader && must_close(e, now_ns)) {
            close_copy(e);
            next_ns = 0; /* entries may have moved meanwhile, so one may be skipped */
        } else if (e->reader) {
            next_ns = pfs_min64(next_ns, now_ns + poll_ns);
        }
    }
    pthread_mutex_unlock(&t->mu);
    return next_ns;
}
