#include "apps/dev/address/session_hints.h"

#include <ctype.h>
#include <stdio.h>

#include "pg/wire/protocol.h"

static void add_name(struct pfs_session_hints *h)
{
    const size_t used = strlen(h->names);

    for (const char *at = h->names; *at; at += strcspn(at, ",") + 1)
        if (strncmp(at, h->word, h->word_len) == 0 && at[h->word_len] == ',')
            return;
    if (used + h->word_len + 2 > sizeof(h->names)) {
        h->is_incomplete = true;
        return;
    }
    memcpy(h->names + used, h->word, h->word_len);
    h->names[used + h->word_len] = ',';
}

/* Whether the word is this one, with or without a schema. */
static bool is(const struct pfs_session_hints *h, const char *word)
{
    const char *dot = strrchr(h->word, '.');

    return strcmp(dot ? dot + 1 : h->word, word) == 0;
}

static void end_word(struct pfs_session_hints *h)
{
    h->word[h->word_len] = '\0';
    const bool is_name = strchr(h->word, '.') && !isdigit((unsigned char)h->word[0]);

    if (is_name && (h->expects_name || h->takes_any_name) && !h->is_incomplete)
        add_name(h);
    h->reads_types |= is(h, "pg_type") || is(h, "regtype") || is(h, "to_regtype");
    h->may_listen |= is(h, "listen");
    h->follows_set_config = is(h, "set_config");
    h->expects_name =
        h->follows_set_config || is(h, "set") || is(h, "session") || is(h, "current_setting");
    h->word_len = 0;
}

static void take_byte(struct pfs_session_hints *h, unsigned char c)
{
    const bool is_in_word = isalnum(c) || c == '_' || c == '.' || c == '$' || c > 127;

    if (c == '"') /* as in SET "app"."tenant" */
        return;
    if (!is_in_word && h->word_len > 0)
        end_word(h);
    if (h->follows_set_config && c != '(' && !isspace(c)) {
        h->takes_any_name |= c != '\'';
        h->follows_set_config = false;
    }
    if (is_in_word && h->word_len < sizeof(h->word) - 1)
        h->word[h->word_len++] = (char)tolower(c);
}

void pfs_session_hints_scan(struct pfs_session_hints *h, unsigned char type,
                            const unsigned char *bytes, size_t len)
{
    const bool has_values = type == PFS_FE_BIND && h->takes_any_name;

    if (type != PFS_FE_QUERY && type != PFS_FE_PARSE && !has_values)
        return;
    for (size_t i = 0; i < len; i++) {
        /* The last byte of a value's length may look like a letter, and binary values aren't
         * text. */
        take_byte(h, has_values && (h->follows_zero || bytes[i] > 127) ? ' ' : bytes[i]);
        h->follows_zero = bytes[i] == 0;
    }
}
