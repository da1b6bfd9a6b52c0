/* Writes the schema changes of a diff script, which turns database A into database B
 * (sql_script.h). The statements are taken from pg_dump's output.
 *
 * A round drops what differs in A, the last object first, and then creates what A lacks. Rounds are
 * repeated with a new dump of A, since a statement may have had to wait for another, or may have
 * dropped more by CASCADE. Nothing that has rows is dropped or created once the rows are done. */
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "pg/history/definition_text.h"
#include "pg/history/sql_script.h"
#include "pg/sql/sql_lexer.h"

#define ROUNDS      5
#define REFUSED_MAX 8 /* named in the message */

static bool is_one_of(const struct pfs_pg_object *o, const char *kinds)
{
    return strstr(kinds, pfs_path(",%s,", o->kind).s) != NULL;
}

#define ALTERED  ",TABLE,SEQUENCE,TYPE,"
#define REPLACED ",FUNCTION,PROCEDURE,VIEW,"
#define CASCADED ",TABLE,VIEW,MATERIALIZED VIEW,FUNCTION,CONSTRAINT,INDEX,"
/* These would reach beyond the database, or can't be done in a transaction. */
#define NEVER ",SUBSCRIPTION,SUBSCRIPTION TABLE,"

/* The first place of `word` outside quotes; NULL if there is none. */
static const char *find_bare(const char *sql, const char *word)
{
    while (*sql) {
        const struct pfs_sql_token t = pfs_sql_token_at(sql, false);

        /* It may begin within a token: " TO " begins with the last byte of some whitespace. */
        for (const char *p = t.begin; p < t.end && !pfs_sql_token_is_quoted(&t); p++)
            if (strncmp(p, word, strlen(word)) == 0)
                return p;
        sql = t.end;
    }
    return NULL;
}

/* The length of a statement without its semicolon. */
static int bare_len(const char *sql)
{
    const char *end = find_bare(sql, ";");

    return (int)(end ? (size_t)(end - sql) : strlen(sql));
}

/* --- dropping --------------------------------------------------------------------------------- */

/* Undo GRANTs and REVOKEs, the last one first. */
static int undo_grants(struct pfs_pg_script *s, const char *sql)
{
    const char *end = find_bare(sql, ";\n"), *to = find_bare(sql, " TO ");
    const char *from = find_bare(sql, " FROM "), *with = find_bare(sql, " WITH GRANT OPTION");
    const int err = end ? undo_grants(s, end + 2) : 0;

    if (err < 0 || !end)
        return err;
    if (strncmp(sql, "GRANT ", 6) == 0 && to && to < end)
        return pfs_pg_script_try(s, "REVOKE %.*s FROM %.*s CASCADE;", (int)(to - sql - 6), sql + 6,
                                 (int)((with && with < end ? with : end) - to - 4), to + 4);
    if (strncmp(sql, "REVOKE ", 7) == 0 && from && from < end)
        return pfs_pg_script_try(s, "GRANT %.*s TO %.*s;", (int)(from - sql - 7), sql + 7,
                                 (int)(end - from - 6), from + 6);
    return 1;
}

/* pg_dump has no statements to drop these. Each is its own up to a word, with another ending. */
static int undo(struct pfs_pg_script *s, const struct pfs_pg_object *o)
{
    static const char *const endings[][3] = {
        {"COMMENT", " IS ", " IS NULL"},
        {"ROW SECURITY", " ENABLE ROW", " DISABLE ROW LEVEL SECURITY"},
        {"SEQUENCE OWNED BY", " OWNED BY ", " OWNED BY NONE"},
    };
    const char *at, *end;

    if (strcmp(o->kind, "ACL") == 0)
        return undo_grants(s, o->create);
    if (strcmp(o->kind, "COMMENT") == 0 && strcmp(o->name, "SCHEMA public") == 0) /* as by initdb */
        return pfs_pg_script_try(s, "COMMENT ON SCHEMA public IS 'standard public schema';");
    for (unsigned i = 0; i < sizeof(endings) / sizeof(*endings); i++)
        if (strcmp(o->kind, endings[i][0]) == 0 && (at = find_bare(o->create, endings[i][1])))
            return pfs_pg_script_try(s, "%.*s%s;", (int)(at - o->create), o->create, endings[i][2]);
    if (strcmp(o->kind, "TABLE ATTACH") == 0 && (at = find_bare(o->create, " ATTACH PARTITION ")) &&
        (end = find_bare(at + 18, " ")))
        return pfs_pg_script_try(s, "%.*s DETACH%.*s;", (int)(at - o->create), o->create,
                                 (int)(end - at - 7), at + 7);
    return 1;
}

static int drop(struct pfs_pg_script *s, const struct pfs_pg_object *o)
{
    int err;

    if (!*o->drop)
        return undo(s, o);
    err = pfs_pg_script_try(s, "%s", o->drop);
    if (err == 1 && is_one_of(o, CASCADED))
        err = pfs_pg_script_try(s, "%.*s CASCADE;", bare_len(o->drop), o->drop);
    return err;
}

/* --- creating --------------------------------------------------------------------------------- */

static int set_owner(struct pfs_pg_script *s, const struct pfs_pg_object *o)
{
    if (!*o->owner || !*o->drop)
        return 1;
    return pfs_pg_script_try(s, "ALTER %.*s OWNER TO %s;", bare_len(o->drop + 5), o->drop + 5,
                             pfs_pg_quoted_name(o->owner).s);
}

static int create(struct pfs_pg_script *s, const struct pfs_pg_object *o)
{
    const bool plain = !*o->tablespace && (!*o->method || strcmp(o->method, "heap") == 0);
    int err;

    if (plain)
        err = pfs_pg_script_try(s, "%s", o->create);
    else
        err = pfs_pg_script_try(s,
                                "SET default_tablespace = %s;\nSET default_table_access_method = "
                                "%s;\n%s\nSET default_tablespace = '';\n"
                                "SET default_table_access_method = heap;",
                                *o->tablespace ? pfs_pg_quoted_name(o->tablespace).s : "''",
                                pfs_pg_quoted_name(*o->method ? o->method : "heap").s, o->create);
    if (!err)
        json_object_set_new_nocheck(s->created, s->what.s, json_true());
    return err ? err : set_owner(s, o);
}

static int change(struct pfs_pg_script *s, const struct pfs_pg_object *a,
                  const struct pfs_pg_object *b, enum pfs_pg_step step)
{
    int err = strcmp(a->owner, b->owner) != 0 && step != PFS_PG_LABELS ? set_owner(s, b) : 0;

    if (err < 0 || strcmp(a->create, b->create) == 0)
        return err;
    if (is_one_of(b, ALTERED))
        return pfs_pg_script_alter(s, a, b, step);
    if (step == PFS_PG_LABELS)
        return 0;
    if (!is_one_of(b, REPLACED))
        return step == PFS_PG_AFTER_ROWS && !*a->drop ? create(s, b) : 0;
    err = strncmp(b->create, "CREATE ", 7) == 0
              ? pfs_pg_script_try(s, "CREATE OR REPLACE %s", b->create + 7)
              : 1;
    if (!err)
        json_object_set_new_nocheck(s->created, s->what.s, json_true());
    if (err == 1 && step == PFS_PG_BEFORE_ROWS && (err = drop(s, a)) == 0)
        err = create(s, b);
    return err;
}

/* --- rounds ----------------------------------------------------------------------------------- */

static bool must_go(const struct pfs_pg_object *a, const struct pfs_pg_object *b)
{
    return !is_one_of(a, NEVER) &&
           (!b || (strcmp(a->create, b->create) != 0 && !is_one_of(a, ALTERED REPLACED)));
}

static int drop_round(struct pfs_pg_script *s, const struct pfs_pg_schema schemas[2])
{
    int err = 0;

    for (size_t i = schemas[0].n; i-- > 0 && err >= 0;) {
        const struct pfs_pg_object *a = &schemas[0].objects[i];

        s->what = pfs_pg_object_label(a);
        if (must_go(a, pfs_pg_schema_find(&schemas[1], a)))
            err = drop(s, a);
    }
    return err < 0 ? err : 0;
}

static int create_round(struct pfs_pg_script *s, const struct pfs_pg_schema schemas[2],
                        enum pfs_pg_step step)
{
    int err = 0;

    for (size_t i = 0; i < schemas[1].n && err >= 0; i++) {
        const struct pfs_pg_object *b = &schemas[1].objects[i];
        const struct pfs_pg_object *a = pfs_pg_schema_find(&schemas[0], b);

        if (pfs_pg_object_is_same(b, a) || is_one_of(b, NEVER))
            continue;
        s->what = pfs_pg_object_label(b);
        if (a)
            err = change(s, a, b, step);
        else if (step == PFS_PG_BEFORE_ROWS
                     ? b->before_data
                     : step == PFS_PG_AFTER_ROWS && !is_one_of(b, ",TABLE,EXTENSION,"))
            err = create(s, b);
    }
    return err < 0 ? err : 0;
}

/* Write the objects that differ, with the reasons, and count them. f may be NULL. */
static size_t list_differences(const struct pfs_pg_script *s, const struct pfs_pg_schema schemas[2],
                               FILE *f)
{
    size_t n = 0;

    for (unsigned side = 0; side < 2; side++) {
        for (size_t i = 0; i < schemas[side].n; i++) {
            const struct pfs_pg_object *o = &schemas[side].objects[i];
            const struct pfs_pg_object *other = pfs_pg_schema_find(&schemas[!side], o);
            /* Names needn't be unique, so `other` may have a match of its own. */
            const bool is_listed =
                side == 1 && other &&
                !pfs_pg_object_is_same(other, pfs_pg_schema_find(&schemas[1], other));

            if (pfs_pg_object_is_same(o, other) || is_listed || ++n > REFUSED_MAX || !f)
                continue;
            const char *why = pfs_json_string(s->failures, pfs_pg_object_label(o).s);

            fprintf(f, "%.200s%s%.200s\n", pfs_pg_object_label(o).s, *why ? ": " : "", why);
        }
    }
    if (f && n > REFUSED_MAX)
        fprintf(f, "and %zu more\n", n - REFUSED_MAX);
    return n;
}

static int refuse(const struct pfs_pg_script *s, const struct pfs_pg_schema schemas[2])
{
    struct pfs_path lines = {""};
    FILE *f = fmemopen(lines.s, sizeof(lines.s) - 1, "w");

    list_differences(s, schemas, f);
    if (f)
        fclose(f);
    return pfs_fail_lines(
        PFS_ENOTSUP,
        "SQL can't express how these have changed (--table gives only rows):", lines.s);
}

/* Such a trigger would fire for our statements, and might change rows. */
static int check_event_triggers(struct pfs_pg_script *s)
{
    char name[256];
    int err = 0;

    for (unsigned i = 0; i < 2 && !err; i++) {
        err = pfs_pg_sql(s->sides[i].sql,
                         "select evtname from pg_event_trigger where evtenabled in ('A', 'R')",
                         NULL, name, sizeof(name));
        if (!err && *name)
            err = pfs_fail(PFS_ENOTSUP, "event trigger %s would fire for changes of the schema",
                           name);
    }
    return err;
}

/* Where A only prints B's definition in another way, take that for B's. */
static int adopt_wording(const struct pfs_pg_script *s, struct pfs_pg_schema schemas[2],
                         enum pfs_pg_step step)
{
    for (size_t i = 0; i < schemas[1].n; i++) {
        struct pfs_pg_object *b = &schemas[1].objects[i];
        const struct pfs_pg_object *a = pfs_pg_schema_find(&schemas[0], b);

        if (!a || strcmp(a->create, b->create) == 0)
            continue;
        const struct pfs_path label = pfs_pg_object_label(b);
        unsigned flags = json_object_get(s->created, label.s) ? PFS_DEFINITION_REREAD : 0;
        char *copy;

        if (is_one_of(b, ",TABLE,") && s->existing)
            flags |= PFS_DEFINITION_ANY_ORDER;
        if (is_one_of(b, ",TABLE,") && step == PFS_PG_AFTER_ROWS &&
            !json_object_get(s->failures, label.s))
            flags |= PFS_DEFINITION_REREAD_CHECKS;
        if (!flags || !pfs_definition_is_same(a->create, b->create, flags))
            continue;
        if (!(copy = strdup(a->create)))
            return pfs_fail(PFS_ENOMEM, "out of memory");
        free(b->create);
        b->create = copy;
    }
    return 0;
}

/* Dump A again if it has had statements since there were `before`. */
static int dump_again(struct pfs_pg_script *s, struct pfs_pg_schema schemas[2], uint64_t before,
                      enum pfs_pg_step step)
{
    int err = 0;

    if (s->n_changes != before) {
        pfs_pg_schema_release(&schemas[0]);
        err = pfs_pg_schema_dump(s->sides, 1, &schemas[0]);
    }
    return err ? err : adopt_wording(s, schemas, step);
}

int pfs_pg_script_schema(struct pfs_pg_script *s, struct pfs_pg_schema schemas[2],
                         enum pfs_pg_step step)
{
    uint64_t before = s->n_changes;
    int err = 0;

    if (list_differences(s, schemas, NULL) == 0)
        return 0;
    if (step == PFS_PG_LABELS)
        err = check_event_triggers(s);
    if (step == PFS_PG_BEFORE_ROWS && !(err = pfs_pg_script_renames(s)))
        err = dump_again(s, schemas, before, step);
    if (step == PFS_PG_AFTER_ROWS)
        err = pfs_pg_script_catch_up(s);
    for (unsigned round = 0; round < ROUNDS && err >= 0; round++) {
        const uint64_t first = before = s->n_changes;

        if (step == PFS_PG_BEFORE_ROWS &&
            ((err = drop_round(s, schemas)) || (err = dump_again(s, schemas, before, step)) < 0))
            break;
        before = s->n_changes;
        if (!(err = create_round(s, schemas, step)))
            err = dump_again(s, schemas, before, step);
        if (s->n_changes == first)
            break;
    }
    if (err < 0)
        return err;
    return step == PFS_PG_AFTER_ROWS && list_differences(s, schemas, NULL) ? refuse(s, schemas) : 0;
}
