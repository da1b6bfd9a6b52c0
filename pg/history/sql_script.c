#include "pg/history/sql_script.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/daemon.h"
#include "base/json.h"
#include "pg/history/mask_guard.h"

#define REFRESH_ROUNDS 4 /* materialized views may be made of others */

/* As a replica, a session fires no triggers and rules, those of foreign keys included. */
static const char preamble[] = PFS_PG_TEXT_SETTINGS "SET check_function_bodies = off;\n"
                                                    "SET default_tablespace = '';\n"
                                                    "SET default_table_access_method = heap;\n"
                                                    "SET session_replication_role = replica;\n";

/* --- statements ------------------------------------------------------------------------------- */

void pfs_pg_script_end(struct pfs_pg_script *s)
{
    fwrite(";\n", 3, 1, s->f);
    s->n_changes++;
}

static int check_file(FILE *f)
{
    return fflush(f) || ferror(f) ? pfs_fail_errno(errno, "a temporary file in /tmp") : 0;
}

int pfs_pg_script_catch_up(struct pfs_pg_script *s)
{
    char *statement = NULL;
    size_t capacity = 0;
    int err = check_file(s->f);

    fseeko(s->f, s->run_bytes, SEEK_SET);
    while (!err && getdelim(&statement, &capacity, '\0', s->f) > 0)
        if ((err = pfs_pg_sql_run(s->sides[0].sql, statement, 0, NULL)) == PFS_EIO)
            err = pfs_context(PFS_ENOTSUP, "the SQL would fail at `%.100s`", statement);
    free(statement);
    fseeko(s->f, 0, SEEK_END);
    s->run_bytes = ftello(s->f);
    return err ? err : check_file(s->f);
}

/* Add text that needn't run on A. Nothing may be waiting to. */
static void add_done(struct pfs_pg_script *s, const char *text)
{
    const size_t len = strlen(text);

    fprintf(s->f, "%s%s%c", text, len && text[len - 1] == '\n' ? "" : "\n", '\0');
    s->run_bytes = ftello(s->f);
}

int pfs_pg_script_try(struct pfs_pg_script *s, const char *fmt, ...)
{
    char *statement;
    va_list ap;
    int err = pfs_pg_script_catch_up(s), len;

    if (err)
        return err;
    va_start(ap, fmt);
    len = vasprintf(&statement, fmt, ap);
    va_end(ap);
    if (len < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_pg_sql_run(s->sides[0].sql, statement, 0, NULL);
    if (!err) {
        if (!json_object_get(s->existing, s->what.s))
            add_done(s, statement);
        s->n_changes++;
    } else if (err == PFS_EIO && *pfs_pg_sql_state(s->sides[0].sql)) {
        if (!json_object_get(s->failures, s->what.s))
            json_object_set_new_nocheck(s->failures, s->what.s,
                                        json_string_nocheck(pfs_err_message()));
        err = 1;
    }
    free(statement);
    return err;
}

int pfs_pg_script_print(FILE *script, FILE *to)
{
    int byte;

    rewind(script);
    while ((byte = getc_unlocked(script)) != EOF && !ferror_unlocked(to))
        if (byte)
            putc_unlocked(byte, to);
    return ferror(script) ? pfs_fail_errno(errno, "a temporary file in /tmp") : 0;
}

/* --- tables and sequences --------------------------------------------------------------------- */

static int set_sequence(struct pfs_pg_script *s, const struct pfs_pg_pair *p)
{
    char states[2][32];
    const int err = pfs_pg_pair_sequence(s->sides, p, states);

    if (err || strcmp(states[0], states[1]) == 0)
        return err;
    fputs("SELECT pg_catalog.setval(", s->f);
    pfs_pg_put_value(s->f, p->is[1]->name);
    fprintf(s->f, ", %s)", states[1]);
    pfs_pg_script_end(s);
    return 0;
}

static int stop_at_first(void *ctx, const struct pfs_pg_row_change *change)
{
    (void)ctx, (void)change;
    return 1;
}

/* A refresh only helps if the view was up to date in B. */
static int refresh(struct pfs_pg_script *s, const struct pfs_pg_loaded_pair *l,
                   struct pfs_pg_pages *pages, bool last)
{
    const int differs = l->at[0]->populated != l->at[1]->populated
                            ? 1
                            : pfs_pg_changed_rows(s->sides, l->at, pages, stop_at_first, NULL);

    if (differs <= 0)
        return differs;
    if (last)
        return pfs_fail(PFS_ENOTSUP,
                        "SQL can't express the rows of materialized view %s: a refresh produces "
                        "different rows. Name the tables that you want with --table",
                        l->shape->name);
    const int err = pfs_pg_script_try(s, "REFRESH MATERIALIZED VIEW %s%s;", l->shape->name,
                                      l->shape->populated ? "" : " WITH NO DATA");

    return err < 0 ? err : 1;
}

static int refuse_shape(const struct pfs_pg_script *s, const char *name)
{
    const char *why = pfs_json_string(s->failures, pfs_path("TABLE %s", name).s);

    return pfs_fail(PFS_ENOTSUP,
                    "SQL can't express the rows of %s, whose name, parent or columns differ%s%s",
                    name, *why ? ": " : ". --table leaves out changes of the schema", why);
}

/* round: 0 for tables, 1 for sequences, and from 1 on for materialized views. Returns 1 if one of
 * those has differed. */
static int add_pair(struct pfs_pg_script *s, const struct pfs_pg_pair *p,
                    struct pfs_pg_changed_pages *pages, unsigned round)
{
    const struct pfs_pg_listed *r = p->is[p->is[1] != NULL];
    struct pfs_pg_loaded_pair l;
    int err;

    if (r->kind == 'S' ? round != 1 : (r->kind == 'm') != (round > 0))
        return 0;
    if (r->unlogged && r->kind != 'p') {
        pfs_daemon_tell("%s is unlogged: its contents can't be compared, and are left out",
                        r->name);
        return 0;
    }
    if (pfs_pg_pair_is_untouched(p, pages))
        return 0;
    if (r->kind == 'S')
        return p->is[0] && p->is[1] ? set_sequence(s, p) : refuse_shape(s, r->name);
    err = pfs_pg_pair_load(s->sides, p, &l);
    if (!err && (!pfs_pg_pair_has_same_columns(&l) || strcmp(l.at[0]->name, l.at[1]->name) != 0))
        err = refuse_shape(s, r->name);
    if (!err && round)
        err = refresh(s, &l, pfs_pg_changed_pages_of(pages, r->file), round == REFRESH_ROUNDS);
    else if (!err)
        err = pfs_pg_script_rows(s, &l, pfs_pg_changed_pages_of(pages, r->file));
    pfs_pg_pair_unload(&l);
    return err;
}

/* Returns 1 if another round is needed. */
static int add_pairs(struct pfs_pg_script *s, struct pfs_pg_changed_pages *pages,
                     const char *const *names, bool *found, unsigned round)
{
    struct pfs_pg_pairs all;
    bool again = false;
    int err = pfs_pg_pairs_list(s->sides, names, found, &all);

    for (const struct pfs_pg_pair *p = all.pairs; !err && p < all.pairs + all.n; p++) {
        err = add_pair(s, p, pages, round);
        again |= err == 1;
        err = err < 0 ? err : 0;
    }
    pfs_pg_pairs_release(&all);
    return err ? err : again;
}

/* --- the whole -------------------------------------------------------------------------------- */

void pfs_pg_script_release(struct pfs_pg_script *s)
{
    json_decref(s->failures);
    json_decref(s->created);
    if (s->f)
        fclose(s->f);
}

int pfs_pg_script_init(struct pfs_pg_script *s, struct pfs_pg_side sides[2])
{
    char encodings[2][64];
    int err = 0;

    *s =
        (struct pfs_pg_script){.sides = sides, .failures = json_object(), .created = json_object()};
    if (!(s->f = tmpfile()))
        return pfs_fail_errno(errno, "a temporary file in /tmp");
    for (unsigned i = 0; i < 2 && !err; i++)
        err = pfs_pg_sql(s->sides[i].sql,
                         "select set_config('client_encoding', getdatabaseencoding(), false)", NULL,
                         encodings[i], sizeof(encodings[i]));
    if (err)
        return err;
    if (strcmp(encodings[0], encodings[1]) != 0)
        return pfs_fail(PFS_ENOTSUP, "SQL can't change the encoding of a database");
    add_done(s, pfs_path("SET client_encoding = '%s';\n%s", encodings[0], preamble).s);
    return pfs_pg_sql_run(s->sides[0].sql, preamble, 0, NULL);
}

/* The guard comes first, so that no row is written before it. It is taken out again if no rows
 * differ: a masked database may get changes of the schema from anywhere. */
static int add_rows(struct pfs_pg_script *s, struct pfs_pg_changed_pages *pages,
                    const char *const *names, bool *found)
{
    const uint64_t earlier = s->n_changes;
    const off_t start = ftello(s->f);
    int err = pfs_pg_script_catch_up(s);

    if (err)
        return err;
    add_done(s, pfs_masking_guard_sql(s->sides[1].cluster.data).s);
    err = add_pairs(s, pages, names, found, 0);
    if (err || s->n_changes > earlier)
        return err;
    s->run_bytes = start;
    if (fseeko(s->f, start, SEEK_SET) != 0 || fflush(s->f) != 0 ||
        ftruncate(fileno(s->f), start) != 0)
        return pfs_fail_errno(errno, "a temporary file in /tmp");
    return 0;
}

static int add_all(struct pfs_pg_script *s, struct pfs_pg_changed_pages *pages,
                   const char *const *names, bool *found, struct pfs_pg_schema schemas[2])
{
    int err;

    if (!*names && ((err = pfs_pg_schema_dump(s->sides, 2, schemas)) ||
                    (err = pfs_pg_script_schema(s, schemas, PFS_PG_LABELS))))
        return err;
    add_done(s, "BEGIN;");
    if (!*names && (err = pfs_pg_script_schema(s, schemas, PFS_PG_BEFORE_ROWS)))
        return err;
    if ((err = add_rows(s, pages, names, found)))
        return err;
    if (!*names && (err = pfs_pg_script_schema(s, schemas, PFS_PG_AFTER_ROWS)))
        return err;
    for (unsigned round = 1; round == 1 || err > 0; round++)
        err = add_pairs(s, pages, names, found, round);
    fputs("COMMIT;\nRESET session_replication_role;\n", s->f);
    return err ? err : check_file(s->f);
}

int pfs_pg_script_make(struct pfs_pg_side sides[2], struct pfs_pg_changed_pages *pages,
                       const char *const *names, bool *found, FILE **out)
{
    struct pfs_pg_script s;
    struct pfs_pg_schema schemas[2] = {{0}};
    int err;

    *out = NULL;
    if (!(err = pfs_pg_script_init(&s, sides)))
        err = add_all(&s, pages, names, found, schemas);
    pfs_pg_schema_release(&schemas[0]);
    pfs_pg_schema_release(&schemas[1]);
    if (!err && s.n_changes) {
        *out = s.f;
        s.f = NULL;
    }
    pfs_pg_script_release(&s);
    return err;
}
