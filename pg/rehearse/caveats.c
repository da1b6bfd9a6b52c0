#include "pg/rehearse/caveats.h"

#include <inttypes.h>

#include "base/human_text.h"
#include "base/path.h"

struct statement_counts {
    uint64_t sampled, overwriting;
};

static void count_statement(struct statement_counts *n, const json_t *statement)
{
    const json_t *effect;

    n->sampled += !pfs_json_bool(statement, "exact");
    for (size_t i = 0; (effect = json_array_get(json_object_get(statement, "tables"), i)); i++)
        n->overwriting += *pfs_json_string(effect, "table") &&
                          (pfs_json_uint(effect, "updated") || pfs_json_bool(effect, "rewritten"));
}

static struct statement_counts count_statements(const json_t *report)
{
    struct statement_counts n = {0};
    const json_t *t, *statement;

    for (size_t i = 0; (t = json_array_get(json_object_get(report, "transactions"), i)); i++)
        for (size_t k = 0; (statement = json_array_get(json_object_get(t, "statements"), k)); k++)
            count_statement(&n, statement);
    return n;
}

static void add_caveat(json_t *caveats, struct pfs_path text)
{
    json_array_append_new(caveats, pfs_json_text(text.s));
}

json_t *pfs_rehearsal_caveats(const json_t *report)
{
    const struct statement_counts n = count_statements(report);
    const json_t *production = json_object_get(report, "production"), *table;
    json_t *caveats = json_array();
    const char *name;

    add_caveat(caveats,
               pfs_path("Times are from %s, with Postgres %s and %s of shared buffers, and without "
                        "other load. In production a lock may first have to wait for running "
                        "queries, and blocks others meanwhile: set lock_timeout.",
                        pfs_json_string(report, "machine"), pfs_json_string(report, "postgres"),
                        pfs_json_string(report, "shared_buffers")));
    if (pfs_json_uint(production, "span_ns"))
        add_caveat(caveats,
                   pfs_path("Production's writes are its transactions in the %s before %.19sZ. "
                            "Its reads aren't known, since they leave no history.",
                            pfs_rough_span(pfs_json_uint(production, "span_ns")).s,
                            pfs_time(pfs_json_uint(production, "until_ns")).s));
    else
        add_caveat(caveats, pfs_path("Production's reads and writes aren't known: %s.",
                                     pfs_json_string(production, "unknown")));
    if (n.sampled)
        add_caveat(caveats,
                   pfs_path("Statements marked as sampled (%" PRIu64 ") committed by themselves, "
                            "failed or were cut off. Their locks were seen only while they ran, so "
                            "a brief one may be missing.",
                            n.sampled));
    if (n.overwriting)
        add_caveat(
            caveats,
            pfs_path(
                "Values that an UPDATE or a change of type overwrites don't count as destroyed."));
    json_object_foreach(json_object_get(report, "tables"), name, table) {
        if (pfs_json_bool(table, "cold"))
            add_caveat(caveats, pfs_path("%s wasn't read first, so its times may be too long, and "
                                         "what it loses isn't counted.",
                                         name));
    }
    if (!pfs_json_bool(report, "exact_counts"))
        add_caveat(caveats, pfs_path("Counts of rows and scans are exact only from Postgres 15 on, "
                                     "and with track_counts."));
    if (pfs_json_uint(report, "other_connections"))
        add_caveat(caveats, pfs_path("Only the tables of database %s were observed.",
                                     pfs_json_string(report, "database")));
    if (pfs_json_bool(report, "values_hidden"))
        add_caveat(caveats,
                   pfs_path("Values in statements, and the messages of errors, are hidden."));
    return caveats;
}
