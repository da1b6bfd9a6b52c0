#include "fs/store/memtable_write.h"

#include "fs/store/record_ends.h"

static int write_version(const struct pfs_mem_version *v, pfs_payload_cb *payload, void *ctx,
                         struct pfs_layer_writer *w)
{
    struct pfs_version out = {
        .key = v->key, .lsn = v->lsn, .kind = v->kind, .depth = v->depth, .len = v->len};
    const int err = payload(ctx, v, &out.data);

    return err ? err : pfs_layer_writer_add(w, &out);
}

int pfs_memtable_write(const struct pfs_memtable *mt, pfs_payload_cb *payload, void *ctx,
                       struct pfs_layer_writer *w)
{
    const struct pfs_key first = {0}, ends = pfs_record_ends_key();
    const struct pfs_mem_version *v = pfs_memtable_seek(mt, &first, PFS_LSN_MAX);
    int err = 0;

    for (; v && !err && pfs_key_cmp(&v->key, &ends) < 0; v = pfs_memtable_next(v))
        err = write_version(v, payload, ctx, w);
    if (!err)
        err = pfs_record_ends_write(mt, w);
    for (; v && !err; v = pfs_memtable_next(v))
        err = write_version(v, payload, ctx, w);
    return err;
}
