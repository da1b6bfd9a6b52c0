/* The role block in postgresql.auto.conf: how it is added, replaced and removed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "fs/postgres/role_block.h"

static const struct pfs_role_block ready = {PFS_BLOCK_READY, true, 7}, none = {PFS_BLOCK_NONE};

/* The file after the edit. What a crash before the truncation leaves must mean the same. */
static struct pfs_path edited(const char *text, struct pfs_role_block block, unsigned version,
                              const char *setting)
{
    struct pfs_role_edit edit;
    struct pfs_path result = pfs_path("%s", text);

    assert_int_equal(
        pfs_role_block_replace(text, &block, version, (const char *[]){setting, NULL}, &edit), 0);
    if (edit.text.len > 0) {
        assert_true(edit.text.len >= strlen(text));
        for (size_t i = edit.final_len; i < edit.text.len; i++)
            assert_int_equal(edit.text.data[i], '\n');
        result = pfs_path("%.*s", (int)edit.final_len, (const char *)edit.text.data);
    }
    pfs_buf_release(&edit.text);
    return result;
}

static void test_role_block__is_removed_without_a_trace(void **state)
{
    static const char *const texts[] = {"", "# comment\n",
                                        "archive_mode = 'on'\nwork_mem = '8MB'\n"};

    (void)state;
    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
        const struct pfs_path copy = edited(texts[i], ready, 17, "a.b=c");
        const struct pfs_role_block found = pfs_role_block_read(copy.s);

        assert_int_equal(pfs_role_block_read(texts[i]).state, PFS_BLOCK_NONE);
        assert_true(found.state == PFS_BLOCK_READY && found.is_copy && found.branch == 7);
        assert_string_equal(edited(copy.s, none, 17, NULL).s, texts[i]);
    }
}

static void test_role_block__begins_on_a_line_of_its_own(void **state)
{
    (void)state;
    assert_non_null(strstr(edited("# no line end", ready, 15, NULL).s, "end\npagefs.role = "));
}

static void test_role_block__has_only_settings_of_its_version(void **state)
{
    (void)state;
    assert_null(strstr(edited("", ready, 14, NULL).s, "archive_library"));
    assert_non_null(strstr(edited("", ready, 15, NULL).s, "archive_library = ''"));
    assert_null(strstr(edited("", ready, 16, NULL).s, "synchronized_standby_slots"));
    assert_null(strstr(edited("", (struct pfs_role_block){PFS_BLOCK_HELD, false, 7}, 17, NULL).s,
                       "archive"));
}

static void test_role_block__keeps_a_value_on_one_line(void **state)
{
    (void)state;
    assert_non_null(strstr(edited("", ready, 15, "a.b=it's\nC:\\").s, "\na.b = 'it''s C:\\\\'\n"));
}

/* ALTER SYSTEM has dropped the comment, and has moved a setting behind the block. */
static const char altered[] = "pagefs.role = 'copy 7 ready'\narchive_command = ''\n"
                              "pagefs.role_end = ''\narchive_mode = 'on'\n";

static void test_role_block__leaves_a_branch_its_own_settings(void **state)
{
    (void)state;
    assert_true(pfs_role_block_is_overridden(altered, "archive_mode"));
    assert_false(pfs_role_block_is_overridden(altered, "archive_command"));
    assert_true(pfs_role_block_is_overridden(edited(altered, ready, 15, NULL).s, "archive_mode"));
    assert_string_equal(edited(altered, none, 15, NULL).s, "archive_mode = 'on'\n");
}

static void test_role_block__overrides_those_of_a_parent(void **state)
{
    const struct pfs_path child =
        edited(altered, (struct pfs_role_block){PFS_BLOCK_READY, true, 8}, 15, NULL);

    (void)state;
    assert_false(pfs_role_block_is_overridden(child.s, "archive_mode"));
    assert_null(strstr(child.s, "copy 7"));
}

static void test_role_block__a_damaged_one_is_pending(void **state)
{
    static const char *const texts[] = {"pagefs.role = 'copy 7 ready'\n",
                                        "pagefs.role = 'copy 7 later'\npagefs.role_end = ''\n",
                                        " PAGEFS.ROLE=x\npagefs.role_end = ''"};

    (void)state;
    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
        const struct pfs_role_block found = pfs_role_block_read(texts[i]);

        assert_true(found.state == PFS_BLOCK_PENDING && found.is_copy && found.branch == 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_role_block__is_removed_without_a_trace),
        cmocka_unit_test(test_role_block__begins_on_a_line_of_its_own),
        cmocka_unit_test(test_role_block__has_only_settings_of_its_version),
        cmocka_unit_test(test_role_block__keeps_a_value_on_one_line),
        cmocka_unit_test(test_role_block__leaves_a_branch_its_own_settings),
        cmocka_unit_test(test_role_block__overrides_those_of_a_parent),
        cmocka_unit_test(test_role_block__a_damaged_one_is_pending),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
