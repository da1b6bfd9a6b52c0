/* Splits a list of options: "ro,branch=main,log=\"/a,b\"". */
#ifndef PFS_NODE_OPTIONS_LIST_H
#define PFS_NODE_OPTIONS_LIST_H

/* Get the next option from *list, and move *list behind it. Returns NULL at the end of the list.
 * text must have room for the whole list; it receives the name. *value points into text, or is NULL
 * if the option has no '='. Blanks and line ends around name and value are removed unless a
 * backslash or double quotes protect them; these also protect commas. Errors: PFS_EINVAL a quote
 * isn't closed. */
int pfs_options_next(const char **list, char *text, char **value)
    __attribute__((warn_unused_result));

#endif
