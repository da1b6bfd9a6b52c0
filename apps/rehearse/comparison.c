#include "apps/rehearse/comparison.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/embed.h"
#include "pg/sql/sql_raw.h"

#define CONNECT_S     10
#define PATIENT_TRIES 12

PFS_EMBED(describe_database, "apps/rehearse/catalog.sql");
PFS_EMBED(export_catalog, "apps/rehearse/baseline_catalog.sql");
PFS_EMBED(find_counterparts, "apps/rehearse/counterparts.sql");

/* --- sessions --------------------------------------------------------------------------------- */

int pfs_comparison_check_canceled(const struct pfs_comparison *c)
{
    return c->r->config->go_on(c->r->config->ctx) ? 0 : pfs_fail(PFS_ECANCELED, "interrupted");
}

static void while_waiting(void *comparison)
{
    const struct pfs_comparison *c = comparison;

    if (c->r->config->go_on(c->r->config->ctx))
        return;
    for (int side = 0; side < PFS_COMPARED_SIDES; side++)
        if (c->sql[side])
            pfs_pg_sql_cancel(c->sql[side]);
}

/* Only a prepared transaction can still have a lock, and waiting for that is useless. */
int pfs_comparison_connect(const struct pfs_comparison *c, enum pfs_compared_side side,
                           const char *role, struct pfs_pg_session **out)
{
    struct pfs_path conninfo = side == PFS_BASELINE ? c->r->baseline_conninfo : c->r->conninfo;
    int err;

    if (role)
        pfs_pg_conninfo_add(&conninfo, "user", role);
    if (side == PFS_BASELINE)
        pfs_pg_conninfo_add(&conninfo, "connect_timeout", pfs_path("%d", CONNECT_S).s);
    conninfo = pfs_rehearsal_own_conninfo(c->r, conninfo, "-c lock_timeout=2s");
    err = pfs_pg_sql_open_plain(conninfo.s, out);
    if (!err)
        pfs_pg_sql_on_wait(*out, while_waiting, (void *)c);
    return err;
}

static int open_side(struct pfs_comparison *c, enum pfs_compared_side side)
{
    const int err = pfs_comparison_connect(c, side, NULL, &c->sql[side]);

    return err ? err : pfs_pg_sql_run(c->sql[side], PFS_PG_TEXT_SETTINGS, 0, NULL);
}

/* A full gateway lets a client wait until another server is idle. Two rehearsals could wait for
 * each other that way, so each lets go of its copy between tries. */
static int open_both(struct pfs_comparison *c)
{
    int err = 0;

    for (int left = c->r->config->needs_baseline ? PATIENT_TRIES : 1; left > 0; left--) {
        err = pfs_comparison_check_canceled(c);
        if (!err)
            err = open_side(c, PFS_MIGRATED);
        if (err)
            return err;
        const uint64_t start_ns = pfs_mono_ns();

        err = open_side(c, PFS_BASELINE);
        if (!err || pfs_mono_ns() - start_ns < CONNECT_S * PFS_NS_PER_S / 2)
            return err;
        pfs_pg_sql_close(&c->sql[PFS_BASELINE]);
        pfs_pg_sql_close(&c->sql[PFS_MIGRATED]);
        if (left > 1)
            sleep(3);
    }
    return pfs_context(err,
                       "the baseline doesn't answer, as when a gateway is at its --max-servers");
}

/* --- the catalogs ----------------------------------------------------------------------------- */

/* The planner can't estimate these joins, and a nested loop over all columns would take hours. */
static int run_on_catalog(struct pfs_pg_session *s, const char *middle, const char *query,
                          unsigned n, const char *const *args)
{
    char *sql;
    int err = pfs_pg_sql_run(s, "set enable_nestloop = off", 0, NULL);

    if (err)
        return err;
    if (asprintf(&sql, "%s%s%s", describe_database, middle, query) < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_pg_sql_run(s, sql, n, args);
    free(sql);
    return err;
}

static int read_old_catalog(struct pfs_comparison *c)
{
    struct pfs_pg_session *s = c->sql[PFS_BASELINE];
    const int err = run_on_catalog(s, "", export_catalog, 0, NULL);

    if (err)
        return err;
    c->catalog = strdup(pfs_pg_sql_value(s, 0, 0));
    if (!c->catalog)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return pfs_pg_sql_run(s, "reset enable_nestloop", 0, NULL);
}

int pfs_comparison_ask(const struct pfs_comparison *c, const char *query, const char *arg,
                       json_t **rows)
{
    struct pfs_pg_session *s = c->sql[PFS_MIGRATED];
    const char *const args[] = {c->catalog, arg};
    const int err = run_on_catalog(s, find_counterparts, query, arg ? 2 : 1, args);

    *rows = err ? NULL : pfs_pg_sql_keep(s);
    if (!err && json_array_size(*rows) != (size_t)pfs_pg_sql_rows(s))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return err;
}

struct pfs_existing_table *pfs_comparison_table(const struct pfs_comparison *c, const json_t *rows,
                                                size_t row)
{
    const uint32_t oid = (uint32_t)strtoul(pfs_pg_kept(rows, row, 0), NULL, 10);
    struct pfs_existing_table *t = pfs_existing_table(c->r, oid);

    return t && !pfs_table_is_bookkeeping(&t->facts) ? t : NULL;
}

/* --- the whole -------------------------------------------------------------------------------- */

void pfs_rehearsal_compare(struct pfs_rehearsal *r)
{
    struct pfs_comparison c = {.r = r};
    int err;

    if (r->facts.uncompared || r->n_statements == 0)
        return;
    err = open_both(&c);
    if (!err)
        err = read_old_catalog(&c);
    if (!err)
        err = pfs_compare_schemas(&c);
    if (!err)
        err = pfs_compare_values(&c);
    r->facts.has_compared_values = !err;
    if (!err)
        err = pfs_try_application(&c);
    if (err)
        r->facts.uncompared = pfs_rehearsal_text(r, pfs_err_message());
    pfs_pg_sql_close(&c.sql[PFS_BASELINE]);
    pfs_pg_sql_close(&c.sql[PFS_MIGRATED]);
    free(c.catalog);
}
