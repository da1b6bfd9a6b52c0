/* Checks the permissions of a file that holds a secret key. */
#ifndef PFS_BASE_KEY_FILE_H
#define PFS_BASE_KEY_FILE_H

#include <stdbool.h>
#include <sys/stat.h>
#include <unistd.h>

/* Whether only the file's owner has access. As an exception, a file of root may be group-readable
 * if this process runs as another user: Kubernetes has no other way to hand over a Secret. */
static inline bool pfs_key_file_is_private(const struct stat *st)
{
    const mode_t allowed = st->st_uid == 0 && geteuid() != 0 ? S_IRGRP : 0;

    return (st->st_mode & (S_IRWXG | S_IRWXO) & ~allowed) == 0;
}

#endif
