/* Whatever is done to an encrypted object: it is an error, and never other bytes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "tests/lib/cryptdir.h"

static const struct pfs_volume_key other_key = {"0123456789abcdef0123456789abcdE"};

/* What stands there now: no get of it may succeed. The message names the object. */
static void is_refused(struct cryptdir *f, const char *name, uint64_t off, uint64_t len, int want)
{
    struct pfs_buf out;
    int err;

    pfs_buf_init(&out, 2 * MIB);
    err = pfs_obj_get(f->store, NULL, name, off, len, &out, NULL);
    if (err != want)
        fail_msg("%d (%s) for %d", err, err ? pfs_err_message() : "", want);
    assert_int_equal(out.len, 0);
    assert_non_null(strstr(pfs_err_message(), name));
    pfs_buf_release(&out);
}

static void test_objstore_crypt_damage__each_flipped_byte(void **state)
{
    static const unsigned char flips[] = {0x01, 0x80, 0xff};
    struct cryptdir *f = *state;
    struct pfs_buf sealed;

    cryptdir_put(f->store, "small", f->data, 50);
    cryptdir_get(f->inner, "small", &sealed);
    for (size_t i = 0; i < sealed.len; i++)
        for (unsigned k = 0; k < sizeof(flips); k++) {
            sealed.data[i] ^= flips[k];
            cryptdir_put(f->inner, "small", sealed.data, sealed.len);
            is_refused(f, "small", 0, UINT64_MAX, PFS_ECORRUPT);
            sealed.data[i] ^= flips[k];
        }
    cryptdir_put(f->inner, "small", sealed.data, sealed.len);
    cryptdir_range_is(f, "small", 50, 0, UINT64_MAX);
    pfs_buf_release(&sealed);
}

static void test_objstore_crypt_damage__each_length(void **state)
{
    struct cryptdir *f = *state;
    struct pfs_buf sealed;

    cryptdir_put(f->store, "small", f->data, 50);
    cryptdir_get(f->inner, "small", &sealed);
    assert_int_equal(pfs_buf_add(&sealed, "more", 4), 0);
    for (size_t len = 0; len <= sealed.len; len++) {
        if (len == sealed.len - 4)
            continue;
        cryptdir_put(f->inner, "small", sealed.data, len);
        is_refused(f, "small", 0, UINT64_MAX, PFS_ECORRUPT);
        is_refused(f, "small", 10, 1, PFS_ECORRUPT);
        is_refused(f, "small", 45, 10, PFS_ECORRUPT);
        is_refused(f, "small", 60, 10, PFS_ECORRUPT);
    }
    pfs_buf_release(&sealed);
}

/* Cut off where a block ends, it has a size that can be, and blocks that are whole. */
static void test_objstore_crypt_damage__cut_between_blocks(void **state)
{
    struct cryptdir *f = *state;
    struct pfs_buf sealed;

    cryptdir_put(f->store, "x", f->data, 3 * BLOCK + 500);
    cryptdir_get(f->inner, "x", &sealed);
    for (unsigned blocks = 1; blocks <= 3; blocks++) {
        cryptdir_put(f->inner, "x", sealed.data, blocks * FRAME);
        is_refused(f, "x", 0, UINT64_MAX, PFS_ECORRUPT);
        is_refused(f, "x", 0, 10, PFS_ECORRUPT);                      /* before the cut */
        is_refused(f, "x", blocks * BLOCK - 5, 100, PFS_ECORRUPT);    /* over it */
        is_refused(f, "x", blocks * BLOCK, 100, PFS_ECORRUPT);        /* behind it */
        is_refused(f, "x", 3 * BLOCK + 10, UINT64_MAX, PFS_ECORRUPT); /* far behind */
        is_refused(f, "x", UINT64_MAX, 1, PFS_ECORRUPT);
    }
    cryptdir_put(f->inner, "x", sealed.data, sealed.len - 100); /* within the last */
    is_refused(f, "x", 0, 10, PFS_ECORRUPT);
    is_refused(f, "x", 3 * BLOCK, 10, PFS_ECORRUPT);
    cryptdir_put(f->inner, "x", sealed.data, sealed.len);
    cryptdir_range_is(f, "x", 3 * BLOCK + 500, 0, UINT64_MAX);
    pfs_buf_release(&sealed);
}

static void swap_frames(unsigned char *a, unsigned char *b)
{
    unsigned char *t = malloc(FRAME);

    assert_non_null(t);
    memcpy(t, a, FRAME);
    memcpy(a, b, FRAME);
    memcpy(b, t, FRAME);
    free(t);
}

static void test_objstore_crypt_damage__swapped_blocks(void **state)
{
    struct cryptdir *f = *state;
    struct pfs_buf sealed, other;

    cryptdir_put(f->store, "x", f->data, 4 * BLOCK);
    cryptdir_get(f->inner, "x", &sealed);
    for (unsigned a = 0; a < 4; a++)
        for (unsigned b = a + 1; b < 4; b++) {
            char block[16];

            swap_frames(sealed.data + a * FRAME, sealed.data + b * FRAME);
            cryptdir_put(f->inner, "x", sealed.data, sealed.len);
            is_refused(f, "x", 0, UINT64_MAX, PFS_ECORRUPT);
            is_refused(f, "x", a * BLOCK + 5, 1, PFS_ECORRUPT);
            is_refused(f, "x", b * BLOCK + 5, 1, PFS_ECORRUPT);
            snprintf(block, sizeof(block), "block %u", b);
            assert_non_null(strstr(pfs_err_message(), block));
            swap_frames(sealed.data + a * FRAME, sealed.data + b * FRAME);
        }
    /* A block of another version, which differs in its last byte. */
    f->data[4 * BLOCK - 1] ^= 1;
    cryptdir_put(f->store, "x", f->data, 4 * BLOCK);
    cryptdir_get(f->inner, "x", &other);
    memcpy(sealed.data + FRAME, other.data + FRAME, FRAME);
    cryptdir_put(f->inner, "x", sealed.data, sealed.len);
    is_refused(f, "x", 0, UINT64_MAX, PFS_ECORRUPT);
    assert_non_null(strstr(pfs_err_message(), "block 1: its header isn't that of"));
    pfs_buf_release(&sealed);
    pfs_buf_release(&other);
}

static void test_objstore_crypt_damage__another_name(void **state)
{
    struct cryptdir *f = *state;
    struct pfs_buf sealed;

    cryptdir_put(f->store, "x/1", f->data, 100);
    cryptdir_get(f->inner, "x/1", &sealed);
    cryptdir_put(f->inner, "x/2", sealed.data, sealed.len);
    is_refused(f, "x/2", 0, UINT64_MAX, PFS_ECORRUPT);
    cryptdir_put(f->store, "x/2", f->data, 100);
    cryptdir_range_is(f, "x/2", 100, 0, UINT64_MAX);
    pfs_buf_release(&sealed);
}

static void test_objstore_crypt_damage__another_key(void **state)
{
    struct cryptdir *f = *state;
    struct pfs_objstore *other = cryptdir_open(f->dir, &other_key, NULL);
    struct pfs_obj_info info;

    cryptdir_put(other, "x", f->data, 100);
    is_refused(f, "x", 0, UINT64_MAX, PFS_EACCES);
    assert_non_null(strstr(pfs_err_message(), "another volume's key"));
    assert_int_equal(pfs_obj_put(f->store, NULL, "x", f->data, 100, PFS_OBJ_IF_ABSENT, NULL, &info),
                     PFS_EEXIST);
    pfs_objstore_close(other);
}

/* With a header that is right in itself. */
static void mend(unsigned char *header)
{
    pfs_put64(header + 32, pfs_checksum(header, 32));
}

static void test_objstore_crypt_damage__headers(void **state)
{
    struct cryptdir *f = *state;
    struct pfs_buf sealed;

    cryptdir_put(f->store, "x", f->data, 100);
    cryptdir_get(f->inner, "x", &sealed);
    for (unsigned i = 0; i < 32; i++) {
        const int want = i >= 8 && i < 16   ? PFS_EACCES
                         : i == 4 || i == 5 ? PFS_EVERSION
                                            : PFS_ECORRUPT;

        sealed.data[i] ^= 2;
        mend(sealed.data);
        cryptdir_put(f->inner, "x", sealed.data, sealed.len);
        is_refused(f, "x", 50, 10, want);
        sealed.data[i] ^= 2;
    }
    cryptdir_put(f->inner, "x", f->data, 100);
    is_refused(f, "x", 50, 10, PFS_ECORRUPT);
    pfs_buf_release(&sealed);
}

#define TEST(f)                                                                                    \
    cmocka_unit_test_setup_teardown(test_objstore_crypt_damage__##f, cryptdir_setup,               \
                                    cryptdir_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_flipped_byte), TEST(each_length),  TEST(cut_between_blocks),
        TEST(swapped_blocks),    TEST(another_name), TEST(another_key),
        TEST(headers),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
