/* Points and expiries with times as people type them (base/typed_time.h). Mounts know only ISO 8601
 * and "-5min", and nothing of the user's time zone, so commands translate the rest. */
#ifndef PFS_APPS_CLI_MOMENT_H
#define PFS_APPS_CLI_MOMENT_H

#include <stdint.h>

#include "base/path.h"

/* Parse an expiry: a duration from now, a date or time, or "never" (0). On a terminal, the user is
 * asked before a time without a zone is taken for UTC. Errors: PFS_EINVAL; PFS_ECANCELED. */
int pfs_parse_until(const char *text, uint64_t now_ns, uint64_t *ns_out) PFS_MUST_USE;

/* Whether a branch or snapshot has this name, which may be 2026-12-22, yesterday or now. Returns
 * true if that can't be determined. */
bool cmd_is_name(const char *volume, const char *text);

/* Translate a point, and announce its time if it has one. A time without a branch refers to
 * `branch` ("": the command's target, see target.h). Errors: PFS_EINVAL; PFS_ENOENT;
 * PFS_ECANCELED. */
int cmd_point(const char *volume, const char *text, const char *branch, bool changes,
              struct pfs_path *out) PFS_MUST_USE;
/* The same without regard to `pagefs dev`: "" is the default branch. */
int cmd_point_plain(const char *volume, const char *text, const char *branch, bool changes,
                    struct pfs_path *out) PFS_MUST_USE;

#endif
