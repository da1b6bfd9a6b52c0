/* Reads the files in pg_wal that hold the WAL of one timeline. A timeline begins with a copy of the
 * segment in which it left its parent; earlier segments are in the files of its ancestors, which
 * TIMELINE.history lists. LSNs are those of Postgres. */
#ifndef PFS_FS_POSTGRES_WAL_PG_SEGMENTS_H
#define PFS_FS_POSTGRES_WAL_PG_SEGMENTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "base/path.h"
#include "wal/lsn.h"

/* The header of each page (pg_wal_reader.h), and the longer one of a segment's first page. */
struct pfs_pg_page_header {
    uint16_t magic, flags;
    uint32_t timeline;
    uint64_t lsn;
    uint32_t rest_bytes;
};

struct pfs_pg_segment_header {
    struct pfs_pg_page_header page;
    uint64_t system_id;
    uint32_t segment_bytes, page_bytes;
};

#define PFS_PG_PAGE_CONTINUES 0x1 /* flag: the page begins with the rest of a record */
#define PFS_PG_PAGE_IS_FIRST  0x2 /* flag: the page has the longer header */

/* Whether the page should continue a record, but that rest was lost. Postgres 19 moved the flag. */
static inline bool pfs_pg_page_overwrites(const struct pfs_pg_page_header *header)
{
    enum { MAGIC_OF_18 = 0xD118 };

    return header->flags & (header->magic > MAGIC_OF_18 ? 0x4 : 0x8);
}

struct pfs_pg_segments {
    const char *dir; /* borrowed */
    uint32_t segment_bytes;
    struct pfs_pg_span {
        uint32_t timeline;
        pfs_lsn end; /* where the next timeline forked from this one */
    } * spans;       /* oldest first */
    size_t n_spans;
    FILE *file; /* of the segment that was read last; or NULL */
    uint64_t file_segment;
};

/* Read the timeline's history. Call pfs_pg_segments_release() even after an error.
 * Errors: PFS_ECORRUPT the history is damaged; those of reading. */
int pfs_pg_segments_init(struct pfs_pg_segments *s, const char *dir, uint32_t segment_bytes,
                         uint32_t timeline) PFS_MUST_USE;
void pfs_pg_segments_release(struct pfs_pg_segments *s);

/* Read WAL from an LSN on, within one segment. *got is less than size only at the end of the file.
 * Errors: PFS_ENOENT no file has that segment; those of reading. */
int pfs_pg_segments_read(struct pfs_pg_segments *s, pfs_lsn lsn, void *buf, size_t size,
                         size_t *got) PFS_MUST_USE;

/* Whether this is the name of a WAL segment: eight hex digits for the timeline, and twice eight for
 * the position in the WAL. */
bool pfs_pg_is_segment_name(const char *name);

/* The name of the segment that has this LSN. */
struct pfs_path pfs_pg_segment_name(uint32_t timeline, pfs_lsn lsn, uint32_t segment_bytes);

/* Open a file of a cluster for reading, without waiting if it is a pipe. Errors: PFS_ENOENT;
 * PFS_EINVAL it isn't a regular file; those of open(). */
int pfs_pg_file_open(const char *dir, const char *name, FILE **out) PFS_MUST_USE;

#endif
