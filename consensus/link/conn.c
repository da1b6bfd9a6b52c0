#include "consensus/link/conn.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/bytes.h"
#include "consensus/link/conn_impl.h"

/* Ciphertext is read onto the stack, at most this many times per call. */
#define TLS_READ  ((size_t)64 << 10)
#define TLS_READS (PFS_CONN_READ / TLS_READ)
#define TIDY_MS   2000

/* --- creation and end ------------------------------------------------------------------------- */

struct pfs_conn *pfs_conn_make(int fd, struct pfs_tls *tls, const char *host,
                               const struct pfs_greeting *own)
{
    struct pfs_conn *c = calloc(1, sizeof(*c));

    if (!c)
        return NULL;
    c->fd = fd;
    c->own = *own;
    c->accepted = !host;
    if (tls && !pfs_tls_begin(&c->tls, tls, host, &c->out)) {
        free(c);
        return NULL;
    }
    return c;
}

int pfs_conn_connect(const char *address, struct pfs_tls *tls, const struct pfs_greeting *own,
                     struct pfs_conn **out)
{
    char host[PFS_HOST_MAX], port[8];
    struct pfs_dial dial;
    struct pfs_conn *c;
    int err = pfs_address_split(address, host, port);

    if (!err)
        err = pfs_dial_begin(address, &dial);
    if (err)
        return err;
    c = pfs_conn_make(dial.fd, tls, host, own);
    if (!c) {
        close(dial.fd);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    c->dial = dial;
    snprintf(c->peer, sizeof(c->peer), "%s", address);
    *out = c;
    return 0;
}

int pfs_conn_accept(int fd, struct pfs_tls *tls, const struct pfs_greeting *own,
                    struct pfs_conn **out)
{
    struct pfs_conn *c = pfs_conn_make(fd, tls, NULL, own);

    if (!c)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_address_tune(fd);
    pfs_address_print(fd, true, c->peer, sizeof(c->peer));
    pfs_conn_begin(c);
    *out = c;
    return 0;
}

void pfs_conn_own_user(struct pfs_conn *c)
{
    c->own_user = true;
}

void pfs_conn_free(struct pfs_conn *c)
{
    if (!c)
        return;
    pfs_tls_end(&c->tls);
    if (c->fd >= 0)
        close(c->fd);
    if (c->channel)
        pfs_channel_close(c->channel);
    pfs_conn_buf_free(&c->in);
    pfs_conn_buf_free(&c->out);
    pfs_packer_free(&c->packer);
    pfs_packer_free(&c->storage.unpacker);
    free(c);
}

void pfs_conn_fail(struct pfs_conn *c, const char *fmt, ...)
{
    va_list args;

    if (c->state == PFS_CONN_CLOSED)
        return;
    va_start(args, fmt);
    vsnprintf(c->why, sizeof(c->why), fmt, args);
    va_end(args);
    c->state = PFS_CONN_CLOSED;
    c->closing = false;
    pfs_conn_flush(c); /* TLS may have an alert to send, a greeting a refusal */
}

void pfs_conn_fail_errno(struct pfs_conn *c, int errnum)
{
    c->reset |= c->state != PFS_CONN_CLOSED;
    pfs_conn_fail(c, "%s", strerror(errnum));
}

/* --- steps ------------------------------------------------------------------------------------ */

static void connect_further(struct pfs_conn *c, uint64_t now_ms)
{
    int is = pfs_dial_step(&c->dial, now_ms);

    if (is < 0)
        pfs_conn_fail(c, "%s", pfs_err_message());
    else if (is == 1)
        pfs_conn_begin(c);
}

/* Returns the number of bytes received; 0: none now, or none ever again. */
static size_t read_some(struct pfs_conn *c, void *buf, size_t max)
{
    ssize_t n;

    do
        n = recv(c->fd, buf, max, MSG_DONTWAIT);
    while (n < 0 && errno == EINTR);
    if (n == 0)
        pfs_conn_input_end(c);
    else if (n < 0 && errno != EAGAIN)
        pfs_conn_fail_errno(c, errno);
    return n < 0 ? 0 : (size_t)n;
}

static void read_plain(struct pfs_conn *c)
{
    size_t space_left = pfs_conn_input_space(c), n;

    if (space_left == 0)
        return;
    n = read_some(c, c->in.data + c->in.end, space_left);
    if (n > 0)
        pfs_conn_input(c, n);
}

static void read_tls(struct pfs_conn *c)
{
    unsigned char raw[TLS_READ];

    /* If a peer sends requests faster than it takes answers, buffer no more than without TLS. */
    if (c->phase == PFS_PHASE_TALK && pfs_conn_input_space(c) == 0)
        return;
    for (unsigned i = 0; i < TLS_READS && c->state != PFS_CONN_CLOSED && !c->ended; i++) {
        size_t n = read_some(c, raw, sizeof(raw));

        if (n > 0)
            pfs_conn_input_tls(c, raw, n);
        if (n < sizeof(raw))
            break;
    }
}

static void check_time(struct pfs_conn *c, uint64_t now_ms)
{
    static const char *const wanted[] = {"no connection", "no end of the TLS handshake",
                                         "no greeting", "the report was not taken"};
    unsigned limit_ms = c->closing ? PFS_CONN_REPORT_MS : PFS_CONN_GREETING_MS;

    if (c->state == PFS_CONN_CLOSED || (c->state == PFS_CONN_OPEN && !c->closing))
        return;
    if (c->deadline_ms == 0)
        c->deadline_ms = now_ms + limit_ms;
    if (now_ms >= c->deadline_ms)
        pfs_conn_fail(c, "%s within %u s", wanted[c->phase], limit_ms / 1000);
}

static void tidy(struct pfs_conn *c, uint64_t now_ms)
{
    if (now_ms - c->tidied_ms < TIDY_MS)
        return;
    c->tidied_ms = now_ms;
    pfs_conn_buf_tidy(&c->in);
    pfs_conn_buf_tidy(&c->out);
    if (!c->packed)
        pfs_packer_free(&c->packer);
    if (!c->unpacked)
        pfs_packer_free(&c->storage.unpacker);
    c->packed = c->unpacked = false;
}

void pfs_conn_step(struct pfs_conn *c, uint64_t now_ms)
{
    check_time(c, now_ms);
    if (c->state != PFS_CONN_CLOSED && c->phase == PFS_PHASE_TCP)
        connect_further(c, now_ms);
    if (c->state == PFS_CONN_CLOSED || c->phase == PFS_PHASE_TCP)
        return;
    pfs_conn_buf_drop(&c->in, c->taken);
    c->taken = 0;
    tidy(c, now_ms);
    pfs_conn_flush(c);
    if (c->state == PFS_CONN_CLOSED || c->ended || pfs_conn_paused(c))
        return;
    if (c->channel)
        pfs_conn_input_channel(c);
    else if (c->tls.ssl)
        read_tls(c);
    else
        read_plain(c);
    if (c->state != PFS_CONN_CLOSED && !c->full)
        pfs_conn_flush(c); /* the input may have caused an answer */
}

uint32_t pfs_conn_events(const struct pfs_conn *c)
{
    if (c->state == PFS_CONN_CLOSED)
        return 0;
    if (c->phase == PFS_PHASE_TCP)
        return EPOLLOUT;
    return (c->ended || pfs_conn_paused(c) ? 0 : EPOLLIN) |
           (pfs_conn_buf_len(&c->out) > 0 ? EPOLLOUT : 0);
}

bool pfs_conn_is_ready(const struct pfs_conn *c, uint32_t events)
{
    return c->channel && pfs_channel_is_ready(c->channel, events);
}

static bool has_spare_memory(const struct pfs_conn_buf *b)
{
    return pfs_conn_buf_len(b) == 0 && b->cap > PFS_CONN_BUF_KEEP;
}

uint64_t pfs_conn_due_ms(const struct pfs_conn *c)
{
    if (c->state == PFS_CONN_CLOSED)
        return UINT64_MAX;
    if (c->phase == PFS_PHASE_TCP && c->dial.at + 1 < c->dial.n)
        return pfs_min64(c->deadline_ms, c->dial.next_ms);
    if (c->state == PFS_CONN_CONNECTING || c->closing)
        return c->deadline_ms;
    if (has_spare_memory(&c->in) || has_spare_memory(&c->out) || c->packer.cctx ||
        c->storage.unpacker.dctx)
        return c->tidied_ms + TIDY_MS;
    return UINT64_MAX;
}

/* --- properties ------------------------------------------------------------------------------- */

int pfs_conn_fd(const struct pfs_conn *c)
{
    return c->fd;
}

enum pfs_conn_state pfs_conn_state(const struct pfs_conn *c)
{
    return c->state;
}

enum pfs_reason pfs_conn_reason(const struct pfs_conn *c)
{
    return c->is_wrong_program ? PFS_REASON_NOT_A_PAGESERVER : PFS_REASON_NONE;
}

const char *pfs_conn_why(const struct pfs_conn *c)
{
    return c->why;
}

bool pfs_conn_was_hung_up(const struct pfs_conn *c)
{
    return c->state == PFS_CONN_CLOSED && (c->ended || c->reset);
}

bool pfs_conn_is_unanswered(const struct pfs_conn *c)
{
    return c->state == PFS_CONN_CONNECTING && c->phase == PFS_PHASE_TCP &&
           c->dial.at + 1 >= c->dial.n;
}

const char *pfs_conn_peer(const struct pfs_conn *c)
{
    return c->peer;
}

const struct pfs_greeting *pfs_conn_greeting(const struct pfs_conn *c)
{
    return &c->greeting;
}

const struct pfs_rights *pfs_conn_rights(const struct pfs_conn *c)
{
    return &c->rights;
}

size_t pfs_conn_queued(const struct pfs_conn *c)
{
    return pfs_conn_buf_len(&c->out);
}

void pfs_conn_counted(const struct pfs_conn *c, uint64_t *in_out, uint64_t *out_out)
{
    *in_out = c->bytes_in;
    *out_out = c->bytes_out;
}
