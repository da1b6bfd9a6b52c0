/* Any calls to a pageserver that has a small volume in memory: each gets an answer that a mount can
 * read, and the volume can be closed afterwards. Making the volume takes long, so it is used again
 * unless an input may have changed it.
 *
 *   byte 0  bits 0-1  the certificate's role: reader, compute, writer, or none at all
 *           bit 2     the pageserver stands by
 *   then calls, each: branch u8, length u16, and the call (fs/serve/calls.h)
 *
 * A call that begins with '{' is the text of a REQUEST. */
#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/log.h"
#include "fs/api/operation.h"
#include "fs/serve/answers.h"
#include "fs/tree/tree.h"
#include "tests/lib/memio.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define PAGE      8192
#define SEGMENT   (64 << 10)
#define CALLS_MAX 16

static bool changed; /* a request may have changed the volume */

static void must(int err)
{
    if (!err)
        return;
    pfs_log_error("fuzz", "%s", pfs_err_message());
    abort();
}

/* --- the volume ------------------------------------------------------------------------------- */

static void write_file(struct pfs_tree *tree, const char *name, size_t len)
{
    static const char text[2 * PAGE] = "some text";
    const struct pfs_cred cred = {0};
    struct pfs_handle *file;
    struct pfs_attr attr;

    must(pfs_tree_create(tree, PFS_ROOT_INO, name, S_IFREG | 0644, O_RDWR, &cred, &attr, &file));
    must(pfs_file_write(tree, file, text, len, 0, 0));
    must(pfs_file_write(tree, file, "delta", 5, 2, 0));
    pfs_tree_release(tree, file);
}

/* Branch 1 has the file "a" in a layer, and "b" in its memtable. Branch 2 is its child. */
static void fill(struct pfs_node *node)
{
    struct pfs_store *store;
    struct pfs_tree *tree;

    must(pfs_volume_branch(node->volume, 1, &store));
    must(pfs_tree_open(&(struct pfs_tree_config){.store = store, .branch_id = 1}, &tree));
    write_file(tree, "a", PAGE + 100);
    must(pfs_store_flush(store));
    write_file(tree, "b", 100);
    pfs_tree_close(tree);
    pfs_volume_put(node->volume, store);
    must(pfs_api_change(node, json_pack("{s:s, s:s}", "op", "branch.create", "name", "dev")));
    must(pfs_volume_branch(node->volume, 2, &store));
    pfs_volume_put(node->volume, store);
}

static struct pfs_node *open_node(struct pfs_io *io)
{
    static const struct pfs_mount_options opt;
    const struct pfs_store_config first = {.io = io,
                                           .dir = "branches/1",
                                           .uuid = {1, 2, 3, 4},
                                           .branch_id = 1,
                                           .page_size = PAGE,
                                           .segment_bytes = SEGMENT};
    struct pfs_node *node;

    must(pfs_volume_dir_format(io, PAGE, first.uuid, 1, 1));
    must(pfs_io_remove_tree(io, first.dir)); /* to make it again with small segments */
    must(io->ops->mkdir(io, first.dir));
    must(pfs_store_create(&first));
    must(pfs_node_open(&(struct pfs_node_config){.opt = &opt}, PFS_NODE_CLOSED, &node));
    must(pfs_volume_dir_open_io(io, PFS_VOLUME_WRITE, &node->volume_dir));
    must(pfs_volume_open(&(struct pfs_volume_config){.volume_dir = node->volume_dir,
                                                     .segment_bytes = SEGMENT,
                                                     .cache_bytes = 1 << 20},
                         &node->volume));
    fill(node);
    return node;
}

static void close_node(struct pfs_node *node)
{
    must(pfs_volume_close(node->volume));
    pfs_volume_dir_close(node->volume_dir);
    node->volume = NULL;
    node->volume_dir = NULL;
    must(pfs_node_close(node));
}

/* --- the pageserver --------------------------------------------------------------------------- */

/* No input may reach anything outside this process, even if a check of rights is wrong. */
static int request(void *node, const struct pfs_rights *rights, const char *text, size_t len,
                   char **answer)
{
    json_t *json = json_loadb(text, len, 0, NULL);
    const struct pfs_operation *op = pfs_operation_find(pfs_json_string(json, "op"));

    changed |= op && pfs_request_changes(json);
    json_decref(json);
    if (op && (op->place == PFS_AT_LOCAL || strcmp(op->name, "clone") == 0))
        return pfs_fail(PFS_ENOTSUP, "not while fuzzing");
    return pfs_api_serve(node, rights, text, len, answer);
}

static bool has_everything(void *ctx, uint32_t branch, pfs_lsn lsn)
{
    (void)ctx, (void)branch, (void)lsn;
    return true;
}

static void call(struct pfs_answerer *a, uint32_t branch, const uint8_t *data, size_t len)
{
    const size_t head = len > 0 && data[0] == '{' ? PFS_CALL_BYTES : 0;
    unsigned char *bytes = malloc(head + len + !len); /* so that a read past its end is seen */
    struct pfs_answer answer;
    struct pfs_version v;
    int err, decoded;

    if (head)
        pfs_call_encode(&(struct pfs_call){.kind = PFS_CALL_REQUEST}, bytes);
    memcpy(bytes + head, data, len);
    err = pfs_answerer_call(a, branch, bytes, head + len);
    pfs_answerer_unpin(a);
    free(bytes);
    decoded = pfs_answer_read(a->answer.data, a->answer.len, &answer);
    assert(decoded == err);
    while (!decoded)
        decoded = pfs_answer_next(&answer, &v);
    assert(err || decoded == PFS_ENOENT);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const enum pfs_right roles[4] = {PFS_MAY_READ, PFS_MAY_WRITE, PFS_MAY_MANAGE};
    struct pfs_pageserver_config config = {.request = request};
    struct pfs_rights rights = {.grants = {{.all_volumes = true}}};
    struct pfs_kept_states *kept;
    struct pfs_space_grants *grants;
    struct pfs_answerer answerer;
    static struct pfs_node *node;
    static struct pfs_io *io;

    if (size < 1)
        return 0;
    pfs_log_set_level(PFS_LOG_ERROR);
    rights.n = (data[0] & 3) != 3;
    rights.grants[0].right = roles[data[0] & 3];
    if (!node)
        node = open_node(io = memio_create());
    config.ctx = node;
    config.volume = node->volume;
    config.has = data[0] & 4 ? has_everything : NULL;
    must(pfs_kept_states_create(node->volume, &kept));
    must(pfs_space_grants_create(node->volume, &grants));
    pfs_answerer_init(&answerer, &config, kept, grants, &rights);
    for (size_t at = 1, n = 0, len; at + 3 <= size && n < CALLS_MAX; at += 3 + len, n++) {
        len = pfs_min64(pfs_get16(data + at + 1), size - at - 3);
        call(&answerer, data[at], data + at + 3, len);
    }
    pfs_answerer_release(&answerer);
    pfs_kept_states_destroy(kept);
    pfs_space_grants_destroy(grants);
    if (changed) {
        close_node(node);
        io->ops->destroy(io);
        node = NULL;
        changed = false;
    }
    return 0;
}
