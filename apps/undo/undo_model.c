/* Runs data_model.sql on the temporary servers, to infer undeclared facts about the tables that the
 * transactions to undo and later transactions have touched. */
#include <stdlib.h>
#include <string.h>

#include "apps/undo/undo_stages.h"
#include "base/embed.h"
#include "base/json.h"

PFS_EMBED(data_model_sql, "apps/undo/data_model.sql");

/* From pg.pages' files to {OID: the number of rows that were inserted}. */
static const char later_query[] =
    "select coalesce(jsonb_object_agg(c.oid, inserted), '{}') "
    "from jsonb_to_recordset($1) f(database oid, number oid, inserted int8) "
    "join pg_class c on relfilenode = number and relkind = 'r' and c.oid >= 16384 "
    "where database = (select oid from pg_database where datname = current_database())";

/* Later work matters as a child only if rows go or come back, and as a twin if values do. */
static const char learn_query[] =
    "with mistakes as (select key::oid rel, "
    "    (value->>'inserted')::int8 + (value->>'deleted')::int8 moved, "
    "    (value->>'inserted')::int8 + (value->>'updated')::int8 restored from jsonb_each($1)), "
    "later as (select jsonb_object_keys($2)::oid rel) "
    "select pg_temp.model_learn("
    "    array(select rel from mistakes union "
    "          select later.rel from later, mistakes where moved > 0), "
    "    array(select rel from mistakes union table later), "
    "    array(select rel from mistakes where restored > 0))";

static const char new_tables_query[] =
    "select array(select jsonb_object_keys($1)::oid except select oid from pg_class)";

/* A new partition matters only as a child of the rows that go. */
static const char partitions_query[] =
    "select pg_temp.model_add_partitions($1, $2, "
    "    array(select key::oid from jsonb_each($3) where (value->>'deleted')::int8 > 0))";

/* The result is steps; see changes_survey.sql. */
static const char steps_query[] =
    "with facts as (select * from jsonb_to_recordset($1) f(rel oid, parent oid, grade text) "
    "    where $2::jsonb ? rel::text and parent is not null), "
    "parents as (select distinct parent, grade from facts union "
    "    select p, 'strong' from pg_temp.undo_named_columns(pg_temp.undo_words($3)), "
    "    pg_temp.undo_named_tables(value) p), "
    "leaves as (select leaf, grade from parents, "
    "    unnest(parent || array(select relid::oid from pg_partition_tree(parent))) leaf) "
    "select 'parent', '', leaf, '', 0 from leaves union "
    "select 'related', '', 0, '', 0 from leaves where grade = 'strong' and $2::jsonb ? leaf::text";

/* Whether the plan may have questions for the earlier sides; see undo_earlier_query(). */
static const char questions_query[] =
    "select $1::jsonb <> '{}' and ($4::jsonb @? '$[*].sample[*] ? (@ != null)' or "
    "    $2::jsonb @? '$.* ? (@.inserted > 0)' and ($5 <> '' or "
    "        $4 @? '$[*] ? (@.kind == \"polymorphic\")' or exists ("
    "            select from jsonb_to_recordset($3) f(kind text, rel text, grade text) "
    "            where (kind, grade) = ('reference', 'strong') and $1 ? rel)))";

static int no_memory(void)
{
    return pfs_fail(PFS_ENOMEM, "out of memory");
}

/* Run a query that has one value, and keep a copy of that. */
static int ask_side(struct pfs_pg_session *sql, const char *query, const char *first,
                    const char *second, char **out)
{
    int err;

    if (!first)
        return no_memory();
    err = pfs_pg_sql_run(sql, query, second ? 2 : 1, PFS_ARGS(first, second));
    if (err)
        return err;
    *out = strdup(pfs_pg_sql_value(sql, 0, 0));
    return *out ? 0 : no_memory();
}

/* Without a model, an undo would keep only what the schema declares. */
static int do_without(struct pfs_undo_job *job, int err, const char *what)
{
    if (!err || err == PFS_ECANCELED || err == PFS_ENOMEM)
        return err;
    if (pfs_undo_is_ignored(job, "model"))
        return 0;
    return pfs_context(err,
                       "%s can't be checked for what the schema doesn't declare (--ignore model "
                       "goes ahead without that)",
                       what);
}

static int list_later(struct pfs_undo_job *job, char **out)
{
    json_t *counts = json_array();
    const json_t *files, *file;
    char *text;
    int err = do_without(job, pfs_undo_later_files(job, &files), "later rows");

    for (size_t i = 0; (file = json_array_get(files, i)); i++) {
        json_t *count = json_copy((json_t *)file);

        json_object_del(count, "blocks");
        json_array_append_new(counts, count);
    }
    text = json_dumps(counts, JSON_COMPACT);
    if (!err)
        err = ask_side(job->sides[PFS_UNDO_NOW].sql, later_query, text, NULL, out);
    free(text);
    json_decref(counts);
    return err;
}

static char *dump_tallies(const struct pfs_row_versions *v)
{
    json_t *all = json_array();
    char *text;

    for (const struct pfs_row_heap *h = v->heaps; h < v->heaps + v->n_heaps; h++) {
        for (unsigned i = 0; h->tallies && i < h->layout.n; i++) {
            if (!h->tallies[i].changes)
                continue;
            json_array_append_new(all, json_pack("{s:O, s:i, s:I, s:I, s:I}", "file",
                                                 json_object_get(h->file, "number"), "number",
                                                 i + 1, "writes", (json_int_t)h->updates, "changes",
                                                 (json_int_t)h->tallies[i].changes, "steps",
                                                 (json_int_t)h->tallies[i].steps));
        }
    }
    text = json_dumps(all, JSON_COMPACT);
    json_decref(all);
    return text;
}

static int learn(struct pfs_undo_job *job, const char *changes, const char *later, char **facts)
{
    struct pfs_pg_session *before = job->sides[PFS_UNDO_BEFORE].sql;
    struct pfs_pg_session *now = job->sides[PFS_UNDO_NOW].sql;
    struct pfs_pg_session *after = job->sides[PFS_UNDO_AFTER].sql;
    char *tallies = dump_tallies(&job->later), *candidates = NULL, *tested = NULL;
    int err = tallies ? pfs_pg_sql_run(before, data_model_sql, 0, NULL) : no_memory();

    if (!err)
        err = ask_side(before, learn_query, changes, later, &candidates);
    if (!err)
        err = pfs_pg_sql_run(now, data_model_sql, 0, NULL);
    if (!err)
        err = pfs_pg_sql_run(after, data_model_sql, 0, NULL);
    if (!err)
        err = pfs_pg_sql_run(after, "select pg_temp.model_repeated($1)", 1, PFS_ARGS(candidates));
    if (!err)
        err = ask_side(now, "select pg_temp.model_retest($1, $2)", candidates,
                       pfs_pg_sql_value(after, 0, 0), &tested);
    if (!err)
        err = ask_side(now, "select pg_temp.model_conclude($1, $2)", tested, tallies, facts);
    free(tested);
    free(candidates);
    free(tallies);
    return err;
}

/* Later work may have filled a partition that only today's side has, such as this month's. */
static int learn_new_partitions(struct pfs_undo_job *job, const char *changes, const char *later,
                                char **facts)
{
    struct pfs_pg_session *before = job->sides[PFS_UNDO_BEFORE].sql;
    struct pfs_pg_session *now = job->sides[PFS_UNDO_NOW].sql;
    int err = pfs_pg_sql_run(before, new_tables_query, 1, &later);

    if (!err)
        err = pfs_pg_sql_run(now, partitions_query, 3,
                             PFS_ARGS(*facts, pfs_pg_sql_value(before, 0, 0), changes));
    if (err)
        return err;
    free(*facts);
    *facts = strdup(pfs_pg_sql_value(now, 0, 0));
    return *facts ? 0 : no_memory();
}

static int write_call(struct pfs_undo_job *job, const char *facts, const char *invariants,
                      const char *later)
{
    size_t len;
    FILE *f = open_memstream(&job->model, &len);

    if (!f)
        return no_memory();
    fputs("CALL pg_temp.undo_add_invariants(", f);
    pfs_pg_put_value(f, invariants ? invariants : "[]");
    fputs(");\nCALL pg_temp.undo_model(", f);
    pfs_pg_put_value(f, facts);
    fputs(",\n    later_rows => ", f);
    pfs_pg_put_value(f, later);
    fputs(");\n", f);
    return fclose(f) ? no_memory() : 0;
}

int pfs_undo_model(struct pfs_undo_job *job)
{
    struct pfs_pg_session *now = job->sides[PFS_UNDO_NOW].sql;
    char *changes = json_dumps(job->changes, JSON_COMPACT), *later = NULL, *facts = NULL;
    char *invariants = NULL;
    int err = list_later(job, &later);

    pfs_progress_show(job->u->progress, "learning the tables");
    if (!err)
        err = do_without(job, learn(job, changes, later, &facts), "the rows");
    if (!err && facts)
        err = do_without(job, pfs_undo_find_invariants(job, facts, changes, later, &invariants),
                         "the rows");
    if (!err && facts) /* only now, since invariants are tested on the earlier sides */
        err = do_without(job, learn_new_partitions(job, changes, later, &facts), "new partitions");
    if (!err && !facts && !(facts = strdup("[]")))
        err = no_memory();
    if (!err)
        err = write_call(job, facts, invariants, later);
    if (!err)
        err = pfs_pg_sql_run(now, steps_query, 3,
                             PFS_ARGS(facts, changes, pfs_undo_typed(job, "given_references")));
    if (!err)
        err = pfs_undo_take_steps(job, now);
    if (!err)
        err = pfs_pg_sql_run(
            now, questions_query, 5,
            PFS_ARGS(later, changes, facts, invariants, pfs_undo_typed(job, "given_references")));
    job->needs_history = !err && *pfs_pg_sql_value(now, 0, 0) == 't';
    free(changes);
    free(later);
    free(facts);
    free(invariants);
    return err;
}
