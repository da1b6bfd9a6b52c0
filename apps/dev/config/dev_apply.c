#include "apps/dev/config/dev_apply.h"

#include <string.h>

#include "apps/dev/config/dev_post_import.h"
#include "base/notice.h"
#include "pg/cluster/roles.h"
#include "pg/config/prerequisites.h"
#include "pg/sql/sql_bulk.h"

/* --- sessions --------------------------------------------------------------------------------- */

int pfs_dev_connect(const struct pfs_dev_server *server, const char *database,
                    struct pfs_pg_session **out)
{
    return pfs_pg_sql_open_as(server->cluster, server->sockets, pfs_path("%u", server->port).s,
                              pfs_pg_role_choose(server->cluster, true).name, NULL, database, out);
}

int pfs_dev_run_generated(struct pfs_pg_session *s, const char *query, const char *const *args)
{
    unsigned n = 0;
    int err;

    while (args[n])
        n++;
    err = pfs_pg_sql_run(s, query, n, args);
    if (err || !*pfs_pg_sql_value(s, 0, 0))
        return err;
    return pfs_pg_sql_runf(s, "%s", pfs_pg_sql_value(s, 0, 0));
}

struct applying {
    const struct pfs_dev_server *server;
    const struct pfs_dev_spec *description;
    struct pfs_pg_session *template1; /* unlike postgres, no application drops that */
    struct pfs_pg_role superuser;
};

/* "" if there is no such database. */
static int find_owner(struct pfs_pg_session *s, const char *database, struct pfs_path *owner)
{
    return pfs_pg_sql(s, "select pg_get_userbyid(datdba) from pg_database where datname = $1",
                      database, owner->s, sizeof(owner->s));
}

/* --- extensions ------------------------------------------------------------------------------- */

/* Unlike Postgres' own message, this one names the package. */
static int check_installed(const struct pfs_pg_cluster *c, const char *extension)
{
    json_t *names = json_pack("{s:b}", extension, true);
    const int err = pfs_pg_check_extension_names(c, names, false);

    json_decref(names);
    return err;
}

static int provide_extension(const struct applying *a, struct pfs_pg_session *s, const char *name,
                             const char *owner)
{
    int err = pfs_pg_sql(s, "select from pg_extension where extname = $1", name, NULL, 0);

    if (err || pfs_pg_sql_rows(s) > 0)
        return err;
    err = check_installed(a->server->cluster, name);
    if (!err) /* a schema's dump has COMMENT ON EXTENSION, which only the owner may run */
        err = pfs_dev_run_generated(
            s,
            "select format('set local search_path = public; create extension %1$I cascade; "
            "set local search_path = pg_catalog; update pg_extension set extowner = %2$s "
            "where extname = %1$L', $1::text, oid) from pg_roles where rolname = $2",
            PFS_ARGS(name, owner));
    return err ? err : pfs_dev_offer_extensions(s, a->template1, owner);
}

static int provide_extensions(const struct applying *a, const char *database, const char *owner)
{
    struct pfs_pg_session *s = NULL;
    int err = 0;

    for (const struct pfs_dev_entry *e = a->description->entries; !err && e; e = e->next) {
        if (!pfs_dev_entry_is(e, PFS_DEV_KEY_EXTENSION, database))
            continue;
        if (!s)
            err = pfs_dev_connect(a->server, database, &s);
        if (!err)
            err = provide_extension(a, s, e->value, owner);
        if (err)
            pfs_context(err, "%s: extension %s", e->where, e->value);
    }
    pfs_pg_sql_close(&s);
    return err;
}

/* --- databases -------------------------------------------------------------------------------- */

static const char *owner_for_new(const struct applying *a, const char *database)
{
    const char *owner = pfs_dev_spec_value(a->description, PFS_DEV_KEY_OWNER, database);

    if (!*owner)
        owner = pfs_dev_spec_role(a->description, database);
    return *owner ? owner : a->superuser.name;
}

/* A script's CREATE DATABASE fails while template1 has a session. */
static int load(struct applying *a, const char *database, const char *owner)
{
    int err;

    pfs_pg_sql_close(&a->template1);
    err = pfs_dev_load(a->server, a->description, database, owner);
    if (!err)
        err = pfs_dev_share_tables(a->server, database, owner);
    return err ? err : pfs_dev_connect(a->server, "template1", &a->template1);
}

static int create_database(struct applying *a, const struct pfs_dev_entry *e)
{
    const char *name = e->subject, *owner = owner_for_new(a, name);
    const bool has_data = pfs_dev_spec_has_data(a->description, name);
    int err;

    if (has_data && !a->server->is_draft) {
        pfs_dev_entry_defer(e, pfs_path("loading the database %s", name).s);
        return 0;
    }
    err = pfs_dev_run_generated(
        a->template1,
        "select format('create database %I owner %I template template0' || case when $3::text = '' "
        "then '' else ' locale %L' end, $1::text, $2::text, $3::text)",
        PFS_ARGS(name, owner, pfs_dev_spec_value(a->description, PFS_DEV_KEY_LOCALE, name)));
    if (err)
        return pfs_context(err, "%s: database %s", e->where, name);
    err = provide_extensions(a, name, owner);
    if (!err && has_data)
        err = load(a, name, owner);
    if (!err && (!a->server->is_draft || has_data))
        pfs_notice("%s: created the database %s%s", e->where, name,
                   has_data ? "" : ", which is empty; existing tables stay in their databases");
    return err;
}

/* The tables may be a superuser's, whose privileges the new owner then gets. */
static int change_owner(const struct applying *a, const struct pfs_dev_entry *e)
{
    int err;

    if (!e->is_trusted) {
        pfs_dev_entry_defer(e, pfs_path("another owner of %s", e->subject).s);
        return 0;
    }
    err = pfs_dev_share_tables(a->server, e->subject, e->value);
    if (!err)
        err = pfs_dev_run_generated(
            a->template1, "select format('alter database %I owner to %I', $1::text, $2::text)",
            PFS_ARGS(e->subject, e->value));
    return err ? pfs_context(err, "%s: owner", e->where) : 0;
}

static const struct pfs_dev_entry *first_section(const struct pfs_dev_spec *d, const char *database)
{
    const struct pfs_dev_entry *e = d->entries;

    while (e && !pfs_dev_entry_is(e, PFS_DEV_KEY_DATABASE, database))
        e = e->next;
    return e;
}

/* Several files may have a section for one database, but its scripts run once. */
static bool needs_scripts(const struct applying *a, const struct pfs_dev_entry *e)
{
    const struct pfs_text_list *new_databases = a->server->new_databases;

    if (!new_databases || !pfs_text_list_has(new_databases, e->subject))
        return false;
    return pfs_dev_spec_has_data(a->description, e->subject) &&
           e == first_section(a->description, e->subject);
}

static int provide_database(struct applying *a, const struct pfs_dev_entry *e)
{
    const struct pfs_dev_entry *wanted =
        pfs_dev_spec_find(a->description, PFS_DEV_KEY_OWNER, e->subject);
    struct pfs_path owner;
    int err = find_owner(a->template1, e->subject, &owner);

    if (err)
        return err;
    if (!*owner.s)
        return create_database(a, e);
    if (wanted && strcmp(wanted->value, owner.s) != 0)
        err = change_owner(a, wanted);
    if (wanted && wanted->is_trusted)
        owner = pfs_path("%s", wanted->value);
    if (!err)
        err = provide_extensions(a, e->subject, owner.s);
    return err || !needs_scripts(a, e) ? err : load(a, e->subject, owner.s);
}

/* --- all of it -------------------------------------------------------------------------------- */

int pfs_dev_apply(const struct pfs_dev_server *server, const struct pfs_dev_spec *d)
{
    struct applying a = {.server = server, .description = d};
    int err;

    if (!pfs_dev_spec_find(d, PFS_DEV_KEY_ROLE, NULL) && !*pfs_dev_spec_database(d))
        return 0;
    a.superuser = pfs_pg_role_choose(server->cluster, true);
    err = pfs_dev_connect(server, "template1", &a.template1);
    if (!err)
        err = pfs_dev_apply_roles(server, a.template1, d);
    for (const struct pfs_dev_entry *e = d->entries; !err && e; e = e->next)
        if (e->key == PFS_DEV_KEY_DATABASE)
            err = provide_database(&a, e);
    if (!err) /* last, since a dump may bring the other role */
        err = pfs_dev_apply_memberships(a.template1, d);
    pfs_pg_sql_close(&a.template1);
    return err;
}

int pfs_dev_needs_draft(const struct pfs_dev_server *server, const struct pfs_dev_spec *d,
                        bool *needs)
{
    struct pfs_pg_session *s;
    int err;

    *needs = false;
    if (!pfs_dev_spec_has_data(d, NULL))
        return 0;
    err = pfs_dev_connect(server, "template1", &s);
    for (const struct pfs_dev_entry *e = d->entries; !err && !*needs && e; e = e->next) {
        struct pfs_path owner;

        if (e->key != PFS_DEV_KEY_DATABASE || !pfs_dev_spec_has_data(d, e->subject))
            continue;
        err = find_owner(s, e->subject, &owner);
        *needs = !err && !*owner.s;
    }
    pfs_pg_sql_close(&s);
    return err;
}
