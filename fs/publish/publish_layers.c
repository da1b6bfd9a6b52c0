/* Uploads new layers with several threads, and then a manifest that refers to them. Meanwhile the
 * layers are pinned, so that no merge removes them. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/checksum.h"
#include "base/failpoint.h"
#include "base/parallel.h"
#include "fs/layout/fetch.h"
#include "fs/layout/generations.h"
#include "fs/publish/publish_impl.h"

#define THREADS 2
/* Larger layers are uploaded one at a time, because each is in memory meanwhile. */
#define LARGE_BYTES (UINT64_C(32) << 20)

/* A branch whose layers are being uploaded. */
struct part {
    struct pub_branch *b;
    struct pfs_manifest manifest;
    struct pfs_source_set *pins;
    atomic_bool gone; /* the branch was deleted meanwhile */
};

struct task {
    struct part *of;
    const struct pfs_manifest_layer *layer;
};

struct work {
    struct pfs_publisher *p;
    struct part *parts;
    unsigned n_parts;
    struct task *tasks;
    unsigned n_tasks;
    pthread_mutex_t large_mu;       /* held while a large layer is uploaded */
    pthread_mutex_t mu;             /* leaf */
    uint64_t done_bytes, all_bytes; /* guarded by mu */
};

/* --- uploaded layers -------------------------------------------------------------------------- */

static int cmp_layer(const void *a, const void *b)
{
    const struct pub_layer *x = a, *y = b;

    if (x->number != y->number)
        return x->number < y->number ? -1 : 1;
    return x->checksum < y->checksum ? -1 : x->checksum > y->checksum;
}

const struct pub_layer *pfs_pub_find_layer(const struct pub_layers *l, uint64_t number,
                                           uint64_t checksum)
{
    const struct pub_layer key = {.number = number, .checksum = checksum};

    return l->n ? bsearch(&key, l->at, l->n, sizeof(key), cmp_layer) : NULL;
}

/* Appends; the caller sorts the list. */
static int add_layer(struct pub_layers *l, const struct pub_layer *one)
{
    if (pfs_array_grow(&l->at, l->n, 1, sizeof(*l->at)))
        return PFS_ENOMEM;
    l->at[l->n++] = *one;
    return 0;
}

static void sort_layers(struct pub_layers *l)
{
    if (l->n > 1)
        qsort(l->at, l->n, sizeof(*l->at), cmp_layer);
}

static int layers_of(const struct pfs_manifest *m, struct pub_layers *out)
{
    int err = 0;

    for (unsigned r = 0; r < m->n_runs; r++)
        for (unsigned i = 0; i < m->runs[r].n_layers && !err; i++) {
            const struct pfs_manifest_layer *l = &m->runs[r].layers[i];
            const struct pub_layer one = {l->number, l->info.checksum, l->info.size_bytes, 0, 0};

            err = add_layer(out, &one);
        }
    sort_layers(out);
    return err;
}

/* 0: it can't be encoded. */
static uint64_t text_sum_of(const struct pfs_manifest *m)
{
    uint64_t sum;
    char *text;
    size_t len;

    if (pfs_manifest_text(m, &text, &len))
        return 0;
    sum = pfs_checksum(text, len);
    free(text);
    return sum;
}

int pfs_pub_learn(struct pfs_publisher *p, struct pub_branch *b)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    struct pfs_root_branch ref = {.id = b->id, .flushed = b->sent.flushed};
    struct pub_layers layers = {0};
    struct pfs_manifest m;
    int err;

    if (!b->sent.tag[0] || b->sent.version)
        return 0;
    strcpy(ref.manifest, b->sent.tag);
    err = pfs_fetch_manifest(p->config.store, &call, &ref, &m);
    /* A clone sends a new manifest then, and finds the layers by listing. */
    if ((err == PFS_ENOENT || err == PFS_ECORRUPT) && p->config.hold == PFS_HOLD_CLONE)
        return 0;
    if (err)
        return err;
    err = layers_of(&m, &layers);
    pthread_mutex_lock(&p->mu);
    if (err) {
        free(layers.at);
    } else {
        b->sent.layers = layers;
        b->sent.version = pfs_manifest_version(&m);
        b->sent.text_sum = p->config.descends ? text_sum_of(&m) : 0;
    }
    pthread_mutex_unlock(&p->mu);
    pfs_manifest_release(&m);
    return err;
}

static int note_layer(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct pub_branch *b = ctx;
    struct pfs_object_id id;

    pfs_object_parse(name, &id);
    if (id.kind != PFS_OBJECT_LAYER || pfs_pub_find_layer(&b->sent.layers, id.number, id.checksum))
        return 0;
    return add_layer(&b->others,
                     &(struct pub_layer){id.number, id.checksum, info->size_bytes, 0, 0});
}

/* Find layers that an interrupted attempt has uploaded, so that they aren't uploaded again. */
static int list_layers(struct pfs_publisher *p, struct pub_branch *b)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    char prefix[64];
    int err;

    if (b->listed)
        return 0;
    b->others.n = 0;
    snprintf(prefix, sizeof(prefix), "branches/%" PRIu32 "/layers/", b->id);
    err = pfs_obj_list(p->config.store, &call, prefix, "", note_layer, b);
    sort_layers(&b->others);
    b->listed = !err;
    return err;
}

static bool is_there(const struct pub_branch *b, const struct pfs_manifest_layer *l)
{
    const struct pub_layer *found =
        pfs_pub_find_layer(&b->sent.layers, l->number, l->info.checksum);

    if (!found)
        found = pfs_pub_find_layer(&b->others, l->number, l->info.checksum);
    return found && found->size_bytes == l->info.size_bytes;
}

/* --- layers to upload ------------------------------------------------------------------------- */

static void unpin(struct part *part)
{
    if (!part->pins)
        return;
    pfs_store_unpin_layers(part->pins);
    pfs_manifest_release(&part->manifest);
    part->pins = NULL;
}

/* Look at a branch, and pin its layers if they differ from the uploaded ones. */
static int pin_if_changed(struct pfs_publisher *p, struct part *part)
{
    struct pfs_mirrored have = {.end = PFS_LSN_MAX};
    struct pfs_store *store;
    int err;

    err = pfs_pub_learn(p, part->b);
    if (err)
        return err;
    have.layers = part->b->sent.version;
    /* The clone may have been mounted, and have another manifest for the same layers. */
    if (p->config.hold == PFS_HOLD_CLONE && !part->b->ours)
        have.layers = 0;
    if (!have.layers) /* the first time, even if the branch was closed before */
        have.end = 0;
    err = pfs_pub_borrow(p, part->b, &have, &store);
    if (err || !store)
        return err;
    if (!have.layers || pfs_store_layers_version(store) != have.layers) {
        /* The journal after these layers will be needed. */
        if (!have.layers || p->config.hold == PFS_HOLD_CLONE)
            (void)pfs_store_hold_journal(store, p->config.hold, 1);
        err = pfs_store_pin_layers(store, &part->manifest, &part->pins);
    }
    pfs_mirror_borrow_end(p->config.volume, store);
    if (!err && part->pins && part->b->sent.text_sum &&
        part->b->sent.text_sum == text_sum_of(&part->manifest)) {
        part->b->ours = true;
        unpin(part);
    }
    return err || !part->pins ? err : list_layers(p, part->b);
}

static void end_part(struct part *part)
{
    unpin(part);
    pthread_mutex_unlock(&part->b->layers_mu);
}

/* *added: the branch has other layers, and the caller must end the part. */
static int begin_part(struct pfs_publisher *p, uint32_t id, struct part *part, bool *added)
{
    int err;

    *added = false;
    *part = (struct part){.b = pfs_pub_branch(p, id)};
    if (!part->b)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pthread_mutex_lock(&part->b->layers_mu);
    err = pin_if_changed(p, part);
    *added = !err && part->pins;
    if (!*added)
        end_part(part);
    return err;
}

static int add_tasks(struct work *w, struct part *part)
{
    const struct pfs_manifest *m = &part->manifest;

    for (unsigned r = 0; r < m->n_runs; r++) {
        if (pfs_array_grow(&w->tasks, w->n_tasks, m->runs[r].n_layers, sizeof(*w->tasks)))
            return PFS_ENOMEM;
        for (unsigned i = 0; i < m->runs[r].n_layers; i++) {
            const struct pfs_manifest_layer *l = &m->runs[r].layers[i];

            w->all_bytes += l->info.size_bytes;
            if (is_there(part->b, l))
                w->done_bytes += l->info.size_bytes;
            else
                w->tasks[w->n_tasks++] = (struct task){.of = part, .layer = l};
        }
    }
    return 0;
}

/* --- uploading -------------------------------------------------------------------------------- */

static int send_layer(struct work *w, const struct task *t)
{
    const struct pfs_manifest_layer *l = t->layer;
    const bool large = l->info.size_bytes > LARGE_BYTES;
    char name[256];
    struct pfs_layer_loss loss = {0};
    struct pfs_buf file;
    int err;

    if (large)
        pthread_mutex_lock(&w->large_mu);
    pfs_buf_init(&file, (size_t)l->info.size_bytes);
    /* The volume's own store gets no damaged layer: the journal that could replace it would go. */
    err = pfs_pinned_layer_read(t->of->pins, l->number, &file,
                                w->p->config.hold == PFS_HOLD_CLONE ? &loss : NULL);
    pfs_manifest_object_name(name, t->of->b->id, l);
    if (!err && loss.fresh + loss.known > 0)
        err = pfs_generations_mark_incomplete(w->p->config.store, name, true);
    if (!err)
        err = pfs_pub_put(w->p, name, file.data, file.len);
    pfs_buf_release(&file);
    if (large)
        pthread_mutex_unlock(&w->large_mu);
    pthread_mutex_lock(&w->p->mu);
    w->p->stats.lost_blocks += loss.fresh + loss.known;
    pthread_mutex_unlock(&w->p->mu);
    return err;
}

static void report_progress(struct work *w)
{
    if (w->p->config.progress)
        w->p->config.progress(w->p->config.ctx, w->done_bytes, w->all_bytes);
}

static int count(struct work *w, const struct task *t)
{
    const struct pub_layer sent = {t->layer->number, t->layer->info.checksum,
                                   t->layer->info.size_bytes, 0, 0};
    int err;

    pthread_mutex_lock(&w->p->mu);
    w->p->stats.layers_sent++;
    w->p->stats.bytes_sent += sent.size_bytes;
    pthread_mutex_unlock(&w->p->mu);
    pthread_mutex_lock(&w->mu);
    err = add_layer(&t->of->b->others, &sent);
    w->done_bytes += sent.size_bytes;
    report_progress(w);
    pthread_mutex_unlock(&w->mu);
    return err;
}

static int do_task(void *ctx, unsigned i)
{
    struct work *w = ctx;
    const struct task *t = &w->tasks[i];
    int err = t->of->gone ? PFS_ENOENT : send_layer(w, t);

    if (err == PFS_ENOENT)
        t->of->gone = true; /* pinned, but its directory was removed */
    return err == PFS_ENOENT ? 0 : err ? err : count(w, t);
}

static int send_all(struct work *w)
{
    int err;

    report_progress(w);
    err =
        pfs_parallel(w->p->config.threads ? w->p->config.threads : THREADS, w->n_tasks, do_task, w);
    for (unsigned i = 0; i < w->n_parts; i++)
        sort_layers(&w->parts[i].b->others);
    return err;
}

/* --- the manifest ----------------------------------------------------------------------------- */

static int put_manifest(struct pfs_publisher *p, const struct pfs_manifest *m, const char *tag)
{
    char name[PFS_OBJ_NAME_SIZE], *text;
    size_t len;
    int err = pfs_manifest_text(m, &text, &len);

    if (err)
        return err;
    pfs_object_manifest(name, m->branch_id, tag);
    err = pfs_pub_put(p, name, text, len);
    free(text);
    return err;
}

/* Drop the layers that only the previous manifest refers to. Nobody will look for them in the disk
 * cache any more, so they leave that, too. */
static void drop_old(struct pfs_publisher *p, struct pub_branch *b, const struct pub_manifest *old,
                     const struct pub_manifest *new)
{
    struct pfs_remote_branches *home = pfs_volume_remote_branches(p->config.volume);
    char name[256];

    if (old->tag[0]) {
        pfs_object_manifest(name, b->id, old->tag);
        pfs_pub_drop(p, name);
    }
    for (unsigned i = 0; i < old->layers.n; i++) {
        const struct pub_layer *l = &old->layers.at[i];
        const struct pfs_manifest_layer as = {.number = l->number, .info.checksum = l->checksum};

        if (pfs_pub_find_layer(&new->layers, l->number, l->checksum))
            continue;
        pfs_manifest_object_name(name, b->id, &as);
        pfs_pub_drop(p, name);
        if (home && p->config.hold == PFS_HOLD_HOME)
            home->uncache(home, name, l->size_bytes);
    }
}

/* Keep the heat and the age of layers that still exist. The caller holds mu. */
static void carry_over(const struct pub_layers *old, struct pub_layers *new, uint64_t serial)
{
    for (unsigned i = 0; i < new->n; i++) {
        const struct pub_layer *was =
            pfs_pub_find_layer(old, new->at[i].number, new->at[i].checksum);

        new->at[i].heat = was ? was->heat : 0;
        new->at[i].since = was ? was->since : serial;
    }
}

static int finish_part(struct pfs_publisher *p, struct part *part)
{
    struct pub_manifest new = {.flushed = part->manifest.flushed,
                               .version = pfs_manifest_version(&part->manifest)},
                        old;
    int err;

    pthread_mutex_lock(&p->mu);
    err = pfs_tag_make(new.tag, p->stats.sequence);
    pthread_mutex_unlock(&p->mu);
    if (!err)
        err = layers_of(&part->manifest, &new.layers);
    if (!err)
        err = put_manifest(p, &part->manifest, new.tag);
    if (!err)
        err = PFS_FAILPOINT("publish-manifest-put");
    if (err) {
        free(new.layers.at);
        return err;
    }
    pthread_mutex_lock(&p->mu);
    new.serial = part->b->sent.serial + 1;
    carry_over(&part->b->sent.layers, &new.layers, new.serial);
    old = part->b->sent;
    part->b->sent = new;
    pthread_mutex_unlock(&p->mu);
    if (p->runs) /* a new root is needed */
        pfs_task_wake(p->tasks[PUB_JOURNAL]);
    drop_old(p, part->b, &old, &new);
    part->b->ours = true;
    pfs_pub_forget_damage(p, part->b);
    part->b->others.n = 0; /* uploaded ones are now referenced, or garbage of an earlier attempt */
    free(old.layers.at);
    return 0;
}

int pfs_pub_send_layers(struct pfs_publisher *p, const uint32_t *ids, unsigned n)
{
    struct work w = {.p = p, .parts = calloc(n + 1, sizeof(*w.parts))};
    bool changed;
    int err = w.parts ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    pthread_mutex_init(&w.mu, NULL);
    pthread_mutex_init(&w.large_mu, NULL);
    for (unsigned i = 0; i < n && !err; i++) {
        err = begin_part(p, ids[i], &w.parts[w.n_parts], &changed);
        w.n_parts += changed;
    }
    for (unsigned i = 0; i < w.n_parts && !err; i++)
        err = add_tasks(&w, &w.parts[i]);
    if (!err && w.n_parts > 0)
        err = send_all(&w);
    if (!err && w.n_parts > 0)
        err = PFS_FAILPOINT("publish-layers-put");
    for (unsigned i = 0; i < w.n_parts && !err; i++)
        if (!w.parts[i].gone)
            err = finish_part(p, &w.parts[i]);
    for (unsigned i = 0; i < w.n_parts; i++)
        end_part(&w.parts[i]);
    pthread_mutex_destroy(&w.mu);
    pthread_mutex_destroy(&w.large_mu);
    free(w.parts);
    free(w.tasks);
    return err;
}

/* --- a new branch ----------------------------------------------------------------------------- */

/* Upload a manifest without layers, as the branch had when it was created. */
static int send_empty_manifest(struct pfs_publisher *p, uint32_t id)
{
    struct pfs_manifest *m;
    struct part part;
    bool is_pinned;
    int err = begin_part(p, id, &part, &is_pinned);

    if (!is_pinned)
        return err;
    m = &part.manifest;
    while (m->n_runs > 0)
        pfs_manifest_run_release(&m->runs[--m->n_runs]);
    m->flushed = m->durable = m->horizon = m->start;
    m->flushed_prev = m->durable_prev = 0;
    m->sample = (struct pfs_garbage_sample){0};
    m->stamp = 0;
    err = finish_part(p, &part);
    end_part(&part);
    return err;
}

static bool has_manifest(struct pfs_publisher *p, const struct pub_branch *b)
{
    bool yes;

    pthread_mutex_lock(&p->mu);
    yes = b->sent.tag[0];
    pthread_mutex_unlock(&p->mu);
    return yes;
}

/* No upload of layers begins before this has ended, so a round never waits for one here. */
int pfs_pub_send_first(struct pfs_publisher *p, struct pub_branch *b)
{
    int err = 0;

    if (p->config.hold == PFS_HOLD_CLONE)
        return pfs_pub_send_layers(p, &b->id, 1);
    pthread_mutex_lock(&p->first_mu);
    if (!has_manifest(p, b))
        err = send_empty_manifest(p, b->id);
    pthread_mutex_unlock(&p->first_mu);
    return pfs_pub_tolerate_damage(p, b, err);
}

int pfs_pub_send_one(struct pfs_publisher *p, uint32_t id)
{
    struct pub_branch *b = pfs_pub_branch(p, id);
    int err;

    if (!b)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = has_manifest(p, b) ? 0 : pfs_pub_send_first(p, b);
    return err ? err : pfs_pub_tolerate_damage(p, b, pfs_pub_send_layers(p, &id, 1));
}
