#include "pg/policy/cluster_detach.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/remove_tree.h"
#include "pg/cluster/external_dirs.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/pending_timeline.h"

/* Replication slots would keep WAL for clients that never come to a copy. */
static int remove_slots(const struct pfs_pg_cluster *c)
{
    return pfs_remove_contents(pfs_path("%s/pg_replslot", c->data).s);
}

/* At its start, Postgres removes a temporary slot in two steps: its state, then its directory. If
 * it is killed between them, each later start ends with a PANIC. A slot that is being made or
 * dropped has ".tmp" in its name; any other has a state, so that rmdir() leaves it alone. */
static void remove_empty_slots(const struct pfs_pg_cluster *c)
{
    DIR *dir = opendir(pfs_path("%s/pg_replslot", c->data).s);
    const struct dirent *entry;

    if (!dir)
        return;
    while ((entry = readdir(dir)))
        if (!strchr(entry->d_name, '.'))
            (void)unlinkat(dirfd(dir), entry->d_name, AT_REMOVEDIR);
    closedir(dir);
}

static int make_if_missing(const struct pfs_pg_cluster *c, const char *name, const char *text)
{
    bool found;
    const int err = pfs_check_exists(c->data, name, &found);

    return err || found ? err : pfs_pg_append_as_owner(c, name, text);
}

/* End archive recovery and standby mode. A standby may have followed its primary to another
 * timeline, and would start on the previous one after mere crash recovery. So it recovers as from
 * an archive without files (pfs_pg_copy_settings()), which Postgres supports in this form since
 * version 12. */
int pfs_pg_cluster_end_recovery(const struct pfs_pg_cluster *c)
{
    static const char *const recovering[] = {"recovery.signal", "standby.signal", "recovery.conf"};
    bool any = false;
    int err = 0;

    for (unsigned i = 0; i < 3; i++) {
        const struct pfs_path path = pfs_path("%s/%s", c->data, recovering[i]);

        if (access(path.s, F_OK) == 0)
            any = true;
        else if (errno != ENOENT)
            return pfs_fail_errno(errno, "%s", path.s);
    }
    if (any && atoi(c->version) >= 12)
        err = make_if_missing(c, recovering[0], "");
    for (unsigned i = atoi(c->version) >= 12; i < 3 && !err; i++)
        err = pfs_pg_remove_as_owner(c, recovering[i]);
    return err;
}

static int detach(const struct pfs_pg_cluster *c)
{
    int err = pfs_pg_cluster_redirect_links(c, false);

    if (!err)
        err = pfs_pg_cluster_end_recovery(c);
    if (!err)
        remove_empty_slots(c);
    if (!err)
        err = make_if_missing(c, "postgresql.conf", "");
    if (!err)
        err = make_if_missing(c, "pg_hba.conf", "local all all peer\n");
    if (!err)
        err = make_if_missing(c, "pg_ident.conf", "");
    return err;
}

int pfs_pg_cluster_detach(const struct pfs_pg_cluster *c)
{
    return pfs_pg_owner_run(c, detach);
}

bool pfs_pg_cluster_has_slots(const struct pfs_pg_cluster *c)
{
    bool has_slots = false;
    DIR *dir;

    pfs_pg_owner_begin(c);
    dir = opendir(pfs_path("%s/pg_replslot", c->data).s);
    pfs_pg_owner_end();
    if (!dir)
        return false;
    for (const struct dirent *entry; (entry = readdir(dir));)
        has_slots |= entry->d_name[0] != '.';
    closedir(dir);
    return has_slots;
}

int pfs_pg_cluster_drop_slots(const struct pfs_pg_cluster *c)
{
    return pfs_pg_owner_run(c, remove_slots);
}

static int attach(const struct pfs_pg_cluster *c)
{
    if (pfs_pg_timeline_is_pending(c->data) && pfs_pg_external_dirs_check(c))
        return pfs_context(PFS_EINVAL, "the branch has gone back in time; return to the state that "
                                       "was kept with `pagefs branch reset`, or start the server "
                                       "with pg_ctl if you have rolled back its other parts, too");
    remove_empty_slots(c);
    return pfs_pg_cluster_redirect_links(c, true);
}

int pfs_pg_cluster_attach(const struct pfs_pg_cluster *c)
{
    return pfs_pg_owner_run(c, attach);
}
