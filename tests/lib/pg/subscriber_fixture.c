#include "tests/lib/pg/subscriber_fixture.h"

#include <assert.h>
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/json_fields.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/owner.h"
#include "pg/sql/dump_archive.h"

#define MARKER "begin; select txid_current(); commit"

struct subscriber_fixture fx;

static const struct table {
    const char *name, *treatment, *snapshot, *equals;
} tables[] = {
    {"t", "apply", "", "="},      {"u", "apply", "", "="},
    {"keyless", "apply", "", ""}, {"copied", "apply", "101:103:101", "="},
    {"skip", "skip", "", "="},    {"unknown", "unknown", "", "="},
    {"fires", "fires", "", "="},  {"parent", "parent", "", "="},
};

static struct servers {
    char answer[128]; /* to the statement at hand */
    pfs_lsn stamp, durable, written;
    char time[64], last_time[64];
    bool is_stale[sizeof(tables) / sizeof(*tables)];
    unsigned migration;
    uint64_t dump_ends_ms;
} servers;

static const struct sql_rule rules[] = {
    /* These texts are long, and would also match later rules. */
    {"discard temp", "reset", ""},
    {"create temp table our_objects", NULL, ""},
    {SQL_VIEW, "look", "100:200:150|4096|definitions|files|triggers|4096|7000000|{}"},
    /* The stream. */
    {"START_REPLICATION", "start", ""},
    {"confirm 0/", SQL_AS_IS, ""},
    {SQL_SLOT, NULL, servers.answer},
    {"origin_progress($1", NULL, servers.answer},
    {"pg_temp.layout(", NULL, servers.answer},
    {"pg_temp.mark_stale(", NULL, servers.answer},
    {"pg_temp.namesakes(", NULL, ""},
    {"execute s", SQL_AS_IS, ""},
    {"=copy t from stdin", SQL_AS_IS, ""},
    {"rows 3", SQL_AS_IS, ""},
    {"=rollback", SQL_AS_IS, ""},
    {"=deallocate all", "forget", ""},
    {"table f.secret", NULL, "SECRET"},
    {"begin_replay", NULL, "DDL"},
    {"=DDL", SQL_AS_IS, ""},
    {"set local role none", "own role", ""},
    /* Rounds. */
    {SQL_POLL, NULL, "100:200:150|4096"},
    {SQL_IS_DUE, NULL, "f|f"},
    {MARKER, "marker", ""},
    {"write pagefs.gaps", "gaps", ""},
    {SQL_LIST_SEQUENCES, NULL, "READ SEQUENCES"},
    {SQL_SEQUENCES, NULL, "first"},
    {"set_sequences", "sequences", ""},
    /* Comparisons. */
    {SQL_PLAN, NULL, "f|f"},
    {"pg_export_snapshot", NULL, "exported"},
    {"select format('-N", NULL, "-Nhidden;-Tsecret"},
    {"=truncate pg_temp.their_objects", "their objects", ""},
    {"=truncate pg_temp.our_objects", "our objects", ""},
    {"truncate pg_temp.", NULL, ""},
    {"truncate ", SQL_AS_IS, ""},
    {"page('migration')", NULL, servers.answer},
    {"call pg_temp.open_window", "open", ""},
    {"call pg_temp.follow_names", "names", ""},
    {"call pg_temp.converge", SQL_AS_IS, ""},
    {"call pg_temp.note_gaps", "compare", ""},
    {"call pg_temp.close_window", "close", ""},
    {"pg_temp.begin_copy", NULL, "LOCK|READ|WRITE|END"},
    {"=LOCK", NULL, "t"},
    {"END; call pg_temp.end_copy", "copied", ""},
    {"pg_temp.postpone_copy", "postpone", ""},
    /* The slot. */
    {"pg_drop_replication_slot(slot_name)", "drop slot", ""},
    {"select format('drop publication", NULL, "UNPUBLISH"},
    {"UNPUBLISH", "drop publication", ""},
    {"pg_create_logical_replication_slot", "create slot", ""},
    {"create publication", "create publication", ""},
    {"alter publication", "publication", ""},
    {"pg_copy_logical_replication_slot", "copy slot", ""},
    {"pg_temp.note(srrelid", "adopt tables", ""},
    {"drop subscription", "drop subscription", ""},
    {"forget_source", "lost", ""},
    {"\"copying\"", "copying", ""},
    {0},
};

/* --- the source ------------------------------------------------------------------------------- */

static bool is_commit(const struct sql_message *m)
{
    return m->lsn > 1 && m->data;
}

static bool is_message(const struct sql_message *m)
{
    return m && (m->lsn || m->data || m->quiet_ms);
}

static void start_stream(void)
{
    sql_mock.stream = fx.slot;
    for (const struct sql_message *m = fx.slot; is_message(m); m++)
        if (is_commit(m) && m->lsn <= fx.confirmed)
            sql_mock.stream = m + 1;
}

static void confirm(pfs_lsn lsn)
{
    assert(lsn >= fx.confirmed);
    assert(lsn <= fx.stored);
    for (const struct sql_message *m = fx.slot; is_message(m); m++)
        assert(!is_commit(m) || m->lsn > lsn || m->lsn <= servers.durable);
    fx.confirmed = lsn;
}

static void play_source(const char *sql)
{
    unsigned lsn;

    if (strstr(sql, "START_REPLICATION"))
        start_stream();
    if (sscanf(sql, "confirm 0/%x", &lsn) == 1)
        confirm(lsn);
    if (strstr(sql, SQL_SLOT))
        sprintf(servers.answer, "%d|t|%u|%s|1", SOURCE_END, (unsigned)fx.confirmed,
                fx.has_pgoutput ? "t" : "f");
}

/* --- the follower ----------------------------------------------------------------------------- */

static void commit(void)
{
    assert(fx.is_stamped);
    fx.origin = servers.stamp;
    if (strcmp(servers.time, servers.last_time) != 0)
        fx.times = pfs_path("%s %s", fx.times.s, servers.time);
    strcpy(servers.last_time, servers.time);
}

static void play_origin(const char *sql)
{
    const char *stamp = strstr(sql, "xact_setup("), *witness = strstr(sql, "'/");
    const bool commits = strcmp(sql, "commit") == 0 || strcmp(sql, "commit and chain") == 0;
    unsigned lsn, before;

    if (strstr(sql, "origin_session_setup") || strstr(sql, "origin_session_reset")) {
        assert(fx.is_stamped == (strstr(sql, "_reset") != NULL));
        fx.is_stamped = !fx.is_stamped;
    }
    if (stamp && sscanf(stamp, "xact_setup('0/%x', '%63[^']", &lsn, servers.time) == 2)
        servers.stamp = lsn;
    if (witness && sscanf(witness, "'/%x','0/%x','%63[^']", &before, &lsn, servers.time) == 3) {
        assert(before == fx.origin);
        servers.stamp = lsn;
    }
    if (commits || strstr(sql, MARKER))
        commit();
    if (commits)
        sql_mock_note("commit %x", (unsigned)fx.origin);
    if (sscanf(sql, "select pg_replication_origin_advance($1, $2) [f,0/%x", &lsn) == 1) {
        fx.origin = lsn;
        sql_mock_note("origin %x", lsn);
    }
    if (strstr(sql, "session_progress(true)") || strstr(sql, "origin_progress($1, true)"))
        servers.durable = fx.origin;
    if (strstr(sql, "origin_progress($1"))
        sprintf(servers.answer, "%u", (unsigned)fx.origin);
}

/* A table's OID is its place in the list, from 1. */
static void play_ledger(const char *sql)
{
    for (unsigned i = 0; i < sizeof(tables) / sizeof(*tables); i++) {
        const struct table *t = &tables[i];

        if (strstr(sql, "pg_temp.layout(") && strstr(sql, pfs_path("[public,%s,", t->name).s))
            sprintf(servers.answer, "%u|%s|%s|%s|%s|id|id|int|%s|f|f|f", i + 1, t->name,
                    servers.is_stale[i] ? "skip" : t->treatment, t->snapshot,
                    *t->equals ? "f" : "t", t->equals);
        if (strstr(sql, "pg_temp.mark_stale(") && strstr(sql, pfs_path("[%u,", i + 1).s)) {
            servers.is_stale[i] = true;
            strcpy(servers.answer, t->name);
            sql_mock_note("stale %s", t->name);
        }
    }
}

static void play_schema(const char *sql)
{
    if (strstr(sql, "call pg_temp.follow_names") && !fx.is_stamped)
        sql_mock_note("unstamped");
    if (strstr(sql, "call pg_temp.converge") && fx.n_migrations > 0) {
        fx.n_migrations--;
        servers.migration++;
    }
    if (strstr(sql, "page('migration')"))
        sprintf(servers.answer, "%u", servers.migration);
}

static void play(const char *sql)
{
    if (strchr(sql, '\n')) /* a whole file of SQL */
        return;
    play_source(sql);
    play_origin(sql);
    play_ledger(sql);
    play_schema(sql);
}

/* --- files and programs ----------------------------------------------------------------------- */

WRAP(int, pfs_pg_replace_as_owner, const struct pfs_pg_cluster *c, const char *name,
     const char *text)
{
    unsigned lsn;

    assert(c && text);
    if (strcmp(name, PFS_PG_POSITION_FILE) == 0 && sscanf(text, "%*u %x", &lsn) == 1)
        servers.written = lsn;
    return sql_mock_act("write %s", name);
}

WRAP(int, pfs_pg_replace_durably_as_owner, const struct pfs_pg_cluster *c, const char *name,
     const char *text)
{
    const int err = __wrap_pfs_pg_replace_as_owner(c, name, text);

    if (err)
        return err;
    if (sql_mock_act("sync %s", name))
        return pfs_fail_errno(EIO, "syncing %s", name);
    fx.stored = servers.written;
    return 0;
}

WRAP(int, pfs_pg_read_as_owner, const char *dir, const char *name, FILE **out)
{
    assert(dir && name && out);
    return PFS_ENOENT;
}

WRAP(int, pfs_pg_append_as_owner, const struct pfs_pg_cluster *c, const char *name,
     const char *text)
{
    char table[64], why[128];

    assert(c);
    if (sscanf(text, "r\t%63[^\t]\t%127[^\n]", table, why) == 2)
        sql_mock_note("gap %s (%s)", table, why);
    return sql_mock_act("add to %s", name);
}

WRAP(int, pfs_pg_owner_start, const struct pfs_pg_cluster *c, const char *variable,
     struct pfs_child *child)
{
    struct pfs_path line = {""};

    assert(c && variable);
    for (const char *const *arg = child->args; *arg; arg++)
        line = pfs_path("%s %s", line.s, *arg);
    servers.dump_ends_ms = sql_mock.now_ms + fx.dump_ms;
    return sql_mock_act("run%s", line.s);
}

WRAP(bool, pfs_child_has_ended, pid_t pid)
{
    (void)pid;
    return sql_mock.now_ms >= servers.dump_ends_ms;
}

WRAP(int, pfs_child_wait, struct pfs_child *child)
{
    const int err = sql_mock_act("wait for pg_dump");

    child->status = fx.dump_fails;
    child->err_text = err ? NULL : strdup("pg_dump: error");
    return err;
}

WRAP(int, pfs_pg_schema_decode, FILE *archive, struct pfs_pg_schema *out)
{
    assert(archive);
    *out = (struct pfs_pg_schema){.n = 2, .objects = calloc(2, sizeof(*out->objects))};
    for (int i = 0; i < 2; i++)
        out->objects[i] = (struct pfs_pg_object){.kind = strdup(i ? "INDEX" : "TABLE"),
                                                 .schema = strdup("public"),
                                                 .name = strdup("t"),
                                                 .create = strdup("c"),
                                                 .drop = strdup("d"),
                                                 .owner = strdup("o"),
                                                 .before_data = i == 0};
    return sql_mock_act("decode the dump");
}

/* --- the subscriber --------------------------------------------------------------------------- */

static void tick(void *ctx)
{
    assert(ctx == &fx);
    fx.n_ticks++;
}

int subscriber_teardown(void **state)
{
    (void)state;
    pfs_subscriber_close(&fx.s);
    pfs_pg_sql_close(&fx.source);
    return sql_mock.n_sessions == 0 ? 0 : -1;
}

int subscriber_begin(const struct sql_message *slot, size_t fails_at)
{
    static const struct pfs_pg_cluster cluster = {.bindir = "bin", .user = "postgres"};
    int err = subscriber_teardown(NULL);

    assert(!err);
    static const struct pfs_consent consent = {.names = "publication", .given = "publication"};

    fx = (struct subscriber_fixture){
        .scope = {&cluster, "source", "f", "", "", tick, &fx, false, &consent},
        .slot = slot,
        .confirmed = 0x100,
        .origin = 0x100};
    servers = (struct servers){.durable = fx.origin};
    sql_mock_begin(rules, play);
    sql_mock.fails_at = fails_at;
    err = pfs_pg_sql_open(&cluster, fx.scope.source, &fx.source);
    if (!err)
        err = pfs_subscriber_open(&fx.scope, fx.source, "follower", "5432", &fx.s);
    sql_mock_trace();
    return err;
}

static void shorten(char *trace, const char *part, const char *word)
{
    for (char *at; (at = strstr(trace, part));) {
        memmove(at + strlen(word), at + strlen(part), strlen(at + strlen(part)) + 1);
        memcpy(at, word, strlen(word));
    }
}

/* Leave only the tables' names in their quotes. */
static struct pfs_path name_skipped(const char *messages)
{
    struct pfs_path out = {"skipped "};

    for (const char *at = messages; (at = strstr(at, " 6 public.")); at++) {
        const char *name = at + strlen(" 6 public.");

        out =
            pfs_path("%s'%.*s", out.s, (int)strcspn(name, ",") + (strchr(name, ',') != NULL), name);
    }
    return out;
}

/* Stamps are left out, since the commits show them. */
static struct pfs_path name_statements(const char *trace)
{
    struct pfs_path out = {""};

    for (const char *item = trace; *item; item += strspn(item, ", ")) {
        const int len =
            (int)(strstr(item, ", ") ? (size_t)(strstr(item, ", ") - item) : strlen(item));
        struct pfs_path shown = pfs_path("%.*s", len, item);
        char value[128];

        if (sscanf(item, "execute s%*u('%63[0-9]'", value) == 1)
            shown = pfs_path("row %s", value);
        else if (sscanf(item, "execute s%*u(array[%127[^]]", value) == 1)
            shown = name_skipped(value);
        else if (strncmp(item, "execute s", strlen("execute s")) == 0)
            shown.s[0] = '\0';
        out = pfs_path("%s%s%s", out.s, *out.s && *shown.s ? ", " : "", shown.s);
        item += len;
    }
    return out;
}

struct pfs_path subscriber_trace(void)
{
    struct pfs_path trace = name_statements(sql_mock_trace().s);

    shorten(trace.s, "marker, gaps, marker", "publish");
    shorten(trace.s, "call pg_temp.", "");
    shorten(trace.s, "confirm 0/", "confirm ");
    return trace;
}

void subscriber_begin_round(const struct sql_message *slot)
{
    assert_int_equal(subscriber_begin(slot, 0), 0);
    assert_int_equal(pfs_subscriber_refresh_view(fx.s, fx.source), 0);
    pfs_subscriber_set_time(fx.s, 0);
    subscriber_trace();
}

int subscriber_apply(enum pfs_apply_mode mode)
{
    return pfs_subscriber_apply(fx.s, mode, SOURCE_END);
}

void subscriber_expect_all(const struct apply_case *cases, size_t n)
{
    for (const struct apply_case *c = cases; c < cases + n; c++) {
        subscriber_begin_round(c->slot);
        if (c->origin)
            fx.origin = c->origin;
        if (c->match)
            sql_mock_answer_once(c->match, c->answer);
        const int result = subscriber_apply(c->mode);
        const struct pfs_path trace = subscriber_trace();

        if (result != c->result ||
            strcmp(trace.s, pfs_path("start%s%s", *c->trace ? ", " : "", c->trace).s) != 0)
            fail_msg("%s: %d after: %s", c->name, result, trace.s);
        assert_true(!fx.is_stamped || (result < 0 && result != PFS_EAGAIN));
    }
}
