#include "pg/history/definition_text.h"

#include <stdlib.h>
#include <string.h>

#include "pg/sql/sql_lexer.h"

static bool begins(const char *text, const char *word)
{
    return strncmp(text, word, strlen(word)) == 0;
}

/* The number of bytes at p that don't count; p is outside quotes. */
static size_t ignored_len(const char *p, bool reread)
{
    static const char *const rewordings[] = {"(", ")", "::text[]", "::text"};

    /* Whether a column's line ends with a comma depends only on its place in the table. */
    if (begins(p, ",\n"))
        return 1;
    for (size_t i = 0; reread && i < sizeof(rewordings) / sizeof(*rewordings); i++)
        if (begins(p, rewordings[i]))
            return strlen(rewordings[i]);
    return 0;
}

/* Copy a line without what is ignored, and return the next. Anything in quotes, such as the body of
 * a function, is copied as it is, and a line break in it doesn't end the line. */
static const char *copy_line(const char *p, unsigned flags, char *out)
{
    const bool reread = flags & PFS_DEFINITION_REREAD ||
                        (flags & PFS_DEFINITION_REREAD_CHECKS && begins(p, "    CONSTRAINT "));

    while (*p && *p != '\n') {
        const struct pfs_sql_token t = pfs_sql_token_at(p, false);
        const size_t skipped = ignored_len(p, reread);
        /* Whitespace goes byte by byte, since the line may end within it. */
        const size_t len = t.kind == PFS_TOKEN_WHITESPACE ? 1 : pfs_sql_token_len(&t);

        if (!skipped)
            out = mempcpy(out, p, len);
        p += skipped ? skipped : len;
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
    size_t capacity = 2, n = 0;

    for (const char *p = text; *p; p++)
        capacity += *p == '\n';
    char **lines = calloc(capacity + strlen(text) / sizeof(*lines) + 1, sizeof(*lines));

    if (!lines)
        return NULL;
    for (char *to = (char *)(lines + capacity); *text; to += strlen(to) + 1)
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
