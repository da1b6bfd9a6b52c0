#include "pg/cluster/owner_path.h"

#include <errno.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>

#include "base/beneath.h"
#include "base/detached_mount.h"
#include "pg/cluster/owner.h"

/* Find the topmost directory above `root` that the cluster's owner may not enter. Returns the
 * length of its path, which is a prefix of `root`, or 0 if the owner may enter all of them. */
static size_t find_closed(const struct pfs_pg_cluster *owner, const char *root)
{
    size_t len = 0;
    struct stat st;

    pfs_pg_owner_begin(owner);
    for (const char *slash = root; !len && (slash = strchr(slash + 1, '/'));)
        if (stat(pfs_path("%.*s/.", (int)(slash - root), root).s, &st) != 0 && errno == EACCES)
            len = (size_t)(slash - root);
    pfs_pg_owner_end();
    return len;
}

/* Like `mkdir -p root`, where the first `len` bytes of `root` name a directory that exists. */
static bool make_dirs(const char *root, size_t len)
{
    const mode_t mask = umask(0);
    bool is_made = true;

    while (is_made && root[len]) {
        len += 1 + strcspn(root + len + 1, "/");
        is_made = mkdir(pfs_path("%.*s", (int)len, root).s, 0755) == 0;
    }
    umask(mask);
    return is_made;
}

/* In a new mount namespace, cover the closed directory with one that leads only to `root`. */
static int cover(const char *root, size_t closed_len)
{
    const struct pfs_path closed = pfs_path("%.*s", (int)closed_len, root);
    int tree = -1, err = 0;

    if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) != 0 ||
        (tree = pfs_detached_mount_clone(root)) < 0 ||
        mount("tmpfs", closed.s, "tmpfs", 0, "mode=755") != 0 || !make_dirs(root, closed_len) ||
        pfs_detached_mount_attach(tree, root) != 0)
        err = pfs_fail_errno(errno,
                             "the cluster's owner may not enter %s: allow that with chmod, since "
                             "no mount namespace can be made here",
                             closed.s);
    pfs_close_quietly(tree);
    return err;
}

int pfs_pg_owner_path_open(const char *data, bool *has_moved)
{
    struct pfs_pg_cluster owner = {0};
    struct pfs_path root;
    size_t root_len, closed_len;
    struct stat st;
    int err;

    *has_moved = false;
    if (!realpath(data, root.s) || stat(root.s, &st) != 0)
        return pfs_fail_errno(errno, "%s", data);
    if ((err = pfs_pg_owner_look_up(&st, &owner)) ||
        (err = pfs_pg_root_length(root.s, st.st_dev, &root_len)) || root_len == 0)
        return err;
    root.s[root_len] = '\0';
    closed_len = find_closed(&owner, root.s);
    *has_moved = closed_len > 0;
    return *has_moved ? cover(root.s, closed_len) : 0;
}
