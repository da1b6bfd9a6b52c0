/* Determines whether a volume descends from its backup's current state, and saves that state as a
 * generation.
 *
 * Copies of a volume that have diverged use the same LSNs for different records. But each puts a
 * time mark (fs/store/marks/marks.h) into its first record, so a branch continues a state if it has
 * the same last mark there, and no mark's record straddles the state's end. Each clone notes these
 * marks in .generations/last:
 *
 *     state          hex   a hash of the root's contents, to which the rest applies
 *     number, time_ns, source
 *     source_endpoint      of a source in a bucket (store_place.h); older versions omit it
 *     incarnation          of the source, which a recovery changes
 *     receipt        hex   the place under which the source has one (clone_receipt.h); omitted if
 *                          the source is a backup, or couldn't be written
 *     marks                by a branch's id: [LSN, time_ns]
 *     incomplete           the source had lost data
 *     ancestors      hex   an array: the hashes of the last states that it descends from
 *     origin         hex   if the source is a backup: the hash of its state
 *
 * Where history has expired, or a branch was deleted, only the same source in the same incarnation
 * is trusted, and only if it got a receipt and still has it. A backup gets no receipts; it is
 * trusted if the origin is its state, or one of its ancestors.
 * Errors: those of the store and the volume. Threads: any. */
#ifndef PFS_BACKUP_CLONE_LINEAGE_H
#define PFS_BACKUP_CLONE_LINEAGE_H

#include <jansson.h>

#include "base/path.h"
#include "fs/layout/clone_state.h"
#include "fs/layout/object_list.h"
#include "fs/layout/root.h"
#include "fs/volume/volume.h"

struct pfs_clone_source {
    struct pfs_volume *volume;
    struct pfs_io *io;          /* of its directory */
    struct pfs_objstore *store; /* NULL: it has none */
    struct pfs_path name;       /* its store, or its directory */
    struct pfs_path endpoint;   /* the endpoint of its bucket; or "" */
    bool is_backup;             /* a clone that nobody has opened for writing */
    uint32_t incarnation;       /* 0 for a backup */
    /* For a backup: the hashes of its ancestors, followed by that of its own state; or NULL. */
    json_t *line;
    bool lacks_data; /* its files have lost pages */
};

enum pfs_lineage {
    PFS_LINEAGE_DESCENDS,
    PFS_LINEAGE_UNKNOWN,
    PFS_LINEAGE_DIVERGED,
    PFS_LINEAGE_BEHIND, /* the source lacks part of the backup's state, and has nothing newer */
};

/* Refuse a source that has the same URL as the source recorded in a backup's note or `about`, but
 * another account or endpoint. This happens when a backup job is copied from production to staging.
 * Errors: PFS_EEXIST. */
int pfs_clone_check_endpoint(const char *backup, const json_t *note, const char *source,
                             const char *endpoint) PFS_MUST_USE;
/* The same check for a note from an older version, which records no endpoint: refuse a source with
 * the recorded URL but another incarnation, which is a restored or recovered copy. */
int pfs_clone_check_unrecorded_endpoint(const char *backup, const json_t *note,
                                        const struct pfs_clone_source *source) PFS_MUST_USE;
/* Find out whether the source descends from a state. */
int pfs_clone_state_compare(const struct pfs_clone_state *state,
                            const struct pfs_clone_source *source,
                            enum pfs_lineage *out) PFS_MUST_USE;
/* Store a state as a generation. `objects` was listed before the state was read. */
int pfs_clone_state_keep(struct pfs_objstore *store, const struct pfs_clone_state *state,
                         const struct pfs_object_list *objects) PFS_MUST_USE;
/* Write the note on a root that was just made from this source. parent: the previous state if the
 * new root descends from it, otherwise NULL. */
int pfs_clone_state_note(struct pfs_objstore *store, const struct pfs_root *root,
                         const struct pfs_clone_source *source,
                         const struct pfs_clone_state *parent) PFS_MUST_USE;
/* Set `line` of a source that is a backup with this root. The caller releases source->line. */
int pfs_clone_source_read_note(struct pfs_clone_source *source,
                               const struct pfs_root *root) PFS_MUST_USE;
/* Describe the current state as a generation's `about` does: number, time_ns, source, and the names
 * of its branches; and whether it was `written` to. The caller releases *out. Errors: PFS_ENOENT
 * there is no volume. */
int pfs_clone_describe(struct pfs_objstore *store, json_t **out) PFS_MUST_USE;
/* The URL at which a generation can be read, which may be the current one. */
int pfs_clone_generation_url(const char *url, const char *options, uint64_t number,
                             struct pfs_path *out) PFS_MUST_USE;

#endif
