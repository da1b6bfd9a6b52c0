/* Proposes the lines of a policy (policy.h) that would fit a rehearsal's errors. Only the project
 * knows whether a line is true, so each comes with the condition for it. */
#include "apps/rehearse/verdict_impl.h"
#include "base/array.h"

#define TABLES_BYTES_MAX 300 /* a longer list is no policy any more */

static void propose(struct pfs_judge *j, const char *line, const char *condition)
{
    struct pfs_rehearsal_report *r = j->report;

    if (pfs_array_grow(&r->proposals, r->n_proposals, 1, sizeof(*r->proposals)))
        j->lacks_memory = true;
    else
        r->proposals[r->n_proposals++] =
            pfs_memory_pool_utf8(&r->pool, pfs_path("%-24s # if %s", line, condition).s);
}

static void add_table(struct pfs_path *list, const struct pfs_table_facts *table)
{
    const char *name = pfs_whole_table(table)->known_as;
    const bool is_listed = strstr(pfs_path("%s,", list->s).s, pfs_path(" %s,", name).s);

    /* Such a name would need quoting, as a value or as a pattern. */
    if (is_listed || strlen(list->s) > TABLES_BYTES_MAX || *name == '"' ||
        strpbrk(name, ",#;*?[\\"))
        return;
    *list = pfs_path("%s%s %s", list->s, *list->s ? "," : "", name);
}

void pfs_judge_propose_policy(struct pfs_judge *j)
{
    const struct pfs_rehearsal_report *r = j->report;
    /* Without production's history, the copy may have been filled with made-up rows. */
    const bool has_history = j->facts->production.span_ns > 0;
    bool waits = false, breaks_old_code = false;
    struct pfs_path blocked = {""};

    if (j->limits->policy.path || !r->is_strict || r->verdict != PFS_REHEARSAL_EXCEEDED)
        return;
    for (size_t i = 0; i < r->n_findings && r->findings[i].severity == PFS_SEVERITY_ERROR; i++) {
        const struct pfs_finding *f = &r->findings[i];

        waits |= f->kind == PFS_FINDING_WAIT;
        breaks_old_code |= f->needs_old_code;
        if (f->rule == PFS_RULE_LONG_LOCK && !f->is_above_limit &&
            (has_history ? pfs_table_is_unwritten(f->table) : f->is_worked_on))
            add_table(&blocked, f->table);
    }
    if (waits)
        propose(j, "lock_timeout = 500ms", "the deployment sets that for every migration");
    if (breaks_old_code)
        propose(j, "old_code_runs = no", "the old code is stopped before a migration begins");
    if (*blocked.s && has_history)
        propose(j, pfs_path("unused_tables =%s", blocked.s).s,
                "production doesn't read them either");
    else if (*blocked.s)
        propose(j, pfs_path("small_tables =%s", blocked.s).s, "they are small in production");
}
