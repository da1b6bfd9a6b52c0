/* Reads a cluster's control file, global/pg_control. Numbers have the machine's byte order, and
 * LSNs are those of Postgres. The file begins with a head that is the same since Postgres 11:
 *
 *      0  8  system identifier
 *      8  4  version of the layout, such as 1700
 *     16  4  state
 *     24  8  when a server last wrote the file, in seconds since 1970
 *     32  8  where the record of the latest checkpoint is
 *     40  8  where recovery from it begins
 *     48  4  its timeline
 *     56  1  whether full_page_writes was on then
 *
 * The other fields move between versions, and end with a CRC-32C of all before it. Their offsets
 * are known for Postgres 10 to 19. Of a later version only the head can be read, which is enough to
 * start servers and copies and to begin new timelines, but not for replicas. */
#ifndef PFS_FS_POSTGRES_PG_CONTROL_H
#define PFS_FS_POSTGRES_PG_CONTROL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "wal/lsn.h"

#define PFS_PG_CONTROL_BYTES 512 /* no version uses more of the file */
#define PFS_PG_LIMITS        5

enum pfs_pg_state {
    PFS_PG_STARTING_UP,
    PFS_PG_SHUT_DOWN,
    PFS_PG_SHUT_DOWN_IN_RECOVERY,
    PFS_PG_SHUTTING_DOWN,
    PFS_PG_IN_CRASH_RECOVERY,
    PFS_PG_IN_ARCHIVE_RECOVERY,
    PFS_PG_IN_PRODUCTION,
};

enum pfs_pg_wal_level { PFS_PG_WAL_MINIMAL, PFS_PG_WAL_REPLICA, PFS_PG_WAL_LOGICAL };

/* The segment size, page size and record alignment of a cluster's WAL; all are powers of two. */
struct pfs_pg_wal_shape {
    uint32_t segment_bytes, page_bytes, align_bytes;
};

struct pfs_pg_control {
    /* The head: the fields in the table above. */
    uint64_t system_id;
    uint32_t layout;
    enum pfs_pg_state state;
    int64_t written_s;
    pfs_lsn checkpoint;    /* where the latest checkpoint's record is */
    pfs_lsn redo;          /* where recovery from it begins */
    uint32_t timeline;     /* of that checkpoint */
    bool full_page_writes; /* at that checkpoint */

    /* In an unknown layout: PFS_PG_WAL_REPLICA, unless all signs say that it is minimal. */
    enum pfs_pg_wal_level wal_level;

    /* The rest: zeros if the layout isn't known. */
    pfs_lsn min_recovery; /* the data is consistent from here on; 0 on a primary */
    uint32_t min_recovery_timeline;
    struct pfs_pg_wal_shape shape;
    uint32_t block_bytes; /* the size of a page of data */
    /* At the latest checkpoint; zeros before Postgres 12. */
    uint32_t oldest_xid;
    uint64_t next_xid;     /* with its epoch */
    uint64_t checkpoint_s; /* when the checkpoint began */
    /* Settings that must be at least as high on a recovering server as on the server that wrote the
     * WAL. */
    struct pfs_pg_limit {
        const char *setting;
        uint32_t value;    /* 0 if this version doesn't record it */
        uint32_t built_in; /* the value without a configuration */
    } limits[PFS_PG_LIMITS];
};

/* What a caller needs of the file. */
enum pfs_pg_control_part { PFS_PG_CONTROL_HEAD, PFS_PG_CONTROL_ALL };

/* Decode the start of a control file. *out is zeros after an error.
 * Errors: PFS_ENOTSUP the part in `need` can't be read in this version; PFS_ECORRUPT the file is
 *         cut short, its checksum is wrong, or a value is impossible. */
int pfs_pg_control_decode(const void *bytes, size_t len_bytes, enum pfs_pg_control_part need,
                          struct pfs_pg_control *out) PFS_MUST_USE;

/* Like pfs_pg_control_decode(), but read the file from the data directory `data`, whose server may
 * be running. Errors: also those of reading. */
int pfs_pg_control_read(const char *data, enum pfs_pg_control_part need,
                        struct pfs_pg_control *out) PFS_MUST_USE;

/* The layout version in the first PFS_PG_CONTROL_BYTES bytes of a control file, even if they are
 * damaged. */
uint32_t pfs_pg_control_layout(const void *bytes);

/* Check that pagefs knows the contents of this cluster's WAL records and catalogs. A new major
 * version may change those and keep the control file's layout; a beta may have a layout of its own.
 * Errors: PFS_ENOTSUP, and the message says what works and what doesn't. */
int pfs_pg_version_check(unsigned major, const struct pfs_pg_control *control) PFS_MUST_USE;

/* The latest timeline that the cluster has used. */
uint32_t pfs_pg_control_timeline(const struct pfs_pg_control *control);

/* Whether Postgres can be built or set up for WAL of this shape. */
bool pfs_pg_wal_shape_is_valid(const struct pfs_pg_wal_shape *shape);

#endif
