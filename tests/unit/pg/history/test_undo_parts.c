#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/postgres/wal/xid_set.h"
#include "pg/history/definition_text.h"

static void test_undo_parts__xids_cross_an_epoch(void **state)
{
    const uint64_t epoch = UINT64_C(1) << 32;
    struct pfs_xid_set set = {0}, copy = {0};
    json_t *text;

    (void)state;
    assert_int_equal(pfs_xid_set_add(&set, epoch + 5, epoch + 7), 0);
    assert_int_equal(pfs_xid_set_add(&set, epoch - 2, epoch - 2), 0);
    pfs_xid_set_sort(&set);
    text = pfs_xid_set_text(&set);
    assert_string_equal(json_string_value(text), "+4294967294+7-2");
    assert_int_equal(pfs_xid_set_add_json(&copy, text, epoch + 9), 0);
    assert_int_equal(pfs_xid_set_count(&copy), 4);
    assert_true(pfs_xid_set_has(&copy, 6) && pfs_xid_set_has(&copy, UINT32_MAX - 1));
    assert_false(pfs_xid_set_has(&copy, 4));
    json_decref(text);
    pfs_xid_set_release(&set);
    pfs_xid_set_release(&copy);
}

static void test_undo_parts__only_wording_is_ignored(void **state)
{
    (void)state;
    assert_true(
        pfs_definition_is_same("((a AND b) AND c)", "(a AND b AND c)", PFS_DEFINITION_REREAD));
    assert_false(pfs_definition_is_same("a = '(x)'", "a = 'x'", PFS_DEFINITION_REREAD));
    assert_false(
        pfs_definition_is_same("(a + b) * c", "a + (b * c)", PFS_DEFINITION_REREAD_CHECKS));
    assert_true(pfs_definition_is_same("(\na,\nb\n)", "(\nb,\na\n)", PFS_DEFINITION_ANY_ORDER));
    assert_false(pfs_definition_is_same("'\na\nb\n'", "'\nb\na\n'", PFS_DEFINITION_ANY_ORDER));
    assert_false(pfs_definition_is_same("AS $$select a,\nb$$;", "AS $$select a\nb$$;", 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_undo_parts__xids_cross_an_epoch),
        cmocka_unit_test(test_undo_parts__only_wording_is_ignored),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
