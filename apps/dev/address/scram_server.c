#include "apps/dev/address/scram_server.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/path.h"

#define KEY_BYTES    SHA256_DIGEST_LENGTH
#define KEY_TEXT_LEN 44 /* in base64 */

struct key {
    unsigned char bytes[KEY_BYTES + 1]; /* decoding also writes the padding */
};

/* The parts of SCRAM-SHA-256$ITERATIONS:SALT$STORED_KEY:SERVER_KEY. */
struct verifier_parts {
    char iterations[8], salt[KEY_TEXT_LEN + 1], stored[KEY_TEXT_LEN + 1], server[KEY_TEXT_LEN + 1];
};

static bool split(const struct pfs_pg_verifier *v, struct verifier_parts *out)
{
    return sscanf(v->s, "SCRAM-SHA-256$%7[0-9]:%44[^$]$%44[^:]:%44s", out->iterations, out->salt,
                  out->stored, out->server) == 4;
}

static bool decode(const char *text, struct key *out)
{
    return strlen(text) == KEY_TEXT_LEN &&
           EVP_DecodeBlock(out->bytes, (const unsigned char *)text, KEY_TEXT_LEN) == KEY_BYTES + 1;
}

static bool sign(const struct key *key, const char *text, struct key *out)
{
    return HMAC(EVP_sha256(), key->bytes, KEY_BYTES, (const unsigned char *)text, strlen(text),
                out->bytes, NULL) != NULL;
}

bool pfs_scram_verifier_like(const struct pfs_pg_verifier *like, const char *password,
                             struct pfs_pg_verifier *out)
{
    struct key salt, salted, client, stored, server;
    struct verifier_parts v;

    if (!split(like, &v))
        return false;
    const int salt_len = (int)strcspn(v.salt, "=") * 3 / 4;

    if (EVP_DecodeBlock(salt.bytes, (unsigned char *)v.salt, (int)strlen(v.salt)) < salt_len)
        return false;
    if (PKCS5_PBKDF2_HMAC(password, -1, salt.bytes, salt_len, atoi(v.iterations), EVP_sha256(),
                          KEY_BYTES, salted.bytes) != 1)
        return false;
    if (!sign(&salted, "Client Key", &client) || !sign(&salted, "Server Key", &server))
        return false;
    if (!SHA256(client.bytes, KEY_BYTES, stored.bytes))
        return false;
    EVP_EncodeBlock((unsigned char *)v.stored, stored.bytes, KEY_BYTES);
    EVP_EncodeBlock((unsigned char *)v.server, server.bytes, KEY_BYTES);
    snprintf(out->s, sizeof(out->s), "SCRAM-SHA-256$%s:%s$%s:%s", v.iterations, v.salt, v.stored,
             v.server);
    return true;
}

bool pfs_scram_challenge(struct pfs_scram *s, const char *message, const char *nonce)
{
    const char *theirs = strstr(message, ",r=");
    const bool is_unbound = strncmp(message, "n,,", 3) == 0 || strncmp(message, "y,,", 3) == 0;
    struct verifier_parts v;

    if (!is_unbound || !theirs || strlen(message) >= sizeof(s->greeting) ||
        !split(&s->verifier, &v))
        return false;
    theirs += strlen(",r=");
    snprintf(s->greeting, sizeof(s->greeting), "%s", message + strlen("n,,"));
    snprintf(s->answer, sizeof(s->answer), "r=%.*s%.64s,s=%s,i=%s", (int)strcspn(theirs, ","),
             theirs, nonce, v.salt, v.iterations);
    return true;
}

/* The proof covers all that was said, with our nonce, so no other part needs a check. */
bool pfs_scram_check(struct pfs_scram *s, const char *message)
{
    const char *tail = strstr(message, ",p=");
    struct key stored, server, client, signature, hashed;
    unsigned char text[KEY_TEXT_LEN + 1];
    struct verifier_parts v;

    if (!tail || strlen(message) >= PFS_SCRAM_MESSAGE_MAX || !split(&s->verifier, &v))
        return false;
    if (!decode(tail + strlen(",p="), &client) || !decode(v.stored, &stored) ||
        !decode(v.server, &server))
        return false;
    const struct pfs_path said =
        pfs_path("%s,%s,%.*s", s->greeting, s->answer, (int)(tail - message), message);

    if (!sign(&stored, said.s, &signature))
        return false;
    for (unsigned i = 0; i < KEY_BYTES; i++)
        client.bytes[i] ^= signature.bytes[i];
    if (!SHA256(client.bytes, KEY_BYTES, hashed.bytes) ||
        CRYPTO_memcmp(hashed.bytes, stored.bytes, KEY_BYTES) != 0)
        return false;
    if (!sign(&server, said.s, &signature))
        return false;
    EVP_EncodeBlock(text, signature.bytes, KEY_BYTES);
    snprintf(s->answer, sizeof(s->answer), "v=%s", (char *)text);
    return true;
}
