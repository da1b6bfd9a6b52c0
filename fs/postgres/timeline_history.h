/* Parses the history of a timeline: the file TIMELINE.history in pg_wal or an archive, or
 * the answer to the replication command TIMELINE_HISTORY. It has a line for each ancestor, oldest
 * first, with tabs between the fields. For example, 00000004.history:
 *
 *     1    0/3000158    no recovery target specified
 *     3    0/5000000    before 2026-01-31 12:00:00+00
 *
 * Timeline 3 forked from timeline 1 at 0/3000158, and 4 from 3 at 0/5000000. Timeline 2 isn't an
 * ancestor of 4. LSNs are those of Postgres. Threads: any. */
#ifndef PFS_FS_POSTGRES_TIMELINE_HISTORY_H
#define PFS_FS_POSTGRES_TIMELINE_HISTORY_H

#include <stdint.h>

#include "wal/lsn.h"

#define PFS_TIMELINE_LINE_BYTES 1024 /* the longest line that Postgres reads */

struct pfs_timeline_fork {
    uint32_t parent;
    pfs_lsn lsn;      /* where the next timeline forked from `parent` */
    char reason[128]; /* why recovery ended there; may be empty, and is cut if it is long */
};

enum pfs_timeline_line {
    PFS_TIMELINE_LINE_FORK,
    PFS_TIMELINE_LINE_EMPTY, /* or a comment, which begins with '#' */
    PFS_TIMELINE_LINE_INVALID,
};

/* Parse the first line of a text. *out is set only for PFS_TIMELINE_LINE_FORK. */
enum pfs_timeline_line pfs_timeline_parse_line(const char *text, struct pfs_timeline_fork *out);

/* Find where a history leaves the timeline `parent`. Returns zeros if that isn't an ancestor.
 * Invalid lines are skipped. */
struct pfs_timeline_fork pfs_timeline_find_fork(const char *history, uint32_t parent);

#endif
