#include "apps/rehearse/guard/server_arguments.h"

#include <stdlib.h>
#include <string.h>

#define SHELLS "sh bash dash zsh ksh ash su runuser"
#define CLIENTS                                                                                    \
    "psql pg_dump pg_dumpall pg_restore pgbench pg_isready createdb dropdb createuser dropuser "   \
    "vacuumdb reindexdb clusterdb pg_repack"
#define PSQL_FLAGS "aAbeEHlnqsStwWxXz01" /* they have no value, so -h may follow in the word */
#define OPERATORS  ";&|()\n"
#define DEPTH_MAX  8 /* of scripts within scripts */

/* What the previous word makes of the next one. */
enum expected { ANYTHING, HOST, PORT, DATABASE, DATA, SCRIPT };

/* One simple command, which is read word by word. */
struct scan {
    pfs_server_argument_cb *cb;
    void *ctx;
    unsigned depth;

    bool is_shell, is_client; /* such a program was among its words */
    enum expected next;
    struct pfs_server_names options; /* by -h and -p, or PGHOST= and PGPORT= */
};

static int scan_script(const struct scan *outer, const char *script);

static int report(const struct scan *s, const struct pfs_server_names *names, bool is_url)
{
    struct pfs_server_name name;
    int err = 0;

    /* With only a loopback host, libpq takes the port from PGPORT. */
    for (unsigned i = 0; !err && pfs_server_names_at(names, i, &name); i++)
        if (name.port || !pfs_word_is_among(name.host, "localhost 127.0.0.1"))
            err = s->cb(s->ctx, &name, is_url);
    return err;
}

/* The address must be the whole word, or the value in NAME=VALUE. Within SQL it is only data. */
static int scan_address(const struct scan *s, const char *word)
{
    const char *sign = word + strcspn(word, "= ");
    const char *value = *sign == '=' ? sign + 1 : word;
    struct pfs_server_names names;

    if (pfs_server_names_from_url(word, &names) || pfs_server_names_from_url(value, &names))
        return report(s, &names, true);
    if (pfs_server_names_from_conninfo(value, false, &names) ||
        pfs_server_names_from_conninfo(word, s->is_client, &names))
        return report(s, &names, true);
    return 0;
}

static int scan_value(struct scan *s, enum expected kind, const char *value)
{
    s->next = ANYTHING;
    if (kind == SCRIPT)
        return scan_script(s, value);
    if (kind == HOST)
        s->options = pfs_server_names_of(value, s->options.ports);
    else if (kind == PORT)
        s->options = pfs_server_names_of(s->options.hosts, value);
    return kind == DATABASE ? scan_address(s, value) : 0;
}

static int scan_client_option(struct scan *s, const char *word)
{
    static const struct {
        const char *letters, *names;
        enum expected kind;
    } options[] = {{"h", "--host", HOST},
                   {"p", "--port", PORT},
                   {"d", "--dbname", DATABASE},
                   {"cv", "--command --set --variable", DATA}};
    const bool is_long = word[1] == '-';
    const char *last = is_long ? strchrnul(word, '=') : word + 1 + strspn(word + 1, PSQL_FLAGS);
    const struct pfs_path name = pfs_path("%.*s", (int)(last - word), word);

    s->next = ANYTHING;
    for (size_t i = 0; i < sizeof(options) / sizeof(*options); i++)
        if (is_long ? pfs_word_is_among(name.s, options[i].names)
                    : *last && strchr(options[i].letters, *last))
            s->next = options[i].kind;
    return *last && last[1] ? scan_value(s, s->next, last + 1) : 0;
}

static int scan_word(struct scan *s, const char *word)
{
    const struct pfs_path variable = pfs_path("%.*s", (int)strcspn(word, "=") + 1, word);

    if (s->is_client && *word == '-') /* first, since -c and -v have a value only for psql */
        return scan_client_option(s, word);
    if (s->next != ANYTHING)
        return scan_value(s, s->next, word);
    if (pfs_word_is_among(variable.s, "PGHOST= PGHOSTADDR="))
        return scan_value(s, HOST, word + strlen(variable.s));
    if (strcmp(variable.s, "PGPORT=") == 0)
        return scan_value(s, PORT, word + strlen(variable.s));
    if (s->is_shell && *word == '-' && word[1] != '-' && strchr(word, 'c'))
        s->next = SCRIPT;
    s->is_shell |= pfs_word_is_among(basename(word), SHELLS);
    s->is_client |= pfs_word_is_among(basename(word), CLIENTS);
    return scan_address(s, word);
}

static int end_command(struct scan *s)
{
    const int err = report(s, &s->options, false);

    *s = (struct scan){.cb = s->cb, .ctx = s->ctx, .depth = s->depth};
    return err;
}

/* Copy a word of a script without its quotes. Returns what follows it. */
static const char *read_word(const char *at, char *word)
{
    for (char quote = 0; *at && (quote || !strchr(" \t" OPERATORS, *at)); at++) {
        if (*at == quote)
            quote = 0;
        else if (!quote && strchr("'\"`", *at))
            quote = *at;
        else if (*at == '\\' && quote != '\'' && at[1])
            *word++ = *++at;
        else
            *word++ = *at;
        if (quote == '`' && *at == '`') /* a placeholder, like a variable */
            *word++ = '$';
    }
    *word = '\0';
    return at;
}

static int scan_script(const struct scan *outer, const char *script)
{
    struct scan s = {.cb = outer->cb, .ctx = outer->ctx, .depth = outer->depth + 1};
    const char *here_document = strstr(script, "<<"); /* its text is data */
    const char *end = here_document ? here_document : script + strlen(script);
    char *word = malloc(strlen(script) + 1);
    int err = 0;

    if (!word)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    while (!err && s.depth <= DEPTH_MAX && (script += strspn(script, " \t")) < end) {
        if (*script == '#') {
            script = strchrnul(script, '\n');
        } else if (strchr(OPERATORS, *script)) {
            script++;
            err = end_command(&s);
        } else {
            script = read_word(script, word);
            err = scan_word(&s, word);
        }
    }
    free(word);
    return err ? err : end_command(&s);
}

int pfs_server_arguments_each(const char *const *args, pfs_server_argument_cb *cb, void *ctx)
{
    struct scan s = {.cb = cb, .ctx = ctx};
    int err = 0;

    for (; !err && *args; args++)
        err = scan_word(&s, *args);
    return err ? err : end_command(&s);
}
