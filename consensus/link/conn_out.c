/* The outgoing side of a connection. Without TLS, bytes go from the caller's memory to the socket,
 * and only what it doesn't accept is copied. With TLS, they are encrypted into the queue.
 *
 * Journal is compressed only while the link is the bottleneck: on a fast link that costs more time
 * than it saves, and it doesn't help a safekeeper whose disk is slow. */
#include <errno.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include "base/bytes.h"
#include "consensus/link/conn_impl.h"

#define RECORD_ADDS      64 /* more than TLS adds to a record */
#define HOLD_MAX         ((size_t)16 << 10)
#define PACK_MIN         4096
#define SKIP_COMPRESSION 15    /* messages not compressed after one that didn't get smaller */
#define MIN_BUSY_US      10000 /* a link must be busy for this long before its statistics count */
#define SLOW             150   /* bytes/µs: the speed of compression; 1 Gbit/s is slower */

/* Returns how many bytes the socket accepted. If that isn't all, c->full is set. */
static size_t send_now(struct pfs_conn *c, struct iovec *iov, size_t n_iov, size_t len)
{
    struct msghdr msg = {.msg_iov = iov, .msg_iovlen = n_iov};
    ssize_t n;

    if (c->channel) {
        n = pfs_channel_send(c->channel, iov, n_iov);
        c->full = n < 0 || (size_t)n < len;
        if (n < 0 && c->state != PFS_CONN_CLOSED) { /* the queue may be in use: don't flush it */
            snprintf(c->why, sizeof(c->why), "out of memory");
            c->state = PFS_CONN_CLOSED;
        }
        return n < 0 ? 0 : (size_t)n;
    }
    if (c->fd < 0)
        return 0;
    do
        n = sendmsg(c->fd, &msg, MSG_DONTWAIT | MSG_NOSIGNAL);
    while (n < 0 && errno == EINTR);
    c->full = n < 0 || (size_t)n < len;
    if (n < 0 && errno != EAGAIN)
        pfs_conn_fail_errno(c, errno);
    return n < 0 ? 0 : (size_t)n;
}

void pfs_conn_flush(struct pfs_conn *c)
{
    struct iovec iov = {.iov_len = pfs_conn_buf_len(&c->out)};

    if (iov.iov_len > 0) {
        iov.iov_base = c->out.data + c->out.begin;
        pfs_conn_buf_drop(&c->out, send_now(c, &iov, 1, iov.iov_len));
    }
    if (c->channel && pfs_conn_buf_len(&c->out) == 0)
        pfs_conn_buf_free(&c->out);
    if (c->closing && pfs_conn_buf_len(&c->out) == 0)
        pfs_conn_fail(c, "all was said");
}

static void encrypt(struct pfs_conn *c, const void *data, size_t len)
{
    char why[sizeof(c->tls.why)];

    if (c->state == PFS_CONN_CLOSED || pfs_tls_write(&c->tls, data, len) == PFS_TLS_DONE)
        return;
    pfs_tls_why(&c->tls, why, sizeof(why));
    pfs_conn_fail(c, "%s", why);
}

void pfs_conn_queue(struct pfs_conn *c, const void *data, size_t len)
{
    c->bytes_out += len;
    if (len == 0)
        return;
    if (c->tls.ssl)
        encrypt(c, data, len);
    else if (!pfs_conn_buf_put(&c->out, data, len))
        pfs_conn_fail(c, "out of memory");
}

/* --- messages --------------------------------------------------------------------------------- */

/* While the caller handles received messages, its small answers are collected. They are sent
 * together when pfs_conn_next() finds no more messages. */
static bool is_held(const struct pfs_conn *c)
{
    return (c->taken > 0 || c->corked) && pfs_conn_buf_len(&c->out) < HOLD_MAX;
}

/* iov[0] is free, for queued bytes, which are sent first. */
static void send_plain(struct pfs_conn *c, struct iovec iov[3])
{
    size_t queued = pfs_conn_buf_len(&c->out), sent = 0, part;
    struct iovec given[3] = {iov[0], iov[1], iov[2]};

    if (!c->full && (iov[2].iov_len >= HOLD_MAX || !is_held(c))) {
        given[0].iov_len = queued;
        if (queued > 0)
            given[0].iov_base = c->out.data + c->out.begin;
        sent = send_now(c, given, 3, queued + iov[1].iov_len + iov[2].iov_len);
    }
    part = sent < queued ? sent : queued;
    pfs_conn_buf_drop(&c->out, part);
    sent -= part;
    c->bytes_out += sent;
    for (int i = 1; i < 3 && c->state != PFS_CONN_CLOSED; i++) {
        part = sent < iov[i].iov_len ? sent : iov[i].iov_len;
        if (part < iov[i].iov_len)
            pfs_conn_queue(c, (const char *)iov[i].iov_base + part, iov[i].iov_len - part);
        sent -= part;
    }
}

/* The head and the beginning of the data go into one record. */
static void send_tls(struct pfs_conn *c, const struct iovec *head, const struct iovec *data)
{
    unsigned char record[PFS_TLS_RECORD];
    size_t len = head->iov_len, part = PFS_TLS_RECORD - len, all = len + data->iov_len;

    _Static_assert(PFS_WIRE_HEAD_MAX < PFS_TLS_RECORD, "a head fits into a record");
    if (part > data->iov_len)
        part = data->iov_len;
    /* Reserve space for the whole message at once. If that fails, queueing the first record reports
     * the error. */
    (void)pfs_conn_buf_reserve(&c->out, all + (all / PFS_TLS_RECORD + 1) * RECORD_ADDS);
    memcpy(record, head->iov_base, len);
    if (part > 0)
        memcpy(record + len, data->iov_base, part);
    pfs_conn_queue(c, record, len + part);
    if (part < data->iov_len)
        pfs_conn_queue(c, (const char *)data->iov_base + part, data->iov_len - part);
    if (!c->full && !is_held(c))
        pfs_conn_flush(c);
}

/* TCP's statistics say how long data was in flight, how much arrived, and how long the peer's
 * receive window was full. */
bool pfs_conn_is_slow(struct pfs_conn *c)
{
    struct tcp_info info;
    socklen_t len = sizeof(info);
    uint64_t busy, waited, arrived;

    if (c->channel)
        return pfs_channel_is_slow(c->channel);
    if (getsockopt(c->fd, IPPROTO_TCP, TCP_INFO, &info, &len) ||
        len < offsetof(struct tcp_info, tcpi_sndbuf_limited))
        return false;
    busy = info.tcpi_busy_time - c->busy_us;
    waited = info.tcpi_rwnd_limited - c->waited_us;
    arrived = info.tcpi_bytes_acked - c->arrived;
    if (busy >= MIN_BUSY_US) {
        c->slow = waited < busy / 2 && arrived < busy * SLOW;
        c->busy_us = info.tcpi_busy_time;
        c->waited_us = info.tcpi_rwnd_limited;
        c->arrived = info.tcpi_bytes_acked;
    }
    return c->slow;
}

/* Compress the data of a message if that pays; the header then says so. */
static void pack(struct pfs_conn *c, struct iovec *head, struct iovec *data)
{
    const void *packed;
    uint32_t len;

    if (data->iov_len < PACK_MIN || !c->full || !pfs_conn_is_slow(c))
        return;
    if (c->skip_compression > 0) {
        c->skip_compression--;
        return;
    }
    len = pfs_pack(&c->packer, data->iov_base, (uint32_t)data->iov_len, &packed);
    c->packed = true;
    if (len == 0) {
        c->skip_compression = SKIP_COMPRESSION;
        return;
    }
    pfs_wire_say_packed(head->iov_base, head->iov_len, len);
    *data = (struct iovec){.iov_base = (void *)(uintptr_t)packed, .iov_len = len};
}

void pfs_conn_send(struct pfs_conn *c, const struct pfs_segment_id *whose,
                   const struct pfs_message *m)
{
    unsigned char head[PFS_WIRE_HEAD_MAX];
    struct iovec iov[3] = {
        {0}, {.iov_base = head}, {.iov_base = (void *)(uintptr_t)m->data, .iov_len = m->data_len}};

    if (c->state != PFS_CONN_OPEN || c->closing)
        return;
    iov[1].iov_len = pfs_wire_encode(m, whose, head);
    pack(c, &iov[1], &iov[2]);
    if (c->tls.ssl)
        send_tls(c, &iov[1], &iov[2]);
    else
        send_plain(c, iov);
}

void pfs_conn_cork(struct pfs_conn *c, bool corked)
{
    c->corked = corked;
    if (!corked && c->state == PFS_CONN_OPEN && !c->full)
        pfs_conn_flush(c);
}

void pfs_conn_send_report(struct pfs_conn *c, const char *text, size_t len)
{
    unsigned char head[4];

    if (c->state != PFS_CONN_OPEN || c->closing)
        return;
    if (len > PFS_CONN_REPORT_MAX) {
        pfs_conn_fail(c, "the report is %zu bytes, which is too long", len);
        return;
    }
    pfs_put32(head, (uint32_t)len);
    pfs_conn_queue(c, head, sizeof(head));
    pfs_conn_queue(c, text, len);
    c->closing = true;
    c->deadline_ms = 0;
    pfs_conn_flush(c);
}
