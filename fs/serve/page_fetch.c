#include "fs/serve/page_fetch.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/blocking.h"
#include "base/bytes.h"

/* A digest costs the pageserver a read of the page. So those of a whole extent are asked for only
 * when so many are known, which shows that the extent is in use, and that they last. */
#define IN_USE_PAGES 4

/* A fetch that uses the disk. Indexes, and the bits of sets of pages, count from `base`. */
struct fetch {
    const struct pfs_page_source *source;
    const struct pfs_page_query *query;
    struct pfs_page_mac mac;
    struct pfs_key base; /* the first of the source->most pages among which the wanted ones are */
    uint64_t missing;    /* wanted, and not in pages[] yet */
    uint64_t known;      /* in digests[] */
    struct pfs_page_digest digests[PFS_EXTENT_PAGES];
    struct pfs_version pages[PFS_EXTENT_PAGES];
};

static uint64_t bit(unsigned i)
{
    return UINT64_C(1) << i;
}

static struct pfs_key key_at(const struct pfs_key *first, unsigned i)
{
    return pfs_key(PFS_KEY_PAGE, first->a, first->b + i);
}

static int next_page(struct pfs_answer *answer, const struct pfs_key *key, pfs_lsn lsn,
                     struct pfs_version *v)
{
    const int err = pfs_answer_next_of(answer, key, lsn, v);

    return err == PFS_ENOENT
               ? pfs_fail(PFS_ECORRUPT, "the pageserver sent fewer pages than were requested")
               : err;
}

static int call_server(struct pfs_caller *caller, uint32_t branch, const struct pfs_call *call,
                       struct pfs_reply *reply)
{
    return pfs_is_impatient() ? PFS_EAGAIN : pfs_call_read(caller, branch, call, reply);
}

static int fetch_plainly(struct pfs_caller *caller, const struct pfs_page_query *q,
                         const struct pfs_key *first, unsigned n, struct pfs_version *pages,
                         void **memory)
{
    const struct pfs_call call = {
        .kind = PFS_CALL_PAGES, .count = n, .from = *first, .lsn = q->lsn};
    struct pfs_reply reply;
    int err = call_server(caller, q->branch, &call, &reply);

    if (err)
        return err;
    *memory = reply.bytes.data;
    for (unsigned i = 0; i < n && !err; i++) {
        const struct pfs_key key = key_at(first, i);

        err = next_page(&reply.answer, &key, q->lsn, &pages[i]);
    }
    return err;
}

/* --- from the pageserver ---------------------------------------------------------------------- */

/* Take the next version of an answer, which is page i, or only its digest. */
static int take(struct fetch *f, struct pfs_answer *answer, unsigned i, bool whole)
{
    const struct pfs_key key = key_at(&f->base, i);
    struct pfs_page_digest *d = &f->digests[i];
    struct pfs_version v;
    const int err = next_page(answer, &key, f->query->lsn, &v);

    if (err)
        return err;
    if (!whole && v.len != PFS_DIGEST_BYTES)
        return pfs_answer_fail_mismatch();
    *d = (struct pfs_page_digest){
        .lsn = v.lsn, .newest_at = f->query->lsn, .kind = v.kind, .depth = v.depth};
    d->len = whole ? v.len : pfs_get32(v.data);
    if (d->len > f->source->disk->config.page_size)
        return pfs_answer_fail_mismatch();
    if (!whole) {
        memcpy(d->sum, (const unsigned char *)v.data + 4, sizeof(d->sum));
        return 0;
    }
    if (f->missing & bit(i))
        f->pages[i] = v;
    return pfs_page_mac_sum(&f->mac, v.data, v.len, d->sum);
}

/* Ask for the data of some pages, and for the digests of others. Keep all that arrives. */
static int ask(struct fetch *f, uint64_t data, uint64_t digests, void **memory)
{
    const struct pfs_page_source *s = f->source;
    const struct pfs_call call = {.kind = PFS_CALL_PAGES,
                                  .count = s->most,
                                  .lsn_from = s->mac_key,
                                  .from = f->base,
                                  .to = {PFS_PAGES_CHOSEN, data, digests},
                                  .lsn = f->query->lsn};
    struct pfs_reply reply;
    uint64_t to_store = 0;
    int err = call_server(s->caller, f->query->branch, &call, &reply);

    if (err)
        return err;
    *memory = reply.bytes.data;
    for (unsigned i = 0; i < s->most && !err; i++) {
        if ((data | digests) & bit(i))
            err = take(f, &reply.answer, i, data & bit(i));
        if (!err && data & f->missing & bit(i) && f->pages[i].len > 0) {
            to_store |= bit(i);
            s->disk->misses++;
        }
    }
    if (err)
        return err;
    f->known |= data | digests;
    f->missing &= ~data;
    pfs_page_index_put(s->index, f->query, &f->base, data | digests, f->digests);
    pfs_disk_pages_write(s->disk, f->query->branch, &f->base, to_store, f->pages);
    return 0;
}

/* --- from the disk ---------------------------------------------------------------------------- */

/* The known versions without data need no copy. */
static uint64_t empty_pages(const struct fetch *f)
{
    uint64_t empty = 0;

    for (unsigned i = 0; i < f->source->most; i++)
        if (f->known & bit(i) && f->digests[i].len == 0)
            empty |= bit(i);
    return empty;
}

static bool is_right(struct fetch *f, const struct pfs_page_digest *d, const void *data)
{
    uint8_t sum[PFS_PAGE_MAC_BYTES];

    return !pfs_page_mac_sum(&f->mac, data, d->len, sum) && memcmp(sum, d->sum, sizeof(sum)) == 0;
}

/* Take the missing pages whose copies are right. They are among the n from index `at` on. */
static int use_copies(struct fetch *f, unsigned at, unsigned n, void **memory)
{
    struct pfs_disk_pages *disk = f->source->disk;
    const struct pfs_key first = key_at(&f->base, at);
    const size_t page_size = disk->config.page_size;
    const uint64_t empty = empty_pages(f) & f->missing;
    uint64_t read;

    assert((f->missing & ~f->known) == 0);
    *memory = malloc(n * page_size);
    if (!*memory)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    read = pfs_disk_pages_read(disk, f->query->branch, &first, (f->missing & ~empty) >> at, *memory)
           << at;
    for (unsigned i = at; i < at + n; i++) {
        const struct pfs_page_digest *d = &f->digests[i];
        const void *data = (const char *)*memory + (i - at) * page_size;

        if (read & bit(i) && is_right(f, d, data))
            disk->hits++;
        else if (!(empty & bit(i)))
            continue;
        f->pages[i] =
            (struct pfs_version){key_at(&f->base, i), d->lsn, d->kind, d->depth, d->len, data};
        f->missing &= ~bit(i);
    }
    return 0;
}

/* Make the digests of all missing pages known, unless it takes their data. */
static int learn(struct fetch *f, unsigned at, unsigned n, void **memory)
{
    const struct pfs_page_source *s = f->source;
    const struct pfs_key first = key_at(&f->base, at);
    const uint32_t branch = f->query->branch;
    uint64_t present;
    int err;

    f->known = pfs_page_index_get(s->index, f->query, &f->base, s->most, f->digests);
    if ((f->missing & ~f->known) == 0 && n == 1)
        return 0;
    if (pfs_is_impatient())
        return PFS_EAGAIN;
    present = pfs_disk_pages_present(s->disk, branch, &first, n, n > 1) << at;
    if ((f->missing & ~f->known) == 0)
        return 0;
    if (present & ~f->known && n < s->most && __builtin_popcountll(f->known) >= IN_USE_PAGES)
        present |= pfs_disk_pages_present(s->disk, branch, &f->base, s->most, false);
    err = ask(f, f->missing & ~present & ~empty_pages(f), present & ~f->known, memory);
    if (err == PFS_ECORRUPT && !*memory && present & ~f->missing) /* a neighbour may be damaged */
        err = ask(f, f->missing, 0, memory);
    return err;
}

int pfs_page_fetch(const struct pfs_page_source *s, const struct pfs_page_query *q,
                   const struct pfs_key *first, unsigned n, struct pfs_version *pages,
                   struct pfs_page_memory *memory)
{
    const unsigned at = (unsigned)(first->b % s->most);
    struct fetch f; /* its arrays are large */
    int err;

    assert(n > 0 && at + n <= s->most);
    if (!s->disk || !s->disk->base.in_use)
        return fetch_plainly(s->caller, q, first, n, pages, &memory->answers[0]);
    f.source = s;
    f.query = q;
    f.mac = (struct pfs_page_mac){.key = s->mac_key};
    f.base = pfs_key(PFS_KEY_PAGE, first->a, first->b - at);
    f.missing = pfs_low_bits(n) << at;
    err = learn(&f, at, n, &memory->answers[0]);
    if (!err && f.missing)
        err = use_copies(&f, at, n, &memory->from_disk);
    if (!err && f.missing)
        err = ask(&f, f.missing, 0, &memory->answers[1]);
    for (unsigned i = 0; i < n && !err; i++)
        pages[i] = f.pages[at + i];
    pfs_page_mac_release(&f.mac);
    return err;
}

void pfs_page_memory_release(struct pfs_page_memory *memory)
{
    free(memory->from_disk);
    free(memory->answers[0]);
    free(memory->answers[1]);
}
