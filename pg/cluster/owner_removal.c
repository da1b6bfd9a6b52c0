#include "pg/cluster/owner_removal.h"

#include "base/remove_tree.h"
#include "pg/cluster/owner.h"

struct removal {
    struct pfs_pg_cluster cluster; /* first, since the work is passed only this */
    int (*remove)(const char *path);
    const char *path;
};

static int work(const struct pfs_pg_cluster *c)
{
    const struct removal *r = (const struct removal *)c;

    return r->remove(r->path);
}

int pfs_pg_remove_tree_as_owner(const struct pfs_pg_cluster *c, const char *path)
{
    return pfs_pg_owner_run(&(struct removal){*c, pfs_remove_tree, path}.cluster, work);
}

int pfs_pg_remove_contents_as_owner(const struct pfs_pg_cluster *c, const char *path)
{
    return pfs_pg_owner_run(&(struct removal){*c, pfs_remove_contents, path}.cluster, work);
}
