#include "tools/removed_clone.h"

#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/cmd.h"
#include "base/hide_secrets.h"
#include "base/human_text.h"
#include "objstore/objstore.h"

static const char replacements[] =
    "These commands replace it:\n"
    "  pagefs backup create VOLUME STORE      back up a volume\n"
    "  pagefs backup restore STORE DIRECTORY  make a volume from a backup\n"
    "  pagefs backup list [STORE]             for --list and --generations\n"
    "  pagefs backup verify STORE             for --verify\n"
    "  pagefs backup expire STORE             for --expire and --remove-generation\n"
    "  pagefs move SOURCE DESTINATION         for --move\n"
    "  pagefs branch create NAME              make a writable copy, like a clone in ZFS\n";

/* The options that `clone` had. Those without a letter have a capital as their key. */
static const struct option options[] = {{"options", required_argument, NULL, 'o'},
                                        {"from-options", required_argument, NULL, 'f'},
                                        {"json", no_argument, NULL, 'j'},
                                        {"quiet", no_argument, NULL, 'q'},
                                        {"dry-run", no_argument, NULL, 'n'},
                                        {"force", no_argument, NULL, 'F'},
                                        {"ignore", required_argument, NULL, 'I'},
                                        {"keep", required_argument, NULL, 'K'},
                                        {"generation", required_argument, NULL, 'N'},
                                        {"ca", required_argument, NULL, 'A'},
                                        {"cert", required_argument, NULL, 'C'},
                                        {"key", required_argument, NULL, 'Y'},
                                        {"list", no_argument, NULL, 'l'},
                                        {"verify", no_argument, NULL, 'V'},
                                        {"generations", no_argument, NULL, 'G'},
                                        {"expire", no_argument, NULL, 'E'},
                                        {"remove-generation", required_argument, NULL, 'R'},
                                        {"move", no_argument, NULL, 'M'},
                                        {0}};

#define TYPED_MAX 32

struct command_line {
    char keys[TYPED_MAX + 1]; /* of the options, in the order in which they were typed */
    const char *values[TYPED_MAX];
    char **operands;
    int n_operands;
};

/* Returns false for --help, and for an option that `clone` didn't have. */
static bool parse(int argc, char **argv, struct command_line *line)
{
    int key;

    opterr = 0;
    for (int n = 0; (key = getopt_long(argc, argv, "o:f:jqnl", options, NULL)) != -1; n++) {
        if (key == '?' || n == TYPED_MAX)
            return false;
        line->keys[n] = (char)key;
        line->values[n] = optarg;
    }
    line->operands = argv + optind;
    line->n_operands = argc - optind;
    return true;
}

static bool has(const struct command_line *line, char key)
{
    return strchr(line->keys, key) != NULL;
}

/* Each item of a list such as a store's options is hidden separately, so that a secret doesn't hide
 * the items after it. */
static void print_word(const char *word, bool is_list)
{
    struct pfs_path copy = pfs_path("%s", word), shown = {""};

    for (char *rest = copy.s, *item; (item = strsep(&rest, is_list ? "," : "")) != NULL;) {
        pfs_hide_secrets(item);
        shown = pfs_path("%s%s%s", shown.s, item, rest ? "," : "");
    }
    fprintf(stderr, " %s", pfs_shown(pfs_shell_word(shown.s).s));
}

/* Print a command with the typed operands, and with those typed options whose keys are in
 * `accepted`. */
static void print_command(const struct command_line *line, const char *intro, const char *name,
                          const char *accepted)
{
    fprintf(stderr, "%s:\n  pagefs %s", intro, name);
    for (int i = 0; line->keys[i]; i++) {
        const struct option *o = options;

        if (!strchr(accepted, line->keys[i]))
            continue;
        while (o->val != line->keys[i])
            o++;
        fprintf(stderr, " --%s", o->val == 'R' ? "generation" : o->name);
        if (o->has_arg)
            print_word(line->values[i], o->val == 'o' || o->val == 'f');
    }
    for (int i = 0; i < line->n_operands; i++) {
        const char *word = line->operands[i];

        if (has(line, 'l'))
            fputs(" -V", stderr);
        print_word(*word == '-' ? pfs_path("./%s", word).s : word, false);
    }
    fputc('\n', stderr);
}

#define INSTEAD "Run this instead"

/* `clone` took the direction of a copy from its operands. Returns false if they give none. */
static bool print_copy(const struct command_line *line)
{
    const bool from_store = pfs_objstore_is_url(line->operands[0]);
    const bool to_store = pfs_objstore_is_url(line->operands[1]);
    /* Only a restore can start from an earlier generation. */
    const bool may_back_up = to_store && !has(line, 'N');

    if (has(line, 'M') && !has(line, 'N')) {
        print_command(line, INSTEAD, "move", "ofjq");
        return true;
    }
    if (may_back_up)
        print_command(line, from_store ? "To back up the first store, run" : INSTEAD,
                      "backup create", "ofjqFIKACY");
    if (from_store)
        print_command(line,
                      may_back_up ? "If the first store is a backup to restore, run" : INSTEAD,
                      "backup restore", "ofjqFIN");
    return may_back_up || from_store;
}

/* The modes are tested in the order in which `clone` chose one. Returns false if none fits. */
static bool print_replacement(struct command_line *line)
{
    static char *volume;

    if (has(line, 'l')) {
        /* `pagefs -V VOLUME clone --list` has put its volume there. */
        if (line->n_operands == 0 && (volume = getenv("PAGEFS_VOLUME")) != NULL) {
            line->operands = &volume;
            line->n_operands = 1;
        }
        print_command(line, INSTEAD, "backup list", "jACY");
    } else if (!strpbrk(line->keys, "VGRE"))
        return line->n_operands == 2 && !has(line, 'n') && print_copy(line);
    else if (line->n_operands != 1)
        return false;
    else if (has(line, 'V'))
        print_command(line, INSTEAD, "backup verify", "ojN");
    else if (has(line, 'G'))
        print_command(line, INSTEAD, "backup list", "oj");
    else
        print_command(line, INSTEAD, "backup expire", has(line, 'R') ? "ojqnFR" : "ojqnFK");
    return true;
}

int cmd_explain_clone(int argc, char **argv)
{
    struct command_line line = {0};

    fputs("pagefs: the command 'clone' was removed, so nothing was done.\n", stderr);
    if (!parse(argc, argv, &line) || !print_replacement(&line))
        fputs(replacements, stderr);
    return CMD_USAGE;
}
