#include "pg/history/definition_text.h"

#include <stdlib.h>
#include <string.h>

static bool begins(const char *text, const char *word)
{
    return strncmp(text, word, strlen(word)) == 0;
}

static size_t ignored_len(const char *p)
{
    return *p == '(' || *p == ')' ? 1 : begins(p, "::text[]") ? 8 : begins(p, "::text") ? 6 : 0;
}

/* Copy a line without what is ignored and its last comma, and return the next. */
static const char *copy_line(const char *p, unsigned flags, char *out)
{
    const bool reread = flags & PFS_DEFINITION_REREAD ||
                        (flags & PFS_DEFINITION_REREAD_CHECKS && begins(p, "    CONSTRAINT "));
    char quote = 0;

    while (*p && (quote || *p != '\n')) {
        const size_t skipped = quote ? 0 : begins(p, ",\n") ? 1 : reread ? ignored_len(p) : 0;

        if (*p == quote)
            quote = 0;
        else if (!quote && (*p == '"' || *p == '\''))
            quote = *p;
        if (skipped)
            p += skipped;
        else
            *out++ = *p++;
    }
    *out = '\0';
    return *p ? p + 1 : p;
}

static int by_text(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* The lines up to NULL, in one allocation. */
static char **lines_of(const char *text, unsigned flags)
{
    size_t room = 2, n = 0;

    for (const char *p = text; *p; p++)
        room += *p == '\n';
    char **lines = calloc(room + strlen(text) / sizeof(*lines) + 1, sizeof(*lines));

    if (!lines)
        return NULL;
    for (char *to = (char *)(lines + room); *text; to += strlen(to) + 1)
        text = copy_line(text, flags, lines[n++] = to);
    if (flags & PFS_DEFINITION_ANY_ORDER)
        qsort(lines, n, sizeof(*lines), by_text);
    return lines;
}

bool pfs_definition_is_same(const char *a, const char *b, unsigned flags)
{
    char **x = lines_of(a, flags), **y = lines_of(b, flags);
    bool same = x && y;

    for (size_t i = 0; same && (x[i] || y[i]); i++)
        same = x[i] && y[i] && strcmp(x[i], y[i]) == 0;
    free(x);
    free(y);
    return same;
}
