#include "apps/csi/csi_mount_spares.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "apps/csi/csi_mount_dir.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "fs/mount/spare_fds.h"

#define PATIENCE_NS (300 * PFS_NS_PER_S)

struct held {
    struct held *next;
    struct pfs_spare_fds spare;
    int listener;
    char dir[];
};

/* One thread fetches and another gives, so two holders never wait for each other. */
static struct {
    pthread_mutex_t mu;
    struct held *all; /* guarded by mu */
    char who[32];
    int epoll, quit;
    atomic_bool stops;
    pthread_t fetcher, giver;
} spares = {.mu = PTHREAD_MUTEX_INITIALIZER};

static bool is_needed(const struct held *h)
{
    return !pfs_connection_has_ended(h->spare.fds[0]) && !pfs_spare_is_removed(h->dir, h->listener);
}

/* Let go of the connections that aren't needed, or of all. Returns how many those were. */
static unsigned let_go(bool all)
{
    unsigned n = 0;

    pthread_mutex_lock(&spares.mu);
    for (struct held **at = &spares.all, *h; (h = *at) != NULL;) {
        if (!all && is_needed(h)) {
            at = &h->next;
            continue;
        }
        *at = h->next;
        close(h->listener);
        pfs_spare_close(&h->spare);
        free(h);
        n++;
    }
    pthread_mutex_unlock(&spares.mu);
    return n;
}

/* Called with mu. */
static bool is_held(const char *dir)
{
    for (const struct held *h = spares.all; h; h = h->next)
        if (strcmp(h->dir, dir) == 0 && is_needed(h))
            return true;
    return false;
}

/* Called with mu. Takes the descriptors if it succeeds. */
static int add(const char *dir, struct pfs_spare_fds *spare)
{
    struct held *h = malloc(sizeof(*h) + strlen(dir) + 1);
    int err =
        h ? pfs_spare_listen(dir, spares.who, &h->listener) : pfs_fail(PFS_ENOMEM, "out of memory");

    if (h && !err &&
        epoll_ctl(spares.epoll, EPOLL_CTL_ADD, h->listener,
                  &(struct epoll_event){.events = EPOLLIN, .data.fd = h->listener}) != 0) {
        err = pfs_fail_errno(errno, "epoll");
        close(h->listener);
    }
    if (!h || err) {
        free(h);
        return PFS_EAGAIN;
    }
    memcpy(h->dir, dir, strlen(dir) + 1);
    h->spare = *spare;
    spare->n = 0;
    h->next = spares.all;
    spares.all = h;
    return 0;
}

int csi_spares_hold(const char *dir)
{
    struct pfs_spare_fds spare;
    bool has;
    int err;

    pthread_mutex_lock(&spares.mu);
    has = is_held(dir);
    pthread_mutex_unlock(&spares.mu);
    if (has)
        return 0;
    if ((err = pfs_spare_fetch(dir, NULL, &spare)))
        return err;
    pthread_mutex_lock(&spares.mu);
    err = is_held(dir) ? 0 : add(dir, &spare);
    pthread_mutex_unlock(&spares.mu);
    pfs_spare_close(&spare);
    return err;
}

static int try_to_hold(void *ctx, const char *dir)
{
    (void)ctx;
    (void)csi_spares_hold(dir);
    return pfs_canceled();
}

static void *fetch(void *arg)
{
    uint64_t kept_ns = pfs_mono_ns();
    unsigned keepers[CSI_KEEPERS_MAX];

    pfs_cancel_by(&spares.stops);
    do {
        if (csi_keepers(keepers) > 0)
            kept_ns = pfs_mono_ns();
        if (pfs_mono_ns() - kept_ns < PATIENCE_NS) {
            (void)let_go(false);
            (void)csi_mount_dirs(try_to_hold, NULL);
        } else if (let_go(true) > 0) {
            pfs_log_error("mounts", "the pod with --role mounts hasn't come back, so programs on "
                                    "this node's volumes get errors from now on");
        }
    } while (pfs_cancel_sleep(PFS_NS_PER_S) == 0);
    return arg;
}

static void *give(void *arg)
{
    struct epoll_event event;

    while (!spares.stops) {
        if (epoll_wait(spares.epoll, &event, 1, -1) != 1)
            continue;
        pthread_mutex_lock(&spares.mu);
        for (const struct held *h = spares.all; h; h = h->next)
            if (h->listener == event.data.fd)
                pfs_spare_give(h->listener, &h->spare);
        pthread_mutex_unlock(&spares.mu);
    }
    return arg;
}

static void stop_giver(void)
{
    spares.stops = true;
    (void)eventfd_write(spares.quit, 1);
    pthread_join(spares.giver, NULL);
}

int csi_spares_start(const char *who)
{
    int err;

    snprintf(spares.who, sizeof(spares.who), "%s", who);
    if ((spares.epoll = epoll_create1(EPOLL_CLOEXEC)) < 0 ||
        (spares.quit = eventfd(0, EFD_CLOEXEC)) < 0 ||
        epoll_ctl(spares.epoll, EPOLL_CTL_ADD, spares.quit,
                  &(struct epoll_event){.events = EPOLLIN, .data.fd = spares.quit}) != 0)
        return pfs_fail_errno(errno, "epoll");
    if ((err = pfs_thread_start(&spares.giver, "spares-give", give, NULL)))
        return err;
    if ((err = pfs_thread_start(&spares.fetcher, "spares-fetch", fetch, NULL)))
        stop_giver();
    return err;
}

void csi_spares_stop(void)
{
    stop_giver();
    pthread_join(spares.fetcher, NULL);
    (void)let_go(true);
}
