/* Implements the safekeeper's group commit. At the end of each iteration of the event loop, each
 * journal that was written to is synced once, however many messages wait for that. Several journals
 * are synced in parallel, as the disk allows. */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/failpoint.h"
#include "consensus/safekeeper/safekeeper_impl.h"

void sk_sync_later(struct sk_branch *b)
{
    struct pfs_safekeeper *sk = b->sk;

    if (b->dirty || !pfs_disk_acceptor_wants_sync(b->hosted))
        return;
    b->dirty = true;
    b->next_dirty = sk->dirty;
    sk->dirty = b;
}

void sk_sync_job(struct sk_job *job)
{
    struct sk_branch *b = (struct sk_branch *)((char *)job - offsetof(struct sk_branch, sync));
    uint64_t start = pfs_mono_ns();

    b->sync_err = PFS_FAILPOINT("safekeeper-sync");
    if (!b->sync_err)
        b->sync_err = pfs_disk_acceptor_sync(b->hosted); /* sends the answers by sk_send() */
    b->sync_ns = pfs_mono_ns() - start;
    if (b->sync_err)
        b->sync_why = strdup(pfs_err_message());
    sk_trunks_flush(b->sk);
}

static void count(struct sk_counts *counts, uint64_t ns)
{
    static const uint64_t limits_us[7] = {250, 500, 1000, 2000, 4000, 16000, 64000};
    unsigned i = 0;

    while (i < 7 && ns > limits_us[i] * 1000)
        i++;
    counts->sync_buckets[i]++;
    counts->syncs++;
    counts->sync_ns += ns;
}

static void finish(struct sk_branch *b)
{
    count(&b->sk->counts, b->sync_ns);
    if (!b->sync_err) {
        sk_feeds_moved(b);
        return;
    }
    b->sk->counts.sync_errors++;
    sk_branch_give_up(b, b->sync_err, b->sync_why ? b->sync_why : "out of memory");
    free(b->sync_why);
    b->sync_why = NULL;
}

/* Take the branches that need a sync, without those that were closed since. */
static struct sk_branch *take_dirty(struct pfs_safekeeper *sk, unsigned *n_out)
{
    struct sk_branch *list = NULL, *b, *next;

    *n_out = 0;
    for (b = sk->dirty; b; b = next) {
        next = b->next_dirty;
        b->dirty = false;
        if (!b->hosted || !pfs_disk_acceptor_wants_sync(b->hosted))
            continue;
        b->next_dirty = list;
        list = b;
        ++*n_out;
    }
    sk->dirty = NULL;
    return list;
}

void sk_sync_all(struct pfs_safekeeper *sk)
{
    unsigned n;
    struct sk_branch *list = take_dirty(sk, &n);

    for (struct sk_branch *b = list; b; b = b->next_dirty) {
        b->sync_err = 0;
        if (n == 1)
            sk_sync_job(&b->sync);
        else
            sk_work_add(&sk->work, SK_SYNC, &b->sync);
    }
    if (n > 1)
        sk_work_all(&sk->work, SK_SYNC);
    for (struct sk_branch *b = list; b; b = b->next_dirty)
        finish(b);
}
