/* Writes the script that takes transactions back, piece by piece.
 *
 * Rows are literals, and not the data of a COPY: if a COPY fails, psql takes its data for commands.
 * A script that is cut short has no COMMIT, and so changes nothing. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/embed.h"
#include "base/json.h"
#include "pg/history/changed_rows.h"
#include "pg/history/table_pairs.h"
#include "pg/undo/undo_stages.h"
#include "pg/undo/update_chunks.h"

PFS_EMBED(plan_tools_sql, "pg/undo/plan_tools.sql");
PFS_EMBED(script_settings_sql, "pg/undo/script_settings.sql");
PFS_EMBED(plan_rights_sql, "pg/undo/plan_rights.sql");
PFS_EMBED(plan_marks_sql, "pg/undo/plan_marks.sql");
PFS_EMBED(plan_rows_sql, "pg/undo/plan_rows.sql");
PFS_EMBED(plan_input_sql, "pg/undo/plan_input.sql");
PFS_EMBED(plan_rules_sql, "pg/undo/plan_rules.sql");
PFS_EMBED(plan_keys_sql, "pg/undo/plan_keys.sql");
PFS_EMBED(plan_identity_sql, "pg/undo/plan_identity.sql");
PFS_EMBED(plan_undeclared_sql, "pg/undo/plan_undeclared.sql");
PFS_EMBED(plan_model_sql, "pg/undo/plan_model.sql");
PFS_EMBED(plan_sequences_sql, "pg/undo/plan_sequences.sql");
PFS_EMBED(plan_report_sql, "pg/undo/plan_report.sql");
PFS_EMBED(plan_reshape_sql, "pg/undo/plan_reshape.sql");
PFS_EMBED(plan_write_sql, "pg/undo/plan_write.sql");

const char *const pfs_undo_settings_sql = script_settings_sql;
const char *const pfs_undo_rights_sql = plan_rights_sql;

#define RUNS_MAX      20000 /* of transactions, in a statement */
#define BATCH_BYTES   (1 << 20)
#define ROW_MAX_BYTES ((size_t)1 << 30) /* Postgres takes no longer text */

struct script {
    struct pfs_undo_job *job;
    FILE *f;

    unsigned table, n_columns; /* whose rows are being written */
    enum pfs_undo_identity identity;
    struct pfs_row_versions marks;
    struct pfs_buf row;
    uint64_t inserted, updated, deleted, total;
    bool inserts, deletes;                 /* in any table */
    bool is_restored[PFS_ROW_COLUMNS_MAX]; /* by an update, in this table */

    /* Of the open statement with rows. */
    size_t batch_bytes, batch_rows;
    size_t splits;                    /* pairs that have become two changes */
    struct pfs_update_chunks updates; /* its rows are held back while all are updates */
    bool contested, is_changed[PFS_ROW_COLUMNS_MAX];
};

/* End a piece, and begin the next. */
static int next_piece(struct script *s, enum pfs_undo_piece kind)
{
    fputc('\0', s->f);
    fputc(kind, s->f);
    return ferror(s->f) ? pfs_fail_errno(errno, "a temporary file in /tmp") : pfs_pg_sides_tick();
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
    if (s->job->u->script)
        pfs_pg_put_value(s->f, (const char *)s->row.data);
    else
        put_element(s->f, (const char *)s->row.data);
    s->batch_bytes += s->row.len + 8;
    return 0;
}

static int put_writers(struct script *s)
{
    struct pfs_xid_set *writers = &s->job->writers;
    int err = 0;

    pfs_xid_set_sort(writers);
    for (size_t i = 0; i < writers->n && !err; i++) {
        fprintf(s->f, "%s[%" PRIu64 ",%" PRIu64 "]",
                i % RUNS_MAX ? "," : "CALL pg_temp.undo_add_writers('[", writers->runs[i].first,
                writers->runs[i].last);
        if (i + 1 == writers->n || (i + 1) % RUNS_MAX == 0) {
            fputs("]');\n", s->f);
            err = next_piece(s, PFS_UNDO_PLAIN);
        }
    }
    pfs_xid_set_release(writers);
    return err;
}

static int end_batch(struct script *s)
{
    int err;

    if (!s->batch_rows)
        return 0;
    if (s->updates.n_rows) {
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
    pfs_progress_show(s->job->u->progress, "%" PRIu64 " rows", s->total);
    return next_piece(s, PFS_UNDO_PLAIN);
}

static void count_change(struct script *s, const char *const *before, const char *const *after)
{
    s->inserted += !after;
    s->deleted += !before;
    s->updated += before && after;
    s->inserts |= !after;
    s->deletes |= !before;
    for (unsigned i = 0; before && after && i < s->n_columns; i++)
        s->is_changed[i] |=
            before[i] && after[i] ? strcmp(before[i], after[i]) != 0 : before[i] != after[i];
}

/* People can read a list of literals, but Postgres parses a single one faster. */
static int put_pair(struct script *s, const char *const *before, const char *const *after)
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
static int add_to_batch(struct script *s, const struct pfs_pg_row_change *change)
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

static int add_change(struct script *s, const struct pfs_pg_row_change *change)
{
    int err = change->contested != s->contested ? end_batch(s) : 0;

    if (err)
        return err;
    s->contested = change->contested;
    if (s->batch_rows++ == 0 && !(err = put_writers(s)))
        err = next_piece(s, PFS_UNDO_ROWS);
    if (err || (err = add_to_batch(s, change)))
        return err;
    count_change(s, change->old_row, change->new_row);
    return 0;
}

/* Whether a pair's rows merely share their key. `merge` goes by the key. */
static bool is_two_rows(const struct script *s, const struct pfs_pg_row_change *change)
{
    if (!change->old_row || !change->new_row || (s->job->u->merge && !s->job->u->renumber))
        return false;
    if (s->identity == PFS_UNDO_MARKED_ROWS)
        return pfs_row_versions_is_new(s->marks.heaps, change->ctid, change->xmin);
    return change->is_other_row || s->identity == PFS_UNDO_OTHER_ROWS;
}

/* Two rows are two changes in the same batch. They count as one for the progress, since a run may
 * be continued with other options. */
static int put_change(void *ctx, const struct pfs_pg_row_change *change)
{
    struct script *s = ctx;
    const struct pfs_pg_undo *u = s->job->u;
    struct pfs_pg_row_change added = *change, removed = *change;
    int err;

    if (s->total++ < s->job->resumed_rows)
        return 0;
    added.old_row = removed.new_row = NULL;
    if (!is_two_rows(s, change))
        err = add_change(s, change);
    else if (!(err = add_change(s, &added)) && !(err = add_change(s, &removed)))
        s->splits++;
    const bool is_full = s->batch_bytes + s->updates.row_bytes >= BATCH_BYTES ||
                         (u->batch_rows && s->batch_rows >= u->batch_rows);

    return !err && is_full ? end_batch(s) : err;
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

/* `overwrite` may put a whole row back, whatever the mistake has changed in it. */
static void report_table(struct script *s, const struct pfs_pg_table *t)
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

/* Whether each earlier column has a namesake of its type on the trial, and there are no others. */
static bool is_reversed(const struct pfs_pg_table *before, const struct pfs_pg_table *trial)
{
    return pfs_pg_pair_has_same_columns(&(struct pfs_pg_loaded_pair){.at = {before, trial}});
}

/* For a table that other work has written between the mistakes, and for --where. */
static int put_own_changes(struct script *s, struct pfs_pg_side sides[2],
                           const struct pfs_pg_table *const tables[2])
{
    struct pfs_undo_job *job = s->job;
    int err = !tables[1] || tables[0]->oid != tables[1]->oid; /* 1: only one by one */

    s->identity = PFS_UNDO_SAME_ROWS; /* unless a change says otherwise */
    if (!err && have_same_columns(tables[0], tables[1]) &&
        strcmp(tables[0]->file, tables[1]->file) == 0)
        return pfs_undo_replay(job, tables[0], put_change, s);
    if (!err)
        err = job->migration ? pfs_undo_compare_spared(job, sides, tables, put_change, s) : 1;
    return err <= 0 ? err : pfs_undo_refuse_shared(job, tables[0]->name);
}

static int put_changes(struct script *s, const struct pfs_undo_step *step,
                       struct pfs_pg_side sides[2], const struct pfs_pg_table *const tables[2])
{
    struct pfs_undo_job *job = s->job;
    const bool is_unaltered = tables[1] && have_same_columns(tables[0], tables[1]);
    struct pfs_pg_pages pages = {0};
    int err;

    if (job->migration ? !is_reversed(tables[0], tables[1]) : tables[1] && !is_unaltered)
        return pfs_fail(
            PFS_ENOTSUP, "the columns or the key of %s were altered, %s", tables[0]->name,
            job->u->tables[0] ? "which --table doesn't take back" : "and can't be changed back");
    if (job->u->where || pfs_undo_has_step(job, "shared", step->oid))
        return put_own_changes(s, sides, tables);
    err = pfs_undo_identify(job, tables, &s->marks, &s->identity);
    pages.with_places = s->identity == PFS_UNDO_MARKED_ROWS;
    if (!err && !(err = read_pages(step->pages, &pages)))
        err = pfs_pg_changed_rows(sides, tables, &pages, put_change, s);
    pfs_pg_pages_release(&pages);
    pfs_row_versions_release(&s->marks);
    return err;
}

static int put_table(struct script *s, const struct pfs_undo_step *step)
{
    const struct pfs_pg_side *all = s->job->sides;
    struct pfs_pg_side sides[2] = {all[PFS_UNDO_BEFORE],
                                   all[s->job->migration ? PFS_UNDO_TRIAL : PFS_UNDO_AFTER]};
    struct pfs_pg_table before = {0}, after = {0};
    const struct pfs_pg_table *tables[2] = {&before, step->later_oid ? &after : NULL};
    char file[16] = "";
    int err = pfs_pg_table_load(sides[0].sql, step->oid, &before);

    if (!err && tables[1] && !(err = pfs_pg_table_load(sides[1].sql, step->later_oid, &after)))
        err = pfs_pg_sql(all[PFS_UNDO_NOW].sql, "select relfilenode from pg_class where oid = $1",
                         pfs_path("%u", step->later_oid).s, file, sizeof(file));
    s->table++;
    s->n_columns = s->updates.n_columns = before.n_columns;
    s->inserted = s->updated = s->deleted = 0;
    fprintf(s->f, "\nCALL pg_temp.undo_table(%u, %s, %s);\n", s->table, step->words,
            *file ? file : "0");
    if (pfs_undo_has_step(s->job, "shared", step->oid))
        fprintf(s->f, "UPDATE pg_temp.undo_tables SET shared = true WHERE n = %u;\n", s->table);
    if (!err && !(err = put_changes(s, step, sides, tables)) && !(err = end_batch(s)))
        report_table(s, &before);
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

int pfs_undo_find_progress(struct pfs_undo_job *job)
{
    struct pfs_pg_session *now = job->sides[PFS_UNDO_NOW].sql;
    json_t *xids = pfs_xid_set_text(&job->xids);
    int err = pfs_pg_sql_run(now, "set session_replication_role = replica", 0, NULL);

    if (!err && job->migration) /* for undo_make_spared() */
        err = pfs_pg_sql_run(job->sides[PFS_UNDO_BEFORE].sql, plan_marks_sql, 0, NULL);
    if (!err && !(err = pfs_pg_sql_run(now, plan_marks_sql, 0, NULL)))
        err = pfs_pg_sql_run(now,
                             "select run, (select pg_temp.undo_numbers('at_' || run)) "
                             "from pg_temp.undo_hash(row($1::text, $2::text, $3::text)::text) run",
                             3,
                             PFS_ARGS(json_string_value(xids),
                                      pfs_undo_step(job, "begin", NULL)->words, job->where_hex));
    json_decref(xids);
    if (err)
        return err;
    snprintf(job->run, sizeof(job->run), "%s", pfs_pg_sql_value(now, 0, 0));
    job->resumed_rows = strtoull(pfs_pg_sql_value(now, 0, 1), NULL, 10);
    if (job->resumed_rows)
        pfs_undo_note(job,
                      pfs_path("this continues after %" PRIu64 " rows that earlier batches have "
                               "taken back",
                               job->resumed_rows)
                          .s);
    return 0;
}

static void put_choices(const struct pfs_undo_job *job, FILE *f)
{
    fprintf(f,
            "CALL pg_temp.undo_choose(keep => %s, renumber => %s,\n"
            "    counters => '%s', absolute => '%s', unrelated => '%s', now_xid => %" PRIu64 ",\n"
            "    fills => '%s', side_table => '%s', followed => '{",
            job->u->keep ? "true" : "false", job->u->renumber ? "true" : "false", job->counters_hex,
            job->absolute_hex, job->unrelated_hex, job->now_xid, job->fills_hex,
            job->side_table_hex);
    for (size_t i = 0; i < job->later.n_heaps; i++)
        fprintf(f, "%s%" PRIu64, i ? "," : "", pfs_json_uint(job->later.heaps[i].file, "number"));
    fputs("}');\n", f);
}

static void put_overlapping(const struct pfs_xid_set *xids, uint64_t first_mistake, FILE *f)
{
    struct pfs_xid_set older = {0, xids->runs};

    while (older.n < xids->n && xids->runs[older.n].first < first_mistake)
        older.n++;
    if (older.n == 0)
        return;
    json_t *runs = pfs_xid_set_json(&older);

    fputs("CALL pg_temp.undo_add_overlapping('", f);
    json_dumpf(runs, f, JSON_COMPACT);
    fputs("');\n", f);
    json_decref(runs);
}

static int put_tools(struct script *s)
{
    static const char *const tools[] = {
        plan_tools_sql,  plan_rights_sql,     plan_marks_sql,    plan_input_sql,      plan_rules_sql,
        plan_rows_sql,   plan_keys_sql,       plan_identity_sql, plan_sequences_sql, plan_write_sql,
        plan_report_sql, plan_undeclared_sql, plan_model_sql};
    const struct pfs_undo_job *job = s->job;
    const struct pfs_pg_undo *u = job->u;
    json_t *xids = pfs_xid_set_json(&job->xids);

    fprintf(s->f, "%c\n", PFS_UNDO_TOOLS);
    for (size_t i = 0; i < sizeof(tools) / sizeof(*tools); i++)
        fputs(tools[i], s->f);
    fprintf(s->f, "%s\n-- What is taken back\n\nCALL pg_temp.undo_begin(%s, '",
            job->migration ? plan_reshape_sql : "", pfs_undo_step(job, "begin", NULL)->words);
    json_dumpf(xids, s->f, JSON_COMPACT);
    json_decref(xids);
    fputs("', ", s->f);
    pfs_pg_put_value(s->f, job->where_hex);
    fprintf(s->f, ", '%s', %" PRIu64 ",\n    overwrite => %s, merge => %s, skip => %s);\n",
            job->run, job->resumed_rows, u->overwrite ? "true" : "false",
            u->merge ? "true" : "false", u->skip ? "true" : "false");
    put_choices(job, s->f);
    put_overlapping(&job->open, job->xids.runs[0].first, s->f);
    put_overlapping(&job->window, job->xids.runs[0].first, s->f);
    return put_writers(s);
}

static int put_schema(struct script *s)
{
    struct pfs_undo_job *job = s->job;
    char version[64];
    int err;

    if (job->migration) {
        if ((err = pfs_pg_sql(job->sides[PFS_UNDO_NOW].sql, "select pg_temp.undo_schema_version()",
                              NULL, version, sizeof(version))) ||
            (err = next_piece(s, PFS_UNDO_PROOFS)))
            return err;
        put_steps(s, "hold");
        fprintf(s->f, "CALL pg_temp.undo_expect_schema('%s');\n", version);
    }
    if ((err = next_piece(s, PFS_UNDO_PLAIN)))
        return err;
    put_steps(s, "first");
    if (job->definitions)
        put_definitions(s->f, job->definitions);
    if (job->migration)
        err = pfs_undo_migration_put(job, s->f);
    put_steps(s, "second");
    put_steps(s, "returning");
    if (!err)
        err = next_piece(s, PFS_UNDO_MODEL);
    return err ? err : next_piece(s, PFS_UNDO_PLAIN);
}

/* A batch knows nothing of the rows in others. */
static int check_batches(const struct script *s)
{
    const struct pfs_undo_job *job = s->job;
    const char *why = NULL;

    if (job->definitions || job->migration)
        why = "schema changes are";
    else if (s->inserts && s->deletes && pfs_undo_step(job, "moves", NULL))
        why = "rows that may have changed their keys are";
    else if (job->u->renumber)
        why = "with renumber, rows are";
    else if (job->u->skip && (s->inserts || s->deletes) && pfs_undo_step(job, "related", NULL))
        why = "with skip, rows that refer to each other are";
    return why && job->u->batch_rows
               ? pfs_fail(PFS_ENOTSUP, "%s only taken back all at once; leave --batch out", why)
               : 0;
}

static int put_end(struct script *s)
{
    struct pfs_undo_job *job = s->job;
    int err;

    if (!s->total && !job->definitions && !job->migration)
        return pfs_fail(PFS_ENOTSUP, "%s",
                        job->u->where ? "no changed row matches --where"
                                      : "the transaction has left all rows as they were");
    if ((err = pfs_undo_model(job)) || (err = check_batches(s)) ||
        (err = pfs_undo_parents_begin(job)))
        return err;
    if ((err = next_piece(s, PFS_UNDO_SETTLE)) || (err = next_piece(s, PFS_UNDO_PLAIN)) ||
        (job->migration && ((err = pfs_undo_migration_finish(job, s->total > 0)) ||
                            (err = pfs_undo_migration_put(job, s->f)))))
        return err;
    put_steps(s, "last");
    fputs("CALL pg_temp.undo_note_progress(finished => true);\nDISCARD TEMP;\n", s->f);
    if (fflush(s->f) != 0 || ferror(s->f))
        return pfs_fail_errno(errno, "a temporary file in /tmp");
    return pfs_pg_sql_run(job->sides[PFS_UNDO_NOW].sql, "discard temp", 0, NULL);
}

int pfs_undo_script(struct pfs_undo_job *job)
{
    struct script s = {.job = job, .f = tmpfile()};
    int err;

    if (!(job->script = s.f))
        return pfs_fail_errno(errno, "a temporary file in /tmp");
    pfs_buf_init(&s.row, ROW_MAX_BYTES);
    if (!(err = put_tools(&s)))
        err = put_schema(&s);
    for (const struct pfs_undo_step *t = NULL; !err && (t = pfs_undo_step(job, "table", t));)
        err = put_table(&s, t);
    pfs_buf_release(&s.row);
    pfs_update_chunks_release(&s.updates);
    return err ? err : put_end(&s);
}
