/* The directories of branches: created when a branch is first opened, removed after it was
 * deleted. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/failpoint.h"
#include "base/log.h"
#include "base/path.h"
#include "fs/store/manifest.h"
#include "fs/volume/volume_impl.h"

/* According to the catalog this directory doesn't exist yet, so anything that is there was left by
 * an interrupted attempt. The directory's name in branches/ becomes durable before the manifest is
 * written, so a manifest that was seen once can't vanish in a crash. */
int pfs_volume_make_dir(struct pfs_volume *vol, const struct pfs_store_config *config)
{
    int err = pfs_volume_remove_dir(vol, config->branch_id);

    if (!err)
        err = vol->io->ops->mkdir(vol->io, config->dir);
    if (!err)
        err = PFS_FAILPOINT("branch-mkdir");
    if (!err)
        err = vol->io->ops->sync_dir(vol->io, "branches");
    if (!err)
        err = pfs_store_create(config);
    if (!err)
        err = PFS_FAILPOINT("branch-created");
    return err;
}

static int is_there(void *ctx, const char *name)
{
    (void)ctx, (void)name;
    return PFS_EEXIST;
}

/* Whether there are layers, or their directory can't be read. Without a manifest nobody knows what
 * they contain, but they may be the only data that is left. */
static bool may_have_layers(struct pfs_volume *vol, const char *dir)
{
    const int err = vol->io->ops->list(vol->io, pfs_path("%s/layers", dir).s, is_there, NULL);

    return err && err != PFS_ENOENT;
}

static bool has_manifest(struct pfs_volume *vol, const struct pfs_store_config *config)
{
    struct pfs_manifest manifest;
    int err = pfs_manifest_read(vol->io, config->dir, &manifest);

    if (!err)
        pfs_manifest_release(&manifest);
    return err != PFS_ENOENT; /* if it is damaged, opening the store reports that */
}

int pfs_volume_missing_dir(struct pfs_volume *vol, const struct pfs_branch_ref *ref,
                           const struct pfs_store_config *config)
{
    int err = PFS_ENOENT;

    if (has_manifest(vol, config))
        return 0;
    if (vol->config.remote_branches)
        err = vol->config.remote_branches->fetch(vol->config.remote_branches, config);
    if (err == PFS_ENOENT && !vol->log && !vol->config.remote_branches)
        return pfs_fail(
            PFS_ENOENT,
            "only the volume's safekeepers have it; a writable mount fetches it on first use");
    if (err != PFS_ENOENT || !(vol->log || vol->role->follows) || may_have_layers(vol, config->dir))
        return err;
    if (!ref->replicated)
        return pfs_fail(PFS_ENOENT,
                        "its directory %s is missing, and the safekeepers have no copy of it, "
                        "since it was never opened after the volume got safekeepers",
                        config->dir);
    pfs_log_info("volume", "%s is missing: fetching its whole journal from the safekeepers",
                 config->dir);
    return pfs_volume_make_dir(vol, config);
}

int pfs_volume_remove_dir(struct pfs_volume *vol, uint32_t id)
{
    const int err = pfs_io_remove_tree(vol->io, pfs_path("branches/%u", id).s);

    return err == PFS_ENOENT ? 0 : err;
}

static int clean_one(void *ctx, const char *name)
{
    struct pfs_volume *vol = ctx;
    unsigned long id = strtoul(name, NULL, 10);
    char text[32];

    snprintf(text, sizeof(text), "%lu", id);
    if (strcmp(text, name) != 0 || id == 0 || id > PFS_BRANCH_ID_MAX ||
        pfs_catalog_branch(&vol->shown->catalog, (uint32_t)id))
        return 0;
    pfs_log_info("volume", "removing branches/%s, which was deleted", name);
    return pfs_volume_remove_dir(vol, (uint32_t)id);
}

int pfs_volume_clean_dirs(struct pfs_volume *vol)
{
    return vol->io->ops->list(vol->io, "branches", clean_one, vol);
}
