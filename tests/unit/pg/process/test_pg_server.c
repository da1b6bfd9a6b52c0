/* Without a server: settings, connection strings, finding clusters, and their files. */
#include <fcntl.h>
#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/postgres/crc32c.h"
#include "pg/cluster/owner.h"
#include "pg/config/config_text.h"
#include "pg/config/plain_settings.h"
#include "pg/instance/branch_servers.h"
#include "pg/policy/copy_settings.h"
#include "pg/policy/listening.h"
#include "pg/sql/sql.h"
#include "tests/lib/pg/pg_cluster.h"

#define TEST(f) cmocka_unit_test_setup_teardown(f, pg_cluster_setup, pg_cluster_teardown)

static void test_pg_server__later_settings_win(void **state)
{
    struct pfs_pg_settings s = {0}, more = {0};

    (void)state;
    assert_int_equal(pfs_pg_settings_add_list(&s, PFS_ARGS("port=1", "ssl=off", "Port=2")), 0);
    assert_string_equal(pfs_pg_settings_find(&s, "port"), "2");
    assert_null(pfs_pg_settings_find(&s, "ss"));
    assert_int_equal(pfs_pg_settings_add(&more, "port=%d", 1), 0);
    assert_int_equal(pfs_pg_settings_append(&s, &more), 0);
    assert_string_equal(pfs_pg_settings_find(&s, "port"), "1");
    assert_int_equal(s.n, 3); /* nothing is said twice */
    while (s.n < PFS_PG_SETTINGS_MAX)
        assert_int_equal(pfs_pg_settings_add(&s, "x=%u", s.n), 0);
    assert_int_equal(pfs_pg_settings_append(&s, &more), PFS_EINVAL);
    pfs_pg_settings_release(&s);
    pfs_pg_settings_release(&more);
}

static void test_pg_server__connection_strings_are_quoted(void **state)
{
    const struct pfs_pg_server server = {.port = 7, .sockets = "/it's a\\b"};
    struct pfs_path text = pfs_pg_conninfo_local(&server), again = {""};

    (void)state;
    assert_true(pfs_pg_conninfo_merge(&text, "postgresql://a%27%20host=x@/shop"));
    assert_string_equal(text.s, "host='/it\\'s a\\\\b' port=7 user='a\\' host=x' dbname='shop'");
    assert_true(pfs_pg_conninfo_merge(&again, text.s));
    assert_string_equal(again.s, "user='a\\' host=x' dbname='shop' host='/it\\'s a\\\\b' port='7'");
    assert_false(pfs_pg_conninfo_merge(&again, "nonsense"));
}

static void test_pg_server__no_session_without_a_server(void **state)
{
    const struct pg_cluster *x = *state;
    struct pfs_pg_server server = {.port = 1};
    struct pfs_pg_session *s;

    strcpy(server.sockets, x->root);
    assert_int_equal(pfs_pg_sql_open_local(&x->c, &server, &s), PFS_EIO);
    assert_null(s);
    assert_non_null(strstr(pfs_err_message(), x->root));
    assert_false(pfs_pg_conninfo_answers(pfs_pg_conninfo_local(&server).s));
}

static void test_pg_server__sees_a_bound_port(void **state)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t len = sizeof(address);
    const int fd = socket(AF_INET, SOCK_STREAM, 0);

    (void)state;
    assert_int_equal(bind(fd, (struct sockaddr *)&address, len), 0);
    assert_int_equal(listen(fd, 1), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &len), 0);
    assert_true(pfs_pg_port_is_bound(ntohs(address.sin_port)));
    close(fd);
}

static void test_pg_server__finds_one_cluster(void **state)
{
    const struct pg_cluster *x = *state;
    struct pfs_pg_cluster c;

    assert_string_equal(x->c.version, "18");
    pg_cluster_add(x, "17/other", 17, &c);
    assert_int_equal(pfs_pg_cluster_find(x->root, NULL, &c), PFS_EINVAL);
    assert_non_null(strstr(pfs_err_message(), "17/other"));
    assert_int_equal(pfs_pg_cluster_find(x->root, "17", &c), PFS_ENOENT);
    assert_int_equal(symlink(x->c.data, pfs_path("%s/17/link", x->root).s), 0);
    assert_int_equal(pfs_pg_cluster_find(pfs_path("%s/17", x->root).s, "link", &c), PFS_EINVAL);
    assert_non_null(strstr(pfs_err_message(), "not in the branch"));
}

static int refuse(void *ctx, const char *root, const char *relative,
                  const struct pfs_pg_server *server)
{
    (void)ctx, (void)root, (void)relative, (void)server;
    return PFS_EBUSY;
}

static void test_pg_server__a_pid_file_proves_nothing(void **state)
{
    const struct pg_cluster *x = *state;
    struct pfs_pg_server s;

    pg_cluster_put(&x->c, "postmaster.pid",
                   pfs_path("%d\n/d\n0\n5440\n/run\n*\n1 2\nstandby \n", (int)getpid()).s);
    pfs_pg_server_read(x->c.data, &s);
    assert_true(s.pid == getpid() && s.port == 5440 && strcmp(s.sockets, "/run") == 0);
    assert_false(s.ready); /* it only recovers */
    pg_cluster_put(&x->c, "standby.signal", "");
    pfs_pg_server_read(x->c.data, &s);
    assert_true(s.ready);
    assert_int_equal(pfs_pg_servers_each(x->root, NULL, refuse, NULL), 0);
}

static void test_pg_server__opens_only_the_owners_plain_files(void **state)
{
    const struct pg_cluster *x = *state;
    const struct pfs_path target = pfs_path("%s/PG_VERSION", x->c.data);
    struct pfs_pg_control control;
    FILE *f;

    assert_int_equal(symlink(target.s, pfs_path("%s/soft", x->c.data).s), 0);
    assert_int_equal(link(target.s, pfs_path("%s/hard", x->c.data).s), 0);
    assert_int_equal(mkfifo(pfs_path("%s/pipe", x->c.data).s, 0666), 0);
    assert_int_not_equal(pfs_pg_read_as_owner(x->c.data, "soft", &f), 0);
    assert_int_equal(pfs_pg_read_as_owner(x->c.data, "pipe", &f), PFS_EINVAL);
    assert_int_equal(pfs_pg_append_as_owner(&x->c, "hard", "x"), PFS_EINVAL);
    assert_int_equal(pfs_pg_cluster_control(&x->c, PFS_PG_CONTROL_ALL, &control), 0);
    assert_int_equal(chmod(pfs_path("%s/global/pg_control", x->c.data).s, 0), 0);
    assert_int_equal(pfs_pg_cluster_control(&x->c, PFS_PG_CONTROL_ALL, &control), PFS_EACCES);
}

static int copy_config(const struct pg_cluster *x, enum pfs_pg_syntax syntax, const char *name)
{
    const struct pfs_path old = pfs_path("%s/old", x->root);
    const struct pfs_pg_config_copy how = {&(struct pfs_pg_config_source){.cluster = &x->c}, old.s,
                                           &x->c, syntax, NULL};

    return pfs_pg_config_copy(&how, pfs_path("%s/etc/%s", x->root, name).s, name);
}

static void test_pg_server__inlines_includes_that_would_be_lost(void **state)
{
    const struct pg_cluster *x = *state;

    pg_dir_put_text(x->root, "etc/more.d/2.conf", "b = 2");
    pg_dir_put_text(x->root, "etc/more.d/1.conf", "a = 1\n");
    pg_dir_put_text(x->root, "etc/more.d/3.conf/is a directory", "");
    pg_dir_put_text(x->root, "etc/a.conf",
                    "include_dir 'more.d' # why\ninclude '/abs'\ninclude_if_exists = none\n");
    assert_int_equal(copy_config(x, PFS_PG_SETTINGS_FILE, "a.conf"), 0);
    assert_string_equal(pg_cluster_get(&x->c, "a.conf").s,
                        "# copied in by pagefs: include_dir 'more.d' # why\na = 1\nb = 2\n"
                        "include '/abs'\n# copied in by pagefs: include_if_exists = none\n");
    pg_dir_put_text(x->root, "etc/b.conf", "include 'missing'\n");
    assert_int_equal(copy_config(x, PFS_PG_SETTINGS_FILE, "b.conf"), PFS_ENOENT);
    pg_dir_put_text(x->root, "etc/c.conf", "include '../etc/c.conf'\n");
    assert_int_equal(copy_config(x, PFS_PG_SETTINGS_FILE, "c.conf"), PFS_EINVAL);
}

/* The value of a setting with this postgresql.conf; "?" if Postgres has to be asked. */
static struct pfs_path plain(struct pg_cluster *x, const char *name, const char *text)
{
    struct pfs_path value;

    strcpy(x->c.config, pfs_path("%s/postgresql.conf", x->c.data).s);
    pg_cluster_put(&x->c, "postgresql.conf", text);
    return pfs_pg_plain_setting(&x->c, name, &value) == PFS_PG_PLAIN_KNOWN ? value : pfs_path("?");
}

static void test_pg_server__reads_plain_settings_itself(void **state)
{
    static const char *const cases[][3] = {
        {"port", "port=1\n Port 2 # why\r\n#port = 3\nx.y = '' # a'\nz = -1", "2"},
        {"port", "include_dir 'conf.d'\n", "5"},
        {"port", "include 'conf.d/1.conf'\nport = '6'", "6"},
        {"listen_addresses", "listen_addresses = 'a, #b'", "a, #b"},
        {"listen_addresses", "", "localhost"},
        {"shared_preload_libraries", "shared_preload_libraries = 'old'", "new"},
        {"shared_buffers", "shared_buffers = 2GB", "262144"},
        {"shared_buffers", "shared_buffers = 1.5GB", "?"},
        {"shared_buffers", "shared_buffers = '1 GB'", "?"},
        {"port", "", "?"},
        {"port", "port = 010", "?"},
        {"port", "port = 1\nx = 'open", "?"},
        {"port", "port = 1 2", "?"},
        {"listen_addresses", "listen_addresses-1", "?"},
        {"max_connections", "MAX_connections = 500", "500"},
        {"port", "port = 1\ninclude_if_exists 'missing'", "?"},
        {"port", "include '../data/conf.d/1.conf'", "?"},
        {"port", "port = 1\ninclude 'postgresql.conf'", "?"},
        {"listen_addresses", "listen_addresses = '\\052'", "?"},
        {"unix_socket_directories", "", "?"},
        {"ssl", "ssl = true", "?"},
        {"wal_log_hints", "", "off"},
        {"wal_log_hints", "wal_log_hints = on", "on"},
        {"wal_log_hints", "wal_log_hints = yes", "?"},
    };
    struct pg_cluster *x = *state;

    pg_cluster_put(&x->c, "conf.d/2.conf", "port = 5");
    pg_cluster_put(&x->c, "conf.d/1.conf", "port = 4");
    pg_cluster_put(&x->c, "postgresql.auto.conf", "shared_preload_libraries = 'new'\n");
    for (unsigned i = 0; i < sizeof(cases) / sizeof(*cases); i++)
        assert_string_equal(plain(x, cases[i][0], cases[i][1]).s, cases[i][2]);
    pg_cluster_put(&x->c, "conf.d/2.conf", "port = 5 #");
    assert_int_equal(truncate(pfs_path("%s/conf.d/2.conf", x->c.data).s, 20), 0);
    assert_string_equal(plain(x, "port", "include_dir 'conf.d'").s, "?");
}

static void test_pg_server__settings_leave_the_original(void **state)
{
    const struct pg_cluster *x = *state;

    pg_dir_put_text(x->root, "etc/a.conf", "include_dir=conf.d\r\ninclude.x = 'y'");
    pg_dir_put_text(x->root, "etc/conf.d/1.conf", "INCLUDE '../it''s'\r\n");
    pg_dir_put_text(x->root, "etc/it's", pfs_path("include '%s/old/b'", x->root).s);
    pg_dir_put_text(x->root, "old/b",
                    pfs_path(" HBA_file 'x'\nssl_key_file='%s/old/a/k'", x->root).s);
    assert_int_equal(copy_config(x, PFS_PG_SETTINGS_FILE, "a.conf"), 0);
    pg_cluster_put(&x->c, "conf.d/gone.conf", "");
    assert_int_equal(copy_config(x, PFS_PG_SETTINGS_FILE, "a.conf"), 0);
    assert_false(pfs_exists(x->c.data, "conf.d/gone.conf"));
    assert_string_equal(pg_cluster_get(&x->c, "a.conf").s,
                        "include_dir=conf.d\r\ninclude.x = 'y'\n");
    assert_non_null(strstr(pg_cluster_get(&x->c, "conf.d/1.conf").s,
                           "\n# HBA_file 'x'\nssl_key_file = 'a/k'\n"));
}

static void test_pg_server__rules_keep_their_lists(void **state)
{
    const struct pg_cluster *x = *state;
    const struct pfs_path path = pfs_path("%s/etc/more/admins", x->root);
    const struct pfs_path other = pfs_path("admins.%08x", pfs_crc32c(0, path.s, strlen(path.s)));

    pg_dir_put_text(x->root, "etc/hba",
                    "local \"@db\" a,@admins trust # @no\ninclude \"more/hba\" # why\n");
    pg_dir_put_text(x->root, "etc/admins", "include @\"the rest\"\r\n");
    pg_dir_put_text(x->root, "etc/the rest", "carl");
    pg_dir_put_text(x->root, "etc/more/hba", "local @/abs @admins peer");
    pg_dir_put_text(x->root, "etc/more/admins", "dora\n");
    assert_int_equal(copy_config(x, PFS_PG_RULES_FILE, "hba"), 0);
    assert_string_equal(pg_cluster_get(&x->c, "hba").s,
                        pfs_path("local \"@db\" a,@\"admins\" trust # @no\n"
                                 "# copied in by pagefs: include \"more/hba\" # why\n"
                                 "local @\"/abs\" @\"%s\" peer\n",
                                 other.s)
                            .s);
    assert_string_equal(pg_cluster_get(&x->c, "the rest").s, "carl\n");
    assert_string_equal(pg_cluster_get(&x->c, other.s).s, "dora\n");
}

/* With a program that only answers `postgres -D DATA -c CONFIG -C NAME`. */
static void test_pg_server__a_copy_is_kept_apart(void **state)
{
    struct pg_cluster *x = *state;
    struct pfs_pg_settings s = {0};

    pg_dir_put_text(x->root, "postgres",
                    "#!/bin/sh\ncase $6 in shared*) echo 'a, \"$libdir/pg_partman_bgw.so\", b' ;;\n"
                    "listen*) echo '192.0.2.1, ::, 127.0.0.2' ;; max_locks*) echo 99 ;;\n"
                    "*) echo 0 ;; esac\n");
    assert_int_equal(chmod(pfs_path("%s/postgres", x->root).s, 0755), 0);
    strcpy(x->c.bindir, x->root);
    assert_int_equal(pfs_pg_copy_settings(&s, &x->c, &(struct pfs_pg_settings){0}), 0);
    assert_int_equal(pfs_pg_job_settings(&s, &x->c, &(struct pfs_pg_settings){0}, false), 0);
    assert_int_equal(pfs_pg_copy_listening(&s, &x->c, true), 0);
    assert_string_equal(pfs_pg_settings_find(&s, "cron.launch_active_jobs"), "off");
    assert_string_equal(pfs_pg_settings_find(&s, "shared_preload_libraries"), "a,b");
    assert_string_equal(pfs_pg_settings_find(&s, "listen-addresses"), "::1,127.0.0.2");
    assert_string_equal(pfs_pg_settings_find(&s, "max_prepared_transactions"), "7");
    assert_null(pfs_pg_settings_find(&s, "max_locks_per_transaction")); /* it has enough */
    assert_null(pfs_pg_settings_find(&s, "stats_temp_directory"));      /* not in this version */
    pfs_pg_settings_release(&s);
}

static void test_pg_server__a_copy_leaves_its_original_space(void **state)
{
    const uint64_t gb = 1 << 20;

    (void)state;
    assert_int_equal(pfs_pg_copy_buffers_kb(16 * gb, 64 * gb, 40 * gb), 16 * gb);
    assert_int_equal(pfs_pg_copy_buffers_kb(48 * gb, 64 * gb, 60 * gb), 4 * gb);
    assert_int_equal(pfs_pg_copy_buffers_kb(16 * gb, 64 * gb, 8 * gb), 2 * gb);
    assert_int_equal(pfs_pg_copy_buffers_kb(99 * gb, 64 * gb, 60 * gb), gb / 8);
    assert_int_equal(pfs_pg_copy_buffers_kb(1024, 64 * gb, 0), 1024);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_pg_server__later_settings_win),
        cmocka_unit_test(test_pg_server__connection_strings_are_quoted),
        cmocka_unit_test(test_pg_server__sees_a_bound_port),
        cmocka_unit_test(test_pg_server__a_copy_leaves_its_original_space),
        TEST(test_pg_server__no_session_without_a_server),
        TEST(test_pg_server__finds_one_cluster),
        TEST(test_pg_server__a_pid_file_proves_nothing),
        TEST(test_pg_server__opens_only_the_owners_plain_files),
        TEST(test_pg_server__inlines_includes_that_would_be_lost),
        TEST(test_pg_server__reads_plain_settings_itself),
        TEST(test_pg_server__settings_leave_the_original),
        TEST(test_pg_server__rules_keep_their_lists),
        TEST(test_pg_server__a_copy_is_kept_apart),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
