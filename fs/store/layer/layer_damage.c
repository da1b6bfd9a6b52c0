/* Copies a layer part by part, reading each part from a copy in which it is intact. */
#include "fs/store/layer/layer_damage.h"

#include <stdlib.h>
#include <string.h>

#include "base/checksum.h"
#include "base/path.h"
#include "fs/store/layer/layer_impl.h"

#define ROOT_INO 1 /* as in fs/tree/tree.h */

static void encode_mark(const struct pfs_layer_index *e, unsigned char out[PFS_LAYER_LOST_BYTES])
{
    memcpy(out, PFS_LAYER_LOST, 8);
    pfs_put64(out + 8, e->checksum);
}

/* Nothing is read ahead: in an encrypted store, damage further on would fail the whole request. */
enum pfs_block_state pfs_layer_block_state(struct pfs_layer *layer, uint32_t block_no)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());
    const struct pfs_layer_index *e = &layer->index[block_no];
    struct pfs_pooled_file *copies[] = {layer->away ? NULL : &layer->here,
                                        layer->object_file.io ? &layer->object_file : NULL};
    const uint32_t len = pfs_layer_stored_len(e);
    unsigned char mark[PFS_LAYER_LOST_BYTES], *bytes = malloc(len);
    bool in_doubt = !bytes || len < sizeof(mark), damaged = false, marked = false;

    encode_mark(e, mark);
    for (unsigned i = 0; i < 2 && !in_doubt; i++) {
        const int err =
            copies[i] ? pfs_layer_pread(layer, copies[i], NULL, bytes, len, e->offset) : PFS_ENOENT;

        if (!err && memcmp(bytes, mark, sizeof(mark)) == 0)
            marked = true;
        else if (err ? err == PFS_ECORRUPT : pfs_checksum(bytes, len) != e->checksum)
            damaged = true;
        else
            in_doubt = err != PFS_ENOENT;
    }
    free(bytes);
    (void)pfs_fail(PFS_ECORRUPT, "%s", why.s);
    if (in_doubt || (!damaged && !marked))
        return PFS_BLOCK_IN_DOUBT;
    return damaged ? PFS_BLOCK_DAMAGED : PFS_BLOCK_GIVEN_UP;
}

/* Whether a block's range of keys has the root directory or its names. A branch
 * can't be used without these, so an earlier state is worth more than a copy that lacks them. */
static bool is_vital(const struct pfs_layer *layer, uint32_t block_no)
{
    const struct pfs_key root = pfs_key(PFS_KEY_INODE, ROOT_INO, 0);
    const struct pfs_key last_name = pfs_key(PFS_KEY_DENTRY, ROOT_INO, UINT64_MAX);
    const struct pfs_key first = pfs_layer_index_key(&layer->index[block_no]);
    const bool only_inodes =
        block_no + 1 < layer->footer.blocks && layer->index[block_no + 1].type == PFS_KEY_INODE;

    return pfs_key_cmp(&first, only_inodes ? &root : &last_name) <= 0;
}

static int copy_block(struct pfs_layer *layer, struct pfs_layer_ahead *ahead, uint32_t block_no,
                      unsigned char *file, struct pfs_layer_loss *loss)
{
    const struct pfs_layer_index *e = &layer->index[block_no];
    const uint32_t len = pfs_layer_stored_len(e);
    unsigned char *out = file + e->offset;
    const int err = pfs_layer_read_part(layer, ahead, "block", out, len, e->offset, e->checksum);
    enum pfs_block_state state;

    if (err != PFS_ECORRUPT || !loss || is_vital(layer, block_no))
        return err;
    state = pfs_layer_block_state(layer, block_no);
    if (state == PFS_BLOCK_IN_DOUBT)
        return err;
    memset(out, 0, len);
    encode_mark(e, out);
    loss->fresh += state == PFS_BLOCK_DAMAGED;
    loss->known += state == PFS_BLOCK_GIVEN_UP;
    return 0;
}

/* The damage may have come after index and filter were loaded. */
static int copy_tail(struct pfs_layer *layer, struct pfs_layer_ahead *ahead, unsigned char *file)
{
    struct pfs_layer_footer f = layer->footer;
    int err = pfs_layer_read_tail(layer, ahead, file + f.index_offset, file + f.filter_offset);

    if (err == PFS_ECORRUPT) {
        pthread_mutex_lock(&layer->load_mu);
        err = pfs_layer_rebuild(layer);
        pthread_mutex_unlock(&layer->load_mu);
        if (!err)
            err = pfs_layer_read_tail(layer, ahead, file + f.index_offset, file + f.filter_offset);
    }
    pfs_layer_footer_encode(&f, file + f.filter_offset + f.filter_len);
    return err;
}

int pfs_layer_salvage(struct pfs_layer *layer, void *out, struct pfs_layer_loss *loss)
{
    struct pfs_layer_ahead ahead = {0};
    int err = pfs_layer_pin(layer);

    if (err)
        return err;
    if (loss)
        *loss = (struct pfs_layer_loss){0};
    pfs_layer_header_encode(&layer->footer, out);
    for (uint32_t i = 0; i < layer->footer.blocks && !err; i++)
        err = copy_block(layer, &ahead, i, out, loss);
    if (!err)
        err = copy_tail(layer, &ahead, out);
    pfs_layer_unpin(layer);
    pfs_layer_ahead_release(&ahead);
    return err;
}

int pfs_layer_copy(struct pfs_layer *layer, void *out)
{
    return pfs_layer_salvage(layer, out, NULL);
}

int pfs_layer_mend(const struct pfs_layer_object *copy, const struct pfs_layer_object *other,
                   const struct pfs_layer_info *info, struct pfs_block_cache *cache, void **out,
                   struct pfs_layer_loss *loss)
{
    struct pfs_layer *layer;
    int err = pfs_layer_open_any(copy->io, copy->name, other, info, cache, &layer);

    if (err)
        return err;
    layer->logged = true; /* the caller knows of the damage */
    *out = malloc(info->size_bytes);
    err = *out ? pfs_layer_salvage(layer, *out, loss) : pfs_fail(PFS_ENOMEM, "out of memory");
    if (err)
        free(*out);
    pfs_layer_close(layer);
    return err;
}
