/* Support for keeping a copy of a store elsewhere while it is in use (fs/publish): keeps layers and
 * journal while they are being uploaded, and receives the copy's progress. */
#ifndef PFS_STORE_STORE_MIRROR_H
#define PFS_STORE_STORE_MIRROR_H

#include "base/buf.h"
#include "fs/store/layer/layer_damage.h"
#include "fs/store/manifest.h"
#include "fs/store/store.h"
#include "wal/segment.h"

struct pfs_source_set;

/* --- layers ----------------------------------------------------------------------------------- */

/* A number that changes whenever the store's layers do; never 0. */
uint64_t pfs_store_layers_version(const struct pfs_store *store);

/* Pin the current layers until *pins is released with pfs_store_unpin_layers(), and create a
 * manifest with only these layers, as for a store without a journal. The caller releases the
 * manifest. */
int pfs_store_pin_layers(struct pfs_store *store, struct pfs_manifest *manifest,
                         struct pfs_source_set **pins) PFS_MUST_USE;
void pfs_store_unpin_layers(struct pfs_source_set *pins);

/* Whether layers replaced by merges are still being read. Their readers may need the objects. */
bool pfs_store_has_old_layers(const struct pfs_store *store);

/* Append the whole file of a pinned layer to out, as pfs_layer_salvage() does: unless `loss` is
 * NULL, damaged blocks may be replaced by markers, and are counted in *loss. Errors: PFS_ECORRUPT
 * (with file and offset); PFS_ENOENT the branch was deleted. */
int pfs_pinned_layer_read(struct pfs_source_set *pins, uint64_t number, struct pfs_buf *out,
                          struct pfs_layer_loss *loss) PFS_MUST_USE;

/* --- journal ---------------------------------------------------------------------------------- */

/* Volume, branch and size of the journal's segments. */
const struct pfs_segment_id *pfs_store_segments(const struct pfs_store *store);

enum pfs_hold { PFS_HOLD_HOME, PFS_HOLD_CLONE, PFS_HOLD_LIMIT };

/* Retain the journal from `lsn` on, until the next call with the same `who` (PFS_LSN_MAX: release
 * it). PFS_HOLD_HOME is for uploads to the volume's own object storage, and PFS_HOLD_CLONE for a
 * backup. Returns the first LSN that exists: `lsn`, or a later LSN if that part was already
 * deleted. Threads: any. */
pfs_lsn pfs_store_hold_journal(struct pfs_store *store, enum pfs_hold who, pfs_lsn lsn);

/* The first LSN of the journal that exists now. */
pfs_lsn pfs_store_journal_first(const struct pfs_store *store);

/* Read the journal's bytes [from, to), which must be retained by pfs_store_hold_journal(), durable,
 * and in one segment. */
int pfs_store_read_journal(struct pfs_store *store, pfs_lsn from, pfs_lsn to,
                           void *buf) PFS_MUST_USE;

/* Report that everything below `lsn` is in the remote copy's layers, so safekeepers may drop that
 * journal. The branch's writer informs the safekeepers. If this store is only a follower, the
 * writer asks it for this LSN. */
void pfs_store_note_published(struct pfs_store *store, pfs_lsn lsn);
/* The LSN last reported; 0: not known. */
pfs_lsn pfs_store_published_lsn(const struct pfs_store *store);

/* The part of a branch's journal that hasn't been uploaded to object storage yet. */
struct pfs_backlog {
    pfs_lsn from, to;
    uint64_t since_ns; /* wall clock: when its oldest record was written; 0: it is empty */
};
/* Get the store's backlog. Reads the journal only once for each upload. Threads: any. */
struct pfs_backlog pfs_store_upload_backlog(struct pfs_store *store);
/* The age of the backlog's oldest record; 0 if the backlog is empty. */
uint64_t pfs_backlog_age_ns(const struct pfs_backlog *backlog);
/* Report that object storage now has the branch up to `lsn`. Call this before releasing that part
 * of the journal. */
void pfs_store_note_uploaded(struct pfs_store *store, pfs_lsn lsn);

/* Whether uploading the store's journal or layers, to object storage or to a pageserver, would free
 * space on a nearly full disk. If no free space is left, also deletes the journal's spare
 * segments. */
bool pfs_store_uploads_can_free(struct pfs_store *store);

/* Make all further writes fail with PFS_EFENCED. */
void pfs_store_fence(struct pfs_store *store, const char *why);
/* Whether another process is known to have become the writer. Threads: any; cheap. */
bool pfs_store_is_fenced(const struct pfs_store *store);

/* Delay each commit by `ns`, to slow down writers; 0 removes the delay. */
void pfs_store_set_commit_delay(struct pfs_store *store, uint64_t ns);

#endif
