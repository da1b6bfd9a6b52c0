#include "base/percent_code.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool pfs_percent_is_unreserved(unsigned char c)
{
    return c < 0x80 && (isalnum(c) || (c && strchr("-._~", c)));
}

bool pfs_percent_encode(const char *text, pfs_percent_plain_fn *is_plain, char *out, size_t size)
{
    size_t n = 0;

    for (; *text; text++) {
        const unsigned char c = (unsigned char)*text;
        const bool stays = is_plain && is_plain(c);

        if (n + (stays ? 1 : 3) >= size)
            break;
        if (stays)
            out[n++] = *text;
        else
            n += (size_t)snprintf(out + n, size - n, "%%%02X", c);
    }
    out[n] = '\0';
    return !*text;
}

bool pfs_percent_decode(const char *text, bool is_form, char *out, size_t size)
{
    size_t n = 0;

    for (; *text && n + 1 < size; text++) {
        if (*text == '%' && isxdigit((unsigned char)text[1]) && isxdigit((unsigned char)text[2])) {
            out[n++] = (char)strtoul((const char[]){text[1], text[2], '\0'}, NULL, 16);
            text += 2;
        } else {
            out[n++] = (char)(is_form && *text == '+' ? ' ' : *text);
        }
    }
    const bool is_whole = !*text;

    out[n] = '\0';
    return is_whole;
}

struct pfs_path pfs_url_part(const char *text)
{
    char part[3 * PATH_MAX]; /* so that pfs_path() notices what is too long */

    (void)pfs_percent_encode(text, pfs_percent_is_unreserved, part, sizeof(part));
    return pfs_path("%s", part);
}
