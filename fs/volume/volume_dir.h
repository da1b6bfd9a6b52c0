/* Creates, opens and locks a volume's directory. VOLUME/volume is called the *volume file*. Sealed
 * JSON is JSON with a checksum (fs/store/sealed.h).
 *
 *   VOLUME/volume                  what it is: sealed JSON (format, uuid, page size)
 *   VOLUME/refs                    its branches and snapshots: sealed JSON (catalog.h)
 *   VOLUME/lock                    locked by the mount; "pid=…\nhost=…\nmount=…\n",
 *                                  when it has been unmounted also "leaving=yes\n"
 *   VOLUME/verified                progress of its verification (fs/repair/scrub.h)
 *   VOLUME/move                    it is being moved here, or was moved away (move_mark.h)
 *   VOLUME/control                 socket of the running mount
 *   VOLUME/branches/ID/manifest    what layers and journal the branch consists of
 *   VOLUME/branches/ID/journal/    segments
 *   VOLUME/branches/ID/layers/     delta layers
 *   VOLUME/branches/0/journal/     of a replicated volume: its own (volume_log.h) */
#ifndef PFS_VOLUME_VOLUME_DIR_H
#define PFS_VOLUME_VOLUME_DIR_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/io.h"
#include "fs/store/store.h"
#include "fs/volume/catalog/catalog.h"

#define PFS_PAGE_SIZE_DEFAULT 8192
#define PFS_PAGE_SIZE_MIN     4096
#define PFS_PAGE_SIZE_MAX     65536

/* A generous upper limit on the size of the volume file. */
#define PFS_VOLUME_FILE_MAX ((size_t)1 << 20)

struct pfs_volume_info {
    char uuid_text[37];
    uint8_t uuid[16];
    uint32_t page_size;
    uint64_t created_ns;
    uint64_t name_seed;
};

struct pfs_volume_dir;

/* Create a volume in directory `path`, which is created if necessary, and must be empty. Errors:
 * PFS_EEXIST it contains a volume; PFS_ENOTEMPTY it contains something else; PFS_EINVAL the page
 * size isn't a power of two from 4096 to 65536. */
int pfs_volume_dir_create(const char *path, uint32_t page_size) PFS_MUST_USE;
/* For tests: like pfs_volume_dir_create(), but on any io, and with the given uuid and seed. */
int pfs_volume_dir_format(struct pfs_io *io, uint32_t page_size, const uint8_t uuid[16],
                          uint64_t name_seed, uint64_t now_ns) PFS_MUST_USE;

/* Check that a volume can have pages of this size. Errors: PFS_EINVAL. */
int pfs_page_size_check(uint64_t bytes) PFS_MUST_USE;
/* Encode the text of a volume file, which the caller frees. Errors: PFS_ENOMEM. */
int pfs_volume_dir_text(const struct pfs_volume_info *info, char **text, size_t *len) PFS_MUST_USE;
/* Parse the text of a volume file. `name` is for messages. Errors: PFS_ECORRUPT, PFS_EVERSION. */
int pfs_volume_dir_parse(const char *name, const void *text, size_t len,
                         struct pfs_volume_info *out) PFS_MUST_USE;

/* Prepare a directory for a volume that comes from elsewhere. It is created if necessary. Otherwise
 * it must be empty, or contain what an earlier attempt left. The directory is locked as a mount
 * would lock it.
 * Ownership: the caller destroys *io_out and closes *lock_fd. Errors: PFS_EEXIST, PFS_ENOTEMPTY;
 * PFS_EBUSY another process uses it. */
int pfs_volume_dir_begin(const char *path, struct pfs_io **io_out, int *lock_fd) PFS_MUST_USE;

/* Lock an existing directory as a mount would, whatever it holds. Ownership and errors: as for
 * pfs_volume_dir_begin(). */
int pfs_volume_dir_lock(const char *path, struct pfs_io **io_out, int *lock_fd) PFS_MUST_USE;

/* Recreate the files of a replicated volume from the volume's own journal (volume_log.h) on the
 * safekeepers. The directory must be empty, or contain what an earlier attempt left. Afterwards the
 * volume is opened like any other. `replication` gives access to this volume's safekeepers
 * (wal/replica.h). Fences the volume's current writer. Errors: PFS_EEXIST, PFS_ENOTEMPTY; PFS_EBUSY
 * another process uses the directory; those of pfs_volume_log_open(). */
struct pfs_replication;
int pfs_volume_dir_fetch(const char *path, const uint8_t uuid[16],
                         struct pfs_replication *replication) PFS_MUST_USE;
/* For tests: like pfs_volume_dir_fetch(), but on any io, and without a lock. */
int pfs_volume_dir_fetch_io(struct pfs_io *io, const uint8_t uuid[16],
                            struct pfs_replication *replication,
                            uint32_t segment_bytes) PFS_MUST_USE;

enum pfs_volume_mode {
    PFS_VOLUME_PEEK,  /* only reads the sealed files; takes no lock */
    PFS_VOLUME_READ,  /* shared lock: others may read, but not write */
    PFS_VOLUME_WRITE, /* exclusive lock */
};

/* Open a volume's directory. A volume of format version 1, which listed its branches in the volume
 * file, gets a catalog when it is first opened for writing; until then pfs_volume_dir_catalog()
 * creates one from that list. Errors: PFS_ENOENT no such directory, or no volume in it; PFS_EBUSY
 * locked (the message names the holder's pid and host); PFS_ECORRUPT, PFS_EVERSION, PFS_EROFS;
 * PFS_ESTALE the mark of a move forbids writing.
 * wait_ms: how long to wait for a lock holder that was unmounted, but is still saving data. */
int pfs_volume_dir_open(const char *path, enum pfs_volume_mode mode, unsigned wait_ms,
                        struct pfs_volume_dir **out) PFS_MUST_USE;
/* For simulations: like pfs_volume_dir_open(), but on any io (borrowed), without locks or a
 * path. */
int pfs_volume_dir_open_io(struct pfs_io *io, enum pfs_volume_mode mode,
                           struct pfs_volume_dir **out) PFS_MUST_USE;
void pfs_volume_dir_close(
    struct pfs_volume_dir *volume_dir); /* releases the lock; all stores must be closed */

/* These two pass the lock to another process without ever releasing it. pfs_volume_dir_lock_fd()
 * returns the lock's descriptor, borrowed. The other process calls pfs_volume_dir_open_held(),
 * which is like pfs_volume_dir_open() but takes over lock_fd, unless that is -1. */
int pfs_volume_dir_lock_fd(const struct pfs_volume_dir *volume_dir);
int pfs_volume_dir_open_held(const char *path, enum pfs_volume_mode mode, unsigned wait_ms,
                             int lock_fd, struct pfs_volume_dir **out) PFS_MUST_USE;

/* Record this process's pid and mount point in the lock file. A child calls this after fork(2),
 * from which it inherits the lock. */
int pfs_volume_dir_set_holder(struct pfs_volume_dir *volume_dir,
                              const char *mountpoint) PFS_MUST_USE;
/* Record that the volume was unmounted, and will be released once everything is saved. */
void pfs_volume_dir_set_leaving(struct pfs_volume_dir *volume_dir);
/* After pfs_volume_dir_set_leaving(): record how many bytes are still to be uploaded, for processes
 * that wait for the lock. */
#define PFS_HOLDER_UNSENT "unsent_bytes="
void pfs_volume_dir_set_unsent(struct pfs_volume_dir *volume_dir, uint64_t bytes);
/* Describe the running process that holds the lock in buf: "pid=123 host=abc mount=/mnt", followed
 * by "leaving=yes" if it was unmounted.
 * Errors: PFS_ENOENT no writer holds the lock. After any other error, the holder is unknown. */
int pfs_volume_dir_holder(struct pfs_volume_dir *volume_dir, char *buf, size_t size) PFS_MUST_USE;

/* Accessors; the results are borrowed from volume_dir. */
const struct pfs_volume_info *pfs_volume_dir_info(const struct pfs_volume_dir *volume_dir);
struct pfs_io *pfs_volume_dir_io(struct pfs_volume_dir *volume_dir);
struct pfs_reserve *pfs_volume_dir_reserve(struct pfs_volume_dir *volume_dir);
/* Make the volume share a reserve of free space (fs/store/space/reserve.h) with all volumes on the
 * disk, instead of having its own. Call this before any store is opened. */
void pfs_volume_dir_share_reserve(struct pfs_volume_dir *v, struct pfs_reserve *reserve);
/* Raise the process's limit on open files to the allowed maximum. Opening a volume does this,
 * too. */
void pfs_volume_dir_raise_file_limit(void);
int pfs_volume_dir_fd(struct pfs_volume_dir *volume_dir);
bool pfs_volume_dir_is_writable(const struct pfs_volume_dir *volume_dir);
const char *pfs_volume_dir_path(const struct pfs_volume_dir *volume_dir);

/* Read the catalog from disk. Ownership: the caller releases *out. Errors: those of
 * pfs_catalog_read(). */
int pfs_volume_dir_catalog(struct pfs_volume_dir *volume_dir, struct pfs_catalog *out) PFS_MUST_USE;

/* Fill in the store configuration of a branch (io, dir, uuid, sizes); the caller may adjust the
 * rest. dir_buf contains the directory's name, and must live as long as config. */
void pfs_volume_dir_store_config(struct pfs_volume_dir *volume_dir,
                                 const struct pfs_branch_ref *branch,
                                 struct pfs_store_config *config, char dir_buf[64]);

#endif
