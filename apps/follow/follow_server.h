/* Starts and stops the Postgres server of a follower. Only the follower's agent (its supervising
 * process, follow.h) can connect to this server. */
#ifndef PFS_APPS_FOLLOW_FOLLOW_SERVER_H
#define PFS_APPS_FOLLOW_FOLLOW_SERVER_H

#include "apps/follow/follow.h"

/* How a standby gets its WAL. It is restarted when this changes. */
struct pfs_follow_feed {
    bool has_slot;     /* it streams from a permanent slot */
    uint64_t timeline; /* the newest timeline to take from an archive; 0: stay on its own */
};

struct pfs_follow_server {
    struct pfs_pg_cluster cluster;
    struct pfs_pg_child child; /* pid 0: it doesn't run */
    struct pfs_follow_feed feed;
};

/* The user's restore_command, or that for pgBackRest; or "". */
struct pfs_path pfs_follow_restore_command(const struct pfs_follow *f);

/* Write the server's pg_hba.conf: one line that matches every connection, and then `more`. */
int pfs_follow_server_write_hba(const struct pfs_follow *f, const char *more) PFS_MUST_USE;

/* Start the server, without waiting until it is ready. */
int pfs_follow_server_start(const struct pfs_follow *f, struct pfs_follow_feed feed,
                            struct pfs_follow_server *s) PFS_MUST_USE;
/* Start a logical follower's server, and wait until it is ready. Stop it even after an error. */
int pfs_follow_server_run(const struct pfs_follow *f, struct pfs_follow_server *s) PFS_MUST_USE;
/* Stop the server, if it runs. */
void pfs_follow_server_stop(struct pfs_follow_server *s, int signal);
/* Connect to the server. Errors: PFS_EAGAIN it isn't consistent yet. */
int pfs_follow_server_connect(const struct pfs_follow_server *s,
                              struct pfs_pg_session **out) PFS_MUST_USE;

/* The last error that the server has logged since the previous call, if any. */
struct pfs_logged_error {
    char text[400];
};
bool pfs_follow_server_error(struct pfs_follow_server *s, struct pfs_logged_error *out);

#endif
