/* Requests that look into history: log, diff, sizes, tree. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include <cmocka.h>

#include "base/clock.h"
#include "fs/api/api.h"
#include "fs/postgres/pgfiles.h"
#include "fs/tree/tree.h"
#include "tests/lib/history_fixture.h"

#define PAGE 8192

static const struct pfs_cred cred = {0};
static _Atomic uint64_t now_ns = UINT64_C(1700000000) * PFS_NS_PER_S;

/* A clock that a second passes on whenever somebody looks at the time of day. */
int clock_gettime(clockid_t id, struct timespec *ts)
{
    if (id == CLOCK_REALTIME)
        now_ns += PFS_NS_PER_S;
    ts->tv_sec = (time_t)(now_ns / PFS_NS_PER_S);
    ts->tv_nsec = 0;
    return 0;
}

/* --- asking ----------------------------------------------------------------------------------- */

/* ' stands for ". */
static json_t *ask(struct hist *x, const char *text)
{
    char *copy = strdup(text);
    json_t *request, *answer;
    int err;

    for (char *p = copy; *p; p++)
        if (*p == '\'')
            *p = '"';
    request = json_loads(copy, 0, NULL);
    assert_non_null(request);
    err = pfs_api_call(&(struct pfs_node){.volume = x->volume}, NULL, request, &answer);
    answer = pfs_api_answer(err, answer);
    json_decref(request);
    free(copy);
    return answer;
}

static json_t *good(struct hist *x, const char *text)
{
    json_t *answer = ask(x, text);

    if (json_object_get(answer, "error"))
        fail_msg("%s: %s", text, json_dumps(answer, 0));
    return answer;
}

static void refuses(struct hist *x, const char *request, const char *code, const char *words)
{
    json_t *answer = ask(x, request), *error = json_object_get(answer, "error");

    if (!error || strcmp(json_string_value(json_object_get(error, "code")), code) != 0 ||
        !strstr(json_string_value(json_object_get(error, "text")), words))
        fail_msg("%s: %s", request, json_dumps(answer, 0));
    json_decref(answer);
}

static const char *text_of(const json_t *j, const char *key)
{
    return json_string_value(json_object_get(j, key));
}

static uint64_t number_of(const json_t *j, const char *key)
{
    return (uint64_t)json_integer_value(json_object_get(j, key));
}

static pfs_lsn lsn_of(const json_t *j, const char *key)
{
    pfs_lsn lsn;

    assert_int_equal(pfs_lsn_parse(text_of(j, key), &lsn), 0);
    return lsn;
}

/* The nth of a list in an answer. */
static json_t *nth(const json_t *answer, const char *list, size_t n)
{
    json_t *j = json_array_get(json_object_get(answer, list), n);

    assert_non_null(j);
    return j;
}

/* --- changing --------------------------------------------------------------------------------- */

struct branch {
    struct hist *x;
    struct pfs_store *store;
    struct pfs_tree *tree;
};

static struct branch open_branch(struct hist *x, const char *name)
{
    struct branch b = {.x = x};
    struct pfs_tree_config config = {
        .branch_id = hist_id(x, name), .name_seed = 1, .observer = &pfs_pg_observer};

    assert_int_equal(pfs_volume_branch(x->volume, config.branch_id, &b.store), 0);
    config.store = b.store;
    assert_int_equal(pfs_tree_open(&config, &b.tree), 0);
    return b;
}

static void close_branch(struct branch *b)
{
    pfs_tree_close(b->tree);
    pfs_volume_put(b->x->volume, b->store);
}

/* A file of n pages; or n more of it. */
static void fill(struct branch *b, const char *name, unsigned n)
{
    static const unsigned char page[PAGE] = {1, 2, 3};
    struct pfs_handle *h;
    struct pfs_attr attr;

    assert_int_equal(pfs_tree_create(b->tree, PFS_ROOT_INO, name, 0644, 0, &cred, &attr, &h), 0);
    for (unsigned i = 0; i < n; i++)
        assert_int_equal(pfs_file_write(b->tree, h, page, PAGE, attr.size + i * (uint64_t)PAGE, 0),
                         0);
    pfs_tree_release(b->tree, h);
    pfs_tree_forget(b->tree, attr.ino, 1);
}

/* main with a, b; a snapshot of that; dev, and there c. */
static void build(struct hist *x)
{
    struct branch b = open_branch(x, "main");

    fill(&b, "a", 3);
    fill(&b, "b", 2);
    assert_int_equal(hist_snapshot(x, "snap", "main"), 0);
    fill(&b, "a", 2);
    assert_int_equal(hist_create(x, "dev", "main"), 0);
    fill(&b, "after", 1);
    close_branch(&b);
    b = open_branch(x, "dev");
    fill(&b, "c", 4);
    close_branch(&b);
}

/* --- log -------------------------------------------------------------------------------------- */

static void test_api_inspect__log(void **state)
{
    struct hist *x = *state;
    unsigned marks = 0, snapshots = 0, branches = 0;
    pfs_lsn last = 0, head;
    uint64_t bytes = 0, time = 0;
    json_t *answer, *event;
    size_t i;

    build(x);
    head = hist_head(x, 1);
    answer = good(x, "{'op': 'log'}");
    assert_string_equal(text_of(answer, "branch"), "main");
    json_array_foreach(json_object_get(answer, "events"), i, event) {
        pfs_lsn lsn = lsn_of(event, "lsn");

        assert_true(lsn >= last);
        assert_true(i == 0 || number_of(event, "time_ns") >= time);
        assert_true(i == 0 || number_of(event, "bytes") == lsn - last);
        bytes += number_of(event, "bytes");
        last = lsn;
        time = number_of(event, "time_ns");
        marks += strcmp(text_of(event, "kind"), "mark") == 0;
        if (strcmp(text_of(event, "kind"), "snapshot") == 0) {
            assert_string_equal(text_of(event, "name"), "snap");
            snapshots++;
        }
        if (strcmp(text_of(event, "kind"), "branch") == 0) {
            assert_string_equal(text_of(event, "name"), "dev");
            assert_true(number_of(event, "created_ns") > 0);
            branches++;
        }
    }
    assert_true(marks > 10 && snapshots == 1 && branches == 1);
    assert_true(last == head);
    assert_true(bytes == last - lsn_of(nth(answer, "events", 0), "lsn"));
    json_decref(answer);
}

/* Of a branch: its parent's part belongs to it, what the parent did later doesn't. */
static void test_api_inspect__log_of_a_branch(void **state)
{
    struct hist *x = *state;
    unsigned own = 0;
    uint64_t bytes = 0;
    pfs_lsn fork = 0, last = 0;
    json_t *answer, *event;
    size_t i;

    build(x);
    answer = good(x, "{'op': 'log', 'branch': 'dev'}");
    json_array_foreach(json_object_get(answer, "events"), i, event) {
        if (strcmp(text_of(event, "kind"), "branch") == 0)
            fork = lsn_of(event, "lsn");
        own += fork && lsn_of(event, "lsn") > fork;
        bytes += number_of(event, "bytes");
        last = lsn_of(event, "lsn");
    }
    assert_true(fork > 0 && own >= 4);
    assert_true(last == hist_head(x, 2));
    /* without the gap up to where dev's own journal begins */
    assert_true(bytes < last - lsn_of(nth(answer, "events", 0), "lsn"));
    json_decref(answer);
}

static void test_api_inspect__log_limits(void **state)
{
    struct hist *x = *state;
    json_t *answer;
    size_t n, all;

    build(x);
    answer = good(x, "{'op': 'log'}");
    all = json_array_size(json_object_get(answer, "events"));
    json_decref(answer);
    answer = good(x, "{'op': 'log', 'limit': 4}"); /* four marks, a branch, a snapshot */
    assert_int_equal(json_array_size(json_object_get(answer, "events")), 6);
    json_decref(answer);
    answer = good(x, "{'op': 'log', 'limit': 1}");
    assert_int_equal(json_array_size(json_object_get(answer, "events")), 3);
    json_decref(answer);
    answer = good(x, "{'op': 'log', 'limit': 0}");
    assert_int_equal(json_array_size(json_object_get(answer, "events")), 2);
    json_decref(answer);
    answer = good(x, "{'op': 'log', 'from': 'snap', 'to': 'main'}");
    n = json_array_size(json_object_get(answer, "events"));
    assert_in_range(n, 3, all - 3);
    json_decref(answer);
    answer = good(x, "{'op': 'log', 'to': 'snap'}");
    n = json_array_size(json_object_get(answer, "events"));
    assert_string_equal(text_of(nth(answer, "events", n - 1), "name"), "snap");
    json_decref(answer);
    refuses(x, "{'op': 'log', 'limit': 1000000}", "EINVAL", "100000");
    refuses(x, "{'op': 'log', 'from': 'dev', 'branch': 'main'}", "EINVAL",
            "'dev' isn't in the history of branch 'main'");
    refuses(x, "{'op': 'log', 'branch': 'nix'}", "ENOENT", "nix");
    refuses(x, "{'op': 'log', 'form': 'x'}", "EINVAL", "branch from to limit");
}

/* --- diff ------------------------------------------------------------------------------------- */

static void test_api_inspect__diff(void **state)
{
    struct hist *x = *state;
    json_t *answer, *stat, *pages;

    build(x);
    answer = good(x, "{'op': 'diff', 'a': 'snap', 'b': 'dev', 'pages': true}");
    assert_int_equal(json_array_size(json_object_get(answer, "files")), 2);
    assert_string_equal(text_of(nth(answer, "files", 0), "path"), "a");
    assert_string_equal(text_of(nth(answer, "files", 0), "kind"), "changed");
    assert_string_equal(text_of(nth(answer, "files", 0), "type"), "file");
    assert_int_equal(number_of(nth(answer, "files", 0), "size_a"), 3 * PAGE);
    assert_int_equal(number_of(nth(answer, "files", 0), "size_b"), 5 * PAGE);
    assert_int_equal(number_of(nth(answer, "files", 0), "pages_changed"), 2);
    pages = json_object_get(nth(answer, "files", 0), "pages");
    assert_int_equal(json_array_size(pages), 1);
    assert_int_equal(json_integer_value(json_array_get(json_array_get(pages, 0), 0)), 3);
    assert_int_equal(json_integer_value(json_array_get(json_array_get(pages, 0), 1)), 4);
    assert_string_equal(text_of(nth(answer, "files", 1), "kind"), "added");
    assert_string_equal(text_of(json_object_get(answer, "a"), "branch"), "main");
    assert_string_equal(text_of(json_object_get(answer, "b"), "branch"), "dev");
    assert_true(lsn_of(json_object_get(answer, "b"), "lsn") == hist_head(x, 2));
    stat = json_object_get(answer, "stat");
    assert_int_equal(number_of(stat, "files"), 2);
    assert_int_equal(number_of(stat, "pages"), 6);
    assert_int_equal(number_of(stat, "bytes"), 6 * PAGE);
    json_decref(answer);

    answer = good(x, "{'op': 'diff', 'a': 'dev', 'b': 'main'}");
    assert_string_equal(text_of(nth(answer, "files", 0), "path"), "after");
    assert_string_equal(text_of(nth(answer, "files", 0), "kind"), "added");
    assert_string_equal(text_of(nth(answer, "files", 1), "path"), "c");
    assert_string_equal(text_of(nth(answer, "files", 1), "kind"), "removed");
    assert_null(json_object_get(nth(answer, "files", 1), "pages"));
    json_decref(answer);
    refuses(x, "{'op': 'diff', 'a': 'main', 'b': 'nix'}", "ENOENT", "nix");
    refuses(x, "{'op': 'diff', 'a': 'nix', 'b': 'main'}", "ENOENT", "nix");
}

/* Names that aren't UTF-8 still come out as text. */
static void test_api_inspect__diff_of_odd_names(void **state)
{
    struct hist *x = *state;
    struct branch b;
    json_t *answer;

    build(x);
    b = open_branch(x, "main");
    assert_int_equal(hist_snapshot(x, "s2", "main"), 0);
    fill(&b, "\xff\\n\n", 1);
    close_branch(&b);
    answer = good(x, "{'op': 'diff', 'a': 's2', 'b': 'main'}");
    assert_string_equal(text_of(nth(answer, "files", 0), "path"), "\\xff\\x5cn\\x0a");
    assert_true(json_is_true(json_object_get(nth(answer, "files", 0), "escaped")));
    json_decref(answer);
}

/* --- sizes, tree ------------------------------------------------------------------------------ */

static void test_api_inspect__sizes(void **state)
{
    struct hist *x = *state;
    json_t *answer, *main_sizes, *dev;

    build(x);
    assert_int_equal(hist_create(x, "untouched", "dev"), 0);
    answer = good(x, "{'op': 'sizes'}");
    assert_int_equal(json_array_size(json_object_get(answer, "branches")), 3);
    main_sizes = nth(answer, "branches", 0);
    dev = nth(answer, "branches", 1);
    assert_int_equal(number_of(main_sizes, "logical_bytes"), 8 * PAGE);
    assert_int_equal(number_of(main_sizes, "files"), 3);
    assert_int_equal(number_of(dev, "logical_bytes"), 11 * PAGE);
    assert_true(number_of(dev, "unique_bytes") > 0);
    assert_true(number_of(dev, "unique_bytes") < number_of(main_sizes, "unique_bytes") + 4 * PAGE);
    assert_true(number_of(dev, "journal_bytes") > 0);
    assert_int_equal(number_of(nth(answer, "branches", 2), "logical_bytes"), 11 * PAGE);
    assert_int_equal(number_of(nth(answer, "branches", 2), "unique_bytes"), 0);
    json_decref(answer);
    answer = good(x, "{'op': 'sizes', 'branch': 'dev'}");
    assert_int_equal(json_array_size(json_object_get(answer, "branches")), 1);
    assert_string_equal(text_of(nth(answer, "branches", 0), "name"), "dev");
    json_decref(answer);
    refuses(x, "{'op': 'sizes', 'branch': 'nix'}", "ENOENT", "nix");
}

/* What has been written over and deleted is history's. */
static void test_api_inspect__sizes_of_history(void **state)
{
    struct hist *x = *state;
    struct branch b = open_branch(x, "main");
    uint64_t before, after;
    json_t *answer;

    fill(&b, "a", 200);
    fill(&b, "b", 20);
    answer = good(x, "{'op': 'sizes'}");
    before = number_of(nth(answer, "branches", 0), "history_bytes");
    assert_int_equal(number_of(nth(answer, "branches", 0), "logical_bytes"), 220 * PAGE);
    json_decref(answer);
    assert_int_equal(pfs_tree_unlink(b.tree, PFS_ROOT_INO, "a"), 0);
    answer = good(x, "{'op': 'sizes'}");
    after = number_of(nth(answer, "branches", 0), "history_bytes");
    assert_int_equal(number_of(nth(answer, "branches", 0), "logical_bytes"), 20 * PAGE);
    assert_true(after <= number_of(nth(answer, "branches", 0), "unique_bytes"));
    json_decref(answer);
    assert_true(after > before);
    close_branch(&b);
}

static void test_api_inspect__tree(void **state)
{
    struct hist *x = *state;
    json_t *answer;

    build(x);
    answer = good(x, "{'op': 'tree'}");
    assert_int_equal(json_array_size(json_object_get(answer, "branches")), 2);
    assert_string_equal(text_of(nth(answer, "branches", 1), "parent"), "main");
    assert_int_equal(number_of(nth(answer, "branches", 1), "parent_id"), 1);
    assert_int_equal(number_of(nth(answer, "branches", 0), "parent_id"), 0);
    assert_string_equal(text_of(nth(answer, "snapshots", 0), "name"), "snap");
    assert_int_equal(number_of(nth(answer, "sizes", 1), "logical_bytes"), 11 * PAGE);
    json_decref(answer);
}

#define TEST(name)                                                                                 \
    cmocka_unit_test_setup_teardown(test_api_inspect__##name, hist_setup, hist_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(log),   TEST(log_of_a_branch),  TEST(log_limits), TEST(diff), TEST(diff_of_odd_names),
        TEST(sizes), TEST(sizes_of_history), TEST(tree),
    };

    return cmocka_run_group_tests_name("admin_look", tests, NULL, NULL);
}
