#include "base/idle_sockets.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include "base/bytes.h"
#include "base/clock.h"

#define PLACES_MIN 16
#define PLACES_MAX (PFS_IDLE_SLOTS_MAX / 2)

void pfs_idle_init(struct pfs_idle_sockets *set)
{
    struct rlimit files = {0};

    (void)getrlimit(RLIMIT_NOFILE, &files);
    *set = (struct pfs_idle_sockets){
        .places = (unsigned)pfs_max64(PLACES_MIN, pfs_min64(PLACES_MAX, files.rlim_cur / 16))};
    pthread_mutex_init(&set->mu, NULL);
    pthread_cond_init(&set->removed, NULL);
}

void pfs_idle_release(struct pfs_idle_sockets *set)
{
    pthread_mutex_destroy(&set->mu);
    pthread_cond_destroy(&set->removed);
}

unsigned pfs_idle_slots(const struct pfs_idle_sockets *set)
{
    return 2 * set->places;
}

/* --- with mu held ----------------------------------------------------------------------------- */

static struct pfs_idle_socket *oldest(const struct pfs_idle_sockets *set)
{
    struct pfs_idle_socket *found = set->first;

    for (struct pfs_idle_socket *s = set->first; s; s = s->next)
        if (s->since_ms <= found->since_ms) /* the list begins with the newest */
            found = s;
    return found;
}

static unsigned safe_ms(const struct pfs_idle_sockets *set)
{
    return set->places / 2;
}

static unsigned wait_ms(const struct pfs_idle_sockets *set)
{
    const uint64_t until_ms = set->n < set->places ? 0 : oldest(set)->since_ms + safe_ms(set);

    return (unsigned)(until_ms - pfs_min64(until_ms, pfs_mono_ms()));
}

static bool await_removal(struct pfs_idle_sockets *set, unsigned ms)
{
    return pfs_cond_wait_until(&set->removed, &set->mu, pfs_mono_ns() + ms * UINT64_C(1000000));
}

static void unlink_socket(struct pfs_idle_sockets *set, const struct pfs_idle_socket *socket)
{
    struct pfs_idle_socket **at = &set->first;

    while (*at != socket)
        at = &(*at)->next;
    *at = socket->next;
    set->n--;
}

static void evict(struct pfs_idle_sockets *set, struct pfs_idle_socket *socket)
{
    unlink_socket(set, socket);
    socket->evicted = true;
    set->n_evicted++;
    (void)shutdown(socket->fd, SHUT_RDWR);
}

/* --- interface -------------------------------------------------------------------------------- */

/* A client that has sent nothing at all was idle in the kernel's queue, too. Counting that time
 * lets a server get through thousands of them without waiting. */
static uint64_t idle_since_ms(int fd)
{
    const uint64_t now_ms = pfs_mono_ms();
    struct tcp_info info = {0};
    socklen_t len = sizeof(info);

    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0 || info.tcpi_bytes_received > 0)
        return now_ms;
    return now_ms - pfs_min64(now_ms, info.tcpi_last_data_recv);
}

unsigned pfs_idle_wait_ms(struct pfs_idle_sockets *set)
{
    unsigned ms;

    pthread_mutex_lock(&set->mu);
    ms = set->n_evicted >= set->places / 2 ? 1 : wait_ms(set);
    pthread_mutex_unlock(&set->mu);
    return ms;
}

void pfs_idle_add(struct pfs_idle_sockets *set, struct pfs_idle_socket *socket, int fd)
{
    unsigned ms;

    pthread_mutex_lock(&set->mu);
    /* Let the threads of evicted sockets catch up. No loop: the caller may be who removes them. */
    if (set->n_evicted >= set->places / 2)
        (void)await_removal(set, safe_ms(set));
    while ((ms = wait_ms(set)) > 0)
        (void)await_removal(set, ms);
    if (set->n == set->places)
        evict(set, oldest(set));
    *socket = (struct pfs_idle_socket){
        .next = set->first, .fd = fd, .since_ms = idle_since_ms(fd), .added = true};
    set->first = socket;
    set->n++;
    pthread_mutex_unlock(&set->mu);
}

bool pfs_idle_remove(struct pfs_idle_sockets *set, struct pfs_idle_socket *socket)
{
    bool evicted;

    pthread_mutex_lock(&set->mu);
    evicted = socket->evicted;
    if (socket->added && evicted)
        set->n_evicted--;
    else if (socket->added)
        unlink_socket(set, socket);
    socket->added = false;
    pthread_cond_broadcast(&set->removed);
    pthread_mutex_unlock(&set->mu);
    return !evicted;
}
