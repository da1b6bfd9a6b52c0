/* The writable mount that the source of a move has on this machine. For the move's pause, its
 * servers are stopped, it is replaced by a mount of the destination, and they are started again. */
#ifndef PFS_TOOLS_MOVE_MOVE_MOUNT_H
#define PFS_TOOLS_MOVE_MOVE_MOUNT_H

#include "pg/instance/branch_restart.h"
#include "tools/move/move_place.h"

/* Zeros at first. The caller releases it, also after an error. */
struct move_mount {
    json_t *status; /* of the source's mount; NULL: there is none */
    struct pfs_path dir;
    struct pfs_pg_pause *pause; /* after move_mount_prepare() */
    bool is_unmounted;
    bool is_recalled; /* all this is from an interrupted move (move_note.h) */
};

/* Find the source's mount, in place of one that was found before. */
int move_mount_find(const struct move_place *source, struct move_mount *m) PFS_MUST_USE;
void move_mount_release(struct move_mount *m);

/* Check that this command can replace the mount. Errors: those of pfs_pg_pause_prepare(). */
int move_mount_prepare(struct move_mount *m) PFS_MUST_USE;
/* Stop the servers, and unmount. After an error, the caller mounts the source again. */
int move_mount_stop(struct move_mount *m) PFS_MUST_USE;

/* The options for mounting `place` in the mount's stead: those of the mount that suit the place,
 * its safekeepers if it can have any, and `more`, which may be NULL. */
int move_mount_options(const struct move_mount *m, const struct move_place *place, bool is_source,
                       const char *more, struct pfs_path *out) PFS_MUST_USE;
/* Mount `place` unless the source is still mounted, and start the servers again. configs: the files
 * of move_config_carry() to remove before that; or NULL. */
int move_mount_start(struct move_mount *m, const struct move_place *place, const char *options,
                     const json_t *configs) PFS_MUST_USE;

/* Check that all safekeepers answer that these options would add. */
int move_mount_check_safekeepers(const char *options) PFS_MUST_USE;

/* Check that a mount of the place with these options could use its local directory for the volume
 * with this uuid. */
int move_mount_check_local_dir(const struct move_place *place, const char *options,
                               const char *uuid) PFS_MUST_USE;

/* What a mount of the place has as its first operand. */
const char *move_mount_operand(const struct move_place *place);

#endif
