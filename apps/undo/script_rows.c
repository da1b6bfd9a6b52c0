/* Writes the changed rows to the undo's SQL script, in batches, in the form that plan_input.sql
 * expects.
 *
 * Rows are written as literals: if a COPY failed, psql would interpret its data as commands. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "apps/undo/undo_stages.h"
#include "apps/undo/update_chunks.h"
#include "base/buf.h"
#include "base/json.h"

#define BATCH_BYTES   (1 << 20)
#define ROW_MAX_BYTES ((size_t)1 << 30) /* Postgres takes no longer text */

struct row_writer {
    struct pfs_undo_job *job;
    FILE *f;

    unsigned table, n_columns; /* whose rows are being written */
    struct pfs_buf row;
    uint64_t inserted, updated, deleted;
    bool is_restored[PFS_ROW_COLUMNS_MAX]; /* by an update, in this table */

    /* Of the open statement with rows. */
    size_t batch_bytes, batch_rows;
    size_t splits;                    /* pairs that have become two changes */
    struct pfs_update_chunks updates; /* its rows are held back while all are updates */
    bool contested, is_changed[PFS_ROW_COLUMNS_MAX];
};

/* --- rows ------------------------------------------------------------------------------------- */

/* A field of a composite value, as record_in() reads it. */
static int add_field(struct pfs_buf *row, const char *value)
{
    const size_t len = strlen(value);
    const bool quoted = !len || value[strcspn(value, "\"\\(), \t\n\r\v\f")];
    const int err = pfs_buf_reserve(row, quoted ? 2 * len + 2 : len);

    if (err || !quoted)
        return err ? err : pfs_buf_add(row, value, len);
    row->data[row->len++] = '"';
    for (const char *p = value; *p; p++) {
        if (*p == '"' || *p == '\\')
            row->data[row->len++] = (unsigned char)*p;
        row->data[row->len++] = (unsigned char)*p;
    }
    row->data[row->len++] = '"';
    return 0;
}

/* An element of an array, inside an SQL literal. */
static void put_element(FILE *f, const char *text)
{
    fputc('"', f);
    while (*text) {
        const size_t len = strcspn(text, "'\"\\");

        fwrite(text, 1, len, f);
        text += len;
        if (*text) {
            fputc(*text == '\'' ? '\'' : '\\', f);
            fputc(*text++, f);
        }
    }
    fputc('"', f);
}

static int put_row(struct row_writer *s, const char *const *values)
{
    int err;

    if (!values) {
        fputs("NULL", s->f);
        return 0;
    }
    s->row.len = 0;
    err = pfs_buf_add(&s->row, "(", 1);
    for (unsigned i = 0; i < s->n_columns && !err; i++) {
        if (i)
            err = pfs_buf_add(&s->row, ",", 1);
        if (!err && values[i])
            err = add_field(&s->row, values[i]);
    }
    if (err || (err = pfs_buf_add(&s->row, ")", 2)))
        return pfs_context(err, "a row is too large");
    if (s->job->u->script)
        pfs_pg_put_value(s->f, (const char *)s->row.data);
    else
        put_element(s->f, (const char *)s->row.data);
    s->batch_bytes += s->row.len + 8;
    return 0;
}

static int end_batch(struct row_writer *s)
{
    int err;

    if (!s->batch_rows)
        return 0;
    if (s->updates.n_rows) {
        assert(s->updates.n_rows == s->batch_rows && !s->splits);
        fprintf(s->f, "CALL pg_temp.undo_updates(%u, %zu, ARRAY[\n", s->table, s->batch_rows);
        if ((err = pfs_update_chunks_put(&s->updates, &s->row, s->f)))
            return err;
        pfs_update_chunks_release(&s->updates);
        fputs("],\ncolumns => '{", s->f);
    } else {
        fprintf(s->f, "%s,\ncontested => %s, columns => '{", s->job->u->script ? "]" : "}'",
                s->contested ? "true" : "false");
    }
    for (unsigned i = 0, n = 0; i < s->n_columns; i++) {
        s->is_restored[i] |= s->is_changed[i];
        if (s->is_changed[i])
            fprintf(s->f, "%s%u", n++ ? "," : "", i + 1);
    }
    fputs("}');\n", s->f);
    if (s->splits)
        fprintf(s->f, "UPDATE pg_temp.undo_tables SET splits = splits + %zu WHERE n = %u;\n",
                s->splits, s->table);
    memset(s->is_changed, 0, sizeof(s->is_changed));
    s->batch_bytes = s->batch_rows = s->splits = 0;
    pfs_progress_show(s->job->u->progress, "%" PRIu64 " rows", s->job->n_changes);
    return pfs_undo_next_piece(s->job, PFS_UNDO_PLAIN);
}

static void count_change(struct row_writer *s, const char *const *before, const char *const *after)
{
    s->inserted += !after;
    s->deleted += !before;
    s->updated += before && after;
    for (unsigned i = 0; before && after && i < s->n_columns; i++)
        s->is_changed[i] |=
            before[i] && after[i] ? strcmp(before[i], after[i]) != 0 : before[i] != after[i];
}

/* People can read a list of literals, but Postgres parses a single one faster. */
static int put_pair(struct row_writer *s, const char *const *before, const char *const *after)
{
    int err;

    if (s->batch_bytes)
        fputs(",\n", s->f);
    else
        fprintf(s->f, "CALL pg_temp.undo_rows(%u, %s\n", s->table,
                s->job->u->script ? "ARRAY[ -- before, after" : "'{");
    if ((err = put_row(s, before)))
        return err;
    fputs(", ", s->f);
    return put_row(s, after);
}

/* A script that is printed has only whole rows, which people can read. */
static int add_to_batch(struct row_writer *s, const struct pfs_pg_row_change *change)
{
    struct pfs_update_chunks *held = &s->updates;
    int err = s->job->u->script || s->batch_bytes ? 1 : pfs_update_chunks_add(held, change);

    if (err <= 0)
        return err;
    for (size_t i = 0; i < held->n_rows; i++)
        if ((err = put_pair(s, pfs_update_chunks_row(held, i, false),
                            pfs_update_chunks_row(held, i, true))))
            return err;
    pfs_update_chunks_release(held);
    return put_pair(s, change->old_row, change->new_row);
}

static int add_change(struct row_writer *s, const struct pfs_pg_row_change *change)
{
    int err = change->contested != s->contested ? end_batch(s) : 0;

    if (err)
        return err;
    s->contested = change->contested;
    if (s->batch_rows++ == 0 && !(err = pfs_undo_put_writers(s->job)))
        err = pfs_undo_next_piece(s->job, PFS_UNDO_ROWS);
    if (err || (err = add_to_batch(s, change)))
        return err;
    count_change(s, change->old_row, change->new_row);
    return 0;
}

/* Two rows are two changes in the same batch. They count as one for the progress, since a run may
 * be continued with other options. */
static int put_change(void *ctx, const struct pfs_pg_row_change *change)
{
    struct row_writer *s = ctx;
    const struct pfs_pg_undo *u = s->job->u;
    struct pfs_pg_row_change added = *change, removed = *change;
    int err;

    assert(change->old_row || change->new_row);
    assert(!change->is_other_row || (change->old_row && change->new_row));
    if (s->job->n_changes++ < s->job->resumed_rows)
        return 0;
    added.old_row = removed.new_row = NULL;
    if (!change->is_other_row)
        err = add_change(s, change);
    else if (!(err = add_change(s, &added)) && !(err = add_change(s, &removed)))
        s->splits++;
    const bool is_full = s->batch_bytes + s->updates.row_bytes >= BATCH_BYTES ||
                         (u->batch_rows && s->batch_rows >= u->batch_rows);

    return !err && is_full ? end_batch(s) : err;
}

/* --- tables ----------------------------------------------------------------------------------- */

/* `overwrite` may put a whole row back, whatever the mistake has changed in it. */
static void report_table(struct row_writer *s, const struct pfs_pg_table *t)
{
    json_t *restored = json_object();
    json_t *counts = json_pack("{s:o,s:I,s:I,s:I,s:I}", "table", pfs_json_text(t->name), "inserted",
                               (json_int_t)s->inserted, "updated", (json_int_t)s->updated,
                               "deleted", (json_int_t)s->deleted, "skipped", (json_int_t)0);

    for (unsigned i = 0; i < t->n_columns; i++)
        if (s->inserted || s->job->u->overwrite || s->is_restored[i] ||
            (s->updated && s->job->migration)) /* then its columns may have another order */
            pfs_json_set_bool(restored, pfs_path("%d", t->columns[i].number).s, true);
    json_object_set_new(s->job->restored, pfs_path("%u", t->oid).s, restored);
    memset(s->is_restored, 0, sizeof(s->is_restored));
    json_array_append(json_object_get(s->job->result, "tables"), counts);
    json_object_set_new(s->job->changes, pfs_path("%u", t->oid).s, counts);
}

static int put_table(struct row_writer *s, const struct pfs_undo_step *step)
{
    const struct pfs_pg_side *sides = s->job->sides;
    struct pfs_pg_table before = {0};
    char file[16] = "";
    int err = pfs_pg_table_load(sides[PFS_UNDO_BEFORE].sql, step->oid, &before);

    assert(s->batch_rows == 0);
    if (!err)
        err = pfs_pg_sql(sides[PFS_UNDO_NOW].sql, "select relfilenode from pg_class where oid = $1",
                         pfs_path("%u", step->later_oid).s, file, sizeof(file));
    s->table++;
    s->n_columns = s->updates.n_columns = before.n_columns;
    s->inserted = s->updated = s->deleted = 0;
    fprintf(s->f, "\nCALL pg_temp.undo_table(%u, %s, %s, shared => '%d');\n", s->table, step->words,
            *file ? file : "0", pfs_undo_has_step(s->job, "shared", step->oid));
    if (!err)
        err = pfs_undo_table_changes(s->job, step, &before, put_change, s);
    if (!err)
        err = end_batch(s);
    if (!err)
        report_table(s, &before);
    pfs_pg_table_release(&before);
    return err;
}

int pfs_undo_script_rows(struct pfs_undo_job *job)
{
    struct row_writer s = {.job = job, .f = job->script};
    int err = 0;

    pfs_buf_init(&s.row, ROW_MAX_BYTES);
    for (const struct pfs_undo_step *t = NULL; !err && (t = pfs_undo_step(job, "table", t));)
        err = put_table(&s, t);
    pfs_buf_release(&s.row);
    pfs_update_chunks_release(&s.updates);
    if (err || job->n_changes || job->definitions || job->migration)
        return err;
    return pfs_fail(PFS_ENOTSUP, job->u->where ? "no changed row matches --where"
                                               : "the transaction has left all rows as they were");
}
