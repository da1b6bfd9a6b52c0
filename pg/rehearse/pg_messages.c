#include "pg/rehearse/pg_messages.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdarg.h>
#include <string.h>
#include <sys/socket.h>

#include "pg/cluster/sql_raw.h"

#define HEAD_BYTES 5
#define READ_BYTES 65536
#define QUEUE_MAX  (((size_t)1 << 30) + (1 << 20)) /* Postgres takes no longer message */

void pfs_pg_peer_init(struct pfs_pg_peer *p, int fd, struct pfs_pg_session *session)
{
    *p = (struct pfs_pg_peer){.fd = fd, .session = session};
    pfs_buf_init(&p->in, QUEUE_MAX);
    pfs_buf_init(&p->out, QUEUE_MAX);
}

void pfs_pg_peer_release(struct pfs_pg_peer *p)
{
    pfs_buf_release(&p->in);
    pfs_buf_release(&p->out);
}

uint32_t pfs_pg_number_at(const void *bytes)
{
    uint32_t number;

    memcpy(&number, bytes, sizeof(number));
    return ntohl(number);
}

/* --- receiving -------------------------------------------------------------------------------- */

bool pfs_pg_peer_receive(struct pfs_pg_peer *p)
{
    struct pfs_buf *in = &p->in;
    ssize_t n;

    if (p->taken > 0)
        memmove(in->data, in->data + p->taken, in->len - p->taken);
    in->len -= p->taken;
    p->taken = 0;
    if (p->has_ended || pfs_buf_reserve(in, READ_BYTES)) {
        p->has_ended = true;
        return false;
    }
    n = p->session ? pfs_pg_raw_receive(p->session, in->data + in->len, READ_BYTES)
                   : recv(p->fd, in->data + in->len, READ_BYTES, 0);
    if (n > 0)
        in->len += (size_t)n;
    else if (n == 0 || errno != EAGAIN)
        p->has_ended = true;
    return n > 0;
}

bool pfs_pg_peer_take(struct pfs_pg_peer *p, struct pfs_pg_message *out)
{
    const size_t left = p->in.len - p->taken;

    if (left < HEAD_BYTES)
        return false;
    const char *head = (const char *)p->in.data + p->taken;
    const size_t len = (size_t)pfs_pg_number_at(head + 1) + 1;

    p->has_ended |= len < HEAD_BYTES;
    if (len < HEAD_BYTES || len > left)
        return false;
    *out = (struct pfs_pg_message){*head, head + HEAD_BYTES, len - HEAD_BYTES};
    p->taken += len;
    return true;
}

/* NULL: there is none. */
static const char *string_at(const struct pfs_pg_message *m, size_t at)
{
    return at < m->len && memchr(m->body + at, 0, m->len - at) ? m->body + at : NULL;
}

const char *pfs_pg_message_string(const struct pfs_pg_message *m, unsigned number)
{
    const char *text;

    for (size_t at = 0; (text = string_at(m, at)); at += strlen(text) + 1)
        if (number-- == 0)
            return text;
    return "";
}

const char *pfs_pg_message_field(const struct pfs_pg_message *m, char code)
{
    const char *text;

    for (size_t at = 0; (text = string_at(m, at)); at += strlen(text) + 1)
        if (*text == code)
            return text + 1;
    return "";
}

/* --- sending ---------------------------------------------------------------------------------- */

/* The other side must not get what follows a gap. */
static void add(struct pfs_pg_peer *p, const void *bytes, size_t len)
{
    if (len > 0 && pfs_buf_add(&p->out, bytes, len))
        (void)shutdown(p->fd, SHUT_RDWR);
}

static void add_head(struct pfs_pg_peer *p, char type, size_t body_len)
{
    const uint32_t len = htonl((uint32_t)body_len + sizeof(len));

    add(p, &type, 1);
    add(p, &len, sizeof(len));
}

void pfs_pg_peer_put(struct pfs_pg_peer *p, char type, const void *body, size_t len)
{
    add_head(p, type, len);
    add(p, body, len);
}

void pfs_pg_peer_say(struct pfs_pg_peer *p, char type, const char *fields, ...)
{
    const size_t begin = p->out.len;
    uint32_t number;
    va_list args;

    add_head(p, type, 0);
    va_start(args, fields);
    for (; *fields; fields++) {
        if (*fields == 's') {
            const char *text = va_arg(args, const char *);

            add(p, text, strlen(text) + 1);
        } else {
            const size_t len = *fields == 'i' ? 4 : *fields == 'h' ? 2 : 1;

            number = htonl(va_arg(args, unsigned));
            add(p, (char *)&number + sizeof(number) - len, len);
        }
    }
    va_end(args);
    number = htonl((uint32_t)(p->out.len - begin - 1));
    if (p->out.len >= begin + HEAD_BYTES)
        memcpy(p->out.data + begin + 1, &number, sizeof(number));
}

bool pfs_pg_peer_send(struct pfs_pg_peer *p)
{
    while (p->sent < p->out.len) {
        const unsigned char *bytes = p->out.data + p->sent;
        const size_t len = p->out.len - p->sent;
        const ssize_t n = p->session ? pfs_pg_raw_send(p->session, bytes, len)
                                     : send(p->fd, bytes, len, MSG_NOSIGNAL);

        if (n < 0 && errno == EAGAIN)
            return false;
        p->sent += n > 0 ? (size_t)n : len;
    }
    p->sent = p->out.len = 0;
    return true;
}
