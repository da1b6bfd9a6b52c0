#include "base/notice.h"

#include <limits.h>
#include <stdarg.h>

#include "base/log.h"

static FILE *notices;

void pfs_notices_to(FILE *stream)
{
    notices = stream;
}

void pfs_notice(const char *fmt, ...)
{
    char text[3 * PATH_MAX];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof(text), fmt, ap);
    va_end(ap);
    if (notices)
        fprintf(notices, "%s\n", text);
    else
        pfs_log_warn("notice", "%s", text);
}
