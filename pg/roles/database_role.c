/* Hands a copy of a cluster to a new login role, by the rules of database_role.h. Each query in
 * role_*.sql returns statements, put together by Postgres' format(), so that names stay data.
 * Objects that initdb has made have oids below 16384. */
#include "pg/roles/database_role.h"

#include <openssl/hmac.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/embed.h"
#include "base/hex.h"
#include "base/parallel.h"
#include "pg/cluster/roles.h"
#include "pg/sql/passwords.h"

#define PASSWORD_BYTES 16
#define SESSIONS       3
#define TEXTS_MAX      (256u << 20)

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

static const char find_policies[] = "select from pg_class join pg_authid r on r.oid = relowner "
                                    "where relrowsecurity and rolsuper";
static const char find_role[] = "select quote_ident(rolname), rolsuper or oid < 16384 "
                                "from pg_authid where rolname = $1";

PFS_EMBED(stand_ins, "pg/roles/role_stand_ins.sql");
PFS_EMBED(grant_all_data, "pg/roles/role_grant_all_data.sql");
PFS_EMBED(take_role, "pg/roles/role_take.sql");
PFS_EMBED(hand_over, "pg/roles/role_hand_over.sql");
PFS_EMBED(disarm_objects, "pg/roles/role_disarm_objects.sql");
PFS_EMBED(disarm_roles, "pg/roles/role_disarm_roles.sql");
PFS_EMBED(disarm_parameters, "pg/roles/role_disarm_parameters.sql");

/* --- sessions --------------------------------------------------------------------------------- */

int pfs_db_open_as_admin(const struct pfs_db_login *l, const char *database,
                         struct pfs_pg_session **out)
{
    const struct pfs_pg_role admin = pfs_pg_role_choose(&l->cluster, true);
    struct pfs_pg_cluster as = l->cluster; /* its owner is the one who connects */
    int err;

    if (l->is_sealed)
        as.uid = 0;
    err = pfs_pg_sql_open_as(&as, l->socket_dir.s, l->port, admin.name, NULL, database, out);
    if (!err && !pfs_pg_sql_is_superuser(*out))
        err = pfs_fail(PFS_EPERM, "the cluster has no superuser that may log in");
    return err ? err : pfs_pg_sql(*out, "set synchronous_commit = off", NULL, NULL, 0);
}

int pfs_db_open_as_role(const struct pfs_db_login *l, const char *database,
                        struct pfs_pg_session **out)
{
    return pfs_pg_sql_open_as(&l->cluster, l->socket_dir.s, l->port, l->role.s, l->password.s,
                              database, out);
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
    const int err = pfs_db_run_generated(s, disarm_roles, l->role.s);

    return err || pfs_pg_sql_version(s) < 15
               ? err
               : pfs_db_run_generated(s, disarm_parameters, l->role.s);
}

static int roll_back_prepared(struct pfs_db_login *l, struct pfs_pg_session *s)
{
    (void)l;
    return pfs_db_run_generated(s, roll_back, NULL);
}

int pfs_db_role_hand_over(const struct pfs_db_login *l, struct pfs_pg_session *s)
{
    const int err = pfs_db_run_generated(s, hand_over, l->role.s);

    return err ? err : pfs_db_run_generated(s, disarm_objects, NULL);
}

typedef int step_fn(struct pfs_db_login *l, struct pfs_pg_session *s);

struct database_walk {
    struct pfs_db_login *login;
    step_fn *step;
    struct pfs_pg_session *first;
    struct pfs_path first_name;
    struct pfs_buf names;
};

static int visit(void *ctx, unsigned number)
{
    const struct database_walk *t = ctx;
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
static int in_each(struct pfs_db_login *l, struct pfs_pg_session *first, const char *query,
                   step_fn *step)
{
    struct database_walk t = {.login = l,
                              .step = step,
                              .first = first,
                              .first_name = pfs_path("%s", pfs_pg_sql_database(first))};
    int err = pfs_db_query_texts(first, query, NULL, &t.names);

    if (!err && t.names.len > 0)
        err = pfs_parallel(SESSIONS, (unsigned)pfs_pg_sql_rows(first), visit, &t);
    pfs_buf_release(&t.names);
    return err;
}

static int hand_over_and_check(struct pfs_db_login *l, struct pfs_pg_session *s)
{
    int err = pfs_db_role_hand_over(l, s);

    if (!err && !(err = pfs_pg_sql(s, find_policies, NULL, NULL, 0)) && pfs_pg_sql_rows(s) > 0)
        l->may_bypass = false;
    return err;
}

static int grant_to_stand_ins(struct pfs_db_login *l, struct pfs_pg_session *s)
{
    return pfs_db_run_generated(s, grant_all_data, l->role.s);
}

static int confine(struct pfs_db_login *l, struct pfs_pg_session *s)
{
    int err = in_each(l, s, list_databases, hand_over_and_check);

    if (!err && !(err = pfs_pg_sql(s, stand_ins, NULL, NULL, 0)) && pfs_pg_sql_rows(s) > 0 &&
        !(err = pfs_db_run_generated(s, stand_ins, NULL)))
        err = in_each(l, s, list_databases, grant_to_stand_ins);
    return err ? err : disarm(l, s);
}

/* --- passwords -------------------------------------------------------------------------------- */

struct pfs_path pfs_db_derive(const void *key, size_t key_len, const char *text)
{
    unsigned char mac[EVP_MAX_MD_SIZE];
    struct pfs_path out = {""};

    if (HMAC(EVP_sha256(), key, (int)key_len, (const unsigned char *)text, strlen(text), mac, NULL))
        pfs_hex_encode(mac, PASSWORD_BYTES, out.s);
    return out;
}

struct pfs_path pfs_db_role_password(const char *password, const char *role)
{
    return pfs_db_derive(password, strlen(password), role);
}

/* Give a role of the source its password, and add it to l->roles. */
static int let_in_other(struct pfs_db_login *l, struct pfs_pg_session *s, const char *role)
{
    const struct pfs_path password = pfs_db_role_password(l->password.s, role);
    struct pfs_pg_verifier verifier;
    char name[160];
    int err;

    if (!*password.s)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if ((err = pfs_pg_sql(s, find_role, role, name, sizeof(name))))
        return err;
    if (!*name || strcmp(role, l->role.s) == 0)
        return pfs_fail(PFS_EINVAL, "the database has no role '%s'; psql's \\du lists them", role);
    if (*pfs_pg_sql_value(s, 0, 1) == 't')
        return pfs_fail(PFS_EINVAL,
                        "role '%s' is a superuser or a predefined role, and can't have a URL: "
                        "without --role, you get a role that owns what superusers have created",
                        role);
    if ((err = pfs_role_list_add(&l->roles, role)) ||
        (err = pfs_pg_password_verifier(password.s, &verifier)))
        return err;
    return pfs_pg_sql(
        s, pfs_path("alter role %s login valid until 'infinity' password '%s'", name, verifier.s).s,
        NULL, NULL, 0);
}

static int let_in_others(struct pfs_db_login *l, struct pfs_pg_session *s, const char *added)
{
    const struct pfs_path listed = l->roles;
    struct pfs_path role;
    int err;

    *l->roles.s = '\0';
    for (const char *list = listed.s; pfs_role_list_next(&list, &role);)
        if ((err = let_in_other(l, s, role.s)) && err != PFS_EINVAL)
            return err;
    return added ? let_in_other(l, s, added) : 0;
}

/* The last commit waits for the disk, and so for all before it. */
static int let_in(struct pfs_db_login *l, struct pfs_pg_session *s, const char *added)
{
    struct pfs_pg_verifier verifier;
    int err;

    if ((err = let_in_others(l, s, added)) ||
        (err = pfs_pg_password_verifier(l->password.s, &verifier)) ||
        (err = pfs_pg_sql(s, "set synchronous_commit = on", NULL, NULL, 0)))
        return err;
    return pfs_pg_sql(s,
                      pfs_path("alter role %s login createdb inherit %s %s %s connection limit -1 "
                               "valid until 'infinity' password '%s'",
                               l->role.s, l->superuser ? "superuser" : "noreplication",
                               pfs_pg_sql_version(s) >= 16 ? "createrole" : "nocreaterole",
                               *l->roles.s && l->may_bypass ? "bypassrls" : "nobypassrls",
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

/* All but its password, and its right to log in. */
static int give_cluster(struct pfs_db_login *l, struct pfs_pg_session *s)
{
    int err = in_each(l, s, list_unfinished, roll_back_prepared);

    if (!err)
        err = pfs_db_run_generated(s, take_role, l->role.s);
    l->may_bypass = !l->superuser;
    return err || l->superuser ? err : confine(l, s);
}

int pfs_db_role_set_up_template(struct pfs_db_login *l)
{
    struct pfs_pg_session *s;
    int err = open_first(l, &s);

    if (!err)
        err = give_cluster(l, s);
    if (!err) /* its copies rely on all of it, even if the server doesn't shut down cleanly */
        err = pfs_pg_sql(s, "set synchronous_commit = on", NULL, NULL, 0);
    if (!err)
        err = pfs_pg_sql(s, pfs_path("alter role %s nologin password null", l->role.s).s, NULL,
                         NULL, 0);
    pfs_pg_sql_close(&s);
    return err ? pfs_context(err, "setting up the database's role") : 0;
}

int pfs_db_role_set_up(struct pfs_db_login *l, const char *wanted, const char *inherited,
                       struct pfs_path *database)
{
    struct pfs_pg_session *s;
    int err = open_first(l, &s);

    if (!err && !(err = pfs_pg_sql(s, list_databases, NULL, NULL, 0)) &&
        !(err = choose_database(s, wanted, inherited, database)))
        err =
            l->is_of_template ? pfs_db_run_generated(s, take_role, l->role.s) : give_cluster(l, s);
    if (!err)
        err = let_in(l, s, NULL);
    pfs_pg_sql_close(&s);
    return err && err != PFS_EINVAL ? pfs_context(err, "setting up the database's role") : err;
}

/* A prepared transaction may have locked the role, and here it is the user's to end. */
int pfs_db_role_set_passwords(struct pfs_db_login *l, const char *added)
{
    struct pfs_pg_session *s;
    int err = open_first(l, &s);

    if (!err && !(err = pfs_pg_sql(s, "set lock_timeout = '30s'", NULL, NULL, 0)))
        err = let_in(l, s, added);
    pfs_pg_sql_close(&s);
    return err && err != PFS_EINVAL ? pfs_context(err, "setting the database's passwords") : err;
}
