/* Commands that consist of one request. The operation's row (fs/api/operation.h) has its fields and
 * their types; a command says how they are spelt, and how the reply is put into words. Fields whose
 * names begin with a dot aren't sent: they are flags or texts for the command's own functions. All
 * of these commands have -V VOLUME, for which the field .volume may stand, and --json; and -H if
 * they print tables. */
#ifndef PFS_APPS_CLI_OP_COMMAND_H
#define PFS_APPS_CLI_OP_COMMAND_H

#include "apps/cli/cmd.h"
#include "base/path.h"
#include "fs/api/operation.h"

/* The input of a command's `print` function. */
struct cmd_output {
    const json_t *request, *reply;
    bool script; /* -H */
};

struct cmd_op {
    const char *op;
    const char *operands[PFS_FIELDS_MAX + 1];      /* the request field that each operand sets */
    unsigned optional;                             /* how many of the last ones may be missing */
    struct pfs_option options[PFS_FIELDS_MAX + 1]; /* up to the first without a name */
    bool table;                                    /* prints tables, so -H is available */
    /* A boolean field that asks for more than -H prints, and that older mounts lack; or NULL. */
    const char *extra;
    const char *points_of; /* the field with the branch to which a time alone refers; or NULL */
    /* The field that is the command's target (target.h) if it is missing; or NULL. */
    const char *target;
    /* Convert the parsed options to a request that the operation understands. NULL: no conversion
     * is needed. Returns 0, or an error with a message about the command line. */
    int (*complete)(json_t *request);
    /* Prepare for the request, or refuse it if it would do harm. May be NULL. */
    int (*check)(const char *volume, const json_t *request);
    /* Do more after the request, and possibly add to the reply. NULL: nothing. */
    void (*then)(const char *volume, json_t *reply);
    /* With the field .restart, if the operation deletes or replaces a branch: do `work` while
     * nothing uses the branch. */
    int (*around)(const char *volume, const json_t *request, int (*work)(void *ctx), void *ctx);
    /* With the field .all: does the whole work for the volumes of these pageservers, and returns
     * the exit code. */
    int (*for_all)(const struct cmd_op *op, char **argv, const char *cluster, json_t *request,
                   bool json);
    const char *doing; /* is shown on a terminal while a long request runs; or NULL */
    /* The human-readable output: the line `says` (see cmd_op_sentence()), followed by the output of
     * `print`. */
    const char *says;
    void (*print)(const struct cmd_output *o);
};

/* The end of a struct cmd; the arguments are those of a struct cmd_op. */
#define CMD_OP(...)                                                                                \
    .takes_url = true, .run = cmd_op_run, .op = &(const struct cmd_op)                             \
    {                                                                                              \
        .op = __VA_ARGS__                                                                          \
    }

int cmd_op_run(const struct cmd *cmd, int argc, char **argv);

/* Whether any of its fields is a point in history. */
bool cmd_op_has_points(const struct cmd_op *op);

/* Set a field of a request from what a user has typed. Errors: PFS_EINVAL; PFS_ECANCELED. */
int cmd_op_set(const struct cmd_op *op, json_t *request, const char *field,
               const char *text) PFS_MUST_USE;

/* Do all that the command does with a complete request, but print nothing on stdout. volume: from
 * pfs_find_volume(). Ownership: the caller releases *reply, also after an error. */
int cmd_op_perform(const struct cmd_op *op, const char *volume, json_t *request,
                   json_t **reply) PFS_MUST_USE;

/* op->says, with each {field} replaced by its text in the request, or else in the reply. */
struct pfs_path cmd_op_sentence(const struct cmd_op *op, const json_t *request,
                                const json_t *reply);

/* The `print` of commands that create something from a point: says if the point was rounded down to
 * the end of a record, and when the thing expires. */
void cmd_print_made(const struct cmd_output *o);

/* The commands that are derived from rows with a summary, by number from 0; NULL after the last.
 * Required fields are operands, and the others options. Threads: one. */
const struct cmd *cmd_derived(unsigned number);

#endif
