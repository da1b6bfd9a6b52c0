#include "fs/mount/start_rules.h"

static bool has_own_block(const struct pfs_start_facts *f, enum pfs_role_block_state state)
{
    return f->block.state == state && f->block.is_copy == f->is_copy &&
           f->block.branch == f->branch;
}

/* A restored backup has the branch ids of its source, but not its marks. */
static bool is_ready(const struct pfs_start_facts *f)
{
    return has_own_block(f, PFS_BLOCK_READY) && f->has_own_mark;
}

bool pfs_start_is_allowed(const struct pfs_start_facts *f)
{
    return has_own_block(f, PFS_BLOCK_READY) || has_own_block(f, PFS_BLOCK_HELD);
}

static enum pfs_start_action action_for_copy(const struct pfs_start_facts *f)
{
    /* After ALTER SYSTEM RESET ALL, a reload would start the original's jobs. */
    if (f->opener == PFS_OPENER_RUNNING)
        return f->block.is_copy ? PFS_START_PASS : PFS_START_WRITE_BLOCK;
    /* The mount can't run a container's Postgres, so preparing a held copy again changes
     * nothing. */
    if (is_ready(f) || (f->opener == PFS_OPENER_APART && has_own_block(f, PFS_BLOCK_HELD)))
        return PFS_START_PASS;
    return PFS_START_PREPARE;
}

static enum pfs_start_action action_for_original(const struct pfs_start_facts *f)
{
    const bool has_programs = f->opener == PFS_OPENER_STARTS;

    if (f->opener == PFS_OPENER_RUNNING ||
        (!has_programs && f->is_rewound && has_own_block(f, PFS_BLOCK_HELD)))
        return PFS_START_PASS;
    if (f->block.state != PFS_BLOCK_NONE || f->is_rewound || f->has_copy_mark ||
        (f->is_disconnected && has_programs))
        return PFS_START_PREPARE;
    return PFS_START_PASS;
}

enum pfs_start_action pfs_start_action(const struct pfs_start_facts *f)
{
    if (f->opener == PFS_OPENER_OTHER)
        return PFS_START_PASS;
    /* No Postgres program accepts a file with a refusal. */
    if (f->opener == PFS_OPENER_QUERY)
        return f->block.state == PFS_BLOCK_REFUSED ? PFS_START_WRITE_BLOCK : PFS_START_PASS;
    return f->is_copy ? action_for_copy(f) : action_for_original(f);
}
