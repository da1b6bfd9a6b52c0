#include "pg/dev/dev_setup.h"

#include <string.h>

#include "base/embed.h"
#include "pg/cluster/sql_bulk.h"
#include "pg/import/dump.h"

PFS_EMBED(dev_extensions_sql, "pg/mask/mask_extensions.sql");

#define OWN_TABLES                                                                                 \
    "from pg_class c where oid >= 16384 and relkind in ('r', 'p') and not exists (select from "    \
    "pg_depend where (classid, objid, deptype) = (c.tableoid, c.oid, 'e'))"

const char pfs_dev_main_role_sql[] =
    "select pg_get_userbyid(coalesce((select mode() within group (order by relowner) " OWN_TABLES
    "), datdba)) from pg_database where datname = current_database()";

static int connect_to(const struct pfs_pg_import *im, const char *database,
                      struct pfs_pg_session **out)
{
    const struct pfs_pg_cluster *c = &im->transfer.to;

    return pfs_pg_sql_open_as(c, im->private_dir, PFS_DUMP_PORT, c->user, NULL, database, out);
}

/* Run the statement that a query generates from two names, if it returns one. */
static int run_generated(struct pfs_pg_session *s, const char *query, const char *a, const char *b)
{
    const int err = pfs_pg_sql_run(s, query, 2, PFS_ARGS(a, b));

    return err ? err : pfs_pg_sql_runf(s, "%s", pfs_pg_sql_value(s, 0, 0));
}

/* --- the database ----------------------------------------------------------------------------- */

struct databases {
    struct pfs_path main; /* the largest that has tables, or else any that the dump has made */
    unsigned with_tables;
    bool has_wanted;
};

static int has_tables(const struct pfs_pg_import *im, const char *database, bool *has)
{
    struct pfs_pg_session *s;
    int err = connect_to(im, database, &s);

    if (!err)
        err = pfs_pg_sql_run(s, "select exists (select " OWN_TABLES ")", 0, NULL);
    *has = !err && pfs_pg_sql_is_true(s, 0);
    pfs_pg_sql_close(&s);
    return err;
}

static int survey(const struct pfs_pg_import *im, struct pfs_pg_session *template1,
                  const char *wanted, struct databases *out)
{
    int err = pfs_pg_sql_run(template1,
                             "select datname from pg_database where not datistemplate and "
                             "datallowconn order by pg_database_size(oid) desc, oid desc",
                             0, NULL);

    *out = (struct databases){.main = {"postgres"}};
    for (int i = 0; !err && i < pfs_pg_sql_rows(template1); i++) {
        const char *name = pfs_pg_sql_value(template1, i, 0);
        bool has;

        err = has_tables(im, name, &has);
        if (!out->with_tables && (has || strcmp(out->main.s, "postgres") == 0))
            out->main = pfs_path("%s", name);
        out->with_tables += has;
        out->has_wanted |= wanted && strcmp(name, wanted) == 0;
    }
    return err;
}

/* A plain dump goes into postgres. pg_upgrade refuses a database that has the OID which initdb
 * gives to that one, but another name. */
static int make_renamable(struct pfs_pg_session *template1)
{
    const int err = pfs_pg_sql_runf(template1, "drop database postgres");

    return err ? err : pfs_pg_sql_runf(template1, "create database postgres");
}

/* Frameworks connect to postgres in order to drop and create their own, so that must remain. */
static int rename_database(struct pfs_pg_session *template1, const char *from, const char *to)
{
    int err = strcmp(to, "postgres") ? 0 : pfs_pg_sql_runf(template1, "drop database postgres");

    if (!err)
        err = run_generated(template1,
                            "select format('alter database %I rename to %I', $1::text, $2::text)",
                            from, to);
    if (!err && strcmp(from, "postgres") == 0)
        err = pfs_pg_sql_runf(template1, "create database postgres");
    return err;
}

/* What --database does:
 *
 *     databases with tables   wanted     result
 *     prod                    shop       prod is renamed to shop
 *     prod                    postgres   prod replaces the empty postgres
 *     prod, shop              shop       the URL names shop
 *     prod, logs              shop       an error: either one could be meant */
static int name_database(const struct pfs_pg_import *im, struct pfs_pg_session *template1,
                         struct pfs_dev_setup *setup)
{
    const char *wanted = setup->database;
    struct databases all;
    const int err = survey(im, template1, wanted, &all);

    setup->found = wanted ? pfs_path("%s", wanted) : all.main;
    if (err || !wanted || strcmp(wanted, all.main.s) == 0)
        return err;
    if (all.has_wanted && (strcmp(wanted, "postgres") != 0 || all.with_tables != 1))
        return 0;
    if (all.with_tables > 1)
        return pfs_fail(PFS_ENOENT,
                        "it has several databases, such as %s, but none is called %s: name one "
                        "with --database",
                        all.main.s, wanted);
    return rename_database(template1, all.main.s, wanted);
}

/* --- the role --------------------------------------------------------------------------------- */

/* $1 is the role, and $2 the owner of the tables. */
static const char create_role_sql[] =
    "select format('create role %1$I; alter database %3$I owner to %1$I;' || case when exists "
    "(select " OWN_TABLES ") then 'grant %2$I to %1$I' else '' end, $1::text, $2::text, "
    "current_database()) where $1::text not in (select rolname from pg_roles)";

static int provide_role(struct pfs_pg_session *s, const struct pfs_dev_setup *setup,
                        struct pfs_path *role)
{
    struct pfs_path owner;
    int err = pfs_pg_sql(s, pfs_dev_main_role_sql, NULL, owner.s, sizeof(owner.s));

    if (err)
        return err;
    *role = setup->role ? pfs_path("%s", setup->role) : owner;
    err = run_generated(s, create_role_sql, role->s, owner.s);
    if (!err && setup->superuser)
        err = run_generated(s, "select format('alter role %I %s', $1::text, $2::text)", role->s,
                            "superuser");
    return err;
}

/* --- extensions ------------------------------------------------------------------------------- */

/* Create the dump's extensions in template1. Errors are ignored, since some extensions, such as
 * pg_cron, can exist in only one database. A superuser gets none: it can create them itself, and
 * its CREATE EXTENSION would fail if they existed. */
static int provide_extensions(struct pfs_pg_session *s, struct pfs_pg_session *template1,
                              const char *role)
{
    char is_superuser[2];
    int err = pfs_pg_sql(s, "select rolsuper from pg_roles where rolname = $1", role, is_superuser,
                         sizeof(is_superuser));

    if (err || *is_superuser == 't')
        return err;
    err = pfs_pg_sql_run(s, dev_extensions_sql, 0, NULL);
    for (int i = 0; !err && i < pfs_pg_sql_rows(s); i++)
        (void)!pfs_pg_sql_run(template1, pfs_pg_sql_value(s, i, 0), 0, NULL);
    /* A schema's dump has COMMENT ON EXTENSION, which only the owner may run. */
    return err ? err
               : pfs_pg_sql(template1,
                            "update pg_extension e set extowner = r.oid from pg_roles r "
                            "where rolname = $1 and e.oid >= 16384",
                            role, NULL, 0);
}

static int fit(const struct pfs_pg_import *im, struct pfs_pg_session *template1,
               struct pfs_dev_setup *setup)
{
    struct pfs_pg_session *s = NULL;
    struct pfs_path role;
    int err = name_database(im, template1, setup);

    if (!err)
        err = connect_to(im, setup->found.s, &s);
    if (!err)
        err = provide_role(s, setup, &role);
    if (!err)
        err = provide_extensions(s, template1, role.s);
    pfs_pg_sql_close(&s);
    return err;
}

int pfs_dev_set_up(const struct pfs_pg_import *im, bool is_loaded)
{
    struct pfs_dev_setup *setup = im->adjust_ctx;
    struct pfs_pg_session *template1;
    int err = connect_to(im, "template1", &template1);

    if (!err && is_loaded)
        err = fit(im, template1, setup);
    else if (!err && setup->database && strcmp(setup->database, "postgres") != 0)
        err = make_renamable(template1);
    pfs_pg_sql_close(&template1);
    return err;
}
