#include "apps/rehearse/intentions.h"

#include <stdlib.h>
#include <string.h>

#include "apps/rehearse/statement_text.h"

#define SETTING        "pagefs.allow"
#define NAME_MAX_BYTES 63 /* Postgres cuts longer names */

/* --- acknowledgements ------------------------------------------------------------------------- */

/* Remove the first word from *text. Within double quotes, nothing ends it. */
static struct pfs_path take_word(const char **text)
{
    const char *begin = *text + strspn(*text, PFS_SQL_WHITESPACE), *end = begin;

    for (bool is_quoted = false; *end && (is_quoted || !strchr(PFS_SQL_WHITESPACE ":,", *end));
         end++)
        is_quoted ^= *end == '"';
    *text = end + strspn(end, PFS_SQL_WHITESPACE ":");
    return pfs_path("%.*s", (int)(end - begin), begin);
}

/* Remove an object's name from *text. Returns whether another one follows. */
static bool take_object(const char **text, struct pfs_path *object)
{
    *object = take_word(text);
    if (**text != ',')
        return false;
    ++*text;
    return true;
}

static void add_acknowledgement(struct pfs_intentions *in, struct pfs_memory_pool *pool,
                                struct pfs_acknowledgement a)
{
    struct pfs_acknowledgement **tail = &in->acknowledgements;

    for (; *tail; tail = &(*tail)->next)
        if (pfs_acknowledgement_covers(*tail, a.rule, a.object))
            return;
    *tail = pfs_memory_pool_alloc(pool, sizeof(**tail));
    if (!*tail)
        return;
    (*tail)->rule = pfs_memory_pool_utf8(pool, a.rule);
    (*tail)->object = pfs_memory_pool_utf8(pool, a.object);
    (*tail)->reason = pfs_memory_pool_utf8(pool, a.reason);
}

/* text: "RULE OBJECT, OBJECT: REASON". */
static void add_acknowledgements(struct pfs_intentions *in, struct pfs_memory_pool *pool,
                                 const char *text)
{
    const struct pfs_path rule = take_word(&text);
    const char *reason = text;
    struct pfs_path object;

    while (take_object(&reason, &object))
        continue;
    for (bool has_more = true; has_more;) {
        has_more = take_object(&text, &object);
        add_acknowledgement(
            in, pool,
            (struct pfs_acknowledgement){.rule = rule.s, .object = object.s, .reason = reason});
    }
}

bool pfs_acknowledgement_covers(const struct pfs_acknowledgement *a, const char *rule,
                                const char *object)
{
    if (strcmp(a->rule, rule) != 0)
        return false;
    return strcmp(a->object, object) == 0 ||
           strcmp(pfs_path("public.%s", a->object).s, object) == 0;
}

/* --- statements ------------------------------------------------------------------------------- */

static struct pfs_path key_of(unsigned statement, const char *name)
{
    return pfs_path("%u %.*s", statement, NAME_MAX_BYTES, name);
}

bool pfs_intentions_drop(const struct pfs_intentions *in, const char *name, const char *table)
{
    for (unsigned i = 1; i <= in->n_drops; i++) {
        if (!pfs_name_map_get(&in->dropped_names, key_of(i, name).s))
            continue;
        if (!*table || pfs_name_map_get(&in->dropped_names, key_of(i, table).s))
            return true;
    }
    return false;
}

/* By SET, also in a routine or with quotes, or by set_config(). */
static bool is_acknowledgement(const char *sql)
{
    if (!strcasestr(sql, SETTING))
        return false;
    return pfs_statement_has(sql, "set") || pfs_statement_has(sql, "begin set") ||
           pfs_statement_find_name(sql, "set_config");
}

static void read_text(struct pfs_intentions *in, struct pfs_memory_pool *pool, char *sql,
                      bool escapes, unsigned depth);

/* depth: 1 in the body of a DO, and 2 in a string there, which EXECUTE may run. */
/* NOLINTNEXTLINE(misc-no-recursion): the depth is at most 2 */
static void read_statement(struct pfs_intentions *in, struct pfs_memory_pool *pool, const char *sql,
                           bool escapes, unsigned depth)
{
    const bool acknowledges = is_acknowledgement(sql);
    const bool has_code = depth == 0 ? pfs_statement_has(sql, "do") : depth == 1;
    const bool drops = pfs_statement_find_name(sql, "drop") != NULL;
    const unsigned number = drops ? ++in->n_drops : 0;

    if (!acknowledges && !has_code && !drops)
        return;
    for (struct pfs_sql_token t = pfs_sql_token_at(sql, escapes); t.kind != PFS_TOKEN_END;
         t = pfs_sql_token_at(t.end, escapes)) {
        const bool is_string = t.kind == PFS_TOKEN_STRING || t.kind == PFS_TOKEN_DOLLAR_STRING;
        const bool is_name = t.kind == PFS_TOKEN_WORD || t.kind == PFS_TOKEN_QUOTED_NAME;
        const size_t size = pfs_sql_token_len(&t) + 1;
        char *text = malloc(size);

        if (!text) {
            pool->has_failed = true;
            return;
        }
        pfs_statement_unquote(t, text, size);
        if (is_string && acknowledges && strcasecmp(text, SETTING) != 0)
            add_acknowledgements(in, pool, text);
        else if (is_string && has_code)
            read_text(in, pool, text, escapes, depth + 1);
        else if (is_name && drops)
            pool->has_failed |= !pfs_name_map_put(&in->dropped_names, key_of(number, text).s, 1);
        free(text);
    }
}

/* NOLINTNEXTLINE(misc-no-recursion): as above */
static void read_text(struct pfs_intentions *in, struct pfs_memory_pool *pool, char *sql,
                      bool escapes, unsigned depth)
{
    for (size_t len; (len = pfs_statement_len(sql, escapes)) > 0; sql += len) {
        const char following = sql[len];

        sql[len] = '\0';
        read_statement(in, pool, sql, escapes, depth);
        sql[len] = following;
    }
}

void pfs_intentions_read(struct pfs_intentions *in, struct pfs_memory_pool *pool, const char *sql,
                         bool escapes)
{
    read_statement(in, pool, sql, escapes, 0);
}
