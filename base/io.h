/* The journal and the page store access the disk only through this object, so tests can simulate
 * power cuts, full disks and failing reads with another implementation of it (tests/sim).
 *
 * Names are relative to the volume's directory. Durability is that of POSIX: a file's bytes are
 * durable after sync of the file, a name after sync_dir of its directory. Every call returns 0 or a
 * negative enum pfs_err with the message set, unless said otherwise. Threads: any, on any file. */
#ifndef PFS_BASE_IO_H
#define PFS_BASE_IO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "base/err.h"

struct pfs_file_access;
struct pfs_io;
struct pfs_file; /* an open file of any implementation */

enum pfs_io_open {
    PFS_IO_RDONLY = 0,
    PFS_IO_RDWR = 1,
    PFS_IO_CREATE = 2, /* create the file; PFS_EEXIST if it exists */
};

typedef int pfs_io_list_cb(void *ctx, const char *name);

/* How sure it is that prefetched bytes will be read; the more urgent comes first. */
enum pfs_prefetch {
    PFS_PREFETCH_SURE,  /* a reader is about to wait for them */
    PFS_PREFETCH_GUESS, /* fetch them only while the cache can afford that */
    PFS_PREFETCH_NEEDS
};

struct pfs_io_ops {
    int (*open)(struct pfs_io *io, const char *name, int flags, struct pfs_file **out);
    void (*close)(struct pfs_file *file);
    /* Read exactly len bytes. Errors: PFS_ECORRUPT ("truncated") the file ends before that. */
    int (*pread)(struct pfs_file *file, void *buf, size_t len, uint64_t off);
    /* Drop cached copies of this range, whose checksum was wrong. Returns whether reading it again
     * may give other bytes. May be NULL if rereading always gives the same bytes. */
    bool (*distrust)(struct pfs_file *file, uint64_t off, uint64_t len);
    /* Start to fetch a range of the file, without waiting for anything. A hint; may be NULL. */
    void (*prefetch)(struct pfs_file *file, uint64_t off, uint64_t len, enum pfs_prefetch need);
    /* Write everything. After a failure any part of it may have been written. */
    int (*pwritev)(struct pfs_file *file, const struct iovec *iov, int iovcnt, uint64_t off);
    /* Make the file's bytes and size durable. After a failure nothing is known about what is on
     * disk. */
    int (*sync)(struct pfs_file *file);
    /* Start writing a range back, without waiting for it. A hint. */
    void (*writeback)(struct pfs_file *file, uint64_t off, uint64_t len);
    int (*size)(struct pfs_file *file, uint64_t *size_out);
    /* Reserve space (reads as zeros), extending the file. */
    int (*allocate)(struct pfs_file *file, uint64_t len);
    /* Set the file's length. Added bytes read as zeros and take no space yet. May be NULL. */
    int (*truncate)(struct pfs_file *file, uint64_t len);
    /* Everything from the returned offset on reads as zeros. May be NULL: not known. */
    uint64_t (*filled)(struct pfs_file *file);
    int (*rename)(struct pfs_io *io, const char *from, const char *to); /* replaces `to` */
    int (*unlink)(struct pfs_io *io, const char *name); /* a file or an empty directory */
    int (*mkdir)(struct pfs_io *io, const char *name);  /* 0700; PFS_EEXIST if there */
    int (*sync_dir)(struct pfs_io *io, const char *name);
    /* Call cb for each entry except "." and ".."; a nonzero result ends the loop and is
     * returned. */
    int (*list)(struct pfs_io *io, const char *name, pfs_io_list_cb *cb, void *ctx);
    /* Bytes available to us on the underlying disk, and the disk's size. */
    int (*space)(struct pfs_io *io, uint64_t *free_out, uint64_t *total_out);
    /* When a file was last written, by the wall clock. May be NULL: not known. */
    int (*written)(struct pfs_io *io, const char *name, uint64_t *ns_out);
    /* See pfs_io_remove_tree(). */
    int (*remove_tree)(struct pfs_io *io, const char *name);
    void (*destroy)(struct pfs_io *io);
    /* Free the disk space of a range, which then may read as zeros. A hint; may be NULL. */
    void (*discard)(struct pfs_file *file, uint64_t off, uint64_t len);
};

struct pfs_io {
    const struct pfs_io_ops *ops;
    /* Where background work on these files lists its failures (problems.h); borrowed, or NULL. */
    struct pfs_problems *problems;
};

struct pfs_file {
    const struct pfs_io_ops *ops;
};

/* The implementation for real files, below the directory `path`, by the rules of base/beneath.h.
 * Errors: PFS_ENOENT, PFS_ENOTDIR, PFS_EACCES. */
int pfs_io_posix_create(const char *path, struct pfs_io **out) PFS_MUST_USE;
/* Like pfs_io_posix_create(), for a directory whose name pagefs has chosen: the last component of
 * `path` must not be a symbolic link. */
int pfs_io_posix_create_nofollow(const char *path, struct pfs_io **out) PFS_MUST_USE;
/* Like pfs_io_posix_create(), but new files get the mode and owner in *access, which is borrowed.
 * The directory needn't be readable, so its descriptor can't be locked. */
int pfs_io_posix_create_with_access(const char *path, const struct pfs_file_access *access,
                                    struct pfs_io **out) PFS_MUST_USE;
/* The descriptor of that directory, for locks and sockets. The io object keeps owning it. */
int pfs_io_posix_dirfd(struct pfs_io *io);

/* Read a whole file of at most max bytes. Ownership: *data_out is the caller's, to free(). */
int pfs_io_read_file(struct pfs_io *io, const char *name, size_t max, void **data_out,
                     size_t *len_out) PFS_MUST_USE;

/* Remove a file, or a directory with its contents. If that is interrupted, a part of them is left.
 * Links and mounts: see base/remove_tree.h. Not durable by itself. Errors: PFS_ENOENT. */
int pfs_io_remove_tree(struct pfs_io *io, const char *name) PFS_MUST_USE;

#endif
