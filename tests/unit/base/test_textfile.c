/* Text files as editors leave them, and settings in them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/settings.h"
#include "base/textfile.h"

#define TEXT(literal) literal, sizeof(literal) - 1

static void test_textfile__decodes(void **state)
{
    static const struct {
        const char *bytes;
        size_t len;
        const char *text; /* NULL: it is none */
    } files[] = {
        {TEXT(""), ""},
        {TEXT("a\nb"), "a\nb"},
        {TEXT("a\r\nb\r\n"), "a\nb\n"},
        {TEXT("a\rb"), "a\nb"},
        {TEXT("\xEF\xBB\xBF"
              "a\n"),
         "a\n"},
        {TEXT("\xEF\xBB\xBF"), ""},
        {TEXT("\xFF\xFE"), ""},
        {TEXT("\xFF\xFE"
              "a\0\r\0\n\0"),
         "a\n"},
        {TEXT("\xFE\xFF\0a\0\n"), "a\n"},
        {TEXT("\xFE\xFF\0a\x20\xAC"), "a\xE2\x82\xAC"},
        {TEXT("a\0\xE4\0"), NULL}, /* no mark */
        {TEXT("\0a\x20\xAC"), NULL},
        {TEXT("\xFF\xFE\x3D\xD8\x00\xDE"), "\xF0\x9F\x98\x80"},
        {TEXT("\xE4 in Latin-1"), "\xE4 in Latin-1"},
        {TEXT("\xFF\xFE\x3D\xD8"), NULL},
        {TEXT("\xFF\xFE\x00\xDC"), NULL},
        {TEXT("a\0b"), NULL},
        {TEXT("ab\0c"), NULL},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        struct pfs_buf out;
        int err;

        pfs_buf_init(&out, 1000);
        err = pfs_textfile_decode(files[i].bytes, files[i].len, &out);
        assert_int_equal(err, files[i].text ? 0 : PFS_EINVAL);
        if (!err)
            assert_string_equal((char *)out.data, files[i].text);
        pfs_textfile_wipe(&out);
    }
}

static void test_textfile__trims(void **state)
{
    char text[] = " \xC2\xA0\t\xEF\xBB\xBF"
                  "a\xC2\xA0"
                  "b\xC3\xA0 \xC2\xA0\r\n",
         blanks[] = " \n";

    (void)state;
    assert_string_equal(pfs_textfile_trim(text), "a\xC2\xA0"
                                                 "b\xC3\xA0");
    assert_string_equal(pfs_textfile_trim(blanks), "");
}

/* --- settings --------------------------------------------------------------------------------- */

static int print(void *ctx, const char *name, char *value)
{
    char *out = ctx;
    const int err = value ? pfs_settings_value(value, &value) : 0;

    if (!err)
        sprintf(out + strlen(out), "%s=[%s]", name, value ? value : "none");
    return err;
}

static int read_settings(const char *text, char *out)
{
    char path[] = "/tmp/pagefs-settings.XXXXXX";
    const int fd = mkstemp(path);
    int err;

    assert_true(fd >= 0);
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    close(fd);
    *out = '\0';
    err = pfs_settings_read(NULL, path, print, out);
    unlink(path);
    return err;
}

static void test_textfile__settings(void **state)
{
    char out[500];

    (void)state;
    assert_int_equal(read_settings("\xEF\xBB\xBF"
                                   "a = 1 \r\n"
                                   "\n  # no\n;b=2\n"
                                   "b = \"x # y\" # why\n"
                                   "c='it is'\n"
                                   "d = /a#b;c d\t# why\n"
                                   "e =\n"
                                   "f = a = b ; why",
                                   out),
                     0);
    assert_string_equal(out, "a=[1]b=[x # y]c=[it is]d=[/a#b;c d]e=[]f=[a = b]");
    assert_int_equal(read_settings("a=1\nb = \"x\n", out), PFS_EINVAL);
    assert_non_null(strstr(pfs_err_message(), "line 2: the quote in \"x isn't closed"));
    assert_int_equal(read_settings("\n\na=\"x\" y\n", out), PFS_EINVAL);
    assert_non_null(strstr(pfs_err_message(), "line 3: after the closing quote there is 'y'"));
    assert_int_equal(read_settings("a: 1\nalone # why\nb = # why\nc = #1\n", out), 0);
    assert_string_equal(out, "a: 1=[none]alone=[none]b=[]c=[#1]");
    assert_true(pfs_settings_is_named("Data_Dir", "data-dir"));
    assert_false(pfs_settings_is_named("data", "data-dir"));
    assert_false(pfs_settings_is_named("ca-file", "ca"));
}

static void test_textfile__switches(void **state)
{
    static const char *const words[] = {"no", "yes", "OFF", "On", "false", "True", "0", "1"};
    bool on;

    (void)state;
    for (unsigned i = 0; i < 8; i++) {
        assert_int_equal(pfs_settings_switch(words[i], &on), 0);
        assert_int_equal(on, i % 2);
    }
    assert_int_equal(pfs_settings_switch("perhaps", &on), PFS_EINVAL);
    assert_int_equal(pfs_settings_switch("", &on), PFS_EINVAL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_textfile__decodes),
        cmocka_unit_test(test_textfile__trims),
        cmocka_unit_test(test_textfile__settings),
        cmocka_unit_test(test_textfile__switches),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
