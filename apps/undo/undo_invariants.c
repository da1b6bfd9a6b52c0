/* Finds the invariants of the tables that an undo touches. The sides (temporary servers) propose
 * invariants, and test them on up to five states. The SQL decides; this file only carries its
 * results from side to side. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "apps/undo/undo_stages.h"
#include "base/embed.h"
#include "base/json.h"
#include "fs/client/client.h"

PFS_EMBED(invariants_propose_sql, "apps/undo/invariants_propose.sql");
PFS_EMBED(invariants_siblings_sql, "apps/undo/invariants_siblings.sql");
PFS_EMBED(invariants_test_sql, "apps/undo/invariants_test.sql");

/* As invariants_test.sql numbers them. */
enum { STATE_EARLIEST = 1, STATE_BEFORE = 3, STATE_AFTER, STATE_NOW };
#define EARLIER_STATES (STATE_BEFORE - STATE_EARLIEST)

/* Run a statement whose first argument is the last result of `from`, which may be the same session.
 * second: may be NULL. */
static int pass_on(const struct pfs_pg_session *from, struct pfs_pg_session *to,
                   const char *statement, const char *second)
{
    char *first = strdup(pfs_pg_sql_value(from, 0, 0));
    const int err = first ? pfs_pg_sql_run(to, statement, second ? 2 : 1, PFS_ARGS(first, second))
                          : pfs_fail(PFS_ENOMEM, "out of memory");

    free(first);
    return err;
}

static int load(struct pfs_pg_session *sql, const char *const *texts)
{
    int err = 0;

    for (; *texts && !err; texts++)
        err = pfs_pg_sql_run(sql, *texts, 0, NULL);
    return err;
}

/* Today's side comes first, since it collects the proposals. */
static int propose(struct pfs_undo_job *job, const char *facts, const char *changes,
                   const char *later)
{
    static const char *const states[] = {"before", "after", "now"};
    const struct pfs_path commit_s =
        pfs_path("%" PRIu64, pfs_json_uint(job->transaction, "time_ns") / 1000000000);
    int err = 0;

    for (int i = PFS_UNDO_NOW; i >= PFS_UNDO_BEFORE && !err; i--) {
        struct pfs_pg_session *sql = job->sides[i].sql;

        err = load(sql, PFS_ARGS(pfs_undo_names_sql, pfs_undo_formulas_sql, invariants_propose_sql,
                                 invariants_siblings_sql, invariants_test_sql));
        if (!err)
            err = pfs_pg_sql_run(sql, "select pg_temp.invariant_propose($1, $2, $3, $4, $5)", 5,
                                 PFS_ARGS(states[i], facts, changes, later, commit_s.s));
        if (!err)
            err =
                pass_on(sql, job->sides[PFS_UNDO_NOW].sql, "call pg_temp.invariant_add($1)", NULL);
    }
    return err;
}

/* Returns 1 if there are candidates, which are then the session's result. */
static int list_candidates(struct pfs_pg_session *now)
{
    const int err = pfs_pg_sql_run(now, "select pg_temp.invariant_open()", 0, NULL);

    return err ? err : pfs_pg_sql_nullable(now, 0, 0) != NULL;
}

static int test(struct pfs_undo_job *job, const struct pfs_pg_side *side, int state)
{
    struct pfs_pg_session *now = job->sides[PFS_UNDO_NOW].sql;
    int err = list_candidates(now);

    if (err <= 0)
        return err;
    err = pass_on(now, side->sql, "select pg_temp.invariant_test($1, $2)", pfs_path("%d", state).s);
    return err ? err : pass_on(side->sql, now, "call pg_temp.invariant_record($1)", NULL);
}

/* History may not reach back to that commit. The state is then left out. */
static int test_after_commit(struct pfs_undo_job *job, uint64_t xid, int state)
{
    json_t *request = pfs_undo_request(job, "pg.transaction", "branch"), *commit = NULL;
    struct pfs_pg_side side = {0};

    pfs_json_set_uint(request, "xid", xid);
    int err = pfs_client_ask_new(job->u->volume, request, &commit);

    if (!err)
        err = pfs_pg_sides_start(job->u->volume, PFS_ARGS(pfs_json_string(commit, "after")), 1,
                                 &job->u->pg, &side);
    if (!err)
        err = pfs_undo_load_survey(job, &side);
    const bool is_missing = err && err != PFS_ECANCELED;

    if (!err)
        err = load(side.sql, PFS_ARGS(pfs_undo_formulas_sql, invariants_test_sql));
    if (!err)
        err = test(job, &side, state);
    json_decref(commit);
    return pfs_pg_sides_end(&side, 1, is_missing ? 0 : err);
}

static int test_earlier_states(struct pfs_undo_job *job, const char *later)
{
    struct pfs_pg_session *before = job->sides[PFS_UNDO_BEFORE].sql;
    struct pfs_pg_session *now = job->sides[PFS_UNDO_NOW].sql;
    int err = list_candidates(now);

    if (err <= 0)
        return err;
    err = pass_on(now, before, "select pg_temp.invariant_earlier_writers($1, $2)", later);
    for (int i = 0; !err && i < pfs_pg_sql_rows(before) && i < EARLIER_STATES; i++)
        err = test_after_commit(job, strtoull(pfs_pg_sql_value(before, i, 0), NULL, 10),
                                STATE_EARLIEST + i);
    return err;
}

static int conclude(struct pfs_undo_job *job)
{
    json_t *shared = json_array();

    for (const struct pfs_undo_step *s = NULL; (s = pfs_undo_step(job, "shared", s));)
        json_array_append_new(shared, json_integer(s->oid));
    char *text = json_dumps(shared, JSON_COMPACT);
    const int err = text
                        ? pfs_pg_sql_run(job->sides[PFS_UNDO_NOW].sql,
                                         "select pg_temp.invariant_conclude($1)", 1, PFS_ARGS(text))
                        : pfs_fail(PFS_ENOMEM, "out of memory");

    free(text);
    json_decref(shared);
    return err;
}

int pfs_undo_find_invariants(struct pfs_undo_job *job, const char *facts, const char *changes,
                             const char *later, char **out)
{
    const struct pfs_pg_side *before = &job->sides[PFS_UNDO_BEFORE];
    const struct pfs_pg_side *after = &job->sides[PFS_UNDO_AFTER], *now = &job->sides[PFS_UNDO_NOW];
    int err = propose(job, facts, changes, later);

    if (!err)
        err = test(job, before, STATE_BEFORE);
    if (!err)
        err = test(job, after, STATE_AFTER);
    if (!err) /* half an undo refutes nothing */
        err = test(job, job->resumed_rows ? after : now, STATE_NOW);
    if (!err)
        err = test_earlier_states(job, later);
    if (!err)
        err = conclude(job);
    if (!err)
        err = pass_on(now->sql, before->sql, "select pg_temp.invariant_add_old_errors($1, $2)",
                      job->files);
    if (err)
        return err;
    *out = strdup(pfs_pg_sql_value(before->sql, 0, 0));
    return *out ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}
