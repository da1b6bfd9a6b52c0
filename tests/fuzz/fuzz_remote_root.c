/* Any bytes as the root of a volume in object storage. One that is accepted is in order, and is
 * written again and reads the same; the names of its objects mean what they are made of. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "fs/layout/root.h"
#include "tests/fuzz/mend_sealed.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_names(const struct pfs_root_branch *b)
{
    char name[PFS_OBJ_NAME_SIZE];
    struct pfs_object_id id;

    pfs_object_manifest(name, b->id, b->manifest);
    pfs_object_parse(name, &id);
    assert(id.kind == PFS_OBJECT_MANIFEST && id.branch == b->id);
    assert(strcmp(id.tag, b->manifest) == 0);
    for (unsigned i = 0; i < b->n_pieces; i++) {
        pfs_object_piece(name, b->id, &b->pieces[i]);
        pfs_object_parse(name, &id);
        assert(id.kind == PFS_OBJECT_PIECE && id.branch == b->id);
        assert(memcmp(&id.piece, &b->pieces[i], sizeof(id.piece)) == 0);
    }
}

static void check(const struct pfs_root *root)
{
    for (unsigned i = 0; i < root->n_branches; i++) {
        const struct pfs_root_branch *b = &root->branches[i];

        assert(pfs_root_find(root, b->id) == b);
        for (unsigned k = 0; k < b->n_pieces; k++) {
            assert(b->pieces[k].from < b->pieces[k].to);
            assert(k ? b->pieces[k].from == b->pieces[k - 1].to
                     : b->pieces[k].from <= b->flushed && b->pieces[k].to > b->flushed);
        }
        check_names(b);
    }
}

static void same(const struct pfs_root *x, const struct pfs_root *y)
{
    assert(strcmp(x->uuid, y->uuid) == 0 && strcmp(x->refs, y->refs) == 0);
    assert(x->sequence == y->sequence && x->generation == y->generation);
    assert(x->writer_id == y->writer_id && x->written_ns == y->written_ns &&
           x->catalog == y->catalog);
    assert(x->writer ? strcmp(x->writer, y->writer) == 0 : !y->writer);
    assert(x->n_branches == y->n_branches);
    for (unsigned i = 0; i < x->n_branches; i++) {
        const struct pfs_root_branch *a = &x->branches[i], *b = &y->branches[i];

        assert(a->id == b->id && a->flushed == b->flushed && a->n_pieces == b->n_pieces);
        assert(strcmp(a->manifest, b->manifest) == 0);
        assert(memcmp(a->pieces, b->pieces, a->n_pieces * sizeof(*a->pieces)) == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct pfs_root root, again;
    size_t len;
    char *text = mend_sealed("pagefs-root", data, size, &len);
    int err = pfs_root_parse("root", text, len, &root);

    free(text);
    if (err) {
        assert(pfs_err_message()[0]);
        return 0;
    }
    check(&root);
    assert(pfs_root_text(&root, &text, &len) == 0);
    assert(pfs_root_parse("root", text, len, &again) == 0);
    free(text);
    same(&root, &again);
    pfs_root_release(&root);
    pfs_root_release(&again);
    return 0;
}
