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
    uint64_t lock_limit_ns; /* the user's limit, or the default that applies */
    bool lacks_memory;

    /* The last statement that failed by itself, or else the first that was left uncommitted. */
    const struct pfs_statement_facts *last_failure;
    /* A statement whose change of schema or data is lost because of `last_failure`; or NULL. */
    const struct pfs_statement_facts *lost_change;
};

/* findings.c: insert a finding in sorted order, with copies of its strings. Its `object` defaults
 * to its table or, for a partition, the topmost parent. pfs_judge_add_hazard() is for a finding
 * that has a rule but no limit. */
void pfs_judge_add(struct pfs_judge *j, struct pfs_finding finding, struct pfs_path text);
void pfs_judge_add_hazard(struct pfs_judge *j, struct pfs_finding finding, struct pfs_path text);
/* Report the acknowledgements that match no finding. Call this after all other findings have been
 * added. */
void pfs_judge_acknowledgements(struct pfs_judge *j);
/* Set each finding's `group`. Call this last. */
void pfs_judge_group_by_cause(struct pfs_judge *j);
/* Format a server's error for the text of a finding. message may be NULL. */
struct pfs_path pfs_judge_error_text(const char *sqlstate, const char *message);

/* verdict_failures.c: judge the errors in each transaction, and then how the command has ended. */
void pfs_judge_errors(struct pfs_judge *j, const struct pfs_transaction_facts *t);
void pfs_judge_ending(struct pfs_judge *j);
static inline bool pfs_judge_command_succeeded(const struct pfs_judge *j)
{
    return j->facts->exit_status == 0 && j->facts->signal == 0;
}
/* verdict_outcome.c: judge the data and the schema that the migration has left. */
void pfs_judge_outcome(struct pfs_judge *j);
/* How an acknowledgement names a table's column or index. part may be "". */
struct pfs_path pfs_judge_part_name(const struct pfs_table_facts *table, const char *part);
/* verdict_application.c: judge what the application's statements do after the migration. */
void pfs_judge_application(struct pfs_judge *j);
/* verdict_waits.c: judge the risks that arise in production while a transaction waits for its
 * locks. */
void pfs_judge_waits(struct pfs_judge *j, const struct pfs_transaction_facts *t);
/* Whether others may queue behind a statement while it waits for a lock. */
bool pfs_judge_may_block(const struct pfs_statement_facts *s);
/* verdict_locks.c: judge the table and row locks that a transaction has held. */
void pfs_judge_locks(struct pfs_judge *j, const struct pfs_transaction_facts *t);
/* caveats.c: add to the report what the rehearsal couldn't determine. */
void pfs_judge_caveats(struct pfs_judge *j);
/* policy_advice.c: add to the report the lines of a policy that would fit its verdict. */
void pfs_judge_propose_policy(struct pfs_judge *j);

#endif
