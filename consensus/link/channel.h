/* Multiplexes many connections over one. A *trunk* is a connection (conn.h) whose greeting (its
 * handshake message) requests PFS_WANT_CHANNELS. It carries *channels*, which are bidirectional
 * byte streams that a struct pfs_conn can use in place of a socket. So a channel has its own
 * greeting, check of rights, queues and end. It has the rights of the trunk's certificate.
 *
 * After the greetings, a trunk carries frames:
 *
 *   off size  field
 *     0    4  the lower half of the XXH3-64 of bytes 4 to 15
 *     4    4  channel; the connecting side chooses the number, and never uses it again
 *     8    4  kind                 value
 *    12    4    1  OPEN            0; only from the connecting side
 *               2  DATA            so many bytes of the stream follow, 1 to PFS_FRAME_DATA_MAX
 *               3  CREDIT          so many more bytes may be sent; at first PFS_CHANNEL_WINDOW
 *               4  CLOSE           0; it isn't answered, and later frames for it are ignored
 *               5  BEAT            0; stands for a heartbeat on each channel, and names none. The
 *                                  accepting side answers with one
 *
 * Invariants
 * 1. No side sends more than it has credit for, and credit is given only for what the channel's
 *    user has read. So the trunk is always read, and a channel that isn't holds up no other.
 * 2. Channels that have something to send take turns, one frame each.
 * 3. What a channel has accepted arrives before its end, unless the trunk breaks. That ends all its
 *    channels.
 * 4. A frame that breaks the rules closes the trunk. What is wrong within a stream closes only its
 *    channel.
 *
 * Threads: a trunk and its channels may be used by different threads if the trunk has a mutex. The
 * caller of pfs_trunk_* holds it, and so do callbacks; pfs_channel_* take it. */
#ifndef PFS_CONSENSUS_LINK_CHANNEL_H
#define PFS_CONSENSUS_LINK_CHANNEL_H

#include <pthread.h>
#include <sys/uio.h>

#include "consensus/link/conn.h"

#define PFS_FRAME_HEADER   16
#define PFS_FRAME_DATA_MAX (UINT32_C(16) << 10)
#define PFS_CHANNEL_WINDOW (UINT32_C(1) << 20)
#define PFS_CHANNELS_MAX   16384 /* in a trunk */

enum pfs_frame_kind {
    PFS_FRAME_OPEN = 1,
    PFS_FRAME_DATA,
    PFS_FRAME_CREDIT,
    PFS_FRAME_CLOSE,
    PFS_FRAME_BEAT
};

struct pfs_trunk;
struct pfs_channel;

/* Replaces epoll for a channel. `ready` is called when the channel has become readable or writable,
 * or has closed. After pfs_conn_step(), use pfs_conn_is_ready() to check whether the channel is
 * still ready. */
struct pfs_channel_watcher {
    void (*ready)(void *ctx);
    void *ctx;
};

struct pfs_trunk_config {
    pthread_mutex_t *mu; /* outlives the channels; NULL: one thread at a time uses all of them */
    /* Called when there is something for pfs_trunk_flush() to send. May be NULL. */
    void (*pending)(void *ctx);
    /* For the accepting side: take over the connection of a new channel, and set its watcher.
     * False: it is refused. */
    bool (*accept)(void *ctx, struct pfs_conn *conn, struct pfs_channel_watcher *out);
    void *ctx;
};

/* Use an open connection as a trunk. The caller still owns the connection, and polls it and calls
 * pfs_conn_step() as before, but takes no messages from it. NULL: out of memory. */
struct pfs_trunk *pfs_trunk_create(struct pfs_conn *conn, const struct pfs_trunk_config *config);
/* Free the trunk, and close all its channels with the reason `why`. The channels' users must still
 * free them. `trunk` may be NULL. */
void pfs_trunk_destroy(struct pfs_trunk *trunk, const char *why);

/* Open a channel, like pfs_conn_connect(). pfs_conn_free() closes it. Errors: PFS_ENOMEM, also if
 * there are too many. */
int pfs_trunk_open(struct pfs_trunk *trunk, const struct pfs_greeting *own,
                   struct pfs_channel_watcher watcher, struct pfs_conn **out) PFS_MUST_USE;
/* Pass received frames to the channels. Call this after each pfs_conn_step() on the trunk's
 * connection. */
void pfs_trunk_receive(struct pfs_trunk *trunk);
/* Send what the channels have, as far as the socket accepts it. Nothing is sent without this, so
 * the messages of all channels since the last call share a system call. */
void pfs_trunk_flush(struct pfs_trunk *trunk);
/* pfs_trunk_beat() sends a BEAT. pfs_trunk_take_beat() returns whether a BEAT has arrived since it
 * was last called. */
void pfs_trunk_beat(struct pfs_trunk *trunk);
bool pfs_trunk_take_beat(struct pfs_trunk *trunk);
/* The number of channels in the trunk. */
unsigned pfs_trunk_channels(const struct pfs_trunk *trunk);

/* Encode the header of a frame. */
void pfs_frame_encode(uint32_t channel, uint32_t kind, uint32_t value,
                      unsigned char buf[PFS_FRAME_HEADER]);

/* --- for conn*.c, in place of system calls ---------------------------------------------------- */

/* Returns how many bytes were accepted. A closed channel accepts and discards everything. Errors:
 * PFS_ENOMEM, without a message. */
ssize_t pfs_channel_send(struct pfs_channel *ch, const struct iovec *iov, size_t n_iov);
/* Append up to max bytes of input to buf, and return their number. Errors, without a message:
 * PFS_EAGAIN there are none now; PFS_ENOMEM; PFS_EIO the trunk is broken, because of *why_out,
 * which lives as long as the channel. 0: the other side has closed it. */
struct pfs_conn_buf;
ssize_t pfs_channel_receive(struct pfs_channel *ch, struct pfs_conn_buf *buf, size_t max,
                            const char **why_out);
/* Whether the channel is ready for one of these epoll events. */
bool pfs_channel_is_ready(struct pfs_channel *ch, uint32_t events);
/* Whether the trunk's network link is slow enough to make compression worthwhile
 * (pfs_conn_is_slow()). */
bool pfs_channel_is_slow(struct pfs_channel *ch);
/* Close and free the channel. Its watcher isn't called any more. */
void pfs_channel_close(struct pfs_channel *ch);

#endif
