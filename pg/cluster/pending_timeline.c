#include "pg/cluster/pending_timeline.h"

#include <stdlib.h>
#include <string.h>

#include "fs/postgres/timeline.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/postmaster_files.h"

bool pfs_pg_timeline_has_settings(const char *data)
{
    char *line = NULL;
    bool found = false;
    size_t capacity = 0;
    FILE *f;

    if (pfs_pg_read_as_owner(data, "postgresql.auto.conf", &f))
        return false;
    while (!found && getline(&line, &capacity, f) > 0)
        found = strstr(line, PFS_TIMELINE_MARK) != NULL;
    free(line);
    fclose(f);
    return found;
}

bool pfs_pg_timeline_is_pending(const char *data)
{
    return pfs_exists(data, "recovery.signal") && pfs_pg_timeline_has_settings(data);
}

/* Postgres removes recovery.signal, then makes the checkpoint that names the new timeline in its
 * control file, and then removes our settings. That checkpoint counts as a shutdown. */
int pfs_pg_timeline_resume(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;
    struct pfs_pg_server server;
    int err;

    if (!pfs_pg_timeline_has_settings(c->data) || pfs_exists(c->data, "recovery.signal") ||
        pfs_exists(c->data, "standby.signal"))
        return 0;
    err = pfs_pg_server_inspect(c->data, &server);
    if (!err)
        err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);
    if (err || server.pid ||
        (control.state != PFS_PG_IN_ARCHIVE_RECOVERY &&
         (control.state != PFS_PG_SHUTTING_DOWN || !control.min_recovery)))
        return err;
    return pfs_pg_append_as_owner(c, "recovery.signal", "");
}
