/* Finds the volume that a command is about, and its mount. */
#ifndef PFS_CLIENT_LOCATE_H
#define PFS_CLIENT_LOCATE_H

#include <stdbool.h>

#include "base/err.h"
#include "base/path.h"

/* If this is in the environment, a pagefs:// URL never stands for its mount on this machine. */
#define PFS_DIRECT_VARIABLE "PAGEFS_DIRECT"

/* Where commands mount a volume for themselves. */
#define PFS_TEMP_MOUNTS "/tmp/pagefs-*/s/m"

/* Find the volume. `given` is its directory, any path on a mount of it, or a URL. If it is NULL:
 * what $PAGEFS_VOLUME names in the same way; else the volume whose mount contains the working
 * directory; else the only volume mounted on this machine. *out is its directory here, except that
 * a pagefs:// URL is returned as a URL if no mount of it responds. Ownership: the caller frees
 * *out. Errors: PFS_EINVAL it isn't clear which volume is meant; those of its mount or its
 * store. */
int pfs_find_volume(const char *given, char **out) PFS_MUST_USE;
/* Register a function that pfs_find_volume() calls before it falls back to the only mounted volume.
 * The function returns the volume to use, or "" for none. */
typedef struct pfs_path pfs_preferred_volume_fn(void);
void pfs_find_volume_prefer(pfs_preferred_volume_fn *fn);
/* Register a function that is called for each volume or cluster that is found. `typed` is what the
 * caller or $PAGEFS_VOLUME has named, or NULL. */
typedef void pfs_found_volume_fn(const char *typed, const char *found);
void pfs_find_volume_observe(pfs_found_volume_fn *fn);
/* Like pfs_find_volume(), but a pagefs:// URL doesn't stand for a read-only mount, which refuses
 * changes. */
int pfs_find_volume_to_change(const char *given, char **out) PFS_MUST_USE;
/* Like pfs_find_volume(), for a request about all volumes: this machine's cluster
 * (fs/node/client_conf.h) takes precedence over the only mounted volume. In all of these functions,
 * `given` may be the name of a volume in that cluster. */
int pfs_find_cluster(const char *given, char **out) PFS_MUST_USE;
/* Fail if `volume` is a pagefs:// URL instead of a local directory; the message says what to do.
 * Errors: PFS_ENOENT. */
int pfs_check_local(const char *volume) PFS_MUST_USE;
/* The directory that this machine has for the volume at a URL with these options of its store:
 * `local` or, if that is NULL, the default one (local_dir.h). Ownership: the caller frees *out,
 * also after an error. */
int pfs_find_local_dir(const char *url, const char *options, const char *local,
                       char **out) PFS_MUST_USE;
/* Like pfs_find_local_dir(), but also create the directory. writes: the caller will write to the
 * volume. Errors: also PFS_ESTALE if it writes, and the place is behind (local_dir.h). */
int pfs_make_local_dir(const char *url, const char *options, const char *local, bool writes,
                       char **out) PFS_MUST_USE;

/* Find a working mount of the volume: the directory that contains `branches` and `snapshots`, which
 * is the mount point, or .pagefs in the mount of a single branch. Ownership: the caller frees *out.
 * Errors: PFS_ENOENT it isn't mounted, or its mount can't be seen by this process. */
int pfs_find_mount(const char *volume, char **out) PFS_MUST_USE;

/* The pageservers of the mount that has this path, as a URL; "" if it has none. */
struct pfs_path pfs_served_url(const char *path);

/* Whether the volume belongs to another user, and is mounted. All requests then go to that mount
 * (fs/api/delegation.h), whose device is stored in `device`, unless that is NULL. */
bool pfs_client_is_delegated(const char *volume, char device[32]);

#endif
