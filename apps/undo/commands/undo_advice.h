/* Prints the command lines that may follow `undo`: after a refusal, and for related work. */
#ifndef PFS_APPS_UNDO_COMMANDS_UNDO_ADVICE_H
#define PFS_APPS_UNDO_COMMANDS_UNDO_ADVICE_H

#include "apps/undo/undo.h"

/* The command line, after its options were parsed. */
struct cmd_undo_line {
    char **argv; /* argv[0] is the command as it was spelled, such as "pagefs undo" */
    int first_operand;
    const char *volume;                           /* as it was typed; or NULL */
    const char *on_conflict, *on, *since, *until; /* where argv has these values; or NULL */
    /* If --since was given: the points before and after the transactions, to print as --since and
     * --until. */
    const char *first_point, *last_point;
    uint64_t last_xid; /* unless 0: operands with a higher XID are already undone */
};

/* Print the choices in a result of pfs_pg_undo(), followed by the recommended command line. */
void cmd_undo_advise(FILE *to, const struct cmd_undo_line *line, const struct pfs_pg_undo *u,
                     const json_t *result);
/* Print a line with the command that would also undo the result's related work, if it has any. */
void cmd_undo_offer_related(FILE *to, const struct cmd_undo_line *line, const struct pfs_pg_undo *u,
                            const json_t *result);

#endif
