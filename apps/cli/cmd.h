/* The interface of the commands of pagefs(8). Each file has one command, or several related ones.
 *
 * Most commands about history send one request (fs/api/api.h); op_command.h says how. */
#ifndef PFS_APPS_CLI_CMD_H
#define PFS_APPS_CLI_CMD_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/consent.h"
#include "base/options.h"
#include "base/path.h"

enum cmd_exit {
    CMD_OK = 0,
    CMD_FAILED = 1,
    CMD_USAGE = 2,
    CMD_INCOMPLETE = 4, /* the work was done, but its result lacks something */
};

#define CMD_FIRST_OPERAND ""

struct cmd_op;
struct pfs_client;

struct cmd {
    const char *name;       /* one to three words, such as "journal dump" */
    const char *summary;    /* one line in `pagefs help --all` */
    const char *usage;      /* what follows the command's name on the command line */
    const char *help;       /* printed by --help below the usage */
    const char *exit_codes; /* for --help; NULL: those of enum cmd_exit */
    /* If several commands share a table of options: the names of the options that this command
     * accepts, separated by spaces. */
    const char *shared_options;
    /* What --from stands for, if the command calls its source something else: the name of an
     * option, or CMD_FIRST_OPERAND. */
    const char *from;
    /* The documented name of this command, if this is an earlier one that still works. */
    const char *same_as;
    bool is_internal; /* pagefs, its units or Patroni call it, so help lists it separately */
    int usage_code;   /* exit code for a wrong command line; 0: CMD_USAGE */
    int failed_code;  /* exit code if the reply can't be written; 0: CMD_FAILED */
    /* The command may wait for a store or a pageserver, so the user is notified of long waits.
     * Commands with `op` get these notices without this flag. */
    bool asks_store;
    /* The volume may be a pagefs:// URL, so the command accepts --ca, --cert and --key. */
    bool takes_url;
    /* Operands are points in history, so -2m (two minutes ago) is an operand even after an
     * option. */
    bool points_are_operands;
    bool options_first; /* what follows the first operand is for another program */
    /* argv[0] is the command as the user called it. Returns the exit code. */
    int (*run)(const struct cmd *cmd, int argc, char **argv);
    const void *data;        /* for a `run` that several commands share */
    const struct cmd_op *op; /* if the command is a single request; run then calls cmd_op_run */
};

static inline int cmd_usage_code(const struct cmd *cmd)
{
    return cmd->usage_code ? cmd->usage_code : CMD_USAGE;
}

static inline int cmd_failed_code(const struct cmd *cmd)
{
    return cmd->failed_code ? cmd->failed_code : CMD_FAILED;
}

/* Initializers of struct pfs_option for the options that many commands have. */
#define CMD_ROW(...)                                                                               \
    {                                                                                              \
        __VA_ARGS__                                                                                \
    }
#define CMD_VOLUME(to)                                                                             \
    CMD_ROW("volume", 'V', "VOLUME",                                                               \
            "its directory, or any path on its mount (default: $PAGEFS_VOLUME, the mount of the "  \
            "working directory, or the only mounted volume)",                                      \
            .text = (to))
#define CMD_JSON(to) CMD_ROW("json", 'j', NULL, "print JSON", .flag = (to))
#define CMD_SCRIPT(to)                                                                             \
    CMD_ROW("script", 'H', NULL, "no headings, tabs between columns, plain numbers", .flag = (to))
#define CMD_PGDATA(to)                                                                             \
    CMD_ROW("pgdata", 'D', "PATH",                                                                 \
            "the data directory within the branch, if there are several or it is more than two "   \
            "levels deep",                                                                         \
            .text = (to))
#define CMD_IGNORE(consent)                                                                        \
    CMD_ROW("ignore", 0, "NAME,...", "accept these obstacles, which a refusal names; repeatable",  \
            .take = pfs_consent_give, .ctx = (consent))
#define CMD_PG_BINDIR(to)                                                                          \
    CMD_ROW("pg-bindir", 0, "DIR", "Postgres' programs (default: those of the cluster's version)", \
            .text = (to))

/* Read a command's options (base/options.h). Returns -1 to continue, with the operands from
 * argv[optind] on, or else the exit code. */
int cmd_options(const struct cmd *cmd, int argc, char **argv, const struct pfs_option *options);
/* Like cmd_options(), and then check that there are min to max operands. missing: the message if
 * there are too few, or NULL for a general one. */
int cmd_options_and_operands(const struct cmd *cmd, int argc, char **argv,
                             const struct pfs_option *options, int min, int max,
                             const char *missing);
#define CMD_NO_VOLUME "which volume? Its directory is missing"
/* Like cmd_options(), for a command whose only operand is the volume; sets *volume as cmd_volume()
 * does. *volume must be NULL before the call; an entry of `options` may store the value of -V
 * there. */
int cmd_options_and_volume(const struct cmd *cmd, int argc, char **argv,
                           const struct pfs_option *options, const char **volume);

/* Print "TITLE: <message>" and where to find help. TITLE is argv[0]. Returns the command's
 * usage_code. */
int cmd_usage_error(const struct cmd *cmd, char **argv, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

/* Report an error of pfs_find_volume(). Returns the command's usage_code. */
int cmd_no_volume(const struct cmd *cmd, char **argv, int err);
/* Find the volume named by the operand or by the option -V (NULL if not given), or the default one
 * (locate.h). Returns -1, or an exit code after printing an error. */
int cmd_volume(const struct cmd *cmd, int argc, char **argv, const char *option, const char **out);

/* Run a command whose only argument is a volume: open a client for the volume, and pass it to
 * `work`. */
int cmd_on_client(const struct cmd *cmd, int argc, char **argv, int (*work)(struct pfs_client *));

/* Print "TITLE: <this thread's error message>" on stderr. Returns code. */
int cmd_fail(char **argv, int code);

/* Move an argument that may hold a password out of the process list, into *copy. Returns that copy,
 * or NULL if `argument` is NULL. */
const char *cmd_hide_argument(const char *argument, struct pfs_path *copy);

/* Print doc on stdout, indented unless one_line is set, and free it. Returns the exit code. */
int cmd_print_json(char **argv, json_t *doc, bool one_line);

#endif
