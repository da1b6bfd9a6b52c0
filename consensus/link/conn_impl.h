/* Internals of conn.h. Private to consensus/link and to the fuzz target.
 *
 *   phase     input                                 output
 *   --------  ------------------------------------  -----------------------------------------------
 *   TCP       -                                     -
 *   TLS       handshake                             handshake
 *   GREETING  the other side's 64 bytes, no more    our greeting: the connecting side sends it at
 *                                                   once, the other after accepting the first one
 *   TALK      messages, or a report                 messages, or a report
 *
 * The state is CONNECTING until TALK begins, then OPEN. It becomes CLOSED permanently from any
 * phase; `why` is then set, and nothing more happens. Input is processed as bytes, independent of
 * sockets: pfs_conn_input_space() and pfs_conn_input() without TLS, pfs_conn_input_tls() with it.
 * Invariants: no input of TLS is left over between calls; the first `taken` bytes of `in` are those
 * of the message that the caller is using. */
#ifndef PFS_CONSENSUS_LINK_CONN_IMPL_H
#define PFS_CONSENSUS_LINK_CONN_IMPL_H

#include "consensus/link/channel.h"
#include "consensus/link/conn.h"
#include "consensus/link/conn_greeting.h"
#include "net/address.h"
#include "net/conn_buf.h"
#include "net/tls_impl.h"

#define PFS_CONN_READ       ((size_t)256 << 10) /* bytes requested per read */
#define PFS_CONN_REPORT_MAX (UINT32_C(16) << 20)

enum pfs_conn_phase { PFS_PHASE_TCP, PFS_PHASE_TLS, PFS_PHASE_GREETING, PFS_PHASE_TALK };

struct pfs_conn {
    /* The socket, or -1. Tests use neither a socket nor a channel: they supply input directly, and
     * output stays queued. */
    int fd;
    /* If set, replaces the socket (channel.h); `in` and `out` are then freed whenever they are
     * empty. */
    struct pfs_channel *channel;
    bool cut; /* closed because the connection that carried `channel` broke */
    bool accepted;
    enum pfs_conn_phase phase;
    enum pfs_conn_state state;
    uint64_t deadline_ms; /* for the greeting or a report; 0: not set yet */
    uint64_t tidied_ms;
    struct pfs_greeting own, greeting;
    struct pfs_rights rights;
    bool own_user;               /* other users have no rights */
    struct pfs_conn_buf in, out; /* input as plaintext; output as it is sent */
    size_t taken;
    bool ended; /* the other side will send no more */
    bool reset; /* it was closed because of an error of the socket */
    bool full;  /* the socket accepted less than it was given: wait for EPOLLOUT */
    bool corked;
    bool closing; /* close once the queue was sent */
    uint64_t bytes_in, bytes_out;
    struct pfs_dial dial; /* state of the TCP connection attempt */
    struct pfs_tls_stream tls;
    struct pfs_wire_storage storage; /* storage for the current message */
    struct pfs_packer packer;
    /* Compression or decompression was used since unused memory was last freed. */
    bool packed, unpacked;
    /* Number of messages still to send uncompressed, after one compressed poorly. */
    unsigned skip_compression;
    uint64_t busy_us, waited_us, arrived; /* TCP's statistics, when last read */
    /* According to these statistics, the link is the bottleneck. */
    bool slow;
    char peer[PFS_ADDRESS_MAX];
    char why[512];
    bool is_wrong_program; /* a pageserver was expected, but another program answered */
};

/* Create a connection in its first phase. `host` is the server's name or address, or NULL on the
 * accepting side. Returns NULL if out of memory. */
struct pfs_conn *pfs_conn_make(int fd, struct pfs_tls *tls, const char *host,
                               const struct pfs_greeting *own);

/* Close the connection. The first reason is kept. Queued output is sent if the socket accepts
 * it. */
void pfs_conn_fail(struct pfs_conn *c, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Like pfs_conn_fail(), with the socket error `errnum` as the reason. */
void pfs_conn_fail_errno(struct pfs_conn *c, int errnum);

/* --- in: conn_in.c ---------------------------------------------------------------------------- */

/* TCP is connected: continue with TLS or the greeting. */
void pfs_conn_begin(struct pfs_conn *c);
/* How many bytes may now be read to c->in.data + c->in.end; 0: none, or it was closed. */
size_t pfs_conn_input_space(struct pfs_conn *c);
/* Process `n` bytes that were read to c->in.data + c->in.end. */
void pfs_conn_input(struct pfs_conn *c, size_t n);
/* Read from the channel, and process that. */
void pfs_conn_input_channel(struct pfs_conn *c);
/* Process received ciphertext. All of it is consumed. */
void pfs_conn_input_tls(struct pfs_conn *c, const void *data, size_t n);
/* The other side has closed its direction. */
void pfs_conn_input_end(struct pfs_conn *c);
/* Whether reading is suspended until the other side has received what is queued. */
bool pfs_conn_paused(const struct pfs_conn *c);

/* --- out: conn_out.c -------------------------------------------------------------------------- */

/* Queue data for sending, encrypted if TLS is used. */
void pfs_conn_queue(struct pfs_conn *c, const void *data, size_t len);
/* Send queued data, as much as the socket accepts. */
void pfs_conn_flush(struct pfs_conn *c);
/* Is the link the bottleneck, and slower than compression? */
bool pfs_conn_is_slow(struct pfs_conn *c);

#endif
