/* A move's note on this machine, below /run/pagefs. Its lock keeps a second move of the volume out.
 * During the pause it says which mount and servers were stopped, so that a repetition after a kill
 * starts them again, and accepts the mount point for the volume. It is only a convenience: after a
 * reboot, and for a user who can't write there, the marks on the two places are all there is.
 *
 *     source, destination   their names
 *     served                the source's pagefs:// URL, or ""
 *     status                of the mount
 *     servers               see pfs_pg_pause_describe() */
#ifndef PFS_TOOLS_MOVE_MOVE_NOTE_H
#define PFS_TOOLS_MOVE_MOVE_NOTE_H

#include "tools/move/move_mount.h"

/* If `given` is the mount point of an interrupted move, and nothing is mounted there, return the
 * name of that move's source and set *destination. Otherwise return `given`, and *destination is
 * "". */
struct pfs_path move_note_find_source(const char *given, struct pfs_path *destination);

/* Lock the source's note, for the life of this process. Errors: PFS_EBUSY another move has it. */
int move_note_lock(const struct move_place *source) PFS_MUST_USE;

/* Note the prepared mount before the pause, and remove the note after it. */
void move_note_write(const struct move_place *from, const struct move_place *to,
                     const struct move_mount *m);
void move_note_remove(const struct move_place *from, const struct move_mount *m);

/* If an interrupted move between these places has left a note, and neither the source nor the
 * mount point has got another mount since, set m to that move's mount and servers. */
void move_note_recall(struct move_place *from, const struct move_place *to, struct move_mount *m);

#endif
