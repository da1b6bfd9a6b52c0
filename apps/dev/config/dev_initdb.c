#include "apps/dev/config/dev_initdb.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/embed.h"
#include "base/notice.h"
#include "pg/cluster/run_tool.h"
#include "pg/sql/sql_bulk.h"

PFS_EMBED(dev_replace_database_sql, "apps/dev/config/replace_database.sql");

/* --- the program ------------------------------------------------------------------------------ */

const char *pfs_dev_initdb_program(void)
{
    const char *program = getenv("PAGEFS_DEV_INITDB");

    return program && *program ? program : NULL;
}

/* Our standard input may have the dump, and our standard output is for the URL. */
int pfs_dev_initdb_run(const struct pfs_pg_cluster *c, const char *locale)
{
    struct pfs_child child = {
        .args = PFS_ARGS(pfs_dev_initdb_program(), "--initdb", c->data, c->bindir, locale),
        .in = PFS_CHILD_NULL,
        .out = STDERR_FILENO,
        .group = PFS_CHILD_OWN_GROUP};
    int err = pfs_pg_tool_start(NULL, &child);

    if (!err)
        err = pfs_pg_tool_wait(&child);
    if (err == PFS_EIO)
        return pfs_fail(err, "the cluster wasn't initialized, and nothing of it is kept: correct "
                             "the error above, and try again");
    return err;
}

/* --- setting databases aside ------------------------------------------------------------------ */

static struct pfs_path aside_name(size_t i)
{
    return pfs_path("pagefs~%zu", i);
}

static int rename_database(struct pfs_pg_session *s, const char *from, const char *to)
{
    return pfs_dev_run_generated(
        s, "select format('alter database %I rename to %I', $1::text, $2::text)",
        PFS_ARGS(from, to));
}

static int list_databases(struct pfs_pg_session *s, const struct pfs_dev_spec *d, bool has_dump,
                          struct pfs_dev_initialized *out)
{
    int err = pfs_pg_sql_run(
        s, "select datname from pg_database where datname not in ('template0', 'template1')", 0,
        NULL);

    for (int i = 0; !err && i < pfs_pg_sql_rows(s); i++) {
        const char *name = pfs_pg_sql_value(s, i, 0);
        const bool may_be_replaced = has_dump || pfs_dev_spec_find(d, PFS_DEV_KEY_DUMP, name);

        err = pfs_text_list_add(may_be_replaced ? &out->aside : &out->kept, name);
    }
    return err;
}

/* template1 may have the scripts' tables, and a dump has them again. $1 is the model, and $2 the
 * encoding. */
static const char create_postgres_sql[] =
    "select 'create database postgres template template0 ' || case when $2::text <> '' "
    "then format('encoding %L locale ''C''', $2::text) "
    "else format('encoding %s lc_collate %L lc_ctype %L', encoding, datcollate, datctype) end "
    "from pg_database where datname in ($1::text, 'template0') "
    "and not exists (select from pg_database where datname = 'postgres') "
    "order by datname = 'template0' limit 1";

int pfs_dev_initialized_set_aside(const struct pfs_dev_server *server, const struct pfs_dev_spec *d,
                                  bool has_dump, const char *model, const char *encoding,
                                  struct pfs_dev_initialized *out)
{
    struct pfs_path model_now = pfs_path("%s", model);
    struct pfs_pg_session *s;
    int err = pfs_dev_connect(server, "template1", &s);

    if (!err)
        err = list_databases(s, d, has_dump, out);
    for (size_t i = 0; !err && i < out->aside.n; i++) {
        err = rename_database(s, out->aside.items[i], aside_name(i).s);
        if (strcmp(out->aside.items[i], model) == 0)
            model_now = aside_name(i);
    }
    if (!err)
        err = pfs_dev_run_generated(s, create_postgres_sql, PFS_ARGS(model_now.s, encoding));
    pfs_pg_sql_close(&s);
    return err;
}

/* --- bringing them back ----------------------------------------------------------------------- */

static int find_database(struct pfs_pg_session *s, const char *name, bool *exists)
{
    const int err = pfs_pg_sql(s, "select from pg_database where datname = $1", name, NULL, 0);

    *exists = !err && pfs_pg_sql_rows(s) > 0;
    return err;
}

static int replace_by_dump(struct pfs_pg_session *s, const char *aside, const char *name)
{
    int err = pfs_dev_run_generated(s, dev_replace_database_sql, PFS_ARGS(aside, name));

    if (!err)
        err = pfs_dev_run_generated(s, "select format('drop database %I', $1::text)",
                                    PFS_ARGS(aside));
    if (err)
        return pfs_context(err, "replacing the database %s by the dump's", name);
    pfs_notice("the database %s has the dump's contents, in place of those that it began with",
               name);
    return 0;
}

static int restore_one(struct pfs_pg_session *s, const struct pfs_dev_spec *d, bool has_postgres,
                       size_t i, struct pfs_dev_initialized *all)
{
    const char *name = all->aside.items[i];
    bool is_aside, is_taken;
    int err = find_database(s, aside_name(i).s, &is_aside);

    if (err || !is_aside)
        return err;
    if (!has_postgres && strcmp(name, "postgres") == 0)
        err = pfs_pg_sql_runf(s, "drop database if exists postgres");
    if (!err)
        err = find_database(s, name, &is_taken);
    if (err)
        return err;
    if (is_taken)
        return replace_by_dump(s, aside_name(i).s, name);
    if (pfs_dev_spec_find(d, PFS_DEV_KEY_DUMP, name))
        return 0;
    err = rename_database(s, aside_name(i).s, name);
    return err ? err : pfs_text_list_add(&all->kept, name);
}

int pfs_dev_initialized_restore(const struct pfs_dev_server *server, const struct pfs_dev_spec *d,
                                bool has_postgres, struct pfs_dev_initialized *all)
{
    struct pfs_pg_session *s = NULL;
    int err = all->aside.n > 0 ? pfs_dev_connect(server, "template1", &s) : 0;

    for (size_t i = 0; !err && i < all->aside.n; i++)
        err = restore_one(s, d, has_postgres, i, all);
    pfs_pg_sql_close(&s);
    return err;
}

void pfs_dev_initialized_release(struct pfs_dev_initialized *all)
{
    pfs_text_list_release(&all->aside);
    pfs_text_list_release(&all->kept);
}
