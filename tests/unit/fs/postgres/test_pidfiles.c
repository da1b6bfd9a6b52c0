/* A new branch drops the postmaster.pid files of its parent, once, and nothing else. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/log.h"
#include "fs/postgres/pgfiles.h"
#include "fs/tree/tree.h"
#include "tests/lib/history_fixture.h"

#define SEED 1 /* of hist_format() */

static const struct pfs_cred cred = {.umask = 022};

struct open {
    struct pfs_store *store;
    struct pfs_tree *tree;
};

static struct open open_branch(struct hist *x, uint32_t id)
{
    struct pfs_tree_config config = {
        .branch_id = id, .name_seed = SEED, .observer = &pfs_pg_observer};
    struct open o;

    if (pfs_volume_branch(x->volume, id, &config.store) || pfs_tree_open(&config, &o.tree))
        fail_msg("branch %u: %s", id, pfs_err_message());
    o.store = config.store;
    return o;
}

static void close_branch(struct hist *x, struct open *o)
{
    pfs_tree_close(o->tree);
    pfs_volume_put(x->volume, o->store);
}

static uint64_t make_dir(struct open *o, uint64_t parent, const char *name)
{
    struct pfs_attr attr;

    assert_int_equal(pfs_tree_mkdir(o->tree, parent, name, S_IFDIR | 0700, &cred, &attr), 0);
    return attr.ino;
}

static void make_file(struct open *o, uint64_t parent, const char *name)
{
    struct pfs_attr attr;

    assert_int_equal(pfs_tree_mknod(o->tree, parent, name, S_IFREG | 0600, 0, &cred, &attr), 0);
    pfs_tree_forget(o->tree, attr.ino, 1);
}

static int look_up(struct open *o, uint64_t parent, const char *name)
{
    struct pfs_attr attr;
    int err = pfs_tree_lookup(o->tree, parent, name, &attr);

    if (!err)
        pfs_tree_forget(o->tree, attr.ino, 1);
    return err;
}

static void fault(void *ctx, const char *text)
{
    (void)ctx;
    fail_msg("%s", text);
}

static void clean(struct open *o)
{
    struct pfs_tree_check_cb cb = {.fault = fault};
    struct pfs_tree_check_stats stats;

    assert_int_equal(pfs_tree_check(o->store, SEED, &cb, &stats), 0);
}

static void test_tree_fresh__drops_pidfiles_once(void **state)
{
    struct hist *x = *state;
    struct open o = open_branch(x, 1);
    uint64_t data[3], gone;
    struct pfs_point p;
    char text[64];

    make_file(&o, PFS_ROOT_INO, "postmaster.pid");
    data[0] = make_dir(&o, PFS_ROOT_INO, "a");
    data[1] = make_dir(&o, data[0], "b");
    data[2] = make_dir(&o, PFS_ROOT_INO, "c");
    gone = make_dir(&o, PFS_ROOT_INO, "gone");
    for (unsigned i = 0; i < 3; i++) {
        make_file(&o, data[i], "postmaster.pid");
        make_file(&o, data[i], "PG_VERSION");
    }
    assert_int_equal(pfs_tree_unlink(o.tree, data[2], "postmaster.pid"), 0);
    make_dir(&o, data[2], "postmaster.pid"); /* strange, but no pid file */
    make_file(&o, gone, "postmaster.pid");
    assert_int_equal(pfs_tree_unlink(o.tree, gone, "postmaster.pid"), 0);
    assert_int_equal(pfs_tree_rmdir(o.tree, PFS_ROOT_INO, "gone"), 0);
    assert_int_equal(hist_create(x, "dev", "main"), 0);
    clean(&o);
    close_branch(x, &o);

    o = open_branch(x, 2);
    assert_int_equal(look_up(&o, PFS_ROOT_INO, "postmaster.pid"), PFS_ENOENT);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(look_up(&o, data[i], "postmaster.pid"), i < 2 ? PFS_ENOENT : 0);
        assert_int_equal(look_up(&o, data[i], "PG_VERSION"), 0);
    }
    clean(&o);
    /* It is one record: whatever is asked for below its end is the fork. */
    snprintf(text, sizeof(text), "dev@%s", pfs_lsn_print(pfs_store_head(o.store) - 8).s);
    assert_int_equal(pfs_point_resolve(x->volume, text, &p), 0);
    assert_true(p.lsn < pfs_store_start(o.store) + 100); /* nothing but the journal's beginning */
    make_file(&o, data[0], "postmaster.pid");            /* its own */
    close_branch(x, &o);
    hist_reopen(x);
    o = open_branch(x, 2);
    assert_int_equal(look_up(&o, data[0], "postmaster.pid"), 0);
    assert_int_equal(look_up(&o, data[1], "postmaster.pid"), PFS_ENOENT);
    clean(&o);
    close_branch(x, &o);
    o = open_branch(x, 1);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(look_up(&o, data[i], "postmaster.pid"), 0);
    close_branch(x, &o);
}

/* What was unlinked and open in the parent is removed here, after that. */
static void test_tree_fresh__orphans_do_not_hide_them(void **state)
{
    struct hist *x = *state;
    struct open o = open_branch(x, 1);
    struct pfs_handle *handle;
    struct pfs_attr attr;

    make_file(&o, PFS_ROOT_INO, "postmaster.pid");
    assert_int_equal(pfs_tree_create(o.tree, PFS_ROOT_INO, "open", S_IFREG | 0600, O_RDWR, &cred,
                                     &attr, &handle),
                     0);
    assert_int_equal(pfs_tree_unlink(o.tree, PFS_ROOT_INO, "open"), 0);
    assert_int_equal(hist_create(x, "dev", "main"), 0);
    pfs_tree_release(o.tree, handle);
    pfs_tree_forget(o.tree, attr.ino, 1);
    close_branch(x, &o);
    o = open_branch(x, 2);
    assert_int_equal(look_up(&o, PFS_ROOT_INO, "postmaster.pid"), PFS_ENOENT);
    clean(&o);
    close_branch(x, &o);
}

/* Any call fails for good while the branch is opened for the first time; then the process ends. The
 * next one finds a branch without the file, whatever the first one left. */
static void test_tree_fresh__whatever_fails(void **state)
{
    struct hist *x = *state;
    struct open o = open_branch(x, 1);
    unsigned nth = 0, failures = 0;
    char name[32];
    bool failed;

    make_file(&o, PFS_ROOT_INO, "postmaster.pid");
    close_branch(x, &o);
    do {
        struct pfs_tree_config config = {.name_seed = SEED, .observer = &pfs_pg_observer};
        struct pfs_tree *tree;
        int err;

        snprintf(name, sizeof(name), "dev%u", ++nth);
        assert_int_equal(hist_create(x, name, "main"), 0);
        config.branch_id = hist_id(x, name);
        memio_fail_at(x->io, nth, PFS_EIO, true);
        err = pfs_volume_branch(x->volume, config.branch_id, &config.store);
        if (!err) {
            err = pfs_tree_open(&config, &tree);
            if (!err)
                pfs_tree_close(tree);
            pfs_volume_put(x->volume, config.store);
        }
        failed = memio_failed(x->io);
        if (failed) {
            failures += err != 0;
            hist_abandon(x);
        } else {
            assert_int_equal(err, 0);
        }
        memio_fail_at(x->io, 0, 0, false);
        if (failed)
            hist_open(x);
        o = open_branch(x, config.branch_id);
        assert_int_equal(look_up(&o, PFS_ROOT_INO, "postmaster.pid"), PFS_ENOENT);
        clean(&o);
        close_branch(x, &o);
    } while (failed);
    assert_in_range(failures, 25, 100);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, hist_setup, hist_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_tree_fresh__drops_pidfiles_once),
        TEST(test_tree_fresh__orphans_do_not_hide_them),
        TEST(test_tree_fresh__whatever_fails),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
