#include "pg/instance/disarm.h"

#include <dirent.h>
#include <stdlib.h>
#include <string.h>

#include "base/human_text.h"
#include "base/notice.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/pending_timeline.h"
#include "pg/policy/archive_status.h"
#include "pg/policy/cluster_detach.h"
#include "pg/policy/foreign_servers.h"
#include "pg/policy/stale_views.h"
#include "pg/policy/subscriptions.h"
#include "pg/process/role_of_data.h"
#include "pg/replica/pg_replica.h"

/* The file PFS_PG_MARK_COPY, the *mark*, lists the *kinds* of inherited things that a copy has
 * dealt with: the flags of enum pfs_pg_subscription_kind, and FOREIGN_SERVERS. */
#define FOREIGN_SERVERS 4U
#define SUBSCRIPTIONS   ((unsigned)(PFS_PG_BUILT_IN | PFS_PG_PGLOGICAL))

/* --- the mark --------------------------------------------------------------------------------- */

/* The kinds in the mark, whichever branch has written it. */
static unsigned inherited_kinds(const struct pfs_pg_cluster *c)
{
    char line[32] = "";
    FILE *f;

    if (pfs_pg_read_as_owner(c->data, PFS_PG_MARK_COPY, &f) == 0) {
        (void)!fgets(line, sizeof(line), f);
        fclose(f);
    }
    return (unsigned)strtoul(line + strcspn(line, " "), NULL, 10);
}

static int write_mark(const struct pfs_pg_cluster *c, unsigned kinds)
{
    return pfs_pg_mark_write(c, PFS_PG_MARK_COPY, pfs_path("%u", kinds).s);
}

/* The replica of a copy takes over all that was that copy's own. */
int pfs_pg_disarm_inspect(const struct pfs_pg_cluster *c, struct pfs_pg_plan_facts *f)
{
    const bool has_mark = pfs_exists(c->data, PFS_PG_MARK_COPY);
    struct pfs_path mark, of;
    int err;

    if ((err = pfs_pg_mark_read(c, PFS_PG_MARK_COPY, &mark)) ||
        (err = pfs_pg_mark_read(c, PFS_PG_MARK_REPLICA, &of)))
        return err;
    f->ran_as_copy = has_mark;
    f->ran_here = *mark.s || (*of.s && has_mark);
    return f->ran_here && !*mark.s ? write_mark(c, inherited_kinds(c)) : 0;
}

/* --- a copy ----------------------------------------------------------------------------------- */

static int write_held(const struct pfs_pg_cluster *c, enum pfs_pg_instance_role role,
                      const struct pfs_pg_settings *lines)
{
    struct pfs_pg_settings all = {0};
    int err = lines ? pfs_pg_settings_append(&all, lines) : 0;

    if (!err && !(err = pfs_pg_settings_add(&all, PFS_PG_NO_SUBSCRIPTIONS)))
        err = pfs_pg_role_block_write(c, role, PFS_BLOCK_HELD, &all);
    pfs_pg_settings_release(&all);
    return err;
}

/* The block is pending, so that the mount prepares the copy again if this is cut short. The role of
 * an import of 0.8 depends on its last server, so it is recorded before the next one. */
int pfs_pg_disarm_begin(const struct pfs_pg_cluster *c)
{
    const struct pfs_path refusal = pfs_role_block_refusal(PFS_PG_NOT_PREPARED, true);
    const struct pfs_pg_settings lines = {1, {(char *)refusal.s}};
    const int err = pfs_exists(c->data, PFS_PG_SOURCE_FILE) ? pfs_pg_role_file_set(c, true) : 0;

    return err ? err : pfs_pg_role_block_write(c, PFS_PG_COPY, PFS_BLOCK_PENDING, &lines);
}

int pfs_pg_disarm_slots(const struct pfs_pg_cluster *c)
{
    const struct dirent *entry;
    int err = 0;
    DIR *dir;

    if (!pfs_pg_cluster_has_slots(c))
        return 0;
    pfs_pg_owner_begin(c);
    dir = opendir(pfs_path("%s/pg_replslot", c->data).s);
    pfs_pg_owner_end();
    while (dir && !err && (entry = readdir(dir)))
        if (!strchr(entry->d_name, '.') &&
            strncmp(entry->d_name, "pagefs_", strlen("pagefs_")) != 0)
            err = pfs_pg_append_as_owner(c, PFS_PG_LOST_SLOTS, pfs_path("%s\n", entry->d_name).s);
    if (dir)
        closedir(dir);
    return err ? err : pfs_pg_cluster_drop_slots(c);
}

bool pfs_pg_has_own_recovery(const struct pfs_pg_cluster *c)
{
    return pfs_exists(c->data, "standby.signal") ||
           (pfs_exists(c->data, "recovery.signal") && !pfs_pg_timeline_is_pending(c->data));
}

/* The kinds that the copy takes as its own, as they are. */
static unsigned adopted_kinds(const struct pfs_pg_cluster *c, unsigned keeps)
{
    unsigned kinds = keeps & PFS_PG_KEEPS_SUBSCRIPTIONS ? SUBSCRIPTIONS : 0;

    if (keeps & PFS_PG_KEEPS_FOREIGN_SERVERS)
        kinds |= FOREIGN_SERVERS;
    if (keeps & PFS_PG_KEEPS_NEWER_FOREIGN_SERVERS)
        kinds |= inherited_kinds(c) & FOREIGN_SERVERS;
    return kinds;
}

bool pfs_pg_disarm_changes_foreign_servers(const struct pfs_pg_cluster *c,
                                           const struct pfs_pg_settings *given, unsigned keeps)
{
    if (pfs_pg_foreign_servers_are_wanted(c, given))
        return pfs_exists(c->data, PFS_PG_DISCONNECTED_FOREIGN);
    return !(adopted_kinds(c, keeps) & FOREIGN_SERVERS) && pfs_pg_foreign_servers_may_exist(c);
}

int pfs_pg_disarm_forget_foreign_servers(const struct pfs_pg_cluster *c)
{
    return write_mark(c, inherited_kinds(c) & ~FOREIGN_SERVERS);
}

/* Turn off the subscriptions and foreign servers whose kinds aren't in *done, and add those
 * kinds. */
static int change_catalogs(const struct pfs_pg_disarm *d, unsigned *done)
{
    const struct pfs_pg_cluster *c = d->cluster;
    struct pfs_pg_settings all = {0};
    unsigned kinds;
    int err;

    if (!(err = pfs_pg_settings_append(&all, d->lines)))
        err = pfs_pg_settings_append(&all, d->server);
    kinds = pfs_pg_subscription_kinds(&all) & ~*done;
    if (!err && kinds)
        err = pfs_pg_subscriptions_disconnect(c, &all, kinds);
    if (!err && pfs_pg_foreign_servers_are_wanted(c, d->server))
        err = pfs_pg_foreign_servers_turn_on(c, &all);
    else if (!err && !(*done & FOREIGN_SERVERS))
        err = pfs_pg_foreign_servers_turn_off(c, &all);
    if (!err) /* only now, since a view may read a foreign table */
        err = d->keeps_stale_views ? pfs_pg_remove_as_owner(c, PFS_PG_STALE_VIEWS_MARK)
                                   : pfs_pg_views_refresh(c, &all);
    *done |= kinds | FOREIGN_SERVERS;
    pfs_pg_settings_release(&all);
    return err;
}

/* Add the kinds to *done of which the files show that the copy has none. */
static int inspect_catalogs(const struct pfs_pg_disarm *d, unsigned *done)
{
    const struct pfs_pg_cluster *c = d->cluster;

    if (!d->is_standby && !pfs_pg_subscriptions_may_exist(c))
        *done |= SUBSCRIPTIONS;
    if (*done & FOREIGN_SERVERS || !d->refuses_foreign_servers)
        return 0;
    if (pfs_pg_foreign_servers_may_exist(c) && !pfs_pg_foreign_servers_are_wanted(c, d->server))
        return pfs_fail(
            PFS_EPERM, "it may have foreign servers or dblink, through which it would change the "
                       "original's other systems, and they can't be turned off from here. Start it "
                       "once with `pagefs pg start`, or allow them with the line "
                       "`" PFS_PG_FOREIGN_SERVERS " = on` in " PFS_PG_AUTO_CONF);
    *done |= d->is_standby ? 0 : FOREIGN_SERVERS;
    return 0;
}

int pfs_pg_disarm(const struct pfs_pg_disarm *d)
{
    const struct pfs_pg_cluster *c = d->cluster;
    const bool runs_sql = d->may_run_sql && !d->is_standby;
    const unsigned needed = PFS_PG_BUILT_IN | FOREIGN_SERVERS;
    struct pfs_path mark;
    unsigned recorded, done;
    int err = pfs_pg_mark_read(c, PFS_PG_MARK_COPY, &mark);

    recorded = (unsigned)strtoul(mark.s, NULL, 10);
    done = recorded | adopted_kinds(c, d->keeps);
    if (!err)
        err = runs_sql ? change_catalogs(d, &done) : inspect_catalogs(d, &done);
    if (!err && !*mark.s && !d->is_temporary)
        err = pfs_pg_archive_leave(c);
    /* Subscriptions that are only held would go on by themselves in an original. */
    if (!err && !d->is_standby && !(done & PFS_PG_BUILT_IN) && !d->is_temporary)
        err = pfs_pg_append_as_owner(c, PFS_PG_REWOUND_MARK, "");
    if (!err && !d->is_standby && !d->is_temporary && (!*mark.s || done != recorded))
        err = write_mark(c, done);
    if (err)
        return err;
    if (d->is_standby || (done & needed) != needed)
        return write_held(c, PFS_PG_COPY, d->lines);
    return pfs_pg_role_block_write(c, PFS_PG_COPY, PFS_BLOCK_READY, d->lines);
}

/* --- an original ------------------------------------------------------------------------------ */

bool pfs_pg_rearm_is_needed(const char *data)
{
    return pfs_exists(data, PFS_PG_REWOUND_MARK) || pfs_exists(data, PFS_PG_MARK_COPY) ||
           pfs_exists(data, PFS_PG_DISCONNECTED_FOREIGN) ||
           pfs_pg_subscriptions_are_disconnected(data);
}

static int tell_lost_slots(const struct pfs_pg_cluster *c)
{
    char name[80];
    FILE *f;
    const int err = pfs_pg_read_as_owner(c->data, PFS_PG_LOST_SLOTS, &f);

    if (err)
        return err == PFS_ENOENT ? 0 : err;
    while (fscanf(f, "%79s", name) == 1)
        pfs_notice("warning: it lacks the original's replication slot %s. Create that again, and "
                   "give its consumer a new copy of the data",
                   pfs_shown(name));
    fclose(f);
    return pfs_pg_remove_as_owner(c, PFS_PG_LOST_SLOTS);
}

/* Once the mark is gone, a start as a copy disarms everything again. */
static int stop_being_copy(const struct pfs_pg_cluster *c)
{
    int err = 0;

    if (pfs_exists(c->data, PFS_PG_MARK_COPY)) {
        pfs_notice("%s has run as a copy, which archives nothing. If it has an archive, take a new "
                   "base backup now: a recovery from an older one can't reach what follows.",
                   c->data);
        err = pfs_pg_archive_resume(c);
    }
    if (!err)
        err = tell_lost_slots(c);
    if (!err && pfs_pg_subscriptions_are_disconnected(c->data))
        err = pfs_pg_append_as_owner(c, PFS_PG_REWOUND_MARK, "");
    return err ? err : pfs_pg_remove_as_owner(c, PFS_PG_MARK_COPY);
}

static int disable_subscriptions(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s)
{
    unsigned disabled;
    const int err = pfs_pg_subscriptions_disable(c, s, &disabled);

    if (!err && disabled)
        pfs_notice("warning: its subscriptions%s are disabled, since their publishers won't send "
                   "again what a later state has received. If none has, enable them. Otherwise "
                   "drop them, empty their tables, and create them anew.",
                   disabled & PFS_PG_PGLOGICAL ? ", also pglogical's," : "");
    return err;
}

static int hold_subscriptions(const struct pfs_pg_cluster *c)
{
    pfs_notice("warning: no subscription runs, since the publishers won't send again what a later "
               "state has received. Disable the subscriptions or create them anew, then remove "
               "%s/" PFS_PG_REWOUND_MARK " and restart the server.",
               c->data);
    return write_held(c, PFS_PG_ORIGINAL, NULL);
}

/* If this is cut short after the block is gone, the mount's start gate still sees the marks. */
int pfs_pg_rearm(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *server)
{
    const bool runs_sql = server && !pfs_pg_has_own_recovery(c);
    bool is_rewound;
    int err;

    if ((err = stop_being_copy(c)) ||
        (err = pfs_check_exists(c->data, PFS_PG_REWOUND_MARK, &is_rewound)))
        return err;
    if (!runs_sql && is_rewound && pfs_pg_subscriptions_may_exist(c))
        return hold_subscriptions(c);
    err = pfs_pg_role_block_write(c, PFS_PG_ORIGINAL, PFS_BLOCK_NONE, NULL);
    if (!err && runs_sql)
        err = pfs_pg_subscriptions_reconnect(c, server);
    if (!err && runs_sql)
        err = pfs_pg_foreign_servers_turn_on(c, server);
    if (!err && runs_sql)
        err = pfs_pg_views_refresh(c, server);
    if (!err && runs_sql && is_rewound)
        err = disable_subscriptions(c, server);
    return err || !is_rewound ? err : pfs_pg_remove_as_owner(c, PFS_PG_REWOUND_MARK);
}
