/* The commands in a message get their volume. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "apps/cli/advice.h"

static void check(const char *volume, const char *text, const char *wanted)
{
    char *got;
    size_t len;
    FILE *f = open_memstream(&got, &len);

    cmd_advise_about(f, volume, text);
    fclose(f);
    assert_string_equal(got, wanted);
    free(got);
}

static void test_advice__commands_get_the_volume(void **state)
{
    static const char *const cases[][2] = {
        {"stop it with `pagefs pg stop dev`.", "stop it with `pagefs pg stop dev -V /v`."},
        {"room: pagefs retention -t 1h; pagefs gc",
         "room: pagefs retention -t 1h -V /v; pagefs gc -V /v"},
        {"    pagefs branch delete a.b\nnext", "    pagefs branch delete a.b -V /v\nnext"},
        {"first (pagefs pg stop dev)", "first (pagefs pg stop dev -V /v)"},
        {"so: pagefs pg start a. Then", "so: pagefs pg start a -V /v. Then"},
        {"so: pagefs pg production --set, or", "so: pagefs pg production --set -V /v, or"},
        {"so: pagefs diff 'a; b`' 'it'\\''s, c'", "so: pagefs diff 'a; b`' 'it'\\''s, c' -V /v"},
        {"`pagefs pg start 'a -V b'`", "`pagefs pg start 'a -V b' -V /v`"},
        {"'a' isn't its users' one: pagefs gc", "'a' isn't its users' one: pagefs gc -V /v"},
        {"see `pagefs status`", "see `pagefs status -V /v`"},
        {"`pagefs psql main -c x`", "`pagefs psql -V /v main -c x`"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++)
        check("/v", cases[i][0], cases[i][1]);
}

static void test_advice__other_text_stays(void **state)
{
    static const char *const texts[] = {
        "it wasn't made by `pagefs pg replica`",
        "`pagefs pg start -V /w main`, `pagefs gc --volume=/w`",
        "`pagefs check /w`, `pagefs pg production /w --set`, `pagefs backup list STORE`",
        "`pagefs dev reset --from a`, `pagefs db stop a`, `pagefs pg renew --help`",
        "pagefs pg start: it failed; pagefs status: so did this",
        "this pagefs diff is no command, nor is `pagefs gc",
        "there is a branch 'y`pagefs gc`' already",
        "there is no branch 'it's; pagefs gc; x'; there is: main, 'a (pagefs status)'",
        "there is no table q; pagefs gc --now at s",
        "so: pagefs ",
        "",
    };
    static char typed[] = "q; pagefs gc --now", *const argv[] = {typed, NULL};

    (void)state;
    cmd_advice_enable(argv);
    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++)
        check("/v", texts[i], texts[i]);
}

static void test_advice__the_volume_suits_the_shell_and_the_command(void **state)
{
    (void)state;
    check("/my $v", "`pagefs gc`", "`pagefs gc -V '/my $v'`");
    check("pagefs://h:1/shop", "`pagefs gc`, `pagefs volume undelete shop`",
          "`pagefs gc -V pagefs://h:1/shop`, `pagefs volume undelete shop -V pagefs://h:1`");
    assert_string_equal(cmd_volume_name("/mnt", "/v"), "/mnt");
    assert_string_equal(cmd_volume_name("s3://b/p", "/v"), "s3://b/p");
    assert_string_equal(cmd_volume_name("mnt", "/v"), "/v");
    assert_string_equal(cmd_volume_name(NULL, "/v"), "/v");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_advice__commands_get_the_volume),
        cmocka_unit_test(test_advice__other_text_stays),
        cmocka_unit_test(test_advice__the_volume_suits_the_shell_and_the_command),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
