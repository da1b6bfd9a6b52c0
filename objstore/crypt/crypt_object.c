/* An encrypted object is a sequence of frames, one for each block of 64 KiB of plaintext. Only the
 * last block may be shorter, and only an empty object has an empty block:
 *
 *    0   4  magic "pfsX"
 *    4   2  version 1
 *    6   1  log2 of the block size, 16
 *    7   1  zero
 *    8   8  id of the volume's key (volume_key.h)
 *   16  16  salt of the object
 *   32   8  XXH3-64 of bytes 0 to 31
 *   40   n  ciphertext
 *   40+n 16 tag
 *
 *   salt        HMAC-SHA256(salt key, name, '\0', plaintext), its first 16 bytes
 *   salt key    HKDF(volume key, no salt, "pagefs object salts 1")
 *   object key  HKDF(volume key, salt, "pagefs object 1 " name)
 *   ciphertext  AES-256-GCM(object key, nonce, additional data, block)
 *   nonce       number of the block, 8 bytes, then 4 zeros
 *   additional  the header (40 bytes), number of the block (8), plaintext size of the object (8)
 *
 * Numbers are little-endian.
 *
 * Why each frame has the header. Reading a range needs the salt. If only the object's beginning had
 * it, a range would cost two requests, or need a cache of salts, which would become stale when an
 * object is replaced. For 56 bytes in 64 KiB (0.085%, tag included), any range takes one request
 * and nothing else. The response is from one version of the object, as with any get, and all of its
 * frames have the same header. Only a range past the object's end returns nothing; then the last
 * frame is read to verify that the object ends there (crypt.c).
 *
 * Why the salt depends on the plaintext. A conditional put whose response was lost succeeds if its
 * own bytes are there (objstore.h), and a repeated attempt must put the same bytes as the first.
 * With a random salt each encryption would give other bytes, and a put couldn't be distinguished
 * from a competitor's. As in SIV (RFC 5297) the salt is a keyed hash of everything that is
 * encrypted. The same name and bytes give the same object, and different ones another key, so a
 * nonce is used twice with one key only for the same block, or if 128 bits of HMAC collide. The
 * price: whoever can read the store can see that an object has the same bytes again as before under
 * the same name, though not under another name. And a put reads its bytes twice.
 *
 * What is detected: any change of a byte; frames that are missing, added, in another order, from
 * another object or version, or from a volume with another key; an object moved to another name.
 * Each frame's additional data contains the object's size, which also determines the last frame. So
 * no block of a truncated object can be decrypted, not even one before the cut.
 *
 * What isn't detected: that the store returns an old version of an object, or none, or an
 * incomplete list. Sizes returned by a head or a list aren't verified either. Names and sizes of
 * objects aren't hidden.
 *
 * The checksum only distinguishes damage from a newer version or another key; it protects
 * nothing. */
#include "objstore/crypt/crypt_object.h"

#include <assert.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/params.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "objstore/crypt/hkdf.h"
#include "objstore/objstore.h"

#define MAGIC       "pfsX"
#define VERSION     1
#define AT_KEY_ID   8
#define AT_SALT     16
#define AT_CHECKSUM 32

#define KEY_BYTES   32
#define NONCE_BYTES 12
#define AAD_BYTES   (PFS_CRYPT_HEADER + 16)
#define PURPOSE     "pagefs object 1 "

_Static_assert(AT_SALT + PFS_CRYPT_SALT == AT_CHECKSUM && AT_CHECKSUM + 8 == PFS_CRYPT_HEADER,
               "layout of a header");
_Static_assert(AT_KEY_ID + PFS_VOLUME_KEY_ID_BYTES == AT_SALT, "layout of a header");

static int openssl_failed(const char *what)
{
    return pfs_fail(PFS_EINTERNAL, "OpenSSL cannot %s", what);
}

int pfs_crypt_init(struct pfs_crypt *c, const struct pfs_volume_key *key)
{
    int err;

    memset(c, 0, sizeof(*c));
    c->key = *key;
    err = pfs_volume_key_id(key, c->key_id);
    if (!err)
        err = pfs_hkdf(key->bytes, sizeof(key->bytes), "", 0, "pagefs object salts 1", c->salt_key,
                       sizeof(c->salt_key));
    if (!err) {
        c->cipher = EVP_CIPHER_fetch(NULL, "AES-256-GCM", NULL);
        c->mac = EVP_MAC_fetch(NULL, "HMAC", NULL);
        err = c->cipher && c->mac ? 0 : openssl_failed("provide AES-256-GCM and HMAC");
    }
    if (err)
        pfs_crypt_release(c);
    return err;
}

void pfs_crypt_release(struct pfs_crypt *c)
{
    EVP_CIPHER_free(c->cipher);
    EVP_MAC_free(c->mac);
    OPENSSL_cleanse(c, sizeof(*c));
}

/* --- sizes ------------------------------------------------------------------------------------ */

static uint64_t blocks_of(uint64_t plain_bytes)
{
    return plain_bytes ? (plain_bytes + PFS_CRYPT_BLOCK - 1) / PFS_CRYPT_BLOCK : 1;
}

uint64_t pfs_crypt_stored_size(uint64_t plain_bytes)
{
    assert(plain_bytes <= PFS_CRYPT_PLAIN_MAX);
    return plain_bytes + blocks_of(plain_bytes) * PFS_CRYPT_OVERHEAD;
}

int pfs_crypt_plain_size(uint64_t stored, uint64_t *plain_out)
{
    const uint64_t frames = stored / PFS_CRYPT_FRAME + (stored % PFS_CRYPT_FRAME > 0);
    uint64_t plain;

    if (stored >= PFS_CRYPT_OVERHEAD && stored <= pfs_crypt_stored_size(PFS_CRYPT_PLAIN_MAX) &&
        stored >= frames * PFS_CRYPT_OVERHEAD) {
        plain = stored - frames * PFS_CRYPT_OVERHEAD;
        if (pfs_crypt_stored_size(plain) == stored) { /* no empty frame at the end */
            *plain_out = plain;
            return 0;
        }
    }
    return pfs_fail(
        PFS_ECORRUPT,
        "it isn't an encrypted object, or was truncated: no valid object has %llu bytes",
        (unsigned long long)stored);
}

/* --- keys and headers ------------------------------------------------------------------------- */

static int make_salt(const struct pfs_crypt *c, const char *name, const void *data, size_t len,
                     unsigned char salt[PFS_CRYPT_SALT])
{
    const OSSL_PARAM params[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, (char *)"SHA256", 0),
        OSSL_PARAM_construct_end()};
    EVP_MAC_CTX *ctx = EVP_MAC_CTX_new(c->mac);
    unsigned char mac[32];
    size_t n;
    const int ok = ctx && EVP_MAC_init(ctx, c->salt_key, sizeof(c->salt_key), params) == 1 &&
                   EVP_MAC_update(ctx, (const unsigned char *)name, strlen(name) + 1) == 1 &&
                   (len == 0 || EVP_MAC_update(ctx, data, len) == 1) &&
                   EVP_MAC_final(ctx, mac, &n, sizeof(mac)) == 1;

    EVP_MAC_CTX_free(ctx);
    if (ok)
        memcpy(salt, mac, PFS_CRYPT_SALT);
    return ok ? 0 : openssl_failed("compute a MAC");
}

static void make_header(const struct pfs_crypt *c, const unsigned char salt[PFS_CRYPT_SALT],
                        unsigned char h[PFS_CRYPT_HEADER])
{
    memcpy(h, MAGIC, 4);
    pfs_put16(h + 4, VERSION);
    h[6] = PFS_CRYPT_BLOCK_LOG2;
    h[7] = 0;
    memcpy(h + AT_KEY_ID, c->key_id, sizeof(c->key_id));
    memcpy(h + AT_SALT, salt, PFS_CRYPT_SALT);
    pfs_put64(h + AT_CHECKSUM, pfs_checksum(h, AT_CHECKSUM));
}

static int check_header(const struct pfs_crypt *c, const unsigned char h[PFS_CRYPT_HEADER])
{
    unsigned char want[PFS_CRYPT_HEADER];

    if (memcmp(h, MAGIC, 4) != 0 || pfs_get64(h + AT_CHECKSUM) != pfs_checksum(h, AT_CHECKSUM))
        return pfs_fail(PFS_ECORRUPT, "it isn't encrypted, or its header is damaged");
    if (pfs_get16(h + 4) > VERSION)
        return pfs_fail(PFS_EVERSION,
                        "it has format %u, which is newer than this program knows (%d); use a "
                        "newer pagefs",
                        pfs_get16(h + 4), VERSION);
    if (memcmp(h + AT_KEY_ID, c->key_id, sizeof(c->key_id)) != 0)
        return pfs_fail(PFS_EACCES, "it is encrypted with another volume's key");
    make_header(c, h + AT_SALT, want);
    if (memcmp(h, want, sizeof(want)) != 0)
        return pfs_fail(PFS_ECORRUPT, "its header is invalid");
    return 0;
}

/* Create a cipher context with the object's key. The caller frees *ctx, also after an error. */
static int start(const struct pfs_crypt *c, const char *name, const unsigned char *header,
                 int encrypt, EVP_CIPHER_CTX **ctx)
{
    char purpose[sizeof(PURPOSE) + PFS_OBJ_NAME_MAX];
    unsigned char key[KEY_BYTES];
    const int n = snprintf(purpose, sizeof(purpose), PURPOSE "%s", name);
    int err;

    *ctx = NULL;
    if (n < 0 || (size_t)n >= sizeof(purpose))
        return pfs_fail(PFS_EINVAL, "the name of the object is too long");
    err = pfs_hkdf(c->key.bytes, sizeof(c->key.bytes), header + AT_SALT, PFS_CRYPT_SALT, purpose,
                   key, sizeof(key));
    if (!err) {
        *ctx = EVP_CIPHER_CTX_new();
        if (!*ctx || EVP_CipherInit_ex2(*ctx, c->cipher, key, NULL, encrypt, NULL) != 1)
            err = openssl_failed("use AES-256-GCM");
    }
    OPENSSL_cleanse(key, sizeof(key));
    return err;
}

/* Set nonce and additional data for a block. */
static int start_block(EVP_CIPHER_CTX *ctx, const unsigned char *header, uint64_t number,
                       uint64_t plain_bytes, int encrypt)
{
    unsigned char nonce[NONCE_BYTES] = {0}, aad[AAD_BYTES];
    int n;

    pfs_put64(nonce, number);
    memcpy(aad, header, PFS_CRYPT_HEADER);
    pfs_put64(aad + PFS_CRYPT_HEADER, number);
    pfs_put64(aad + PFS_CRYPT_HEADER + 8, plain_bytes);
    return EVP_CipherInit_ex2(ctx, NULL, NULL, nonce, encrypt, NULL) == 1 &&
           EVP_CipherUpdate(ctx, NULL, &n, aad, sizeof(aad)) == 1;
}

/* --- encryption ------------------------------------------------------------------------------- */

static int seal_block(EVP_CIPHER_CTX *ctx, const unsigned char *header, uint64_t number,
                      uint64_t plain_bytes, const unsigned char *data, size_t len,
                      unsigned char *frame)
{
    unsigned char *text = frame + PFS_CRYPT_HEADER;
    int n;

    memcpy(frame, header, PFS_CRYPT_HEADER);
    return start_block(ctx, header, number, plain_bytes, 1) &&
           (len == 0 || EVP_CipherUpdate(ctx, text, &n, data, (int)len) == 1) &&
           EVP_CipherFinal_ex(ctx, text + len, &n) == 1 &&
           EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_AEAD_GET_TAG, PFS_CRYPT_TAG, text + len) == 1;
}

int pfs_crypt_seal(const struct pfs_crypt *c, const char *name, const void *data, size_t len,
                   unsigned char *out)
{
    const unsigned char *at = data;
    const uint64_t blocks = blocks_of(len);
    unsigned char salt[PFS_CRYPT_SALT] = {0}, header[PFS_CRYPT_HEADER];
    EVP_CIPHER_CTX *ctx = NULL;
    int err = make_salt(c, name, data, len, salt);

    if (!err) {
        make_header(c, salt, header);
        err = start(c, name, header, 1, &ctx);
    }
    for (uint64_t i = 0; i < blocks && !err; i++) {
        const size_t before = (size_t)i * PFS_CRYPT_BLOCK;
        const size_t n = (size_t)pfs_min64(len - before, PFS_CRYPT_BLOCK);

        if (!seal_block(ctx, header, i, len, n ? at + before : NULL, n, out + i * PFS_CRYPT_FRAME))
            err = openssl_failed("encrypt");
    }
    EVP_CIPHER_CTX_free(ctx); /* wipes the key */
    return err;
}

/* --- decryption ------------------------------------------------------------------------------- */

static int unseal_block(EVP_CIPHER_CTX *ctx, uint64_t number, uint64_t plain_bytes,
                        unsigned char *frame, size_t len)
{
    unsigned char *text = frame + PFS_CRYPT_HEADER, rest[16];
    int n;

    if (!start_block(ctx, frame, number, plain_bytes, 0) ||
        (len > 0 && EVP_CipherUpdate(ctx, text, &n, text, (int)len) != 1) ||
        EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_AEAD_SET_TAG, PFS_CRYPT_TAG, text + len) != 1)
        return openssl_failed("decrypt");
    if (EVP_CipherFinal_ex(ctx, rest, &n) == 1)
        return 0;
    return pfs_fail(PFS_ECORRUPT, "it isn't what was written there (damaged, or moved)");
}

int pfs_crypt_unseal(const struct pfs_crypt *c, const char *name, uint64_t plain_bytes,
                     uint64_t first, unsigned char *frames, size_t len)
{
    const uint64_t blocks = blocks_of(plain_bytes);
    EVP_CIPHER_CTX *ctx = NULL;
    uint64_t number = first;
    size_t at = 0;
    int err = 0;

    assert(len > 0 && first < blocks);
    for (; at < len && !err; number++) {
        const size_t text = number + 1 < blocks ? PFS_CRYPT_BLOCK
                                                : (size_t)(plain_bytes - number * PFS_CRYPT_BLOCK);

        assert(number < blocks && len - at >= text + PFS_CRYPT_OVERHEAD);
        if (at == 0)
            err = check_header(c, frames);
        else if (memcmp(frames, frames + at, PFS_CRYPT_HEADER) != 0)
            err = pfs_fail(PFS_ECORRUPT, "its header isn't that of the block before");
        if (!err && at == 0)
            err = start(c, name, frames, 0, &ctx);
        if (!err)
            err = unseal_block(ctx, number, plain_bytes, frames + at, text);
        at += text + PFS_CRYPT_OVERHEAD;
    }
    EVP_CIPHER_CTX_free(ctx);
    return err ? pfs_context(err, "block %llu", (unsigned long long)(number - 1)) : 0;
}
