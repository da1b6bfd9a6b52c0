#include "apps/dev/address/password_check.h"

#include <openssl/rand.h>
#include <stdio.h>

#include "base/child.h"
#include "base/hex.h"
#include "base/path.h"
#include "pg/wire/message_decode.h"

#define MECHANISM "SCRAM-SHA-256"

/* The name comes from a stranger, so it is passed in hexadecimal. */
#define PASSWORD_SQL                                                                               \
    "select rolpassword from pg_authid where coalesce(rolvaliduntil >= now(), true) "              \
    "and encode(namesend(rolname), 'hex') = '%s'"

static bool log_in(struct pfs_backend *b, const struct sockaddr_un *server, const char *superuser,
                   const char *database)
{
    pfs_backend_dial(b, server);
    pfs_pg_send_startup(&b->link.server,
                        PFS_ARGS("user", superuser, "database", database, "application_name",
                                 "pagefs", "search_path", "", "client_encoding", "SQL_ASCII",
                                 "role", "none", "statement_timeout", "0", "log_statement",
                                 "none"));
    return pfs_backend_await(b);
}

bool pfs_password_look_up(struct pfs_password_check *p, struct pfs_backend *b,
                          const struct sockaddr_un *server, const char *superuser)
{
    char name[2 * sizeof(p->role)];

    /* A session in template1 makes CREATE DATABASE wait, so that is the second choice. */
    if (!log_in(b, server, superuser, "postgres") && !log_in(b, server, superuser, "template1"))
        return false;
    pfs_hex_encode((const unsigned char *)p->role, strlen(p->role), name);
    if (!pfs_backend_query(b, PASSWORD_SQL, name))
        return false;
    snprintf(p->own.s, sizeof(p->own.s), "%s", pfs_text_list_at(&b->values, 0));
    return true;
}

/* --- MD5 -------------------------------------------------------------------------------------- */

/* It has no zero byte, so it can be handled as text. */
static bool make_md5_salt(struct pfs_password_check *p)
{
    while (strlen(p->md5_salt) < sizeof(p->md5_salt) - 1)
        if (RAND_bytes((unsigned char *)p->md5_salt, sizeof(p->md5_salt) - 1) != 1)
            return false;
    return true;
}

/* --- the exchange ----------------------------------------------------------------------------- */

bool pfs_password_derive(struct pfs_password_check *p, struct pfs_pg_password secret)
{
    if (pfs_pg_password_mix(&secret, p->role) || pfs_pg_password_make(&p->nonce))
        return false;
    if (strncmp(p->own.s, PFS_PG_MD5_PREFIX, strlen(PFS_PG_MD5_PREFIX)) == 0)
        return make_md5_salt(p) && pfs_pg_password_md5(secret.s, p->role, &p->derived);
    if (pfs_scram_verifier_like(&p->own, secret.s, &p->derived))
        return true;
    return pfs_pg_password_verifier(secret.s, &p->derived) == 0;
}

void pfs_password_ask(const struct pfs_password_check *p, struct pfs_pg_end *client)
{
    if (*p->md5_salt)
        pfs_pg_send_authentication(client, PFS_AUTHENTICATION_MD5_PASSWORD, p->md5_salt);
    else
        pfs_pg_send_authentication(client, PFS_AUTHENTICATION_SASL, MECHANISM);
}

static enum pfs_password_result challenge(struct pfs_password_check *p,
                                          const struct pfs_pg_message *m, struct pfs_pg_end *client)
{
    size_t len;
    const char *data = pfs_pg_decode_sasl_initial_response(m, MECHANISM, &len);

    p->scram.verifier = p->derived;
    if (!data || !pfs_scram_challenge(&p->scram, pfs_path("%.*s", (int)len, data).s, p->nonce.s))
        return PFS_PASSWORD_MALFORMED;
    p->is_challenged = true;
    pfs_pg_send_authentication(client, PFS_AUTHENTICATION_SASL_CONTINUE, p->scram.answer);
    return PFS_PASSWORD_PENDING;
}

static bool proves(struct pfs_password_check *p, const struct pfs_pg_message *m,
                   const struct pfs_pg_verifier *verifier)
{
    struct pfs_pg_verifier expected;

    if (*p->md5_salt)
        return pfs_pg_password_md5(verifier->s + strlen(PFS_PG_MD5_PREFIX), p->md5_salt,
                                   &expected) &&
               pfs_pg_message_has_password(m, expected.s);
    p->scram.verifier = *verifier;
    return pfs_scram_check(&p->scram, pfs_path("%.*s", (int)m->len, m->body).s);
}

enum pfs_password_result pfs_password_take(struct pfs_password_check *p, struct pfs_conn_buf *in,
                                           struct pfs_pg_end *client)
{
    const size_t got = pfs_conn_buf_len(in);
    struct pfs_pg_message m;

    if (got < PFS_PG_HEADER_BYTES)
        return PFS_PASSWORD_PENDING;
    const enum pfs_pg_frame_result result = pfs_pg_frame(in->data + in->begin, got, &m);
    const size_t size = pfs_pg_message_size(&m);
    const bool is_response = result != PFS_FRAME_INVALID && m.type == PFS_FE_SASL_RESPONSE;

    /* The client has to wait for our answer, so nothing may follow its message. */
    if (!is_response || got > size || size >= PFS_SCRAM_MESSAGE_MAX)
        return PFS_PASSWORD_MALFORMED;
    if (result != PFS_FRAME_COMPLETE)
        return PFS_PASSWORD_PENDING;
    pfs_conn_buf_drop(in, size);
    if (!*p->md5_salt && !p->is_challenged)
        return challenge(p, &m, client);
    if (!proves(p, &m, &p->own) && !proves(p, &m, &p->derived))
        return PFS_PASSWORD_WRONG;
    if (p->is_challenged)
        pfs_pg_send_authentication(client, PFS_AUTHENTICATION_SASL_FINAL, p->scram.answer);
    return PFS_PASSWORD_RIGHT;
}
