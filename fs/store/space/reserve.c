#include "fs/store/space/reserve.h"

#include <assert.h>
#include <stdio.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/log.h"

#define MIB         (UINT64_C(1) << 20)
#define FILE_MAX    (64 * MIB)
#define LAYER_MIN   MIB
#define LAYER_MAX   (256 * MIB) /* what a flush writes if nothing else limits the journal */
#define LAYER_PART  32          /* 1/32 of the disk */
#define OTHER       (24 * MIB)  /* a journal segment, and 8 MiB for manifests and the catalog */
#define PART_MAX    8           /* the reserve takes at most 1/8 of the disk */
#define LEAST       (2 * MIB)   /* the longest record, and the file system's overhead */
#define SCARCE_MIN  (16 * MIB)
#define SCARCE      16 /* with less than 1/16 of the disk free, history is collected at once */
#define SHRUNK      16 /* idle stores are nudged when the free space has shrunk by 1/16 */
#define FREE_FACTOR 4  /* this many times its size must be free when the file is created */

#define HEADROOM_MAX (4096 * MIB)

uint64_t pfs_reserve_layer_bytes(uint64_t total)
{
    return pfs_min64(pfs_max64(total / LAYER_PART, LAYER_MIN), LAYER_MAX);
}

uint64_t pfs_reserve_bytes(uint64_t total)
{
    return pfs_min64(pfs_reserve_layer_bytes(total) + OTHER, total / PART_MAX);
}

uint64_t pfs_reserve_headroom_bytes(struct pfs_io *io)
{
    uint64_t have, total;

    return io->ops->space(io, &have, &total) ? 0 : pfs_min64(total / SCARCE, HEADROOM_MAX);
}

static uint64_t file_bytes(uint64_t total)
{
    return pfs_min64(pfs_reserve_bytes(total), FILE_MAX);
}

/* --- ballast ---------------------------------------------------------------------------------- */

static atomic_uint ballasts_freed;

void pfs_reserve_on_recall(struct pfs_reserve *r, void (*recall)(void *ctx), void *ctx)
{
    pthread_mutex_lock(&r->recall_mu);
    r->recall = recall;
    r->recall_ctx = ctx;
    pthread_mutex_unlock(&r->recall_mu);
}

void pfs_reserve_set_ballast(struct pfs_reserve *r, uint64_t bytes)
{
    ballasts_freed += bytes < r->ballast_bytes;
    r->ballast_bytes = bytes;
}

/* Returns whether there was any. */
static bool free_ballast(struct pfs_reserve *r)
{
    if (!r || r->ballast_bytes == 0)
        return false;
    pfs_mutex_lock(&r->recall_mu);
    if (r->recall)
        r->recall(r->recall_ctx);
    pthread_mutex_unlock(&r->recall_mu);
    return true;
}

bool pfs_reserve_recall(struct pfs_reserve *r)
{
    static _Thread_local unsigned seen;
    const unsigned before = seen;

    (void)free_ballast(r);
    seen = ballasts_freed;
    return seen != before;
}

/* --- free space for ordinary writes ----------------------------------------------------------- */

void pfs_reserve_init(struct pfs_reserve *r)
{
    *r = (struct pfs_reserve){.available = UINT64_MAX, .nudged_available = UINT64_MAX};
    pfs_disk_accounts_init(&r->promised);
    pfs_disk_accounts_init(&r->copies);
    pthread_mutex_init(&r->grantors_mu, NULL);
    pthread_mutex_init(&r->mu, NULL);
    pthread_mutex_init(&r->recall_mu, NULL);
    pthread_cond_init(&r->merges_over, NULL);
}

void pfs_reserve_destroy(struct pfs_reserve *r)
{
    assert(!r->stores && !r->grantors && r->merges == 0);
    pthread_cond_destroy(&r->merges_over);
    pthread_mutex_destroy(&r->recall_mu);
    pthread_mutex_destroy(&r->mu);
    pthread_mutex_destroy(&r->grantors_mu);
    pfs_disk_accounts_release(&r->promised);
    pfs_disk_accounts_release(&r->copies);
}

void pfs_reserve_join(struct pfs_reserve *r, struct pfs_reserve_store *store)
{
    pthread_mutex_lock(&r->mu);
    store->next = r->stores;
    r->stores = store;
    pthread_mutex_unlock(&r->mu);
}

void pfs_reserve_leave(struct pfs_reserve *r, struct pfs_reserve_store *store)
{
    struct pfs_reserve_store **at = &r->stores;

    pthread_mutex_lock(&r->mu);
    while (*at != store)
        at = &(*at)->next;
    *at = store->next;
    pthread_mutex_unlock(&r->mu);
}

void pfs_reserve_nudge_stores(struct pfs_reserve *r)
{
    pthread_mutex_lock(&r->mu);
    for (const struct pfs_reserve_store *s = r->stores; s; s = s->next)
        if (s->upkeep)
            pfs_task_nudge(s->upkeep);
    pthread_mutex_unlock(&r->mu);
}

bool pfs_reserve_is_freeing(struct pfs_reserve *r)
{
    bool any = false;

    pthread_mutex_lock(&r->mu);
    for (const struct pfs_reserve_store *s = r->stores; s; s = s->next) {
        if (s->closed != s->removals && s->upkeep && s->upkeep->started) {
            pfs_task_nudge(s->upkeep);
            any = true;
        }
    }
    pthread_mutex_unlock(&r->mu);
    return any;
}

/* Bytes of journal that aren't in layers yet, of all stores. */
static uint64_t unflushed(struct pfs_reserve *r)
{
    uint64_t sum = 0;

    pthread_mutex_lock(&r->mu);
    for (const struct pfs_reserve_store *s = r->stores; s; s = s->next) {
        const pfs_lsn flushed = *s->flushed; /* read first, so that the head isn't behind it */

        sum += *s->head - flushed;
    }
    pthread_mutex_unlock(&r->mu);
    return sum;
}

/* Where the file is. */
struct place {
    struct pfs_io *io;
    const char *name;
};

static struct place place_of(const struct pfs_reserve *r, struct pfs_io *io)
{
    return r && r->parent ? (struct place){r->parent, ".reserve"} : (struct place){io, "reserve"};
}

/* How many bytes of the reserve the file holds now. */
static uint64_t held(struct place f)
{
    struct pfs_file *file;
    uint64_t size = 0;
    char why[512];

    snprintf(why, sizeof(why), "%s", pfs_err_message()); /* the caller's message is preserved */
    if (f.io->ops->open(f.io, f.name, PFS_IO_RDONLY, &file)) {
        pfs_fail(PFS_ENOSPC, "%s", why);
        return 0;
    }
    if (f.io->ops->size(file, &size))
        size = 0;
    f.io->ops->close(file);
    return size;
}

uint64_t pfs_reserve_available(struct pfs_reserve *r, struct pfs_io *io)
{
    uint64_t have, total, reserve, leave, available;
    const uint64_t ballast =
        r->ballast_bytes; /* first, or it may be freed and not be seen at all */
    bool scarce, shrunk;

    if (io->ops->space(io, &have, &total))
        return UINT64_MAX;
    reserve = pfs_reserve_bytes(total);
    leave = unflushed(r) + reserve - pfs_min64(held(place_of(r, io)), reserve);
    if (ballast && have < leave + LEAST) {
        (void)free_ballast(r);
        if (io->ops->space(io, &have, &total))
            return UINT64_MAX;
    } else {
        have += ballast;
    }
    available = have > leave ? have - leave : 0;
    r->available = available = available < LEAST ? 0 : available;
    scarce = available <= pfs_max64(total / SCARCE, SCARCE_MIN);
    shrunk = atomic_exchange(&r->scarce, scarce) < scarce ||
             available + available / SHRUNK < r->nudged_available;
    if (shrunk || available > r->nudged_available)
        r->nudged_available = available;
    if (shrunk)
        pfs_reserve_nudge_stores(r);
    return available;
}

void pfs_reserve_merge_begins(struct pfs_reserve *r)
{
    pthread_mutex_lock(&r->mu);
    r->merges++;
    pthread_mutex_unlock(&r->mu);
}

void pfs_reserve_merge_ends(struct pfs_reserve *r)
{
    pthread_mutex_lock(&r->mu);
    if (--r->merges == 0) {
        r->claimed = false;
        pthread_cond_broadcast(&r->merges_over);
    }
    pthread_mutex_unlock(&r->mu);
}

bool pfs_reserve_stop_merges(struct pfs_reserve *r)
{
    bool any;

    pthread_mutex_lock(&r->mu);
    any = r->merges > 0;
    r->claimed = any;
    pthread_mutex_unlock(&r->mu);
    return any;
}

bool pfs_reserve_claim(struct pfs_reserve *r)
{
    const bool any = pfs_reserve_stop_merges(r);

    pfs_blocking();
    pthread_mutex_lock(&r->mu);
    while (r->claimed)
        pthread_cond_wait(&r->merges_over, &r->mu);
    pthread_mutex_unlock(&r->mu);
    return any;
}

/* --- the file --------------------------------------------------------------------------------- */

static bool make(struct place f)
{
    uint64_t have, total, want, size;
    struct pfs_file *file;
    int err;

    if (f.io->ops->space(f.io, &have, &total))
        return false;
    want = file_bytes(total);
    size = held(f);
    if (size >= want || have / FREE_FACTOR < want - size)
        return size >= want;
    err = f.io->ops->open(f.io, f.name, PFS_IO_RDWR | PFS_IO_CREATE, &file);
    if (err == PFS_EEXIST)
        err = f.io->ops->open(f.io, f.name, PFS_IO_RDWR, &file); /* it exists, but is smaller */
    if (err)
        return false;
    err = f.io->ops->allocate(file, want);
    f.io->ops->close(file);
    if (err)
        (void)!f.io->ops->unlink(f.io, f.name);
    return !err;
}

bool pfs_reserve_make(struct pfs_reserve *r, struct pfs_io *io)
{
    bool complete;

    if (atomic_exchange(&r->making, true))
        return true; /* the other thread tries again if it isn't */
    complete = make(place_of(r, io));
    r->making = false;
    return complete;
}

void pfs_reserve_remove(struct pfs_reserve *r, struct pfs_io *io)
{
    const struct place f = place_of(r, io);

    (void)!f.io->ops->unlink(f.io, f.name);
}

static int cut(struct place f, uint64_t size)
{
    struct pfs_file *file;
    int err;

    if (size == 0 || !f.io->ops->truncate)
        return f.io->ops->unlink(f.io, f.name);
    err = f.io->ops->open(f.io, f.name, PFS_IO_RDWR, &file);
    if (err)
        return err;
    err = f.io->ops->truncate(file, size);
    f.io->ops->close(file);
    return err;
}

bool pfs_reserve_release(struct pfs_reserve *r, struct pfs_io *io, uint64_t needs)
{
    const struct place f = place_of(r, io);
    const uint64_t size = held(f), gives = pfs_min64(size, needs);
    uint64_t have, total;
    char why[512];

    if (free_ballast(r))
        return true;
    if (f.io->ops->space(f.io, &have, &total))
        have = needs;
    if (size == 0 || have + size < needs)
        return false;
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    if (cut(f, size - gives)) {
        pfs_fail(PFS_ENOSPC, "%s", why); /* restores the caller's error */
        return false;
    }
    pfs_log_info("store", "the disk is full: using %llu MiB of the reserve",
                 (unsigned long long)gives >> 20);
    return true;
}
