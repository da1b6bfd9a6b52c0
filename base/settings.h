/* Configuration files, and the syntax of their lines:
 *
 *     name = value          blanks around name and value are ignored
 *     name = a#b;c          no comment, since no blank is before it
 *     name = "a value"      or 'a value': taken literally between the quotes
 *     name = value # why    a comment: '#' or ';' after a blank, or at the start of the line */
#ifndef PFS_BASE_SETTINGS_H
#define PFS_BASE_SETTINGS_H

#include <stdbool.h>

#include "base/err.h"

/* Receives a setting. value is the text after '=', without the blanks around it; pass it to
 * pfs_settings_value(). If the line has no '=', it is all in `name`, and value is NULL. Both
 * strings are valid only during the call. */
typedef int pfs_settings_fn(void *ctx, const char *name, char *value);

/* Call take for each setting in a file: `name` below `dir`, which another user may own (beneath.h),
 * or if dir is NULL, the path `name`. Errors: those of take, with file and line in the message;
 * those of pfs_textfile_read(). */
int pfs_settings_read(const char *dir, const char *name, pfs_settings_fn *take,
                      void *ctx) PFS_MUST_USE;

/* Whether `given` matches a setting's `name`, such as "data-dir". Letter case is ignored, and '_'
 * matches '-'. */
bool pfs_settings_is_named(const char *given, const char *name);

/* Remove a trailing comment, in place, in a format that has no quotes. Returns the value. */
char *pfs_settings_cut_comment(char *value);

/* Remove quotes and a trailing comment, in place. Errors: PFS_EINVAL a quote isn't closed, or text
 * follows it. */
int pfs_settings_value(char *text, char **value_out) PFS_MUST_USE;

/* Parse yes, on, true, 1 or no, off, false, 0, in any letter case. Errors: PFS_EINVAL. */
int pfs_settings_switch(const char *value, bool *out) PFS_MUST_USE;

#endif
