/* What a safekeeper tells of a branch, and reading a configuration back. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "consensus/client/report.h"
#include "tests/lib/consensus_sample.h"

static void test_report__branch(void **state)
{
    struct pfs_acceptor a = {.state = sample_state()};
    json_t *doc, *want;
    char *text;

    (void)state;
    a.state.leader = UINT64_C(0xfedcba9876543210);
    a.state.first = 0x1000000;
    a.state.commit = 0x1000100;
    a.flush = UINT64_C(0x100000200);
    a.write = UINT64_C(0x100000300);
    a.state.term = 12;
    a.state.config = (struct pfs_config){
        .term = 12,
        .generation = 3,
        .now = {.n = 1, .at = {{{1, UINT64_C(0xffffffffffffffff)}, "127.0.0.1:5454"}}}};
    doc = pfs_report_branch(7, &a, 250, "10.0.0.9:41234", true);
    want = json_loads(
        "{\"branch\": 7, \"term\": 12, \"leader\": \"fedcba9876543210\","
        "\"heard_ms\": 250, \"writer\": \"10.0.0.9:41234\", \"connected\": true, \"first\": "
        "\"0/1000000\", \"commit\": \"0/1000100\","
        "\"flush\": \"1/200\", \"write\": \"1/300\", \"config\": {\"term\": 12,"
        "\"generation\": 3, \"now\": [{\"id\": 1, \"address\": \"127.0.0.1:5454\","
        "\"incarnation\": \"ffffffffffffffff\"}], \"next\": []}}",
        0, NULL);
    assert_non_null(doc);
    assert_non_null(want);
    text = json_dumps(doc, 0);
    if (!json_equal(doc, want))
        fail_msg("%s", text);
    free(text);
    json_decref(doc);
    json_decref(want);
}

static void same_back(const struct pfs_config *config)
{
    json_t *doc = pfs_report_config(config);
    struct pfs_config back;

    assert_non_null(doc);
    memset(&back, 0xa5, sizeof(back));
    assert_int_equal(pfs_report_read_config(doc, &back), 0);
    assert_int_equal(back.term, config->term);
    assert_int_equal(back.generation, config->generation);
    assert_int_equal(back.now.n, config->now.n);
    assert_int_equal(back.next.n, config->next.n);
    for (unsigned i = 0; i < config->now.n; i++) {
        assert_true(pfs_peer_id_same(back.now.at[i].node, config->now.at[i].node));
        assert_string_equal(back.now.at[i].address, config->now.at[i].address);
    }
    for (unsigned i = 0; i < config->next.n; i++) {
        assert_true(pfs_peer_id_same(back.next.at[i].node, config->next.at[i].node));
        assert_string_equal(back.next.at[i].address, config->next.at[i].address);
    }
    json_decref(doc);
}

static void test_report__config_there_and_back(void **state)
{
    struct pfs_config config = {0};

    (void)state;
    same_back(&config);
    config = sample_state().config;
    same_back(&config);
    config = (struct pfs_config){.term = PFS_TERM_MAX, .generation = PFS_TERM_MAX};
    for (unsigned i = 0; i < PFS_MEMBERS_MAX; i++) {
        config.now.at[i].node = (struct pfs_peer_id){i + 1, UINT64_MAX - i};
        memset(config.now.at[i].address, 'a', PFS_ADDRESS_MAX - 1);
    }
    config.now.n = PFS_MEMBERS_MAX;
    config.next = config.now;
    same_back(&config);
}

/* An address that isn't text hides nothing else. */
static void test_report__any_address(void **state)
{
    struct pfs_config config = {.generation = 1,
                                .now = {.n = 2, .at = {{{1, 1}, "\xff\xfe"}, {{2, 2}, "b:1"}}}};
    json_t *doc = pfs_report_config(&config), *now = json_object_get(doc, "now");

    (void)state;
    assert_int_equal(json_array_size(now), 2);
    assert_string_equal(json_string_value(json_object_get(json_array_get(now, 0), "address")), "?");
    assert_string_equal(json_string_value(json_object_get(json_array_get(now, 1), "address")),
                        "b:1");
    json_decref(doc);
}

static void refused(const char *text, const char *why)
{
    json_t *doc = json_loads(text, JSON_DECODE_ANY, NULL);
    struct pfs_config config = {.term = 77};

    assert_non_null(doc);
    assert_int_equal(pfs_report_read_config(doc, &config), PFS_EINVAL);
    if (!strstr(pfs_err_message(), why))
        fail_msg("%s: %s", text, pfs_err_message());
    assert_int_equal(config.term, 77);
    json_decref(doc);
}

#define MEMBER(id, incarnation, address)                                                           \
    "{\"id\": " id ", \"incarnation\": " incarnation ", \"address\": " address "}"
#define CONFIG(now) "{\"term\": 1, \"generation\": 1, \"now\": [" now "], \"next\": []}"
#define ONE         MEMBER("1", "\"1\"", "\"a:1\"")

static void test_report__what_is_no_config(void **state)
{
    struct pfs_config config;
    json_t *doc = json_loads(CONFIG(ONE), 0, NULL);

    (void)state;
    assert_int_equal(pfs_report_read_config(doc, &config), 0);
    json_decref(doc);
    refused("7", "lacks");
    refused("{}", "lacks");
    refused("{\"term\": 1, \"generation\": 1, \"now\": []}", "lacks");
    refused("{\"term\": \"1\", \"generation\": 1, \"now\": [], \"next\": []}", "lacks");
    refused("{\"term\": 1, \"generation\": 1, \"now\": {}, \"next\": []}", "not a list");
    refused("{\"term\": -1, \"generation\": 0, \"now\": [], \"next\": []}",
            "invalid numbers or members");
    refused("{\"term\": 1, \"generation\": 1, \"now\": [], \"next\": []}",
            "invalid numbers or members");
    refused(CONFIG("1"), "lacks");
    refused(CONFIG(MEMBER("0", "\"1\"", "\"a:1\"")), "invalid numbers or members");
    refused(CONFIG(MEMBER("1", "\"0\"", "\"a:1\"")), "invalid numbers or members");
    refused(CONFIG(MEMBER("1", "\"\"", "\"a:1\"")), "incarnation ''");
    refused(CONFIG(MEMBER("1", "\"1g\"", "\"a:1\"")), "incarnation '1g'");
    refused(CONFIG(MEMBER("1", "\" 1\"", "\"a:1\"")), "incarnation ' 1'");
    refused(CONFIG(MEMBER("1", "\"11111111111111111\"", "\"a:1\"")), "incarnation");
    refused(CONFIG(MEMBER("1", "1", "\"a:1\"")), "lacks");
    refused(CONFIG(ONE ", " ONE), "invalid numbers or members");
    refused(CONFIG(ONE ", " ONE ", " ONE ", " ONE ", " ONE ", " ONE ", " ONE ", " ONE),
            "not a list");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_report__branch),
        cmocka_unit_test(test_report__config_there_and_back),
        cmocka_unit_test(test_report__any_address),
        cmocka_unit_test(test_report__what_is_no_config),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
