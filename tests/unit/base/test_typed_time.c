/* Times as people type them, for a user in Berlin. It is Saturday, 2026-01-03 12:00 UTC. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/timetext.h"
#include "base/typed_time.h"

#define NOW UINT64_C(1767441600000000000)

static void is_read_as(const char *text, enum pfs_time_side side, const char *moment)
{
    struct pfs_typed_time t;

    assert_true(pfs_typed_time_is_meant(text));
    if (pfs_typed_time_parse(text, NOW, side, &t))
        fail_msg("%s", pfs_err_message());
    if (strcmp(pfs_time_print(t.ns).s, moment) != 0)
        fail_msg("'%s' is %s", text, pfs_time_print(t.ns).s);
}

static void is_refused(const char *text, enum pfs_time_side side, const char *why)
{
    struct pfs_typed_time t;

    if (!pfs_typed_time_parse(text, NOW, side, &t) || !strstr(pfs_err_message(), why))
        fail_msg("'%s': %s", text, pfs_err_message());
}

static void test_typed_time__one_moment_in_many_forms(void **state)
{
    static const char *const forms[] = {
        "yesterday 14:05",
        "Yesterday 3:05pm local",
        "yesterday 9:05 AM EST",
        "Fri Jan  2 15:05:00 CET 2026",
        "Fri Jan  2 03:05:00 PM CET 2026",
        "Fri 02 Jan 2026 03:05:00 PM CET",
        "Fri  2 Jan 14:05:00 GMT 2026",
        "Fri Jan  2 17:05:00 +03 2026",
        "Fri, 02 Jan 2026 09:05:00 -0500",
        "Fri Jan 02 15:05:00 2026 CET",
        "January 2, 2026 3:05pm",
        "2026-01-02T19:35:00+05:30",
        "Jan  2 15:05:00",
        "Jan 02 15:05:00 cet postgres[1]: in 2020",
        "Jan 02 14:05:00 UTC db: x",
        "Fri 2026-01-02 15:05:00 CET db systemd[1]: Started",
        "2026-01-02T15:05:00+0100 db kernel: x",
        " 2026-01-02 15:05:00+01\n",
        "2026-01-02 10:05:00 EDT [7] app@shop LOG:  statement: select '2020-01-01 00:00:00'",
        "2026-01-02 14:05:00 UTC:10.0.0.1(5):app@shop:[7]:LOG:  a long time ago",
        "2026-01-02 14:05:00.000 UTC,\"app\",\"shop\",7",
        "[7] 2026-01-02 23:05:00 JST LOG:  x",
        "{\"timestamp\":\"2026-01-02 14:05:00.000 UTC\",\"pid\":7}",
    };

    (void)state;
    for (size_t i = 0; i < sizeof(forms) / sizeof(*forms); i++)
        is_read_as(forms[i], PFS_TIME_PAST, "2026-01-02T14:05:00Z");
}

static void test_typed_time__missing_parts_and_fractions(void **state)
{
    (void)state;
    is_read_as("now", PFS_TIME_PAST, "2026-01-03T12:00:00Z");
    is_read_as("5 minutes ago", PFS_TIME_PAST, "2026-01-03T11:55:00Z");
    is_read_as("9:30", PFS_TIME_PAST, "2026-01-03T09:30:00Z");
    is_read_as("12:30 local", PFS_TIME_PAST, "2026-01-03T11:30:00Z");
    is_read_as("12am", PFS_TIME_PAST, "2026-01-03T00:00:00Z");
    is_read_as("12:30pm", PFS_TIME_FUTURE, "2026-01-03T12:30:00Z");
    is_read_as("Dec 31 23:00:00", PFS_TIME_PAST, "2025-12-31T22:00:00Z");
    is_read_as("Dec 31 23:00:00", PFS_TIME_FUTURE, "2026-12-31T22:00:00Z");
    is_read_as("Jul 1 12:00:00.000001", PFS_TIME_PAST, "2025-07-01T10:00:00.000001Z");
    is_read_as("2026-01-02T15:05:00,123456789+01:00", PFS_TIME_PAST,
               "2026-01-02T14:05:00.123456789Z");
    is_read_as("2025-10-26 02:30:00 CEST", PFS_TIME_PAST, "2025-10-26T00:30:00Z");
    is_read_as("2025-10-26 02:30:00 CET", PFS_TIME_PAST, "2025-10-26T01:30:00Z");
}

static void test_typed_time__doubts_are_errors(void **state)
{
    static const char *const cases[][2] = {
        {"12:30", "future, as it is 12:00:00 UTC: write 'yesterday 12:30', or '12:30 local'"},
        {"Oct 26 02:30:00", "twice showed"},
        {"2025-03-30 02:30 local", "+01:00 for before the change or +02:00 for after it"},
        {"2026-01-02 14:05:00 IST [7] LOG:  x", "'IST' is no time zone here"},
        {"Jan 2 14:05:00 CST db: x", "'CST'"},
        {"2026-01-02 14:05:00 UTC+2", "'UTC+2'"},
        {"2026-01-02 14:05:00 UTC +02 x: y", "two zones"},
        {"2026-01-02 14:05:00 UTC pm", "two zones"},
        {"Thu Jan 2 14:05:00 UTC 2026", "is a Friday"},
        {"Feb 30 14:05", "no such day"},
        {"13:05pm", "the hour"},
        {"9:5", "the minute"},
        {"9:055", "digits"},
        {"yesterday 14", "the date"},
        {"9:05 10:05", "follows"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++)
        is_refused(cases[i][0], PFS_TIME_PAST, cases[i][1]);
    is_refused("9:00", PFS_TIME_FUTURE, "write 'tomorrow 9:00'");
}

static void test_typed_time__other_points_are_no_times(void **state)
{
    static const char *const points[] = {
        "xid:7", "before-xid:12", "pg:0/12",  "0/16B3748",   "0-16B",
        "may",   "today-1",       "sat:1 pm", "marketing 2", ""};

    (void)state;
    for (size_t i = 0; i < sizeof(points) / sizeof(*points); i++)
        if (pfs_typed_time_is_meant(points[i]))
            fail_msg("%s", points[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_typed_time__one_moment_in_many_forms),
        cmocka_unit_test(test_typed_time__missing_parts_and_fractions),
        cmocka_unit_test(test_typed_time__doubts_are_errors),
        cmocka_unit_test(test_typed_time__other_points_are_no_times),
    };

    setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
