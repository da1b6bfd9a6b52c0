/* Snapshots: names for points in history, which keep the history that they need. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "fs/volume/branch/branch_impl.h"
#include "fs/volume/volume_impl.h"

static int add_snapshot(struct pfs_catalog *draft, const char *name, const struct pfs_point *of,
                        const struct pfs_pin *pin, uint64_t expires_ns)
{
    struct pfs_snapshot_ref ref = {
        .branch = of->branch,
        .lsn = of->lsn == PFS_LSN_MAX ? pin->lsn : of->lsn,
        .cut = of->cut,
        .created_ns = pfs_wall_ns(),
        .expires_ns = expires_ns,
    };
    const struct pfs_branch_ref *branch = pfs_catalog_branch(draft, of->branch);
    int err = pfs_catalog_name_free(draft, name);

    if (err)
        return err;
    if (!branch || !*branch->name)
        return pfs_fail(PFS_ENOENT, "the branch was deleted in the meantime");
    snprintf(ref.name, sizeof(ref.name), "%s", name);
    return pfs_catalog_add_snapshot(draft, &ref);
}

int pfs_snapshot_create(struct pfs_volume *vol, const char *name, const struct pfs_point *of,
                        uint64_t expires_ns)
{
    struct pfs_catalog draft;
    struct pfs_pin *pin;
    int err = pfs_ref_name_check(name);

    if (!err)
        err = pfs_expiry_check(expires_ns);
    if (!err)
        err = pfs_pin_durable(vol, of, &pin);
    if (err)
        return err;
    err = pfs_volume_edit(vol, &draft);
    if (!err)
        err = pfs_volume_finish(vol, &draft, add_snapshot(&draft, name, of, pin, expires_ns));
    pfs_pin_drop(vol, pin);
    return err;
}

static int rename_in(struct pfs_catalog *draft, const char *name, const char *to)
{
    const struct pfs_snapshot_ref *found;
    struct pfs_snapshot_ref ref;
    int err = pfs_catalog_get_snapshot(draft, name, &found);

    if (!err && strcmp(name, to) != 0)
        err = pfs_catalog_new_name(draft, to);
    if (err)
        return err;
    ref = *found;
    pfs_catalog_remove_snapshot(draft, name);
    snprintf(ref.name, sizeof(ref.name), "%s", to);
    return pfs_catalog_add_snapshot(draft, &ref);
}

int pfs_snapshot_rename(struct pfs_volume *vol, const char *name, const char *to)
{
    struct pfs_catalog draft;
    int err = pfs_volume_edit(vol, &draft);

    return err ? err : pfs_volume_finish(vol, &draft, rename_in(&draft, name, to));
}

/* now_ns: only if the snapshot has expired by then; 0: in any case. */
static int delete_in(struct pfs_catalog *draft, const char *name, uint64_t now_ns)
{
    const struct pfs_snapshot_ref *ref;
    char holds[PFS_HOLDS_MAX * (PFS_HOLD_NAME_MAX + 2) + 1] = "";
    size_t len = 0;
    int err = pfs_catalog_get_snapshot(draft, name, &ref);

    if (err)
        return err;
    if (now_ns && !pfs_has_expired(ref->expires_ns, now_ns))
        return pfs_fail(PFS_EBUSY, "snapshot '%s' is no longer expired", name);
    for (unsigned i = 0; i < ref->n_holds; i++)
        len += (size_t)snprintf(holds + len, sizeof(holds) - len, "%s%s", i ? ", " : "",
                                ref->holds[i]);
    if (ref->n_holds)
        return pfs_fail(PFS_EBUSY, "snapshot '%s' is held by: %s", name, holds);
    pfs_catalog_remove_snapshot(draft, name);
    return 0;
}

static int delete_snapshot(struct pfs_volume *vol, const char *name, uint64_t now_ns)
{
    struct pfs_catalog draft;
    int err = pfs_volume_edit(vol, &draft);

    return err ? err : pfs_volume_finish(vol, &draft, delete_in(&draft, name, now_ns));
}

int pfs_snapshot_delete(struct pfs_volume *vol, const char *name)
{
    return delete_snapshot(vol, name, 0);
}

int pfs_snapshot_expire(struct pfs_volume *vol, const char *name)
{
    return delete_snapshot(vol, name, pfs_volume_now(vol));
}

/* --- holds ------------------------------------------------------------------------------------ */

static unsigned find_hold(const struct pfs_snapshot_ref *ref, const char *tag)
{
    unsigned i = 0;

    while (i < ref->n_holds && strcmp(ref->holds[i], tag) != 0)
        i++;
    return i;
}

static int hold_in(struct pfs_catalog *draft, const char *name, const char *tag)
{
    const struct pfs_snapshot_ref *found;
    struct pfs_snapshot_ref *ref;
    int err = pfs_catalog_get_snapshot(draft, name, &found);

    if (!err)
        err = pfs_hold_name_check(tag);
    if (err)
        return err;
    ref = pfs_catalog_edit_snapshot(draft, name);
    if (find_hold(ref, tag) < ref->n_holds)
        return pfs_fail(PFS_EEXIST, "snapshot '%s' is already held by '%s'", name, tag);
    if (ref->n_holds == PFS_HOLDS_MAX)
        return pfs_fail(PFS_ENOSPC, "snapshot '%s' has %d holds, the maximum", name, PFS_HOLDS_MAX);
    snprintf(ref->holds[ref->n_holds++], sizeof(ref->holds[0]), "%s", tag);
    return 0;
}

static int unhold_in(struct pfs_catalog *draft, const char *name, const char *tag)
{
    const struct pfs_snapshot_ref *found;
    struct pfs_snapshot_ref *ref;
    unsigned at;
    int err = pfs_catalog_get_snapshot(draft, name, &found);

    if (err)
        return err;
    ref = pfs_catalog_edit_snapshot(draft, name);
    at = find_hold(ref, tag);
    if (at == ref->n_holds)
        return pfs_fail(PFS_ENOENT, "snapshot '%s' is not held by '%s'", name, tag);
    ref->n_holds--;
    memmove(ref->holds[at], ref->holds[at + 1], (ref->n_holds - at) * sizeof(ref->holds[0]));
    return 0;
}

int pfs_snapshot_hold(struct pfs_volume *vol, const char *name, const char *tag)
{
    struct pfs_catalog draft;
    int err = pfs_volume_edit(vol, &draft);

    return err ? err : pfs_volume_finish(vol, &draft, hold_in(&draft, name, tag));
}

int pfs_snapshot_unhold(struct pfs_volume *vol, const char *name, const char *tag)
{
    struct pfs_catalog draft;
    int err = pfs_volume_edit(vol, &draft);

    return err ? err : pfs_volume_finish(vol, &draft, unhold_in(&draft, name, tag));
}
