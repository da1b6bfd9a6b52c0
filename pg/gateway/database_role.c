/* Statements are put together by Postgres' format(), so that names stay data. Objects that initdb
 * has made have oids below 16384. */
#include "pg/gateway/database_role.h"

#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/parallel.h"
#include "pg/cluster/passwords.h"
#include "pg/cluster/roles.h"

#define SESSIONS  3
#define TEXTS_MAX (256u << 20)

/* --- statements; $1 is the role --------------------------------------------------------------- */

/* clang-format off */

/* DROP DATABASE was interrupted for those with the limit -2. */
#define REACHABLE \
    "pg_database where datconnlimit <> -2 and (datname <> 'template0' or datallowconn)"

static const char list_databases[] =
    "select datname, datistemplate from " REACHABLE " order by oid";

/* Nobody would ever end a prepared transaction of the original, and its locks may be on anything,
 * also on a role. */
static const char list_unfinished[] = "select distinct database from pg_prepared_xacts";
static const char roll_back[] =
    "select format('rollback prepared %L', gid) from pg_prepared_xacts "
    "  where database = current_database()";

static const char take_role[] =
    "select coalesce((select case when rolname = $1::name then 'select' "
    "  else format('alter role %I rename to %I', rolname, $1::name) end from pg_authid "
    "  where oid >= 16384 and starts_with(rolname, 'pagefs_') "
    "  and length(rolname) = length($1::name) "
    "  and ltrim(substr(rolname, 8), '0123456789abcdef') = '' "
    "  order by rolname <> $1::name, oid limit 1), format('create role %I', $1::name)) "
    "union all select format('alter role %I nosuperuser', $1::name) "
    "union all select format('alter database %I allow_connections true connection limit -1', "
    "  datname) from " REACHABLE " and (not datallowconn or datconnlimit >= 0)";

#define ORDINARY(role) role ".oid >= 16384 and not " role ".rolsuper"

/* %s: what differs before Postgres 16; and from 15 on. */
static const char disarm_roles[] =
    "select format('revoke %%I from %%I %%s cascade', r.rolname, m.rolname, %s) "
    "  from pg_auth_members a join pg_authid r on r.oid = a.roleid "
    "  join pg_authid m on m.oid = a.member "
    "  where " ORDINARY("m") " and not (" ORDINARY("r") ") "
    "union all select format('alter role %%I noreplication %s', rolname) from pg_authid r "
    "  where " ORDINARY("r") " and (rolreplication or rolcreaterole) "
    "union all select format('grant %%I to %%I %s', rolname, $1::name) from pg_authid r "
    "  where " ORDINARY("r") " and not pg_has_role(r.oid, $1::name, 'member') "
    "union all select format('grant create on tablespace %%I to %%I', spcname, $1::name) "
    "  from pg_tablespace where spcname <> 'pg_global' "
    "%s";

/* Fixtures and restores turn off triggers by session_replication_role. */
static const char disarm_parameters[] =
    "union all select format('revoke all on parameter %I from %s cascade', parname, "
    "  case when grantee = 0 then 'public' else grantee::regrole::text end) "
    "  from pg_parameter_acl, aclexplode(paracl) where grantee <> 10 "
    "union all select format('grant set on parameter session_replication_role to %I', $1::name)";

#define OWNED(catalog, prefix) \
    "union all select tableoid, oid, " prefix "owner, " prefix "namespace from " catalog \
    " where oid >= 16384 "

#define GRANTEE "case when a.grantee = 0 then 'public' else a.grantee::regrole::text end"

/* In each database. The owner of an event trigger could enable it again; 10 is the superuser that
 * initdb has made. The application's search_path may be a setting of the database's owner. */
static const char hand_over[] =
    "select format('alter event trigger %I disable', evtname) from pg_event_trigger "
    "  where evtenabled <> 'D' and not exists (select from pg_depend where "
    "  classid = 'pg_proc'::regclass and objid = evtfoid and deptype = 'e') "
    "union all select format('alter event trigger %I owner to %s', evtname, 10::regrole) "
    "  from pg_event_trigger where evtowner <> 10 "

    "union all select format('update pg_user_mapping set umoptions = null where oid = %s', oid) "
    "  from pg_user_mapping where umoptions is not null "
    "union all select format('update pg_foreign_table set ftoptions = array[%L] "
    "  where ftrelid = %s', 'filename=/dev/null', ftrelid) from pg_foreign_table "
    "  join pg_foreign_server s on s.oid = ftserver "
    "  join pg_foreign_data_wrapper w on w.oid = srvfdw "
    "  where (select prosrc from pg_proc where oid = fdwhandler) = 'file_fdw_handler' "

    "union all select format('alter default privileges for role %I %s grant %s on %s to %s', "
    "  $1::text, 'in schema ' || nullif(defaclnamespace, 0)::regnamespace, a.privilege_type, "
    "  case defaclobjtype when 'r' then 'tables' when 'S' then 'sequences' when 'f' then "
    "  'routines' when 'T' then 'types' when 'n' then 'schemas' else 'large objects' end, "
    GRANTEE ") from pg_default_acl, aclexplode(defaclacl) a where a.grantee <> defaclrole and "
    "  defaclrole in (select oid from pg_authid where rolsuper) "

    "union all select format('insert into pg_db_role_setting values (%s, %s, array[%L])', d.oid, "
    "  to_regrole($1)::oid, replace(path, '\"$user\"', d.datdba::regrole::text)) "
    "  from pg_database d, lateral (select coalesce((select item from pg_db_role_setting, "
    "    unnest(setconfig) item where setrole = d.datdba and setdatabase in (0, d.oid) and "
    "    starts_with(item, 'search_path=') order by setdatabase desc limit 1), "
    "    (select 'search_path=\"$user\", public' from pg_namespace where "
    "    nspname = pg_get_userbyid(d.datdba) and not exists (select from pg_db_role_setting "
    "    where setdatabase = d.oid and setrole = 0))) path) p "
    "  where datname = current_database() and path is not null and not exists (select from "
    "  pg_db_role_setting where setdatabase = d.oid and setrole = to_regrole($1)) "

    "union all select format('alter database %I owner to %I', datname, $1::text) from pg_database "
    "  where datname = current_database() and datname not in ('template0', 'template1') "
    "  and datdba in (select oid from pg_authid where rolsuper) "

    "union all select format('alter large object %s owner to %I', oid, $1::text) "
    "  from pg_largeobject_metadata where lomowner in (select oid from pg_authid where rolsuper) "

    "union all select format('alter %s %s owner to %I', "
    "  case type when 'statistics object' then 'statistics' when 'aggregate' then 'routine' "
    "  else type end, identity, $1::text) from ("
    "  select tableoid, oid, nspowner, oid from pg_namespace n where nspname = 'public' or "
    "    oid >= 16384 and not starts_with(nspname, 'pg_') and nspname <> 'information_schema' and "
    "    not exists (select from pg_extension where extnamespace = n.oid and not extrelocatable) "
    OWNED("pg_class", "rel") "and relkind in ('r', 'p', 'v', 'm', 'S', 'f') "
    "    and relpersistence <> 't' "
    OWNED("pg_type", "typ") "and typtype in ('c', 'd', 'e', 'r') "
    OWNED("pg_proc", "pro") "and (prokind = 'a' or "
    "    prolang in (select oid from pg_language where lanpltrusted)) "
    OWNED("pg_collation", "coll") OWNED("pg_operator", "opr") OWNED("pg_statistic_ext", "stx")
    OWNED("pg_ts_config", "cfg") OWNED("pg_ts_dict", "dict")
    "  union all select tableoid, oid, pubowner, 0 from pg_publication where not puballtables"
    "  ) o (class, id, owner, space), pg_identify_object(class, id, 0) "
    "  where space <> 11 and owner in (select oid from pg_authid where rolsuper) "
    /* Not a part of an extension or of another object. A sequence goes with its column. */
    "  and not exists (select from pg_depend where classid = class and objid = id and objsubid = 0 "
    "    and (deptype in ('e', 'i') or deptype = 'a' and refobjsubid > 0 and "
    "    class = 'pg_class'::regclass))";

/* After that. What is left to a superuser, such as an extension's function, may use tables and
 * functions that are now the role's. */
static const char disarm_objects[] =
    "select format('alter routine %s security invoker', p.oid::regprocedure) from pg_proc p "
    "  where p.oid >= 16384 and prosecdef and "
    "  proowner not in (select oid from pg_authid r where " ORDINARY("r") ") "

    "union all select format('revoke select (%I) on %s from %s cascade', attname, "
    "  attrelid::regclass, " GRANTEE ") from pg_attribute, aclexplode(attacl) a "
    "  where attrelid = any ('{pg_authid, pg_shadow, pg_subscription}'::regclass[]::oid[]) and "
    "  attname in ('rolpassword', 'passwd', 'subconninfo') "

    "union all select format('revoke %s on %s from %s cascade', a.privilege_type, name, "
    GRANTEE ") from ("
    "  select 'routine ' || objoid::regprocedure, (select proacl from pg_proc where oid = objoid), "
    "    initprivs from pg_init_privs where classoid = 'pg_proc'::regclass "
    "  union all select 'table ' || objoid::regclass, "
    "    (select relacl from pg_class where oid = objoid), initprivs from pg_init_privs "
    "    where classoid = 'pg_class'::regclass and objsubid = 0 and objoid < 16384"
    "  ) o (name, acl, initial), aclexplode(nullif(acl, initial)) a "
    "  where not exists (select from aclexplode(initial) b where b.grantee in (a.grantee, 0) and "
    "  b.privilege_type = a.privilege_type)";

/* clang-format on */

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
    const int version = pfs_pg_sql_version(s);
    const bool has_grantors = version >= 16; /* and CREATEROLE is harmless */

    return pfs_db_run_generated(
        s,
        pfs_path(disarm_roles, has_grantors ? "'granted by ' || a.grantor::regrole" : "''",
                 has_grantors ? "" : "nocreaterole", has_grantors ? "with admin true" : "",
                 version >= 15 ? disarm_parameters : "")
            .s,
        l->role);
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
