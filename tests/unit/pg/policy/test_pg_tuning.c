/* Which settings copies get and `pg tune` advises, judged from a cluster's files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/json.h"
#include "pg/config/config_values.h"
#include "pg/policy/tuning_rules.h"
#include "tests/lib/pg/pg_cluster.h"

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, pg_cluster_teardown)
#define AUTO    "postgresql.auto.conf"

static int setup(void **state)
{
    const int err = pg_cluster_setup(state);
    struct pg_cluster *x = *state;

    snprintf(x->c.config, sizeof(x->c.config), "%s/postgresql.conf", x->c.data);
    pg_cluster_put(&x->c, "postgresql.conf", "");
    pg_cluster_put(&x->c, "pg_hba.conf", "");
    pg_cluster_put(&x->c, "pg_replslot/.keep", "");
    return err;
}

static json_t *values_of(const struct pfs_pg_cluster *c, const char *argument)
{
    struct pfs_pg_settings line = {0};
    json_t *values;

    assert_int_equal(pfs_pg_settings_add_list(&line, PFS_ARGS(argument)), 0);
    assert_int_equal(pfs_pg_values_read(c, &line, &values), 0);
    pfs_pg_settings_release(&line);
    return values;
}

static void test_pg_tuning__reads_values_in_the_order_of_postgres(void **state)
{
    const struct pfs_pg_cluster *c = &((struct pg_cluster *)*state)->c;
    json_t *values;

    pg_cluster_put(c, "postgresql.conf",
                   "a=1\nb 1\n#f = 1\ninclude_dir 'conf.d'\nC = 'it''s' # so\n"
                   "include_if_exists = 'none'\nd_d = 1\ne = 1");
    pg_cluster_put(c, "conf.d/1.conf", "b = 2\nc = 2\n");
    pg_cluster_put(c, "conf.d/2.conf", "\ninclude '../more'\n");
    pg_cluster_put(c, "more", "\nb = 3\r\n");
    pg_cluster_put(c, AUTO, "d_d = '4'\ne = '4'\n");
    values = values_of(c, "D-d=5");
    assert_string_equal(pfs_pg_value(values, "a", ""), "1");
    assert_string_equal(pfs_pg_value(values, "b", ""), "3");
    assert_non_null(strstr(pfs_pg_value_source(values, "b"), "/more:2"));
    assert_string_equal(pfs_pg_value(values, "c", ""), "it's");
    assert_string_equal(pfs_pg_value(values, "d_d", ""), "5");
    assert_string_equal(pfs_pg_value(values, "e", ""), "4");
    assert_null(pfs_pg_value(values, "f", NULL));
    json_decref(values);
    pg_cluster_put(c, "more", "include more");
    assert_int_equal(pfs_pg_values_read(c, NULL, &values), PFS_EINVAL);
    pg_cluster_put(c, "more", "include none");
    assert_int_equal(pfs_pg_values_read(c, NULL, &values), PFS_ENOENT);
}

/* Each setting as "state[>advised][!] ", where ! is an obstacle. */
static struct pfs_path advice(const struct pfs_pg_cluster *c, const char *config,
                              const char *argument)
{
    struct pfs_pg_need need = {0};
    struct pfs_path all = {""};
    json_t *values, *list, *one;
    size_t i;

    pg_cluster_put(c, "postgresql.conf", config);
    values = values_of(c, argument);
    pfs_pg_need_of_receivers(c, values, &need);
    pfs_pg_need_of_standbys(c, &(struct pfs_pg_server){0}, values, NULL, &need);
    list = pfs_pg_tuning_advise(c, values, &need);
    json_array_foreach(list, i, one) {
        const char *advised = pfs_json_string(one, "advised");

        assert_true(*pfs_json_string(one, "reason"));
        all = pfs_path("%s%s%s%s%s ", all.s, pfs_json_string(one, "state"), *advised ? ">" : "",
                       advised, *pfs_json_string(one, "obstacle") ? "!" : "");
    }
    json_decref(list);
    json_decref(values);
    return all;
}

#define REST "slow>off slow>off slow>32 slow>sync slow>10ms "

static void test_pg_tuning__what_a_user_has_set_stays_unless_it_is_unsafe(void **state)
{
    static const char *const cases[][3] = {
        {"", NULL, "slow>off " REST},
        {"full_page_writes=on\nwal_recycle=N\nwal_init_zero=1\neffective_io_concurrency=2", NULL,
         "kept good kept kept slow>sync slow>10ms "},
        {"effective_io_concurrency = 0", NULL,
         "slow>off slow>off slow>off kept slow>sync slow>10ms "},
        {"", "effective_io_concurrency=0", "slow>off slow>off slow>off kept slow>sync slow>10ms "},
        {"effective_io_concurrency = 200\nio_method = SYNC", NULL,
         "slow>off slow>off slow>off good good slow>10ms "},
        {"allow_alter_system = off", NULL,
         "slow>off! slow>off! slow>off! slow>32! slow>sync! slow>10ms! "},
        {"archive_mode = always", NULL, "kept " REST},
        {"archive_mode = on", "archive-mode=off", "slow>off " REST},
        {"archive_mode = on\nfull_page_writes = false", NULL, "unsafe>on " REST},
        {"archive_mode = on", "full_page_writes=off", "unsafe>on! " REST},
        {"wal_keep_size = 0\nwal_log_hints = off", NULL, "slow>off " REST},
        {"wal_keep_size = 1GB", NULL, "kept " REST},
        {"wal_keep_size = '0.5GB'", NULL, "kept " REST},
        {"wal_writer_delay = 5", NULL, "slow>off slow>off slow>off slow>32 slow>sync good "},
        {"wal_writer_delay = 1s", NULL, "slow>off slow>off slow>off slow>32 slow>sync kept "},
        {"wal_log_hints = on", NULL, "kept " REST},
        {"summarize_wal = on", NULL, "kept " REST},
        {"synchronous_standby_names = 'far'\nfull_page_writes = off", NULL, "kept " REST},
        {"hba_file = '/nowhere'", NULL, "kept " REST},
    };
    const struct pfs_pg_cluster *c = &((struct pg_cluster *)*state)->c;

    for (unsigned i = 0; i < sizeof(cases) / sizeof(*cases); i++)
        assert_string_equal(advice(c, cases[i][0], cases[i][1]).s, cases[i][2]);
}

static void test_pg_tuning__removal_leaves_other_settings(void **state)
{
    const struct pfs_pg_cluster *c = &((struct pg_cluster *)*state)->c;

    pg_cluster_put(c, AUTO, "commit_delay = '500'\n");
    assert_int_equal(pfs_pg_tuning_remove(c), 0);
    assert_string_equal(pg_cluster_get(c, AUTO).s, "commit_delay = '500'\n");
}

static void test_pg_tuning__files_tell_of_standbys(void **state)
{
    static const char *const cases[][3] = {
        {"pg_hba.conf",
         "local replication all peer\nhost replication all ::1/128 trust\n"
         "host all replication 10.0.0.0/8 md5\nhost replication all all reject\n"
         "#host replication all all md5\n",
         "slow>off " REST},
        {"pg_hba.conf", "hostssl a, \"b c\",replication u,v 10.0.0.0/8 md5", "kept " REST},
        {"pg_hba.conf", "host @list all all md5", "kept " REST},
        {"pg_hba.conf", "host \\\n replication all all md5", "kept " REST},
        {"pg_hba.conf", "include_dir more", "kept " REST},
        {"standby.signal", "", "kept " REST},
        {"postmaster.pid", "", "kept " REST},
        {"patroni.dynamic.json", "{}", "kept slow>off! slow>off! slow>32! slow>sync! slow>10ms! "},
        {"pg_replslot/s/state", "damaged", "kept " REST},
    };
    const struct pfs_pg_cluster *c = &((struct pg_cluster *)*state)->c;

    for (unsigned i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        pg_cluster_put(c, cases[i][0], cases[i][1]);
        assert_string_equal(advice(c, "", NULL).s, cases[i][2]);
        assert_int_equal(unlink(pfs_path("%s/%s", c->data, cases[i][0]).s), 0);
        pg_cluster_put(c, "pg_hba.conf", "");
    }
}

static void expect_need(const struct pfs_pg_cluster *c, const char *status,
                        enum pfs_pg_need_level level, const char *why)
{
    json_t *j = json_loads(status, 0, NULL);
    struct pfs_pg_need need = {0};

    pfs_pg_need_of_storage(c, j, &need);
    assert_int_equal(need.level, level);
    assert_non_null(strstr(need.why, why));
    json_decref(j);
}

static void test_pg_tuning__storage_that_may_tear(void **state)
{
    const struct pfs_pg_cluster *c = &((struct pg_cluster *)*state)->c;

    expect_need(c, "", PFS_PG_MAYBE_NEEDED, "can't tell");
    expect_need(c, "{\"page_size\": 8192}", PFS_PG_MAYBE_NEEDED, "sees the server");
    expect_need(c, "{\"page_size\": 4096}", PFS_PG_NEEDED, "8192 bytes");
    expect_need(c, "{\"page_size\": 8192, \"problems\": [{\"kind\": \"unseen\"}]}", PFS_PG_NEEDED,
                "can't see");
    assert_int_equal(symlink("/proc", pfs_path("%s/pg_wal", c->data).s), 0);
    expect_need(c, "{\"page_size\": 8192}", PFS_PG_NEEDED, "pg_wal is outside");
}

static void test_pg_tuning__a_copy_gets_what_the_user_leaves_open(void **state)
{
    const struct pfs_pg_cluster *c = &((struct pg_cluster *)*state)->c;
    struct pfs_pg_settings s = {0}, given = {0};

    pg_cluster_put(c, "postgresql.conf", "effective_io_concurrency = 200\nwal_init_zero = on");
    pg_cluster_put(c, AUTO, "wal_writer_delay = '1s'\n");
    assert_int_equal(pfs_pg_settings_add(&given, "WAL-recycle=on"), 0);
    assert_int_equal(pfs_pg_tuning_add(&s, c, &given), 0);
    assert_int_equal(pfs_pg_tuning_add_images(&s, c, &given), 0); /* there is no mount to ask */
    assert_int_equal(s.n, 2);
    assert_string_equal(s.all[0], "Wal-Init-Zero=off");
    assert_string_equal(s.all[1], "Io-Method=sync");
    assert_true(pfs_pg_tuning_has_added(s.all[0]));
    assert_false(pfs_pg_tuning_has_added("wal_init_zero=off"));
    assert_false(pfs_pg_tuning_has_added("full-page-writes=on"));
    pfs_pg_settings_release(&given);
    pfs_pg_settings_release(&s);
}

static void test_pg_tuning__a_copy_that_listens_may_have_standbys(void **state)
{
    const struct pfs_pg_cluster *c = &((struct pg_cluster *)*state)->c;

    pg_cluster_put(c, "pg_hba.conf", "host replication all 10.0.0.0/8 md5\n");
    for (int is_open = 0; is_open <= 1; is_open++) {
        json_t *line = values_of(c, is_open ? "listen_addresses=*" : "listen_addresses=localhost");
        struct pfs_pg_need need = {0};

        pfs_pg_need_of_remote_standbys(c, line, line, &need);
        assert_int_equal(need.level, is_open ? PFS_PG_MAYBE_NEEDED : PFS_PG_NOT_NEEDED);
        json_decref(line);
    }
}

static void test_pg_tuning__reads_the_last_command_line(void **state)
{
    const struct pfs_pg_cluster *c = &((struct pg_cluster *)*state)->c;
    json_t *values;

    pg_cluster_put(
        c, "postmaster.opts",
        "/bin/postgres \"-D\" \"d\" \"-c\" \"a=1 (\"x\")\" \"-\" \"-cb=\" \"--C-c=3\"\n");
    values = pfs_pg_values_of_last_start(c);
    assert_int_equal(json_object_size(values), 3);
    assert_string_equal(pfs_pg_value(values, "a", ""), "1 (\"x\")");
    assert_string_equal(pfs_pg_value(values, "b", "none"), "");
    assert_string_equal(pfs_pg_value(values, "c_c", ""), "3");
    json_decref(values);
}

static void test_pg_tuning__other_lines_stay(void **state)
{
    const struct pfs_pg_cluster *c = &((struct pg_cluster *)*state)->c;

    assert_int_equal(pfs_pg_tuning_remove(c), 0);
    assert_false(pfs_exists(c->data, AUTO));
    pg_cluster_put(c, AUTO, "# so\nWal_Recycle = 'on'\n\neffective_io_concurrency = '64'\na = 1");
    assert_int_equal(pfs_pg_values_change(c, "wal_recycle", NULL, "off"), 0);
    assert_string_equal(pg_cluster_get(c, AUTO).s,
                        "# so\n\neffective_io_concurrency = '64'\na = 1\nwal_recycle = 'off'\n");
    assert_int_equal(pfs_pg_tuning_remove(c), 0);
    assert_string_equal(pg_cluster_get(c, AUTO).s,
                        "# so\n\neffective_io_concurrency = '64'\na = 1\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_pg_tuning__reads_values_in_the_order_of_postgres),
        TEST(test_pg_tuning__what_a_user_has_set_stays_unless_it_is_unsafe),
        TEST(test_pg_tuning__removal_leaves_other_settings),
        TEST(test_pg_tuning__files_tell_of_standbys),
        TEST(test_pg_tuning__storage_that_may_tear),
        TEST(test_pg_tuning__a_copy_gets_what_the_user_leaves_open),
        TEST(test_pg_tuning__a_copy_that_listens_may_have_standbys),
        TEST(test_pg_tuning__reads_the_last_command_line),
        TEST(test_pg_tuning__other_lines_stay),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
