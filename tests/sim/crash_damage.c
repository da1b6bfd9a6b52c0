/* Damage after a crash: on a copy of the disk one file is damaged before it is recovered. What is
 * then read is what was acknowledged, or an error that names the file. Never other data.
 *
 * One thing can't be told (docs/design/store.md, "Recovery"): damage to the last records of the
 * journal, behind which none says that they were durable. They read as a torn tail, and what is
 * found is an earlier state: whole, and the one of its LSN. Whether a record says so is looked up
 * on the undamaged disk. An older copy of the last segment is of that kind as well. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "fs/store/store_impl.h"
#include "tests/sim/crash_impl.h"
#include "tests/sim/simdisk_damage.h"
#include "tests/sim/simdisk_impl.h"
#include "wal/reader.h"

enum kind { FLIP, CUT, REMOVE, SWAP, STALE, KINDS };

static const char *const kind_names[KINDS] = {"flip a bit of", "cut", "remove", "swap",
                                              "an older copy of"};

struct damage {
    enum kind kind;
    char name[128], other[128]; /* other: of a swap; else empty */
    char what[400];             /* for messages */
    pfs_lsn lsn;                /* of the journal it hits; PFS_LSN_MAX: none */
    struct pfs_io *io;          /* the damaged copy */
};

/* --- making it -------------------------------------------------------------------------------- */

/* Of what may be damaged, by chance: journal, layers and manifest alike. */
static const char *choose(struct crash *c)
{
    unsigned n = simdisk_files(c->io), at = (unsigned)rng_below(&c->rng, n);
    static const char *const places[] = {"/journal/", "/layers/", "/manifest"};
    const char *place = places[rng_below(&c->rng, 3)];

    for (unsigned i = 0; i < n; i++)
        if (strstr(simdisk_file(c->io, (at + i) % n), place))
            return simdisk_file(c->io, (at + i) % n);
    return simdisk_file(c->io, at);
}

/* Where in a file: anywhere, or in its first bytes, or where the journal ends. */
static uint64_t place_in(struct crash *c, const char *name, uint64_t size)
{
    uint64_t at = rng_below(&c->rng, size);

    if (rng_one_in(&c->rng, 4))
        return at % pfs_min64(size, 64);
    if (strstr(name, "/journal/")) { /* much of a segment is not written yet */
        pfs_lsn end = crash_now(c)->until;
        uint64_t in = PFS_SEGMENT_HEADER + (end & (c->config.segment_bytes - 1));

        if (in < size && !rng_one_in(&c->rng, 3))
            return in - pfs_min64(in, rng_below(&c->rng, 8192));
    }
    return at;
}

static void hit(struct crash *c, struct damage *d)
{
    uint64_t size = simdisk_size(d->io, d->name), at = size ? place_in(c, d->name, size) : 0;

    if (d->kind == FLIP && size > 0)
        simdisk_flip(d->io, d->name, at, (unsigned)rng_below(&c->rng, 8));
    else if (d->kind == CUT)
        simdisk_cut_file(d->io, d->name, at);
    else if (d->kind == REMOVE)
        simdisk_remove(d->io, d->name);
    else if (d->kind == SWAP)
        simdisk_swap(d->io, d->name, d->other);
    else if (d->kind == STALE)
        simdisk_replace(d->io, d->name, c->older);
    snprintf(d->what, sizeof(d->what), "%s %s %s, at %" PRIu64 " of %" PRIu64, kind_names[d->kind],
             d->name, d->other, at, size);
}

/* The LSN at which a file's bytes in the journal are different now. */
static pfs_lsn lsn_of(struct crash *c, const struct damage *d, const char *name)
{
    uint64_t at = simdisk_difference(c->io, d->io, name);
    const char *base = strrchr(name, '/');
    struct pfs_segment_id id = {.size = c->config.segment_bytes};
    pfs_lsn start;

    if (at == UINT64_MAX || !strstr(name, "/journal/") || !base ||
        pfs_segment_parse_name(&id, base + 1, &start))
        return PFS_LSN_MAX;
    return start + (at > PFS_SEGMENT_HEADER ? at - PFS_SEGMENT_HEADER : 0);
}

/* False: nothing has changed. */
static bool make(struct crash *c, struct damage *d)
{
    memset(d, 0, sizeof(*d));
    d->kind = (enum kind)rng_below(&c->rng, KINDS);
    snprintf(d->name, sizeof(d->name), "%s", choose(c));
    if (d->kind == SWAP)
        snprintf(d->other, sizeof(d->other), "%s", choose(c));
    if (d->kind == STALE && (!c->older || !simdisk_has(c->older, d->name)))
        d->kind = FLIP;
    d->io = simdisk_copy(c->io, rng_next(&c->rng));
    hit(c, d);
    d->lsn = lsn_of(c, d, d->name);
    if (d->other[0])
        d->lsn = pfs_min64(d->lsn, lsn_of(c, d, d->other));
    return simdisk_difference(c->io, d->io, d->name) != UINT64_MAX;
}

/* --- what must come of it --------------------------------------------------------------------- */

/* Is the record still where it was? With a segment go its records, and what they say. */
static bool is_there(struct crash *c, const struct damage *d, const struct pfs_record *rec)
{
    char name[PFS_SEGMENT_NAME], dir[64];

    if (d->kind == FLIP)
        return true;
    snprintf(dir, sizeof(dir), "%s/journal", c->config.dir);
    pfs_segment_name(name, dir, rec->lsn & ~(pfs_lsn)(c->config.segment_bytes - 1));
    return strcmp(name, d->name) != 0 && strcmp(name, d->other) != 0;
}

/* The undamaged journal: do records that are left, or the manifest, say that the first damaged one
 * was durable? Then its loss is seen. */
static bool is_proven(struct crash *c, const struct damage *d)
{
    struct pfs_segment_id id = {.branch = c->config.branch_id, .size = c->config.segment_bytes};
    struct pfs_manifest m;
    struct pfs_reader *reader;
    struct pfs_entry *entries;
    struct pfs_record rec;
    pfs_lsn lost = PFS_LSN_MAX, durable;
    char dir[64];

    memcpy(id.uuid, c->config.uuid, sizeof(id.uuid));
    snprintf(dir, sizeof(dir), "%s/journal", c->config.dir);
    if (pfs_manifest_read(c->io, c->config.dir, &m))
        crash_fail(c, "undamaged: %s", pfs_err_message());
    durable = m.durable;
    if (pfs_reader_create(c->io, dir, &id, m.flushed, m.flushed_prev, &reader))
        crash_fail(c, "undamaged: %s", pfs_err_message());
    while (pfs_reader_next(reader, &rec, &entries) == 0) {
        if (lost == PFS_LSN_MAX && rec.lsn + rec.len > d->lsn)
            lost = rec.lsn;
        else if (lost != PFS_LSN_MAX && is_there(c, d, &rec))
            durable = pfs_max64(durable, rec.durable);
    }
    pfs_reader_destroy(reader);
    pfs_manifest_release(&m);
    return lost != PFS_LSN_MAX && durable > lost;
}

static bool names(const struct damage *d, const char *text)
{
    const char *base = strrchr(d->name, '/'), *other = strrchr(d->other, '/');

    if (d->kind == STALE) /* what doesn't go with it may be another one */
        return strstr(text, "branches/1") != NULL;
    return strstr(text, base ? base + 1 : d->name) || (other && strstr(text, other + 1));
}

static void must_be_told(struct crash *c, const struct damage *d, const char *when, int err)
{
    if (err != PFS_ECORRUPT && err != PFS_EVERSION)
        crash_fail(c, "damage: %s: %s: %s: %s", d->what, when, pfs_err_name(err),
                   pfs_err_message());
    if (!names(d, pfs_err_message()))
        crash_fail(c, "damage: %s: %s: not named: %s", d->what, when, pfs_err_message());
    c->result->damages_told++;
}

/* An old state, by its LSN. */
static void verify_old_state(struct crash *c, const struct damage *d, struct pfs_store *store,
                             const struct mstate *found)
{
    const uint64_t n = pfs_min64(c->n_states, found->number + 1); /* it may be the perhaps */
    const struct mstate *s = c->states[rng_below(&c->rng, n)];
    /* What lies below the horizon may have been collected. */
    const pfs_lsn horizon = pfs_max64(pfs_store_horizon(store), c->retain.horizon);
    const pfs_lsn lsn = pfs_max64(s->from, horizon);
    struct verify v;
    int err;

    if (s == found || lsn > s->until)
        return;
    err = verify_store(store, lsn, s, &v);
    if (err)
        must_be_told(c, d, "reading an old LSN", err);
    else if (v.why[0])
        crash_fail(c, "damage: %s: state %" PRIu64 " at its LSN: %s", d->what, s->number, v.why);
}

/* An older copy of a segment may hold records of a life whose end was forgotten, valid ones. The
 * manifest knows how far the journal must reach, and that it does. Then that life is read. */
static bool is_of_older(struct crash *c, struct pfs_store *store)
{
    struct verify v;

    for (size_t i = c->n_older; i > 0; i--)
        if (c->older_states[i - 1]->from <= pfs_store_head(store) &&
            verify_store(store, pfs_store_head(store), c->older_states[i - 1], &v) == 0 &&
            !v.why[0])
            return true;
    return false;
}

static void read_all(struct crash *c, const struct damage *d, struct pfs_store *store)
{
    struct mstate *found = NULL;
    struct verify v = {0};
    int err = crash_find_state(c, store, &v, &found);

    if (err) {
        must_be_told(c, d, "reading", err);
        return;
    }
    if (found && found->number >= c->required) {
        c->result->damages_harmless++;
        verify_old_state(c, d, store, found);
        return;
    }
    if (!found && d->kind == STALE && is_of_older(c, store)) {
        c->result->damages_tails++;
        return;
    }
    if (!found && pfs_store_head(store) >= c->states[0]->from)
        crash_fail(c, "damage: %s: wrong data at head %s: %s", d->what,
                   pfs_lsn_print(pfs_store_head(store)).s, v.why);
    if (d->lsn == PFS_LSN_MAX || is_proven(c, d))
        crash_fail(c,
                   "damage: %s: silently back at head %s, state %" PRIu64 "; %" PRIu64
                   " had been synced",
                   d->what, pfs_lsn_print(pfs_store_head(store)).s, found ? found->number : 0,
                   c->required);
    c->result->damages_tails++;
}

static void count_damage(void *ctx, const char *file, uint64_t offset, const char *text)
{
    (void)file, (void)offset, (void)text;
    ++*(unsigned *)ctx;
}

static bool has_layer(struct crash *c, const struct pfs_manifest_run *run, const char *layer)
{
    char name[256];
    bool has = false;

    for (unsigned i = 0; run && i < run->n_layers; i++) {
        pfs_manifest_layer_name(name, c->config.dir, run->layers[i].number);
        has = has || strcmp(name, layer) == 0;
    }
    return has;
}

/* Does the manifest name the layer, be it as one of a merge that is under way? */
static bool is_named(struct crash *c, const struct damage *d)
{
    struct pfs_manifest m;
    bool named;

    if (pfs_manifest_read(d->io, c->config.dir, &m))
        crash_fail(c, "undamaged: %s", pfs_err_message());
    named = has_layer(c, m.merge, d->name);
    for (unsigned i = 0; i < m.n_runs; i++)
        named = named || has_layer(c, &m.runs[i], d->name);
    pfs_manifest_release(&m);
    return named;
}

/* A layer is covered by checksums, all of it. */
static void verify_layers(struct crash *c, const struct damage *d, struct pfs_store *store)
{
    unsigned reports = 0;
    int err;

    if (d->kind != FLIP || !strstr(d->name, "/layers/") || !is_named(c, d))
        return;
    err = pfs_store_verify(store, count_damage, &reports);
    if (err != PFS_ECORRUPT || reports == 0)
        crash_fail(c, "damage: %s: verify finds nothing: %s", d->what, pfs_err_name(err));
}

void crash_damage(struct crash *c)
{
    struct pfs_store_config config = c->config;
    struct pfs_store *store;
    struct damage d;
    int err;

    if (make(c, &d)) {
        crash_trace(c, "damage: %s", d.what);
        config.io = d.io;
        config.role = rng_one_in(&c->rng, 3) ? PFS_STORE_READER : PFS_STORE_WRITER;
        err = pfs_store_open(&config, &store);
        if (err) {
            must_be_told(c, &d, "opening", err);
        } else {
            read_all(c, &d, store);
            if (config.role == PFS_STORE_WRITER) /* which has removed what no manifest names */
                verify_layers(c, &d, store);
            pfs_store_abandon(store);
        }
        c->result->damages++;
    }
    d.io->ops->destroy(d.io);
}

void crash_damage_forget(struct crash *c)
{
    while (c->n_older > 0)
        mtree_put(c->older_states[--c->n_older]);
    free(c->older_states);
    c->older_states = NULL;
    if (c->older)
        c->older->ops->destroy(c->older);
    c->older = NULL;
}

void crash_damage_remember(struct crash *c)
{
    if (c->older && rng_one_in(&c->rng, 2))
        return;
    crash_damage_forget(c);
    c->older = simdisk_copy(c->io, rng_next(&c->rng));
    c->older_states = sim_need(malloc((c->n_states + 1) * sizeof(struct mstate *)));
    for (size_t i = 0; i < c->n_states; i++)
        c->older_states[c->n_older++] = c->states[i];
    if (c->perhaps)
        c->older_states[c->n_older++] = c->perhaps;
    for (size_t i = 0; i < c->n_older; i++)
        c->older_states[i]->refs++;
}
