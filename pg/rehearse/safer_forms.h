/* The usual ways to make the same change without blocking others for long. */
#ifndef PFS_PG_REHEARSE_SAFER_FORMS_H
#define PFS_PG_REHEARSE_SAFER_FORMS_H

#include <stdbool.h>

/* Advice for a statement, by its text and by what it did to the table; NULL: there is none. */
const char *pfs_safer_form(const char *sql, bool has_scanned, bool has_rewritten);

#endif
