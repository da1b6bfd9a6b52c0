#include "apps/dev/config/dev_post_import.h"

#include <stdlib.h>
#include <string.h>

#include "apps/dev/config/dev_apply.h"
#include "apps/dev/config/dev_postgresql_conf.h"
#include "base/embed.h"
#include "base/json_fields.h"
#include "pg/import/dump.h"
#include "pg/sql/sql_bulk.h"

PFS_EMBED(dev_extensions_sql, "apps/mask/mask_extensions.sql");

const char pfs_dev_main_role_sql[] =
    "select pg_get_userbyid(coalesce((select mode() within group (order by "
    "relowner) " PFS_DEV_OWN_TABLES
    "), datdba)) from pg_database where datname = current_database()";

static struct pfs_dev_server server_of(const struct pfs_pg_import *im)
{
    return (struct pfs_dev_server){&im->transfer.to, im->private_dir, (unsigned)atoi(PFS_DUMP_PORT),
                                   .is_draft = true};
}

static int connect_to(const struct pfs_pg_import *im, const char *database,
                      struct pfs_pg_session **out)
{
    const struct pfs_dev_server server = server_of(im);

    return pfs_dev_connect(&server, database, out);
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
        err = pfs_pg_sql_run(s, "select exists (select " PFS_DEV_OWN_TABLES ")", 0, NULL);
    *has = !err && pfs_pg_sql_is_true(s, 0);
    pfs_pg_sql_close(&s);
    return err;
}

static int survey(const struct pfs_pg_import *im, struct pfs_pg_session *template1,
                  const char *wanted, struct databases *out)
{
    int err = pfs_pg_sql_run(template1,
                             "select datname from pg_database where not datistemplate and "
                             "datallowconn and datname not like '" PFS_DEV_ASIDE_PATTERN
                             "' order by pg_database_size(oid) desc, oid desc",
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
static int recreate_postgres(struct pfs_pg_session *template1, const char *locale)
{
    const int err = pfs_pg_sql_runf(template1, "drop database postgres");

    if (err)
        return err;
    if (!*locale)
        return pfs_pg_sql_runf(template1, "create database postgres");
    return pfs_dev_run_generated(
        template1,
        "select format('create database postgres template template0 locale %L', $1::text)",
        PFS_ARGS(locale));
}

/* Frameworks connect to postgres in order to drop and create their own, so that must remain. */
static int rename_database(struct pfs_pg_session *template1, const char *from, const char *to)
{
    int err = strcmp(to, "postgres") ? 0 : pfs_pg_sql_runf(template1, "drop database postgres");

    if (!err)
        err = pfs_dev_run_generated(
            template1, "select format('alter database %I rename to %I', $1::text, $2::text)",
            PFS_ARGS(from, to));
    if (!err && strcmp(from, "postgres") == 0)
        err = pfs_pg_sql_runf(template1, "create database postgres template template0");
    return err;
}

/* Whether the dump is of a cluster like the one that the program of dev_initdb.h has made. Its
 * application then knows the databases by the names that they have. */
static bool belongs_to_initialized(const struct pfs_pg_import *im,
                                   const struct pfs_dev_post_import *setup,
                                   const struct databases *all)
{
    if (im->is_cluster_dump && all->has_wanted)
        return true;
    return strcmp(all->main.s, "postgres") != 0 &&
           pfs_text_list_has(&setup->initialized.aside, all->main.s);
}

/* What --database does:
 *
 *     databases with tables   wanted     result
 *     prod                    shop       prod is renamed to shop
 *     prod                    postgres   prod replaces the empty postgres
 *     prod, shop              shop       the URL names shop
 *     prod, logs              shop       an error: either one could be meant */
static int name_database(const struct pfs_pg_import *im, struct pfs_pg_session *template1,
                         struct pfs_dev_post_import *setup)
{
    const char *wanted = setup->database;
    struct databases all;
    const int err = survey(im, template1, wanted, &all);

    setup->found = wanted ? pfs_path("%s", wanted) : all.main;
    if (err || !wanted || strcmp(wanted, all.main.s) == 0)
        return err;
    setup->keeps_names = im->initdb && belongs_to_initialized(im, setup, &all);
    if (setup->keeps_names)
        return 0;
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
    "(select " PFS_DEV_OWN_TABLES ") then 'grant %2$I to %1$I' else '' end, $1::text, $2::text, "
    "current_database()) where $1::text not in (select rolname from pg_roles)";

static int provide_role(struct pfs_pg_session *s, const struct pfs_dev_post_import *setup,
                        struct pfs_path *role)
{
    struct pfs_path owner;
    int err = pfs_pg_sql(s, pfs_dev_main_role_sql, NULL, owner.s, sizeof(owner.s));

    if (err)
        return err;
    *role = setup->role ? pfs_path("%s", setup->role) : owner;
    return pfs_dev_run_generated(s, create_role_sql, PFS_ARGS(role->s, owner.s));
}

/* --- extensions ------------------------------------------------------------------------------- */

/* Create the dump's extensions in template1. Errors are ignored, since some extensions, such as
 * pg_cron, can exist in only one database. A superuser gets none: it can create them itself, and
 * its CREATE EXTENSION would fail if they existed. */
int pfs_dev_offer_extensions(struct pfs_pg_session *s, struct pfs_pg_session *template1,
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

/* --- the steps -------------------------------------------------------------------------------- */

/* Bring back the databases that the program of dev_initdb.h has made. */
static int restore_initialized(const struct pfs_pg_import *im, struct pfs_dev_post_import *setup,
                               bool is_applied)
{
    const struct pfs_dev_server server = server_of(im);
    const bool is_loaded_as_postgres =
        setup->has_dump && !setup->keeps_names && strcmp(setup->found.s, "postgres") == 0;
    bool has_postgres = is_applied || im->is_cluster_dump || is_loaded_as_postgres;
    int err = 0;

    if (setup->initialized.aside.n == 0)
        return 0;
    if (!has_postgres)
        err = has_tables(im, "postgres", &has_postgres);
    return err ? err
               : pfs_dev_initialized_restore(&server, setup->files, has_postgres,
                                             &setup->initialized);
}

/* Give the dump's database and role the names that were asked for. */
static int fit_names(const struct pfs_pg_import *im, struct pfs_dev_post_import *setup,
                     struct pfs_path *role)
{
    struct pfs_pg_session *s;
    int err = connect_to(im, "template1", &s);

    if (!err)
        err = name_database(im, s, setup);
    pfs_pg_sql_close(&s);
    if (!err)
        err = restore_initialized(im, setup, false);
    if (!err)
        err = connect_to(im, setup->found.s, &s);
    if (!err)
        err = provide_role(s, setup, role);
    pfs_pg_sql_close(&s);
    return err;
}

/* Only a missing database is loaded, so the empty one that initdb has made has to go. */
static int drop_empty_database(const struct pfs_pg_import *im, const struct pfs_dev_spec *d)
{
    struct pfs_pg_session *s;
    int err;

    if (!pfs_dev_spec_find(d, PFS_DEV_KEY_DATABASE, "postgres"))
        return 0;
    err = connect_to(im, "template1", &s);
    if (!err)
        err = pfs_pg_sql_runf(s, "drop database postgres");
    pfs_pg_sql_close(&s);
    return err;
}

static int apply(const struct pfs_pg_import *im, struct pfs_dev_post_import *setup,
                 const char *role)
{
    struct pfs_dev_server server = server_of(im);
    struct pfs_dev_pgconf_change change = {0};
    struct pfs_dev_spec all = {0};
    struct pfs_dev_metadata data = {0};
    int err;

    server.new_databases = &setup->initialized.kept;
    PFS_SET_TEXT(data.role, role);
    err = pfs_dev_spec_add_options(&all, setup->options, &data);
    for (const struct pfs_dev_entry *e = setup->files->entries; !err && e; e = e->next)
        err = pfs_dev_spec_add(&all, *e);
    if (!err)
        err = pfs_dev_pgconf_write(server.cluster, &all, &change);
    if (!err)
        err = pfs_dev_apply(&server, &all);
    setup->has_failed_entry = err != 0;
    setup->why = pfs_err_save();
    pfs_dev_pgconf_release(&change);
    pfs_dev_spec_release(&all);
    return err;
}

static int fit(const struct pfs_pg_import *im, struct pfs_dev_post_import *setup)
{
    struct pfs_pg_session *s = NULL, *template1 = NULL;
    struct pfs_path role;
    int err;

    if (setup->is_described) {
        setup->found = pfs_path("%s", pfs_dev_spec_database(setup->files));
        role = pfs_path("%s", pfs_dev_spec_role(setup->files, setup->found.s));
        err = im->initdb ? restore_initialized(im, setup, false)
                         : drop_empty_database(im, setup->files);
    } else {
        err = fit_names(im, setup, &role);
    }
    if (!err)
        err = apply(im, setup, role.s);
    if (!err)
        err = restore_initialized(im, setup, true);
    if (!err)
        err = connect_to(im, setup->found.s, &s);
    if (!err)
        err = connect_to(im, "template1", &template1);
    if (!err && *role.s)
        err = pfs_dev_offer_extensions(s, template1, role.s);
    pfs_pg_sql_close(&template1);
    pfs_pg_sql_close(&s);
    return err;
}

int pfs_dev_post_import_initdb(const struct pfs_pg_import *im, const char *encoding)
{
    struct pfs_dev_post_import *setup = im->adjust_ctx;
    const char *database = pfs_dev_spec_database(setup->files);
    const int err = pfs_dev_initdb_run(
        &im->transfer.to, pfs_dev_spec_value(setup->files, PFS_DEV_KEY_LOCALE, database));

    pfs_dev_initialized_release(&setup->initialized); /* the load may have started over */
    setup->encoding = pfs_path("%s", encoding);
    setup->has_failed_entry = err != 0;
    setup->why = pfs_err_save();
    return err;
}

void pfs_dev_post_import_release(struct pfs_dev_post_import *setup)
{
    pfs_dev_initialized_release(&setup->initialized);
}

/* The dump has whatever the scripts have put there, and would fail to create that again. */
static int recreate_template1(const struct pfs_pg_import *im)
{
    struct pfs_pg_session *s;
    int err = connect_to(im, "postgres", &s);

    for (const char *const *sql =
             PFS_ARGS("alter database template1 is_template false", "drop database template1",
                      "create database template1 template template0 is_template true",
                      "revoke temporary on database template1 from public");
         !err && *sql; sql++)
        err = pfs_pg_sql_runf(s, "%s", *sql);
    pfs_pg_sql_close(&s);
    return err;
}

/* Without a dump, only the description's dumps can replace a database. But if it describes none,
 * the empty database postgres is renamed as a dump's would be. */
static int set_initialized_aside(const struct pfs_pg_import *im, struct pfs_dev_post_import *setup)
{
    const struct pfs_dev_server server = server_of(im);
    const int err = pfs_dev_initialized_set_aside(&server, setup->files, !setup->is_described,
                                                  setup->database ? setup->database : "",
                                                  setup->encoding.s, &setup->initialized);

    return err || !im->is_cluster_dump ? err : recreate_template1(im);
}

int pfs_dev_post_import_run(const struct pfs_pg_import *im, bool is_loaded)
{
    struct pfs_dev_post_import *setup = im->adjust_ctx;
    struct pfs_pg_session *template1;
    int err;

    setup->has_started = true;
    if (is_loaded)
        return fit(im, setup);
    if (im->initdb)
        return set_initialized_aside(im, setup);
    if (setup->is_described || !setup->database)
        return 0;
    const char *locale = pfs_dev_spec_value(setup->files, PFS_DEV_KEY_LOCALE, setup->database);

    if (!*locale && strcmp(setup->database, "postgres") == 0)
        return 0;
    err = connect_to(im, "template1", &template1);
    if (!err)
        err = recreate_postgres(template1, locale);
    pfs_pg_sql_close(&template1);
    return err;
}
