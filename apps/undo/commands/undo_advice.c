#include "apps/undo/commands/undo_advice.h"

#include <stdlib.h>
#include <string.h>

#include "apps/cli/advice.h"
#include "base/json.h"
#include "base/quote.h"

#define COMMAND        "pagefs undo"
#define DOUBTS_SHOWN   3
#define LIST_BYTES_MAX 1000 /* a longer list of related transactions is left to the JSON */

/* An option that gets another value. */
struct new_value {
    const char *option;
    const char *typed; /* where argv has the old one; or NULL */
    const char *value; /* NULL: it stays as it is */
};

/* A column's name may have control characters. */
static void put_text(FILE *to, const char *text)
{
    for (const char *p = text; *p; p++)
        fputc((unsigned char)*p < ' ' && *p != '\n' && *p != '\t' ? '?' : *p, to);
}

static void put_word(FILE *to, const char *word)
{
    fputc(' ', to);
    put_text(to, pfs_shell_word(word).s);
}

static struct pfs_path without_password(const char *url)
{
    const char *user = strstr(url, "://"), *at = strrchr(url, '@');
    const char *colon = user ? strchr(user + 3, ':') : NULL;

    if (strstr(url, "password"))
        return pfs_path("URL");
    return colon && at && colon < at ? pfs_path("%.*s%s", (int)(colon - url), url, at)
                                     : pfs_path("%s", url);
}

static void put_option_word(FILE *to, const char *word, const struct new_value *values, size_t n)
{
    for (const struct new_value *v = values; v < values + n; v++) {
        const uintptr_t offset = (uintptr_t)v->typed - (uintptr_t)word;

        if (v->typed && v->value && offset <= strlen(word)) {
            put_word(to, pfs_path("%.*s%s", (int)offset, word, v->value).s);
            return;
        }
    }
    if (strcmp(word, "--") != 0)
        put_word(to, word);
}

/* Times could mean other transactions by now, so they are replaced by points. */
static void put_options(FILE *to, const struct cmd_undo_line *line, const struct pfs_pg_undo *u,
                        const char *ways, bool drops_batch)
{
    const struct pfs_path url = without_password(u->on ? u->on : "");
    const struct new_value values[] = {
        {"--since", line->since, line->since ? line->first_point : NULL},
        {"--until", line->until, line->since ? line->last_point : NULL},
        {"--on", line->on, u->on ? url.s : NULL},
        {"--on-conflict", line->on_conflict, *ways ? ways : NULL},
        {"-V", line->volume, line->volume ? cmd_advice_volume() : NULL}};
    const size_t n = sizeof(values) / sizeof(*values);

    for (int i = 1; i < line->first_operand; i++) {
        if (drops_batch && strncmp(line->argv[i], "--batch", strlen("--batch")) == 0)
            i += !strchr(line->argv[i], '=');
        else
            put_option_word(to, line->argv[i], values, n);
    }
    for (size_t i = 0; i < n; i++) {
        if (values[i].value && !values[i].typed) {
            put_word(to, values[i].option);
            put_word(to, values[i].value);
        }
    }
}

static bool is_for(const json_t *remedy, const char *option)
{
    return strcmp(pfs_json_string(remedy, "option"), option) == 0;
}

static bool has_remedy(const json_t *remedies, const char *option)
{
    for (size_t i = 0; i < json_array_size(remedies); i++)
        if (is_for(json_array_get(remedies, i), option))
            return true;
    return false;
}

/* The value of --on-conflict, with the words that the remedies add. */
static struct pfs_path all_ways(const char *typed, const json_t *remedies)
{
    struct pfs_path ways = pfs_path("%s", typed && strcmp(typed, "stop") != 0 ? typed : "");
    const json_t *r;

    for (size_t i = 0; (r = json_array_get(remedies, i)); i++)
        if (is_for(r, "on-conflict") && !strstr(ways.s, pfs_json_string(r, "value")))
            ways = pfs_path("%s%s%s", ways.s, *ways.s ? "," : "", pfs_json_string(r, "value"));
    return ways;
}

/* All but those for --on-conflict. */
static void put_remedies(FILE *to, const json_t *remedies)
{
    const json_t *r;

    for (size_t i = 0; (r = json_array_get(remedies, i)); i++) {
        if (is_for(r, "on-conflict"))
            continue;
        fprintf(to, " --%s", pfs_json_string(r, "option"));
        if (json_is_string(json_object_get(r, "value")))
            put_word(to, pfs_json_string(r, "value"));
    }
}

static void put_command(FILE *to, const struct cmd_undo_line *line, const struct pfs_pg_undo *u,
                        const json_t *remedies, bool is_unbatched)
{
    const struct pfs_path ways = all_ways(line->on_conflict, remedies);
    /* renumber doesn't work in batches, nor does skip if rows refer to each other. */
    const bool drops_batch = is_unbatched || strstr(ways.s, "renumber") || strstr(ways.s, "skip");

    fputs(COMMAND, to);
    for (char **xid = line->argv + line->first_operand; *xid; xid++)
        if (!line->last_xid || strtoull(*xid, NULL, 10) <= line->last_xid)
            put_word(to, *xid);
    put_options(to, line, u, ways.s, drops_batch);
    put_remedies(to, remedies);
    if (!line->volume) {
        put_word(to, "-V");
        put_word(to, cmd_advice_volume());
    }
    fputc('\n', to);
}

static void explain_ways(FILE *to, const char *ways)
{
    static const char *const meanings[][2] = {
        {"keep", "later writes stay, and derived numbers are recomputed"},
        {"renumber", "rows that have taken old keys count as other rows, and get new keys"},
        {"merge", "where its history isn't known, a row with the same key counts as the same row"},
        {"overwrite", "unknown values get defaults"}};

    for (size_t i = 0; i < sizeof(meanings) / sizeof(*meanings); i++)
        if (strstr(ways, meanings[i][0]))
            fprintf(to, "With %s, %s.\n", meanings[i][0], meanings[i][1]);
}

static bool has_conflict(const json_t *result, const char *kind)
{
    const json_t *c;

    for (size_t i = 0; (c = json_array_get(json_object_get(result, "conflicts"), i)); i++)
        if (strcmp(pfs_json_string(c, "kind"), kind) == 0)
            return true;
    return false;
}

static void put_line(FILE *to, const char *prefix, const char *text)
{
    char safe[4096];

    pfs_quote(text, false, safe, sizeof(safe));
    fprintf(to, "%s%s\n", prefix, safe);
}

static void put_choices(FILE *to, const json_t *choices)
{
    const json_t *c;

    for (size_t i = 0; (c = json_array_get(choices, i)); i++) {
        fputs("  ", to);
        put_text(to, pfs_json_string(c, "options"));
        put_line(to, ": ", pfs_json_string(c, "meaning"));
    }
}

/* plan_doubts.sql explains the names. */
static void put_answers(FILE *to, const char *name)
{
    const struct pfs_path column = pfs_shell_word(name + strcspn(name, ":") + 1);

    if (strncmp(name, "number:", 7) == 0)
        put_line(to, "  ", pfs_path("--counter %s or --absolute %s", column.s, column.s).s);
    else if (strncmp(name, "key:", 4) == 0)
        put_line(to, "  ",
                 pfs_path("--reference %s=TABLE or --unrelated %s", column.s, column.s).s);
    else
        put_line(to, "  --ignore ", pfs_shell_word(name).s);
}

/* The command isn't indented like a recommended one, since it doesn't work as it is. */
static void ask(FILE *to, const struct cmd_undo_line *line, const struct pfs_pg_undo *u,
                const json_t *result)
{
    const json_t *doubts = json_object_get(result, "doubts"), *d;

    if (has_conflict(result, "constraint"))
        fputs("To repair all rows, first delete or change the later rows in their way.\n", to);
    if (has_conflict(result, "model"))
        fputs("If the values in a conflict match only by chance, add --unrelated TABLE.COLUMN.\n",
              to);
    fputs("No command is safe to recommend. The choices are:\n", to);
    put_choices(to, json_object_get(result, "choices"));
    for (size_t i = 0; i < DOUBTS_SHOWN && (d = json_array_get(doubts, i)); i++)
        put_answers(to, pfs_json_string(d, "name"));
    fputs("Add yours to: ", to);
    put_command(to, line, u, json_object_get(result, "remedies"),
                json_array_size(json_object_get(result, "choices")) > 0);
}

static void recommend(FILE *to, const struct cmd_undo_line *line, const struct pfs_pg_undo *u,
                      const json_t *result)
{
    const json_t *remedies = json_object_get(result, "remedies");

    explain_ways(to, all_ways(NULL, remedies).s);
    if (pfs_json_bool(result, "unbatched"))
        fputs("Without --batch, writers of these rows wait until the end.\n", to);
    fputs("Recommended:\n    ", to);
    put_command(to, line, u, remedies, pfs_json_bool(result, "unbatched"));
}

/* This is no whole command, since the user hasn't asked for any change yet. */
static void suggest_turns(FILE *to, const struct cmd_undo_line *line, const json_t *remedies)
{
    const struct pfs_path ways = all_ways(line->on_conflict, remedies);

    fputs("--apply", to);
    put_remedies(to, remedies);
    if (has_remedy(remedies, "on-conflict"))
        fprintf(to, " --on-conflict %s", ways.s);
    fputs(" takes them back one after another.\n", to);
}

void cmd_undo_advise(FILE *to, const struct cmd_undo_line *line, const struct pfs_pg_undo *u,
                     const json_t *result)
{
    const json_t *remedies = json_object_get(result, "remedies");
    const bool is_rehearsed = pfs_json_bool(result, "rehearsed");
    const bool has_choices =
        !is_rehearsed && (json_array_size(json_object_get(result, "choices")) ||
                          json_array_size(json_object_get(result, "doubts")));
    const char *recover = pfs_json_string(result, "recover");

    if (has_choices)
        ask(to, line, u, result);
    if (*recover)
        put_line(to,
                 has_choices
                     ? "Or get the old rows beside today's:\n    "
                     : "This brings the earlier data back alongside the current data:\n    ",
                 recover);
    if (is_rehearsed && has_remedy(remedies, "one-by-one") && (u->script || u->dry_run))
        suggest_turns(to, line, remedies);
    else if (is_rehearsed)
        recommend(to, line, u, result);
}

/* A command for other transactions of the same cluster. `list` is a value for --with. */
static void put_other_command(FILE *to, const struct pfs_pg_undo *u, const char *list)
{
    const struct pfs_path url = without_password(u->on ? u->on : "");
    const char *const options[][2] = {{"--branch", u->branch},
                                      {"--on", u->on ? url.s : NULL},
                                      {"--pgdata", u->pg.pgdata},
                                      {"--pg-bindir", u->pg.bindir},
                                      {"-V", cmd_advice_volume()}};

    fprintf(to, COMMAND " %llu", strtoull(list, NULL, 10));
    if (strpbrk(list, ",+"))
        fprintf(to, " --with %s", *list == '+' ? list : strchr(list, ',') + 1);
    fputs(u->script ? "" : u->dry_run ? " --dry-run" : " --apply", to);
    for (size_t i = 0; i < sizeof(options) / sizeof(*options); i++) {
        if (options[i][1]) {
            put_word(to, options[i][0]);
            put_word(to, options[i][1]);
        }
    }
    fputc('\n', to);
}

/* Usually this repeats the user's command with --with. But the related transactions get a command
 * of their own if the mistakes are undone already, or if options such as --table limit the undo. */
void cmd_undo_offer_related(FILE *to, const struct cmd_undo_line *line, const struct pfs_pg_undo *u,
                            const json_t *result)
{
    const char *list = pfs_json_string(json_object_get(result, "related"), "with");
    json_t *remedies = json_pack("[{s:s, s:s}]", "option", "with", "value", list);

    if (*list)
        fputs("To take all their work back, too: ", to);
    if (strlen(list) > LIST_BYTES_MAX)
        fputs("give --with the list that --json prints as related.with\n", to);
    else if (*list &&
             (pfs_json_bool(result, "applied") || u->tables[0] || u->where || u->is_one_turn))
        put_other_command(to, u, list);
    else if (*list)
        put_command(to, line, u, remedies, false);
    json_decref(remedies);
}
