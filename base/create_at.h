/* Creates files and directories. What root creates in another user's directory belongs to that
 * user, who can then work with it. */
#ifndef PFS_BASE_CREATE_AT_H
#define PFS_BASE_CREATE_AT_H

#include <stdbool.h>
#include <sys/types.h>

/* openat() with O_CREAT and mode 0600, and mkdirat() with mode 0700. Names are resolved, and errno
 * is set, as in base/beneath.h. */
int pfs_create_at(int dirfd, const char *name, int flags);
int pfs_mkdir_at(int dirfd, const char *name);

/* The mode and owner of a new file. */
struct pfs_file_access {
    mode_t mode;
    bool ignores_umask;
    bool sets_owner; /* to uid and gid; otherwise the creator owns it, in any user's directory */
    uid_t uid;
    gid_t gid;
};

/* pfs_create_at() with O_EXCL, and with this mode and owner instead. */
int pfs_create_with_access(int dirfd, const char *name, int flags,
                           const struct pfs_file_access *access);

#endif
