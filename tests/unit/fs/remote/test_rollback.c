/* A store that goes back in time: under a mount, between two mounts, and at each request. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/log.h"
#include "fs/layout/generations.h"
#include "fs/remote/remote_impl.h"
#include "fs/repair/recover.h"
#include "tests/lib/faultstore.h"
#include "tests/lib/history_fixture.h"
#include "tests/lib/remote_machine.h"
#include "tests/lib/remote_objects.h"

#define MAIN 1
#define KEYS 5

struct fixture {
    char top[64];
    struct pfs_objstore *store;
    struct machine a, b;
    bool offline;       /* the option */
    unsigned countdown; /* the store goes back before this request of machine a; 0: never */
    bool then_dies;     /* machine a gets no answer to the request after that one */
};

static void run(const struct fixture *f, const char *command)
{
    assert_int_equal(system(pfs_path("cd %s && %s", f->top, command).s), 0);
}

static void take_snapshot(const struct fixture *f)
{
    run(f, "rm -rf snapshot && cp -al store snapshot");
}

static void roll_back(const struct fixture *f)
{
    run(f, "find store -type f -delete && cp -al snapshot/. store");
}

static int start_as(struct fixture *f, struct machine *m, const char *url, bool readonly)
{
    const struct pfs_path cache = pfs_path("%s.cache", m->dir);
    const struct pfs_remote_config how = {.url = url,
                                          .store = m->store,
                                          .cache_dir = cache.s,
                                          .cache_bytes = 1 << 20,
                                          .interval_ns = UINT64_MAX,
                                          .takeover = true,
                                          .offline = f->offline,
                                          .readonly = readonly};

    return machine_start(m, &how);
}

static int start(struct fixture *f, struct machine *m)
{
    return start_as(f, m, f->store->url, false);
}

static struct hist *hist_of(const struct machine *m)
{
    static struct hist x;

    x = (struct hist){.volume = m->volume};
    return &x;
}

/* Write a value, and have it in a layer. */
static void write_layer(struct machine *m, uint32_t branch, uint64_t value)
{
    struct pfs_store *store;

    hist_write(hist_of(m), branch, KEYS, value);
    assert_int_equal(pfs_volume_branch(m->volume, branch, &store), 0);
    assert_int_equal(pfs_store_flush(store), 0);
    pfs_volume_put(m->volume, store);
}

static int send_all(struct machine *m)
{
    return pfs_publish_all(m->remote->publisher);
}

/* What a machine with an empty disk finds in a branch. */
static void expect_in_store(struct fixture *f, const char *branch, uint64_t value)
{
    struct machine fresh = {.store = f->store};

    objects_check_named(f->store);
    strcpy(fresh.dir, pfs_path("%s/fresh", f->top).s);
    assert_int_equal(start_as(f, &fresh, f->store->url, true), 0);
    hist_check(hist_of(&fresh), hist_id(hist_of(&fresh), branch), KEYS, value);
    machine_leave(&fresh);
    run(f, "rm -rf fresh*");
}

static void before_request(void *ctx, const char *what, const char *name)
{
    struct fixture *f = ctx;

    (void)what, (void)name;
    if (f->countdown && --f->countdown == 0) {
        roll_back(f);
        faultstore_cut(f->a.store, f->then_dies);
    }
}

/* Machine a has mounted the volume, and the store's snapshot has main with the value 1. */
static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    pfs_log_set_level(PFS_LOG_ERROR);
    strcpy(f->top, access("/dev/shm", W_OK) == 0 ? "/dev/shm/pagefs-XXXXXX" : "/tmp/pagefs-XXXXXX");
    assert_non_null(mkdtemp(f->top));
    run(f, "mkdir store");
    assert_int_equal(pfs_objstore_open(pfs_path("%s/store", f->top).s, NULL, &f->store), 0);
    machine_make_volume(f->store, false);
    strcpy(f->a.dir, pfs_path("%s/a", f->top).s);
    strcpy(f->b.dir, pfs_path("%s/b", f->top).s);
    f->a.store = faultstore_create(f->store, 1);
    f->b.store = faultstore_create(f->store, 1);
    faultstore_on_request(f->a.store, before_request, f);
    assert_int_equal(start(f, &f->a), 0);
    write_layer(&f->a, MAIN, 1);
    assert_int_equal(send_all(&f->a), 0);
    take_snapshot(f);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    if (f->a.volume)
        machine_leave(&f->a);
    pfs_objstore_close(f->a.store);
    pfs_objstore_close(f->b.store);
    pfs_objstore_close(f->store);
    run(f, pfs_path("rm -rf %s", f->top).s);
    free(f);
    return 0;
}

/* Layers, journal and a new branch: main gets the value 3, and dev the value 4. */
static void write_more(struct machine *m)
{
    write_layer(m, MAIN, 2);
    hist_write(hist_of(m), MAIN, KEYS, 3);
    assert_int_equal(hist_create(hist_of(m), "dev", "main"), 0);
    write_layer(m, hist_id(hist_of(m), "dev"), 4);
}

static void expect_more_in_store(struct fixture *f)
{
    expect_in_store(f, "main", 3);
    expect_in_store(f, "dev", 4);
}

/* --- uploading again -------------------------------------------------------------------------- */

static void test_rollback__a_sync_without_news_uploads_again(void **state)
{
    struct fixture *f = *state;

    write_more(&f->a);
    assert_int_equal(send_all(&f->a), 0);
    roll_back(f);
    assert_int_equal(pfs_remote_sync(f->a.remote, 0), 0);
    expect_more_in_store(f);
}

/* That includes the requests between an object and the root that names it. If the machine crashes
 * at that moment, its next mount has to notice. */
static void test_rollback__at_each_request_of_an_upload(void **state)
{
    for (unsigned nth = 1, is_met = true; is_met; nth++)
        for (int dies = 0; dies <= 1; dies++) {
            struct fixture *f = *state;

            write_more(&f->a);
            f->countdown = nth;
            f->then_dies = dies;
            (void)!send_all(&f->a);
            is_met = f->countdown == 0;
            f->countdown = 0;
            if (dies) {
                machine_crash(&f->a);
                assert_int_equal(start(f, &f->a), 0);
            }
            assert_int_equal(pfs_remote_sync(f->a.remote, 0), 0);
            expect_more_in_store(f);
            teardown(state);
            setup(state);
        }
}

static void test_rollback__a_stored_root_that_lacks_an_object_is_mended_after_a_crash(void **state)
{
    struct fixture *f = *state;

    run(f, "cp a/last_root before");
    hist_write(hist_of(&f->a), MAIN, KEYS, 2);
    assert_int_equal(pfs_remote_sync(f->a.remote, 0), 0);
    machine_crash(&f->a);
    /* As if the piece had been lost before the root, and the mount killed before its check. */
    run(f, "cp before a/last_root && rm store/branches/1/journal/*");
    assert_int_equal(start(f, &f->a), 0);
    expect_in_store(f, "main", 2);
}

static void test_rollback__the_next_mount_uploads_again(void **state)
{
    struct fixture *f = *state;

    machine_leave(&f->a);
    /* The store goes back to before another machine's mount, too. */
    assert_int_equal(start(f, &f->b), 0);
    write_more(&f->b);
    machine_leave(&f->b);
    roll_back(f);
    assert_int_equal(start(f, &f->b), 0);
    expect_more_in_store(f);
    machine_leave(&f->b);
    assert_int_equal(start(f, &f->a), 0);
    hist_check(hist_of(&f->a), MAIN, KEYS, 3);
}

/* The store may have been restored on purpose. */
static void test_rollback__the_older_state_outlasts_garbage_collection(void **state)
{
    struct fixture *f = *state;
    struct pfs_remote_branches *branches = pfs_remote_branches(f->a.remote);
    struct pfs_objstore *live = f->store;
    struct pfs_generations all;
    uint64_t removed;

    write_layer(&f->a, MAIN, 7);
    assert_int_equal(send_all(&f->a), 0);
    take_snapshot(f);
    write_more(&f->a);
    assert_int_equal(pfs_volume_set_retention(f->a.volume, 0, 0), 0);
    assert_int_equal(pfs_volume_gc(f->a.volume, false, NULL, NULL), 0);
    assert_int_equal(send_all(&f->a), 0);
    assert_int_equal(branches->collect(branches, true, &removed), 0);
    roll_back(f);
    assert_int_equal(pfs_remote_sync(f->a.remote, 0), 0);
    assert_int_equal(branches->collect(branches, true, &removed), 0);
    expect_more_in_store(f);

    assert_int_equal(pfs_generations_list(live, &all), 0);
    assert_true(all.n == 1 && all.at[0].held);
    assert_int_equal(
        pfs_objstore_open(pfs_path("%s/%s", live->url, pfs_bundle_name(all.at[0].number).s).s, NULL,
                          &f->store),
        0);
    expect_in_store(f, "main", 7);
    pfs_objstore_close(f->store);
    f->store = live;
    free(all.at);
}

/* Until it is complete, the store keeps its older state. */
static void test_rollback__an_interrupted_upload_is_repeated(void **state)
{
    struct fixture *f = *state;
    int err = PFS_EIO;

    write_more(&f->a);
    assert_int_equal(send_all(&f->a), 0);
    machine_leave(&f->a);
    f->then_dies = true;
    for (unsigned nth = 1; err; nth++) {
        roll_back(f);
        f->countdown = nth;
        err = start(f, &f->a);
        faultstore_cut(f->a.store, false);
        if (!err && f->countdown == 0) { /* the store has gone back after the last request */
            machine_crash(&f->a);
            err = PFS_EIO;
        }
        f->countdown = 0;
    }
    expect_more_in_store(f);
}

static void test_rollback__a_mount_without_the_store_uploads_again_later(void **state)
{
    struct fixture *f = *state;

    write_more(&f->a);
    machine_leave(&f->a);
    roll_back(f);
    f->offline = true;
    faultstore_cut(f->a.store, true);
    assert_int_equal(start(f, &f->a), 0);
    faultstore_cut(f->a.store, false);
    assert_int_equal(pfs_remote_sync(f->a.remote, 0), 0);
    expect_more_in_store(f);
}

/* --- keeping both states ---------------------------------------------------------------------- */

static void test_rollback__data_that_is_nowhere_stops_the_upload(void **state)
{
    struct fixture *f = *state;

    write_more(&f->a);
    assert_int_equal(pfs_branch_archive(f->a.volume, "dev"), 0);
    roll_back(f);
    assert_int_equal(pfs_remote_sync(f->a.remote, 0), PFS_ECORRUPT);
    hist_said("lost data of branch dev");
    machine_leave(&f->a);
    assert_int_equal(start(f, &f->a), PFS_ECORRUPT);
    expect_in_store(f, "main", 1);

    f->offline = true;
    assert_int_equal(start(f, &f->a), 0);
    assert_int_equal(pfs_branch_delete(f->a.volume, "dev"), 0);
    assert_int_equal(pfs_remote_sync(f->a.remote, 0), 0);
    expect_in_store(f, "main", 3);
}

static void test_rollback__the_last_journal_of_an_archived_branch_is_missed(void **state)
{
    struct fixture *f = *state;

    write_more(&f->a);
    hist_write(hist_of(&f->a), hist_id(hist_of(&f->a), "dev"), KEYS, 5);
    assert_int_equal(send_all(&f->a), 0);
    take_snapshot(f);
    hist_write(hist_of(&f->a), hist_id(hist_of(&f->a), "dev"), KEYS, 6);
    assert_int_equal(pfs_branch_archive(f->a.volume, "dev"), 0);
    machine_crash(&f->a);
    roll_back(f);
    assert_int_equal(start(f, &f->a), PFS_ECORRUPT);
    hist_said("lost data of branch dev");
}

static void test_rollback__a_recovery_from_an_older_copy_of_the_root_removes_nothing(void **state)
{
    struct fixture *f = *state;
    const struct pfs_recover how = {.takeover = true, .segment_bytes = MACHINE_SEGMENT};
    struct pfs_recovered out;

    write_more(&f->a);
    machine_leave(&f->a);
    roll_back(f);
    run(f, "rm store/root");
    assert_int_equal(pfs_recover_store(f->store, &how, &out), 0);
    assert_true(out.done);
    assert_int_equal(start(f, &f->a), 0);
    assert_int_equal(pfs_unsent_dirs(f->a.dir, NULL, NULL), 1);
}

/* The directory remembers a root that only adds journal, and so has no copy. */
static void test_rollback__a_recovery_that_finds_everything_is_none(void **state)
{
    struct fixture *f = *state;
    const struct pfs_recover how = {.writer_id = f->a.remote->home.writer_id,
                                    .segment_bytes = MACHINE_SEGMENT};
    struct pfs_recovered out;

    for (uint64_t value = 2; value <= 3; value++) { /* the first piece changes more in a root */
        hist_write(hist_of(&f->a), MAIN, KEYS, value);
        assert_int_equal(send_all(&f->a), 0);
    }
    assert_int_equal(pfs_remote_remember_journal(f->a.remote), 0);
    machine_crash(&f->a);
    run(f, "rm store/root");
    assert_int_equal(pfs_recover_store(f->store, &how, &out), 0);
    assert_true(out.goes_on);
    assert_int_equal(start(f, &f->b), 0);
    machine_leave(&f->b);
    assert_int_equal(start(f, &f->a), 0);
    hist_check(hist_of(&f->a), MAIN, KEYS, 3);
}

/* The next mount reads the root while the last one still uploads, and then waits for its lock. */
static void test_rollback__a_mount_that_follows_at_once_sees_none(void **state)
{
    struct fixture *f = *state;
    const struct pfs_remote_config how = {
        .url = f->store->url, .store = f->store, .dir = f->a.dir, .cache_dir = f->b.dir};
    struct pfs_volume_dir *dir;
    struct pfs_remote *next;

    assert_int_equal(pfs_remote_open(&how, &next), 0);
    write_more(&f->a);
    machine_leave(&f->a);
    assert_int_equal(pfs_remote_volume(next, 0, -1, &dir), 0);
    assert_int_equal(next->intact.generation, 0);
    pfs_volume_dir_close(dir);
    pfs_remote_close(next);
}

/* Machine b continues from the snapshot, and gets much further than machine a did. */
static void diverge(struct fixture *f)
{
    roll_back(f);
    for (unsigned i = 0; i < 4; i++) {
        assert_int_equal(start(f, &f->b), 0);
        write_layer(&f->b, MAIN, 9);
        machine_leave(&f->b);
    }
}

static void expect_both_states(struct fixture *f)
{
    assert_int_equal(start(f, &f->a), PFS_ESTALE);
    hist_said("has gone back in time");
    expect_in_store(f, "main", 9);
    assert_int_equal(start_as(f, &f->a, f->store->url, true), 0);
    hist_check(hist_of(&f->a), MAIN, KEYS, 9);
    machine_leave(&f->a);
    assert_int_equal(start_as(f, &f->a, NULL, true), 0);
    hist_check(hist_of(&f->a), MAIN, KEYS, 3);
    machine_leave(&f->a);
}

static void test_rollback__a_store_that_has_diverged_is_refused(void **state)
{
    struct fixture *f = *state;

    write_more(&f->a);
    machine_leave(&f->a);
    diverge(f);
    expect_both_states(f);
}

static void test_rollback__a_mount_is_fenced_by_a_writer_of_its_own_generation(void **state)
{
    struct fixture *f = *state;

    machine_leave(&f->a);
    assert_int_equal(start(f, &f->a), 0);
    write_more(&f->a);
    assert_int_equal(send_all(&f->a), 0);
    roll_back(f);
    assert_int_equal(start(f, &f->b), 0);
    assert_int_equal(f->b.remote->root.generation, f->a.remote->root.generation);
    for (unsigned i = 0; f->b.remote->root.sequence <= f->a.remote->root.sequence; i++) {
        write_layer(&f->b, MAIN, 9);
        assert_int_equal(send_all(&f->b), 0);
    }
    machine_leave(&f->b);
    assert_int_equal(pfs_remote_sync(f->a.remote, 0), PFS_EFENCED);
    machine_leave(&f->a);
    expect_both_states(f);
}

static void test_rollback__the_directory_of_an_older_program_is_kept(void **state)
{
    struct fixture *f = *state;

    machine_leave(&f->a);
    take_snapshot(f);
    assert_int_equal(start(f, &f->a), 0);
    write_more(&f->a);
    machine_leave(&f->a);
    run(f, "rm a/last_root");
    roll_back(f);
    assert_int_equal(start(f, &f->a), PFS_ESTALE);
    assert_int_equal(start_as(f, &f->a, NULL, true), 0);
    hist_check(hist_of(&f->a), MAIN, KEYS, 3);
}

/* --- what can't be found out ------------------------------------------------------------------ */

/* The disk has gone back instead, and was then written to without the store. */
static void test_rollback__a_journal_that_cant_be_compared_isnt_continued(void **state)
{
    struct fixture *f = *state;
    struct pfs_store *store;

    assert_int_equal(hist_create(hist_of(&f->a), "dev", "main"), 0);
    hist_write(hist_of(&f->a), 2, KEYS, 2);
    machine_leave(&f->a);
    run(f, "cp -a a earlier");
    assert_int_equal(start(f, &f->a), 0);
    hist_write(hist_of(&f->a), 2, KEYS, 3);
    machine_leave(&f->a);
    run(f, "mv a later && mv earlier a");
    f->offline = true;
    faultstore_cut(f->a.store, true);
    assert_int_equal(start(f, &f->a), 0);
    for (unsigned i = 0; i < 4; i++)
        hist_write(hist_of(&f->a), 2, KEYS, 4);
    machine_leave(&f->a);
    run(f, "cp later/home a");

    faultstore_cut(f->a.store, false);
    assert_int_equal(start(f, &f->a), 0);
    faultstore_cut(f->a.store, true);
    assert_int_equal(pfs_volume_branch(f->a.volume, 2, &store), PFS_EIO);
    faultstore_cut(f->a.store, false);
    hist_check(hist_of(&f->a), 2, KEYS, 3);
}

/* A pageserver removes a directory that has none. */
static void test_rollback__writes_that_were_set_aside_count_if_they_cant_be_read(void **state)
{
    struct fixture *f = *state;

    assert_int_equal(pfs_unsent_dirs(f->a.dir, NULL, NULL), 0);
    run(f, "mkdir -p a/unsent/interrupted && ln -s loop a/unsent/loop");
    assert_int_equal(pfs_unsent_dirs(f->a.dir, NULL, NULL), 1);
    run(f, "rm -r a/unsent && ln -s unsent a/unsent");
    assert_int_equal(pfs_unsent_dirs(f->a.dir, NULL, NULL), 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(test_rollback__##name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_sync_without_news_uploads_again),
        TEST(at_each_request_of_an_upload),
        TEST(a_stored_root_that_lacks_an_object_is_mended_after_a_crash),
        TEST(the_next_mount_uploads_again),
        TEST(the_older_state_outlasts_garbage_collection),
        TEST(an_interrupted_upload_is_repeated),
        TEST(a_mount_without_the_store_uploads_again_later),
        TEST(data_that_is_nowhere_stops_the_upload),
        TEST(the_last_journal_of_an_archived_branch_is_missed),
        TEST(a_recovery_from_an_older_copy_of_the_root_removes_nothing),
        TEST(a_recovery_that_finds_everything_is_none),
        TEST(a_mount_that_follows_at_once_sees_none),
        TEST(a_store_that_has_diverged_is_refused),
        TEST(a_mount_is_fenced_by_a_writer_of_its_own_generation),
        TEST(the_directory_of_an_older_program_is_kept),
        TEST(a_journal_that_cant_be_compared_isnt_continued),
        TEST(writes_that_were_set_aside_count_if_they_cant_be_read),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
