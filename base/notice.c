#include "base/notice.h"

#include <limits.h>
#include <stdarg.h>

#include "base/log.h"

static void print_line(FILE *stream, const char *text)
{
    fprintf(stream, "%s\n", text);
}

static FILE *notices;
static void (*print_notice)(FILE *stream, const char *text) = print_line;

void pfs_notices_to(FILE *stream)
{
    notices = stream;
}

void pfs_notices_print_with(void (*print)(FILE *stream, const char *text))
{
    print_notice = print;
}

void pfs_notice(const char *fmt, ...)
{
    char text[3 * PATH_MAX];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof(text), fmt, ap);
    va_end(ap);
    if (notices)
        print_notice(notices, text);
    else
        pfs_log_warn("notice", "%s", text);
}
