#include "tests/lib/branch_files.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "fs/tree/tree.h"

#define PAGE 8192

static void must(int err)
{
    if (err)
        fail_msg("%s: %s", pfs_err_name(err), pfs_err_message());
}

static void fill(unsigned char *page, uint32_t contents, uint32_t n_patches)
{
    for (uint64_t at = 0; at < PAGE; at += 8)
        pfs_put64(page + at, contents ? pfs_hash(&at, sizeof(at), contents) : 0);
    for (uint32_t i = 0; i < n_patches; i++)
        page[i * 97 % PAGE] ^= 0x55;
}

static struct pfs_tree *open_tree(struct pfs_store *store, uint32_t id)
{
    const struct pfs_tree_config config = {
        .store = store, .branch_id = id, .name_seed = 1, .atime = PFS_ATIME_NOATIME};
    struct pfs_tree *tree = NULL;

    must(pfs_tree_open(&config, &tree));
    return tree;
}

static void resize(struct pfs_tree *tree, uint64_t ino, unsigned n_pages)
{
    struct pfs_attr attr = {.size = (uint64_t)n_pages * PAGE};

    must(pfs_tree_setattr(tree, ino, PFS_SET_SIZE, &(struct pfs_attr){.size = attr.size}, &attr));
}

static void change_file(struct pfs_tree *tree, const char *name, struct branch_files *files,
                        enum files_change how, unsigned file, unsigned first, unsigned end)
{
    static uint32_t last_contents;
    uint32_t *contents = files->at[file].contents, *n_patches = files->at[file].n_patches;
    unsigned char page[PAGE];
    struct pfs_handle *handle;
    struct pfs_attr attr;

    must(pfs_tree_create(tree, PFS_ROOT_INO, name, 0600, O_RDWR, &(struct pfs_cred){0}, &attr,
                         &handle));
    if (how == FILES_TRUNCATE) {
        resize(tree, attr.ino, first);
        resize(tree, attr.ino, end);
        for (unsigned i = first; i < FILE_PAGES; i++)
            contents[i] = n_patches[i] = 0;
        files->at[file].n_pages = 0;
    }
    for (unsigned i = first; i < end && how != FILES_TRUNCATE; i++) {
        contents[i] = how == FILES_WRITE ? ++last_contents : contents[i];
        n_patches[i] = how == FILES_WRITE ? 0 : n_patches[i] + 1;
        fill(page, contents[i], n_patches[i]);
        must(pfs_file_write(tree, handle, page, PAGE, (uint64_t)i * PAGE, 0));
    }
    files->at[file].n_pages = (unsigned)pfs_max64(files->at[file].n_pages, end);
    pfs_tree_release(tree, handle);
    pfs_tree_forget(tree, attr.ino, 1);
}

void files_change(struct pfs_volume *vol, const char *branch, struct branch_files *files,
                  enum files_change how, unsigned file, unsigned first, unsigned end)
{
    const char name[] = {(char)('a' + file), '\0'};
    struct pfs_store *store;
    struct pfs_point point;
    struct pfs_tree *tree;

    must(pfs_point_resolve(vol, branch, &point));
    must(pfs_volume_branch(vol, point.branch, &store));
    tree = open_tree(store, point.branch);
    if (how == FILES_REMOVE) {
        must(pfs_tree_unlink(tree, PFS_ROOT_INO, name));
        memset(&files->at[file], 0, sizeof(files->at[file]));
    } else {
        change_file(tree, name, files, how, file, first, end);
    }
    pfs_tree_close(tree);
    must(pfs_store_sync(store, pfs_store_head(store)));
    pfs_volume_put(vol, store);
}

static void expect_file(struct pfs_tree *tree, const char *point, const struct branch_files *files,
                        unsigned file)
{
    const char name[] = {(char)('a' + file), '\0'};
    unsigned char page[PAGE], wanted[PAGE];
    struct pfs_handle *handle;
    struct pfs_attr attr;
    size_t len;
    const int err = pfs_tree_lookup(tree, PFS_ROOT_INO, name, &attr);

    assert_int_equal(err, files->at[file].n_pages ? 0 : PFS_ENOENT);
    if (err)
        return;
    assert_int_equal(attr.size, (uint64_t)files->at[file].n_pages * PAGE);
    must(pfs_tree_open_file(tree, attr.ino, O_RDONLY, &handle));
    for (unsigned i = 0; i < files->at[file].n_pages; i++) {
        must(pfs_file_read(tree, handle, page, PAGE, (uint64_t)i * PAGE, &len));
        fill(wanted, files->at[file].contents[i], files->at[file].n_patches[i]);
        if (len != PAGE || memcmp(page, wanted, PAGE) != 0)
            fail_msg("%s: page %u of file %s is wrong", point, i, name);
    }
    pfs_tree_release(tree, handle);
    pfs_tree_forget(tree, attr.ino, 1);
}

void files_expect(struct pfs_volume *vol, const char *point, const struct branch_files *files)
{
    struct pfs_store *view;
    struct pfs_point at;
    struct pfs_tree *tree;

    must(pfs_point_resolve(vol, point, &at));
    must(pfs_volume_at(vol, at.branch, at.lsn, &view));
    tree = open_tree(view, at.branch);
    for (unsigned file = 0; file < FILES_MAX; file++)
        expect_file(tree, point, files, file);
    pfs_tree_close(tree);
    pfs_volume_put(vol, view);
}

unsigned files_stored_pages(struct pfs_volume *vol, uint32_t id)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    uint64_t bytes = 0;

    for (const struct pfs_branch_ref *b = c->branches; b < c->branches + c->n_branches; b++) {
        struct pfs_store_stats stats;
        struct pfs_store *store;

        if (!b->made || (id && b->id != id))
            continue;
        must(pfs_volume_branch(vol, b->id, &store));
        pfs_store_stats(store, &stats);
        bytes += stats.layer_bytes;
        pfs_volume_put(vol, store);
    }
    pfs_volume_catalog_put(vol, c);
    return (unsigned)(bytes / PAGE);
}
