/* Zones: their names, their turns, and what the loss of one would do. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "net/zones.h"

static const char *zone_of(char letter)
{
    static const char *const names[] = {"a", "b", "c", "d"};

    return letter == '-' ? "" : names[letter - 'a'];
}

/* A letter for the zone of each server, or '-'. After it, '?': it is silent; '!': it is gone. */
static struct pfs_zoned_servers servers(const char *text)
{
    static const char *const addresses[] = {"1", "2", "3", "4", "5", "6", "7"};
    struct pfs_zoned_servers all = {0};

    for (; *text; text++)
        if (*text == '?' || *text == '!') {
            all.at[all.n - 1].state = *text == '?' ? PFS_ZONED_SILENT : PFS_ZONED_GONE;
        } else {
            all.at[all.n].address = addresses[all.n];
            all.at[all.n++].zone = zone_of(*text);
        }
    return all;
}

/* "survive", "unknown", or the letters of the fatal zones. */
static struct pfs_path brief(struct pfs_zone_verdict v)
{
    struct pfs_path text = {""};

    assert_true(*pfs_zone_verdict_text(&v).s);
    if (v.outcome != PFS_ZONE_STOPS)
        return pfs_path("%s", v.outcome == PFS_ZONE_SURVIVES ? "survive" : "unknown");
    for (unsigned i = 0; i < v.n_fatal; i++)
        text.s[i] = *v.fatal[i];
    return text;
}

static void test_zones__the_loss_of_one(void **state)
{
    static const struct {
        const char *safekeepers, *pageservers, *commits, *reads;
    } rows[] = {
        {"abc", "ab", "survive", "survive"},
        {"aabbc", "abc", "survive", "survive"},
        {"abcd", "ab", "survive", "survive"},
        {"a", "a", "a", "a"},
        {"abc", "aa", "survive", "a"},
        {"abca", "bc", "a", "survive"},
        {"aabb", "ab", "ab", "ab"},
        /* No other owner can be elected, unless the owner isn't there. */
        {"aab", "ab", "a", "a"},
        {"aab", "bc", "a", "survive"},
        {"aab", "bc-", "a", "unknown"},
        /* Silence is neither yes nor no, unless the outcome doesn't depend on it. */
        {"abc?", "ab", "unknown", "unknown"},
        {"ab-?", "ab", "unknown", "unknown"},
        {"abc", "ab?", "survive", "unknown"},
        {"abc", "abc?", "survive", "survive"},
        {"aa-?", "ab", "a", "a"},
        {"abcda?", "ab", "survive", "survive"},
        /* A server without a zone may be in any. */
        {"ab-", "ab", "unknown", "unknown"},
        {"abc", "a-", "survive", "unknown"},
        {"abc", "ab-", "survive", "survive"},
        {"---", "ab", "unknown", "unknown"},
        {"a-", "ab", "a", "a"},
        /* A safekeeper that has lost its disk has no vote. */
        {"abc!", "ab", "ab", "ab"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
        const struct pfs_zoned_servers keepers = servers(rows[i].safekeepers);
        const struct pfs_zoned_servers readers = servers(rows[i].pageservers);
        const struct pfs_path commits = brief(pfs_zones_judge_commits(&keepers));
        const struct pfs_path reads = brief(pfs_zones_judge_reads(&keepers, &readers));

        if (strcmp(commits.s, rows[i].commits) != 0 || strcmp(reads.s, rows[i].reads) != 0)
            fail_msg("%s and %s: commits %s, reads %s", rows[i].safekeepers, rows[i].pageservers,
                     commits.s, reads.s);
    }
}

static void test_zones__a_verdict_names_its_cause(void **state)
{
    static const char *const rows[][2] = {
        {"abc", "commits survive the loss of any one zone"},
        {"aabb", "commits would STOP with the loss of zone a or b"},
        {"ab?c", "it is UNKNOWN whether commits survive the loss of a zone: 2 is unavailable"},
        {"ab-", "it is UNKNOWN whether commits survive the loss of a zone: 3 has no zone"},
        {"-!-!-!", "it is UNKNOWN whether commits survive the loss of a zone: 1 is unavailable"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
        const struct pfs_zoned_servers keepers = servers(rows[i][0]);
        const struct pfs_zone_verdict v = pfs_zones_judge_commits(&keepers);

        assert_string_equal(pfs_zone_verdict_text(&v).s, rows[i][1]);
    }
}

static void test_zones__take_turns(void **state)
{
    static const struct {
        const char *zones, *order;
        unsigned named;
    } rows[] = {
        {"---", "012", 0},     {"aaa", "012", 1},   {"aabbc", "02413", 3},
        {"aaabb", "03142", 2}, {"--ab", "0231", 2}, {"", "", 0},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
        const unsigned n = (unsigned)strlen(rows[i].zones);
        const char *zones[8] = {0};
        unsigned order[8] = {0};
        char text[8] = "";

        for (unsigned k = 0; k < n; k++) {
            zones[k] = zone_of(rows[i].zones[k]);
            order[k] = k;
        }
        assert_int_equal(pfs_zones_alternate(zones, order, n), rows[i].named);
        for (unsigned k = 0; k < n; k++)
            text[k] = (char)('0' + order[k]);
        assert_string_equal(text, rows[i].order);
    }
}

static void test_zones__names(void **state)
{
    (void)state;
    assert_int_equal(pfs_zone_check("eu-west-1a"), 0);
    assert_int_equal(pfs_zone_check(pfs_path("%063d", 1).s), 0);
    assert_int_equal(pfs_zone_check(pfs_path("%064d", 1).s), PFS_EINVAL);
    assert_int_equal(pfs_zone_check(""), PFS_EINVAL);
    assert_int_equal(pfs_zone_check("a,b"), PFS_EINVAL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_zones__the_loss_of_one),
        cmocka_unit_test(test_zones__a_verdict_names_its_cause),
        cmocka_unit_test(test_zones__take_turns),
        cmocka_unit_test(test_zones__names),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
