/* Implements commands that consist of one API request. The operation's row (its definition; see
 * fs/api/operation.h) lists the request's fields and their types. A struct cmd_op maps operands and
 * options to these fields, and says how to print the reply.
 *
 * Fields whose names begin with a dot aren't sent: they are flags or strings for the command's own
 * callbacks. All of these commands accept --json and -V VOLUME, and -H if they print tables. The
 * field ".volume" can name the volume instead of -V. */
#ifndef PFS_APPS_CLI_OP_COMMAND_H
#define PFS_APPS_CLI_OP_COMMAND_H

#include "apps/cli/cmd.h"
#include "base/path.h"
#include "fs/api/operation.h"

/* The input of a command's `print` function. */
struct cmd_output {
    const json_t *request, *reply;
    bool script; /* -H was given: print for scripts */
};

struct cmd_op {
    const char *op;
    const char *operands[PFS_FIELDS_MAX + 1]; /* the request field that each operand sets */
    unsigned optional; /* the number of trailing operands that may be omitted */
    struct pfs_option options[PFS_FIELDS_MAX + 1]; /* terminated by an entry without a name */
    /* The names that --ignore accepts (base/consent.h); or NULL. The field ".ignore" gets those
     * that the user has given. */
    const char *obstacles;
    bool table; /* prints tables, so -H is available */
    /* The name of a boolean field that requests extra details; or NULL. It is set unless -H is
     * given. */
    const char *extra;
    /* The field that names the branch for points that consist only of a time; or NULL. */
    const char *points_of;
    /* The field that defaults to the command's target branch (target.h); or NULL. */
    const char *target;
    /* Convert the parsed options to a request that the operation understands. NULL: no conversion
     * is needed. Returns 0, or an error with a message about the command line. */
    int (*complete)(json_t *request);
    /* Prepare for the request, or refuse it if it would do harm. May be NULL. */
    int (*check)(const char *volume, const json_t *request);
    /* Do more after the request, and possibly add to the reply. NULL: nothing. */
    void (*then)(const char *volume, json_t *reply);
    /* Called if the request has the field ".restart" and the operation deletes or replaces a
     * branch. It must call `work` while nothing uses the branch. */
    int (*around)(const char *volume, const json_t *request, int (*work)(void *ctx), void *ctx);
    /* Called if the request has the field ".all". It runs the whole command for the volumes of the
     * pageservers in `cluster`, and returns the exit code. */
    int (*for_all)(const struct cmd_op *op, char **argv, const char *cluster, json_t *request,
                   bool json);
    const char *doing; /* a progress message, shown on a terminal during a long request; or NULL */
    /* The human-readable output: the line `says`, in which each {field} stands for that field of
     * the request or else the reply, followed by the output of `print`. */
    const char *says;
    void (*print)(const struct cmd_output *o);
};

/* The last initializers of a struct cmd for such a command. The arguments initialize its struct
 * cmd_op. */
#define CMD_OP(...)                                                                                \
    .takes_url = true, .run = cmd_op_run, .op = &(const struct cmd_op)                             \
    {                                                                                              \
        .op = __VA_ARGS__                                                                          \
    }

int cmd_op_run(const struct cmd *cmd, int argc, char **argv);

/* Whether any of the command's request fields is a point in history. */
bool cmd_op_has_points(const struct cmd_op *op);

/* Do all that the command does with a complete request, but print nothing on stdout. volume: from
 * pfs_find_volume(). Ownership: the caller releases *reply, also after an error. */
int cmd_op_perform(const struct cmd_op *op, const char *volume, json_t *request,
                   json_t **reply) PFS_MUST_USE;

/* The `print` of commands that create something from a point: says if the point was rounded down to
 * the end of a record, and when the thing expires. */
void cmd_print_made(const struct cmd_output *o);

/* Return a command that was generated from an operation's row (derived_commands.c), by its index
 * from 0; NULL after the last. Required fields become operands, and the other fields become
 * options. Threads: one. */
const struct cmd *cmd_derived(unsigned number);

#endif
