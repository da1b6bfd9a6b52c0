#include "apps/dev/address/backend_client.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/beneath.h"
#include "base/buf.h"
#include "base/clock.h"
#include "pg/wire/message_decode.h"
#include "pg/wire/relay.h"

#define POLL_MS 20 /* for is_abandoned */

void pfs_backend_init(struct pfs_backend *b, int fd, unsigned timeout_s)
{
    *b = (struct pfs_backend){.deadline_ns = pfs_mono_ns() + timeout_s * PFS_NS_PER_S};
    pfs_pg_link_init(&b->link, -1);
    b->link.server.fd = fd;
}

static void forget_answer(struct pfs_backend *b)
{
    pfs_text_list_release(&b->values);
    pfs_conn_buf_free(&b->parameters);
    pfs_conn_buf_free(&b->columns);
    *b->sqlstate = '\0';
}

void pfs_backend_release(struct pfs_backend *b)
{
    pfs_close_quietly(b->link.server.fd);
    pfs_pg_link_release(&b->link);
    pfs_pg_link_init(&b->link, -1);
    pfs_conn_buf_free(&b->for_client);
    pfs_conn_buf_free(&b->key);
    forget_answer(b);
}

void pfs_backend_dial(struct pfs_backend *b, const struct sockaddr_un *to)
{
    pfs_backend_release(b);
    b->is_broken = !pfs_pg_link_dial(&b->link, to, sizeof(*to));
}

/* The first error is the cause. */
static void note_error(struct pfs_backend *b, const char *sqlstate, const char *text)
{
    if (*b->sqlstate)
        return;
    snprintf(b->sqlstate, sizeof(b->sqlstate), "%s", sqlstate);
    snprintf(b->error, sizeof(b->error), "%s", text);
}

static bool keep_value(struct pfs_backend *b, const struct pfs_pg_message *m)
{
    size_t len = 0;
    const char *value = pfs_pg_decode_data_row(m, &len);
    char *text = value ? pfs_text_of(value, len) : strdup("");
    const bool is_kept = text && pfs_text_list_add(&b->values, text) == 0;

    free(text);
    return is_kept;
}

/* False: the connection can't go on. */
static bool take_message(struct pfs_backend *b, const struct pfs_pg_message *m)
{
    const bool is_for_client = b->is_greeting || m->type == PFS_BE_PARAMETER_STATUS ||
                               m->type == PFS_BE_NOTIFICATION_RESPONSE;

    if (is_for_client &&
        !pfs_conn_buf_put(&b->for_client, m->body - PFS_PG_HEADER_BYTES, pfs_pg_message_size(m)))
        return false;
    switch (m->type) {
    case PFS_BE_AUTHENTICATION:
        if (m->len == sizeof(uint32_t) && pfs_pg_get32(m->body) == PFS_AUTHENTICATION_OK)
            return true;
        note_error(b, PFS_SQLSTATE_INVALID_AUTHORIZATION,
                   "pagefs dev: pg_hba.conf doesn't let the address log in as this role");
        return false;
    case PFS_BE_ERROR_RESPONSE:
        note_error(b, pfs_pg_decode_error_field(m, PFS_PG_FIELD_SQLSTATE),
                   pfs_pg_decode_error_field(m, PFS_PG_FIELD_MESSAGE));
        return true;
    case PFS_BE_BACKEND_KEY_DATA:
        return pfs_conn_buf_put(&b->key, m->body, m->len);
    case PFS_BE_PARAMETER_DESCRIPTION:
        return pfs_conn_buf_put(&b->parameters, m->body, m->len);
    case PFS_BE_ROW_DESCRIPTION:
        return pfs_conn_buf_put(&b->columns, m->body, m->len);
    case PFS_BE_DATA_ROW:
        return keep_value(b, m);
    default:
        return true;
    }
}

static bool next_message(struct pfs_backend *b, struct pfs_pg_message *m)
{
    while (!pfs_pg_end_take(&b->link.server, m)) {
        if (b->link.server.at_eof || b->is_abandoned || pfs_mono_ns() > b->deadline_ns)
            return false;
        if (!pfs_pg_link_transfer(&b->link, false))
            (void)pfs_pg_link_wait(&b->link, false, POLL_MS);
    }
    return true;
}

bool pfs_backend_await(struct pfs_backend *b)
{
    struct pfs_pg_message m = {0};

    forget_answer(b);
    while (!b->is_broken && m.type != PFS_BE_READY_FOR_QUERY)
        b->is_broken = !next_message(b, &m) || !take_message(b, &m);
    if (b->is_broken)
        note_error(b, PFS_SQLSTATE_CANNOT_CONNECT_NOW,
                   "pagefs dev: the server doesn't answer: try again");
    return !*b->sqlstate;
}

bool pfs_backend_query(struct pfs_backend *b, const char *fmt, ...)
{
    va_list args;
    char *sql;

    va_start(args, fmt);
    if (vasprintf(&sql, fmt, args) >= 0) {
        pfs_pg_send_query(&b->link.server, sql);
        free(sql);
    } else {
        b->is_broken = true;
    }
    va_end(args);
    return pfs_backend_await(b);
}
