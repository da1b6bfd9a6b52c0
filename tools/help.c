#include "tools/help.h"

#include <stdio.h>
#include <string.h>

#include "base/hide_secrets.h"
#include "base/human_text.h"
#include "tools/command_index.h"
#include "tools/first_steps.h"
#include "tools/suggest.h"

#define TOPICS "Topics for `pagefs help`: back, points, volumes, dev, backup, db, cluster, ha.\n"

/* It must fit a terminal of 80 by 24, with the next prompt. */
static const char tasks[] =
    "Usage: pagefs COMMAND [OPTION...] [OPERAND...]\n"
    "Develop and test\n"
    "  dev init         load a dump into a database for this git repository\n"
    "  dev up           print one URL that leads to each git branch's own database\n"
    "  dev run          run a command, such as your tests, on a throwaway copy\n"
    "  rehearse         try a migration on a copy, and report what it would lock\n"
    "Find and fix a mistake\n"
    "  pg log           list transactions, with their tables and rows\n"
    "  psql             query a database as it was at an earlier moment\n"
    "  undo             take transactions back, and keep all other work\n"
    "  branch restore   take a whole branch back to an earlier moment\n"
    "Make copies\n"
    "  branch create    make a writable copy of any moment, without copying data\n"
    "  pg start         start a Postgres server on a branch\n"
    "  snapshot create  give a moment a name, and keep it\n"
    "Work with production\n"
    "  follow           keep a copy in step with a server that stays where it is\n"
    "  import           bring an existing cluster onto pagefs\n"
    "  backup create    back up a volume to a bucket or a directory\n"
    "  web              show branches and transactions in a browser\n"
    "\n"
    "`pagefs help COMMAND` explains one, and `pagefs help` lists all core commands.\n" TOPICS;

/* The commands that most users need. All others are listed only under their topics. */
static const struct {
    const char *task, *commands[10];
} core[] = {
    {"Develop and test",
     {"dev init", "dev up", "dev run", "dev reset", "dev list", "dev stop", "rehearse"}},
    {"Find and fix a mistake", {"pg log", "pg diff", "bisect", "psql", "undo", "pg recover"}},
    {"Make copies",
     {"branch create", "branch list", "branch delete", "branch reset", "branch restore",
      "branch set", "snapshot create", "snapshot list", "snapshot delete"}},
    {"Run servers",
     {"pg start", "pg stop", "pg list", "pg replica", "pg promote", "import", "export"}},
    {"Work beside production", {"follow", "cutover", "unfollow"}},
    {"Back up",
     {"backup create", "backup list", "backup verify", "backup restore", "backup expire"}},
    {"Share databases through a gateway",
     {"db create", "db list", "db reset", "db delete", "db run"}},
    {"Look after a volume",
     {"status", "tree", "web", "check", "settings", "retention", "gc", "move", "restart"}},
};

static const struct {
    const char *name, *text;
} texts[] = {
    {"points", "A POINT in history is one of these:\n"
               "  BRANCH                       its newest state\n"
               "  SNAPSHOT\n"
               "  BRANCH@TIME, or TIME alone   -5min, '2 hours ago', 14:05, 'yesterday 14:00\n"
               "                               local', '2026-12-22 21:06 Europe/Berlin'\n"
               "  BRANCH@before-xid:N          just before a transaction; `pg log` lists them\n"
               "  BRANCH@xid:N                 just after it\n"
               "  BRANCH@restore-point:NAME\n"
               "  BRANCH@pg:LSN, BRANCH@LSN    a position in Postgres' WAL, or in the journal\n"
               "A time without a zone is UTC. pagefs(8) has all forms.\n"},
    {"volumes", "Name the volume with -V VOLUME: its directory, or any path on its mount. The\n"
                "default is $PAGEFS_VOLUME, then the mount of the working directory, then the\n"
                "only mounted volume. In a repository with `pagefs dev`, commands mean the\n"
                "database that is checked out.\n"},
    {"back", "Which way back to take, from the one that changes least:\n"
             "  to look at earlier data           pagefs psql POINT\n"
             "  to undo a change, even a DROP     pagefs undo XID --apply\n"
             "  to copy a table's earlier rows    pagefs pg recover POINT --table NAME\n"
             "These lose all later work, but keep the replaced state as a branch:\n"
             "  to go back in development         pagefs dev reset --from POINT\n"
             "  to take any other branch back     pagefs branch restore NAME --to POINT\n"
             "If the volume itself is lost:\n"
             "  to make a new one from a backup   pagefs backup restore STORE DIRECTORY\n"
             "`pagefs pg log` shows transactions, and the point before each.\n"},
};

static void print_line(FILE *out, const struct cmd *cmd)
{
    fprintf(out, "  %-20s %s\n", cmd->name, cmd->summary);
}

void help_print_tasks(void)
{
    fputs(tasks, stdout);
}

void help_print_core(void)
{
    puts("Usage: pagefs COMMAND [OPTION...] [OPERAND...]");
    for (size_t i = 0; i < sizeof(core) / sizeof(*core); i++) {
        puts(core[i].task);
        for (const char *const *name = core[i].commands; *name; name++)
            printf("  %-16s %s\n", *name, cmd_named(*name)->summary);
    }
    fputs("\n`pagefs help COMMAND` explains one, and `pagefs help --all` lists them all.\n" TOPICS,
          stdout);
}

void help_print_first_steps(void)
{
    const struct first_steps *steps = first_steps_here();

    fprintf(stderr, "pagefs: a command is missing\n%s:\n\n", steps->heading);
    for (const char *const *name = steps->commands; *name; name++)
        print_line(stderr, cmd_named(*name));
    fputs("\n`pagefs COMMAND --help` explains one, and `pagefs help` has more.\n", stderr);
}

/* --- lists ------------------------------------------------------------------------------------ */

static void print_section(const struct cmd_section *section)
{
    if (section->page)
        printf("%s, in pagefs-%s(8):\n", section->title, section->page);
    else
        printf("%s, in pagefs(5):\n", section->title);
    for (const struct cmd_entry *e = cmd_entries(); e->cmd; e++)
        if (e->section == section && cmd_is_listed(e->cmd))
            print_line(stdout, e->cmd);
}

void help_print_all(void)
{
    const struct cmd_entry *all = cmd_entries();

    puts("Usage: pagefs COMMAND [OPTION...] [OPERAND...]");
    for (const struct cmd_entry *e = all; e->cmd; e++) {
        if (e == all || e->section != e[-1].section) {
            putchar('\n');
            print_section(e->section);
        }
    }
    puts("\nCalled by pagefs, its units or Patroni:");
    for (const struct cmd_entry *e = all; e->cmd; e++)
        if (e->cmd->is_internal)
            print_line(stdout, e->cmd);
    puts("\nOther spellings:");
    for (const struct cmd_entry *e = all; e->cmd; e++)
        if (e->cmd->same_as)
            printf("  %-20s the same as `pagefs %s`\n", e->cmd->name, e->cmd->same_as);
    puts(
        "ls and rm stand for list and delete.\n"
        "\n"
        "pagefs(7) explains what pagefs is and guarantees. `pagefs --version` prints the version.");
}

/* Print the commands that begin with one or two given words; false if there are none. */
static bool print_group(const char *word, FILE *out)
{
    const size_t len = strlen(word);
    unsigned n = 0;

    for (const struct cmd_entry *e = cmd_entries(); e->cmd; e++) {
        if (!cmd_is_listed(e->cmd) || strncmp(e->cmd->name, word, len) != 0 ||
            e->cmd->name[len] != ' ')
            continue;
        if (n++ == 0)
            fprintf(out, "Usage: pagefs %s COMMAND [OPTION...] [OPERAND...]\n\n", word);
        print_line(out, e->cmd);
    }
    return n > 0;
}

/* The section of a manual page, whose name may be given in the plural. */
static const struct cmd_section *section_named(const char *word)
{
    for (const struct cmd_entry *e = cmd_entries(); e->cmd; e++) {
        const char *page = e->section->page;

        if (page && (strcmp(word, page) == 0 || strcmp(word, pfs_path("%ss", page).s) == 0))
            return e->section;
    }
    return NULL;
}

static bool print_text_and_section(const char *word)
{
    const struct cmd_section *section = section_named(word);
    bool has_text = false;

    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
        if (strcmp(word, texts[i].name) == 0) {
            printf("%s%s", texts[i].text, section ? "\n" : "");
            has_text = true;
        }
    }
    if (section)
        print_section(section);
    return has_text || section;
}

bool help_print_topic(int argc, char **argv, bool is_asked)
{
    FILE *out = is_asked ? stdout : stderr;

    if (argc > 1 && (is_asked || argc == 2) &&
        print_group(pfs_path("%s %s", argv[0], argv[1]).s, out))
        return true;
    if ((is_asked || argc == 1) && print_group(argv[0], out))
        return true;
    return is_asked && print_text_and_section(argv[0]);
}

/* --- mistakes --------------------------------------------------------------------------------- */

static bool is_group(const char *word)
{
    for (const struct cmd_entry *e = cmd_entries(); e->cmd; e++)
        if (strncmp(e->cmd->name, pfs_path("%s ", word).s, strlen(word) + 1) == 0)
            return true;
    return false;
}

/* The user's operands aren't repeated: a suggestion is to be read, not pasted. */
void help_print_unknown(int argc, char **argv)
{
    const char *second = argc > 1 && *argv[1] != '-' ? argv[1] : "";
    struct cmd_suggestions found;

    for (int i = 0; i < argc; i++)
        pfs_hide_secrets(argv[i]);
    found = cmd_suggest(argv[0], second);
    fprintf(stderr, "pagefs: there is no command '%s%s%s'\n", pfs_shown(argv[0]),
            *second ? " " : "", pfs_shown(second));
    if (found.n > 0)
        fputs("Did you mean:\n", stderr);
    for (unsigned i = 0; i < found.n; i++)
        fprintf(stderr, "  pagefs %-16s %s\n", found.cmds[i]->name, found.cmds[i]->summary);
    if (found.advice)
        fprintf(stderr, "%s\n", found.advice);
    if (is_group(argv[0]))
        fprintf(stderr, "Try 'pagefs help %s'.\n", argv[0]);
    else
        fputs("Try 'pagefs --help'.\n", stderr);
}
