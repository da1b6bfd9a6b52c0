#include "tools/cli/undo_print.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/json.h"
#include "base/path.h"
#include "base/quote.h"
#include "pg/undo/undo.h"
#include "tools/cli/table.h"

#define REASONS_SHOWN   4
#define CONFLICTS_SHOWN 3 /* on a terminal */

static void say(const char *prefix, const char *text)
{
    char safe[4096];

    pfs_quote(text, false, safe, sizeof(safe));
    fprintf(stderr, "%s%s\n", prefix, safe);
}

static void print_texts(const json_t *list, const char *prefix)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        say(prefix, json_string_value(json_array_get(list, i)));
}

static struct pfs_path rows_text(uint64_t n)
{
    return pfs_path("%" PRIu64 " %s", n, n == 1 ? "row" : "rows");
}

/* --- conflicts -------------------------------------------------------------------------------- */

void cmd_undo_print_reasons(const json_t *result)
{
    const json_t *conflicts = json_object_get(result, "conflicts"), *c;
    json_t *counts = json_object();
    size_t shown = 0;

    for (size_t i = 0; (c = json_array_get(conflicts, i)); i++) {
        const struct pfs_path key =
            pfs_path("%s: %s", pfs_json_string(c, "table"), pfs_json_string(c, "reason"));

        pfs_json_set_uint(counts, key.s, pfs_json_uint(counts, key.s) + 1);
    }
    for (void *i = json_object_iter(counts); i && shown < REASONS_SHOWN;
         i = json_object_iter_next(counts, i), shown++) {
        const uint64_t n = pfs_json_uint(counts, json_object_iter_key(i));
        const char *at_least =
            json_array_size(conflicts) >= PFS_PG_UNDO_CONFLICTS_MAX ? "at least " : "";

        say("  ", pfs_path("%s%s of %s", at_least, rows_text(n).s, json_object_iter_key(i)).s);
    }
    if (json_object_size(counts) > shown)
        fprintf(stderr, "  and for %zu other reasons\n", json_object_size(counts) - shown);
    json_decref(counts);
}

/* 0: standard output is no terminal. */
static unsigned terminal_width(void)
{
    struct winsize size;

    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0)
        return 0;
    return size.ws_col >= 20 ? size.ws_col : 80;
}

static void print_clipped(const char *text, unsigned width)
{
    char safe[4096];
    const char *end = safe;

    pfs_quote(text, false, safe, sizeof(safe));
    for (unsigned n = 0; *end && n + 4 < width; n++)
        end += pfs_utf8_len(end) ? pfs_utf8_len(end) : 1;
    printf("%.*s%s\n", (int)(end - safe), safe, *end ? "..." : "");
}

static void print_first_conflicts(const json_t *conflicts, unsigned width)
{
    const json_t *c;

    for (size_t i = 0; i < CONFLICTS_SHOWN && (c = json_array_get(conflicts, i)); i++)
        print_clipped(
            pfs_path("Conflict: %s %s", pfs_json_string(c, "table"), pfs_json_string(c, "row")).s,
            width);
    if (json_array_size(conflicts) > 0)
        puts("With `| less`, the command lists the conflicts in full.");
}

static void print_conflicts(const json_t *conflicts)
{
    static const struct cmd_column columns[] = {{"TABLE", cmd_table_text_of, "table"},
                                                {"CONFLICT", cmd_table_text_of, "reason"},
                                                {"ROW", cmd_table_text_of, "row"},
                                                {"COLUMNS", cmd_table_text_of, "columns"},
                                                {0}};

    cmd_table_list(conflicts, columns, false);
}

/* --- columns that were written again ---------------------------------------------------------- */

static void print_choice(const json_t *c, const char *option, const char *field)
{
    const char *value = pfs_json_string(c, field);
    const bool is_advised = strcmp(option, pfs_json_string(c, "advice")) == 0;
    const struct pfs_path writes = pfs_path("%s%s", *value ? " writes " : "", value);

    if (is_advised)
        say("  * --", pfs_path("%s%s (%s)", option, writes.s, pfs_json_string(c, "why")).s);
    else if (*value)
        say("    --", pfs_path("%s%s", option, writes.s).s);
}

static void print_choices(const json_t *c)
{
    if (*pfs_json_string(c, "advice")) {
        print_choice(c, "absolute", "kept");
        print_choice(c, "counter", "counted");
    } else if (*pfs_json_string(c, "kept")) {
        say("    ", pfs_path("keep writes %s, and overwrite %s", pfs_json_string(c, "kept"),
                             pfs_json_string(c, "restored"))
                        .s);
    }
}

static void print_column(const json_t *c)
{
    const char *example = pfs_json_string(c, "example");

    say("Written again: ",
        pfs_path("%s.%s, in %s%s%s", pfs_json_string(c, "table"), pfs_json_string(c, "column"),
                 rows_text(pfs_json_uint(c, "rows")).s, *example ? "; for example: " : "", example)
            .s);
}

static void print_columns(const json_t *list)
{
    fflush(stdout);
    for (size_t i = 0; i < json_array_size(list); i++)
        print_column(json_array_get(list, i));
}

/* On a terminal, of the columns about which nothing is asked, only the first is shown. */
static void print_questions(const json_t *list, bool is_terminal)
{
    const json_t *c;
    size_t others = 0;

    for (size_t i = 0; (c = json_array_get(list, i)); i++) {
        if (is_terminal && !*pfs_json_string(c, "advice") && others++ > 0)
            continue;
        print_column(c);
        print_choices(c);
    }
    if (others > 1)
        fprintf(stderr, "Written again: %zu more; with keep, their later values stay\n",
                others - 1);
}

/* --- the whole -------------------------------------------------------------------------------- */

static void print_tables(const json_t *tables)
{
    static const struct cmd_column columns[] = {{"TABLE", cmd_table_text_of, "table"},
                                                {">INSERTED", cmd_table_number_of, "inserted"},
                                                {">UPDATED", cmd_table_number_of, "updated"},
                                                {">DELETED", cmd_table_number_of, "deleted"},
                                                {">SKIPPED", cmd_table_number_of, "skipped"},
                                                {0}};

    cmd_table_list(tables, columns, false);
}

static void print_applied(const json_t *result)
{
    const json_t *tables = json_object_get(result, "tables");
    uint64_t skipped = 0;

    for (size_t i = 0; i < json_array_size(tables); i++)
        skipped += pfs_json_uint(json_array_get(tables, i), "skipped");
    print_tables(tables);
    printf("Took transaction %" PRIu64 " back", pfs_json_uint(result, "xid"));
    if (pfs_json_uint(result, "transactions") > 1)
        printf(", and %" PRIu64 " more", pfs_json_uint(result, "transactions") - 1);
    if (skipped)
        printf(", except for %" PRIu64 " skipped %s", skipped, skipped == 1 ? "row" : "rows");
    printf(". The snapshot %s has the state before that.\n", pfs_json_string(result, "snapshot"));
}

void cmd_undo_print_result(const json_t *result, bool is_refused, bool is_dry_run)
{
    const json_t *refusals = json_object_get(result, "refusals");
    const json_t *conflicts = json_object_get(result, "conflicts");
    const json_t *columns = json_object_get(result, "columns");
    const unsigned width = is_refused ? terminal_width() : 0;

    if (is_refused)
        print_questions(columns, width > 0);
    print_texts(json_object_get(result, "notes"), "Note: ");
    if (json_array_size(refusals) > 1)
        print_texts(refusals, "Refused: ");
    if (width)
        print_first_conflicts(conflicts, width);
    else
        print_conflicts(conflicts);
    if (!is_refused)
        print_columns(columns);
    if (pfs_json_bool(result, "applied")) {
        print_applied(result);
    } else if (is_dry_run && !is_refused) {
        print_tables(json_object_get(result, "tables"));
        puts("The rehearsal has succeeded. Nothing was changed; --apply does that.");
    }
    fflush(stdout);
}

void cmd_undo_print_model(const json_t *result)
{
    static const struct cmd_column columns[] = {{"TABLE", cmd_table_text_of, "table"},
                                                {"COLUMNS", cmd_table_text_of, "columns"},
                                                {"KIND", cmd_table_text_of, "kind"},
                                                {"PARENT", cmd_table_text_of, "parent"},
                                                {"GRADE", cmd_table_text_of, "grade"},
                                                {"EVIDENCE", cmd_table_text_of, "evidence"},
                                                {0}};
    const json_t *model = json_object_get(result, "model");

    print_texts(json_object_get(result, "notes"), "Note: ");
    cmd_table_list(model, columns, false);
    if (json_array_size(model) == 0)
        puts("The rows of these tables show nothing beyond the schema.");
}
