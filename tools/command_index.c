#include "tools/command_index.h"

#include <assert.h>
#include <string.h>

#include "apps/cli/op_command.h"
#include "tools/cmd_list.h"

#define COMMANDS_MAX 256

/* A row of CMD_LIST: only one of these is set. */
static const struct row {
    struct cmd_section section; /* begins here */
    const struct cmd *one;
    const struct cmd *const *group;
} rows[] = {
#define SECTION(title, page) {.section = {title, page}},
#define ONE(name)            {.one = &cmd_##name},
#define GROUP(name)          {.group = cmd_##name},
    CMD_LIST(SECTION, ONE, GROUP)};

static struct cmd_entry entries[COMMANDS_MAX + 1];

static void add(const struct cmd_section *section, const struct cmd *cmd)
{
    static unsigned n;

    assert(n < COMMANDS_MAX);
    entries[n++] = (struct cmd_entry){section, cmd};
}

const struct cmd_entry *cmd_entries(void)
{
    static const struct cmd_section derived = {"Further requests", NULL};
    const struct cmd_section *section = NULL;

    if (entries[0].cmd)
        return entries;
    for (const struct row *r = rows; r < rows + sizeof(rows) / sizeof(rows[0]); r++) {
        if (r->section.title)
            section = &r->section;
        if (r->one)
            add(section, r->one);
        for (const struct cmd *const *c = r->group; c && *c; c++)
            add(section, *c);
    }
    for (unsigned i = 0; cmd_derived(i); i++)
        add(&derived, cmd_derived(i));
    return entries;
}

const struct cmd *cmd_named(const char *name)
{
    const struct cmd_entry *e = cmd_entries();

    while (e->cmd && strcmp(e->cmd->name, name) != 0)
        e++;
    return e->cmd;
}

/* Expand the short verbs "ls" and "rm". They are accepted after a command's first word. */
static const char *long_word(const char *word)
{
    return strcmp(word, "ls") == 0 ? "list" : strcmp(word, "rm") == 0 ? "delete" : word;
}

/* The number of words in argv that are the command's name; 0 if it isn't this command. */
static int match(const struct cmd *cmd, int argc, char **argv)
{
    const char *word = cmd->name;

    for (int n = 0; n < argc; n++) {
        const size_t len = strcspn(word, " ");
        const char *given = n > 0 ? long_word(argv[n]) : argv[n];

        if (strlen(given) != len || strncmp(given, word, len) != 0)
            return 0;
        if (!word[len])
            return n + 1;
        word += len + 1;
    }
    return 0;
}

const struct cmd *cmd_find(int argc, char **argv, int *words)
{
    const struct cmd_entry *e = cmd_entries();

    /* These come first, since their names begin with the name of a listed command. */
    for (const struct cmd *const *internal = cmd_dev_internal; *internal; internal++)
        if ((*words = match(*internal, argc, argv)) > 0)
            return *internal;
    while (e->cmd && (*words = match(e->cmd, argc, argv)) == 0)
        e++;
    return e->cmd;
}
