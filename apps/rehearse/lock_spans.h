/* Turns samples of a session's locks into how long it held them. A lock counts from the last
 * moment at which it is known to be absent, so no time is too short. */
#ifndef PFS_APPS_REHEARSE_LOCK_SPANS_H
#define PFS_APPS_REHEARSE_LOCK_SPANS_H

#include <stdint.h>

/* Postgres' modes for a table, by what they block. The planner locks all indexes of a table, so an
 * exclusive lock on one of those blocks its readers, too. */
enum pfs_lock_level {
    PFS_LEVEL_NONE,
    PFS_LEVEL_ACCESS_SHARE,
    PFS_LEVEL_ROW_SHARE,
    PFS_LEVEL_ROW_EXCLUSIVE,
    PFS_LEVEL_SHARE_UPDATE_EXCLUSIVE,
    PFS_LEVEL_SHARE, /* from here on, writers wait */
    PFS_LEVEL_SHARE_ROW_EXCLUSIVE,
    PFS_LEVEL_EXCLUSIVE,
    PFS_LEVEL_INDEX_EXCLUSIVE, /* and from here on, readers */
    PFS_LEVEL_ACCESS_EXCLUSIVE,
    PFS_LEVELS,
};

/* The level of a mode in pg_locks; a level's name in SQL; what it blocks. */
enum pfs_lock_level pfs_lock_level_of(const char *mode);
const char *pfs_lock_level_name(enum pfs_lock_level level);
const char *pfs_lock_level_blocks(enum pfs_lock_level level);

/* Of one table in one transaction. Zeros at first. */
struct pfs_lock_spans {
    enum pfs_lock_level held, strongest;
    struct pfs_lock_span { /* of locks that have at least this level */
        uint64_t since_ns, since_statement;
        uint64_t longest_ns, statement; /* without a break; and the statement that began it */
    } of[PFS_LEVELS];
};

/* Add a sample from now_ns. Stronger locks than before weren't held yet at absent_ns. For example,
 * a lock that is absent at 10, present at 20 and absent again at 30 was held for 20. */
void pfs_lock_spans_see(struct pfs_lock_spans *s, enum pfs_lock_level level, uint64_t absent_ns,
                        uint64_t now_ns, uint64_t statement);

#endif
