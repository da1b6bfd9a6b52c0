/* What the URIs of a certificate allow. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "net/rights.h"
#include "tests/lib/conn_pair.h"

/* "rwmo": may read, write, manage and own the branch; a dash for what it may not. */
static void allows(const char *uri, const uint8_t volume[16], uint32_t branch, const char *want)
{
    struct pfs_rights rights = {0};
    char got[5] = "----";

    pfs_rights_add(&rights, uri);
    for (enum pfs_right right = PFS_MAY_READ; right <= PFS_MAY_OWN; right++)
        if (pfs_rights_allow(&rights, right, volume, branch))
            got[right - 1] = "rwmo"[right - 1];
    if (strcmp(got, want) != 0)
        fail_msg("%s, branch %u: %s, not %s", uri, branch, got, want);
}

static void test_rights__of_one_uri(void **state)
{
    static const struct {
        const char *uri, *whole, *branch_5, *branch_6, *any, *elsewhere;
    } rows[] = {
        {"pagefs:volume:" PAIR_VOLUME, "rwmo", "rwmo", "rwmo", "rwmo", "----"},
        {"pagefs:volume:*", "rwmo", "rwmo", "rwmo", "rwmo", "rwmo"},
        {"pagefs:writer:" PAIR_VOLUME, "rwm-", "rwm-", "rwm-", "rwm-", "----"},
        {"pagefs:writer:*", "rwm-", "rwm-", "rwm-", "rwm-", "rwm-"},
        {"pagefs:writer:" PAIR_VOLUME ":5", "----", "rwm-", "----", "rwm-", "----"},
        {"pagefs:compute:" PAIR_VOLUME, "rw--", "rw--", "rw--", "rw--", "----"},
        {"pagefs:compute:" PAIR_VOLUME ":5", "----", "rw--", "----", "rw--", "----"},
        {"pagefs:reader:" PAIR_VOLUME, "r---", "r---", "r---", "r---", "----"},
        {"pagefs:reader:" PAIR_VOLUME ":5", "----", "r---", "----", "r---", "----"},
        /* These are none. */
        {"pagefs:safekeeper", "----", "----", "----", "----", "----"},
        {"pagefs:volume:" PAIR_VOLUME ":5", "----", "----", "----", "----", "----"},
        {"pagefs:writer:*:5", "----", "----", "----", "----", "----"},
        {"pagefs:writer:" PAIR_VOLUME ":", "----", "----", "----", "----", "----"},
        {"pagefs:writer:" PAIR_VOLUME ":0", "----", "----", "----", "----", "----"},
        {"pagefs:writer:" PAIR_VOLUME ":5x", "----", "----", "----", "----", "----"},
        {"pagefs:writer:" PAIR_VOLUME ":4294967295", "----", "----", "----", "----", "----"},
        {"pagefs:writer:" PAIR_VOLUME ":4294967301", "----", "----", "----", "----", "----"},
        {"pagefs:writer:" PAIR_VOLUME "5", "----", "----", "----", "----", "----"},
        {"pagefs:writer:", "----", "----", "----", "----", "----"},
        {"pagefs:owner:*", "----", "----", "----", "----", "----"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        allows(rows[i].uri, pair_volume, 0, rows[i].whole);
        allows(rows[i].uri, pair_volume, 5, rows[i].branch_5);
        allows(rows[i].uri, pair_volume, 6, rows[i].branch_6);
        allows(rows[i].uri, pair_volume, PFS_ANY_BRANCH, rows[i].any);
        allows(rows[i].uri, pair_other_volume, 0, rows[i].elsewhere);
    }
}

static void test_rights__of_several_add_up(void **state)
{
    struct pfs_rights rights = {0};

    (void)state;
    pfs_rights_add(&rights, "pagefs:reader:*");
    pfs_rights_add(&rights, "pagefs:writer:" PAIR_VOLUME ":5");
    assert_true(pfs_rights_allow(&rights, PFS_MAY_READ, pair_volume, 6));
    assert_true(pfs_rights_allow(&rights, PFS_MAY_WRITE, pair_volume, 5));
    assert_false(pfs_rights_allow(&rights, PFS_MAY_WRITE, pair_volume, 6));
    for (int i = 0; i < 100; i++)
        pfs_rights_add(&rights, "pagefs:reader:*");
    assert_int_equal(rights.n, PFS_GRANTS_MAX);
}

static void test_rights__errors_say_how_to_get_them(void **state)
{
    const struct pfs_rights none = {0};

    (void)state;
    assert_int_equal(pfs_rights_check(&none, PFS_MAY_WRITE, pair_volume, 5), PFS_EACCES);
    assert_string_equal(
        pfs_err_message(),
        "the certificate gives no right to write branch number 5 of volume " PAIR_VOLUME
        "; `pagefs cert volume DIR NAME " PAIR_VOLUME " --role compute` makes one that does");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rights__of_one_uri),
        cmocka_unit_test(test_rights__of_several_add_up),
        cmocka_unit_test(test_rights__errors_say_how_to_get_them),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
