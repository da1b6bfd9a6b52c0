/* Finds the volumes below a prefix that the list doesn't have: those that other commands have
 * created, and all volumes after the list was lost. A volume whose state is uncertain is neither
 * served nor purged. */
#include "fs/registry/registry_impl.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"

struct search {
    struct pfs_registry *r;
    uint64_t sequence; /* of the copy, when the search began */
    struct pfs_registry_entry *found;
    size_t n;
};

static bool is_listed(const struct pfs_volume_list *list, const struct pfs_registry_entry *e)
{
    return e->is_later ? pfs_volume_list_by_uuid(list, e->uuid) : pfs_volume_list_at(list, e->name);
}

/* Complete an entry that has only its place. *is_volume: a volume that can be read is there. */
static int examine(struct pfs_registry *r, struct pfs_registry_entry *e, bool *is_volume)
{
    struct pfs_volume_info info;
    enum pfs_place_content content;
    const int err = pfs_place_inspect(r, e, &content, &info);

    *is_volume =
        !err && content == PFS_HOLDS_VOLUME && (!e->is_later || !memcmp(e->uuid, info.uuid, 16));
    if (err == PFS_EIO || err == PFS_ENOMEM || err == PFS_ECANCELED)
        return err;
    if (err && err != PFS_ENOENT && err != PFS_ENOTDIR)
        pfs_log_warn("registry", "%s isn't served: %s", e->name, pfs_err_message());
    if (!*is_volume)
        return 0;
    pfs_place_describe(e, &info);
    return pfs_deletion_find(r, e->uuid, &e->deleted_ns);
}

static int note_place(void *ctx, const char *place)
{
    struct search *s = ctx;
    struct pfs_registry_entry e;
    bool is_known, is_volume;
    int err;

    if (!pfs_place_parse(place, &e))
        return pfs_canceled();
    pthread_mutex_lock(&s->r->mu);
    is_known = is_listed(&s->r->list, &e);
    pthread_mutex_unlock(&s->r->mu);
    if (is_known)
        return pfs_canceled();
    if ((err = examine(s->r, &e, &is_volume)) || !is_volume)
        return err;
    if ((err = pfs_array_grow(&s->found, s->n, 1, sizeof(e))))
        return err;
    s->found[s->n++] = e;
    return 0;
}

/* The name of another volume with this uuid, or NULL. Nothing tells a clone from its original. */
static const char *twin_of(const struct search *s, const struct pfs_volume_list *draft,
                           const struct pfs_registry_entry *e)
{
    const struct pfs_registry_entry *other = pfs_volume_list_by_uuid(draft, e->uuid);

    for (size_t i = 0; i < s->n && !other; i++)
        if (&s->found[i] != e && memcmp(s->found[i].uuid, e->uuid, 16) == 0)
            other = &s->found[i];
    return other ? other->name : NULL;
}

/* Whether another volume has its name, or has an equal claim to it. */
static bool has_rival(const struct search *s, const struct pfs_volume_list *draft,
                      const struct pfs_registry_entry *e)
{
    const struct pfs_registry_entry *other = pfs_volume_list_by_name(draft, e->name);

    for (size_t i = 0; i < s->n; i++)
        if (&s->found[i] != e && !s->found[i].deleted_ns && !strcmp(s->found[i].name, e->name))
            return true;
    return other && other->state <= PFS_REGISTRY_LIVE;
}

static void add_one(const struct search *s, struct pfs_volume_list *draft,
                    const struct pfs_registry_entry *found, uint64_t now_ns)
{
    const char *twin = twin_of(s, draft, found);
    struct pfs_registry_entry e = *found;

    if (twin) {
        pfs_log_warn("registry", "%s isn't served: it has the same uuid as %s", e.name, twin);
        return;
    }
    if (draft->n >= PFS_REGISTRY_MAX) {
        pfs_log_warn("registry", "%s isn't served: there are too many volumes", e.name);
        return;
    }
    if (!e.deleted_ns && has_rival(s, draft, found)) {
        pfs_log_error("registry",
                      "several volumes have the name %s, so %s counts as deleted; `pagefs volume "
                      "undelete UUID` brings the right one back",
                      e.name, pfs_place_name(&e).s);
        e.deleted_ns = now_ns;
    }
    if (e.deleted_ns) {
        e.state = PFS_REGISTRY_DELETED;
        e.purge_ns = PFS_REGISTRY_NEVER;
    }
    pfs_volume_list_insert(draft, &e);
}

/* A volume may have been purged since it was found, if the list has changed. */
static int add_found(void *ctx, struct pfs_volume_list *draft)
{
    struct search *s = ctx;
    const uint64_t now_ns = pfs_wall_ns();
    void *grown = realloc(draft->entries, (draft->n + s->n + 1) * sizeof(*s->found));

    if (!grown)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    draft->entries = grown;
    for (size_t i = s->n; i-- > 0;) {
        bool is_volume = true;
        const int err =
            draft->sequence == s->sequence ? 0 : examine(s->r, &s->found[i], &is_volume);

        if (err)
            return err;
        if (!is_volume)
            s->found[i] = s->found[--s->n];
    }
    for (size_t i = 0; i < s->n; i++)
        if (!is_listed(draft, &s->found[i]))
            add_one(s, draft, &s->found[i], now_ns);
    return 0;
}

int pfs_registry_add_all(struct pfs_registry *r, struct pfs_volume_list *draft)
{
    struct search s = {.r = r, .sequence = draft->sequence};
    int err = pfs_place_each(r, note_place, &s);

    if (!err)
        err = add_found(&s, draft);
    free(s.found);
    return err;
}

/* The search takes long, so it is made without the turn. */
int pfs_registry_scan(struct pfs_registry *r)
{
    struct search s = {.r = r};
    int err = pfs_registry_refresh(r);

    s.sequence = pfs_registry_sequence(r);
    if (!err)
        err = pfs_place_each(r, note_place, &s);
    if (!err && s.n > 0)
        err = pfs_registry_change(r, add_found, &s);
    free(s.found);
    return err;
}
