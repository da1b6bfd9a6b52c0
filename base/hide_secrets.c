#include "base/hide_secrets.h"

#include <string.h>

#define STARS      3
#define WHITESPACE " \t\n"

/* Besides passwords, names that end in one of these: of ODBC, Azure, Amazon and Google. */
static const char *const secret_names[] = {
    "pwd",           "sig",        "signature",   "accountkey", "account_key",
    "client_secret", "access_key", "storage_key", "token",
};

static bool ends_in(const char *text, size_t len, const char *end)
{
    const size_t n = strlen(end);

    return len >= n && strncasecmp(text + len - n, end, n) == 0;
}

/* Returns where the text goes on. */
static char *replace_by_stars(char *secret, size_t len)
{
    const size_t stars = len < STARS ? len : STARS;

    memset(secret, '*', stars);
    memmove(secret + stars, secret + len, strlen(secret + len) + 1);
    return secret + stars;
}

/* --- in the authority of a URL ---------------------------------------------------------------- */

/* As in pagefs://db1:5455/main@-1h and postgresql://db:5432/shop?user=a@b, whose '@' ends no
 * password. A password may begin with digits, too, so the scheme or a parameter must confirm it. */
static bool begins_with_port(const char *text, bool is_pagefs)
{
    const size_t digits = strspn(text, "0123456789");
    const char *query = text + strcspn(text, "?@" WHITESPACE);

    if (digits == 0 || !strchr("/+,?", text[digits]))
        return false;
    return is_pagefs || (*query == '?' && query[strcspn(query, "=@")] == '=');
}

static const char *password_in(const char *authority, bool is_pagefs, size_t *len)
{
    const char *colon = authority + strcspn(authority, ":/[" WHITESPACE);
    const char *password = colon + 1, *end;

    if (*colon != ':' || begins_with_port(password, is_pagefs))
        return NULL;
    /* A parameter may have an '@', too, but so may a password have a '?'. */
    end = memrchr(password, '@', strcspn(password, "?" WHITESPACE));
    if (!end)
        end = memrchr(password, '@', strcspn(password, WHITESPACE));
    if (!end)
        return NULL;
    *len = (size_t)(end - password);
    return password;
}

/* That of the first URL which has one, with any '@' and '/' that should have been encoded. */
static const char *find_password(const char *text, size_t *len)
{
    const char *password = NULL;

    for (const char *at = text; !password && (at = strstr(at, "://")) != NULL; at++)
        password =
            password_in(at + strlen("://"), ends_in(text, (size_t)(at - text), "pagefs"), len);
    return password;
}

/* --- as NAME=VALUE ---------------------------------------------------------------------------- */

/* Where the value after this sign begins, if it is secret; or NULL. Only libpq allows spaces around
 * the sign. Other names may stand alone, as in "sas_token= has no value" and "'sig=': ...". */
static char *secret_after(const char *text, char *sign)
{
    size_t len = (size_t)(sign - text);

    while (len > 0 && text[len - 1] == ' ')
        len--;
    if (ends_in(text, len, "password"))
        return sign + 1 + strspn(sign + 1, " ");
    if (sign[1] == ' ' || strncmp(sign + 1, "': ", 3) == 0)
        return NULL;
    for (size_t i = 0; i < sizeof(secret_names) / sizeof(secret_names[0]); i++)
        if (ends_in(text, len, secret_names[i]))
            return sign + 1;
    return NULL;
}

/* An unquoted password may contain '&' and ';', so the parameters after it are hidden with it. */
static size_t value_length(const char *value)
{
    size_t len = 1;

    if (*value != '\'') {
        len = strcspn(value, WHITESPACE);
        while (len > 0 && strchr("'\":,", value[len - 1])) /* the message's own punctuation */
            len--;
        return len;
    }
    while (value[len] && value[len] != '\'')
        len += value[len] == '\\' && value[len + 1] ? 2 : 1;
    return value[len] ? len + 1 : len;
}

bool pfs_hide_secrets(char *text)
{
    const char *password;
    bool had_one = false;
    size_t len;

    for (char *rest = text; (password = find_password(rest, &len)) != NULL;) {
        rest = replace_by_stars(rest + (password - rest), len);
        had_one = true;
    }
    for (char *sign = strchr(text, '='); sign; sign = strchr(sign + 1, '=')) {
        char *value = secret_after(text, sign);

        if (value) {
            replace_by_stars(value, value_length(value));
            had_one = true;
        }
    }
    return had_one;
}
