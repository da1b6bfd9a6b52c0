/* Splits a list of options: "ro,branch=main,log=\"/a,b\"". */
#ifndef PFS_NODE_OPTIONS_LIST_H
#define PFS_NODE_OPTIONS_LIST_H

#include "base/path.h"

/* Get the next option from *list, and advance *list past it; *list becomes NULL after the last
 * option. text must be large enough for the whole list; it receives the name. *value points into
 * text, or is NULL if the option has no '='. Blanks and line ends around name and value are removed
 * unless a backslash or double quotes protect them; these also protect commas. Errors: PFS_EINVAL a
 * quote isn't closed. */
int pfs_options_next(const char **list, char *text, char **value)
    __attribute__((warn_unused_result));

/* Whether the value of this mount option is a path. */
bool pfs_options_is_path(const char *name, const char *value);
/* The list with its relative paths made absolute (base/start_dir.h), so that it can be stored. A
 * list that can't be parsed is returned as it is. */
struct pfs_path pfs_options_absolute(const char *list);

#endif
