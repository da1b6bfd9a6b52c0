/* Adds the caveats to a rehearsal's report: what the rehearsal couldn't determine, and how its copy
 * differs from production. */
#include <inttypes.h>

#include "apps/rehearse/verdict_impl.h"
#include "base/array.h"

static uint64_t count_sampled(const struct pfs_judge *j)
{
    uint64_t n = 0;

    for (const struct pfs_transaction_facts *t = j->facts->transactions; t; t = t->next)
        for (const struct pfs_statement_facts *s = t->statements; s; s = s->next)
            n += s->is_sampled;
    return n;
}

static void add(struct pfs_judge *j, struct pfs_path text)
{
    struct pfs_rehearsal_report *r = j->report;

    if (pfs_array_grow(&r->caveats, r->n_caveats, 1, sizeof(*r->caveats)))
        j->lacks_memory = true;
    else
        r->caveats[r->n_caveats++] = pfs_memory_pool_utf8(&r->pool, text.s);
}

static void describe_role(struct pfs_judge *j)
{
    const struct pfs_rehearsal_facts *facts = j->facts;
    const struct pfs_table_facts *foreign = facts->tables;

    while (foreign && strcmp(foreign->owner, facts->role) == 0)
        foreign = foreign->next;
    if (foreign)
        add(j, pfs_path("It ran as %s %s, and %s belongs to %s. If production migrates as another "
                        "role, name that with --role: its privileges and settings may differ.",
                        facts->is_superuser ? "the superuser" : "role", facts->role, foreign->name,
                        foreign->owner));
    if (!facts->copy.superuser)
        add(j, pfs_path("The application's statements were tried only as role %s, whose privileges "
                        "and settings on this copy may not be production's.",
                        facts->role));
}

static void describe_copy(struct pfs_judge *j)
{
    const struct pfs_rehearsal_facts *facts = j->facts;

    add(j, pfs_path("Times are from %s, with Postgres %s and %s of shared buffers. The copy has no "
                    "other clients, and no standby or archive to wait for.",
                    facts->machine, facts->postgres, facts->shared_buffers));
    if (!facts->writes_images && !facts->copy.production_skips_images)
        add(j, pfs_path("The copy runs without full_page_writes. If production has them, as by "
                        "default, it writes up to a whole page of WAL for each row that changes."));
    if (facts->copy.is_logical)
        add(j, pfs_path("The copy comes from an import or a logical follower, so it may lack "
                        "production's settings, roles, publications and bloat."));
    if (facts->copy.is_masked)
        add(j, pfs_path("The data is masked. Production's values may fail a conversion or "
                        "constraint that these pass, and the reverse."));
    if (facts->has_publications || facts->has_subscriptions)
        add(j, pfs_path("The database has %s, and the other end wasn't rehearsed.",
                        facts->has_publications ? "publications" : "subscriptions"));
    describe_role(j);
}

static void describe_comparison(struct pfs_judge *j)
{
    const struct pfs_rehearsal_facts *facts = j->facts;

    if (facts->uncompared)
        add(j, pfs_path("Values, schema and the application's statements weren't all checked: %s.",
                        facts->uncompared));
    if (facts->tries_only_reads)
        add(j, pfs_path("The application's writes weren't tried, since a trigger could reach "
                        "other systems from this copy."));
    else if (!facts->production.has_details || facts->copy.is_masked)
        add(j, pfs_path("Which rows production has lately written isn't known, so one row of each "
                        "table stood in for them."));
    for (const struct pfs_table_facts *table = facts->tables; table; table = table->next)
        if (table->untried)
            add(j, pfs_path("Not all writes to %s were tried: %s.", table->name, table->untried));
}

static void describe_policy(struct pfs_judge *j)
{
    const struct pfs_rehearsal_policy *policy = &j->limits->policy;

    if (policy->lock_timeout_ms.is_known)
        add(j, pfs_path("It ran with a lock_timeout of %" PRIu64 " ms, which the deployment sets "
                        "according to %s.",
                        policy->lock_timeout_ms.n, policy->path));
    else if (policy->path)
        add(j, pfs_path("The policy is that of %s.", policy->path));
    for (const struct pfs_table_facts *table = j->facts->tables; table; table = table->next)
        if (pfs_policy_lists(policy->unused_tables, table) && !pfs_policy_is_unused(policy, table))
            add(j, pfs_path("The policy calls %s unused, but production has lately written to it, "
                            "so it counts as used.",
                            table->name));
}

void pfs_judge_caveats(struct pfs_judge *j)
{
    const struct pfs_rehearsal_facts *facts = j->facts;
    const struct pfs_production_span *production = &facts->production;
    const uint64_t sampled = count_sampled(j);

    describe_copy(j);
    describe_policy(j);
    if (production->span_ns)
        add(j, pfs_path("Production's writes are its transactions in the %s before %.19sZ. "
                        "Its reads aren't known, since they leave no history.",
                        pfs_rough_span(production->span_ns).s, pfs_time(production->until_ns).s));
    else
        add(j, pfs_path("Production's reads and writes aren't known: %s.",
                        production->unknown ? production->unknown : ""));
    if (sampled)
        add(j, pfs_path("Statements marked as sampled (%" PRIu64 ") committed by themselves, "
                        "caught an error, failed or were cut off. Their locks were seen only while "
                        "they ran, so "
                        "a brief one may be missing.",
                        sampled));
    describe_comparison(j);
    for (const struct pfs_table_facts *table = facts->tables; table; table = table->next) {
        if (table->is_unlogged && table->rows.n == 0)
            add(j, pfs_path("%s is unlogged, and so it is empty on the copy.", table->name));
        if (table->is_cold)
            add(j, pfs_path("%s wasn't read first, so its times may be too long, and "
                            "what it loses isn't counted.",
                            table->name));
    }
    if (!facts->has_exact_counts)
        add(j, pfs_path("Counts of rows and scans are exact only from Postgres 15 on, "
                        "and with track_counts."));
    if (facts->other_connections)
        add(j, pfs_path("Only the tables of database %s were observed.", facts->database));
    if (facts->is_unguarded)
        add(j, pfs_path("Nothing kept the command from other servers: --allow-connect all was "
                        "given."));
    if (facts->hides_values)
        add(j, pfs_path("Values in statements, and the messages of errors, are hidden.%s",
                        facts->copy.is_masked ? "" : " --show-values puts them in the report."));
}
