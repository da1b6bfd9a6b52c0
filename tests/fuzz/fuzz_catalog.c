/* Any bytes as a volume's catalog. One that is accepted is written again (which asserts that it is
 * in order) and reads the same. Also as a change of a catalog, where checking the touched entries
 * must give the same result as checking all. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "fs/volume/catalog/catalog_impl.h"
#include "tests/fuzz/mend_sealed.h"
#include "tests/lib/memio.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void same(const struct pfs_catalog *x, const struct pfs_catalog *y)
{
    assert(x->generation == y->generation && x->next_id == y->next_id);
    assert(x->default_branch == y->default_branch);
    assert(x->retention_ns == y->retention_ns && x->retention_bytes == y->retention_bytes);
    assert(x->safekeepers.n == y->safekeepers.n);
    assert(memcmp(x->safekeepers.at, y->safekeepers.at, sizeof(x->safekeepers.at)) == 0);
    assert(x->n_branches == y->n_branches && x->n_snapshots == y->n_snapshots);
    assert(memcmp(x->branches, y->branches, x->n_branches * sizeof(*x->branches)) == 0);
    assert(memcmp(x->snapshots, y->snapshots, x->n_snapshots * sizeof(*x->snapshots)) == 0);
}

static void use(const struct pfs_catalog *c)
{
    for (unsigned i = 0; i < c->n_branches; i++) {
        const struct pfs_branch_ref *ref = &c->branches[i];
        pfs_lsn lsn = ref->fork;

        assert(pfs_catalog_branch(c, ref->id) == ref);
        assert(!*ref->name || pfs_catalog_find_branch(c, ref->name) == ref);
        assert(pfs_catalog_origin(c, ref->id, &lsn) != 0 && lsn <= ref->fork);
    }
    for (unsigned i = 0; i < c->n_snapshots; i++)
        assert(pfs_catalog_find_snapshot(c, c->snapshots[i].name) == &c->snapshots[i]);
    assert(pfs_catalog_no_name(c, PFS_REF_ANY, "mian") == PFS_ENOENT);
}

static void as_change(char *text, size_t len)
{
    struct pfs_branch_ref ref = {.parent = 1, .fork = 8, .start = 1 << 24, .first_ino = 2};
    const struct pfs_snapshot_ref snapshot = {.name = "s", .branch = 3, .lsn = 8};
    struct pfs_catalog c;

    assert(pfs_catalog_init(&c, 1) == 0);
    ref.id = c.next_id++;
    assert(pfs_catalog_add_branch(&c, &ref) == 0);
    ref.parent = ref.id;
    ref.id = c.next_id++;
    strcpy(ref.name, "dev");
    assert(pfs_catalog_add_branch(&c, &ref) == 0 && pfs_catalog_add_snapshot(&c, &snapshot) == 0);
    assert(pfs_catalog_check(&c) == 0);
    pfs_catalog_index(&c);
    if (len > strlen(PFS_REFS_MAGIC " 1"))
        text[strlen(PFS_REFS_MAGIC " ")] = '3';
    if (pfs_catalog_apply(&c, text, len) == 0) {
        const int err = pfs_catalog_check_draft(&c);

        assert(err == pfs_catalog_check(&c));
        if (!err) {
            pfs_catalog_index(&c);
            use(&c);
        }
    }
    pfs_catalog_release(&c);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct pfs_io *io = memio_create();
    struct pfs_catalog c, again;
    size_t len;
    char *text = mend_sealed("pagefs-refs", data, size, &len);

    memio_put(io, "refs", text, len);
    as_change(text, len);
    free(text);
    if (!pfs_catalog_read(io, &c)) {
        use(&c);
        assert(pfs_catalog_write(io, &c) == 0);
        assert(pfs_catalog_read(io, &again) == 0);
        same(&c, &again);
        pfs_catalog_release(&c);
        pfs_catalog_release(&again);
    } else {
        assert(pfs_err_message()[0]);
    }
    io->ops->destroy(io);
    return 0;
}
