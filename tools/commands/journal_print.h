/* Prints records for `pagefs journal dump`. */
#ifndef PFS_TOOLS_COMMANDS_JOURNAL_PRINT_H
#define PFS_TOOLS_COMMANDS_JOURNAL_PRINT_H

#include <stdbool.h>

#include "wal/record.h"

/* Output on stdout: a line of text or a JSON object per record, with or without its entries. */
struct cmd_journal_form {
    bool json;
    bool entries;
};

void cmd_journal_print_head(const struct cmd_journal_form *form);
void cmd_journal_print(const struct cmd_journal_form *form, const struct pfs_record *rec,
                       const struct pfs_entry *entries);

#endif
