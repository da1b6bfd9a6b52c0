/* The trees of branches: when one that nobody uses may be closed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/blocking.h"
#include "base/clock.h"
#include "base/epoch.h"
#include "fs/tree/tree_liveness.h"
#include "fs/volume/volume_impl.h"

#define WAIT_S 60

static char path[256];
static struct pfs_volume_dir *volume_dir;
static struct pfs_trees_config trees;

static int setup(void **state)
{
    const char *tmp = getenv("TMPDIR");
    struct pfs_volume_config config = {
        .background = true, .liveness = &pfs_tree_liveness, .trees = &trees};
    struct pfs_volume *vol;

    snprintf(path, sizeof(path), "%s/pagefs-test-XXXXXX", tmp ? tmp : "/tmp");
    trees = (struct pfs_trees_config){.idle_s = 1};
    if (!mkdtemp(path) || pfs_volume_dir_create(path, 8192) ||
        pfs_volume_dir_open(path, PFS_VOLUME_WRITE, 0, &volume_dir))
        return -1;
    config.volume_dir = volume_dir;
    if (pfs_volume_open(&config, &vol))
        return -1;
    *state = vol;
    return 0;
}

static int teardown(void **state)
{
    char line[600];
    int err = pfs_volume_close(*state);

    pfs_volume_dir_close(volume_dir);
    snprintf(line, sizeof(line), "rm -rf '%s'", path);
    return err ? err : system(line);
}

/* Is it so, or will it soon be? */
static bool comes(struct pfs_volume *vol, bool (*so)(struct pfs_volume *vol))
{
    const uint64_t until = pfs_mono_ns() + WAIT_S * PFS_NS_PER_S;

    while (!so(vol) && pfs_mono_ns() < until)
        usleep(10000);
    return so(vol);
}

static bool is_shown(struct pfs_volume *vol)
{
    return pfs_branches_shown(vol, 1) != NULL;
}

static bool is_closed(struct pfs_volume *vol)
{
    bool closed;

    pthread_mutex_lock(&vol->mu);
    closed = pfs_entry_find(vol, 1)->tree_state == PFS_ENTRY_CLOSED;
    pthread_mutex_unlock(&vol->mu);
    return closed;
}

/* A request found the tree, which was hidden before it opened a file. The request that closes the
 * file still uses the tree when the file is no longer counted: it must have been hidden after that
 * one began, or nobody waits for its end. */
static void test_branch_trees__open_files_show_their_tree(void **state)
{
    struct pfs_volume *vol = *state;
    struct pfs_handle *handle;
    struct pfs_tree *tree;

    pfs_epoch_begin();
    assert_int_equal(pfs_branches_tree(vol, 1, &tree), 0);
    pthread_mutex_lock(&vol->mu);
    if (pfs_entry_find(vol, 1)->shown)
        pfs_entry_hide_tree(vol, pfs_entry_find(vol, 1));
    pthread_mutex_unlock(&vol->mu);
    assert_int_equal(pfs_tree_open_dir(tree, PFS_ROOT_INO, &handle), 0);
    pfs_epoch_end();
    assert_true(comes(vol, is_shown));

    pfs_epoch_begin();
    pfs_tree_release(tree, handle);
    pfs_epoch_end();
    assert_true(comes(vol, is_closed));
}

/* As long as a request is under way that may have found it. */
static void test_branch_trees__a_request_keeps_its_tree(void **state)
{
    struct pfs_volume *vol = *state;
    struct pfs_tree *tree, *again;
    struct pfs_attr attr;
    uint64_t until;

    pfs_epoch_begin();
    assert_int_equal(pfs_branches_tree(vol, 1, &tree), 0);
    until = pfs_mono_ns() + 4 * PFS_NS_PER_S; /* some rounds of the thread */
    while (pfs_mono_ns() < until) {
        assert_false(is_closed(vol));
        assert_int_equal(pfs_tree_getattr(tree, PFS_ROOT_INO, &attr), 0);
        usleep(10000);
    }
    pfs_epoch_end();
    assert_true(comes(vol, is_closed));
    pfs_epoch_begin();
    assert_int_equal(pfs_branches_tree(vol, 1, &again), 0);
    assert_int_equal(pfs_tree_getattr(again, PFS_ROOT_INO, &attr), 0);
    pfs_epoch_end();
}

struct closing {
    struct pfs_tree *tree;
    struct pfs_handle *handle;
};

static void close_it(void *ctx)
{
    struct closing *c = ctx;

    pfs_epoch_begin();
    pfs_tree_release(c->tree, c->handle);
    pfs_epoch_end();
    c->handle = NULL;
}

/* A program has closed its last file, and the kernel tells us of it only after the branch was found
 * to be in use. */
static void test_branch_trees__a_close_that_arrives_late_counts(void **state)
{
    struct pfs_volume *vol = *state;
    struct closing c;
    struct pfs_point head;

    assert_int_equal(pfs_point_resolve(vol, "main", &head), 0);
    assert_int_equal(pfs_branch_create(vol, "dev", &head, &(struct pfs_branch_options){0}), 0);
    pfs_epoch_begin();
    assert_int_equal(pfs_branches_tree(vol, 2, &c.tree), 0);
    assert_int_equal(pfs_tree_open_dir(c.tree, PFS_ROOT_INO, &c.handle), 0);
    pfs_epoch_end();
    pfs_blocking_expect(close_it, &c); /* when the deletion waits for the first time */
    assert_int_equal(pfs_branch_delete(vol, "dev"), 0);
    assert_null(c.handle);
}

static bool is_usual(struct pfs_volume *vol)
{
    bool usual;

    pthread_mutex_lock(&vol->mu);
    usual = vol->trees.n_open <= PFS_OPEN_USUAL;
    pthread_mutex_unlock(&vol->mu);
    return usual;
}

/* The tree of a state that main has from now on. */
static struct pfs_tree *new_view(struct pfs_volume *vol, unsigned n, uint32_t *id)
{
    const struct pfs_cred cred = {0};
    struct pfs_tree *main, *view;
    struct pfs_attr attr;
    uint32_t generation;
    char name[16];

    snprintf(name, sizeof(name), "%u", n);
    assert_int_equal(pfs_branches_tree(vol, 1, &main), 0);
    assert_int_equal(pfs_tree_mkdir(main, PFS_ROOT_INO, name, 0755, &cred, &attr), 0);
    assert_int_equal(
        pfs_branches_view(
            vol, &(struct pfs_point){.branch = 1, .lsn = pfs_store_head(pfs_tree_store(main))},
            (struct pfs_view_name){0}, id, &generation),
        0);
    assert_int_equal(pfs_branches_tree(vol, *id, &view), 0);
    return view;
}

/* Long before they have been idle for long, but none of which a file is open. */
static void test_branch_trees__a_crowd_is_closed_soon(void **state)
{
    struct pfs_volume *vol = *state;
    struct pfs_handle *handle;
    struct pfs_tree *used;
    uint32_t id, used_id;

    pthread_mutex_lock(&vol->mu);
    trees.idle_s = 3600;
    pthread_mutex_unlock(&vol->mu);
    pfs_epoch_begin();
    used = new_view(vol, 0, &used_id);
    assert_int_equal(pfs_tree_open_dir(used, PFS_ROOT_INO, &handle), 0);
    pfs_epoch_end();
    for (unsigned i = 1; i < PFS_OPEN_USUAL + 100; i++) {
        pfs_epoch_begin();
        (void)new_view(vol, i, &id);
        pfs_epoch_end();
    }
    assert_true(comes(vol, is_usual));
    pfs_epoch_begin();
    assert_ptr_equal(pfs_branches_peek(vol, used_id), used);
    pfs_tree_release(used, handle);
    pfs_epoch_end();
}

/* --- while branches come and go --------------------------------------------------------------- */

#define ROUNDS  12
#define READERS 3

static atomic_bool stop;

/* What a request finds must be there until it has ended. */
static void *ask(void *arg)
{
    const struct pfs_cred cred = {0};
    struct pfs_volume *vol = arg;
    struct pfs_tree *tree, *preview;
    struct pfs_attr attr;
    struct pfs_point point;
    pfs_lsn horizon;

    for (uint32_t i = 0; !stop; i++) {
        const struct pfs_catalog *c = pfs_volume_catalog(vol);
        const struct pfs_branch_ref *ref = &c->branches[i % c->n_branches];
        char text[PFS_REF_NAME_MAX + 8];

        pfs_epoch_begin();
        if (pfs_branches_preview(vol, ref->id, &tree, &preview) == 0) {
            (void)!pfs_tree_getattr(tree, PFS_ROOT_INO, &attr);
            pfs_branches_close_preview(vol, preview);
        }
        if (pfs_branches_tree(vol, ref->id, &tree) == 0) {
            assert_int_equal(pfs_tree_getattr(tree, PFS_ROOT_INO, &attr), 0);
            if (pfs_tree_mkdir(tree, PFS_ROOT_INO, "dir", 0755, &cred, &attr) == 0)
                pfs_tree_forget(tree, attr.ino, 1);
        }
        pfs_epoch_end();
        snprintf(text, sizeof(text), "%s@-0s", ref->name);
        (void)!pfs_point_resolve(vol, text, &point);
        (void)!pfs_volume_horizon(vol, ref->id, &horizon);
        pfs_volume_catalog_put(vol, c);
    }
    return NULL;
}

static void must(int err)
{
    if (err)
        fail_msg("%s", pfs_err_message());
}

static void create(struct pfs_volume *vol, const char *name, const char *from)
{
    struct pfs_point point;

    must(pfs_point_resolve(vol, from, &point));
    must(pfs_branch_create(vol, name, &point, NULL));
}

static void *delete_some(void *arg)
{
    for (unsigned i = 0; i < ROUNDS; i++) {
        create(arg, "a", "main");
        must(pfs_branch_delete(arg, "a"));
    }
    return NULL;
}

static void *promote_some(void *arg)
{
    for (unsigned i = 0; i < ROUNDS; i++) {
        create(arg, "b", "main");
        create(arg, "trial", "b");
        must(pfs_branch_promote(arg, "trial", "b-old", &(struct pfs_promote_plan){.timeline = 1}));
        must(pfs_branch_delete(arg, "b-old"));
        must(pfs_branch_delete(arg, "b"));
    }
    return NULL;
}

static void *reset_some(void *arg)
{
    struct pfs_point point;

    for (unsigned i = 0; i < ROUNDS; i++) {
        create(arg, "c", "main");
        must(pfs_point_resolve(arg, "main", &point));
        must(pfs_branch_reset(arg, "c", &point, "c-old", 1, NULL));
        must(pfs_branch_reset(arg, "c", &point, NULL, 0, NULL));
        must(pfs_branch_rename(arg, "c-old", "c-older"));
        must(pfs_branch_delete(arg, "c-older"));
        must(pfs_branch_delete(arg, "c"));
    }
    return NULL;
}

/* No change fails since somebody asks for the branch at the same time, as long as no file of it is
 * open; and no request sees one that is gone. */
static void test_branch_trees__branches_come_and_go_beneath_requests(void **state)
{
    void *(*const changes[])(void *) = {delete_some, promote_some, reset_some};
    pthread_t readers[READERS], changers[3];
    const struct pfs_catalog *c;

    stop = false;
    for (unsigned i = 0; i < READERS; i++)
        assert_int_equal(pthread_create(&readers[i], NULL, ask, *state), 0);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(pthread_create(&changers[i], NULL, changes[i], *state), 0);
    for (unsigned i = 0; i < 3; i++)
        pthread_join(changers[i], NULL);
    stop = true;
    for (unsigned i = 0; i < READERS; i++)
        pthread_join(readers[i], NULL);
    c = pfs_volume_catalog(*state);
    assert_int_equal(c->n_branches, 1);
    pfs_volume_catalog_put(*state, c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_branch_trees__open_files_show_their_tree, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_branch_trees__a_request_keeps_its_tree, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_branch_trees__a_close_that_arrives_late_counts, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_branch_trees__a_crowd_is_closed_soon, setup, teardown),
        cmocka_unit_test_setup_teardown(test_branch_trees__branches_come_and_go_beneath_requests,
                                        setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
