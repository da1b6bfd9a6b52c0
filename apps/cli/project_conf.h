/* The syntax of pagefs.conf(5), whose sections belong to different commands:
 *
 *     port = 5432               # keys of the project come before the first section
 *     [database shop]
 *     extensions = citext, "uuid-ossp"
 *     [role "the app"]
 *     password = 'it''s #1'
 *
 * A comment begins with # or ; at the start of a line or after a blank. Whatever isn't understood
 * is an error, so that a misspelt key can't go unnoticed. Threads: any. */
#ifndef PFS_APPS_CLI_PROJECT_CONF_H
#define PFS_APPS_CLI_PROJECT_CONF_H

#include "base/path.h"

#define PFS_CONF_FILE             "pagefs.conf"
#define PFS_CONF_REHEARSE_SECTION "rehearse"

/* Return the text of the file at `path`, as base/textfile.h gives it, or NULL if there is no file.
 * Ownership: the caller frees *text.
 * Errors:    PFS_EINVAL it isn't a regular file; those of reading it. */
int pfs_conf_read(const char *path, char **text) PFS_MUST_USE;

/* The line that is being parsed. */
struct pfs_conf_line {
    struct pfs_path where; /* FILE:LINE */
    const char *at;        /* the rest of the line */
};

struct pfs_conf_handler {
    /* true: parse only the section [rehearse]; false: parse everything else. */
    bool is_for_rehearsals;
    /* A heading [KIND NAME]; name may be "". */
    int (*on_section)(void *ctx, const char *kind, const char *name);
    /* A line KEY = ..., whose values the function takes. key: as it is written. */
    int (*on_key)(void *ctx, const char *key);
    void *ctx;
};

/* Call the handler for each line, which *line describes meanwhile. path: for messages.
 * Errors: PFS_EINVAL and the handler's, with the path and the line's number. */
int pfs_conf_parse(const char *text, const char *path, const struct pfs_conf_handler *handler,
                   struct pfs_conf_line *line) PFS_MUST_USE;

/* Take the line's value, or with `is_list` its next element. */
int pfs_conf_take_value(struct pfs_conf_line *line, bool is_list,
                        struct pfs_path *out) PFS_MUST_USE;
/* Go past the comma of a list. False: the list has ended. */
bool pfs_conf_take_comma(struct pfs_conf_line *line);
/* Parse "yes", "no" and their synonyms. */
int pfs_conf_parse_switch(const char *value, bool *out) PFS_MUST_USE;

#endif
