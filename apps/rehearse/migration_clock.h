/* The time that a connection of the migration would have taken without us.
 *
 * 1. It runs while we wait for the server to do the migration's work. Nothing is ever deducted.
 * 2. It stands still while we do our own work.
 * 3. It runs while we wait for the client. But a tool that works on a second connection meanwhile
 *    is held up by our work there. That is deducted, unless the server had work from the migration
 *    at the same time.
 * 4. If another connection is busy when such a wait begins or ends, the tool doesn't take turns
 *    between them, and nothing is deducted.
 *
 * It does no I/O. Both structs are zeros at first. Threads: the caller guards the shared one. */
#ifndef PFS_APPS_REHEARSE_MIGRATION_CLOCK_H
#define PFS_APPS_REHEARSE_MIGRATION_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

enum pfs_migration_turn { PFS_TURN_CLIENT, PFS_TURN_SERVER, PFS_TURN_OURS };

/* What all connections share. */
struct pfs_migration_clocks {
    int n_server, n_ours; /* connections whose turn that is */
    uint64_t changed_ns;
    uint64_t overhead_ns; /* the time in which only we were at work, up to changed_ns */
};

struct pfs_migration_clock {
    enum pfs_migration_turn turn;

    /* When the turn began. */
    uint64_t since_ns, elapsed_ns, overhead_ns;
    bool was_quiet; /* no connection was busy */
};

/* End the current turn, and begin another. A connection's last one must be the client's. */
void pfs_migration_clock_turn(struct pfs_migration_clock *c, struct pfs_migration_clocks *all,
                              enum pfs_migration_turn turn, uint64_t now_ns);
/* It never goes back, so a turn of the client counts only once it has ended. */
uint64_t pfs_migration_clock_read(const struct pfs_migration_clock *c, uint64_t now_ns);

#endif
