/* Encodes a rehearsal's report as JSON. The fields of each object are in the order in which they
 * became known. */
#include "apps/rehearse/commands/rehearsal_json.h"

static void set_if_known(json_t *j, const char *field, struct pfs_count count)
{
    if (count.is_known)
        pfs_json_set_uint(j, field, count.n);
}

static void set_if_true(json_t *j, const char *field, bool value)
{
    if (value)
        pfs_json_set_bool(j, field, true);
}

static void set_sizes(json_t *j, const struct pfs_costs *costs)
{
    pfs_json_set_uint(j, "wal_bytes", costs->wal_bytes);
    json_object_set_new(j, "growth_bytes", json_integer(costs->growth_bytes));
}

/* The array in a field, which is added if it is missing. */
static json_t *array_in(json_t *j, const char *field)
{
    if (!json_object_get(j, field))
        json_object_set_new(j, field, json_array());
    return json_object_get(j, field);
}

/* --- tables ----------------------------------------------------------------------------------- */

static json_t *column_json(const struct pfs_column_facts *c)
{
    json_t *j = json_object();

    pfs_json_set_uint(j, "number", c->number);
    pfs_json_set_text(j, "name", c->name);
    set_if_known(j, "values", c->values);
    return j;
}

static json_t *table_json(const struct pfs_table_facts *t)
{
    json_t *j = json_object();

    pfs_json_set_text(j, "name", t->name);
    pfs_json_set_uint(j, "bytes", t->bytes);
    pfs_json_set_bool(j, "cold", t->is_cold);
    set_if_true(j, "materialized", t->is_materialized);
    if (t->is_successor)
        set_if_known(j, "production_writes", t->production_writes);
    if (t->partition_of && !t->is_attached_later)
        pfs_json_set_text(j, "partition_of", t->partition_of->name);
    set_if_known(j, "rows", t->rows);
    if (!t->is_successor)
        set_if_known(j, "production_writes", t->production_writes);
    if (t->partition_of && t->is_attached_later)
        pfs_json_set_text(j, "partition_of", t->partition_of->name);

    set_if_true(j, "dropped", t->is_dropped);
    for (const struct pfs_column_facts *c = t->columns; c; c = c->next)
        if (c->is_dropped)
            json_array_append_new(array_in(j, "dropped_columns"), column_json(c));
    set_if_true(j, "has_new_file", t->has_new_file);
    set_if_true(j, "is_unreadable", t->is_unreadable);
    set_if_known(j, "rows_left", t->rows_left);
    return j;
}

/* --- transactions ----------------------------------------------------------------------------- */

static json_t *effect_json(const struct pfs_rehearsal_report *r, const struct pfs_effect *e)
{
    const enum pfs_storage_change storage = pfs_losses_storage_change(&r->losses, e);
    json_t *j = json_object();

    pfs_json_set_text(j, "table", e->table ? e->table->name : NULL);
    for (unsigned i = 0; i < e->n_parts; i++) {
        switch (e->parts[i]) {
        case PFS_EFFECT_LOCK:
            pfs_json_set_text(j, "lock", pfs_lock_level_name(e->lock));
            pfs_json_set_text(j, "blocks", pfs_table_lock_blocks(e->table, e->lock));
            break;
        case PFS_EFFECT_STORAGE:
            set_if_true(j, pfs_storage_change_name(storage), storage == e->storage);
            break;
        case PFS_EFFECT_DROPPED_COLUMNS:
            for (const struct pfs_dropped_column *c = e->dropped_columns; c; c = c->next)
                json_array_append_new(array_in(j, "dropped_columns"), json_string(c->column->name));
            break;
        default:
            pfs_json_set_uint(j, pfs_effect_counter_name(e->parts[i]), e->counts[e->parts[i]]);
        }
    }
    if (storage != e->storage)
        pfs_json_set_bool(j, pfs_storage_change_name(storage), true);
    return j;
}

static json_t *statement_json(const struct pfs_rehearsal_report *r,
                              const struct pfs_statement_facts *s)
{
    json_t *j = json_object(), *effects;

    pfs_json_set_uint(j, "number", s->number);
    pfs_json_set_text(j, "sql", s->shown_sql);
    pfs_json_set_uint(j, "start_ns", s->start_ns);
    pfs_json_set_uint(j, "time_ns", s->costs.time_ns);
    set_sizes(j, &s->costs);
    pfs_json_set_bool(j, "exact", !s->is_sampled);
    effects = array_in(j, "tables");
    for (const struct pfs_effect *e = s->effects; e; e = e->next)
        json_array_append_new(effects, effect_json(r, e));
    set_if_known(j, "lock_timeout_ms", s->lock_timeout_ms);
    if (s->command)
        pfs_json_set_text(j, "command", s->command);
    if (s->sqlstate)
        json_object_set_new(
            j, "error", json_pack("{s:s, s:s?}", "sqlstate", s->sqlstate, "message", s->message));
    return j;
}

static json_t *lock_json(const struct pfs_lock_facts *lock)
{
    json_t *j = json_object();

    pfs_json_set_text(j, "table", lock->table->name);
    pfs_json_set_text(j, "lock", pfs_lock_level_name(lock->level));
    pfs_json_set_text(j, "blocks", pfs_table_lock_blocks(lock->table, lock->level));
    pfs_json_set_uint(j, "statement", lock->statement);
    pfs_json_set_uint(j, "held_ns", lock->held_ns);
    pfs_json_set_uint(j, "blocks_writes_ns", lock->blocks_writes_ns);
    pfs_json_set_uint(j, "blocks_reads_ns", lock->blocks_reads_ns);
    return j;
}

static json_t *transaction_json(const struct pfs_rehearsal_report *r,
                                const struct pfs_transaction_facts *t)
{
    json_t *j = json_object(), *locks;

    pfs_json_set_uint(j, "connection", t->connection);
    locks = array_in(j, "locks");
    for (const struct pfs_lock_facts *lock = t->locks; lock; lock = lock->next)
        json_array_append_new(locks, lock_json(lock));
    for (const struct pfs_statement_facts *s = t->statements; s; s = s->next)
        json_array_append_new(array_in(j, "statements"), statement_json(r, s));
    set_sizes(j, &t->costs);
    pfs_json_set_text(j, "outcome", pfs_transaction_outcome_name(t->outcome));
    pfs_json_set_uint(j, "time_ns", t->costs.time_ns);
    return j;
}

/* --- the report ------------------------------------------------------------------------------- */

static json_t *production_json(const struct pfs_production_span *p)
{
    json_t *j = json_object();

    if (p->unknown) {
        pfs_json_set_text(j, "unknown", p->unknown);
    } else {
        pfs_json_set_uint(j, "span_ns", p->span_ns);
        pfs_json_set_uint(j, "until_ns", p->until_ns);
    }
    return j;
}

static json_t *facts_json(const struct pfs_rehearsal_report *r)
{
    const struct pfs_rehearsal_facts *f = r->facts;
    json_t *j = json_object(), *tables = json_object(), *transactions;

    pfs_json_set_bool(j, "values_hidden", f->hides_values);
    pfs_json_set_uint(j, "connections", f->connections);
    pfs_json_set_uint(j, "other_connections", f->other_connections);
    for (const struct pfs_table_facts *t = f->tables; t; t = t->next)
        json_object_set_new(tables, t->name, table_json(t));
    json_object_set_new(j, "tables", tables);
    transactions = array_in(j, "transactions");
    for (const struct pfs_transaction_facts *t = f->transactions; t; t = t->next)
        json_array_append_new(transactions, transaction_json(r, t));
    pfs_json_set_text(j, "database", f->database);
    pfs_json_set_text(j, "postgres", f->postgres);
    pfs_json_set_text(j, "shared_buffers", f->shared_buffers);
    pfs_json_set_bool(j, "exact_counts", f->has_exact_counts);
    json_object_set_new(j, "production", production_json(&f->production));
    if (f->incomplete)
        pfs_json_set_text(j, "incomplete", f->incomplete);
    pfs_json_set_text(j, "machine", f->machine);
    json_object_set_new(j, "exit_status", f->signal ? json_null() : json_integer(f->exit_status));
    json_object_set_new(j, "signal", f->signal ? json_integer(f->signal) : json_null());
    return j;
}

static json_t *finding_json(const struct pfs_finding *f)
{
    static const char *const kinds[] = {[PFS_FINDING_BLOCKED] = "blocked",
                                        [PFS_FINDING_INCOMPLETE] = "incomplete",
                                        [PFS_FINDING_FAILED] = "failed",
                                        [PFS_FINDING_DESTROYED] = "destroyed",
                                        [PFS_FINDING_LOCK] = "lock",
                                        [PFS_FINDING_ROWS] = "rows",
                                        [PFS_FINDING_TIME] = "time",
                                        [PFS_FINDING_WAL] = "wal",
                                        [PFS_FINDING_ERROR] = "error",
                                        [PFS_FINDING_OVERWRITTEN] = "overwritten",
                                        [PFS_FINDING_APPLICATION] = "application",
                                        [PFS_FINDING_DISAPPEARED] = "disappeared",
                                        [PFS_FINDING_INDEX] = "index",
                                        [PFS_FINDING_WAIT] = "wait",
                                        [PFS_FINDING_ACKNOWLEDGEMENT] = "acknowledgement"};
    const struct pfs_statement_facts *s = f->statement;
    json_t *j = json_object();

    pfs_json_set_text(j, "severity", pfs_finding_severity_name(f->severity));
    pfs_json_set_text(j, "kind", kinds[f->kind]);
    pfs_json_set_text(j, "text", f->text);
    pfs_json_set_text(j, "table", f->table ? f->table->name : NULL);
    json_object_set_new(j, "statement", s ? json_integer((json_int_t)s->number) : json_null());
    pfs_json_set_text(j, "sql", s ? s->shown_sql : NULL);
    pfs_json_set_uint(j, "amount", f->amount);
    pfs_json_set_text(j, "advice", f->advice);
    pfs_json_set_text(j, "rule", pfs_hazard_rule_name(f->rule));
    pfs_json_set_text(j, "object", f->object);
    pfs_json_set_text(j, "acknowledged", f->acknowledged ? f->acknowledged->reason : NULL);
    pfs_json_set_uint(j, "repeats", f->repeats);
    pfs_json_set_uint(j, "group", f->group);
    pfs_json_set_text(j, "policy", f->policy);
    return j;
}

json_t *cmd_rehearsal_json(const struct pfs_rehearsal_report *report)
{
    static const char *const verdicts[] = {[PFS_REHEARSAL_PASSED] = "passed",
                                           [PFS_REHEARSAL_EXCEEDED] = "exceeded",
                                           [PFS_REHEARSAL_FAILED] = "failed",
                                           [PFS_REHEARSAL_INCOMPLETE] = "incomplete"};
    json_t *j = facts_json(report), *findings;

    if (report->incomplete)
        pfs_json_set_text(j, "incomplete", report->incomplete);
    pfs_json_set_uint(j, "statements", report->n_statements);
    pfs_json_set_uint(j, "time_ns", report->costs.time_ns);
    set_sizes(j, &report->costs);
    pfs_json_set_text(j, "verdict", verdicts[report->verdict]);
    pfs_json_set_bool(j, "strict", report->is_strict);
    findings = array_in(j, "findings");
    for (size_t i = 0; i < report->n_findings; i++)
        json_array_append_new(findings, finding_json(&report->findings[i]));
    for (size_t i = 0; i < report->n_caveats; i++)
        json_array_append_new(array_in(j, "caveats"), json_string(report->caveats[i]));
    pfs_json_set_text(j, "policy", report->policy_path);
    for (size_t i = 0; i < report->n_proposals; i++)
        json_array_append_new(array_in(j, "proposed_policy"), json_string(report->proposals[i]));
    return j;
}
