/* Command lines, read by a table of options. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/options.h"
#include "base/program_version.h"

#define WRONG 16

static struct {
    bool json, quiet;
    const char *from, *sets[3];
    uint64_t port, quota, idle_ns;
    char asked[64];
    char printed[512];  /* on both streams */
    char operands[128]; /* with a blank before each */
} got;

static int ask(void *ctx, const char *value)
{
    if (value && strcmp(value, "no") == 0)
        return pfs_fail(PFS_ECANCELED, "the user has said no");
    if (value && strcmp(value, "bad") == 0)
        return pfs_fail(PFS_EINVAL, "that can't be asked");
    snprintf(ctx, sizeof(got.asked), "%s", value ? value : "(none)");
    return 0;
}

static const struct pfs_option options[] = {
    {"json", 'j', NULL, "print JSON", .flag = &got.json},
    {NULL, 'q', .flag = &got.quiet},
    {"from", 'f', .text = &got.from},
    {"set", 0, "A_LONG_NAME=VALUE", "a setting, with so many words that they need a second line",
     .texts = got.sets, .max = 2},
    {"port", 'p', .number = &got.port, .min = 1, .max = 65535},
    {"quota", .size = &got.quota, .refused_letter = 'u'},
    {"idle", .span = &got.idle_ns},
    {"ask", .take = ask, .ctx = got.asked},
    {"fresh", .take = ask, .ctx = got.asked, .bare = true},
    {NULL, 'V', .version = true},
    {0},
};

static int parse_by(const struct pfs_option *table, bool options_first, const char *line)
{
    const struct pfs_usage usage = {"tool", "tool run", "[FILE]",     "Runs.\n",
                                    NULL,   WRONG,      options_first};
    const int out = dup(STDOUT_FILENO), err = dup(STDERR_FILENO), file = memfd_create("out", 0);
    static char words[256];
    char *argv[32] = {0}, *rest = words;
    int argc = 0, code;

    memset(&got, 0, sizeof(got));
    snprintf(words, sizeof(words), "tool %s", line);
    while (rest)
        argv[argc++] = strsep(&rest, " ");
    fflush(NULL);
    dup2(file, STDOUT_FILENO);
    dup2(file, STDERR_FILENO);
    code = pfs_options_parse(&usage, table, argc, argv);
    fflush(NULL);
    dup2(out, STDOUT_FILENO);
    dup2(err, STDERR_FILENO);
    assert_true(pread(file, got.printed, sizeof(got.printed) - 1, 0) >= 0);
    close(out);
    close(err);
    close(file);
    for (int i = optind; code < 0 && i < argc; i++)
        sprintf(strchr(got.operands, '\0'), " %s", argv[i]);
    return code;
}

static int parse(const char *line)
{
    return parse_by(options, false, line);
}

static void refuses(const char *line, const char *why)
{
    assert_int_equal(parse(line), WRONG);
    assert_non_null(strstr(got.printed, why));
    assert_non_null(strstr(got.printed, "\nTry 'tool run --help'.\n"));
}

static void test_options__each_kind_is_stored(void **state)
{
    (void)state;
    assert_int_equal(parse("-jqfa --from b --set x --set=y -p65535 --quota 2K --idle 1min --ask z"),
                     -1);
    assert_true(got.json && got.quiet);
    assert_string_equal(got.from, "b");
    assert_string_equal(got.sets[0], "x");
    assert_string_equal(got.sets[1], "y");
    assert_null(got.sets[2]);
    assert_int_equal(got.port, 65535);
    assert_int_equal(got.quota, 2048);
    assert_int_equal(got.idle_ns, 60000000000);
    assert_string_equal(got.asked, "z");
    assert_string_equal(got.printed, "");
    assert_int_equal(parse("--fresh a"), -1);
    assert_string_equal(got.asked, "(none)");
    assert_string_equal(got.operands, " a");
}

static void test_options__operands_stand_anywhere(void **state)
{
    (void)state;
    assert_int_equal(parse("a --json b --from -2m -- -q"), -1);
    assert_true(got.json && !got.quiet);
    assert_string_equal(got.from, "-2m");
    assert_string_equal(got.operands, " a b -q");
    assert_int_equal(parse_by(options, true, "-j a -q --help"), -1);
    assert_true(got.json && !got.quiet);
    assert_string_equal(got.operands, " a -q --help");
}

static void test_options__help_and_version(void **state)
{
    (void)state;
    assert_int_equal(parse("a -h --frob"), 0);
    assert_string_equal(
        got.printed,
        "Usage: tool run [FILE]\nRuns.\n\n"
        "  -j, --json              print JSON\n"
        "      --set A_LONG_NAME=VALUE\n"
        "                          a setting, with so many words that they need a second\n"
        "                          line\n"
        "  -h, --help, --version\n\n"
        "Exit codes: 0 done, 1 refused or failed, 2 wrong usage\n");
    assert_int_equal(parse("--version"), 0);
    assert_string_equal(got.printed, "tool " PFS_VERSION "\n");
    assert_int_equal(parse("-V"), 0);
    assert_string_equal(got.printed, "tool " PFS_VERSION "\n");
}

static void test_options__mistakes_are_named(void **state)
{
    (void)state;
    refuses("--frob", "--frob");
    refuses("--fr x", "ambiguous");
    refuses("--from", "requires an argument");
    refuses("--json=yes", "--json");
    refuses("-p 0", "tool run: --port: '0' is not a number from 1 to 65535");
    refuses("-p 65536", "'65536' is not a number");
    refuses("-p -1", "'-1' is not a number");
    refuses("--quota 50", "--quota: '50' has no unit");
    refuses("--idle soon", "--idle: 'soon' is not a duration");
    refuses("--set a --set b --set c", "--set: it is given more than 2 times");
    refuses("--ask bad", "tool run: that can't be asked");
    assert_int_equal(parse("--ask no"), 1);
    assert_string_equal(got.printed, "tool run: the user has said no\n");
}

static void test_options__abbreviations_are_refused(void **state)
{
    (void)state;
    refuses("--js", "tool run: options can't be abbreviated: write --json");
    refuses("a --fro b", "write --from");
    refuses("--json a --por=5", "write --port");
    refuses("--fro --from", "write --from");
    refuses("--hel", "write --help");
    refuses("--vers", "write --version");
    assert_int_equal(parse("--from --fro -j --set=--se -fx=y"), -1);
}

static void test_options__a_refused_letter_names_its_option(void **state)
{
    (void)state;
    refuses("-u 1K", "-u is refused here");
    refuses("-ju", "if you mean --quota");
    assert_int_equal(got.quota, 0);
}

static void test_options__a_flag_in_a_file_is_yes_or_no(void **state)
{
    (void)state;
    assert_int_equal(pfs_option_set(&options[0], "On"), 0);
    assert_true(got.json);
    assert_int_equal(pfs_option_set(&options[0], "no"), 0);
    assert_false(got.json);
    assert_int_equal(pfs_option_set(&options[0], "perhaps"), PFS_EINVAL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_options__each_kind_is_stored),
        cmocka_unit_test(test_options__operands_stand_anywhere),
        cmocka_unit_test(test_options__help_and_version),
        cmocka_unit_test(test_options__mistakes_are_named),
        cmocka_unit_test(test_options__abbreviations_are_refused),
        cmocka_unit_test(test_options__a_refused_letter_names_its_option),
        cmocka_unit_test(test_options__a_flag_in_a_file_is_yes_or_no),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
