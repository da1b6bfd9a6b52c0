/* Whether a cluster needs full_page_writes, by which Postgres puts images of pages into its WAL. It
 * doesn't if no page of its own can be torn, and nothing replays its WAL on storage where pages can
 * be torn. POSTGRES in pagefs(7) gives the reasons. What can't be found out never counts as
 * safe. */
#ifndef PFS_PG_POLICY_PAGE_IMAGES_H
#define PFS_PG_POLICY_PAGE_IMAGES_H

#include "pg/process/server.h"

enum pfs_pg_need_level {
    PFS_PG_NOT_NEEDED,
    PFS_PG_MAYBE_NEEDED, /* reason enough to leave the setting on, but not to turn it on */
    PFS_PG_NEEDED,
};

/* The strongest need that was found. It begins as zeros; the functions below only raise it. */
struct pfs_pg_need {
    enum pfs_pg_need_level level;
    char why[512];
};

/* Check whether the cluster's own pages can be torn. status: the JSON status of the cluster's
 * mount, or NULL if it isn't known. */
void pfs_pg_need_of_storage(const struct pfs_pg_cluster *c, const json_t *status,
                            struct pfs_pg_need *need);

/* Check whether the cluster's WAL goes to an archive or a slot's consumer, or the cluster is set up
 * for standbys, pg_rewind or incremental backups. values: see config_values.h. */
void pfs_pg_need_of_receivers(const struct pfs_pg_cluster *c, const json_t *values,
                              struct pfs_pg_need *need);

/* Check whether a standby is connected, or a disconnected standby may exist. server: as from
 * pfs_pg_server_inspect(). mount: as in pg_place.h. This opens a session only if the server has a
 * process that sends WAL. */
void pfs_pg_need_of_standbys(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                             const json_t *values, const char *mount, struct pfs_pg_need *need);

/* Check whether a copy may have a standby on another machine. Other machines can reach a copy only
 * if its command line, `line`, allows that. values: the settings from its files and its command
 * line. */
void pfs_pg_need_of_remote_standbys(const struct pfs_pg_cluster *c, const json_t *values,
                                    const json_t *line, struct pfs_pg_need *need);

/* Note the need that remains for every cluster. The mount turns the setting on when WAL leaves the
 * volume (fs/mount/page_image_guard.h). But a standby made from a plain copy of the files first
 * replays the WAL from before it connects, which has no images. */
#define PFS_PG_TORN_PAGES "torn-pages" /* the name of that obstacle */
void pfs_pg_need_of_later_standbys(struct pfs_pg_need *need);

/* Whether Patroni manages the cluster. */
bool pfs_pg_has_patroni(const struct pfs_pg_cluster *c);

/* Whether a server has a child process with this word in its title. Also true if that can't be
 * determined. */
bool pfs_pg_may_have_process(pid_t server, const char *title);

#endif
