#include "pg/sql/passwords.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "base/hex.h"
#include "base/path.h"

#define ITERATIONS 4096 /* as in Postgres */
#define KEY_BYTES  SHA256_DIGEST_LENGTH

static void spell(const unsigned char *bits, struct pfs_pg_password *out)
{
    for (size_t i = 0; i < sizeof(out->s) / 2; i++)
        snprintf(out->s + 2 * i, 3, "%02x", bits[i]);
}

int pfs_pg_password_make(struct pfs_pg_password *out)
{
    unsigned char bits[sizeof(out->s) / 2];

    if (RAND_bytes(bits, sizeof(bits)) != 1)
        return pfs_fail(PFS_EIO, "can't get random numbers for a password");
    spell(bits, out);
    return 0;
}

int pfs_pg_password_mix(struct pfs_pg_password *password, const char *secret)
{
    unsigned char bits[KEY_BYTES];

    if (!HMAC(EVP_sha256(), secret, (int)strlen(secret), (const unsigned char *)password->s,
              strlen(password->s), bits, NULL))
        return pfs_fail(PFS_EIO, "OpenSSL can't hash a password");
    spell(bits, password);
    return 0;
}

static bool derive(const unsigned char *salted, const char *name, unsigned char *key)
{
    return HMAC(EVP_sha256(), salted, KEY_BYTES, (const unsigned char *)name, strlen(name), key,
                NULL) != NULL;
}

int pfs_pg_password_verifier(const char *password, struct pfs_pg_verifier *out)
{
    unsigned char salt[PFS_PG_SALT_BYTES];

    if (RAND_bytes(salt, sizeof(salt)) != 1)
        return pfs_fail(PFS_EIO, "can't get random numbers for a password");
    return pfs_pg_password_verifier_with(password, salt, out);
}

int pfs_pg_password_verifier_with(const char *password, const void *salt,
                                  struct pfs_pg_verifier *out)
{
    unsigned char salted[KEY_BYTES], client[KEY_BYTES], stored[KEY_BYTES];
    unsigned char server[KEY_BYTES], salt_text[25], stored_text[45], server_text[45];

    if (PKCS5_PBKDF2_HMAC(password, -1, salt, PFS_PG_SALT_BYTES, ITERATIONS, EVP_sha256(),
                          KEY_BYTES, salted) != 1 ||
        !derive(salted, "Client Key", client) || !derive(salted, "Server Key", server) ||
        !SHA256(client, KEY_BYTES, stored))
        return pfs_fail(PFS_EIO, "OpenSSL can't hash a password");
    EVP_EncodeBlock(salt_text, salt, PFS_PG_SALT_BYTES);
    EVP_EncodeBlock(stored_text, stored, KEY_BYTES);
    EVP_EncodeBlock(server_text, server, KEY_BYTES);
    snprintf(out->s, sizeof(out->s), "SCRAM-SHA-256$%d:%s$%s:%s", ITERATIONS, (char *)salt_text,
             (char *)stored_text, (char *)server_text);
    return 0;
}

bool pfs_pg_password_md5(const char *first, const char *second, struct pfs_pg_verifier *out)
{
    const struct pfs_path text = pfs_path("%s%s", first, second);
    unsigned char hash[EVP_MAX_MD_SIZE];
    unsigned len;

    if (EVP_Digest(text.s, strlen(text.s), hash, &len, EVP_md5(), NULL) != 1)
        return false;
    strcpy(out->s, PFS_PG_MD5_PREFIX);
    pfs_hex_encode(hash, len, out->s + strlen(PFS_PG_MD5_PREFIX));
    return true;
}
