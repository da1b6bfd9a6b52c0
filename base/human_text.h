/* Formats and parses numbers, times and sizes for people. */
#ifndef PFS_BASE_HUMAN_TEXT_H
#define PFS_BASE_HUMAN_TEXT_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

/* A short string that is returned by value, so that callers need no buffer. */
struct pfs_text {
    char s[48];
};

/* "1.5 GiB", "8 KiB", "17 bytes". */
struct pfs_text pfs_bytes(uint64_t bytes);
/* UTC to the millisecond: "2026-11-23T10:00:00.000Z". */
struct pfs_text pfs_time(uint64_t ns);
/* UTC to the second, for the names of files and branches: "20261123T100000". */
struct pfs_text pfs_time_for_name(uint64_t ns);
/* A rough duration, in the largest unit that gives at least 2: "3 d", "4 h", "12 min", "5 s". */
struct pfs_text pfs_rough_span(uint64_t ns);
/* An exact duration, as used for retention: "7d", "90min", "for ever". */
struct pfs_text pfs_retention_span(uint64_t ns);
/* A time relative to now: "5 min ago", "in 2 h". */
struct pfs_text pfs_when(uint64_t ns, uint64_t now_ns);

#define PFS_FOREVER_NS (UINT64_C(36500) * 86400 * 1000000000) /* a hundred years */

/* Parse a duration: "30s", "1h30m", "7 days", "0", "forever" (base/amount.h). Errors: PFS_EINVAL;
 * the message lists what is understood. */
int pfs_parse_span(const char *text, uint64_t *ns_out) PFS_MUST_USE;
/* Parse a size: "500M", "50GB", "1.5 TiB", "none" (0). */
int pfs_parse_size(const char *text, uint64_t *bytes_out) PFS_MUST_USE;
int pfs_parse_count(const char *text, uint64_t *count_out) PFS_MUST_USE;

/* Make a path or name safe for a terminal: control characters become \n, \t, \ooo. */
void pfs_quote_name(const char *text, char *out, size_t size);

/* Like pfs_quote_name(), but leaves backslashes unchanged, for use in a sentence. Returns `text`
 * itself, or a copy that is valid until the eighth call from now. */
const char *pfs_shown(const char *text);

/* The number of terminal columns that UTF-8 text takes. */
size_t pfs_width(const char *text);

#endif
