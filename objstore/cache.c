/* The file of the disk cache:
 *
 *   0                          head: magic, number of sets, checksum
 *   60 KiB + n * 17 * 64 KiB   set n: its entries (cache_set.h) in a page, then 16 slots of 64 KiB
 *
 * So slots are aligned to the kernel's large pages. The gaps between sets are never written.
 *
 * A chunk belongs to one set, so finding it takes one read of the set's entries, nearly always from
 * the page cache, and one read of the requested pages. Memory use doesn't depend on the cache's
 * size, a crash needs no recovery, and processes needn't coordinate: each reads and writes at any
 * time. Only the threads of one process take turns at writing, since they would otherwise spin on
 * the file's lock in the kernel. An entry is written before its slot. Until the slot is written, or
 * if another process has written there meanwhile, the entry's checksums don't match the slot. The
 * file isn't mapped into memory, because truncating it would then kill its readers.
 *
 * Sets are chosen by a hash that moves few keys when the number of sets changes (Lamping and Veach,
 * "A fast, minimal memory, consistent hash algorithm"), so most of a cache survives a resize.
 *
 * Each process that uses the file holds a shared flock() on it. A process that gets an exclusive
 * one may resize it. */
#include "objstore/cache.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/blocking.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/log.h"
#include "base/path.h"
#include "objstore/cache_set.h"

#define FILE_NAME    "objects"
#define MAGIC        "pfscach2"
#define MAGIC_ANY    7 /* the first bytes of it, which are the same in all versions */
#define HEAD_BYTES   4096
#define SET_BYTES    (HEAD_BYTES + (uint64_t)PFS_CACHE_WAYS * PFS_OBJ_CHUNK)
#define SET_STRIDE   ((PFS_CACHE_WAYS + UINT64_C(1)) * PFS_OBJ_CHUNK)
#define SETS_MAX     (UINT64_C(1) << 40)
#define DISK_RESERVE 20                  /* 1/DISK_RESERVE of the disk is left free */
#define SPARE_BYTES  (UINT64_C(2) << 30) /* twice the journal that a served branch may keep */
#define RECENT       256

struct head {
    char magic[8];
    uint64_t sets;
    uint64_t checksum; /* of the fields above */
};

struct pfs_obj_cache {
    int fd;
    uint64_t sets;
    bool writable;
    atomic_bool full;   /* the disk was full: the file no longer grows */
    atomic_bool gone;   /* the file was deleted: it is no longer written */
    atomic_bool stuck;  /* a chunk couldn't be removed: nothing is read any more */
    atomic_bool logged; /* a problem was logged */
    _Atomic uint64_t hits, misses, errors;
    pthread_mutex_t writing; /* held while putting a chunk */
    /* The last chunk touched, for each hash of keys. Reading a chunk piece by piece counts as one
     * hit; otherwise every scan would leave its chunks with the highest frequency. */
    _Atomic uint32_t recent[RECENT];
    unsigned n_recent;
    char *path;
    struct pfs_fetch_account account;
};

static void trouble(struct pfs_obj_cache *cache, const char *what, int errnum)
{
    cache->errors++;
    if (!atomic_exchange(&cache->logged, true))
        pfs_log_warn("objstore", "the cache %s %s%s%s: reads may be slower", cache->path, what,
                     errnum ? ": " : "", errnum ? strerror(errnum) : "");
}

/* --- the file --------------------------------------------------------------------------------- */

/* Read up to len bytes and fill the rest with zeros. Returns how many were read. */
static size_t read_at(struct pfs_obj_cache *cache, void *buf, size_t len, uint64_t off)
{
    size_t done = 0;

    while (done < len) {
        const ssize_t n = pfs_pread(cache->fd, (char *)buf + done, len - done, (off_t)(off + done));

        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0 && errno != EAGAIN)
            trouble(cache, "can't be read", errno);
        if (n <= 0)
            break;
        done += (size_t)n;
    }
    memset((char *)buf + done, 0, len - done);
    return done;
}

static bool write_at(struct pfs_obj_cache *cache, const void *data, size_t len, uint64_t off)
{
    while (len > 0) {
        const ssize_t n = pwrite(cache->fd, data, len, (off_t)off);

        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0) {
            if (n == 0 || errno == ENOSPC || errno == EDQUOT || errno == EFBIG)
                cache->full = true;
            trouble(cache, "can't be written", n ? errno : ENOSPC);
            return false;
        }
        data = (const char *)data + n;
        len -= (size_t)n;
        off += (uint64_t)n;
    }
    return true;
}

/* Whether the file may be written. A deleted file is truncated, because nobody could find the space
 * that it takes. */
static bool may_write(struct pfs_obj_cache *cache)
{
    struct stat st;

    if (!cache->writable || cache->gone)
        return false;
    if (fstat(cache->fd, &st) == 0 && st.st_nlink > 0)
        return true;
    cache->gone = true;
    trouble(cache, "was removed", 0);
    (void)!ftruncate(cache->fd, 0);
    return false;
}

/* How many of the disk's blocks the environment asks to leave free. */
static uint64_t blocks_kept_free(const struct statvfs *st)
{
    const char *percent = secure_getenv("PAGEFS_CACHE_KEEP_FREE");

    return percent ? (uint64_t)st->f_blocks * pfs_min64(strtoull(percent, NULL, 10), 100) / 100 : 0;
}

/* Whether the file may take more disk space. */
static bool may_grow(struct pfs_obj_cache *cache)
{
    struct statvfs st;

    return !cache->full && fstatvfs(cache->fd, &st) == 0 &&
           st.f_bavail > pfs_max64(st.f_blocks / DISK_RESERVE, blocks_kept_free(&st));
}

/* --- sets ------------------------------------------------------------------------------------- */

static uint64_t set_at(const struct pfs_obj_cache *cache, const struct pfs_obj_key *key)
{
    uint64_t hash = key->a, set = 0, next = 0;

    while (next < cache->sets) {
        set = next;
        hash = hash * UINT64_C(2862933555777941757) + 1;
        next = (uint64_t)((double)(set + 1) * (0x1p31 / (double)((hash >> 33) + 1)));
    }
    return set * SET_STRIDE + PFS_OBJ_CHUNK - HEAD_BYTES;
}

static uint64_t slot_at(uint64_t at, const struct pfs_cache_set *set,
                        const struct pfs_cache_entry *e)
{
    return at + HEAD_BYTES + (uint64_t)(e - set->entries) * PFS_OBJ_CHUNK;
}

/* Read the set of a key, and its position into *at. Returns the key's entry in the set, or NULL. */
static struct pfs_cache_entry *find_in_set(struct pfs_obj_cache *cache,
                                           const struct pfs_obj_key *key, struct pfs_cache_set *set,
                                           uint64_t *at)
{
    *at = set_at(cache, key);
    read_at(cache, set, sizeof(*set), *at);
    return cache->stuck ? NULL : pfs_cache_set_find(set, key);
}

/* Record that a chunk is used. Returns whether another one was used since its last use. */
static bool touch(struct pfs_obj_cache *cache, const struct pfs_obj_key *key)
{
    const uint32_t tag = (uint32_t)key->b | 1;

    return atomic_exchange(&cache->recent[key->a % cache->n_recent], tag) != tag;
}

void pfs_obj_cache_credit(struct pfs_obj_cache *cache, const struct pfs_obj_key *key)
{
    struct pfs_cache_set set;
    uint64_t at;
    struct pfs_cache_entry *e = find_in_set(cache, key, &set, &at);

    if (e && e->frequency++ < PFS_CACHE_FREQUENCY_MAX && may_write(cache))
        write_at(cache, &e->frequency, 1, at + (uint64_t)((char *)&e->frequency - (char *)&set));
}

bool pfs_obj_cache_peek(struct pfs_obj_cache *cache, const struct pfs_obj_key *key, uint32_t at,
                        uint32_t len, void *buf, bool *due)
{
    const uint32_t first = at / PFS_CACHE_PAGE, begin = first * PFS_CACHE_PAGE;
    unsigned char pages[PFS_OBJ_CHUNK];
    struct pfs_cache_set set;
    uint64_t set_off;
    const struct pfs_cache_entry *e = find_in_set(cache, key, &set, &set_off);
    uint32_t end;

    assert(len > 0 && len <= PFS_OBJ_CHUNK && at <= PFS_OBJ_CHUNK - len);
    if (!e || at + len > e->len) {
        cache->misses++;
        return false;
    }
    end = (uint32_t)pfs_min64(pfs_round_up(at + len, PFS_CACHE_PAGE), e->len);
    if (read_at(cache, pages, end - begin, slot_at(set_off, &set, e) + begin) < end - begin &&
        pfs_is_impatient())
        return false;
    for (uint32_t page = first; page * PFS_CACHE_PAGE < end; page++) {
        if (pfs_cache_entry_sum(e, page, pages + page * PFS_CACHE_PAGE - begin) == e->sums[page])
            continue;
        cache->errors++; /* not logged: another process may just be writing there */
        cache->misses++;
        return false;
    }
    memcpy(buf, pages + at - begin, len);
    cache->hits++;
    *due = touch(cache, key) && e->frequency < PFS_CACHE_FREQUENCY_MAX;
    return true;
}

bool pfs_obj_cache_get(struct pfs_obj_cache *cache, const struct pfs_obj_key *key, uint32_t at,
                       uint32_t len, void *buf)
{
    bool due = false;
    const bool found = pfs_obj_cache_peek(cache, key, at, len, buf, &due);

    if (due && !pfs_is_impatient())
        pfs_obj_cache_credit(cache, key);
    return found;
}

static bool put(struct pfs_obj_cache *cache, const struct pfs_obj_key *key, const void *data,
                uint32_t len)
{
    const struct pfs_cache_entry *e;
    struct pfs_cache_set set;
    uint64_t at;

    find_in_set(cache, key, &set, &at);
    e = pfs_cache_set_insert(&set, key, data, len, may_grow(cache));
    if (!e)
        return false;
    touch(cache, key);
    return write_at(cache, &set, sizeof(set), at) &&
           write_at(cache, data, len, slot_at(at, &set, e));
}

bool pfs_obj_cache_put(struct pfs_obj_cache *cache, const struct pfs_obj_key *key, const void *data,
                       uint32_t len)
{
    bool done;

    assert(len > 0 && len <= PFS_OBJ_CHUNK);
    if (!may_write(cache))
        return false;
    pthread_mutex_lock(&cache->writing);
    done = put(cache, key, data, len);
    pthread_mutex_unlock(&cache->writing);
    return done;
}

/* --- parts of chunks -------------------------------------------------------------------------- */

uint32_t pfs_obj_cache_parts(struct pfs_obj_cache *cache, const struct pfs_obj_key *key, bool soon)
{
    struct pfs_cache_set set;
    uint64_t at;
    const struct pfs_cache_entry *e = find_in_set(cache, key, &set, &at);
    uint32_t parts = 0;

    for (uint32_t page = 0; e && page < PFS_CACHE_PAGES; page++)
        parts |= (uint32_t)(page * PFS_CACHE_PAGE < e->len && e->sums[page] != 0) << page;
    if (parts && soon)
        (void)posix_fadvise(cache->fd, (off_t)slot_at(at, &set, e), e->len, POSIX_FADV_WILLNEED);
    return parts;
}

/* Whether the disk has less than 1/share of the free space that others may need. */
static bool is_short(struct pfs_obj_cache *cache, unsigned share)
{
    struct statvfs st;
    uint64_t total, spare;

    if (fstatvfs(cache->fd, &st))
        return true;
    total = (uint64_t)st.f_blocks * st.f_frsize;
    spare = pfs_max64(total / DISK_RESERVE, pfs_min64(total / 4, SPARE_BYTES));
    return (uint64_t)st.f_bavail * st.f_frsize < spare / share ||
           st.f_bavail < blocks_kept_free(&st) / 5 * 4;
}

void pfs_obj_cache_put_parts(struct pfs_obj_cache *cache, const struct pfs_obj_key *key,
                             uint32_t at, const void *data, uint32_t len)
{
    const struct pfs_cache_entry *e;
    struct pfs_cache_set set;
    uint64_t set_off;

    assert(at % PFS_OBJ_PART == 0 && len % PFS_OBJ_PART == 0 && at + len <= PFS_OBJ_CHUNK);
    if (!may_write(cache) || is_short(cache, 1))
        return;
    pthread_mutex_lock(&cache->writing);
    find_in_set(cache, key, &set, &set_off);
    e = pfs_cache_set_insert_pages(&set, key, at, data, len);
    touch(cache, key);
    if (e && write_at(cache, &set, sizeof(set), set_off))
        write_at(cache, data, len, slot_at(set_off, &set, e) + at);
    pthread_mutex_unlock(&cache->writing);
}

void pfs_obj_cache_clear_if_disk_full(struct pfs_obj_cache *cache)
{
    struct stat st;

    if (!cache->writable || !is_short(cache, 2) || fstat(cache->fd, &st) ||
        st.st_size <= HEAD_BYTES)
        return;
    if (ftruncate(cache->fd, HEAD_BYTES))
        trouble(cache, "can't be emptied", errno);
    else
        pfs_log_info("objstore", "the cache %s was emptied: its disk is nearly full", cache->path);
}

/* --- removing, counting ----------------------------------------------------------------------- */

void pfs_obj_cache_drop(struct pfs_obj_cache *cache, const struct pfs_obj_key *key)
{
    unsigned char other[PFS_OBJ_CHUNK];
    struct pfs_cache_set set;
    uint64_t at, slot;
    struct pfs_cache_entry *e = find_in_set(cache, key, &set, &at);

    if (!e)
        return;
    /* Overwrite the slot, too: a process that is just changing the set might write the entry
     * back. */
    slot = slot_at(at, &set, e);
    memset(other, 0x55, sizeof(other));
    memset(e, 0, sizeof(*e));
    if (!may_write(cache) || !write_at(cache, other, sizeof(other), slot) ||
        !write_at(cache, e, sizeof(*e), at + (uint64_t)((char *)e - (char *)&set)))
        cache->stuck = true;
}

void pfs_obj_cache_discard(struct pfs_obj_cache *cache, const struct pfs_obj_key *key)
{
    struct pfs_cache_set set;
    uint64_t at;
    const struct pfs_cache_entry *e = find_in_set(cache, key, &set, &at);

    if (e && may_write(cache) &&
        write_at(cache, &(struct pfs_cache_entry){0}, sizeof(*e),
                 at + (uint64_t)((const char *)e - (char *)&set)))
        (void)!fallocate(cache->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                         (off_t)slot_at(at, &set, e), PFS_OBJ_CHUNK);
}

struct pfs_fetch_account *pfs_obj_cache_account(struct pfs_obj_cache *cache)
{
    return &cache->account;
}

void pfs_obj_cache_stats(struct pfs_obj_cache *cache, struct pfs_obj_cache_stats *out)
{
    struct stat st;

    *out = (struct pfs_obj_cache_stats){.hits = cache->hits,
                                        .misses = cache->misses,
                                        .errors = cache->errors,
                                        .size_bytes = cache->sets * SET_BYTES};
    if (fstat(cache->fd, &st) == 0)
        out->used_bytes = (uint64_t)st.st_blocks * 512;
}

/* --- opening ---------------------------------------------------------------------------------- */

static bool head_is_right(const struct head *head)
{
    return memcmp(head->magic, MAGIC, sizeof(head->magic)) == 0 &&
           head->checksum == pfs_checksum(head, offsetof(struct head, checksum)) &&
           head->sets > 0 && head->sets <= SETS_MAX;
}

/* Resize the file; the caller has it exclusively. Failures are ignored. */
static int fit(struct pfs_obj_cache *cache)
{
    struct head head, wanted = {.sets = cache->sets};
    const size_t there = read_at(cache, &head, sizeof(head), 0);

    if (there > 0 && !pfs_all_zero(&head, sizeof(head)) &&
        memcmp(head.magic, MAGIC, MAGIC_ANY) != 0)
        return pfs_fail(PFS_EINVAL, "%s isn't a cache: name another directory, or remove it",
                        cache->path);
    if (!cache->writable || (head_is_right(&head) && head.sets == wanted.sets))
        return 0;
    if (memcmp(head.magic, MAGIC, sizeof(head.magic)) != 0)
        (void)!ftruncate(cache->fd, 0); /* the existing file has another layout */
    memcpy(wanted.magic, MAGIC, sizeof(wanted.magic));
    wanted.checksum = pfs_checksum(&wanted, offsetof(struct head, checksum));
    if (write_at(cache, &wanted, sizeof(wanted), 0) &&
        ftruncate(cache->fd, (off_t)(wanted.sets * SET_STRIDE)))
        trouble(cache, "can't be resized", errno);
    return 0;
}

static bool is_private(int fd)
{
    struct stat st;

    return fstat(fd, &st) == 0 && st.st_uid == geteuid() && (st.st_mode & 077) == 0;
}

/* name is the file's path below dir; home is the directory that has it. */
static int open_file(struct pfs_obj_cache *cache, const char *dir, const char *name,
                     const char *home, bool private)
{
    struct head head;
    int err = 0;

    if (mkdir(home, 0700) && errno != EEXIST && errno != EROFS && errno != EACCES)
        return pfs_fail_errno(errno, "cannot create the cache directory %s", home);
    cache->fd = pfs_beneath_open_in(dir, name, O_RDWR | O_CREAT);
    cache->writable = cache->fd >= 0;
    if (cache->fd < 0 && (errno == EACCES || errno == EROFS)) {
        const int why = errno;

        cache->fd = pfs_beneath_open_in(dir, name, O_RDONLY);
        errno = why;
        if (cache->fd >= 0)
            trouble(cache, "can't be written", why);
    }
    if (cache->fd < 0)
        return pfs_beneath_fail(errno, "cannot open the cache %s", cache->path);
    if (private && !is_private(cache->fd))
        return pfs_fail(PFS_EACCES, "other users can read %s: remove it, or name another cache_dir",
                        cache->path);
    if (flock(cache->fd, LOCK_EX | LOCK_NB) == 0)
        err = fit(cache);
    (void)flock(cache->fd, LOCK_SH); /* waits for a process that is resizing it */
    read_at(cache, &head, sizeof(head), 0);
    if (head_is_right(&head))
        /* Otherwise the file was damaged in use: the next process that has it exclusively repairs
         * it. */
        cache->sets = head.sets;
    (void)posix_fadvise(cache->fd, 0, 0, POSIX_FADV_RANDOM);
    return err;
}

/* sub: NULL, or the directory of a private cache. */
static int open_cache(const char *dir, const char *sub, uint64_t size_bytes,
                      struct pfs_obj_cache **out)
{
    const struct pfs_path home = sub ? pfs_path("%s/%s", dir, sub) : pfs_path("%s", dir);
    const struct pfs_path name = pfs_path("%s%s" FILE_NAME, sub ? sub : "", sub ? "/" : "");
    struct pfs_obj_cache *cache = calloc(1, sizeof(*cache));
    int err;

    if (!cache || asprintf(&cache->path, "%s/" FILE_NAME, home.s) < 0) {
        free(cache);
        return pfs_fail(PFS_ENOMEM, "out of memory for the cache");
    }
    cache->fd = -1;
    pthread_mutex_init(&cache->writing, NULL);
    cache->sets = pfs_min64(pfs_max64(size_bytes / SET_BYTES, 1), SETS_MAX);
    err = open_file(cache, dir, name.s, home.s, sub != NULL);
    if (err) {
        pfs_obj_cache_close(cache);
        return err;
    }
    cache->n_recent = (unsigned)pfs_min64(cache->sets, RECENT);
    pfs_fetch_account_init(&cache->account, cache->writable ? cache->sets * SET_BYTES : 0);
    *out = cache;
    return 0;
}

int pfs_obj_cache_open(const char *dir, uint64_t size_bytes, struct pfs_obj_cache **out)
{
    return open_cache(dir, NULL, size_bytes, out);
}

int pfs_obj_cache_open_private(const char *dir, const char *sub, uint64_t size_bytes,
                               struct pfs_obj_cache **out)
{
    return open_cache(dir, sub, size_bytes, out);
}

void pfs_obj_cache_close(struct pfs_obj_cache *cache)
{
    if (!cache)
        return;
    if (cache->fd >= 0)
        close(cache->fd);
    pthread_mutex_destroy(&cache->writing);
    free(cache->path);
    free(cache);
}
