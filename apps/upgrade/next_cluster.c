#include "apps/upgrade/next_cluster.h"

#include <stdlib.h>
#include <string.h>

#include "apps/upgrade/conversion.h"
#include "apps/upgrade/debian_cluster.h"
#include "base/human_text.h"
#include "base/json_fields.h"
#include "pg/config/cluster_config.h"
#include "pg/import/config_carry.h"
#include "pg/sql/sql_bulk.h"

/* The same file in the work branch, if the path leads into the deployment's. */
static struct pfs_path in_work_branch(const struct pfs_pg_deployment *d,
                                      const struct pfs_pg_work_branch *w, const char *path)
{
    struct pfs_path root, real;

    if (realpath(d->root.s, root.s) && realpath(path, real.s) &&
        strstr(real.s, pfs_path("%s/", root.s).s) == real.s)
        return pfs_path("%s%s", w->root.s, real.s + strlen(root.s));
    return pfs_path("%s", path);
}

/*  the configuration is               the new cluster uses
 *  Debian's                           a draft, which becomes Debian's for the new version
 *  Debian's, of this copy's original  files of its own, since the original stays as it is
 *  on the branch, or elsewhere        the same files */
static int choose_config(const struct pfs_pg_upgrade *u, struct pfs_pg_work_branch *w)
{
    const struct pfs_pg_deployment *d = &u->deployment;
    struct pfs_pg_cluster *c = &w->cluster;

    if (d->is_debians) {
        w->debian_draft = pfs_path("%s/config", w->private_dir.s);
        PFS_SET_TEXT(c->config, pfs_path("%s/postgresql.conf", w->debian_draft.s).s);
        return pfs_pg_debian_draft(&d->cluster, u->programs.version, w->debian_draft.s);
    }
    if (*pfs_pg_debian_name(&d->cluster).s) {
        PFS_SET_TEXT(c->config, pfs_path("%s/postgresql.conf", c->data).s);
        return pfs_pg_config_carry(&(struct pfs_pg_config_source){.cluster = &d->cluster}, c);
    }
    PFS_SET_TEXT(c->config, in_work_branch(d, w, d->cluster.config).s);
    return 0;
}

static int find_hba(const struct pfs_pg_deployment *d, struct pfs_path *out)
{
    const char *given = pfs_pg_settings_find(&d->given, "hba_file");

    if (!given)
        return pfs_pg_cluster_setting(&d->cluster, "hba_file", out->s, sizeof(out->s));
    *out = pfs_path("%s", given);
    return 0;
}

static int examine_for_rehearsal(void *ctx, struct pfs_pg_session *s)
{
    struct pfs_pg_upgrade *u = ctx;

    return pfs_pg_obstacles_of_cluster(&u->obstacles, s);
}

/* The libraries that roles load when they log in to this database: the role, and a statement. */
static const char role_libraries_sql[] =
    "select setrole::regrole, format('load %L', case when m[1] = 'local' and library !~ '/' "
    "    then '$libdir/plugins/' else '' end || library) "
    "from pg_db_role_setting left join pg_database d on d.oid = setdatabase, unnest(setconfig) s, "
    "    regexp_match(s, '^(session|local)_preload_libraries=(.*)') m, "
    "    unnest(string_to_array(m[2], ',')) item, btrim(item, ' \"') library "
    "where library <> '' and (setdatabase = 0 or datname = current_database())";

/* pg_upgrade doesn't look at those, and a missing one locks its role out. */
static int check_role_libraries(void *unused, struct pfs_pg_session *s)
{
    int err = pfs_pg_sql(s, role_libraries_sql, NULL, NULL, 0);
    json_t *rows = err ? NULL : pfs_pg_sql_keep(s);

    (void)unused;
    for (size_t i = 0; !err && i < json_array_size(rows); i++) {
        err = pfs_pg_sql_run(s, pfs_pg_kept(rows, i, 1), 0, NULL);
        if (err)
            pfs_context(err,
                        "the role %s couldn't log in to the new version; install the library that "
                        "it preloads, or use ALTER ROLE",
                        pfs_shown(pfs_pg_kept(rows, i, 0)));
    }
    json_decref(rows);
    return err;
}

static void note_wrong_index(void *ctx, const char *name)
{
    struct pfs_pg_upgrade *u = ctx;

    pfs_pg_obstacles_add(&u->obstacles, PFS_OBSTACLE_INDEXES, name);
}

static void note_wrong_partitions(void *ctx, const char *name)
{
    struct pfs_pg_upgrade *u = ctx;

    pfs_pg_obstacles_add(&u->obstacles, PFS_OBSTACLE_COLLATIONS, name);
}

/* The real upgrade doesn't repeat the rehearsal's checks of indexes, unless it can't tell which
 * rows are new. */
static uint64_t expected_downtime_ns(const struct pfs_pg_upgrade *u, uint64_t conversion_ns)
{
    const struct pfs_stale_indexes *x = &u->indexes;

    if (*u->baseline.s)
        return conversion_ns - x->once_ns - x->new_digests_ns;
    return conversion_ns - x->once_ns + x->old_digests_ns;
}

/* pg_upgrade would refuse the idle slots that the user has agreed to lose. */
static int examine(void *ctx, struct pfs_pg_session *s)
{
    struct pfs_pg_upgrade *u = ctx;
    int err = pfs_pg_obstacles_of_cluster(&u->obstacles, s);

    if (!err)
        err = pfs_pg_obstacles_check(&u->obstacles);
    if (err)
        return err;
    return pfs_pg_sql(s,
                      "select pg_drop_replication_slot(slot_name) from pg_replication_slots "
                      "where slot_name = any (string_to_array($1, ', '))",
                      u->obstacles.found[PFS_OBSTACLE_SLOTS], NULL, 0);
}

static int check_result(struct pfs_pg_upgrade *u, const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;
    int err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);

    if (!err && (err = pfs_pg_version_check((unsigned)atoi(c->version), &control)))
        pfs_context(err, "upgrade pagefs first");
    u->converted_at = control.checkpoint;
    return err;
}

int pfs_pg_next_cluster_make(struct pfs_pg_upgrade *u, struct pfs_pg_work_branch *w,
                             bool is_rehearsal)
{
    const struct pfs_pg_deployment *d = &u->deployment;
    struct pfs_path hba;
    /* While production runs, no consumer has confirmed all of its slot's changes. */
    struct pfs_pg_conversion how = {.root = w->root.s,
                                    .cluster = &w->cluster,
                                    .programs = &u->programs,
                                    .given = &d->given,
                                    .private_dir = w->private_dir.s,
                                    .hba_file = is_rehearsal ? hba.s : NULL,
                                    .keeps_slots = !is_rehearsal || !d->server.pid,
                                    .analyzes_fully = !is_rehearsal && !d->server.pid,
                                    .is_quiet = !is_rehearsal,
                                    .indexes = &u->indexes,
                                    .examine = is_rehearsal ? examine_for_rehearsal : examine,
                                    .visit_new = is_rehearsal ? check_role_libraries : NULL,
                                    .ctx = u};
    int err = find_hba(d, &hba);

    u->indexes.on_wrong_index = note_wrong_index;
    u->indexes.on_wrong_partitions = note_wrong_partitions;
    u->indexes.ctx = u;
    PFS_SET_TEXT(w->cluster.bindir, d->cluster.bindir);
    if (!err)
        err = choose_config(u, w);
    if (!err)
        err = pfs_pg_convert(&how);
    if (!err && is_rehearsal)
        u->expected_ns = expected_downtime_ns(u, how.took_ns);
    if (!err && !is_rehearsal) /* rows that came after the rehearsal may not fit into an index */
        err = pfs_pg_obstacles_check(&u->obstacles);
    return err ? err : check_result(u, &w->cluster);
}
