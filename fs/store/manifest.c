/* The manifest in memory. Its JSON is in manifest_json.c. */
#include "fs/store/manifest.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "wal/segment.h"

void pfs_manifest_layer_name(char name[256], const char *dir, uint64_t number)
{
    snprintf(name, 256, "%s/layers/%016" PRIx64 ".delta", dir, number);
}

void pfs_manifest_object_name(char name[256], uint32_t branch,
                              const struct pfs_manifest_layer *layer)
{
    snprintf(name, 256, "branches/%" PRIu32 "/layers/%016" PRIx64 "-%016" PRIx64 ".delta", branch,
             layer->number, layer->info.checksum);
}

int pfs_manifest_add_run(struct pfs_manifest *m, pfs_lsn from, pfs_lsn to)
{
    if (pfs_array_grow(&m->runs, m->n_runs, 1, sizeof(*m->runs)))
        return PFS_ENOMEM;
    m->runs[m->n_runs++] = (struct pfs_manifest_run){.from = from, .to = to};
    return 0;
}

int pfs_manifest_run_add(struct pfs_manifest_run *run, const struct pfs_manifest_layer *layer)
{
    if (pfs_array_grow(&run->layers, run->n_layers, 1, sizeof(*layer)))
        return PFS_ENOMEM;
    run->layers[run->n_layers++] = *layer;
    return 0;
}

void pfs_manifest_run_release(struct pfs_manifest_run *run)
{
    free(run->layers);
    run->layers = NULL;
    run->n_layers = 0;
}

uint64_t pfs_garbage_sample_hash(const struct pfs_garbage_sample *sample, uint64_t hash)
{
    for (const struct pfs_probe *p = sample->probes; p < sample->probes + sample->n; p++) {
        const uint64_t fields[] = {sample->checked, p->key.a, p->key.b, p->from, p->to, p->bytes};

        hash = pfs_hash(fields, sizeof(fields), hash);
    }
    return hash;
}

uint64_t pfs_manifest_version(const struct pfs_manifest *m)
{
    uint64_t version = pfs_hash(&m->flushed, sizeof(m->flushed), m->n_runs);

    for (unsigned r = 0; r < m->n_runs; r++)
        for (unsigned i = 0; i < m->runs[r].n_layers; i++) {
            const struct pfs_manifest_layer *l = &m->runs[r].layers[i];
            const uint64_t layer[] = {l->number, l->info.checksum};

            version = pfs_hash(layer, sizeof(layer), version);
        }
    version = pfs_garbage_sample_hash(&m->sample, version);
    if (m->stamp)
        version = pfs_hash(&m->stamp, sizeof(m->stamp), version);
    for (unsigned i = 0; i < m->closed.n; i++)
        version = pfs_hash(&m->closed.at[i].stamp, sizeof(uint64_t), version);
    return version ? version : 1;
}

uint64_t pfs_closed_forks_stamp(const struct pfs_closed_forks *closed, uint32_t child)
{
    for (unsigned i = 0; i < closed->n; i++)
        if (closed->at[i].child == child)
            return closed->at[i].stamp;
    return 0;
}

pfs_lsn pfs_manifest_begin(const struct pfs_manifest *m)
{
    return m->n_runs ? m->runs[0].from : m->start;
}

bool pfs_manifest_copies(const struct pfs_manifest *m)
{
    return m->merge && m->merge->to == pfs_manifest_begin(m);
}

int pfs_manifest_merged(const struct pfs_manifest *m, struct pfs_manifest *next,
                        unsigned *first_out, unsigned *count_out)
{
    const bool copies = pfs_manifest_copies(m);
    unsigned first = 0, end;

    assert(m->merge);
    while (!copies && first < m->n_runs && m->runs[first].from != m->merge->from)
        first++;
    for (end = first; end < m->n_runs && m->runs[end].to <= m->merge->to;)
        end++;
    assert(copies ? end == 0 : end > first && m->runs[end - 1].to == m->merge->to);
    *next = *m;
    next->n_runs = m->n_runs - (end - first) + 1;
    next->runs = NULL;
    if (pfs_array_grow(&next->runs, 0, next->n_runs, sizeof(*next->runs)))
        return PFS_ENOMEM;
    for (unsigned i = 0; i < next->n_runs; i++)
        next->runs[i] = i == first ? *m->merge : m->runs[i < first ? i : end + i - first - 1];
    next->merge = NULL;
    *first_out = first;
    *count_out = end - first;
    return 0;
}

void pfs_manifest_adopt(struct pfs_manifest *m, const struct pfs_manifest *next)
{
    for (unsigned i = 0; i < m->n_runs; i++)
        if (m->runs[i].from >= m->merge->from && m->runs[i].to <= m->merge->to)
            pfs_manifest_run_release(&m->runs[i]);
    free(m->runs);
    free(m->merge);
    *m = *next;
}

void pfs_manifest_release(struct pfs_manifest *m)
{
    for (unsigned i = 0; i < m->n_runs; i++)
        pfs_manifest_run_release(&m->runs[i]);
    free(m->runs);
    m->runs = NULL;
    m->n_runs = 0;
    if (m->merge)
        pfs_manifest_run_release(m->merge);
    free(m->merge);
    m->merge = NULL;
    pfs_retain_release(&m->kept);
}

bool pfs_manifest_has_given_up(const struct pfs_manifest *m, uint64_t checksum)
{
    for (unsigned i = 0; i < PFS_GIVEN_UP_MAX && m->given_up[i]; i++)
        if (m->given_up[i] == checksum)
            return true;
    return false;
}

void pfs_manifest_note_given_up(struct pfs_manifest *m, uint64_t checksum)
{
    if (pfs_manifest_has_given_up(m, checksum))
        return;
    memmove(m->given_up + 1, m->given_up, (PFS_GIVEN_UP_MAX - 1) * sizeof(*m->given_up));
    m->given_up[0] = checksum;
}

static bool run_names(const struct pfs_manifest_run *run, uint64_t number)
{
    for (unsigned i = 0; i < run->n_layers; i++)
        if (run->layers[i].number == number)
            return true;
    return false;
}

bool pfs_manifest_names(const struct pfs_manifest *m, uint64_t number)
{
    for (unsigned i = 0; i < m->n_runs; i++)
        if (run_names(&m->runs[i], number))
            return true;
    return m->merge && run_names(m->merge, number);
}

size_t pfs_manifest_layers(const struct pfs_manifest *m)
{
    size_t n = 0;

    for (unsigned i = 0; i < m->n_runs; i++)
        n += m->runs[i].n_layers;
    return n;
}

static int compare_numbers(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;

    return (*x > *y) - (*x < *y);
}

static void add_numbers(struct pfs_layer_numbers *numbers, const struct pfs_manifest_run *run)
{
    for (unsigned i = 0; i < run->n_layers; i++)
        numbers->at[numbers->n++] = run->layers[i].number;
}

int pfs_layer_numbers_of(const struct pfs_manifest *m, struct pfs_layer_numbers *out)
{
    const size_t n = pfs_manifest_layers(m) + (m->merge ? m->merge->n_layers : 0);

    *out = (struct pfs_layer_numbers){.at = calloc(n + 1, sizeof(*out->at))};
    if (!out->at)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (unsigned i = 0; i < m->n_runs; i++)
        add_numbers(out, &m->runs[i]);
    if (m->merge)
        add_numbers(out, m->merge);
    qsort(out->at, out->n, sizeof(*out->at), compare_numbers);
    return 0;
}

bool pfs_layer_numbers_have(const struct pfs_layer_numbers *numbers, uint64_t number)
{
    return numbers->n > 0 &&
           bsearch(&number, numbers->at, numbers->n, sizeof(number), compare_numbers) != NULL;
}

/* --- checks ----------------------------------------------------------------------------------- */

static int check_run(const struct pfs_manifest *m, const struct pfs_manifest_run *run)
{
    if (run->from >= run->to)
        return pfs_fail(PFS_ECORRUPT, "the LSN range of a run is empty");
    for (unsigned i = 0; i < run->n_layers; i++) {
        const struct pfs_manifest_layer *l = &run->layers[i];

        if (pfs_key_cmp(&l->first, &l->last) > 0 ||
            (i > 0 && pfs_key_cmp(&l[-1].last, &l->first) >= 0))
            return pfs_fail(PFS_ECORRUPT, "layer %" PRIx64 " has its keys out of order", l->number);
        if (l->info.lsn_from < run->from || l->info.lsn_to > run->to ||
            l->info.lsn_from >= l->info.lsn_to)
            return pfs_fail(PFS_ECORRUPT, "layer %" PRIx64 " has LSNs outside of its run",
                            l->number);
        if (l->number >= m->next_layer)
            return pfs_fail(PFS_ECORRUPT, "layer %" PRIx64 " has a number that isn't in use yet",
                            l->number);
    }
    return 0;
}

/* Check that the merge covers whole runs, or copies what is older than all of them. */
static int check_merge(const struct pfs_manifest *m)
{
    bool from = pfs_manifest_copies(m), to = from;

    for (unsigned i = 0; i < m->n_runs; i++) {
        from |= m->runs[i].from == m->merge->from;
        to |= m->runs[i].to == m->merge->to;
    }
    if (!from || !to)
        return pfs_fail(PFS_ECORRUPT, "the merge under way refers to runs that don't exist");
    return check_run(m, m->merge);
}

int pfs_manifest_check(const struct pfs_manifest *m)
{
    pfs_lsn at = pfs_min64(pfs_manifest_begin(m), m->start);
    int err = 0;

    if (at < PFS_LSN_FIRST || m->flushed % 8 != 0)
        return pfs_fail(PFS_ECORRUPT, "no record can begin at LSN %s",
                        pfs_lsn_print(at < PFS_LSN_FIRST ? at : m->flushed).s);
    for (unsigned i = 0; i < m->n_runs && !err; i++) {
        if (m->runs[i].from != at)
            return pfs_fail(PFS_ECORRUPT, "no layer begins at LSN %s", pfs_lsn_print(at).s);
        at = m->runs[i].to;
        err = check_run(m, &m->runs[i]);
    }
    if (!err && m->merge)
        err = check_merge(m);
    if (err)
        return err;
    if (at != m->flushed)
        return pfs_fail(PFS_ECORRUPT, "the layers end at LSN %s, not at the flushed LSN",
                        pfs_lsn_print(at).s);
    return m->flushed <= m->durable
               ? 0
               : pfs_fail(PFS_ECORRUPT, "it was flushed further than it was durable");
}
