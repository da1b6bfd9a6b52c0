/* The table of nodes, with volumes that have no safekeepers: opening, closing, failing, and the
 * work of closed volumes. tests/sh/fs/pageserver/pageserver_volumes.t has several pageservers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/failpoint.h"
#include "base/json.h"
#include "base/log.h"
#include "base/thread.h"
#include "fs/api/api.h"
#include "fs/node/due_work.h"
#include "fs/node/node_table.h"
#include "fs/volume/scratch_dir.h"

#define MS      (PFS_NS_PER_S / 1000)
#define VOLUMES 3

/* Poll a condition for up to a minute. */
#define AWAIT(condition)                                                                           \
    for (unsigned tries = 0; !(condition); tries++) {                                              \
        assert_in_range(tries, 0, 12000);                                                          \
        usleep(5000);                                                                              \
    }

struct fixture {
    char dir[32];
    struct pfs_path prefix, local;
    struct pfs_mount_options opt;
    struct pfs_node_table *table;
    struct pfs_registry_entry volumes[VOLUMES];
};

static atomic_bool hanging; /* opening the volume "v0" does */

static void *attach(struct pfs_node *node)
{
    while (hanging && strstr(node->opt->home, "/v0"))
        usleep(1000);
    return NULL;
}

static void start(struct fixture *x, uint64_t close_after_ns)
{
    const struct pfs_node_table_config config = {.prefix = x->prefix.s,
                                                 .local = x->local.s,
                                                 .node = {.opt = &x->opt},
                                                 .close_after_ns = close_after_ns,
                                                 .attach = attach};

    pfs_node_table_destroy(x->table);
    assert_int_equal(pfs_node_table_create(&config, &x->table), 0);
    assert_int_equal(pfs_node_table_start(x->table), 0);
}

static int setup(void **state)
{
    struct fixture *x = calloc(1, sizeof(*x));
    bool made;

    strcpy(x->dir, "/tmp/test-table.XXXXXX");
    assert_non_null(mkdtemp(x->dir));
    assert_int_equal(mkdir(pfs_path("%s/store", x->dir).s, 0700), 0);
    x->prefix = pfs_path("file://%s/store", x->dir);
    x->local = pfs_path("%s/local", x->dir);
    pfs_mount_options_init(&x->opt);
    assert_int_equal(
        pfs_mount_options_add(&x->opt, pfs_path("listen=127.0.0.1:0,cache_dir=%s/cache", x->dir).s,
                              false),
        0);
    start(x, 20 * MS);
    for (unsigned i = 0; i < VOLUMES; i++)
        assert_int_equal(pfs_registry_create(pfs_node_table_registry(x->table),
                                             pfs_path("v%u", i).s, 0, &x->volumes[i], &made),
                         0);
    *state = x;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *x = *state;

    hanging = false;
    pfs_node_table_destroy(x->table);
    pfs_mount_options_release(&x->opt);
    pfs_scratch_dir_remove(x->dir);
    free(x);
    return 0;
}

static uint64_t counted(struct fixture *x, const char *field)
{
    json_t *status = pfs_node_table_status(x->table);
    const uint64_t n = pfs_json_uint(status, field);

    json_decref(status);
    return n;
}

static bool all_closed(struct fixture *x)
{
    json_t *s = pfs_node_table_status(x->table);
    const uint64_t n =
        pfs_json_uint(s, "opening") + pfs_json_uint(s, "open") + pfs_json_uint(s, "closing");

    json_decref(s);
    return n == 0;
}

/* Send a request as a client does: again if it is told so. Takes the request. */
static int change(struct fixture *x, unsigned volume, json_t *request)
{
    struct pfs_node *node;
    int err;

    while ((err = pfs_node_table_open(x->table, x->volumes[volume].uuid, &node)) == PFS_EAGAIN)
        usleep(1000);
    if (err) {
        json_decref(request);
        return err;
    }
    err = pfs_api_change(node, request);
    pfs_node_table_put(x->table, node);
    return err;
}

static int create_branch(struct fixture *x, unsigned volume, const char *name)
{
    return change(x, volume, json_pack("{s:s, s:s}", "op", "branch.create", "name", name));
}

static struct pfs_reminder only_reminder(struct fixture *x)
{
    struct pfs_reminder *all, first = {0};
    size_t n;

    assert_int_equal(
        pfs_reminders_list(pfs_registry_store(pfs_node_table_registry(x->table)), &all, &n), 0);
    if (n == 1)
        first = all[0];
    free(all);
    return first;
}

static void test_node_table__opens_on_use_and_closes_when_idle(void **state)
{
    static const uint8_t unknown[16] = {1};
    struct fixture *x = *state;
    char uuid[PFS_UUID_TEXT];
    struct pfs_node *node;

    assert_int_equal(counted(x, "known"), VOLUMES);
    assert_int_equal(counted(x, "opens"), 0);
    assert_int_equal(pfs_node_table_open(x->table, unknown, &node), PFS_ENOENT);
    assert_int_equal(create_branch(x, 1, "dev"), 0);
    AWAIT(all_closed(x));
    pfs_uuid_print(x->volumes[1].uuid, uuid);
    assert_false(pfs_exists(x->local.s, uuid));
    assert_false(pfs_node_table_peek(x->table, x->volumes[1].uuid, &node));
    assert_true(only_reminder(x).due_ns > pfs_wall_ns());
    assert_int_equal(create_branch(x, 1, "dev"), PFS_EEXIST);
}

struct caller {
    struct fixture *x;
    unsigned number, failed;
    pthread_t thread;
};

/* Its pauses are about as long as a volume stays open. */
static void *call_now_and_then(void *arg)
{
    struct caller *c = arg;

    for (unsigned i = 0; i < 8; i++) {
        c->failed += create_branch(c->x, 0, pfs_path("b%u-%u", c->number, i).s) != 0;
        usleep(15000 + 4000 * i);
    }
    return NULL;
}

static void test_node_table__loses_no_call_while_it_closes(void **state)
{
    struct fixture *x = *state;
    struct caller callers[2] = {{.x = x}, {.x = x, .number = 1}};
    const struct pfs_catalog *c;
    struct pfs_node *node;

    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(
            pfs_thread_start(&callers[i].thread, "caller", call_now_and_then, &callers[i]), 0);
    for (unsigned i = 0; i < 2; i++)
        pthread_join(callers[i].thread, NULL);
    assert_int_equal(callers[0].failed + callers[1].failed, 0);
    AWAIT(all_closed(x));
    AWAIT(pfs_node_table_open(x->table, x->volumes[0].uuid, &node) == 0);
    c = pfs_volume_catalog(node->volume);
    assert_int_equal(c->n_branches, 1 + 2 * 8);
    pfs_volume_catalog_put(node->volume, c);
    pfs_node_table_put(x->table, node);
}

static void test_node_table__a_hanging_or_damaged_volume_holds_up_no_other(void **state)
{
    struct fixture *x = *state;
    const struct pfs_path root = pfs_path("%s/store/v1/root", x->dir),
                          kept = pfs_path("%s/root", x->dir);
    struct pfs_node *node;
    uint64_t began_ms;

    hanging = true;
    assert_int_equal(pfs_node_table_open(x->table, x->volumes[0].uuid, &node), PFS_EAGAIN);
    assert_int_equal(rename(root.s, kept.s), 0);
    assert_int_equal(create_branch(x, 1, "dev"), PFS_ENOENT);
    assert_non_null(strstr(pfs_err_message(), "volume v1 can't be opened"));
    began_ms = pfs_mono_ms();
    for (unsigned i = 0; i < 100; i++)
        assert_int_equal(create_branch(x, 1, "dev"), PFS_ENOENT);
    assert_in_range(counted(x, "failures"), 1, 2 + (pfs_mono_ms() - began_ms) / 250);
    assert_int_equal(counted(x, "failed"), 1);
    assert_int_equal(create_branch(x, 2, "dev"), 0);

    assert_int_equal(rename(kept.s, root.s), 0);
    AWAIT(counted(x, "failed") == 0); /* although nobody asks */
    assert_int_equal(create_branch(x, 1, "dev"), 0);
    hanging = false;
    assert_int_equal(create_branch(x, 0, "dev"), 0);
}

static void test_node_table__a_failed_opening_leaves_no_directory(void **state)
{
    const uint64_t began_ms = pfs_mono_ms();
    struct fixture *x = *state;
    char uuid[PFS_UUID_TEXT];
    struct pfs_node *node;

    pfs_node_table_destroy(x->table);
    x->table = NULL;
    pfs_failpoint_set("home-owned", 1, PFS_EACCES);
    start(x, 3600 * PFS_NS_PER_S);
    if (pfs_node_table_open(x->table, x->volumes[0].uuid, &node) == 0)
        pfs_node_table_put(x->table, node);
    AWAIT(counted(x, "failures") > 0);
    pfs_node_table_stop(x->table);
    assert_int_equal(pfs_node_table_wait(x->table), 0);
    pfs_failpoint_set(NULL, 0, 0);
    pfs_uuid_print(x->volumes[0].uuid, uuid);
    if (pfs_mono_ms() < began_ms + 1000) /* or a second attempt may have been cut short */
        assert_false(pfs_exists(x->local.s, uuid));
}

static void test_node_table__a_branch_expires_in_a_closed_volume_after_a_restart(void **state)
{
    struct fixture *x = *state;
    uint64_t expires_ns;
    int err;

    do { /* a time that has passed meanwhile is refused */
        expires_ns = pfs_wall_ns() + 500 * MS;
        err = change(x, 0,
                     json_pack("{s:s, s:s, s:I}", "op", "branch.create", "name", "dev",
                               "expires_ns", (json_int_t)expires_ns));
    } while (err && pfs_wall_ns() >= expires_ns);
    assert_int_equal(err, 0);
    AWAIT(all_closed(x));
    start(x, 3600 * PFS_NS_PER_S);
    AWAIT(only_reminder(x).due_ns > expires_ns + 60 * PFS_NS_PER_S && all_closed(x));
    assert_true(pfs_wall_ns() >= expires_ns);
    assert_int_equal(create_branch(x, 0, "dev"), 0);
}

/* Of a longer time in which a volume is closed, only a day would count. */
static void test_node_table__a_volume_with_work_ahead_is_opened_daily(void **state)
{
    const uint64_t day_ns = 86400 * PFS_NS_PER_S, now_ns = pfs_wall_ns();
    struct fixture *x = *state;
    struct pfs_objstore *store = pfs_registry_store(pfs_node_table_registry(x->table));
    struct pfs_reminder r;

    assert_int_equal(change(x, 0,
                            json_pack("{s:s, s:s, s:I}", "op", "branch.create", "name", "dev",
                                      "expires_ns", (json_int_t)(now_ns + 30 * day_ns))),
                     0);
    AWAIT(all_closed(x));
    assert_int_equal(pfs_reminder_take(store, x->volumes[0].uuid, &r), 0);
    r.due_ns = now_ns;
    r.changed_ns -= 20 * day_ns; /* its garbage and history have been dealt with */
    assert_int_equal(pfs_reminder_leave(store, &r), 0);
    start(x, 3600 * PFS_NS_PER_S);
    AWAIT(only_reminder(x).due_ns > now_ns && all_closed(x));
    assert_in_range(only_reminder(x).due_ns, now_ns + day_ns / 2, now_ns + day_ns);
}

static void test_node_table__what_was_open_at_the_end_is_checked_after_it(void **state)
{
    struct fixture *x = *state;

    start(x, 3600 * PFS_NS_PER_S);
    assert_int_equal(
        change(x, 0, json_pack("{s:s, s:s, s:i}", "op", "settings", "name", "hourly", "value", 1)),
        0);
    pfs_node_table_stop(x->table);
    assert_int_equal(pfs_node_table_wait(x->table), 0);
    assert_true(only_reminder(x).name[0] && only_reminder(x).due_ns == 0);
    start(x, 3600 * PFS_NS_PER_S);
    AWAIT(only_reminder(x).due_ns != 0);
    assert_in_range(only_reminder(x).due_ns, 0, pfs_wall_ns() + 3600 * PFS_NS_PER_S);
}

static void test_node_table__a_deleted_volume_is_closed_and_stays_so(void **state)
{
    struct fixture *x = *state;
    const uint8_t *uuid = x->volumes[0].uuid;
    struct pfs_registry_entry entry;

    start(x, 3600 * PFS_NS_PER_S);
    assert_int_equal(create_branch(x, 0, "dev"), 0);
    assert_int_equal(
        pfs_registry_delete(pfs_node_table_registry(x->table), uuid, INT64_MAX, &entry), 0);
    assert_int_equal(pfs_node_table_evict(x->table, uuid), 0);
    assert_int_equal(create_branch(x, 0, "other"), PFS_ENOENT);
    assert_int_equal(pfs_registry_undelete(pfs_node_table_registry(x->table), uuid, &entry), 0);
    AWAIT(create_branch(x, 0, "dev") == PFS_EEXIST);
}

/* --- the parts -------------------------------------------------------------------------------- */

static void test_node_table__a_replaced_owner_cannot_remove_the_last_reminder(void **state)
{
    struct fixture *x = *state;
    struct pfs_objstore *store = pfs_registry_store(pfs_node_table_registry(x->table));
    struct pfs_reminder first, second;

    pfs_node_table_stop(x->table);
    assert_int_equal(pfs_node_table_wait(x->table), 0);
    assert_int_equal(pfs_reminder_take(store, x->volumes[0].uuid, &first), 0);
    assert_int_equal(pfs_reminder_take(store, x->volumes[0].uuid, &second), 0);
    first.due_ns = UINT64_MAX;
    assert_int_equal(pfs_reminder_leave(store, &first), 0);
    assert_true(only_reminder(x).name[0] && only_reminder(x).due_ns == 0);
    assert_int_equal(pfs_reminder_take(store, x->volumes[0].uuid, &second), 0);
    second.due_ns = 77;
    assert_int_equal(pfs_reminder_leave(store, &second), 0);
    assert_int_equal(only_reminder(x).due_ns, 77);
}

static void test_node_table__tidying_follows_changes_and_then_ends(void **state)
{
    (void)state;
    assert_int_equal(pfs_due_after(100, 100, 50), 150);
    assert_int_equal(pfs_due_after(140, 100, 50), 150); /* changes don't put it off */
    assert_int_equal(pfs_due_after(140, 150, 50), 190);
    assert_int_equal(pfs_due_after(140, 190, 50), UINT64_MAX);
    assert_int_equal(pfs_due_after(140, 150, UINT64_MAX - 1), UINT64_MAX);
}

static json_t *report(const char *own, const char *branch)
{
    return json_pack("{s:[{s:i, s:s}, {s:i, s:s}]}", "branches", "branch", 0, "flush", own,
                     "branch", 1, "flush", branch);
}

static void test_node_table__only_a_longer_journal_changes_the_digest(void **state)
{
    json_t *now = report("0/10", "0/500"), *lags = report("0/20", "0/400"),
           *grown = report("0/10", "0/600");
    uint64_t usual, other;

    (void)state;
    assert_int_equal(pfs_journal_digest((const json_t *[]){now, now, now}, 3, &usual), 0);
    assert_int_equal(pfs_journal_digest((const json_t *[]){lags, NULL, now}, 3, &other), 0);
    assert_int_equal(other, usual);
    assert_int_equal(pfs_journal_digest((const json_t *[]){now, grown, NULL}, 3, &other), 0);
    assert_int_not_equal(other, usual);
    assert_int_equal(pfs_journal_digest((const json_t *[]){now, NULL, NULL}, 3, &other),
                     PFS_EAGAIN);
    json_decref(now);
    json_decref(lags);
    json_decref(grown);
}

#define WITH_TABLE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        WITH_TABLE(test_node_table__opens_on_use_and_closes_when_idle),
        WITH_TABLE(test_node_table__loses_no_call_while_it_closes),
        WITH_TABLE(test_node_table__a_hanging_or_damaged_volume_holds_up_no_other),
        WITH_TABLE(test_node_table__a_failed_opening_leaves_no_directory),
        WITH_TABLE(test_node_table__a_branch_expires_in_a_closed_volume_after_a_restart),
        WITH_TABLE(test_node_table__what_was_open_at_the_end_is_checked_after_it),
        WITH_TABLE(test_node_table__a_deleted_volume_is_closed_and_stays_so),
        WITH_TABLE(test_node_table__a_volume_with_work_ahead_is_opened_daily),
        WITH_TABLE(test_node_table__a_replaced_owner_cannot_remove_the_last_reminder),
        cmocka_unit_test(test_node_table__tidying_follows_changes_and_then_ends),
        cmocka_unit_test(test_node_table__only_a_longer_journal_changes_the_digest),
    };

    pfs_log_set_level(PFS_LOG_WARN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
