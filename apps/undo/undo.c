#include "apps/undo/undo.h"

#include <stdlib.h>
#include <string.h>

#include "apps/undo/undo_stages.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "fs/postgres/wal/pg_xact_record.h"
#include "pg/scratch/scratch_databases.h"

#define FIRST_USER_OID  16384
#define RAISE_EXCEPTION "P0001" /* an SQLSTATE */
#define EARLY_MIN_BYTES (1 << 20)

json_t *pfs_undo_request(const struct pfs_undo_job *job, const char *op, const char *key)
{
    json_t *request = json_pack("{s:s}", "op", op);

    if (job->u->branch)
        pfs_json_set_text(request, key, job->u->branch);
    if (job->u->pg.pgdata)
        pfs_json_set_text(request, "cluster", pfs_path("/%s", job->u->pg.pgdata).s);
    return request;
}

int pfs_undo_add_xid(const struct pfs_undo_job *job, struct pfs_xid_set *set, uint64_t xid)
{
    xid = pfs_pg_xid_with_epoch(xid, pfs_json_uint(job->transaction, "xid"));
    return pfs_xid_set_add(set, xid, xid);
}

const char *pfs_undo_typed(const struct pfs_undo_job *job, const char *option)
{
    return json_string_value(json_object_get(job->typed, option));
}

/* words: up to NULL. Returns NULL if there is no memory. */
static json_t *in_hex(const char *const *words)
{
    char *hex = NULL;
    size_t len;
    FILE *f = open_memstream(&hex, &len);

    for (; f && *words; words++) {
        for (const char *p = *words; *p; p++)
            fprintf(f, "%02x", (unsigned char)*p);
        fputc(' ', f);
    }
    json_t *text = f && fclose(f) == 0 ? json_string(hex) : NULL;

    free(hex);
    return text;
}

/* The keys are columns of undo_options, in plan_tools.sql. */
static int encode_options(struct pfs_undo_job *job)
{
    const struct pfs_pg_undo *u = job->u;

    job->typed = json_pack(
        "{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "ignored", in_hex(u->ignored),
        "checks", in_hex(u->checks), "tables", in_hex(u->tables), "counters", in_hex(u->counters),
        "absolute", in_hex(u->absolute), "unrelated", in_hex(u->unrelated), "given_references",
        in_hex(u->references), "given_identifiers", in_hex(u->unique), "fills", in_hex(u->fills),
        "side_table", in_hex(PFS_ARGS(u->side_table)), "where",
        u->where ? in_hex(PFS_ARGS(u->where)) : json_null());
    return job->typed ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

bool pfs_undo_is_ignored(const struct pfs_undo_job *job, const char *name)
{
    const char *dot = strchr(name, '.');
    const struct pfs_path brief =
        pfs_path("%.*s%s", (int)strcspn(name, ":") + 1, name, dot ? dot + 1 : "");

    for (const char *const *given = job->u->ignored; *given; given++)
        if (strcmp(*given, name) == 0 || (dot && strcmp(*given, brief.s) == 0))
            return true;
    return false;
}

void pfs_undo_note(struct pfs_undo_job *job, const char *text)
{
    json_array_append_new(json_object_get(job->result, "notes"), pfs_json_text(text));
}

void pfs_undo_advise_separately(struct pfs_undo_job *job)
{
    json_array_append_new(json_object_get(job->result, "remedies"),
                          json_pack("{s:s,s:n}", "option", "one-by-one", "value"));
}

static int name_database(const struct pfs_undo_job *job, struct pfs_pg_session *sql, char name[64])
{
    const int err = pfs_pg_sql(sql,
                               "select datname from pg_database where oid = $1 or "
                               "$1 = 0 and datname = current_database()",
                               pfs_path("%u", job->database).s, name, 64);

    return err || *name ? err : pfs_fail(PFS_ENOTSUP, "its database has been dropped since");
}

int pfs_undo_connect(const struct pfs_undo_job *job, struct pfs_pg_side *side)
{
    char name[64];
    int err;

    if ((err = pfs_pg_side_connect(side, NULL, true)) ||
        (err = name_database(job, side->sql, name)))
        return err;
    return strcmp(name, side->database) == 0 ? 0 : pfs_pg_side_connect(side, name, true);
}

/* --- applying --------------------------------------------------------------------------------- */

static int take_snapshot(struct pfs_undo_job *job, const char *branch, struct pfs_path *name)
{
    const unsigned long long xid = pfs_json_uint(job->transaction, "xid");
    int err = PFS_EEXIST;

    for (unsigned n = 1; n < 1000 && err == PFS_EEXIST; n++) {
        *name =
            n == 1 ? pfs_path("before-undo-%llu", xid) : pfs_path("before-undo-%llu-%u", xid, n);
        err = pfs_pg_capture_and_ask_new(
            job->u->volume,
            json_pack("{s:s,s:s,s:s}", "op", "snapshot.create", "name", name->s, "of", branch),
            NULL);
    }
    return err ? pfs_context(err, "can't take a snapshot first") : 0;
}

static int explain(int err, const char *outcome)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());

    return pfs_fail(err, "%s: %s", outcome, strncmp(why.s, "ERROR:  ", 8) == 0 ? why.s + 8 : why.s);
}

static int rehearse(struct pfs_undo_job *job)
{
    int err = pfs_undo_play(job, job->sides[PFS_UNDO_NOW].sql);

    if (!err && job->migration && !job->u->only_model)
        err = pfs_undo_migration_check(job);
    if (!err && job->u->check_command && !job->u->only_model)
        err = pfs_undo_run_check_command(job);
    return err ? explain(err, "nothing was changed") : 0;
}

/* Rehearse only for job->doubts. Printed SQL finds all other obstacles when it runs. */
static int find_doubts(struct pfs_undo_job *job)
{
    json_t *result = job->result;

    job->result = json_deep_copy(result);
    const int err = pfs_undo_play(job, job->sides[PFS_UNDO_NOW].sql);
    const char *state = pfs_pg_sql_state(job->sides[PFS_UNDO_NOW].sql);
    const bool is_refusal =
        err == PFS_ECHANGED || (err == PFS_EIO && strcmp(state, RAISE_EXCEPTION) == 0);

    if (job->doubts)
        json_object_set(result, "doubts", json_object_get(job->result, "doubts"));
    json_decref(job->result);
    job->result = result;
    if (job->doubts)
        pfs_undo_note(job,
                      "this SQL will stop at doubts about its result; --dry-run explains them");
    return is_refusal ? 0 : err;
}

static int apply(struct pfs_undo_job *job)
{
    struct pfs_pg_session *sql = NULL;
    struct pfs_path snapshot = {""}, why;
    char database[64];
    int err;

    if ((err = name_database(job, job->u->on ? job->sides[PFS_UNDO_NOW].sql : job->live.sql,
                             database)) ||
        (!job->u->is_throwaway && (err = take_snapshot(job, job->live.branch.s, &snapshot))))
        return err;
    job->was_live = true;
    pfs_json_set_text(job->result, "snapshot", snapshot.s);
    if (!(err = pfs_live_server_enter(&job->live, database, &sql)) && job->u->on)
        err = pfs_undo_source_prepare(job, sql);
    if (!err)
        err = pfs_undo_play(job, sql);
    if (err == PFS_EIO && job->u->on && sql && strcmp(pfs_pg_sql_state(sql), "42501") == 0)
        err = pfs_fail(err, "%s; name a role in --on that may do this, such as a superuser",
                       pfs_path("%s", pfs_err_message()).s);
    pfs_pg_sql_close(&sql);
    if (!err && job->live.is_held && pfs_live_server_release(&job->live))
        pfs_undo_note(job, pfs_err_message());
    pfs_json_set_uint(job->result, "batches", job->committed_batches);
    json_object_set_new(job->result, "applied",
                        err == PFS_EUNKNOWN ? json_null() : json_boolean(!err));
    if (!err)
        return 0;
    if (err == PFS_EUNKNOWN)
        return explain(err, "it may or may not have been taken back; repeating this command is "
                            "safe. The commit wasn't confirmed");
    if (job->committed_batches)
        return explain(err, "only some batches were committed");
    why = pfs_path("%s", pfs_err_message());
    if (*snapshot.s &&
        !pfs_client_ask_new(job->u->volume,
                            json_pack("{s:s,s:s}", "op", "snapshot.delete", "name", snapshot.s),
                            NULL))
        pfs_json_set_text(job->result, "snapshot", NULL);
    return explain(pfs_fail(err, "%s", why.s), "nothing was changed");
}

/* --- the whole -------------------------------------------------------------------------------- */

static void add_option(struct pfs_path *command, const char *option, const char *value)
{
    if (value)
        *command = pfs_path("%s %s %s", command->s, option, pfs_shell_word(value).s);
}

/* The command that brings the earlier rows back beside today's: one table, or else the database. */
static void suggest_recovery(struct pfs_undo_job *job)
{
    const struct pfs_undo_step *table = pfs_undo_step(job, "recover", NULL);
    const struct pfs_undo_step *dropped = pfs_undo_step(job, "database", NULL);
    const char *database = dropped ? dropped->words : job->sides[PFS_UNDO_BEFORE].database;
    const unsigned long long xid = pfs_json_uint(job->transaction, "xid");
    struct pfs_path command = {"pagefs pg"};

    add_option(&command, "recover", pfs_json_string(job->transaction, "before"));
    add_option(&command, "--database", database);
    if (table && strcmp(database, job->sides[PFS_UNDO_NOW].database) == 0)
        add_option(&command, "--table", table->words);
    add_option(&command, "--as", pfs_path("before_%llu", xid).s);
    add_option(&command, "--branch", job->u->branch);
    if (job->u->on && job->live.sql) /* without its password */
        add_option(&command, "--on",
                   pfs_path("host=%s port=%s user=%s", pfs_pg_sql_host(job->live.sql),
                            pfs_pg_sql_port(job->live.sql), pfs_pg_sql_user(job->live.sql))
                       .s);
    add_option(&command, "--pgdata", job->u->pg.pgdata);
    add_option(&command, "--pg-bindir", job->u->pg.bindir);
    add_option(&command, "-V", job->u->volume);
    pfs_json_set_text(job->result, "recover", *database ? command.s : NULL);
}

/* Whether the transaction has left all files and the catalogs as they were. */
static bool only_changes_rows(const json_t *transaction)
{
    const json_t *file;

    for (size_t i = 0; (file = json_array_get(json_object_get(transaction, "files"), i)); i++)
        if (pfs_json_bool(file, "created") || pfs_json_bool(file, "dropped") ||
            pfs_json_uint(file, "number") < FIRST_USER_OID)
            return false;
    return true;
}

/* All points since the previous commit have the same rows, and the earliest has the least WAL to
 * replay. It won't do for DDL, which needs the latest values of sequences, or for changes_replay.c.
 * Returns "" if there is none that is worth it. */
static struct pfs_path early_point(const struct pfs_undo_job *job)
{
    const json_t *t = job->transaction;
    const char *text = pfs_json_string(t, "alone_pg_lsn");
    pfs_lsn alone, commit;

    if (!*text || job->u->where || !only_changes_rows(t) || pfs_lsn_parse(text, &alone) ||
        pfs_lsn_parse(pfs_json_string(t, "pg_lsn"), &commit) || commit - alone < EARLY_MIN_BYTES)
        return (struct pfs_path){""};
    return pfs_path("%s@%s:pg:%s", pfs_json_string(t, "branch"), pfs_json_string(t, "cluster"),
                    text);
}

static int start_sides(struct pfs_undo_job *job)
{
    const struct pfs_pg_undo *u = job->u;
    const struct pfs_path early = early_point(job);
    const char *points[] = {early.s, pfs_json_string(job->transaction, "after"),
                            u->branch ? u->branch : pfs_json_string(job->transaction, "branch")};

    if (*early.s) {
        const int err = pfs_pg_sides_start(u->volume, points, 3, &u->pg, job->sides);

        if (err == PFS_ECANCELED || job->sides[PFS_UNDO_BEFORE].has_branch)
            return err; /* otherwise the history doesn't have that point */
    }
    points[PFS_UNDO_BEFORE] = pfs_json_string(job->transaction, "before");
    return pfs_pg_sides_start(u->volume, points, 3, &u->pg, job->sides);
}

static int find_changes(struct pfs_undo_job *job)
{
    int err = encode_options(job);

    pfs_progress_show(job->u->progress, "starting temporary servers");
    if (!err)
        err = start_sides(job);
    if (!err)
        err = pfs_live_server_check_side(&job->live, &job->sides[PFS_UNDO_BEFORE].cluster);
    if (!err)
        err = pfs_undo_survey(job);
    if (!err)
        err = pfs_undo_later_begin(job);
    if (!err) /* the rows may be too many for memory, so they go straight to the script */
        err = pfs_undo_script_begin(job);
    return err ? err : pfs_undo_script_rows(job);
}

/* A migration's script is rehearsed even if it is printed: nothing else shows what it loses. */
static int work(struct pfs_undo_job *job)
{
    const struct pfs_pg_undo *u = job->u;
    const struct pfs_undo_step *fed;
    int err = find_changes(job);
    const bool is_rehearsed =
        !u->script || job->migration || u->check_command || (u->batch_rows && u->checks[0]);

    if (!err)
        err = pfs_undo_model(job);
    if (!err && !job->is_retry && !u->only_model)
        err = pfs_undo_find_related(job);
    if (!err) /* the model names some of them */
        err = pfs_undo_parents_begin(job);
    if (!err)
        err = pfs_undo_script_end(job);
    if (!err)
        err = pfs_undo_later_read(job);
    if (!err && is_rehearsed)
        err = rehearse(job);
    else if (!err && (job->needs_history || job->definitions || u->batch_rows))
        err = find_doubts(job);
    if (err)
        return err;
    if (!job->live.follows && (fed = pfs_undo_step(job, "subscribed", NULL)))
        pfs_undo_note(job, fed->words);
    if (!u->script)
        return u->dry_run ? 0 : apply(job);
    if (!is_rehearsed)
        pfs_undo_note(job, "conflicts with later work aren't known yet: --dry-run lists them, and "
                           "so does the SQL when it runs");
    return pfs_undo_play(job, NULL);
}

void pfs_undo_release(struct pfs_undo_job *job)
{
    pfs_pg_sql_close(&job->live.sql);
    for (size_t i = 0; i < job->n_steps; i++) {
        free(job->steps[i].kind);
        free(job->steps[i].words);
        free(job->steps[i].pages);
    }
    free(job->steps);
    free(job->definitions);
    free(job->files);
    json_decref(job->typed);
    json_decref(job->truncations);
    json_decref(job->restored);
    json_decref(job->changes);
    json_decref(job->later_pages);
    free(job->model);
    free(job->doubts);
    free(job->hashes);
    pfs_undo_parents_destroy(job->parents);
    pfs_undo_migration_destroy(job->migration);
    pfs_row_versions_release(&job->later);
    pfs_xid_set_release(&job->xids);
    pfs_xid_set_release(&job->own);
    pfs_xid_set_release(&job->window);
    pfs_xid_set_release(&job->open);
    pfs_xid_set_release(&job->writers);
    json_decref(job->later_request);
    if (job->script)
        fclose(job->script);
}

int pfs_undo_attempt(const struct pfs_pg_undo *u, struct pfs_undo_findings *findings,
                     json_t *result)
{
    struct pfs_undo_job job = {
        .u = u, .result = result, .restored = json_object(), .changes = json_object()};
    int err = 0;

    json_object_update_new(
        result, json_pack("{s:I,s:I,s:n,s:b,s:i,s:n,s:[],s:[],s:[],s:[],s:n,s:[],s:[],s:[]}", "xid",
                          (json_int_t)u->xids.runs[0].first, "transactions",
                          (json_int_t)pfs_xid_set_count(&u->xids), "database", "applied", false,
                          "batches", 0, "snapshot", "tables", "conflicts", "refusals", "notes",
                          "recover", "columns", "remedies", "model"));
    json_object_update_new(result, json_pack("{s:[],s:[],s:n,s:b,s:b}", "doubts", "choices",
                                             "related", "rehearsed", false, "unbatched", false));
    job.is_retry = findings->is_retry;
    job.live.is_logical = findings->is_logical;
    pfs_progress_show(u->progress, "reading the WAL");
    if (!u->script && !u->dry_run &&
        !(err = pfs_live_server_find(u->volume, u->branch, u->on, &u->pg, &job.live)))
        err = u->on ? pfs_undo_source_begin(&job) : pfs_live_server_flush(&job.live);
    if (!err && !(err = pfs_undo_find_transactions(&job)) && job.live.is_logical)
        err = pfs_undo_source_refuse_ddl(&job);
    if (!err)
        err = work(&job);
    findings->keep_loses = job.keep_loses;
    findings->was_live = job.was_live;
    findings->is_logical = job.live.is_logical;
    findings->branch =
        pfs_path("%s", u->branch ? u->branch : pfs_json_string(job.transaction, "branch"));
    memcpy(findings->database, job.sides[PFS_UNDO_NOW].database, sizeof(findings->database));
    if (err && err != PFS_EUNKNOWN && !job.committed_batches) {
        json_array_clear(json_object_get(result, "tables"));
        if (err != PFS_ECANCELED)
            suggest_recovery(&job);
    }
    pfs_undo_release(&job);
    if (!pfs_json_bool(result, "applied"))
        err = pfs_pg_sides_end(job.sides, PFS_UNDO_SIDES, err);
    else if (pfs_pg_sides_end(job.sides, PFS_UNDO_SIDES, 0))
        pfs_undo_note(&job, pfs_err_message());
    pfs_progress_clear(u->progress);
    json_decref(job.transaction);
    return err;
}
