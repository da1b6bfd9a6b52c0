#include "fs/layout/root_move.h"

#include <assert.h>
#include <stdlib.h>

#include "base/clock.h"
#include "fs/layout/writer.h"

struct pfs_move_mark pfs_root_move_mark(const struct pfs_root *root)
{
    json_t *writer = root->writer ? json_loads(root->writer, 0, NULL) : NULL;
    const struct pfs_move_mark mark = pfs_move_mark_from_json(writer);

    json_decref(writer);
    return mark;
}

int pfs_root_set_move_mark(struct pfs_root *root, const struct pfs_move_mark *mark)
{
    char *writer;
    const int err = pfs_writer_mover_text(mark, &writer);

    if (err)
        return err;
    free(root->writer);
    root->writer = writer;
    return 0;
}

int pfs_root_put_move_mark(struct pfs_objstore *store, struct pfs_root *root,
                           char etag[PFS_OBJ_ETAG_MAX], const struct pfs_move_mark *mark)
{
    char tag[PFS_TAG_MAX];
    int err = pfs_root_set_move_mark(root, mark);

    assert(root->writer_id == 0 && *etag);
    root->sequence++;
    root->written_ns = pfs_wall_ns();
    if (!err)
        err = pfs_root_put(store, NULL, root, etag);
    /* Should this root be lost, an older copy would bring the former mark back. */
    if (!err)
        (void)!pfs_root_put_copy(store, NULL, root, tag);
    return err;
}
