#include "tests/lib/history_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"

void hist_said(const char *words)
{
    if (!strstr(pfs_err_message(), words))
        fail_msg("no \"%s\" in: %s", words, pfs_err_message());
}

int hist_try_open(struct hist *x)
{
    struct pfs_volume_config config = {.role = x->readonly ? PFS_AS_READER : PFS_AS_EMBEDDED,
                                       .background = x->background,
                                       .segment_bytes = HIST_SEGMENT,
                                       .liveness = x->liveness,
                                       .replication = x->replication,
                                       .safekeepers = x->safekeepers};
    int err;

    err = pfs_volume_dir_open_io(x->io, x->readonly ? PFS_VOLUME_READ : PFS_VOLUME_WRITE,
                                 &x->volume_dir);
    if (err)
        return err;
    config.volume_dir = x->volume_dir;
    err = pfs_volume_open(&config, &x->volume);
    if (err)
        pfs_volume_dir_close(x->volume_dir);
    return err;
}

void hist_open(struct hist *x)
{
    if (hist_try_open(x))
        fail_msg("open the history: %s", pfs_err_message());
}

void hist_close(struct hist *x)
{
    if (pfs_volume_close(x->volume))
        fail_msg("close: %s", pfs_err_message());
    pfs_volume_dir_close(x->volume_dir);
}

void hist_abandon(struct hist *x)
{
    pfs_volume_abandon(x->volume);
    pfs_volume_dir_close(x->volume_dir);
}

void hist_reopen(struct hist *x)
{
    hist_close(x);
    hist_open(x);
}

/* A volume whose journal has small segments. */
int hist_format(struct pfs_io *io)
{
    struct pfs_store_config config = {.io = io,
                                      .dir = "branches/1",
                                      .uuid = {1, 2, 3, 4},
                                      .branch_id = 1,
                                      .page_size = 8192,
                                      .segment_bytes = HIST_SEGMENT};
    int err = pfs_volume_dir_format(io, 8192, config.uuid, 1, 1);

    if (!err)
        err = pfs_io_remove_tree(io, "branches/1");
    if (!err)
        err = io->ops->mkdir(io, "branches/1");
    return err ? err : pfs_store_create(&config);
}

int hist_setup(void **state)
{
    struct hist *x = calloc(1, sizeof(*x));

    x->io = memio_create();
    if (hist_format(x->io))
        return -1;
    hist_open(x);
    *state = x;
    return 0;
}

int hist_teardown(void **state)
{
    struct hist *x = *state;

    hist_close(x);
    x->io->ops->destroy(x->io);
    free(x);
    return 0;
}

static struct pfs_store *store_of(struct hist *x, uint32_t branch)
{
    struct pfs_store *store = NULL;

    if (pfs_volume_branch(x->volume, branch, &store))
        fail_msg("branch %u: %s", branch, pfs_err_message());
    return store;
}

void hist_write(struct hist *x, uint32_t branch, uint64_t n, uint64_t value)
{
    struct pfs_store *store = store_of(x, branch);

    for (uint64_t ino = 1; ino <= n; ino++) {
        unsigned char bytes[8];
        struct pfs_entry entry = {
            .key = pfs_key(PFS_KEY_INODE, ino, 0), .kind = PFS_KIND_VALUE, .len = 8, .data = bytes};
        pfs_lsn lsn;

        pfs_put64(bytes, value);
        while (ino > 1 && pfs_store_new_ino(store) < ino)
            continue;
        assert_int_equal(pfs_store_commit(store, PFS_OP_WRITE, &entry, 1, &lsn), 0);
    }
    pfs_volume_put(x->volume, store);
}

void hist_expect(struct pfs_store *store, uint64_t n, uint64_t value)
{
    struct pfs_buf buf;

    pfs_buf_init(&buf, 64);
    for (uint64_t ino = 1; ino <= n; ino++) {
        struct pfs_key key = pfs_key(PFS_KEY_INODE, ino, 0);
        int err = pfs_store_get(store, &key, PFS_LSN_MAX, &buf, NULL);

        if (value == 0) {
            assert_int_equal(err, PFS_ENOENT);
            continue;
        }
        assert_int_equal(err, 0);
        assert_int_equal(pfs_get64(buf.data), value);
    }
    pfs_buf_release(&buf);
}

void hist_check(struct hist *x, uint32_t branch, uint64_t n, uint64_t value)
{
    struct pfs_store *store = store_of(x, branch);

    hist_expect(store, n, value);
    pfs_volume_put(x->volume, store);
}

pfs_lsn hist_head(struct hist *x, uint32_t branch)
{
    struct pfs_store *store = store_of(x, branch);
    pfs_lsn head = pfs_store_head(store);

    pfs_volume_put(x->volume, store);
    return head;
}

void hist_check_at(struct hist *x, uint32_t branch, pfs_lsn lsn, uint64_t n, uint64_t value)
{
    struct pfs_store *view;

    if (pfs_volume_at(x->volume, branch, lsn, &view))
        fail_msg("branch %u at %s: %s", branch, pfs_lsn_print(lsn).s, pfs_err_message());
    hist_expect(view, n, value);
    pfs_volume_put(x->volume, view);
}

int hist_reset(struct hist *x, const char *name, const char *to, const char *retired_name)
{
    struct pfs_point point;
    int err = pfs_point_resolve(x->volume, to, &point);

    return err ? err : pfs_branch_reset(x->volume, name, &point, retired_name, 0, NULL);
}

int hist_snapshot(struct hist *x, const char *name, const char *of)
{
    struct pfs_point point;
    int err = pfs_point_resolve(x->volume, of, &point);

    return err ? err : pfs_snapshot_create(x->volume, name, &point, 0);
}

int hist_create(struct hist *x, const char *name, const char *from)
{
    struct pfs_point point;
    int err = pfs_point_resolve(x->volume, from, &point);

    return err ? err : pfs_branch_create(x->volume, name, &point, NULL);
}

uint32_t hist_id(struct hist *x, const char *name)
{
    const struct pfs_catalog *c = pfs_volume_catalog(x->volume);
    const struct pfs_branch_ref *ref = pfs_catalog_find_branch(c, name);
    uint32_t id = ref ? ref->id : 0;

    pfs_volume_catalog_put(x->volume, c);
    return id;
}

bool hist_has_dir(struct hist *x, uint32_t branch)
{
    char name[64];

    snprintf(name, sizeof(name), "branches/%u", branch);
    return memio_has(x->io, name);
}
