/* Turns a logical follower of version 0.4, which was a Postgres subscription, into one of today
 * (pfs_subscriber_adopt()). */
#include <string.h>

#include "base/embed.h"
#include "base/notice.h"
#include "pg/logical/subscriber_impl.h"

PFS_EMBED(pfs_source_tables_sql, "pg/logical/source_tables.sql");

/* A slot keeps its position when it is copied for another plugin. If that isn't possible, the
 * publication stays. If it is interrupted, the slot is lost, and nothing is left behind. */
static int change_plugin(const struct pfs_subscriber *s)
{
    const char *name = s->scope->name;
    int err = pfs_pg_sql_runf(
        s->source, "select pg_copy_logical_replication_slot('%s', '%s_new', true, 'test_decoding')",
        name, name);

    if (err == PFS_EIO && *pfs_pg_sql_state(s->source)) {
        pfs_notice("warning: the publication %s stays on the source: %s", name, pfs_err_message());
        return 0;
    }
    if (!err && !(err = pfs_subscriber_drop_slot(s->source, name)))
        err = pfs_pg_sql_runf(s->source,
                              "select pg_copy_logical_replication_slot('%s_new', '%s', false), "
                              "pg_drop_replication_slot('%s_new')",
                              name, name, name);
    return err ? err : pfs_subscriber_drop_publication(s->source, name);
}

/* If the hash still matches, the subscribed tables have had their present shapes since the copy. */
static int adopt_tables(const struct pfs_subscriber *s, const char *tables_hash)
{
    int err = pfs_pg_sql_runf(s->source,
                              "%s select md5(concat(string_agg(tables::text, '' order by oid), "
                              "array(select enumlabel from pg_enum order by oid))), "
                              "(select jsonb_agg(shape) from (%s %s) shapes), (select "
                              "jsonb_object_agg(oid, enumlabel) from pg_enum) "
                              "from tables where obstacle is not null or " PFS_IS_PUBLISHED,
                              pfs_source_tables_sql, pfs_scope_sql, pfs_shapes_sql);

    if (err || strcmp(pfs_pg_sql_value(s->source, 0, 0), tables_hash) != 0)
        return err;
    return pfs_pg_sql_run(
        s->local.sql,
        "select pg_temp.note(srrelid, jsonb_build_object('shape', shape)) from "
        "jsonb_array_elements($1) shape "
        "join pg_subscription_rel on srrelid = to_regclass(shape->>'name') "
        "union all select pg_temp.note(pg_temp.page('labels'), $2)",
        2, PFS_ARGS(pfs_pg_sql_nullable(s->source, 0, 1), pfs_pg_sql_nullable(s->source, 0, 2)));
}

int pfs_subscriber_adopt(struct pfs_subscriber *s, const char *tables_hash)
{
    struct pfs_pg_session *ours = s->local.sql;
    const char *name = s->scope->name;
    int err = pfs_pg_sql_run(ours,
                             "select pg_replication_origin_progress('pg_' || oid, true) - '0/0' "
                             "from pg_subscription where subname = $1",
                             1, &name);

    if (err || pfs_pg_sql_rows(ours) == 0)
        return err;
    err = pfs_subscriber_set_position(s, pfs_pg_sql_number(ours, 0));
    if (!err)
        err = adopt_tables(s, tables_hash);
    if (!err)
        err = change_plugin(s);
    return err ? err
               : pfs_pg_sql_runf(ours,
                                 "alter subscription %s disable; alter subscription %s set "
                                 "(slot_name = none); drop subscription %s",
                                 name, name, name);
}
