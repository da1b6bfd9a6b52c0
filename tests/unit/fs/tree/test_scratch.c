/* Which files are temporary, what becomes of their data, and the bound on it. */
#include <fcntl.h>
#include <linux/fs.h>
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

#include "base/failpoint.h"
#include "base/log.h"
#include "fs/postgres/pgfiles.h"
#include "tests/lib/tree_fixture.h"

#define MIB      (UINT64_C(1) << 20)
#define OK(call) assert_int_equal(call, 0)

static const struct pfs_cred cred = {0};
static struct fixture *x;
static struct pfs_tree *tree;
static struct pfs_scratch *space;
static struct pfs_io *io;
static char dir[64];
static uint64_t available_bytes, capacity_bytes;
static bool by_server;

static bool is_server(void)
{
    return by_server;
}

static uint64_t available(void *ctx)
{
    (void)ctx;
    return available_bytes;
}

static uint64_t capacity(void *ctx, uint32_t branch)
{
    (void)ctx, (void)branch;
    return capacity_bytes;
}

/* What a new process of a mount does. */
static void begin(bool resumes, uint64_t max_bytes)
{
    const struct pfs_scratch_config config = {.io = io,
                                              .resumes = resumes,
                                              .max_bytes = max_bytes,
                                              .available = available,
                                              .is_server = is_server};

    if (tree)
        pfs_tree_close(tree);
    pfs_scratch_destroy(space);
    space = pfs_scratch_create();
    OK(pfs_scratch_start(space, &config));
    OK(pfs_tree_open(&(struct pfs_tree_config){.store = x->store,
                                               .branch_id = 1,
                                               .name_seed = 42,
                                               .observer = &pfs_pg_observer,
                                               .capacity = capacity,
                                               .scratch = space},
                     &tree));
}

/* The directory of a path, which is made if necessary; *name is set to the last part. */
static uint64_t dir_of(const char *path, const char **name)
{
    struct pfs_attr attr = {.ino = PFS_ROOT_INO};
    char part[64];

    for (const char *end; (end = strchr(path, '/')) != NULL; path = end + 1) {
        const uint64_t parent = attr.ino;

        snprintf(part, sizeof(part), "%.*s", (int)(end - path), path);
        if (pfs_tree_lookup(tree, parent, part, &attr))
            OK(pfs_tree_mkdir(tree, parent, part, 0700, &cred, &attr));
    }
    *name = path;
    return attr.ino;
}

static struct pfs_handle *create_in(uint64_t parent, const char *name)
{
    struct pfs_handle *h;
    struct pfs_attr attr;

    OK(pfs_tree_create(tree, parent, name, 0600, O_RDWR, &cred, &attr, &h));
    pfs_tree_forget(tree, attr.ino, 1);
    return h;
}

static struct pfs_handle *create(const char *path)
{
    const uint64_t parent = dir_of(path, &path);

    return create_in(parent, path);
}

static int remove_path(const char *path)
{
    const uint64_t parent = dir_of(path, &path);

    return pfs_tree_unlink(tree, parent, path);
}

static struct pfs_scratch_stats stats(void)
{
    struct pfs_scratch_stats s;

    assert_true(pfs_scratch_stats(space, &s));
    return s;
}

static int resize(struct pfs_handle *h, uint64_t size)
{
    struct pfs_attr attr = {.size = size};

    return pfs_tree_setattr(tree, h->inode->ino, PFS_SET_SIZE, &attr, &attr);
}

static void has(struct pfs_handle *h, const char *data, size_t size)
{
    struct pfs_attr attr;
    char buf[64];
    size_t len;

    OK(pfs_file_read(tree, h, buf, sizeof(buf), 0, &len));
    OK(pfs_tree_getattr(tree, h->inode->ino, &attr));
    assert_int_equal(len, size);
    assert_int_equal(attr.size, size);
    assert_memory_equal(buf, data, size);
}

static int setup(void **state)
{
    strcpy(dir, "/tmp/pagefs-scratch-XXXXXX");
    if (fixture_setup(state) || !mkdtemp(dir) || pfs_io_posix_create(dir, &io))
        return -1;
    x = *state;
    available_bytes = 1000 * MIB;
    by_server = true;
    begin(false, 0);
    pfs_tree_release(tree, create("pg/global/pg_control"));
    pfs_tree_release(tree, create("pg/postmaster.pid"));
    return 0;
}

static int teardown(void **state)
{
    pfs_tree_close(tree);
    fixture_clean(x);
    pfs_scratch_stop(space);
    pfs_scratch_destroy(space);
    tree = NULL, space = NULL;
    io->ops->destroy(io);
    return rmdir(dir) || fixture_teardown(state);
}

static void expect(const char *path, bool temporary)
{
    const char *name;
    const uint64_t parent = dir_of(path, &name);

    for (int names_are_known = 1; names_are_known >= 0; names_are_known--) {
        struct pfs_handle *h = create_in(parent, name);

        if ((pfs_file_scratch(h) != NULL) != temporary)
            fail_msg("%s, %d", path, names_are_known);
        pfs_tree_release(tree, h);
        OK(pfs_tree_unlink(tree, parent, name));
        begin(true, 0);
    }
}

static void test_scratch__only_what_a_running_postgres_would_remove(void **state)
{
    static const char *const temporary[] = {"pg/base/5/t3_16384",
                                            "pg/base/5/t3_16384.2",
                                            "pg/base/5/t3_16384_fsm",
                                            "pg/base/5/t3_16384_vm.1",
                                            "pg/base/pgsql_tmp/pgsql_tmp12.0",
                                            "pg/base/pgsql_tmp/pgsql_tmp12.0.fileset/i1of8.p0.0",
                                            "ts/PG_15_202209061/5/t3_16384",
                                            "ts/PG_15_202209061/pgsql_tmp/pgsql_tmp1.1"};
    static const char *const ordinary[] = {"t1_2",
                                           "pg/t1_2",
                                           "pg/base/t1_2",
                                           "pg/base/x/t1_2",
                                           "pg/base/5/16384",
                                           "pg/base/5/16384_init",
                                           "pg/base/5/t1_2.txt",
                                           "pg/base/5/t1_",
                                           "pg/base/5/t1_2_old",
                                           "pg/base/pgsql_tmp/notes",
                                           "pg/base/pgsql_tmp/mine/pgsql_tmp1",
                                           "pg/pgsql_tmp/pgsql_tmp1",
                                           "base/5/t1_2",
                                           "mine/5/t1_2",
                                           "mine/base/5/t1_2",
                                           "mine/pgsql_tmp/pgsql_tmp1/x",
                                           "ts/PG_15/5/t1_2"};

    (void)state;
    for (size_t i = 0; i < sizeof(temporary) / sizeof(*temporary); i++)
        expect(temporary[i], true);
    for (size_t i = 0; i < sizeof(ordinary) / sizeof(*ordinary); i++)
        expect(ordinary[i], false);
    by_server = false;
    expect(temporary[0], false);
    by_server = true;
    OK(remove_path("pg/postmaster.pid"));
    for (size_t i = 0; i < sizeof(temporary) / sizeof(*temporary); i++)
        expect(temporary[i], false);
    assert_int_equal(stats().files, 0);
}

static void test_scratch__is_a_file_that_takes_no_journal(void **state)
{
    struct pfs_handle *h = create("pg/base/5/t1_2");
    const char *name;
    const uint64_t parent = dir_of("pg/base/5/", &name);
    const pfs_lsn head = pfs_store_head(x->store);
    struct pfs_attr attr = {.mode = S_ISUID};

    (void)state;
    OK(pfs_file_write(tree, h, "abc", 3, 2, PFS_WRITE_SYNC));
    has(h, "\0\0abc", 5);
    OK(resize(h, 3));
    OK(pfs_file_fallocate(tree, h, 0, 0, 4, false));
    has(h, "\0\0a\0", 4);
    assert_int_equal(pfs_tree_rename(tree, parent, "t1_2", parent, "x", 0, &cred), PFS_EPERM);
    assert_int_equal(pfs_tree_link(tree, h->inode->ino, parent, "x", &attr), PFS_EPERM);
    assert_int_equal(pfs_tree_setattr(tree, h->inode->ino, PFS_SET_MODE, &attr, &attr), PFS_EPERM);
    assert_int_equal(pfs_store_head(x->store), head);
    pfs_tree_release(tree, create_in(parent, "x"));
    assert_int_equal(pfs_tree_rename(tree, parent, "x", parent, "t1_2", RENAME_EXCHANGE, &cred),
                     PFS_EPERM);
    OK(pfs_tree_rename(tree, parent, "x", parent, "t1_2", 0, &cred));
    has(h, "\0\0a\0", 4);
    pfs_tree_release(tree, h);
    assert_int_equal(stats().files, 0);
}

static void test_scratch__outlives_a_process_but_not_a_mount(void **state)
{
    struct pfs_handle *h = create("pg/base/5/t1_2");
    struct pfs_scratch_id other = {1, h->inode->ino, h->inode->v.btime_ns + 1};
    struct pfs_scratch_file *f;

    (void)state;
    OK(pfs_file_write(tree, h, "abc", 3, 0, 0));
    pfs_tree_release(tree, h);
    for (int i = 0; i < 2; i++, other.ino += 1000) { /* their inodes never reached the journal */
        OK(pfs_scratch_file_create(space, &other, &f));
        pfs_scratch_file_put(f);
    }
    begin(true, 0);
    assert_int_equal(stats().files, 1);
    has(h = create("pg/base/5/t1_2"), "abc", 3);
    pfs_tree_release(tree, h);
    begin(false, 0);
    has(h = create("pg/base/5/t1_2"), "", 0);
    assert_null(pfs_file_scratch(h));
    pfs_tree_release(tree, h);
}

static void test_scratch__without_its_directory_files_are_ordinary(void **state)
{
    struct pfs_handle *h;

    (void)state;
    OK(mkdirat(pfs_io_posix_dirfd(io), "pagefs-scratch", 0700));
    OK(fchmodat(pfs_io_posix_dirfd(io), "pagefs-scratch", 0777, 0));
    assert_null(pfs_file_scratch(h = create("pg/base/5/t1_2")));
    pfs_tree_release(tree, h);
    begin(false, 0);
    assert_non_null(pfs_file_scratch(h = create("pg/base/5/t1_3")));
    pfs_tree_release(tree, h);
}

static int32_t lend(void *ctx, int fd)
{
    *(int *)ctx = fd;
    return 7;
}

static void test_scratch__is_bounded_even_when_lent(void **state)
{
    int fd = -1;
    const struct pfs_scratch_loan loan = {.reach_bytes = MIB, .lend = lend, .ctx = &fd};
    struct pfs_handle *a, *b;

    (void)state;
    begin(false, 3 * MIB);
    a = create("pg/base/5/t1_1"), b = create("pg/base/5/t1_2");
    assert_int_equal(pfs_scratch_file_enter(a->scratch, &loan), 7);
    assert_int_equal(pfs_scratch_file_enter(a->scratch, NULL), 7);
    assert_int_equal(pfs_scratch_file_enter(b->scratch, &loan), 0); /* more than half */
    assert_int_equal(pwrite(fd, "abc", 3, 0), 3);
    has(a, "abc", 3);
    OK(resize(b, 2 * MIB));
    assert_int_equal(pfs_file_write(tree, b, "x", 1, 2 * MIB, 0), PFS_ENOSPC);
    assert_int_equal(pfs_file_fallocate(tree, b, 0, 0, 2 * MIB + 1, false), PFS_ENOSPC);
    assert_int_equal(pfs_scratch_file_leave(a->scratch), 0);
    assert_int_equal(pfs_scratch_file_leave(a->scratch), 7);
    OK(pfs_file_write(tree, b, "x", 1, 2 * MIB, 0));
    OK(resize(b, 0));
    assert_int_equal(pfs_scratch_file_enter(b->scratch, &loan), 0); /* it is open without a loan */
    available_bytes = 2 * MIB; /* a quarter of it stays the journal's */
    assert_int_equal(resize(b, 3 * MIB / 2 + 4096), PFS_ENOSPC);
    OK(resize(b, 3 * MIB / 2 - 4096));
    for (int i = 0; i < 2; i++)
        assert_int_equal(pfs_scratch_file_leave(b->scratch), 0);
    pfs_scratch_sweep(space, 1, NULL, NULL);
    assert_int_equal(pfs_file_write(tree, a, "x", 1, 0, 0), PFS_ESTALE);
    assert_int_equal(stats().charged_bytes, 0);
    pfs_tree_release(tree, a);
    pfs_tree_release(tree, b);
}

static void begins_with_abc(struct pfs_handle *h)
{
    char buf[3];
    size_t len;

    OK(pfs_file_read(tree, h, buf, sizeof(buf), 0, &len));
    assert_int_equal(len, 3);
    assert_memory_equal(buf, "abc", 3);
}

static void test_scratch__moves_to_a_branch_with_a_capacity(void **state)
{
    struct pfs_handle *h, *other;
    struct pfs_ivalue v;
    uint64_t ino;

    (void)state;
    begin(false, 2 * MIB);
    h = create("pg/base/pgsql_tmp/pgsql_tmp1.0");
    ino = h->inode->ino;
    OK(pfs_file_write(tree, h, "abc", 3, 0, 0));
    OK(resize(h, 2 * MIB));
    capacity_bytes = MIB;
    assert_int_equal(pfs_file_write(tree, h, "x", 1, 2 * MIB, 0), PFS_ENOSPC);
    capacity_bytes = 8 * MIB;
    pfs_failpoint_set("scratch-copied", 1, PFS_EIO);
    assert_int_equal(pfs_file_write(tree, h, "x", 1, 2 * MIB, 0), PFS_ENOSPC);
    begins_with_abc(h);
    pfs_tree_release(tree, h);

    fixture_get_inode(x, ino, &v); /* as if the process had died half way */
    v.size = MIB;
    fixture_put_inode(x, ino, &v);
    begin(true, 2 * MIB);
    OK(pfs_tree_open_file(tree, ino, O_RDWR, &h));
    begins_with_abc(h);
    other = create("pg/base/pgsql_tmp/pgsql_tmp1.1");
    assert_null(other->scratch);
    pfs_tree_release(tree, other);

    OK(pfs_tree_open_file(tree, ino, O_RDWR, &other));
    OK(pfs_file_write(tree, h, "x", 1, 2 * MIB, 0));
    assert_int_equal(stats().charged_bytes, 0);
    assert_int_equal(h->inode->v.size, 2 * MIB + 1);
    begins_with_abc(other);
    pfs_tree_release(tree, other);
    pfs_tree_release(tree, h);
    capacity_bytes = 0;
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_scratch__only_what_a_running_postgres_would_remove),
        TEST(test_scratch__is_a_file_that_takes_no_journal),
        TEST(test_scratch__outlives_a_process_but_not_a_mount),
        TEST(test_scratch__without_its_directory_files_are_ordinary),
        TEST(test_scratch__is_bounded_even_when_lent),
        TEST(test_scratch__moves_to_a_branch_with_a_capacity),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
