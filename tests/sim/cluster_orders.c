/* What trials have their mounts do. */
#include <fcntl.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/epoch.h"
#include "base/path.h"
#include "fs/volume/branch/branches.h"
#include "tests/sim/cluster_world.h"

#define BULK_NAME  "bulk"
#define BULK_BYTES ((size_t)64 << 10) /* of a write */

static void must(int err, const char *rule, const char *what)
{
    if (err)
        model_broken("%s: %s: %s: %s", rule, what, pfs_err_name(err), pfs_err_message());
}

static uint32_t own_branch(struct pfs_node *node)
{
    uint32_t id;

    must(files_look_up(node, this_host()->name, &id), "error", "a lookup");
    return id;
}

/* --- entries ---------------------------------------------------------------------------------- */

void order_append(struct pfs_node *node)
{
    if (!files_append(node, this_host()->name, own_branch(node), os->now_ns,
                      os->now_ns + this_host()->amount))
        model_broken("error: appending fails: %s", pfs_err_message());
}

void order_read(struct pfs_node *node)
{
    struct reading r;

    must(files_read(node, own_branch(node), true, &r), "error", "reading");
}

void order_resume(struct pfs_node *node)
{
    const uint32_t id = own_branch(node);
    struct reading r;

    must(pfs_branch_acquire(node->volume, id, PFS_ACQUIRE_IF_FREE), "fenced", "resuming");
    must(files_read(node, id, true, &r), "error", "reading");
    if (!model_contains(r.last, this_host()->written))
        model_broken("lost: a restarted mount lacks entry %u, which it had written",
                     this_host()->written);
}

void order_take_over(struct pfs_node *node)
{
    const uint32_t id = own_branch(node);

    this_host()->asked |= UINT64_C(1) << id;
    must(pfs_branch_acquire(node->volume, id, PFS_ACQUIRE_TAKEOVER), "error", "taking over");
    order_append(node);
}

/* --- bulk ------------------------------------------------------------------------------------- */

/* Append so many bytes that can't be compressed, in writes of this size. What was accepted before
 * an error is synced, too. */
static int write_bulk(struct pfs_node *node, uint32_t id, uint64_t bytes, size_t size)
{
    static uint64_t words[BULK_BYTES / 8];
    struct rng rng = rng_make(os_below(UINT32_MAX));
    struct pfs_handle *handle = NULL;
    struct pfs_tree *tree;
    struct pfs_attr attr;
    uint64_t done = 0;
    int err;

    this_host()->asked |= UINT64_C(1) << id;
    pfs_epoch_begin();
    err = pfs_branches_tree_to_change(node->volume, id, &tree);
    if (!err)
        err = pfs_tree_create(tree, PFS_ROOT_INO, BULK_NAME, S_IFREG | 0600, O_RDWR,
                              &(struct pfs_cred){0}, &attr, &handle);
    for (; !err && done < bytes; done += size) {
        for (size_t i = 0; i < size / 8; i++)
            words[i] = rng_next(&rng);
        err = pfs_file_write(tree, handle, words, size, attr.size + done, 0);
        if (!err && os_one_in(16))
            err = pfs_file_sync(tree, handle, true);
        pfs_epoch_end();
        pfs_epoch_begin();
    }
    os_say("has written %llu KiB to branch %u: %s", (unsigned long long)done >> 10, id,
           err ? pfs_err_message() : "all");
    if (handle) {
        must(pfs_file_sync(tree, handle, true), "error", "an fsync");
        pfs_tree_forget(tree, attr.ino, 1);
        pfs_tree_release(tree, handle);
    }
    pfs_epoch_end();
    return err;
}

void order_bulk(struct pfs_node *node)
{
    const uint64_t bytes = this_host()->amount;

    must(write_bulk(node, own_branch(node), bytes, pfs_min64(bytes / 256, BULK_BYTES)), "error",
         "writing");
}

void order_fill(struct pfs_node *node)
{
    const uint32_t id = own_branch(node);

    for (size_t size = BULK_BYTES; size >= 16; size /= 16) {
        const int err = write_bulk(node, id, os->machines[FIRST_SERVER].disk_bytes, size);

        if (!err)
            model_broken("room: a writer has written more than the owner's disk holds");
        must(err == PFS_ENOSPC ? 0 : err, "error", "filling the disk");
        if (size == BULK_BYTES) /* a smaller write may fit again at any moment */
            files_expect_problem(node, "a writer has no space");
    }
}

void order_remove(struct pfs_node *node)
{
    const uint32_t id = own_branch(node);
    struct pfs_tree *tree;
    int err;

    pfs_epoch_begin();
    err = pfs_branches_tree_to_change(node->volume, id, &tree);
    if (!err)
        err = pfs_tree_unlink(tree, PFS_ROOT_INO, BULK_NAME);
    pfs_epoch_end();
    must(err == PFS_ENOENT ? 0 : err, "room", "removing a file");
}

/* --- requests --------------------------------------------------------------------------------- */

static void ask(struct pfs_node *node, json_t *request)
{
    uint32_t id;

    must(admin_call(node, request, &id), "error", "a request");
}

void order_collect(struct pfs_node *node)
{
    ask(node, json_pack("{s:s, s:i}", "op", "keep", "keep_ns", 1));
    ask(node, json_pack("{s:s}", "op", "gc"));
}

/* History is kept for a while after a mount has asked for it, and after the owner's start. */
void order_recover(struct pfs_node *node)
{
    int err;

    do {
        order_remove(node);
        os_sleep(20 * SEC);
        order_collect(node);
        err = write_bulk(node, own_branch(node), this_host()->amount, BULK_BYTES);
    } while (err == PFS_ENOSPC);
    must(err, "error", "writing");
}

static uint32_t make_branch(struct pfs_node *node, const char *name)
{
    uint32_t id;

    must(admin_call(
             node,
             json_pack("{s:s, s:s, s:s}", "op", "branch.create", "name", name, "from", "main"),
             &id),
         "error", "making a branch");
    return id;
}

void order_branch(struct pfs_node *node)
{
    (void)make_branch(node, model_names[this_host()->name]);
}

void order_branches(struct pfs_node *node)
{
    for (unsigned i = 0; i < this_host()->amount; i++) {
        const uint32_t id = make_branch(node, pfs_path("idle%u", world->model.n_retired++).s);

        must(write_bulk(node, id, 16, 16), "error", "writing");
    }
}

void order_snapshot(struct pfs_node *node)
{
    admin_request(node, SNAPSHOT);
}

void order_members(struct pfs_node *node)
{
    do {
        admin_request(node, MEMBERS);
        os_sleep(SEC);
    } while (world->change.leaves || world->change.joins);
}
