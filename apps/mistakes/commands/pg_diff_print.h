/* Prints what `pagefs pg diff` finds, as it comes: for people, as CSV or as JSON. */
#ifndef PFS_APPS_MISTAKES_COMMANDS_PG_DIFF_PRINT_H
#define PFS_APPS_MISTAKES_COMMANDS_PG_DIFF_PRINT_H

#include "apps/cli/table.h"
#include "apps/mistakes/pg_diff.h"
#include "base/progress.h"

enum cmd_diff_format { CMD_DIFF_TABLE, CMD_DIFF_CSV, CMD_DIFF_JSON, CMD_DIFF_SQL };

struct cmd_diff_printer {
    enum cmd_diff_format format;
    bool with_rows;
    /* In CSV, prefix an apostrophe to text that a spreadsheet would take for a formula. */
    bool for_spreadsheet;

    /* Private. */
    struct pfs_progress progress;
    char database[256];
    bool has_title; /* the database's name was printed */
    uint64_t n_changes;
    char *header;     /* the last CSV header that was printed */
    bool has_formula; /* a CSV cell looks like a spreadsheet formula */
    bool in_rows;     /* rows of the current table have been reported */
    enum { CMD_DIFF_NOTHING, CMD_DIFF_OBJECTS, CMD_DIFF_TABLES } listing; /* what `lines` has */
    struct cmd_table lines;
    json_t *rows; /* cells that are buffered for aligned output, beginning with the titles */
    size_t rows_bytes;
};

/* Begin printing. Pass the result to pfs_pg_diff(). */
struct pfs_pg_diff_report cmd_diff_print_begin(struct cmd_diff_printer *p);
/* Print the rest. If the comparison isn't complete, JSON is left unfinished. */
void cmd_diff_print_end(struct cmd_diff_printer *p, bool complete);

#endif
