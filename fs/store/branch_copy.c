#include "fs/store/branch_copy.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/checksum.h"
#include "base/path.h"
#include "fs/store/marks/marks.h"
#include "fs/store/memtable_write.h"

#define NO_FILE "missing" /* a name that the scratch directory never has */

static struct pfs_path journal_layer_name(pfs_lsn from)
{
    return pfs_path("journal-%016" PRIx64, from);
}

/* --- runs ------------------------------------------------------------------------------------- */

/* The caller sets the layers of copy->runs[0]. */
static int add_run(struct pfs_branch_copy *copy, pfs_lsn from, pfs_lsn to, unsigned n_layers)
{
    struct pfs_run *run;

    if (pfs_array_grow(&copy->runs, copy->n_runs, 1, sizeof(struct pfs_run *)))
        return PFS_ENOMEM;
    run = pfs_run_create(from, to, n_layers);
    if (!run)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    memmove(copy->runs + 1, copy->runs, copy->n_runs++ * sizeof(struct pfs_run *));
    copy->runs[0] = run;
    return 0;
}

/* With an object, a layer is opened even if it is nowhere, and fails when it is read. */
static int open_layer(const struct pfs_layer_places *places, const struct pfs_manifest_layer *l,
                      struct pfs_layer **out)
{
    char file[256], name[256];
    const struct pfs_layer_object object = {places->objects ? places->objects : places->scratch,
                                            name};
    int err;

    pfs_manifest_layer_name(file, pfs_path("branches/%" PRIu32, l->info.branch).s, l->number);
    pfs_manifest_object_name(name, l->info.branch, l);
    err = pfs_layer_open_any(places->files ? places->files : places->scratch, file, &object,
                             &l->info, places->cache, out);
    if (err == PFS_ECORRUPT || err == PFS_ENOENT)
        err = pfs_layer_open_any(places->scratch, NO_FILE, &object, &l->info, places->cache, out);
    return err;
}

static int open_run(struct pfs_branch_copy *copy, const struct pfs_manifest_run *from)
{
    int err = add_run(copy, from->from, from->to, from->n_layers);

    for (unsigned i = 0; i < from->n_layers && !err; i++) {
        const struct pfs_manifest_layer *l = &from->layers[i];
        struct pfs_run_layer *to = &copy->runs[0]->layers[i];

        *to = (struct pfs_run_layer){.number = l->number, .first = l->first, .last = l->last};
        err = open_layer(&copy->places, l, &to->layer);
        copy->runs[0]->n += !err;
    }
    return err;
}

int pfs_branch_copy_open(const struct pfs_manifest *m, const struct pfs_layer_places *places,
                         struct pfs_branch_copy *out)
{
    int err = 0;

    *out = (struct pfs_branch_copy){
        .manifest = m, .places = *places, .end = m->flushed, .prev = m->flushed_prev};
    for (unsigned i = 0; i < m->n_runs && !err; i++)
        err = open_run(out, &m->runs[i]);
    return err;
}

void pfs_branch_copy_release(struct pfs_branch_copy *copy)
{
    struct pfs_io *scratch = copy->places.scratch;

    for (unsigned i = 0; i < copy->n_runs; i++) {
        const pfs_lsn from = copy->runs[i]->from;

        pfs_run_put(copy->runs[i]);
        if (from >= copy->manifest->flushed)
            (void)!scratch->ops->unlink(scratch, journal_layer_name(from).s);
    }
    free(copy->runs);
    pfs_retain_release(&copy->kept);
}

/* --- journal ---------------------------------------------------------------------------------- */

/* The records of some bytes of journal. */
struct stretch {
    const unsigned char *bytes;
    pfs_lsn from, end; /* of the bytes, and of the records that were read */
    uint64_t prev;
    struct pfs_memtable *memtable;
    struct pfs_entry *entries;
    unsigned cap_entries;
};

/* Errors: PFS_ETORN no valid record follows within `left` bytes. */
static int read_record(struct stretch *s, size_t left)
{
    const unsigned char *at = s->bytes + (s->end - s->from);
    struct pfs_record rec;
    int err = left < PFS_RECORD_HEADER ? PFS_ETORN : pfs_record_decode_header(at, s->end, &rec);

    if (err || rec.len > left || (s->prev && rec.prev != s->prev))
        return PFS_ETORN;
    err = pfs_record_entries_reserve(&rec, &s->entries, &s->cap_entries);
    if (!err)
        err = pfs_record_decode(at, &rec, s->entries);
    if (!err)
        err = pfs_memtable_reserve(s->memtable, pfs_memtable_space_for(s->entries, rec.n_entries));
    if (err)
        return err;
    s->end += rec.len;
    s->prev = rec.checksum;
    for (unsigned i = 0; i < rec.n_entries; i++)
        pfs_memtable_insert(s->memtable, &s->entries[i], s->end);
    return 0;
}

static int read_records(struct stretch *s, const struct pfs_segment_id *id, size_t len,
                        pfs_lsn limit)
{
    const pfs_lsn segment_end = pfs_segment_start(id, s->from) + pfs_segment_size(id);
    int err = 0;

    while (!err && s->end < pfs_min64(limit, segment_end)) {
        if (segment_end - s->end < PFS_RECORD_HEADER)
            s->end = segment_end;
        else
            err = read_record(s, len - (s->end - s->from));
    }
    return err == PFS_ETORN ? 0 : err;
}

static int get_payload(void *ctx, const void *source, void *out)
{
    const struct stretch *s = ctx;
    const struct pfs_mem_version *v = source;

    memcpy(out, s->bytes + (v->pos - s->from), v->len);
    return 0;
}

static int write_layer(struct pfs_branch_copy *copy, struct stretch *s)
{
    const struct pfs_layer_places *places = &copy->places;
    const struct pfs_path name = journal_layer_name(s->from);
    struct pfs_layer_info info = {.lsn_from = s->from, .lsn_to = s->end};
    struct pfs_run_layer *l = &copy->runs[0]->layers[0];
    struct pfs_layer_writer *w;
    int err = pfs_layer_writer_create(places->scratch, name.s, &info, 0, &w);

    if (err)
        return err;
    pfs_layer_writer_set_sources(w, get_payload, s);
    err = pfs_memtable_write(s->memtable, pfs_memtable_first(s->memtable), NULL, w);
    if (!err)
        err = pfs_layer_writer_finish(w, &info);
    if (!err)
        pfs_layer_writer_keys(w, &l->first, &l->last, &l->lost);
    pfs_layer_writer_destroy(w);
    if (!err)
        err = pfs_layer_open(places->scratch, name.s, &info, places->cache, &l->layer);
    copy->runs[0]->n = !err;
    return err;
}

int pfs_branch_copy_append(struct pfs_branch_copy *copy, const struct pfs_segment_id *id,
                           const void *bytes, size_t len, pfs_lsn limit)
{
    struct stretch s = {.bytes = bytes, .from = copy->end, .end = copy->end, .prev = copy->prev};
    int err = pfs_memtable_create(s.from, NULL, &s.memtable);

    if (err)
        return err;
    err = read_records(&s, id, len, limit);
    if (!err && s.end > s.from)
        err = add_run(copy, s.from, s.end, 1);
    if (!err && pfs_memtable_count(s.memtable) > 0)
        err = write_layer(copy, &s);
    if (!err) {
        copy->end = s.end;
        copy->prev = s.prev;
    }
    pfs_memtable_destroy(s.memtable);
    free(s.entries);
    return err;
}

/* --- comparing -------------------------------------------------------------------------------- */

static int find_in_layer(struct pfs_layer *layer, const struct pfs_key *key, pfs_lsn lsn,
                         struct pfs_version_digest *out)
{
    struct pfs_layer_cursor cur;
    const struct pfs_version *v = &cur.at;
    int err;

    pfs_layer_cursor_init(&cur, layer);
    err = pfs_layer_cursor_seek(&cur, key, lsn);
    if (!err && cur.valid && pfs_key_cmp(&v->key, key) == 0)
        *out = (struct pfs_version_digest){v->lsn, v->kind, pfs_checksum(v->data, v->len)};
    pfs_layer_cursor_release(&cur);
    return err;
}

int pfs_branch_copy_find(const struct pfs_branch_copy *copy, const struct pfs_key *key, pfs_lsn lsn,
                         struct pfs_version_digest *out)
{
    int err = 0;

    *out = (struct pfs_version_digest){0};
    for (unsigned i = 0; i < copy->n_runs && !out->lsn && !err; i++) {
        const struct pfs_run *run = copy->runs[i];
        struct pfs_layer *layer = run->from < lsn ? pfs_run_find(run, key) : NULL;

        if (layer && pfs_layer_may_have(layer, key))
            err = find_in_layer(layer, key, lsn, out);
    }
    return err;
}

/* Go back through the other copy's marks. That says nothing below its horizon, where it lacks
 * some. */
static int find_common_mark(const struct pfs_branch_copy *copy, const struct pfs_branch_copy *other,
                            pfs_lsn *out)
{
    const struct pfs_key key = pfs_key(PFS_KEY_MARK, PFS_MARK_TIME, 0);
    struct pfs_version_digest ours, theirs;

    for (pfs_lsn at = pfs_min64(copy->end, other->end); at >= other->kept.horizon;
         at = theirs.lsn - 1) {
        int err = pfs_branch_copy_find(copy, &key, at, &ours);

        if (!err)
            err = pfs_branch_copy_find(other, &key, at, &theirs);
        if (err || !ours.lsn || !theirs.lsn)
            return err;
        if (ours.lsn == theirs.lsn && ours.checksum == theirs.checksum &&
            ours.kind != PFS_KIND_LOST) {
            *out = at;
            break;
        }
    }
    return 0;
}

int pfs_branch_copy_common(const struct pfs_branch_copy *copy, const struct pfs_branch_copy *other,
                           pfs_lsn *out)
{
    const bool ends_alike = copy->end == other->end && copy->prev && copy->prev == other->prev;
    int err;

    *out = ends_alike ? copy->end : 0;
    err = ends_alike ? 0 : find_common_mark(copy, other, out);
    return err == PFS_ECORRUPT ? 0 : err;
}
