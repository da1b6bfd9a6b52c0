/* Internals of recovery (recover.h). fs/layout/root.h defines the root object, tags, and the pieces
 * of a journal. Private to fs/repair/recover*.c.
 *
 *     recover.c          the whole process: from the old root to the new one
 *     recover_repair.c   repairs layers with the versions of other copies
 *     recover_list.c     lists the existing objects
 *     recover_branch.c   recovers a branch from a manifest, or from its journal alone
 *     recover_journal.c  finds out how far the pieces of a journal lead
 *     recover_catalog.c  finds a catalog, and removes lost branches and snapshots from it
 *     recover_layers.c   finds a copy of each layer
 *     recover_disks.c    reads the local directories of pageservers and mounts
 *     recover_detach.c   decides whether it keeps its safekeepers, and reads what they have left */
#ifndef PFS_REPAIR_RECOVER_IMPL_H
#define PFS_REPAIR_RECOVER_IMPL_H

#include "consensus/client/salvage.h"
#include "fs/layout/root.h"
#include "fs/repair/object_check.h"
#include "fs/repair/recover.h"
#include "fs/store/manifest.h"
#include "fs/volume/catalog/catalog.h"
#include "fs/volume/volume_dir.h"
#include "wal/segment.h"

/* An object with a tag in its name: a catalog, a manifest, or a copy of the root. */
struct rec_tagged {
    char tag[PFS_TAG_MAX];
    uint64_t sequence; /* from the tag; larger is newer */
    uint64_t modified_ns;
};

struct rec_layer {
    uint64_t number, checksum, size_bytes;
};

struct rec_piece {
    struct pfs_piece_ref ref;
    bool read, right; /* read: the piece was read; right: it is valid */
    bool strange;     /* the piece is valid, but its writer had been fenced */
    uint64_t before;  /* checksum of the record before its first one; 0: not known */
    uint64_t last;    /* checksum of its last record; 0: none begins in it */
    uint64_t time_ns; /* when the last record was written */

    /* Used while searching a path through the pieces: */
    bool reached;  /* the piece continues journal that is known to be valid */
    int via;       /* the previous piece; -1: none */
    uint64_t tail; /* checksum of the last record up to its end */
    uint64_t when; /* the newest time up to its end */
};

/* What is known about a branch's journal. */
struct rec_line {
    struct pfs_piece_ref piece; /* a piece that belongs to the journal; `to` 0: none is known */
    pfs_lsn known_end; /* a record with the checksum known_end_prev ends here; 0: not known */
    uint64_t known_end_prev;
    pfs_lsn limit; /* the journal doesn't extend past this */
};

/* The manifest from which a new manifest takes its runs of layers. All zeros: the new manifest has
 * no layers. */
struct rec_origin {
    char tag[PFS_TAG_MAX];       /* a manifest in the store, */
    struct pfs_volume_dir *disk; /* or that of a local directory, */
    uint64_t version;            /* with this pfs_manifest_version() */
};

/* The objects of a branch. */
struct rec_branch {
    uint32_t id;
    struct rec_tagged *manifests; /* heap, newest first */
    unsigned n_manifests;
    struct rec_layer *layers; /* heap, sorted by number and checksum */
    unsigned n_layers;
    struct rec_piece *pieces; /* heap, sorted by beginning */
    unsigned n_pieces;
    struct rec_origin origin;       /* from the chosen struct rec_way */
    struct pfs_closed_forks closed; /* likewise */
    /* From its manifest, unless the old root has that together with the catalog; else zeros. */
    struct pfs_retain kept;
    uint64_t next_ino;
};

struct recovery {
    struct pfs_objstore *store;
    const struct pfs_recover *how;
    struct pfs_recovered *out;
    struct pfs_volume_info volume;
    struct pfs_root old;         /* the root, or its copy; generation 0: neither exists */
    bool copied;                 /* `old` is the copy, which may be older than the journal */
    char etag[PFS_OBJ_ETAG_MAX]; /* of the root, even if it is damaged; "": there is none */
    struct pfs_root next;
    struct pfs_catalog catalog;
    /* `catalog` must be stored, because it differs from the catalog in the store. */
    bool other_catalog;
    bool other_layers;   /* a branch has other layers than in the old root */
    bool has_new_layers; /* `old` refers to repaired layers, which the root in the store doesn't */

    struct rec_tagged *refs, *copies; /* heap, newest first */
    unsigned n_refs, n_copies;
    struct rec_branch *branches; /* heap, sorted by id */
    unsigned n_branches;
    uint64_t sequence, generation; /* at least as large as all earlier ones */
    struct pfs_io *objects;        /* for reading layers */
    struct pfs_block_cache *cache;

    bool intact;  /* the root exists, and so does all that it refers to */
    bool writes;  /* it isn't a dry run */
    bool foreign; /* the root's writer, if any, writes to objects at another location (binding.h) */
    /* The objects are a backup that replaces its source volume, and continues with the source's
     * journals. */
    bool is_clone;
    bool seals; /* the old journals are to be sealed (fenced permanently) */
    /* The safekeepers, if the volume is detached and their journals are read; otherwise NULL. */
    struct pfs_salvage *salvage;
    /* Local directories that belong to the same journals. */
    struct pfs_volume_dir *disks[PFS_RECOVER_DISKS_MAX];
    unsigned n_disks;
};

/* A *way*: one candidate for recovering a branch, made of layers and the journal after them. */
struct rec_way {
    struct pfs_root_branch ref;     /* if ref.manifest is "", the branch gets a new manifest */
    struct rec_origin origin;       /* supplies that new manifest's runs, up to ref.flushed */
    struct pfs_closed_forks closed; /* the forks that its manifest records as closed by pruning */
    uint64_t lost_blocks;
    uint64_t when_ns, layers;
    uint64_t tail; /* checksum of its last record; 0: not known */
    bool found;
};

/* Report that something is lost. */
void pfs_rec_lost(struct recovery *r, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Report the contents of one surviving copy, through the callback how->copy. */
void pfs_rec_copy(const struct recovery *r, const char *text);

/* Read the volume file into r->volume. Errors: PFS_ENOENT, PFS_ECORRUPT; those of the store. */
int pfs_rec_read_volume(struct recovery *r) PFS_MUST_USE;

/* --- recover_repair.c --- */

/* Repair the layers of r->old, after a check with this result. Branches that get new layers get
 * another manifest in r->old. */
int pfs_rec_repair(struct recovery *r, const struct pfs_object_check_result *found) PFS_MUST_USE;

/* --- recover_list.c --- */

/* List all objects, referenced or not. */
int pfs_rec_list(struct recovery *r) PFS_MUST_USE;
/* Find out where the listed pieces of tails (journal_tail.h) end, which their names don't say. */
int pfs_rec_read_tails(struct recovery *r) PFS_MUST_USE;
/* Free the list. */
void pfs_rec_release_list(struct recovery *r);
/* Find the listed objects of a branch; NULL if it has none. */
struct rec_branch *pfs_rec_find(const struct recovery *r, uint32_t id);

/* Find or add a branch; other pointers to branches become invalid. Errors: PFS_ENOMEM. */
int pfs_rec_get(struct recovery *r, uint32_t id, struct rec_branch **out) PFS_MUST_USE;

/* --- recover_journal.c --- */

/* Collect the pieces of journal after way->ref.flushed up to the first gap. `prev` is the checksum
 * of the last record before that (0: not known). The caller frees the pieces. Sets when_ns if there
 * are any. *seen: the end of pieces that exist but can't be reached. */
int pfs_rec_follow(struct recovery *r, struct rec_branch *b, const struct rec_line *line,
                   uint64_t prev, struct rec_way *way, pfs_lsn *seen) PFS_MUST_USE;

/* --- recover_branch.c --- */

/* Recover a branch of the catalog for the new root. *found is false if nothing can be recovered. */
int pfs_rec_branch(struct recovery *r, const struct pfs_branch_ref *ref, bool *found) PFS_MUST_USE;
/* Store a manifest under a new tag, and set b->manifest to that tag. */
int pfs_rec_put_manifest(struct recovery *r, const struct pfs_manifest *m, uint64_t sequence,
                         struct pfs_root_branch *b) PFS_MUST_USE;
/* Store manifests for branches that have lost layers. */
int pfs_rec_put_manifests(struct recovery *r) PFS_MUST_USE;

/* --- recover_detach.c --- */

/* Decide whether a volume with this catalog is to be detached from its safekeepers, and set
 * r->out->detached. The catalog of a clone that replaces its source gets the source's
 * safekeepers. */
int pfs_rec_decide(struct recovery *r, struct pfs_catalog *c) PFS_MUST_USE;
/* Replace r->catalog by that on the safekeepers, if it is newer. */
int pfs_rec_salvage_catalog(struct recovery *r) PFS_MUST_USE;
/* Fence the writer of a branch that can't be recovered, if this recovery seals the old journals. */
int pfs_rec_seal_branch(struct recovery *r, const struct pfs_branch_ref *ref) PFS_MUST_USE;
/* Choose the safekeepers' copy of a branch's journal. */
int pfs_rec_salvage_branch(struct recovery *r, const struct pfs_branch_ref *ref,
                           struct pfs_salvage_range *out) PFS_MUST_USE;
/* Extend a way with the safekeepers' copy of the journal (`range`), and with journal from local
 * directories where the safekeepers have none. */
int pfs_rec_extend(struct recovery *r, const struct pfs_salvage_range *range,
                   struct rec_way *way) PFS_MUST_USE;

/* --- recover_layers.c --- */

/* Make sure that the store has a layer, if necessary by uploading it from a local directory; a dry
 * run only checks that this is possible. Unless lost_blocks is NULL, damaged blocks may be given
 * up, and their number is added to *lost_blocks. Errors: PFS_ENOENT, PFS_ECORRUPT there is no
 * usable copy. */
int pfs_rec_layer(struct recovery *r, const struct rec_branch *b,
                  const struct pfs_manifest_layer *l, uint64_t *lost_blocks) PFS_MUST_USE;

/* --- recover_disks.c --- */

/* Open the volume's local directories ("disks"). With r->salvage, only directories that belong to
 * the journals of r->catalog are used, and the others are reported; if a directory in use has a
 * newer catalog, that replaces r->catalog. */
int pfs_rec_open_disks(struct recovery *r) PFS_MUST_USE;
void pfs_rec_close_disks(struct recovery *r);
/* Read a branch's manifest from a local directory. Errors: those of pfs_manifest_read(). */
int pfs_rec_disk_manifest(struct pfs_volume_dir *disk, uint32_t branch,
                          struct pfs_manifest *out) PFS_MUST_USE;
/* Find the local directory whose journal extends `way` furthest, but not far past `limit`. Sets
 * *end to the LSN that this journal reaches. Returns NULL if no directory extends `way`. */
struct pfs_volume_dir *pfs_rec_disk_after(const struct recovery *r, const struct pfs_segment_id *id,
                                          const struct rec_way *way, pfs_lsn limit, pfs_lsn *end);
/* Report what each disk has of a branch. */
void pfs_rec_report_disks(const struct recovery *r, const struct pfs_segment_id *id,
                          const struct pfs_branch_ref *ref);

/* --- recover_catalog.c --- */

/* Find the newest intact catalog, or create one. */
int pfs_rec_catalog(struct recovery *r) PFS_MUST_USE;
/* Handle branches that have objects, but were created after the catalog: reserve their ids, and
 * report them as lost unless r->intact is set. */
void pfs_rec_note_unknown(struct recovery *r);
const char *pfs_rec_name(const struct pfs_branch_ref *ref); /* for messages */
/* Remove from the catalog what depends on something that the new root, r->next, doesn't have.
 * Errors: PFS_ENOENT nothing is left. */
int pfs_rec_prune(struct recovery *r) PFS_MUST_USE;

#endif
