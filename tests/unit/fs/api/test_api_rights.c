/* Who may send which request: the rights of all rows, written down a second time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/log.h"
#include "fs/api/principal.h"
#include "tests/lib/history_fixture.h"

enum { ANY, READER, COMPUTE, WRITER, OWNER, NONE }; /* from READER on, as enum pfs_right */

static const struct {
    const char *request; /* ' stands for " */
    int role;            /* the lowest that may */
    unsigned grant;      /* that lets another user; 0: none does */
} cases[] = {
    {"'branch.list'", ANY, PFS_GRANT_LIST},
    {"'snapshot.list'", ANY, PFS_GRANT_LIST},
    {"'safekeeper.list'", ANY},
    {"'cluster.status'", ANY},
    {"'status'", READER},
    {"'tree'", READER, PFS_GRANT_LIST},
    {"'log', 'limit': 1", READER, PFS_GRANT_LIST},
    {"'resolve', 'point': 'dev'", READER, PFS_GRANT_LIST},
    {"'settings'", READER, PFS_GRANT_LIST},
    {"'allow'", READER, PFS_GRANT_LIST},
    {"'keep'", READER},
    {"'diff'", READER},
    {"'sizes'", READER},
    {"'gc', 'dry_run': true", READER},
    {"'branch.check_reset', 'name': 'dev'", READER},
    {"'warm'", COMPUTE},
    {"'branch.create', 'name': 'x'", COMPUTE, PFS_GRANT_CREATE},
    {"'branch.create', 'name': 'x', 'owner': 'y'", COMPUTE},
    {"'branch.reset', 'name': 'dev'", COMPUTE, PFS_GRANT_RESET},
    {"'branch.restore', 'name': 'dev', 'user': 'y'", COMPUTE},
    {"'branch.delete', 'name': 'dev'", COMPUTE, PFS_GRANT_DELETE},
    {"'branch.rename', 'name': 'dev', 'to': 'x'", COMPUTE},
    {"'branch.set', 'name': 'dev', 'expires_ns': 1", COMPUTE, PFS_GRANT_DELETE},
    {"'branch.set', 'name': 'main', 'rewound': false", COMPUTE},
    {"'branch.set', 'name': 'main', 'warm_pgdata': '/', 'warm_bytes': 0", COMPUTE},
    {"'branch.warm', 'name': 'dev'", READER, PFS_GRANT_LIST},
    {"'branch.create', 'name': 'x', 'purpose': 'cache'", COMPUTE},
    {"'branch.create', 'name': 'x', 'purpose': 'scratch'", WRITER},
    {"'branch.set', 'name': 'dev', 'purpose': 'scratch'", WRITER},
    {"'branch.set', 'name': 'dev', 'purpose': 'masked'", COMPUTE},
    {"'branch.succeed', 'id': 1, 'heir': 2", COMPUTE},
    {"'branch.promote', 'name': 'dev'", WRITER},
    {"'branch.delete', 'name': 'main'", WRITER},
    {"'branch.create', 'name': 'x', 'protect': true", WRITER},
    {"'branch.set', 'name': 'dev', 'quota_bytes': 0", WRITER},
    {"'sync', 'branch': 'main'", COMPUTE, PFS_GRANT_LIST},
    {"'branch.archive', 'name': 'dev'", WRITER},
    {"'branch.begin_timeline', 'name': 'main'", WRITER},
    {"'branch.unarchive', 'name': 'dev'", WRITER},
    {"'snapshot.create', 'name': 'x'", WRITER},
    {"'snapshot.rename', 'name': 'x', 'to': 'y'", WRITER},
    {"'snapshot.delete', 'name': 'x'", WRITER},
    {"'snapshot.hold', 'name': 'x', 'tag': 'y'", WRITER},
    {"'snapshot.unhold', 'name': 'x', 'tag': 'y'", WRITER},
    {"'keep', 'keep_ns': 0", WRITER},
    {"'settings', 'name': 'daily'", WRITER},
    {"'allow', 'who': 'x'", WRITER},
    {"'gc'", WRITER},
    {"'clone', 'to': 'x'", OWNER},
    {"'safekeeper.plan', 'address': 'x'", OWNER},
    {"'safekeeper.add', 'address': 'x'", OWNER},
    {"'safekeeper.remove', 'id': 1", OWNER},
    {"'safekeeper.replace', 'id': 1, 'address': 'x'", OWNER},
    {"'progress', 'of': 'gc'", READER},
    {"'restart'", NONE},
    {"'pg.list'", NONE, PFS_GRANT_LIST},
    {"'pg.start', 'name': 'dev'", NONE, PFS_GRANT_START},
    {"'pg.stop', 'name': 'dev'", NONE, PFS_GRANT_START},
};

static uint32_t no_root(void *ctx)
{
    (void)ctx;
    return 0;
}

/* row NULL: the one that the request names. */
static bool admits(struct hist *x, struct pfs_principal principal, const struct pfs_operation *row,
                   const char *fields)
{
    struct pfs_node node = {.volume = x->volume,
                            .volume_dir = pfs_volume_get_dir(x->volume),
                            .frontend = &(struct pfs_frontend){.root = no_root}};
    struct pfs_path text = pfs_path("{'op': %s}", fields);
    struct pfs_name_lock lock = {.name = ""};
    json_t *request;
    int err;

    for (char *quote; (quote = strchr(text.s, '\''));)
        *quote = '"';
    request = json_loads(text.s, 0, NULL);
    assert_non_null(request);
    row = row ? row : pfs_operation_find(pfs_json_string(request, "op"));
    err = pfs_principal_admit(&node, &principal, row, request, &lock);
    pfs_name_lock_release(&node, &lock);
    json_decref(request);
    assert_true(err == 0 || err == PFS_EACCES);
    return err == 0;
}

static void check(struct hist *x, const struct pfs_operation *row, const char *request, int least,
                  unsigned grant)
{
    for (int role = ANY; role <= OWNER; role++) {
        const struct pfs_rights rights = {
            .n = role != ANY, .grants = {{.right = (enum pfs_right)role, .all_volumes = true}}};

        if (admits(x, (struct pfs_principal){.certificate = &rights}, row, request) !=
            (role >= least))
            fail_msg("%s: role %d", request, role);
    }
    for (unsigned right = PFS_GRANT_LIST; right <= PFS_GRANT_OTHERS; right *= 2) {
        const struct pfs_user user = {.name = "somebody", .rights = right | PFS_GRANT_OTHERS};

        if (admits(x, (struct pfs_principal){.user = &user}, row, request) != (right == grant))
            fail_msg("%s: grant %u", request, right);
    }
}

static void test_api_rights__of_each_operation(void **state)
{
    struct hist *x = *state;

    assert_int_equal(pfs_api_change(&(struct pfs_node){.volume = x->volume},
                                    json_pack("{s:s, s:s}", "op", "branch.create", "name", "dev")),
                     0);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
        check(x, NULL, cases[i].request, cases[i].role, cases[i].grant);
}

static void test_api_rights__a_row_without_rights_is_the_owners(void **state)
{
    check(*state, &(struct pfs_operation){.name = "new"}, "'new'", OWNER, 0);
    check(*state, &(struct pfs_operation){.name = "new", .reads = true}, "'new'", OWNER, 0);
}

/* Whether the owner's answer to a mount with this role, which asks for ann, contains a text. */
static bool answers_ann(struct hist *x, enum pfs_right role, const char *op, const char *name,
                        const char *expected)
{
    struct pfs_node node = {.volume = x->volume,
                            .volume_dir = pfs_volume_get_dir(x->volume),
                            .frontend = &(struct pfs_frontend){.root = no_root}};
    const struct pfs_rights rights = {.n = 1, .grants = {{.right = role, .all_volumes = true}}};
    const struct pfs_path text = pfs_path(
        "{\"op\": \"%s\", \"name\": \"%s\", \"as\": {\"user\": \"ann\", \"groups\": [\"@dev\"]}}",
        op, name);
    char *answer;
    bool found;

    assert_int_equal(pfs_api_serve(&node, &rights, text.s, strlen(text.s), &answer), 0);
    found = strstr(answer, expected) != NULL;
    free(answer);
    return found;
}

static void test_api_rights__the_owner_checks_the_user_of_a_mount(void **state)
{
    struct hist *x = *state;

    assert_true(answers_ann(x, PFS_MAY_OWN, "branch.create", "hers", "EACCES"));
    assert_int_equal(pfs_volume_grant(x->volume, "@dev", PFS_GRANT_USUAL, 0), 0);
    assert_true(answers_ann(x, PFS_MAY_READ, "branch.create", "hers", "EACCES"));
    assert_true(answers_ann(x, PFS_MAY_WRITE, "branch.create", "hers", "fork"));
    assert_int_equal(hist_create(x, "theirs", "main"), 0);
    assert_true(answers_ann(x, PFS_MAY_OWN, "branch.delete", "theirs", "belongs to"));
    assert_true(answers_ann(x, PFS_MAY_WRITE, "branch.delete", "hers", "{}"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_api_rights__of_each_operation, hist_setup,
                                        hist_teardown),
        cmocka_unit_test_setup_teardown(test_api_rights__a_row_without_rights_is_the_owners,
                                        hist_setup, hist_teardown),
        cmocka_unit_test_setup_teardown(test_api_rights__the_owner_checks_the_user_of_a_mount,
                                        hist_setup, hist_teardown),
    };

    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
