/* Makes this process the only writer of a volume in object storage. The process replaces the root
 * object (root.h) by compare-and-swap, and increments the root's `generation`, which fences the
 * previous writer. The root also holds a JSON description of its writer, which this module builds
 * and reads. */
#ifndef PFS_LAYOUT_WRITER_H
#define PFS_LAYOUT_WRITER_H

#include "base/path.h"
#include "fs/layout/root.h"
#include "fs/volume/move_mark.h"
#include "fs/volume/volume.h"

struct pfs_writer {
    const char *uuid;   /* of the expected volume */
    uint64_t writer_id; /* our id, never 0 */
    const char *writer; /* describes us, as JSON */
    bool takeover;      /* fence the current writer */
    bool moves;         /* a move, which has checked the mark in the root (root_move.h) */
    bool vouches;       /* the safekeepers know of no later root, so set `vouched` (root.h) */
    /* No commit on production was or will be acknowledged that the store doesn't have. */
    bool has_all_commits;
};

/* Create a unique id for a writer. Errors: PFS_EINTERNAL. */
int pfs_writer_id_make(uint64_t *out) PFS_MUST_USE;

/* Describe this process as JSON, with its mount point and `listen`, the address at which it serves
 * the volume, or NULL. `replicates`: the process acknowledges no write until the root names
 * safekeepers. The caller frees *out. */
int pfs_writer_text(const char *mount, const char *listen, bool replicates,
                    char **out) PFS_MUST_USE;
/* Whether the root's writer has described itself with `replicates` set. */
bool pfs_writer_replicates(const struct pfs_root *root);

/* Describe this process as a *clone*: a run that backs up the volume at `source`. The catalog
 * `journals` supplies the source's safekeepers and incarnation. `moves`: the root is marked as
 * arriving. The caller frees *out. */
struct pfs_catalog;
int pfs_writer_clone_text(const char *source, const struct pfs_catalog *journals, bool moves,
                          char **out) PFS_MUST_USE;
/* Describe this process as one that only changes the mark of a move. The caller frees *out. */
int pfs_writer_mover_text(const struct pfs_move_mark *mark, char **out) PFS_MUST_USE;
/* Whether the root was last written by a clone, so that nobody has opened the volume for writing
 * since. pfs_writer_source() returns the clone's source, or "" if none is recorded. */
bool pfs_writer_is_clone(const struct pfs_root *root);
struct pfs_path pfs_writer_source(const struct pfs_root *root);
/* Copy the safekeepers of the clone's source, if it had any, and its incarnation into a catalog
 * that has no safekeepers. Errors: PFS_ECORRUPT. */
int pfs_writer_source_journals(const struct pfs_root *root, struct pfs_catalog *c) PFS_MUST_USE;

/* Copy a writer's description, and mark it as leaving: its mount was unmounted, but it is still
 * uploading. The caller frees the result; NULL: out of memory. */
char *pfs_writer_leaving(const char *writer);
bool pfs_writer_is_leaving(const struct pfs_root *root);

/* The address at which others reach the writer in a root; or "". */
struct pfs_path pfs_writer_address(const struct pfs_root *root);

/* Describe the writer in a root in words. */
void pfs_writer_say(const struct pfs_root *root, char *out, size_t size);

/* The time and age of the newest data that a root has of a branch, in words. */
struct pfs_path pfs_writer_say_newest(const struct pfs_root *root, uint32_t branch);

/* Check whether this process may become the writer. Errors: PFS_EBUSY there is another writer; the
 * message describes it; PFS_ESTALE the mark of a move forbids it. */
int pfs_root_check_free(const struct pfs_objstore *store, const struct pfs_root *root,
                        const struct pfs_writer *self) PFS_MUST_USE;

/* Make this process the writer in *root, without starting a new generation. The root must have been
 * stored from this process's local directory. Nothing is written to the store. Errors:
 * PFS_ENOMEM. */
int pfs_root_resume(const struct pfs_writer *self, struct pfs_root *root) PFS_MUST_USE;

/* Claim the root for this process, and close its tails (journal_tail.h). The caller passes *root
 * and `etag` as read from the store; both are updated. If there is no root yet (etag ""), nothing
 * is written; *root becomes the first one, to be stored later. Errors: PFS_EEXIST it belongs to
 * another volume; PFS_EBUSY there is another writer, described in the message; PFS_ECHANGED another
 * process was faster; those of a put. */
int pfs_root_claim(struct pfs_objstore *store, const struct pfs_obj_call *call,
                   const struct pfs_writer *self, struct pfs_root *root,
                   char etag[PFS_OBJ_ETAG_MAX]) PFS_MUST_USE;

/* Call this when `root` shows that another process has become the writer. Makes `vol` (may be NULL)
 * refuse further changes, and logs that. Returns PFS_EFENCED with the reason. */
int pfs_writer_report_fenced(struct pfs_volume *vol, const struct pfs_objstore *store,
                             const struct pfs_root *root) PFS_MUST_USE;

#endif
