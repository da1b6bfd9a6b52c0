/* pagefs: the command-line tool for volumes. Called as mkfs.pagefs it is `pagefs init`, called as
 * fsck.pagefs it is `pagefs check`, called as umount.fuse.pagefs it is `pagefs umount`, so that
 * mkfs(8), fsck(8) and umount(8) find it. */
#include <assert.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/cli/cmd.h"
#include "apps/cli/op_command.h"
#include "apps/dev/dev_checkout.h"
#include "base/daemon.h"
#include "base/hide_secrets.h"
#include "base/human_text.h"
#include "base/log.h"
#include "base/notice.h"
#include "base/path.h"
#include "base/process.h"
#include "base/program_version.h"
#include "base/timetext.h"
#include "fs/node/wait_notice.h"
#include "objstore/bucket_url.h"
#include "tools/cmd_list.h"
#include "tools/first_steps.h"

#define COMMANDS_MAX 256

/* A row of CMD_LIST: only one of these is set. */
static const struct row {
    const char *section; /* begins here */
    const struct cmd *one;
    const struct cmd *const *group;
} rows[] = {
#define SECTION(title, page) {.section = title ", in pagefs-" page "(8):"},
#define ONE(name)            {.one = &cmd_##name},
#define GROUP(name)          {.group = cmd_##name},
    CMD_LIST(SECTION, ONE, GROUP)};

/* All commands, up to the first without a `cmd`. */
static struct entry {
    const char *section;
    const struct cmd *cmd;
} commands[COMMANDS_MAX + 1];

static void add(const char *section, const struct cmd *cmd)
{
    static unsigned n;

    assert(n < COMMANDS_MAX);
    commands[n++] = (struct entry){section, cmd};
}

static void list_commands(void)
{
    const char *section = "";

    for (const struct row *r = rows; r < rows + sizeof(rows) / sizeof(rows[0]); r++) {
        if (r->section)
            section = r->section;
        if (r->one)
            add(section, r->one);
        for (const struct cmd *const *c = r->group; c && *c; c++)
            add(section, *c);
    }
    for (unsigned i = 0; cmd_derived(i); i++)
        add("Further requests, in pagefs(5):", cmd_derived(i));
}

/* --- help ------------------------------------------------------------------------------------- */

static void print_line(FILE *out, const struct cmd *cmd)
{
    fprintf(out, "  %-20s %s\n", cmd->name, cmd->summary);
}

static void print_lines(FILE *out, const char *const *names)
{
    for (; *names; names++)
        for (const struct entry *e = commands; e->cmd; e++)
            if (strcmp(e->cmd->name, *names) == 0)
                print_line(out, e->cmd);
}

static void print_first_steps(void)
{
    const struct first_steps *steps = first_steps_here();

    fprintf(stderr, "pagefs: a command is missing\n%s:\n\n", steps->heading);
    print_lines(stderr, steps->commands);
    fputs("\n`pagefs COMMAND --help` explains one, and `pagefs --help` lists them all.\n", stderr);
}

static void print_help(void)
{
    static const char *first[] = {"dev init", "dev up",        "init",        "import",
                                  "status",   "branch create", "branch list", "branch restore",
                                  "pg start", "psql",          NULL};

    puts("Usage: pagefs COMMAND [OPTION...] [OPERAND...]\n"
         "Work with pagefs volumes, their branches and history, and Postgres servers on them.\n"
         "\n"
         "To get started:");
    print_lines(stdout, first);
    for (const struct entry *e = commands; e->cmd; e++) {
        if (e == commands || strcmp(e->section, e[-1].section) != 0)
            printf("\n%s\n", e->section);
        print_line(stdout, e->cmd);
    }
    puts(
        "\n"
        "Name the volume with -V VOLUME: its directory, or any path on its mount. The default is\n"
        "$PAGEFS_VOLUME, then the mount of the working directory, then the only mounted volume.\n"
        "In a repository with `pagefs dev`, commands mean the database that is checked out.\n"
        "A POINT in history is a branch (its head), a snapshot,\n"
        "BRANCH@LSN, BRANCH@TIME, BRANCH@pg:LSN, BRANCH@xid:N, BRANCH@before-xid:N,\n"
        "BRANCH@restore-point:NAME, or a TIME alone: -5min, '2 hours ago', 14:05,\n"
        "'yesterday 14:00 local', '2026-12-22 21:06 Europe/Berlin'. Without a zone it is UTC.\n"
        "ls and rm stand for list and delete, and `pagefs restore` for `pagefs branch restore`.\n"
        "\n"
        "`pagefs help COMMAND` or `pagefs COMMAND --help` shows details; see also pagefs(8).\n"
        "pagefs(7) explains what pagefs is and guarantees. `pagefs --version` prints the version.");
}

/* Print the commands that begin with one or two given words; false if there are none. */
static bool print_group(const char *word, FILE *out)
{
    const size_t len = strlen(word);
    unsigned n = 0;

    for (const struct entry *e = commands; e->cmd; e++)
        if (strncmp(e->cmd->name, word, len) == 0 && e->cmd->name[len] == ' ') {
            if (n++ == 0)
                fprintf(out, "Usage: pagefs %s COMMAND [OPTION...] [OPERAND...]\n\n", word);
            print_line(out, e->cmd);
        }
    return n > 0;
}

/* argv doesn't name a command. If it names a group of commands, print it. help: the user asked for
 * help; otherwise argv must contain nothing else. */
static bool print_named_group(int argc, char **argv, bool help)
{
    char two[64];

    if (argc > 1 && (help || argc == 2)) {
        snprintf(two, sizeof(two), "%s %s", argv[0], argv[1]);
        if (print_group(two, help ? stdout : stderr))
            return true;
    }
    return (help || argc == 1) && print_group(argv[0], help ? stdout : stderr);
}

/* --- finding the command ---------------------------------------------------------------------- */

/* The word of a command's name for which this one stands, in any place but the first. */
static const char *long_word(const char *word)
{
    return strcmp(word, "ls") == 0 ? "list" : strcmp(word, "rm") == 0 ? "delete" : word;
}

/* The number of words in argv that are the command's name; 0 if it isn't this command. */
static int match(const struct cmd *cmd, int argc, char **argv)
{
    const char *word = cmd->name;

    if (strcmp(word, "branch restore") == 0 && strcmp(argv[0], "restore") == 0)
        return 1;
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

static const struct cmd *find(int argc, char **argv, int *words)
{
    const struct entry *e = commands;

    /* These come first, since their names begin with the name of a listed command. */
    for (const struct cmd *const *internal = cmd_dev_internal; *internal; internal++)
        if ((*words = match(*internal, argc, argv)) > 0)
            return *internal;
    while (e->cmd && (*words = match(e->cmd, argc, argv)) == 0)
        e++;
    return e->cmd;
}

/* Whether argv is this command with a word forgotten: `create dev` and `branch dev` for
 * `branch create dev`. */
static bool is_meant(const struct cmd *cmd, int argc, char **argv)
{
    const char *second = strchr(cmd->name, ' ');

    if (second && strcmp(second + 1, long_word(argv[0])) == 0)
        return true;
    return strcmp(cmd->name, pfs_path("%s create", argv[0]).s) == 0 &&
           (argc <= 2 || *argv[2] == '-');
}

/* Report an unknown command, with those that begin like it and those that may be meant. */
static int unknown(int argc, char **argv)
{
    unsigned similar = 0;

    for (int i = 0; i < argc; i++)
        pfs_hide_secrets(argv[i]);
    fprintf(stderr, "pagefs: there is no command '%s%s%s'", pfs_shown(argv[0]), argc > 1 ? " " : "",
            argc > 1 ? pfs_shown(argv[1]) : "");
    for (const struct entry *e = commands; e->cmd; e++)
        if (strncmp(e->cmd->name, argv[0], strlen(argv[0])) == 0)
            fprintf(stderr, "%s '%s'", similar++ ? "," : ", but there is", e->cmd->name);
    for (const struct entry *e = commands; e->cmd; e++) {
        if (!is_meant(e->cmd, argc, argv))
            continue;
        fprintf(stderr, "\nDid you mean: pagefs %s", e->cmd->name);
        for (int i = 1; i < argc; i++)
            fprintf(stderr, " %s", pfs_shown(pfs_shell_word(argv[i]).s));
    }
    fputs("\nTry 'pagefs --help'.\n", stderr);
    return CMD_USAGE;
}

/* Whether standard output is a pipe or socket whose other end was closed. */
static bool reader_is_gone(void)
{
    struct pollfd out = {.fd = STDOUT_FILENO, .events = POLLOUT};

    return poll(&out, 1, 0) == 1 && (out.revents & (POLLERR | POLLHUP));
}

/* Check that the output was written. If its reader stopped reading (`pagefs log | head -1`), the
 * command ends as other Unix tools do, but only now that all its work is done. */
static int finish(const char *title, int code, int failed_code)
{
    if (fflush(stdout) == 0 && !ferror(stdout))
        return code;
    if (reader_is_gone()) {
        signal(SIGPIPE, SIG_DFL);
        raise(SIGPIPE);
    }
    fprintf(stderr, "%s: cannot write to standard output\n", title);
    return code ? code : failed_code;
}

/* Whether a word may be an option to which the next word belongs, if that is a time. */
static bool takes_time(const struct cmd *cmd, const char *word)
{
    return *word == '-' && !strchr(word, '=') && !cmd->points_are_operands;
}

/* getopt would take the operand -2m for options, so it becomes @-2m. */
static void guard_times(const struct cmd *cmd, int argc, char **argv)
{
    static struct pfs_path guarded[2];
    unsigned n = 0;
    uint64_t ns;

    for (int i = 1; i < argc && n < 2; i++) {
        if (*argv[i] != '-' || takes_time(cmd, argv[i - 1]) ||
            pfs_duration_parse(pfs_path("%.*s", (int)strcspn(argv[i] + 1, ":."), argv[i] + 1).s, 0,
                               &ns))
            continue;
        guarded[n] = pfs_path("@%s", argv[i]);
        argv[i] = guarded[n++].s;
    }
}

/* Another program's arguments may have any URL. */
static int check_no_token(const struct cmd *cmd, int argc, char **argv)
{
    const char *volume = getenv("PAGEFS_VOLUME");
    const int err = volume ? pfs_bucket_url_check_token(volume) : 0;

    return err || cmd->options_first ? err : pfs_bucket_url_check_words(argc, argv);
}

/* Run a command; getopt and all messages call it `title`. */
static int call(const struct cmd *cmd, char *title, int argc, char **argv)
{
    struct pfs_wait_notice notice;
    int code;

    argv[0] = title;
    if (check_no_token(cmd, argc, argv))
        return cmd_fail(argv, cmd_usage_code(cmd));
    if (!cmd->asks_store && !cmd->op)
        return finish(title, cmd->run(cmd, argc, argv), cmd_failed_code(cmd));
    pfs_wait_notice_start(&notice, pfs_daemon_tell);
    code = cmd->run(cmd, argc, argv);
    pfs_wait_notice_stop(&notice);
    return finish(title, code, cmd_failed_code(cmd));
}

static int call_named(int argc, char **argv, bool help)
{
    static char help_option[] = "--help";
    char *help_argv[] = {NULL, help_option, NULL};
    char title[64];
    int words = 0;
    const struct cmd *cmd = find(argc, argv, &words);

    help |= argc > 1 && strcmp(argv[1], "--help") == 0;
    if (!cmd) {
        help |= argc > 2 && strcmp(argv[2], "--help") == 0;
        return print_named_group(argc, argv, help)
                   ? finish("pagefs", help ? CMD_OK : CMD_USAGE, CMD_FAILED)
                   : unknown(argc, argv);
    }
    snprintf(title, sizeof(title), "pagefs %s", cmd->name);
    if (help)
        return call(cmd, title, 2, help_argv);
    if (words == 1 || (cmd->op && cmd_op_has_points(cmd->op)))
        guard_times(cmd, strcmp(cmd->name, "psql") == 0 && argc > 2 && *argv[1] != '-' ? 2 : argc,
                    argv);
    return call(cmd, title, argc - words + 1, argv + words - 1);
}

/* Handle -V VOLUME or --volume VOLUME before the command, as if it were in the environment. Returns
 * the number of words, or -1 if the volume is missing. */
static int take_volume(int argc, char **argv)
{
    static const char long_form[] = "--volume=";
    const char *volume = NULL;
    int words = 0;

    if (strcmp(argv[1], "-V") == 0 || strcmp(argv[1], "--volume") == 0) {
        volume = argc > 2 ? argv[2] : NULL;
        words = 2;
    } else if (strncmp(argv[1], "-V", 2) == 0) {
        volume = argv[1] + 2;
        words = 1;
    } else if (strncmp(argv[1], long_form, sizeof(long_form) - 1) == 0) {
        volume = argv[1] + sizeof(long_form) - 1;
        words = 1;
    }
    if (words && (!volume || setenv("PAGEFS_VOLUME", volume, 1)))
        return -1;
    return words;
}

/* Called as `pagefs`, with the command's name in argv. */
static int call_any(int argc, char **argv)
{
    int skip = argc > 2 ? take_volume(argc, argv) : 0;

    argc -= skip > 0 ? skip : 0;
    argv += skip > 0 ? skip : 0;
    if (skip < 0) {
        fputs("pagefs: -V needs a volume\nTry 'pagefs --help'.\n", stderr);
        return CMD_USAGE;
    }
    if (argc < 2) {
        print_first_steps();
        return CMD_USAGE;
    }
    if (strcmp(argv[1], "--version") == 0 || (strcmp(argv[1], "-V") == 0 && argc == 2)) {
        printf("pagefs %s\n", PFS_VERSION);
        return finish("pagefs", CMD_OK, CMD_FAILED);
    }
    if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0 ||
        (strcmp(argv[1], "help") == 0 && argc == 2)) {
        print_help();
        return finish("pagefs", CMD_OK, CMD_FAILED);
    }
    if (strcmp(argv[1], "help") == 0)
        return call_named(argc - 2, argv + 2, true);
    return call_named(argc - 1, argv + 1, false);
}

int main(int argc, char **argv)
{
    static char mkfs[] = "mkfs.pagefs", fsck[] = "fsck.pagefs", umount[] = "umount.fuse.pagefs";
    const char *slash = argc > 0 ? strrchr(argv[0], '/') : NULL;
    const char *name = slash ? slash + 1 : argc > 0 ? argv[0] : "pagefs";

    pfs_process_begin();
    pfs_notices_to(stderr);
    pfs_log_set_level(PFS_LOG_WARN);
    if (strcmp(name, mkfs) == 0)
        return call(&cmd_init, mkfs, argc, argv);
    if (strcmp(name, fsck) == 0)
        return call(&cmd_check, fsck, argc, argv);
    if (strcmp(name, umount) == 0)
        return call(&cmd_umount, umount, argc, argv);
    list_commands();
    dev_checkout_enable();
    return call_any(argc, argv);
}
