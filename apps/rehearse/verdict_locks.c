/* Judges for how long a transaction would have kept production's queries waiting. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "apps/rehearse/safer_forms.h"
#include "apps/rehearse/statement_text.h"
#include "apps/rehearse/verdict_impl.h"
#include "base/bytes.h"
#include "base/clock.h"

/* A sentence on production's writes to a table, and on those that come within blocked_ns. With
 * 2400 writes in 10 s, a lock of 8 s keeps about 1920 waiting. */
static struct pfs_path describe_traffic(const struct pfs_judge *j,
                                        const struct pfs_table_facts *table, uint64_t blocked_ns)
{
    const struct pfs_count writes = table->production_writes;
    const uint64_t span_ns = j->facts->production.span_ns;

    if (!writes.is_known || span_ns == 0)
        return pfs_path("How often production writes to it isn't known.");
    if (writes.n == 0)
        return pfs_path("Production hasn't written to it in the last %s.",
                        pfs_rough_span(span_ns).s);
    const double rate = (double)writes.n * PFS_NS_PER_S / (double)span_ns;
    const double waiting = rate * (double)blocked_ns / PFS_NS_PER_S;
    const double shown = rate >= 1 ? rate : rate * 60;

    return pfs_path("In production it gets %.*f writes a %s%s.", shown < 9.95, shown,
                    rate >= 1 ? "second" : "minute",
                    waiting >= 1.5 ? pfs_path(", so about %.0f would have waited", waiting).s : "");
}

static struct pfs_path describe_lock_limit(const struct pfs_judge *j)
{
    return pfs_path(" (limit: %s)", pfs_rehearsal_span(j->lock_limit_ns).s);
}

/* --- tables ----------------------------------------------------------------------------------- */

static bool rewrites(const struct pfs_judge *j, const struct pfs_effect *e)
{
    return pfs_losses_storage_change(&j->report->losses, e) == PFS_STORAGE_REWRITTEN;
}

/* Whether a statement's time grows with the table. An empty one is presumably unused. */
static bool reads_all_rows(const struct pfs_judge *j, const struct pfs_statement_facts *s,
                           const struct pfs_table_facts *table)
{
    const struct pfs_effect *e = pfs_effect_on(s, table);

    if (table->rows.is_known && table->rows.n == 0)
        return false;
    return rewrites(j, e) || e->counts[PFS_EFFECT_SCANS] > 0;
}

static uint64_t written_rows(const struct pfs_effect *e)
{
    return e->counts[PFS_EFFECT_INSERTED] + e->counts[PFS_EFFECT_UPDATED] +
           e->counts[PFS_EFFECT_DELETED];
}

/* A table counts once, however often a statement reads it. The counters lack the rows of parallel
 * workers, but only a query can end a scan early. */
static uint64_t read_rows(const struct pfs_judge *j, const struct pfs_statement_facts *s,
                          const struct pfs_effect *e)
{
    const uint64_t counted = e->counts[PFS_EFFECT_ROWS_SCANNED] + e->counts[PFS_EFFECT_INDEX_ROWS];

    if (!e->table)
        return counted / pfs_max64(e->counts[PFS_EFFECT_SCANS], 1);
    if (rewrites(j, e) ||
        (e->counts[PFS_EFFECT_ROWS_SCANNED] > 0 && !pfs_statement_has(s->sql, "select")))
        return pfs_table_weight(e->table);
    return pfs_min64(counted, pfs_table_weight(e->table));
}

/* The first statement from `locker` on that reads many rows, of any table, or by which many have
 * been written; or NULL. Work on the tables that `left_out` lists doesn't count. */
static const struct pfs_statement_facts *find_long_work(const struct pfs_judge *j,
                                                        const struct pfs_statement_facts *locker,
                                                        const struct pfs_table_pattern *left_out)
{
    uint64_t written = 0;

    for (const struct pfs_statement_facts *s = locker; s; s = s->next) {
        uint64_t read = 0;

        /* It has its strong lock only for a moment, after the work. */
        if (!pfs_judge_may_block(s) && s->may_have_committed)
            continue;
        for (const struct pfs_effect *e = s->effects; e; e = e->next) {
            if (pfs_policy_lists(left_out, e->table))
                continue;
            read += read_rows(j, s, e);
            written += written_rows(e);
        }
        if (read >= PFS_MANY_ROWS || written >= PFS_MANY_ROWS)
            return s;
    }
    return NULL;
}

static const struct pfs_statement_facts *find_locker(const struct pfs_transaction_facts *t,
                                                     const struct pfs_lock_facts *lock)
{
    const struct pfs_statement_facts *s = t->statements;

    while (s && s->number != lock->statement)
        s = s->next;
    assert(s);
    return s;
}

/* The statement to blame, among those that ran under the lock:
 *
 *     a long lock       the slowest
 *     any other         the slowest that reads all rows, since its time grows with the table;
 *                       or else the one that took the lock */
static const struct pfs_statement_facts *find_cause(const struct pfs_judge *j,
                                                    const struct pfs_statement_facts *locker,
                                                    const struct pfs_table_facts *table,
                                                    bool is_slow)
{
    const struct pfs_statement_facts *slowest = NULL;

    for (const struct pfs_statement_facts *s = locker; s; s = s->next) {
        if (!is_slow && !reads_all_rows(j, s, table))
            continue;
        if (!slowest || s->costs.time_ns > slowest->costs.time_ns)
            slowest = s;
    }
    return slowest ? slowest : locker;
}

/* The table that a statement changes is the first that it names. If it names only an index, it is
 * the finding's table, or that one's parent if the statement has locked that, too. */
static const struct pfs_table_facts *find_target(const struct pfs_transaction_facts *t,
                                                 const struct pfs_finding *f)
{
    const struct pfs_table_facts *whole = pfs_whole_table(f->table), *target = f->table;
    const char *first = NULL;

    for (const struct pfs_lock_facts *lock = t->locks; lock; lock = lock->next) {
        const char *at = pfs_statement_find_name(f->statement->sql, lock->table->bare_name);

        if (at && (!first || at < first)) {
            first = at;
            target = lock->table;
        } else if (!first && lock->table == whole && lock->blocks_writes_ns > 0) {
            target = whole;
        }
    }
    return target;
}

static enum pfs_table_work work_of(const struct pfs_judge *j, const struct pfs_statement_facts *s)
{
    enum pfs_table_work work = PFS_WORK_NONE;

    for (const struct pfs_effect *e = s->effects; e; e = e->next) {
        if (rewrites(j, e))
            return PFS_WORK_REWRITE;
        if (e->table && e->counts[PFS_EFFECT_SCANS] + e->counts[PFS_EFFECT_INDEX_ROWS] > 0)
            work = PFS_WORK_SCAN;
    }
    return work;
}

/* "": there is no advice. */
static struct pfs_path advise(const struct pfs_judge *j, const struct pfs_transaction_facts *t,
                              const struct pfs_statement_facts *locker, const struct pfs_finding *f,
                              bool is_about_time)
{
    const char *form = pfs_safer_form(f->statement->sql, work_of(j, f->statement),
                                      find_target(t, f), j->facts->version);
    uint64_t busy_ns = 0;

    for (const struct pfs_statement_facts *s = locker; s; s = s->next)
        busy_ns += s->costs.time_ns;
    if (is_about_time && busy_ns < f->amount / 2)
        return pfs_path("For most of that time no statement ran: commit before the tool does "
                        "other work.");
    if (form)
        return pfs_path("%s", form);
    if (f->statement == locker)
        return (struct pfs_path){""};
    return pfs_path("Statement %" PRIu64 " took the lock: commit that before this one begins.",
                    locker->number);
}

/* A partition needs no finding of its own if its whole table is blocked for as long. */
static bool is_covered(const struct pfs_transaction_facts *t, const struct pfs_lock_facts *lock)
{
    const struct pfs_table_facts *whole = lock->table->partition_of;

    for (const struct pfs_lock_facts *other = t->locks; whole && other; other = other->next)
        if (other->table == whole)
            return other->blocks_writes_ns >= lock->blocks_writes_ns &&
                   other->blocks_reads_ns >= lock->blocks_reads_ns;
    return false;
}

static struct pfs_path describe_blocking(const struct pfs_lock_facts *lock)
{
    const struct pfs_text writes = pfs_rehearsal_span(lock->blocks_writes_ns);
    const struct pfs_text reads = pfs_rehearsal_span(lock->blocks_reads_ns);

    if (lock->blocks_reads_ns == lock->blocks_writes_ns)
        return pfs_path("reads and writes for %s", writes.s);
    if (lock->blocks_reads_ns > 0)
        return pfs_path("writes for %s, and against reads for %s", writes.s, reads.s);
    return pfs_path("writes for %s", writes.s);
}

/* A lock that blocks is an error above the limit. It is a warning if it would get there as the
 * table grows, or if no limit applies but it is long. Otherwise it is a note. It is a hazard above
 * the limit, or with long work under it. */
static void judge_lock(struct pfs_judge *j, const struct pfs_transaction_facts *t,
                       const struct pfs_lock_facts *lock)
{
    const bool is_exceeded = lock->blocks_writes_ns > j->lock_limit_ns;
    const bool is_slow = is_exceeded || (j->lock_limit_ns == PFS_NO_LIMIT &&
                                         lock->blocks_writes_ns > PFS_DEFAULT_LOCK_NS);
    const struct pfs_statement_facts *locker = find_locker(t, lock);
    const struct pfs_statement_facts *large_work =
        find_long_work(j, locker, j->limits->policy.small_tables);
    const struct pfs_statement_facts *long_work =
        large_work ? large_work : find_long_work(j, locker, NULL);
    struct pfs_finding f = {PFS_FINDING_LOCK, PFS_SEVERITY_NOTE, .amount = lock->blocks_writes_ns,
                            .table = lock->table, .has_only_small_work = !large_work};
    struct pfs_path limit = {""};
    const char *work = "";

    if (long_work || is_exceeded)
        f.rule = PFS_RULE_LONG_LOCK;
    f.statement = long_work && !is_exceeded ? long_work : find_cause(j, locker, f.table, is_slow);
    if (reads_all_rows(j, f.statement, f.table)) {
        const bool is_rewritten = rewrites(j, pfs_effect_on(f.statement, f.table));

        f.severity = PFS_SEVERITY_WARNING;
        f.is_worked_on = true;
        work = is_rewritten ? ", and is rewritten" : ", and is scanned";
    } else if (is_covered(t, lock)) {
        return;
    } else if (long_work) {
        f.severity = PFS_SEVERITY_WARNING;
        work = ", while many rows are read or written";
    }
    if (is_exceeded) {
        f.severity = PFS_SEVERITY_ERROR;
        limit = describe_lock_limit(j);
    } else if (is_slow) {
        f.severity = PFS_SEVERITY_WARNING;
    }
    const struct pfs_path advice = advise(j, t, locker, &f, is_slow && (is_exceeded || !long_work));

    f.advice = *advice.s ? advice.s : NULL;
    pfs_judge_add(j, f,
                  pfs_path("%s is locked against %s%s%s. %s", f.table->name,
                           describe_blocking(lock).s, limit.s, work,
                           describe_traffic(j, f.table, f.amount).s));
}

/* --- rows ------------------------------------------------------------------------------------- */

/* The rows of a table and its partitions that a statement has updated or deleted. */
static uint64_t changed_rows(const struct pfs_statement_facts *s,
                             const struct pfs_table_facts *whole)
{
    uint64_t rows = 0;

    for (const struct pfs_effect *e = s->effects; e; e = e->next)
        if (pfs_whole_table(e->table) == whole)
            rows += e->counts[PFS_EFFECT_UPDATED] + e->counts[PFS_EFFECT_DELETED];
    return rows;
}

/* Rows stay locked until their transaction ends. From the statement that reaches PFS_MANY_ROWS on,
 * they count as a lock on the table: for 0.5 s, if that begins 8.5 s into a transaction of 9 s. */
static void judge_rows(struct pfs_judge *j, const struct pfs_transaction_facts *t,
                       const struct pfs_table_facts *whole)
{
    struct pfs_finding f = {PFS_FINDING_ROWS, .table = whole, .needs_large_table = true,
                            .advice = "Change them in batches, and commit each."};
    uint64_t most = 0, locked_ns = 0;
    struct pfs_path limit = {""};

    for (const struct pfs_statement_facts *s = t->statements; s; s = s->next) {
        const uint64_t rows = s->may_have_committed ? 0 : changed_rows(s, whole);

        assert(s->start_ns <= t->costs.time_ns);
        f.amount += rows;
        if (rows > most) {
            most = rows;
            f.statement = s;
        }
        if (!locked_ns && f.amount >= PFS_MANY_ROWS)
            locked_ns = t->costs.time_ns - s->start_ns;
    }
    if (f.amount > j->limits->rows)
        limit = pfs_path(" (limit: %" PRIu64 " rows)", j->limits->rows);
    else if (locked_ns > j->lock_limit_ns)
        limit = describe_lock_limit(j);
    else if (f.amount < PFS_MANY_ROWS)
        return;
    f.severity = *limit.s ? PFS_SEVERITY_ERROR : PFS_SEVERITY_WARNING;
    /* Batches of exactly PFS_MANY_ROWS are common. */
    if (*limit.s || (f.amount > PFS_MANY_ROWS && !pfs_table_is_unwritten(whole)))
        f.rule = PFS_RULE_MANY_ROWS;
    if (!locked_ns)
        locked_ns = t->costs.time_ns;
    pfs_judge_add(j, f,
                  pfs_path("One transaction changes %" PRIu64 " rows of %s, and keeps them "
                           "locked for up to %s%s. %s",
                           f.amount, whole->name, pfs_rehearsal_span(locked_ns).s, limit.s,
                           describe_traffic(j, whole, 0).s));
}

/* A routine that commits has locked its rows in batches, of which only the average is known. */
static void judge_batches(struct pfs_judge *j, const struct pfs_statement_facts *s,
                          const struct pfs_table_facts *whole)
{
    const struct pfs_finding f = {.kind = PFS_FINDING_ROWS,
                                  .rule = PFS_RULE_MANY_ROWS,
                                  .amount = s->commits ? changed_rows(s, whole) / s->commits : 0,
                                  .table = whole,
                                  .statement = s,
                                  .needs_large_table = true,
                                  .advice = "Change them in batches of 5,000, and commit each."};

    if (f.amount > PFS_MANY_ROWS && !pfs_table_is_unwritten(whole))
        pfs_judge_add_hazard(j, f,
                             pfs_path("A routine changes %" PRIu64
                                      " rows of %s for each of its commits.",
                                      f.amount, whole->name));
}

/* This goes by effects, since a statement that commits by itself may have had its locks unseen. */
static void judge_changed_tables(struct pfs_judge *j, const struct pfs_transaction_facts *t)
{
    struct pfs_oid_map judged = {0};
    void *mark;

    for (const struct pfs_statement_facts *s = t->statements; s; s = s->next) {
        for (const struct pfs_effect *e = s->effects; e; e = e->next) {
            const struct pfs_table_facts *whole = pfs_whole_table(e->table);

            /* Production writes neither to a new table nor to a materialized view. */
            if (!whole || whole->is_materialized || pfs_oid_map_get(&judged, whole->oid))
                continue;
            judge_rows(j, t, whole);
            judge_batches(j, s, whole);
            if (pfs_oid_map_put(&judged, whole->oid, 1, &mark))
                j->lacks_memory = true;
        }
    }
    pfs_oid_map_release(&judged, free);
}

void pfs_judge_locks(struct pfs_judge *j, const struct pfs_transaction_facts *t)
{
    for (const struct pfs_lock_facts *lock = t->locks; lock; lock = lock->next)
        if (lock->blocks_writes_ns > 0)
            judge_lock(j, t, lock);
    judge_changed_tables(j, t);
}
