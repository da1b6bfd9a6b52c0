#include "fs/tree/scratch_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/thread.h"
#include "fs/store/space/reserve.h"
#include "fs/tree/scratch_impl.h"

#define BALLAST      "ballast"
#define BALLAST_PART 8 /* a recall leaves writers 1/8 of the free space, up to BALLAST_MAX */
#define BALLAST_MAX  (UINT64_C(1) << 30)
#define BYTES_PER_NS 16 /* the thread polls again before files could reach the limit at this rate */
#define PAUSE_MIN_NS (PFS_NS_PER_S / 100)
#define PAUSE_MAX_NS (PFS_NS_PER_S / 4)

static bool set_frozen(int fd, bool frozen)
{
    int flags = 0;

    if (ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0)
        return false;
    if (((flags & FS_IMMUTABLE_FL) != 0) == frozen)
        return true;
    flags ^= FS_IMMUTABLE_FL;
    return ioctl(fd, FS_IOC_SETFLAGS, &flags) == 0;
}

void pfs_scratch_watch_thaw_name(const struct pfs_scratch *s, const char *name)
{
    const int fd = openat(s->dir, name, O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC);

    if (fd < 0)
        return;
    (void)set_frozen(fd, false);
    close(fd);
}

/* --- with the watch's mu ---------------------------------------------------------------------- */

static bool can_freeze(struct pfs_scratch *s)
{
    struct pfs_scratch_watch *w = &s->watch;
    int fd;

    if (w->can_freeze || w->cannot_freeze)
        return w->can_freeze;
    fd = openat(s->dir, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd < 0)
        return false;
    w->can_freeze = set_frozen(fd, true) && write(fd, "", 1) < 0 && errno == EPERM;
    w->cannot_freeze = !w->can_freeze;
    (void)set_frozen(fd, false);
    close(fd);
    return w->can_freeze;
}

static void set_file(const struct pfs_scratch_file *f, bool frozen)
{
    if (!set_frozen(f->fd, frozen))
        pfs_log_warn("tree", "cannot %s scratch file %s: %m", frozen ? "freeze" : "thaw", f->name);
}

static void set_all(const struct pfs_scratch *s, bool frozen)
{
    for (const struct pfs_scratch_file *f = s->watch.lent; f; f = f->next_lent)
        set_file(f, frozen);
}

static void drop_ballast(struct pfs_scratch *s)
{
    (void)unlinkat(s->dir, BALLAST, 0);
    pfs_reserve_set_ballast(s->config.reserve, 0);
}

/* Create the ballast. It also covers the free space that ordinary writes may not use, since lent
 * files could take that, too. */
static bool make_ballast(struct pfs_scratch *s, uint64_t available)
{
    uint64_t have, total, size;
    bool made;
    int fd;

    if (s->config.io->ops->space(s->config.io, &have, &total))
        return false;
    available = pfs_min64(available, have);
    if (have - available >= available / BALLAST_PART)
        return false;
    size = have - available + pfs_min64(available / BALLAST_PART, BALLAST_MAX);
    fd = openat(s->dir, BALLAST, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0)
        return false;
    pfs_blocking();
    pfs_reserve_set_ballast(s->config.reserve, size);
    made = fallocate(fd, 0, 0, (off_t)size) == 0;
    close(fd);
    if (!made)
        drop_ballast(s);
    return made;
}

static void freeze(struct pfs_scratch *s)
{
    pfs_blocking();
    set_all(s, true);
    drop_ballast(s);
    s->watch.state = PFS_WATCH_FROZEN;
    pfs_log_warn("tree", "temporary files have used up their share of the disk: until some are "
                         "removed, writes to them fail with 'Operation not permitted'");
    pthread_mutex_lock(&s->mu);
    s->stats.refused++;
    pthread_mutex_unlock(&s->mu);
}

/* Perform the state transition that is due. Returns the time until the next poll. */
static uint64_t step(struct pfs_scratch *s)
{
    struct pfs_scratch_watch *w = &s->watch;
    const uint64_t joins = w->joins;
    struct pfs_scratch_stats now;
    uint64_t available, left;

    pthread_mutex_unlock(&w->mu); /* measuring the free space may recall the ballast */
    (void)!PFS_FAILPOINT("scratch-watch");
    available = pfs_scratch_measure(s, &now);
    pthread_mutex_lock(&w->mu);
    left = now.limit_bytes - pfs_min64(now.used_bytes, now.limit_bytes);
    if (!w->lent || (!w->unreserved && joins == w->joins && now.charged_bytes <= now.limit_bytes)) {
        set_all(s, false);
        drop_ballast(s);
        w->state = PFS_WATCH_IDLE;
    } else if (w->state == PFS_WATCH_WATCHING && left == 0) {
        freeze(s);
    } else if (w->state == PFS_WATCH_FROZEN && left > now.limit_bytes / 8 &&
               make_ballast(s, available)) {
        set_all(s, false);
        w->state = PFS_WATCH_WATCHING;
    }
    if (w->state == PFS_WATCH_FROZEN)
        return PAUSE_MAX_NS;
    return pfs_min64(pfs_max64(left / BYTES_PER_NS, PAUSE_MIN_NS), PAUSE_MAX_NS);
}

static void *run(void *space)
{
    struct pfs_scratch *s = space;
    struct pfs_scratch_watch *w = &s->watch;

    pthread_mutex_lock(&w->mu);
    while (!w->stops) {
        const uint64_t pause_ns = w->state == PFS_WATCH_IDLE ? 0 : step(s);

        if (!w->stops)
            (void)pfs_cond_wait_until(&w->wake, &w->mu,
                                      w->state == PFS_WATCH_IDLE ? UINT64_MAX
                                                                 : pfs_mono_ns() + pause_ns);
    }
    pthread_mutex_unlock(&w->mu);
    return NULL;
}

static bool wake_thread(struct pfs_scratch *s)
{
    struct pfs_scratch_watch *w = &s->watch;

    if (!w->has_thread)
        w->has_thread = pfs_thread_start(&w->thread, "scratch-watch", run, s) == 0;
    pthread_cond_signal(&w->wake);
    return w->has_thread;
}

/* Get ready for a loan without a reservation. Returns false if the watch stays idle. */
static bool begin_watching(struct pfs_scratch *s, uint64_t available, bool is_lent)
{
    if (!can_freeze(s) || (s->watch.state == PFS_WATCH_IDLE && !wake_thread(s)))
        return false;
    if (s->watch.state != PFS_WATCH_IDLE)
        return true;
    if (make_ballast(s, available))
        s->watch.state = PFS_WATCH_WATCHING;
    else if (is_lent)
        freeze(s);
    return s->watch.state != PFS_WATCH_IDLE;
}

/* --- without it ------------------------------------------------------------------------------- */

static void recall(void *space)
{
    struct pfs_scratch *s = space;

    pfs_mutex_lock(&s->watch.mu);
    if (s->watch.state == PFS_WATCH_WATCHING)
        freeze(s);
    pthread_mutex_unlock(&s->watch.mu);
}

void pfs_scratch_watch_start(struct pfs_scratch *s)
{
    struct stat st;

    if (!s->config.reserve)
        return;
    pfs_reserve_on_recall(s->config.reserve, recall, s);
    if (s->dir < 0 || fstatat(s->dir, BALLAST, &st, AT_SYMLINK_NOFOLLOW) != 0)
        return;
    s->watch.state = PFS_WATCH_WATCHING;
    pfs_reserve_set_ballast(s->config.reserve, (uint64_t)st.st_size);
}

void pfs_scratch_loans_resumed(struct pfs_scratch *s)
{
    if (!s)
        return;
    pthread_mutex_lock(&s->watch.mu);
    if (s->watch.state != PFS_WATCH_IDLE)
        (void)wake_thread(s);
    pthread_mutex_unlock(&s->watch.mu);
}

void pfs_scratch_watch_stop(struct pfs_scratch *s)
{
    struct pfs_scratch_watch *w = &s->watch;

    if (!s->config.reserve || w->stops)
        return;
    pthread_mutex_lock(&w->mu);
    w->stops = true;
    pthread_cond_signal(&w->wake);
    pthread_mutex_unlock(&w->mu);
    if (w->has_thread)
        pthread_join(w->thread, NULL);
    pfs_reserve_on_recall(s->config.reserve, NULL, NULL);
    pfs_reserve_set_ballast(s->config.reserve, 0);
}

bool pfs_scratch_watch_add(struct pfs_scratch_file *f, bool is_reserved, bool is_lent)
{
    struct pfs_scratch *s = f->space;
    struct pfs_scratch_watch *w = &s->watch;
    const uint64_t available = is_reserved ? 0 : s->config.available(s->config.ctx);
    bool added;

    pfs_mutex_lock(&w->mu);
    added = (is_lent || w->state != PFS_WATCH_FROZEN) &&
            (is_reserved || begin_watching(s, available, is_lent));
    if (added) {
        f->next_lent = w->lent;
        w->lent = f;
        f->is_watched = true;
        f->is_unreserved = !is_reserved;
        w->unreserved += f->is_unreserved;
        w->joins += f->is_unreserved;
        if (w->state == PFS_WATCH_FROZEN)
            set_file(f, true);
    }
    pthread_mutex_unlock(&w->mu);
    return added;
}

void pfs_scratch_watch_remove(struct pfs_scratch_file *f)
{
    struct pfs_scratch_watch *w = &f->space->watch;
    struct pfs_scratch_file **at = &w->lent;

    if (!f->is_watched)
        return;
    pfs_scratch_watch_pause(f);
    while (*at != f)
        at = &(*at)->next_lent;
    *at = f->next_lent;
    w->unreserved -= f->is_unreserved;
    f->is_watched = false;
    pthread_mutex_unlock(&w->mu);
}

void pfs_scratch_watch_pause(struct pfs_scratch_file *f)
{
    if (!f->is_watched)
        return;
    pfs_mutex_lock(&f->space->watch.mu);
    if (f->space->watch.state == PFS_WATCH_FROZEN)
        set_file(f, false);
}

void pfs_scratch_watch_resume(struct pfs_scratch_file *f)
{
    if (!f->is_watched)
        return;
    if (f->space->watch.state == PFS_WATCH_FROZEN)
        set_file(f, true);
    pthread_mutex_unlock(&f->space->watch.mu);
}
