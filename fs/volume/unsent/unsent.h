/* Rescues *unsent writes*: writes that a machine had acknowledged, but not uploaded to object
 * storage, when another machine took its volume over. A write counts as uploaded once the root
 * object (fs/layout/root.h) covers it. Unsent writes are never treated as garbage. When the first
 * machine returns:
 *
 * 1. Its branches' directories are set aside, with their catalog, in VOLUME/unsent/TIME. That is
 *    a rename, so it needs no space, and works whatever state they are in.
 * 2. Each journal there is compared with the volume, to find the last record that both have.
 * 3. The later records are replayed on a new branch that begins at that point: it is rescued. That
 *    needs no layers, because a machine keeps its journal until a root shows it.
 * 4. The directory is removed, but only if all of that has worked.
 *
 *     main                 a ─ b ─ x ─ y      x and y are from the other machine
 *     unsent-main-TIME          ╰─ c ─ d      c and d were never uploaded
 *
 * The point must still be within the branch's history. The names of snapshots that were never
 * uploaded aren't rescued. */
#ifndef PFS_FS_VOLUME_UNSENT_UNSENT_H
#define PFS_FS_VOLUME_UNSENT_UNSENT_H

#include "fs/volume/volume.h"

#define PFS_UNSENT_DIR "unsent"

struct pfs_unsent_name {
    char s[64]; /* "unsent/TIME", below the volume's directory */
};

/* Set the directory of a branch aside; with branch 0, the whole directory "branches". Durable on
 * return. Errors: PFS_ENOENT the directory was missing, or was empty and has been removed; those of
 * io. */
int pfs_unsent_set_aside(struct pfs_io *io, uint32_t branch,
                         struct pfs_unsent_name *out) PFS_MUST_USE;

/* Check that dir/name exists. Errors: PFS_ENOENT it doesn't; others if that can't be found out. */
int pfs_unsent_find(const char *dir, const char *name) PFS_MUST_USE;

/* Call cb, which may be NULL, with the path of each directory that is set aside in a volume's
 * directory. Returns their number. An unreadable directory is counted too, since it may contain
 * unsent writes. */
typedef void pfs_unsent_cb(void *ctx, const char *name);
unsigned pfs_unsent_dirs(const char *volume_dir, pfs_unsent_cb *cb, void *ctx);

/* Rescue the writes in dir that the volume lacks, and call cb with the name of each branch that has
 * such writes. `dir` was set aside, or is (a copy of) another machine's local directory. It is
 * removed only if it is set aside in this volume's own directory. A branch that fails doesn't hold
 * up the others, and the call can be repeated. Errors: PFS_EINVAL dir belongs to another volume;
 * PFS_ERANGE the common history has expired; PFS_ENOTSUP a pageserver has the volume; PFS_ECORRUPT;
 * those of opening dir, and of writing. Threads: any. */
int pfs_unsent_rescue(struct pfs_volume *vol, const char *dir, pfs_unsent_cb *cb,
                      void *ctx) PFS_MUST_USE;

#endif
