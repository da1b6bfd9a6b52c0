/* The mount's side of one lazy recovery: the server replays only a skeleton of the WAL
 * (skeleton.h), and the mount redoes each outdated (*pending*) page on first use.
 * docs/design/lazy-redo.md has its rules. The *command* is the pagefs command that starts the
 * server, and the *worker* is the process that replays WAL on pages for the mount (redo_worker.h).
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
 * Threads: any. Each function that takes an inode is called before a request accesses the inode,
 * and fails with PFS_EIO once the recovery is lost. If the request needs a pending page, it is
 * *parked* (set aside without a reply), and the result is PFS_EAGAIN. The recovery's thread then
 * resumes it, and redoes the page. */
#ifndef PFS_FS_POSTGRES_REDO_LAZY_RECOVERY_H
#define PFS_FS_POSTGRES_REDO_LAZY_RECOVERY_H

#include "fs/postgres/redo/redo_channel.h"
#include "fs/tree/tree.h"

struct pfs_lazy_recovery;
struct pfs_volume;

/* The callbacks that a recovery needs from its mount. */
struct pfs_lazy_host {
    /* forget: invalidate a file's size and content in the kernel's cache. await_forgotten: wait
     * until all these invalidations are done. */
    void (*forget)(void *ctx, uint64_t ino);
    int (*await_forgotten)(void *ctx);
    /* park: set the calling thread's request aside and return it, or NULL on failure. resume:
     * handle a parked request again from its start. */
    void *(*park)(void *ctx);
    void (*resume)(void *ctx, void *request);
    /* Called by the recovery's thread when the recovery is over. The mount must wait until no call
     * that takes an inode is running, and make no more such calls. */
    void (*leave)(void *ctx);
    void *ctx;
};

/* Open the cluster in the directory `data`. If it can't be recovered lazily, the command is told
 * why.
 * Ownership: takes fd, the connection to the command.
 * Errors: any; Postgres then recovers by itself (a *plain* recovery). */
int pfs_lazy_recovery_create(struct pfs_volume *volume, struct pfs_tree *tree, uint64_t data,
                             const struct pfs_redo_options *options, int fd,
                             struct pfs_lazy_recovery **out) PFS_MUST_USE;
/* Start the recovery's thread. Call this once the mount passes all requests for the tree to the
 * recovery. */
int pfs_lazy_recovery_start(struct pfs_lazy_recovery *z,
                            const struct pfs_lazy_host *host) PFS_MUST_USE;
/* Make the recovery's thread give up, as if the worker had died. Doesn't wait. */
void pfs_lazy_recovery_interrupt(struct pfs_lazy_recovery *z);
/* Stop the recovery's thread, and let parked requests continue. Call this when the server is gone,
 * which shows when its inherited file (the token, redo_channel.h) is closed. */
void pfs_lazy_recovery_abandon(struct pfs_lazy_recovery *z);
/* Free a recovery after pfs_lazy_recovery_abandon(), when no call is running. */
void pfs_lazy_recovery_destroy(struct pfs_lazy_recovery *z);

/* Make the process `server` this recovery's server. After an error, the server must do a plain
 * recovery. */
int pfs_lazy_recovery_claim(struct pfs_lazy_recovery *z, pid_t server) PFS_MUST_USE;
/* Redo all pages now. Errors: PFS_EBUSY the server is still starting; PFS_ECANCELED; those of
 * redo. */
int pfs_lazy_recovery_finish(struct pfs_lazy_recovery *z) PFS_MUST_USE;

struct pfs_lazy_progress {
    bool is_lost;
    uint64_t pages, pending_pages;
};
/* The recovery's progress. */
struct pfs_lazy_progress pfs_lazy_recovery_progress(struct pfs_lazy_recovery *z);
/* Whether the recovery may have stored any page. */
bool pfs_lazy_recovery_has_redone(const struct pfs_lazy_recovery *z);

/* What reads of an open file return. The kernel may cache only PFS_LAZY_STORED. */
enum pfs_lazy_content { PFS_LAZY_STORED, PFS_LAZY_CONTROL, PFS_LAZY_SKELETON };

/* Call this when the process `caller` opens a file. *out says which content it will read. */
int pfs_lazy_recovery_open(struct pfs_lazy_recovery *z, uint64_t ino, int flags, pid_t caller,
                           enum pfs_lazy_content *out) PFS_MUST_USE;
/* Fill buf from a WAL segment that was opened with the content PFS_LAZY_SKELETON. */
int pfs_lazy_recovery_read_skeleton(struct pfs_lazy_recovery *z, uint64_t ino, void *buf,
                                    size_t len, uint64_t off) PFS_MUST_USE;
/* Bring a range of a file up to date. Returns 1 if it has also read it into `out`, which may be
 * NULL. */
int pfs_lazy_recovery_settle(struct pfs_lazy_recovery *z, uint64_t ino, uint64_t off, uint64_t len,
                             void *out) PFS_MUST_USE;
/* Like pfs_lazy_recovery_settle(), but called before a write. Returns 1 if this function has done
 * the write itself. */
int pfs_lazy_recovery_write(struct pfs_lazy_recovery *z, uint64_t ino, const void *bytes,
                            size_t len, uint64_t off, pid_t caller) PFS_MUST_USE;
/* Call this before a file is linked, renamed or unlinked. Errors: PFS_EBUSY the file has WAL that
 * is still needed. */
int pfs_lazy_recovery_rename(struct pfs_lazy_recovery *z, uint64_t ino) PFS_MUST_USE;

#endif
