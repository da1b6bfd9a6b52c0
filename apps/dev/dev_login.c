/* Chooses the role with which a developer's application logs in, ensures that it can log in, and
 * builds the URL. */
#include <pwd.h>
#include <string.h>
#include <unistd.h>

#include "apps/dev/config/dev_post_import.h"
#include "apps/dev/dev_database.h"
#include "base/json_fields.h"
#include "base/percent_code.h"
#include "base/textfile.h"
#include "pg/cluster/owner.h"
#include "pg/sql/sql_bulk.h"

/* --- with a password -------------------------------------------------------------------------- */

static int open_as_superuser(const struct pfs_pg_started *at, const char *database,
                             struct pfs_pg_session **s)
{
    const struct pfs_dev_server server = dev_server_of(at);

    return pfs_dev_connect(&server, database, s);
}

static const char largest_database[] =
    "select datname from pg_database where not datistemplate and datallowconn "
    "order by pg_database_size(oid) desc, oid desc";

/* Fill in what the user hasn't said: the recorded name, or else the result of the query `guess`. */
static int choose(const struct pfs_pg_started *at, const char *database, const char *guess,
                  const char *recorded, struct pfs_path *value)
{
    struct pfs_pg_session *s;
    int err;

    if (!*value->s)
        *value = pfs_path("%s", recorded);
    if (*value->s)
        return 0;
    err = open_as_superuser(at, database, &s);
    if (!err)
        err = pfs_pg_sql(s, guess, NULL, value->s, sizeof(value->s));
    pfs_pg_sql_close(&s);
    return err;
}

static int try_login(const struct pfs_pg_started *at, const struct dev_database *db)
{
    struct pfs_pg_session *s;
    const int err = pfs_pg_sql_open_as(&at->cluster, DEV_HOST, pfs_path("%u", at->server.port).s,
                                       db->role.s, db->password.s, db->database.s, &s);

    pfs_pg_sql_close(&s);
    return err;
}

/* The salt tells a password that we have generated from one that the user has set. */
#define GENERATED_SALT "pagefs dev login"

/* Frameworks create a database for their tests. A plain dump doesn't say who owns its database, so
 * the owner of the tables gets it, and can then run migrations. */
static const char privileges_sql[] =
    "select concat(case when not (rolcanlogin and rolcreatedb) or rolvaliduntil < 'infinity' then "
    "format('alter role %I login createdb valid until ''infinity'';', rolname) end, "
    "case when not has_database_privilege(r.oid, d.oid, 'connect') then "
    "format('grant connect on database %I to %I;', datname, rolname) end, "
    "case when pg_get_userbyid(datdba) = current_user and datdba <> r.oid and exists "
    "(select from pg_tables where tableowner = rolname) then "
    "format('alter database %I owner to %I', datname, rolname) end) "
    "from pg_database d, pg_roles r where datname = current_database() and rolname = $1";

/* Returns no row if the role has a password of the user's. $2: a verifier with our salt. */
static const char is_generated_sql[] =
    "select where not exists (select from pg_authid where rolname = $1 and "
    "split_part(rolpassword, '$', 2) <> split_part($2, '$', 2))";

/* Give the role db->password, or clear that if the role keeps its own. */
static int set_password(struct pfs_pg_session *s, struct dev_database *db)
{
    struct pfs_pg_verifier verifier;
    int err = pfs_pg_password_verifier_with(db->password.s, GENERATED_SALT, &verifier);

    if (!err)
        err = pfs_pg_sql_run(s, is_generated_sql, 2, PFS_ARGS(db->role.s, verifier.s));
    if (err)
        return err;
    if (pfs_pg_sql_rows(s) == 0 && !db->needs_password) {
        *db->password.s = '\0';
        return 0;
    }
    return pfs_dev_run_generated(
        s,
        "select format('alter role %I password %L', $1::text, $2::text) where not exists "
        "(select from pg_authid where rolname = $1::text and rolpassword = $2::text)",
        PFS_ARGS(db->role.s, verifier.s));
}

/* Each branch has its own password, so an outdated URL never reaches another database. A new copy
 * still has its original's. */
static int use_generated(const struct pfs_pg_started *at, const char *secret, bool gets_privileges,
                         struct dev_database *db)
{
    struct pfs_pg_password password;
    struct pfs_pg_session *s = NULL;
    int err;

    PFS_SET_TEXT(password.s, secret);
    err = pfs_pg_password_mix(&password, pfs_path("%s/%s", db->first_name.s, db->role.s).s);
    db->password = pfs_path("%s", password.s);
    if (err || try_login(at, db) == 0)
        return err;
    err = open_as_superuser(at, db->database.s, &s);
    if (!err && gets_privileges)
        err = pfs_dev_run_generated(s, privileges_sql, PFS_ARGS(db->role.s));
    if (!err)
        err = set_password(s, db);
    pfs_pg_sql_close(&s);
    return err || !*db->password.s ? err : try_login(at, db);
}

/* The password fails if the user has changed it since the start, or the start has left it out. */
static int use_described(const struct pfs_pg_started *at, const struct pfs_dev_entry *password,
                         struct dev_database *db)
{
    int err;

    db->password = pfs_path("%s", password->value);
    err = try_login(at, db);
    db->has_described_password = !err;
    if (err && (db->needs_password || db->applies))
        return pfs_context(err, "with the password of %s, which `pagefs dev up` applies",
                           password->where);
    if (err)
        *db->password.s = '\0';
    return 0;
}

struct pfs_path dev_url(const struct dev_database *db, const char *password, const char *address)
{
    return pfs_path("postgresql://%s:%s@%s/%s", pfs_url_part(db->role.s).s,
                    pfs_url_part(password).s, address, pfs_url_part(db->database.s).s);
}

int dev_login(const struct pfs_pg_started *at, const struct pfs_dev_metadata *metadata,
              const struct pfs_dev_spec *d, struct dev_database *db)
{
    int err = choose(at, "postgres", largest_database, metadata->database, &db->database);

    if (!err)
        err = choose(at, db->database.s, pfs_dev_main_role_sql, metadata->role, &db->role);
    const struct pfs_dev_entry *role = pfs_dev_spec_find(d, PFS_DEV_KEY_ROLE, db->role.s);
    const struct pfs_dev_entry *password = pfs_dev_spec_find(d, PFS_DEV_KEY_PASSWORD, db->role.s);

    db->has_described_password = false;
    if (!err && password)
        err = use_described(at, password, db);
    else if (!err) /* a file's role has only the privileges that the file gives it */
        err = use_generated(at, metadata->secret, !role || role->is_option, db);
    if (!err && !*db->password.s) /* for `dev psql` */
        err = dev_login_by_socket(at, db->role.s);
    db->url = dev_url(db, db->password.s, pfs_path(DEV_HOST ":%u", at->server.port).s);
    return err ? pfs_context(err, "logging in (see --database and --role of `pagefs dev url`)") : 0;
}
