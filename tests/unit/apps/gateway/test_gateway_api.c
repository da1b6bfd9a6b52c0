/* The parts of the gateway's HTTP API that need no server. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "apps/gateway/database/database_record.h"
#include "apps/gateway/gateway.h"
#include "apps/gateway/http_limits.h"
#include "apps/gateway/http_request.h"
#include "apps/gateway/token_store.h"
#include "base/clock.h"
#include "base/io.h"

static void test_gateway_api__routes(void **state)
{
    static const struct {
        const char *path, *volume, *name;
        bool is_api;
    } good[] = {{"/", "", ""},
                {"/shop/", "shop", ""},
                {"/shop/page.js", "shop", "page.js"},
                {"/v1/tree", "", "tree", true},
                {"//v1/tree", "", "tree", true},
                {"/shop//v1/tree", "shop", "tree", true},
                {"/v1/v1/tree", "v1", "tree", true}};
    static const char *const bad[] = {"", "v1/tree", "/a/b/v1/tree", "/../x/v1/tree", "///v1/a"};
    struct pfs_http_route route;

    (void)state;
    for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
        assert_int_equal(pfs_http_route_parse(good[i].path, &route), 0);
        assert_string_equal(route.volume, good[i].volume);
        assert_string_equal(route.name, good[i].name);
        assert_int_equal(route.is_api, good[i].is_api);
    }
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        assert_int_equal(pfs_http_route_parse(bad[i], &route), PFS_ENOENT);
}

/* A field that names a branch is checked against a subtree only if the row says so. */
static void test_gateway_api__rows_name_their_branches(void **state)
{
    static const char *const keys[] = {"name", "branch", "keep_as", NULL};
    const struct pfs_operation *op;

    (void)state;
    for (unsigned i = 0; (op = pfs_http_operation_at(pfs_gateway_tables(), i)); i++) {
        assert_true(op->summary || op->token.about);
        assert_true(op->serve || op->place <= PFS_AT_READER || op->token.whole);
        for (const char *const *key = keys; *key && !op->serve && !op->token.whole; key++)
            if (pfs_http_takes_field(op, *key) &&
                !(op->token.new_name && strcmp(op->token.new_name, *key) == 0))
                assert_string_equal(op->token.branch ? op->token.branch : op->name, *key);
    }
}

static void test_gateway_api__limits(void **state)
{
    static struct pfs_limits l;
    const char a[PFS_LIMITS_KEY_LEN] = "a", b[PFS_LIMITS_KEY_LEN] = "b";
    uint64_t now = PFS_NS_PER_S;
    bool is_news;

    (void)state;
    pfs_limits_init(&l, (struct pfs_limits_rule){10, 5, 2, 3});
    for (int i = 0; i < 5; i++) {
        assert_true(pfs_limits_begin(&l, a, now, &is_news));
        pfs_limits_end(&l, a);
    }
    assert_true(!pfs_limits_begin(&l, a, now, &is_news) && is_news);
    for (unsigned i = 0; i < 3 * PFS_LIMITS_BUCKETS; i++) { /* many others don't refill it */
        char other[PFS_LIMITS_KEY_LEN] = "other";

        memcpy(other + 8, &i, sizeof(i));
        assert_true(pfs_limits_begin(&l, other, now, &is_news));
        pfs_limits_end(&l, other);
    }
    assert_true(!pfs_limits_begin(&l, a, now, &is_news) && !is_news);
    assert_true(pfs_limits_begin(&l, a, now + PFS_NS_PER_S / 10, &is_news));

    now += 10 * PFS_NS_PER_S; /* calls under way: two for each, and three in all */
    assert_true(pfs_limits_begin(&l, a, now, &is_news));
    assert_false(pfs_limits_begin(&l, a, now, &is_news));
    assert_true(pfs_limits_begin(&l, b, now, &is_news));
    assert_false(pfs_limits_begin(&l, b, now, &is_news));
    pfs_limits_end(&l, a);
    assert_true(pfs_limits_begin(&l, b, now, &is_news));
    pfs_limits_release(&l);
}

static void test_gateway_api__tokens_follow_their_roots(void **state)
{
    struct pfs_token t = {.name = "ci", .subtree = "m", .uuid = "u", .n_roots = 1, .roots = {{1}}};
    char dir[] = "/tmp/pagefs-tokens.XXXXXX", text[PFS_TOKEN_TEXT_LEN + 1];
    const uint32_t last = PFS_TOKEN_ROOTS_MAX + 5;
    struct pfs_io *tmp;

    (void)state;
    assert_non_null(mkdtemp(dir));
    assert_int_equal(pfs_tokens_prepare(dir), 0);
    assert_int_equal(pfs_token_generate(&t, text), 0);
    assert_int_equal(pfs_tokens_add(dir, &t), 0);
    for (uint32_t id = 1; id < last; id++) {
        const struct pfs_token_root old = {id, 100 + id}, root = {id + 1, 7};

        assert_int_equal(pfs_tokens_set_root(dir, "other", old, (struct pfs_token_root){999}), 0);
        assert_int_equal(pfs_tokens_set_root(dir, "u", old, root), 0);
        assert_int_equal(pfs_tokens_set_root(dir, "u", old, root), 0); /* as after a crash */
    }
    assert_int_equal(pfs_tokens_authenticate(dir, text, &t), 0);
    assert_int_equal(t.n_roots, PFS_TOKEN_ROOTS_MAX);
    for (uint32_t i = 0; i < t.n_roots; i++)
        assert_true(t.roots[i].id == last - i && t.roots[i].floor == (i ? 100 + last - i : 7));
    assert_int_equal(pfs_tokens_remove(dir, t.id, NULL), 0);
    assert_int_equal(pfs_tokens_authenticate(dir, text, &t), PFS_EACCES);
    assert_int_equal(pfs_io_posix_create("/tmp", &tmp), 0);
    assert_int_equal(pfs_io_remove_tree(tmp, dir + strlen("/tmp/")), 0);
    tmp->ops->destroy(tmp);
}

static void test_gateway_api__records_keep_what_was_stored(void **state)
{
    json_t *stored = json_pack("{s:s, s:s, s:s, s:i, s:n, s:s, s:{s:i, s:I}}", "uuid", "u",
                               "branch", "m", "stage", "replacing", "branch_id", 7, "error",
                               "script", "sql", "floors", "5", 100, "7", (json_int_t)INT64_MAX);
    struct pfs_db_record r;
    json_t *again, *value;
    const char *key;

    (void)state;
    assert_int_equal(pfs_db_record_decode(json_incref(stored), &r), 0);
    assert_int_equal(pfs_db_record_floor(&r, "u", 5, NULL), 100);
    assert_int_equal(pfs_db_record_floor(&r, "u", 7, NULL), UINT64_MAX);
    assert_int_equal(pfs_db_record_floor(&r, "u", 8, "m"), UINT64_MAX);
    again = pfs_db_record_encode(&r);
    json_object_foreach(stored, key, value) {
        assert_true(json_equal(value, json_object_get(again, key)));
    }
    assert_null(json_object_get(again, "masked")); /* it was never ready */
    pfs_db_record_release(&r);
    json_decref(stored);
    json_object_del(again, "stage");
    assert_int_equal(pfs_db_record_decode(again, &r), PFS_ECORRUPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_gateway_api__routes),
        cmocka_unit_test(test_gateway_api__rows_name_their_branches),
        cmocka_unit_test(test_gateway_api__limits),
        cmocka_unit_test(test_gateway_api__tokens_follow_their_roots),
        cmocka_unit_test(test_gateway_api__records_keep_what_was_stored),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
