#include "fs/postgres/divergence.h"

#include "fs/postgres/cluster_state.h"

struct comparison {
    uint64_t data, system_id;
    pfs_lsn end;
    uint32_t timeline;
    bool has_diverged;
};

static bool compare(void *arg, const struct pfs_fork *fork)
{
    struct comparison *c = arg;
    pfs_lsn shared, other;
    uint32_t timeline;

    if (!fork->shared ||
        pfs_pg_wal_end_in(fork->shared, c->data, c->system_id, &shared, &timeline)) {
        c->has_diverged = true;
        return false;
    }
    /* A timeline that was begun under the name has settled all that came before. */
    if (fork->took_name && timeline != c->timeline)
        return false;
    c->has_diverged =
        c->end > shared &&
        (!fork->other || pfs_pg_wal_end_in(fork->other, c->data, c->system_id, &other, &timeline) ||
         other > shared);
    return !c->has_diverged;
}

bool pfs_pg_has_diverged(struct pfs_tree *tree, uint64_t data, uint64_t system_id,
                         const struct pfs_rewind *rewind)
{
    struct comparison c = {.data = data, .system_id = system_id};

    if (pfs_pg_wal_end_in(tree, data, system_id, &c.end, &c.timeline))
        return true;
    /* A foreign state is in conflict unless the replaced one had gone on to a later timeline. */
    return rewind->each_fork(rewind->ctx, compare, &c) ? c.has_diverged
                                                       : c.timeline >= rewind->timeline;
}
