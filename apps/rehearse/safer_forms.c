#include "apps/rehearse/safer_forms.h"

#include "apps/rehearse/statement_text.h"

#define ANY     PFS_WORK_NONE
#define SCAN    PFS_WORK_SCAN
#define REWRITE PFS_WORK_REWRITE

/* What the catalog says about the target. */
enum trait {
    PARTITIONED = 1 << 0,
    DEFAULT_PARTITION = 1 << 1,
    EXCLUSION = 1 << 2, /* it has such a constraint, whose index can't be built concurrently */
    BEFORE_14 = 1 << 3,
};

#define NOT_NULL_FIRST "Its columns must be NOT NULL already."
#define USING_INDEX    "CREATE UNIQUE INDEX CONCURRENTLY, and then add the constraint USING INDEX."
#define BY_PARTITION   "On each partition, " USING_INDEX " Then add it to the parent."
#define NOT_VALID      "Add the constraint as NOT VALID, and VALIDATE it in a later transaction."
#define BOUNDS                                                                                     \
    "First give the table the parent's indexes, and a validated CHECK constraint for its bounds."
#define REPACK "Use plain VACUUM, or a tool that repacks a table while it is in use."
#define SEQUENCE                                                                                   \
    "Add a plain column, set its default to nextval() of a new sequence, and fill old rows in "    \
    "batches."

/* The first that fits counts. */
static const struct {
    const char *words;        /* see pfs_statement_has() */
    enum pfs_table_work work; /* at least */
    unsigned traits;          /* all of them */
    const char *advice;
} forms[] = {
    {"create concurrently", ANY, 0, NULL},
    {"refresh concurrently", ANY, 0, NULL},
    {"alter concurrently", ANY, 0, NULL},

    {"create index on", SCAN, PARTITIONED,
     "Create the index ON ONLY the parent, and CONCURRENTLY on each partition. Then attach those "
     "with ALTER INDEX ... ATTACH PARTITION."},
    {"create index on", SCAN, 0, "Use CREATE INDEX CONCURRENTLY, outside a transaction."},
    {"reindex", ANY, EXCLUSION, NULL},
    {"reindex", ANY, 0, "Use REINDEX CONCURRENTLY, outside a transaction."},
    {"drop index", ANY, PARTITIONED, NULL},
    {"drop index cascade", ANY, 0, NULL},
    {"drop index", ANY, 0, "Use DROP INDEX CONCURRENTLY for each index, outside a transaction."},

    {"refresh no data", ANY, 0, NULL},
    {"refresh", ANY, 0, "Use REFRESH MATERIALIZED VIEW CONCURRENTLY, which needs a unique index."},
    {"vacuum", REWRITE, 0, REPACK},
    {"cluster", REWRITE, 0, REPACK},

    {"alter table alter type", REWRITE, 0,
     "Add a column of the new type, fill it in batches, and then switch to it."},
    {"alter table add generated stored", REWRITE, 0,
     "Add a plain column, compute it in a trigger, and fill old rows in batches."},
    {"alter table add generated identity", REWRITE, 0, SEQUENCE},
    {"alter table add serial", REWRITE, 0, SEQUENCE},
    {"alter table add bigserial", REWRITE, 0, SEQUENCE},
    {"alter table add default", REWRITE, 0,
     "Add the column without its default, set that afterwards, and fill old rows in batches."},

    {"alter table detach", ANY, DEFAULT_PARTITION, NULL},
    {"alter table detach", ANY, BEFORE_14, NULL},
    {"alter table detach", ANY, 0, "Use DETACH PARTITION ... CONCURRENTLY, outside a transaction."},
    {"alter table attach", SCAN, DEFAULT_PARTITION,
     BOUNDS " Give the default partition a validated constraint that excludes those bounds."},
    {"alter table attach", SCAN, 0, BOUNDS},
    {"create table partition of", SCAN, DEFAULT_PARTITION,
     "First give the default partition a validated CHECK constraint that excludes the new bounds."},

    {"alter table add primary key", SCAN, PARTITIONED, BY_PARTITION " " NOT_NULL_FIRST},
    {"alter table add primary key", SCAN, 0, USING_INDEX " " NOT_NULL_FIRST},
    {"alter table add unique", SCAN, PARTITIONED, BY_PARTITION},
    {"alter table add unique", SCAN, 0, USING_INDEX},
    {"alter table add references", SCAN, PARTITIONED,
     "Add the constraint to each partition as NOT VALID, and VALIDATE those in later "
     "transactions. Then add it to the parent."},
    {"alter table add references", SCAN, 0, NOT_VALID},
    {"alter table add check", SCAN, 0, NOT_VALID},
    {"alter table set not null", SCAN, 0,
     "First add CHECK (column IS NOT NULL) NOT VALID, and VALIDATE it in a later transaction. "
     "SET NOT NULL then needs no scan."},
};

const char *pfs_safer_form(const char *sql, enum pfs_table_work work,
                           const struct pfs_table_facts *target, int version)
{
    const unsigned traits = (target->is_partitioned ? PARTITIONED : 0) |
                            (target->has_default_partition ? DEFAULT_PARTITION : 0) |
                            (target->has_exclusion ? EXCLUSION : 0) |
                            (version < 14 ? BEFORE_14 : 0);

    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
        const bool applies = work >= forms[i].work && (forms[i].traits & ~traits) == 0;

        if (applies && pfs_statement_has(sql, forms[i].words))
            return forms[i].advice;
    }
    return NULL;
}
