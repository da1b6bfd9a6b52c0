/* Moves the volumes of a registry between the states creating, live, deleted and purging
 * (registry.h). */
#include "fs/registry/registry_impl.h"

#include <string.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"

struct step {
    struct pfs_registry *r;
    struct pfs_registry_entry entry; /* what is wanted; afterwards, what the list has */
    uint64_t ns;
};

static int add(struct pfs_volume_list *draft, const struct pfs_registry_entry *entry)
{
    const struct pfs_registry_entry *twin = pfs_volume_list_by_uuid(draft, entry->uuid);

    if (twin)
        return pfs_fail(PFS_EEXIST,
                        "%s is a copy of the volume %s: it has the same uuid, so only one of them "
                        "can be served below this prefix; mount the copy by its own URL, or put it "
                        "below another prefix",
                        entry->name, twin->name);
    if (draft->n >= PFS_REGISTRY_MAX)
        return pfs_fail(PFS_ENOSPC,
                        "a prefix can't have more than %d volumes, including deleted ones",
                        PFS_REGISTRY_MAX);
    pfs_volume_list_insert(draft, entry);
    return 0;
}

static int find(const struct pfs_volume_list *draft, const uint8_t uuid[16],
                struct pfs_registry_entry **out)
{
    char text[PFS_UUID_TEXT];

    pfs_uuid_print(uuid, text);
    *out = pfs_volume_list_by_uuid(draft, uuid);
    return *out ? 0 : pfs_fail(PFS_ENOENT, "there is no volume %s", text);
}

static int remove_entry(void *ctx, struct pfs_volume_list *draft)
{
    const struct step *s = ctx;
    struct pfs_registry_entry *e = pfs_volume_list_by_uuid(draft, s->entry.uuid);

    if (e && e->state == s->entry.state)
        pfs_volume_list_remove(draft, e);
    return 0;
}

/* --- volumes that other commands have made ---------------------------------------------------- */

static bool is_known(const struct pfs_volume_list *list, const char *name)
{
    const struct pfs_registry_entry *e = pfs_volume_list_by_name(list, name);

    return e && (e->state <= PFS_REGISTRY_LIVE || pfs_volume_list_at(list, name));
}

/* The place is looked at after the list was read. So a volume that has left the list by purging is
 * seen with its tombstone. */
static int adopt(void *ctx, struct pfs_volume_list *draft)
{
    struct step *s = ctx;
    struct pfs_volume_info info;
    enum pfs_place_content content;
    int err;

    if (is_known(draft, s->entry.name))
        return 0;
    err = pfs_place_inspect(s->r, &s->entry, &content, &info);
    if (err || content != PFS_HOLDS_VOLUME)
        return err ? err : pfs_fail(PFS_ENOENT, "there is no volume %s", s->entry.name);
    pfs_place_describe(&s->entry, &info);
    return add(draft, &s->entry);
}

int pfs_registry_adopt(struct pfs_registry *r, const char *name)
{
    struct step s = {.r = r};
    struct pfs_volume_info info;
    enum pfs_place_content content;
    bool known;
    int err = pfs_volume_name_check(name);

    pthread_mutex_lock(&r->mu);
    known = is_known(&r->list, name);
    pthread_mutex_unlock(&r->mu);
    if (err || known)
        return err;
    strcpy(s.entry.name, name);
    /* Check that the volume exists before starting a registry change, so that requests for unknown
     * names don't delay other changes. */
    err = pfs_place_inspect(r, &s.entry, &content, &info);
    if (err || content != PFS_HOLDS_VOLUME)
        return err ? err : pfs_fail(PFS_ENOENT, "there is no volume %s", name);
    return pfs_registry_change(r, adopt, &s);
}

/* --- creating --------------------------------------------------------------------------------- */

static int begin(void *ctx, struct pfs_volume_list *draft)
{
    struct step *s = ctx;
    const struct pfs_registry_entry *there = pfs_volume_list_by_name(draft, s->entry.name);
    enum pfs_place_content content = PFS_HOLDS_TOMBSTONE;
    struct pfs_registry_entry e = s->entry;
    struct pfs_volume_info info;
    int err;

    if (there && there->state <= PFS_REGISTRY_LIVE)
        return 0;
    if (!pfs_volume_list_at(draft, e.name) && (err = pfs_place_inspect(s->r, &e, &content, &info)))
        return err;
    if (content == PFS_HOLDS_OTHER)
        return pfs_fail(PFS_ENOTEMPTY,
                        "%s holds something that isn't a complete volume: remove it, or choose "
                        "another name",
                        pfs_registry_place(s->r, &e).s);
    if (content == PFS_HOLDS_VOLUME)
        pfs_place_describe(&e, &info);
    e.is_later = content == PFS_HOLDS_TOMBSTONE;
    return add(draft, &e);
}

static int make_live(void *ctx, struct pfs_volume_list *draft)
{
    struct step *s = ctx;
    struct pfs_registry_entry *e;
    const int err = find(draft, s->entry.uuid, &e);

    if (err)
        return err;
    if (e->state == PFS_REGISTRY_CREATING)
        e->state = PFS_REGISTRY_LIVE;
    s->entry = *e;
    return 0;
}

int pfs_registry_complete(struct pfs_registry *r, struct pfs_registry_entry *entry)
{
    struct step s = {.entry = *entry};
    int err = pfs_place_fill(r, entry);

    if (err == PFS_EEXIST) {
        const struct pfs_path why = pfs_path("%s", pfs_err_message());

        err = pfs_registry_change(r, remove_entry, &s);
        return err ? err : pfs_fail(PFS_EEXIST, "%s", why.s);
    }
    if (!err)
        err = PFS_FAILPOINT("registry-filled");
    if (!err)
        err = pfs_registry_change(r, make_live, &s);
    *entry = s.entry;
    return err;
}

int pfs_registry_create(struct pfs_registry *r, const char *name, uint32_t page_size,
                        struct pfs_registry_entry *out, bool *made)
{
    struct step s = {.r = r,
                     .entry = {.page_size = page_size ? page_size : PFS_PAGE_SIZE_DEFAULT,
                               .created_ns = pfs_wall_ns()}};
    int err;

    if ((err = pfs_volume_name_check(name)) || (err = pfs_page_size_check(s.entry.page_size)))
        return err;
    strcpy(s.entry.name, name);
    pfs_put64(s.entry.uuid, pfs_random_id());
    pfs_put64(s.entry.uuid + 8, pfs_random_id());
    s.entry.uuid[6] = (uint8_t)((s.entry.uuid[6] & 0x0f) | 0x40); /* RFC 4122: version 4 */
    s.entry.uuid[8] = (uint8_t)((s.entry.uuid[8] & 0x3f) | 0x80);
    if ((err = pfs_registry_change(r, begin, &s)) || (err = PFS_FAILPOINT("registry-begun")))
        return err;
    if (!pfs_registry_by_name(r, name, out) || out->state > PFS_REGISTRY_LIVE)
        return pfs_fail(PFS_ENOENT, "the volume %s was deleted in the meantime", name);
    *made = out->state == PFS_REGISTRY_CREATING || memcmp(out->uuid, s.entry.uuid, 16) == 0;
    if (page_size && page_size != out->page_size)
        return pfs_fail(PFS_EEXIST, "the volume %s exists, and has pages of %u bytes", name,
                        (unsigned)out->page_size);
    return out->state == PFS_REGISTRY_CREATING ? pfs_registry_complete(r, out) : 0;
}

/* --- deleting --------------------------------------------------------------------------------- */

static int mark_deleted(void *ctx, struct pfs_volume_list *draft)
{
    struct step *s = ctx;
    struct pfs_registry_entry *e;
    const int err = find(draft, s->entry.uuid, &e);

    if (err)
        return err;
    if (e->state == PFS_REGISTRY_CREATING)
        return pfs_fail(PFS_EBUSY, "the volume %s is being created", e->name);
    if (e->state == PFS_REGISTRY_LIVE) {
        e->state = PFS_REGISTRY_DELETED;
        e->deleted_ns = pfs_wall_ns();
        e->purge_ns = s->ns;
    }
    s->entry = *e;
    return 0;
}

static int expedite(void *ctx, struct pfs_volume_list *draft)
{
    struct step *s = ctx;
    struct pfs_registry_entry *e = pfs_volume_list_by_uuid(draft, s->entry.uuid);

    if (!e) /* it is purged */
        return 0;
    if (e->deleted_ns != s->entry.deleted_ns)
        return pfs_fail(PFS_EBUSY, "the volume %s was brought back in the meantime", e->name);
    e->purge_ns = pfs_min64(e->purge_ns, s->ns);
    s->entry = *e;
    return 0;
}

static int mark_live(void *ctx, struct pfs_volume_list *draft)
{
    struct step *s = ctx;
    struct pfs_registry_entry *e, *other;
    const int err = find(draft, s->entry.uuid, &e);

    if (err)
        return err;
    other = pfs_volume_list_by_name(draft, e->name);
    if (e->state == PFS_REGISTRY_PURGING)
        return pfs_fail(PFS_ENOENT, "the volume %s is being purged, and can't be brought back",
                        e->name);
    if (other != e && other->state <= PFS_REGISTRY_LIVE)
        return pfs_fail(PFS_EEXIST, "another volume has the name %s now: delete that one first",
                        e->name);
    if (e->state == PFS_REGISTRY_DELETED) {
        s->ns = e->deleted_ns;
        e->state = PFS_REGISTRY_LIVE;
        e->deleted_ns = e->purge_ns = 0;
    }
    s->entry = *e;
    return 0;
}

static int mark_purging(void *ctx, struct pfs_volume_list *draft)
{
    struct step *s = ctx;
    struct pfs_registry_entry *e;
    int err = find(draft, s->entry.uuid, &e);

    if (err)
        return err;
    if (e->state == PFS_REGISTRY_DELETED && e->purge_ns <= s->ns) {
        if ((err = pfs_deletion_check_age(s->r, e)))
            return err;
        e->state = PFS_REGISTRY_PURGING;
    }
    s->entry = *e;
    return e->state == PFS_REGISTRY_PURGING
               ? 0
               : pfs_fail(PFS_EAGAIN, "the volume %s isn't due to be purged", e->name);
}

static int take_step(struct pfs_registry *r, pfs_registry_edit_fn *edit, const uint8_t uuid[16],
                     uint64_t ns, struct pfs_registry_entry *out)
{
    struct step s = {.r = r, .ns = ns};
    int err;

    memcpy(s.entry.uuid, uuid, 16);
    err = pfs_registry_change(r, edit, &s);
    if (!err)
        *out = s.entry;
    return err;
}

int pfs_registry_delete(struct pfs_registry *r, const uint8_t uuid[16], uint64_t purge_ns,
                        struct pfs_registry_entry *out)
{
    const int err = take_step(r, mark_deleted, uuid, purge_ns, out);

    if (!err && out->state == PFS_REGISTRY_DELETED && pfs_deletion_mark(r, out))
        pfs_log_warn("registry", "volume %s will be purged late: %s", out->name, pfs_err_message());
    return err;
}

int pfs_registry_advance_purge(struct pfs_registry *r, struct pfs_registry_entry *entry,
                               uint64_t purge_ns)
{
    struct step s = {.entry = *entry, .ns = purge_ns};
    const int err = pfs_registry_change(r, expedite, &s);

    *entry = s.entry;
    return err;
}

int pfs_registry_undelete(struct pfs_registry *r, const uint8_t uuid[16],
                          struct pfs_registry_entry *out)
{
    struct step s = {0};
    int err;

    memcpy(s.entry.uuid, uuid, 16);
    err = pfs_registry_change(r, mark_live, &s);
    if (err)
        return err;
    *out = s.entry;
    s.entry.deleted_ns = s.ns;
    if (s.ns && pfs_deletion_unmark(r, &s.entry))
        pfs_log_warn("registry", "volume %s: %s", out->name, pfs_err_message());
    return 0;
}

/* Somebody may have removed the volume by hand, and made another in its place. That one stays. */
static int remove_own(struct pfs_registry *r, const struct pfs_registry_entry *e, bool all)
{
    struct pfs_volume_info info;
    enum pfs_place_content content;
    const int err = pfs_place_inspect(r, e, &content, &info);

    if (err && err != PFS_ECORRUPT && err != PFS_ENOENT)
        return err;
    if (!err && content == PFS_HOLDS_VOLUME && memcmp(info.uuid, e->uuid, 16) != 0)
        return 0;
    return pfs_place_remove(r, e, all);
}

/* The branches go first, so a safekeeper that is away keeps no data in the store. */
int pfs_registry_purge(struct pfs_registry *r, const uint8_t uuid[16], uint64_t now_ns,
                       pfs_registry_forget_fn *forget, void *ctx)
{
    struct step s;
    int err = take_step(r, mark_purging, uuid, now_ns, &s.entry);

    if (err)
        return err == PFS_ENOENT ? 0 : err; /* another process was faster */
    if ((err = remove_own(r, &s.entry, false)) || (err = forget(ctx, &s.entry)) ||
        (err = remove_own(r, &s.entry, true)) || (err = pfs_deletion_unmark(r, &s.entry)) ||
        (err = PFS_FAILPOINT("registry-removed")))
        return err;
    return pfs_registry_change(r, remove_entry, &s);
}

bool pfs_registry_was_purged(struct pfs_registry *r, const char *url, const uint8_t uuid[16])
{
    const char *name = strrchr(url, '/');
    struct pfs_registry_entry e;
    struct pfs_volume_info info;
    enum pfs_place_content content;

    return name && pfs_place_parse(name + 1, &e) &&
           (!e.is_later || memcmp(e.uuid, uuid, 16) == 0) &&
           strcmp(pfs_registry_place(r, &e).s, url) == 0 &&
           pfs_place_inspect(r, &e, &content, &info) == 0 &&
           content == (e.is_later ? PFS_HOLDS_NOTHING : PFS_HOLDS_TOMBSTONE);
}
