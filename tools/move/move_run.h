/* Carries out a move, in the steps of fs/volume/move_mark.h. The marks on the two places are all of
 * its state, so a repetition continues after any interruption. */
#ifndef PFS_TOOLS_MOVE_MOVE_RUN_H
#define PFS_TOOLS_MOVE_MOVE_RUN_H

#include "tools/commands/volume_send.h"
#include "tools/move/move_mount.h"
#include "tools/move/move_source.h"

#define MOVE_OBSTACLES "damage,outside,unencrypted"

struct move {
    /* Set by the caller. */
    struct move_place from, to;
    struct pfs_consent consent;
    const char *mount_options; /* further ones for the destination; or NULL */
    bool quiet;

    /* Results. */
    bool is_moved;       /* the destination is the volume now, even if a later step has failed */
    bool was_moved;      /* it was so before this run */
    bool is_mounted;     /* the destination has replaced the source's mount */
    uint64_t bytes;      /* copied in all */
    uint64_t last_bytes; /* copied during the pause */
    uint64_t pause_ns;   /* from the first stop to the last start */
    struct move_mount mount;

    /* Private. */
    struct move_source source;
    bool has_caught_up; /* only little is left to copy */
    json_t *verified;   /* see pfs_clone_move_in() */
    json_t *configs;    /* see move_config_carry() */
};

/* Move the volume between the two open places. Unless m->is_moved is set, an error leaves the
 * volume at its source, and mounted as before. Call move_release() in any case. */
int move_run(struct move *m) PFS_MUST_USE;
void move_release(struct move *m);

#endif
