/* Who may have access to a file with a secret key. */
#ifndef PFS_BASE_KEY_FILE_H
#define PFS_BASE_KEY_FILE_H

#include <stdbool.h>
#include <sys/stat.h>
#include <unistd.h>

/* Only its owner may have access. But root may give its own file to a process of another user by
 * letting the group read it: Kubernetes has no other way to hand over a Secret. */
static inline bool pfs_key_file_is_private(const struct stat *st)
{
    const mode_t allowed = st->st_uid == 0 && geteuid() != 0 ? S_IRGRP : 0;

    return (st->st_mode & (S_IRWXG | S_IRWXO) & ~allowed) == 0;
}

#endif
