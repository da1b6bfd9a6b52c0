/* The two places of a move: directories or stores. A place in a store may be below the prefix of a
 * cluster, whose list of volumes (fs/registry/registry.h) then changes with the move. */
#ifndef PFS_TOOLS_MOVE_MOVE_PLACE_H
#define PFS_TOOLS_MOVE_MOVE_PLACE_H

#include "fs/layout/root.h"
#include "fs/registry/registry.h"
#include "fs/volume/move_mark.h"

/* Zeros at first. The caller releases it, also after an error. */
struct move_place {
    struct pfs_path name;       /* its directory without links, or its store's full URL */
    char *options;              /* of the store; heap, or NULL */
    struct pfs_objstore *store; /* NULL: it is a directory */
    struct pfs_path served; /* its pagefs:// URL, if the user or a mount has named that; or "" */
    struct pfs_path local;  /* of a source: the directory of its mount on this machine */
    struct pfs_registry *registry;   /* NULL: it isn't a cluster's */
    struct pfs_registry_entry entry; /* with `registry`: its name, uuid and place */

    /* As of the last move_place_read(). */
    char uuid[PFS_UUID_TEXT]; /* "": it has no volume */
    struct pfs_move_mark mark;
    struct pfs_root root; /* of a store */
    char etag[PFS_OBJ_ETAG_MAX];
};

/* Find the volume that the user has named: by its directory or URL, or by a mount of it.
 * options: of its store, or NULL. Calls move_place_read(). */
int move_place_open_source(const char *given, const char *options,
                           struct move_place *p) PFS_MUST_USE;
/* Find the place for the volume with this uuid. A directory is created if necessary. Calls
 * move_place_read(). */
int move_place_open_destination(const char *given, const char *options, const char *uuid,
                                struct move_place *p) PFS_MUST_USE;
void move_place_release(struct move_place *p);

/* Read what the place holds now. */
int move_place_read(struct move_place *p) PFS_MUST_USE;
/* Replace the mark that was read. Errors: PFS_EBUSY a process has the directory; PFS_ECHANGED the
 * place has changed since it was read. */
int move_place_set_mark(struct move_place *p, const struct pfs_move_mark *mark) PFS_MUST_USE;

/* Check that the cluster of a destination, if any, has no other volume of that name. */
int move_place_check_name(struct move_place *p) PFS_MUST_USE;
/* Put the volume on the list of a destination's cluster, and take it off that of a source's. Both
 * can be repeated, and do nothing without a cluster. */
int move_place_enlist(struct move_place *p) PFS_MUST_USE;
int move_place_delist(struct move_place *p) PFS_MUST_USE;

#endif
