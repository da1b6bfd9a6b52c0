/* Changes the stored list of the volumes below a prefix. Changes that wait together share one
 * write, as in a group commit: Google Cloud Storage accepts only one write a second to an object.
 *
 * The thread that gets the turn (exclusive access to the stored list) applies all waiting edits in
 * order, and stores the result. An edit may depend on those before it, so its outcome counts only
 * once that write has succeeded. */
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "fs/registry/registry_impl.h"

#define CHANGE_TRIES 100
#define PAUSE_NS     UINT64_C(2000000) /* after the first race that was lost */
#define PAUSE_MAX_NS (PFS_NS_PER_S / 2)

/* Lives on the stack of the thread that waits for it. */
struct pfs_list_change {
    pfs_registry_edit_fn *edit;
    void *ctx;
    struct pfs_list_change *next;
    bool is_taken, is_done; /* guarded by the registry's mu */
    int err;                /* PFS_ECHANGED: try again */
    struct pfs_path why;
};

static void set_outcome(struct pfs_list_change *c, int err)
{
    c->err = err;
    c->why = pfs_path("%s", err ? pfs_err_message() : "");
}

/* --- with the turn ---------------------------------------------------------------------------- */

/* An edit that fails may have altered its draft, so each gets a copy. A new sequence tells later
 * edits that the list has changed. */
static int apply_edit(const struct pfs_list_change *c, struct pfs_volume_list *draft)
{
    const size_t bytes = draft->n * sizeof(*draft->entries);
    struct pfs_volume_list edited;
    int err = pfs_registry_draft(draft, &edited);

    if (!err)
        err = c->edit(c->ctx, &edited);
    if (err || (edited.n == draft->n && memcmp(edited.entries, draft->entries, bytes) == 0)) {
        free(edited.entries);
        return err;
    }
    free(draft->entries);
    *draft = edited;
    draft->sequence++;
    return 0;
}

/* Edits that fail or change nothing have judged the copy, so that must turn out to be current.
 * Returns 0 if their outcomes count. Errors: PFS_ECHANGED try again. */
static int write_batch(struct pfs_registry *r, struct pfs_list_change *batch)
{
    struct pfs_volume_list draft;
    struct pfs_path why;
    bool is_new, stores;
    int load_err, err = pfs_registry_draft(&r->list, &draft);

    if (err)
        return err;
    for (struct pfs_list_change *c = batch; c; c = c->next)
        set_outcome(c, apply_edit(c, &draft));
    stores = draft.sequence != r->list.sequence;
    if (stores)
        err = pfs_registry_replace(r, &draft);
    free(draft.entries);
    if (stores && err != PFS_ECHANGED && err != PFS_EUNKNOWN)
        return err;
    why = pfs_path("%s", err ? pfs_err_message() : "");
    load_err = pfs_registry_load(r, &is_new);
    if (load_err && err != PFS_EUNKNOWN)
        return load_err;
    if (!load_err && is_new)
        return PFS_ECHANGED;
    return err ? pfs_fail(err, "%s", why.s) : 0;
}

static void run_batch(struct pfs_registry *r, struct pfs_list_change *batch,
                      const struct pfs_list_change *own)
{
    const int err = write_batch(r, batch);

    pthread_mutex_lock(&r->mu);
    for (struct pfs_list_change *c = batch; c; c = c->next) {
        if (err)
            set_outcome(c, err);
        if (c != own && c->err == PFS_ECANCELED) /* only this thread's caller has left */
            c->err = PFS_ECHANGED;
        c->is_done = true;
    }
    pthread_mutex_unlock(&r->mu);
    pfs_registry_end_turn(r, !err);
}

/* --- waiting ---------------------------------------------------------------------------------- */

/* The link that points to a waiting change; for NULL, the end of the queue. */
static struct pfs_list_change **link_to(struct pfs_registry *r, const struct pfs_list_change *c)
{
    struct pfs_list_change **at = &r->waiting;

    while (*at != c)
        at = &(*at)->next;
    return at;
}

/* Returns all waiting changes if this thread has got the turn, or NULL if `own` has its outcome. A
 * change that another thread has taken can't be canceled. */
static struct pfs_list_change *await_turn(struct pfs_registry *r, struct pfs_list_change *own)
{
    struct pfs_list_change *batch = NULL;

    pthread_mutex_lock(&r->mu);
    *link_to(r, NULL) = own;
    while (r->has_turn && !own->is_done) {
        if (own->is_taken || !pfs_canceled()) {
            (void)pfs_cond_wait_until(&r->turn_over, &r->mu, pfs_mono_ns() + PFS_NS_PER_S / 10);
            continue;
        }
        *link_to(r, own) = own->next;
        set_outcome(own, PFS_ECANCELED);
        own->is_done = true;
    }
    if (!own->is_done) {
        r->has_turn = true;
        r->turns++;
        batch = r->waiting;
        r->waiting = NULL;
    }
    for (struct pfs_list_change *c = batch; c; c = c->next)
        c->is_taken = true;
    pthread_mutex_unlock(&r->mu);
    return batch;
}

int pfs_registry_change(struct pfs_registry *r, pfs_registry_edit_fn *edit, void *ctx)
{
    for (unsigned tries = 0; tries < CHANGE_TRIES; tries++) {
        struct pfs_list_change own = {.edit = edit, .ctx = ctx};
        struct pfs_list_change *batch = await_turn(r, &own);

        if (batch)
            run_batch(r, batch, &own);
        if (own.err != PFS_ECHANGED)
            return own.err ? pfs_fail(own.err, "%s", own.why.s) : 0;
        if (tries > 0 &&
            pfs_cancel_sleep(pfs_random_below(pfs_backoff(tries, PAUSE_NS, PAUSE_MAX_NS))))
            return PFS_ECANCELED;
    }
    return pfs_fail(PFS_EBUSY, "%s: other processes keep changing the list of volumes; try again",
                    r->prefix);
}
