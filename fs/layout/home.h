/* The file VOLUME/home marks a directory as this machine's local part of a volume in object
 * storage. It is JSON with a checksum (fs/store/sealed.h):
 *
 *     url, options          the object store (objstore.h); secret keys are left out
 *     place                 for a bucket: its endpoint, name and prefix (store_place.h); older
 *                           versions ignore and drop this field
 *     owner           hex   this directory's id as a writer
 *     generation            the writer generation (root.h) in which this directory last wrote to
 *                           the volume; 0: the directory is out of date, and the data that it
 *                           hasn't uploaded isn't part of the volume
 *     settled               true: everything in the directory is in the store, too
 *     unsent                the error, if the last upload failed when the volume was unmounted
 *     checked               which store (hex) passed the test of conditional writes, and when
 *                           (ns) */
#ifndef PFS_LAYOUT_HOME_H
#define PFS_LAYOUT_HOME_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/io.h"
#include "base/path.h"
#include "objstore/store_place.h"

struct pfs_home {
    char *url, *options;            /* heap; options may be NULL */
    char place[PFS_PLACE_NAME_MAX]; /* "": not recorded */
    uint64_t writer_id;
    uint64_t generation;
    bool settled;
    char *unsent; /* heap, or NULL */
    uint64_t checked_place, checked_ns;
};

/* Read the file. Errors: PFS_ENOENT there is none, so the directory is itself the volume;
 * PFS_ECORRUPT, PFS_EVERSION. */
int pfs_home_read(struct pfs_io *io, struct pfs_home *out) PFS_MUST_USE;
int pfs_home_write(struct pfs_io *io, const struct pfs_home *home) PFS_MUST_USE;
void pfs_home_release(struct pfs_home *home);

/* Before writing to the store, check that it honours conditional writes, which fence a second
 * writer. The test runs once a day; the caller saves its result with pfs_home_write(). Errors:
 * those of pfs_obj_check_conditions(). */
int pfs_home_check_store(struct pfs_home *home, struct pfs_objstore *store,
                         const struct pfs_obj_call *call) PFS_MUST_USE;

/* Like pfs_home_read(), but for the directory `path`, which needn't exist. PFS_ENOENT sets no
 * message here, because it isn't a failure. */
int pfs_home_find(const char *path, struct pfs_home *out) PFS_MUST_USE;

/* Combine the options stored in the directory with those given now, which take precedence. The
 * caller frees *out. Errors: PFS_ENOMEM. */
int pfs_home_all_options(const struct pfs_home *home, const char *given, char **out) PFS_MUST_USE;

/* The options without secret ones. The caller frees the result; NULL if none is left, or out of
 * memory. */
char *pfs_home_plain_options(const char *options);

/* The URL of a store independent of the working directory: file:// with an absolute path and
 * without a trailing '/'. The caller frees *out. Errors: PFS_ENOMEM; PFS_ENOENT the working
 * directory was deleted. */
int pfs_home_full_url(const char *given, char **out) PFS_MUST_USE;

/* A path, or the URL of a store, in canonical form: without symbolic links, and without a trailing
 * '/'. */
struct pfs_path pfs_home_real_name(const char *given);

/* The default local directory for a volume in object storage: below /var/lib/pagefs for root, else
 * ~/.local/state/pagefs. For a bucket, the directory may already belong to another place: see
 * fs/client/local_dir.h. The caller frees *out. Errors: PFS_ENOMEM. */
int pfs_home_default_dir(const char *url, char **out) PFS_MUST_USE;

/* Call cb for each of this user's default local directories that belongs to a bucket, whatever its
 * URL. */
typedef void pfs_home_dir_cb(void *ctx, const char *dir);
void pfs_home_each_default_dir(pfs_home_dir_cb *cb, void *ctx);

/* Create the directory and its parents with access only for this user. They may exist. */
int pfs_home_make_dir(const char *path) PFS_MUST_USE;

#endif
