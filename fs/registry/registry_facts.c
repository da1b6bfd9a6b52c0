/* Reads the retention, safekeepers and other facts of a volume below a prefix from its files,
 * without opening the volume. */
#include "fs/registry/registry_impl.h"

#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "fs/layout/dir_place.h"
#include "fs/layout/fetch.h"
#include "fs/layout/writer.h"

/* The process that asks is the directory's pageserver, if it has any. */
static int inspect_dir(const char *place, struct pfs_catalog *c, struct pfs_registry_facts *out)
{
    const struct pfs_path own = pfs_path("pid=%d ", (int)getpid());
    struct pfs_volume_dir *dir;
    int err = pfs_volume_dir_open(place, PFS_VOLUME_PEEK, 0, &dir);

    if (err)
        return err;
    err = pfs_volume_dir_holder(dir, out->mount, sizeof(out->mount));
    if (err || strncmp(out->mount, own.s, strlen(own.s)) == 0)
        out->mount[0] = '\0';
    if (!err || err == PFS_ENOENT) {
        if (pfs_dir_place_check(dir))
            out->claim = PFS_JOURNALS_FOREIGN;
        err = pfs_volume_dir_catalog(dir, c);
    }
    pfs_volume_dir_close(dir);
    return err;
}

static enum pfs_journal_claim find_claim(const struct pfs_registry *r, struct pfs_objstore *store,
                                         const struct pfs_binding *binding)
{
    bool same;

    if (binding->n_ids == 0)
        return PFS_JOURNALS_UNBOUND;
    if (pfs_binding_probe(binding, store, r->options, &same))
        return PFS_JOURNALS_UNKNOWN;
    return same ? PFS_JOURNALS_OWN : PFS_JOURNALS_FOREIGN;
}

static int inspect_store(const struct pfs_registry *r, const char *place, struct pfs_catalog *c,
                         struct pfs_registry_facts *out)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_objstore *store;
    struct pfs_root root;
    int err = pfs_place_open(r, place, false, &store);

    if (err)
        return err;
    /* A writer may replace the root and remove its catalog between the two requests. */
    for (uint64_t sequence = 0; (err = pfs_root_get(store, &call, &root, etag)) == 0;) {
        const bool is_new = root.sequence != sequence;

        sequence = root.sequence;
        out->has_root = true;
        out->vouched = root.vouched;
        out->binding = root.binding;
        out->claim = find_claim(r, store, &root.binding);
        if (root.writer_id && out->claim != PFS_JOURNALS_FOREIGN && !*pfs_writer_address(&root).s)
            pfs_writer_say(&root, out->mount, sizeof(out->mount));
        err = pfs_fetch_catalog(store, &call, &root, c);
        if (err)
            *c = (struct pfs_catalog){.incarnation = root.binding.incarnation};
        pfs_root_release(&root);
        if (err != PFS_ENOENT || !is_new)
            break;
    }
    pfs_objstore_close(store);
    return err;
}

/* A limit of size alone says nothing about time. */
static uint64_t span_ns(uint64_t retention_ns, uint64_t retention_bytes)
{
    return retention_ns || !retention_bytes ? retention_ns : PFS_RETENTION_NS_DEFAULT;
}

int pfs_registry_inspect(struct pfs_registry *r, const struct pfs_registry_entry *entry,
                         struct pfs_registry_facts *out)
{
    const struct pfs_path place = pfs_registry_place(r, entry);
    struct pfs_catalog c = {0};
    int err;

    *out = (struct pfs_registry_facts){.retention_ns = PFS_RETENTION_NS_DEFAULT,
                                       .claim = r->is_store ? PFS_JOURNALS_UNKNOWN
                                                            : PFS_JOURNALS_UNBOUND};
    err = r->is_store ? inspect_store(r, place.s, &c, out) : inspect_dir(place.s, &c, out);
    pfs_uuid_of_journals(entry->uuid, c.incarnation, out->journals);
    if (err)
        return err;
    out->retention_ns = span_ns(c.retention_ns, c.retention_bytes);
    for (const struct pfs_branch_ref *b = c.branches; b < c.branches + c.n_branches; b++)
        out->retention_ns =
            pfs_max64(out->retention_ns, span_ns(b->retention_ns, b->retention_bytes));
    if (out->claim != PFS_JOURNALS_FOREIGN)
        out->safekeepers = c.safekeepers;
    pfs_catalog_release(&c);
    return 0;
}
