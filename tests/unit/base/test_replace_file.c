/* Replacing files by path. test_io.c covers struct pfs_io, and tests/sh/fs/power the syncs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/failpoint.h"
#include "base/path.h"
#include "base/replace_file.h"
#include "tests/lib/skip.h"

#define REPLACE(text, ...)                                                                         \
    pfs_replace_file(".", "state", text, &(struct pfs_replace_options){__VA_ARGS__})

static struct pfs_path dir;

static int setup(void **state)
{
    const char *tmp = getenv("TMPDIR");

    (void)state;
    dir = pfs_path("%s/pagefs-replace.XXXXXX", tmp ? tmp : "/tmp");
    umask(027);
    return mkdtemp(dir.s) ? chdir(dir.s) : -1;
}

/* Fails if a test has left any other file, such as a draft. */
static int teardown(void **state)
{
    (void)state;
    (void)unlink("state");
    return rmdir(dir.s);
}

static struct stat expect_file(const char *text, mode_t mode)
{
    const int fd = open("state", O_RDONLY | O_NOFOLLOW);
    char content[16] = "";
    struct stat st;

    assert_true(read(fd, content, sizeof(content) - 1) >= 0);
    assert_int_equal(fstat(fd, &st), 0);
    close(fd);
    assert_string_equal(content, text);
    assert_int_equal(st.st_mode, S_IFREG | mode);
    return st;
}

static void test_replace_file__sets_the_mode(void **state)
{
    (void)state;
    assert_int_equal(REPLACE("old", .access.mode = 0666), 0);
    expect_file("old", 0640);
    assert_int_equal(REPLACE("", .access = {.mode = 0644, .ignores_umask = true}), 0);
    expect_file("", 0644);
}

static void test_replace_file__changes_the_owner_only_on_request(void **state)
{
    const struct pfs_file_access given = {.mode = 0600, .sets_owner = true, .uid = 2, .gid = 3};

    (void)state;
    if (geteuid() != 0)
        skip_for_lack_of("root");
    assert_int_equal(chown(".", 1, 1), 0);
    assert_int_equal(REPLACE("key", .access.mode = 0600), 0);
    assert_int_equal(expect_file("key", 0600).st_uid, 0);
    assert_int_equal(REPLACE("key", .access = given), 0);
    assert_int_equal(expect_file("key", 0600).st_uid, 2);
    assert_int_equal(expect_file("key", 0600).st_gid, 3);
}

static void test_replace_file__follows_no_links(void **state)
{
    (void)state;
    assert_int_equal(symlink("other", "state"), 0);
    assert_int_equal(symlink("other", "draft"), 0);
    assert_int_equal(REPLACE("new", .access.mode = 0600, .draft = "draft"), 0);
    expect_file("new", 0600);
}

static void test_replace_file__failure_keeps_the_old_content(void **state)
{
    (void)state;
    assert_int_equal(REPLACE("old", .access.mode = 0600), 0);
    pfs_failpoint_set("state-written", 1, PFS_ENOSPC);
    assert_int_equal(REPLACE("new", .access.mode = 0600), PFS_ENOSPC);
    expect_file("old", 0600);
}

static void test_replace_file__concurrent_writers_all_succeed(void **state)
{
    const pid_t child = fork();
    int status, err = 0;

    (void)state;
    for (int i = 0; i < 1000 && !err; i++)
        err =
            REPLACE("new", .access.mode = 0600, .skips_sync = true, .has_concurrent_writers = true);
    if (child == 0)
        _exit(err != 0);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    assert_int_equal(err, 0);
    expect_file("new", 0600);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_replace_file__sets_the_mode),
        TEST(test_replace_file__changes_the_owner_only_on_request),
        TEST(test_replace_file__follows_no_links),
        TEST(test_replace_file__failure_keeps_the_old_content),
        TEST(test_replace_file__concurrent_writers_all_succeed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
