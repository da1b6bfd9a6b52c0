/* Open files and directories, and open listings of branches and snapshots. The kernel's file handle
 * is the address of a struct pfs_open_handle. An unmount may drop the last RELEASE requests, so all
 * handles are also in a list, from which they are closed before the trees are.
 *
 * In a supervised mount (supervisor.h), a new process can replace this one, so a file handle has to
 * outlive the process. There its lower half is an index into a table (handover.h), and its upper
 * half distinguishes successive uses of that index. */
#ifndef PFS_MOUNT_HANDLES_H
#define PFS_MOUNT_HANDLES_H

#include <pthread.h>
#include <stdint.h>

#include "fs/mount/fuse_api.h"
#include "fs/mount/known_size.h"
#include "fs/mount/whole_write.h"
#include "fs/tree/tree.h"
#include "fs/volume/volume.h"

struct pfs_open_handle {
    struct pfs_open_handle *prev, *next; /* guarded by the list's mu */
    struct pfs_tree *tree;               /* NULL: a listing of branches or snapshots */
    struct pfs_handle *handle;
    uint64_t nodeid;
    int32_t backing_id; /* the kernel's id of the backing file (passthrough.h); 0: none */
    bool is_direct;     /* bypasses the kernel's cache (direct_io.h) */
    /* The kernel may have cached the file's content before this process acquired the branch
     * (fs/tree/provisional.h). Guarded by the list's mu. */
    bool provisional;
    atomic_bool has_appended; /* an append has arrived with the correct offset; see ops_write.c */
    /* Set if a lazy recovery is tied to this open file (redo_tokens.h); else NULL. */
    struct pfs_redo_token *token;
    unsigned content; /* what reads return: an enum pfs_lazy_content; 0: the stored data */
    struct pfs_written_ahead ahead;
    struct pfs_known_size known_size;
    /* For a listing: the catalog that it shows, even if that is replaced meanwhile. */
    const struct pfs_catalog *listed;
};

struct pfs_handles {
    struct pfs_volume *volume; /* borrowed: its catalogs are listed */
    int connection;            /* the FUSE connection; borrowed, or -1 */
    pthread_mutex_t mu;
    struct pfs_open_handle head; /* head of the circular list; guarded by mu */
    uint32_t first_free;         /* index + 1 of the table's first free entry; guarded by mu */
};

/* Initialize an empty list of handles. */
void pfs_handles_init(struct pfs_handles *h, struct pfs_volume *volume);
/* Close all remaining handles; no request may be running. Returns how many handles there were. */
unsigned pfs_handles_release(struct pfs_handles *h);

/* Allocate a handle before the file is opened. NULL: out of memory. */
struct pfs_open_handle *pfs_open_handle_new(void);
/* Free a handle that isn't on the list. */
void pfs_open_handle_free(struct pfs_open_handle *open);

/* Add a handle to the list, which takes ownership, and complete *fi. The fields `tree`, `handle`
 * and `nodeid` must be set. Returns false if there are too many handles; the handle is then closed,
 * and the request has been answered. */
bool pfs_handles_add(struct pfs_handles *h, struct pfs_open_handle *open, fuse_req_t req,
                     struct fuse_file_info *fi);
/* Look up a request's file handle. Replies ESTALE and returns NULL if the handle was lost when the
 * mount's process was replaced, or if another machine has deleted the file. */
struct pfs_open_handle *pfs_handles_get(fuse_req_t req, uint64_t fh);
/* Like pfs_handles_get(), but never waits, checks the file or replies. NULL: the handle was lost
 * when the mount's process was replaced. */
struct pfs_open_handle *pfs_handles_peek(uint64_t fh);
/* Restart a listing of branches and snapshots. */
void pfs_handles_relist(struct pfs_handles *h, struct pfs_open_handle *open);
/* Close and free a handle. */
void pfs_handles_close(struct pfs_handles *h, uint64_t fh);

/* Record for the next process whether a lazy recovery is tied to this file (redo_tokens.h), if the
 * file is still open. */
void pfs_handles_mark(struct pfs_handles *h, uint64_t fh, bool is_token);

/* For resume.h. was_open: whether the handover table has a handle of this inode. restore: take over
 * one entry of the table, with the handle that was reopened for it, or NULL. */
bool pfs_handles_was_open(uint64_t nodeid);
void pfs_handles_restore(struct pfs_handles *h, uint32_t index, struct pfs_open_handle *open);

#endif
