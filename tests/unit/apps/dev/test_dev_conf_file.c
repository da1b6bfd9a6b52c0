/* What pagefs.conf means, which mistakes are named, and which settings a stranger may make. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "apps/dev/config/dev_spec.h"

static void test_dev_conf_file__reads_values(void **state)
{
    static const struct {
        const char *text;
        enum pfs_dev_key key;
        const char *subject, *value;
    } cases[] = {
        {"; a\n\n  Port=5432 # b", PFS_DEV_KEY_PORT, "", "5432"},
        {"[role a]\npassword = x#y;z ; c", PFS_DEV_KEY_PASSWORD, "a", "x#y;z"},
        {"[ Role \"A ]b\" ]\npassword = 'it''s #1'", PFS_DEV_KEY_PASSWORD, "A ]b", "it's #1"},
        {"[role a]\nsuperuser = True", PFS_DEV_KEY_SUPERUSER, "a", "on"},
        {"[role a]\nlogin = no", PFS_DEV_KEY_LOGIN, "a", "off"},
        {"[database a]\nextensions = b , \"c,d\"", PFS_DEV_KEY_EXTENSION, "a", "c,d"},
        {"[database a]\ndump = db/a, b.sql", PFS_DEV_KEY_DUMP, "a", "/top/db/a, b.sql"},
        {"[rehearse]\nlong-lock = note\n[role a]\nlogin = no", PFS_DEV_KEY_LOGIN, "a", "off"},
        {"[settings]\nDateStyle = iso, dmy", PFS_DEV_KEY_SETTING, "datestyle", "iso, dmy"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_dev_spec d = {0};

        assert_int_equal(pfs_dev_spec_parse(&d, cases[i].text, "/top/f", true), 0);
        assert_string_equal(pfs_dev_spec_value(&d, cases[i].key, cases[i].subject), cases[i].value);
        pfs_dev_spec_release(&d);
    }
}

static void test_dev_conf_file__names_mistakes(void **state)
{
    static const char *const cases[][2] = {
        {"\nprot = 1", "f:2: prot: unknown key"},
        {"port = 0.0.0.0:5432", "f:1: port: it must be a number"},
        {"port = 65536", "f:1: port: it must be a number"},
        {"port: 5432", "f:1: a line must be"},
        {"port = 1\nport = 2", "f:2: port: line 1 has it already"},
        {"postgres = 17.2", "f:1: postgres: it must be a major"},
        {"[databases a]", "f:1: a section is"},
        {"[database]", "f:1: a name is missing"},
        {"[role a", "f:1: the closing ] is missing"},
        {"[role a]\nowner = b", "f:2: owner: unknown key"},
        {"[role a]\npassword = #1", "f:2: password: a value is missing"},
        {"[role a]\npassword = 'a", "f:2: password: the closing ' is missing"},
        {"[role a]\npassword = 'a'b", "f:2: the line should end"},
        {"[role a]\npassword = \xe4", "f:2: the line isn't UTF-8"},
        {"[role a]\nlogin = maybe", "f:2: login: it must be yes or no"},
        {"[settings]\nListen-Addresses = *", "f:2: Listen-Addresses: pagefs decides"},
        {"[settings]\ninclude 'a' = b", "f:2: a line must be"},
        {"<<<<<<< HEAD", "f:1: resolve this merge conflict"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_dev_spec d = {0};

        assert_int_equal(pfs_dev_spec_parse(&d, cases[i][0], "/f", true), PFS_EINVAL);
        if (!strstr(pfs_err_message(), cases[i][1]))
            fail_msg("%s: %s", cases[i][0], pfs_err_message());
        assert_null(d.entries);
    }
}

static void test_dev_conf_file__knows_which_settings_run_programs(void **state)
{
    static const struct {
        const char *name, *value;
        enum pfs_dev_setting_kind kind;
    } cases[] = {
        {"work_mem", "8MB", PFS_DEV_SETTING_HARMLESS},
        {"search_path", "a, b", PFS_DEV_SETTING_HARMLESS},
        {"log_temp_files", "0", PFS_DEV_SETTING_HARMLESS},
        {"auto_explain.log_min_duration", "250ms", PFS_DEV_SETTING_HARMLESS},
        {"archive_command", "true", PFS_DEV_SETTING_NEEDS_TRUST},
        {"archive_library", "a", PFS_DEV_SETTING_NEEDS_TRUST},
        {"ssl_passphrase_command", "a", PFS_DEV_SETTING_NEEDS_TRUST},
        {"session_preload_libraries", "a", PFS_DEV_SETTING_NEEDS_TRUST},
        {"extension_control_path", "a", PFS_DEV_SETTING_NEEDS_TRUST},
        {"jit_provider", "a", PFS_DEV_SETTING_NEEDS_TRUST},
        {"log_directory", "a", PFS_DEV_SETTING_NEEDS_TRUST},
        {"plperl.on_init", "1;a", PFS_DEV_SETTING_NEEDS_TRUST},
        {"include_if_exists", "a", PFS_DEV_SETTING_RESERVED},
        {"hba_file", "a", PFS_DEV_SETTING_RESERVED},
        {"unix_socket_permissions", "0777", PFS_DEV_SETTING_RESERVED},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++)
        if (pfs_dev_setting_kind(cases[i].name, cases[i].value) != cases[i].kind)
            fail_msg("%s", cases[i].name);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_dev_conf_file__reads_values),
        cmocka_unit_test(test_dev_conf_file__names_mistakes),
        cmocka_unit_test(test_dev_conf_file__knows_which_settings_run_programs),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
