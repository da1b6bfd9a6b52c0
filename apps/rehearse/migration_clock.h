/* Measures the time that a connection of the migration would have taken without the rehearsal's
 * overhead. At any moment it is the *turn* of the client (the migration tool), of the server, or of
 * the rehearsal ("ours").
 *
 * 1. The clock runs while the server does the migration's work. Nothing is deducted from that time.
 * 2. The clock stops while we do our own work.
 * 3. The clock runs while we wait for the client. But if the tool is using a second connection
 *    meanwhile, our work on that connection delays it. This delay is deducted, unless the server
 *    was doing work for the migration at the same time.
 * 4. If another connection is busy when a wait for the client begins or ends, the tool uses its
 *    connections concurrently, and nothing is deducted.
 *
 * It does no I/O. Both structs are initially zeroed. Threads: the caller guards the shared
 * struct. */
#ifndef PFS_APPS_REHEARSE_MIGRATION_CLOCK_H
#define PFS_APPS_REHEARSE_MIGRATION_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

enum pfs_migration_turn { PFS_TURN_CLIENT, PFS_TURN_SERVER, PFS_TURN_OURS };

/* What all connections share. */
struct pfs_migration_clocks {
    int n_server, n_ours; /* connections in PFS_TURN_SERVER, and in PFS_TURN_OURS */
    uint64_t changed_ns;
    uint64_t overhead_ns; /* the time in which only we were at work, up to changed_ns */
};

struct pfs_migration_clock {
    enum pfs_migration_turn turn;

    /* The values at the start of the current turn. */
    uint64_t since_ns, elapsed_ns, overhead_ns;
    bool was_quiet; /* no connection was busy */
};

/* End the current turn, and begin another. A connection's last turn must be PFS_TURN_CLIENT. */
void pfs_migration_clock_turn(struct pfs_migration_clock *c, struct pfs_migration_clocks *all,
                              enum pfs_migration_turn turn, uint64_t now_ns);
/* Read the elapsed time. The clock never goes back, so a turn of the client is counted only once it
 * has ended. */
uint64_t pfs_migration_clock_read(const struct pfs_migration_clock *c, uint64_t now_ns);

#endif
