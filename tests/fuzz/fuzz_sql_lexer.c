/* Any bytes as SQL. The tokens cover the text, and one that is cut after a line and then resumed
 * ends where it does in the whole text. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "apps/rehearse/statement_text.h"
#include "pg/sql/sql_lexer.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_resuming(const struct pfs_sql_token *whole, bool escapes)
{
    const char *newline = memrchr(whole->begin, '\n', pfs_sql_token_len(whole));
    char *head = newline ? strndup(whole->begin, (size_t)(newline + 1 - whole->begin)) : NULL;

    if (!head)
        return;
    struct pfs_sql_token t = pfs_sql_token_at(head, escapes);

    assert(t.kind == whole->kind);
    if (t.is_unterminated) {
        pfs_sql_token_resume(&t, head, newline + 1);
        assert(t.end == whole->end && t.is_unterminated == whole->is_unterminated);
    } else {
        assert(t.kind == PFS_TOKEN_WHITESPACE || t.kind == PFS_TOKEN_STRING);
    }
    free(head);
}

static void check_text(const char *text, bool escapes)
{
    const char *end = text + strlen(text);

    for (const char *p = text; p < end;) {
        const struct pfs_sql_token t = pfs_sql_token_at(p, escapes);

        assert(t.kind != PFS_TOKEN_END && t.begin == p && t.end > p && t.end <= end);
        assert(!t.is_unterminated || t.end == end);
        check_resuming(&t, escapes);
        p = t.end;
    }
    assert((pfs_statement_len(text, escapes) == 0) ==
           (pfs_statement_kind(text, escapes) == PFS_STATEMENT_EMPTY));
    assert(!strchr(pfs_statement_shown(text, escapes, false).s, '\n'));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = calloc(size + 1, 1);

    if (!text)
        return 0;
    memcpy(text, data, size);
    check_text(text, false);
    check_text(text, true);
    free(text);
    return 0;
}
