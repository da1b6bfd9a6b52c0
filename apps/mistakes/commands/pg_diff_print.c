#include "apps/mistakes/commands/pg_diff_print.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/quote.h"

#define CELL_BYTES  200       /* more of a value isn't shown to people */
#define BATCH_BYTES (1 << 20) /* of rows that are aligned with each other */
#define COLUMNS_MAX 1601      /* Postgres' limit, and the sign */

static const char *change_of(bool in_a, bool in_b)
{
    return !in_a ? "added" : !in_b ? "removed" : "changed";
}

static struct pfs_path lower(const char *text)
{
    struct pfs_path out = pfs_path("%s", text);

    for (char *c = out.s; *c; c++)
        *c = (char)tolower((unsigned char)*c);
    return out;
}

static struct pfs_path shown(const char *text)
{
    struct pfs_path out;
    size_t len = strnlen(text, CELL_BYTES);

    while (len > 0 && (text[len] & 0xc0) == 0x80)
        len--;
    pfs_quote(pfs_path("%.*s%s", (int)len, text, text[len] ? "..." : "").s, false, out.s,
              sizeof(out.s));
    return out;
}

/* --- JSON: one list of changes, each on a line ------------------------------------------------ */

static json_t *element(const struct cmd_diff_printer *p, const char *type, const char *name)
{
    return json_pack("{s:s, s:o, s:o}", "type", type, "database", pfs_json_text(p->database),
                     "name", pfs_json_text(name));
}

static void put_json(struct cmd_diff_printer *p, json_t *j)
{
    fputs(p->n_changes++ ? ",\n  " : "{\"changes\": [\n  ", stdout);
    json_dumpf(j, stdout, 0);
    json_decref(j);
}

static json_t *row_json(const struct pfs_pg_table *t, const char *const *row, bool only_key)
{
    json_t *j = row ? json_object() : json_null();

    for (unsigned i = 0; row && i < t->n_columns; i++) {
        json_t *name = pfs_json_text(t->columns[i].name);

        if (!only_key || t->columns[i].key)
            pfs_json_set_text(j, json_string_value(name), row[i]);
        json_decref(name);
    }
    return j;
}

/* --- CSV, as COPY has it: NULL is empty, and an empty text is quoted -------------------------- */

/* Whether a spreadsheet would compute this text. A plain negative number is none. */
static bool is_formula(const char *text)
{
    text += strspn(text, " \t\r\n");
    if (*text == '-' && isdigit((unsigned char)text[1]) &&
        !text[1 + strspn(text + 1, "0123456789.")])
        return false;
    return *text && strchr("=+-@", *text);
}

/* Some spreadsheets also split at semicolons and tabs. */
static void put_field(struct cmd_diff_printer *p, FILE *f, const char *text, bool first)
{
    const bool formula = text && is_formula(text), defused = formula && p->for_spreadsheet;

    p->has_formula |= formula && !defused;
    if (!first)
        fputc(',', f);
    if (!text)
        return;
    if (*text && !defused && !strpbrk(text, p->for_spreadsheet ? ",\"\r\n;\t" : ",\"\r\n")) {
        fputs(text, f);
        return;
    }
    fputs(defused ? "\"'" : "\"", f);
    for (; *text; text++) {
        if (*text == '"')
            fputc('"', f);
        fputc(*text, f);
    }
    fputc('"', f);
}

static void put_summary(struct cmd_diff_printer *p, const char *kind, const char *name,
                        const char *change, const struct pfs_pg_table_change *t)
{
    if (p->n_changes++ == 0)
        puts("database,kind,name,change,inserted,updated,deleted");
    put_field(p, stdout, p->database, true);
    put_field(p, stdout, kind, false);
    put_field(p, stdout, name, false);
    put_field(p, stdout, change, false);
    if (t && !t->unlogged)
        printf(",%llu,%llu,%llu\n", (unsigned long long)t->inserted, (unsigned long long)t->updated,
               (unsigned long long)t->deleted);
    else
        puts(",,,");
}

/* Partitions share a header. */
static void put_header(struct cmd_diff_printer *p, const struct pfs_pg_table *t)
{
    char *header = NULL;
    size_t len;
    FILE *f = open_memstream(&header, &len);

    if (!f)
        return;
    fputs("change,database,table", f);
    for (unsigned i = 0; i < t->n_columns; i++)
        put_field(p, f, t->columns[i].name, false);
    if (fclose(f) == 0 && (!p->header || strcmp(header, p->header) != 0))
        puts(header);
    free(p->header);
    p->header = header;
}

static void put_csv_row(struct cmd_diff_printer *p, const struct pfs_pg_table *t,
                        const char *change, const char *const *row)
{
    fputs(change, stdout);
    put_field(p, stdout, p->database, false);
    put_field(p, stdout, t->name, false);
    for (unsigned i = 0; i < t->n_columns; i++)
        put_field(p, stdout, row[i], false);
    putchar('\n');
}

/* --- for people ------------------------------------------------------------------------------- */

static void flush_lines(struct cmd_diff_printer *p)
{
    pfs_progress_clear(&p->progress);
    if (p->listing != CMD_DIFF_NOTHING)
        cmd_table_print(&p->lines);
    p->listing = CMD_DIFF_NOTHING;
}

static void begin_paragraph(struct cmd_diff_printer *p)
{
    flush_lines(p);
    if (p->n_changes++)
        putchar('\n');
    if (!p->has_title && !*p->database)
        puts("Cluster");
    else if (!p->has_title)
        printf("Database %s\n", shown(p->database).s);
    p->has_title = true;
}

static void begin_line(struct cmd_diff_printer *p, bool of_tables)
{
    static const char *const titles[2][6] = {
        {"CHANGE", "KIND", "NAME"}, {"TABLE", ">INSERTED", ">UPDATED", ">DELETED", "NOTE"}};

    if (p->listing == (of_tables ? CMD_DIFF_TABLES : CMD_DIFF_OBJECTS))
        return;
    begin_paragraph(p);
    p->listing = of_tables ? CMD_DIFF_TABLES : CMD_DIFF_OBJECTS;
    cmd_table_init(&p->lines, false, titles[of_tables]);
}

static size_t width_of(const char *text)
{
    size_t width = 0;

    for (; *text; text++)
        width += (*text & 0xc0) != 0x80;
    return width;
}

static void flush_rows(struct cmd_diff_printer *p)
{
    size_t widths[COLUMNS_MAX] = {0};
    const json_t *row;

    for (unsigned print = 0; print < 2; print++) {
        for (size_t i = 0; (row = json_array_get(p->rows, i)); i++) {
            for (size_t k = 0, n = json_array_size(row); k < n && k < COLUMNS_MAX; k++) {
                const char *text = json_string_value(json_array_get(row, k));
                const size_t width = width_of(text);

                widths[k] = width > widths[k] ? width : widths[k];
                if (print)
                    printf("%s%*s", text, k + 1 < n ? (int)(widths[k] - width) + 2 : 0,
                           k + 1 < n ? "" : "\n");
            }
        }
    }
    json_array_clear(p->rows);
    p->rows_bytes = 0;
}

/* row: NULL for the titles. */
static void add_row(struct cmd_diff_printer *p, const struct pfs_pg_table *t, const char *sign,
                    const char *const *row)
{
    json_t *cells = json_pack("[s]", sign);

    for (unsigned i = 0; i < t->n_columns; i++) {
        const struct pfs_path text = shown(!row ? t->columns[i].name : row[i] ? row[i] : "(null)");

        json_array_append_new(cells, json_string_nocheck(text.s));
        p->rows_bytes += strlen(text.s) + 64;
    }
    json_array_append_new(p->rows, cells);
    p->rows_bytes += 128;
}

/* --- the report ------------------------------------------------------------------------------- */

static void on_database(void *ctx, const char *name)
{
    struct cmd_diff_printer *p = ctx;

    flush_lines(p);
    snprintf(p->database, sizeof(p->database), "%s", name);
    p->has_title = false;
}

static void on_object(void *ctx, const char *kind, const char *name, const char *const sql[2])
{
    struct cmd_diff_printer *p = ctx;
    const char *change = change_of(sql[0], sql[1]);

    pfs_progress_clear(&p->progress);
    if (p->format == CMD_DIFF_JSON) {
        json_t *j = element(p, "schema", name);

        pfs_json_set_text(j, "kind", lower(kind).s);
        pfs_json_set_text(j, "change", change);
        pfs_json_set_text(j, "old", sql[0]);
        pfs_json_set_text(j, "new", sql[1]);
        put_json(p, j);
    } else if (p->format == CMD_DIFF_CSV && p->with_rows) {
        fprintf(stderr, "%s %s was %s\n", lower(kind).s, shown(name).s, change);
    } else if (p->format == CMD_DIFF_CSV) {
        put_summary(p, lower(kind).s, name, change, NULL);
    } else {
        begin_line(p, false);
        cmd_table_text(&p->lines, change);
        cmd_table_text(&p->lines, lower(kind).s);
        cmd_table_text(&p->lines, name);
    }
}

static int on_row(void *ctx, const struct pfs_pg_table *t, const struct pfs_pg_row_change *c)
{
    struct cmd_diff_printer *p = ctx;
    const bool both = c->old_row && c->new_row;

    pfs_progress_clear(&p->progress);
    if (p->format == CMD_DIFF_JSON) {
        json_t *j = element(p, "row", t->name);

        pfs_json_set_text(j, "change", both ? "updated" : c->old_row ? "deleted" : "inserted");
        json_object_set_new(j, "key",
                            row_json(t,
                                     !c->by_key   ? NULL
                                     : c->new_row ? c->new_row
                                                  : c->old_row,
                                     true));
        json_object_set_new(j, "old", row_json(t, c->old_row, false));
        json_object_set_new(j, "new", row_json(t, c->new_row, false));
        put_json(p, j);
    } else if (p->format == CMD_DIFF_CSV) {
        if (!p->in_rows)
            put_header(p, t);
        if (c->old_row)
            put_csv_row(p, t, both ? "old" : "deleted", c->old_row);
        if (c->new_row)
            put_csv_row(p, t, both ? "new" : "inserted", c->new_row);
    } else {
        if (!p->in_rows) {
            begin_paragraph(p);
            printf("Table %s\n", shown(t->name).s);
        }
        if (p->rows_bytes >= BATCH_BYTES)
            flush_rows(p);
        if (p->rows_bytes == 0)
            add_row(p, t, "", NULL);
        if (c->old_row)
            add_row(p, t, both ? "<" : "-", c->old_row);
        if (c->new_row)
            add_row(p, t, both ? ">" : "+", c->new_row);
    }
    p->in_rows = true;
    return ferror(stdout) ? pfs_fail_errno(errno, "standard output") : 0;
}

static struct pfs_path note_of(const struct pfs_pg_table_change *t)
{
    const char *state = t->unlogged         ? "unlogged: can't be compared"
                        : t->columns_differ ? "its columns differ"
                                            : "";

    return t->old_name ? pfs_path("was %s%s%s", t->old_name, *state ? "; " : "", state)
                       : pfs_path("%s", state);
}

static void on_table(void *ctx, const struct pfs_pg_table_change *t)
{
    struct cmd_diff_printer *p = ctx;
    const uint64_t counts[] = {t->inserted, t->updated, t->deleted};

    pfs_progress_clear(&p->progress);
    p->in_rows = false;
    if (p->format == CMD_DIFF_JSON) {
        json_t *j = element(p, "table", t->name);

        pfs_json_set_text(j, "old_name", t->old_name);
        pfs_json_set_bool(j, "unlogged", t->unlogged);
        pfs_json_set_bool(j, "columns_differ", t->columns_differ);
        if (!t->unlogged) {
            pfs_json_set_uint(j, "inserted", t->inserted);
            pfs_json_set_uint(j, "updated", t->updated);
            pfs_json_set_uint(j, "deleted", t->deleted);
        }
        put_json(p, j);
    } else if (p->format == CMD_DIFF_CSV && !p->with_rows) {
        put_summary(p, "rows", t->name, *note_of(t).s ? note_of(t).s : NULL, t);
    } else if (p->format == CMD_DIFF_CSV) {
        if (*note_of(t).s)
            fprintf(stderr, "%s: %s\n", shown(t->name).s, shown(note_of(t).s).s);
    } else {
        flush_rows(p);
        begin_line(p, true);
        cmd_table_text(&p->lines, t->name);
        for (unsigned i = 0; i < 3; i++)
            if (t->unlogged)
                cmd_table_text(&p->lines, NULL);
            else
                cmd_table_number(&p->lines, counts[i]);
        cmd_table_text(&p->lines, note_of(t).s);
    }
}

static struct pfs_path value_of(const char *state)
{
    return !*state ? pfs_path("none")
                   : pfs_path("%.*s%s", (int)strcspn(state, ","), state,
                              strstr(state, "false") ? " (unused)" : "");
}

static json_t *state_json(const char *state)
{
    return !*state ? json_null()
                   : json_pack("{s:I, s:b}", "last_value", (json_int_t)strtoll(state, NULL, 10),
                               "is_called", !strstr(state, "false"));
}

static void on_sequence(void *ctx, const char *name, const char *old_state, const char *new_state)
{
    struct cmd_diff_printer *p = ctx;
    const struct pfs_path change =
        pfs_path("from %s to %s", value_of(old_state).s, value_of(new_state).s);

    pfs_progress_clear(&p->progress);
    if (p->format == CMD_DIFF_JSON) {
        json_t *j = element(p, "sequence", name);

        json_object_set_new(j, "old", state_json(old_state));
        json_object_set_new(j, "new", state_json(new_state));
        put_json(p, j);
    } else if (p->format == CMD_DIFF_CSV && p->with_rows) {
        fprintf(stderr, "%s: %s\n", shown(name).s, change.s);
    } else if (p->format == CMD_DIFF_CSV) {
        put_summary(p, "sequence", name, change.s, NULL);
    } else {
        begin_line(p, true);
        cmd_table_text(&p->lines, name);
        for (unsigned i = 0; i < 3; i++)
            cmd_table_text(&p->lines, NULL);
        cmd_table_text(&p->lines, pfs_path("sequence: %s", change.s).s);
    }
}

static void on_progress(void *ctx, const char *what)
{
    struct cmd_diff_printer *p = ctx;

    if (what && (p->format != CMD_DIFF_JSON || p->n_changes == 0)) /* JSON's line is open */
        pfs_progress_show(&p->progress, "comparing %s", shown(what).s);
    else
        pfs_progress_clear(&p->progress);
}

struct pfs_pg_diff_report cmd_diff_print_begin(struct cmd_diff_printer *p)
{
    pfs_progress_start(&p->progress, true);
    p->rows = json_array();
    return (struct pfs_pg_diff_report){p,        on_database, on_object,  on_row,
                                       on_table, on_sequence, on_progress};
}

void cmd_diff_print_end(struct cmd_diff_printer *p, bool complete)
{
    flush_rows(p);
    flush_lines(p);
    if (complete && p->format == CMD_DIFF_JSON)
        puts(p->n_changes ? "\n]}" : "{\"changes\": []}");
    if (complete && p->format == CMD_DIFF_TABLE && p->n_changes == 0)
        puts("No differences.");
    if (p->has_formula && isatty(STDERR_FILENO))
        fputs("A spreadsheet would treat some of these cells as formulas: use -f spreadsheet to "
              "escape them.\n",
              stderr);
    json_decref(p->rows);
    free(p->header);
}
