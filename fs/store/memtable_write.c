#include "fs/store/memtable_write.h"

#include "fs/store/record_ends.h"

static int write_version(const struct pfs_mem_version *v, struct pfs_layer_writer *w)
{
    const struct pfs_version out = {.key = v->key,
                                    .lsn = v->lsn,
                                    .kind = v->kind,
                                    .depth = v->depth,
                                    .len = v->len,
                                    .data = v->data};

    return pfs_layer_writer_add_from(w, &out, v);
}

int pfs_memtable_write(const struct pfs_memtable *mt, const struct pfs_mem_version *first,
                       const struct pfs_mem_version *end, struct pfs_layer_writer *w)
{
    const struct pfs_key ends = pfs_record_ends_key();
    const struct pfs_mem_version *v = first;
    int err = 0;

    for (; v != end && !err && pfs_key_cmp(&v->key, &ends) < 0; v = pfs_memtable_next(v))
        err = write_version(v, w);
    if (!err && !end)
        err = pfs_record_ends_write(mt, w);
    for (; v != end && !err; v = pfs_memtable_next(v))
        err = write_version(v, w);
    return err;
}
