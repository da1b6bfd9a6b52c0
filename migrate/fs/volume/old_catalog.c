#include "migrate/fs/volume/old_catalog.h"

#include "base/failpoint.h"
#include "base/json.h"
#include "base/log.h"
#include "fs/volume/catalog/catalog_impl.h"
#include "fs/volume/volume_impl.h"

#define VERSION_WITH_MOVES 5

/* A reader may store an old catalog again, as a restore does. It then has today's version, and
 * "needs_migration". */
bool pfs_old_catalog_needs_migration(const json_t *doc)
{
    return !pfs_json_bool(doc, "delta_moves") || !pfs_json_bool(doc, "sliced_layers") ||
           pfs_json_bool(doc, "needs_migration");
}

/* The seal's checksum doesn't cover the version, and one flipped bit turns 1 or 4 into 5. */
int pfs_old_catalog_check_version(const char *text, const json_t *doc, const struct pfs_catalog *c)
{
    const int version = text[sizeof(PFS_REFS_MAGIC)] - '0';
    bool matches = version < VERSION_WITH_MOVES;

    if (pfs_json_bool(doc, "sliced_layers") || pfs_catalog_has_wide_ids(c))
        matches = version == PFS_REFS_VERSION;
    else if (pfs_json_bool(doc, "delta_moves"))
        matches = version == VERSION_WITH_MOVES;
    return matches ? 0 : pfs_fail(PFS_ECORRUPT, "its format version doesn't match its contents");
}

int pfs_old_catalog_migrate(struct pfs_volume *vol)
{
    struct pfs_catalog draft;
    int err;

    if (!vol->shown->catalog.needs_migration)
        return 0;
    err = pfs_volume_edit(vol, &draft);
    if (err)
        return err;
    draft.needs_migration = false;
    pfs_catalog_unindex(&draft); /* a large catalog is then stored and sent whole, too */
    err = pfs_volume_finish(vol, &draft, PFS_FAILPOINT("migrate-catalog"));
    if (err && !vol->broken) {
        /* Users must be able to mount a volume on a full disk, to free space. */
        pfs_log_warn("volume", "the catalog's migration is left to the next mount: %s",
                     pfs_err_message());
        return 0;
    }
    return err ? pfs_context(err, "storing the catalog in today's format") : 0;
}
