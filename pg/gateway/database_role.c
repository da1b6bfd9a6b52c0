/* Each query in role_*.sql returns statements, put together by Postgres' format(), so that names
 * stay data. Objects that initdb has made have oids below 16384. */
#include "pg/gateway/database_role.h"

#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/embed.h"
#include "base/parallel.h"
#include "pg/cluster/passwords.h"
#include "pg/cluster/roles.h"

#define SESSIONS  3
#define TEXTS_MAX (256u << 20)

/* --- statements; $1 is the role --------------------------------------------------------------- */

/* DROP DATABASE was interrupted for those with the limit -2. */
static const char list_databases[] =
    "select datname, datistemplate from pg_database where datconnlimit <> -2 and "
    "(datname <> 'template0' or datallowconn) order by oid";

/* Nobody would ever end a prepared transaction of the original, and its locks may be on anything,
 * also on a role. */
static const char list_unfinished[] = "select distinct database from pg_prepared_xacts";
static const char roll_back[] = "select format('rollback prepared %L', gid) from pg_prepared_xacts "
                                "  where database = current_database()";

PFS_EMBED(take_role, "pg/gateway/role_take.sql");
PFS_EMBED(hand_over, "pg/gateway/role_hand_over.sql");
PFS_EMBED(disarm_objects, "pg/gateway/role_disarm_objects.sql");
PFS_EMBED(disarm_roles, "pg/gateway/role_disarm_roles.sql");
PFS_EMBED(disarm_parameters, "pg/gateway/role_disarm_parameters.sql");

/* --- sessions --------------------------------------------------------------------------------- */

int pfs_db_open_as_admin(const struct pfs_db_login *l, const char *database,
                         struct pfs_pg_session **out)
{
    const struct pfs_pg_role admin = pfs_pg_role_choose(l->cluster, true);
    int err =
        pfs_pg_sql_open_as(l->cluster, l->socket_dir, l->port, admin.name, NULL, database, out);

    if (!err && !pfs_pg_sql_is_superuser(*out))
        err = pfs_fail(PFS_EPERM, "the cluster has no superuser that may log in");
    return err ? err : pfs_pg_sql(*out, "set synchronous_commit = off", NULL, NULL, 0);
}

int pfs_db_open_as_role(const struct pfs_db_login *l, const char *database,
                        struct pfs_pg_session **out)
{
    return pfs_pg_sql_open_as(l->cluster, l->socket_dir, l->port, l->role, l->password, database,
                              out);
}

int pfs_db_query_texts(struct pfs_pg_session *s, const char *query, const char *arg,
                       struct pfs_buf *out)
{
    int err = pfs_pg_sql(s, query, arg, NULL, 0);

    pfs_buf_init(out, TEXTS_MAX);
    for (int row = 0; !err && row < pfs_pg_sql_rows(s); row++) {
        const char *text = pfs_pg_sql_value(s, row, 0);

        err = pfs_buf_add(out, text, strlen(text) + 1);
    }
    return err;
}

int pfs_db_run_generated(struct pfs_pg_session *s, const char *query, const char *arg)
{
    struct pfs_buf texts;
    int err = pfs_db_query_texts(s, query, arg, &texts);

    for (size_t at = 0; !err && at < texts.len; at += strlen((char *)texts.data + at) + 1)
        if ((err = pfs_pg_sql(s, (char *)texts.data + at, NULL, NULL, 0)))
            pfs_context(err, "%.200s", (char *)texts.data + at);
    pfs_buf_release(&texts);
    return err;
}

/* --- steps ------------------------------------------------------------------------------------ */

/* From the result of list_databases. */
static int choose_database(const struct pfs_pg_session *s, const char *wanted,
                           const char *inherited, struct pfs_path *out)
{
    struct pfs_path names = {""};
    bool has_postgres = false;
    unsigned n = 0;

    for (int row = 0; row < pfs_pg_sql_rows(s); row++) {
        const char *name = pfs_pg_sql_value(s, row, 0);

        if (*pfs_pg_sql_value(s, row, 1) == 't' || strcmp(name, "template1") == 0)
            continue;
        if (strcmp(name, wanted ? wanted : inherited) == 0) {
            *out = pfs_path("%s", name);
            return 0;
        }
        if (strcmp(name, "postgres") == 0)
            has_postgres = true;
        else if (n++ < 10)
            names = pfs_path("%s%s%s", names.s, n > 1 ? ", " : "", name);
    }
    *out = n ? names : pfs_path("postgres");
    if (wanted)
        return pfs_fail(PFS_EINVAL, "the cluster has no database '%s'; it has %s", wanted, out->s);
    if (n > 1)
        return pfs_fail(PFS_EINVAL,
                        "the cluster has several databases (%s): choose one with --database",
                        names.s);
    return n || has_postgres ? 0 : pfs_fail(PFS_EINVAL, "the cluster has only templates");
}

static int disarm(const struct pfs_db_login *l, struct pfs_pg_session *s)
{
    const int err = pfs_db_run_generated(s, disarm_roles, l->role);

    return err || pfs_pg_sql_version(s) < 15 ? err
                                             : pfs_db_run_generated(s, disarm_parameters, l->role);
}

static int roll_back_prepared(const struct pfs_db_login *l, struct pfs_pg_session *s)
{
    (void)l;
    return pfs_db_run_generated(s, roll_back, NULL);
}

static int hand_over_objects(const struct pfs_db_login *l, struct pfs_pg_session *s)
{
    const int err = pfs_db_run_generated(s, hand_over, l->role);

    return err ? err : pfs_db_run_generated(s, disarm_objects, NULL);
}

typedef int step_fn(const struct pfs_db_login *l, struct pfs_pg_session *s);

struct tour {
    const struct pfs_db_login *login;
    step_fn *step;
    struct pfs_pg_session *first;
    struct pfs_path first_name;
    struct pfs_buf names;
};

static int visit(void *ctx, unsigned number)
{
    const struct tour *t = ctx;
    const char *name = (const char *)t->names.data;
    struct pfs_pg_session *other = NULL;
    int err = 0;

    while (number-- > 0)
        name += strlen(name) + 1;
    if (strcmp(name, t->first_name.s) != 0)
        err = pfs_db_open_as_admin(t->login, name, &other);
    if (err || (err = t->step(t->login, other ? other : t->first)))
        pfs_context(err, "database %s", name);
    pfs_pg_sql_close(&other);
    return err;
}

/* Take a step in each database that the query lists. Several at once, since most of the time goes
 * into reading each one's catalogs. */
static int in_each(const struct pfs_db_login *l, struct pfs_pg_session *first, const char *query,
                   step_fn *step)
{
    struct tour t = {.login = l,
                     .step = step,
                     .first = first,
                     .first_name = pfs_path("%s", pfs_pg_sql_database(first))};
    int err = pfs_db_query_texts(first, query, NULL, &t.names);

    if (!err && t.names.len > 0)
        err = pfs_parallel(SESSIONS, (unsigned)pfs_pg_sql_rows(first), visit, &t);
    pfs_buf_release(&t.names);
    return err;
}

/* This commit waits for the disk, and so for all before it. */
static int let_in(const struct pfs_db_login *l, struct pfs_pg_session *s)
{
    struct pfs_pg_verifier verifier;
    int err;

    if ((err = pfs_pg_password_verifier(l->password, &verifier)) ||
        (err = pfs_pg_sql(s, "set synchronous_commit = on", NULL, NULL, 0)))
        return err;
    return pfs_pg_sql(s,
                      pfs_path("alter role %s login createdb inherit %s %s connection limit -1 "
                               "valid until 'infinity' password '%s'",
                               l->role, l->superuser ? "superuser" : "noreplication",
                               pfs_pg_sql_version(s) >= 16 ? "createrole" : "nocreaterole",
                               verifier.s)
                          .s,
                      NULL, NULL, 0);
}

/* No role of ours can drop template1, or keep others out of it. */
static int open_first(const struct pfs_db_login *l, struct pfs_pg_session **s)
{
    if (pfs_db_open_as_admin(l, "template1", s) == 0)
        return 0;
    pfs_pg_sql_close(s);
    return pfs_db_open_as_admin(l, "postgres", s);
}

int pfs_db_role_set_up(const struct pfs_db_login *l, const char *wanted, const char *inherited,
                       struct pfs_path *database)
{
    struct pfs_pg_session *s;
    int err = open_first(l, &s);

    if (!err && !(err = pfs_pg_sql(s, list_databases, NULL, NULL, 0)) &&
        !(err = choose_database(s, wanted, inherited, database)) &&
        !(err = in_each(l, s, list_unfinished, roll_back_prepared)))
        err = pfs_db_run_generated(s, take_role, l->role);
    if (!err && !l->superuser && !(err = in_each(l, s, list_databases, hand_over_objects)))
        err = disarm(l, s);
    if (!err)
        err = let_in(l, s);
    pfs_pg_sql_close(&s);
    return err && err != PFS_EINVAL ? pfs_context(err, "setting up the database's role") : err;
}

/* A prepared transaction may have locked the role, and here it is the user's to end. */
int pfs_db_role_set_password(const struct pfs_db_login *l)
{
    struct pfs_pg_session *s;
    int err = open_first(l, &s);

    if (!err && !(err = pfs_pg_sql(s, "set lock_timeout = '30s'", NULL, NULL, 0)))
        err = let_in(l, s);
    pfs_pg_sql_close(&s);
    return err ? pfs_context(err, "changing the database's password") : 0;
}
