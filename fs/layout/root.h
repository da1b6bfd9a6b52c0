/* The layout of a volume in object storage. One object, `root`, determines which others are
 * current. A *tag* is a unique suffix of an object's name. A *clone* is one run of a backup
 * (fs/backup/clone.h). Sealed JSON is JSON with a checksum (fs/store/sealed.h).
 *
 *     volume                            the volume file; never changes
 *     root                              sealed JSON, replaced by compare-and-swap:
 *         uuid                          of the volume
 *         sequence                      grows with each replacement
 *         vouched                       the sequence of the last root whose writer had made sure
 *                                       that the safekeepers know of no later one; omitted if that
 *                                       is this root. The safekeepers are told this number
 *         generation                    incremented by each new writer, which fences the last
 *         owner                 hex     id of the writer's local directory; 0: there is no writer
 *         clone_owner           hex     only up to 0.8: the owner of a clone after the first. It
 *                                       overrides `owner` and `writer`
 *         writer, written_ns            the writer (host, pid, mount), and when it last said so;
 *                                       `leaving`: it was unmounted, and is uploading the rest;
 *                                       also the mark of a move (root_move.h)
 *         writers                       who has written up to which root (root_writers.h): last
 *                                       (hex), and earlier, an array of id (hex), sequence and ns.
 *                                       Older programs omit it
 *         all_commits                   true: fsync on production has waited for this store, so a
 *                                       takeover loses none of its commits. Else omitted
 *         refs                          tag of the catalog
 *         base                          if that is a change: tag of the whole catalog before it.
 *                                       Version 1 had none
 *         catalog                       generation of the catalog
 *         default                       id of its default branch. Older programs omit it
 *         place                         where its journals belong (binding.h): url, endpoint, ids
 *                                       (hex), born_us, incarnation, sealed. Older programs omit it
 *         branches              array:  id, manifest (a tag), flushed (LSN), journal (array of
 *                                       [from, to, checksum] or [from, to, checksum, tail]),
 *                                       generation (of the writer that last uploaded journal),
 *                                       newest_ns (when the newest data was written), layers (how
 *                                       many the manifest lists), tail (hex; journal_tail.h). The
 *                                       last four may be omitted. A root that mentions a tail has
 *                                       version 3, any other version 2
 *     root-TAG                          a copy of the root without journal (publish_copy.c)
 *     refs-TAG                          the whole catalog; or, for a large one, the line
 *                                       "pagefs-refs 3 after BASE" and one change since refs-BASE
 *     branches/ID/manifest-TAG          the list of a branch's layers
 *     branches/ID/layers/N-SUM.delta    a layer, by number and checksum. The checksum keeps the
 *                                       layers apart of volumes that were made from one and have
 *                                       diverged
 *     branches/ID/journal/FROM-TO-SUM   a piece of its journal (journal_piece.h), from `flushed` on
 *     branches/ID/journal/TAIL-FROM     a piece that was stored in a tail, or the tail's closer
 *     hot                               the list of the most-read layers (hot_layers.h)
 *     garbage                           since when objects have been unreferenced (garbage_list.h)
 *     verified                          when all objects were last found intact (scrub.h)
 *     sealing                           a recovery has begun to seal journals (recover_detach.c)
 *     readers/ID-SEQUENCE               leases of readers (lease.h)
 *     .generations/                     earlier states of a backup (generations.h)
 *     keyring                           of an encrypted store (objstore/crypt/keyring_store.h)
 *
 * All objects except `root` are immutable, and are stored before the root refers to them. They are
 * removed only after a new root no longer does. So after any interruption, everything to which the
 * root refers exists. The same objects under another prefix, or in another store, are a copy of the
 * volume, which must not use the original's journals on the safekeepers. */
#ifndef PFS_LAYOUT_ROOT_H
#define PFS_LAYOUT_ROOT_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "fs/layout/binding.h"
#include "fs/layout/root_writers.h"
#include "objstore/objstore.h"
#include "wal/lsn.h"

#define PFS_TAG_MAX         48
#define PFS_OBJ_NAME_SIZE   256
#define PFS_OBJECT_ROOT     "root"
#define PFS_OBJECT_VOLUME   "volume"
#define PFS_OBJECT_VERIFIED "verified"
#define PFS_OBJECT_SEALING  "sealing"
#define PFS_ROOT_TEXT_MAX   ((size_t)64 << 20)
#define PFS_REFS_AFTER      "pagefs-refs 3 after "
/* The maximum number of journal pieces per branch. A branch normally has a few, except after its
 * layers were lost. */
#define PFS_ROOT_PIECE_MAX (1 << 17)

struct pfs_piece_ref {
    pfs_lsn from, to; /* boundaries of records or segments, in the same segment */
    uint64_t checksum;
    uint64_t tail; /* the id of the tail in which it was stored (journal_tail.h); or 0 */
};

struct pfs_root_branch {
    uint32_t id;
    char manifest[PFS_TAG_MAX];
    pfs_lsn flushed;     /* its layers cover everything below */
    uint64_t generation; /* of the writer that last uploaded journal; 0: not known */
    uint64_t newest_ns;  /* wall clock: when its newest data was written; 0: not known */
    uint64_t n_layers;   /* in its manifest; 0: none, or not known */
    unsigned n_pieces;
    /* Heap. Ascending and without gaps; the first begins at or below `flushed`. */
    struct pfs_piece_ref *pieces;
    uint64_t tail; /* the id of the tail that continues the pieces; 0: there is none */
    /* Not stored: how far pfs_tails_follow() has found the tail to reach; else 0. */
    pfs_lsn tail_end;
};

struct pfs_root {
    char uuid[37];
    uint64_t sequence, vouched, generation;
    uint64_t writer_id;
    char *writer; /* heap: JSON; NULL: not given */
    uint64_t written_ns;
    bool has_all_commits;
    /* Not stored: the date of the object that pfs_root_get() has read (objstore.h); else 0. */
    uint64_t modified_ns;
    struct pfs_root_writers writers;
    char refs[PFS_TAG_MAX];
    char base[PFS_TAG_MAX]; /* "": refs is a whole catalog */
    uint64_t catalog;
    uint32_t default_branch; /* 0: not known */
    struct pfs_binding binding;
    unsigned n_branches;
    struct pfs_root_branch *branches; /* heap: sorted by id */
};

/* The LSN up to which the root's layers and journal pieces cover the branch. */
pfs_lsn pfs_root_branch_end(const struct pfs_root_branch *branch);
/* Whether two pieces of a branch have the same object. */
bool pfs_piece_is_same(const struct pfs_piece_ref *a, const struct pfs_piece_ref *b);
/* Whether the setting `keep_journal` keeps a piece that the branch doesn't list. */
bool pfs_piece_is_kept(const struct pfs_piece_ref *piece, const struct pfs_root_branch *branch);
/* Whether the object refs-TAG is part of the root's catalog. */
bool pfs_root_has_refs(const struct pfs_root *root, const char *tag);
/* A hash of a root's contents that ignores its sequence, its times and its pieces of journal. */
uint64_t pfs_root_hash_without_journal(const struct pfs_root *root);
/* Find a branch; NULL if it isn't there. */
struct pfs_root_branch *pfs_root_find(const struct pfs_root *root, uint32_t id);
/* Append a branch; ids must ascend. Takes ownership of branch->pieces, even after an error. Errors:
 * PFS_ENOMEM. */
int pfs_root_add(struct pfs_root *root, const struct pfs_root_branch *branch) PFS_MUST_USE;
void pfs_root_release(struct pfs_root *root);
/* Make a deep copy of a root's branch, or of a whole root. Errors: PFS_ENOMEM. */
int pfs_root_branch_copy(const struct pfs_root_branch *from,
                         struct pfs_root_branch *to) PFS_MUST_USE;
int pfs_root_copy(const struct pfs_root *from, struct pfs_root *to) PFS_MUST_USE;

/* Read the root and its etag. Errors: PFS_ENOENT there is none; PFS_ECORRUPT, PFS_EVERSION; those
 * of the store. */
int pfs_root_get(struct pfs_objstore *store, const struct pfs_obj_call *call, struct pfs_root *out,
                 char etag[PFS_OBJ_ETAG_MAX]) PFS_MUST_USE;
/* Replace the stored root if it still has `etag` ("": if there is no root yet), and set `etag` to
 * that of the new root. Errors: PFS_ECHANGED another process has replaced the root; PFS_EUNKNOWN it
 * isn't known whether the old or the new root is stored. */
int pfs_root_put(struct pfs_objstore *store, const struct pfs_obj_call *call,
                 const struct pfs_root *root, char etag[PFS_OBJ_ETAG_MAX]) PFS_MUST_USE;

/* Store a copy of the root as root-TAG, in case the root is lost. `tag` receives the copy's tag. */
int pfs_root_put_copy(struct pfs_objstore *store, const struct pfs_obj_call *call,
                      const struct pfs_root *root, char tag[PFS_TAG_MAX]) PFS_MUST_USE;

/* Encode the root as text, which the caller frees, and decode it; `name` is for messages. */
int pfs_root_text(const struct pfs_root *root, char **text, size_t *len) PFS_MUST_USE;
int pfs_root_parse(const char *name, const void *text, size_t len,
                   struct pfs_root *out) PFS_MUST_USE;

/* Create a new, unique tag from sequence and random bits. Errors: PFS_EINTERNAL. */
int pfs_tag_make(char tag[PFS_TAG_MAX], uint64_t sequence) PFS_MUST_USE;

/* Build the names of objects. */
void pfs_object_refs(char name[PFS_OBJ_NAME_SIZE], const char *tag);
void pfs_object_copy(char name[PFS_OBJ_NAME_SIZE], const char *tag);
void pfs_object_manifest(char name[PFS_OBJ_NAME_SIZE], uint32_t branch, const char *tag);
void pfs_object_piece(char name[PFS_OBJ_NAME_SIZE], uint32_t branch,
                      const struct pfs_piece_ref *piece);

/* The kinds of objects, recognized by their names. */
enum pfs_object_kind {
    PFS_OBJECT_OTHER, /* not a pagefs object */
    PFS_OBJECT_FIXED, /* volume, root, hot, keyring, generations */
    PFS_OBJECT_COPY,  /* of the root */
    PFS_OBJECT_REFS,
    PFS_OBJECT_MANIFEST,
    PFS_OBJECT_LAYER,
    PFS_OBJECT_PIECE,
};
struct pfs_object_id {
    enum pfs_object_kind kind;
    uint32_t branch;
    char tag[PFS_TAG_MAX];      /* COPY, REFS, MANIFEST */
    uint64_t number, checksum;  /* LAYER */
    struct pfs_piece_ref piece; /* PIECE; the name of one in a tail has only `from` and `tail` */
};
/* Parse an object's name. */
void pfs_object_parse(const char *name, struct pfs_object_id *out);

#endif
