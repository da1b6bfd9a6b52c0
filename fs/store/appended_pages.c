#include "fs/store/appended_pages.h"

/* The newest version of the next key, or NULL. Adds the size of the versions that it passes. */
static const struct pfs_mem_version *next_key(const struct pfs_mem_version *v, uint64_t *bytes)
{
    const struct pfs_key key = v->key;

    for (; v && pfs_key_cmp(&v->key, &key) == 0; v = pfs_memtable_next(v))
        *bytes += v->len;
    return v;
}

/* Postgres extends a table by pages of zeros, and writes them later, perhaps after the flush. */
static bool has_data(const struct pfs_mem_version *v)
{
    return v->key.type == PFS_KEY_PAGE && (v->kind == PFS_KIND_VALUE || v->kind == PFS_KIND_DELTA);
}

/* A flush doesn't wait for object storage, so only a local layer is asked. */
static bool was_written_before(const struct pfs_appended_search *search, const struct pfs_key *key)
{
    struct pfs_layer *layer = search->previous ? pfs_run_find(search->previous, key) : NULL;

    return layer && pfs_layer_is_local(layer) && pfs_layer_may_have(layer, key);
}

/* Whether `next` continues a sequence that ends with `v`. The next file does that only if it was
 * written after this one. Otherwise this file may still grow, into the middle of the sequence. */
static bool continues(const struct pfs_mem_version *v, const struct pfs_mem_version *next)
{
    if (!has_data(next))
        return false;
    if (next->key.a == v->key.a)
        return next->key.b == v->key.b + 1;
    return next->key.b == 0 && next->lsn > v->lsn;
}

/* Follow the sequence that begins at `v`. Returns its last page, and the size of the others. */
static const struct pfs_mem_version *last_page(const struct pfs_mem_version *v, uint64_t *bytes)
{
    for (;;) {
        uint64_t page_bytes = 0;
        const struct pfs_mem_version *next = next_key(v, &page_bytes);

        if (!next || !continues(v, next))
            return v;
        *bytes += page_bytes;
        v = next;
    }
}

/* Skip the sequence's first file if another file follows, and the previous run has the first file's
 * last page. Postgres writes the last byte of a WAL file when it creates the file. */
static const struct pfs_mem_version *skip_sized_file(const struct pfs_appended_search *search,
                                                     const struct pfs_mem_version *first,
                                                     const struct pfs_mem_version *last,
                                                     uint64_t *skipped_bytes)
{
    const struct pfs_mem_version *v = first, *final = first;
    uint64_t bytes = 0;

    if (last->key.a == first->key.a)
        return first;
    for (; v && v->key.a == first->key.a; v = next_key(v, &bytes))
        final = v;
    if (!was_written_before(search, &final->key))
        return first;
    *skipped_bytes += bytes;
    return v;
}

/* Skip the pages at the beginning of a sequence that overlap the previous run. */
static const struct pfs_mem_version *skip_rewritten(const struct pfs_appended_search *search,
                                                    const struct pfs_mem_version *v,
                                                    const struct pfs_mem_version *last,
                                                    uint64_t *skipped_bytes)
{
    v = skip_sized_file(search, v, last, skipped_bytes);
    while (v != last && was_written_before(search, &v->key))
        v = next_key(v, skipped_bytes);
    return v;
}

const struct pfs_mem_version *pfs_appended_find(const struct pfs_appended_search *search,
                                                const struct pfs_mem_version *v,
                                                const struct pfs_mem_version **end_out)
{
    while (v) {
        uint64_t bytes = 0, skipped_bytes = 0;
        const struct pfs_mem_version *last = has_data(v) ? last_page(v, &bytes) : v;

        if (bytes >= search->min_bytes)
            v = skip_rewritten(search, v, last, &skipped_bytes);
        /* The last page stays outside, because the next write may add to it. */
        if (v != last && bytes - skipped_bytes >= search->min_bytes) {
            *end_out = last;
            return v;
        }
        v = next_key(last, &bytes);
    }
    return NULL;
}
