/* The Postgres server of a follower. Only its agent can connect to it. */
#ifndef PFS_APPS_FOLLOW_FOLLOW_SERVER_H
#define PFS_APPS_FOLLOW_FOLLOW_SERVER_H

#include "apps/follow/follow.h"

/* How a standby gets its WAL. It is restarted when this changes. */
struct pfs_follow_feed {
    bool has_slot;     /* a permanent one */
    uint64_t timeline; /* it takes no later one from an archive; 0: it stays on its own */
};

struct pfs_follow_server {
    struct pfs_pg_cluster cluster;
    struct pfs_pg_child child; /* pid 0: it doesn't run */
    struct pfs_follow_feed feed;
};

/* The user's restore_command, or that for pgBackRest; or "". */
struct pfs_path pfs_follow_restore_command(const struct pfs_follow *f);

/* Write its pg_hba.conf: one line that matches every connection, and then `more`. */
int pfs_follow_server_write_hba(const struct pfs_follow *f, const char *more) PFS_MUST_USE;

/* Start it, and don't wait. */
int pfs_follow_server_start(const struct pfs_follow *f, struct pfs_follow_feed feed,
                            struct pfs_follow_server *s) PFS_MUST_USE;
/* Start a logical follower's, and wait until it is ready. Stop it in any case. */
int pfs_follow_server_run(const struct pfs_follow *f, struct pfs_follow_server *s) PFS_MUST_USE;
/* Stop it, if it runs. */
void pfs_follow_server_stop(struct pfs_follow_server *s, int signal);
/* Connect to it. Errors: PFS_EAGAIN it isn't consistent yet. */
int pfs_follow_server_connect(const struct pfs_follow_server *s,
                              struct pfs_pg_session **out) PFS_MUST_USE;

/* The last error that it has logged since the previous call, if any. */
struct pfs_logged_error {
    char text[400];
};
bool pfs_follow_server_error(struct pfs_follow_server *s, struct pfs_logged_error *out);

#endif
