/* Which connections of a rehearsal's command are refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "apps/rehearse/guard/guard_rules.h"

static void test_guard_rules__connections(void **state)
{
    static const struct {
        struct pfs_connect_facts facts;
        enum pfs_connect_ruling ruling;
    } cases[] = {
        {{.port = 443}, PFS_CONNECT_REFUSED},
        {{.port = 53}, PFS_CONNECT_REFUSED},
        {{.port = 443, .is_allowed = true}, PFS_CONNECT_PASSES},
        {{.port = 0}, PFS_CONNECT_PASSES},
        {{.port = 5432}, PFS_CONNECT_POSTGRES},
        {{.port = 5432, .is_udp = true}, PFS_CONNECT_PASSES},
        {{.port = 5432, .is_own = true}, PFS_CONNECT_PASSES},
        {{.path = "/run/docker.sock"}, PFS_CONNECT_REFUSED},
        {{.path = "/run/docker.sock", .is_missing = true}, PFS_CONNECT_MISSING},
        {{.path = "/tmp/workers", .is_own = true}, PFS_CONNECT_PASSES},
        {{.path = "@pg/.s.PGSQL.1"}, PFS_CONNECT_POSTGRES},
        {{.path = "/tmp/.s.PGSQL.1", .is_missing = true}, PFS_CONNECT_POSTGRES},
        {{.path = "/run/nscd/socket"}, PFS_CONNECT_PASSES},
        {{.path = "/run/systemd/resolve/io.systemd.Resolve"}, PFS_CONNECT_PASSES},
        {{.path = "/run/systemd/resolve/../private"}, PFS_CONNECT_REFUSED},
        {{.is_unreadable = true}, PFS_CONNECT_UNREADABLE},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++)
        if (pfs_guard_rule(&cases[i].facts) != cases[i].ruling)
            fail_msg("case %zu: %d", i, pfs_guard_rule(&cases[i].facts));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_guard_rules__connections),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
