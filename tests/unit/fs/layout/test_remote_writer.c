/* Who writes a volume in object storage. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/layout/writer.h"
#include "tests/lib/faultstore.h"

#define UUID "71756f72-756d-2d6f-662d-612d74657374"

struct fixture {
    char dir[64];
    struct pfs_objstore *below, *store;
};

/* What a machine knows of the root. */
struct who {
    struct pfs_writer self;
    struct pfs_root root;
    char etag[PFS_OBJ_ETAG_MAX];
};

static struct who who(struct fixture *f, uint64_t writer_id, const char *writer)
{
    struct who w = {.self = {.uuid = UUID, .writer_id = writer_id, .writer = writer}};

    assert_int_equal(pfs_root_get(f->below, NULL, &w.root, w.etag), 0);
    return w;
}

static int claim(struct fixture *f, struct who *w)
{
    return pfs_root_claim(f->store, NULL, &w->self, &w->root, w->etag);
}

/* The root that is there. */
static void is_owned(struct fixture *f, uint64_t writer_id, uint64_t generation)
{
    struct who w = who(f, 0, "{}");

    assert_int_equal(w.root.writer_id, writer_id);
    assert_int_equal(w.root.generation, generation);
    pfs_root_release(&w.root);
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));
    struct pfs_root root = {.uuid = UUID, .generation = 5, .refs = "1-2"};
    char etag[PFS_OBJ_ETAG_MAX] = "";

    assert_non_null(f);
    strcpy(f->dir, "/tmp/pagefs-own.XXXXXX");
    assert_non_null(mkdtemp(f->dir));
    assert_int_equal(pfs_objstore_open(f->dir, NULL, &f->below), 0);
    f->store = faultstore_create(f->below, 1);
    assert_int_equal(pfs_root_put(f->below, NULL, &root, etag), 0);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    char command[100];

    pfs_objstore_close(f->store);
    pfs_objstore_close(f->below);
    snprintf(command, sizeof(command), "rm -rf %s", f->dir);
    if (system(command))
        return -1;
    free(f);
    return 0;
}

static void test_remote_writer__one_at_a_time(void **state)
{
    struct fixture *f = *state;
    struct who a = who(f, 11, "{\"host\":\"one\"}"), b, again;

    assert_int_equal(claim(f, &a), 0);
    is_owned(f, 11, 6);
    b = who(f, 12, "{\"host\":\"two\"}");
    assert_int_equal(claim(f, &b), PFS_EBUSY);
    assert_non_null(strstr(pfs_err_message(), "host one"));
    assert_non_null(strstr(pfs_err_message(), "takeover"));
    is_owned(f, 11, 6);
    again = who(f, 11, "{\"host\":\"one\"}"); /* its process was killed */
    assert_int_equal(claim(f, &again), 0);
    is_owned(f, 11, 7);
    a.root.writer_id = 0;
    assert_int_equal(pfs_root_put(f->store, NULL, &a.root, a.etag), PFS_ECHANGED);
    pfs_root_release(&b.root);
    b = who(f, 12, "{\"host\":\"two\"}");
    b.self.takeover = true;
    assert_int_equal(claim(f, &b), 0);
    is_owned(f, 12, 8);
    assert_int_equal(pfs_root_put(f->store, NULL, &again.root, again.etag), PFS_ECHANGED);
    b.root.writer_id = 0;
    assert_int_equal(pfs_root_put(f->store, NULL, &b.root, b.etag), 0);
    pfs_root_release(&a.root);
    a = who(f, 11, "{}"); /* it was left */
    assert_int_equal(claim(f, &a), 0);
    is_owned(f, 11, 9);
    pfs_root_release(&a.root);
    pfs_root_release(&b.root);
    pfs_root_release(&again.root);
}

static void test_remote_writer__a_clone_holds_nobody_up(void **state)
{
    struct fixture *f = *state;
    struct who a = who(f, 11, "{\"clone\":true}"), b;

    assert_int_equal(claim(f, &a), 0);
    b = who(f, 12, "{}");
    assert_int_equal(claim(f, &b), 0);
    is_owned(f, 12, 7);
    pfs_root_release(&a.root);
    pfs_root_release(&b.root);
}

static void test_remote_writer__another_volume(void **state)
{
    struct fixture *f = *state;
    struct who a = who(f, 11, "{}");

    a.self.uuid = "00000000-0000-0000-0000-000000000000";
    a.self.takeover = true;
    assert_int_equal(claim(f, &a), PFS_EEXIST);
    is_owned(f, 0, 5);
    pfs_root_release(&a.root);
}

static void test_remote_writer__the_first_root_is_yet_to_be_put(void **state)
{
    struct fixture *f = *state;
    struct who a = {.self = {.uuid = UUID, .writer_id = 11, .writer = "{}"}};

    assert_int_equal(claim(f, &a), 0);
    assert_int_equal(a.root.generation, 1);
    assert_string_equal(a.root.uuid, UUID);
    is_owned(f, 0, 5);
    pfs_root_release(&a.root);
}

static void test_remote_writer__two_at_once(void **state)
{
    struct fixture *f = *state;
    struct who a = who(f, 11, "{}"), b = who(f, 12, "{}");

    assert_int_equal(claim(f, &a), 0);
    assert_int_equal(claim(f, &b), PFS_ECHANGED);
    is_owned(f, 11, 6);
    pfs_root_release(&a.root);
    pfs_root_release(&b.root);
}

static void test_remote_writer__nobody_answers(void **state)
{
    struct fixture *f = *state;
    struct who a = who(f, 11, "{}"), b = who(f, 12, "{}");

    faultstore_at(f->store, 1, "root", FAULTSTORE_NOT_DONE);
    assert_int_equal(claim(f, &a), PFS_EUNKNOWN);
    is_owned(f, 0, 5);
    pfs_root_release(&a.root);
    a = who(f, 11, "{}");
    faultstore_at(f->store, 1, "root", FAULTSTORE_DONE);
    assert_int_equal(claim(f, &a), 0);
    is_owned(f, 11, 6);
    a.root.sequence++;
    assert_int_equal(pfs_root_put(f->store, NULL, &a.root, a.etag), 0); /* it knows the etag */
    faultstore_at(f->store, 1, "root", FAULTSTORE_NOT_DONE);
    assert_int_equal(claim(f, &b), PFS_ECHANGED); /* read long ago */
    is_owned(f, 11, 6);
    pfs_root_release(&a.root);
    pfs_root_release(&b.root);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_remote_writer__one_at_a_time, setup, teardown),
        cmocka_unit_test_setup_teardown(test_remote_writer__a_clone_holds_nobody_up, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_remote_writer__another_volume, setup, teardown),
        cmocka_unit_test_setup_teardown(test_remote_writer__the_first_root_is_yet_to_be_put, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_remote_writer__two_at_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_remote_writer__nobody_answers, setup, teardown),
    };

    return cmocka_run_group_tests_name("remote own", tests, NULL, NULL);
}
