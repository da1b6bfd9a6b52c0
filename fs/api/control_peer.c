#include "fs/api/control_peer.h"

#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "fs/api/control_socket.h"

#define LINE_TIMEOUT_MS 2000
#define FLUSH_MS        100   /* after this long, an element is sent without waiting for more */
#define TAKE_TIMEOUT_MS 10000 /* the peer must accept some of the answer within this time */

/* Wait until the peer can be read from or written to. False: the deadline has passed. Polls once
 * even after the deadline, because this thread may be the one that was late. */
static bool await_peer(int fd, short events, uint64_t deadline_ns)
{
    struct pollfd p = {.fd = fd, .events = events};
    const uint64_t now = pfs_mono_ns();

    return poll(&p, 1, now < deadline_ns ? (int)((deadline_ns - now) / 1000000) + 1 : 0) == 1;
}

bool pfs_peer_read_line(int fd, char *line)
{
    const uint64_t deadline = pfs_mono_ns() + LINE_TIMEOUT_MS * UINT64_C(1000000);
    size_t len = 0;
    ssize_t n;
    char *end;

    while (len < PFS_CONTROL_LINE_MAX - 1 && await_peer(fd, POLLIN, deadline)) {
        n = recv(fd, line + len, PFS_CONTROL_LINE_MAX - 1 - len, MSG_DONTWAIT);
        if (n <= 0)
            return false;
        len += (size_t)n;
        line[len] = '\0';
        end = memchr(line + len - n, '\n', (size_t)n);
        if (end) {
            *end = '\0';
            return true;
        }
    }
    return false;
}

/* --- the answer ------------------------------------------------------------------------------- */

void pfs_peer_init(struct pfs_control_peer *peer, int fd)
{
    peer->fd = fd;
    peer->gone = peer->has_list = false;
    peer->n = peer->len = 0;
    peer->sent_ns = pfs_mono_ns();
}

static void send_out(struct pfs_control_peer *peer)
{
    const char *at = peer->out;
    ssize_t n;

    while (peer->len > 0 && !peer->gone) {
        const uint64_t deadline = pfs_mono_ns() + TAKE_TIMEOUT_MS * UINT64_C(1000000);

        n = await_peer(peer->fd, POLLOUT, deadline)
                ? send(peer->fd, at, peer->len, MSG_NOSIGNAL | MSG_DONTWAIT)
                : -1;
        if (n < 0) {
            peer->gone = true;
        } else {
            at += n;
            peer->len -= (size_t)n;
        }
    }
    peer->len = 0;
    peer->sent_ns = pfs_mono_ns();
}

/* Callback for jansson: nonzero ends the dump. */
static int put(const char *text, size_t len, void *ctx)
{
    struct pfs_control_peer *peer = ctx;

    while (len > 0 && !peer->gone) {
        const size_t part = pfs_min64(len, sizeof(peer->out) - peer->len);

        memcpy(peer->out + peer->len, text, part);
        peer->len += part;
        text += part;
        len -= part;
        if (peer->len == sizeof(peer->out))
            send_out(peer);
    }
    return peer->gone ? -1 : 0;
}

static void put_text(struct pfs_control_peer *peer, const char *text)
{
    (void)put(text, strlen(text), peer);
}

static void put_key(struct pfs_control_peer *peer, const char *key)
{
    put_text(peer, "\n  \"");
    put_text(peer, key);
    put_text(peer, "\": ");
}

static int begin_list(void *ctx, json_t *answer, const char *name)
{
    struct pfs_control_peer *peer = ctx;
    const char *key;
    json_t *value;

    put_text(peer, "{");
    json_object_foreach(answer, key, value) {
        put_key(peer, key);
        (void)json_dump_callback(value, put, peer, JSON_ENCODE_ANY);
        put_text(peer, ",");
    }
    put_key(peer, name);
    put_text(peer, "[");
    peer->has_list = true;
    return json_object_clear(answer);
}

static int add_element(void *ctx, json_t *element)
{
    struct pfs_control_peer *peer = ctx;
    int failed;

    put_text(peer, peer->n++ ? ",\n    " : "\n    ");
    failed = json_dump_callback(element, put, peer, JSON_ENCODE_ANY);
    json_decref(element);
    if (pfs_mono_ns() - peer->sent_ns >= FLUSH_MS * UINT64_C(1000000))
        send_out(peer);
    if (peer->gone)
        return pfs_fail(PFS_EIO, "the client no longer accepts the answer");
    return failed ? pfs_fail(PFS_ENOMEM, "out of memory") : 0;
}

struct pfs_api_list pfs_peer_list(struct pfs_control_peer *peer)
{
    return (struct pfs_api_list){.begin = begin_list, .add = add_element, .ctx = peer};
}

void pfs_peer_end(struct pfs_control_peer *peer, const json_t *answer)
{
    const char *key;
    json_t *value;

    if (peer->has_list) {
        put_text(peer, "\n  ]");
        json_object_foreach((json_t *)(uintptr_t)answer, key, value) {
            put_text(peer, ",");
            put_key(peer, key);
            (void)json_dump_callback(value, put, peer, JSON_ENCODE_ANY);
        }
        put_text(peer, "\n}");
    } else {
        (void)json_dump_callback(answer, put, peer, JSON_INDENT(2));
    }
    put_text(peer, "\n");
    send_out(peer);
}
