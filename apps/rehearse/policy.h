/* A project's policy for rehearsals: what it says about its deployment and its tables, and how
 * severe it considers each rule. It is the section [rehearse] of pagefs.conf(5). */
#ifndef PFS_APPS_REHEARSE_POLICY_H
#define PFS_APPS_REHEARSE_POLICY_H

#include "apps/rehearse/facts.h"
#include "base/err.h"

/* Only an error keeps a rehearsal from passing. */
enum pfs_finding_severity { PFS_SEVERITY_ERROR, PFS_SEVERITY_WARNING, PFS_SEVERITY_NOTE };

/* A finding that breaks one of these rules is a *hazard*. A migration can acknowledge a hazard by
 * the rule's name (intentions.h). */
enum pfs_hazard_rule {
    PFS_RULE_NONE,
    PFS_RULE_FAILED_STATEMENT,
    PFS_RULE_DATA_LOSS,
    PFS_RULE_OVERWRITTEN,
    PFS_RULE_BREAKS_APPLICATION,
    PFS_RULE_DISAPPEARED,
    PFS_RULE_MISSING_INDEX,
    PFS_RULE_LONG_LOCK,
    PFS_RULE_MANY_ROWS,
    PFS_RULE_LOCK_TIMEOUT,
    PFS_RULE_LOCK_ORDER,
    PFS_RULES,
};

/* Return a severity's name: "error", "warning" or "note". */
const char *pfs_finding_severity_name(enum pfs_finding_severity severity);
/* A rule's name, such as "data-loss"; NULL for PFS_RULE_NONE. */
const char *pfs_hazard_rule_name(enum pfs_hazard_rule rule);
/* Whether a rule is about destroyed data or failed statements, and so applies without --strict. */
bool pfs_hazard_rule_is_basic(enum pfs_hazard_rule rule);

struct pfs_table_pattern {
    struct pfs_table_pattern *next;
    const char *text; /* as for fnmatch() */
};

/* A zeroed policy says nothing. */
struct pfs_rehearsal_policy {
    const char *path;                 /* of the file; NULL: it has no such section */
    struct pfs_count lock_timeout_ms; /* what the deployment sets for the migration's sessions */
    bool stops_old_code;              /* the old code never runs on the migrated database */
    struct pfs_table_pattern *small_tables, *unused_tables;
    struct {
        bool is_set;
        enum pfs_finding_severity severity;
    } rules[PFS_RULES];
    struct pfs_memory_pool pool;
};

/* Read the file at the top of the repository, or outside one in the working directory.
 * Ownership: the caller releases out->pool, unless this fails.
 * Errors:    PFS_EINVAL, with the line; those of reading the file. */
int pfs_policy_read(struct pfs_rehearsal_policy *out) PFS_MUST_USE;
/* The same for a file's text. path: for messages. */
int pfs_policy_parse(const char *text, const char *path,
                     struct pfs_rehearsal_policy *out) PFS_MUST_USE;

/* Whether a pattern matches the table, or the table of which it is a partition. t may be NULL. */
bool pfs_policy_lists(const struct pfs_table_pattern *patterns, const struct pfs_table_facts *t);
/* Whether the policy calls the table unused, and production's history doesn't contradict that. */
bool pfs_policy_is_unused(const struct pfs_rehearsal_policy *p, const struct pfs_table_facts *t);

#endif
