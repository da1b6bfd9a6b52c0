/* Reads the files of a branch at a point in its history, through a mount of the volume (below its
 * directory `snapshots`), or from the volume itself if it isn't mounted. Paths are relative to the
 * branch's root. Symbolic links are followed only within the branch. */
#ifndef PFS_CLIENT_POINT_FILES_H
#define PFS_CLIENT_POINT_FILES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include "base/err.h"

struct pfs_point_files;

struct pfs_point_file {
    struct stat st;
    int fd;                    /* if read through a mount */
    struct pfs_handle *handle; /* without a mount; set once the file has been read */
};

typedef int pfs_name_cb(void *ctx, const char *name);

struct pfs_point_files_ops {
    /* Open `path` relative to `dir`, or to the branch's root if `dir` is NULL. Errors: PFS_ENOENT,
     * PFS_ENOTDIR, PFS_ELOOP, PFS_EACCES. */
    int (*open)(struct pfs_point_files *f, const struct pfs_point_file *dir, const char *path,
                bool follow, struct pfs_point_file *out);
    void (*close)(struct pfs_point_files *f, struct pfs_point_file *file);
    /* Read at off. *len_out is 0 at the end of the file. */
    int (*read)(struct pfs_point_files *f, struct pfs_point_file *file, void *buf, size_t size,
                uint64_t off, size_t *len_out);
    /* Call cb for each name except "." and ".."; a nonzero result ends the loop and is returned. */
    int (*list)(struct pfs_point_files *f, struct pfs_point_file *dir, pfs_name_cb *cb, void *ctx);
    /* Read a link's target into buf, NUL-terminated. */
    int (*readlink)(struct pfs_point_files *f, struct pfs_point_file *file, char *buf, size_t size);
    void (*destroy)(struct pfs_point_files *f);
};

struct pfs_point_files {
    const struct pfs_point_files_ops *ops;
};

/* Open a state of a branch for reading. volume: from pfs_find_volume(); point: a point in history
 * as users write it. Ownership: the caller destroys *out. Errors: those of parsing the point and of
 * opening the volume; PFS_ENOENT the mount can't be seen from here. */
int pfs_point_files_open(const char *volume, const char *point,
                         struct pfs_point_files **out) PFS_MUST_USE;

/* Like pfs_point_files_open(), for a volume that is known to be mounted. */
int pfs_point_files_open_mounted(const char *volume, const char *point,
                                 struct pfs_point_files **out) PFS_MUST_USE;

#endif
