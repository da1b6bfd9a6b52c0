#include "fs/postgres/cluster_role.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "fs/postgres/cluster_state.h"
#include "fs/postgres/markers.h"
#include "fs/tree/named_files.h"
#include "migrate/fs/postgres/old_cluster_role.h"

int pfs_cluster_read_text(struct pfs_tree *tree, uint64_t data, const char *name, char **out)
{
    struct pfs_attr attr;
    size_t len;
    int err = pfs_named_find(tree, data, name, &attr);

    *out = NULL;
    if (err)
        return err;
    len = attr.ino ? attr.size : 0;
    if (len >= PFS_PG_AUTO_CONF_BYTES)
        return pfs_fail(PFS_EFBIG, "%s is larger than 1 MiB", name);
    if (!(*out = calloc(1, len + 1)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return len ? pfs_named_read(tree, data, name, *out, &len, &attr) : 0;
}

int pfs_cluster_has_role_file(struct pfs_tree *tree, uint64_t data, bool *out)
{
    int err;

    *out = false;
    err = pfs_named_has(tree, data, PFS_PG_ROLE_FILE, out);
    return err || *out ? err : pfs_old_cluster_is_trial(tree, data, out);
}

/* Both must agree, so that any doubt makes the cluster a copy. A new pg_control alone may be from
 * `cp` of an original. The system identifier begins with the second in which initdb ran. */
static bool was_created_here(const struct pfs_attr *control, uint64_t system_id,
                             const struct pfs_branch_role *branch)
{
    return control->ino >= branch->own_ino &&
           system_id >> 32 >= branch->own_since_ns / PFS_NS_PER_S;
}

/* Whether the cluster is a branch's own, and has never been a copy. pg_upgrade of a copy creates a
 * new cluster, but that gets the copy's settings. */
static int is_independent(struct pfs_tree *tree, uint64_t data, const struct pfs_attr *control,
                          uint64_t system_id, const struct pfs_branch_role *branch, bool *out)
{
    bool was_copy = false;
    char *settings = NULL;
    int err;

    *out = false;
    if (!branch->own_ino || (!was_created_here(control, system_id, branch) &&
                             !pfs_old_cluster_ran_as_claim(tree, data, branch)))
        return 0;
    if (!(err = pfs_named_has(tree, data, PFS_PG_MARK_COPY, &was_copy)) &&
        !(err = pfs_cluster_read_text(tree, data, PFS_PG_AUTO_CONF, &settings)))
        *out = !was_copy && !pfs_role_block_read(settings).is_copy;
    free(settings);
    return err;
}

/* pagefs numbers inodes in the order of their creation. So standby.signal is the user's own if it
 * is newer than the branch, and than the files that an import or a restore has added. */
static int inherits_standby(struct pfs_tree *tree, uint64_t data,
                            const struct pfs_branch_role *branch, bool *out)
{
    static const char *const added[] = {PFS_PG_ROLE_FILE, PFS_PG_REWOUND_MARK};
    uint64_t own_ino = branch->own_ino;
    struct pfs_attr signal, file;
    int err = pfs_named_find(tree, data, "standby.signal", &signal);

    for (size_t i = 0; i < sizeof(added) / sizeof(*added) && !err && signal.ino; i++)
        if (!(err = pfs_named_find(tree, data, added[i], &file)))
            own_ino = pfs_max64(own_ino, file.ino);
    *out = !err && signal.ino && (!own_ino || signal.ino < own_ino);
    return err;
}

int pfs_cluster_role(struct pfs_tree *tree, uint64_t data, const struct pfs_branch_role *branch,
                     unsigned *out)
{
    bool has_role_file, is_original = branch->is_original, inherits;
    struct pfs_attr control = {0};
    uint64_t global, system_id = 0; /* the first field of pg_control in all versions */
    size_t len = sizeof(system_id);
    int err = pfs_pg_find_path(tree, data, "global", &global);

    *out = 0;
    if (!err && global)
        err = pfs_named_read(tree, global, "pg_control", &system_id, &len, &control);
    /* `global` may be a link, so a cluster is also recognized by its last server's command line. */
    if (!err && !control.ino)
        err = pfs_named_find(tree, data, "postmaster.opts", &control);
    if (err || !control.ino || (err = pfs_cluster_has_role_file(tree, data, &has_role_file)))
        return err;
    if (!is_original &&
        (err = is_independent(tree, data, &control, system_id, branch, &is_original)))
        return err;
    if (is_original && !has_role_file) {
        *out = PFS_CLUSTER_IS_ORIGINAL;
        return 0;
    }
    err = inherits_standby(tree, data, branch, &inherits);
    *out = PFS_CLUSTER_IS_COPY | (inherits ? PFS_CLUSTER_INHERITS_STANDBY : 0);
    return err;
}
