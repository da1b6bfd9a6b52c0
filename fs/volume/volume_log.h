/* Branch 0: the journal that holds a replicated volume's metadata, such as its catalog. The leader
 * of this journal is the volume's only writer. The journal's last records define the volume; the
 * local files are copies.
 *
 *   VOLUME/branches/0/journal/    segments, as any branch has; no manifest, no layers
 *
 * Each record (PFS_OP_VOLUME) has entries of kind VALUE with these keys:
 *
 *   key       payload
 *   V 1 0     the file VOLUME/volume
 *   V 2 0     the whole catalog (catalog.h), or a change of it (catalog_change.h)
 *   V 3 0     the writer: JSON, {"host": …, "pid": …, "mount": …}
 *   V f 1     the file f compressed with zstd, if the record would be long otherwise
 *
 * A catalog that doesn't fit even when compressed can't be replicated; 2 MiB are enough for tens of
 * thousands of branches and snapshots. Only the last whole catalog and the changes after it count
 * (catalog_file.h), so earlier records are dropped when a whole catalog reaches a new segment.
 * Older programs that don't support changes read only the last record; if that is a change, they
 * reject it by its format version.
 *
 * Every change of the catalog is first written here, waits for the quorum, and is then made in the
 * local file. Threads: one at a time. */
#ifndef PFS_VOLUME_VOLUME_LOG_H
#define PFS_VOLUME_VOLUME_LOG_H

#include <stdbool.h>

#include "base/io.h"
#include "fs/volume/catalog/catalog.h"
#include "wal/replica.h"

struct pfs_volume_log;

struct pfs_volume_log_config {
    struct pfs_io *io; /* the volume's directory; borrowed */
    uint8_t uuid[16];
    struct pfs_replication *replication; /* borrowed */
    uint32_t segment_bytes;              /* 0 except in tests */
    bool fresh;                          /* the volume is becoming a replicated one */
};

/* Become the volume's writer, and read its last record. On return, that record is committed, and so
 * is the leadership. Creates missing directories. Waits for a quorum. Errors: those of acquire
 * (wal/replica.h); PFS_ECORRUPT; PFS_ENOENT the journal is empty, although `fresh` isn't set. */
int pfs_volume_log_open(const struct pfs_volume_log_config *config,
                        struct pfs_volume_log **out) PFS_MUST_USE;
/* Like pfs_volume_log_open(), but only read the journal, and leave its writer alone. The last
 * record is at least as new as any that was acknowledged before the call. The log can't be appended
 * to. Errors: those of barrier and fetch (wal/replica.h); PFS_ECORRUPT; PFS_ENOENT. */
int pfs_volume_log_fetch(const struct pfs_volume_log_config *config,
                         struct pfs_volume_log **out) PFS_MUST_USE;
void pfs_volume_log_close(struct pfs_volume_log *log); /* log may be NULL */
/* Give up writing the log ahead of closing it. Appending fails with PFS_EFENCED afterwards. */
void pfs_volume_log_release(struct pfs_volume_log *log);

/* The contents of the last record when the log was opened, borrowed; NULL: there was none.
 * `refs` is the last whole catalog, followed by its changes. */
struct pfs_volume_texts {
    const char *volume, *refs, *writer;
    size_t volume_len, refs_len, writer_len;
};
const struct pfs_volume_texts *pfs_volume_log_last(const struct pfs_volume_log *log);

/* Find the last catalog in a copy of the journal's bytes [from, to), which are whole records. The
 * caller releases *out. Errors: PFS_ECORRUPT, PFS_EVERSION, PFS_ENOMEM. */
int pfs_volume_log_catalog(const struct pfs_segment_id *id, const unsigned char *bytes,
                           pfs_lsn from, pfs_lsn to, struct pfs_catalog *out) PFS_MUST_USE;

/* The end LSN of the records that this process has read or appended. */
pfs_lsn pfs_volume_log_end(const struct pfs_volume_log *log);

/* Append a record. Durable on return. Errors: PFS_ENOSPC, also if it is too long: nothing has
 * changed; PFS_EFENCED, PFS_ECANCELED, PFS_EIO: it isn't known whether it was written. */
int pfs_volume_log_append(struct pfs_volume_log *log,
                          const struct pfs_volume_texts *texts) PFS_MUST_USE;
/* How many bytes of changes may follow the last whole catalog that was appended. The catalog then
 * still fits into a record, as it must when the next writer opens the volume. */
size_t pfs_volume_log_space_left(const struct pfs_volume_log *log);

#endif
