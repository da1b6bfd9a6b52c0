/* Reads the stored files of a Postgres cluster for lazy redo (lazy_recovery.h): its control file,
 * and the WAL that a crash recovery would replay. Threads: any, once the cluster is open. */
#ifndef PFS_FS_POSTGRES_REDO_CRASHED_CLUSTER_H
#define PFS_FS_POSTGRES_REDO_CRASHED_CLUSTER_H

#include "base/buf.h"
#include "fs/postgres/redo/control_image.h"
#include "fs/postgres/wal/pg_segments.h"
#include "fs/postgres/wal/pg_wal_reader.h"
#include "fs/tree/tree.h"

struct pfs_volume;

struct pfs_crashed_file {
    struct pfs_handle *handle;          /* NULL: it doesn't exist */
    uint64_t ino, size_bytes, ctime_ns; /* as they were when the file was opened */
};

struct pfs_crashed_cluster {
    struct pfs_volume *volume; /* borrowed, like the tree */
    struct pfs_tree *tree;
    uint64_t data; /* the inode of its directory */
    uint32_t uid;
    struct pfs_crashed_file control_file;
    struct pfs_control_image image;
    struct pfs_pg_control control;
    struct pfs_pg_segment_header first; /* of the segment in which recovery begins */
    struct pfs_crashed_file *segments;  /* the WAL segments, beginning with that segment */
    size_t n_segments;
};

/* Open the cluster in the directory `data`. Call pfs_crashed_close() even after an error. Errors:
 * PFS_ENOTSUP it can't be recovered lazily, and the message says why; those of reading. */
int pfs_crashed_open(struct pfs_volume *volume, struct pfs_tree *tree, uint64_t data,
                     struct pfs_crashed_cluster *out) PFS_MUST_USE;
/* May be called twice, or on a zeroed struct. */
void pfs_crashed_close(struct pfs_crashed_cluster *c);

/* Open a path below the data directory, without following links. Only regular files of the
 * cluster's owner count as existing. */
int pfs_crashed_open_file(const struct pfs_crashed_cluster *c, const char *path,
                          struct pfs_crashed_file *out) PFS_MUST_USE;
void pfs_crashed_close_file(const struct pfs_crashed_cluster *c, struct pfs_crashed_file *f);
/* Read exactly len bytes. Errors: PFS_ECORRUPT the file is shorter; those of reading. */
int pfs_crashed_read(const struct pfs_crashed_cluster *c, const struct pfs_crashed_file *f,
                     void *buf, size_t len, uint64_t off) PFS_MUST_USE;
/* The same, for pages that may be changed and written back: see struct pfs_old_bytes. */
int pfs_crashed_read_old(const struct pfs_crashed_cluster *c, const struct pfs_crashed_file *f,
                         void *buf, size_t len, uint64_t off, pfs_lsn *lsn_out) PFS_MUST_USE;

/* The LSN at which the segment with this inode begins; 0 if the inode isn't one of the cluster's
 * segments. */
pfs_lsn pfs_crashed_segment_lsn(const struct pfs_crashed_cluster *c, uint64_t ino);
/* Read WAL within one segment. Errors: PFS_ENOENT there is no such segment. */
int pfs_crashed_read_wal(const struct pfs_crashed_cluster *c, pfs_lsn lsn, void *buf,
                         size_t len) PFS_MUST_USE;
/* Replace the contents of `out` with the record at this LSN, and verify its checksum. */
int pfs_crashed_read_record(const struct pfs_crashed_cluster *c, pfs_lsn lsn, uint32_t len_bytes,
                            struct pfs_buf *out) PFS_MUST_USE;

/* Estimate where the WAL ends, with few reads. */
int pfs_crashed_wal_end(const struct pfs_crashed_cluster *c, pfs_lsn *out) PFS_MUST_USE;

/* The WAL is divided into *spans* of this length, none of which crosses the end of a segment. */
uint64_t pfs_crashed_span_bytes(const struct pfs_crashed_cluster *c);
/* Like pfs_pg_wal_read(), for the records that end in the same span as the first one. */
int pfs_crashed_walk_span(const struct pfs_crashed_cluster *c, pfs_lsn from, pfs_pg_record_cb *cb,
                          void *ctx) PFS_MUST_USE;

/* Compute a *stamp*, a fingerprint of the WAL between `from` and `end`, by reading one page. If two
 * states of a volume give the same stamp, they have the same bytes there. Errors: those of
 * pfs_crashed_read_wal(). */
int pfs_crashed_stamp(const struct pfs_crashed_cluster *c, pfs_lsn from, pfs_lsn end,
                      uint64_t *out) PFS_MUST_USE;

#endif
