/* A first clone, where another one is made at the same time, or the store doesn't say what became
 * of the root; the generations that later ones leave; and verifying a damaged one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utime.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/problems.h"
#include "fs/backup/clone.h"
#include "fs/backup/clone_lineage.h"
#include "fs/backup/clone_receipt.h"
#include "fs/layout/root.h"
#include "fs/remote/remote_impl.h"
#include "fs/repair/object_check.h"
#include "fs/repair/scrub.h"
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

    return pfs_clone_out(f->x.volume, store, &(struct pfs_clone_how){.flags = PFS_CLONE_COPY},
                         &stats);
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

static void has_generation(const struct fixture *f, uint64_t number, pfs_lsn end)
{
    struct pfs_object_check_result found;
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_objstore *store;
    struct pfs_root root;
    struct pfs_path url;

    assert_int_equal(pfs_clone_generation_url(f->dir, NULL, number, &url), 0);
    if (pfs_objstore_open(url.s, NULL, &store))
        fail_msg("%s", pfs_err_message());
    assert_int_equal(pfs_root_get(store, NULL, &root, etag), 0);
    assert_int_equal(pfs_root_branch_end(&root.branches[0]), end);
    assert_int_equal(pfs_check_objects(store, &(struct pfs_object_check){.read_all = true}, &found),
                     0);
    assert_int_equal(found.missing + found.damaged, 0);
    pfs_root_release(&root);
    pfs_objstore_close(store);
}

static void replace_layers(struct fixture *f, uint64_t value)
{
    struct pfs_store *store;

    assert_int_equal(pfs_volume_branch(f->x.volume, 1, &store), 0);
    assert_int_equal(pfs_store_compact(store, PFS_COMPACT_FULL, NULL, NULL), 0);
    pfs_volume_put(f->x.volume, store);
    hist_write(&f->x, 1, 10, value);
}

/* Every other clone has a fault, each time at a later request. */
static void test_remote_clone__generations_outlast_faults(void **state)
{
    struct fixture *f = *state;
    struct pfs_clone_stats stats[20];
    pfs_lsn ends[20];

    for (unsigned i = 0; i < 20; i++) {
        replace_layers(f, i + 2);
        assert_int_equal(
            pfs_clone_out(f->x.volume, f->below, &(struct pfs_clone_how){0}, &stats[i]), 0);
        assert_int_equal(stats[i].held, 0);
        ends[i] = hist_head(&f->x, 1);
        faultstore_settle(f->store);
        hist_reopen(&f->x);
        replace_layers(f, i + 100);
        faultstore_at(f->store, i + 1, NULL, i % FAULTSTORE_FAULTS);
        (void)clone_to(f, f->store);
        assert_true(faultstore_met(f->store) || i > 8);
    }
    for (unsigned i = 0; i < 20; i++)
        has_generation(f, stats[i].sequence, ends[i]);
}

struct layer_reads {
    unsigned n;
    char name[PFS_OBJ_NAME_SIZE];
};

static void count_layer_reads(void *ctx, const char *what, const char *name)
{
    struct layer_reads *reads = ctx;

    if (strcmp(what, "get") == 0 && strstr(name, "/layers/")) {
        reads->n++;
        snprintf(reads->name, sizeof(reads->name), "%s", name);
    }
}

static void flip_object(struct fixture *f, const char *name)
{
    struct pfs_buf bytes;

    pfs_buf_init(&bytes, 1 << 20);
    assert_int_equal(pfs_obj_get(f->below, NULL, name, 0, UINT64_MAX, &bytes, NULL), 0);
    bytes.data[100] ^= 1;
    assert_int_equal(
        pfs_obj_put(f->below, NULL, name, bytes.data, bytes.len, PFS_OBJ_ALWAYS, NULL, NULL), 0);
    pfs_buf_release(&bytes);
}

static void test_remote_clone__known_damage_is_not_read_again(void **state)
{
    struct fixture *f = *state;
    struct pfs_scrub scrub = {0};
    struct layer_reads reads = {0};

    assert_int_equal(pfs_problems_create(&scrub.problems), 0);
    replace_layers(f, 2);
    assert_int_equal(clone_to(f, f->below), 0);
    faultstore_on_request(f->store, count_layer_reads, &reads);
    assert_int_equal(pfs_scrub_objects(&scrub, f->store), 0);
    flip_object(f, reads.name);
    assert_int_equal(utime(pfs_path("%s/%s", f->dir, reads.name).s, &(struct utimbuf){1, 1}), 0);
    assert_int_equal(pfs_scrub_objects(&scrub, f->store), 0);
    scrub.every_ns = 86400 * PFS_NS_PER_S;
    reads.n = 0;
    assert_int_equal(pfs_scrub_objects(&scrub, f->store), 0);
    assert_int_equal(reads.n, 0);
    assert_true(pfs_problem_exists(scrub.problems, PFS_PROBLEM_DAMAGE, scrub.problems));
    flip_object(f, reads.name);
    assert_int_equal(pfs_scrub_objects(&scrub, f->store), 0);
    assert_false(pfs_problem_exists(scrub.problems, PFS_PROBLEM_DAMAGE, scrub.problems));
    pfs_problems_destroy(scrub.problems);
}

static void test_remote_clone__receipts_tell_what_a_backup_has(void **state)
{
    struct fixture *f = *state;
    const struct pfs_clone_source in_store = {.store = f->below};
    struct pfs_remote remote = {.store = f->store};
    const uint64_t now_ns = pfs_wall_ns(), long_ns = PFS_RECEIPT_LAPSE_NS + 600 * PFS_NS_PER_S;
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root root;
    pfs_lsn end;

    replace_layers(f, 2);
    assert_int_equal(pfs_clone_receipts_reach(f->x.io, NULL, 1, now_ns), 0);
    assert_int_equal(clone_to(f, f->below), 0);
    assert_int_equal(pfs_root_get(f->below, NULL, &root, etag), 0);
    end = root.branches[0].flushed;
    assert_true(end > 0);
    assert_int_equal(pfs_clone_receipts_reach(f->x.io, NULL, 1, now_ns), end);
    assert_int_equal(pfs_clone_receipts_reach(f->x.io, NULL, 2, now_ns), 0);
    assert_int_equal(pfs_clone_receipts_reach(f->x.io, NULL, 1, now_ns + long_ns), 0);
    assert_int_equal(pfs_clone_receipts_reach(f->x.io, NULL, 1, now_ns - long_ns), 0);

    /* A volume in a store has them there. Of two backups, the one that is further counts. */
    assert_int_equal(pfs_clone_receipts_reach(f->x.io, &remote, 1, now_ns), 0);
    assert_int_equal(pfs_clone_receipt_leave(&in_store, 1, 0, &root), 0);
    root.branches[0].flushed--;
    assert_int_equal(pfs_clone_receipt_leave(&in_store, 2, 0, &root), 0);
    assert_int_equal(pfs_clone_receipts_reach(f->x.io, &remote, 1, now_ns), end);
    pfs_root_release(&root);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_remote_clone__receipts_tell_what_a_backup_has, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_remote_clone__known_damage_is_not_read_again, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_remote_clone__generations_outlast_faults, setup,
                                        teardown),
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
