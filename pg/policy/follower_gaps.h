/* Reads the file in which a follower lists its *gaps*: whatever isn't known to equal its source.
 * The file is in the data directory, so each past state and each copy has its own list. A line is
 * KIND, NAME and WHY, separated by tabs. The most serious gaps come first. The kinds are:
 *
 *     *   everything: the source never had this state
 *     r   the rows of a table
 *     d   the definition of an object
 *     o   something that was only copied once, or that can't be followed */
#ifndef PFS_PG_POLICY_FOLLOWER_GAPS_H
#define PFS_PG_POLICY_FOLLOWER_GAPS_H

#include "base/path.h"
#include "fs/postgres/follower_mark.h"

#define PFS_PG_GAPS_ALL "*rdo"

struct pfs_pg_gaps {
    unsigned n;
    bool has_views; /* a materialized view is among them */
    char text[800]; /* for people: the first few, as "NAME (WHY), ... and 3 more" */
};

/* Read the gaps whose kinds are listed in `kinds`. An unreadable file counts as a gap. */
struct pfs_pg_gaps pfs_pg_gaps_read(const char *data, const char *kinds);
/* The warning about gaps for the user of a copy; or "". */
struct pfs_path pfs_pg_gaps_warning(const char *data);

#endif
