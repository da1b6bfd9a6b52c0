/* Who redoes which pages, and when: requests are parked, and the recovery's thread serves them. */
#include <sys/eventfd.h>

#include "base/array.h"
#include "base/bytes.h"
#include "pg/redo/lazy_impl.h"

#define READ_GROUPS 3 /* that one read can touch */

static _Thread_local bool is_serving; /* a parked request */

/* --- parked requests -------------------------------------------------------------------------- */

/* The thread looks at the queue after the recovery has ended, so no request is left in it. */
static int park(struct pfs_lazy_recovery *z)
{
    int err = PFS_EAGAIN;

    pthread_mutex_lock(&z->mu);
    if (!pfs_lazy_is_active(z->state))
        err = pfs_lazy_check(z);
    else if (pfs_array_grow(&z->parked, z->n_parked, 1, sizeof(*z->parked)) ||
             !(z->parked[z->n_parked] = z->host.park(z->host.ctx)))
        err = pfs_fail(PFS_ENOMEM, "too many requests wait for a lazy recovery");
    else
        z->n_parked++;
    pthread_mutex_unlock(&z->mu);
    (void)!eventfd_write(z->wake_fd, 1);
    return err;
}

/* A long request goes to the end of the queue after each step. */
static bool must_park(struct pfs_lazy_recovery *z, bool is_long)
{
    bool others_wait;

    if (!is_serving)
        return true;
    pthread_mutex_lock(&z->mu);
    others_wait = z->n_parked > 0;
    pthread_mutex_unlock(&z->mu);
    return is_long && others_wait;
}

bool pfs_lazy_serve_next(struct pfs_lazy_recovery *z)
{
    void *request = NULL;

    pthread_mutex_lock(&z->mu);
    if (z->n_parked > 0) {
        request = z->parked[0];
        memmove(z->parked, z->parked + 1, --z->n_parked * sizeof(*z->parked));
    }
    pthread_mutex_unlock(&z->mu);
    if (!request)
        return false;
    is_serving = true;
    z->host.repeat(z->host.ctx, request);
    is_serving = false;
    return true;
}

/* --- pages ------------------------------------------------------------------------------------ */

/* A lack of space may pass. After any other error the page can never be had. The caller has the
 * turn. */
static int redo_group(struct pfs_lazy_recovery *z, const struct pfs_lazy_file *f, uint64_t from,
                      uint64_t to)
{
    int err = 0;

    if (z->state == PFS_LAZY_RUNNING && !z->hints)
        z->hints = pfs_row_hints_create(&z->cluster);
    if (pfs_lazy_is_active(z->state)) {
        z->has_redone = true;
        err = pfs_page_redo_run(z->redo, f, from, to, z->hints);
    }
    if (err == PFS_ENOSPC || err == PFS_EDQUOT)
        return err;
    if (err)
        pfs_lazy_give_up(z);
    return pfs_lazy_check(z);
}

/* Returns how many of a group's blocks it has copied to `out`: all or none. Reading them again from
 * the store would take a third of a scan's time. */
static int redo_and_copy(struct pfs_lazy_recovery *z, const struct pfs_lazy_file *f, uint64_t from,
                         uint64_t to, unsigned char *out)
{
    const int n = (int)(pfs_min64(to, pfs_round_up(from + 1, PFS_GROUP_BLOCKS)) - from);
    bool copies;
    int err;

    pthread_mutex_lock(&z->turn);
    copies = out && __builtin_popcountll(pfs_lazy_file_pending(f, from, to)) == n;
    err = redo_group(z, f, from, to);
    copies &= !err && pfs_lazy_is_active(z->state);
    if (copies)
        memcpy(out, pfs_page_redo_result(z->redo, from), (size_t)n * PFS_REDO_PAGE);
    pthread_mutex_unlock(&z->turn);
    return copies ? n : err;
}

int pfs_lazy_redo(struct pfs_lazy_recovery *z, const struct pfs_lazy_file *f, uint64_t from,
                  uint64_t to, unsigned char *out)
{
    const uint64_t end = pfs_min64(to, f->blocks);
    uint64_t n_copied = 0;
    unsigned n_groups = 0;

    for (uint64_t at = from; at < end; at = pfs_round_up(at + 1, PFS_GROUP_BLOCKS)) {
        int result;

        if (!pfs_lazy_file_pending(f, at, to))
            continue;
        if (must_park(z, n_groups++ >= READ_GROUPS))
            return park(z);
        result = redo_and_copy(z, f, at, to, out ? out + (at - from) * PFS_REDO_PAGE : NULL);
        if (result < 0)
            return result;
        n_copied += (unsigned)result;
    }
    return n_copied > 0 && n_copied == to - from;
}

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
    result = f ? redo_group(z, f, z->drained_blocks, f->blocks) : 1;
    pthread_mutex_unlock(&z->turn);
    return result;
}

int pfs_lazy_redo_all(struct pfs_lazy_recovery *z)
{
    int result = 0;

    for (bool is_long = false; result == 0; is_long = true) {
        if (must_park(z, is_long))
            return park(z);
        result = pfs_lazy_drain_step(z);
    }
    return result < 0 ? result : 0;
}
