/* Judges how a transaction asks for its locks. On the copy it gets each at once, but in production
 * it waits for running transactions, and all later ones queue behind it. */
#include <inttypes.h>
#include <stdlib.h>

#include "apps/rehearse/statement_text.h"
#include "apps/rehearse/verdict_impl.h"
#include "base/array.h"

#define TIMEOUT_MAX_MS 60000 /* a longer one prevents no outage */

/* The first time that a transaction has locked a table, or rows of it, so that others wait. */
struct lock_request {
    const struct pfs_statement_facts *statement;
    const struct pfs_table_facts *table;
    enum pfs_lock_level level; /* PFS_LEVEL_ROW_EXCLUSIVE: rows */
};

bool pfs_judge_may_block(const struct pfs_statement_facts *s)
{
    /* A plain VACUUM shortens a table only if it gets the lock at once. */
    if (pfs_statement_has(s->sql, "vacuum"))
        return pfs_statement_has(s->sql, "vacuum full");
    /* CONCURRENTLY waits for all users of an index or partition before it locks that. */
    return !pfs_statement_has(s->sql, "lock nowait") &&
           pfs_statement_kind(s->sql, false) != PFS_STATEMENT_CONCURRENT;
}

/* --- lock_timeout ----------------------------------------------------------------------------- */

static void judge_timeout(struct pfs_judge *j, const struct lock_request *r)
{
    const struct pfs_count ms = r->statement->lock_timeout_ms;
    const struct pfs_table_facts *whole = pfs_whole_table(r->table);
    const struct pfs_finding f = {
        .kind = PFS_FINDING_WAIT,
        .rule = PFS_RULE_LOCK_TIMEOUT,
        .table = whole,
        .statement = r->statement,
        .cause = "no timeout",
        .advice = "Begin with SET lock_timeout = '500ms', and try again if that runs out."};

    if (!ms.is_known || (ms.n > 0 && ms.n <= TIMEOUT_MAX_MS))
        return;
    /* A routine that commits has ended its SET LOCAL before we can read it. */
    if (r->statement->may_have_committed && strcasestr(r->statement->sql, "lock_timeout"))
        return;
    pfs_judge_add_hazard(
        j, f,
        pfs_path("%s is locked %s. If one transaction is using it, all %s queue "
                 "behind the migration until that ends.",
                 whole->name,
                 ms.n ? "with a lock_timeout of more than a minute" : "without a lock_timeout",
                 pfs_table_lock_blocks(r->table, r->level)));
}

/* --- deadlocks -------------------------------------------------------------------------------- */

static bool links(const struct pfs_table_link *link, const struct pfs_table_facts *table)
{
    while (link && link->table != table)
        link = link->next;
    return link != NULL;
}

/* Within a statement, Postgres locks tables in the order in which it names them, and then those
 * that it doesn't name. The order within a routine isn't known, so either may be first. */
static bool comes_first(const struct lock_request *a, const struct lock_request *b)
{
    if (a->statement != b->statement)
        return a->statement->number < b->statement->number;
    if (pfs_statement_kind(a->statement->sql, false) == PFS_STATEMENT_ROUTINE)
        return !a->statement->may_have_committed;
    const char *first = pfs_statement_find_name(a->statement->sql, a->table->bare_name);
    const char *second = pfs_statement_find_name(a->statement->sql, b->table->bare_name);

    return first && (!second || first < second);
}

/* Why a transaction of production may have what is wanted, and then need what is held; or NULL.
 *
 *     held                  wanted               production
 *     rows of A, or SHARE   more on A            writes to A
 *     anything on A         anything on B        has written to B, and then to A
 *     A, against reads      B, against reads     has a foreign key between them */
static const char *find_conflict(const struct lock_request *held, const struct lock_request *wanted)
{
    const struct pfs_table_facts *a = pfs_whole_table(held->table);
    const struct pfs_table_facts *b = pfs_whole_table(wanted->table);
    const bool wants_readers_out = wanted->level >= PFS_LEVEL_INDEX_EXCLUSIVE;
    const bool keeps_readers_out = held->level >= PFS_LEVEL_INDEX_EXCLUSIVE;

    if (held->level < PFS_LEVEL_SHARE && wanted->level < PFS_LEVEL_SHARE)
        return NULL; /* both would have to meet the same rows */
    if (a == b) {
        if (held->table != wanted->table || pfs_table_is_unwritten(a))
            return NULL;
        if (held->level < PFS_LEVEL_SHARE)
            return "a writer that waits for one of those rows";
        return wants_readers_out && !keeps_readers_out ? "a transaction that reads and then writes"
                                                       : NULL;
    }
    if (links(b->written_next, a))
        return "production's transactions, which write to them in the opposite order";
    if (keeps_readers_out && wants_readers_out &&
        (links(a->referenced, b) || links(b->referenced, a)))
        return "a query that joins them, or checks their foreign key";
    return NULL;
}

static struct pfs_path describe_request(const struct lock_request *r)
{
    if (r->level < PFS_LEVEL_SHARE)
        return pfs_path("rows of %s", r->table->name);
    return pfs_path("%s on %s", pfs_lock_level_name(r->level), r->table->name);
}

/* Postgres looks for a deadlock only after deadlock_timeout. If the migration gives up sooner, no
 * transaction of production is aborted. */
static bool gives_up_in_time(const struct pfs_judge *j, const struct lock_request *held,
                             const struct lock_request *wanted)
{
    struct pfs_count ms = wanted->statement->lock_timeout_ms;

    if (!ms.is_known)
        ms = held->statement->lock_timeout_ms;
    return ms.n > 0 && ms.n < j->facts->deadlock_timeout_ms;
}

static void judge_order(struct pfs_judge *j, const struct lock_request *requests, size_t n,
                        const struct lock_request *wanted)
{
    const struct pfs_path transaction = pfs_path("%" PRIu64, requests->statement->number);

    for (const struct lock_request *held = requests; held < requests + n; held++) {
        const char *conflict = find_conflict(held, wanted);

        if (conflict && pfs_policy_is_unused(&j->limits->policy, held->table))
            continue;
        if (!conflict || !comes_first(held, wanted) || gives_up_in_time(j, held, wanted))
            continue;
        const struct pfs_path advice = pfs_path(
            "%s a lock_timeout below deadlock_timeout (%" PRIu64 " ms), so that the migration "
            "gives up first.",
            held->statement == wanted->statement ? "Set" : "Commit between the two, or set",
            j->facts->deadlock_timeout_ms);
        const struct pfs_finding f = {.kind = PFS_FINDING_WAIT,
                                      .rule = PFS_RULE_LOCK_ORDER,
                                      .table = pfs_whole_table(wanted->table),
                                      .statement = wanted->statement,
                                      .cause = transaction.s,
                                      .advice = advice.s};

        pfs_judge_add_hazard(j, f,
                             pfs_path("A transaction holds %s, and then asks for %s. That can "
                                      "deadlock with %s.",
                                      describe_request(held).s, describe_request(wanted).s,
                                      conflict));
        return;
    }
}

/* --- a transaction ---------------------------------------------------------------------------- */

static enum pfs_lock_level level_of(const struct pfs_effect *e)
{
    if (!e->table || pfs_table_is_bookkeeping(e->table))
        return PFS_LEVEL_NONE;
    if (e->lock >= pfs_table_first_blocking(e->table))
        return e->lock;
    if (e->counts[PFS_EFFECT_UPDATED] + e->counts[PFS_EFFECT_DELETED] > 0)
        return PFS_LEVEL_ROW_EXCLUSIVE;
    return PFS_LEVEL_NONE;
}

static bool has_requested(const struct lock_request *requests, size_t n, struct lock_request r)
{
    for (size_t i = 0; i < n; i++)
        if (requests[i].table == r.table && requests[i].level >= r.level)
            return true;
    return false;
}

void pfs_judge_waits(struct pfs_judge *j, const struct pfs_transaction_facts *t)
{
    struct lock_request *requests = NULL;
    size_t n = 0;

    for (const struct pfs_statement_facts *s = t->statements; s; s = s->next) {
        for (const struct pfs_effect *e = s->effects; e; e = e->next) {
            const struct lock_request r = {s, e->table, level_of(e)};

            if (r.level == PFS_LEVEL_NONE || has_requested(requests, n, r))
                continue;
            if (pfs_array_grow(&requests, n, 1, sizeof(r)))
                j->lacks_memory = true;
            else
                requests[n++] = r;
        }
    }
    for (size_t i = 0; i < n; i++) {
        if (!pfs_judge_may_block(requests[i].statement))
            continue;
        if (requests[i].level >= PFS_LEVEL_SHARE)
            judge_timeout(j, &requests[i]);
        judge_order(j, requests, n, &requests[i]);
    }
    free(requests);
}
