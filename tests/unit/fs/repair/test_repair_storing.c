/* What a repair stores in a volume's directory, and in its bucket. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "fs/layout/journal_piece.h"
#include "fs/repair/dir_repair.h"
#include "fs/repair/object_check_impl.h"
#include "fs/store/layer/layer_format.h"
#include "objstore/objio.h"
#include "tests/lib/branch_sketch.h"
#include "tests/lib/memio.h"

/* A temporary directory with two empty stores. */
struct stores {
    struct pfs_path dir;
    struct pfs_objstore *home, *backup;
};

static struct pfs_objstore *create_store(const char *dir, const char *name)
{
    struct pfs_objstore *store;

    assert_int_equal(mkdir(pfs_path("%s/%s", dir, name).s, 0700), 0);
    assert_int_equal(pfs_objstore_open(pfs_path("file://%s/%s", dir, name).s, NULL, &store), 0);
    return store;
}

static int set_up(void **state)
{
    static struct stores s;

    s.dir = pfs_path(P_tmpdir "/pagefs-storing.XXXXXX");
    assert_non_null(mkdtemp(s.dir.s));
    s.home = create_store(s.dir.s, "home");
    s.backup = create_store(s.dir.s, "backup");
    *state = &s;
    return 0;
}

static int tear_down(void **state)
{
    struct stores *s = *state;

    pfs_objstore_close(s->home);
    pfs_objstore_close(s->backup);
    return system(pfs_path("rm -r %s", s->dir.s).s);
}

static void put(struct pfs_objstore *store, const char *name, const void *bytes, size_t len)
{
    assert_int_equal(pfs_obj_put(store, NULL, name, bytes, len, PFS_OBJ_ALWAYS, NULL, NULL), 0);
}

static void assert_object(struct pfs_objstore *store, const char *name, const void *bytes,
                          size_t len)
{
    struct pfs_buf stored;

    pfs_buf_init(&stored, 1 << 20);
    assert_int_equal(pfs_obj_get(store, NULL, name, 0, UINT64_MAX, &stored, NULL), 0);
    assert_int_equal(stored.len, len);
    assert_memory_equal(stored.data, bytes, len);
    pfs_buf_release(&stored);
}

/* --- in a directory --------------------------------------------------------------------------- */

static void ignore_text(void *ctx, const char *text)
{
    (void)ctx, (void)text;
}

/* The merge may have copied the lost version already, and would bring it back. */
static void test_repair_storing__cancels_an_unfinished_merge(void **state)
{
    const struct stores *s = *state;
    const struct pfs_path path = pfs_path("%s/volume", s->dir.s);
    struct pfs_io *io, *disks[] = {memio_create(), NULL};
    const struct pfs_dir_repair how = {
        .sources.disks = disks, .repaired = ignore_text, .failed = ignore_text};
    struct pfs_manifest m;

    sketch_write(disks[0], &(struct sketch){.runs = "10: a5"}, &m);
    pfs_manifest_release(&m);
    assert_int_equal(pfs_volume_dir_create(path.s, SKETCH_PAGE), 0);
    assert_int_equal(pfs_io_posix_create(path.s, &io), 0);
    sketch_write(io, &(struct sketch){.runs = "10: a1?10"}, &m);
    m.merge = &(struct pfs_manifest_run){.from = m.start, .to = m.flushed};
    assert_int_equal(pfs_manifest_write(io, SKETCH_DIR, &m), 0);
    m.merge = NULL;
    pfs_manifest_release(&m);

    assert_int_equal(pfs_dir_repair(path.s, &how), 0);
    assert_int_equal(pfs_manifest_read(io, SKETCH_DIR, &m), 0);
    assert_string_equal(sketch_read(io, &m).s, "10: a5");
    assert_null(m.merge);
    pfs_manifest_release(&m);
    io->ops->destroy(io);
    disks[0]->ops->destroy(disks[0]);
}

/* --- in a bucket ------------------------------------------------------------------------------ */

static void test_repair_storing__puts_back_only_an_intact_piece(void **state)
{
    const struct stores *s = *state;
    struct pfs_object_check how = {.repairs = true, .backup = s->backup};
    struct examine x = {.store = s->home, .how = &how};
    struct named n = {
        .name = "piece", .branch = 1, .piece = {.from = SKETCH_LSN(0), .to = SKETCH_LSN(1)}};
    struct pfs_buf piece;

    pfs_buf_init(&piece, PFS_PIECE_MAX);
    assert_int_equal(
        pfs_piece_encode(&(struct pfs_segment_id){.branch = 1}, &n.piece, "12345678", &piece), 0);
    put(s->home, n.name, "bad", 3);
    put(s->backup, n.name, piece.data, piece.len - 1);
    assert_false(pfs_object_repair(&x, &n, true));

    /* The backup's piece is intact now, but a mere check changes nothing. */
    put(s->backup, n.name, piece.data, piece.len);
    how.repairs = false;
    assert_false(pfs_object_repair(&x, &n, true));
    assert_object(s->home, n.name, "bad", 3);

    how.repairs = true;
    assert_true(pfs_object_repair(&x, &n, true));
    assert_object(s->home, n.name, piece.data, piece.len);
    pfs_buf_release(&piece);
}

static void test_repair_storing__gives_up_no_block_of_a_layer(void **state)
{
    const struct stores *s = *state;
    const struct pfs_object_check how = {.repairs = true, .backup = s->backup};
    struct examine x = {.store = s->home, .how = &how};
    struct pfs_io *disk = memio_create();
    struct pfs_manifest m;
    char file[256];
    size_t len;

    sketch_write(disk, &(struct sketch){.runs = "10: a5 b5"}, &m);
    pfs_manifest_layer_name(file, SKETCH_DIR, m.runs->layers->number);
    unsigned char *bytes = memio_bytes(disk, file, &len);
    struct named n = {.name = "layer", .size_bytes = len, .branch = 1, .layer = *m.runs->layers};

    assert_int_equal(pfs_block_cache_create(1 << 20, &x.cache), 0);
    assert_int_equal(pfs_obj_io_create(s->home, NULL, &x.objects), 0);
    bytes[PFS_LAYER_HEADER_BYTES] ^= 1;
    put(s->home, n.name, bytes, len);
    put(s->backup, n.name, bytes, len);
    assert_false(pfs_object_repair(&x, &n, true));
    assert_object(s->home, n.name, bytes, len);

    bytes[PFS_LAYER_HEADER_BYTES] ^= 1;
    put(s->backup, n.name, bytes, len);
    assert_true(pfs_object_repair(&x, &n, true));
    assert_object(s->home, n.name, bytes, len);
    x.objects->ops->destroy(x.objects);
    pfs_block_cache_destroy(x.cache);
    pfs_manifest_release(&m);
    disk->ops->destroy(disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_repair_storing__cancels_an_unfinished_merge),
        cmocka_unit_test(test_repair_storing__puts_back_only_an_intact_piece),
        cmocka_unit_test(test_repair_storing__gives_up_no_block_of_a_layer),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
