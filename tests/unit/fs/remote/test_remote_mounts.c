/* Mounts of a volume in object storage that begin while something is wrong: the store doesn't
 * answer (option offline), or does no more; a branch is damaged here. And readers that follow a
 * writer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <utime.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "fs/layout/hot_layers.h"
#include "fs/publish/publish_impl.h"
#include "fs/remote/remote_impl.h"
#include "tests/lib/faultstore.h"
#include "tests/lib/history_fixture.h"
#include "tests/lib/remote_machine.h"

#define MAIN 1

struct fixture {
    char top[64], cache[80];
    struct pfs_objstore *store;
    struct machine a, b;
    bool takeover; /* who starts puts the other out */
};

static int start(struct fixture *f, struct machine *m, bool offline)
{
    const struct pfs_remote_config how = {.url = f->store->url,
                                          .store = m->store,
                                          .cache_dir = f->cache,
                                          .cache_bytes = 1 << 20,
                                          .interval_ns = UINT64_MAX,
                                          .takeover = f->takeover,
                                          .offline = offline};

    return machine_start(m, &how);
}

static struct hist *hist_of(const struct machine *m)
{
    static struct hist x;

    x = (struct hist){.volume = m->volume};
    return &x;
}

static int send(struct machine *m)
{
    struct pfs_remote_branches *remote_branches = pfs_remote_branches(m->remote);

    return remote_branches->settle(remote_branches, MAIN);
}

static void begin(struct fixture *f, struct machine *m, const char *name)
{
    snprintf(m->dir, sizeof(m->dir), "%s/%s", f->top, name);
    m->store = faultstore_create(f->store, 1);
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));
    char store[80];

    snprintf(f->top, sizeof(f->top), "/tmp/pagefs-mounts.XXXXXX");
    assert_non_null(mkdtemp(f->top));
    snprintf(f->cache, sizeof(f->cache), "%s/cache", f->top);
    snprintf(store, sizeof(store), "%s/store", f->top);
    assert_int_equal(mkdir(store, 0700), 0);
    assert_int_equal(pfs_objstore_open(store, NULL, &f->store), 0);
    machine_make_volume(f->store, false);
    begin(f, &f->a, "a");
    begin(f, &f->b, "b");
    /* A machine that has written to it, and left. */
    assert_int_equal(start(f, &f->a, false), 0);
    assert_int_equal(hist_create(hist_of(&f->a), "dev", "main"), 0);
    hist_write(hist_of(&f->a), hist_id(hist_of(&f->a), "dev"), 5, 1);
    machine_leave(&f->a);
    faultstore_cut(f->a.store, true);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    char command[96];

    pfs_objstore_close(f->a.store);
    pfs_objstore_close(f->b.store);
    pfs_objstore_close(f->store);
    snprintf(command, sizeof(command), "rm -rf %s", f->top);
    free(f);
    return system(command);
}

static void test_remote_mounts__only_where_it_was_written_last(void **state)
{
    struct fixture *f = *state;

    assert_int_equal(start(f, &f->a, false), PFS_EIO);
    faultstore_cut(f->b.store, true);
    assert_int_equal(start(f, &f->b, true), PFS_EIO);
    assert_int_equal(start(f, &f->a, true), 0);
    assert_int_equal(send(&f->a), PFS_EIO);
    machine_leave(&f->a);
}

/* Nobody had the time to ask again. */
static void test_remote_mounts__sent_when_it_is_unmounted(void **state)
{
    struct fixture *f = *state;

    assert_int_equal(start(f, &f->a, true), 0);
    hist_write(hist_of(&f->a), MAIN, 5, 2);
    faultstore_cut(f->a.store, false);
    machine_leave(&f->a);
    assert_int_equal(start(f, &f->b, false), 0);
    hist_check(hist_of(&f->b), MAIN, 5, 2);
    machine_leave(&f->b);
}

/* The store answers, and the machine crashes before it has a branch that nobody opens later. */
static void test_remote_mounts__a_crash_before_all_is_sent(void **state)
{
    struct fixture *f = *state;
    uint32_t dev;

    assert_int_equal(start(f, &f->a, true), 0);
    dev = hist_id(hist_of(&f->a), "dev");
    hist_write(hist_of(&f->a), dev, 5, 2);
    faultstore_cut(f->a.store, false);
    pfs_failpoint_set("publish-begins", 1, PFS_EIO);
    assert_int_equal(send(&f->a), PFS_EIO);
    assert_true(pfs_failpoint_met());
    pfs_failpoint_set(NULL, 0, 0);
    machine_crash(&f->a);
    assert_int_equal(start(f, &f->a, false), 0);
    hist_write(hist_of(&f->a), MAIN, 5, 3);
    machine_leave(&f->a);
    assert_int_equal(start(f, &f->b, false), 0);
    hist_check(hist_of(&f->b), dev, 5, 2);
    hist_check(hist_of(&f->b), MAIN, 5, 3);
    machine_leave(&f->b);
}

static void test_remote_mounts__another_has_written(void **state)
{
    struct fixture *f = *state;

    assert_int_equal(start(f, &f->a, true), 0);
    hist_write(hist_of(&f->a), MAIN, 5, 2);
    assert_int_equal(start(f, &f->b, false), 0);
    hist_write(hist_of(&f->b), MAIN, 5, 3);
    machine_leave(&f->b);
    faultstore_cut(f->a.store, false);
    assert_int_equal(send(&f->a), PFS_EFENCED);
    assert_int_equal(hist_create(hist_of(&f->a), "late", "main"), PFS_EFENCED);
    machine_leave(&f->a);
    faultstore_cut(f->a.store, true);
    assert_int_equal(start(f, &f->a, true), PFS_EIO); /* it knows that it isn't the last */
    faultstore_cut(f->a.store, false);
    assert_int_equal(start(f, &f->a, true), 0);
    hist_check(hist_of(&f->a), MAIN, 5, 3);
    machine_leave(&f->a);
}

/* What fails behind the moment in which the volume is ours keeps nobody else out. */
static void test_remote_mounts__one_that_fails_gives_it_back(void **state)
{
    struct fixture *f = *state;

    static const char *const steps[] = {"home-owned", "home-renamed", "home-renamed"};

    faultstore_cut(f->a.store, false);
    for (unsigned i = 0; i < 3; i++) {
        pfs_failpoint_set(steps[i], 1, PFS_EIO);
        assert_int_equal(start(f, &f->a, false), PFS_EIO);
        assert_true(pfs_failpoint_met());
        pfs_failpoint_set(NULL, 0, 0);
    }
    assert_int_equal(start(f, &f->b, false), 0);
    machine_leave(&f->b);
}

/* But what it has and the store hasn't isn't lost by that. */
static void test_remote_mounts__one_that_fails_keeps_what_is_unsent(void **state)
{
    struct fixture *f = *state;

    faultstore_cut(f->a.store, false);
    assert_int_equal(start(f, &f->a, false), 0);
    hist_write(hist_of(&f->a), MAIN, 5, 2);
    machine_crash(&f->a);
    pfs_failpoint_set("home-owned", 1, PFS_EIO);
    assert_int_equal(start(f, &f->a, false), PFS_EIO);
    pfs_failpoint_set(NULL, 0, 0);
    assert_int_equal(start(f, &f->b, false), PFS_EBUSY);
    assert_int_equal(start(f, &f->a, false), 0);
    hist_check(hist_of(&f->a), MAIN, 5, 2);
    machine_leave(&f->a);
}

/* A branch that was made and never sent, and whose manifest was lost since. Returns its id. */
static uint32_t leave_a_damaged_branch(struct fixture *f)
{
    char name[160];
    uint32_t id;

    faultstore_cut(f->a.store, false);
    assert_int_equal(start(f, &f->a, false), 0);
    assert_int_equal(hist_create(hist_of(&f->a), "bad", "main"), 0);
    id = hist_id(hist_of(&f->a), "bad");
    hist_write(hist_of(&f->a), id, 5, 7);
    machine_crash(&f->a);
    snprintf(name, sizeof(name), "%s/branches/%u/manifest", f->a.dir, (unsigned)id);
    assert_int_equal(truncate(name, 10), 0);
    return id;
}

static bool is_here(const struct machine *m, uint32_t branch)
{
    char name[160];

    snprintf(name, sizeof(name), "%s/branches/%u", m->dir, (unsigned)branch);
    return access(name, F_OK) == 0;
}

static void into_layers(struct machine *m, uint32_t branch)
{
    struct pfs_store *store;

    assert_int_equal(pfs_volume_branch(m->volume, branch, &store), 0);
    assert_int_equal(pfs_store_flush(store), 0);
    assert_int_equal(pfs_store_compact(store, PFS_COMPACT_FULL, NULL, NULL), 0);
    pfs_volume_put(m->volume, store);
}

/* The others are sent all the same, also what is in layers that the root can't name. */
static void test_remote_mounts__a_damaged_branch_holds_up_nobody(void **state)
{
    struct fixture *f = *state;

    leave_a_damaged_branch(f);
    assert_int_equal(start(f, &f->a, false), 0);
    for (unsigned i = 2; i < 5; i++) {
        hist_write(hist_of(&f->a), MAIN, 5, i);
        into_layers(&f->a, MAIN);
        assert_int_equal(send(&f->a), 0);
    }
    machine_crash(&f->a);
    f->takeover = true;
    assert_int_equal(start(f, &f->b, false), 0);
    hist_check(hist_of(&f->b), MAIN, 5, 4);
    machine_leave(&f->b);
}

/* Nothing leaves this disk whose layers the root doesn't name; and when the branch is deleted all
 * is as it should be. */
static void test_remote_mounts__a_damaged_branch_is_deleted(void **state)
{
    struct fixture *f = *state;
    uint32_t dev;

    leave_a_damaged_branch(f);
    assert_int_equal(start(f, &f->a, false), 0);
    dev = hist_id(hist_of(&f->a), "dev");
    hist_write(hist_of(&f->a), dev, 5, 2);
    into_layers(&f->a, dev);
    assert_int_equal(pfs_branch_archive(f->a.volume, "dev"), PFS_EBUSY);
    assert_true(is_here(&f->a, dev));
    assert_int_equal(pfs_branch_delete(f->a.volume, "bad"), 0);
    assert_int_equal(pfs_branch_archive(f->a.volume, "dev"), 0);
    assert_false(is_here(&f->a, dev));
    hist_check(hist_of(&f->a), dev, 5, 2);
    machine_leave(&f->a);
    assert_int_equal(start(f, &f->b, false), 0);
    hist_check(hist_of(&f->b), dev, 5, 2);
    machine_leave(&f->b);
}

/* Two stand by for a third, which is gone. The slower one must not put out the faster one. */
static void test_remote_mounts__one_of_two_takes_over(void **state)
{
    struct fixture *f = *state;
    const struct pfs_remote_config standby = {.url = f->store->url,
                                              .store = f->b.store,
                                              .dir = f->b.dir,
                                              .cache_dir = f->cache,
                                              .cache_bytes = 1 << 20,
                                              .takeover = true,
                                              .standby = true};
    struct pfs_remote *slower;
    struct pfs_volume_dir *volume_dir;

    assert_int_equal(pfs_remote_open(&standby, &slower), 0);
    faultstore_cut(f->a.store, false);
    assert_int_equal(start(f, &f->a, false), 0);
    assert_int_equal(pfs_remote_volume(slower, 0, -1, &volume_dir), PFS_EFENCED);
    pfs_remote_close(slower);
    hist_write(hist_of(&f->a), MAIN, 5, 2);
    assert_int_equal(send(&f->a), 0);
    machine_leave(&f->a);
}

/* --- a reader that follows, like a pageserver that stands by ---------------------------------- */

static void ignore(void *ctx, uint32_t branch)
{
    (void)ctx, (void)branch;
}

static uint64_t leased(struct fixture *f)
{
    uint64_t sequence;

    assert_int_equal(pfs_lease_oldest(f->store, NULL, pfs_wall_ns(), &sequence), 0);
    return sequence;
}

static void await_lease(struct fixture *f, uint64_t sequence)
{
    for (unsigned i = 0; i < 6000 && leased(f) != sequence; i++)
        usleep(10000);
    assert_int_equal(leased(f), sequence);
}

/* Machine a writes a layer, and b looks at the root. Returns its sequence. */
static uint64_t write_and_follow(struct fixture *f, uint64_t value, bool merge)
{
    struct pfs_store *store;

    hist_write(hist_of(&f->a), MAIN, 5, value);
    assert_int_equal(pfs_volume_branch(f->a.volume, MAIN, &store), 0);
    assert_int_equal(pfs_store_flush(store), 0);
    if (merge)
        assert_int_equal(pfs_store_compact(store, PFS_COMPACT_FULL, NULL, NULL), 0);
    pfs_volume_put(f->a.volume, store);
    assert_int_equal(send(&f->a), 0);
    assert_int_equal(pfs_remote_refresh(f->b.remote, f->b.volume, ignore, NULL), 0);
    return f->b.remote->root.sequence;
}

static void start_both(struct fixture *f)
{
    const struct pfs_remote_config how = {.url = f->store->url,
                                          .store = f->b.store,
                                          .cache_dir = f->cache,
                                          .cache_bytes = 1 << 30,
                                          .readonly = true};

    faultstore_cut(f->a.store, false);
    assert_int_equal(start(f, &f->a, false), 0);
    assert_int_equal(machine_start(&f->b, &how), 0);
}

static void test_remote_mounts__a_lease_follows_until_a_layer_goes(void **state)
{
    struct fixture *f = *state;
    uint64_t sequence;

    start_both(f);
    await_lease(f, write_and_follow(f, 1, false));
    sequence = write_and_follow(f, 2, false);
    await_lease(f, sequence);
    hist_check_at(hist_of(&f->b), MAIN, PFS_LSN_MAX, 5, 2);
    assert_true(write_and_follow(f, 3, true) > sequence);
    (void)write_and_follow(f, 4, false);
    assert_false(pfs_remote_is_old(f->b.remote));
    f->b.remote->outdated_ns -= pfs_remote_garbage_ns();
    assert_true(pfs_remote_is_old(f->b.remote));
    assert_int_equal(leased(f), sequence);
    machine_leave(&f->b);
    assert_int_equal(leased(f), UINT64_MAX);
    machine_leave(&f->a);
}

static void test_remote_mounts__a_lease_that_ends_as_it_moves_is_gone(void **state)
{
    struct fixture *f = *state;
    struct pfs_lease *lease;
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root root;

    assert_int_equal(pfs_root_get(f->store, NULL, &root, etag), 0);
    for (unsigned i = 0; i < 40; i++) {
        assert_int_equal(pfs_lease_take(f->store, &root, etag, NULL, &lease), 0);
        pfs_lease_advance(lease, root.sequence + 1);
        await_lease(f, root.sequence + 1);
        pfs_lease_advance(lease, root.sequence + 2);
        usleep(i * 25); /* to end at each of its steps */
        pfs_lease_end(lease);
        assert_int_equal(leased(f), UINT64_MAX);
    }
    pfs_root_release(&root);
}

/* Just before the reader's lease arrives, the writer replaces its layers and removes the old. */
static void overtake_lease(void *ctx, const char *what, const char *name)
{
    struct fixture *f = ctx;
    struct pfs_store *store;
    uint64_t removed;

    (void)what;
    if (strncmp(name, "readers/", 8) != 0)
        return;
    faultstore_on_request(f->b.store, NULL, NULL);
    hist_write(hist_of(&f->a), MAIN, 5, 77);
    assert_int_equal(pfs_volume_branch(f->a.volume, MAIN, &store), 0);
    assert_int_equal(pfs_store_flush(store), 0);
    assert_int_equal(pfs_store_compact(store, PFS_COMPACT_FULL, NULL, NULL), 0);
    pfs_volume_put(f->a.volume, store);
    assert_int_equal(pfs_publish_collect(f->a.remote->publisher, true, &removed), 0);
}

static void test_remote_mounts__a_reader_reads_the_root_after_its_lease(void **state)
{
    struct fixture *f = *state;

    faultstore_on_request(f->b.store, overtake_lease, f);
    start_both(f);
    assert_true(leased(f) <= f->b.remote->root.sequence);
    hist_check_at(hist_of(&f->b), MAIN, PFS_LSN_MAX, 5, 77);
    machine_leave(&f->b);
    machine_leave(&f->a);
}

static void test_remote_mounts__a_reader_goes_on_without_a_lease(void **state)
{
    struct fixture *f = *state;

    faultstore_at(f->b.store, 1, "readers/", FAULTSTORE_REFUSED);
    start_both(f);
    assert_true(faultstore_met(f->b.store));
    machine_leave(&f->b);
    machine_leave(&f->a);
}

static int age(void *top, const char *name, const struct pfs_obj_info *info)
{
    char path[400];

    (void)info;
    snprintf(path, sizeof(path), "%s/store/%s", (const char *)top, name);
    return utime(path, &(struct utimbuf){.modtime = 1000000000});
}

/* What a crash has left is removed, and nothing that the reader's root refers to. */
static void test_remote_mounts__a_reader_that_lags_prevents_no_sweep(void **state)
{
    struct fixture *f = *state;
    struct pfs_remote_branches *remote_branches;
    char tag[PFS_TAG_MAX], name[PFS_OBJ_NAME_SIZE], manifest[PFS_OBJ_NAME_SIZE];
    struct pfs_obj_info info;
    uint64_t removed;

    start_both(f);
    await_lease(f, write_and_follow(f, 1, false));
    pfs_object_manifest(manifest, MAIN, pfs_root_find(&f->b.remote->root, MAIN)->manifest);
    (void)write_and_follow(f, 2, true);
    assert_int_equal(pfs_tag_make(tag, 1), 0);
    pfs_object_refs(name, tag);
    assert_int_equal(pfs_obj_put(f->store, NULL, name, "", 0, PFS_OBJ_ALWAYS, NULL, NULL), 0);
    assert_int_equal(age(f->top, name, NULL), 0);
    assert_int_equal(pfs_obj_list(f->store, NULL, "branches/1/", "", age, f->top), 0);
    f->a.remote->publisher->inherited_ns = 1; /* the crash was long ago */
    remote_branches = pfs_remote_branches(f->a.remote);
    assert_int_equal(remote_branches->collect(remote_branches, false, &removed), 0);
    assert_int_equal(pfs_obj_head(f->store, NULL, name, &info), PFS_ENOENT);
    assert_int_equal(pfs_obj_head(f->store, NULL, manifest, &info), 0);
    machine_leave(&f->b);
    machine_leave(&f->a);
}

/* The task that makes rounds may look at the layers before the other one has read the manifest. */
static void test_remote_mounts__reads_before_the_first_round_count(void **state)
{
    static unsigned char page[8192];
    const struct pfs_entry zeros = {.key = pfs_key(PFS_KEY_PAGE, 1, 0), .kind = PFS_KIND_ZERO};
    const struct pfs_obj_call call = {0};
    struct fixture *f = *state;
    struct pfs_page_version version;
    struct pfs_hot_layers hot;
    struct pfs_store *store;
    pfs_lsn lsn;

    assert_int_equal(start(f, &f->b, false), 0);
    assert_int_equal(pfs_volume_branch(f->b.volume, MAIN, &store), 0);
    assert_int_equal(pfs_store_commit(store, PFS_OP_WRITE, &zeros, 1, &lsn), 0);
    assert_int_equal(pfs_store_flush(store), 0);
    pfs_volume_put(f->b.volume, store);
    machine_leave(&f->b);

    assert_int_equal(start(f, &f->b, false), 0);
    assert_int_equal(pfs_volume_branch(f->b.volume, MAIN, &store), 0);
    assert_int_equal(pfs_store_read_page(store, 1, 0, lsn, page, &version), 0);
    pfs_volume_put(f->b.volume, store);
    assert_int_equal(pfs_pub_round(f->b.remote->publisher, false, false), 0);
    pfs_pub_take_heat(f->b.remote->publisher);
    machine_leave(&f->b);
    assert_int_equal(pfs_hot_get(f->store, &call, &hot), 0);
    assert_int_equal(hot.n, 1);
    free(hot.at);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(test_remote_mounts__##name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(only_where_it_was_written_last),
        TEST(sent_when_it_is_unmounted),
        TEST(a_crash_before_all_is_sent),
        TEST(another_has_written),
        TEST(one_that_fails_gives_it_back),
        TEST(one_that_fails_keeps_what_is_unsent),
        TEST(a_damaged_branch_holds_up_nobody),
        TEST(a_damaged_branch_is_deleted),
        TEST(one_of_two_takes_over),
        TEST(a_lease_follows_until_a_layer_goes),
        TEST(a_lease_that_ends_as_it_moves_is_gone),
        TEST(a_reader_reads_the_root_after_its_lease),
        TEST(a_reader_goes_on_without_a_lease),
        TEST(a_reader_that_lags_prevents_no_sweep),
        TEST(reads_before_the_first_round_count),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests_name("remote mounts", tests, NULL, NULL);
}
