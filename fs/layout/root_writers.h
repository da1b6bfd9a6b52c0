/* Detects that an object store was rolled back, from the list of past writers that each root object
 * (root.h) carries. The roots' sequence numbers alone can't show a rollback, because a writer that
 * starts from an older root uses the same numbers again.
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
 * one entry with the id 0. Only the sequence numbers of their roots are known.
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
    PFS_ROOT_CONTINUES, /* the stored root is the known root, or descends from it */
    /* The known root descends from the stored root, and nobody else has written since. */
    PFS_ROOT_BEHIND,
    PFS_ROOT_DIVERGED, /* each has something that the other lacks */
};

/* Compare the root in a store with one that the store is known to have had. */
enum pfs_root_relation pfs_root_compare(const struct pfs_root *stored,
                                        const struct pfs_root *known);

/* Build the list that writer `writer_id` puts into its roots when it continues from `root`. *root
 * may be all zeros. */
struct pfs_root_writers pfs_root_writers_next(const struct pfs_root *root, uint64_t writer_id);

/* Encode the list as JSON. Returns NULL if out of memory. */
json_t *pfs_root_writers_to_json(const struct pfs_root_writers *writers);
/* Decode the list. `doc` is NULL for a root that an older program wrote. Errors: PFS_ECORRUPT. */
int pfs_root_writers_from_json(const json_t *doc, struct pfs_root_writers *out) PFS_MUST_USE;

#endif
