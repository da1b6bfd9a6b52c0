/* A directory as an object store, by the rules of objstore.h. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "objstore/probe.h"

struct fixture {
    char dir[64];
    struct pfs_objstore *store;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    assert_non_null(f);
    strcpy(f->dir, "/tmp/pagefs-objstore.XXXXXX");
    assert_non_null(mkdtemp(f->dir));
    assert_int_equal(pfs_objstore_open(f->dir, NULL, &f->store), 0);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    char command[100];

    pfs_objstore_close(f->store);
    snprintf(command, sizeof(command), "rm -rf %s", f->dir);
    if (system(command))
        return -1;
    free(f);
    return 0;
}

static int put(struct fixture *f, const char *name, const char *text, enum pfs_obj_if cond,
               const char *etag, struct pfs_obj_info *info)
{
    return pfs_obj_put(f->store, NULL, name, text, strlen(text), cond, etag, info);
}

static void is(struct fixture *f, const char *name, uint64_t off, uint64_t len, const char *text)
{
    struct pfs_obj_info info;
    struct pfs_buf out;

    pfs_buf_init(&out, 100);
    assert_int_equal(pfs_obj_get(f->store, NULL, name, off, len, &out, &info), 0);
    assert_int_equal(out.len, strlen(text));
    if (out.len)
        assert_memory_equal(out.data, text, out.len);
    pfs_buf_release(&out);
}

static void test_objstore_dir__puts(void **state)
{
    struct fixture *f = *state;
    struct pfs_obj_info a, b;

    assert_int_equal(put(f, "x/y/z", "one", PFS_OBJ_ALWAYS, NULL, &a), 0);
    is(f, "x/y/z", 0, UINT64_MAX, "one");
    assert_int_equal(put(f, "x/y/z", "two", PFS_OBJ_IF_ABSENT, NULL, &b), PFS_EEXIST);
    assert_int_equal(put(f, "x/y/z", "one", PFS_OBJ_IF_ABSENT, NULL, &b), 0); /* the same bytes */
    assert_int_equal(put(f, "x/y/z", "two", PFS_OBJ_IF_MATCH, "other", &b), PFS_ECHANGED);
    assert_int_equal(put(f, "x/y/z", "two", PFS_OBJ_IF_MATCH, a.etag, &b), 0);
    assert_string_not_equal(a.etag, b.etag);
    assert_int_equal(put(f, "x/y/z", "three", PFS_OBJ_IF_MATCH, a.etag, &b), PFS_ECHANGED);
    is(f, "x/y/z", 0, UINT64_MAX, "two");
    assert_int_equal(put(f, "none", "two", PFS_OBJ_IF_MATCH, a.etag, &b), PFS_ECHANGED);
    assert_int_equal(pfs_obj_head(f->store, NULL, "x/y/z", &a), 0);
    assert_int_equal(a.size_bytes, 3);
}

static void test_objstore_dir__gets(void **state)
{
    struct fixture *f = *state;
    struct pfs_obj_info info;
    struct pfs_buf out;

    assert_int_equal(put(f, "a", "0123456789", PFS_OBJ_ALWAYS, NULL, NULL), 0);
    is(f, "a", 3, 4, "3456");
    is(f, "a", 8, 4, "89");
    is(f, "a", 10, 4, "");
    is(f, "a", 100, UINT64_MAX, "");
    is(f, "a", 9, UINT64_MAX, "9");
    pfs_buf_init(&out, 5);
    assert_int_equal(pfs_obj_get(f->store, NULL, "a", 0, UINT64_MAX, &out, &info), PFS_ENOMEM);
    assert_int_equal(out.len, 0);
    assert_int_equal(pfs_obj_get(f->store, NULL, "b", 0, 1, &out, &info), PFS_ENOENT);
    assert_int_equal(pfs_obj_get(f->store, NULL, "a/b", 0, 1, &out, &info), PFS_ENOENT);
    pfs_buf_release(&out);
}

struct names {
    char all[1000];
    unsigned stop;
};

static int add(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct names *n = ctx;

    (void)info;
    strcat(strcat(n->all, name), " ");
    return n->stop > 0 && --n->stop == 0 ? 42 : 0;
}

static void lists(struct fixture *f, const char *prefix, const char *after, const char *names)
{
    struct names n = {.stop = 0};

    assert_int_equal(pfs_obj_list(f->store, NULL, prefix, after, add, &n), 0);
    assert_string_equal(n.all, names);
}

static void test_objstore_dir__lists(void **state)
{
    static const char *const names[] = {"a/b", "a-b", "a0", "a/c/d", "b"};
    struct fixture *f = *state;
    struct names n = {.stop = 2};

    lists(f, "", "", "");
    for (unsigned i = 0; i < 5; i++)
        assert_int_equal(put(f, names[i], "", PFS_OBJ_ALWAYS, NULL, NULL), 0);
    lists(f, "", "", "a-b a/b a/c/d a0 b "); /* by their bytes, not by directories */
    lists(f, "a/", "", "a/b a/c/d ");
    lists(f, "a/c/d", "", "a/c/d ");
    lists(f, "a/c/de", "", "");
    lists(f, "", "a/b", "a/c/d a0 b ");
    lists(f, "", "zzz", "");
    assert_int_equal(pfs_obj_list(f->store, NULL, "", "", add, &n), 42);
    assert_string_equal(n.all, "a-b a/b ");
    assert_int_equal(pfs_obj_remove(f->store, NULL, names, 4), 0);
    assert_int_equal(pfs_obj_remove(f->store, NULL, names, 4), 0);
    lists(f, "", "", "b ");
}

static void test_objstore_dir__names(void **state)
{
    static const char *const wrong[] = {"",       "/a",   "a/",  "a//b", ".",     "..",
                                        "a/../b", "a\nb", "a b", "\xff", ".lock", ".tmp.x"};
    struct fixture *f = *state;
    char name[600];

    for (unsigned i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
        assert_int_equal(put(f, wrong[i], "", PFS_OBJ_ALWAYS, NULL, NULL), PFS_EINVAL);
    memset(name, 'a', sizeof(name));
    name[513] = '\0';
    assert_int_equal(put(f, name, "", PFS_OBJ_ALWAYS, NULL, NULL), PFS_EINVAL);
    assert_int_equal(put(f, "..a/.b/c..", "x", PFS_OBJ_ALWAYS, NULL, NULL), 0);
    is(f, "..a/.b/c..", 0, 1, "x");
}

static void test_objstore_dir__canceled(void **state)
{
    const atomic_bool yes = true;
    const struct pfs_obj_call call = {.cancel = &yes};
    struct fixture *f = *state;

    assert_int_equal(pfs_obj_put(f->store, &call, "a", "", 0, PFS_OBJ_ALWAYS, NULL, NULL),
                     PFS_ECANCELED);
    lists(f, "", "", "");
}

/* What a crash has left is neither listed nor in the way, and goes when it is old. */
static void test_objstore_dir__what_a_crash_leaves(void **state)
{
    struct fixture *f = *state;
    struct timespec old[2] = {{.tv_sec = 1000}, {.tv_sec = 1000}};
    char path[100];
    FILE *file;

    snprintf(path, sizeof(path), "%s/.tmp.1.2.3", f->dir);
    file = fopen(path, "w");
    assert_non_null(file);
    fclose(file);
    lists(f, "", "", "");
    pfs_objstore_close(f->store);
    assert_int_equal(pfs_objstore_open(f->dir, NULL, &f->store), 0);
    assert_int_equal(access(path, F_OK), 0); /* it may be another's, under way */
    assert_int_equal(utimensat(AT_FDCWD, path, old, 0), 0);
    pfs_objstore_close(f->store);
    assert_int_equal(pfs_objstore_open(f->dir, NULL, &f->store), 0);
    assert_int_equal(access(path, F_OK), -1);
}

static void tell(void *ctx, const char *what, int err, const char *detail)
{
    (void)ctx;
    if (err)
        fail_msg("%s: %s", what, detail);
}

static void test_objstore_dir__is_a_store_for_pagefs(void **state)
{
    struct fixture *f = *state;
    struct pfs_obj_measured measured;

    assert_int_equal(pfs_obj_probe(f->store, false, tell, NULL, &measured), 0);
    assert_true(measured.get_mib_s > 0);
}

static void test_objstore_dir__opening(void **state)
{
    struct pfs_objstore *store;

    (void)state;
    assert_int_equal(pfs_objstore_open("/none/such", NULL, &store), PFS_ENOENT);
    assert_int_equal(pfs_objstore_open("/dev/null", NULL, &store), PFS_ENOTDIR);
    assert_int_equal(pfs_objstore_open("/tmp", "region=x", &store), PFS_EINVAL);
    assert_int_equal(pfs_objstore_open("ftp://x/y", NULL, &store), PFS_EINVAL);
    assert_int_equal(pfs_objstore_open("s3://", NULL, &store), PFS_EINVAL);
    assert_int_equal(pfs_objstore_open("s3://a", NULL, &store), PFS_EINVAL);
    assert_int_equal(pfs_objstore_open("s3://bucket/a/../b", NULL, &store), PFS_EINVAL);
    assert_int_equal(pfs_objstore_open("s3://bucket", "endpoint=host", &store), PFS_EINVAL);
    assert_int_equal(pfs_objstore_open("s3://bucket", "endpoint=http://", &store), PFS_EINVAL);
    assert_int_equal(pfs_objstore_open("s3://bucket", "endpoint=http://h/path?query", &store),
                     PFS_EINVAL);
    assert_int_equal(pfs_objstore_open("s3://bucket/a", "endpoint=http://h/", &store), 0);
    pfs_objstore_close(store);
}

#define TEST(f) cmocka_unit_test_setup_teardown(test_objstore_dir__##f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(puts),
        TEST(gets),
        TEST(lists),
        TEST(names),
        TEST(canceled),
        TEST(what_a_crash_leaves),
        TEST(is_a_store_for_pagefs),
        TEST(opening),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
