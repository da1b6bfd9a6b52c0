#include "fs/client/create_in_store.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/remove_tree.h"
#include "fs/backup/clone.h"
#include "fs/node/node.h"
#include "fs/volume/volume_dir.h"

/* Copy the new volume in the directory `path` to the store. */
static int send(const char *path, struct pfs_objstore *store, bool keep_journal)
{
    struct pfs_clone_stats stats;
    struct pfs_node *node;
    int err = pfs_node_open_dir(path, NULL, NULL, keep_journal, &node), close_err;

    if (err)
        return err;
    if (keep_journal)
        err = pfs_volume_set(node->volume, "keep_journal", true);
    if (!err)
        err = pfs_clone_out(node->volume, store, &(struct pfs_clone_how){.flags = PFS_CLONE_NEW},
                            &stats);
    close_err = pfs_node_close(node);
    return close_err ? close_err : err;
}

int pfs_create_in_store(const char *url, const char *options, const struct pfs_new_volume *how)
{
    char dir[] = "/tmp/pagefs-init.XXXXXX", path[sizeof(dir) + 2], why[1024];
    struct pfs_objstore *store;
    int err = pfs_objstore_open(url, options, &store);

    if (err)
        return err;
    err = mkdtemp(dir) ? 0 : pfs_fail_errno(errno, "%s", dir);
    snprintf(path, sizeof(path), "%s/v", dir);
    if (!err)
        err = pfs_volume_dir_create(path, how->page_size);
    if (!err)
        err = send(path, store, how->keep_journal);
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    (void)!pfs_remove_tree(dir);
    pfs_objstore_close(store);
    return err ? pfs_fail(err, "%s", why) : 0;
}
