/* Pieces of journal as objects. golden/remote_piece_v1.bin holds the format fast (WRITE_GOLDEN=1
 * replaces it, for a new version); it is only read, since what zstd makes of the same bytes may be
 * another time another's. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "fs/layout/journal_piece.h"
#include "tests/lib/golden.h"

#define GOLDEN "remote_piece_v1.bin"
#define LEN    5000

static const struct pfs_segment_id whose = {.uuid = "uuid of a volum", .branch = 12};

struct fixture {
    unsigned char raw[LEN];
    struct pfs_piece_ref piece;
    struct pfs_buf object, back;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    assert_non_null(f);
    for (unsigned i = 0; i < LEN; i++)
        f->raw[i] = (unsigned char)(i % 7 * (i / 100));
    f->piece = (struct pfs_piece_ref){.from = 0x1000100, .to = 0x1000100 + LEN};
    pfs_buf_init(&f->object, PFS_PIECE_MAX);
    pfs_buf_init(&f->back, PFS_SEGMENT_SIZE);
    assert_int_equal(pfs_piece_encode(&whose, &f->piece, f->raw, &f->object), 0);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    pfs_buf_release(&f->object);
    pfs_buf_release(&f->back);
    free(f);
    return 0;
}

static int decode(struct fixture *f, const struct pfs_segment_id *id,
                  const struct pfs_piece_ref *piece, size_t len)
{
    const size_t before = f->back.len;
    const int err = pfs_piece_decode("x", id, piece, f->object.data, len, &f->back);

    if (err)
        assert_int_equal(f->back.len, before);
    return err;
}

static void test_remote_piece__reads_what_it_wrote(void **state)
{
    struct fixture *f = *state;

    assert_int_equal(f->piece.checksum, pfs_checksum(f->raw, LEN));
    assert_true(f->object.len < LEN);
    assert_int_equal(pfs_buf_add(&f->back, "before", 6), 0);
    assert_int_equal(decode(f, &whose, &f->piece, f->object.len), 0);
    assert_int_equal(f->back.len, 6 + LEN);
    assert_memory_equal(f->back.data, "before", 6);
    assert_memory_equal(f->back.data + 6, f->raw, LEN);
}

static void test_remote_piece__a_whole_segment_that_cannot_be_packed(void **state)
{
    struct pfs_piece_ref piece = {.from = PFS_SEGMENT_SIZE, .to = 2 * (pfs_lsn)PFS_SEGMENT_SIZE};
    unsigned char *raw = malloc(PFS_SEGMENT_SIZE);
    struct fixture *f = *state;
    uint64_t random = 1;

    assert_non_null(raw);
    for (size_t i = 0; i < PFS_SEGMENT_SIZE; i += 8) {
        random = random * UINT64_C(6364136223846793005) + 1442695040888963407;
        pfs_put64(raw + i, random ^ random >> 29);
    }
    f->object.len = 0;
    assert_int_equal(pfs_piece_encode(&whose, &piece, raw, &f->object), 0);
    assert_int_equal(decode(f, &whose, &piece, f->object.len), 0);
    assert_memory_equal(f->back.data, raw, PFS_SEGMENT_SIZE);
    free(raw);
}

static void test_remote_piece__damaged_or_cut(void **state)
{
    struct fixture *f = *state;

    for (size_t i = 0; i < f->object.len; i++) {
        int err;

        f->object.data[i] ^= 0x10;
        err = decode(f, &whose, &f->piece, f->object.len);
        if (err == 0) { /* zstd has bits that mean nothing */
            assert_true(i >= PFS_PIECE_HEADER);
            assert_memory_equal(f->back.data, f->raw, LEN);
            f->back.len = 0;
        } else {
            assert_int_equal(err, i >= 8 && i < 12 ? PFS_EVERSION : PFS_ECORRUPT);
        }
        f->object.data[i] ^= 0x10;
        assert_int_equal(decode(f, &whose, &f->piece, i), PFS_ECORRUPT);
    }
    assert_int_equal(decode(f, &whose, &f->piece, f->object.len), 0);
}

static void test_remote_piece__another_one(void **state)
{
    struct fixture *f = *state;
    struct pfs_segment_id id = whose;
    struct pfs_piece_ref piece = f->piece;

    id.branch++;
    assert_int_equal(decode(f, &id, &piece, f->object.len), PFS_ECORRUPT);
    id = whose;
    id.uuid[15] ^= 1;
    assert_int_equal(decode(f, &id, &piece, f->object.len), PFS_ECORRUPT);
    piece.from++;
    assert_int_equal(decode(f, &whose, &piece, f->object.len), PFS_ECORRUPT);
    piece = f->piece;
    piece.to++;
    assert_int_equal(decode(f, &whose, &piece, f->object.len), PFS_ECORRUPT);
    piece = f->piece;
    piece.checksum++;
    assert_int_equal(decode(f, &whose, &piece, f->object.len), PFS_ECORRUPT);
}

static void test_remote_piece__golden(void **state)
{
    struct fixture *f = *state;
    unsigned char golden[4096];
    size_t len;

    if (getenv("WRITE_GOLDEN"))
        assert_int_equal(golden_write(GOLDEN, f->object.data, f->object.len), 0);
    len = golden_read(GOLDEN, golden, sizeof(golden));
    assert_memory_equal(golden, f->object.data, PFS_PIECE_HEADER - 8); /* but the packed length */
    assert_int_equal(pfs_piece_decode(GOLDEN, &whose, &f->piece, golden, len, &f->back), 0);
    assert_int_equal(f->back.len, LEN);
    assert_memory_equal(f->back.data, f->raw, LEN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_remote_piece__reads_what_it_wrote, setup, teardown),
        cmocka_unit_test_setup_teardown(test_remote_piece__a_whole_segment_that_cannot_be_packed,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_remote_piece__damaged_or_cut, setup, teardown),
        cmocka_unit_test_setup_teardown(test_remote_piece__another_one, setup, teardown),
        cmocka_unit_test_setup_teardown(test_remote_piece__golden, setup, teardown),
    };

    return cmocka_run_group_tests_name("remote piece", tests, NULL, NULL);
}
