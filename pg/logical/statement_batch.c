#include "pg/logical/statement_batch.h"

#include <assert.h>
#include <stdio_ext.h>
#include <stdlib.h>
#include <string.h>

#include "pg/sql/sql_states.h"

#define BATCH_BYTES (1 << 20)

int pfs_draft_open(struct pfs_draft *d)
{
    d->f = open_memstream(&d->s, &d->len);
    if (!d->f)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    __fsetlocking(d->f, FSETLOCKING_BYCALLER);
    return 0;
}

void pfs_draft_close(struct pfs_draft *d)
{
    if (d->f)
        fclose(d->f);
    free(d->s);
}

const char *pfs_draft_take(struct pfs_draft *d)
{
    const bool is_whole = fputc('\0', d->f) != EOF && fflush(d->f) == 0 && !ferror(d->f);

    rewind(d->f);
    return is_whole ? d->s : NULL;
}

bool pfs_draft_has(struct pfs_draft *d, const char *part)
{
    return fflush(d->f) == 0 && memmem(d->s, d->len, part, strlen(part));
}

int pfs_batch_open(struct pfs_statement_batch *b, struct pfs_pg_session *sql)
{
    const int err = pfs_draft_open(&b->text);

    b->sql = sql;
    return err ? err : pfs_draft_open(&b->rows);
}

void pfs_batch_close(struct pfs_statement_batch *b)
{
    pfs_draft_close(&b->text);
    pfs_draft_close(&b->rows);
}

FILE *pfs_batch_add(struct pfs_statement_batch *b, uint32_t table)
{
    assert(b->n < sizeof(b->tables) / sizeof(*b->tables));
    assert(!b->ends_with_copy);
    b->ends_with_commit = false;
    b->tables[b->n++] = table;
    fputc(';', b->text.f);
    return b->text.f;
}

FILE *pfs_batch_add_copy(struct pfs_statement_batch *b, uint32_t table)
{
    FILE *f = pfs_batch_add(b, table);

    b->ends_with_copy = true;
    return f;
}

void pfs_batch_begin(struct pfs_statement_batch *b)
{
    if (b->ends_with_commit)
        fputs(" and chain", b->text.f);
    else
        fputs("begin", pfs_batch_add(b, 0));
    b->ends_with_commit = false;
}

void pfs_batch_commit(struct pfs_statement_batch *b)
{
    fputs("commit", pfs_batch_add(b, 0));
    b->ends_with_commit = true;
}

bool pfs_batch_is_full(const struct pfs_statement_batch *b)
{
    return b->n >= PFS_BATCH_STATEMENTS ||
           ftell(b->ends_with_copy ? b->rows.f : b->text.f) > BATCH_BYTES;
}

bool pfs_batch_was_refused(const struct pfs_pg_session *sql, int err)
{
    return err == PFS_EIO && *pfs_pg_sql_state(sql) &&
           !PFS_PG_FAILED_WITH(sql, err, PFS_SQL_CONNECTION_EXCEPTION,
                               PFS_SQL_INSUFFICIENT_RESOURCES, PFS_SQL_OPERATOR_INTERVENTION,
                               PFS_SQL_SYSTEM_ERROR);
}

int pfs_batch_run(struct pfs_statement_batch *b, uint32_t *refused)
{
    const size_t n = b->n, rows_bytes = (size_t)ftell(b->rows.f);
    const char *text = pfs_draft_take(&b->text), *rows = pfs_draft_take(&b->rows);
    const bool copies = b->ends_with_copy;

    *refused = 0;
    b->n = 0;
    b->ends_with_copy = b->ends_with_commit = false;
    if (!text || !rows)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (n == 0)
        return 0;
    int err = pfs_pg_sql_run(b->sql, text, 0, NULL);
    const size_t failed = pfs_pg_sql_succeeded(b->sql); /* a COPY that has begun doesn't count */

    if (!err && copies)
        err = pfs_pg_sql_put_rows(b->sql, rows, rows_bytes, true);
    if (pfs_batch_was_refused(b->sql, err) && failed < n)
        *refused = b->tables[failed];
    return err;
}
