/* A volume in object storage gets a new root, of what is left of it. What is read afterwards is
 * test_remote_torture's. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "fs/backup/clone.h"
#include "fs/layout/fetch.h"
#include "fs/layout/journal_piece.h"
#include "fs/repair/object_check.h"
#include "fs/repair/recover.h"
#include "fs/volume/catalog/catalog_change.h"
#include "tests/lib/history_fixture.h"

#define SEGMENT (64 << 10)

struct fixture {
    char dir[64];
    struct pfs_objstore *store;
    struct pfs_root root; /* as it was */
    struct pfs_recovered out;
    char lost[4096]; /* what was said */
};

static void must(int err)
{
    if (err)
        fail_msg("%s", pfs_err_message());
}

static struct pfs_root read_root(struct fixture *f)
{
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root root;

    must(pfs_root_get(f->store, NULL, &root, etag));
    return root;
}

/* main with a snapshot, and dev that stands on it, both in two pieces. */
static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));
    struct hist x = {.io = memio_create()};
    struct pfs_clone_stats stats;

    assert_non_null(f);
    strcpy(f->dir, "/tmp/pagefs-recover.XXXXXX");
    assert_non_null(mkdtemp(f->dir));
    must(pfs_objstore_open(f->dir, NULL, &f->store));
    must(hist_format(x.io));
    hist_open(&x);
    must(pfs_volume_set(x.volume, "keep_journal", true));
    hist_write(&x, 1, 100, 1);
    must(
        pfs_clone_out(x.volume, f->store, &(struct pfs_clone_how){.flags = PFS_CLONE_NEW}, &stats));
    hist_write(&x, 1, 10, 2);
    must(hist_snapshot(&x, "late", "main"));
    must(hist_create(&x, "dev", "main"));
    hist_write(&x, 2, 10, 3);
    must(
        pfs_clone_out(x.volume, f->store, &(struct pfs_clone_how){.flags = PFS_CLONE_NEW}, &stats));
    hist_close(&x);
    x.io->ops->destroy(x.io);
    f->root = read_root(f);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    char command[100];

    pfs_root_release(&f->root);
    pfs_objstore_close(f->store);
    snprintf(command, sizeof(command), "rm -rf %s", f->dir);
    if (system(command))
        return -1;
    free(f);
    return 0;
}

static void on_lost(void *ctx, const char *text)
{
    struct fixture *f = ctx;
    const size_t len = strlen(f->lost);

    snprintf(f->lost + len, sizeof(f->lost) - len, "%s\n", text);
}

static int recover(struct fixture *f, struct pfs_recover how)
{
    how.segment_bytes = SEGMENT;
    how.lost = on_lost;
    how.ctx = f;
    f->lost[0] = '\0';
    return pfs_recover_store(f->store, &how, &f->out);
}

static void lose(struct fixture *f, const char *name)
{
    must(pfs_obj_remove(f->store, NULL, &name, 1));
}

/* The last piece of a branch's journal; returns where it begins. */
static pfs_lsn lose_piece(struct fixture *f, uint32_t branch)
{
    const struct pfs_root_branch *b = pfs_root_find(&f->root, branch);
    const struct pfs_piece_ref *piece = &b->pieces[b->n_pieces - 1];
    char name[PFS_OBJ_NAME_SIZE];

    assert_true(b->n_pieces > 1);
    pfs_object_piece(name, branch, piece);
    lose(f, name);
    return piece->from;
}

static void said(const struct fixture *f, const char *words)
{
    if (!strstr(f->lost, words))
        fail_msg("no \"%s\" in: %s", words, f->lost);
}

/* Do the clusters of Postgres in it have to begin a new timeline? */
static bool is_rewound(struct fixture *f)
{
    struct pfs_root root = read_root(f);
    struct pfs_catalog catalog;
    bool rewound;

    must(pfs_fetch_catalog(f->store, NULL, &root, &catalog));
    rewound = catalog.branches[0].rewound;
    assert_int_equal(catalog.branches[1].rewound, rewound);
    pfs_catalog_release(&catalog);
    pfs_root_release(&root);
    return rewound;
}

/* There is a new root, and each branch goes as far as before. */
static void is_as_it_was(struct fixture *f)
{
    struct pfs_root now = read_root(f);

    assert_true(f->out.done);
    assert_int_equal(f->out.lost, 0);
    assert_true(now.generation > f->root.generation && now.sequence > f->root.sequence);
    assert_int_equal(now.writer_id, 0);
    assert_int_equal(now.n_branches, f->root.n_branches);
    for (unsigned i = 0; i < now.n_branches; i++)
        assert_int_equal(pfs_root_branch_end(&now.branches[i]),
                         pfs_root_branch_end(&f->root.branches[i]));
    pfs_root_release(&now);
}

/* --- nothing is lost -------------------------------------------------------------------------- */

static void test_remote_recover__nothing_is_wrong(void **state)
{
    struct fixture *f = *state;
    struct pfs_root now;

    must(recover(f, (struct pfs_recover){.read_all = true}));
    assert_true(f->out.whole && !f->out.done);
    now = read_root(f);
    assert_int_equal(now.sequence, f->root.sequence);
    pfs_root_release(&now);
}

static void test_remote_recover__the_root_is_lost(void **state)
{
    struct fixture *f = *state;
    struct pfs_obj_info info;

    lose(f, PFS_OBJECT_ROOT);
    must(recover(f, (struct pfs_recover){.dry_run = true}));
    assert_int_equal(f->out.branches, 2);
    assert_int_equal(pfs_obj_head(f->store, NULL, PFS_OBJECT_ROOT, &info), PFS_ENOENT);
    must(recover(f, (struct pfs_recover){0}));
    is_as_it_was(f);
    must(recover(f, (struct pfs_recover){0}));
    assert_true(f->out.whole);
}

static int lose_all_but_journal(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct pfs_object_id id;

    (void)info;
    pfs_object_parse(name, &id);
    if (id.kind == PFS_OBJECT_COPY || id.kind == PFS_OBJECT_MANIFEST || id.kind == PFS_OBJECT_LAYER)
        lose(ctx, name);
    return 0;
}

static void test_remote_recover__journal_alone(void **state)
{
    struct fixture *f = *state;

    lose(f, PFS_OBJECT_ROOT);
    must(pfs_obj_list(f->store, NULL, "", "", lose_all_but_journal, f));
    must(recover(f, (struct pfs_recover){0}));
    is_as_it_was(f);
}

/* What a disk has damaged of a journal isn't sent: what is in memory is, as layers. */
static void test_remote_recover__damaged_journal_is_not_sent(void **state)
{
    struct hist x = {.io = memio_create()};
    struct pfs_clone_stats stats;
    struct fixture *f = *state;
    unsigned char *bytes;
    char dir[80];
    size_t len;

    snprintf(dir, sizeof(dir), "%s/other", f->dir);
    assert_int_equal(mkdir(dir, 0700), 0);
    pfs_objstore_close(f->store);
    must(pfs_objstore_open(dir, NULL, &f->store));
    must(hist_format(x.io));
    hist_open(&x);
    hist_write(&x, 1, 100, 1);
    bytes = memio_bytes(x.io, "branches/1/journal/0000000001000000.seg", &len);
    assert_non_null(bytes);
    bytes[PFS_SEGMENT_HEADER + 1000] ^= 1;
    must(
        pfs_clone_out(x.volume, f->store, &(struct pfs_clone_how){.flags = PFS_CLONE_NEW}, &stats));
    pfs_root_release(&f->root);
    f->root = read_root(f);
    assert_true(f->root.branches[0].flushed >= hist_head(&x, 1));
    assert_int_equal(f->root.branches[0].n_pieces, 0);
    hist_close(&x);
    x.io->ops->destroy(x.io);
}

/* --- something is ----------------------------------------------------------------------------- */

static void test_remote_recover__what_stood_on_it_goes_too(void **state)
{
    struct fixture *f = *state;
    const pfs_lsn end = lose_piece(f, 1);
    struct pfs_catalog c;
    struct pfs_root now;

    must(recover(f, (struct pfs_recover){0}));
    assert_false(f->out.done);
    said(f, "branch main reached at least LSN");
    said(f, "snapshot late is lost");
    said(f, "branch dev is lost");
    must(recover(f, (struct pfs_recover){.accept_loss = true}));
    assert_true(f->out.done);
    now = read_root(f);
    assert_int_equal(now.n_branches, 1);
    assert_int_equal(pfs_root_branch_end(&now.branches[0]), end);
    must(pfs_fetch_catalog(f->store, NULL, &now, &c));
    assert_int_equal(c.n_branches, 1);
    assert_int_equal(c.n_snapshots, 0);
    assert_int_equal(c.next_id, 3);
    assert_true(c.keep_journal);
    pfs_catalog_release(&c);
    pfs_root_release(&now);
}

static void test_remote_recover__without_a_catalog(void **state)
{
    struct fixture *f = *state;
    char name[PFS_OBJ_NAME_SIZE];
    struct pfs_catalog c;
    struct pfs_root now;

    pfs_object_refs(name, f->root.refs);
    must(pfs_obj_put(f->store, NULL, name, "x", 1, PFS_OBJ_ALWAYS, NULL, NULL));
    must(recover(f, (struct pfs_recover){.accept_loss = true}));
    said(f, "no catalog");
    now = read_root(f);
    must(pfs_fetch_catalog(f->store, NULL, &now, &c));
    assert_int_equal(c.n_branches, 1);
    assert_string_equal(c.branches[0].name, "main");
    assert_int_equal(c.next_id, 3);
    assert_int_equal(pfs_root_branch_end(&now.branches[0]),
                     pfs_root_branch_end(&f->root.branches[0]));
    pfs_catalog_release(&c);
    pfs_root_release(&now);
}

/* Make the root's catalog a change after the present one, as it is in a large volume. */
static void put_change(struct fixture *f)
{
    char name[PFS_OBJ_NAME_SIZE], etag[PFS_OBJ_ETAG_MAX], all[4096], *text;
    struct pfs_catalog c;
    size_t len;

    pfs_root_release(&f->root);
    must(pfs_root_get(f->store, NULL, &f->root, etag));
    must(pfs_fetch_catalog(f->store, NULL, &f->root, &c));
    f->root.catalog = ++c.generation;
    must(pfs_catalog_change_text(&c, c.generation - 1, &(struct pfs_catalog_keys){0}, &text, &len));
    strcpy(f->root.base, f->root.refs);
    must(pfs_tag_make(f->root.refs, ++f->root.sequence));
    pfs_object_refs(name, f->root.refs);
    snprintf(all, sizeof(all), PFS_REFS_AFTER "%s\n%.*s", f->root.base, (int)len, text);
    must(pfs_obj_put(f->store, NULL, name, all, strlen(all), PFS_OBJ_ALWAYS, NULL, NULL));
    must(pfs_root_put(f->store, NULL, &f->root, etag));
    pfs_catalog_release(&c);
    free(text);
}

static void on_fault(void *ctx, enum pfs_object_fault fault, const char *name, const char *text)
{
    (void)fault, (void)text;
    on_lost(ctx, name);
}

/* A check must name this object, and no other. */
static void damage_refs(struct fixture *f, const char *tag)
{
    const struct pfs_object_check how = {.fault = on_fault, .ctx = f};
    struct pfs_object_check_result result;
    char name[PFS_OBJ_NAME_SIZE];

    pfs_object_refs(name, tag);
    must(pfs_obj_put(f->store, NULL, name, "x", 1, PFS_OBJ_ALWAYS, NULL, NULL));
    f->lost[0] = '\0';
    must(pfs_check_objects(f->store, &how, &result));
    assert_int_equal(result.damaged + result.missing, 1);
    said(f, name);
}

static void test_remote_recover__a_catalog_in_two_objects(void **state)
{
    struct fixture *f = *state;
    struct pfs_catalog c;
    struct pfs_root now;

    put_change(f);
    damage_refs(f, f->root.refs);
    must(recover(f, (struct pfs_recover){.accept_loss = true}));
    said(f, "the last catalog is missing or damaged");
    assert_int_equal(f->out.lost, 1);
    now = read_root(f);
    must(pfs_fetch_catalog(f->store, NULL, &now, &c));
    pfs_catalog_release(&c);
    pfs_root_release(&now);
    put_change(f);
    damage_refs(f, f->root.base);
}

static void test_remote_recover__nothing_is_left(void **state)
{
    struct fixture *f = *state;

    lose(f, PFS_OBJECT_VOLUME);
    assert_int_equal(recover(f, (struct pfs_recover){0}), PFS_ENOENT);
    hist_said("Put back a copy");
}

/* An older copy names an older catalog, which isn't taken silently. */
static void test_remote_recover__the_last_copy_is_damaged(void **state)
{
    struct fixture *f = *state;
    struct pfs_root older;
    char tag[PFS_TAG_MAX], name[PFS_OBJ_NAME_SIZE];

    must(pfs_root_copy(&f->root, &older));
    older.sequence += 5;
    must(pfs_root_put_copy(f->store, NULL, &older, tag));
    older.sequence += 5;
    must(pfs_root_put_copy(f->store, NULL, &older, tag));
    pfs_root_release(&older);
    pfs_object_copy(name, tag);
    must(pfs_obj_put(f->store, NULL, name, "x", 1, PFS_OBJ_ALWAYS, NULL, NULL));
    lose(f, PFS_OBJECT_ROOT);
    must(recover(f, (struct pfs_recover){0}));
    assert_false(f->out.done);
    said(f, "copy of the root");
    must(recover(f, (struct pfs_recover){.accept_loss = true}));
    assert_true(f->out.done);
}

/* Names and bytes that nobody has put there who writes volumes. */
static void test_remote_recover__strange_objects(void **state)
{
    static const char *const names[] = {
        "refs-ffffffffffffffff-0000000000000000",
        "root-ffffffffffffffff-0000000000000000",
        "branches/1/manifest-ffffffffffffffff-0000000000000000",
        "branches/4294967295/manifest-1-0000000000000000",
        "branches/1/layers/ffffffffffffffff-0000000000000000.delta",
        "branches/1/journal/0000000001000000-0000000000000008-0000000000000000",
        "branches/1/journal/0000000001000000-ffffffffffffffff-0000000000000000",
        "branches/1/journal/0000000001000000-0000000001000008-0000000000000000",
    };
    struct pfs_segment_id whose = {.branch = 1};
    struct fixture *f = *state;
    struct pfs_catalog c;
    struct pfs_buf object;
    struct pfs_root now;

    pfs_buf_init(&object, PFS_PIECE_MAX + 1);
    assert_non_null(pfs_buf_extend(&object, PFS_PIECE_MAX + 1));
    memset(object.data, 0, object.len);
    for (unsigned i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        struct pfs_object_id id;

        pfs_object_parse(names[i], &id);
        memcpy(object.data, "pfspiece\1\0\0\0", 12);
        pfs_put32(object.data + 12, whose.branch);
        memcpy(object.data + 16, (uint8_t[16]){1, 2, 3, 4}, 16);
        pfs_put64(object.data + 32, id.piece.from);
        pfs_put64(object.data + 40, id.piece.to);
        pfs_put64(object.data + 56, 8);
        must(pfs_obj_put(f->store, NULL, names[i], object.data,
                         i % 2 ? PFS_PIECE_HEADER + 8 : object.len, PFS_OBJ_ALWAYS, NULL, NULL));
    }
    pfs_buf_release(&object);
    lose(f, PFS_OBJECT_ROOT);
    must(recover(f, (struct pfs_recover){.accept_loss = true}));
    assert_true(f->out.done);
    now = read_root(f);
    assert_int_equal(now.n_branches, 2);
    assert_true(now.sequence < UINT64_C(1) << 62 && now.generation < UINT64_C(1) << 31);
    must(pfs_fetch_catalog(f->store, NULL, &now, &c));
    assert_int_equal(c.n_branches, 2);
    pfs_catalog_release(&c);
    pfs_root_release(&now);
}

/* --- somebody writes -------------------------------------------------------------------------- */

static void claim(struct pfs_root *root)
{
    root->writer_id = 11;
    free(root->writer);
    root->writer = strdup("{\"host\":\"one\"}");
    assert_non_null(root->writer);
}

static void test_remote_recover__it_is_in_use(void **state)
{
    struct fixture *f = *state;
    char etag[PFS_OBJ_ETAG_MAX], name[PFS_OBJ_NAME_SIZE];
    struct pfs_root root;

    must(pfs_root_get(f->store, NULL, &root, etag));
    claim(&root);
    must(pfs_root_put(f->store, NULL, &root, etag));
    pfs_root_release(&root);
    must(recover(f, (struct pfs_recover){0}));
    assert_true(f->out.whole);
    pfs_object_manifest(name, 2, f->root.branches[1].manifest);
    lose(f, name);
    assert_int_equal(recover(f, (struct pfs_recover){0}), PFS_EBUSY);
    must(recover(f, (struct pfs_recover){.takeover = true}));
    is_as_it_was(f);
    assert_true(is_rewound(f)); /* the other may have written more */
}

static void test_remote_recover__who_wrote_last_goes_on(void **state)
{
    struct fixture *f = *state;
    char etag[PFS_OBJ_ETAG_MAX], tag[PFS_TAG_MAX];
    struct pfs_root root;

    must(pfs_root_get(f->store, NULL, &root, etag));
    claim(&root);
    root.sequence += 5;
    must(pfs_root_put_copy(f->store, NULL, &root, tag));
    pfs_root_release(&root);
    lose(f, PFS_OBJECT_ROOT);
    assert_int_equal(recover(f, (struct pfs_recover){0}), PFS_EBUSY);
    assert_int_equal(recover(f, (struct pfs_recover){.writer_id = 12}), PFS_EBUSY);
    must(recover(f, (struct pfs_recover){.writer_id = 11}));
    assert_true(f->out.done && f->out.goes_on);
    assert_false(is_rewound(f));
    root = read_root(f);
    assert_int_equal(root.writer_id, 11);
    pfs_root_release(&root);
}

static void run(const char *format, const char *a, const char *b)
{
    char command[300];

    snprintf(command, sizeof(command), format, a, b);
    assert_int_equal(system(command), 0);
}

static void write_and_clone(const char *dir, unsigned times, uint64_t value, const char *to)
{
    struct pfs_clone_stats stats;
    struct pfs_objstore *store;
    struct hist x = {0};

    must(pfs_io_posix_create(dir, &x.io));
    must(pfs_objstore_open(to, NULL, &store));
    hist_open(&x);
    while (times-- > 0)
        hist_write(&x, 1, 10, value);
    must(pfs_clone_out(x.volume, store, &(struct pfs_clone_how){.flags = PFS_CLONE_NEW}, &stats));
    hist_close(&x);
    x.io->ops->destroy(x.io);
    pfs_objstore_close(store);
}

/* Who had been put out has sent more journal, before the next one wrote his. Nothing is left that
 * says so, but when they wrote. */
static void test_remote_recover__the_last_writer_counts(void **state)
{
    char one[80], two[80], old[80], to[80];
    struct fixture *f = *state;
    struct hist x = {0};
    struct pfs_root now;

    snprintf(one, sizeof(one), "%s/one", f->dir);
    snprintf(two, sizeof(two), "%s/two", f->dir);
    snprintf(old, sizeof(old), "%s/old", f->dir);
    snprintf(to, sizeof(to), "%s/to", f->dir);
    run("mkdir %s %s", one, to);
    must(pfs_io_posix_create(one, &x.io));
    must(hist_format(x.io));
    hist_open(&x);
    must(pfs_volume_set(x.volume, "keep_journal", true));
    hist_close(&x);
    x.io->ops->destroy(x.io);
    write_and_clone(one, 10, 1, to);
    run("cp -r %s %s", one, two);
    run("cp -r %s %s", to, old);
    write_and_clone(one, 30, 2, old);
    write_and_clone(two, 10, 3, to);
    pfs_objstore_close(f->store);
    must(pfs_objstore_open(to, NULL, &f->store));
    pfs_root_release(&f->root);
    f->root = read_root(f);
    run("cp -n %s/branches/1/journal/* %s/branches/1/journal", old, to);
    lose(f, PFS_OBJECT_ROOT);
    must(pfs_obj_list(f->store, NULL, "", "", lose_all_but_journal, f));
    must(recover(f, (struct pfs_recover){.accept_loss = true}));
    now = read_root(f);
    assert_int_equal(pfs_root_branch_end(&now.branches[0]),
                     pfs_root_branch_end(&f->root.branches[0]));
    pfs_root_release(&now);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_remote_recover__nothing_is_wrong, setup, teardown),
        cmocka_unit_test_setup_teardown(test_remote_recover__the_root_is_lost, setup, teardown),
        cmocka_unit_test_setup_teardown(test_remote_recover__journal_alone, setup, teardown),
        cmocka_unit_test_setup_teardown(test_remote_recover__damaged_journal_is_not_sent, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_remote_recover__what_stood_on_it_goes_too, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_remote_recover__without_a_catalog, setup, teardown),
        cmocka_unit_test_setup_teardown(test_remote_recover__the_last_copy_is_damaged, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_remote_recover__a_catalog_in_two_objects, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_remote_recover__strange_objects, setup, teardown),
        cmocka_unit_test_setup_teardown(test_remote_recover__the_last_writer_counts, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_remote_recover__nothing_is_left, setup, teardown),
        cmocka_unit_test_setup_teardown(test_remote_recover__it_is_in_use, setup, teardown),
        cmocka_unit_test_setup_teardown(test_remote_recover__who_wrote_last_goes_on, setup,
                                        teardown),
    };

    return cmocka_run_group_tests_name("remote recover", tests, NULL, NULL);
}
