/* What the parts of verdict.h share. */
#ifndef PFS_PG_REHEARSE_VERDICT_IMPL_H
#define PFS_PG_REHEARSE_VERDICT_IMPL_H

#include "base/path.h"
#include "pg/rehearse/verdict.h"

struct pfs_judge {
    const struct pfs_rehearsal_facts *facts;
    const struct pfs_rehearsal_limits *limits;
    struct pfs_rehearsal_report *report;
    bool lacks_memory;

    /* The last statement that failed by itself, or else the first that was left uncommitted. */
    const struct pfs_statement_facts *last_failure;
};

/* Insert a finding at its rank, with copies of this text and of its advice. */
void pfs_judge_add(struct pfs_judge *j, struct pfs_finding finding, struct pfs_path text);

/* verdict_locks.c: the tables and rows that a transaction has locked. */
void pfs_judge_locks(struct pfs_judge *j, const struct pfs_transaction_facts *t);
/* caveats.c: what the report doesn't know. */
void pfs_judge_caveats(struct pfs_judge *j);

#endif
