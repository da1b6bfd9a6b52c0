/* Which arguments and files name a server, and which connections are refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "apps/rehearse/guard/guard_rules.h"
#include "apps/rehearse/guard/known_servers.h"
#include "apps/rehearse/guard/server_arguments.h"

static void test_guard_rules__connections(void **state)
{
    static const struct {
        struct pfs_connect_facts facts;
        enum pfs_connect_ruling ruling;
    } cases[] = {
        {{.port = 443}, PFS_CONNECT_PASSES},
        {{.port = 443, .is_strict = true}, PFS_CONNECT_NETWORK},
        {{.port = 53, .is_strict = true}, PFS_CONNECT_PASSES},
        {{.is_strict = true}, PFS_CONNECT_PASSES},
        {{.port = 5432}, PFS_CONNECT_USUAL_PORT},
        {{.port = 6432, .owner = PFS_PORT_OF_COMMAND}, PFS_CONNECT_USUAL_PORT},
        {{.port = 5432, .is_datagram = true}, PFS_CONNECT_PASSES},
        {{.port = 5432, .is_known = true, .is_allowed = true}, PFS_CONNECT_PASSES},
        {{.port = 7000, .is_known = true}, PFS_CONNECT_KNOWN_SERVER},
        {{.port = 7000, .owner = PFS_PORT_OF_POSTGRES}, PFS_CONNECT_LOCAL_SERVER},
        {{.port = 7000, .owner = PFS_PORT_OF_PAGEFS}, PFS_CONNECT_PAGEFS},
        {{.port = 7000, .owner = PFS_PORT_OF_COMMAND, .is_strict = true}, PFS_CONNECT_PASSES},
        {{.port = 22, .is_remote_shell = true}, PFS_CONNECT_HANDOFF},
        {{.port = 2376}, PFS_CONNECT_HANDOFF},
        {{.path = "/run/docker.sock"}, PFS_CONNECT_HANDOFF},
        {{.path = "/u/.ssh/me@db:22", .is_remote_shell = true}, PFS_CONNECT_HANDOFF},
        {{.path = "/u/.ssh/agent/s.1", .is_remote_shell = true}, PFS_CONNECT_PASSES},
        {{.path = "@pg/.s.PGSQL.1"}, PFS_CONNECT_LOCAL_SERVER},
        {{.path = "/run/nscd/socket", .is_strict = true}, PFS_CONNECT_PASSES},
        {{.is_unreadable = true}, PFS_CONNECT_UNREADABLE},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++)
        if (pfs_guard_rule(&cases[i].facts) != cases[i].ruling)
            fail_msg("case %zu: %d", i, pfs_guard_rule(&cases[i].facts));
}

static void test_guard_rules__inspections(void **state)
{
    static const struct {
        struct pfs_connect_facts facts;
        bool is_inspected;
    } cases[] = {
        {{.port = 443}, true},
        {{.port = 5432, .is_known = true}, true},
        {{.port = 7000, .owner = PFS_PORT_OF_COMMAND}, true},
        {{.port = 53, .is_strict = true}, true},
        {{.port = 443, .is_strict = true}, false},
        {{.port = 443, .is_allowed = true}, false},
        {{.port = 7000, .owner = PFS_PORT_OF_OWN_SERVER}, false},
        {{.port = 7000, .owner = PFS_PORT_OF_POSTGRES}, false},
        {{.port = 22, .is_remote_shell = true}, false},
        {{.path = "/run/nscd/socket"}, false},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++)
        if (pfs_guard_inspects(&cases[i].facts) != cases[i].is_inspected)
            fail_msg("case %zu", i);
}

static int append(void *ctx, const struct pfs_server_name *name, bool is_url)
{
    struct pfs_path *all = ctx;

    (void)is_url;
    *all = pfs_path("%s%s%s", all->s, *all->s ? " " : "", pfs_server_name_text(name).s);
    return 0;
}

static void test_guard_rules__arguments(void **state)
{
    static const char *const cases[][2] = {
        {"psql postgres://u:p@ss/word@db/shop", "db:5432"},
        {"psql 'postgresql://a:1,[::1]:2/shop?user=u@v'", "a:1 [::1]:2"},
        {"psql 'postgresql:///shop?host=%2Frun&port=7'", "/run/.s.PGSQL.7"},
        {"flyway -url=jdbc:postgresql://db:7/shop migrate", "db:7"},
        {"alembic -x url=postgresql+asyncpg://db/shop", "db:5432"},
        {"goose postgres \"password='a b' host = db dbname=shop\" up", "db:5432"},
        {"tool '--connection=Host=db;Port=7;Database=shop'", "db:7"},
        {"psql -d host=db", "db:5432"},
        {"psql host=db", "db:5432"},
        {"true && /usr/bin/psql -Xqh db -p7", "db:7"},
        {"pg_restore -c --host=db --port 7", "db:7"},
        {"PGPORT=7 make", "localhost:7"},
        {"bash -ec 'psql -h /run'", "/run/.s.PGSQL.5432"},
        {"psql \"$DATABASE_URL\" -f m.sql", ""},
        {"psql -h \"$PGHOST\" -p `printenv PGPORT`", ""},
        {"flyway -url=jdbc:postgresql://127.0.0.1:$PGPORT/shop", ""},
        {"psql -h localhost postgresql:///shop", ""},
        {"psql -v host=db -Uphil -c \"update t set url='postgres://db/shop'\"", ""},
        {"psql -c '-- postgres://db/shop'", ""},
        {"psql <<E\ninsert into t values ('postgres://db/shop')\nE", ""},
        {"psql -f a; mkdir -p 7 # psql -h db", ""},
        {"make port=3000 URL=https://db:7/", ""},
        {"psql - -- -h", ""},
        {"psql 'host=\\", ""},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        const char *const args[] = {"sh", "-c", cases[i][0], NULL};
        struct pfs_path found = {""};

        assert_int_equal(pfs_server_arguments_each(args, append, &found), 0);
        assert_string_equal(found.s, cases[i][1]);
    }
}

static void test_guard_rules__files(void **state)
{
    static const char *const cases[][2] = {
        {"# postgres://old/a\nsqlalchemy.url = postgresql://u:p@db:7/a", "f:2 db:7"},
        {"export DB_PORT='7'\nREDIS_HOST=r\nHOST=h\nPORT=80\nDB_HOST := db", "f:5 db:7"},
        {"POSTGRES_PORT=7\nDB_SUPPORT=1", "f:1 localhost:7"},
        {"DSN=\"host=db port=7 user=u\"", "f:1 db:7"},
        {"[a]\nhost=a\n[b]\nport=7\nhost=b", "f:2 a:5432 f:5 b:7"},
        {"a:\n  database: a\n  host: db\ncache:\n  host: r\n  port: 6379", "f:3 db:5432"},
        {"{\n \"host\": \"db\",\n \"port\": 7,\n \"dialect\": \"postgres\"\n}", "f:2 db:7"},
        {"a:\n  database: a\n  host: <%= ENV['H'] %>", ""},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_known_servers known = {0};
        struct pfs_path found = {""};

        pfs_known_servers_parse(&known, "f", cases[i][0]);
        for (size_t k = 0; k < known.n; k++) {
            found = pfs_path("%s%s%s", found.s, k ? " " : "", known.all[k].origin);
            append(&found, &known.all[k].name, false);
        }
        free(known.all);
        assert_string_equal(found.s, cases[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_guard_rules__connections),
        cmocka_unit_test(test_guard_rules__inspections),
        cmocka_unit_test(test_guard_rules__arguments),
        cmocka_unit_test(test_guard_rules__files),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
