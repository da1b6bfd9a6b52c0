#include "fs/postgres/redo/page_versions.h"

#include <assert.h>
#include <sys/mman.h>
#include <sys/queue.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/cpu_limit.h"

#define MEMORY_PART  16
#define DEFAULT_MAX  (UINT64_C(1) << 30)
#define BUCKETS      (1u << 16)
#define VERSIONS_MAX 4                  /* of one page */
#define PATIENCE_NS  (2 * PFS_NS_PER_S) /* with the holder of a turn, for each of its steps */

_Static_assert(sizeof(struct pfs_version_key) == 40, "keys are compared as bytes");

struct page_version {
    struct pfs_version_key key;
    struct pfs_version_name name;
    bool is_hot;
    uint64_t used_ns;
    LIST_ENTRY(page_version) in_bucket;
    TAILQ_ENTRY(page_version) by_use;
};

#define VERSION_BYTES (sizeof(struct page_version) + PFS_REDO_PAGE)

static pthread_mutex_t mu =
    PTHREAD_MUTEX_INITIALIZER; /* guards all; of requests, only parked ones take it */
static pthread_cond_t turn_ended = PTHREAD_COND_INITIALIZER;
static LIST_HEAD(bucket, page_version) buckets[BUCKETS];
/* The ordinary versions, and the hot ones. Each list begins with the least recently used. */
static TAILQ_HEAD(use_list, page_version) lists[2] = {TAILQ_HEAD_INITIALIZER(lists[0]),
                                                      TAILQ_HEAD_INITIALIZER(lists[1])};
static struct pfs_version_turn *turns;
static struct pfs_page_versions_stats stats;

/* One mapping has all pages, and then their versions. To give so much back, malloc() would hold
 * locks that requests need. */
static unsigned char *pages;
static struct page_version *versions;
static size_t n_places, n_touched;
static struct bucket unused; /* among the touched ones */

/* --- memory ----------------------------------------------------------------------------------- */

static unsigned char *page_of(const struct page_version *v)
{
    return pages + (size_t)(v - versions) * PFS_REDO_PAGE;
}

/* Returns NULL if the cache has no space for another version. */
static struct page_version *take_place(void)
{
    struct page_version *v = LIST_FIRST(&unused);

    if (v) {
        LIST_REMOVE(v, in_bucket);
        return v;
    }
    if (!pages) {
        void *at = mmap(NULL, n_places * VERSION_BYTES, PROT_READ | PROT_WRITE,
                        MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

        if (at == MAP_FAILED)
            return NULL;
        pages = at;
        versions = (void *)(pages + n_places * PFS_REDO_PAGE);
    }
    return n_touched < n_places ? &versions[n_touched++] : NULL;
}

static void free_place(struct page_version *v)
{
    if ((size_t)getpagesize() <= PFS_REDO_PAGE) /* or its neighbours would be zeroed, too */
        (void)madvise(page_of(v), PFS_REDO_PAGE, MADV_DONTNEED);
    LIST_INSERT_HEAD(&unused, v, in_bucket);
    if (stats.bytes > 0)
        return;
    munmap(pages, n_places * VERSION_BYTES);
    pages = NULL;
    n_touched = 0;
    LIST_INIT(&unused);
}

/* --- versions --------------------------------------------------------------------------------- */

static struct bucket *bucket_of(const struct pfs_version_key *key)
{
    return &buckets[pfs_checksum(key, sizeof(*key)) % BUCKETS];
}

static bool has_key(const struct page_version *v, const struct pfs_version_key *key)
{
    return memcmp(&v->key, key, sizeof(*key)) == 0;
}

static bool has_name(const struct page_version *v, struct pfs_version_name name)
{
    return v->name.last == name.last && v->name.digest == name.digest;
}

static void enlist(struct page_version *v)
{
    v->used_ns = pfs_mono_ns();
    LIST_INSERT_HEAD(bucket_of(&v->key), v, in_bucket);
    TAILQ_INSERT_TAIL(&lists[v->is_hot], v, by_use);
    stats.bytes += VERSION_BYTES;
}

static struct page_version *unlist(struct page_version *v)
{
    LIST_REMOVE(v, in_bucket);
    TAILQ_REMOVE(&lists[v->is_hot], v, by_use);
    stats.bytes -= VERSION_BYTES;
    return v;
}

void pfs_page_versions_set_budget(uint64_t bytes)
{
    const uint64_t usual = pfs_min64(pfs_memory_limit_bytes("") / MEMORY_PART, DEFAULT_MAX);

    pthread_mutex_lock(&mu);
    assert(!pages);
    n_places = (bytes ? bytes : usual) / VERSION_BYTES;
    pthread_mutex_unlock(&mu);
}

bool pfs_page_versions_trim(uint64_t unused_ns)
{
    struct page_version *v;
    bool has_any;

    pthread_mutex_lock(&mu);
    for (struct use_list *list = lists; list < lists + 2; list++)
        while ((v = TAILQ_FIRST(list)) && pfs_mono_ns() - v->used_ns >= unused_ns)
            free_place(unlist(v));
    has_any = stats.bytes > 0;
    pthread_mutex_unlock(&mu);
    return has_any;
}

static struct page_version *find_best(const struct pfs_version_key *key,
                                      struct pfs_version_name wanted)
{
    struct page_version *best = NULL;

    for (struct page_version *v = LIST_FIRST(bucket_of(key)); v; v = LIST_NEXT(v, in_bucket)) {
        if (!has_key(v, key))
            continue;
        if (has_name(v, wanted))
            return v;
        if (v->name.last < wanted.last && (!best || v->name.last > best->name.last))
            best = v;
    }
    return best;
}

struct pfs_version_name pfs_page_versions_get(const struct pfs_version_key *key,
                                              struct pfs_version_name wanted, unsigned char *page)
{
    struct pfs_version_name found = {0};
    struct page_version *v;

    pthread_mutex_lock(&mu);
    if ((v = find_best(key, wanted))) {
        memcpy(page, page_of(v), PFS_REDO_PAGE);
        found = v->name;
        enlist(unlist(v));
        stats.used++;
    }
    pthread_mutex_unlock(&mu);
    return found;
}

/* The version that must go if this one is added, or NULL. Buckets begin with the last used. */
static struct page_version *find_victim(const struct pfs_version_key *key,
                                        struct pfs_version_name name, bool is_hot)
{
    unsigned n = 0;

    for (struct page_version *v = LIST_FIRST(bucket_of(key)); v; v = LIST_NEXT(v, in_bucket))
        if (has_key(v, key) && (has_name(v, name) || ++n == VERSIONS_MAX))
            return v;
    if (stats.bytes < n_places * VERSION_BYTES)
        return NULL;
    return TAILQ_FIRST(&lists[is_hot && TAILQ_EMPTY(&lists[0])]);
}

void pfs_page_versions_put(const struct pfs_version_key *key, struct pfs_version_name name,
                           bool is_hot, const unsigned char *page)
{
    struct page_version *v;

    pthread_mutex_lock(&mu);
    if ((v = find_victim(key, name, is_hot)))
        unlist(v);
    else
        v = take_place();
    if (v) {
        v->key = *key;
        v->name = name;
        v->is_hot = is_hot;
        memcpy(page_of(v), page, PFS_REDO_PAGE);
        enlist(v);
    }
    pthread_mutex_unlock(&mu);
}

struct pfs_page_versions_stats pfs_page_versions_stats(void)
{
    struct pfs_page_versions_stats now;

    pthread_mutex_lock(&mu);
    now = stats;
    pthread_mutex_unlock(&mu);
    return now;
}

/* --- turns ------------------------------------------------------------------------------------ */

static bool is_held(const struct pfs_redo_page_id *first)
{
    for (const struct pfs_version_turn *t = turns; t; t = t->next)
        if (pfs_redo_page_id_compare(&t->first, first) == 0 &&
            pfs_mono_ns() < t->advanced_ns + PATIENCE_NS)
            return true;
    return false;
}

void pfs_version_turn_begin(struct pfs_version_turn *t)
{
    pthread_mutex_lock(&mu);
    while (is_held(&t->first) && !pfs_canceled())
        (void)pfs_cond_wait_until(&turn_ended, &mu, pfs_mono_ns() + PATIENCE_NS / 10);
    t->advanced_ns = pfs_mono_ns();
    t->next = turns;
    turns = t;
    pthread_mutex_unlock(&mu);
}

void pfs_version_turn_end(struct pfs_version_turn *t)
{
    struct pfs_version_turn **at = &turns;

    pthread_mutex_lock(&mu);
    while (*at != t)
        at = &(*at)->next;
    *at = t->next;
    pthread_cond_broadcast(&turn_ended);
    pthread_mutex_unlock(&mu);
}
