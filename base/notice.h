/* Notices: messages for the user that aren't errors. Libraries never print; they issue notices, and
 * the program chooses where notices go. Threads: any, once the destination is set. */
#ifndef PFS_BASE_NOTICE_H
#define PFS_BASE_NOTICE_H

#include <stdio.h>

/* Print notices on this stream. By default they are warnings in the log. */
void pfs_notices_to(FILE *stream);

/* Let a function print each notice on that stream, and add its newline. */
void pfs_notices_print_with(void (*print)(FILE *stream, const char *text));

/* Issue a notice. The text has no trailing newline. This thread's error message is unchanged. */
void pfs_notice(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

#endif
