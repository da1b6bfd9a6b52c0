#include "pg/wire/message_decode.h"

#include <assert.h>
#include <openssl/crypto.h>

/* The string at *offset in the body. Moves the offset past it. */
static const char *next_string(const struct pfs_pg_message *m, size_t *offset)
{
    const char *text = m->body + *offset;

    assert(*offset <= m->len);
    if (!memchr(text, '\0', m->len - *offset))
        return "";
    *offset += strlen(text) + 1;
    return text;
}

static const char *first_string(const struct pfs_pg_message *m)
{
    size_t offset = 0;

    return next_string(m, &offset);
}

static const char *second_string(const struct pfs_pg_message *m)
{
    size_t offset = 0;

    (void)next_string(m, &offset);
    return next_string(m, &offset);
}

/* --- from a client ---------------------------------------------------------------------------- */

const char *pfs_pg_decode_query(const struct pfs_pg_message *m)
{
    assert(m->type == PFS_FE_QUERY);
    return first_string(m);
}

struct pfs_pg_parse pfs_pg_decode_parse(const struct pfs_pg_message *m)
{
    assert(m->type == PFS_FE_PARSE);
    return (struct pfs_pg_parse){.statement = first_string(m), .sql = second_string(m)};
}

struct pfs_pg_bind pfs_pg_decode_bind(const struct pfs_pg_message *m)
{
    assert(m->type == PFS_FE_BIND);
    return (struct pfs_pg_bind){.portal = first_string(m), .statement = second_string(m)};
}

/* One byte for the kind, and then the name. */
struct pfs_pg_close pfs_pg_decode_close(const struct pfs_pg_message *m)
{
    const char *body = first_string(m);

    assert(m->type == PFS_FE_CLOSE);
    return (struct pfs_pg_close){(enum pfs_pg_target_kind)body[0], body[0] ? body + 1 : NULL};
}

const char *pfs_pg_decode_execute(const struct pfs_pg_message *m)
{
    assert(m->type == PFS_FE_EXECUTE);
    return first_string(m);
}

bool pfs_pg_message_has_password(const struct pfs_pg_message *m, const char *password)
{
    if (m->type != PFS_FE_PASSWORD_MESSAGE || m->len != strlen(password) + 1)
        return false;
    return CRYPTO_memcmp(m->body, password, m->len) == 0;
}

/* The mechanism's name, the data's length as u32, and the data, which fills the rest. */
const char *pfs_pg_decode_sasl_initial_response(const struct pfs_pg_message *m,
                                                const char *mechanism, size_t *len)
{
    const size_t data_at = strlen(mechanism) + 1 + sizeof(uint32_t);

    assert(m->type == PFS_FE_SASL_RESPONSE);
    if (m->len < data_at || strcmp(first_string(m), mechanism) != 0)
        return NULL;
    *len = m->len - data_at;
    return m->body + data_at;
}

/* --- from a server ---------------------------------------------------------------------------- */

const char *pfs_pg_decode_command_complete(const struct pfs_pg_message *m)
{
    assert(m->type == PFS_BE_COMMAND_COMPLETE);
    return first_string(m);
}

const char *pfs_pg_decode_parameter_status(const struct pfs_pg_message *m, const char *name)
{
    assert(m->type == PFS_BE_PARAMETER_STATUS);
    return strcmp(first_string(m), name) == 0 ? second_string(m) : NULL;
}

void pfs_pg_decode_ready_for_query(const struct pfs_pg_message *m,
                                   enum pfs_pg_transaction_status *status)
{
    assert(m->type == PFS_BE_READY_FOR_QUERY);
    if (m->len > 0)
        *status = (enum pfs_pg_transaction_status)m->body[0];
}

/* The number of values as u16, and then each with its length as u32, which is -1 for null. */
const char *pfs_pg_decode_data_row(const struct pfs_pg_message *m, size_t *len)
{
    const size_t length_at = sizeof(uint16_t), value_at = length_at + sizeof(uint32_t);

    assert(m->type == PFS_BE_DATA_ROW);
    if (m->len < value_at)
        return NULL;
    *len = pfs_pg_get32(m->body + length_at);
    return *len <= m->len - value_at ? m->body + value_at : NULL;
}

const char *pfs_pg_decode_error_field(const struct pfs_pg_message *m, enum pfs_pg_error_field field)
{
    size_t offset = 0;

    assert(m->type == PFS_BE_ERROR_RESPONSE);
    for (const char *text = next_string(m, &offset); *text; text = next_string(m, &offset))
        if (text[0] == (char)field)
            return text + 1;
    return "";
}
