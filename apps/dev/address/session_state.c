#include "apps/dev/address/session_state.h"

#include <stdio.h>
#include <stdlib.h>

#define FIRST_USER_OID 16384 /* FirstNormalObjectId */

/* What a driver remembers about a prepared statement, and encodes and decodes its values by. */
struct pfs_statement_shape {
    struct pfs_conn_buf parameters, columns;
    bool has_user_types;
};

/* --- the queries ------------------------------------------------------------------------------ */

/* pg_settings has neither of these, and hides some others from a role with fewer rights. */
static const char roles_sql[] =
    "select format('select set_config(%L, %L, false)', name, current_setting(name)) "
    "from unnest(array['session_authorization', 'role']) name; "
    "reset session authorization; reset role";

/* The encoding comes first, since all other texts are in it. */
static const char settings_sql[] =
    "select format('select set_config(%L, %L, false)', name, setting) from pg_settings "
    "where source = 'session' and name not in "
    "('transaction_isolation', 'transaction_read_only', 'transaction_deferrable') "
    "order by name <> 'client_encoding'";

/* The candidates are the client's, and those in the user's functions. Resetting one shows whether
 * its value is the session's own, or a default that the next server may not share. */
#define CUSTOM_SETTINGS_SQL                                                                        \
    "select format('select set_config(%%L, %%L, false)', name, value) from ("                      \
    "  select name, current_setting(name, true) as value from ("                                   \
    "    select unnest(string_to_array('%s', ',')) as name"                                        \
    "    union select lower((regexp_matches(replace(prosrc, '\"', ''),"                            \
    "      '(?:set|session|set_config|current_setting)[[:space:]('']+'"                            \
    "      || '([[:alnum:]_]+[.][[:alnum:]_.]+)', 'gi'))[1]) from pg_proc where oid >= 16384"      \
    "    except select lower(name) from pg_settings) names offset 0) candidates "                  \
    "where case when value is not null then value <> set_config(name, null, true) end"

static const char channels_sql[] = "select format('listen %I', c) from pg_listening_channels() c";

static const char left_behind_sql[] =
    "select 'temporary tables' from pg_depend where refclassid = 'pg_namespace'::regclass "
    "  and refobjid = pg_my_temp_schema() "
    "union all select 'advisory locks' from pg_locks where locktype = 'advisory' "
    "  and pid = pg_backend_pid() "
    "union all select 'cursors' from pg_cursors where is_holdable limit 1";

enum { PREPARED_NAME, PREPARED_SQL, PREPARED_BY_SQL, PREPARED_TEXTS };
static const char prepared_sql[] =
    "select unnest(array[name, statement, from_sql::text]) from pg_prepared_statements";

/* A type is written as OID:HASH, with a hash of its name and kind. Row types of tables aren't
 * remembered: drivers don't load them unasked, and two branches that add a table would clash. */
#define WITH_TYPES_SQL                                                                             \
    "with known as (select unnest(string_to_array('%s', ',')) as type), "                          \
    "present as (select concat(t.oid, ':', hashtext(concat_ws(' ', "                               \
    "    t.typnamespace::regnamespace, t.typname, t.typtype, t.typbasetype))) as type, "           \
    "  coalesce(c.relkind <> 'c', false) as is_table from pg_type t "                              \
    "  left join pg_class c on c.reltype = coalesce(nullif(t.typelem, 0), t.oid) "                 \
    "  where t.oid >= 16384) "
#define ALL_TYPES_SQL                                                                              \
    WITH_TYPES_SQL "select string_agg(type, ',') from "                                            \
                   "(table known union select type from present where not is_table) types"
#define CLASHING_TYPES_SQL                                                                         \
    WITH_TYPES_SQL                                                                                 \
    "select 1 from (table known except select type from present) gone "                            \
    "where split_part(type, ':', 1) in (select split_part(type, ':', 1) from present) "            \
    "or split_part(type, ':', 2) in (select split_part(type, ':', 2) from present)"

/* --- prepared statements ---------------------------------------------------------------------- */

static size_t count_prepared(const struct pfs_session_state *s)
{
    return s->prepared.n / PREPARED_TEXTS;
}

static const char *prepared_text(const struct pfs_session_state *s, size_t i, unsigned which)
{
    return pfs_text_list_at(&s->prepared, i * PREPARED_TEXTS + which);
}

const char *pfs_session_prepared_sql(const struct pfs_session_state *s, const char *name)
{
    for (size_t i = 0; i < count_prepared(s); i++)
        if (strcmp(prepared_text(s, i, PREPARED_NAME), name) == 0)
            return prepared_text(s, i, PREPARED_SQL);
    return "";
}

/* Both descriptions begin with a count as u16. A parameter is its type's OID. A column is a name,
 * its origin (u32 table, u16 number), u32 type, u16 size, u32 modifier and u16 format. The origin
 * is cleared: a table that each branch has created for itself is as good as the same. */
static void examine_shape(struct pfs_statement_shape *shape)
{
    const size_t origin_bytes = 6, column_bytes = 18;
    const struct pfs_conn_buf *p = &shape->parameters, *c = &shape->columns;

    for (size_t at = sizeof(uint16_t); at + sizeof(uint32_t) <= p->end; at += sizeof(uint32_t))
        shape->has_user_types |= pfs_pg_get32(p->data + at) >= FIRST_USER_OID;
    for (size_t at = sizeof(uint16_t); at < c->end; at += column_bytes) {
        at += strnlen((char *)c->data + at, c->end - at) + 1;
        if (at + column_bytes > c->end)
            return;
        memset(c->data + at, 0, origin_bytes);
        shape->has_user_types |= pfs_pg_get32(c->data + at + origin_bytes) >= FIRST_USER_OID;
    }
}

/* The shape is empty if the statement doesn't work. */
static struct pfs_statement_shape describe(struct pfs_backend *b, const char *name)
{
    struct pfs_statement_shape shape = {0};

    pfs_pg_send_describe(&b->link.server, PFS_PG_TARGET_STATEMENT, name);
    pfs_pg_send_sync(&b->link.server);
    if (!pfs_backend_await(b))
        return shape;
    shape.parameters = b->parameters;
    shape.columns = b->columns;
    b->parameters = b->columns = (struct pfs_conn_buf){0};
    examine_shape(&shape);
    return shape;
}

static void release_shape(struct pfs_statement_shape *shape)
{
    pfs_conn_buf_free(&shape->parameters);
    pfs_conn_buf_free(&shape->columns);
}

static void release_shapes(struct pfs_session_state *s)
{
    for (size_t i = 0; s->shapes && i < count_prepared(s); i++)
        release_shape(&s->shapes[i]);
    free(s->shapes);
    s->shapes = NULL;
}

static bool are_equal(const struct pfs_conn_buf *a, const struct pfs_conn_buf *b)
{
    return a->end == b->end && (a->end == 0 || memcmp(a->data, b->data, a->end) == 0);
}

/* The text of a PREPARE has all statements that were sent with it. Parse refuses several, so none
 * of the others can run again. */
static void send_prepare(const struct pfs_session_state *s, size_t i, struct pfs_pg_end *to)
{
    const struct pfs_conn_buf *types = &s->shapes[i].parameters;
    const char *sql = prepared_text(s, i, PREPARED_SQL);

    if (strcmp(prepared_text(s, i, PREPARED_BY_SQL), "true") != 0) {
        pfs_pg_send_typed_parse(to, prepared_text(s, i, PREPARED_NAME), sql, types->data,
                                types->end);
        return;
    }
    pfs_pg_send_parse(to, "", sql);
    pfs_pg_send_bind(to, "", "");
    pfs_pg_send_execute(to, "");
    pfs_pg_send_close(to, PFS_PG_TARGET_STATEMENT, "");
}

/* False: it doesn't work here, or its client would misread the results. It is then left out. */
static bool prepare_again(const struct pfs_session_state *s, size_t i, bool types_clash,
                          struct pfs_backend *to)
{
    const struct pfs_statement_shape *old = &s->shapes[i];
    const char *name = prepared_text(s, i, PREPARED_NAME);

    if (old->parameters.end == 0 || (old->has_user_types && types_clash))
        return false;
    send_prepare(s, i, &to->link.server);
    struct pfs_statement_shape now = describe(to, name);
    const bool is_same =
        are_equal(&old->parameters, &now.parameters) && are_equal(&old->columns, &now.columns);

    release_shape(&now);
    if (is_same)
        return true;
    pfs_pg_send_close(&to->link.server, PFS_PG_TARGET_STATEMENT, name);
    pfs_pg_send_close(&to->link.server, PFS_PG_TARGET_STATEMENT, "");
    pfs_pg_send_sync(&to->link.server);
    (void)pfs_backend_await(to);
    return false;
}

/* --- saving ----------------------------------------------------------------------------------- */

static void take_values(struct pfs_backend *from, struct pfs_text_list *out)
{
    pfs_text_list_release(out);
    *out = from->values;
    from->values = (struct pfs_text_list){0};
}

static bool fetch(struct pfs_backend *from, const char *sql, struct pfs_text_list *out)
{
    if (!pfs_backend_query(from, "%s", sql))
        return false;
    take_values(from, out);
    return true;
}

static bool save_prepared(struct pfs_session_state *s, struct pfs_backend *from)
{
    release_shapes(s);
    if (!fetch(from, prepared_sql, &s->prepared))
        return false;
    s->shapes = calloc(count_prepared(s) + 1, sizeof(*s->shapes));
    for (size_t i = 0; s->shapes && i < count_prepared(s); i++)
        s->shapes[i] = describe(from, prepared_text(s, i, PREPARED_NAME));
    return s->shapes != NULL;
}

bool pfs_session_save(struct pfs_session_state *s, const struct pfs_session_hints *hints,
                      struct pfs_backend *from)
{
    if (hints->is_incomplete)
        return false;
    if (s->in_transaction && !pfs_backend_query(from, "rollback"))
        return false;
    if (!save_prepared(s, from)) /* while the session still has its role */
        return false;
    if (!fetch(from, roles_sql, &s->roles) || !fetch(from, channels_sql, &s->channels))
        return false;
    if (!pfs_backend_query(from, "%s; " CUSTOM_SETTINGS_SQL, settings_sql, hints->names))
        return false;
    take_values(from, &s->settings);
    if (!pfs_backend_query(from, ALL_TYPES_SQL, pfs_text_list_at(&s->types, 0)))
        return false;
    take_values(from, &s->types);
    if (!pfs_backend_query(from, "%s", left_behind_sql))
        return false;
    snprintf(s->left_behind, sizeof(s->left_behind), "%s", pfs_text_list_at(&from->values, 0));
    return true;
}

/* --- restoring -------------------------------------------------------------------------------- */

static bool run_all(struct pfs_backend *to, const struct pfs_text_list *statements)
{
    for (size_t i = 0; i < statements->n; i++)
        if (!pfs_backend_query(to, "%s", statements->items[i]))
            return false;
    return true;
}

bool pfs_session_restore(struct pfs_session_state *s, const struct pfs_session_hints *hints,
                         struct pfs_backend *to)
{
    if (!pfs_backend_query(to, CLASHING_TYPES_SQL, pfs_text_list_at(&s->types, 0)))
        return false;
    const bool types_clash = to->values.n > 0;

    if (types_clash && hints->reads_types) {
        snprintf(to->error, sizeof(to->error), "types that it has looked up have other OIDs here");
        return false;
    }
    /* The roles follow the settings, some of which only a superuser may change. */
    if (!run_all(to, &s->settings) || !run_all(to, &s->roles) || !run_all(to, &s->channels))
        return false;
    for (size_t i = 0; i < count_prepared(s); i++)
        s->lacks_statements |= !prepare_again(s, i, types_clash, to);
    /* The rest of the client's transaction must not run as statements of their own. */
    if (s->in_transaction && !pfs_backend_query(to, "begin"))
        return false;
    if (s->in_transaction)
        (void)pfs_backend_query(to, "select 'pagefs dev: this transaction began elsewhere'::int");
    return !to->is_broken;
}

void pfs_session_state_release(struct pfs_session_state *s)
{
    release_shapes(s);
    pfs_text_list_release(&s->settings);
    pfs_text_list_release(&s->roles);
    pfs_text_list_release(&s->channels);
    pfs_text_list_release(&s->prepared);
    pfs_text_list_release(&s->types);
}
