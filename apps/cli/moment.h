/* Parses points in history and expiry times in the forms that people type (base/typed_time.h). A
 * mount accepts only ISO 8601 and relative times such as "-5min", and doesn't know the user's time
 * zone, so commands translate all other forms. */
#ifndef PFS_APPS_CLI_MOMENT_H
#define PFS_APPS_CLI_MOMENT_H

#include <stdint.h>

#include "base/path.h"

/* Parse an expiry: a duration from now, a date or time, or "never" (0). On a terminal, the user is
 * asked before a time without a zone is taken for UTC. Errors: PFS_EINVAL; PFS_ECANCELED. */
int pfs_parse_until(const char *text, uint64_t now_ns, uint64_t *ns_out) PFS_MUST_USE;

/* Whether a branch or snapshot is named `text`. A name may look like a time, such as 2026-12-22,
 * yesterday or now. Returns true if that can't be determined. */
bool cmd_is_name(const char *volume, const char *text);

/* Translate a point as the user typed it into the form that mounts accept. If it has a time, the
 * interpretation of that time may be printed on stderr. A time without a branch refers to `branch`
 * ("": the command's target, see target.h). changes: the command modifies something, so the user
 * may be asked to confirm that a time without a zone is UTC.
 * Errors: PFS_EINVAL; PFS_ENOENT; PFS_ECANCELED. */
int cmd_point(const char *volume, const char *text, const char *branch, bool changes,
              struct pfs_path *out) PFS_MUST_USE;
/* Like cmd_point(), for a state whose rows the command shows or copies.
 * Errors: also PFS_EAGAIN, for the head of a follower that has stopped. */
int cmd_point_to_read(const char *volume, const char *text, struct pfs_path *out) PFS_MUST_USE;
/* Like cmd_point(), but ignores projects of `pagefs dev`: an empty `branch` always means the
 * volume's default branch. */
int cmd_point_plain(const char *volume, const char *text, const char *branch, bool changes,
                    struct pfs_path *out) PFS_MUST_USE;

#endif
