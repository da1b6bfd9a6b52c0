/* A *sweep* lists the store, to learn how much it holds, and to queue the garbage that this process
 * hasn't dropped itself: what earlier writers and failed attempts have left. It removes nothing;
 * publish_garbage.c does. Each writer sweeps once, when it starts, and then every few hours.
 *
 * Garbage must stay for a while after the last root that named it. The sweep takes the earliest
 * moment since which it knows that no root has:
 *
 *     the object                                    has been garbage since
 *     is in the list of an earlier writer's sweep   the time in that list (garbage_list.h)
 *     was garbage when this writer began            the previous writer stored its last root
 *     any other                                     now
 *
 * So the second writer removes what the first has left if there was a pause between them, and a
 * later one does if writers follow each other closely. */
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/path.h"
#include "fs/layout/journal_tail.h"
#include "fs/publish/publish_impl.h"

struct listed {
    char *name;
    struct pfs_object_id id;
    uint64_t size_bytes, modified_ns;
};

struct sweep {
    struct pfs_publisher *p;
    bool waits;        /* for running uploads of layers, instead of skipping their branch */
    struct listed *at; /* by name, so a branch's objects follow each other */
    unsigned n;
    struct pfs_garbage_list earlier;
    bool must_store_list; /* `earlier` lacks garbage that has to wait, or has a needed object */
    bool has_skipped;
};

/* A branch whose objects are being judged. */
struct swept_branch {
    struct pub_branch *b;
    const struct pfs_root_branch *ref; /* in the current root; or NULL */
    bool is_made;                      /* it is in the catalog, and was opened */
    bool keeps_journal;
    bool knows_manifest; /* b->sent is the root's manifest, and can't change */
    bool knows_layers;   /* its layers are known, too */
};

static int add_listed(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct listed one = {.size_bytes = info->size_bytes, .modified_ns = info->modified_ns};
    struct sweep *s = ctx;

    pfs_object_parse(name, &one.id);
    if (one.id.kind == PFS_OBJECT_OTHER || one.id.kind == PFS_OBJECT_FIXED ||
        pfs_tail_is_closer(&one.id, info->size_bytes))
        return 0;
    if (pfs_array_grow(&s->at, s->n, 1, sizeof(one)) || (one.name = strdup(name)) == NULL)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    s->at[s->n++] = one;
    return 0;
}

/* --- what is needed; the caller holds round_mu ------------------------------------------------ */

/* Until the publisher stores a copy of the root, the one from the claim (writer.h) is current. The
 * publisher learns its tag here, so that it can drop that copy later. */
static bool is_current_copy(struct pfs_publisher *p, const char *tag)
{
    if (!p->copy[0] && strtoull(tag, NULL, 16) == p->first_sequence)
        strcpy(p->copy, tag);
    return strcmp(tag, p->copy) == 0;
}

/* A layer that no uploaded manifest lists may be left from an interrupted upload. While its file is
 * here, the next manifest may list it. */
static bool may_be_local(struct pfs_publisher *p, const struct pfs_object_id *id)
{
    struct pfs_io *io = pfs_volume_dir_io(pfs_volume_get_dir(p->config.volume));
    struct pfs_file *file;
    char name[256];
    int err;

    pfs_manifest_layer_name(name, pfs_path("branches/%u", id->branch).s, id->number);
    err = io->ops->open(io, name, PFS_IO_RDONLY, &file);
    if (!err)
        io->ops->close(file);
    return err != PFS_ENOENT;
}

static bool is_in_tail(const struct pfs_root_branch *ref, const struct pfs_piece_ref *piece)
{
    return piece->tail && piece->tail == ref->tail && piece->from >= pfs_root_branch_end(ref);
}

/* Whether the current root refers to the object, or a later one may. */
static bool is_needed(struct pfs_publisher *p, const struct swept_branch *of,
                      const struct pfs_object_id *id)
{
    if (id->kind == PFS_OBJECT_REFS)
        return pfs_root_has_refs(&p->root, id->tag);
    if (id->kind == PFS_OBJECT_COPY)
        return is_current_copy(p, id->tag);
    if (!of->ref) /* the branch was deleted, or just created */
        return of->is_made;
    if (id->kind == PFS_OBJECT_PIECE)
        return (of->keeps_journal && pfs_piece_is_kept(&id->piece, of->ref)) ||
               pfs_pub_lists_piece(of->b, &id->piece) || is_in_tail(of->ref, &id->piece);
    if (id->kind == PFS_OBJECT_MANIFEST)
        return !of->knows_manifest || strcmp(id->tag, of->ref->manifest) == 0;
    return !of->knows_layers || pfs_pub_find_layer(&of->b->sent.layers, id->number, id->checksum) ||
           may_be_local(p, id);
}

/* A piece from an interrupted round, which no root has named yet. The same journal may be uploaded
 * again under the same name, so its time as garbage counts only within one process. */
static bool may_come_back(struct pfs_publisher *p, const struct pfs_object_id *id)
{
    const struct pfs_root_branch *ref = pfs_root_find(&p->root, id->branch);

    return id->kind == PFS_OBJECT_PIECE && ref && id->piece.to > pfs_root_branch_end(ref);
}

/* Whether an unreferenced object that this process hasn't dropped was garbage before it began. */
static bool is_inherited(struct pfs_publisher *p, const struct swept_branch *of)
{
    const bool was_deleted_here = of->b && !of->ref && of->b->end != 0;

    return !p->is_swept && !p->has_missed_drops && !was_deleted_here;
}

/* Since when the object has been garbage: see the table above. */
static struct pfs_garbage_entry garbage_since(const struct sweep *s, const struct swept_branch *of,
                                              const struct listed *o)
{
    struct pfs_publisher *p = s->p;
    struct pfs_garbage_entry since = {.sequence = p->root.sequence};

    if (may_come_back(p, &o->id) || !is_inherited(p, of) ||
        pfs_garbage_list_find(&s->earlier, o->name, &since))
        return since;
    since.sequence = p->first_sequence;
    /* An object may be younger than that root: its writer went on, or the store has gone back. */
    if (p->inherited_ns)
        since.age_ns = pfs_object_age_ns(pfs_max64(p->inherited_ns, o->modified_ns),
                                         pfs_volume_now(p->config.volume));
    return since;
}

static void judge(struct sweep *s, const struct swept_branch *of, const struct listed *o)
{
    struct pfs_garbage_entry since;
    const bool was_recorded = pfs_garbage_list_find(&s->earlier, o->name, &since);

    if (is_needed(s->p, of, &o->id)) {
        (void)pfs_pub_note_listed(s->p, o->name, o->size_bytes, NULL);
        s->must_store_list |= was_recorded;
        return;
    }
    since = garbage_since(s, of, o);
    if (pfs_pub_note_listed(s->p, o->name, o->size_bytes, &since))
        s->must_store_list |= !was_recorded && since.age_ns < s->p->config.garbage_ns;
}

/* --- branches --------------------------------------------------------------------------------- */

/* The root counts a branch's layers. If the store has no more than that, all of them are needed. So
 * a sweep reads a manifest only where there is garbage. */
static bool may_have_spare_layers(const struct pfs_root_branch *ref, const struct listed *objects,
                                  unsigned n)
{
    uint64_t layers = 0;

    for (unsigned i = 0; i < n; i++)
        layers += objects[i].id.kind == PFS_OBJECT_LAYER;
    return layers > ref->n_layers;
}

/* The caller holds layers_mu. */
static int read_layers(struct sweep *s, struct swept_branch *of, const struct listed *objects,
                       unsigned n)
{
    int err;

    of->knows_manifest = strcmp(of->b->sent.tag, of->ref->manifest) == 0;
    if (!of->knows_manifest || !may_have_spare_layers(of->ref, objects, n))
        return 0;
    err = pfs_pub_learn(s->p, of->b);
    of->knows_layers = !err;
    /* `pagefs check` reports a lost manifest. Its branch mustn't hold up the others. */
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}

/* Judge the n objects of one branch. The caller holds round_mu. */
static int judge_branch(struct sweep *s, uint32_t id, const struct listed *objects, unsigned n)
{
    struct swept_branch of = {.b = pfs_pub_branch(s->p, id), .ref = pfs_root_find(&s->p->root, id)};
    const struct pfs_catalog *c;
    bool is_locked;
    int err = 0;

    if (!of.b)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    is_locked = (s->waits ? pthread_mutex_lock : pthread_mutex_trylock)(&of.b->layers_mu) == 0;
    of.is_made = pfs_pub_is_made(s->p, id);
    c = pfs_volume_catalog(s->p->config.volume);
    of.keeps_journal = c->keep_journal;
    pfs_volume_catalog_put(s->p->config.volume, c);
    if (is_locked && of.ref)
        err = read_layers(s, &of, objects, n);
    s->has_skipped |= of.ref && !of.knows_manifest;
    for (unsigned i = 0; i < n && !err; i++)
        judge(s, &of, &objects[i]);
    if (is_locked)
        pthread_mutex_unlock(&of.b->layers_mu);
    return err;
}

/* Judge the objects from *next on that belong to one branch, or to none, and advance *next. Rounds
 * may run between two calls. */
static int judge_group(struct sweep *s, unsigned *next)
{
    const struct listed *first = &s->at[*next];
    unsigned n = 0;
    int err;

    while (*next + n < s->n && first[n].id.branch == first->id.branch)
        n++;
    *next += n;
    pthread_mutex_lock(&s->p->round_mu);
    err = pfs_pub_check_certain(s->p);
    if (!err && first->id.branch)
        err = judge_branch(s, first->id.branch, first, n);
    for (unsigned i = 0; i < n && !err && !first->id.branch; i++)
        judge(s, &(struct swept_branch){0}, &first[i]);
    pthread_mutex_unlock(&s->p->round_mu);
    return err;
}

/* --- the list for the next writer ------------------------------------------------------------- */

struct new_list {
    struct pfs_publisher *p;
    struct pfs_garbage_list list;
};

static void add_to_list(void *ctx, struct pub_object *o, uint64_t age_ns)
{
    struct new_list *new = ctx;
    struct pfs_object_id id;

    pfs_object_parse(o->name, &id);
    if (!may_come_back(new->p, &id))
        pfs_garbage_list_add(&new->list, o->name, &(struct pfs_garbage_entry){age_ns, o->sequence});
}

static int store_list(struct pfs_publisher *p)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    struct new_list new = {.p = p};
    int err;

    pthread_mutex_lock(&p->round_mu);
    pfs_pub_visit_garbage(p, add_to_list, &new);
    pthread_mutex_unlock(&p->round_mu);
    err = pfs_garbage_list_put(p->config.store, &call, pfs_volume_now(p->config.volume), &new.list);
    pfs_garbage_list_release(&new.list);
    return err;
}

int pfs_pub_sweep(struct pfs_publisher *p, bool waits)
{
    static const char *const prefixes[] = {"refs-", "root-", "branches/"};
    const struct pfs_obj_call call = pfs_pub_call(p);
    const bool is_first = !p->is_swept;
    struct sweep s = {.p = p, .waits = waits};
    int err = 0;

    if (is_first)
        err = pfs_garbage_list_get(p->config.store, &call, pfs_volume_now(p->config.volume),
                                   &s.earlier);
    for (unsigned i = 0; i < sizeof(prefixes) / sizeof(prefixes[0]) && !err; i++)
        err = pfs_obj_list(p->config.store, &call, prefixes[i], "", add_listed, &s);
    for (unsigned next = 0; next < s.n && !err;)
        err = judge_group(&s, &next);
    if (!err && is_first && s.must_store_list)
        err = store_list(p);
    if (!err && !s.has_skipped)
        p->is_swept = true;
    for (unsigned i = 0; i < s.n; i++)
        free(s.at[i].name);
    free(s.at);
    pfs_garbage_list_release(&s.earlier);
    return err;
}
