/* The *other files* of a branch: all that isn't part of the replicated cluster, such as an
 * application's uploads, or a second cluster. The cluster's parts are its data directory, and the
 * directories that its links for WAL and tablespaces lead to.
 *
 * The WAL doesn't replicate other files, so a replica's branch has them as they were at its fork.
 * Before it takes its primary's name, the differences are *carried* over to it. The volume's diff
 * finds them, so nothing depends on the times of files. Carrying can be repeated after a crash:
 * what an interrupted attempt has left is just another difference. */
#ifndef PFS_PG_REPLICA_OTHER_FILES_H
#define PFS_PG_REPLICA_OTHER_FILES_H

#include <stdatomic.h>
#include <stdint.h>

#include "pg/cluster/cluster.h"

/* The heads of both branches when files were last carried, as LSNs in text. "": never. */
struct pfs_pg_carried {
    char primary[24], successor[24];
};

struct pfs_pg_carry {
    const char *volume;
    const char *primary;      /* its branch's name, or a state of it as NAME@LSN */
    const char *primary_root; /* a directory that shows that, or something newer */
    const struct pfs_pg_cluster *successor;
    const char *successor_root;
    /* Only changes since *carried are carried, and it is updated. NULL: this is the only call. */
    struct pfs_pg_carried *carried;
    /* The successor has the name already, so files that have changed on it since `carried` stay. */
    bool is_late;
    uint64_t limit_bytes;       /* give up if there is more to copy; 0: no limit */
    _Atomic uint64_t *stuck_ms; /* reset to 0 whenever the work makes progress; or NULL */
};

/* Give the successor's branch the other files of the primary's, durably. Files that were added on
 * the successor's branch stay, unless that was after an earlier attempt.
 * Errors: PFS_ERANGE the limit is exceeded. After any other, as much was carried as possible:
 * PFS_ECHANGED a file has changed on both, with is_late; those of files. */
int pfs_pg_other_files_carry(const struct pfs_pg_carry *carry) PFS_MUST_USE;

/* Find an other file that was written on the branch of a cluster, and that the state `before`
 * lacks. If `before` is NULL, the branch is a replica's, and is compared with its fork. Logs don't
 * count. *path is "" if there is no such file. */
int pfs_pg_other_files_find_changed(const char *volume, const struct pfs_pg_cluster *c,
                                    const char *root, const char *before,
                                    struct pfs_path *path) PFS_MUST_USE;

#endif
