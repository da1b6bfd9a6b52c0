#include "apps/rehearse/migration_clock.h"

static bool is_quiet(const struct pfs_migration_clocks *all)
{
    return all->n_server == 0 && all->n_ours == 0;
}

static void count(struct pfs_migration_clocks *all, enum pfs_migration_turn turn, int change)
{
    if (turn == PFS_TURN_SERVER)
        all->n_server += change;
    else if (turn == PFS_TURN_OURS)
        all->n_ours += change;
}

void pfs_migration_clock_turn(struct pfs_migration_clock *c, struct pfs_migration_clocks *all,
                              enum pfs_migration_turn turn, uint64_t now_ns)
{
    if (all->n_ours > 0 && all->n_server == 0)
        all->overhead_ns += now_ns - all->changed_ns;
    all->changed_ns = now_ns;

    if (c->turn != PFS_TURN_OURS)
        c->elapsed_ns += now_ns - c->since_ns;
    if (c->was_quiet && is_quiet(all)) /* so it was the client's turn: rules 3 and 4 */
        c->elapsed_ns -= all->overhead_ns - c->overhead_ns;

    count(all, c->turn, -1);
    count(all, turn, 1);
    c->turn = turn;
    c->since_ns = now_ns;
    c->overhead_ns = all->overhead_ns;
    c->was_quiet = is_quiet(all);
}

uint64_t pfs_migration_clock_read(const struct pfs_migration_clock *c, uint64_t now_ns)
{
    return c->elapsed_ns + (c->turn == PFS_TURN_SERVER ? now_ns - c->since_ns : 0);
}
