/* Those who only read: past states through pageservers, which they ask for again and again, and
 * objects in the store, with a lease. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "tests/sim/takeover_impl.h"

#define ASK_NS   (15 * PFS_NS_PER_S)  /* fs/serve/served_volume.c */
#define LEASE_NS (120 * PFS_NS_PER_S) /* fs/layout/lease.c */

/* --- states ----------------------------------------------------------------------------------- */

static int ask(struct world *w, struct reader *r, pfs_lsn lsn)
{
    const struct pfs_call call = {.kind = PFS_CALL_STATE, .lsn = lsn, .count = PFS_STATE_HERE};
    struct pfs_served_state state;
    struct pfs_reply reply;
    int err = w->client.base.call(&w->client.base, r->branch, &call, &reply);

    if (err)
        return err;
    err = pfs_served_state_read(&reply.answer, &state);
    pfs_buf_release(&reply.bytes);
    r->lsn = state.end;
    r->asked_ns = pfs_mono_ns();
    return err;
}

static void read_keys(struct world *w, const struct reader *r)
{
    for (uint32_t key = 0; key < KEYS && !w->result->failure[0]; key++) {
        const struct pfs_call call = {.kind = PFS_CALL_GET, .from = key_of(key), .lsn = r->lsn};
        const uint64_t want = value_at(w, r->branch, key, r->lsn);
        struct pfs_version v = {.len = 0};
        struct pfs_reply reply;
        int err = w->client.base.call(&w->client.base, r->branch, &call, &reply);

        w->result->reads++;
        if (err) {
            world_fail(w, "branch %u can't be read at %s any more: %s", r->branch,
                       pfs_lsn_print(r->lsn).s, pfs_err_message());
            return;
        }
        (void)!pfs_answer_next(&reply.answer, &v);
        if ((v.len < 8 ? 0 : pfs_get64(v.data)) != want)
            world_fail(w, "who reads branch %u at %s gets another state", r->branch,
                       pfs_lsn_print(r->lsn).s);
        pfs_buf_release(&reply.bytes);
    }
}

void readers_ask(struct world *w)
{
    for (unsigned i = 0; i < READERS && !w->calling; i++) {
        struct reader *r = &w->readers[i];

        if (!r->lsn || pfs_mono_ns() - r->asked_ns < ASK_NS)
            continue;
        if (w->branches[r->branch].deleted)
            r->lsn = 0;
        else if (ask(w, r, r->lsn))
            world_fail(w, "branch %u at %s is no longer kept, though somebody reads it: %s",
                       r->branch, pfs_lsn_print(r->lsn).s, pfs_err_message());
    }
}

void readers_lose(struct world *w, pfs_lsn lsn)
{
    for (unsigned i = 0; i < READERS; i++)
        if (w->readers[i].lsn == lsn)
            w->readers[i].lsn = 0;
}

void readers_step(struct world *w)
{
    struct reader *r = &w->readers[rng_below(&w->rng, READERS)];
    struct owner *o;

    if (r->lsn && w->branches[r->branch].deleted) {
        r->lsn = 0;
    } else if (r->lsn) {
        read_keys(w, r);
        if (rng_one_in(&w->rng, 8))
            r->lsn = 0;
    } else if ((o = owner_at_work(w)) != NULL) {
        r->branch = owner_any_branch(o);
        if (ask(w, r, PFS_LSN_MAX))
            world_fail(w, "branch %u can't be read: %s", r->branch, pfs_err_message());
        else
            world_trace(w, "a reader is at %s of branch %u", pfs_lsn_print(r->lsn).s, r->branch);
    }
}

/* --- objects ---------------------------------------------------------------------------------- */

static void put_lease(struct world *w, struct copy *c)
{
    (void)!pfs_obj_put(w->store, NULL, c->lease, "", 0, PFS_OBJ_ALWAYS, NULL, NULL);
    c->renewed_ns = pfs_mono_ns();
}

void copies_renew(struct world *w)
{
    for (unsigned i = 0; i < COPIES; i++)
        if (w->copies[i].lease[0] && pfs_mono_ns() - w->copies[i].renewed_ns >= LEASE_NS)
            put_lease(w, &w->copies[i]);
}

static void end(struct world *w, struct copy *c)
{
    const char *name = c->lease;

    (void)!pfs_obj_remove(w->store, NULL, &name, 1);
    pfs_root_release(&c->root);
    c->lease[0] = '\0';
}

void copies_end(struct world *w)
{
    for (unsigned i = 0; i < COPIES; i++)
        if (w->copies[i].lease[0])
            end(w, &w->copies[i]);
}

bool copies_are_read(const struct world *w)
{
    for (unsigned i = 0; i < COPIES; i++)
        if (w->copies[i].lease[0])
            return true;
    return false;
}

void copies_step(struct world *w)
{
    const unsigned i = (unsigned)rng_below(&w->rng, COPIES);
    struct copy *c = &w->copies[i];
    char etag[PFS_OBJ_ETAG_MAX];

    if (c->lease[0]) {
        check_named(w, &c->root, "a reader with a lease");
        if (rng_one_in(&w->rng, 8))
            end(w, c);
    } else if (pfs_root_get(w->store, NULL, &c->root, etag) == 0) {
        snprintf(c->lease, sizeof(c->lease), "readers/%016x-%" PRIx64, i + 1, c->root.sequence);
        put_lease(w, c);
    }
}
