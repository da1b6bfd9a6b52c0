/* Manages the scratch space: its directory, its table of files, and its size limit. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/array.h"
#include "base/blocking.h"
#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "fs/store/space/reserve.h"
#include "fs/tree/scratch_impl.h"

#define DIR_NAME   "pagefs-scratch"    /* it is removed, so it must be no name of a user's */
#define BLOCK      4096                /* sizes are charged in these, and at least one */
#define CREDIT_MAX (UINT64_C(1) << 20) /* the disk is looked at after this much growth */
#define FILES_MAX  (1u << 20)
#define FDS_PART   8 /* files keep at most 1/8 of the descriptors that the process may have */
#define FDS_MAX    4096

struct pfs_scratch *pfs_scratch_create(void)
{
    struct pfs_scratch *s = calloc(1, sizeof(*s));

    if (s) {
        s->dir = -1;
        pthread_mutex_init(&s->mu, NULL);
        pthread_mutex_init(&s->watch.mu, NULL);
        pthread_cond_init(&s->watch.wake, NULL);
    }
    return s;
}

bool pfs_scratch_is_on(const struct pfs_scratch *s)
{
    return s && s->on;
}

/* --- the bound -------------------------------------------------------------------------------- */

static uint64_t blocks_of(uint64_t size)
{
    return pfs_max64(pfs_round_up(size, BLOCK), BLOCK);
}

/* Find out how much lent files have grown since they were settled. The caller holds mu. */
static void measure_loans(struct pfs_scratch *s)
{
    struct stat st;

    s->unseen_bytes = s->uncharged_bytes = 0;
    for (unsigned i = 0; s->stats.lent_files && i < PFS_SCRATCH_BUCKETS; i++) {
        for (const struct pfs_scratch_file *f = s->table[i]; f; f = f->next) {
            const uint64_t used =
                f->loan && fstat(f->fd, &st) == 0 ? blocks_of((uint64_t)st.st_size) : 0;

            s->unseen_bytes += used - pfs_min64(used, f->used_bytes);
            s->uncharged_bytes += used - pfs_min64(used, f->charged_bytes);
        }
    }
}

static uint64_t limit_of(const struct pfs_scratch *s, uint64_t available, uint64_t used)
{
    const uint64_t of_disk = (available / 4 + used / 4) * 3;

    return s->config.max_bytes ? pfs_min64(of_disk, s->config.max_bytes) : of_disk;
}

/* Check that the sum of the charges may grow by `more`, and renew the credit. The caller holds mu,
 * which is released meanwhile. */
static int check_disk_space(struct pfs_scratch *s, uint64_t more, bool for_loan)
{
    uint64_t available, limit, wanted;

    pthread_mutex_unlock(&s->mu);
    available = s->config.available(s->config.ctx);
    pthread_mutex_lock(&s->mu);
    wanted = s->stats.charged_bytes + s->uncharged_bytes + more;
    limit = limit_of(s, available, s->stats.used_bytes);
    if (wanted > limit && !for_loan) {
        measure_loans(s);
        wanted = s->stats.charged_bytes + s->uncharged_bytes + more;
        limit = limit_of(s, available, s->stats.used_bytes + s->unseen_bytes);
    }
    if (wanted <= (for_loan ? limit / 2 : limit)) {
        s->credit_bytes = pfs_min64(limit - wanted, CREDIT_MAX);
        return 0;
    }
    s->stats.refused += !for_loan;
    return pfs_fail(PFS_ENOSPC, "temporary files are limited to %" PRIu64 " MiB", limit >> 20);
}

int pfs_scratch_admit(struct pfs_scratch_file *f, uint64_t size, bool for_loan)
{
    struct pfs_scratch *s = f->space;
    const uint64_t charge = pfs_max64(blocks_of(size), f->charged_bytes);
    const uint64_t more = charge - f->charged_bytes;
    int err = 0;

    if (more == 0)
        return 0;
    pthread_mutex_lock(&s->mu);
    if (for_loan || more > s->credit_bytes)
        err = check_disk_space(s, more, for_loan);
    else
        s->credit_bytes -= more;
    if (!err) {
        s->stats.charged_bytes += more;
        f->charged_bytes = charge;
    }
    pthread_mutex_unlock(&s->mu);
    return err;
}

void pfs_scratch_settle(struct pfs_scratch_file *f, uint64_t size, int32_t loan,
                        uint64_t reach_bytes)
{
    struct pfs_scratch_stats *stats = &f->space->stats;
    const uint64_t used = f->removed ? 0 : blocks_of(size);
    const uint64_t charge = loan && !f->removed ? pfs_max64(used, reach_bytes) : used;

    f->size = size;
    if (used == f->used_bytes && charge == f->charged_bytes && loan == f->loan)
        return;
    pthread_mutex_lock(&f->space->mu);
    assert(stats->used_bytes >= f->used_bytes && stats->charged_bytes >= f->charged_bytes);
    stats->used_bytes += used - f->used_bytes;
    stats->charged_bytes += charge - f->charged_bytes;
    stats->lent += loan && !f->loan;
    stats->lent_files += (uint64_t)(loan != 0) - (f->loan != 0);
    if (stats->lent_files == 0)
        f->space->unseen_bytes = f->space->uncharged_bytes = 0;
    f->used_bytes = used;
    f->charged_bytes = charge;
    f->loan = loan;
    f->reach_bytes = reach_bytes;
    pthread_mutex_unlock(&f->space->mu);
}

bool pfs_scratch_may_overbook(struct pfs_scratch *s, uint64_t reach_bytes, bool is_lent)
{
    uint64_t used, limit;

    if (!s->config.reserve || s->config.max_bytes || s->watch.cannot_freeze)
        return false;
    pthread_mutex_lock(&s->mu);
    if (s->config.reserve->ballast_bytes == 0) /* otherwise the watch has looked recently */
        measure_loans(s);
    used = s->stats.used_bytes + s->unseen_bytes;
    pthread_mutex_unlock(&s->mu);
    limit = limit_of(s, s->config.available(s->config.ctx), used);
    return is_lent || (used < limit / 4 && reach_bytes <= limit / 2);
}

uint64_t pfs_scratch_measure(struct pfs_scratch *s, struct pfs_scratch_stats *out)
{
    const uint64_t available = s->config.available(s->config.ctx);

    pthread_mutex_lock(&s->mu);
    measure_loans(s);
    *out = s->stats;
    out->used_bytes += s->unseen_bytes;
    out->charged_bytes += s->uncharged_bytes;
    pthread_mutex_unlock(&s->mu);
    out->limit_bytes = limit_of(s, available, out->used_bytes);
    return available;
}

bool pfs_scratch_stats(struct pfs_scratch *s, struct pfs_scratch_stats *out)
{
    *out = (struct pfs_scratch_stats){0};
    if (!pfs_scratch_is_on(s))
        return false;
    (void)pfs_scratch_measure(s, out);
    return true;
}

/* --- the table -------------------------------------------------------------------------------- */

/* Where the table has this file, or would get it. The caller holds mu. */
static struct pfs_scratch_file **place_of(struct pfs_scratch *s, const struct pfs_scratch_id *id)
{
    struct pfs_scratch_file **at = &s->table[(id->ino + id->branch) % PFS_SCRATCH_BUCKETS];

    while (*at && ((*at)->id.ino != id->ino || (*at)->id.branch != id->branch ||
                   (*at)->id.btime_ns != id->btime_ns))
        at = &(*at)->next;
    return at;
}

struct pfs_scratch_file *pfs_scratch_file_of(struct pfs_scratch *s, const struct pfs_scratch_id *id,
                                             uint64_t journaled_size)
{
    struct pfs_scratch_file *f;

    if (!s)
        return NULL;
    pthread_mutex_lock(&s->mu);
    f = *place_of(s, id);
    f = f && (journaled_size == 0 || f->is_moving) ? pfs_scratch_file_hold(f) : NULL;
    pthread_mutex_unlock(&s->mu);
    return f;
}

struct pfs_scratch_file *pfs_scratch_file_hold(struct pfs_scratch_file *f)
{
    if (f)
        f->refs++;
    return f;
}

void pfs_scratch_file_put(struct pfs_scratch_file *f)
{
    if (!f || --f->refs > 0)
        return;
    assert(f->fd < 0);
    pthread_mutex_destroy(&f->mu);
    free(f);
}

static void count_files(struct pfs_scratch *s, int more)
{
    s->stats.files += (uint64_t)more;
    if (s->config.in_use)
        *s->config.in_use = s->stats.files > 0;
}

/* Add a file to the table, without a charge. *out has a reference for the caller. */
static int add(struct pfs_scratch *s, const struct pfs_scratch_id *id, bool is_new,
               struct pfs_scratch_file **out)
{
    struct pfs_scratch_file **at, *f = malloc(sizeof(*f));
    bool fits;

    if (!f)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    *f = (struct pfs_scratch_file){.space = s, .id = *id, .refs = 2, .fd = -1};
    snprintf(f->name, sizeof(f->name), "%" PRIx32 "-%" PRIx64 "-%" PRIx64, id->branch, id->ino,
             id->btime_ns);
    pthread_mutex_init(&f->mu, NULL);
    pthread_mutex_lock(&s->mu);
    at = place_of(s, id);
    fits = !*at && s->stats.files < FILES_MAX;
    if (fits) {
        *at = *out = f;
        count_files(s, 1);
        s->stats.created += is_new;
    }
    pthread_mutex_unlock(&s->mu);
    if (fits)
        return 0;
    pthread_mutex_destroy(&f->mu);
    free(f);
    return pfs_fail(PFS_ENOSPC, "there are too many temporary files");
}

/* Nobody has it open, but a process that was killed may have left it lent, and that would keep its
 * blocks. */
static void free_blocks(const struct pfs_scratch_file *f)
{
    const int fd = openat(f->space->dir, f->name, O_WRONLY | O_TRUNC | O_NOFOLLOW | O_CLOEXEC);

    if (fd >= 0)
        close(fd);
}

void pfs_scratch_file_remove(struct pfs_scratch_file *f)
{
    struct pfs_scratch *s = f->space;

    pfs_mutex_lock(&f->mu);
    if (!f->removed) {
        (void)!PFS_FAILPOINT("scratch-removal");
        if (f->size > CREDIT_MAX)
            pfs_blocking();
        if (s->config.resumes && f->users == 0)
            free_blocks(f);
        pfs_scratch_watch_pause(f);
        if (unlinkat(s->dir, f->name, 0) != 0 && errno != ENOENT)
            pfs_log_warn("tree", "%s/%s stays until the unmount: %m", DIR_NAME, f->name);
        pfs_scratch_watch_resume(f);
        pthread_mutex_lock(&s->mu);
        *place_of(s, &f->id) = f->next;
        count_files(s, -1);
        pthread_mutex_unlock(&s->mu);
        f->removed = true;
        f->refs--; /* the table's */
        pfs_scratch_settle(f, 0, f->loan, 0);
    }
    pthread_mutex_unlock(&f->mu);
}

void pfs_scratch_sweep(struct pfs_scratch *s, uint32_t branch,
                       bool (*keep)(void *ctx, const struct pfs_scratch_id *id), void *ctx)
{
    struct pfs_scratch_file **found = NULL;
    size_t n = 0;

    if (!s)
        return;
    pthread_mutex_lock(&s->mu);
    for (unsigned i = 0; s->stats.files && i < PFS_SCRATCH_BUCKETS; i++)
        for (struct pfs_scratch_file *f = s->table[i]; f; f = f->next)
            if ((!branch || f->id.branch == branch) &&
                pfs_array_grow(&found, n, 1, sizeof(struct pfs_scratch_file *)) == 0)
                found[n++] = pfs_scratch_file_hold(f);
    pthread_mutex_unlock(&s->mu);
    for (size_t i = 0; i < n; i++) {
        if (!keep || !keep(ctx, &found[i]->id))
            pfs_scratch_file_remove(found[i]);
        pfs_scratch_file_put(found[i]);
    }
    free(found);
}

/* --- the directory ---------------------------------------------------------------------------- */

/* The volume's directory may be another user's, but this one must be ours alone. The caller holds
 * mu, or is alone. */
static int open_dir(struct pfs_scratch *s)
{
    const int dir = openat(pfs_io_posix_dirfd(s->config.io), DIR_NAME,
                           O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    struct stat st;

    if (dir < 0)
        return pfs_fail_errno(errno, "%s", DIR_NAME);
    if (fstat(dir, &st) != 0 || st.st_uid != geteuid() || st.st_mode & 077) {
        close(dir);
        return pfs_fail(PFS_EIO, "%s in the volume's directory is open to other users", DIR_NAME);
    }
    s->dir = dir;
    return 0;
}

/* Unlike other files there, it isn't given to the owner of the volume's directory. */
static bool ensure_dir(struct pfs_scratch *s)
{
    int err = 0;

    pthread_mutex_lock(&s->mu);
    if (s->dir < 0)
        err = mkdirat(pfs_io_posix_dirfd(s->config.io), DIR_NAME, 0700) == 0 || errno == EEXIST
                  ? open_dir(s)
                  : pfs_fail_errno(errno, "%s", DIR_NAME);
    pthread_mutex_unlock(&s->mu);
    if (err && !atomic_exchange(&s->has_warned, true))
        pfs_log_warn("tree", "temporary files go to the journal: %s", pfs_err_message());
    return !err;
}

bool pfs_scratch_accepts(struct pfs_scratch *s)
{
    return s->config.is_server() && ensure_dir(s);
}

int pfs_scratch_file_create(struct pfs_scratch *s, const struct pfs_scratch_id *id,
                            struct pfs_scratch_file **out)
{
    struct pfs_scratch_file *f;
    int err = add(s, id, true, &f);

    if (err)
        return err;
    pthread_mutex_lock(&f->mu);
    err = f->removed ? PFS_ESTALE : pfs_scratch_admit(f, 0, false);
    if (!err && mknodat(s->dir, f->name, S_IFREG | 0600, 0) != 0)
        err = pfs_fail_errno(errno, "%s/%s", DIR_NAME, f->name);
    if (!err)
        pfs_scratch_settle(f, 0, 0, 0);
    pthread_mutex_unlock(&f->mu);
    if (err) {
        pfs_scratch_file_remove(f);
        pfs_scratch_file_put(f);
        return err;
    }
    *out = f;
    return 0;
}

static int take_over(void *ctx, const char *name)
{
    struct pfs_scratch *s = ctx;
    struct pfs_scratch_file *f;
    struct pfs_scratch_id id;
    struct stat st;
    int err;

    if (sscanf(name, "%" SCNx32 "-%" SCNx64 "-%" SCNx64, &id.branch, &id.ino, &id.btime_ns) != 3)
        return 0;
    if (fstatat(s->dir, name, &st, AT_SYMLINK_NOFOLLOW) != 0)
        return pfs_fail_errno(errno, "%s/%s", DIR_NAME, name);
    pfs_scratch_watch_thaw_name(s, name);
    err = add(s, &id, false, &f);
    if (!err) {
        f->is_moving = st.st_mode & PFS_SCRATCH_MOVING;
        pfs_scratch_settle(f, (uint64_t)st.st_size, 0, 0);
        pfs_scratch_file_put(f);
    }
    return err;
}

static int thaw(void *space, const char *name)
{
    pfs_scratch_watch_thaw_name(space, name);
    return 0;
}

static int remove_leftovers(struct pfs_scratch *s)
{
    if (open_dir(s) == 0) {
        (void)!s->config.io->ops->list(s->config.io, DIR_NAME, thaw, s);
        close(s->dir);
        s->dir = -1;
    }
    return pfs_io_remove_tree(s->config.io, DIR_NAME);
}

int pfs_scratch_start(struct pfs_scratch *s, const struct pfs_scratch_config *config)
{
    struct rlimit files = {0};
    int err;

    s->config = *config;
    (void)getrlimit(RLIMIT_NOFILE, &files);
    s->spare_fds = (int)pfs_min64(files.rlim_cur / FDS_PART, FDS_MAX);
    err = config->resumes ? open_dir(s) : remove_leftovers(s);
    if (!err && config->resumes)
        err = config->io->ops->list(config->io, DIR_NAME, take_over, s);
    if (err == PFS_ENOENT && !config->resumes)
        err = 0;
    if (!err)
        pfs_scratch_watch_start(s);
    s->on = !err && !config->off;
    return err;
}

void pfs_scratch_stop(struct pfs_scratch *s)
{
    if (!s)
        return;
    s->on = false;
    pfs_scratch_watch_stop(s);
    pfs_scratch_sweep(s, 0, NULL, NULL);
    if (s->dir >= 0) {
        close(s->dir);
        s->dir = -1;
        (void)!pfs_io_remove_tree(s->config.io, DIR_NAME);
    }
}

void pfs_scratch_destroy(struct pfs_scratch *s)
{
    if (!s)
        return;
    for (unsigned i = 0; i < PFS_SCRATCH_BUCKETS; i++)
        for (struct pfs_scratch_file *f; (f = s->table[i]) != NULL; pfs_scratch_file_put(f))
            s->table[i] = f->next;
    if (s->dir >= 0)
        close(s->dir);
    pthread_cond_destroy(&s->watch.wake);
    pthread_mutex_destroy(&s->watch.mu);
    pthread_mutex_destroy(&s->mu);
    free(s);
}
