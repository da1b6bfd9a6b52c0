/* Finds the obstacles (base/consent.h) to a physical import of a running server. Postgres
 * replicates neither replication slots nor the rows of unlogged tables. Only a switch-over on this
 * machine gets those, from the original's files (import_unreplicated.c). */
#include <glob.h>
#include <string.h>

#include "pg/cluster/owner.h"
#include "pg/import/import.h"
#include "pg/sql/collations.h"
#include "pg/sql/sql_bulk.h"

#define TO_KEEP                                                                                    \
    "To keep them, import the cluster while it is stopped, or by its directory with --switch-over"

static int report_collations(struct pfs_pg_import *im)
{
    struct pfs_path sample;
    const int err = pfs_pg_collations_sample(im->given ? im->given : im->conn, &sample);

    if (!err && pfs_pg_collations_check(sample.s))
        pfs_consent_report(&im->consent, "collations", "%s" PFS_PG_COLLATION_ADVICE,
                           pfs_err_message());
    return err;
}

/* A switch-over creates the physical slots again. */
static int report_logical_slots(struct pfs_pg_import *im)
{
    char slots[512];
    const int err = pfs_pg_sql(im->conn,
                               "select left(string_agg(slot_name, ', ' order by slot_name), 500) "
                               "from pg_replication_slots "
                               "where slot_type = 'logical' and not temporary",
                               NULL, slots, sizeof(slots));

    if (!err && *slots)
        pfs_consent_report(&im->consent, "slots",
                           "logical replication slots would be lost, with the changes that their "
                           "consumers haven't read: %s. " TO_KEEP,
                           slots);
    return err;
}

/* A copy never has its original's slots. They are named if it is started as the original. */
static int record_lost_slots(const struct pfs_pg_import *im)
{
    const int err =
        pfs_pg_sql(im->conn,
                   "select string_agg(slot_name || E'\\n', '') from "
                   "pg_replication_slots where slot_name !~ '^pagefs_' and not temporary",
                   NULL, NULL, 0);

    if (err || !*pfs_pg_sql_value(im->conn, 0, 0))
        return err;
    return pfs_pg_replace_as_owner(&im->transfer.to, PFS_PG_LOST_SLOTS,
                                   pfs_pg_sql_value(im->conn, 0, 0));
}

/* An empty table counts as well, since it may get rows until the original stops. */
static int report_unlogged_in(struct pfs_pg_import *im, struct pfs_pg_session *s)
{
    const int err =
        pfs_pg_sql(s,
                   "select left(string_agg(oid::regclass::text, ', ' order by relname), 500) "
                   "from pg_class where relpersistence = 'u' and relkind in ('r', 'S')",
                   NULL, NULL, 0);

    if (!err && *pfs_pg_sql_value(s, 0, 0))
        pfs_consent_report(&im->consent, "unlogged",
                           "the rows of unlogged tables in database %s would be lost: %s. " TO_KEEP,
                           pfs_pg_sql_database(s), pfs_pg_sql_value(s, 0, 0));
    return err;
}

/* A database that the role may not enter is left to report_unlogged_files(). A session falls back
 * to another database if the one that it asks for is refused. */
static int report_unlogged_tables(struct pfs_pg_import *im, const char *conninfo)
{
    int err = pfs_pg_sql_runf(im->conn, "select datname from pg_database where datallowconn");
    json_t *databases = pfs_pg_sql_keep(im->conn);

    for (size_t i = 0; !err && i < json_array_size(databases); i++) {
        const char *name = pfs_pg_kept(databases, i, 0);
        struct pfs_path own = pfs_path("%s", conninfo);
        struct pfs_pg_session *s = NULL;

        pfs_pg_conninfo_add(&own, "dbname", name);
        if (pfs_pg_sql_open(&im->from, own.s, &s) == 0 && strcmp(pfs_pg_sql_database(s), name) == 0)
            err = report_unlogged_in(im, s);
        pfs_pg_sql_close(&s);
    }
    json_decref(databases);
    return err;
}

/* Until it recovers, the copy has only a file `_init` of each unlogged relation. */
static void report_unlogged_files(struct pfs_pg_import *im)
{
    const char *data = im->transfer.to.data;
    glob_t found = {0};

    (void)glob(pfs_path("%s/base/*/*_init", data).s, GLOB_NOSORT, NULL, &found);
    (void)glob(pfs_path("%s/pg_tblspc/*/*/*/*_init", data).s, GLOB_NOSORT | GLOB_APPEND, NULL,
               &found);
    if (found.gl_pathc > 0)
        pfs_consent_report(&im->consent, "unlogged",
                           "the rows of unlogged tables would be lost. " TO_KEEP);
    globfree(&found);
}

int pfs_pg_import_check_source(struct pfs_pg_import *im, const char *conninfo)
{
    const bool gets_files = im->switches && im->server.pid;
    int err = report_collations(im);

    if (!err && !gets_files)
        err = report_unlogged_tables(im, conninfo);
    if (!err && !gets_files && im->switches)
        err = report_logical_slots(im);
    return err ? err : pfs_consent_check(&im->consent);
}

int pfs_pg_import_check_copy(struct pfs_pg_import *im)
{
    const int err = im->switches ? report_logical_slots(im) : record_lost_slots(im);

    if (!pfs_consent_has(&im->consent, "unlogged")) /* otherwise it has been said */
        report_unlogged_files(im);
    return err ? err : pfs_consent_check(&im->consent);
}
