#include "pg/rehearse/losses.h"

#include <string.h>

#include "base/bytes.h"
#include "base/path.h"
#include "pg/rehearse/rehearsal_impl.h"

#define UNKNOWN UINT64_MAX

struct accountant {
    json_t *report;
    json_t *ledgers; /* by table: its sums of rows, and by kind the last statement with that */
    json_t *losses;
};

const char *pfs_rehearsal_whole_table(const json_t *report, const char *table)
{
    const json_t *facts = json_object_get(json_object_get(report, "tables"), table);
    const char *whole = pfs_json_string(facts, "partition_of");

    return *whole ? whole : table;
}

/* --- what the statements have done ------------------------------------------------------------ */

static bool is_command(const json_t *statement, const char *const *commands)
{
    while (*commands && strcmp(*commands, pfs_json_string(statement, "command")) != 0)
        commands++;
    return *commands != NULL;
}

/* By partitioned table, and under "" for new tables: the rows that a statement has inserted and
 * deleted. NULL if it isn't one that moves rows. */
static json_t *sum_up(const struct accountant *a, const json_t *statement)
{
    const json_t *effect;
    json_t *sums;

    if (!is_command(statement, PFS_ARGS("UPDATE", "INSERT")))
        return NULL;
    sums = json_object();
    for (size_t i = 0; (effect = json_array_get(json_object_get(statement, "tables"), i)); i++) {
        const char *whole = pfs_rehearsal_whole_table(a->report, pfs_json_string(effect, "table"));

        if (!json_object_get(sums, whole))
            json_object_set_new(sums, whole, json_object());
        for (const char *const *count = PFS_ARGS("inserted", "deleted"); *count; count++)
            pfs_rehearsal_add(json_object_get(sums, whole), *count,
                              (int64_t)pfs_json_uint(effect, *count));
    }
    return sums;
}

struct moves {
    uint64_t away, here;
};

/* Postgres counts a row that moves to another partition as deleted and inserted. An UPDATE may move
 * it to one that is too new to have a name. */
static struct moves moves_of(const struct accountant *a, const json_t *statement,
                             const json_t *effect, const json_t *sums)
{
    const char *table = pfs_json_string(effect, "table");
    const char *whole = pfs_rehearsal_whole_table(a->report, table);
    const uint64_t inserted = pfs_json_uint(effect, "inserted");
    const uint64_t deleted = pfs_json_uint(effect, "deleted");

    if (!sums || strcmp(whole, table) == 0)
        return (struct moves){0};
    const uint64_t deleted_beside =
        pfs_json_uint(json_object_get(sums, whole), "deleted") - deleted;
    uint64_t inserted_beside = pfs_json_uint(json_object_get(sums, whole), "inserted") - inserted;

    if (is_command(statement, PFS_ARGS("UPDATE")))
        inserted_beside += pfs_json_uint(json_object_get(sums, ""), "inserted");
    return (struct moves){pfs_min64(deleted, inserted_beside), pfs_min64(inserted, deleted_beside)};
}

/* A new file that a routine or a trigger has made may be that of a truncation. */
static void enter_new_file(json_t *ledger, json_t *statement, json_t *effect)
{
    const bool is_truncated = pfs_json_bool(effect, "truncated");

    if (!is_truncated && is_command(statement, PFS_ARGS("ALTER TABLE", "VACUUM", "CLUSTER"))) {
        pfs_json_set_bool(ledger, "is_rewritten", true);
    } else if (!pfs_json_bool(json_object_get(ledger, "effect"), "truncated")) {
        json_object_set(ledger, "truncate", statement);
        json_object_set(ledger, "effect", effect);
    }
}

static void enter(struct accountant *a, json_t *statement, json_t *effect, const json_t *sums)
{
    const char *table = pfs_json_string(effect, "table");
    const json_t *columns = json_object_get(effect, "dropped_columns");
    const struct moves moves = moves_of(a, statement, effect, sums);
    const uint64_t inserted = pfs_json_uint(effect, "inserted") - moves.here;
    const uint64_t deleted = pfs_json_uint(effect, "deleted") - moves.away;

    if (!json_object_get(a->ledgers, table))
        json_object_set_new(a->ledgers, table, json_pack("{s:{}}", "columns"));
    json_t *ledger = json_object_get(a->ledgers, table);

    pfs_rehearsal_add(ledger, "inserted", (int64_t)inserted);
    pfs_rehearsal_add(ledger, "deleted", (int64_t)deleted);
    pfs_rehearsal_add(ledger, "moved_here", (int64_t)moves.here);
    pfs_rehearsal_add(ledger, "moved_away", (int64_t)moves.away);
    if (deleted > 0)
        json_object_set(ledger, "delete", statement);
    if (pfs_json_bool(effect, "dropped"))
        json_object_set(ledger, "drop", statement);
    if (pfs_json_bool(effect, "truncated") || pfs_json_bool(effect, "rewritten"))
        enter_new_file(ledger, statement, effect);
    for (size_t i = 0; i < json_array_size(columns); i++)
        json_object_set(json_object_get(ledger, "columns"),
                        json_string_value(json_array_get(columns, i)), statement);
}

static void enter_transaction(struct accountant *a, const json_t *transaction)
{
    const json_t *statements = json_object_get(transaction, "statements");
    const char *outcome = pfs_json_string(transaction, "outcome");
    json_t *statement, *effect;

    if (strcmp(outcome, "committed") != 0 && strcmp(outcome, "prepared") != 0)
        return;
    for (size_t i = 0; (statement = json_array_get(statements, i)); i++) {
        json_t *sums = sum_up(a, statement);

        for (size_t k = 0; (effect = json_array_get(json_object_get(statement, "tables"), k)); k++)
            enter(a, statement, effect, sums);
        json_decref(sums);
    }
}

/* --- what is missing -------------------------------------------------------------------------- */

static uint64_t count_of(const json_t *object, const char *field)
{
    return json_object_get(object, field) ? pfs_json_uint(object, field) : UNKNOWN;
}

static void add(struct accountant *a, const char *kind, const char *table, const char *column,
                uint64_t count, json_t *statement)
{
    const char *whole = pfs_rehearsal_whole_table(a->report, table);
    const struct pfs_path key = pfs_path("%s %s %s", kind, whole, column);
    json_t *loss = json_object_get(a->losses, key.s);

    if (count == 0)
        return;
    if (!loss) {
        loss = json_pack("{s:s, s:s, s:i}", "kind", kind, "column", column, "count", 0);
        json_object_set_new(a->losses, key.s, loss);
    }
    pfs_rehearsal_add(loss, "tables", 1);
    pfs_json_set_text(loss, "table", pfs_json_uint(loss, "tables") > 1 ? whole : table);
    if (count == UNKNOWN || json_is_null(json_object_get(loss, "count")))
        json_object_set_new(loss, "count", json_null());
    else
        pfs_rehearsal_add(loss, "count", (int64_t)count);
    if (pfs_json_uint(statement, "number") >
        pfs_json_uint(json_object_get(loss, "statement"), "number"))
        json_object_set(loss, "statement", statement);
}

/* The rows that it has to lose: those of the start, wherever they have moved. */
static uint64_t own_rows(const json_t *facts, const json_t *ledger)
{
    if (count_of(facts, "rows") == UNKNOWN)
        return UNKNOWN;
    const uint64_t rows = pfs_json_uint(facts, "rows") + pfs_json_uint(ledger, "moved_here");

    return rows - pfs_min64(pfs_json_uint(ledger, "moved_away"), rows);
}

/* A truncation leaves only rows that came later, and none was counted as deleted. */
static bool is_truncated(const struct accountant *a, const json_t *facts, const json_t *ledger)
{
    const uint64_t left = count_of(facts, "rows_left");
    const json_t *effect = json_object_get(ledger, "effect");

    if (!pfs_json_bool(facts, "has_new_file") || (!effect && pfs_json_bool(ledger, "is_rewritten")))
        return false;
    if (pfs_json_bool(effect, "truncated") &&
        (left == UNKNOWN || !pfs_json_bool(a->report, "exact_counts")))
        return true;
    if (pfs_json_bool(facts, "is_unreadable"))
        pfs_json_set_text(a->report, "incomplete",
                          pfs_path("%s may have been truncated, and its rows can't be counted",
                                   pfs_json_string(facts, "name"))
                              .s);
    return left <= pfs_json_uint(ledger, "inserted") &&
           own_rows(facts, ledger) > pfs_json_uint(ledger, "deleted");
}

/* The counters include what a savepoint has undone, and lack what a deferred trigger or a failed
 * routine has done. The rows that are left correct both. */
static uint64_t deleted_rows(const json_t *facts, const json_t *ledger)
{
    const uint64_t rows = own_rows(facts, ledger), left = count_of(facts, "rows_left");
    const uint64_t counted = pfs_json_uint(ledger, "deleted");

    if (rows == UNKNOWN || left == UNKNOWN)
        return pfs_min64(counted, rows);
    const uint64_t all = rows + pfs_json_uint(ledger, "inserted");
    const uint64_t at_least = rows - pfs_min64(left, rows);
    const uint64_t at_most = pfs_min64(all - pfs_min64(left, all), rows);

    return pfs_max64(at_least, pfs_min64(counted, at_most));
}

static void account_for(struct accountant *a, const char *table, const json_t *facts)
{
    const json_t *ledger = json_object_get(a->ledgers, table);
    const json_t *columns = json_object_get(facts, "dropped_columns");
    const uint64_t rows = own_rows(facts, ledger);
    const bool has_storage = rows != UNKNOWN || pfs_json_bool(facts, "cold");

    if (!has_storage || pfs_json_bool(facts, "materialized"))
        return;
    if (pfs_json_bool(facts, "dropped")) {
        add(a, "drop", table, "", rows, json_object_get(ledger, "drop"));
        return;
    }
    if (rows != UNKNOWN && pfs_json_bool(facts, "is_unreadable"))
        pfs_json_set_text(a->report, "incomplete",
                          pfs_path("%s can't be counted any more, so it may have lost rows",
                                   pfs_json_string(facts, "name"))
                              .s);
    if (is_truncated(a, facts, ledger)) {
        add(a, "truncate", table, "", rows, json_object_get(ledger, "truncate"));
        json_object_del(json_object_get(ledger, "effect"), "rewritten");
        pfs_json_set_bool(json_object_get(ledger, "effect"), "truncated", true);
    } else {
        add(a, "delete", table, "", deleted_rows(facts, ledger), json_object_get(ledger, "delete"));
    }
    for (size_t i = 0; i < json_array_size(columns); i++) {
        const char *name = pfs_json_string(json_array_get(columns, i), "name");

        add(a, "column", table, name, count_of(json_array_get(columns, i), "values"),
            json_object_get(json_object_get(ledger, "columns"), name));
    }
}

json_t *pfs_rehearsal_losses(json_t *report)
{
    const json_t *transactions = json_object_get(report, "transactions");
    struct accountant a = {report, json_object(), json_object()};
    const char *table;
    json_t *facts;

    for (size_t i = 0; i < json_array_size(transactions); i++)
        enter_transaction(&a, json_array_get(transactions, i));
    json_object_foreach(json_object_get(report, "tables"), table, facts)
        account_for(&a, table, facts);
    json_decref(a.ledgers);
    return a.losses;
}
