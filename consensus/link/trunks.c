#include "consensus/link/trunks.h"

#include <assert.h>
#include <stdlib.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/thread.h"
#include "consensus/link/trunks_impl.h"

#define FAR_MS   250 /* a deadline so far away is put off to a multiple of the next */
#define SLACK_MS 100
#define FILES_MS 2000 /* the certificates are looked at no more often */

/* --- waking; the caller holds mu -------------------------------------------------------------- */

void pfs_trunks_wake_thread(void *trunks)
{
    struct pfs_trunks *all = trunks;

    if (all->asleep)
        pfs_poller_wake(&all->shared.poller);
    all->asleep = false;
}

void pfs_trunks_wake_user(void *arg)
{
    struct pfs_trunks_user *user = arg;
    struct pfs_trunks *all = user->trunks;

    if (user->woken || !user->joined)
        return;
    user->woken = true;
    user->next_woken = NULL;
    *all->after_woken = user;
    all->after_woken = &user->next_woken;
    all->n_woken++;
    pfs_trunks_wake_thread(all);
}

static void unwake_user(struct pfs_trunks *all, struct pfs_trunks_user *user)
{
    struct pfs_trunks_user **at = &all->first_woken;

    while (*at != user)
        at = &(*at)->next_woken;
    *at = user->next_woken;
    if (!*at)
        all->after_woken = at;
    all->n_woken--;
    user->woken = false;
}

void pfs_trunks_wake_users(struct pfs_trunks *all)
{
    for (struct pfs_trunks_user *user = all->users; user; user = user->next)
        pfs_trunks_wake_user(user);
}

/* --- rounds ----------------------------------------------------------------------------------- */

static void wake_due(struct pfs_trunks *all, uint64_t now_ms)
{
    if (now_ms < all->due_ms)
        return;
    all->due_ms = UINT64_MAX;
    for (struct pfs_trunks_user *user = all->users; user; user = user->next) {
        if (user->due_ms <= now_ms)
            pfs_trunks_wake_user(user);
        else
            all->due_ms = pfs_min64(all->due_ms, user->due_ms);
    }
}

/* Releases mu during each turn. A user that leaves meanwhile waits for the end of the round. */
static void give_turns(struct pfs_trunks *all, uint64_t now_ms)
{
    for (unsigned n = all->n_woken; n > 0 && all->first_woken; n--) {
        struct pfs_trunks_user *user = all->first_woken;
        uint64_t due_ms;

        unwake_user(all, user);
        pthread_mutex_unlock(&all->mu);
        due_ms = user->turn(user->ctx);
        pthread_mutex_lock(&all->mu);
        if (due_ms <= now_ms) {
            pfs_trunks_wake_user(user);
            continue;
        }
        if (due_ms != UINT64_MAX && due_ms >= now_ms + FAR_MS)
            due_ms += (SLACK_MS - (due_ms + all->shared.beat_ms) % SLACK_MS) % SLACK_MS;
        user->due_ms = due_ms;
        all->due_ms = pfs_min64(all->due_ms, due_ms);
    }
}

static void *run(void *arg)
{
    struct pfs_trunks *all = arg;
    uint64_t files_ms = 0;

    pthread_mutex_lock(&all->mu);
    for (;;) {
        uint64_t now_ms = pfs_mono_ms();
        const uint64_t due_ms = pfs_min64(pfs_trunks_settle(all, now_ms), all->due_ms);
        const int timeout_ms = all->first_woken ? 0 : pfs_timeout_ms(now_ms, due_ms);
        void *tags[PFS_POLLER_EVENTS];
        int n;

        all->rounds++;
        pthread_cond_broadcast(&all->round_over);
        if (all->ending)
            break;
        all->asleep = timeout_ms != 0;
        pthread_mutex_unlock(&all->mu);
        if (now_ms >= files_ms) {
            pfs_tls_refresh(all->shared.tls);
            files_ms = now_ms + FILES_MS;
        }
        n = pfs_poller_wait(&all->shared.poller, timeout_ms, tags);
        pthread_mutex_lock(&all->mu);
        all->asleep = false;
        now_ms = pfs_mono_ms();
        for (int i = 0; i < n; i++)
            if (!pfs_trunks_serve(all, tags[i], now_ms))
                pfs_trunks_wake_user(tags[i]);
        wake_due(all, now_ms);
        give_turns(all, now_ms);
    }
    pthread_mutex_unlock(&all->mu);
    return NULL;
}

/* --- the object ------------------------------------------------------------------------------- */

static void release(struct pfs_trunks *all)
{
    assert(!all->users);
    pfs_trunks_release_links(all);
    pfs_poller_release(&all->shared.poller);
    pthread_cond_destroy(&all->round_over);
    pthread_mutex_destroy(&all->mu);
    free(all->scratch);
    free(all);
}

int pfs_trunks_create(struct pfs_tls *tls, struct pfs_trunks **out)
{
    struct pfs_trunks *all = calloc(1, sizeof(*all));
    int err;

    if (!all)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    all->shared.tls = tls;
    all->shared.beat_ms = (unsigned)pfs_random_below(PFS_BEAT_MS);
    all->after_woken = &all->first_woken;
    all->due_ms = UINT64_MAX;
    pthread_mutex_init(&all->mu, NULL);
    pthread_cond_init(&all->round_over, NULL);
    err = pfs_poller_init(&all->shared.poller);
    if (!err)
        err = pfs_thread_start(&all->thread, "trunks", run, all);
    if (err)
        release(all);
    else
        *out = all;
    return err;
}

void pfs_trunks_destroy(struct pfs_trunks *all)
{
    if (!all)
        return;
    pthread_mutex_lock(&all->mu);
    all->ending = true;
    pfs_trunks_wake_thread(all);
    pthread_mutex_unlock(&all->mu);
    pthread_join(all->thread, NULL);
    release(all);
}

/* --- users ------------------------------------------------------------------------------------ */

struct pfs_trunks_shared *pfs_trunks_shared(struct pfs_trunks *all)
{
    return &all->shared;
}

void pfs_trunks_join(struct pfs_trunks_user *user)
{
    struct pfs_trunks *all = user->trunks;

    pthread_mutex_lock(&all->mu);
    user->joined = true;
    user->next = all->users;
    all->users = user;
    pfs_trunks_wake_user(user);
    pthread_mutex_unlock(&all->mu);
}

void pfs_trunks_leave(struct pfs_trunks_user *user)
{
    struct pfs_trunks *all = user->trunks;
    struct pfs_trunks_user **at = &all->users;

    pthread_mutex_lock(&all->mu);
    while (*at != user)
        at = &(*at)->next;
    *at = user->next;
    user->joined = false;
    if (user->woken)
        unwake_user(all, user);
    pfs_trunks_wake_thread(all);
    for (const uint64_t round = all->rounds; all->rounds == round;)
        pthread_cond_wait(&all->round_over, &all->mu);
    pthread_mutex_unlock(&all->mu);
}

void pfs_trunks_wake(struct pfs_trunks_user *user)
{
    pthread_mutex_lock(&user->trunks->mu);
    pfs_trunks_wake_user(user);
    pthread_mutex_unlock(&user->trunks->mu);
}

void *pfs_trunks_scratch(struct pfs_trunks *all, size_t bytes)
{
    if (bytes > all->scratch_bytes) {
        free(all->scratch);
        all->scratch = malloc(bytes);
        all->scratch_bytes = all->scratch ? bytes : 0;
    }
    return all->scratch;
}
