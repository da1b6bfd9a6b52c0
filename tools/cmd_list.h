/* Every command of pagefs, once, in the order of `pagefs help --all`. The command's file defines
 *
 *     const struct cmd cmd_NAME = {...}                   here: ONE(NAME)
 *     const struct cmd *const cmd_NAME[] = {..., NULL}    here: GROUP(NAME), several in a file
 *
 * SECTION(title, page) begins the commands that the manual page pagefs-PAGE(8) describes, and that
 * `pagefs help PAGE` lists. */
#ifndef PFS_TOOLS_CMD_LIST_H
#define PFS_TOOLS_CMD_LIST_H

#include "apps/cli/cmd.h"

#define CMD_LIST(SECTION, ONE, GROUP)                                                              \
    SECTION("Volumes", "volume")                                                                   \
    ONE(init)                                                                                      \
    ONE(status)                                                                                    \
    ONE(top)                                                                                       \
    ONE(check)                                                                                     \
    ONE(sync)                                                                                      \
    ONE(umount)                                                                                    \
    ONE(move)                                                                                      \
    ONE(restart)                                                                                   \
    ONE(watch)                                                                                     \
    ONE(journal_dump)                                                                              \
    SECTION("Branches", "branch")                                                                  \
    GROUP(branch)                                                                                  \
    SECTION("Snapshots", "snapshot")                                                               \
    GROUP(snapshot)                                                                                \
    SECTION("Postgres", "pg")                                                                      \
    ONE(psql)                                                                                      \
    GROUP(pg)                                                                                      \
    ONE(pg_upgrade)                                                                                \
    ONE(pg_tune)                                                                                   \
    ONE(pg_production)                                                                             \
    ONE(pg_trim_logs)                                                                              \
    ONE(pg_prepare)                                                                                \
    ONE(pg_check_redo)                                                                             \
    ONE(import)                                                                                    \
    ONE(export)                                                                                    \
    SECTION("A database for each git branch", "dev")                                               \
    GROUP(dev)                                                                                     \
    SECTION("Rehearsing migrations", "rehearse")                                                   \
    ONE(rehearse)                                                                                  \
    ONE(db_rehearse)                                                                               \
    SECTION("Beside production", "follow")                                                         \
    GROUP(follow)                                                                                  \
    SECTION("Finding and undoing mistakes", "mistakes")                                            \
    ONE(pg_log)                                                                                    \
    ONE(bisect)                                                                                    \
    ONE(pg_diff)                                                                                   \
    ONE(undo)                                                                                      \
    ONE(pg_undo)                                                                                   \
    ONE(pg_recover)                                                                                \
    ONE(pg_du)                                                                                     \
    SECTION("Inspecting history", "history")                                                       \
    GROUP(inspect)                                                                                 \
    ONE(cat)                                                                                       \
    ONE(ls)                                                                                        \
    SECTION("Retention and settings", "retention")                                                 \
    GROUP(retention)                                                                               \
    SECTION("Working in a team", "team")                                                           \
    GROUP(allow)                                                                                   \
    ONE(web)                                                                                       \
    SECTION("Databases from a gateway", "db")                                                      \
    GROUP(db)                                                                                      \
    ONE(db_run)                                                                                    \
    SECTION("Tokens of a gateway", "token")                                                        \
    GROUP(token)                                                                                   \
    SECTION("Backups and object storage", "objstore")                                              \
    GROUP(backup)                                                                                  \
    ONE(warm)                                                                                      \
    ONE(recover)                                                                                   \
    GROUP(objstore)                                                                                \
    ONE(objstore_history)                                                                          \
    GROUP(objstore_key)                                                                            \
    SECTION("Safekeepers and pageservers", "cluster")                                              \
    ONE(cluster_init)                                                                              \
    GROUP(volumes)                                                                                 \
    ONE(cluster_status)                                                                            \
    GROUP(cluster_drain)                                                                           \
    GROUP(safekeeper)                                                                              \
    ONE(takeover)                                                                                  \
    GROUP(dev_cluster)                                                                             \
    SECTION("Certificates", "cert")                                                                \
    GROUP(cert)                                                                                    \
    SECTION("Automatic failover", "ha")                                                            \
    GROUP(ha)

/* Declare the variables of all commands in CMD_LIST. */
#define CMD_NO_SECTION(title, page)
#define CMD_DECLARE_ONE(name)   extern const struct cmd cmd_##name;
#define CMD_DECLARE_GROUP(name) extern const struct cmd *const cmd_##name[];
CMD_LIST(CMD_NO_SECTION, CMD_DECLARE_ONE, CMD_DECLARE_GROUP)
extern const struct cmd cmd_cert_show; /* for the group cert */

/* Commands that only pagefs itself runs. Help and completion don't list them. */
extern const struct cmd *const cmd_dev_internal[];

#endif
