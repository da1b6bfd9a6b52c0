#include "fs/postgres/redo/summary_cache.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "fs/store/space/reserve.h"
#include "fs/volume/volume.h"

#define DISK_PART   16
#define DISK_BLOCK  4096
#define PATIENCE_NS (2 * PFS_NS_PER_S) /* with another thread, whose read may have stalled */

struct cached_summary {
    struct pfs_wal_summary summary;
    uint64_t stamp;
    uint64_t disk_bytes; /* 0: it is in memory */
    unsigned n_users;
    uint64_t used_ns;
    struct cached_summary *next;
};

/* The turn only avoids double work. `mu` guards all the rest. */
static pthread_mutex_t turn = PTHREAD_MUTEX_INITIALIZER, mu = PTHREAD_MUTEX_INITIALIZER;
static struct cached_summary *newest;
static struct pfs_summary_stats stats;
static int file = -1; /* open while stats.disk_bytes isn't 0 */
static uint64_t file_end;

/* --- the file --------------------------------------------------------------------------------- */

static uint64_t disk_limit(struct pfs_volume *volume)
{
    struct pfs_volume_dir *dir = pfs_volume_get_dir(volume);

    return pfs_reserve_available(pfs_volume_dir_reserve(dir), pfs_volume_dir_io(dir)) / DISK_PART;
}

static bool punch_hole(int fd, uint64_t offset, uint64_t len)
{
    return !fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)offset, (off_t)len);
}

/* Returns -1 if the file system couldn't free parts of such a file. */
static int open_file(struct pfs_volume *volume)
{
    const int dir = pfs_io_posix_dirfd(pfs_volume_dir_io(pfs_volume_get_dir(volume)));
    const int fd = openat(dir, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);

    if (punch_hole(fd, 0, DISK_BLOCK))
        return fd;
    pfs_close_quietly(fd);
    return -1;
}

static void take_space(struct cached_summary *c, struct pfs_volume *volume)
{
    const uint64_t len = pfs_round_up(c->summary.bytes.len, DISK_BLOCK);
    const uint64_t limit = disk_limit(volume);

    pthread_mutex_lock(&mu);
    if (stats.disk_bytes + len <= limit && (file >= 0 || (file = open_file(volume)) >= 0)) {
        c->summary.fd = file;
        c->summary.offset = file_end;
        c->disk_bytes = len;
        file_end += len;
        stats.disk_bytes += len;
    }
    pthread_mutex_unlock(&mu);
}

static void free_space(struct cached_summary *c)
{
    if (!c->disk_bytes)
        return;
    (void)punch_hole(c->summary.fd, c->summary.offset, c->disk_bytes);
    pthread_mutex_lock(&mu);
    stats.disk_bytes -= c->disk_bytes;
    c->disk_bytes = 0;
    if (stats.disk_bytes == 0) {
        close(file);
        file = -1;
        file_end = 0;
    }
    pthread_mutex_unlock(&mu);
}

static void move_to_disk(struct cached_summary *c, struct pfs_volume *volume)
{
    struct pfs_wal_summary *s = &c->summary;

    take_space(c, volume);
    if (c->disk_bytes && !PFS_FAILPOINT("redo-keep") &&
        pwrite(s->fd, s->bytes.data, s->bytes.len, (off_t)s->offset) == (ssize_t)s->bytes.len)
        pfs_buf_release(&s->bytes);
    else
        free_space(c);
}

/* --- the list --------------------------------------------------------------------------------- */

static void destroy(struct cached_summary *c)
{
    free_space(c);
    pfs_wal_summary_release(&c->summary);
    free(c);
}

/* Keep what is in use, and then the newest summaries within these limits. */
static bool drop_beyond(uint64_t limit_bytes, uint64_t unused_ns)
{
    struct cached_summary *dropped = NULL, *c;
    uint64_t kept_bytes = 0;
    bool is_empty;

    pthread_mutex_lock(&mu);
    for (struct cached_summary **at = &newest; (c = *at);) {
        const bool fits = c->disk_bytes && kept_bytes + c->disk_bytes <= limit_bytes;

        if (c->n_users || (fits && pfs_mono_ns() - c->used_ns < unused_ns)) {
            kept_bytes += c->disk_bytes;
            at = &c->next;
        } else {
            *at = c->next;
            c->next = dropped;
            dropped = c;
        }
    }
    is_empty = !newest;
    pthread_mutex_unlock(&mu);
    for (; (c = dropped); destroy(c))
        dropped = c->next;
    return !is_empty;
}

bool pfs_summary_cache_has_space(struct pfs_volume *volume)
{
    return pfs_summary_cache_stats().disk_bytes < disk_limit(volume) / 2;
}

bool pfs_summary_cache_trim(struct pfs_volume *volume, uint64_t unused_ns)
{
    return drop_beyond(disk_limit(volume), unused_ns);
}

/* Find a summary, and become one of its users. The stamp may have to be read from the store. */
static struct cached_summary *find(const struct pfs_crashed_cluster *cluster, pfs_lsn from)
{
    struct cached_summary *c;

    pthread_mutex_lock(&mu);
    for (c = newest; c; c = c->next) {
        uint64_t stamp;
        int err;

        if (c->summary.from != from || c->summary.is_damaged)
            continue;
        c->n_users++;
        pthread_mutex_unlock(&mu);
        err = pfs_crashed_stamp(cluster, from, c->summary.last.end, &stamp);
        pthread_mutex_lock(&mu);
        if (!err && stamp == c->stamp)
            break;
        c->n_users--;
    }
    pthread_mutex_unlock(&mu);
    return c;
}

static int make(const struct pfs_crashed_cluster *cluster, pfs_lsn from,
                struct cached_summary **out)
{
    struct cached_summary *c = calloc(1, sizeof(*c));
    int err;

    if (!c)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_wal_summarize(cluster, from, &c->summary);
    if (!err && c->summary.last.lsn)
        err = pfs_crashed_stamp(cluster, from, c->summary.last.end, &c->stamp);
    if (err || !c->summary.last.lsn) {
        destroy(c);
        return err;
    }
    move_to_disk(c, cluster->volume);
    pthread_mutex_lock(&mu);
    stats.summarized_bytes += c->summary.last.end - from;
    c->n_users = 1;
    c->next = newest;
    *out = newest = c;
    pthread_mutex_unlock(&mu);
    return 0;
}

static bool take_turn(void)
{
    const struct timespec until = pfs_timespec_of_ns(pfs_wall_ns() + PATIENCE_NS);

    return pthread_mutex_timedlock(&turn, &until) == 0;
}

int pfs_summary_cache_get(const struct pfs_crashed_cluster *cluster, pfs_lsn from,
                          struct pfs_wal_summary **out)
{
    struct cached_summary *c = find(cluster, from);
    int err = 0;

    if (!c && !(err = pfs_canceled())) {
        const bool has_turn = take_turn();

        c = find(cluster, from);
        if (!c)
            err = make(cluster, from, &c);
        if (has_turn)
            pthread_mutex_unlock(&turn);
    }
    *out = c ? &c->summary : NULL;
    return err;
}

void pfs_summary_cache_put(struct pfs_wal_summary *s)
{
    struct cached_summary *c = (struct cached_summary *)s;
    const bool is_in_memory = !c->disk_bytes;

    pthread_mutex_lock(&mu);
    c->n_users--;
    c->used_ns = pfs_mono_ns();
    pthread_mutex_unlock(&mu);
    if (is_in_memory)
        (void)drop_beyond(UINT64_MAX, UINT64_MAX);
}

struct pfs_summary_stats pfs_summary_cache_stats(void)
{
    struct pfs_summary_stats now;

    pthread_mutex_lock(&mu);
    now = stats;
    pthread_mutex_unlock(&mu);
    return now;
}
