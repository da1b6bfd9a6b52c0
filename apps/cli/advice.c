#include "apps/cli/advice.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/human_text.h"
#include "base/notice.h"
#include "base/path.h"
#include "fs/client/locate.h"
#include "fs/serve/served_volume.h"

#define PROGRAM "pagefs "

/* --- the volume ------------------------------------------------------------------------------- */

static _Atomic(char *) first_volume;
static char *const *arguments; /* of the program; or NULL */

const char *cmd_volume_name(const char *typed, const char *found)
{
    return typed && (*typed == '/' || strstr(typed, "://")) ? typed : found;
}

/* Later searches are for the same volume, but under the name of its local directory. */
static void note_volume(const char *typed, const char *found)
{
    char *name = strdup(cmd_volume_name(typed, found)), *none = NULL;

    if (!atomic_compare_exchange_strong(&first_volume, &none, name))
        free(name);
}

const char *cmd_advice_volume(void)
{
    return atomic_load(&first_volume);
}

/* --- finding commands in a text --------------------------------------------------------------- */

/* The commands that have -V. Patterns are for fnmatch() with FNM_EXTMATCH, and are compared with
 * all that follows "pagefs ". The first match counts. */
#define VERB "+([a-z-])"
#define TAKES_VOLUME                                                                               \
    "@(status|check|sync|warm|top|restart|journal dump|backup list|cluster status|"                \
    "pg @(production|trim-logs))"

static const struct form {
    const char *pattern;
    bool is_before_operands; /* -V has to follow the first word; otherwise it comes last */
    bool has_volume;         /* it needs no -V */
    bool is_about_cluster;   /* -V names the pageservers, without a volume */
} forms[] = {
    /* Their operand, if they have one, is the volume. */
    {.pattern = TAKES_VOLUME "*( --+([a-z-]))"},
    {.pattern = TAKES_VOLUME " *", .has_volume = true},
    /* Later options would go to another program. */
    {.pattern = "@(psql|rehearse) ?*", .is_before_operands = true},
    {.pattern = "@(volume list?( *)|volume " VERB " ?*|cluster ?(un)drain ?*)",
     .is_about_cluster = true},
    /* These are complete without an operand. */
    {.pattern = "@(log|tree|sizes|retention|settings|gc|allow|web)?( *)"},
    {.pattern = "@(@(branch|snapshot|safekeeper) list|pg @(list|log|du|tune))?( *)"},
    /* These need one. */
    {.pattern =
         "@(@(branch|snapshot|safekeeper|pg) " VERB "|undo|bisect|diff|cat|ls|export|unallow) ?*"},
};

/* The first len bytes of a command's words, with x for each byte that pfs_shell_word() has quoted.
 * A name then can't be mistaken for an option. */
static struct pfs_path without_quoted(const char *words, size_t len)
{
    struct pfs_path out = pfs_path("%.*s", (int)len, words);
    bool is_quoted = false;

    for (char *at = out.s; *at; at++) {
        if (!is_quoted && at[0] == '\\' && at[1] == '\'')
            at++;
        else if (*at == '\'')
            is_quoted = !is_quoted;
        else if (is_quoted)
            *at = 'x';
    }
    return out;
}

static const struct form *form_of(const char *words)
{
    if (strstr(words, " -V ") || strstr(words, " --volume") || strstr(words, " --help"))
        return NULL;
    for (const struct form *f = forms; f < forms + sizeof(forms) / sizeof(*forms); f++)
        if (fnmatch(f->pattern, words, FNM_EXTMATCH) == 0)
            return f->has_volume ? NULL : f;
    return NULL;
}

/* Whether `at` is in a name between single quotes. Those begin a word, unlike apostrophes. */
static bool is_in_quotes(const char *text, const char *at)
{
    for (const char *open = text; (open = memchr(open, '\'', (size_t)(at - open))); open++) {
        const char *close = open + 1;

        if (open > text && !strchr(" (\n", open[-1]))
            continue;
        while ((close = strchr(close, '\'')) && isalnum((unsigned char)close[1]))
            close++;
        if (!close || close > at)
            return close != NULL;
        open = close;
    }
    return false;
}

/* Whether `at` is in a part of the text that repeats one of the program's arguments. */
static bool is_in_argument(const char *text, const char *at)
{
    for (char *const *argument = arguments; argument && *argument; argument++) {
        const size_t len = strlen(*argument);

        if (!strstr(*argument, PROGRAM))
            continue;
        for (const char *found = text; (found = strstr(found, *argument)) && found <= at; found++)
            if (at < found + len)
                return true;
    }
    return false;
}

/* Whether a command without backticks may begin at `at`. */
static bool may_begin_bare(const char *text, const char *at)
{
    while (at > text && at[-1] == ' ')
        at--;
    return at == text || strchr(":;(\n", at[-1]);
}

static bool ends_bare(const char *at)
{
    if (*at == ',' || *at == '.')
        return at[1] == '\0' || at[1] == ' ' || at[1] == '\n';
    return *at == ';' || *at == ')' || strncmp(at, " (", 2) == 0;
}

/* The length of the command that begins at `at`, or 0. Words may be quoted by pfs_shell_word(). */
static size_t command_length(const char *text, const char *at)
{
    const bool has_backticks = at > text && at[-1] == '`';
    bool is_quoted = false;
    const char *end = at;

    if (!has_backticks && !may_begin_bare(text, at))
        return 0;
    if (is_in_quotes(text, at) || is_in_argument(text, at)) /* it is the user's text */
        return 0;
    for (; *end && *end != '\n'; end++) {
        if (!is_quoted && (has_backticks ? *end == '`' : ends_bare(end)))
            break;
        if (!is_quoted && *end == '\\' && end[1] == '\'')
            end++;
        else if (*end == '\'')
            is_quoted = !is_quoted;
    }
    return is_quoted || (has_backticks && *end != '`') ? 0 : (size_t)(end - at);
}

/* --- printing --------------------------------------------------------------------------------- */

static void print_option(FILE *to, const struct form *form, const char *volume)
{
    const struct pfs_path name = form->is_about_cluster && pfs_served_is_url(volume)
                                     ? pfs_served_url_hosts(volume)
                                     : pfs_path("%s", volume);

    fprintf(to, " -V %s", pfs_shown(pfs_shell_word(name.s).s));
}

void cmd_advise_about(FILE *to, const char *volume, const char *text)
{
    const char *printed = text;

    flockfile(to);
    for (const char *at = text; (at = strstr(at, PROGRAM)); at++) {
        const size_t len = command_length(text, at);
        const char *words = at + strlen(PROGRAM);
        const struct form *form = NULL;

        if (len > strlen(PROGRAM))
            form = form_of(without_quoted(words, (size_t)(at + len - words)).s);
        if (!form)
            continue;
        at = form->is_before_operands ? words + strcspn(words, " ") : at + len;
        fwrite(printed, 1, (size_t)(at - printed), to);
        print_option(to, form, volume);
        printed = at--;
    }
    fputs(printed, to);
    funlockfile(to);
}

void cmd_advise(FILE *to, const char *fmt, ...)
{
    const char *volume = cmd_advice_volume();
    char text[3 * PATH_MAX];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof(text), fmt, ap);
    va_end(ap);
    cmd_advise_about(to, volume ? volume : "VOLUME", text);
}

static void print_notice(FILE *to, const char *text)
{
    cmd_advise(to, "%s\n", text);
}

void cmd_advice_enable(char *const *argv)
{
    arguments = argv;
    pfs_find_volume_observe(note_volume);
    pfs_notices_print_with(print_notice);
}
