/* Internals of verdict.h: the steps that turn a rehearsal's observations into findings. */
#ifndef PFS_APPS_REHEARSE_VERDICT_IMPL_H
#define PFS_APPS_REHEARSE_VERDICT_IMPL_H

#include <string.h>

#include "apps/rehearse/verdict.h"
#include "base/path.h"

struct pfs_judge {
    const struct pfs_rehearsal_facts *facts;
    const struct pfs_rehearsal_limits *limits;
    struct pfs_rehearsal_report *report;
    bool lacks_memory;

    /* The last statement that failed by itself, or else the first that was left uncommitted. */
    const struct pfs_statement_facts *last_failure;
};

/* findings.c: insert a finding in sorted order, with copies of its strings. Its `object` defaults
 * to its table or, for a partition, the topmost parent. pfs_judge_add_hazard() is for a finding
 * that has a rule but no limit. */
void pfs_judge_add(struct pfs_judge *j, struct pfs_finding finding, struct pfs_path text);
void pfs_judge_add_hazard(struct pfs_judge *j, struct pfs_finding finding, struct pfs_path text);
/* Report the acknowledgements that match no finding. Call this after all other findings have been
 * added. */
void pfs_judge_acknowledgements(struct pfs_judge *j);
/* Format a server's error for the text of a finding. message may be NULL. */
struct pfs_path pfs_judge_error_text(const char *sqlstate, const char *message);

/* verdict_outcome.c: judge the state that the migration has left. */
void pfs_judge_outcome(struct pfs_judge *j);
/* verdict_waits.c: judge the risks that arise in production while a transaction waits for its
 * locks. */
void pfs_judge_waits(struct pfs_judge *j, const struct pfs_transaction_facts *t);
/* Whether others may queue behind a statement while it waits for a lock. */
bool pfs_judge_may_block(const struct pfs_statement_facts *s);
/* verdict_locks.c: judge the table and row locks that a transaction has held. */
void pfs_judge_locks(struct pfs_judge *j, const struct pfs_transaction_facts *t);
/* caveats.c: add to the report what the rehearsal couldn't determine. */
void pfs_judge_caveats(struct pfs_judge *j);

#endif
