/* The tree: the POSIX files and directories of one branch, stored as keys.
 *
 * Every operation that changes something is one journal record, so at every LSN it has happened
 * either completely or not at all. The calls match FUSE's inode-based protocol: an inode returned
 * by lookup, create and so on stays valid until pfs_tree_forget() has dropped as many references.
 * The kernel checks permissions (default_permissions); what it leaves to filesystems is done here:
 * suid/sgid rules, times, and files that are unlinked while open.
 *
 * Errors: all calls return 0 or a negative enum pfs_err. Any of them may return PFS_ENOSPC,
 * PFS_EIO, PFS_ECORRUPT and PFS_ENOMEM, and those that write PFS_EROFS.
 * Threads: any call from any thread, except that a handle must not be closed while in use.
 * Durability: only the calls named sync wait for the disk. */
#ifndef PFS_TREE_TREE_H
#define PFS_TREE_TREE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/store/store.h"
#include "fs/tree/cut.h"
#include "fs/tree/st_ino.h"

#define PFS_NAME_MAX    255
#define PFS_SYMLINK_MAX 4095
#define PFS_XATTR_MAX   65536               /* length of a value, and of a list of names */
#define PFS_FILE_MAX    (UINT64_C(1) << 44) /* 16 TiB */
#define PFS_IO_MAX      (UINT64_C(1) << 20) /* largest single read or write */
#define PFS_ROOT_INO    UINT64_C(1)

struct pfs_tree;
struct pfs_tree_observer;
struct pfs_handle; /* an open file or directory */

struct pfs_attr {
    uint64_t ino; /* within the branch; see pfs_tree_st_ino() */
    uint32_t mode;
    uint32_t nlink;
    uint32_t uid, gid;
    uint32_t rdev;
    uint64_t size;   /* bytes; for a directory, a number that grows with its entries */
    uint64_t blocks; /* of 512 bytes */
    uint64_t atime_ns, mtime_ns, ctime_ns,
        btime_ns; /* since 1970; signed times as two's complement */
};

/* The owner of a new inode. The kernel has already applied the umask, unless a default ACL may
 * apply. */
struct pfs_cred {
    uint32_t uid, gid;
    uint32_t umask; /* applied here if the parent has no default ACL */
};

enum pfs_attr_set {
    PFS_SET_MODE = 1 << 0,
    PFS_SET_UID = 1 << 1,
    PFS_SET_GID = 1 << 2,
    PFS_SET_SIZE = 1 << 3,
    PFS_SET_ATIME = 1 << 4,
    PFS_SET_MTIME = 1 << 5,
    PFS_SET_ATIME_NOW = 1 << 6,
    PFS_SET_MTIME_NOW = 1 << 7,
    PFS_SET_CTIME = 1 << 8,
    PFS_SET_KILL_PRIV = 1 << 9, /* clear suid and sgid (pfs_ivalue_kill_priv()) */
};

enum pfs_atime { PFS_ATIME_RELATIME, PFS_ATIME_NOATIME, PFS_ATIME_STRICT };

struct pfs_scratch;
struct pfs_task;

struct pfs_tree_config {
    struct pfs_store *store; /* borrowed; must outlive the tree */
    uint32_t branch_id;
    uint64_t name_seed; /* the volume's seed for hashing names */
    enum pfs_atime atime;
    /* Whether the process whose request this thread handles is in the group `gid`. NULL: assume
     * that it is. */
    bool (*in_group)(uint32_t gid);
    /* Whether this unlinked file is still open from before the tree was opened. NULL: no such file
     * is open. */
    bool (*was_open)(uint64_t st_ino);
    /* The cache of recently written pages; borrowed, and shared by the trees of a mount. NULL: the
     * tree creates its own. */
    struct pfs_recent_pages *recent;
    const struct pfs_tree_observer *observer; /* application hooks (observer.h); may be NULL */
    struct pfs_scratch *scratch; /* for temporary files (scratch.h); borrowed, may be NULL */
    /* A task that is scheduled (pfs_task_nudge()) when the first handle is opened, and when the
     * last one is closed. May be NULL. */
    struct pfs_task *on_use;
    /* The store is read-only, but the tree shows what a writer would (provisional.h): a root
     * directory even if there is none, and no files that the observer drops. fork: the LSN up to
     * which the branch's history is inherited. */
    bool provisional;
    pfs_lsn fork;
    /* A cut (cut.h) of the state at `cut_lsn`. It applies only if no page was written since. */
    struct pfs_cut cut;
    pfs_lsn cut_lsn;
    /* Returns how many bytes the branch's files may take now (capacity.h). A result of 0, or NULL,
     * means no limit. */
    uint64_t (*capacity)(void *ctx, uint32_t branch_id);
    void *ctx;
};

/* Get the number of bytes that count against the branch's capacity. The first call may have to read
 * all inodes. Errors: PFS_EAGAIN that is necessary, but may_read isn't set; those of the store. */
int pfs_tree_used_bytes(struct pfs_tree *tree, bool may_read, uint64_t *out) PFS_MUST_USE;

/* Open the tree of a store. If the store is empty and writable, creates the root directory (mode
 * 0755, owned by the process's user). Also deletes files that were unlinked but still open at a
 * crash. */
int pfs_tree_open(const struct pfs_tree_config *config, struct pfs_tree **out) PFS_MUST_USE;

/* Write out the times that are only in memory, and free the tree. All handles must be closed.
 * Doesn't sync: pfs_store_close() does. */
void pfs_tree_close(struct pfs_tree *tree);

/* The attributes of a store's root directory, without opening a tree. Errors: PFS_ENOENT the branch
 * is empty; those of the store. */
int pfs_tree_root_attr(struct pfs_store *store, struct pfs_attr *attr) PFS_MUST_USE;
/* Whether the directory with these attributes has no names besides "." and "..". */
bool pfs_dir_is_empty(const struct pfs_attr *attr);

/* The number of open files and directories. */
uint64_t pfs_tree_handles(const struct pfs_tree *tree);
/* That number, and when the last one was opened (monotonic; 0: never). */
struct pfs_tree_use {
    uint64_t open, opened_ns;
};
struct pfs_tree_use pfs_tree_use(const struct pfs_tree *tree);

/* The store that the tree was opened on. */
struct pfs_store *pfs_tree_store(struct pfs_tree *tree);

/* The id of its branch or view. */
uint32_t pfs_tree_id(const struct pfs_tree *tree);

/* --- names. On success *attr describes the inode and one reference to it was taken. ---------- */

/* Look up `name`, which may be "." or "..", in a directory. Errors: PFS_ENOENT, PFS_ENOTDIR,
 * PFS_ENAMETOOLONG. */
int pfs_tree_lookup(struct pfs_tree *tree, uint64_t parent, const char *name,
                    struct pfs_attr *attr) PFS_MUST_USE;
/* Drop `count` references to an inode. `count` may include references from before the tree was
 * opened. */
void pfs_tree_forget(struct pfs_tree *tree, uint64_t ino, uint64_t count);

/* Create a regular file, fifo, socket or device, according to the mode's type bits. PFS_EEXIST. */
int pfs_tree_mknod(struct pfs_tree *tree, uint64_t parent, const char *name, uint32_t mode,
                   uint32_t rdev, const struct pfs_cred *cred, struct pfs_attr *attr) PFS_MUST_USE;
int pfs_tree_mkdir(struct pfs_tree *tree, uint64_t parent, const char *name, uint32_t mode,
                   const struct pfs_cred *cred, struct pfs_attr *attr) PFS_MUST_USE;
int pfs_tree_symlink(struct pfs_tree *tree, uint64_t parent, const char *name, const char *target,
                     const struct pfs_cred *cred, struct pfs_attr *attr) PFS_MUST_USE;
/* Create a hard link to `ino`. Errors: PFS_EMLINK; PFS_EPERM the inode is a directory, or a
 * temporary file (scratch.h); PFS_ENOENT its last name was removed. */
int pfs_tree_link(struct pfs_tree *tree, uint64_t ino, uint64_t parent, const char *name,
                  struct pfs_attr *attr) PFS_MUST_USE;
/* Create a regular file and open it, in one record. Unless flags has O_EXCL, an existing file is
 * opened (PFS_EISDIR if it is a directory). flags are those of open(2). */
int pfs_tree_create(struct pfs_tree *tree, uint64_t parent, const char *name, uint32_t mode,
                    int flags, const struct pfs_cred *cred, struct pfs_attr *attr,
                    struct pfs_handle **out) PFS_MUST_USE;

/* Create and open a regular file without a name, as if in parent (O_TMPFILE). pfs_tree_link() can
 * give it a name; otherwise it is deleted when its last handle is closed, or at a crash. */
int pfs_tree_tmpfile(struct pfs_tree *tree, uint64_t parent, uint32_t mode, int flags,
                     const struct pfs_cred *cred, struct pfs_attr *attr,
                     struct pfs_handle **out) PFS_MUST_USE;

/* Remove a file's name, or an empty directory. Errors: PFS_ENOENT; for unlink, PFS_EISDIR; for
 * rmdir, PFS_ENOTDIR and PFS_ENOTEMPTY. */
int pfs_tree_unlink(struct pfs_tree *tree, uint64_t parent, const char *name) PFS_MUST_USE;
int pfs_tree_rmdir(struct pfs_tree *tree, uint64_t parent, const char *name) PFS_MUST_USE;
/* flags are those of renameat2(2). cred: the owner of the whiteout; may be NULL without
 * RENAME_WHITEOUT. PFS_ELOOP, PFS_ENOTEMPTY, PFS_EINVAL; PFS_EPERM the file is temporary. */
int pfs_tree_rename(struct pfs_tree *tree, uint64_t parent, const char *name, uint64_t new_parent,
                    const char *new_name, unsigned flags, const struct pfs_cred *cred) PFS_MUST_USE;

/* --- attributes ------------------------------------------------------------------------------ */

/* The attributes that stat(2) returns. */
int pfs_tree_getattr(struct pfs_tree *tree, uint64_t ino, struct pfs_attr *attr) PFS_MUST_USE;
/* Update atime after a read, or before a read that the kernel will serve without calling the tree,
 * if the rule in pfs_tree_config says so. Returns whether it changed. */
bool pfs_tree_accessed(struct pfs_tree *tree, uint64_t ino);
/* Set the attributes selected by `what` (enum pfs_attr_set bits) from *in. *attr is the result.
 * Setting the size truncates or extends the file. */
int pfs_tree_setattr(struct pfs_tree *tree, uint64_t ino, unsigned what, const struct pfs_attr *in,
                     struct pfs_attr *attr) PFS_MUST_USE;
/* Copy the target, NUL-terminated, into buf of PFS_SYMLINK_MAX + 1 bytes. PFS_EINVAL: not a
 * symlink. */
int pfs_tree_readlink(struct pfs_tree *tree, uint64_t ino, char *buf) PFS_MUST_USE;

/* Extended attributes. set: flags are XATTR_CREATE, XATTR_REPLACE (PFS_EEXIST, PFS_ENODATA).
 * kill_sgid: setxattr of an ACL by someone outside the file's group clears sgid.
 * get, list: with size 0 only *len_out is set; PFS_ERANGE if size is too small. */
int pfs_tree_setxattr(struct pfs_tree *tree, uint64_t ino, const char *name, const void *value,
                      size_t size, int flags, bool kill_sgid) PFS_MUST_USE;
int pfs_tree_getxattr(struct pfs_tree *tree, uint64_t ino, const char *name, void *value,
                      size_t size, size_t *len_out) PFS_MUST_USE;
int pfs_tree_listxattr(struct pfs_tree *tree, uint64_t ino, char *list, size_t size,
                       size_t *len_out) PFS_MUST_USE;
int pfs_tree_removexattr(struct pfs_tree *tree, uint64_t ino, const char *name) PFS_MUST_USE;

/* --- open files ------------------------------------------------------------------------------ */

/* Open a file. `flags` are those of open(2); O_TRUNC is honoured. */
int pfs_tree_open_file(struct pfs_tree *tree, uint64_t ino, int flags,
                       struct pfs_handle **out) PFS_MUST_USE;
/* Open a file or directory that an earlier process had opened with these flags. Changes nothing. */
int pfs_tree_reopen(struct pfs_tree *tree, uint64_t ino, int flags,
                    struct pfs_handle **out) PFS_MUST_USE;
void pfs_tree_release(struct pfs_tree *tree, struct pfs_handle *handle);

/* Read up to size bytes at off. *len_out is less only at the end of the file. size <=
 * PFS_IO_MAX. */
int pfs_file_read(struct pfs_tree *tree, struct pfs_handle *handle, void *buf, size_t size,
                  uint64_t off, size_t *len_out) PFS_MUST_USE;
/* Compare `data` with the file's contents at `off`, and return the length of their common prefix; 0
 * if the file can't be read. Doesn't update atime. */
size_t pfs_file_same(struct pfs_tree *tree, struct pfs_handle *handle, const void *data,
                     size_t size, uint64_t off);
enum pfs_write_how {
    PFS_WRITE_KILL_PRIV = 1 << 0, /* like PFS_SET_KILL_PRIV */
    PFS_WRITE_SYNC = 1 << 1,      /* wait until it is durable: O_SYNC, O_DSYNC, RWF_DSYNC */
};
/* Write everything as one record; size <= PFS_IO_MAX. how: enum pfs_write_how bits. PFS_EFBIG. */
int pfs_file_write(struct pfs_tree *tree, struct pfs_handle *handle, const void *buf, size_t size,
                   uint64_t off, unsigned how) PFS_MUST_USE;

/* For a caller that reads pages, changes them and writes them back. A write stores its difference
 * from the previous version, which it would otherwise have to read a second time. */
struct pfs_old_bytes {
    const unsigned char *bytes; /* what pfs_file_read_old() has returned for the same range */
    pfs_lsn lsn;                /* its *lsn_out, or anything lower */
};
/* Like pfs_file_read(), but atime needn't change. *lsn_out: the state that was read, or 0. */
int pfs_file_read_old(struct pfs_tree *tree, struct pfs_handle *handle, void *buf, size_t size,
                      uint64_t off, size_t *len_out, pfs_lsn *lsn_out) PFS_MUST_USE;
/* Like pfs_file_write(). The old bytes of a page that has changed since old.lsn are ignored. */
int pfs_file_write_over(struct pfs_tree *tree, struct pfs_handle *handle, const void *buf,
                        size_t size, uint64_t off, struct pfs_old_bytes old) PFS_MUST_USE;

/* mode: 0, KEEP_SIZE, PUNCH_HOLE|KEEP_SIZE, ZERO_RANGE, ZERO_RANGE|KEEP_SIZE; else PFS_ENOTSUP. */
int pfs_file_fallocate(struct pfs_tree *tree, struct pfs_handle *handle, int mode, uint64_t off,
                       uint64_t len, bool kill_priv) PFS_MUST_USE;
/* Find the next data or hole, like lseek(2) with SEEK_DATA or SEEK_HOLE. Errors: PFS_ENXIO. */
int pfs_file_seek(struct pfs_tree *tree, struct pfs_handle *handle, uint64_t off, int whence,
                  uint64_t *off_out) PFS_MUST_USE;
/* Wait until every change of the file is durable, including its directory entry. */
int pfs_file_sync(struct pfs_tree *tree, struct pfs_handle *handle, bool data_only) PFS_MUST_USE;

/* --- directories ------------------------------------------------------------------------------ */

/* Open a directory for readdir and sync. Close the handle with pfs_tree_release(). Errors:
 * PFS_ENOTDIR. */
int pfs_tree_open_dir(struct pfs_tree *tree, uint64_t ino, struct pfs_handle **out) PFS_MUST_USE;

/* Whether the kernel may cache the entries that it reads through this handle, and show them to
 * other processes. The kernel checks whether its cache is current only when a process begins to
 * read. So the result is false if other processes are reading a directory that can change. */
bool pfs_dir_may_be_cached(struct pfs_tree *tree, struct pfs_handle *handle);

/* Receives one entry. A nonzero result rejects the entry and stops the listing (the buffer is
 * full). `off` is the position after the entry. With want_attr, *attr is complete, and the callee
 * keeps the reference taken for it, unless it returns nonzero ("." and ".." have none). Otherwise
 * only ino and the type bits of mode are set. */
typedef int pfs_readdir_cb(void *ctx, const char *name, const struct pfs_attr *attr, uint64_t off);

/* Read the entries from position off (0: the beginning), "." and ".." first. An entry that exists
 * all the time is returned exactly once, whatever others are added or removed meanwhile. */
int pfs_tree_readdir(struct pfs_tree *tree, struct pfs_handle *handle, uint64_t off, bool want_attr,
                     pfs_readdir_cb *cb, void *ctx) PFS_MUST_USE;

/* --- whole tree ------------------------------------------------------------------------------ */

struct pfs_tree_stats {
    uint64_t cached_inodes;
    uint64_t open_handles;
    uint64_t next_ino;
};
/* Current counters. */
void pfs_tree_stats(struct pfs_tree *tree, struct pfs_tree_stats *out);

/* Check the tree at the head. Every entry must have an inode, and be in the slot where its name is
 * looked up. Every inode must have its entries, and the right link counts, entry counts, types,
 * sizes and parents up to the root. Reads every page of existing files. Reports each fault through
 * cb and continues; returns 0, PFS_ECORRUPT if there was a fault, or another error. name_seed is
 * the volume's. A store that never had a root is valid. Memory: 40 bytes per inode. Threads: nobody
 * may write meanwhile. */
struct pfs_tree_check_stats {
    uint64_t inodes, directories, entries;
    uint64_t pages;   /* of files; only those with data */
    uint64_t bytes;   /* sum of the sizes of regular files */
    uint64_t orphans; /* unlinked but still open when the last mount ended */
    uint64_t faults;
};
struct pfs_tree_check_cb {
    void (*fault)(void *ctx, const char *text);
    /* Called from time to time; may be NULL. */
    void (*progress)(void *ctx, const struct pfs_tree_check_stats *so_far);
    void *ctx;
    /* Receives the path of each file that damage has made unreadable; may be NULL. */
    void (*unreadable)(void *ctx, const char *path, size_t len);
    /* Called before `unreadable`, with each affected byte range of the file; may be NULL. */
    void (*lost)(void *ctx, const char *path, size_t len, uint64_t offset, uint64_t len_bytes);
};
int pfs_tree_check(struct pfs_store *store, uint64_t name_seed, const struct pfs_tree_check_cb *cb,
                   struct pfs_tree_check_stats *stats) PFS_MUST_USE;

#endif
