/* Notes how the copy's server is set up, and how often production writes to each table. No other
 * thread runs yet. */
#include <assert.h>
#include <stdlib.h>

#include "apps/rehearse/rehearsal_impl.h"

static const char describe_server[] =
    "select current_setting('server_version'), current_setting('shared_buffers'), "
    "current_setting('track_counts'), pg_current_wal_insert_lsn() - '0/0', "
    "(select oid from pg_database where datname = current_database()), "
    "(select system_identifier from pg_control_system()), "
    "(select min(srvname) from pg_foreign_server join pg_foreign_data_wrapper w "
    "   on w.oid = srvfdw where fdwname <> 'file_fdw'), "
    "quote_ident(current_user), current_setting('is_superuser'), "
    "current_setting('full_page_writes'), current_setting('deadlock_timeout'), "
    "exists (table pg_publication), exists (table pg_subscription_rel)";

static const char list_foreign_keys[] =
    "select distinct conrelid, confrelid from pg_constraint where contype = 'f'";

enum {
    VERSION,
    BUFFERS,
    TRACKS_COUNTS,
    WAL_LSN,
    DATABASE,
    SYSTEM_ID,
    FOREIGN_SERVER,
    ROLE,
    IS_SUPERUSER,
    IMAGES,
    DEADLOCK_TIMEOUT,
    HAS_PUBLICATIONS,
    HAS_SUBSCRIPTIONS
};

static const char *value(const struct pfs_pg_session *sql, int column)
{
    return pfs_pg_sql_value(sql, 0, column);
}

/* NULL: it is ignored. */
static struct pfs_table_facts *whole_table(const struct pfs_rehearsal *r, uint64_t oid)
{
    struct pfs_existing_table *t = pfs_existing_table(r, (uint32_t)oid);

    while (t && t->parent)
        t = t->parent;
    return t ? &t->facts : NULL;
}

static void add_link(struct pfs_rehearsal *r, struct pfs_table_link **list, uint64_t oid)
{
    const struct pfs_table_facts *table = whole_table(r, oid);

    while (*list && (*list)->table != table)
        list = &(*list)->next;
    if (table && !*list)
        *list = pfs_rehearsal_alloc(r, sizeof(**list));
    if (*list)
        (*list)->table = table;
}

static int add_foreign_keys(struct pfs_rehearsal *r, struct pfs_pg_session *sql)
{
    const int err = pfs_pg_sql_run(sql, list_foreign_keys, 0, NULL);

    for (int row = 0; !err && row < pfs_pg_sql_rows(sql); row++) {
        struct pfs_table_facts *child =
            whole_table(r, strtoull(pfs_pg_sql_value(sql, row, 0), NULL, 10));

        if (child)
            add_link(r, &child->referenced, strtoull(pfs_pg_sql_value(sql, row, 1), NULL, 10));
    }
    return err;
}

static void add_writes(struct pfs_rehearsal *r, uint64_t database_oid)
{
    const struct pfs_production_traffic *traffic = r->config->traffic;

    /* Writes through a view leave no trace of the view, so those stay unknown. */
    for (size_t i = 0; i < r->n_tables; i++)
        if (!r->tables[i]->is_view)
            r->tables[i]->facts.production_writes = pfs_counted(0);
    for (size_t i = 0; i < traffic->n_tables; i++) {
        const struct pfs_production_writes *w = &traffic->tables[i];
        struct pfs_table_facts *whole = whole_table(r, w->oid);

        if (w->database_oid != database_oid || !whole)
            continue;
        pfs_existing_table(r, w->oid)->traffic = w;
        for (size_t k = 0; k < w->later_tables.n; k++)
            add_link(r, &whole->written_next, w->later_tables.ids[k]);
        /* What is written to a partition is written to its parents, too. */
        for (struct pfs_existing_table *t = pfs_existing_table(r, w->oid); t; t = t->parent)
            t->facts.production_writes =
                pfs_counted(t->facts.production_writes.n + w->transactions);
    }
}

static void note_production(struct pfs_rehearsal *r, const struct pfs_pg_session *sql)
{
    const struct pfs_production_traffic *traffic = r->config->traffic;

    if (traffic->span.unknown) {
        r->facts.production.unknown = pfs_rehearsal_text(r, traffic->span.unknown);
    } else if (strcmp(traffic->system_id, value(sql, SYSTEM_ID)) != 0) {
        /* The same oids mean other tables there. */
        r->facts.production.unknown = "the default branch has another cluster";
    } else {
        r->facts.production = traffic->span;
        add_writes(r, strtoull(value(sql, DATABASE), NULL, 10));
    }
}

int pfs_rehearsal_describe_server(struct pfs_rehearsal *r, struct pfs_pg_session *sql)
{
    const int err = pfs_pg_sql_run(sql, describe_server, 0, NULL);

    assert(!r->is_started);
    if (err)
        return err;
    if (*value(sql, FOREIGN_SERVER) && r->config->refuses_foreign_servers)
        return pfs_fail(PFS_EPERM,
                        "the migration could change the real foreign server %s, since this copy "
                        "isn't cut off from the network: to allow that, add --foreign-servers",
                        value(sql, FOREIGN_SERVER));
    r->facts.postgres = pfs_rehearsal_text(r, value(sql, VERSION));
    r->facts.shared_buffers = pfs_rehearsal_text(r, value(sql, BUFFERS));
    r->facts.has_exact_counts = r->version >= 15 && strcmp(value(sql, TRACKS_COUNTS), "on") == 0;
    r->wal_lsn = strtoull(value(sql, WAL_LSN), NULL, 10);
    r->facts.version = r->version;
    r->facts.copy = r->config->copy;
    r->facts.role = pfs_rehearsal_text(r, value(sql, ROLE));
    r->facts.is_superuser = strcmp(value(sql, IS_SUPERUSER), "on") == 0;
    r->facts.writes_images = strcmp(value(sql, IMAGES), "on") == 0;
    r->facts.deadlock_timeout_ms = pfs_setting_ms(value(sql, DEADLOCK_TIMEOUT));
    r->facts.has_publications = *value(sql, HAS_PUBLICATIONS) == 't';
    r->facts.has_subscriptions = *value(sql, HAS_SUBSCRIPTIONS) == 't';
    note_production(r, sql);
    return add_foreign_keys(r, sql);
}
