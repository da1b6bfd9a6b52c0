/* A mount elsewhere and its pageserver, over a socket: who makes changes, and how the catalog comes
 * back. */
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/api/api.h"
#include "fs/serve/pageserver.h"
#include "fs/serve/served_volume.h"
#include "fs/volume/branch/branch_names.h"
#include "fs/volume/mirror.h"
#include "fs/volume/volume_impl.h"
#include "tests/lib/history_fixture.h"

struct fixture {
    struct hist *owner; /* where the volume is */
    struct pfs_pageserver *server;
    struct pfs_served_volume *served;
    struct pfs_volume_dir *volume_dir; /* the copy */
    struct pfs_volume *copy;
    atomic_uint changes;
    uint32_t moved; /* the last that gave its name away */
};

static int carry_out(void *ctx, const struct pfs_rights *rights, const char *text, size_t len,
                     char **answer)
{
    const struct fixture *x = ctx;
    json_t *request = json_loadb(text, len, 0, NULL), *reply;
    const int err =
        pfs_api_call(&(struct pfs_node){.volume = x->owner->volume}, NULL, request, &reply);

    (void)rights;
    reply = pfs_api_answer(err, reply);
    *answer = json_dumps(reply, JSON_COMPACT);
    json_decref(reply);
    json_decref(request);
    return 0;
}

static void on_changed(void *ctx)
{
    ((struct fixture *)ctx)->changes++;
}

static void on_moved(void *ctx, uint32_t branch, const char *name)
{
    (void)name;
    ((struct fixture *)ctx)->moved = branch;
}

static int confirm_catalog(void *ctx)
{
    struct fixture *x = ctx;

    return pfs_served_volume_confirm(x->served, x->copy);
}

static void mount_elsewhere(struct fixture *x)
{
    const struct pfs_volume_hooks hooks = {.changed = on_changed, .moved = on_moved, .ctx = x};
    struct pfs_served_volume_config config;
    char url[160], base[] = "/tmp/test-served.XXXXXX", *dir;

    snprintf(url, sizeof(url), "pagefs://%s", pfs_pageserver_address(x->server));
    config = (struct pfs_served_volume_config){.url = url};
    assert_non_null(mkdtemp(base));
    assert_int_equal(pfs_served_volume_fetch(&config, base, &dir), 0);
    assert_int_equal(rmdir(base), 0);
    assert_int_equal(pfs_served_volume_open(&config, dir, &x->served), 0);
    assert_int_equal(pfs_volume_dir_open(dir, PFS_VOLUME_WRITE, 0, &x->volume_dir), 0);
    free(dir);
    assert_int_equal(
        pfs_volume_open(&(struct pfs_volume_config){.volume_dir = x->volume_dir,
                                                    .role = PFS_AS_COMPUTE,
                                                    .confirm_catalog = confirm_catalog,
                                                    .ctx = x,
                                                    .server = pfs_served_volume_server(x->served)},
                        &x->copy),
        0);
    pfs_volume_set_hooks(x->copy, &hooks);
}

static int setup(void **state)
{
    struct fixture *x = calloc(1, sizeof(*x));
    struct pfs_pageserver_config config = {.listen = "127.0.0.1:0", .request = carry_out, .ctx = x};
    void *owner;

    if (hist_setup(&owner))
        return -1;
    x->owner = owner;
    config.volume = x->owner->volume;
    assert_int_equal(pfs_pageserver_start(&config, &x->server), 0);
    mount_elsewhere(x);
    *state = x;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *x = *state;
    void *owner = x->owner;

    pfs_served_volume_unfollow(x->served);
    assert_int_equal(pfs_volume_close(x->copy), 0);
    pfs_volume_dir_close(x->volume_dir);
    pfs_served_volume_close(x->served);
    pfs_pageserver_stop(x->server);
    free(x);
    return hist_teardown(&owner);
}

/* NULL: only look. The answer is to be freed. */
static char *ask(struct fixture *x, const char *request)
{
    char *answer;

    if (pfs_served_volume_request(x->served, x->copy, request, &answer))
        fail_msg("%s: %s", request, pfs_err_message());
    return answer;
}

/* The number of a branch of the copy, or 0. */
static uint32_t id_of(struct fixture *x, const char *name)
{
    const struct pfs_catalog *c = pfs_volume_catalog(x->copy);
    const struct pfs_branch_ref *ref = pfs_catalog_find_branch(c, name);
    const uint32_t id = ref ? ref->id : 0;

    pfs_volume_catalog_put(x->copy, c);
    return id;
}

static bool is_open(struct fixture *x, uint32_t id)
{
    struct pfs_store *store = pfs_volume_peek(x->copy, id);

    if (store)
        pfs_volume_put(x->copy, store);
    return store != NULL;
}

static void test_served_requests__a_change_is_here_with_its_answer(void **state)
{
    struct fixture *x = *state;
    char *answer = ask(x, "{\"op\": \"branch.create\", \"name\": \"dev\"}");

    assert_non_null(strstr(answer, "\"name\":\"dev\""));
    free(answer);
    assert_int_equal(id_of(x, "dev"), 2);
    assert_int_equal(hist_id(x->owner, "dev"), 2);
    assert_int_equal(x->changes, 1);
    answer = ask(x, "{\"op\": \"branch.create\", \"name\": \"dev\"}");
    assert_non_null(strstr(answer, "EEXIST"));
    free(answer);
    assert_int_equal(x->changes, 1); /* nothing is new */
}

static void test_served_requests__changes_of_others_are_found(void **state)
{
    struct fixture *x = *state;

    hist_write(x->owner, 1, 1, 7);
    assert_int_equal(hist_create(x->owner, "dev", "main"), 0);
    assert_int_equal(id_of(x, "dev"), 0);
    free(ask(x, NULL));
    assert_int_equal(id_of(x, "dev"), 2);
    assert_int_equal(pfs_branch_rename(x->owner->volume, "dev", "test"), 0);
    free(ask(x, NULL));
    assert_int_equal(id_of(x, "test"), 2);
    assert_int_equal(x->moved, 0); /* its name leads nowhere */
    assert_int_equal(hist_reset(x->owner, "main", "test", "old"), 0);
    free(ask(x, NULL));
    assert_int_equal(x->moved, 1); /* main leads to another branch now */
    assert_int_equal(x->changes, 3);
}

/* Only a pageserver changes the catalog. */
static void test_served_requests__the_copy_cant_be_changed(void **state)
{
    struct fixture *x = *state;

    assert_int_equal(pfs_branch_rename(x->copy, "main", "other"), PFS_EROFS);
    assert_int_equal(id_of(x, "main"), 1);
}

/* A reader that has followed its pageserver must not round to where it began. */
static void test_served_requests__points_are_found_after_following(void **state)
{
    struct fixture *x = *state;
    struct pfs_point point;
    char text[64];

    for (unsigned i = 1; i <= 3; i++) {
        pfs_lsn lsn;

        hist_write(x->owner, 1, 3, i);
        lsn = hist_head(x->owner, 1);
        hist_write(x->owner, 1, 4, i);
        snprintf(text, sizeof(text), "main@%s", pfs_lsn_print(lsn).s);
        assert_int_equal(pfs_point_resolve(x->copy, text, &point), 0);
        assert_int_equal(point.lsn, lsn);
    }
}

/* An open reader would keep its state on the pageserver for ever. */
static void test_served_requests__idle_readers_are_closed(void **state)
{
    struct fixture *x = *state;
    struct pfs_store *view;

    hist_write(x->owner, 1, 3, 1);
    assert_int_equal(pfs_volume_at(x->copy, 1, PFS_LSN_MAX, &view), 0);
    pfs_entries_close_readers(x->copy, 0);
    assert_true(is_open(x, 1));
    pfs_volume_put(x->copy, view);
    pfs_entries_close_readers(x->copy, UINT64_MAX);
    assert_true(is_open(x, 1));
    pfs_entries_close_readers(x->copy, 0);
    assert_false(is_open(x, 1));
}

static void test_served_requests__a_name_is_confirmed_with_the_owner(void **state)
{
    struct fixture *x = *state;

    assert_int_equal(pfs_branch_confirm_name(x->copy, 1), 0);
    pfs_branch_note_name(x->copy, 1, "main");
    assert_int_equal(hist_reset(x->owner, "main", "main", "old"), 0);
    assert_int_equal(pfs_branch_confirm_name(x->copy, 1), PFS_ESTALE);
    assert_int_equal(pfs_branch_confirm_name(x->copy, 1), PFS_ESTALE); /* with the new catalog */
    assert_int_equal(pfs_branch_confirm_name(x->copy, 2), 0);
    pfs_branch_note_name(x->copy, 1, "old");
    assert_int_equal(pfs_branch_confirm_name(x->copy, 1), 0);
    assert_int_equal(pfs_branch_rename(x->owner->volume, "old", "older"), 0);
    assert_int_equal(pfs_branch_confirm_name(x->copy, 1), PFS_ESTALE);
}

static uint64_t calls_so_far(struct fixture *x)
{
    struct pfs_pageserver_stats stats;

    pfs_pageserver_stats(x->server, &stats);
    return stats.calls;
}

static uint64_t bytes_to_catch_up(struct fixture *x)
{
    struct pfs_pageserver_stats before, after;

    pfs_pageserver_stats(x->server, &before);
    assert_int_equal(pfs_served_volume_refresh(x->served, x->copy), 0);
    pfs_pageserver_stats(x->server, &after);
    return after.bytes_out - before.bytes_out;
}

static void test_served_requests__only_what_has_changed_is_sent(void **state)
{
    struct fixture *x = *state;
    uint64_t for_many;

    for (char name[] = "a"; *name <= 'z'; ++*name)
        assert_int_equal(hist_create(x->owner, name, "main"), 0);
    for_many = bytes_to_catch_up(x);
    assert_int_equal(hist_create(x->owner, "last", "main"), 0);
    assert_true(bytes_to_catch_up(x) < for_many / 2);
    assert_int_not_equal(id_of(x, "last"), 0);
}

static void await_branch(struct fixture *x, const char *name)
{
    while (!id_of(x, name))
        (void)poll(NULL, 0, 1);
}

/* Three calls find the owner, begin the watch and, a moment later, take the lease. */
static void test_served_requests__changes_are_pushed(void **state)
{
    struct fixture *x = *state;
    const uint64_t calls = calls_so_far(x) + 3;

    assert_int_equal(pfs_served_volume_follow(x->served, x->copy), 0);
    while (calls_so_far(x) < calls)
        (void)poll(NULL, 0, 1);
    for (char name[] = "a"; *name < 'e'; ++*name) {
        assert_int_equal(hist_create(x->owner, name, "main"), 0);
        await_branch(x, name);
    }
    assert_true(calls_so_far(x) <= calls);
}

static void test_served_requests__pushing_goes_on_with_the_next_pageserver(void **state)
{
    struct fixture *x = *state;
    const struct pfs_path address = pfs_path("%s", pfs_pageserver_address(x->server));
    const struct pfs_pageserver_config config = {.listen = address.s, .volume = x->owner->volume};

    assert_int_equal(pfs_served_volume_follow(x->served, x->copy), 0);
    assert_int_equal(hist_create(x->owner, "before", "main"), 0);
    await_branch(x, "before");
    pfs_pageserver_stop(x->server);
    assert_int_equal(hist_create(x->owner, "between", "main"), 0);
    assert_int_equal(pfs_pageserver_start(&config, &x->server), 0);
    await_branch(x, "between");
    assert_int_equal(hist_create(x->owner, "after", "main"), 0);
    await_branch(x, "after");
}

static int do_nothing(void *ctx)
{
    (void)ctx;
    return 0;
}

static void test_served_requests__only_an_unused_branch_is_released(void **state)
{
    struct fixture *x = *state;
    struct pfs_store *store;

    assert_int_equal(pfs_volume_branch(x->copy, 1, &store), 0);
    assert_int_equal(pfs_store_role(store), PFS_STORE_READER); /* it wasn't acquired */
    assert_int_equal(pfs_branch_release(x->copy, "main", NULL, false, do_nothing, NULL), PFS_EBUSY);
    pfs_volume_put(x->copy, store);
    assert_int_equal(pfs_branch_release(x->copy, "main", NULL, false, do_nothing, NULL), 0);
    assert_false(is_open(x, 1));
}

static int check_busy(struct pfs_volume *vol, uint32_t id, void *ctx __attribute__((unused)))
{
    bool is_busy;

    pthread_mutex_lock(&vol->mu);
    is_busy = pfs_entry_find(vol, id)->state == PFS_ENTRY_BUSY;
    pthread_mutex_unlock(&vol->mu);
    return is_busy ? 0 : PFS_EINVAL;
}

static void test_served_requests__a_closed_branch_stays_busy_during_the_call(void **state)
{
    struct fixture *x = *state;
    struct pfs_store *store;

    assert_int_equal(pfs_volume_branch(x->copy, 1, &store), 0);
    pfs_volume_put(x->copy, store);
    assert_true(is_open(x, 1));
    assert_int_equal(pfs_entry_run_exclusive(x->copy, 1, check_busy, NULL), 0);
    assert_false(is_open(x, 1));
}

struct borrower {
    struct pfs_volume *vol;
    atomic_bool stop;
};

static void *keep_borrowing(void *arg)
{
    struct borrower *borrower = arg;

    while (!borrower->stop) {
        (void)pfs_mirror_backlog(borrower->vol, 1, 0);
        usleep(1); /* lets the release in between two looks */
    }
    return NULL;
}

/* Some of the looks begin while the release is closing the store. */
static void test_served_requests__a_borrow_does_not_prevent_a_release(void **state)
{
    struct fixture *x = *state;
    struct borrower borrower = {.vol = x->copy};
    pthread_t thread;
    int err = 0;

    assert_int_equal(pthread_create(&thread, NULL, keep_borrowing, &borrower), 0);
    for (unsigned round = 0; round < 3000 && !err; round++) {
        struct pfs_store *store;

        err = pfs_volume_branch(x->copy, 1, &store);
        if (err)
            break;
        pfs_volume_put(x->copy, store);
        err = pfs_branch_release(x->copy, "main", NULL, false, do_nothing, NULL);
    }
    borrower.stop = true;
    pthread_join(thread, NULL);
    assert_int_equal(err, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_served_requests__a_change_is_here_with_its_answer,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_served_requests__changes_of_others_are_found, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_served_requests__the_copy_cant_be_changed, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_served_requests__points_are_found_after_following,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_served_requests__idle_readers_are_closed, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_served_requests__a_name_is_confirmed_with_the_owner,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_served_requests__changes_are_pushed, setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_served_requests__pushing_goes_on_with_the_next_pageserver, setup, teardown),
        cmocka_unit_test_setup_teardown(test_served_requests__only_what_has_changed_is_sent, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_served_requests__only_an_unused_branch_is_released,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_served_requests__a_closed_branch_stays_busy_during_the_call, setup, teardown),
        cmocka_unit_test_setup_teardown(test_served_requests__a_borrow_does_not_prevent_a_release,
                                        setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
