/* Writes the script that takes a transaction back, piece by piece, and prints or runs each piece.
 *
 * Rows are literals, and not the data of a COPY: if a COPY fails, psql takes its data for commands.
 * A script that is cut short has no COMMIT, and so changes nothing. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/embed.h"
#include "base/interrupt.h"
#include "base/json.h"
#include "pg/history/changed_rows.h"
#include "pg/history/undo_impl.h"

PFS_EMBED(undo_tools_sql, "pg/history/undo_tools.sql");
PFS_EMBED(undo_run_sql, "pg/history/undo_run.sql");

#define BATCH_BYTES   (1 << 20)
#define ROW_MAX_BYTES ((size_t)1 << 30) /* Postgres takes no longer text */

struct script {
    struct pfs_undo_job *job;
    FILE *f; /* collects a piece in `text` */
    char *text;
    size_t len;

    unsigned table, n_columns; /* whose rows are being written */
    struct pfs_buf row;
    size_t batch_bytes; /* 0: no statement with rows is open */
    uint64_t inserted, updated, deleted, total;
};

static int send_piece(struct script *s)
{
    FILE *out = s->job->u->script;
    int err = pfs_check_interrupt();

    if (fputc('\0', s->f) < 0 || fflush(s->f) != 0 || ferror(s->f))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err && out) {
        pfs_progress_clear(s->job->u->progress);
        if (fputs(s->text, out) < 0 || fflush(out) != 0)
            err = pfs_fail_errno(errno, "can't write the script");
    } else if (!err) {
        err = pfs_pg_sql_run(s->job->live, s->text, 0, NULL);
    }
    rewind(s->f);
    return err;
}

static void put_steps(struct script *s, const char *kind)
{
    for (const struct pfs_undo_step *step = NULL; (step = pfs_undo_step(s->job, kind, step));)
        fprintf(s->f, "%s;\n", step->words);
}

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

static int put_row(struct script *s, const char *const *values)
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
    pfs_pg_put_value(s->f, (const char *)s->row.data);
    s->batch_bytes += s->row.len + 8;
    return 0;
}

static int end_batch(struct script *s)
{
    if (s->batch_bytes)
        fputs("]);\n", s->f);
    s->batch_bytes = 0;
    return send_piece(s);
}

static int put_change(void *ctx, const struct pfs_pg_row_change *change)
{
    struct script *s = ctx;
    int err;

    if (s->batch_bytes)
        fputs(",\n", s->f);
    else
        fprintf(s->f, "CALL pg_temp.undo_rows(%u, ARRAY[ -- before, after\n", s->table);
    if ((err = put_row(s, change->old_row)))
        return err;
    fputs(", ", s->f);
    if ((err = put_row(s, change->new_row)))
        return err;
    s->inserted += !change->new_row;
    s->deleted += !change->old_row;
    s->updated += change->old_row && change->new_row;
    s->total++;
    if (s->batch_bytes < BATCH_BYTES)
        return 0;
    err = end_batch(s);
    pfs_progress_show(s->job->u->progress, "%llu rows", (unsigned long long)s->total);
    return err;
}

/* --- tables ----------------------------------------------------------------------------------- */

static bool have_same_columns(const struct pfs_pg_table *a, const struct pfs_pg_table *b)
{
    if (a->n_columns != b->n_columns)
        return false;
    for (unsigned i = 0; i < a->n_columns; i++) {
        const struct pfs_pg_column *x = &a->columns[i], *y = &b->columns[i];

        if (x->number != y->number || x->key != y->key || strcmp(x->name, y->name) != 0 ||
            strcmp(x->type, y->type) != 0)
            return false;
    }
    return true;
}

static int read_pages(const char *text, struct pfs_pg_pages *pages)
{
    json_t *runs = json_loads(*text ? text : "[]", 0, NULL);
    int err = runs ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    for (size_t i = 0; i < json_array_size(runs) && !err; i++) {
        const json_t *run = json_array_get(runs, i);

        err = pfs_pg_pages_add(pages, (uint32_t)json_integer_value(json_array_get(run, 0)),
                               (uint32_t)json_integer_value(json_array_get(run, 1)));
    }
    json_decref(runs);
    return err;
}

static void report_table(struct script *s, const char *name, uint64_t skipped)
{
    json_array_append_new(json_object_get(s->job->result, "tables"),
                          json_pack("{s:o,s:I,s:I,s:I,s:I}", "table", pfs_json_text(name),
                                    "inserted", (json_int_t)s->inserted, "updated",
                                    (json_int_t)s->updated, "deleted", (json_int_t)s->deleted,
                                    "skipped", (json_int_t)skipped));
}

static int put_table(struct script *s, const struct pfs_undo_step *step)
{
    struct pfs_pg_side *sides = s->job->sides;
    struct pfs_pg_table before = {0}, after = {0};
    const struct pfs_pg_table *tables[2] = {&before, &after};
    struct pfs_pg_pages pages = {0};
    int err = pfs_pg_table_load(sides[0].sql, step->oid, &before);

    if (!err && (err = pfs_pg_table_load(sides[1].sql, step->oid, &after)) == PFS_ENOENT) {
        tables[1] = NULL;
        err = 0;
    }
    if (!err && tables[1] && !have_same_columns(&before, &after))
        err = pfs_fail(PFS_ENOTSUP, "the transaction has altered the columns or the key of %s",
                       before.name);
    s->table++;
    s->n_columns = before.n_columns;
    s->inserted = s->updated = s->deleted = 0;
    fprintf(s->f, "\nCALL pg_temp.undo_table(%u, %s);\n", s->table, step->words);
    if (!err && !(err = read_pages(step->pages, &pages)) &&
        !(err = pfs_pg_changed_rows(sides, tables, &pages, put_change, s)) &&
        !(err = end_batch(s)) && !s->job->live)
        report_table(s, before.name, 0);
    pfs_pg_pages_release(&pages);
    pfs_pg_table_release(&before);
    pfs_pg_table_release(&after);
    return err;
}

/* --- the whole -------------------------------------------------------------------------------- */

/* As a literal, so that psql finds no commands in it. */
static void put_definitions(FILE *f, const char *definitions)
{
    char tag[32];
    unsigned n = 0;

    do
        snprintf(tag, sizeof(tag), "$dropped%u$", n++);
    while (strstr(definitions, tag));
    fprintf(f, "CALL pg_temp.undo_define(%s\n%s\n%s);\n", tag, definitions, tag);
}

static int put_beginning(struct script *s)
{
    const struct pfs_undo_job *job = s->job;
    const unsigned long long xid = pfs_json_uint(job->transaction, "xid");
    int err;

    fprintf(
        s->f,
        "-- Takes transaction %llu back, entirely or not at all. Run it as a superuser, in the\n"
        "-- database in which that ran. To see the rows, search for \"What is taken back\".\n"
        "%sSET client_encoding = '%s';\n",
        xid, job->live ? "" : "\\set ON_ERROR_STOP on\n\\set QUIET on\n", job->encoding);
    if ((err = send_piece(s)))
        return err;
    fputs("BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE;\n" PFS_PG_TEXT_SETTINGS, s->f);
    if ((err = send_piece(s)))
        return err;
    fprintf(s->f, "\n%s%s\n-- What is taken back\n\nCALL pg_temp.undo_begin(%llu, %s);\n",
            undo_tools_sql, undo_run_sql, xid, pfs_undo_step(job, "begin", NULL)->words);
    fprintf(s->f, "CALL pg_temp.undo_find_writers(%llu, '", xid);
    json_dumpf(json_object_get(job->transaction, "subxids"), s->f, JSON_COMPACT);
    fputs("');\n", s->f);
    put_steps(s, "first");
    if (job->definitions)
        put_definitions(s->f, job->definitions);
    put_steps(s, "second");
    return send_piece(s);
}

static int put_conflicts(struct script *s)
{
    struct pfs_pg_session *live = s->job->live;
    int err;

    fprintf(s->f,
            "\nCALL pg_temp.undo_run(overwrite => %s, merge => %s, skip => %s);\n"
            "SELECT * FROM pg_temp.undo_list_conflicts() LIMIT 1000;\n",
            s->job->u->overwrite ? "true" : "false", s->job->u->merge ? "true" : "false",
            s->job->u->skip ? "true" : "false");
    if (live)
        pfs_progress_show(s->job->u->progress, "checking and writing %llu rows",
                          (unsigned long long)s->total);
    if ((err = send_piece(s)))
        return err;
    for (int i = 0; live && i < pfs_pg_sql_rows(live); i++)
        json_array_append_new(json_object_get(s->job->result, "conflicts"),
                              json_pack("{s:o,s:o,s:o}", "table",
                                        pfs_json_text(pfs_pg_sql_value(live, i, 0)), "reason",
                                        pfs_json_text(pfs_pg_sql_value(live, i, 1)), "row",
                                        pfs_json_text(pfs_pg_sql_value(live, i, 2))));
    if (s->job->u->skip)
        return 0;
    fputs("CALL pg_temp.undo_stop_at_conflicts();\n", s->f);
    err = send_piece(s);
    return err && live && strcmp(pfs_pg_sql_state(live), "UNDO2") == 0 ? PFS_ECHANGED : err;
}

static int put_end(struct script *s)
{
    struct pfs_pg_session *live = s->job->live;
    int err;

    put_steps(s, "last");
    fputs("SELECT * FROM pg_temp.undo_result;\n", s->f);
    if ((err = send_piece(s)))
        return err;
    for (int i = 0; live && i < pfs_pg_sql_rows(live); i++) {
        s->inserted = strtoull(pfs_pg_sql_value(live, i, 1), NULL, 10);
        s->updated = strtoull(pfs_pg_sql_value(live, i, 2), NULL, 10);
        s->deleted = strtoull(pfs_pg_sql_value(live, i, 3), NULL, 10);
        report_table(s, pfs_pg_sql_value(live, i, 0),
                     strtoull(pfs_pg_sql_value(live, i, 4), NULL, 10));
    }
    fputs(live ? "DISCARD TEMP;\n" : "DISCARD TEMP;\nCOMMIT;\nRESET ALL;\n", s->f);
    return send_piece(s);
}

int pfs_undo_script(struct pfs_undo_job *job)
{
    struct script s = {.job = job};
    int err;

    if (!(s.f = open_memstream(&s.text, &s.len)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_buf_init(&s.row, ROW_MAX_BYTES);
    err = put_beginning(&s);
    for (const struct pfs_undo_step *t = NULL; !err && (t = pfs_undo_step(job, "table", t));)
        err = put_table(&s, t);
    if (!err && !s.total && !job->definitions)
        err = pfs_fail(PFS_ENOTSUP, "the transaction has left all rows as they were");
    if (!err && !(err = put_conflicts(&s)))
        err = put_end(&s);
    pfs_buf_release(&s.row);
    fclose(s.f);
    free(s.text);
    return err;
}
