#include "tools/suggest.h"

#include <fnmatch.h>
#include <string.h>

#include "base/bytes.h"
#include "tools/command_index.h"

#define WORD_MAX  24 /* no command has a longer word */
#define WAYS_BACK "`pagefs help back` says which way back to take."

/* Patterns are for fnmatch() with FNM_EXTMATCH, and are compared with "FIRST SECOND". */
static const struct guess {
    const char *pattern;
    const char *names[CMD_SUGGESTIONS_MAX];
    const char *advice;
} guesses[] = {
    {"db @(connect|psql|shell|open)", {"db url"}, "Give that URL to psql."},
    {"@(dev|pg) @(connect|shell|sql|open)", {"psql", "dev psql"}, NULL},
    {"@(connect|shell|sql|query) *", {"psql", "dev psql"}, NULL},
    {"dev @(start|serve)", {"dev up"}, NULL},
    {"dev @(exec|test)", {"dev run"}, NULL},
    {"dev @(import|load|create|new)", {"dev init"}, NULL},
    {"?(dev |branch )@(switch|checkout)?( *)", {"dev up"}, "Its URL follows `git switch`."},
    {"dev @(restore|rollback|revert)", {"undo", "dev reset"}, WAYS_BACK},
    {"snapshot @(restore|rollback|revert)", {"psql", "branch restore", "dev reset"}, WAYS_BACK},
    {"?(pg |branch )@(rollback|revert|rewind|pitr)?( *)", {"undo", "branch restore"}, WAYS_BACK},
    {"restor?(e|es) *", {"branch restore", "backup restore"}, WAYS_BACK},
    {"pg restore", {"import", "pg recover", "branch restore"}, WAYS_BACK},
    {"pg restart", {"pg stop", "pg start"}, NULL},
    {"backup @(check|test)", {"backup verify"}, NULL},
    {"backup @(prune|delete|rm|remove)", {"backup expire"}, NULL},
    {"backup *://*", {"backup create", "backup list"}, NULL},
    {"?(pg |dev )dump?( *)", {"export", "backup create"}, "pg_dump works as with any server."},
    {"@(fork|copy) *", {"branch create"}, NULL},
    {"migrate *", {"rehearse"}, NULL},
    {"@(history|logs) *", {"pg log", "log"}, NULL},
    {"@(up|start) *", {"dev up", "pg start"}, NULL},
    {"down *", {"dev stop", "pg stop"}, NULL},
    {"@(mkfs|format) *", {"init"}, NULL},
    {"fsck *", {"check"}, NULL},
    {"unmount *", {"umount"}, NULL},
    {"mount *", {NULL}, "To mount a volume, run: mount.pagefs VOLUME DIRECTORY"},
    {"version *", {NULL}, "For the version, run: pagefs --version"},
};

static const struct {
    const char *pattern, *verb;
} synonyms[] = {
    {"@(ls|ps|status|show|info)", "list"},
    {"@(rm|del|remove|drop|destroy)", "delete"},
    {"@(new|add|make|take)", "create"},
    {"@(down|kill|halt)", "stop"},
    {"up", "start"},
    {"@(mv|move)", "rename"},
};

static bool fits(const char *pattern, const char *text)
{
    return fnmatch(pattern, text, FNM_EXTMATCH) == 0;
}

/* The verb that pagefs has for this word. */
static const char *own_verb(const char *word)
{
    for (size_t i = 0; i < sizeof(synonyms) / sizeof(*synonyms); i++)
        if (fits(synonyms[i].pattern, word))
            return synonyms[i].verb;
    return word;
}

/* How many letters must be added, removed, replaced or swapped with their neighbour: the optimal
 * string alignment distance. */
static size_t distance(const char *a, const char *b)
{
    const size_t n = strlen(a), m = strlen(b);
    size_t d[WORD_MAX + 1][WORD_MAX + 1];

    if (n > WORD_MAX || m > WORD_MAX)
        return WORD_MAX;
    for (size_t i = 0; i <= n; i++) {
        for (size_t k = 0; k <= m; k++) {
            if (i == 0 || k == 0) {
                d[i][k] = i + k;
                continue;
            }
            d[i][k] = pfs_min64(d[i - 1][k], d[i][k - 1]) + 1;
            d[i][k] = pfs_min64(d[i][k], d[i - 1][k - 1] + (a[i - 1] != b[k - 1]));
            if (i > 1 && k > 1 && a[i - 1] == b[k - 2] && a[i - 2] == b[k - 1])
                d[i][k] = pfs_min64(d[i][k], d[i - 2][k - 2] + 1);
        }
    }
    return d[n][m];
}

/* --- the steps -------------------------------------------------------------------------------- */

/* The first two words of a command line, or of a command's name. */
struct words {
    const char *first, *second;
};

static bool is_same(const char *a, const char *b)
{
    return strcmp(a, b) == 0;
}

/* A harmless word may also be cut short, as "snap", be in the plural, or have two wrong letters. */
static bool is_mistyped(const char *typed, const char *word)
{
    if (!*typed || !*word)
        return false;
    if (distance(typed, word) <= 1)
        return true;
    if (fits("@(delete|remove|reset|restore|prune|expire|revoke|promote|cutover|takeover|unfollow)",
             word))
        return false;
    return (strlen(typed) >= 3 && strncmp(typed, word, strlen(typed)) == 0) ||
           (strlen(word) >= 6 && distance(typed, word) == 2);
}

static bool has_synonym(struct words typed, struct words name)
{
    return is_same(typed.first, name.first) && *name.second &&
           is_same(own_verb(typed.second), name.second);
}

/* A group without a verb stands for its harmless ones. */
static bool has_verb(const char *typed, struct words name)
{
    if (!*name.second)
        return true;
    if (fits("+([a-z-])", typed))
        return is_same(own_verb(typed), name.second);
    return fits("@(create|list)", name.second);
}

static bool has_typo(struct words typed, struct words name)
{
    if (is_same(typed.first, name.first))
        return is_mistyped(typed.second, name.second);
    return is_mistyped(typed.first, name.first) && strlen(typed.first) > 2 &&
           has_verb(typed.second, name);
}

static bool has_extra_word(struct words typed, struct words name)
{
    return fits("@(dev|pg)", typed.first) && is_same(typed.second, name.first) &&
           has_verb("", name);
}

static bool lacks_first_word(struct words typed, struct words name)
{
    return *name.second && is_same(own_verb(typed.first), name.second);
}

static void add(struct cmd_suggestions *s, const struct cmd *cmd)
{
    for (unsigned i = 0; i < s->n; i++)
        if (s->cmds[i] == cmd)
            return;
    s->cmds[s->n++] = cmd;
}

typedef bool step_fn(struct words typed, struct words name);

static void try_step(step_fn *is_meant, struct words typed, struct cmd_suggestions *out)
{
    for (const struct cmd_entry *e = cmd_entries(); e->cmd && out->n < CMD_SUGGESTIONS_MAX; e++) {
        struct pfs_path name = pfs_path("%s", e->cmd->name);
        char *rest = name.s;
        const char *first = strsep(&rest, " "), *second = rest ? strsep(&rest, " ") : "";

        if (!e->cmd->is_internal && is_meant(typed, (struct words){first, second}))
            add(out, e->cmd->same_as ? cmd_named(e->cmd->same_as) : e->cmd);
    }
}

static bool try_guesses(struct words typed, struct cmd_suggestions *out)
{
    const struct pfs_path line = pfs_path("%s %s", typed.first, typed.second);

    for (const struct guess *g = guesses; g < guesses + sizeof(guesses) / sizeof(*g); g++) {
        if (!fits(g->pattern, line.s))
            continue;
        for (; out->n < CMD_SUGGESTIONS_MAX && g->names[out->n]; out->n++)
            out->cmds[out->n] = cmd_named(g->names[out->n]);
        out->advice = g->advice;
        return true;
    }
    return false;
}

struct cmd_suggestions cmd_suggest(const char *first, const char *second)
{
    static step_fn *const steps[] = {has_synonym, has_extra_word, lacks_first_word, has_typo};
    const struct words typed = {first, second};
    struct cmd_suggestions found = {0};

    if (try_guesses(typed, &found))
        return found;
    for (size_t i = 0; i < sizeof(steps) / sizeof(*steps) && found.n == 0; i++)
        try_step(steps[i], typed, &found);
    if (found.n == 0 && is_same(first, "branch")) /* as with git */
        found.advice = "To make a branch, run: pagefs branch create NAME";
    return found;
}
