/* A first clone, where another one is made at the same time, or the store doesn't say what became
 * of the root. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/remote/clone.h"
#include "fs/remote/root.h"
#include "tests/lib/faultstore.h"
#include "tests/lib/history_fixture.h"

struct fixture {
    char dir[64];
    struct pfs_objstore *below, *store;
    struct hist x;
    bool met;
    unsigned removed;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    assert_non_null(f);
    strcpy(f->dir, "/tmp/pagefs-clone.XXXXXX");
    assert_non_null(mkdtemp(f->dir));
    assert_int_equal(pfs_objstore_open(f->dir, NULL, &f->below), 0);
    f->store = faultstore_create(f->below, 1);
    f->x.io = memio_create();
    assert_int_equal(hist_format(f->x.io), 0);
    hist_open(&f->x);
    hist_write(&f->x, 1, 100, 1);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    char command[160];

    hist_close(&f->x);
    f->x.io->ops->destroy(f->x.io);
    pfs_objstore_close(f->store);
    pfs_objstore_close(f->below);
    snprintf(command, sizeof(command), "rm -rf %s %s.back", f->dir, f->dir);
    if (system(command))
        return -1;
    free(f);
    return 0;
}

static int clone_to(struct fixture *f, struct pfs_objstore *store)
{
    struct pfs_clone_stats stats;

    return pfs_clone_out(f->x.volume, store, PFS_CLONE_COPY, NULL, NULL, &stats);
}

/* What is there can be made a volume, and nobody has it in use. */
static void is_whole(struct fixture *f)
{
    char etag[PFS_OBJ_ETAG_MAX], dir[80];
    struct pfs_clone_stats stats;
    struct pfs_root root;

    assert_int_equal(pfs_root_get(f->below, NULL, &root, etag), 0);
    assert_int_equal(root.writer_id, 0);
    assert_int_equal(root.generation, 1);
    pfs_root_release(&root);
    snprintf(dir, sizeof(dir), "%s.back", f->dir);
    if (pfs_clone_in(f->below, dir, PFS_CLONE_COPY, NULL, NULL, &stats))
        fail_msg("%s", pfs_err_message());
}

/* Another is made when all is there of this one but the root. */
static void on_request(void *ctx, const char *what, const char *name)
{
    struct fixture *f = ctx;

    f->removed += f->met && strcmp(what, "remove") == 0;
    if (f->met || strcmp(what, "put") != 0 || strcmp(name, PFS_OBJECT_ROOT) != 0)
        return;
    f->met = true;
    hist_write(&f->x, 1, 10, 2);
    assert_int_equal(clone_to(f, f->below), 0);
}

static void test_remote_clone__two_first_ones(void **state)
{
    struct fixture *f = *state;

    faultstore_on_request(f->store, on_request, f);
    assert_int_equal(clone_to(f, f->store), PFS_EFENCED);
    hist_said("another was made there meanwhile by process");
    assert_true(f->met);
    assert_int_equal(f->removed, 0);
    is_whole(f);
}

/* The copy of the root is put first, and has its name in it, too. */
static void unanswered(struct fixture *f, enum faultstore_fault fault)
{
    faultstore_at(f->store, 2, PFS_OBJECT_ROOT, fault);
    assert_int_equal(clone_to(f, f->store), 0);
    assert_true(faultstore_met(f->store));
    faultstore_settle(f->store);
    is_whole(f);
}

static void test_remote_clone__a_first_root_that_was_put(void **state)
{
    unanswered(*state, FAULTSTORE_DONE);
}

static void test_remote_clone__a_first_root_that_was_not(void **state)
{
    unanswered(*state, FAULTSTORE_NOT_DONE);
}

static void settle_before(void *ctx, const char *what, const char *name)
{
    struct fixture *f = ctx;

    if (strcmp(what, "put") == 0 && strcmp(name, PFS_OBJECT_ROOT) == 0)
        faultstore_settle(f->store);
}

static void test_remote_clone__a_first_root_that_comes_late(void **state)
{
    struct fixture *f = *state;

    faultstore_on_request(f->store, settle_before, f);
    unanswered(f, FAULTSTORE_LATE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_remote_clone__two_first_ones, setup, teardown),
        cmocka_unit_test_setup_teardown(test_remote_clone__a_first_root_that_was_put, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_remote_clone__a_first_root_that_was_not, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_remote_clone__a_first_root_that_comes_late, setup,
                                        teardown),
    };

    return cmocka_run_group_tests_name("remote clone", tests, NULL, NULL);
}
