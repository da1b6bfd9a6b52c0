/* Notes how the copy's server is set up, and how often production writes to each table. No other
 * thread runs yet. */
#include <assert.h>
#include <stdlib.h>

#include "pg/rehearse/rehearsal_impl.h"

static const char describe_server[] =
    "select current_setting('server_version'), current_setting('shared_buffers'), "
    "current_setting('track_counts'), pg_current_wal_insert_lsn() - '0/0', "
    "(select oid from pg_database where datname = current_database()), "
    "(select system_identifier from pg_control_system()), "
    "(select min(srvname) from pg_foreign_server join pg_foreign_data_wrapper w "
    "   on w.oid = srvfdw where fdwname <> 'file_fdw')";

enum { VERSION, BUFFERS, TRACKS_COUNTS, WAL_LSN, DATABASE, SYSTEM_ID, FOREIGN_SERVER };

static const char *value(const struct pfs_pg_session *sql, int column)
{
    return pfs_pg_sql_value(sql, 0, column);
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

        if (w->database_oid != database_oid)
            continue;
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
    note_production(r, sql);
    return 0;
}
