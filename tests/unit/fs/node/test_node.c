/* Several nodes in one process: they share nothing but what they are given. */
#include <dirent.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/problems.h"
#include "fs/node/node.h"
#include "fs/node/shared_resources.h"
#include "fs/store/layer/block_cache.h"
#include "fs/store/space/reserve.h"
#include "fs/store/store_impl.h"
#include "fs/volume/space/space_grants.h"
#include "fs/volume/volume_follow.h"
#include "fs/volume/volume_impl.h"
#include "tests/lib/held_port.h"

struct fixture {
    char dir[64];
    struct pfs_mount_options opt[2];
    struct pfs_node_config config[2];
    struct pfs_node *node[2];
    unsigned n_fds;
};

static unsigned count_entries(const char *path)
{
    DIR *dir = opendir(path);
    unsigned n = 0;

    assert_non_null(dir);
    while (readdir(dir))
        n++;
    closedir(dir);
    return n;
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    assert_non_null(f);
    strcpy(f->dir, "/tmp/pagefs-node-XXXXXX");
    assert_non_null(mkdtemp(f->dir));
    f->n_fds = count_entries("/proc/self/fd");
    for (int i = 0; i < 2; i++) {
        pfs_mount_options_init(&f->opt[i]);
        assert_true(asprintf(&f->opt[i].volume, "%s/%d", f->dir, i) > 0);
        assert_int_equal(pfs_volume_dir_create(f->opt[i].volume, PFS_PAGE_SIZE_DEFAULT), 0);
        f->config[i].opt = &f->opt[i];
    }
    *state = f;
    return 0;
}

/* The sanitizers look for memory and threads that are left. */
static int teardown(void **state)
{
    struct fixture *f = *state;
    struct pfs_io *io;

    for (int i = 0; i < 2; i++) {
        assert_int_equal(pfs_node_close(f->node[i]), 0);
        pfs_mount_options_release(&f->opt[i]);
    }
    assert_int_equal(count_entries("/proc/self/fd"), f->n_fds);
    assert_int_equal(pfs_io_posix_create("/tmp", &io), 0);
    assert_int_equal(pfs_io_remove_tree(io, f->dir + strlen("/tmp/")), 0);
    io->ops->destroy(io);
    free(f);
    return 0;
}

static void open_both(struct fixture *f)
{
    for (int i = 0; i < 2; i++)
        assert_int_equal(pfs_node_open(&f->config[i], PFS_NODE_EMBEDDED, &f->node[i]), 0);
}

/* Make a directory in the root of the first branch, or look it up. */
static int in_root(struct pfs_node *node, const char *name, bool make)
{
    struct pfs_tree_config config = {.branch_id = 1,
                                     .name_seed = pfs_volume_dir_info(node->volume_dir)->name_seed};
    struct pfs_tree *tree;
    struct pfs_attr attr;
    int err;

    assert_int_equal(pfs_volume_branch(node->volume, 1, &config.store), 0);
    assert_int_equal(pfs_tree_open(&config, &tree), 0);
    err = make ? pfs_tree_mkdir(tree, PFS_ROOT_INO, name, 0755, &(struct pfs_cred){0}, &attr)
               : pfs_tree_lookup(tree, PFS_ROOT_INO, name, &attr);
    pfs_tree_close(tree);
    pfs_volume_put(node->volume, config.store);
    return err;
}

static void note_kind(void *kinds, enum pfs_problem_kind kind, unsigned count, uint64_t lasts_ns,
                      const char *text)
{
    (void)count, (void)lasts_ns, (void)text;
    *(unsigned *)kinds |= 1u << kind;
}

static bool journal_has_failed(struct pfs_problems *list)
{
    unsigned kinds = 0;

    pfs_problems_each(list, note_kind, &kinds);
    return kinds & 1u << PFS_PROBLEM_JOURNAL;
}

/* No file can be written while the limit is 0. */
static void break_journal(struct pfs_node *node)
{
    struct rlimit limit;
    int err;

    assert_int_equal(in_root(node, "saved", true), 0);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &limit), 0);
    signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){0, limit.rlim_max}), 0);
    err = in_root(node, "refused", true);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
    assert_int_not_equal(err, 0);
}

static void test_node__a_problem_belongs_to_one_node_and_role(void **state)
{
    struct fixture *f = *state;

    open_both(f);
    break_journal(f->node[0]);
    assert_true(journal_has_failed(f->node[0]->problems));
    assert_false(journal_has_failed(f->node[1]->problems));
    assert_int_equal(in_root(f->node[1], "fine", true), 0);

    assert_int_not_equal(pfs_node_become(f->node[0], PFS_NODE_READER), 0); /* it can't be saved */
    assert_int_equal(f->node[0]->role, PFS_NODE_CLOSED);
    assert_int_equal(pfs_node_become(f->node[0], PFS_NODE_EMBEDDED), 0);
    assert_false(journal_has_failed(f->node[0]->problems));
    assert_int_equal(in_root(f->node[0], "again", true), 0);
}

static void test_node__changes_its_role(void **state)
{
    struct fixture *f = *state;
    struct pfs_node *node, *other;

    open_both(f);
    node = f->node[0];
    assert_int_equal(in_root(node, "a", true), 0);
    assert_int_equal(pfs_node_become(node, PFS_NODE_READER), 0);
    assert_int_equal(in_root(node, "a", false), 0);
    assert_int_equal(in_root(node, "b", true), PFS_EROFS);
    assert_int_equal(in_root(f->node[1], "a", false), PFS_ENOENT);

    /* Readers share a volume. */
    assert_int_equal(pfs_node_open_dir(f->opt[0].volume, NULL, NULL, false, &other), 0);
    assert_int_equal(in_root(other, "a", false), 0);
    assert_int_equal(pfs_node_close(other), 0);

    assert_int_equal(pfs_mount_options_add(&f->opt[0], "listen=127.0.0.1:0", false), 0);
    assert_int_equal(pfs_node_become(node, PFS_NODE_OWNER), 0);
    assert_non_null(node->pageserver);
    assert_int_equal(in_root(node, "b", true), 0);
    pfs_node_stop(node);
    assert_int_equal(pfs_node_wait(node), 0);
    assert_int_equal(pfs_node_become(node, PFS_NODE_READER), PFS_ECANCELED);
}

static void test_node__two_share_a_cache_and_a_list(void **state)
{
    struct fixture *f = *state;
    struct pfs_resources *resources;
    struct pfs_problems *list;

    assert_int_equal(pfs_resources_create(&f->opt[0], f->dir, &resources), 0);
    assert_int_equal(pfs_problems_create(&list), 0);
    for (int i = 0; i < 2; i++) {
        f->config[i].resources = resources;
        f->config[i].problems = list;
    }
    open_both(f);
    for (int i = 0; i < 2; i++) {
        struct pfs_store *store;

        assert_int_equal(in_root(f->node[i], i ? "b" : "a", true), 0);
        assert_int_equal(pfs_volume_branch(f->node[i]->volume, 1, &store), 0);
        assert_int_equal(pfs_store_flush(store), 0);
        pfs_volume_put(f->node[i]->volume, store);
        assert_int_equal(in_root(f->node[i], i ? "b" : "a", false), 0);
        assert_int_equal(in_root(f->node[i], i ? "a" : "b", false), PFS_ENOENT);
    }
    break_journal(f->node[1]);
    assert_true(journal_has_failed(list));
    assert_int_equal(pfs_node_become(f->node[0], PFS_NODE_CLOSED), 0);
    assert_true(journal_has_failed(list));
    assert_int_not_equal(pfs_node_become(f->node[1], PFS_NODE_CLOSED), 0);
    pfs_problems_destroy(list);
    pfs_resources_destroy(resources);
}

static void *merge_until_stopped(void *reserve)
{
    struct pfs_reserve *r = reserve;

    while (!r->claimed)
        usleep(1000);
    pfs_reserve_merge_ends(r);
    return NULL;
}

/* Ask for room for one record while a merge runs. Returns whether that was stopped. */
static bool stops_a_merge(struct pfs_space_grants *grants, struct pfs_reserve *r, bool full)
{
    static struct pfs_space_request request = {.since = 1, .head = 1, .needs_bytes = 8192};
    struct pfs_space space;
    pthread_t thread;
    bool stopped;

    pfs_reserve_merge_begins(r);
    assert_int_equal(pthread_create(&thread, NULL, merge_until_stopped, r), 0);
    for (unsigned i = 0; i == 0 || (full && !space.full && i < 60000); i++) {
        usleep(1000); /* the disk isn't called full before an attempt to reclaim space */
        request.number++;
        assert_int_equal(pfs_space_grants_ask(grants, 1, &request, &space), 0);
    }
    assert_int_equal(space.full, full);
    stopped = !pfs_reserve_claim(r);
    pthread_join(thread, NULL);
    return stopped;
}

static void promise_elsewhere(struct pfs_reserve *r, uint64_t bytes)
{
    assert_int_equal(pfs_disk_accounts_set(&r->promised, ".", (struct pfs_disk_balance){bytes, 1}),
                     0);
}

/* A store of another volume has removed journal files, but still has them open. */
static void is_not_full_while_freeing(struct pfs_volume *vol, struct pfs_space_grants *grants)
{
    struct pfs_reserve *r = pfs_volume_dir_reserve(vol->config.volume_dir);
    static const _Atomic pfs_lsn lsn = 1;
    struct pfs_reserve_store other = {.head = &lsn, .flushed = &lsn, .removals = 1};
    struct pfs_store *store;

    assert_int_equal(pfs_volume_branch(vol, 1, &store), 0);
    other.upkeep = &store->upkeep;
    pfs_reserve_join(r, &other);
    promise_elsewhere(r, UINT64_C(1) << 55);
    (void)stops_a_merge(grants, r, false);
    other.closed = 1;
    (void)stops_a_merge(grants, r, true);
    promise_elsewhere(r, 0);
    pfs_reserve_leave(r, &other);
    pfs_volume_put(vol, store);
}

static void test_node__a_volume_that_stays_full_lets_others_merge(void **state)
{
    struct fixture *f = *state;
    struct pfs_space_grants *grants;
    struct pfs_resources *resources;
    struct pfs_reserve *r;

    assert_int_equal(pfs_resources_create(&f->opt[0], f->dir, &resources), 0);
    f->config[0].resources = resources;
    open_both(f);
    r = pfs_volume_dir_reserve(f->node[0]->volume_dir);
    f->node[0]->volume->config.role = PFS_AS_OWNER; /* grants have limits, without safekeepers */
    assert_int_equal(pfs_space_grants_create(f->node[0]->volume, &grants), 0);
    for (int i = 0; i < 2; i++) {
        promise_elsewhere(r, UINT64_C(1) << 55);
        assert_true(stops_a_merge(grants, r, true));
        assert_false(stops_a_merge(grants, r, true));
        promise_elsewhere(r, 0);
        assert_false(stops_a_merge(grants, r, false));
    }
    is_not_full_while_freeing(f->node[0]->volume, grants);
    pfs_space_grants_destroy(grants);
    f->node[0]->volume->config.role = PFS_AS_EMBEDDED;
    assert_int_equal(pfs_node_become(f->node[0], PFS_NODE_CLOSED), 0);
    pfs_resources_destroy(resources);
}

/* Promise a writer the journal up to the end of the branch, as if none of it had arrived. That is
 * what the grants believe while this process writes the store itself. Closing the store then shows
 * them that all of it is applied. */
static struct pfs_space_grants *promise_what_then_arrives(struct pfs_node *node)
{
    struct pfs_space_request request = {.since = 1, .number = 1};
    struct pfs_space_grants *grants;
    struct pfs_store *store;
    struct pfs_space space;

    assert_int_equal(in_root(node, "written", true), 0);
    assert_int_equal(pfs_volume_branch(node->volume, 1, &store), 0);
    request.head = pfs_store_head(store);
    node->volume->config.role = PFS_AS_OWNER;
    assert_int_equal(pfs_space_grants_create(node->volume, &grants), 0);
    assert_int_equal(pfs_space_grants_ask(grants, 1, &request, &space), 0);
    request.number++;
    request.leaves = true;
    assert_int_equal(pfs_space_grants_ask(grants, 1, &request, &space), 0);
    node->volume->config.role = PFS_AS_EMBEDDED;
    pfs_volume_put(node->volume, store);
    assert_int_equal(pfs_entries_close_idle(node->volume, true), 0);
    return grants;
}

/* What the first volume has promised. */
static uint64_t promised_by_first(struct fixture *f)
{
    const struct pfs_reserve *r = pfs_volume_dir_reserve(f->node[0]->volume_dir);

    return pfs_disk_accounts_others(&r->promised, f->opt[1].volume).bytes;
}

static struct pfs_resources *open_both_on_one_disk(struct fixture *f)
{
    struct pfs_resources *resources;

    assert_int_equal(pfs_resources_create(&f->opt[0], f->dir, &resources), 0);
    f->config[0].resources = f->config[1].resources = resources;
    open_both(f);
    return resources;
}

static void close_both(struct fixture *f, struct pfs_resources *resources)
{
    for (int i = 0; i < 2; i++)
        assert_int_equal(pfs_node_become(f->node[i], PFS_NODE_CLOSED), 0);
    pfs_resources_destroy(resources);
}

/* The second volume answers a request on a disk where nothing fits. */
static void check_that_it_settles_its_neighbour(struct fixture *f, bool scarce,
                                                const struct pfs_space_request *request)
{
    struct pfs_resources *resources = open_both_on_one_disk(f);
    struct pfs_space_grants *first = promise_what_then_arrives(f->node[0]), *second;
    struct pfs_reserve *r = pfs_volume_dir_reserve(f->node[0]->volume_dir);
    struct pfs_space space;

    assert_true(promised_by_first(f) > 0);
    f->node[1]->volume->config.role = PFS_AS_OWNER;
    assert_int_equal(pfs_space_grants_create(f->node[1]->volume, &second), 0);
    promise_elsewhere(r, UINT64_C(1) << 55);
    r->scarce = scarce;
    assert_int_equal(pfs_space_grants_ask(second, 1, request, &space), 0);
    promise_elsewhere(r, 0);
    assert_int_equal(promised_by_first(f), 0);

    pfs_space_grants_destroy(first);
    pfs_space_grants_destroy(second);
    f->node[1]->volume->config.role = PFS_AS_EMBEDDED;
    close_both(f, resources);
}

static void test_node__a_refusal_does_not_count_what_a_neighbour_has_applied(void **state)
{
    const struct pfs_space_request record = {.since = 1, .head = 1, .needs_bytes = 8192};

    check_that_it_settles_its_neighbour(*state, false, &record);
}

static void test_node__low_space_is_shown_without_what_a_neighbour_has_applied(void **state)
{
    const struct pfs_space_request only_sizes = {0};

    check_that_it_settles_its_neighbour(*state, true, &only_sizes);
}

static void test_node__a_volume_that_closes_leaves_no_promise_that_is_applied(void **state)
{
    struct fixture *f = *state;
    struct pfs_resources *resources = open_both_on_one_disk(f);
    struct pfs_space_grants *grants = promise_what_then_arrives(f->node[0]);

    assert_true(promised_by_first(f) > 0);
    pfs_space_grants_destroy(grants);
    assert_int_equal(promised_by_first(f), 0);

    /* A pageserver that starts finds the same. */
    assert_int_equal(pfs_space_grants_count_all(pfs_volume_dir_reserve(f->node[0]->volume_dir)), 0);
    assert_int_equal(promised_by_first(f), 0);
    close_both(f, resources);
}

static atomic_bool has_asked_enough;

static void *ask_what_is_applied(void *vol)
{
    for (int i = 0; i < 200000; i++)
        (void)pfs_volume_applied(vol, 1);
    has_asked_enough = true;
    return NULL;
}

/* A branch with a reference can't be deleted or reset, and a neighbour may ask at any time. */
static void test_node__asking_what_is_applied_does_not_use_the_branch(void **state)
{
    struct fixture *f = *state;
    struct pfs_volume *vol;
    pthread_t thread;
    bool used = false;

    open_both(f);
    vol = f->node[0]->volume;
    assert_int_equal(in_root(f->node[0], "written", true), 0);
    pfs_volume_stop(vol); /* its chores take references, too */
    assert_int_equal(pthread_create(&thread, NULL, ask_what_is_applied, vol), 0);
    while (!has_asked_enough) {
        pthread_mutex_lock(&vol->mu);
        used |= pfs_entry_find_open(vol, 1)->refs > 0;
        pthread_mutex_unlock(&vol->mu);
    }
    pthread_join(thread, NULL);
    assert_false(used);
}

static struct pfs_node *waiting_node;

/* The node says for whom it waits only while it does. */
static void stop_when_told(const char *fmt, ...)
{
    if (strstr(fmt, "waiting for a quorum"))
        pfs_node_stop(waiting_node);
}

static void test_node__a_stop_ends_the_wait_for_safekeepers(void **state)
{
    struct fixture *f = *state;
    struct pfs_members members = {.n = 1, .at = {{.node = {1, 1}}}};
    struct pfs_node *command;
    char address[64];
    const int port = hold_port(address);

    strcpy(members.at[0].address, address);
    assert_int_equal(pfs_node_open_dir(f->opt[0].volume, NULL, NULL, true, &command), 0);
    assert_int_equal(pfs_volume_set_safekeepers(command->volume, &members, NULL), 0);
    assert_int_equal(pfs_node_close(command), 0);
    f->config[0].tell = stop_when_told;
    assert_int_equal(pfs_node_open(&f->config[0], PFS_NODE_CLOSED, &f->node[0]), 0);
    waiting_node = f->node[0];
    assert_int_equal(pfs_node_become(f->node[0], PFS_NODE_EMBEDDED), PFS_ECANCELED);
    close(port);
}

#define TEST(name) cmocka_unit_test_setup_teardown(test_node__##name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_problem_belongs_to_one_node_and_role),
        TEST(changes_its_role),
        TEST(two_share_a_cache_and_a_list),
        TEST(a_volume_that_stays_full_lets_others_merge),
        TEST(a_refusal_does_not_count_what_a_neighbour_has_applied),
        TEST(low_space_is_shown_without_what_a_neighbour_has_applied),
        TEST(a_volume_that_closes_leaves_no_promise_that_is_applied),
        TEST(asking_what_is_applied_does_not_use_the_branch),
        TEST(a_stop_ends_the_wait_for_safekeepers),
    };

    return cmocka_run_group_tests_name("node", tests, NULL, NULL);
}
