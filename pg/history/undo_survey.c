/* Asks both sides what a transaction did, and whether it can be taken back. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/embed.h"
#include "base/interrupt.h"
#include "base/json.h"
#include "pg/cluster/owner.h"
#include "pg/history/undo_impl.h"

PFS_EMBED(undo_survey_sql, "pg/history/undo_survey.sql");

#define DEFINITIONS_MAX ((size_t)64 << 20)

const struct pfs_undo_step *pfs_undo_step(const struct pfs_undo_job *job, const char *kind,
                                          const struct pfs_undo_step *after)
{
    for (size_t i = after ? (size_t)(after - job->steps) + 1 : 0; i < job->n_steps; i++)
        if (strcmp(job->steps[i].kind, kind) == 0)
            return &job->steps[i];
    return NULL;
}

static int connect_sides(struct pfs_undo_job *job)
{
    const struct pfs_path oid =
        pfs_path("%llu", (unsigned long long)pfs_json_uint(job->transaction, "database_oid"));
    char name[64];
    int err;

    if ((err = pfs_pg_side_connect(&job->sides[0], NULL, true)) ||
        (err = pfs_pg_sql(job->sides[0].sql, "select datname from pg_database where oid = $1",
                          oid.s, name, sizeof(name))))
        return err;
    for (unsigned i = 0; i < 2 && !err; i++)
        if (!(err = pfs_pg_side_connect(&job->sides[i], *name ? name : NULL, true)))
            err = pfs_pg_sql_run(job->sides[i].sql, undo_survey_sql, 0, NULL);
    pfs_json_set_text(job->result, "database", job->sides[0].database);
    return err ? err
               : pfs_pg_sql(job->sides[0].sql, "show server_encoding", NULL, job->encoding,
                            sizeof(job->encoding));
}

/* An array of the names in hexadecimal, since they needn't be valid in the database's encoding. */
static char *wanted_tables(const char *const *tables)
{
    char *text = NULL;
    size_t len;
    FILE *f = open_memstream(&text, &len);

    if (!f)
        return NULL;
    fputc('{', f);
    for (unsigned i = 0; tables[i]; i++) {
        fputs(i ? ",\"" : "\"", f);
        for (const char *p = tables[i]; *p; p++)
            fprintf(f, "%02x", (unsigned char)*p);
        fputc('"', f);
    }
    fputc('}', f);
    if (fclose(f) == 0)
        return text;
    free(text);
    return NULL;
}

static int keep_steps(struct pfs_undo_job *job, const struct pfs_pg_session *s)
{
    for (int i = 0; i < pfs_pg_sql_rows(s); i++) {
        const int err = pfs_array_grow(&job->steps, job->n_steps, 1, sizeof(*job->steps));
        struct pfs_undo_step *step;

        if (err)
            return err;
        step = &job->steps[job->n_steps++];
        *step = (struct pfs_undo_step){
            .kind = strdup(pfs_pg_sql_value(s, i, 0)),
            .words = strdup(pfs_pg_sql_value(s, i, 1)),
            .oid = (uint32_t)strtoul(pfs_pg_sql_value(s, i, 2), NULL, 10),
            .pages = strdup(pfs_pg_sql_value(s, i, 3)),
        };
        if (!step->kind || !step->words || !step->pages)
            return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    return 0;
}

static int find_steps(struct pfs_undo_job *job)
{
    struct pfs_pg_session *earlier = job->sides[0].sql, *later = job->sides[1].sql;
    char *files = json_dumps(json_object_get(job->transaction, "files"), JSON_COMPACT);
    char *wanted = wanted_tables(job->u->tables);
    int err = files && wanted ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    if (!err)
        err = pfs_pg_sql_run(later, "select jsonb_agg(r) from pg_temp.undo_catalog_rows($1) r", 1,
                             PFS_ARGS(files));
    if (!err)
        err = pfs_pg_sql_run(earlier, "select * from pg_temp.undo_survey($1, $2, $3)", 3,
                             PFS_ARGS(files, pfs_pg_sql_nullable(later, 0, 0), wanted));
    free(files);
    free(wanted);
    return err ? err : keep_steps(job, earlier);
}

static void report(struct pfs_undo_job *job, const char *kind, const char *field)
{
    for (const struct pfs_undo_step *s = NULL; (s = pfs_undo_step(job, kind, s));)
        json_array_append_new(json_object_get(job->result, field), pfs_json_text(s->words));
}

/* Newer versions of pg_dump put a command for psql near each end, with a random key. */
static void remove_psql_commands(char *dump)
{
    char *first = strstr(dump, "\n\\restrict "), *last;
    const char *code = strstr(dump, "\nSET ");

    if (!first || !code || first > code)
        return;
    last = strstr(first, pfs_path("\n\\un%.*s\n", (int)strcspn(first + 2, "\n"), first + 2).s);
    if (last)
        last[1] = '\0';
    memmove(first, code, strlen(code) + 1);
}

static int run_pg_dump(struct pfs_undo_job *job, const char *const *args)
{
    struct pfs_child dump = {.args = args,
                             .dir = "/",
                             .out = PFS_CHILD_CAPTURE,
                             .err = PFS_CHILD_CAPTURE,
                             .capture_max = DEFINITIONS_MAX,
                             .death_signal = SIGTERM,
                             .interrupted = pfs_interrupted};
    int err = pfs_pg_owner_start(&job->sides[0].cluster, NULL, &dump);

    if (err || (err = pfs_child_wait(&dump)))
        return err;
    if (pfs_interrupted())
        err = pfs_check_interrupt();
    else if (dump.status != 0)
        err = pfs_fail_lines(PFS_EIO, "pg_dump has failed:", dump.err_text);
    else if (strlen(dump.out_text) + 1 >= DEFINITIONS_MAX)
        err = pfs_fail(PFS_ENOMEM, "the definitions are too long; choose tables with --table");
    else if (!(job->definitions = strdup(dump.out_text)))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    else
        remove_psql_commands(job->definitions);
    pfs_child_release(&dump);
    return err;
}

static int dump_definitions(struct pfs_undo_job *job)
{
    const struct pfs_pg_side *side = &job->sides[0];
    const struct pfs_path program = pfs_path("%s/pg_dump", side->cluster.bindir);
    const struct pfs_path conninfo = pfs_pg_side_conninfo(side, side->database);
    const char *const fixed[] = {program.s,    "--schema-only", "--strict-names", "--no-password",
                                 "--encoding", job->encoding,   "--dbname",       conninfo.s};
    size_t n = sizeof(fixed) / sizeof(*fixed);
    const char **args = calloc(n + 2 * job->n_steps + 1, sizeof(*args));
    int err;

    if (!args)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    memcpy(args, fixed, sizeof(fixed));
    for (const struct pfs_undo_step *s = NULL; (s = pfs_undo_step(job, "dump", s));) {
        args[n++] = "--table";
        args[n++] = s->words;
    }
    err = run_pg_dump(job, args);
    free(args);
    return err;
}

int pfs_undo_survey(struct pfs_undo_job *job)
{
    const unsigned long long xid = pfs_json_uint(job->transaction, "xid");
    const struct pfs_undo_step *refusal;
    int err;

    if ((err = connect_sides(job)) || (err = find_steps(job)))
        return err;
    report(job, "refusal", "refusals");
    report(job, "note", "notes");
    if ((refusal = pfs_undo_step(job, "refusal", NULL)))
        return pfs_fail(PFS_ENOTSUP, "transaction %llu can't be taken back: %s%s", xid,
                        refusal->words,
                        !job->u->tables[0] && pfs_undo_step(job, "table", NULL)
                            ? "; --table takes back its part in single tables"
                            : "");
    if (!pfs_undo_step(job, "begin", NULL))
        return pfs_fail(PFS_ENOTSUP, "transaction %llu has changed no table that has WAL", xid);
    return pfs_undo_step(job, "dump", NULL) ? dump_definitions(job) : 0;
}
