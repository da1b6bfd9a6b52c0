/* Decides how much history to give up when space is short. The oldest history goes first, so the
 * result is one window for all branches whose retention isn't strict (retention.h).
 *
 * The *floor* is the newest history that takes 1/64 of the room (shortage.h). It always stays: if
 * files fill the room, giving it up would gain little, and the last minutes before a runaway load
 * are what its user needs most. A floor in time would stop a database that writes fast.
 * Private to fs/volume. Threads: the volume's reclaiming task. */
#ifndef PFS_FS_VOLUME_SPACE_HISTORY_TRIM_H
#define PFS_FS_VOLUME_SPACE_HISTORY_TRIM_H

#include "fs/volume/space/reclaim_round.h"
#include "fs/volume/space/shortage.h"

/* How many bytes of history to give up, if all of it takes `history_bytes`; 0: none. */
uint64_t pfs_history_trim_bytes(uint64_t short_bytes, uint64_t history_bytes, uint64_t floor_bytes,
                                uint64_t layer_bytes);

/* Find the greatest age such that the history that is older takes `trim_bytes`, and if possible at
 * most `slack_bytes` more. */
uint64_t pfs_history_trim_age(uint64_t (*bytes_older_than)(void *ctx, uint64_t age_ns), void *ctx,
                              uint64_t trim_bytes, uint64_t slack_bytes);

/* Set window->begin_ns for the longest window that relieves the shortage, or else reaches the
 * floor. The other fields say which branches are concerned. `last` is the round that has just
 * removed their garbage; its `awaits_readers` may be set. Returns false if no history can be given
 * up. */
bool pfs_history_trim_choose(struct pfs_round *last, const struct pfs_shortage *shortage,
                             struct pfs_short_window *window);

/* Log that history was given up for this window, and record it in the catalog, so that the problem
 * is reported until the retention is whole again. */
void pfs_history_trim_report(struct pfs_volume *vol, const struct pfs_short_window *window);

#endif
