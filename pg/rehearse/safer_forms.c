#include "pg/rehearse/safer_forms.h"

#include "pg/rehearse/statement_text.h"

enum work { ANY, SCAN, REWRITE };

static const char not_valid[] =
    "Add the constraint as NOT VALID, and VALIDATE it in a later transaction.";
static const char using_index[] =
    "CREATE UNIQUE INDEX CONCURRENTLY, and then add the constraint USING INDEX.";
static const char repack[] = "Use plain VACUUM, or a tool that repacks a table while it is in use.";

/* The first that fits counts. */
static const struct {
    const char *words; /* see pfs_statement_has() */
    enum work work;
    const char *advice;
} forms[] = {
    {"create concurrently", ANY, NULL},
    {"refresh concurrently", ANY, NULL},
    {"alter concurrently", ANY, NULL},
    {"create index on", SCAN, "Use CREATE INDEX CONCURRENTLY, outside a transaction."},
    {"reindex", ANY, "Use REINDEX CONCURRENTLY, outside a transaction."},
    {"drop index", ANY, "Use DROP INDEX CONCURRENTLY, outside a transaction."},
    {"refresh", ANY, "Use REFRESH MATERIALIZED VIEW CONCURRENTLY, which needs a unique index."},
    {"vacuum", REWRITE, repack},
    {"cluster", REWRITE, repack},
    {"alter table type", REWRITE,
     "Add a column of the new type, fill it in batches, and then switch to it."},
    {"alter table add", REWRITE,
     "Add the column without its default, set that afterwards, and fill old rows in batches."},
    {"alter table detach", ANY, "Use DETACH PARTITION ... CONCURRENTLY, outside a transaction."},
    {"alter table attach", SCAN,
     "First give the table a validated CHECK constraint that matches the partition's bounds."},
    {"alter table add primary key", SCAN, using_index},
    {"alter table add unique", SCAN, using_index},
    {"alter table add references", SCAN, not_valid},
    {"alter table add check", SCAN, not_valid},
    {"alter domain add", SCAN, not_valid},
    {"alter table set not null", SCAN,
     "First add CHECK (column IS NOT NULL) NOT VALID, and VALIDATE it in a later transaction. "
     "SET NOT NULL then needs no scan."},
};

const char *pfs_safer_form(const char *sql, bool has_scanned, bool has_rewritten)
{
    const enum work work = has_rewritten ? REWRITE : has_scanned ? SCAN : ANY;

    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++)
        if (work >= forms[i].work && pfs_statement_has(sql, forms[i].words))
            return forms[i].advice;
    return NULL;
}
