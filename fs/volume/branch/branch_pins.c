/* Pins, which keep states of branches for as long as somebody needs them, and read-only stores of
 * such states. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/timetext.h"
#include "fs/store/layer/layers.h"
#include "fs/store/marks/marks.h"
#include "fs/store/merge/store_prune.h"
#include "fs/volume/volume_impl.h"

static bool is_open(struct pfs_volume *vol, uint32_t id)
{
    bool open;

    pthread_mutex_lock(&vol->mu);
    open = pfs_entry_find_open(vol, id) != NULL;
    pthread_mutex_unlock(&vol->mu);
    return open;
}

/* Find the branch whose store has the state of branch `id` at *lsn, and the LSN to read there,
 * without opening branch `id`. A branch that was never opened contains no records: its head is its
 * fork. */
static int find_origin(struct pfs_volume *vol, uint32_t id, pfs_lsn *lsn, uint32_t *origin)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);
    int err = 0;

    if (!ref) {
        err = pfs_fail(PFS_ENOENT, "the volume has no branch with number %u", id);
    } else {
        /* The catalog may be a copy that is out of date. */
        const bool made = ref->made || is_open(vol, id) ||
                          (vol->role->served && *lsn > ref->start && *lsn != PFS_LSN_MAX);

        if (!made && *lsn == PFS_LSN_MAX)
            *lsn = ref->fork;
        if (!made && *lsn > ref->start)
            err = pfs_fail(PFS_ERANGE,
                           "branch %s has not been written up to LSN %s yet: its head is its "
                           "fork, %s",
                           ref->name, pfs_lsn_print(*lsn).s, pfs_lsn_print(ref->fork).s);
        *origin = pfs_catalog_origin(c, id, lsn);
    }
    pfs_volume_catalog_put(vol, c);
    return err;
}

/* " (2026-11-23T10:00:00Z)", or "" if no time mark tells. */
struct when {
    char s[PFS_TIME_STR_MAX + 4];
};

static struct when time_at(struct pfs_store *store, pfs_lsn lsn)
{
    struct pfs_time_mark mark;
    struct when text = {""};

    if (pfs_marks_corrected_at_lsn(store, lsn, &mark) == 0)
        snprintf(text.s, sizeof(text.s), " (%s)", pfs_time_print(mark.time_ns).s);
    return text;
}

static int out_of_range(struct pfs_branch_entry *entry, pfs_lsn lsn)
{
    pfs_lsn head = pfs_store_head(entry->store), horizon = pfs_store_horizon(entry->store);

    if (lsn > head)
        return pfs_fail(PFS_ERANGE, "LSN %s is not written yet: the head is %s%s",
                        pfs_lsn_print(lsn).s, pfs_lsn_print(head).s, time_at(entry->store, head).s);
    if (!pfs_store_is_complete(entry->store, lsn))
        return pfs_fail(PFS_ERANGE,
                        "LSN %s is no longer kept: it was in a branch that has been replaced and "
                        "deleted. `pagefs branch list` shows from where each branch can be read",
                        pfs_lsn_print(lsn).s);
    return pfs_fail(PFS_ERANGE,
                    "LSN %s is no longer kept: history can be read from LSN %s%s to %s%s, and at "
                    "older snapshots",
                    pfs_lsn_print(lsn).s, pfs_lsn_print(horizon).s,
                    time_at(entry->store, horizon).s, pfs_lsn_print(head).s,
                    time_at(entry->store, head).s);
}

static void tell_server(struct pfs_volume *vol)
{
    struct pfs_layers_server *server = vol->config.server;

    if (server && server->pins_changed)
        server->pins_changed(server);
}

static int take_pin(struct pfs_volume *vol, uint32_t branch, pfs_lsn lsn, struct pfs_pin **out)
{
    struct pfs_pin *pin = calloc(1, sizeof(*pin));
    uint32_t origin = 0;
    bool kept;
    int err;

    if (!pin)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = find_origin(vol, branch, &lsn, &origin);
    if (!err)
        err = pfs_entry_get(vol, origin, &pin->entry);
    if (!err && lsn > pfs_store_head(pin->entry->store)) {
        err = pfs_entry_catch_up(vol, pin->entry, PFS_TO_READ);
        if (err)
            pfs_entry_put(vol, pin->entry);
    }
    if (err) {
        free(pin);
        return err;
    }
    pin->lsn = lsn == PFS_LSN_MAX ? pfs_store_last_kept(pin->entry->store) : lsn;
    pthread_mutex_lock(&vol->mu);
    kept = pin->lsn <= pfs_store_head(pin->entry->store) && pfs_rule_keeps(pin->entry, pin->lsn);
    /* The last state of a deleted branch is asked for its marks and sizes, which need no pages. */
    kept &= lsn == PFS_LSN_MAX || pfs_store_is_complete(pin->entry->store, pin->lsn);
    if (kept) {
        pin->next = vol->pins;
        vol->pins = pin;
    }
    pthread_mutex_unlock(&vol->mu);
    if (!kept) {
        err = out_of_range(pin->entry, pin->lsn);
        pfs_entry_put(vol, pin->entry);
        free(pin);
        return err;
    }
    tell_server(vol);
    *out = pin;
    return 0;
}

int pfs_pin_acquire(struct pfs_volume *vol, uint32_t branch, pfs_lsn lsn, struct pfs_pin **out)
{
    int err;

    pthread_mutex_lock(&vol->mu);
    err = pfs_entry_admit(vol, branch, true);
    pthread_mutex_unlock(&vol->mu);
    return err ? err : take_pin(vol, branch, lsn, out);
}

int pfs_pin_check_whole(struct pfs_volume *vol, const struct pfs_pin *pin)
{
    pfs_lsn ceiling;

    pthread_mutex_lock(&vol->mu);
    ceiling = pin->entry->rule.ceiling;
    pthread_mutex_unlock(&vol->mu);
    if ((ceiling && pin->lsn > ceiling) || !pfs_store_is_complete(pin->entry->store, pin->lsn))
        return pfs_fail(PFS_ENOENT, "the branch to begin from has been deleted, and its last state "
                                    "is no longer kept: name another point");
    return 0;
}

void pfs_pin_drop(struct pfs_volume *vol, struct pfs_pin *pin)
{
    struct pfs_pin **at;

    pthread_mutex_lock(&vol->mu);
    for (at = &vol->pins; *at != pin; at = &(*at)->next)
        assert(*at);
    *at = pin->next;
    pthread_mutex_unlock(&vol->mu);
    pfs_task_nudge(&vol->maintenance); /* its store need not keep the state any more */
    tell_server(vol);
    pfs_entry_put(vol, pin->entry);
    free(pin);
}

/* --- read-only stores ------------------------------------------------------------------------- */

/* Takes ownership of the pin. */
static int open_view(struct pfs_volume *vol, struct pfs_pin *pin, struct pfs_pin **out)
{
    struct pfs_store *view;
    int err = pfs_store_view_open(pin->entry->store, pin->lsn, &view);

    if (err) {
        pfs_pin_drop(vol, pin);
        return err;
    }
    pthread_mutex_lock(&vol->mu);
    pin->view = view;
    pthread_mutex_unlock(&vol->mu);
    *out = pin;
    return 0;
}

int pfs_view_open(struct pfs_volume *vol, uint32_t branch, pfs_lsn lsn, struct pfs_pin **out)
{
    struct pfs_pin *pin;
    int err = take_pin(vol, branch, lsn, &pin);

    return err ? err : open_view(vol, pin, out);
}

void pfs_view_close(struct pfs_volume *vol, struct pfs_pin *pin)
{
    struct pfs_store *view = pin->view;

    pthread_mutex_lock(&vol->mu);
    pin->view = NULL; /* pins are found by this address, which the next view may get */
    pthread_mutex_unlock(&vol->mu);
    (void)!pfs_store_close(view); /* it is read-only: there is nothing to write */
    pfs_pin_drop(vol, pin);
}

int pfs_volume_at(struct pfs_volume *vol, uint32_t id, pfs_lsn lsn, struct pfs_store **out)
{
    struct pfs_pin *pin;
    int err = pfs_pin_acquire(vol, id, lsn, &pin);

    if (!err)
        err = open_view(vol, pin, &pin);
    if (!err)
        *out = pin->view;
    return err;
}

int pfs_volume_head(struct pfs_volume *vol, uint32_t id, bool all, struct pfs_store **out,
                    pfs_lsn *end, uint64_t *prev)
{
    struct pfs_branch_entry *entry;
    int err = pfs_entry_acquire(vol, id, &entry);

    if (err)
        return err;
    if (!all) /* a writer asks; a mount that reads any state of the branch asks for all */
        pfs_branch_note_use(vol, id);
    if (all || !vol->role->follows)
        err = pfs_entry_catch_up(vol, entry, PFS_TO_READ);
    if (!err) {
        pfs_store_end(entry->store, end, prev);
        err = pfs_volume_at(vol, id, *end, out);
    }
    pfs_entry_put(vol, entry);
    return err;
}

int pfs_entry_reach(struct pfs_volume *vol, struct pfs_branch_entry *entry, pfs_lsn lsn)
{
    int err = 0;

    for (pfs_lsn head; !err && (head = pfs_store_head(entry->store)) < lsn;) {
        err = vol->role->catch_up(vol, entry, PFS_TO_READ, lsn);
        if (!err && pfs_store_head(entry->store) == head)
            err = pfs_fail(PFS_EAGAIN, "LSN %s isn't written here", pfs_lsn_print(lsn).s);
    }
    return err;
}

int pfs_volume_reach(struct pfs_volume *vol, uint32_t id, pfs_lsn lsn)
{
    struct pfs_branch_entry *entry;
    int err = pfs_entry_acquire(vol, id, &entry);

    if (err)
        return err;
    err = pfs_entry_reach(vol, entry, lsn);
    pfs_entry_put(vol, entry);
    return err;
}

void pfs_view_put_back(struct pfs_volume *vol, struct pfs_store *view)
{
    struct pfs_pin *pin;

    pthread_mutex_lock(&vol->mu);
    for (pin = vol->pins; pin && pin->view != view; pin = pin->next)
        continue;
    pthread_mutex_unlock(&vol->mu);
    assert(pin); /* a store is returned only once */
    pfs_view_close(vol, pin);
}
