/* One lazy recovery, on the side of the mount. docs/design/lazy-redo.md has its rules.
 *
 *   state      means                                              if redo fails
 *   ---------  -------------------------------------------------  -------------
 *   INDEXING   a thread reads the WAL; nothing has changed        OVER
 *   OFFERED    the command starts a worker; likewise              OVER
 *   REPLAYING  a server has claimed it, and replays the skeleton  LOST
 *   RUNNING    the server accepts clients                         LOST
 *   OVER       the stored files are all that anybody needs
 *   LOST       the server lacks pages, and must not go on
 *
 * Threads: any. Each function that takes an inode is called before a request accesses that, and
 * fails with PFS_EIO once the recovery is lost. If the request needs a pending page, it is parked,
 * and the result is PFS_EAGAIN. The recovery's thread then resumes it, and redoes the page. */
#ifndef PFS_FS_POSTGRES_REDO_LAZY_RECOVERY_H
#define PFS_FS_POSTGRES_REDO_LAZY_RECOVERY_H

#include "fs/postgres/redo/redo_channel.h"
#include "fs/tree/tree.h"

struct pfs_lazy_recovery;
struct pfs_volume;

/* What it needs from its mount. */
struct pfs_lazy_host {
    /* Make the kernel forget a file's size and content; wait until it has forgotten all. */
    void (*forget)(void *ctx, uint64_t ino);
    int (*await_forgotten)(void *ctx);
    /* Keep the calling thread's request for later, or return NULL; handle it from its start. */
    void *(*park)(void *ctx);
    void (*resume)(void *ctx, void *request);
    /* Called by its thread when it is over. Return when no call with an inode is under way,
     * and make no more of them. */
    void (*leave)(void *ctx);
    void *ctx;
};

/* Open the cluster in the directory `data`. If it doesn't suit, the command is told why.
 * Ownership: takes fd, the connection to the command. Errors: any; recovery is then plain. */
int pfs_lazy_recovery_create(struct pfs_volume *volume, struct pfs_tree *tree, uint64_t data,
                             const struct pfs_redo_wish *wish, int fd,
                             struct pfs_lazy_recovery **out) PFS_MUST_USE;
/* Start its thread, once all requests for the tree come here. */
int pfs_lazy_recovery_start(struct pfs_lazy_recovery *z,
                            const struct pfs_lazy_host *host) PFS_MUST_USE;
/* Have its thread give up, as if the worker had died. Doesn't wait. */
void pfs_lazy_recovery_interrupt(struct pfs_lazy_recovery *z);
/* The token is closed, so the server is gone: stop the thread, and let parked requests go on. */
void pfs_lazy_recovery_abandon(struct pfs_lazy_recovery *z);
/* Free an abandoned one, when no call is under way. */
void pfs_lazy_recovery_destroy(struct pfs_lazy_recovery *z);

/* Make this process the server. Errors: it has to recover plainly. */
int pfs_lazy_recovery_claim(struct pfs_lazy_recovery *z, pid_t server) PFS_MUST_USE;
/* Redo all pages now. Errors: PFS_EBUSY the server is still starting; PFS_ECANCELED; those of
 * redo. */
int pfs_lazy_recovery_finish(struct pfs_lazy_recovery *z) PFS_MUST_USE;

struct pfs_lazy_progress {
    bool is_lost;
    uint64_t pages, pending_pages;
};
/* How far it is. */
struct pfs_lazy_progress pfs_lazy_recovery_progress(struct pfs_lazy_recovery *z);
/* Whether it may have stored any page. */
bool pfs_lazy_recovery_has_redone(const struct pfs_lazy_recovery *z);

/* What an open file shows. The kernel must not cache any but the first. */
enum pfs_lazy_content { PFS_LAZY_STORED, PFS_LAZY_CONTROL, PFS_LAZY_SKELETON };

/* A process opens a file. */
int pfs_lazy_recovery_open(struct pfs_lazy_recovery *z, uint64_t ino, int flags, pid_t caller,
                           enum pfs_lazy_content *out) PFS_MUST_USE;
/* Fill buf from a file that shows the skeleton. */
int pfs_lazy_recovery_read_skeleton(struct pfs_lazy_recovery *z, uint64_t ino, void *buf,
                                    size_t len, uint64_t off) PFS_MUST_USE;
/* Bring a range of a file up to date. Returns 1 if it has also read it into `out`, which may be
 * NULL. */
int pfs_lazy_recovery_settle(struct pfs_lazy_recovery *z, uint64_t ino, uint64_t off, uint64_t len,
                             void *out) PFS_MUST_USE;
/* The same before a write. Returns 1 if it has made the write itself. */
int pfs_lazy_recovery_write(struct pfs_lazy_recovery *z, uint64_t ino, const void *bytes,
                            size_t len, uint64_t off, pid_t caller) PFS_MUST_USE;
/* A file is to get or lose a name. Errors: PFS_EBUSY it has WAL that is still needed. */
int pfs_lazy_recovery_rename(struct pfs_lazy_recovery *z, uint64_t ino) PFS_MUST_USE;

#endif
