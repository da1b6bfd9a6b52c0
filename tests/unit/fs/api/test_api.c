/* Requests and answers in JSON. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/log.h"
#include "fs/api/operation.h"
#include "tests/lib/history_fixture.h"

/* JSON in which ' stands for ". */
static json_t *parse(const char *text)
{
    char *copy = strdup(text);
    json_error_t json_err;
    json_t *request;

    for (char *p = copy; *p; p++)
        if (*p == '\'')
            *p = '"';
    request = json_loads(copy, JSON_DECODE_ANY, &json_err);
    if (!request)
        fail_msg("%s: %s", text, json_err.text);
    free(copy);
    return request;
}

static json_t *ask(struct hist *x, const char *text)
{
    json_t *request = parse(text), *answer;
    const int err = pfs_api_call(&(struct pfs_node){.volume = x->volume}, NULL, request, &answer);

    answer = pfs_api_answer(err, answer);
    assert_true(json_is_object(answer));
    json_decref(request);
    return answer;
}

/* It works, and a field of the answer is this (JSON with '). */
static void gives(struct hist *x, const char *request, const char *field, const char *value)
{
    json_t *answer = ask(x, request), *wrapped;
    char text[512], *found;

    if (json_object_get(answer, "error"))
        fail_msg("%s: %s", request, json_dumps(answer, 0));
    if (field) {
        snprintf(text, sizeof(text), "%s", value);
        for (char *p = text; *p; p++)
            if (*p == '\'')
                *p = '"';
        wrapped = json_object_get(answer, field);
        found = json_dumps(wrapped, JSON_ENCODE_ANY | JSON_COMPACT);
        if (!found || strcmp(found, text) != 0)
            fail_msg("%s: %s is %s, not %s", request, field, found, text);
        free(found);
    }
    json_decref(answer);
}

static void refuses(struct hist *x, const char *request, const char *code, const char *words)
{
    json_t *answer = ask(x, request), *error = json_object_get(answer, "error");
    const char *text = json_string_value(json_object_get(error, "text"));

    if (!error || strcmp(json_string_value(json_object_get(error, "code")), code) != 0)
        fail_msg("%s: %s", request, json_dumps(answer, 0));
    assert_true(json_integer_value(json_object_get(error, "errno")) > 0);
    assert_int_equal(json_object_size(answer), 1);
    if (!strstr(text, words))
        fail_msg("%s: no \"%s\" in: %s", request, words, text);
    json_decref(answer);
}

static void test_api__malformed(void **state)
{
    struct hist *x = *state;

    refuses(x, "[]", "EINVAL", "not a JSON object");
    refuses(x, "7", "EINVAL", "not a JSON object");
    refuses(x, "{}", "EINVAL", "no 'op'");
    refuses(x, "{'op': 7}", "EINVAL", "'op' in the request is not a string");
    refuses(x, "{'op': 'branch'}", "EINVAL", "no operation 'branch'");
    refuses(x, "{'op': 'branch.create'}", "EINVAL", "no 'name'");
    refuses(x, "{'op': 'branch.create', 'name': null}", "EINVAL", "no 'name'");
    refuses(x, "{'op': 'branch.create', 'name': 7}", "EINVAL", "'name'");
    refuses(x, "{'op': 'branch.create', 'name': 'a', 'form': 'main'}", "EINVAL",
            "no field 'form'; it has: name from expires_ns protect");
    refuses(x, "{'op': 'branch.create', 'name': 'a', 'expires': 1}", "EINVAL",
            "no field 'expires'");
    refuses(x, "{'op': 'branch.create', 'name': 'a', 'expires_ns': -1}", "EINVAL", "is negative");
    refuses(x, "{'op': 'branch.create', 'name': 'a', 'protect': 1}", "EINVAL", "neither true");
    refuses(x, "{'op': 'branch.names', 'name': 'a'}", "EINVAL", "it has: none");
}

/* A query must not open a volume for writing, a change must. */
static void test_api__writes(void **state)
{
    static const struct {
        const char *request;
        bool writes;
    } cases[] = {
        {"{'op': 'branch.list'}", false},
        {"{'op': 'diff', 'a': 'x', 'b': 'y'}", false},
        {"{'op': 'branch.delete', 'name': 'x'}", true},
        {"{'op': 'keep', 'branch': 'x'}", false},
        {"{'op': 'keep', 'branch': 'x', 'keep_ns': 0}", true},
        {"{'op': 'gc', 'now': true}", true},
        {"{'op': 'gc', 'dry_run': true, 'now': true}", false},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        json_t *request = parse(cases[i].request);

        if (pfs_request_changes(request) != cases[i].writes)
            fail_msg("%s %s", cases[i].request, cases[i].writes ? "only reads" : "writes");
        json_decref(request);
    }
}

static void test_api__branches(void **state)
{
    struct hist *x = *state;

    hist_write(x, 1, 3, 1);
    gives(x, "{'op': 'branch.create', 'name': 'dev'}", "parent", "'main'");
    gives(x, "{'op': 'branch.create', 'name': 'test', 'from': 'dev', 'protect': true}", "id", "3");
    refuses(x, "{'op': 'branch.create', 'name': 'dev'}", "EEXIST", "a branch 'dev' already");
    refuses(x, "{'op': 'branch.create', 'name': 'a/b'}", "EINVAL", "it has a '/'");
    refuses(x, "{'op': 'branch.create', 'name': 'q', 'from': 'tset'}", "ENOENT",
            "did you mean 'test'?");
    refuses(x, "{'op': 'branch.delete', 'name': 'test'}", "EBUSY", "protected");
    gives(x, "{'op': 'branch.set', 'name': 'test', 'protect': false, 'keep_ns': 5}", "id", "3");
    refuses(x, "{'op': 'branch.delete', 'name': 'dev'}", "EBUSY", "delete them first: test");
    gives(x, "{'op': 'branch.rename', 'name': 'test', 'to': 'trial'}", "name", "'trial'");
    gives(x, "{'op': 'branch.reset', 'name': 'trial', 'keep_as': 'kept'}", "kept_as", "'kept'");
    gives(x, "{'op': 'branch.reset', 'name': 'trial', 'discard': true}", "kept_as", "null");
    refuses(x, "{'op': 'branch.reset', 'name': 'trial', 'discard': true, 'keep_as': 'x'}", "EINVAL",
            "contradict");
    refuses(x, "{'op': 'branch.reset', 'name': 'main'}", "EINVAL", "no parent: say which point");
    refuses(x, "{'op': 'branch.restore', 'name': 'main'}", "EINVAL", "no 'to'");
    gives(x, "{'op': 'branch.promote', 'name': 'dev', 'keep_as': 'old'}", "name", "'main'");
    gives(x, "{'op': 'branch.delete', 'name': 'kept'}", NULL, NULL);
    refuses(x, "{'op': 'branch.delete', 'name': 'main'}", "EBUSY", "default branch");
}

/* Restores, promotions and fail-overs move names, and a reset follows them. */
static void test_api__reset_follows_names(void **state)
{
    static const char *const reset = "{'op': 'branch.reset', 'name': 'dev', 'discard': true}";
    struct hist *x = *state;
    char succeed[96];

    hist_write(x, 1, 3, 1);
    gives(x, "{'op': 'branch.create', 'name': 'dev'}", NULL, NULL);
    gives(x, "{'op': 'branch.restore', 'name': 'dev', 'to': 'dev', 'discard': true}", NULL, NULL);
    gives(x, "{'op': 'branch.restore', 'name': 'dev', 'to': 'dev', 'keep_as': 'bad'}", "parent",
          "'bad'");
    gives(x, reset, "parent", "'main'");

    gives(x, "{'op': 'branch.restore', 'name': 'main', 'to': 'main', 'keep_as': 'a'}", NULL, NULL);
    gives(x, "{'op': 'branch.create', 'name': 'look', 'from': 'a'}", NULL, NULL);
    gives(x, "{'op': 'branch.restore', 'name': 'main', 'to': 'main', 'keep_as': 'b'}", NULL, NULL);
    gives(x, reset, "parent", "'main'");
    gives(x, "{'op': 'branch.reset', 'name': 'look', 'discard': true}", "parent", "'a'");

    gives(x, "{'op': 'branch.create', 'name': 'next'}", NULL, NULL);
    gives(x, "{'op': 'branch.promote', 'name': 'next', 'keep_as': 'c'}", NULL, NULL);
    gives(x, reset, "parent", "'main'");

    gives(x, "{'op': 'branch.create', 'name': 'heir'}", NULL, NULL);
    snprintf(succeed, sizeof(succeed), "{'op': 'branch.succeed', 'id': %u, 'heir': %u}",
             hist_id(x, "main"), hist_id(x, "heir"));
    gives(x, succeed, "heir_gone", "false");
    gives(x, reset, "parent", "'main'");

    gives(x, "{'op': 'branch.reset', 'name': 'dev', 'to': 'look', 'discard': true}", NULL, NULL);
    gives(x, reset, "parent", "'look'");
}

static void test_api__keeps_under_a_name_of_its_own(void **state)
{
    struct hist *x = *state;
    const char *kept;
    json_t *answer;

    gives(x, "{'op': 'branch.create', 'name': 'dev'}", NULL, NULL);
    for (unsigned i = 0; i < 3; i++) { /* in one second, most likely */
        answer = ask(x, "{'op': 'branch.reset', 'name': 'dev', 'to': 'main'}");
        kept = json_string_value(json_object_get(answer, "kept_as"));
        assert_non_null(kept);
        assert_int_equal(strncmp(kept, "dev-20", 6), 0);
        assert_true(hist_id(x, kept) > 0);
        json_decref(answer);
    }
    answer = ask(x, "{'op': 'branch.promote', 'name': 'dev'}");
    kept = json_string_value(json_object_get(answer, "kept_as"));
    assert_int_equal(strncmp(kept, "main-20", 7), 0);
    json_decref(answer);
}

static void test_api__list(void **state)
{
    struct hist *x = *state;
    json_t *answer, *main_json, *dev;

    hist_write(x, 1, 3, 1);
    gives(x, "{'op': 'branch.create', 'name': 'dev'}", NULL, NULL);
    gives(x, "{'op': 'snapshot.create', 'name': 's', 'of': 'main'}", "branch", "'main'");
    hist_reopen(x);
    answer = ask(x, "{'op': 'branch.list'}");
    assert_int_equal(json_array_size(json_object_get(answer, "branches")), 2);
    main_json = json_array_get(json_object_get(answer, "branches"), 0);
    dev = json_array_get(json_object_get(answer, "branches"), 1);
    assert_string_equal(json_string_value(json_object_get(main_json, "name")), "main");
    assert_true(json_is_null(json_object_get(main_json, "parent")));
    assert_true(json_is_true(json_object_get(main_json, "default")));
    assert_true(json_is_false(json_object_get(dev, "default")));
    assert_string_equal(json_string_value(json_object_get(dev, "parent")), "main");
    assert_string_equal(json_string_value(json_object_get(dev, "head")),
                        json_string_value(json_object_get(dev, "fork")));
    assert_string_equal(
        json_string_value(json_array_get(json_object_get(main_json, "children"), 0)), "dev");
    assert_string_equal(
        json_string_value(json_array_get(json_object_get(main_json, "snapshots"), 0)), "s");
    assert_false(hist_has_dir(x, 2)); /* listing opens nothing for the first time */
    json_decref(answer);
}

static void test_api__rounded(void **state)
{
    struct hist *x = *state;
    char request[128];

    hist_write(x, 1, 3, 1);
    snprintf(request, sizeof(request), "{'op': 'branch.create', 'name': 'a', 'from': 'main@%s'}",
             pfs_lsn_print(hist_head(x, 1) - 1).s);
    gives(x, request, "rounded", "true");
    snprintf(request, sizeof(request), "{'op': 'branch.create', 'name': 'b', 'from': 'main@%s'}",
             pfs_lsn_print(hist_head(x, 1)).s);
    gives(x, request, "rounded", "false");
    snprintf(request, sizeof(request), "{'op': 'snapshot.create', 'name': 's', 'of': 'main@%s'}",
             pfs_lsn_print(hist_head(x, 1) - 1).s);
    gives(x, request, "rounded", "true");
    snprintf(request, sizeof(request), "{'op': 'resolve', 'point': 'main@%s'}",
             pfs_lsn_print(hist_head(x, 1) - 1).s);
    gives(x, request, "exact", "false");
    gives(x, "{'op': 'resolve', 'point': 'a'}", "branch", "'a'");
    gives(x, "{'op': 'resolve'}", "branch", "'main'");
    refuses(x, "{'op': 'resolve', 'point': 'main@F/0'}", "ERANGE", "not written yet");
}

static void test_api__snapshots(void **state)
{
    struct hist *x = *state;

    hist_write(x, 1, 3, 1);
    gives(x, "{'op': 'snapshot.create', 'name': 's'}", "rounded", "false");
    gives(x, "{'op': 'snapshot.hold', 'name': 's', 'tag': 'audit'}", "holds", "['audit']");
    refuses(x, "{'op': 'snapshot.delete', 'name': 's'}", "EBUSY", "held by: audit");
    gives(x, "{'op': 'snapshot.unhold', 'name': 's', 'tag': 'audit'}", "holds", "[]");
    gives(x, "{'op': 'snapshot.rename', 'name': 's', 'to': 't'}", "name", "'t'");
    refuses(x, "{'op': 'snapshot.delete', 'name': 's'}", "ENOENT", "there is: t");
    gives(x, "{'op': 'snapshot.delete', 'name': 't'}", NULL, NULL);
    gives(x, "{'op': 'snapshot.list'}", "snapshots", "[]");
}

static void test_api__keep(void **state)
{
    struct hist *x = *state;

    gives(x, "{'op': 'keep'}", "keep_ns", "604800000000000");
    gives(x, "{'op': 'keep', 'keep_bytes': 1000}", "keep_bytes", "1000");
    gives(x, "{'op': 'keep', 'keep_ns': 5}", "keep_bytes", "1000");
    hist_reopen(x);
    gives(x, "{'op': 'keep'}", "keep_ns", "5");
}

static void test_api__gc(void **state)
{
    struct hist *x = *state;
    json_t *answer, *branch;

    hist_write(x, 1, 3, 1);
    gives(x, "{'op': 'snapshot.create', 'name': 's'}", NULL, NULL);
    hist_write(x, 1, 3, 2);
    gives(x, "{'op': 'keep', 'keep_ns': 0}", NULL, NULL);
    for (unsigned i = 0; i < 2; i++) {
        answer = ask(x, i ? "{'op': 'gc'}" : "{'op': 'gc', 'dry_run': true}");
        branch = json_array_get(json_object_get(answer, "branches"), 0);
        assert_string_equal(json_string_value(json_object_get(branch, "branch")), "main");
        assert_string_equal(json_string_value(json_object_get(branch, "why")),
                            "no window, snapshot s");
        assert_int_equal(json_integer_value(json_object_get(branch, "pins")), 1);
        assert_string_equal(json_string_value(json_object_get(branch, "horizon_after")),
                            pfs_lsn_print(hist_head(x, 1)).s);
        assert_int_equal(json_array_size(json_object_get(answer, "expired")), 0);
        json_decref(answer);
    }
    answer = ask(x, "{'op': 'branch.list'}");
    branch = json_array_get(json_object_get(answer, "branches"), 0);
    assert_string_equal(json_string_value(json_object_get(branch, "horizon")),
                        pfs_lsn_print(hist_head(x, 1)).s);
    json_decref(answer);
    refuses(x, "{'op': 'gc', 'dry_run': 1}", "EINVAL", "neither true");
}

/* --- expiry ----------------------------------------------------------------------------------- */

static void count(void *ctx, const char *name)
{
    assert_true(*name);
    ++*(unsigned *)ctx;
}

static _Atomic time_t slept_s;

/* The clocks of a machine that has been suspended for so long. */
int clock_gettime(clockid_t id, struct timespec *ts)
{
    const int result = (int)syscall(SYS_clock_gettime, id, ts);

    if (id == CLOCK_REALTIME || id == CLOCK_BOOTTIME)
        ts->tv_sec += slept_s;
    return result;
}

static void test_api__expiry(void **state)
{
    struct hist *x = *state;
    struct pfs_branch_options options = {.expires_ns = pfs_wall_ns() + 3600 * PFS_NS_PER_S};
    struct pfs_point p = {.branch = 1, .lsn = PFS_LSN_MAX};
    struct pfs_store *store;
    unsigned n = 0;

    assert_int_equal(pfs_branch_create(x->volume, "a", &p, &options), 0);
    options.protect = true;
    assert_int_equal(pfs_branch_create(x->volume, "safe", &p, &options), 0);
    options.protect = false;
    p.branch = hist_id(x, "a");
    assert_int_equal(pfs_branch_create(x->volume, "aa", &p, &options), 0);
    assert_int_equal(pfs_branch_create(x->volume, "used", &p, &options), 0);
    assert_int_equal(pfs_snapshot_create(x->volume, "s", &p, options.expires_ns), 0);
    assert_int_equal(pfs_snapshot_create(x->volume, "held", &p, options.expires_ns), 0);
    assert_int_equal(pfs_snapshot_hold(x->volume, "held", "tag"), 0);
    assert_int_equal(pfs_volume_branch(x->volume, hist_id(x, "used"), &store), 0);
    pfs_volume_expire(x->volume, false, count, &n);
    assert_int_equal(n, 0);
    slept_s += 3600;
    pfs_volume_expire(x->volume, true, count, &n);
    assert_int_equal(n, 4);
    assert_true(hist_id(x, "aa") > 0);
    n = 0;
    pfs_volume_expire(x->volume, false, count, &n);
    assert_int_equal(n, 2); /* aa and s: a has a child and a snapshot, used is used */
    assert_true(hist_id(x, "used") > 0 && hist_id(x, "a") > 0 && hist_id(x, "aa") == 0);
    pfs_volume_put(x->volume, store);
    assert_int_equal(pfs_snapshot_unhold(x->volume, "held", "tag"), 0);
    hist_close(x);
    x->background = true;
    hist_open(x); /* which does it by itself */
    while (hist_id(x, "a"))
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    assert_int_equal(hist_id(x, "used"), 0);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, hist_setup, hist_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_api__malformed),
        TEST(test_api__writes),
        TEST(test_api__reset_follows_names),
        TEST(test_api__branches),
        TEST(test_api__keeps_under_a_name_of_its_own),
        TEST(test_api__list),
        TEST(test_api__rounded),
        TEST(test_api__snapshots),
        TEST(test_api__keep),
        TEST(test_api__gc),
        TEST(test_api__expiry),
    };

    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
