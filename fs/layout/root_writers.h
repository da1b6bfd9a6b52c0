/* The list of writers that each root carries, and what follows from it: whether a store has gone
 * back in time. Sequence numbers alone can't tell that, because a writer that starts from an older
 * root uses the same numbers again.
 *
 * For example, A has written the roots 1 to 20, and B has continued up to 30. Both remember their
 * last root. Then the store is restored from a snapshot:
 *
 *     the store's root                its list      compared with A's    compared with B's
 *     25                              B 25, A 20    continues            is behind
 *     10                              A 10          is behind            is behind
 *     40, after C has mounted at 10   C 40, A 10    has diverged         has diverged
 *
 * The list has the last 32 writers. Earlier ones, and older programs, which drop the list, share
 * one entry with the id 0. Nothing but its numbers is known about such a stretch of roots.
 * Threads: any. */
#ifndef PFS_LAYOUT_ROOT_WRITERS_H
#define PFS_LAYOUT_ROOT_WRITERS_H

#include <jansson.h>
#include <stdint.h>

#include "base/err.h"

#define PFS_ROOT_WRITERS_MAX 32

struct pfs_root;

struct pfs_root_writers {
    uint64_t last_id; /* id of the writer that has stored this root; 0: not known */
    unsigned n_earlier;
    /* Newest first. Each has the sequence and the time of that writer's last root. */
    struct pfs_earlier_writer {
        uint64_t id, sequence, written_ns;
    } earlier[PFS_ROOT_WRITERS_MAX];
};

enum pfs_root_relation {
    PFS_ROOT_CONTINUES, /* it is the known root, or was made from it */
    PFS_ROOT_BEHIND,    /* the known root was made from it, and nobody else has written since */
    PFS_ROOT_DIVERGED,  /* each has something that the other lacks */
};

/* Compare the root in a store with one that the store is known to have had. */
enum pfs_root_relation pfs_root_compare(const struct pfs_root *stored,
                                        const struct pfs_root *known);

/* The list for the roots of a writer that continues from this root, which may be all zeros. */
struct pfs_root_writers pfs_root_writers_next(const struct pfs_root *root, uint64_t writer_id);

/* Returns NULL if out of memory. */
json_t *pfs_root_writers_to_json(const struct pfs_root_writers *writers);
/* doc is NULL for a root of an older program. Errors: PFS_ECORRUPT. */
int pfs_root_writers_from_json(const json_t *doc, struct pfs_root_writers *out) PFS_MUST_USE;

#endif
