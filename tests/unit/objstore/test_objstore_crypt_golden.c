/* Encrypted objects and key rings as version 1 has them, byte by byte. WRITE_GOLDEN=1 writes them
 * anew; a ring then has other salts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/checksum.h"
#include "objstore/crypt/crypt_object.h"
#include "objstore/crypt/hkdf.h"
#include "tests/lib/golden.h"

#define OBJECT "crypt_object_v1.bin"
#define RING   "keyring_v1"
#define NAME   "layers/0000000000000001"
#define TEXT   "An object of 31 bytes, sealed.\n"
#define WORDS  "correct horse battery staple"
#define LONG   (2 * PFS_CRYPT_BLOCK + 1000)

static const struct pfs_volume_key key = {"\x00\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d"
                                          "\x0e\x0f\x10\x11\x12\x13\x14\x15\x16\x17\x18\x19\x1a\x1b"
                                          "\x1c\x1d\x1e\x1f"};
static const struct pfs_key_secret file_secret = {.kind = PFS_SECRET_KEY_FILE,
                                                  .len = PFS_KEY_FILE_BYTES,
                                                  .bytes = "golden golden golden golden 0123"};

static size_t seal(unsigned char *out)
{
    struct pfs_crypt crypt;
    const size_t len = strlen(TEXT);

    assert_int_equal(pfs_crypt_init(&crypt, &key), 0);
    assert_int_equal(pfs_crypt_seal(&crypt, NAME, TEXT, len, out), 0);
    pfs_crypt_release(&crypt);
    return (size_t)pfs_crypt_stored_size(len);
}

/* Of all of an object of three blocks, the checksum as it was. */
static uint64_t seal_long(void)
{
    unsigned char *data = malloc(LONG), *out = malloc(pfs_crypt_stored_size(LONG));
    struct pfs_crypt crypt;
    uint64_t checksum;

    assert_non_null(data);
    assert_non_null(out);
    for (size_t i = 0; i < LONG; i++)
        data[i] = (unsigned char)(i % 251);
    assert_int_equal(pfs_crypt_init(&crypt, &key), 0);
    assert_int_equal(pfs_crypt_seal(&crypt, NAME, data, LONG, out), 0);
    checksum = pfs_checksum(out, pfs_crypt_stored_size(LONG));
    pfs_crypt_release(&crypt);
    free(data);
    free(out);
    return checksum;
}

static void test_objstore_crypt_golden__objects_are_still_written_so(void **state)
{
    unsigned char golden[200], now[200];
    const size_t len = seal(now);

    (void)state;
    assert_int_equal(golden_read(OBJECT, golden, sizeof(golden)), len);
    assert_memory_equal(golden, now, len);
    assert_int_equal(seal_long(), UINT64_C(0x9e2641c934c3c8cf));
}

static void test_objstore_crypt_golden__object_is_read(void **state)
{
    unsigned char golden[200];
    const size_t len = golden_read(OBJECT, golden, sizeof(golden));
    struct pfs_crypt crypt;
    uint64_t size;

    (void)state;
    assert_int_equal(pfs_crypt_init(&crypt, &key), 0);
    assert_int_equal(pfs_crypt_plain_size(len, &size), 0);
    assert_int_equal(size, strlen(TEXT));
    assert_int_equal(pfs_crypt_unseal(&crypt, NAME, size, 0, golden, len), 0);
    assert_memory_equal(golden + PFS_CRYPT_HEADER, TEXT, size);
    pfs_crypt_release(&crypt);
}

/* --- key ring --------------------------------------------------------------------------------- */

static void test_objstore_crypt_golden__ring_is_read(void **state)
{
    char golden[PFS_KEYRING_TEXT_MAX], again[PFS_KEYRING_TEXT_MAX];
    const size_t len = golden_read(RING, golden, sizeof(golden));
    struct pfs_key_secret words;
    struct pfs_volume_key found;
    struct pfs_keyring ring;
    size_t again_len;
    unsigned slot;

    (void)state;
    assert_int_equal(pfs_keyring_decode(golden, len, &ring), 0);
    assert_int_equal(ring.n, 2);
    assert_int_equal(pfs_key_secret_passphrase(WORDS, strlen(WORDS), &words), 0);
    assert_int_equal(pfs_keyring_open(&ring, &words, &found, &slot), 0);
    assert_int_equal(slot, 0);
    assert_memory_equal(found.bytes, key.bytes, sizeof(key.bytes));
    assert_int_equal(pfs_keyring_open(&ring, &file_secret, &found, &slot), 0);
    assert_int_equal(slot, 1);
    assert_memory_equal(found.bytes, key.bytes, sizeof(key.bytes));
    pfs_keyring_encode(&ring, again, &again_len);
    assert_int_equal(again_len, len);
    assert_memory_equal(again, golden, len);
}

/* Test case 3 of RFC 5869, which has neither salt nor info. */
static void test_objstore_crypt_golden__hkdf(void **state)
{
    static const unsigned char want_3[] = {0x8d, 0xa4, 0xe7, 0x75, 0xa5, 0x63, 0xc1, 0x8f,
                                           0x71, 0x5f, 0x80, 0x2a, 0x06, 0x3c, 0x5a, 0x31};
    unsigned char ikm[22], out[16];

    (void)state;
    memset(ikm, 0x0b, sizeof(ikm));
    assert_int_equal(pfs_hkdf(ikm, sizeof(ikm), "", 0, "", out, sizeof(out)), 0);
    assert_memory_equal(out, want_3, sizeof(out));
}

static int write_golden(void)
{
    const struct pfs_kek_cost cost = {.log2_n = 10, .r = 8, .p = 1};
    struct pfs_keyring ring = {.n = 0};
    struct pfs_key_secret words;
    char text[PFS_KEYRING_TEXT_MAX];
    unsigned char object[200];
    size_t len = seal(object);

    printf("%016llx\n", (unsigned long long)seal_long());
    if (golden_write(OBJECT, object, len) ||
        pfs_key_secret_passphrase(WORDS, strlen(WORDS), &words) ||
        pfs_keyring_add(&ring, &key, &words, &cost) ||
        pfs_keyring_add(&ring, &key, &file_secret, NULL))
        return -1;
    pfs_keyring_encode(&ring, text, &len);
    return golden_write(RING, text, len);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_objstore_crypt_golden__objects_are_still_written_so),
        cmocka_unit_test(test_objstore_crypt_golden__object_is_read),
        cmocka_unit_test(test_objstore_crypt_golden__ring_is_read),
        cmocka_unit_test(test_objstore_crypt_golden__hkdf),
    };

    if (getenv("WRITE_GOLDEN"))
        return write_golden() ? EXIT_FAILURE : EXIT_SUCCESS;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
