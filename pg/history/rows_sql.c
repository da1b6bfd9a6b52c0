/* Writes the statements of a diff script that change the rows of one table (sql_script.h).
 *
 * Unique values may have moved between rows, even in cycles. So a row in which a unique value has
 * changed is deleted and inserted again, and all insertions come last. That also sets identity
 * columns. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "pg/history/sql_script.h"

#define BATCH_BYTES (8 << 20) /* of rows without a key that one statement deletes */

struct row_writer {
    struct pfs_pg_script *script;
    const struct pfs_pg_table *table;
    FILE *inserts;
    size_t batch_bytes;
    char *disable, *enable; /* the triggers and rules that fire even in a replica */
};

static bool differs(const struct pfs_pg_row_change *c, unsigned i)
{
    return c->old_row[i] && c->new_row[i] ? strcmp(c->old_row[i], c->new_row[i]) != 0
                                          : c->old_row[i] != c->new_row[i];
}

static bool can_update(const struct pfs_pg_table *t, const struct pfs_pg_row_change *c)
{
    bool any = false;

    for (unsigned i = 0; i < t->n_columns; i++) {
        if (differs(c, i) && (t->columns[i].unique || t->columns[i].identity_always))
            return false;
        any |= differs(c, i) && !t->columns[i].generated;
    }
    return any;
}

static void put_where(struct row_writer *w, const char *const *row)
{
    const char *word = " WHERE";
    FILE *f = w->script->f;

    for (unsigned i = 0; i < w->table->n_columns; i++) {
        const struct pfs_pg_column *c = &w->table->columns[i];

        if (!c->key)
            continue;
        fprintf(f, "%s %s %s ", word, c->quoted, c->equals ? c->equals : "=");
        pfs_pg_put_value(f, row[i]);
        if (c->equals)
            fprintf(f, "::%s", c->type);
        word = " AND";
    }
    pfs_pg_script_end(w->script);
}

static void put_update(struct row_writer *w, const struct pfs_pg_row_change *c)
{
    const char *word = " SET";
    FILE *f = w->script->f;

    fprintf(f, "UPDATE ONLY %s", w->table->name);
    for (unsigned i = 0; i < w->table->n_columns; i++) {
        if (differs(c, i) && !w->table->columns[i].generated) {
            fprintf(f, "%s %s = ", word, w->table->columns[i].quoted);
            pfs_pg_put_value(f, c->new_row[i]);
            word = ",";
        }
    }
    put_where(w, c->old_row);
}

static void put_insert(struct row_writer *w, const char *const *row)
{
    const struct pfs_pg_table *t = w->table;
    bool identity = false;
    unsigned n = 0;

    fprintf(w->inserts, "INSERT INTO %s", t->name);
    for (unsigned i = 0; i < t->n_columns; i++) {
        identity |= t->columns[i].identity_always;
        if (!t->columns[i].generated)
            fprintf(w->inserts, "%s%s", n++ ? ", " : " (", t->columns[i].quoted);
    }
    fprintf(w->inserts, "%s%s VALUES", n ? ")" : " DEFAULT",
            identity ? " OVERRIDING SYSTEM VALUE" : "");
    for (unsigned i = 0, k = 0; i < t->n_columns; i++) {
        if (!t->columns[i].generated) {
            fputs(k++ ? ", " : " (", w->inserts);
            pfs_pg_put_value(w->inserts, row[i]);
        }
    }
    fprintf(w->inserts, "%s;\n%c", n ? ")" : "", '\0');
    w->script->n_changes++;
}

/* --- rows without a key: found by their text, many in one scan, each as often as it is listed - */

static void end_batch(struct row_writer *w)
{
    FILE *f = w->script->f;

    if (w->batch_bytes == 0)
        return;
    fputs("\n  ) v(r) GROUP BY r) g ON g.r = ROW(", f);
    for (unsigned i = 0; i < w->table->n_columns; i++)
        fprintf(f, "%st.%s", i ? ", " : "", w->table->columns[i].quoted);
    fputs(")::text) x WHERE k <= n))", f);
    pfs_pg_script_end(w->script);
    w->batch_bytes = 0;
}

static void add_to_batch(struct row_writer *w, const char *row)
{
    FILE *f = w->script->f;

    if (w->batch_bytes == 0)
        fprintf(f,
                "DELETE FROM ONLY %s WHERE ctid = ANY (ARRAY(SELECT c FROM (\n"
                "  SELECT t.ctid c, g.n, row_number() OVER (PARTITION BY g.r) k FROM ONLY %s t\n"
                "  JOIN (SELECT r, count(*) n FROM (VALUES",
                w->table->name, w->table->name);
    fputs(w->batch_bytes ? ",\n    (" : "\n    (", f);
    pfs_pg_put_value(f, row);
    fputc(')', f);
    w->batch_bytes += strlen(row) + 100;
    if (w->batch_bytes >= BATCH_BYTES)
        end_batch(w);
}

/* --- tables ----------------------------------------------------------------------------------- */

/* The columns are oid, owner and privileges. Their contents are rows of another table. */
static int put_large_object(struct row_writer *w, const struct pfs_pg_row_change *c)
{
    FILE *f = w->script->f;

    if (!c->new_row) {
        fprintf(f, "SELECT pg_catalog.lo_unlink(%s)", c->old_row[0]);
    } else if (c->old_row ? differs(c, 2) : c->new_row[2] != NULL) {
        return pfs_fail(PFS_ENOTSUP, "SQL can't express the privileges of large object %s",
                        c->new_row[0]);
    } else {
        if (!c->old_row)
            fprintf(f, "SELECT pg_catalog.lo_create(%s);\n", c->new_row[0]);
        fprintf(f, "DO $$BEGIN EXECUTE 'ALTER LARGE OBJECT %s OWNER TO ' || %s::regrole; END$$",
                c->new_row[0], c->new_row[1]);
    }
    pfs_pg_script_end(w->script);
    return 0;
}

static int on_row(void *ctx, const struct pfs_pg_row_change *c)
{
    struct row_writer *w = ctx;

    if (w->disable) {
        fputs(w->disable, w->script->f);
        pfs_pg_script_end(w->script);
        free(w->disable);
        w->disable = NULL;
    }
    if (w->table->oid == PFS_PG_LARGE_OBJECTS)
        return put_large_object(w, c);
    if (c->old_row && c->new_row && can_update(w->table, c)) {
        put_update(w, c);
        return 0;
    }
    if (c->old_row && c->by_key) {
        fprintf(w->script->f, "DELETE FROM ONLY %s", w->table->name);
        put_where(w, c->old_row);
    } else if (c->old_row) {
        add_to_batch(w, c->key);
    }
    if (c->new_row)
        put_insert(w, c->new_row);
    return 0;
}

static int find_triggers(struct row_writer *w, uint32_t oid)
{
    static const char query[] =
        "select string_agg(format('ALTER TABLE ONLY %s DISABLE %s %I', $1::oid::regclass, k, n), "
        "E';\\n'), string_agg(format('ALTER TABLE ONLY %s ENABLE %s %s %I', $1::oid::regclass, "
        "case e when 'A' then 'ALWAYS' else 'REPLICA' end, k, n), E';\\n') "
        "from (select 'TRIGGER', tgname, tgenabled from pg_trigger where tgrelid = $1 union all "
        "select 'RULE', rulename, ev_enabled from pg_rewrite where ev_class = $1) t(k, n, e) "
        "where e in ('A', 'R')";
    struct pfs_pg_session *a = w->script->sides[0].sql;
    const int err = pfs_pg_sql_run(a, query, 1, PFS_ARGS(pfs_path("%u", oid).s));

    if (err || !pfs_pg_sql_nullable(a, 0, 0))
        return err;
    w->disable = strdup(pfs_pg_sql_value(a, 0, 0));
    w->enable = strdup(pfs_pg_sql_value(a, 0, 1));
    return w->disable && w->enable ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static int append(FILE *from, FILE *to)
{
    char block[16384];
    size_t n;

    if (fflush(from) == 0 && !ferror(from) && fseeko(from, 0, SEEK_SET) == 0)
        while ((n = fread(block, 1, sizeof(block), from)) > 0)
            fwrite(block, 1, n, to);
    return feof(from) ? 0 : pfs_fail_errno(errno, "a temporary file in /tmp");
}

/* The indexes and identity columns that the statements meet are those of the first side. */
int pfs_pg_script_rows(struct pfs_pg_script *s, const struct pfs_pg_loaded_pair *l,
                       struct pfs_pg_pages *pages)
{
    struct row_writer w = {.script = s, .table = l->shape, .inserts = tmpfile()};
    int err;

    if (!w.inserts)
        return pfs_fail_errno(errno, "a temporary file in /tmp");
    for (struct pfs_pg_column *c = w.table->columns; c < w.table->columns + w.table->n_columns;
         c++) {
        const struct pfs_pg_column *met = pfs_pg_column_match(w.table, c, l->at[0]);

        c->unique = met->unique;
        c->identity_always = met->identity_always;
        c->generated = met->generated;
    }
    if (!(err = find_triggers(&w, l->at[0]->oid)))
        err = pfs_pg_changed_rows(s->sides, l->at, pages, on_row, &w);
    end_batch(&w);
    if (!err)
        err = append(w.inserts, s->f);
    if (w.enable && !w.disable) {
        fputs(w.enable, s->f);
        pfs_pg_script_end(s);
    }
    free(w.disable);
    free(w.enable);
    fclose(w.inserts);
    return err;
}
