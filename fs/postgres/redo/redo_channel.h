/* The protocol of lazy redo (lazy_recovery.h) between the command that starts a Postgres server,
 * the mount, and the worker process that replays WAL on pages (redo_worker.h). All are on one
 * machine.
 *
 * The command opens a file of the cluster, the *token*, and asks for lazy redo by an ioctl on it.
 * The mount connects to the command's socket and sends an offer. The command hands the connection
 * to a worker, which from then on answers the mount's messages. The server inherits the token.
 *
 * A message is a 4-byte type, a 4-byte length, and that many bytes. A negative type is an error,
 * with its text. A change that an older program would misread needs new numbers for the ioctls:
 * programs of different versions then use Postgres' ordinary recovery. */
#ifndef PFS_FS_POSTGRES_REDO_REDO_CHANNEL_H
#define PFS_FS_POSTGRES_REDO_REDO_CHANNEL_H

#include <sys/ioctl.h>
#include <sys/types.h>
#include <sys/un.h>

#include "base/buf.h"
#include "fs/postgres/redo/control_image.h"

struct pfs_redo_options {
    uint64_t data_st_ino; /* of the data directory */
    /* Lazy redo is used only if the WAL to replay, plus a fixed cost for each page, is at least
     * this large. */
    uint64_t wal_min_bytes;
    uint64_t secret; /* returned in the offer: anybody can connect to the socket */
    int32_t thread;  /* the caller's thread id, which must be the same as the mount sees it */
    /* Pages are also redone in the background: at once while CPUs are idle, and after this time
     * even if they are busy. 0: no background redo. */
    uint32_t drain_after_s;
    uint32_t address_bytes;
    struct sockaddr_un address; /* the command's socket, in the abstract namespace */
};

#define PFS_IOCTL_REDO_ASK _IOW(0xF7, 1, struct pfs_redo_options)
/* The calling process is about to become the server. If this ioctl fails, the server does an
 * ordinary recovery. */
#define PFS_IOCTL_REDO_CLAIM _IO(0xF7, 2)
/* Succeeds if PFS_IOCTL_REDO_CLAIM has succeeded. */
#define PFS_IOCTL_REDO_WAS_CLAIMED _IO(0xF7, 3)
/* Succeeds if no page has been redone. */
#define PFS_IOCTL_REDO_IS_UNUSED _IO(0xF7, 4)
/* May be issued on any file of the branch. Fails with EBUSY until the mount has finished releasing
 * a closed token. */
#define PFS_IOCTL_REDO_IS_OVER _IO(0xF7, 5)

enum pfs_redo_message {
    PFS_REDO_ANSWER,
    PFS_REDO_OFFER,  /* a struct pfs_redo_offer */
    PFS_REDO_SERVER, /* see pfs_redo_introduce() */
    PFS_REDO_PAGES,  /* see below; the answer has the redone pages, without their checksums */
    PFS_REDO_GOODBYE,
};

struct pfs_redo_offer {
    uint64_t secret;
    pfs_lsn state;       /* the branch's LSN before the mount changed anything */
    uint32_t blocks_max; /* beyond any block that a record refers to */
    uint32_t magic;      /* of the WAL's pages */
    struct pfs_control_image control;
};

/* A PFS_REDO_PAGES message carries pages of one fork. For each page it has this struct, the page's
 * stored content, and its records. Each record is the 8-byte LSN of its end, followed by the output
 * of pfs_page_record_isolate(). Pages of a map fork are sent one at a time. */
struct pfs_redo_job {
    uint32_t fork, block, n_records;
};

#define PFS_REDO_JOBS_MAX    64
#define PFS_REDO_MESSAGE_MAX (16 << 20)

/* Make the waits of the calls below cancelable (base/cancel.h). Returns false, with errno set, on
 * failure. */
bool pfs_redo_make_cancelable(int fd);

/* Send a message. Errors: PFS_EIO the connection is closed; PFS_ECANCELED, after which the
 * connection is unusable. */
int pfs_redo_send(int fd, int type, const void *bytes, size_t len) PFS_MUST_USE;
/* Send an error with this thread's message. */
int pfs_redo_send_error(int fd, int err) PFS_MUST_USE;
/* Receive a message into `out`, replacing its contents, and return its type. Errors: those of
 * pfs_redo_send(); an error that the peer has sent. */
int pfs_redo_receive(int fd, struct pfs_buf *out) PFS_MUST_USE;

/* Tell the worker the server's pid, and wait until the worker is ready. Unless `server` is 0, the
 * worker stops that process if the connection closes without PFS_REDO_GOODBYE. *program is set to
 * an id of the worker's Postgres program. Workers with the same id give the same results; 0 means
 * that the worker can't tell. */
int pfs_redo_introduce(int fd, pid_t server, uint64_t *program) PFS_MUST_USE;

#endif
