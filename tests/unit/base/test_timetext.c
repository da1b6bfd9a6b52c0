/* Times as people write them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/timetext.h"

#define S   UINT64_C(1000000000)
#define DAY (86400 * S)

static void test_base_timetext__times(void **state)
{
    static const struct {
        const char *text;
        uint64_t ns;
    } good[] = {
        {"1970-01-01", 0},
        {"1970-01-02", DAY},
        {"2026-11-23T10:00:00Z", UINT64_C(1795428000) * S},
        {"2026-11-23 10:00", UINT64_C(1795428000) * S},
        {"2026-11-23t10:00z", UINT64_C(1795428000) * S},
        {"2026-11-23T11:00:00+01:00", UINT64_C(1795428000) * S},
        {"2026-11-23 05:00 -05:00", UINT64_C(1795428000) * S},
        {"2026-11-23 11:00:00+01", UINT64_C(1795428000) * S},
        {"2026-11-23 04:30:00-0530", UINT64_C(1795428000) * S},
        {"2026-11-23T10:00:00.25Z", UINT64_C(1795428000) * S + S / 4},
        {"2026-11-23T10:00:00.123456789", UINT64_C(1795428000) * S + 123456789},
        {"2026-11-23 10:00:00 UTC\n", UINT64_C(1795428000) * S},
        {"2026-11-23 11:00:00 +0100", UINT64_C(1795428000) * S},
        {" 2024-02-29 ", UINT64_C(1709164800) * S},
        {"2261-12-31T23:59:59.999999999Z", UINT64_C(9214646399) * S + 999999999},
    };
    static const struct {
        const char *text, *words;
    } bad[] = {
        {"", "year"},
        {"yesterday", "year"},
        {"26-11-23", "year"},
        {"1969-12-31", "year"},
        {"2262-01-01", "year"},
        {"2026-13-01", "month"},
        {"2026-00-01", "month"},
        {"2026-1-1", "month"},
        {"2026-11", "month"},
        {"2026-11-31", "no such day"},
        {"2025-02-29", "no such day"},
        {"2026-11-00", "the day"},
        {"2026-11-23T24:00", "the hour"},
        {"2026-11-23T10", "the hour"},
        {"2026-11-23T10:60", "the minute"},
        {"2026-11-23T10:00:60", "the second"},
        {"2026-11-23T10:00:00.", "follows"},
        {"2026-11-23T10:00:00+1", "the zone"},
        {"2026-11-23T10:00:00+99:00", "the zone"},
        {"2026-11-23T10:00:00Z x", "follows"},
        {"2026-11-23T10:00:00 CET", "follows"},
        {"2026-11-23T10:00:00.1234567890Z", "follows"},
        {"2026-11-23x", "follows"},
        {"1970-01-01T00:00:00+01:00", "before 1970"},
    };
    uint64_t ns;

    (void)state;
    for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
        assert_int_equal(pfs_time_parse(good[i].text, &ns), 0);
        assert_true(ns == good[i].ns);
    }
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        assert_int_equal(pfs_time_parse(bad[i].text, &ns), PFS_EINVAL);
        if (!strstr(pfs_err_message(), bad[i].words))
            fail_msg("%s: %s", bad[i].text, pfs_err_message());
    }
}

static void test_base_timetext__printed_times_are_read_again(void **state)
{
    static const uint64_t times[] = {0, S, S / 4, 1000, 1, UINT64_C(1795428000) * S + 120000};
    uint64_t ns;

    (void)state;
    assert_string_equal(pfs_time_print(UINT64_C(1795428000) * S).s, "2026-11-23T10:00:00Z");
    assert_string_equal(pfs_time_print(S / 4).s, "1970-01-01T00:00:00.250Z");
    assert_string_equal(pfs_time_print(1000).s, "1970-01-01T00:00:00.000001Z");
    for (size_t i = 0; i < sizeof(times) / sizeof(times[0]); i++) {
        assert_int_equal(pfs_time_parse(pfs_time_print(times[i]).s, &ns), 0);
        assert_true(ns == times[i]);
    }
    assert_true(strlen(pfs_time_print(UINT64_MAX).s) < PFS_TIME_STR_MAX);
}

static void test_base_timetext__durations(void **state)
{
    static const struct {
        const char *text;
        uint64_t ns;
        const char *printed;
    } good[] = {
        {"30s", 30 * S, "30s"},       {"5min", 300 * S, "5min"},
        {"2h", 7200 * S, "2h"},       {"3d", 3 * DAY, "3d"},
        {"1w", 7 * DAY, "7d"},        {"4w", 28 * DAY, "4w"},
        {"90min", 5400 * S, "90min"}, {"1h30min", 5400 * S, "90min"},
        {"250ms", S / 4, "250ms"},    {"0s", 0, "0s"},
        {"1us", 1000, "1us"},         {"7ns", 7, "7ns"},
        {"5m", 300 * S, "5min"},      {"1h30m", 5400 * S, "90min"},
        {"7 days", 7 * DAY, "7d"},    {"1 Day 12 hours", 36 * 3600 * S, "36h"},
        {"1.5h", 5400 * S, "90min"},  {" 10 min\n", 600 * S, "10min"},
        {"1 month", 30 * DAY, "30d"}, {"1y", 365 * DAY, "365d"},
    };
    static const char *const bad[] = {"",
                                      "5",
                                      "min",
                                      "5M",
                                      "-5s",
                                      "5,5h",
                                      "1h30",
                                      "1h-30min",
                                      "s5",
                                      "5 5",
                                      "99999999999w",
                                      "5x",
                                      "5min ago",
                                      "1h,5m",
                                      "99999999999999999999999s"};
    uint64_t ns;

    (void)state;
    for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
        assert_int_equal(pfs_duration_parse(good[i].text, 0, &ns), 0);
        assert_true(ns == good[i].ns);
        assert_string_equal(pfs_duration_print(ns).s, good[i].printed);
    }
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        assert_int_equal(pfs_duration_parse(bad[i], 0, &ns), PFS_EINVAL);
        assert_non_null(strstr(pfs_err_message(), "a duration"));
    }
    assert_int_equal(pfs_duration_parse("6M", 0, &ns), PFS_EINVAL);
    assert_non_null(strstr(pfs_err_message(), "min or months"));
    assert_int_equal(pfs_duration_parse("90", S, &ns), 0);
    assert_true(ns == 90 * S);
    assert_int_equal(pfs_duration_parse("1h 30", S, &ns), PFS_EINVAL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_base_timetext__times),
        cmocka_unit_test(test_base_timetext__printed_times_are_read_again),
        cmocka_unit_test(test_base_timetext__durations),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
