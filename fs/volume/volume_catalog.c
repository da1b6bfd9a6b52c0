/* Manages the current catalog of a volume, and caches data that makes the next change cheap: which
 * entries each generation has changed, and a few old catalogs that nobody uses any more. A *draft*,
 * the private catalog that a change edits, is one of these spare catalogs, brought up to date. The
 * whole catalog is copied only if there is no spare.
 *
 * The cached data only saves time, and is dropped when memory runs out. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "fs/store/layer/block_cache.h"
#include "fs/volume/catalog/catalog_impl.h"
#include "fs/volume/volume_impl.h"

/* As many keys are remembered as the catalog has entries, within these limits. */
#define KEYS_MIN 64
#define KEYS_MAX 4096

/* --- which entries have changed --------------------------------------------------------------- */

/* Index of the first key that a later generation has changed. The caller holds past->mu. */
static unsigned first_after(const struct pfs_catalog_past *past, uint64_t generation)
{
    unsigned i = past->keys.n;

    while (i > 0 && past->keys.at[i - 1].generation > generation)
        i--;
    return i;
}

/* Get the keys of all entries that differ between generation `since` and c. The caller frees
 * out->at. False: they aren't known. */
static bool keys_since(struct pfs_volume *vol, uint64_t since, const struct pfs_catalog *c,
                       struct pfs_catalog_keys *out)
{
    struct pfs_catalog_past *past = &vol->past;
    bool known;

    *out = (struct pfs_catalog_keys){0};
    pthread_mutex_lock(&past->mu);
    known = since >= past->since && since <= c->generation;
    for (unsigned i = known ? first_after(past, since) : 0; known && i < past->keys.n; i++)
        if (past->keys.at[i].generation <= c->generation)
            known = pfs_catalog_keys_add(out, past->keys.at[i].id, past->keys.at[i].name) != NULL;
    pthread_mutex_unlock(&past->mu);
    pfs_catalog_keys_sort(out);
    return known;
}

/* Forget what this generation and earlier ones have changed. The caller holds past->mu. */
static void forget(struct pfs_catalog_past *past, uint64_t generation)
{
    const unsigned gone = first_after(past, generation);

    past->since = generation;
    past->keys.n -= gone;
    if (past->keys.n)
        memmove(past->keys.at, past->keys.at + gone, past->keys.n * sizeof(*past->keys.at));
}

/* Remember what the next catalog changes. */
static void note_change(struct pfs_catalog_past *past, const struct pfs_catalog *c)
{
    const uint64_t max = pfs_min64(pfs_max64(c->n_branches + c->n_snapshots, KEYS_MIN), KEYS_MAX);
    const struct pfs_catalog_keys *keys = pfs_catalog_touched(c);
    bool known = keys != NULL;

    pthread_mutex_lock(&past->mu);
    if (past->keys.n >= max)
        forget(past, past->keys.at[past->keys.n / 2].generation);
    for (unsigned i = 0; known && i < keys->n; i++) {
        struct pfs_catalog_key *key =
            pfs_catalog_keys_add(&past->keys, keys->at[i].id, keys->at[i].name);

        if (key)
            key->generation = c->generation;
        known = key != NULL;
    }
    if (!known)
        forget(past, c->generation);
    pthread_mutex_unlock(&past->mu);
}

void pfs_volume_compare(struct pfs_volume *vol, const struct pfs_catalog *old,
                        const struct pfs_catalog *new, const struct pfs_catalog_visitor *visitor)
{
    struct pfs_catalog_keys keys;
    const bool known = keys_since(vol, old->generation, new, &keys);

    pfs_catalog_compare(old, new, known ? &keys : NULL, visitor);
    free(keys.at);
}

int pfs_volume_change_text(struct pfs_volume *vol, uint64_t since, const struct pfs_catalog *c,
                           char **text, size_t *len)
{
    struct pfs_catalog_keys keys;
    const int err = keys_since(vol, since, c, &keys)
                        ? pfs_catalog_change_text(c, since, &keys, text, len)
                        : pfs_catalog_text(c, text, len);

    free(keys.at);
    return err;
}

int pfs_volume_catalog_since(struct pfs_volume *vol, uint64_t since, char **text, size_t *len,
                             uint64_t *generation)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    int err = 0;

    *text = NULL;
    *len = 0;
    if (generation)
        *generation = c->generation;
    if (since < c->generation)
        err = pfs_volume_change_text(vol, since, c, text, len);
    pfs_volume_catalog_put(vol, c);
    return err;
}

/* --- spare catalogs --------------------------------------------------------------------------- */

static void destroy(struct pfs_catalog *c)
{
    if (c)
        pfs_catalog_release(c);
    free(c);
}

/* Takes over c, which is on the heap. */
static void keep_spare(struct pfs_catalog_past *past, struct pfs_catalog *c)
{
    struct pfs_catalog *oldest = NULL;

    pthread_mutex_lock(&past->mu);
    if (past->n_spares == PFS_SPARE_CATALOGS) {
        oldest = past->spares[0];
        past->n_spares--;
        for (unsigned i = 0; i < past->n_spares; i++)
            past->spares[i] = past->spares[i + 1];
    }
    past->spares[past->n_spares++] = c;
    pthread_mutex_unlock(&past->mu);
    destroy(oldest);
}

static bool take_spare(struct pfs_catalog_past *past, struct pfs_catalog *out)
{
    struct pfs_catalog *c;

    pthread_mutex_lock(&past->mu);
    c = past->n_spares ? past->spares[--past->n_spares] : NULL;
    pthread_mutex_unlock(&past->mu);
    if (!c)
        return false;
    *out = *c;
    free(c);
    return true;
}

/* Bring a spare catalog up to date, or release it. */
static bool catch_up(struct pfs_volume *vol, struct pfs_catalog *spare)
{
    const struct pfs_catalog *now = &vol->shown->catalog;
    struct pfs_catalog_keys keys;
    const bool done = keys_since(vol, spare->generation, now, &keys) &&
                      pfs_catalog_follow(spare, now, &keys) == 0;

    free(keys.at);
    if (!done)
        pfs_catalog_release(spare);
    return done;
}

/* The functions that visit differences where there must be none. */
static void no_branch(void *ctx, const struct pfs_branch_ref *was, const struct pfs_branch_ref *is)
{
    (void)ctx;
    assert(was == is);
}

static void no_snapshot(void *ctx, const struct pfs_snapshot_ref *was,
                        const struct pfs_snapshot_ref *is)
{
    (void)ctx;
    assert(was == is);
}

int pfs_volume_draft(struct pfs_volume *vol, struct pfs_catalog *draft)
{
    static const struct pfs_catalog_visitor none = {no_branch, no_snapshot, NULL};
    const struct pfs_catalog *now = &vol->shown->catalog; /* which changes only under edit_mu */

    if ((!take_spare(&vol->past, draft) || !catch_up(vol, draft)) && pfs_catalog_copy(now, draft))
        return PFS_ENOMEM;
    /* Where it is cheap, check that no entry was altered without being touched. */
    if (now->n_branches + now->n_snapshots <= KEYS_MIN)
        pfs_catalog_compare(draft, now, NULL, &none);
    pfs_catalog_index(draft);
    return 0;
}

void pfs_volume_draft_drop(struct pfs_volume *vol, struct pfs_catalog *draft)
{
    const struct pfs_catalog_keys *touched = pfs_catalog_touched(draft);
    struct pfs_catalog *spare = touched ? malloc(sizeof(*spare)) : NULL;
    struct pfs_catalog_keys keys = {0};
    bool ok = spare != NULL;

    /* A copy, because following may drop the index. */
    for (unsigned i = 0; ok && i < touched->n; i++)
        ok = pfs_catalog_keys_add(&keys, touched->at[i].id, touched->at[i].name) != NULL;
    if (ok && pfs_catalog_follow(draft, &vol->shown->catalog, &keys) == 0) {
        *spare = *draft;
        *draft = (struct pfs_catalog){0};
        keep_spare(&vol->past, spare);
    } else {
        free(spare);
        pfs_catalog_release(draft);
    }
    free(keys.at);
}

/* --- the current catalog ---------------------------------------------------------------------- */

const struct pfs_catalog *pfs_volume_catalog(struct pfs_volume *vol)
{
    struct pfs_shared_catalog *shown;

    pthread_mutex_lock(&vol->mu);
    shown = vol->shown;
    atomic_fetch_add(&shown->refs, 1);
    pthread_mutex_unlock(&vol->mu);
    return &shown->catalog;
}

void pfs_volume_catalog_put(struct pfs_volume *vol, const struct pfs_catalog *catalog)
{
    struct pfs_shared_catalog *shown = (struct pfs_shared_catalog *)(uintptr_t)catalog;

    if (atomic_fetch_sub(&shown->refs, 1) == 1)
        keep_spare(&vol->past, &shown->catalog);
}

int pfs_volume_show(struct pfs_volume *vol, struct pfs_catalog *catalog)
{
    struct pfs_shared_catalog *shown = malloc(sizeof(*shown)), *old;
    struct pfs_catalog_counts counts;

    if (!shown) {
        pfs_catalog_release(catalog);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    note_change(&vol->past, catalog);
    pfs_catalog_index(catalog);
    counts = pfs_catalog_counts(catalog);
    shown->catalog = *catalog;
    atomic_init(&shown->refs, 1);
    pthread_mutex_lock(&vol->mu);
    old = vol->shown;
    vol->shown = shown;
    vol->generation = catalog->generation;
    vol->any_over_quota = counts.over_quota > 0;
    vol->any_capacity = counts.with_capacity > 0;
    vol->has_wide_ids = pfs_catalog_has_wide_ids(catalog);
    vol->direct_branch = catalog->direct_io ? catalog->default_branch : 0;
    vol->layer_style = pfs_catalog_layer_style(catalog);
    if (!vol->config.cache && !vol->config.cache_bytes)
        pfs_block_cache_set_lean(vol->cache, catalog->direct_io);
    pthread_mutex_unlock(&vol->mu);
    if (old)
        pfs_volume_catalog_put(vol, &old->catalog);
    pfs_volume_nudge(vol);
    pfs_task_nudge(&vol->trees.closer); /* the view of a deleted snapshot may be open */
    return 0;
}

void pfs_volume_catalogs_release(struct pfs_volume *vol)
{
    if (vol->shown)
        pfs_volume_catalog_put(vol, &vol->shown->catalog);
    while (vol->past.n_spares)
        destroy(vol->past.spares[--vol->past.n_spares]);
    free(vol->past.keys.at);
}

struct pfs_branch_ref pfs_volume_copy_ref(struct pfs_volume *vol, uint32_t id)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *found = pfs_catalog_branch(c, id);
    const struct pfs_branch_ref ref = found ? *found : (struct pfs_branch_ref){0};

    pfs_volume_catalog_put(vol, c);
    return ref;
}
