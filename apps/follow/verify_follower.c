#include "apps/follow/verify_follower.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "apps/follow/slot_wait.h"
#include "base/backoff.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/embed.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/notice.h"
#include "base/progress.h"
#include "fs/api/follower_report.h"
#include "fs/client/client.h"
#include "pg/history/side.h"
#include "pg/logical/change.h"

#define SNAPSHOT_TRIES 50
#define PROBLEM_NS     (20 * PFS_NS_PER_S) /* it may pass */
#define EARLIER_NS     (5 * PFS_NS_PER_S) /* a commit may become visible well after it was logged */

PFS_EMBED(verify_follower_sql, "apps/follow/verify_follower.sql");
PFS_EMBED(verify_sequences_sql, "apps/follow/verify_sequences.sql");
PFS_EMBED(verify_left_out_sql, "apps/follow/verify_left_out.sql");
PFS_EMBED(sequence_queries_sql, "pg/logical/sequences.sql");

enum { NAME, OBSTACLE, FILE_NUMBER, QUERY }; /* the columns of verify_follower.sql */

/* Of one database. */
struct comparison {
    const struct pfs_follow *f;
    struct pfs_logical_scope scope;
    struct pfs_pg_session *source; /* outside the snapshot */
    struct pfs_source_reader reader;
    struct pfs_pg_side side;
    struct pfs_progress progress;
    const char *database;
    uint64_t bytes_per_s;
    pfs_lsn slot_lsn; /* for a logical follower: the snapshot has exactly the commits up to here */
    char *sequences;  /* the source's, from before the snapshot; or NULL */
    struct pfs_follower_verdict *verdict;
};

/* --- the position ----------------------------------------------------------------------------- */

static void watch_slot(void *wait)
{
    pfs_slot_wait_poll(wait);
    pfs_pg_sides_renew(NULL);
}

/* A logical follower lacks the source's XIDs. Only a new slot gives a snapshot with a position. */
static int take_snapshot(struct comparison *c)
{
    struct pfs_slot_wait wait = {.scope = &c->scope};
    struct pfs_pg_session *sender;
    int err;

    if (c->f->kind != PFS_FOLLOW_LOGICAL)
        return pfs_source_reader_open(&c->scope, NULL, &c->reader);
    err = pfs_pg_sql_open(c->scope.cluster,
                          pfs_path("%s replication=database", c->f->settings.source).s, &sender);
    if (err)
        return err;
    pfs_pg_sql_on_wait(sender, watch_slot, &wait);
    err = pfs_pg_sql_runf(
        sender,
        "CREATE_REPLICATION_SLOT pagefs_verify_%08x TEMPORARY LOGICAL pgoutput EXPORT_SNAPSHOT",
        (unsigned)pfs_random_id());
    pfs_slot_wait_end(&wait);
    if (!err && !(err = pfs_lsn_parse(pfs_pg_sql_value(sender, 0, 1), &c->slot_lsn)))
        err = pfs_source_reader_open(&c->scope, pfs_pg_sql_value(sender, 0, 2), &c->reader);
    pfs_pg_sql_close(&sender);
    return err;
}

/* The empty commit carries that time to the follower. */
static int source_time(const struct comparison *c, uint64_t *ns)
{
    const int err = pfs_pg_sql_runf(
        c->source, "select (extract(epoch from now()) * 1e6)::int8, txid_current()");

    *ns = pfs_pg_sql_number(c->source, 0) * 1000;
    return err;
}

static int await_arrival(struct comparison *c)
{
    uint64_t now_ns;
    int err = source_time(c, &now_ns);

    if (!err && c->f->kind == PFS_FOLLOW_ARCHIVE) /* without that right, it only takes longer */
        (void)!pfs_pg_sql_runf(c->source, "select pg_switch_wal()");
    while (!err && !(err = pfs_canceled())) {
        const struct pfs_follow_report report = pfs_follow_report_read(c->f->place.volume);

        if (report.as_of_ns >= now_ns)
            break;
        if (!pfs_follow_report_is_live(&report) ||
            (*report.problem && pfs_mono_ns() > c->progress.began_ns + PROBLEM_NS))
            return pfs_fail(PFS_EAGAIN, "it isn't following now; see `pagefs status`");
        pfs_progress_waiting(&c->progress, "the source's latest commits");
        (void)poll(NULL, 0, 100);
    }
    return err;
}

static bool is_in_snapshot(const struct comparison *c, const json_t *commit)
{
    pfs_lsn lsn;

    if (c->f->kind != PFS_FOLLOW_LOGICAL)
        return pfs_pg_snapshot_sees(pfs_pg_sql_value(c->reader.db.sql, 0, 0),
                                    (uint32_t)pfs_json_uint(commit, "xid"));
    return pfs_lsn_parse(pfs_json_string(commit, "source_pg_lsn"), &lsn) != 0 || lsn <= c->slot_lsn;
}

/* Commits may become visible in another order than that of the WAL. Then no point equals the
 * snapshot, and *point is "". */
static int find_point(const struct comparison *c, uint64_t since_ns, struct pfs_path *point)
{
    const json_t *first_later = NULL, *commit;
    json_t *log = NULL;
    bool is_exact = true;
    int err = pfs_pg_sql_runf(c->reader.db.sql, "select txid_current_snapshot()");

    if (!err)
        err = pfs_client_ask_new(c->f->place.volume,
                                 json_pack("{s:s, s:b, s:I}", "op", "pg.log", "commits", true,
                                           "since_ns", (json_int_t)since_ns),
                                 &log);
    for (size_t i = 0; (commit = json_array_get(json_object_get(log, "transactions"), i)); i++) {
        if (is_in_snapshot(c, commit))
            is_exact &= !first_later;
        else if (!first_later)
            first_later = commit;
    }
    *point = first_later ? pfs_path("%s", pfs_json_string(first_later, "before"))
                         : pfs_path("%s@pg:%s", c->f->branch.s, pfs_json_string(log, "end_pg_lsn"));
    if (!is_exact)
        point->s[0] = '\0';
    json_decref(log);
    return err;
}

static int start_side(struct comparison *c)
{
    const struct pfs_pg_options o = {.pgdata = "data", .bindir = pfs_follow_bindir(c->f)};
    struct pfs_path point = {""};
    uint64_t began_ns;
    int err = await_arrival(c); /* so that the snapshot isn't held while it catches up */

    for (int i = 0; !err && !*point.s; i++) {
        pfs_source_reader_close(&c->reader, 0);
        if (i == SNAPSHOT_TRIES)
            return pfs_fail(
                PFS_EAGAIN,
                "the source commits too often for an exact snapshot: try at a quieter time");
        if (!(err = source_time(c, &began_ns)) && !(err = take_snapshot(c)) &&
            !(err = await_arrival(c)))
            err = find_point(c, began_ns - EARLIER_NS, &point);
    }
    pfs_progress_clear(&c->progress);
    if (!err)
        err = pfs_pg_sides_start(c->f->place.volume, PFS_ARGS(point.s), 1, &o, &c->side);
    if (!err && !(err = pfs_pg_side_connect(&c->side, c->database, true)))
        err = pfs_logical_prepare(&c->scope, c->side.sql);
    return err;
}

/* --- comparing -------------------------------------------------------------------------------- */

static void tell(struct comparison *c, uint64_t *count, const char *what, const char *how)
{
    pfs_progress_clear(&c->progress);
    fprintf(c->verdict->out, "%s: %s\n",
            count == &c->verdict->n_differences ? "differs" : "not compared",
            pfs_shown(pfs_path("%s in database %s: %s", what, c->database, how).s));
    ++*count;
}

static int compare_schemas(struct comparison *c)
{
    const struct pfs_logical_database ours = {c->side.sql,
                                              pfs_pg_side_conninfo(&c->side, c->database), ""};
    /* Our side has no limit, but Postgres 13 refuses to divide by infinity. */
    int err = pfs_pg_sql_runf(
        ours.sql, "set session_replication_role = replica; set pagefs.rate = '1e30'; %s %s",
        pfs_ledger_sql, pfs_schema_compare_sql);

    if (!err)
        err = pfs_pg_sql_runf(c->reader.db.sql, "set pagefs.rate = %" PRIu64 "; savepoint unlocked",
                              c->bytes_per_s);
    if (!err && !(err = pfs_logical_read_tables(&c->reader.db, "their", ours.sql)))
        err = pfs_logical_read_tables(&ours, "our", ours.sql);
    if (!err)
        err = pfs_pg_sql_runf(ours.sql, "select from pg_temp.their_tables where shape @> "
                                        "'{\"is_readable\": false, \"is_of_extension\": false}'");
    if (!err && pfs_pg_sql_rows(ours.sql) > 0)
        tell(c, &c->verdict->n_unchecked, "the schema", "the role may not read all tables");
    else if (!err && !(err = pfs_logical_read_objects(&c->scope, &c->reader.db, "their", ours.sql)))
        err = pfs_logical_read_objects(&c->scope, &ours, "our", ours.sql);
    if (!err)
        err = pfs_pg_sql_runf(ours.sql, "select label, why from pg_temp.differences order by 1");
    for (int i = 0; !err && i < pfs_pg_sql_rows(ours.sql); i++)
        tell(c, &c->verdict->n_differences, pfs_pg_sql_value(ours.sql, i, 0),
             pfs_pg_sql_value(ours.sql, i, 1));
    return err;
}

/* Read the values of all sequences, as a JSON array. Ownership: the caller frees *out. */
static int read_sequences(struct pfs_pg_session *s, char **out)
{
    size_t len;
    FILE *f = open_memstream(out, &len);
    int err;

    if (!f)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_pg_sql_runf(s, "%s %s", pfs_scope_sql, sequence_queries_sql);
    json_t *queries = pfs_pg_sql_keep(s);

    fputs("[{}", f);
    /* While it waits for one sequence, it has locked others. */
    for (size_t i = 0; !err && i < json_array_size(queries); i++) {
        err =
            pfs_pg_sql_runf(s, "set local lock_timeout = '500ms'; %s", pfs_pg_kept(queries, i, 0));
        fprintf(f, ",%s", pfs_pg_sql_value(s, 0, 0));
    }
    fputs("]", f);
    json_decref(queries);
    if (fclose(f) != 0 && !err)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    return err ? pfs_context(err, "reading the sequences") : 0;
}

static int compare_sequences(struct comparison *c)
{
    struct pfs_pg_session *side = c->side.sql;
    const char *is_physical = c->f->kind == PFS_FOLLOW_LOGICAL ? "f" : "t";
    char *ours = NULL, *late = NULL;
    int err = read_sequences(c->source, &late);

    if (!err)
        err = read_sequences(side, &ours);
    if (!err)
        err = pfs_pg_sql_run(side, verify_sequences_sql, 4,
                             PFS_ARGS(c->sequences, ours, late, is_physical));
    for (int i = 0; !err && i < pfs_pg_sql_rows(side); i++)
        tell(c, &c->verdict->n_differences, pfs_path("sequence %s", pfs_pg_sql_value(side, i, 0)).s,
             pfs_pg_sql_value(side, i, 1));
    free(ours);
    free(late);
    return err;
}

static int compare_table(struct comparison *c, const json_t *tables, size_t i)
{
    struct pfs_pg_session *theirs = c->reader.db.sql, *ours = c->side.sql;
    const char *name = pfs_pg_kept(tables, i, NAME), *query = pfs_pg_kept(tables, i, QUERY);
    struct pfs_follower_verdict *v = c->verdict;
    int err = pfs_pg_sql_runf(theirs, "rollback to unlocked");

    if (err || (err = pfs_pg_sql_run(ours, query, 0, NULL)) ||
        (err = pfs_pg_sql_run(theirs, query, 0, NULL)))
        return pfs_context(err, "%s", name);
    if (strcmp(pfs_pg_sql_value(theirs, 0, 2), pfs_pg_kept(tables, i, FILE_NUMBER)) != 0) {
        tell(c, &v->n_unchecked, name, "it was truncated or rewritten meanwhile");
    } else if (strcmp(pfs_pg_sql_value(theirs, 0, 1), pfs_pg_sql_value(ours, 0, 1)) != 0) {
        tell(c, &v->n_differences, name,
             pfs_path("other rows (%s on the source, %s here)", pfs_pg_sql_value(theirs, 0, 0),
                      pfs_pg_sql_value(ours, 0, 0))
                 .s);
    } else {
        v->n_tables++;
        v->n_rows += pfs_pg_sql_number(ours, 0);
    }
    return 0;
}

static int name_left_out(struct comparison *c)
{
    const int err = pfs_pg_sql_runf(c->source, "%s %s", pfs_scope_sql, verify_left_out_sql);

    for (int i = 0; !err && i < pfs_pg_sql_rows(c->source); i++)
        tell(c, &c->verdict->n_left_out, pfs_pg_sql_value(c->source, i, 0),
             pfs_pg_sql_value(c->source, i, 1));
    return err;
}

static int compare_database(struct comparison *c)
{
    json_t *tables = NULL;
    int err;

    pfs_progress_start(&c->progress, true);
    err = pfs_logical_prepare(&c->scope, c->source);
    if (!err)
        err = read_sequences(c->source, &c->sequences);
    if (!err)
        err = start_side(c);
    if (!err)
        err = compare_schemas(c);
    if (!err)
        err = compare_sequences(c);
    if (!err && !(err = pfs_pg_sql_run(c->side.sql, verify_follower_sql, 0, NULL)))
        tables = pfs_pg_sql_keep(c->side.sql);
    for (size_t i = 0; !err && i < json_array_size(tables); i++) {
        pfs_progress_count(&c->progress, i, json_array_size(tables), "tables");
        if (*pfs_pg_kept(tables, i, OBSTACLE))
            tell(c, &c->verdict->n_unchecked, pfs_pg_kept(tables, i, NAME),
                 pfs_pg_kept(tables, i, OBSTACLE));
        else
            err = compare_table(c, tables, i);
    }
    if (!err && !c->verdict->is_for_cutover)
        err = name_left_out(c);
    json_decref(tables);
    free(c->sequences);
    pfs_progress_clear(&c->progress);
    return pfs_pg_sides_end(&c->side, 1, pfs_source_reader_close(&c->reader, err));
}

/* A session falls back to another database if the one that it asks for is refused. */
static int enter_and_compare(struct comparison c, const char *conninfo)
{
    struct pfs_path own = pfs_path("%s", conninfo);
    int err;

    pfs_pg_conninfo_add(&own, "dbname", c.database);
    c.scope.source = own.s;
    c.scope.tick = pfs_pg_sides_renew;
    err = pfs_pg_sql_open(c.scope.cluster, own.s, &c.source);
    if (err || strcmp(pfs_pg_sql_database(c.source), c.database) != 0) {
        tell(&c, &c.verdict->n_unchecked, "everything", "the role can't connect to it");
        err = 0;
    } else {
        err = compare_database(&c);
    }
    pfs_pg_sql_close(&c.source);
    return err;
}

static int list_databases(const struct pfs_follow *f, struct pfs_pg_session *source)
{
    const int err = pfs_pg_sql_runf(
        source, "select datname, pg_is_in_recovery() from pg_database where %s order by 1",
        f->kind == PFS_FOLLOW_LOGICAL ? "datname = current_database()"
                                      : "datallowconn and not datistemplate");

    return !err && pfs_pg_sql_is_true(source, 1)
               ? pfs_fail(PFS_EINVAL,
                          "the source is a standby: name its primary, as in `pagefs follow "
                          "--verify URL %s`",
                          pfs_shell_word(f->dir.s).s)
               : err;
}

/* Connect to the user's URL or else the stored source, and make a string for further sessions. */
static int open_source(const struct comparison *c, const char *url, const char *private_dir,
                       struct pfs_pg_session **source, struct pfs_path *conninfo)
{
    if (!url)
        pfs_follow_clear_environment();
    int err = pfs_pg_sql_open(c->scope.cluster, url ? url : c->f->settings.source, source);

    pfs_follow_clear_environment(); /* it was only for the URL */
    if (!err)
        err = pfs_follow_check_cluster(c->f, c->scope.cluster, *source);
    if (!err)
        err = pfs_follow_check_database(c->f, *source);
    return err ? err : pfs_pg_conninfo_of(*source, private_dir, conninfo);
}

int pfs_follower_verify(const struct pfs_follow *f, const char *url, uint64_t bytes_per_s,
                        struct pfs_follower_verdict *v)
{
    struct pfs_pg_cluster cluster = {0};
    struct comparison c = {
        .f = f, .scope = pfs_follow_scope(f, &cluster), .bytes_per_s = bytes_per_s, .verdict = v};
    struct pfs_pg_session *source = NULL;
    struct pfs_temp_branch private; /* only its directory, for the password */
    struct pfs_path conninfo;
    int err;

    if (!url && f->kind == PFS_FOLLOW_ARCHIVE)
        return pfs_fail(PFS_EINVAL, "name production, as in `pagefs follow --verify URL %s`",
                        pfs_shell_word(f->dir.s).s);
    if ((err = pfs_follow_cluster(f, &cluster)) ||
        (err = pfs_temp_branch_make(f->place.volume, NULL, NULL, &private)))
        return err < 0 ? err : pfs_canceled();
    err = pfs_temp_branch_let_in(&private, cluster.uid, cluster.gid);
    if (!err)
        err = open_source(&c, url, private.own, &source, &conninfo);
    if (!err)
        err = list_databases(f, source);
    for (int i = 0; !err && i < pfs_pg_sql_rows(source); i++) {
        c.database = pfs_pg_sql_value(source, i, 0);
        err = enter_and_compare(c, conninfo.s);
    }
    pfs_pg_sql_close(&source);
    const struct pfs_error why = pfs_err_save();
    const int left = pfs_temp_branch_end(&private);

    return err ? pfs_err_restore(err, &why) : left;
}
