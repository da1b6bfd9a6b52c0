/* Makes text from outside, such as names and paths, safe to show on a terminal or in a log. */
#ifndef PFS_BASE_QUOTE_H
#define PFS_BASE_QUOTE_H

#include <stdbool.h>
#include <stddef.h>

/* Length in bytes of the UTF-8 sequence at p, or 0 if there is none. It must have its shortest
 * form, be no surrogate and be at most U+10FFFF. */
unsigned pfs_utf8_len(const char *p);

/* Length in bytes of the control character or line break at p, or 0 if there is none. These are C0,
 * DEL, C1 (also as a single byte that isn't UTF-8), U+2028 and U+2029. */
unsigned pfs_control_len(const char *p);

/* Whether `text` contains a control character or line break, as defined above. */
bool pfs_has_control(const char *text);

/* Copy text with control characters as \n, \t or \ooo, and, if `backslash` is set, with backslashes
 * doubled. Needs up to 4 times the length plus 6 bytes; what doesn't fit is left out. */
void pfs_quote(const char *text, bool backslash, char *out, size_t size);

#endif
