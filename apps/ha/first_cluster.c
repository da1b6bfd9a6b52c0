#include "apps/ha/first_cluster.h"

#include <dirent.h>
#include <errno.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/io.h"
#include "base/log.h"
#include "fs/node/mountpoint.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/replica/pg_replica.h"
#include "pg/replica/replication_access.h"

#define OWNER "postgres"

static int is_users_file(const struct dirent *entry)
{
    const char *name = entry->d_name;

    return strcmp(name, ".") != 0 && strcmp(name, "..") != 0 &&
           strcmp(name, PFS_HIDDEN_NAME) != 0 && strcmp(name, PFS_HA_INITDB_DRAFT) != 0;
}

static int count_files(const char *root, int *n)
{
    struct dirent **names;

    *n = scandir(root, &names, is_users_file, NULL);
    if (*n < 0)
        return pfs_fail_errno(errno, "%s", root);
    for (int i = 0; i < *n; i++)
        free(names[i]);
    free(names);
    return 0;
}

static int find_owner(struct pfs_pg_cluster *c)
{
    struct passwd user, *found;
    char scratch[16384];

    if (getpwnam_r(OWNER, &user, scratch, sizeof(scratch), &found) != 0 || !found)
        return pfs_fail(PFS_ENOENT, "there is no user " OWNER ": install Postgres");
    c->uid = user.pw_uid;
    c->gid = user.pw_gid;
    strcpy(c->user, OWNER);
    return 0;
}

/* A host that died in its initdb has left one. */
static int make_draft(const char *root, const struct pfs_pg_cluster *c)
{
    struct pfs_io *io;
    int err = pfs_io_posix_create(root, &io);

    if (err)
        return err;
    err = pfs_io_remove_tree(io, PFS_HA_INITDB_DRAFT);
    if (!err || err == PFS_ENOENT)
        err = io->ops->mkdir(io, PFS_HA_INITDB_DRAFT);
    if (!err && lchown(c->data, c->uid, c->gid) != 0)
        err = pfs_fail_errno(errno, "%s", c->data);
    io->ops->destroy(io);
    return err;
}

/* A service has no locale to inherit. Later options win. */
static int run_initdb(const struct pfs_ha *ha, const struct pfs_pg_cluster *c)
{
    const char *args[PFS_HA_INITDB_OPTIONS + 9] = {"initdb",
                                                   "--no-sync",
                                                   "--encoding=UTF8",
                                                   "--locale=C.UTF-8",
                                                   "--auth-local=peer",
                                                   "--auth-host=scram-sha-256",
                                                   "--pgdata",
                                                   c->data};

    memcpy(args + 8, ha->initdb_options, sizeof(ha->initdb_options));
    /* An agent that is told to stop completes the cluster first. */
    const unsigned ignored = pfs_cancel_ignore(PFS_CANCEL_ALL);
    const int err = pfs_pg_run_tool(c, args);

    pfs_cancel_restore(ignored);
    return err;
}

static int admit_other_hosts(const struct pfs_pg_cluster *c)
{
    const int err = pfs_pg_append_as_owner(c, "postgresql.conf", "\nlisten_addresses = '*'\n");

    return err ? err
               : pfs_pg_append_as_owner(c, "pg_hba.conf",
                                        "\n# Other hosts: clients, and the standbys of pagefs ha.\n"
                                        "hostssl all all all scram-sha-256\n" PFS_REPLICATION_RULE);
}

int pfs_ha_first_cluster(const struct pfs_ha *ha)
{
    const struct pfs_path data = pfs_path("%s/%s", ha->dir.s, ha->pgdata ? ha->pgdata : "data");
    struct pfs_pg_cluster c = {0};
    int n, err = count_files(ha->dir.s, &n);

    if (err || n > 0)
        return err;
    pfs_log_info("ha", "branch %s is empty: creating a cluster in %s", ha->branch, data.s);
    strcpy(c.data, pfs_path("%s/" PFS_HA_INITDB_DRAFT, ha->dir.s).s);
    if ((err = find_owner(&c)) || (err = pfs_pg_cluster_programs(&c, ha->bindir)) ||
        (err = make_draft(ha->dir.s, &c)) || (err = run_initdb(ha, &c)) ||
        (!ha->manual_access && (err = admit_other_hosts(&c))))
        return pfs_context(err, "--initdb");
    if (rename(c.data, data.s) != 0)
        return pfs_fail_errno(errno, "--initdb: %s", data.s);
    strcpy(c.data, data.s);
    return pfs_pg_cluster_sync(&c);
}
