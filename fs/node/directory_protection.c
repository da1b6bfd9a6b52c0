#include "fs/node/directory_protection.h"

#include "base/bytes.h"
#include "base/json.h"
#include "base/log.h"
#include "consensus/client/report.h"
#include "fs/node/safekeepers.h"
#include "fs/store/manifest.h"

int pfs_directory_check_protectable(struct pfs_volume_dir *dir, const struct pfs_catalog *catalog)
{
    const char *path = pfs_volume_dir_path(dir);

    for (unsigned i = 0; i < catalog->n_branches; i++) {
        const struct pfs_path name = pfs_path("branches/%u", (unsigned)catalog->branches[i].id);
        struct pfs_manifest manifest;
        bool has_layers;
        int err;

        if (!catalog->branches[i].made)
            continue;
        err = pfs_manifest_read(pfs_volume_dir_io(dir), name.s, &manifest);
        if (err)
            return err;
        has_layers = manifest.flushed != manifest.start;
        pfs_manifest_release(&manifest);
        if (has_layers)
            return pfs_fail(PFS_EPERM,
                            "safekeepers can't protect %s: they would never get the data that it "
                            "has already, so no commit would survive the loss of its disk. Nothing "
                            "was changed. Move it into a bucket, and add the safekeepers there: "
                            "pagefs move %s s3://BUCKET/PREFIX",
                            path, pfs_shell_word(path).s);
    }
    return 0;
}

/* The lowest LSN at which a safekeeper's copy of the branch begins; PFS_LSN_MAX: none has said. */
static pfs_lsn first_on_safekeepers(const json_t *safekeepers, uint32_t id)
{
    pfs_lsn first = PFS_LSN_MAX;

    for (size_t i = 0; i < json_array_size(safekeepers); i++) {
        const json_t *volume = json_object_get(json_array_get(safekeepers, i), "volume");
        pfs_lsn lsn;

        if (pfs_lsn_parse(pfs_json_string(pfs_report_find_branch(volume, id), "first"), &lsn) == 0)
            first = pfs_min64(first, lsn);
    }
    return first;
}

/* Opening a branch begins its journal on the safekeepers. */
static void send_unopened(struct pfs_volume *vol, const struct pfs_catalog *c)
{
    for (const struct pfs_branch_ref *ref = c->branches; ref < c->branches + c->n_branches; ref++) {
        struct pfs_store *store;

        if (!ref->made || ref->replicated)
            continue;
        if (pfs_volume_branch(vol, ref->id, &store) == 0)
            pfs_volume_put(vol, store);
        else
            pfs_log_warn("mount", "the safekeepers lack a branch: %s", pfs_err_message());
    }
}

void pfs_directory_protect(struct pfs_node *node)
{
    const char *path = node->opt->volume;
    const struct pfs_catalog *c;
    json_t *safekeepers;
    bool lacks = false;

    if (node->remote || !node->safekeepers || node->config.use != PFS_NODE_SERVICE)
        return;
    c = pfs_volume_catalog(node->volume);
    send_unopened(node->volume, c);
    safekeepers = pfs_safekeepers_list(node->safekeepers, &c->safekeepers);
    for (const struct pfs_branch_ref *ref = c->branches; ref < c->branches + c->n_branches; ref++) {
        const pfs_lsn first = first_on_safekeepers(safekeepers, ref->id);

        lacks |= first != PFS_LSN_MAX && first > ref->start;
    }
    json_decref(safekeepers);
    pfs_volume_catalog_put(node->volume, c);
    if (lacks)
        pfs_problem_set(node->problems, PFS_PROBLEM_UNPROTECTED, node, 0,
                        "the safekeepers lack the data that %s had before they were added, so no "
                        "commit would survive the loss of its disk",
                        path);
}
