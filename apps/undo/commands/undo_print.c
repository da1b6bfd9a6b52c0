#include "apps/undo/commands/undo_print.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "apps/cli/table.h"
#include "base/bytes.h"
#include "base/json.h"
#include "base/path.h"
#include "base/quote.h"

#define SCREEN_LINES    23 /* and one for the prompt */
#define REASONS_SHOWN   4
#define XIDS_SHOWN      3
#define WIDTH           100 /* columns of a line that shows values or table names */
#define CONFLICTS_SHOWN 3   /* on a terminal */

/* What is left for the details. */
struct undo_screen {
    unsigned free_lines;
    bool is_cut;
};

/* Lines wrap only on a terminal. */
static unsigned screen_width(void)
{
    struct winsize size;

    if (ioctl(STDERR_FILENO, TIOCGWINSZ, &size) != 0)
        return INT_MAX;
    return size.ws_col >= 20 ? size.ws_col : 80;
}

unsigned cmd_undo_count_lines(const char *text)
{
    const unsigned width = screen_width();
    unsigned lines = 0;

    while (*text) {
        const size_t len = strcspn(text, "\n");

        lines += len ? (unsigned)((len + width - 1) / width) : 1;
        text += len + (text[len] != '\0');
    }
    return lines;
}

/* screen: NULL if there is no limit. */
static void say(struct undo_screen *screen, const char *prefix, const char *text)
{
    char safe[4096];

    pfs_quote(text, false, safe, sizeof(safe));
    if (screen) {
        const unsigned lines = cmd_undo_count_lines(pfs_path("%s%s", prefix, safe).s);

        screen->is_cut |= lines > screen->free_lines;
        if (screen->is_cut)
            return;
        screen->free_lines -= lines;
    }
    fprintf(stderr, "%s%s\n", prefix, safe);
}

static void print_texts(struct undo_screen *screen, const json_t *list, const char *prefix)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        say(screen, prefix, json_string_value(json_array_get(list, i)));
}

static struct pfs_path rows_text(uint64_t n)
{
    return pfs_path("%" PRIu64 " %s", n, n == 1 ? "row" : "rows");
}

/* --- conflicts -------------------------------------------------------------------------------- */

static void print_reasons(struct undo_screen *screen, const json_t *result)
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

        say(screen, "  ",
            pfs_path("%s%s of %s", at_least, rows_text(n).s, json_object_iter_key(i)).s);
    }
    if (json_object_size(counts) > shown)
        say(screen, "  ",
            pfs_path("and for %zu other reasons", json_object_size(counts) - shown).s);
    json_decref(counts);
    for (size_t i = 0; (c = json_array_get(json_object_get(result, "doubts"), i)); i++)
        say(screen, "  ", pfs_json_string(c, "message"));
}

static void print_first_conflicts(struct undo_screen *screen, const json_t *conflicts)
{
    const json_t *c;

    for (size_t i = 0; i < CONFLICTS_SHOWN && (c = json_array_get(conflicts, i)); i++)
        say(screen, "Conflict: ",
            pfs_path("%s %s", pfs_json_string(c, "table"), pfs_json_string(c, "label")).s);
    screen->is_cut |= json_array_size(conflicts) > CONFLICTS_SHOWN;
}

static void print_conflicts(const json_t *conflicts)
{
    static const struct cmd_column columns[] = {{"TABLE", cmd_table_text_of, "table"},
                                                {"CONFLICT", cmd_table_text_of, "reason"},
                                                {"ROW", cmd_table_text_of, "key"},
                                                {"COLUMNS", cmd_table_text_of, "columns"},
                                                {0}};

    cmd_table_list(conflicts, columns, false);
}

/* --- columns that were written again ---------------------------------------------------------- */

static bool has_rule(const json_t *column, const char *rule)
{
    return strcmp(pfs_json_string(column, "rule"), rule) == 0;
}

/* What the options would write in the example, if there is more to say than its values; or "". */
static struct pfs_path outcome_of(const json_t *c)
{
    const char *kept = pfs_json_string(c, "kept"), *counted = pfs_json_string(c, "counted");
    const char *why = pfs_json_string(c, "why");

    if (has_rule(c, "derived"))
        return pfs_path("keep recomputes it (%s)", why);
    if (*counted && has_rule(c, "unproven"))
        return pfs_path("--counter writes %s, and --absolute %s", counted, kept);
    return *kept && *why ? pfs_path("keep writes %s (%s)", kept, why) : pfs_path("%s", why);
}

static void print_values(struct undo_screen *screen, const json_t *c)
{
    const char *old = pfs_json_string(c, "old"), *wrong = pfs_json_string(c, "wrong");
    const struct pfs_path line =
        pfs_path("old %s, wrong %s, now %s", old, wrong, pfs_json_string(c, "now"));

    if (*old && strlen(line.s) + 4 <= WIDTH) {
        say(screen, "    ", line.s);
    } else if (*old) {
        say(screen, "    old   ", old);
        say(screen, "    wrong ", wrong);
        say(screen, "    now   ", pfs_json_string(c, "now"));
    }
}

/* Print the columns that later work has written again. With `unrestored`, these are the columns
 * whose old values `keep` would lose, with an example; otherwise they are the remaining ones. */
static void print_columns(struct undo_screen *screen, const json_t *columns, bool unrestored)
{
    const json_t *c;

    for (size_t i = 0; (c = json_array_get(columns, i)); i++) {
        const struct pfs_path outcome = outcome_of(c);
        const struct pfs_path what =
            pfs_path("Written again: %s.%s, in %s", pfs_json_string(c, "table"),
                     pfs_json_string(c, "column"), rows_text(pfs_json_uint(c, "rows")).s);
        const struct pfs_path with_key =
            pfs_path("%s, such as %s", what.s, pfs_json_string(c, "key"));

        if ((pfs_json_uint(c, "unrestored") > 0 || has_rule(c, "unproven")) != unrestored)
            continue;
        say(screen, "",
            unrestored && *pfs_json_string(c, "key") && strlen(with_key.s) <= WIDTH ? with_key.s
                                                                                    : what.s);
        if (unrestored)
            print_values(screen, c);
        if (*outcome.s && screen)
            say(screen, "    ", outcome.s);
    }
}

/* --- related work ----------------------------------------------------------------------------- */

static void print_other_tables(struct undo_screen *screen, const json_t *names)
{
    struct pfs_path line = {"the later ones also wrote"};

    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));

        if (strlen(line.s) + strlen(name) + 4 > WIDTH) {
            say(screen, "  ", line.s);
            line = (struct pfs_path){" "};
        }
        line = pfs_path("%s %s%s", line.s, name, i + 1 < json_array_size(names) ? "," : "");
    }
    if (json_array_size(names))
        say(screen, "  ", line.s);
}

/* Print the report of related work, and the command that would undo that work. After a refusal,
 * `u` and `line` are NULL, and no command is printed, since the refusal's choices include it. */
static void print_related(struct undo_screen *screen, const struct pfs_pg_undo *u,
                          const struct cmd_undo_line *line, const json_t *result)
{
    const json_t *related = json_object_get(result, "related"), *r;
    const json_t *tables = json_object_get(related, "tables"),
                 *gaps = json_object_get(related, "gaps");

    if (json_array_size(tables))
        say(screen, "",
            "Left alone: other transactions wrote rows with the same keys. Check whether they "
            "belong to it.");
    else if (json_is_object(related) && !screen && json_array_size(gaps) == 0)
        say(screen, "",
            "No other transaction was found that has written rows with the same keys, since 2 "
            "seconds before the mistake.");
    for (size_t i = 0; (r = json_array_get(tables, i)); i++) {
        const uint64_t n = pfs_json_uint(r, "transactions");

        say(screen, "  ",
            pfs_path("%-6s %s: %" PRIu64 " inserted, %" PRIu64 " updated, %" PRIu64
                     " deleted by %s",
                     pfs_json_string(r, "when"), pfs_json_string(r, "table"),
                     pfs_json_uint(r, "inserted"), pfs_json_uint(r, "updated"),
                     pfs_json_uint(r, "deleted"),
                     n <= XIDS_SHOWN ? pfs_json_string(r, "xids")
                                     : pfs_path("%" PRIu64 " transactions", n).s)
                .s);
    }
    print_other_tables(screen, json_object_get(related, "other_tables"));
    if (line)
        cmd_undo_offer_related(stderr, line, u, result);
    for (size_t i = 0; (r = json_array_get(json_object_get(related, "duplicates"), i)); i++)
        say(screen, "Duplicate: ",
            pfs_path("%s.%s always differed, but a restored value is also in %s, such as %s",
                     pfs_json_string(r, "table"), pfs_json_string(r, "column"),
                     rows_text(pfs_json_uint(r, "rows")).s, pfs_json_string(r, "key"))
                .s);
    print_texts(screen, gaps, "Not searched for related work: ");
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

static uint64_t total_of(const json_t *tables, const char *field)
{
    uint64_t total = 0;

    for (size_t i = 0; i < json_array_size(tables); i++)
        total += pfs_json_uint(json_array_get(tables, i), field);
    return total;
}

static void print_applied(const json_t *result, uint64_t excepted)
{
    const json_t *tables = json_object_get(result, "tables");
    const uint64_t skipped = total_of(tables, "skipped");
    const bool has_written =
        total_of(tables, "inserted") || total_of(tables, "updated") || total_of(tables, "deleted");

    if (skipped)
        printf("Took back %s of transaction %" PRIu64, has_written ? "only a part" : "no row",
               pfs_json_uint(result, "xid"));
    else
        printf("Took transaction %" PRIu64 " back", pfs_json_uint(result, "xid"));
    if (pfs_json_uint(result, "transactions") > 1)
        printf(", and %" PRIu64 " more", pfs_json_uint(result, "transactions") - 1);
    if (skipped)
        printf(": %s%" PRIu64 " skipped %s", has_written ? "all except for " : "", skipped,
               skipped == 1 ? "row" : "rows");
    if (excepted)
        printf("; --except has left %" PRIu64 " in place", excepted);
    printf(". The snapshot %s has the state before that.\n", pfs_json_string(result, "snapshot"));
}

/* The most important comes first, since the rest may not fit. Related work has lines of its own. */
void cmd_undo_print_refusal(const json_t *result, unsigned other_lines, bool is_brief)
{
    const json_t *refusals = json_object_get(result, "refusals");
    const json_t *conflicts = json_object_get(result, "conflicts");
    const json_t *columns = json_object_get(result, "columns");
    const size_t n_related =
        json_array_size(json_object_get(json_object_get(result, "related"), "tables"));
    const unsigned lines = other_lines + 2 < SCREEN_LINES ? SCREEN_LINES - 1 - other_lines : 1;
    const unsigned reserved = n_related ? (unsigned)pfs_min64(n_related + 2, lines / 3) : 0;
    struct undo_screen whole_screen = {.free_lines = lines - reserved}, *screen = &whole_screen;

    print_reasons(screen, result);
    if (is_brief)
        return;
    print_columns(screen, columns, true);
    print_texts(screen, json_object_get(result, "notes"), "Note: ");
    if (json_array_size(refusals) > 1)
        print_texts(screen, refusals, "Refused: ");
    print_columns(screen, columns, false);
    if (isatty(STDOUT_FILENO))
        print_first_conflicts(screen, conflicts);
    else
        print_conflicts(conflicts);
    fflush(stdout);
    struct undo_screen rest = {.free_lines = screen->free_lines + reserved};

    print_related(&rest, NULL, NULL, result);
    if (screen->is_cut || rest.is_cut)
        fputs("With --json, the command lists all details.\n", stderr);
}

void cmd_undo_print_result(const struct pfs_pg_undo *u, const struct cmd_undo_line *line,
                           const json_t *result)
{
    print_texts(NULL, json_object_get(result, "notes"), "Note: ");
    print_conflicts(json_object_get(result, "conflicts"));
    fflush(stdout);
    print_columns(NULL, json_object_get(result, "columns"), true);
    print_columns(NULL, json_object_get(result, "columns"), false);
    if (!u->script)
        print_tables(json_object_get(result, "tables"));
    fflush(stdout);
    print_related(NULL, u, line, result);
    if (pfs_json_bool(result, "applied"))
        print_applied(result, pfs_xid_set_count(&u->excepted));
    else if (u->dry_run)
        puts("The rehearsal has succeeded. Nothing was changed; --apply does that.");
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

    print_texts(NULL, json_object_get(result, "notes"), "Note: ");
    cmd_table_list(model, columns, false);
    if (json_array_size(model) == 0)
        puts("The rows of these tables show nothing beyond the schema.");
}
