#include "apps/rehearse/production_settings.h"

#include <string.h>

#include "base/json.h"
#include "pg/config/config_values.h"
#include "pg/policy/import_source.h"

/* The copy reads production's files, but production may have these on its command line. */
static const char *const inherited[] = {"deadlock_timeout",
                                        "default_transaction_isolation",
                                        "lock_timeout",
                                        "maintenance_work_mem",
                                        "max_parallel_maintenance_workers",
                                        "search_path",
                                        "statement_timeout",
                                        "timezone",
                                        "wal_compression",
                                        "wal_log_hints",
                                        "work_mem",
                                        NULL};

static int add_all(struct pfs_pg_settings *s, const json_t *line, bool writes_images,
                   enum pfs_pg_wal_level level)
{
    int err = pfs_pg_settings_add_list(s, PFS_ARGS("fsync=on", "synchronous_commit=local"));

    if (!err && writes_images)
        err = pfs_pg_settings_add(s, "full_page_writes=on");
    if (!err && level == PFS_PG_WAL_LOGICAL)
        err = pfs_pg_settings_add(s, "wal_level=logical");
    for (const char *const *name = inherited; !err && *name; name++)
        if (pfs_pg_value(line, *name, NULL))
            err = pfs_pg_settings_add(s, "%s=%s", *name, pfs_pg_value(line, *name, NULL));
    return err;
}

/* Whether production writes page images:
 *
 *     the branch has          says so
 *     a running primary       its command line, or else its files
 *     a standby               the primary's last checkpoint
 *     a stopped server        its files; the last command line may have been that of an import
 *     a logical follower      nothing, so assume Postgres' default */
int pfs_production_settings_add(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c,
                                struct pfs_copy_traits *traits)
{
    static const char images[] = "full_page_writes";
    struct pfs_pg_control control;
    struct pfs_follow_mark mark;
    json_t *files, *line = NULL;
    bool writes_images;
    int err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);

    if (!err)
        err = pfs_pg_source_mark(c->data, PFS_PG_FOLLOWER_MARK, &mark);
    if (!err)
        err = pfs_pg_values_read(c, NULL, &files);
    if (err)
        return err;
    if (control.state == PFS_PG_IN_PRODUCTION && !mark.is_logical)
        line = pfs_pg_values_of_last_start(c);
    writes_images =
        !pfs_pg_value_is_off(pfs_pg_value(line, images, pfs_pg_value(files, images, "on")));
    if (control.state == PFS_PG_IN_ARCHIVE_RECOVERY)
        writes_images = control.full_page_writes;
    writes_images |= mark.is_logical;

    traits->is_masked = pfs_exists(c->data, PFS_PG_MASKED_MARK);
    traits->is_logical = mark.is_logical || (!line && pfs_exists(c->data, PFS_PG_DUMP_MARK));
    traits->production_skips_images = !writes_images;
    err = add_all(s, line, writes_images, control.wal_level);
    json_decref(line);
    json_decref(files);
    return err;
}
