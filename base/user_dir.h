/* The user's home directory. systemd, mount(8) and containers may set no HOME. Threads: any. */
#ifndef PFS_BASE_USER_DIR_H
#define PFS_BASE_USER_DIR_H

#include "base/path.h"

/* HOME, or else the directory that the list of users names; "" if there is neither. */
struct pfs_path pfs_user_home(void);

/* Where this user's programs keep something: at `system_path` for root, and at `below_home` for
 * others. Without HOME, a user who can write to `system_path`, or create it, keeps it there. */
struct pfs_path pfs_user_place(const char *system_path, const char *below_home);

#endif
