/* The marks that `pagefs move` puts on its two places. A place with a mark can be read, but not
 * opened for writing.
 *
 *     step                    source     destination
 *     ----------------------  ---------  -----------
 *     copy, while it is used  no mark    arriving
 *     freeze the source       leaving    arriving
 *     copy the rest           leaving    arriving
 *     retire the source       retired    arriving
 *     open the destination    retired    no mark
 *
 * Each step is one atomic change of a mark that was read before, so at no time can both places be
 * written to, however many moves run. A source that is leaving is either retired or, after a
 * failure, loses its mark; only one of these can succeed. The last copy is made from a source that
 * can't change, so the destination has every commit.
 *
 * A mark is the JSON field "moving_from", "moving_to" or "moved_to", whose value names the other
 * place, and perhaps "stamp". In a directory it is in the file VOLUME/move (fs/store/sealed.h), and
 * in a store it is in the description of the root's writer (fs/layout/root_move.h).
 * Threads: any. */
#ifndef PFS_VOLUME_MOVE_MARK_H
#define PFS_VOLUME_MOVE_MARK_H

#include <jansson.h>

#include "base/err.h"
#include "base/io.h"
#include "base/path.h"

#define PFS_MOVE_MARK_FILE "move"

enum pfs_move_state { PFS_MOVE_NONE, PFS_MOVE_ARRIVING, PFS_MOVE_LEAVING, PFS_MOVE_RETIRED };

struct pfs_move_mark {
    enum pfs_move_state state;
    struct pfs_path other; /* the source of an arriving place, the destination of any other */
    /* Tells two marks of a directory apart, as an etag does in a store. Arriving: the sequence of
     * the root that was copied. Leaving: a random number. */
    uint64_t stamp;
};

/* A mark with this state that names the place `other`. */
struct pfs_move_mark pfs_move_mark_make(enum pfs_move_state state, const char *other);
/* Whether a mark has this state, and names this place. */
bool pfs_move_mark_is(const struct pfs_move_mark *mark, enum pfs_move_state state,
                      const char *other);

/* Add a mark to a JSON object, or find it there. `doc` may be NULL. */
void pfs_move_mark_to_json(const struct pfs_move_mark *mark, json_t *doc);
struct pfs_move_mark pfs_move_mark_from_json(const json_t *doc);

/* Read a directory's mark. Errors: PFS_ECORRUPT, PFS_EVERSION; those of the directory. */
int pfs_move_mark_read(struct pfs_io *io, struct pfs_move_mark *out) PFS_MUST_USE;
/* Replace or remove a directory's mark, durably. The caller holds the directory's lock. */
int pfs_move_mark_write(struct pfs_io *io, const struct pfs_move_mark *mark) PFS_MUST_USE;

/* Check that `place`, which has this mark, may be written to. Errors: PFS_ESTALE. */
int pfs_move_mark_check(const struct pfs_move_mark *mark, const char *place) PFS_MUST_USE;

#endif
