/* Finds out whether the source of a move is still in use, and freezes it. */
#ifndef PFS_TOOLS_MOVE_MOVE_SOURCE_H
#define PFS_TOOLS_MOVE_MOVE_SOURCE_H

#include "fs/node/mount_options.h"
#include "net/tls.h"
#include "tools/move/move_place.h"

/* Zeros at first. The caller releases it, also after an error. */
struct move_source {
    struct move_place *place;
    /* As of the last move_source_check_free(). */
    struct pfs_members safekeepers; /* the volume's safekeepers; the list may be empty */
    struct pfs_tls *tls;            /* for them; or NULL */
    struct pfs_mount_options files; /* has the paths of that certificate */
};

void move_source_release(struct move_source *s);

/* Read the place again, and check that no process but the mount with `own_status` writes to it.
 * own_status may be NULL. A pageserver whose volume has safekeepers is no obstacle.
 * Errors: PFS_EBUSY, and the message says who writes; PFS_EAGAIN too few safekeepers answer. */
int move_source_check_free(struct move_source *s, const json_t *own_status) PFS_MUST_USE;

/* Freeze a source that was just found free. It leaves its safekeepers, so that it has all commits
 * itself, and is marked as leaving for `destination`. Errors: PFS_EBUSY, PFS_ECHANGED a writer has
 * come since. */
int move_source_freeze(struct move_source *s, const char *destination) PFS_MUST_USE;

#endif
