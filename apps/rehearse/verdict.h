/* Judges the rehearsal of a migration: a pure function from its observations (facts.h) and the
 * user's limits and policy to a report with findings. */
#ifndef PFS_APPS_REHEARSE_VERDICT_H
#define PFS_APPS_REHEARSE_VERDICT_H

#include "apps/rehearse/losses.h"
#include "apps/rehearse/policy.h"
#include "base/human_text.h"

#define PFS_NO_LIMIT UINT64_MAX
/* Unless the user sets a limit on locks, a longer lock is an error. In a strict rehearsal it is
 * only a warning, since the verdict mustn't depend on the machine's load. */
#define PFS_DEFAULT_LOCK_NS UINT64_C(1000000000)

struct pfs_rehearsal_limits {
    uint64_t lock_ns;   /* how long one table's writers or readers may be blocked */
    uint64_t time_ns;   /* the total time of all transactions */
    uint64_t wal_bytes; /* the total WAL of all transactions */
    uint64_t rows;      /* rows that one transaction may update or delete in one table */
    uint64_t destroyed; /* rows that one table loses, or values of one dropped column */
    bool is_strict;     /* every hazard is an error, unless the migration acknowledges it */
    struct pfs_rehearsal_policy policy;
};

/* These are the command's exit codes. */
enum pfs_rehearsal_verdict {
    PFS_REHEARSAL_PASSED,
    PFS_REHEARSAL_EXCEEDED,
    PFS_REHEARSAL_FAILED,
    PFS_REHEARSAL_INCOMPLETE = 125,
};

/* In the order in which the report ranks them. */
enum pfs_finding_kind {
    PFS_FINDING_BLOCKED,         /* the command has tried to reach another server */
    PFS_FINDING_INCOMPLETE,      /* something couldn't be observed */
    PFS_FINDING_FAILED,          /* the migration wasn't applied in full */
    PFS_FINDING_ERROR,           /* an error that the command has ignored */
    PFS_FINDING_DESTROYED,       /* amount: rows or values */
    PFS_FINDING_OVERWRITTEN,     /* amount: non-null values of one column that were changed */
    PFS_FINDING_APPLICATION,     /* the application that is still running would fail */
    PFS_FINDING_DISAPPEARED,     /* a part of the schema has disappeared */
    PFS_FINDING_INDEX,           /* an index is invalid, was dropped, or lacks statistics */
    PFS_FINDING_LOCK,            /* amount: ns for which writers are blocked */
    PFS_FINDING_ROWS,            /* amount: rows that one transaction locks */
    PFS_FINDING_TIME,            /* amount: ns */
    PFS_FINDING_WAL,             /* amount: bytes */
    PFS_FINDING_WAIT,            /* no short lock_timeout, or a lock order that can deadlock */
    PFS_FINDING_ACKNOWLEDGEMENT, /* an acknowledgement that matches no finding */
};

struct pfs_finding {
    enum pfs_finding_kind kind;
    enum pfs_finding_severity severity;
    uint64_t amount;
    const char *text;

    /* Each may be NULL. */
    const struct pfs_table_facts *table;
    const struct pfs_statement_facts *statement;
    const char *advice;

    enum pfs_hazard_rule rule;
    const char *object; /* what it is about, as an acknowledgement names it; or NULL */
    const struct pfs_acknowledgement *acknowledged;
    const char *policy; /* the policy's line that has set the severity; or NULL */
    uint64_t repeats;   /* the number of similar findings that were left out; none is worse */
    bool is_above_limit;
    bool is_within_limit; /* a loss that --max-destroyed allows */

    /* It does harm only while the old code runs, or only if its table is large in production. */
    bool needs_old_code, needs_large_table;
    bool is_worked_on; /* a lock's statement scans or rewrites this table, rather than another */
    bool has_only_small_work; /* under a lock, only on tables that the policy calls small */
    bool is_lesser; /* the harm is obvious or passes, which ranks it lower than its kind */

    /* Findings of one rule with the same cause form a *group*, which is shown and acknowledged as
     * one. `cause` is any text that identifies the cause; NULL: the statement is the cause. */
    const char *cause;
    size_t group; /* the index of the group's first finding */
};

struct pfs_rehearsal_report {
    const struct pfs_rehearsal_facts *facts;
    enum pfs_rehearsal_verdict verdict;
    bool is_strict;
    const char *incomplete; /* the reason for PFS_REHEARSAL_INCOMPLETE; or NULL */
    uint64_t n_statements;
    struct pfs_costs costs; /* of all transactions */
    struct pfs_losses losses;

    struct pfs_finding *findings; /* the worst first: by severity, kind and amount */
    size_t n_findings;
    const char **caveats; /* sentences that say what the rehearsal couldn't determine */
    size_t n_caveats;
    const char *policy_path; /* the file that has the policy; or NULL */
    const char **proposals;  /* without a policy: lines for one that would fit the errors */
    size_t n_proposals;
    struct pfs_memory_pool pool; /* owns the strings */
};

/* Whether the verdict depends on the comparison with the baseline. */
bool pfs_rehearsal_needs_baseline(const struct pfs_rehearsal_limits *limits);

/* Build the report.
 * Ownership: the report points into the facts and the limits; the caller releases it, unless this
 *            fails.
 * Errors:    PFS_ENOMEM. */
int pfs_rehearsal_judge(const struct pfs_rehearsal_facts *facts,
                        const struct pfs_rehearsal_limits *limits,
                        struct pfs_rehearsal_report *out) PFS_MUST_USE;
void pfs_rehearsal_report_release(struct pfs_rehearsal_report *report);

/* Format a duration, with one decimal if below 10: "0.4 ms", "12 ms", "8.2 s", "140 s". */
struct pfs_text pfs_rehearsal_span(uint64_t ns);

#endif
