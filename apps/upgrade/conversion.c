#include "apps/upgrade/conversion.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "apps/upgrade/conversion_impl.h"
#include "apps/upgrade/statistics.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "base/remove_tree.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/roles.h"
#include "pg/instance/instance.h"
#include "pg/policy/cluster_detach.h"
#include "pg/policy/visibility_maps.h"
#include "pg/sandbox/sandbox.h"
#include "pg/sql/sql_bulk.h"

#define STOP_S    3600
#define AUTO_CONF "postgresql.auto.conf"

/* --- private servers -------------------------------------------------------------------------- */

int pfs_conversion_start(const struct pfs_pg_cluster *c, const char *setting)
{
    struct pfs_pg_settings settings = {0};
    struct pfs_pg_server server;
    struct pfs_pg_child child;
    int err = setting ? pfs_pg_settings_add(&settings, "%s", setting) : 0;

    if (!err)
        err = pfs_pg_instance_spawn_private(c, &settings, &child);
    pfs_pg_settings_release(&settings);
    if (err)
        return err;
    err = pfs_pg_server_wait(c, &child, &server);
    if (err > 0 && (err = pfs_pg_server_end(child.pid, SIGINT, 10)) == 0)
        return pfs_canceled();
    return err ? pfs_context(err, "with Postgres %s", c->version) : 0;
}

int pfs_conversion_stop(const struct pfs_pg_cluster *c, int err)
{
    const struct pfs_error why = pfs_err_save();
    struct pfs_pg_server server;
    int stop_err;

    pfs_pg_server_inspect(c->data, &server);
    stop_err = pfs_pg_server_stop(server.pid, err ? SIGQUIT : SIGINT, STOP_S);
    return err ? pfs_err_restore(err, &why) : stop_err;
}

static struct pfs_path conninfo_of(const struct pfs_converter *v)
{
    struct pfs_path conninfo = {"hostaddr='' port=" PFS_CONVERSION_PORT};

    pfs_pg_conninfo_add(&conninfo, "host", v->how->private_dir);
    pfs_pg_conninfo_add(&conninfo, "user", v->superuser);
    return conninfo;
}

/* --- the old cluster -------------------------------------------------------------------------- */

static int move(const char *from_dir, const char *name, const char *to)
{
    const struct pfs_path from = pfs_path("%s/%s", from_dir, name);

    return rename(from.s, to) == 0 ? 0 : pfs_fail_errno(errno, "moving %s", from.s);
}

/* A copy's links must stay inside its branch, and pg_upgrade needs them to be absolute. */
static int turn_links(const struct pfs_pg_cluster *c)
{
    const int err = pfs_pg_cluster_redirect_links(c, false);

    return err ? err : pfs_pg_cluster_redirect_links(c, true);
}

static int make_work_dir(const struct pfs_pg_cluster *c)
{
    const struct pfs_path work = pfs_path("%s/" PFS_PG_UPGRADE_DIR, c->data);
    int err;

    if (mkdir(work.s, 0700) != 0 || mkdir(pfs_path("%s/old", work.s).s, 0700) != 0)
        return pfs_fail_errno(errno, "%s", work.s);
    err = pfs_pg_append_in(work.s, "hba", "local all all trust\n");
    if (!err)
        err = pfs_pg_append_in(c->data, AUTO_CONF, "");
    return err ? err : move(c->data, AUTO_CONF, pfs_path("%s/auto.conf", work.s).s);
}

static int prepare_old(struct pfs_converter *v)
{
    int err = pfs_pg_owner_run(&v->old, turn_links);

    if (!err)
        err = pfs_conversion_drop_obsolete(v);
    if (!err)
        err = pfs_pg_owner_run(&v->old, make_work_dir);
    if (!err)
        err = pfs_conversion_configure(v, &v->old);
    if (!err)
        pfs_pg_visibility_maps_fill(&v->old);
    return err;
}

/* pg_upgrade wants the new cluster to be made like the old one. Since Postgres 18, initdb turns
 * checksums on. The role with the OID 10 is the one that initdb has made. */
static const char initdb_sql[] =
    "select (select rolname from pg_roles where oid = 10), "
    "'--encoding=' || pg_encoding_to_char(encoding), "
    "'--lc-collate=' || datcollate, '--lc-ctype=' || datctype, "
    "'--wal-segsize=' || pg_size_bytes(current_setting('wal_segment_size')) / 1048576, "
    "case when current_setting('data_checksums')::bool then '--data-checksums' "
    "     when $1::int >= 18 then '--no-data-checksums' end, "
    "case when current_setting('data_directory_mode') = '0750' then '--allow-group-access' end "
    "from pg_database where datname = current_database()";

static int choose_initdb_options(struct pfs_converter *v, struct pfs_pg_session *s)
{
    int err = pfs_pg_sql(s, initdb_sql, v->new.version, v->superuser, sizeof(v->superuser));

    for (int i = 1; !err && i < pfs_pg_sql_columns(s); i++)
        if (pfs_pg_sql_nullable(s, 0, i))
            err = pfs_pg_settings_add(&v->initdb, "%s", pfs_pg_sql_value(s, 0, i));
    return err;
}

static int visit_old(void *ctx, struct pfs_pg_session *s)
{
    struct pfs_converter *v = ctx;
    const int err =
        pfs_pg_sql(s, "select count(*) from pg_class where relkind in ('r', 'p')", NULL, NULL, 0);

    if (err)
        return err;
    v->n_tables += pfs_pg_sql_number(s, 0);
    return pfs_stale_indexes_note(v->indexes, s);
}

/* pg_dump locks all tables of a database at once, and several run in parallel. */
static int choose_max_locks(struct pfs_converter *v, struct pfs_pg_session *s)
{
    return pfs_pg_sql(s,
                      "select greatest(current_setting('max_locks_per_transaction')::int, "
                      "2 * $1::bigint / current_setting('max_connections')::int)",
                      pfs_path("%" PRIu64, v->n_tables).s, v->max_locks, sizeof(v->max_locks));
}

/* This also recovers it, since pg_upgrade takes only a cluster that was shut down. */
static int examine_old(struct pfs_converter *v)
{
    const struct pfs_pg_conversion *how = v->how;
    struct pfs_pg_session *s = NULL;
    int err = pfs_conversion_start(&v->old, NULL);

    if (!err)
        err = pfs_pg_sql_open_as(&v->old, how->private_dir, PFS_CONVERSION_PORT,
                                 pfs_pg_role_choose(&v->old, true).name, NULL, "template1", &s);
    if (!err)
        err = choose_initdb_options(v, s);
    if (!err && how->examine)
        err = how->examine(how->ctx, s);
    if (!err)
        err = pfs_pg_each_database(&v->old, conninfo_of(v).s, "checked", visit_old, v);
    if (!err)
        err = choose_max_locks(v, s);
    pfs_pg_sql_close(&s);
    err = pfs_conversion_stop(&v->old, err);
    return err || how->keeps_slots ? err : pfs_pg_cluster_drop_slots(&v->old);
}

/* --- the new cluster -------------------------------------------------------------------------- */

/* Before pg_upgrade, whose message wouldn't have the server's reason. */
static int try_settings(const struct pfs_converter *v)
{
    const struct pfs_path hba = pfs_path("hba_file=%s", v->how->hba_file);

    return pfs_conversion_stop(&v->new, pfs_conversion_start(&v->new, hba.s));
}

static int fill_new(struct pfs_converter *v)
{
    int err = pfs_conversion_initdb(v);

    if (!err)
        err = pfs_conversion_configure(v, &v->new);
    if (!err)
        err = pfs_conversion_raise_locks(v);
    if (!err && v->how->hba_file)
        err = try_settings(v);
    if (err)
        return err;
    err = pfs_conversion_link(v);
    if (err != PFS_EIO || !v->how->may_dump)
        return err;
    pfs_notice(
        "pg_upgrade can't convert it, so it is dumped and loaded, which takes its full size");
    v->was_dumped = true;
    err = pfs_conversion_initdb(v);
    return err ? err : pfs_conversion_dump(v);
}

static int check_indexes(void *ctx, struct pfs_pg_session *s)
{
    const struct pfs_converter *v = ctx;
    const int err = pfs_stale_indexes_rebuild(v->indexes, s);

    return err || v->how->is_quiet ? err : pfs_conversion_show_stored_lexemes(s);
}

/* Since Postgres 18, pg_upgrade carries most statistics over. */
static int complete_new(struct pfs_converter *v)
{
    const struct pfs_pg_conversion *how = v->how;
    const struct pfs_path conninfo = conninfo_of(v);
    int err = pfs_conversion_start(&v->new, NULL);

    if (!err && !v->was_dumped)
        err = pfs_pg_each_database(&v->new, conninfo.s, "checked for wrong indexes", check_indexes,
                                   v);
    if (!err && (how->analyzes_fully || atoi(v->new.version) < 18))
        err = pfs_pg_analyze_all(&v->new, conninfo.s, how->analyzes_fully);
    if (!err && how->visit_new)
        err = pfs_pg_each_database(&v->new, conninfo.s, "checked", how->visit_new, how->ctx);
    return pfs_conversion_stop(&v->new, err);
}

/* --- replacing the old files ------------------------------------------------------------------ */

/* What the new cluster has besides: initdb's configuration, logs, and pg_upgrade's own files. */
static int is_moved_early(const struct dirent *entry)
{
    const char *name = entry->d_name;

    return !strchr(name, '.') && strcmp(name, "global") != 0;
}

static int set_aside(const struct pfs_pg_cluster *c, const char *name)
{
    const int err =
        move(c->data, name, pfs_path("%s/" PFS_PG_UPGRADE_DIR "/old/%s", c->data, name).s);

    return err == PFS_ENOENT ? 0 : err;
}

static int replace_entry(const struct pfs_pg_cluster *c, const char *new, const char *name)
{
    const int err = set_aside(c, name);

    return err ? err : move(new, name, pfs_path("%s/%s", c->data, name).s);
}

/* `global` has the control file. It goes first and comes last, so that no state in the branch's
 * history looks like a cluster, but is a mix of both. */
static int replace_entries(const struct pfs_pg_cluster *c)
{
    static const char *const outdated[] = {"global", "postmaster.opts", PFS_PG_LAZY_MARK, NULL};
    const struct pfs_path work = pfs_path("%s/" PFS_PG_UPGRADE_DIR, c->data);
    const struct pfs_path new = pfs_path("%s/new", work.s);
    struct dirent **entries;
    const int n = scandir(new.s, &entries, is_moved_early, NULL);
    int err = 0;

    if (n < 0)
        return pfs_fail_errno(errno, "%s", new.s);
    for (size_t i = 0; !err && outdated[i]; i++)
        err = set_aside(c, outdated[i]);
    for (int i = 0; i < n; i++) {
        if (!err)
            err = replace_entry(c, new.s, entries[i]->d_name);
        free(entries[i]);
    }
    free(entries);
    if (!err)
        err = move(work.s, "auto.conf", pfs_path("%s/" AUTO_CONF, c->data).s);
    if (!err)
        err = replace_entry(c, new.s, "global");
    return err ? err : pfs_pg_cluster_redirect_links(c, false); /* the branch will be renamed */
}

static int remove_matching(const char *data, const char *part, const char *pattern)
{
    const struct pfs_path path = pfs_path("%s/%s", data, part);
    DIR *dir = opendir(path.s);
    int err = 0;

    if (!dir)
        return pfs_fail_errno(errno, "%s", path.s);
    for (const struct dirent *entry; !err && (entry = readdir(dir));)
        if (fnmatch(pattern, entry->d_name, 0) == 0)
            err = pfs_remove_tree(pfs_path("%s/%s", path.s, entry->d_name).s);
    closedir(dir);
    return err;
}

/* Tablespaces have a directory for each version. They, and maybe the WAL, are behind links. */
static int remove_linked_part(void *old_pattern, const char *data, const char *part)
{
    if (strcmp(part, "pg_wal") == 0)
        return remove_matching(data, part, "0*");
    return fnmatch("pg_tblspc/[0-9]*", part, 0) == 0 ? remove_matching(data, part, old_pattern) : 0;
}

static int remove_linked_parts(const struct pfs_pg_cluster *old)
{
    struct pfs_path pattern = pfs_path("PG_%s_*", old->version);

    return pfs_pg_cluster_each_part(old->data, remove_linked_part, pattern.s);
}

static int replace_old(const struct pfs_converter *v)
{
    int err = pfs_pg_owner_run(&v->old, remove_linked_parts);

    if (!err)
        err = pfs_pg_owner_run(&v->old, replace_entries);
    return err ? err : pfs_pg_remove_tree_as_owner(&v->old, v->work.s);
}

/* --- all steps -------------------------------------------------------------------------------- */

static void use_programs(struct pfs_pg_cluster *c, const struct pfs_pg_cluster *programs)
{
    PFS_SET_TEXT(c->version, programs->version);
    PFS_SET_TEXT(c->bindir, programs->bindir);
}

int pfs_pg_convert(struct pfs_pg_conversion *how)
{
    struct pfs_stale_indexes indexes = {0};
    struct pfs_converter v = {
        .how = how, .old = *how->cluster, .indexes = how->indexes ? how->indexes : &indexes};
    int err = pfs_pg_sandbox_make(&v.old, how->root);
    uint64_t began_ns;

    v.work = pfs_path("%s/" PFS_PG_UPGRADE_DIR, v.old.data);
    v.new = v.old;
    PFS_SET_TEXT(v.new.data, pfs_path("%s/new", v.work.s).s);
    use_programs(&v.new, how->programs);
    if (!err)
        err = prepare_old(&v);
    if (!err)
        err = examine_old(&v);
    began_ns = pfs_mono_ns();
    if (!err)
        err = fill_new(&v);
    if (!err)
        err = complete_new(&v);
    if (!err)
        err = replace_old(&v);
    if (!err)
        use_programs(how->cluster, how->programs);
    how->took_ns = pfs_mono_ns() - began_ns;
    pfs_stale_indexes_release(&indexes);
    pfs_pg_settings_release(&v.initdb);
    pfs_pg_sandbox_release(&v.old.sandbox);
    return err;
}
