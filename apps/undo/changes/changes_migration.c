/* Undoes DDL with the engine of `pg diff` (sql_script.h).
 *
 * The *trial* is a temporary server that starts with the state after the migration. The engine
 * generates statements that return it to the schema before the migration. The same statements then
 * run on the current schema. So the objects that they change must still be as the migration left
 * them, and the rehearsal must leave all other objects unchanged. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "apps/undo/undo_stages.h"
#include "base/embed.h"
#include "base/json.h"
#include "pg/history/definition_text.h"
#include "pg/history/sql_script.h"

PFS_EMBED(changes_migration_sql, "apps/undo/changes/changes_migration.sql");

enum { TRIAL, EARLIER, MIGRATED, TODAY, REHEARSED, SCHEMAS };

struct pfs_undo_migration {
    struct pfs_pg_side sides[2]; /* the trial and the earlier one; borrowed */
    struct pfs_pg_script engine;
    off_t put_bytes; /* of its file */
    struct pfs_pg_schema schemas[SCHEMAS];
    json_t *existing;
    struct pfs_path branch; /* for a suggested command: a space and its name, or "" */
};

static bool is_same(const struct pfs_pg_object *a, const struct pfs_pg_object *b)
{
    return a ? pfs_pg_object_is_same(a, b) : !b;
}

/* A table may have its columns in another order, as an earlier undo leaves them. */
static bool is_alike(const struct pfs_pg_object *a, const struct pfs_pg_object *b)
{
    if (!a || !b || strcmp(a->kind, "TABLE") != 0 || is_same(a, b))
        return is_same(a, b);
    struct pfs_pg_object reworded = *a;

    reworded.create = b->create;
    return is_same(&reworded, b) &&
           pfs_definition_is_same(a->create, b->create, PFS_DEFINITION_ANY_ORDER);
}

typedef int judge_fn(struct pfs_undo_migration *m, const struct pfs_pg_object *o,
                     const struct pfs_pg_object *const in[SCHEMAS]);

/* Call `judge` for each object of each schema, and pass it the object of the same name in every
 * schema. */
static int judge_all(struct pfs_undo_migration *m, judge_fn *judge)
{
    int err = 0;

    for (unsigned k = 0; k < SCHEMAS; k++) {
        for (size_t i = 0; i < m->schemas[k].n && !err; i++) {
            const struct pfs_pg_object *o = &m->schemas[k].objects[i], *in[SCHEMAS];

            for (unsigned other = 0; other < SCHEMAS; other++)
                in[other] = pfs_pg_schema_find(&m->schemas[other], o);
            err = judge(m, o, in);
        }
    }
    return err;
}

/* Whether a definition that comes back may refer to this name. */
static bool is_mentioned(const struct pfs_undo_migration *m, const char *name)
{
    for (size_t i = 0; i < m->schemas[EARLIER].n; i++) {
        const struct pfs_pg_object *o = &m->schemas[EARLIER].objects[i];

        if (strstr(o->create, name) && !is_same(o, pfs_pg_schema_find(&m->schemas[MIGRATED], o)))
            return true;
    }
    return false;
}

static int judge_today(struct pfs_undo_migration *m, const struct pfs_pg_object *o,
                       const struct pfs_pg_object *const in[SCHEMAS])
{
    if (in[MIGRATED] && in[TODAY] && strcmp(o->kind, "TABLE") == 0 &&
        strcmp(in[MIGRATED]->oid, in[TODAY]->oid) != 0 && is_mentioned(m, o->name))
        return pfs_fail(PFS_ENOTSUP, "%s has been replaced since", pfs_pg_object_label(o).s);
    if (is_same(in[EARLIER], in[MIGRATED]) || is_alike(in[MIGRATED], in[TODAY]))
        return 0;
    if ((in[MIGRATED] && in[TODAY]) || !is_alike(in[EARLIER], in[TODAY]))
        return pfs_fail(PFS_ENOTSUP,
                        "%s has been changed again since; take that back first. To find its XID: "
                        "pagefs pg log%s --kind create,alter,drop",
                        pfs_pg_object_label(o).s, m->branch.s);
    json_object_set_new_nocheck(m->existing, pfs_pg_object_label(o).s, json_true());
    return 0;
}

static int judge_rehearsal(struct pfs_undo_migration *m, const struct pfs_pg_object *o,
                           const struct pfs_pg_object *const in[SCHEMAS])
{
    (void)m;
    if (is_alike(in[REHEARSED], in[is_alike(in[MIGRATED], in[TODAY]) ? TRIAL : TODAY]))
        return 0;
    return pfs_fail(PFS_ENOTSUP, "%s would be %s, because of later schema changes",
                    pfs_pg_object_label(o).s, in[REHEARSED] ? "wrong" : "lost");
}

static int start_trial(struct pfs_undo_job *job, struct pfs_undo_migration *m)
{
    struct pfs_pg_side *trial = &job->sides[PFS_UNDO_TRIAL];
    int err = pfs_pg_sides_start(job->sides[0].branch.volume,
                                 PFS_ARGS(pfs_json_string(job->transaction, "after")), 1,
                                 &job->u->pg, trial);

    if (err || (err = pfs_undo_load_survey(job, trial)))
        return err;
    m->sides[TRIAL] = *trial;
    m->sides[EARLIER] = job->sides[PFS_UNDO_BEFORE];
    for (unsigned i = 0; i < 2 && !err; i++)
        err = pfs_pg_sql_run(m->sides[i].sql, changes_migration_sql, 0, NULL);
    if (err || (err = pfs_pg_script_init(&m->engine, m->sides)))
        return err;
    m->engine.existing = m->existing = json_object();
    m->put_bytes = m->engine.run_bytes;
    err = pfs_pg_schema_dump(m->sides, 2, &m->schemas[TRIAL]);
    return err ? err : pfs_pg_schema_dump(&job->sides[PFS_UNDO_AFTER], 2, &m->schemas[MIGRATED]);
}

int pfs_undo_migration_begin(struct pfs_undo_job *job)
{
    struct pfs_undo_migration *m = job->migration = calloc(1, sizeof(*m));
    struct pfs_pg_session *earlier = job->sides[PFS_UNDO_BEFORE].sql;
    int err;

    if (!m)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (job->u->branch)
        m->branch = pfs_path(" %s", pfs_shell_word(job->u->branch).s);
    pfs_progress_show(job->u->progress, "reversing the schema changes");
    if ((err = start_trial(job, m)) || (err = judge_all(m, judge_today)) ||
        (err = pfs_pg_script_schema(&m->engine, m->schemas, PFS_PG_BEFORE_ROWS)) ||
        (err = pfs_pg_sql_run(earlier, "select jsonb_agg(r) from pg_temp.original r", 0, NULL)) ||
        (err = pfs_pg_sql_run(m->sides[TRIAL].sql,
                              "select * from pg_temp.undo_migration_steps($1, $2)", 2,
                              PFS_ARGS(job->files, pfs_pg_sql_nullable(earlier, 0, 0)))))
        return err;
    err = pfs_undo_take_steps(job, m->sides[TRIAL].sql);
    return err ? err : pfs_undo_check_new_columns(job);
}

int pfs_undo_migration_finish(struct pfs_undo_job *job)
{
    struct pfs_undo_migration *m = job->migration;
    int err = pfs_pg_sql_run(m->sides[TRIAL].sql, "call pg_temp.undo_empty_tables()", 0, NULL);

    if (err || (err = pfs_pg_script_schema(&m->engine, m->schemas, PFS_PG_AFTER_ROWS)))
        return err;
    if (job->n_changes || m->engine.n_changes)
        return pfs_undo_migration_put(job);
    return pfs_fail(PFS_ENOTSUP, "the transaction has left all rows and definitions as they were");
}

int pfs_undo_migration_put(struct pfs_undo_job *job)
{
    struct pfs_undo_migration *m = job->migration;
    FILE *f = m->engine.f, *to = job->script;
    char *statement = NULL;
    size_t capacity = 0;

    if (fseeko(f, m->put_bytes, SEEK_SET) != 0)
        return pfs_fail_errno(errno, "a temporary file in /tmp");
    while (getdelim(&statement, &capacity, '\0', f) > 0) {
        fputs("CALL pg_temp.undo_migrate(", to);
        pfs_pg_put_value(to, statement);
        fputs(");\n", to);
    }
    free(statement);
    m->put_bytes = ftello(f);
    return feof(f) ? 0 : pfs_fail_errno(errno, "a temporary file in /tmp");
}

int pfs_undo_migration_check(struct pfs_undo_job *job)
{
    struct pfs_undo_migration *m = job->migration;
    const int err = pfs_pg_schema_dump(&job->sides[PFS_UNDO_NOW], 1, &m->schemas[REHEARSED]);

    return err ? err : judge_all(m, judge_rehearsal);
}

void pfs_undo_migration_destroy(struct pfs_undo_migration *m)
{
    if (!m)
        return;
    for (unsigned i = 0; i < SCHEMAS; i++)
        pfs_pg_schema_release(&m->schemas[i]);
    pfs_pg_script_release(&m->engine);
    json_decref(m->existing);
    free(m);
}
