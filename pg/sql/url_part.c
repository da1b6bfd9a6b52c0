#include "pg/sql/url_part.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

struct pfs_path pfs_pg_url_part(const char *name)
{
    struct pfs_path out = {""};

    for (size_t i = 0, len = 0; i < 64 && name[i]; i++) {
        const unsigned char c = (unsigned char)name[i];

        len += (size_t)snprintf(out.s + len, 4,
                                (c < 128 && isalnum(c)) || strchr("-._", c) ? "%c" : "%%%02X", c);
    }
    return out;
}
