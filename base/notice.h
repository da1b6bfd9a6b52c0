/* Libraries don't print. What they have to tell a user besides an error is a notice, and the
 * program says where notices go. Threads: any, once that is set. */
#ifndef PFS_BASE_NOTICE_H
#define PFS_BASE_NOTICE_H

#include <stdio.h>

/* Print notices on this stream. By default they are warnings in the log. */
void pfs_notices_to(FILE *stream);

/* The text has no line end. This thread's error message stays as it is. */
void pfs_notice(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

#endif
