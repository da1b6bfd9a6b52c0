/* A volume served by pageservers, as used by a mount on another machine. A temporary local
 * directory holds the URL, the file "volume", the catalog as of mount time, and journal records
 * that are being sent to the safekeepers. The directory has nothing that can't be fetched again,
 * and is deleted at unmount. */
#ifndef PFS_SERVE_SERVED_VOLUME_H
#define PFS_SERVE_SERVED_VOLUME_H

#include "fs/serve/disk_pages.h"
#include "fs/serve/pageserver_client.h"
#include "fs/serve/served_url.h"
#include "fs/store/layer/layers.h"
#include "fs/volume/volume.h"

struct pfs_served_volume; /* NULL: the volume isn't served; accepted by close and stop */

struct pfs_served_volume_config {
    const char *url; /* served_url.h */
    /* Also accept a URL that names all volumes below a prefix. Such a connection can only send API
     * requests. */
    bool or_all;
    const char *ca_file, *cert_file, *key_file; /* all NULL: plain */
    struct pfs_pool_size pool;                  /* for each pageserver; max 0: the default */
    const char *zone;                           /* of this machine; NULL: none */
    unsigned wait_ms;              /* for a pageserver that is just starting; 0: the default */
    struct pfs_problems *problems; /* borrowed, or NULL */
    struct pfs_workers *workers;   /* borrowed: for background work; NULL: the default pool */
};

/* Create the volume's directory next to `base`; the caller frees *dir_out. Starts no thread.
 * Errors: PFS_EINVAL the URL is invalid; PFS_EIO no pageserver answers; PFS_EACCES none of them
 * accepts us; the message says why. */
int pfs_served_volume_fetch(const struct pfs_served_volume_config *config, const char *base,
                            char **dir_out) PFS_MUST_USE;

/* The URL from which this directory was fetched. False, and "": it isn't such a directory. */
bool pfs_served_dir_url(const char *dir, char *url, size_t size);

/* Whether the directory's mount has learned that the volume was deleted, so that the URL may now
 * refer to another volume. */
bool pfs_served_dir_is_deleted(const char *dir);

/* Open the volume that was fetched into `dir`, even if the name in the URL refers to another volume
 * by now. `dir` is deleted on close. Errors: those of fetching. */
int pfs_served_volume_open(const struct pfs_served_volume_config *config, const char *dir,
                           struct pfs_served_volume **out) PFS_MUST_USE;
/* Call these before stores are opened. pfs_served_volume_set_page_size() sets the page size, so
 * that one call can fetch more pages. pfs_served_volume_use_disk() caches pages on this machine's
 * disk; config->uuid is ignored. Errors: those of pfs_disk_pages_open(); the volume can still be
 * used. */
void pfs_served_volume_set_page_size(struct pfs_served_volume *v, uint32_t page_size);
int pfs_served_volume_use_disk(struct pfs_served_volume *v,
                               const struct pfs_disk_pages_config *config) PFS_MUST_USE;
/* The disk cache of pages; NULL if there is none, or v is NULL. */
struct pfs_disk_pages *pfs_served_volume_disk(struct pfs_served_volume *v);
/* The pageservers for the volume's stores; NULL: it isn't served. */
struct pfs_layers_server *pfs_served_volume_server(struct pfs_served_volume *v);

/* Ask the pageserver to retain a branch's state at `lsn` for PFS_SERVED_KEEP_S seconds, so that it
 * can be mounted. Errors: PFS_ERANGE the state is no longer retained. */
int pfs_served_volume_keep(struct pfs_served_volume *v, uint32_t branch, pfs_lsn lsn) PFS_MUST_USE;

/* From now on, keep the catalog of `vol` up to date with the pageserver's, and have the pageserver
 * keep the states that are pinned here. Call pfs_served_volume_unfollow(), or close v, before `vol`
 * is closed. Errors: PFS_EIO no thread can be started. */
int pfs_served_volume_follow(struct pfs_served_volume *v, struct pfs_volume *vol) PFS_MUST_USE;
/* Register a callback that runs in the task of pfs_served_volume_follow(): once soon, and again
 * whenever the catalog has changed or the branch has grown beyond the point that the callback has
 * stored in *shown. It also runs periodically without a change. NULL removes the callback, and
 * waits for a running call to return. */
typedef void pfs_served_change_fn(void *ctx, struct pfs_point *shown);
void pfs_served_volume_watch(struct pfs_served_volume *v, pfs_served_change_fn *on_change,
                             void *ctx);
/* Stop following. v may be NULL. */
void pfs_served_volume_unfollow(struct pfs_served_volume *v);
/* Wait until a pageserver has all records of a branch below lsn, which must be committed. */
int pfs_served_volume_reach(struct pfs_served_volume *v, uint32_t branch, pfs_lsn lsn) PFS_MUST_USE;
/* Let a pageserver carry out a request of the control socket (JSON). The caller frees *answer. On
 * return, the volume's catalog has the changes. text NULL: only fetch the catalog if it is newer.
 * vol may be NULL. Errors: those of pfs_caller; PFS_EIO it is unknown whether the request was
 * carried out. */
int pfs_served_volume_request(struct pfs_served_volume *v, struct pfs_volume *vol, const char *text,
                              char **answer) PFS_MUST_USE;

/* Bring the volume's catalog up to date: on return it has all changes that were complete before the
 * call. Waits while no owner answers. v may be NULL. Errors: PFS_ECANCELED, PFS_ECORRUPT. */
int pfs_served_volume_refresh(struct pfs_served_volume *v, struct pfs_volume *vol) PFS_MUST_USE;
/* Like pfs_served_volume_refresh(), but the pageserver first confirms with a quorum that it is
 * still the owner, so a replaced owner can't return a stale catalog. v must not be NULL. */
int pfs_served_volume_confirm(struct pfs_served_volume *v, struct pfs_volume *vol) PFS_MUST_USE;
/* Connect and send API requests without mounting the volume or creating a local directory. The
 * caller keeps its own catalog, initially zeroed, which pfs_served_volume_ask() updates. */
int pfs_served_volume_connect(const struct pfs_served_volume_config *config,
                              struct pfs_served_volume **out) PFS_MUST_USE;
int pfs_served_volume_ask(struct pfs_served_volume *v, struct pfs_catalog *catalog,
                          const char *text, char **answer) PFS_MUST_USE;
/* The id under which the safekeepers keep the journals that this catalog names. It differs from the
 * volume's uuid after a recovery, a restore or a move (base/uuid.h). */
void pfs_served_volume_journals(const struct pfs_served_volume *v,
                                const struct pfs_catalog *catalog, uint8_t out[16]);
bool pfs_served_volume_is_all(const struct pfs_served_volume *v); /* see or_all */
bool pfs_served_volume_is_one_of_many(const struct pfs_served_volume *v);

/* A JSON array with the status of each pageserver; see pfs_pageservers_status(). */
json_t *pfs_served_volume_status(struct pfs_served_volume *v);
/* Check whether unavailable pageservers are back; see pfs_pageservers_probe(). */
void pfs_served_volume_probe(struct pfs_served_volume *v);

/* Cancel all waiting for pageservers, now or ms from now on. */
void pfs_served_volume_stop(struct pfs_served_volume *v);
void pfs_served_volume_stop_in(struct pfs_served_volume *v, unsigned ms);
void pfs_served_volume_close(struct pfs_served_volume *v);

#endif
