/* The options of every program, as a table with one row for each:
 *
 *     const struct pfs_option options[] = {
 *         {"quiet", 'q', NULL, "print only errors", .flag = &quiet},
 *         {"port", 'p', "N", "the port to listen on", .number = &port, .min = 1, .max = 65535},
 *         {0}};
 *
 * The same rows serve the command line, --help, the environment and configuration files
 * (settings.h). */
#ifndef PFS_BASE_OPTIONS_H
#define PFS_BASE_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>
#include <unistd.h> /* optind */

#include "base/err.h"

#define PFS_OPTIONS_MAX 40 /* rows in a table */

struct pfs_option {
    const char *name;  /* "from" for --from; or NULL */
    char letter;       /* or 0 */
    const char *value; /* what --help calls its value; NULL if it has none */
    const char *help;  /* wrapped automatically; NULL: --help doesn't list the option */

    /* One of these is set. It says of which kind the option is, and where its value goes. */
    bool *flag;         /* has no value on the command line; elsewhere yes or no */
    const char **text;  /* borrows the value; the last one counts */
    const char **texts; /* collects up to `max` values in a zeroed array of `max` + 1 elements */
    uint64_t *number;   /* from `min` to `max` */
    uint64_t *size;     /* in bytes: pfs_size_parse() */
    uint64_t *span;     /* in nanoseconds: pfs_parse_span() */
    /* Custom parser; its error message must name the option. */
    int (*take)(void *ctx, const char *value);
    bool version; /* another spelling of --version */
    /* The field of an API request that the option sets. The caller must convert such a row into one
     * that uses `take`. */
    const char *field;

    /* A letter that users may type for this option, but that means something harmless in other
     * commands. It is refused, with a message that names the option. */
    char refused_letter;
    uint64_t min, max;
    void *ctx;
    bool bare;   /* the option has no value, and `take` gets NULL */
    bool clears; /* the option sets the boolean `field` to false */
};

/* The help texts and command-line conventions of a program or command. */
struct pfs_usage {
    const char *program;  /* for --version */
    const char *title;    /* begins messages: "pagefs branch create" */
    const char *synopsis; /* what follows the title in the first line of --help */
    const char *help;     /* the text between the synopsis and the options */
    /* Exit codes, for the end of --help; NULL: the standard text for 0, 1 and 2. */
    const char *exit_codes;
    int code;           /* exit code for a wrong command line */
    bool options_first; /* stop parsing options at the first operand */
};

/* Read the options of a command line, as getopt_long() does, except that long options can't be
 * abbreviated; -h, --help and --version are always known. Returns -1 to continue, with the operands
 * from argv[optind] on, or else the exit code, after printing help, the version or an error.
 * PFS_ECANCELED from `take` is not wrong usage, and gives 1. Threads: one at a time. */
int pfs_options_parse(const struct pfs_usage *usage, const struct pfs_option *options, int argc,
                      char **argv) PFS_MUST_USE;

/* Give an option a value; NULL if it has none. Errors: PFS_EINVAL; those of `take`. */
int pfs_option_set(const struct pfs_option *option, const char *value) PFS_MUST_USE;

/* Print "TITLE: <message>" and where to find help. Returns usage->code. */
int pfs_usage_error(const struct pfs_usage *usage, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));

#endif
