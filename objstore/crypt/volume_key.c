/* How a slot wraps the volume's key (32 bytes) in `wrapped` (48 bytes):
 *
 *   kek      scrypt(passphrase, salt, N, r, p), or HKDF(key file, salt, "pagefs key file 1")
 *   wrapped  AES-256-GCM(kek, nonce: 12 zeros, additional data, volume key), then its tag
 *   key_id   HKDF(volume key, no salt, "pagefs key id 1"), 8 bytes
 *
 *   additional data:  0  21  "pagefs volume key 1\n", '\0' included
 *                    21   8  key_id
 *                    29   1  kind
 *                    30   3  log2 N, r, p: a byte each
 *
 * The nonce may be constant because each kek is used once: every wrapping draws a new salt. The
 * additional data contains the parameters of the kek, so parts of different slots can't be
 * combined. GCM alone allows a ciphertext that decrypts to different texts under two keys;
 * comparing the decrypted key with key_id proves that it is the one that was wrapped. */
#include "objstore/crypt/volume_key.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "objstore/crypt/hkdf.h"

#define WRAP_MAGIC "pagefs volume key 1\n"
#define TAG_BYTES  16
#define AAD_BYTES  (sizeof(WRAP_MAGIC) + PFS_VOLUME_KEY_ID_BYTES + 4)

_Static_assert(AAD_BYTES == 33, "additional data of a slot");
_Static_assert(PFS_KEK_LOG2_N_MAX < 256 && PFS_KEK_R_MAX < 256 && PFS_KEK_P_MAX < 256,
               "each cost is a byte");

static const unsigned char no_nonce[12];

/* --- the volume's key ------------------------------------------------------------------------- */

int pfs_volume_key_create(struct pfs_volume_key *key)
{
    if (RAND_priv_bytes(key->bytes, sizeof(key->bytes)) == 1)
        return 0;
    pfs_volume_key_wipe(key);
    return pfs_fail(PFS_EINTERNAL, "OpenSSL cannot generate random numbers for a key");
}

int pfs_volume_key_id(const struct pfs_volume_key *key, unsigned char id[PFS_VOLUME_KEY_ID_BYTES])
{
    return pfs_hkdf(key->bytes, sizeof(key->bytes), "", 0, "pagefs key id 1", id,
                    PFS_VOLUME_KEY_ID_BYTES);
}

void pfs_volume_key_wipe(struct pfs_volume_key *key)
{
    OPENSSL_cleanse(key, sizeof(*key));
}

/* --- one slot --------------------------------------------------------------------------------- */

static void additional_data(const struct pfs_key_slot *slot, const unsigned char *key_id,
                            unsigned char aad[AAD_BYTES])
{
    unsigned char *p = aad;

    memcpy(p, WRAP_MAGIC, sizeof(WRAP_MAGIC));
    p += sizeof(WRAP_MAGIC);
    memcpy(p, key_id, PFS_VOLUME_KEY_ID_BYTES);
    p += PFS_VOLUME_KEY_ID_BYTES;
    *p++ = (unsigned char)slot->kind;
    *p++ = (unsigned char)slot->cost.log2_n;
    *p++ = (unsigned char)slot->cost.r;
    *p++ = (unsigned char)slot->cost.p;
}

static int wrap(struct pfs_key_slot *slot, const unsigned char *key_id,
                const unsigned char kek[PFS_KEK_BYTES], const struct pfs_volume_key *key)
{
    EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();
    unsigned char aad[AAD_BYTES];
    int n, ok;

    additional_data(slot, key_id, aad);
    ok = ctx && EVP_EncryptInit_ex(ctx, EVP_aes_256_gcm(), NULL, kek, no_nonce) == 1 &&
         EVP_EncryptUpdate(ctx, NULL, &n, aad, sizeof(aad)) == 1 &&
         EVP_EncryptUpdate(ctx, slot->wrapped, &n, key->bytes, sizeof(key->bytes)) == 1 &&
         EVP_EncryptFinal_ex(ctx, slot->wrapped + n, &n) == 1 &&
         EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_AEAD_GET_TAG, TAG_BYTES,
                             slot->wrapped + PFS_VOLUME_KEY_BYTES) == 1;
    EVP_CIPHER_CTX_free(ctx);
    return ok ? 0 : pfs_fail(PFS_EINTERNAL, "OpenSSL cannot wrap the key");
}

/* PFS_EACCES: the key is wrong, or the slot was damaged. */
static int unwrap(const struct pfs_key_slot *slot, const unsigned char *key_id,
                  const unsigned char kek[PFS_KEK_BYTES], struct pfs_volume_key *key)
{
    EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();
    unsigned char aad[AAD_BYTES], tag[TAG_BYTES], rest[16];
    int n, ok, right;

    additional_data(slot, key_id, aad);
    memcpy(tag, slot->wrapped + PFS_VOLUME_KEY_BYTES, TAG_BYTES);
    ok = ctx && EVP_DecryptInit_ex(ctx, EVP_aes_256_gcm(), NULL, kek, no_nonce) == 1 &&
         EVP_DecryptUpdate(ctx, NULL, &n, aad, sizeof(aad)) == 1 &&
         EVP_DecryptUpdate(ctx, key->bytes, &n, slot->wrapped, sizeof(key->bytes)) == 1 &&
         EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_AEAD_SET_TAG, TAG_BYTES, tag) == 1;
    right = ok && EVP_DecryptFinal_ex(ctx, rest, &n) == 1;
    EVP_CIPHER_CTX_free(ctx);
    if (right)
        return 0;
    pfs_volume_key_wipe(key);
    return ok ? pfs_fail(PFS_EACCES,
                         "the secret doesn't unlock it") /* the caller names the cause */
              : pfs_fail(PFS_EINTERNAL, "OpenSSL cannot unwrap the key");
}

static int make_slot(const struct pfs_volume_key *key, const unsigned char *key_id,
                     const struct pfs_key_secret *secret, const struct pfs_kek_cost *cost,
                     struct pfs_key_slot *slot)
{
    unsigned char kek[PFS_KEK_BYTES];
    int err;

    memset(slot, 0, sizeof(*slot));
    slot->kind = secret->kind;
    if (secret->kind == PFS_SECRET_PASSPHRASE)
        slot->cost = cost ? *cost : PFS_KEK_COST_DEFAULT;
    if (RAND_bytes(slot->salt, sizeof(slot->salt)) != 1)
        return pfs_fail(PFS_EINTERNAL, "OpenSSL cannot generate random numbers for a salt");
    err = pfs_kek_derive(secret, slot->salt, &slot->cost, kek);
    if (!err)
        err = wrap(slot, key_id, kek, key);
    OPENSSL_cleanse(kek, sizeof(kek));
    return err;
}

static int open_slot(const struct pfs_key_slot *slot, const unsigned char *key_id,
                     const struct pfs_key_secret *secret, struct pfs_volume_key *key)
{
    unsigned char kek[PFS_KEK_BYTES];
    int err = pfs_kek_derive(secret, slot->salt, &slot->cost, kek);

    if (!err)
        err = unwrap(slot, key_id, kek, key);
    OPENSSL_cleanse(kek, sizeof(kek));
    return err;
}

/* Also tries the passphrase as earlier versions read it, which takes as long again. */
static int open_slot_anyhow(const struct pfs_key_slot *slot, const unsigned char *key_id,
                            const struct pfs_key_secret *secret, struct pfs_volume_key *key)
{
    struct pfs_key_secret former;
    int err = secret->len > 0 ? open_slot(slot, key_id, secret, key) : PFS_EACCES;

    if (err != PFS_EACCES || secret->former_len == 0)
        return err;
    err = pfs_key_secret_passphrase(secret->former, secret->former_len, &former);
    if (!err)
        err = open_slot(slot, key_id, &former, key);
    pfs_key_secret_release(&former);
    if (!err)
        pfs_log_warn("objstore",
                     "this key ring was created with the characters around the passphrase in its "
                     "file (a newline, a byte order mark or spaces); `pagefs objstore key add` "
                     "adds a slot that the passphrase alone opens");
    return err;
}

/* --- the ring --------------------------------------------------------------------------------- */

/* Get the id of the ring's key; an empty ring adopts the new key's. */
static int agree(const struct pfs_keyring *ring, const struct pfs_volume_key *key,
                 unsigned char id[PFS_VOLUME_KEY_ID_BYTES])
{
    int err = pfs_volume_key_id(key, id);

    if (!err && ring->n > 0 && memcmp(id, ring->key_id, sizeof(ring->key_id)) != 0)
        err = pfs_fail(PFS_EINVAL, "the key ring holds another volume's key");
    return err;
}

static int has_slot(const struct pfs_keyring *ring, unsigned slot)
{
    return slot < ring->n
               ? 0
               : pfs_fail(PFS_EINVAL, "the key ring has no slot %u, it has %u", slot, ring->n);
}

int pfs_keyring_add(struct pfs_keyring *ring, const struct pfs_volume_key *key,
                    const struct pfs_key_secret *secret, const struct pfs_kek_cost *cost)
{
    unsigned char id[PFS_VOLUME_KEY_ID_BYTES];
    struct pfs_key_slot slot;
    int err;

    if (ring->n == PFS_KEY_SLOTS_MAX)
        return pfs_fail(PFS_ENOSPC,
                        "the key ring already has %d slots, the maximum: remove one first",
                        PFS_KEY_SLOTS_MAX);
    err = agree(ring, key, id);
    if (!err)
        err = make_slot(key, id, secret, cost, &slot);
    if (err)
        return err;
    memcpy(ring->key_id, id, sizeof(id));
    ring->slots[ring->n++] = slot;
    return 0;
}

int pfs_keyring_open(const struct pfs_keyring *ring, const struct pfs_key_secret *secret,
                     struct pfs_volume_key *key, unsigned *slot_out)
{
    const bool words = secret->kind == PFS_SECRET_PASSPHRASE;
    unsigned char id[PFS_VOLUME_KEY_ID_BYTES];
    int err = PFS_EACCES;
    unsigned i = 0;

    memset(key, 0, sizeof(*key));
    for (; i < ring->n && err == PFS_EACCES; i++)
        if (ring->slots[i].kind == secret->kind)
            err = open_slot_anyhow(&ring->slots[i], ring->key_id, secret, key);
    if (err == PFS_EACCES)
        return pfs_fail(err, "%s opens none of the %u slots of the key ring",
                        words ? "this passphrase" : "this key file", ring->n);
    if (!err)
        err = pfs_volume_key_id(key, id);
    if (!err && memcmp(id, ring->key_id, sizeof(id)) != 0)
        err = pfs_fail(PFS_ECORRUPT, "slot %u of the key ring holds the wrong key", i - 1);
    if (err)
        pfs_volume_key_wipe(key);
    else if (slot_out)
        *slot_out = i - 1;
    return err;
}

int pfs_keyring_replace(struct pfs_keyring *ring, unsigned slot, const struct pfs_volume_key *key,
                        const struct pfs_key_secret *secret, const struct pfs_kek_cost *cost)
{
    unsigned char id[PFS_VOLUME_KEY_ID_BYTES];
    struct pfs_key_slot made;
    int err = has_slot(ring, slot);

    if (!err)
        err = agree(ring, key, id);
    if (!err)
        err = make_slot(key, id, secret, cost, &made);
    if (!err)
        ring->slots[slot] = made;
    return err;
}

void pfs_key_slot_id(const struct pfs_key_slot *slot, char text[PFS_KEY_SLOT_ID_TEXT])
{
    snprintf(text, PFS_KEY_SLOT_ID_TEXT, "%02x%02x%02x%02x", slot->salt[0], slot->salt[1],
             slot->salt[2], slot->salt[3]);
}

int pfs_keyring_remove(struct pfs_keyring *ring, unsigned slot)
{
    int err = has_slot(ring, slot);

    if (err)
        return err;
    if (ring->n == 1)
        return pfs_fail(PFS_EPERM, "it is the key ring's last slot: without it the volume could "
                                   "never be read again");
    ring->n--;
    memmove(&ring->slots[slot], &ring->slots[slot + 1], (ring->n - slot) * sizeof(ring->slots[0]));
    return 0;
}
