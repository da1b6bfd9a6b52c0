#include "tools/removed_clone.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/cmd.h"
#include "base/hide_secrets.h"
#include "base/human_text.h"
#include "objstore/objstore.h"

static const char replacements[] =
    "These commands replace it:\n"
    "  to back up a volume            pagefs backup create VOLUME STORE\n"
    "  to restore a backup            pagefs backup restore STORE DIRECTORY\n"
    "  --list, --generations          pagefs backup list [STORE]\n"
    "  --verify                       pagefs backup verify STORE\n"
    "  --expire, --remove-generation  pagefs backup expire STORE\n"
    "  --move                         pagefs move SOURCE DESTINATION\n"
    "  for a clone as in ZFS          pagefs branch create NAME\n";

#define TYPED_MAX 32

static struct command_line {
    char keys[TYPED_MAX + 1]; /* of the options, in the order in which they were typed */
    const char *values[TYPED_MAX];
    char **operands;
    int n_operands;
} typed;

static int note_option(void *key, const char *value)
{
    const size_t n = strlen(typed.keys);

    if (n == TYPED_MAX)
        return pfs_fail(PFS_EINVAL, "too many options");
    typed.keys[n] = *(char *)key;
    typed.values[n] = value;
    return 0;
}

/* The options that `clone` had. An option's key is its letter, or a capital if it has none. */
#define OPTION(name, key, value)                                                                   \
    CMD_ROW(name, (key) >= 'a' ? (key) : 0, value, .bare = (value) == NULL, .take = note_option,   \
            .ctx = (char[]){key})

static const struct pfs_option options[] = {
    OPTION("options", 'o', "OPTIONS"),
    OPTION("from-options", 'f', "OPTIONS"),
    OPTION("json", 'j', NULL),
    OPTION("quiet", 'q', NULL),
    OPTION("dry-run", 'n', NULL),
    OPTION("force", 'F', NULL),
    OPTION("ignore", 'I', "NAME"),
    OPTION("keep", 'K', "SPAN"),
    OPTION("generation", 'N', "N"),
    OPTION("ca", 'A', "FILE"),
    OPTION("cert", 'C', "FILE"),
    OPTION("key", 'Y', "FILE"),
    OPTION("list", 'l', NULL),
    OPTION("verify", 'V', NULL),
    OPTION("generations", 'G', NULL),
    OPTION("expire", 'E', NULL),
    OPTION("remove-generation", 'R', "N"),
    OPTION("move", 'M', NULL),
    {0},
};

/* Returns false for --help, and for an option that `clone` didn't have. */
static bool parse(int argc, char **argv)
{
    const struct pfs_usage usage = {
        .program = "pagefs", .title = "pagefs", .synopsis = "", .help = "", .code = CMD_USAGE};

    for (int i = 1; i < argc; i++)
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0)
            return false;
    if (pfs_options_parse(&usage, options, argc, argv) >= 0)
        return false;
    typed.operands = argv + optind;
    typed.n_operands = argc - optind;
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
        const struct pfs_option *o = options;

        if (!strchr(accepted, line->keys[i]))
            continue;
        while (*(char *)o->ctx != line->keys[i])
            o++;
        fprintf(stderr, " --%s", line->keys[i] == 'R' ? "generation" : o->name);
        if (o->value)
            print_word(line->values[i], line->keys[i] == 'o' || line->keys[i] == 'f');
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
        print_command(line, INSTEAD, "move", "ofjqACY");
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
    fputs("pagefs: the command 'clone' was removed, so nothing was done.\n", stderr);
    if (!parse(argc, argv) || !print_replacement(&typed))
        fputs(replacements, stderr);
    return CMD_USAGE;
}
