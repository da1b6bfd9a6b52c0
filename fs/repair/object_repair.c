/* Replaces the faulty objects that a check has found. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/path.h"
#include "fs/layout/journal_piece.h"
#include "fs/repair/object_check_impl.h"
#include "fs/store/layer/layer_damage.h"
#include "objstore/objio.h"

#define OBJECT_MAX ((size_t)1 << 30)

/* Names are never reused, so the backup's object has the same contents. */
int pfs_object_put_back(struct examine *x, const char *name)
{
    struct pfs_buf data;
    int err;

    if (!x->how->backup || x->how->send_again)
        return PFS_ENOENT;
    pfs_buf_init(&data, OBJECT_MAX);
    err = pfs_obj_get(x->how->backup, &x->call, name, 0, UINT64_MAX, &data, NULL);
    if (!err)
        err =
            pfs_obj_put(x->store, &x->call, name, data.data, data.len, PFS_OBJ_ALWAYS, NULL, NULL);
    pfs_buf_release(&data);
    return err;
}

int pfs_object_verify_piece(struct examine *x, struct pfs_objstore *store, const struct named *n)
{
    struct pfs_segment_id whose = {.branch = n->branch};
    struct pfs_buf data, raw;
    int err;

    memcpy(whose.uuid, x->uuid, sizeof(whose.uuid));
    pfs_buf_init(&data, PFS_PIECE_MAX);
    pfs_buf_init(&raw, PFS_SEGMENT_SIZE);
    err = pfs_obj_get(store, &x->call, n->name, 0, UINT64_MAX, &data, NULL);
    if (!err)
        err = pfs_piece_decode(n->name, &whose, &n->piece, data.data, data.len, &raw);
    pfs_buf_release(&data);
    pfs_buf_release(&raw);
    return err;
}

/* Replace a layer by the intact parts of itself and of another copy, or NULL, if that leaves no new
 * damage. Of one that is only incomplete, it must bring blocks back. A cold layer can't be read,
 * and one of an earlier generation isn't worth reading each night, so these need a whole copy. */
static bool mend_layer(struct examine *x, struct named *n, bool is_faulty,
                       const struct pfs_layer_object *other)
{
    const struct pfs_layer_object own = {x->objects, n->name};
    const bool needs_copy = n->is_cold || n->last;
    struct pfs_layer_loss loss;
    void *bytes;
    bool mended;

    if (needs_copy && !other)
        return false;
    if (pfs_layer_mend(needs_copy ? other : &own, needs_copy ? NULL : other, &n->layer.info,
                       x->cache, &bytes, &loss))
        return false;
    mended = loss.fresh == 0 && loss.known < n->given_up + is_faulty &&
             pfs_obj_put(x->store, &x->call, n->name, bytes, n->size_bytes, PFS_OBJ_ALWAYS, NULL,
                         NULL) == 0;
    if (mended)
        n->given_up = loss.known;
    free(bytes);
    return mended;
}

static bool repair_layer(struct examine *x, struct named *n, bool is_faulty)
{
    char file[256];
    const struct pfs_layer_object local = {x->how->repair_from, file};
    struct pfs_layer_object backup = {.name = n->name};
    bool mended;

    pfs_manifest_layer_name(file, pfs_path("branches/%" PRIu32, n->branch).s, n->layer.number);
    if (mend_layer(x, n, is_faulty, local.io ? &local : NULL))
        return true;
    if (!x->how->backup || pfs_obj_io_create(x->how->backup, NULL, &backup.io))
        return false;
    mended = mend_layer(x, n, is_faulty, &backup);
    backup.io->ops->destroy(backup.io);
    return mended;
}

bool pfs_object_repair(struct examine *x, struct named *n, bool is_faulty)
{
    if (!x->how->repairs || (!is_faulty && !n->given_up))
        return false;
    if (n->layer.number)
        return repair_layer(x, n, is_faulty);
    if (x->how->send_again)
        return x->how->send_again(x->how->ctx, n->name) == 0;
    if (!x->how->backup || (n->piece.to && pfs_object_verify_piece(x, x->how->backup, n)))
        return false;
    return pfs_object_put_back(x, n->name) == 0;
}
