#include "apps/rehearse/lock_spans.h"

#include <assert.h>
#include <string.h>

static const struct {
    const char *mode, *name;
} levels[PFS_LEVELS] = {
    {"", "none"},
    {"AccessShareLock", "ACCESS SHARE"},
    {"RowShareLock", "ROW SHARE"},
    {"RowExclusiveLock", "ROW EXCLUSIVE"},
    {"ShareUpdateExclusiveLock", "SHARE UPDATE EXCLUSIVE"},
    {"ShareLock", "SHARE"},
    {"ShareRowExclusiveLock", "SHARE ROW EXCLUSIVE"},
    {"ExclusiveLock", "EXCLUSIVE"},
    {"", "ACCESS EXCLUSIVE on an index"},
    {"AccessExclusiveLock", "ACCESS EXCLUSIVE"},
};

enum pfs_lock_level pfs_lock_level_of(const char *mode)
{
    for (enum pfs_lock_level level = 0; level < PFS_LEVELS; level++)
        if (strcmp(levels[level].mode, mode) == 0)
            return level;
    return PFS_LEVEL_NONE;
}

const char *pfs_lock_level_name(enum pfs_lock_level level)
{
    return levels[level].name;
}

const char *pfs_lock_level_blocks(enum pfs_lock_level level)
{
    if (level >= PFS_LEVEL_INDEX_EXCLUSIVE)
        return "reads and writes";
    if (level == PFS_LEVEL_ROW_SHARE || level == PFS_LEVEL_ROW_EXCLUSIVE)
        return "only writes to the same rows";
    return level >= PFS_LEVEL_SHARE ? "writes" : "no reads or writes";
}

void pfs_lock_spans_see(struct pfs_lock_spans *s, enum pfs_lock_level level, uint64_t absent_ns,
                        uint64_t now_ns, uint64_t statement)
{
    assert(level < PFS_LEVELS && absent_ns <= now_ns);
    for (enum pfs_lock_level l = 1; l <= level || l <= s->held; l++) {
        struct pfs_lock_span *span = &s->of[l];

        if (l > s->held) {
            span->since_ns = absent_ns;
            span->since_statement = statement;
        }
        if (now_ns - span->since_ns >= span->longest_ns) {
            span->longest_ns = now_ns - span->since_ns;
            span->statement = span->since_statement;
        }
    }
    s->held = level;
    if (level > s->strongest)
        s->strongest = level;
}
