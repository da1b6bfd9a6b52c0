#include "fs/node/absent_branches.h"

#include <stdio.h>
#include <stdlib.h>

#include "fs/node/node.h"
#include "fs/store/manifest.h"

static bool is_absent(struct pfs_volume_dir *volume_dir, const struct pfs_branch_ref *ref)
{
    struct pfs_manifest manifest;
    char dir[64];
    int err;

    if (!ref->made || !ref->replicated)
        return false;
    snprintf(dir, sizeof(dir), "branches/%u", (unsigned)ref->id);
    err = pfs_manifest_read(pfs_volume_dir_io(volume_dir), dir, &manifest);
    if (!err)
        pfs_manifest_release(&manifest);
    return err == PFS_ENOENT;
}

static int any_absent(const char *path, bool *out)
{
    struct pfs_catalog catalog;
    struct pfs_volume_dir *volume_dir;
    int err = pfs_volume_dir_open(path, PFS_VOLUME_PEEK, 0, &volume_dir);

    *out = false;
    if (err)
        return err;
    err = pfs_volume_dir_catalog(volume_dir, &catalog);
    if (!err) {
        for (unsigned i = 0; i < catalog.n_branches && catalog.safekeepers.n > 0; i++)
            *out |= is_absent(volume_dir, &catalog.branches[i]);
        pfs_catalog_release(&catalog);
    }
    pfs_volume_dir_close(volume_dir);
    return err;
}

/* Open the absent branches, or all replicated ones, which fetches what they lack. */
static int open_branches(struct pfs_volume *vol, struct pfs_volume_dir *volume_dir, bool all)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    struct pfs_store *store;
    int err = 0;

    for (unsigned i = 0; i < c->n_branches && !err; i++) {
        if (all ? !c->branches[i].replicated : !is_absent(volume_dir, &c->branches[i]))
            continue;
        err = pfs_volume_branch(vol, c->branches[i].id, &store);
        if (!err)
            pfs_volume_put(vol, store);
    }
    pfs_volume_catalog_put(vol, c);
    return err;
}

static int fetch_with(const struct pfs_mount_options *opt, bool all)
{
    const struct pfs_node_config config = {.opt = opt, .use = PFS_NODE_FETCH};
    struct pfs_node *node = NULL;
    int close_err, err = pfs_node_open(&config, PFS_NODE_EMBEDDED, &node);

    if (!err)
        err = open_branches(node->volume, node->volume_dir, all);
    close_err = pfs_node_close(node);
    return close_err ? close_err : err;
}

static int fetch(const char *path)
{
    struct pfs_mount_options opt;
    int err;

    pfs_mount_options_init(&opt);
    opt.volume = realpath(path, NULL);
    err = opt.volume ? fetch_with(&opt, false) : pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_mount_options_release(&opt);
    return err;
}

int pfs_all_branches_fetch(const struct pfs_mount_options *opt)
{
    return fetch_with(opt, true);
}

int pfs_absent_branches_fetch(const char *path)
{
    bool absent;
    int err = any_absent(path, &absent);

    if (err || !absent)
        return err;
    err = fetch(path);
    return err ? pfs_context(err,
                             "%s: some branches aren't on this machine yet, and can't be "
                             "fetched from the volume's safekeepers",
                             path)
               : 0;
}
