/* pg/replica, without a server: what is done to a replica's files, and the steps of a succession.
 * The agent's decisions are tried in tests/sim/sim_failover.c. */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/inotify.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/postgres/timeline.h"
#include "pg/replica/config_files.h"
#include "pg/replica/failover.h"
#include "pg/replica/pg_replica.h"
#include "pg/sql/commits.h"
#include "tests/lib/pg/pg_cluster.h"

#define TEST(f) cmocka_unit_test_setup_teardown(f, pg_cluster_setup, pg_cluster_teardown)

/* Offsets in the control file of Postgres 18. */
enum { LAYOUT = 8, STATE = 16, MIN_RECOVERY = 136, WAL_LEVEL = 172, CRC = 292 };

static void set_control(const struct pfs_pg_cluster *c, size_t at, uint32_t value)
{
    unsigned char bytes[PFS_PG_CONTROL_BYTES];

    pg_sample_control(18, bytes);
    pg_sample_set(bytes, at, value, CRC);
    pg_dir_put(c->data, "global/pg_control", bytes, sizeof(bytes));
}

static void assert_no_replica(const struct pfs_pg_cluster *c, int err, const char *words)
{
    const struct pfs_pg_replica_record record = pfs_pg_replica_record("main", PFS_PG_BY_USER);

    assert_int_equal(pfs_pg_replica_prepare(c, &record), err);
    assert_non_null(strstr(pfs_err_message(), words));
    assert_false(pfs_exists(c->data, "standby.signal"));
}

static void test_pg_ha__what_can_have_no_replica(void **state)
{
    const struct pg_cluster *x = *state;
    struct pfs_pg_cluster old;

    set_control(&x->c, WAL_LEVEL, PFS_PG_WAL_MINIMAL);
    assert_no_replica(&x->c, PFS_EINVAL, "wal_level=minimal");
    set_control(&x->c, MIN_RECOVERY, 1);
    assert_no_replica(&x->c, PFS_EAGAIN, "no CHECKPOINT since");
    set_control(&x->c, LAYOUT, 1900);
    assert_no_replica(&x->c, PFS_ENOTSUP, "Postgres 10 to 19");
    pg_cluster_add(x, "old", 12, &old);
    assert_no_replica(&old, PFS_EINVAL, "13 or later");
}

static void test_pg_ha__an_interrupted_promotion_is_taken_up(void **state)
{
    const struct pfs_pg_cluster *c = &((const struct pg_cluster *)*state)->c;

    assert_int_equal(pfs_pg_replica_resume_promotion(c), 0);
    assert_false(pfs_exists(c->data, "standby.signal"));
    set_control(c, STATE, PFS_PG_IN_ARCHIVE_RECOVERY);
    assert_int_equal(pfs_pg_replica_resume_promotion(c), 0);
    assert_true(pfs_exists(c->data, "standby.signal"));
}

static void test_pg_ha__so_is_the_last_checkpoint_of_a_restore(void **state)
{
    static const char settings[] = "hot_standby = off" PFS_TIMELINE_MARK "\n";
    const struct pfs_pg_cluster *c = &((const struct pg_cluster *)*state)->c;
    unsigned char bytes[PFS_PG_CONTROL_BYTES];

    pg_dir_put(c->data, "postgresql.auto.conf", settings, strlen(settings));
    set_control(c, STATE, PFS_PG_SHUTTING_DOWN);
    assert_int_equal(pfs_pg_replica_resume_promotion(c), 0);
    assert_false(pfs_exists(c->data, "recovery.signal"));
    pg_sample_control(18, bytes);
    pg_sample_set(bytes, STATE, PFS_PG_SHUTTING_DOWN, CRC);
    pg_sample_set(bytes, MIN_RECOVERY, 1, CRC);
    pg_dir_put(c->data, "global/pg_control", bytes, sizeof(bytes));
    assert_int_equal(pfs_pg_replica_resume_promotion(c), 0);
    assert_true(pfs_exists(c->data, "recovery.signal"));
    assert_false(pfs_exists(c->data, "standby.signal"));
}

static struct pfs_path trigger;

static void remove_trigger(int number)
{
    const int errnum = errno;

    (void)number;
    (void)unlink(trigger.s);
    errno = errnum;
}

/* The signal arrives as the system call returns that has given the file its name. */
static void test_pg_ha__a_server_may_obey_before_it_is_signaled(void **state)
{
    const struct pfs_pg_cluster *c = &((const struct pg_cluster *)*state)->c;
    const int watch = inotify_init1(IN_CLOEXEC);

    trigger = pfs_path("%s/promote", c->data);
    pg_cluster_put(c, "standby.signal", "");
    sigaction(SIGIO, &(struct sigaction){.sa_handler = remove_trigger}, NULL);
    signal(SIGUSR1, SIG_IGN);
    assert_true(inotify_add_watch(watch, c->data, IN_CREATE | IN_MOVED_TO) >= 0);
    assert_int_equal(fcntl(watch, F_SETOWN, getpid()), 0);
    assert_int_equal(fcntl(watch, F_SETFL, O_ASYNC), 0);
    assert_int_equal(pfs_pg_server_promote(c, getpid()), 0);
    close(watch);
}

static void test_pg_ha__unfollowing_keeps_the_users_settings(void **state)
{
    const struct pfs_pg_cluster *c = &((const struct pg_cluster *)*state)->c;

    pg_cluster_put(c, "postgresql.auto.conf",
                   "primary_conninfo = 'port=1'\nprimary_slot_name = ''\n"
                   "wal_retrieve_retry_interval = '1s'\nwork_mem = '7MB'");
    assert_int_equal(pfs_pg_replica_stop_streaming(c), 0);
    assert_string_equal(pg_cluster_get(c, "postgresql.auto.conf").s,
                        "wal_retrieve_retry_interval = '1s'\nwork_mem = '7MB'\n");
}

static void test_pg_ha__a_successor_gets_the_configuration(void **state)
{
    const struct pg_cluster *x = *state;
    struct pfs_pg_cluster successor;

    pg_cluster_add(x, "heir", 18, &successor);
    pg_cluster_put(&x->c, "pg_hba.conf", "new");
    pg_cluster_put(&x->c, "server.key", "key");
    pg_cluster_put(&x->c, "notes", "");
    pg_cluster_put(&x->c, "conf.d/a.conf", "a");
    pg_cluster_put(&successor, "pg_hba.conf", "old");
    pg_cluster_put(&successor, "conf.d/gone.conf", "");
    assert_int_equal(pfs_pg_config_hand_down(&x->c, &successor), 0);
    assert_string_equal(pg_cluster_get(&successor, "pg_hba.conf").s, "new");
    assert_string_equal(pg_cluster_get(&successor, "server.key").s, "key");
    assert_string_equal(pg_cluster_get(&successor, "conf.d/a.conf").s, "a");
    assert_false(pfs_exists(successor.data, "notes") ||
                 pfs_exists(successor.data, "conf.d/gone.conf"));
}

static void test_pg_ha__only_a_seal_leads_to_the_name(void **state)
{
    (void)state;
    assert_int_equal(pfs_succession_next(PFS_SUCCESSION_FENCE, 0, false), PFS_SUCCESSION_CATCH_UP);
    assert_int_equal(pfs_succession_next(PFS_SUCCESSION_FENCE, 0, true), PFS_SUCCESSION_RENAME);
    assert_int_equal(pfs_succession_next(PFS_SUCCESSION_CATCH_UP, 0, false), PFS_SUCCESSION_SEAL);
    assert_int_equal(pfs_succession_next(PFS_SUCCESSION_SEAL, PFS_EIO, true), PFS_SUCCESSION_END);
    assert_int_equal(pfs_succession_next(PFS_SUCCESSION_RENAME, PFS_EIO, true), PFS_SUCCESSION_END);
    assert_int_equal(pfs_succession_next(PFS_SUCCESSION_RENAME, PFS_ENOENT, true),
                     PFS_SUCCESSION_UNSEAL);
}

static void test_pg_ha__names_of_synchronous_standbys(void **state)
{
    static const struct {
        const char *names, *standby;
        unsigned count;
        bool matches;
    } all[] = {{"", "a", 0, false},
               {"*", "a", 1, true},
               {"a, B", "b", 1, true},
               {"2, 3", "2", 1, true},
               {"anyone", "anyone", 1, true},
               {"2(a,b)", "2", 2, false},
               {" ANY 3 ( a, b, c )", "c", 3, true},
               {"first 2 (ab, cd)", "a", 2, false},
               {"\"1 (x), \"\"y\"\"\", z", "1 (x), \"y\"", 1, true}};

    (void)state;
    for (size_t i = 0; i < sizeof(all) / sizeof(*all); i++) {
        assert_int_equal(pfs_pg_standby_names_count(all[i].names), all[i].count);
        assert_int_equal(pfs_pg_standby_names_match(all[i].names, all[i].standby), all[i].matches);
    }
    assert_int_equal(pfs_pg_standby_names_others("any 2 (a, B, c)", "b"), 2);
    assert_true(pfs_pg_standby_names_others("b, *", "b") > 1000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_pg_ha__what_can_have_no_replica),
        TEST(test_pg_ha__an_interrupted_promotion_is_taken_up),
        TEST(test_pg_ha__so_is_the_last_checkpoint_of_a_restore),
        TEST(test_pg_ha__a_server_may_obey_before_it_is_signaled),
        TEST(test_pg_ha__unfollowing_keeps_the_users_settings),
        TEST(test_pg_ha__a_successor_gets_the_configuration),
        cmocka_unit_test(test_pg_ha__only_a_seal_leads_to_the_name),
        cmocka_unit_test(test_pg_ha__names_of_synchronous_standbys),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
