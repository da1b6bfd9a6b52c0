/* The user's home directory. systemd, mount(8) and containers may set no HOME. Threads: any. */
#ifndef PFS_BASE_USER_DIR_H
#define PFS_BASE_USER_DIR_H

#include "base/path.h"

/* HOME, or else the home directory in the passwd database; "" if there is neither. */
struct pfs_path pfs_user_home(void);

/* Choose where to store a per-user file: `system_path` for root, and `below_home`, relative to the
 * home directory, for other users. If HOME isn't set, a user who can write to or create
 * `system_path` gets that path, too. */
struct pfs_path pfs_user_place(const char *system_path, const char *below_home);

#endif
