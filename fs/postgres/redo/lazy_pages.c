/* During a lazy recovery, sets aside (parks) the requests that need pages whose WAL isn't replayed
 * yet, and redoes those pages in the recovery's thread. */
#include <stdlib.h>
#include <sys/eventfd.h>

#include "base/array.h"
#include "base/bytes.h"
#include "fs/postgres/redo/lazy_impl.h"

#define READ_GROUPS 3  /* that one read can touch */
#define EARLY_MAX   64 /* parked requests; later ones don't read early, which bounds the memory */

_Static_assert(PFS_IO_MAX <= (READ_GROUPS - 1) * PFS_GROUP_BLOCKS * PFS_REDO_PAGE, "see above");

/* What a read has found before it was parked. To read stored pages is the largest part of a scan's
 * work, and may take a round trip each, so it isn't left to the recovery's one thread. */
struct early_read {
    uint64_t pending[READ_GROUPS]; /* in each of its groups, before it began */
    pfs_lsn lsn;                   /* the state that it has read */
    unsigned char pages[];
};

struct pfs_lazy_parked {
    void *request;
    struct early_read *early; /* may be NULL */
};

static _Thread_local const struct pfs_lazy_parked *served;

static uint64_t next_group(uint64_t block)
{
    return pfs_round_up(block + 1, PFS_GROUP_BLOCKS);
}

/* --- parked requests -------------------------------------------------------------------------- */

/* The thread looks at the queue after the recovery has ended, so no request is left in it.
 * Ownership: takes `early`. */
static int park(struct pfs_lazy_recovery *z, struct early_read *early)
{
    void *request;
    int err = PFS_EAGAIN;

    pthread_mutex_lock(&z->mu);
    if (!pfs_lazy_is_active(z->state))
        err = pfs_lazy_check(z);
    else if (pfs_array_grow(&z->parked, z->n_parked, 1, sizeof(*z->parked)) ||
             !(request = z->host.park(z->host.ctx)))
        err = pfs_fail(PFS_ENOMEM, "too many requests wait for a lazy recovery");
    else
        z->parked[z->n_parked++] = (struct pfs_lazy_parked){request, early};
    pthread_mutex_unlock(&z->mu);
    (void)!eventfd_write(z->wake_fd, 1);
    if (err != PFS_EAGAIN)
        free(early);
    return err;
}

static size_t count_parked(struct pfs_lazy_recovery *z)
{
    size_t n;

    pthread_mutex_lock(&z->mu);
    n = z->n_parked;
    pthread_mutex_unlock(&z->mu);
    return n;
}

/* A long request goes to the end of the queue after each step. */
static bool must_park(struct pfs_lazy_recovery *z, bool is_long)
{
    return !served || (is_long && count_parked(z) > 0);
}

bool pfs_lazy_serve_next(struct pfs_lazy_recovery *z)
{
    struct pfs_lazy_parked next = {0};

    pthread_mutex_lock(&z->mu);
    if (z->n_parked > 0) {
        next = z->parked[0];
        memmove(z->parked, z->parked + 1, --z->n_parked * sizeof(*z->parked));
    }
    pthread_mutex_unlock(&z->mu);
    if (!next.request)
        return false;
    served = &next;
    z->host.resume(z->host.ctx, next.request);
    served = NULL;
    free(next.early);
    return true;
}

/* --- pages ------------------------------------------------------------------------------------ */

/* A lack of space may pass. Any other error loses the recovery. The caller has the
 * turn. */
static int redo_group(struct pfs_lazy_recovery *z, const struct pfs_lazy_file *f,
                      struct pfs_redo_order order)
{
    int err = 0;

    if (z->state == PFS_LAZY_RUNNING && !z->hints)
        z->hints = pfs_row_hints_create(&z->cluster);
    if (pfs_lazy_is_active(z->state)) {
        z->has_redone = true;
        err = pfs_page_redo_run(z->redo, f, &order, z->hints);
    }
    if (err == PFS_ENOSPC || err == PFS_EDQUOT)
        return err;
    if (err)
        pfs_lazy_give_up(z);
    return pfs_lazy_check(z);
}

int pfs_lazy_redo(struct pfs_lazy_recovery *z, const struct pfs_lazy_file *f, uint64_t from,
                  uint64_t to)
{
    const uint64_t end = pfs_min64(to, f->blocks);
    unsigned n_groups = 0;
    int err = 0;

    for (uint64_t at = from; at < end && !err; at = next_group(at)) {
        if (!pfs_lazy_file_pending(f, at, to))
            continue;
        if (must_park(z, n_groups++ >= READ_GROUPS))
            return park(z, NULL);
        pthread_mutex_lock(&z->turn);
        err = redo_group(z, f, (struct pfs_redo_order){.from = at, .to = to});
        pthread_mutex_unlock(&z->turn);
    }
    return err;
}

/* --- reads ------------------------------------------------------------------------------------ */

/* NULL: nothing is pending, or the read has to do without. */
static struct early_read *read_early(struct pfs_lazy_recovery *z, const struct pfs_lazy_file *f,
                                     uint64_t from, uint64_t to)
{
    const size_t len = (to - from) * PFS_REDO_PAGE;
    struct early_read head = {0}, *early;
    unsigned n = 0;

    if (z->state != PFS_LAZY_RUNNING) /* before that, the claim may be truncating the file */
        return NULL;
    for (uint64_t at = from; at < to; at = next_group(at))
        head.pending[n++] = at < f->blocks ? pfs_lazy_file_pending(f, at, to) : 0;
    if (pfs_all_zero(head.pending, sizeof(head.pending)) || count_parked(z) >= EARLY_MAX)
        return NULL;
    if (!(early = malloc(sizeof(*early) + len)))
        return NULL;
    *early = head;
    if (pfs_crashed_read_old(&z->cluster, &f->stored, early->pages, len, from * PFS_REDO_PAGE,
                             &early->lsn) == 0)
        return early;
    free(early);
    return NULL;
}

/* Returns 1 if the early read now has the right pages. It can't if another request has had some of
 * them redone meanwhile. */
static int finish_early_read(struct pfs_lazy_recovery *z, const struct pfs_lazy_file *f,
                             uint64_t from, uint64_t to, struct early_read *early)
{
    const uint64_t *was_pending = early->pending;
    bool is_right = true;
    int err = 0;

    pthread_mutex_lock(&z->turn);
    for (uint64_t at = from; at < pfs_min64(to, f->blocks) && !err; at = next_group(at)) {
        const struct pfs_redo_order order = {
            at, to, .copy = early->pages + (at - from) * PFS_REDO_PAGE, .copy_lsn = early->lsn};

        is_right &= pfs_lazy_file_pending(f, at, to) == *was_pending++;
        err = redo_group(z, f, order);
    }
    is_right &= pfs_lazy_is_active(z->state);
    pthread_mutex_unlock(&z->turn);
    return err ? err : is_right;
}

int pfs_lazy_read(struct pfs_lazy_recovery *z, const struct pfs_lazy_file *f, void *buf, size_t len,
                  uint64_t off)
{
    const uint64_t from = off / PFS_REDO_PAGE, to = (off + len + PFS_REDO_PAGE - 1) / PFS_REDO_PAGE;
    struct early_read *early = served ? served->early : read_early(z, f, from, to);
    int result;

    if (!early)
        return pfs_lazy_redo(z, f, from, to);
    if (!served)
        return park(z, early);
    if ((result = finish_early_read(z, f, from, to, early)) > 0)
        memcpy(buf, early->pages + off % PFS_REDO_PAGE, len);
    return result;
}

/* --- the drain -------------------------------------------------------------------------------- */

/* Move the drain's position to the next pending group, and return its file, or NULL. */
static const struct pfs_lazy_file *find_pending(struct pfs_lazy_recovery *z)
{
    for (; z->drained_files < z->files.n; z->drained_files++, z->drained_blocks = 0) {
        const struct pfs_lazy_file *f = &z->files.all[z->drained_files];

        for (; z->drained_blocks < f->blocks; z->drained_blocks += PFS_GROUP_BLOCKS)
            if (pfs_lazy_file_pending(f, z->drained_blocks, f->blocks))
                return f;
    }
    return NULL;
}

int pfs_lazy_drain_step(struct pfs_lazy_recovery *z)
{
    const struct pfs_lazy_file *f;
    int result;

    pthread_mutex_lock(&z->turn);
    f = pfs_lazy_is_active(z->state) ? find_pending(z) : NULL;
    result =
        f ? redo_group(z, f,
                       (struct pfs_redo_order){z->drained_blocks, f->blocks, .is_background = true})
          : 1;
    pthread_mutex_unlock(&z->turn);
    return result;
}

int pfs_lazy_redo_all(struct pfs_lazy_recovery *z)
{
    int result = 0;

    for (bool is_long = false; result == 0; is_long = true) {
        if (must_park(z, is_long))
            return park(z, NULL);
        result = pfs_lazy_drain_step(z);
    }
    return result < 0 ? result : 0;
}
