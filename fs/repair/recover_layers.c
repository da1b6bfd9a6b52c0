/* Finds a usable copy of a layer for a recovery: in the store, or in a local directory, or failing
 * that, a copy with some damaged blocks. */
#include <stdlib.h>

#include "base/path.h"
#include "fs/repair/recover_impl.h"
#include "fs/store/layer/layer_damage.h"
#include "objstore/objio.h"

static int cmp_layer(const void *a, const void *b)
{
    const struct rec_layer *x = a, *y = b;

    if (x->number != y->number)
        return x->number > y->number ? 1 : -1;
    return (x->checksum > y->checksum) - (x->checksum < y->checksum);
}

static bool is_listed(const struct rec_branch *b, const struct pfs_manifest_layer *l)
{
    const struct rec_layer key = {.number = l->number, .checksum = l->info.checksum};
    const struct rec_layer *found =
        b->n_layers ? bsearch(&key, b->layers, b->n_layers, sizeof(key), cmp_layer) : NULL;

    return found && found->size_bytes == l->info.size_bytes;
}

static bool is_lacking(int err)
{
    return err == PFS_ENOENT || err == PFS_ECORRUPT;
}

/* Replace the object by the intact parts of itself and of another copy, or NULL. */
static int mend(struct recovery *r, const struct pfs_layer_object *own,
                const struct pfs_layer_object *other, const struct pfs_layer_info *info,
                uint64_t *lost_blocks)
{
    const bool may_lose = r->how->accept_loss && !*r->out->no_quorum;
    struct pfs_layer_loss loss = {0};
    void *bytes;
    int err = pfs_layer_mend(own, other, info, r->cache, &bytes, lost_blocks ? &loss : NULL);

    if (err)
        return err;
    if (lost_blocks)
        *lost_blocks += loss.fresh + loss.known;
    if (r->writes && (may_lose || loss.fresh + loss.known == 0))
        err = pfs_obj_put(r->store, NULL, own->name, bytes, info->size_bytes, PFS_OBJ_ALWAYS, NULL,
                          NULL);
    free(bytes);
    return err;
}

static int mend_with_backup(struct recovery *r, const struct pfs_layer_object *own,
                            const struct pfs_layer_info *info, uint64_t *lost_blocks)
{
    struct pfs_layer_object backup = {.name = own->name};
    int err = r->how->backup ? pfs_obj_io_create(r->how->backup, NULL, &backup.io) : 0;

    if (!err)
        err = mend(r, own, backup.io ? &backup : NULL, info, lost_blocks);
    if (backup.io)
        backup.io->ops->destroy(backup.io);
    return err;
}

static int mend_with_any(struct recovery *r, const struct pfs_layer_object *own,
                         const struct pfs_manifest_layer *l, uint64_t *lost_blocks)
{
    char file[256];
    int err = mend_with_backup(r, own, &l->info, lost_blocks);

    pfs_manifest_layer_name(file, pfs_path("branches/%u", (unsigned)l->info.branch).s, l->number);
    for (unsigned i = 0; i < r->n_disks && is_lacking(err); i++) {
        const struct pfs_layer_object local = {pfs_volume_dir_io(r->disks[i]), file};

        err = mend(r, own, &local, &l->info, lost_blocks);
    }
    return err;
}

int pfs_rec_layer(struct recovery *r, const struct rec_branch *b,
                  const struct pfs_manifest_layer *l, uint64_t *lost_blocks)
{
    char name[256];
    const struct pfs_layer_object own = {r->objects, name};
    unsigned given_up;
    int err = is_listed(b, l) ? 0 : PFS_ENOENT;

    pfs_manifest_object_name(name, b->id, l);
    if (!err && r->how->read_all)
        err = pfs_layer_examine(&own, &l->info, r->cache, &given_up);
    if (is_lacking(err))
        err = mend_with_any(r, &own, l, NULL);
    return is_lacking(err) && lost_blocks ? mend_with_any(r, &own, l, lost_blocks) : err;
}
