/* Creates and alters the roles that a project's configuration lists. An untrusted entry (one that
 * the user hasn't asked to apply; see dev_spec.h) may neither give a role the privilege to run
 * programs, nor give access to a role that has this privilege. */
#include <string.h>

#include "apps/dev/config/dev_apply.h"
#include "apps/dev/config/dev_post_import.h"
#include "pg/sql/sql_bulk.h"

/* With a fixed salt, comparing two verifiers tells whether the password has changed. */
#define SALT "from pagefs.conf"

static const struct role_attribute {
    const char *word, *column;
    enum pfs_dev_key key;
    bool is_power; /* it leads to the machine, or to the passwords of those who get there */
} attributes[] = {
    {"login", "rolcanlogin", PFS_DEV_KEY_LOGIN, false},
    {"createdb", "rolcreatedb", PFS_DEV_KEY_CREATEDB, false},
    {"inherit", "rolinherit", PFS_DEV_KEY_INHERIT, false},
    {"bypassrls", "rolbypassrls", PFS_DEV_KEY_BYPASSRLS, false},
    {"createrole", "rolcreaterole", PFS_DEV_KEY_CREATEROLE, true},
    {"replication", "rolreplication", PFS_DEV_KEY_REPLICATION, true},
    {"superuser", "rolsuper", PFS_DEV_KEY_SUPERUSER, true},
    {0},
};

static const char has_power_sql[] =
    "select exists (select from pg_roles where pg_has_role($1::name, oid, 'member') and (rolsuper "
    "or rolcreaterole or rolreplication or rolname ~ '^pg_.*_(server_.*|all_data)$'))";

/* Run the statement that a query generates from the entry's role and a value, if it returns one and
 * the entry may make that change. */
static int change(struct pfs_pg_session *s, const struct pfs_dev_entry *e, bool gives_power,
                  const char *query, const char *value)
{
    int err = pfs_pg_sql_run(s, query, 2, PFS_ARGS(e->subject, value));

    if (!err && pfs_pg_sql_rows(s) == 0)
        return 0;
    if (!err)
        err = pfs_pg_sql(s, has_power_sql, e->subject, NULL, 0);
    if (!err && !e->is_trusted && (gives_power || pfs_pg_sql_is_true(s, 0)))
        pfs_dev_entry_defer(e, pfs_path("this change of the role %s", e->subject).s);
    else if (!err)
        err = pfs_dev_run_generated(s, query, PFS_ARGS(e->subject, value));
    return err ? pfs_context(err, "%s: role %s", e->where, e->subject) : 0;
}

/* --- attributes ------------------------------------------------------------------------------- */

static bool is_role_of_url(const struct pfs_dev_spec *d, const char *role)
{
    for (const struct pfs_dev_entry *e = d->entries; e; e = e->next)
        if (e->key == PFS_DEV_KEY_DATABASE && !strcmp(pfs_dev_spec_role(d, e->subject), role))
            return true;
    return !*pfs_dev_spec_database(d) && !strcmp(pfs_dev_spec_role(d, ""), role);
}

/* Frameworks create a database for their tests. */
static bool is_default(const struct pfs_dev_spec *d, const char *role, enum pfs_dev_key key)
{
    return key == PFS_DEV_KEY_LOGIN || (key == PFS_DEV_KEY_CREATEDB && is_role_of_url(d, role));
}

static int set_attribute(struct pfs_pg_session *s, const struct pfs_dev_spec *d,
                         const struct pfs_dev_entry *role, const struct role_attribute *a)
{
    const struct pfs_dev_entry *e = pfs_dev_spec_find(d, a->key, role->subject);
    const bool is_on = !e || strcmp(e->value, "on") == 0;
    const struct pfs_path query = pfs_path("select format('alter role %%I %s%s', rolname) "
                                           "from pg_authid where rolname = $1 and %s <> $2",
                                           is_on ? "" : "no", a->word, a->column);

    if (!e && !is_default(d, role->subject, a->key))
        return 0;
    if (!is_on && strcmp(role->subject, pfs_pg_sql_user(s)) == 0)
        return pfs_fail(PFS_EINVAL, "%s: pagefs manages the server as %s, which must keep %s",
                        e->where, role->subject, a->word);
    return change(s, e ? e : role, a->is_power, query.s, is_on ? "on" : "off");
}

static bool is_ascii(const char *text)
{
    while (*text >= ' ' && *text <= '~')
        text++;
    return !*text;
}

/* Hash the password as the server would, since that decides how clients log in. */
static int hash_password(struct pfs_pg_session *s, const struct pfs_dev_entry *e,
                         struct pfs_pg_verifier *out)
{
    char method[32];
    const int err = pfs_pg_sql(s, "show password_encryption", NULL, method, sizeof(method));

    if (err || (strcmp(method, "md5") == 0 && pfs_pg_password_md5(e->value, e->subject, out)))
        return err;
    return pfs_pg_password_verifier_with(e->value, SALT, out);
}

/* Only Postgres can normalize a password that isn't ASCII, so that is set each time. */
static int set_password(struct pfs_pg_session *s, const struct pfs_dev_entry *e)
{
    struct pfs_pg_verifier verifier;
    const int err = hash_password(s, e, &verifier);

    if (err)
        return err;
    return change(s, e, false,
                  "select format('alter role %I password %L', rolname, $2::text) || case when "
                  "rolvaliduntil is null then '' else ' valid until ''infinity''' end "
                  "from pg_authid where rolname = $1 and rolpassword is distinct from $2",
                  is_ascii(e->value) ? verifier.s : e->value);
}

/* --- roles ------------------------------------------------------------------------------------ */

int pfs_dev_share_tables(const struct pfs_dev_server *server, const char *database,
                         const char *role)
{
    struct pfs_pg_session *s;
    int err = pfs_dev_connect(server, database, &s);

    if (!err) /* memberships can't form a cycle, but a superuser counts as a member of all */
        err = pfs_dev_run_generated(s,
                                    "select format('grant %I to %I', rolname, $1::name) from "
                                    "pg_roles r where oid = (select "
                                    "mode() within group (order by relowner) " PFS_DEV_OWN_TABLES
                                    ") and not "
                                    "pg_has_role($1::name, oid, 'member') and (rolsuper or not "
                                    "pg_has_role(oid, $1::name, 'member'))",
                                    PFS_ARGS(role));
    pfs_pg_sql_close(&s);
    return err;
}

static int create_role(const struct pfs_dev_server *server, struct pfs_pg_session *s,
                       const struct pfs_dev_entry *e)
{
    int err = pfs_pg_sql(s, "select from pg_authid where rolname = $1", e->subject, NULL, 0);

    if (err || pfs_pg_sql_rows(s) > 0)
        return err;
    err =
        pfs_dev_run_generated(s, "select format('create role %I', $1::text)", PFS_ARGS(e->subject));
    if (!err && *e->value)
        err = pfs_dev_share_tables(server, e->value, e->subject);
    return err ? pfs_context(err, "%s: role %s", e->where, e->subject) : 0;
}

static int provide_role(const struct pfs_dev_server *server, struct pfs_pg_session *s,
                        const struct pfs_dev_spec *d, const struct pfs_dev_entry *e)
{
    const struct pfs_dev_entry *password = pfs_dev_spec_find(d, PFS_DEV_KEY_PASSWORD, e->subject);
    int err = create_role(server, s, e);

    if (!err && password)
        err = set_password(s, password);
    for (const struct role_attribute *a = attributes; !err && a->word; a++)
        err = set_attribute(s, d, e, a);
    return err;
}

int pfs_dev_apply_roles(const struct pfs_dev_server *server, struct pfs_pg_session *s,
                        const struct pfs_dev_spec *d)
{
    int err = 0;

    for (const struct pfs_dev_entry *e = d->entries; !err && e; e = e->next)
        if (e->key == PFS_DEV_KEY_ROLE)
            err = provide_role(server, s, d, e);
    return err;
}

int pfs_dev_apply_memberships(struct pfs_pg_session *s, const struct pfs_dev_spec *d)
{
    int err = 0;

    for (const struct pfs_dev_entry *e = d->entries; !err && e; e = e->next)
        if (e->key == PFS_DEV_KEY_MEMBER_OF)
            err = change(s, e, true,
                         "select format('grant %I to %I', $2::text, $1::text) where not exists "
                         "(select from pg_auth_members where pg_get_userbyid(member) = $1::text "
                         "and pg_get_userbyid(roleid) = $2::text)",
                         e->value);
    return err;
}
