/* Determines whether a volume (the source) descends from its backup's current state, and saves that
 * state as a generation: a numbered earlier state (fs/layout/generations.h). A clone is one run
 * that copies the source to the backup.
 *
 * Copies of a volume that have diverged use the same LSNs for different records. But each copy puts
 * a time mark (fs/store/marks/marks.h) into its first record. So a source's branch descends from
 * the backup's branch if, at the backup's end LSN, both have the same last mark, and no record with
 * a mark straddles that LSN. Each clone records these marks in a JSON *note*, .generations/last:
 *
 *     state          hex   a hash of the root's contents; the note is valid only for that root
 *     number, time_ns, source
 *     source_endpoint      of a source in a bucket (store_place.h); older versions omit it
 *     incarnation          of the source, which a recovery changes
 *     receipt        hex   the ID of the receipt left in the source (clone_receipt.h); omitted if
 *                          the source is a backup, or couldn't be written
 *     marks                by a branch's id: [LSN, time_ns]
 *     incomplete           the source had lost data
 *     outside              if a part of a cluster was outside the source: a sentence that names it
 *     ancestors      hex   an array: the hashes of the latest states that this one descends from
 *     origin         hex   if the source is a backup: the hash of the source's state
 *
 * Marks can't be compared where history has expired or a branch was deleted. Descent is then
 * assumed only for the same source in the same incarnation, and only if it still has its receipt. A
 * source that is itself a backup gets no receipts; instead, `origin` must be its state or one of
 * its ancestors. For an older version's backup without a note, only the source's name is compared,
 * if it was recorded.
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
    bool lacks_data;     /* its files have lost pages */
    const char *outside; /* names a part of a cluster that is outside the volume; or NULL or "" */
};

enum pfs_lineage {
    PFS_LINEAGE_DESCENDS,
    PFS_LINEAGE_UNKNOWN,
    PFS_LINEAGE_DIVERGED,
    PFS_LINEAGE_BEHIND, /* the source lacks part of the backup's state, and has nothing newer */
};

/* Refuse a source that has the same URL as the source recorded in `note` (a backup's note, or a
 * generation's JSON summary `about`), but another account or endpoint. This happens when a backup
 * job is copied from production to staging.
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
/* Save the backup's current state as a generation, so that it stays readable after it is replaced.
 * `objects` is a listing of the store, taken before the state was read. */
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
/* Describe a backup's current state as JSON, with the fields of a generation's summary (`about` in
 * generations.h): number, time_ns, source, incomplete, and the names of its branches. The field
 * `written` says whether the backup was opened for writing since the clone. The caller releases
 * *out. Errors: PFS_ENOENT there is no volume. */
int pfs_clone_describe(struct pfs_objstore *store, json_t **out) PFS_MUST_USE;
/* The URL at which a generation can be read, which may be the current one. */
int pfs_clone_generation_url(const char *url, const char *options, uint64_t number,
                             struct pfs_path *out) PFS_MUST_USE;

#endif
