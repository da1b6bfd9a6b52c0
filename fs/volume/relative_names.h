/* Remembers which state a relative name like @-5min stands for.
 *
 * Such a name means another state each time it is looked up, and a program that copies a directory
 * looks it up for every file. So a name in a process's command-line arguments is resolved once, and
 * means the same LSN for as long as that process lives, however long it pauses.
 *
 * A shell or a daemon comes up with the name itself, and expects a new state when it does so again
 * later. A name that isn't in the arguments therefore keeps its meaning only until the process has
 * neither used it nor had a file of that state open for PFS_RELATIVE_S seconds. */
#ifndef PFS_VOLUME_RELATIVE_NAMES_H
#define PFS_VOLUME_RELATIVE_NAMES_H

#include <pthread.h>
#include <stdbool.h>
#include <sys/types.h>

#include "fs/volume/volume.h"

/* The size of the table. When it is full, the least recently used name that isn't in a process's
 * arguments is dropped. */
#define PFS_RELATIVE_MAX 256
#define PFS_RELATIVE_S   10

struct pfs_relative_name {
    char name[PFS_REF_NAME_MAX + 1];
    pid_t process;
    uint64_t started; /* the process's start time, to detect a reused pid; 0: not known */
    struct pfs_point point;
    uint64_t used_ns; /* monotonic; 0: unused entry */
};

struct pfs_relative_names {
    pthread_mutex_t mu;
    struct pfs_relative_name names[PFS_RELATIVE_MAX]; /* guarded by mu */
};

struct pfs_volume;

/* Initialize an empty table. */
void pfs_relative_init(struct pfs_relative_names *r);
void pfs_relative_release(struct pfs_relative_names *r);

/* Look up the point that `name` was resolved to for this process. Returns false if none is
 * recorded. */
bool pfs_relative_recall(struct pfs_relative_names *r, struct pfs_volume *vol, const char *name,
                         pid_t process, struct pfs_point *out);
/* Record that `name` resolves to `point` for this process. */
void pfs_relative_remember(struct pfs_relative_names *r, const char *name, pid_t process,
                           const struct pfs_point *point);

#endif
