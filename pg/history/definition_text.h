/* Compares two definitions of an object that pg_dump has printed. Threads: any. */
#ifndef PFS_PG_HISTORY_DEFINITION_TEXT_H
#define PFS_PG_HISTORY_DEFINITION_TEXT_H

#include <stdbool.h>

/* Postgres may print an expression that it has read from a dump with other parentheses, and with
 * its casts to text in other places. These can matter, so ignore them only where one definition was
 * made from the other. */
enum {
    PFS_DEFINITION_REREAD = 1,
    PFS_DEFINITION_REREAD_CHECKS = 2, /* like REREAD, but only for a table's constraints */
    PFS_DEFINITION_ANY_ORDER = 4,     /* ignore the order of a table's columns */
};

/* Whether two definitions are the same, except for what the flags allow. */
bool pfs_definition_is_same(const char *a, const char *b, unsigned flags);

#endif
