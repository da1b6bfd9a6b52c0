#include "fs/node/shared_resources.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "fs/store/layer/block_cache.h"
#include "fs/store/memtable.h"
#include "fs/store/space/reserve.h"
#include "fs/volume/space/space_grants.h"

#define CACHE_BYTES ((size_t)128 << 20)
#define INDEX_BYTES ((size_t)128 << 20)

struct pfs_resources {
    struct pfs_block_cache *cache;
    struct pfs_index_memory index;
    struct pfs_reserve reserve; /* its `parent` is the directory, which belongs to this */
    struct pfs_remote_shared remote;
};

int pfs_resources_create(const struct pfs_mount_options *opt, const char *dir,
                         struct pfs_resources **out)
{
    struct pfs_resources *c = calloc(1, sizeof(*c));
    int err;

    if (!c)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_reserve_init(&c->reserve);
    pfs_remote_shared_init(&c->remote);
    c->index.max = pfs_max64(INDEX_BYTES, 4 * opt->memtable_bytes);
    pfs_volume_dir_raise_file_limit(); /* the cache goes by that limit */
    err = pfs_block_cache_create_fitting(opt->block_cache_bytes, CACHE_BYTES, &c->cache);
    if (!err)
        err = pfs_io_posix_create(dir, &c->reserve.parent);
    if (!err)
        err = pfs_space_grants_count_all(&c->reserve);
    if (err)
        pfs_resources_destroy(c);
    else
        *out = c;
    return err;
}

void pfs_resources_destroy(struct pfs_resources *c)
{
    if (!c)
        return;
    pfs_remote_shared_release(&c->remote);
    if (c->reserve.parent)
        c->reserve.parent->ops->destroy(c->reserve.parent);
    pfs_reserve_destroy(&c->reserve);
    pfs_block_cache_destroy(c->cache);
    free(c);
}

void pfs_resources_join_remote(struct pfs_resources *c, struct pfs_remote_config *config)
{
    if (c)
        config->shared = &c->remote;
}

/* A volume on which another disk is mounted keeps a reserve of its own. */
void pfs_resources_join_disk(struct pfs_resources *c, struct pfs_volume_dir *volume_dir)
{
    struct stat own, parent;

    if (c && fstat(pfs_volume_dir_fd(volume_dir), &own) == 0 &&
        fstat(pfs_io_posix_dirfd(c->reserve.parent), &parent) == 0 && own.st_dev == parent.st_dev)
        pfs_volume_dir_share_reserve(volume_dir, &c->reserve);
}

void pfs_resources_join_volume(struct pfs_resources *c, struct pfs_volume_config *config)
{
    if (!c)
        return;
    config->cache = c->cache;
    config->index = &c->index;
}
