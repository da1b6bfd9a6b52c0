#include "fs/repair/dir_repair.h"

#include <stdlib.h>
#include <string.h>

#include "base/failpoint.h"
#include "base/path.h"
#include "base/replace_file.h"
#include "fs/registry/registry_impl.h"
#include "fs/store/layer/layer_damage.h"
#include "fs/store/manifest.h"
#include "fs/volume/volume_dir.h"
#include "objstore/objio.h"

#define CACHE_BYTES ((size_t)1 << 20)
#define SCRATCH     "repair"

struct dir_repair {
    struct pfs_io *io, *backup; /* backup may be NULL */
    struct pfs_block_cache *cache;
    const struct pfs_dir_repair *how;
    struct pfs_repair by_key;
    unsigned n_repaired;
};

/* What can't be repaired is left for a check to report. */
static int unless_damage(int err)
{
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}

static struct pfs_path dir_of(uint32_t branch)
{
    return pfs_path("branches/%u", (unsigned)branch);
}

static int put_layer(void *ctx, const struct pfs_manifest_layer *l, const void *bytes)
{
    struct dir_repair *r = ctx;
    const struct pfs_path dir = dir_of(l->info.branch);
    char file[256];
    int err;

    pfs_manifest_layer_name(file, dir.s, l->number);
    err =
        pfs_io_replace_file(r->io, pfs_path("%s/layers", dir.s).s, file, bytes, l->info.size_bytes);
    if (err)
        return err;
    r->n_repaired++;
    r->how->repaired(r->how->ctx, file);
    return 0;
}

static void tell_failure(void *ctx, const char *text)
{
    const struct dir_repair *r = ctx;

    r->how->failed(r->how->ctx, text);
}

/* Use what can be derived, and the backup's layer of the same name. */
static int mend_layer(struct dir_repair *r, const struct pfs_manifest_layer *l)
{
    char file[256], object[256];
    const struct pfs_layer_object own = {r->io, file}, backup = {r->backup, object};
    unsigned given_up;
    void *bytes;
    int err;

    pfs_manifest_layer_name(file, dir_of(l->info.branch).s, l->number);
    pfs_manifest_object_name(object, l->info.branch, l);
    if (pfs_layer_examine(&own, &l->info, r->cache, &given_up) == 0 && given_up == 0)
        return 0;
    err = pfs_layer_mend(&own, backup.io ? &backup : NULL, &l->info, r->cache, &bytes, NULL);
    if (err) /* if the backup's layer is in cold storage, the repair by key may find others */
        return err == PFS_EACCES && r->by_key.catalog ? 0 : unless_damage(err);
    err = put_layer(r, l, bytes);
    free(bytes);
    return err;
}

/* An unfinished merge may have given up what is repaired now. The next mount removes its layers,
 * and those that were replaced. */
static int put_manifest(const struct dir_repair *r, struct pfs_manifest m)
{
    const int err = PFS_FAILPOINT("repair-layers-put");

    m.merge = NULL;
    return err ? err : pfs_manifest_write(r->io, dir_of(m.branch_id).s, &m);
}

static int repair_branch(void *ctx, const char *id)
{
    struct dir_repair *r = ctx;
    const struct pfs_path dir = pfs_path("branches/%s", id);
    const unsigned before = r->n_repaired;
    struct pfs_manifest m;
    int err = id[strspn(id, "0123456789")] ? PFS_ENOENT : pfs_manifest_read(r->io, dir.s, &m);

    if (err)
        return unless_damage(err);
    for (unsigned k = 0; k < m.n_runs; k++)
        for (unsigned i = 0; i < m.runs[k].n_layers && !err; i++)
            err = mend_layer(r, &m.runs[k].layers[i]);
    if (!err && r->by_key.catalog)
        err = pfs_repair_branch(&r->by_key, &m);
    if (r->n_repaired > before) { /* also what was repaired before an error */
        const int put_err = put_manifest(r, m);

        err = put_err ? put_err : err;
    }
    pfs_manifest_release(&m);
    return err;
}

static int repair_with_scratch(struct dir_repair *r, const char *path)
{
    int err = unless_damage(pfs_io_remove_tree(r->io, SCRATCH)); /* of an interrupted repair */

    if (!err)
        err = r->io->ops->mkdir(r->io, SCRATCH);
    if (!err)
        err = pfs_io_posix_create_nofollow(pfs_path("%s/" SCRATCH, path).s, &r->by_key.scratch);
    if (err)
        return err;
    err = r->io->ops->list(r->io, "branches", repair_branch, r);
    r->by_key.scratch->ops->destroy(r->by_key.scratch);
    return err ? err : pfs_io_remove_tree(r->io, SCRATCH);
}

/* Without its catalog, it isn't known which versions a branch needs. */
static int repair_volume(struct dir_repair *r, struct pfs_volume_dir *dir)
{
    struct pfs_catalog catalog;
    int err = pfs_volume_dir_catalog(dir, &catalog);

    r->by_key = (struct pfs_repair){.volume = pfs_volume_dir_info(dir),
                                    .catalog = err ? NULL : &catalog,
                                    .files = r->io,
                                    .sources = r->how->sources,
                                    .scope = PFS_REPAIR_ALL,
                                    .put = put_layer,
                                    .failed = tell_failure,
                                    .ctx = r};
    err = unless_damage(err);
    if (!err)
        err = repair_with_scratch(r, pfs_volume_dir_path(dir));
    if (r->by_key.catalog)
        pfs_catalog_release(&catalog);
    r->by_key.catalog = NULL;
    return err;
}

static int open_backup(struct pfs_volume_dir *dir, struct pfs_objstore *backup, struct pfs_io **out)
{
    struct pfs_volume_info info;
    int err = pfs_objstore_check_plain(backup, NULL);

    if (!err)
        err = pfs_place_info(backup, &info);
    if (!err && memcmp(info.uuid, pfs_volume_dir_info(dir)->uuid, sizeof(info.uuid)) != 0)
        err = pfs_fail(PFS_EINVAL, "%s is a backup of another volume", backup->url);
    return err ? err : pfs_obj_io_create(backup, NULL, out);
}

int pfs_dir_repair(const char *path, const struct pfs_dir_repair *how)
{
    struct dir_repair r = {.how = how};
    struct pfs_volume_dir *dir;
    int err = pfs_volume_dir_open(path, PFS_VOLUME_WRITE, 0, &dir);

    if (err)
        return err;
    r.io = pfs_volume_dir_io(dir);
    err = how->sources.backup ? open_backup(dir, how->sources.backup, &r.backup) : 0;
    if (!err)
        err = pfs_block_cache_create(CACHE_BYTES, &r.cache);
    if (!err) {
        err = repair_volume(&r, dir);
        pfs_block_cache_destroy(r.cache);
    }
    if (r.backup)
        r.backup->ops->destroy(r.backup);
    pfs_volume_dir_close(dir);
    return err;
}
