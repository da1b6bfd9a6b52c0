/* Any bytes as a key ring, as an encrypted object, and as the text of one that is then damaged.
 * The first byte says which: '0' a ring, '1' a ring that is given a right checksum, '2' an object,
 * '3' an object whose first header is given a right checksum, else a text, of which the next three
 * bytes say where its object is damaged and how. */
#include <assert.h>
#include <inttypes.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "objstore/crypt/crypt_object.h"

#define NAME "a/name"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct pfs_crypt *crypt_of_tests(void)
{
    static const struct pfs_volume_key key = {"the key of objects that are read"};
    static struct pfs_crypt crypt;

    if (!crypt.cipher && pfs_crypt_init(&crypt, &key))
        abort();
    return &crypt;
}

static unsigned char *copy_of(const void *data, size_t size, size_t more)
{
    unsigned char *copy = malloc(size + more + 1);

    if (!copy)
        abort();
    if (size)
        memcpy(copy, data, size);
    return copy;
}

static void try_ring(const uint8_t *data, size_t size, int mended)
{
    unsigned char *text = copy_of(data, size, 64);
    struct pfs_keyring ring;
    char again[PFS_KEYRING_TEXT_MAX];
    size_t len = size;
    int err;

    if (mended)
        len += (size_t)snprintf((char *)text + size, 64, "checksum %016" PRIx64 "\n",
                                pfs_checksum(text, size));
    err = pfs_keyring_decode(text, len, &ring);
    if (err) {
        assert(err == PFS_ECORRUPT || err == PFS_EVERSION);
    } else {
        assert(ring.n > 0 && ring.n <= PFS_KEY_SLOTS_MAX);
        for (unsigned i = 0; i < ring.n; i++)
            assert(ring.slots[i].kind == PFS_SECRET_KEY_FILE ||
                   !pfs_kek_cost_check(&ring.slots[i].cost));
        pfs_keyring_encode(&ring, again, &len);
        assert(len == size + (mended ? strlen("checksum 0123456789abcdef\n") : 0));
        assert(memcmp(again, text, len) == 0);
    }
    free(text);
}

static void try_object(const uint8_t *data, size_t size, int mended)
{
    unsigned char *frames = copy_of(data, size, 0);
    uint64_t plain;
    int err = pfs_crypt_plain_size(size, &plain);

    assert(err == 0 || err == PFS_ECORRUPT);
    if (mended && !err)
        pfs_put64(frames + 32, pfs_checksum(frames, 32));
    if (!err) {
        assert(pfs_crypt_stored_size(plain) == size);
        err = pfs_crypt_unseal(crypt_of_tests(), NAME, plain, 0, frames, size);
        assert(err == 0 || err == PFS_ECORRUPT || err == PFS_EACCES || err == PFS_EVERSION);
    }
    free(frames);
}

static int is_text(const unsigned char *frames, const uint8_t *data, size_t size)
{
    for (size_t at = 0; at < size; at += PFS_CRYPT_BLOCK) {
        const size_t n = (size_t)pfs_min64(size - at, PFS_CRYPT_BLOCK);

        if (memcmp(frames + at / PFS_CRYPT_BLOCK * PFS_CRYPT_FRAME + PFS_CRYPT_HEADER, data + at,
                   n) != 0)
            return 0;
    }
    return 1;
}

static void try_text(const uint8_t *data, size_t size, size_t where, unsigned char flip)
{
    const size_t len = (size_t)pfs_crypt_stored_size(size);
    unsigned char *frames = copy_of("", 0, len), *damaged;

    if (pfs_crypt_seal(crypt_of_tests(), NAME, data, size, frames))
        abort();
    damaged = copy_of(frames, len, 0);
    damaged[where % len] ^= flip;
    if (pfs_crypt_unseal(crypt_of_tests(), NAME, size, 0, frames, len) ||
        !is_text(frames, data, size))
        abort();
    if (flip) {
        int err = pfs_crypt_unseal(crypt_of_tests(), NAME, size, 0, damaged, len);

        assert(err == PFS_ECORRUPT);
    }
    free(frames);
    free(damaged);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        try_ring(data, 0, 0);
    else if (data[0] == '0' || data[0] == '1')
        try_ring(data + 1, size - 1, data[0] == '1');
    else if (data[0] == '2' || data[0] == '3')
        try_object(data + 1, size - 1, data[0] == '3');
    else if (size >= 4)
        try_text(data + 4, size - 4, (size_t)(data[1] | data[2] << 8), data[3]);
    return 0;
}
