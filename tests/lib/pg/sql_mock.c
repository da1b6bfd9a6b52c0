#include "tests/lib/pg/sql_mock.h"

#include <assert.h>
#include <poll.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>

#include "base/beneath.h"
#include "base/json_fields.h"

#define OVERRIDES_MAX 16
#define STEPS_MAX     5000 /* more means an endless loop */
#define WAIT_MS       100  /* for a message that doesn't come */

struct session {
    json_t *rows;
    char state[8];
    size_t n_succeeded;
    char *message;
    void (*tick)(void *ctx);
    void *ctx;
    int ends[2];
};

struct sql_mock sql_mock;

static struct script {
    const struct sql_rule *rules;
    void (*hook)(const char *statement);
    struct override {
        const char *match, *answer; /* match NULL: it is used up */
        bool is_once;
    } overrides[OVERRIDES_MAX];
    size_t n_overrides, n_steps;
    struct pfs_path trace;
} script;

static struct session *mock_of(const struct pfs_pg_session *s)
{
    return (struct session *)s;
}

/* --- the script ------------------------------------------------------------------------------- */

void sql_mock_begin(const struct sql_rule *rules, void (*hook)(const char *statement))
{
    json_decref(sql_mock.statements);
    sql_mock = (struct sql_mock){.now_ms = 1000000, .statements = json_array()};
    script = (struct script){.rules = rules, .hook = hook};
}

static void add_override(struct override o)
{
    assert(script.n_overrides < OVERRIDES_MAX);
    script.overrides[script.n_overrides++] = o;
}

void sql_mock_answer(const char *match, const char *answer)
{
    add_override((struct override){match, answer, false});
}

void sql_mock_answer_once(const char *match, const char *answer)
{
    add_override((struct override){match, answer, true});
}

bool sql_mock_matches(const char *statement, const char *match)
{
    return *match == '=' ? strcmp(statement, match + 1) == 0 : strstr(statement, match) != NULL;
}

size_t sql_mock_count(const char *match)
{
    size_t n = 0;

    for (size_t i = 0; i < json_array_size(sql_mock.statements); i++)
        n += sql_mock_matches(json_string_value(json_array_get(sql_mock.statements, i)), match);
    return n;
}

void sql_mock_note(const char *fmt, ...)
{
    char item[256];
    va_list args;

    va_start(args, fmt);
    vsnprintf(item, sizeof(item), fmt, args);
    va_end(args);
    if (strlen(script.trace.s) + sizeof(item) + 2 < sizeof(script.trace.s))
        strcat(strcat(script.trace.s, *script.trace.s ? ", " : ""), item);
}

struct pfs_path sql_mock_trace(void)
{
    const struct pfs_path trace = script.trace;

    script.trace.s[0] = '\0';
    return trace;
}

static const char *answer_to(const char *statement, const char *usual)
{
    for (size_t i = 0; i < script.n_overrides; i++) {
        struct override *o = &script.overrides[i];

        if (!o->match || !sql_mock_matches(statement, o->match))
            continue;
        usual = o->answer;
        if (o->is_once) {
            o->match = NULL;
            break;
        }
    }
    return usual ? usual : "";
}

/* --- statements ------------------------------------------------------------------------------- */

static int set_result(struct session *s, const char *answer)
{
    char *copy = strdup(answer), *rest = *answer && *answer != '!' ? copy : NULL;

    json_decref(s->rows);
    s->rows = json_array();
    while (rest) {
        json_t *row = json_array();

        for (char *values = strsep(&rest, ";"); values;)
            json_array_append_new(row, json_string_nocheck(strsep(&values, "|")));
        json_array_append_new(s->rows, row);
    }
    free(copy);
    PFS_SET_TEXT(s->state, *answer == '!' ? answer + 1 : "");
    return *answer == '!' ? pfs_fail(PFS_EIO, "the statement has failed") : 0;
}

static void take_step(void)
{
    script.n_steps++;
    assert(script.n_steps < STEPS_MAX);
}

static int run_one(struct session *s, const char *text)
{
    json_t *kept = json_string_nocheck(text); /* it may be a part of the last result */
    const char *statement = json_string_value(kept), *answer;
    const struct sql_rule *rule = script.rules;

    take_step();
    json_array_append_new(sql_mock.statements, kept);
    if (json_array_size(sql_mock.statements) == sql_mock.fails_at)
        return set_result(s, "!");
    while (rule->match && !sql_mock_matches(statement, rule->match))
        rule++;
    if (rule->label)
        sql_mock_note("%s", strcmp(rule->label, SQL_AS_IS) == 0 ? statement : rule->label);
    if (sql_mock.slow && sql_mock_matches(statement, sql_mock.slow))
        sql_mock.now_ms += sql_mock.slow_ms;
    answer = answer_to(statement, rule->answer);
    if (*answer != '!' && script.hook)
        script.hook(statement);
    return set_result(s, answer);
}

static int run(struct session *s, const char *text)
{
    if (*text != ';')
        return run_one(s, text);
    char *copy = strdup(text + 1), *rest = copy;
    int err = 0;

    for (s->n_succeeded = 0; rest && !(err = run_one(s, strsep(&rest, ";")));)
        s->n_succeeded++;
    if (!err && strstr(text, "from stdin")) /* it has only begun */
        s->n_succeeded--;
    free(copy);
    sql_mock.n_batches++;
    if (s->n_succeeded > sql_mock.largest_batch)
        sql_mock.largest_batch = s->n_succeeded;
    return err;
}

static int run_formatted(struct session *s, const char *fmt, va_list args)
{
    char *text;
    const int err = vasprintf(&text, fmt, args) < 0 ? (abort(), 0) : run(s, text);

    free(text);
    return err;
}

int sql_mock_act(const char *fmt, ...)
{
    struct session none = {0};
    va_list args;

    va_start(args, fmt);
    const int err = run_formatted(&none, fmt, args);
    va_end(args);
    json_decref(none.rows);
    return err;
}

WRAP(int, pfs_pg_sql_runf, struct pfs_pg_session *s, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    const int err = run_formatted(mock_of(s), fmt, args);
    va_end(args);
    return err;
}

WRAP(int, pfs_pg_sql_run, struct pfs_pg_session *s, const char *sql, unsigned n,
     const char *const *args)
{
    struct pfs_path list = {""};

    if (n == 0)
        return run(mock_of(s), sql);
    for (unsigned i = 0; i < n; i++)
        list = pfs_path("%s,%.200s", list.s, args[i] ? args[i] : "null");
    return __wrap_pfs_pg_sql_runf(s, "%s [%s]", sql, list.s + 1);
}

WRAP(int, pfs_pg_sql, struct pfs_pg_session *s, const char *sql, const char *arg, char *value,
     size_t size)
{
    const int err = __wrap_pfs_pg_sql_run(s, sql, arg != NULL, &arg);

    if (size)
        pfs_set_text(value, size, pfs_pg_kept(mock_of(s)->rows, 0, 0));
    return err;
}

WRAP(int, pfs_pg_sql_run_one, struct pfs_pg_session *s, const char *sql)
{
    return run_one(mock_of(s), sql);
}

WRAP(int, pfs_pg_sql_copy, struct pfs_pg_session *from, struct pfs_pg_session *to, const char *sql)
{
    assert(from != to);
    return run_one(mock_of(to), sql);
}

WRAP(int, pfs_pg_sql_put_rows, struct pfs_pg_session *s, const void *rows, size_t len_bytes,
     bool are_last)
{
    assert(are_last);
    return __wrap_pfs_pg_sql_runf(s, "rows %.*s", (int)len_bytes, (const char *)rows);
}

WRAP(void, pfs_pg_sql_send, struct pfs_pg_session *s, const char *sql)
{
    assert(s && sql);
    sql_mock_note("guard");
}

WRAP(bool, pfs_pg_sql_is_busy, struct pfs_pg_session *s)
{
    return s && !sql_mock.is_idle;
}

WRAP(void, pfs_pg_sql_cancel, struct pfs_pg_session *s)
{
    assert(s);
    sql_mock_note("cancel");
}

/* --- results ---------------------------------------------------------------------------------- */

WRAP(int, pfs_pg_sql_rows, const struct pfs_pg_session *s)
{
    return (int)json_array_size(mock_of(s)->rows);
}

WRAP(const char *, pfs_pg_sql_value, const struct pfs_pg_session *s, int row, int column)
{
    return pfs_pg_kept(mock_of(s)->rows, (size_t)row, (size_t)column);
}

WRAP(const char *, pfs_pg_sql_nullable, const struct pfs_pg_session *s, int row, int column)
{
    return __wrap_pfs_pg_sql_value(s, row, column);
}

WRAP(json_t *, pfs_pg_sql_keep, const struct pfs_pg_session *s)
{
    return json_incref(mock_of(s)->rows);
}

WRAP(const char *, pfs_pg_sql_state, const struct pfs_pg_session *s)
{
    return mock_of(s)->state;
}

WRAP(size_t, pfs_pg_sql_succeeded, const struct pfs_pg_session *s)
{
    return mock_of(s)->n_succeeded;
}

/* --- sessions --------------------------------------------------------------------------------- */

WRAP(int, pfs_pg_sql_open, const struct pfs_pg_cluster *c, const char *conninfo,
     struct pfs_pg_session **out)
{
    const int err = sql_mock_act("connect %s", conninfo);
    struct session *s = err ? NULL : calloc(1, sizeof(*s));

    (void)c;
    if (s && socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, s->ends) != 0)
        abort();
    sql_mock.n_sessions += !err;
    *out = (struct pfs_pg_session *)s;
    return err;
}

WRAP(int, pfs_pg_sql_open_as, const struct pfs_pg_cluster *c, const char *dir, const char *port,
     const char *role, const char *password, const char *database, struct pfs_pg_session **out)
{
    assert(port && role && !password && database);
    return __wrap_pfs_pg_sql_open(c, dir, out);
}

WRAP(void, pfs_pg_sql_close, struct pfs_pg_session **session)
{
    struct session *s = mock_of(*session);

    if (!s)
        return;
    sql_mock.n_sessions--;
    pfs_close_quietly(s->ends[0]);
    pfs_close_quietly(s->ends[1]);
    json_decref(s->rows);
    free(s->message);
    free(s);
    *session = NULL;
}

WRAP(const char *, pfs_pg_sql_database, const struct pfs_pg_session *s)
{
    assert(s);
    return "shop";
}

WRAP(int, pfs_pg_sql_version, const struct pfs_pg_session *s)
{
    assert(s);
    return 13;
}

WRAP(int, pfs_pg_conninfo_of, struct pfs_pg_session *s, const char *dir, struct pfs_path *out)
{
    assert(s && !dir);
    *out = pfs_path("local");
    return sql_mock_act("describe the connection");
}

WRAP(int, pfs_pg_sql_socket, const struct pfs_pg_session *s)
{
    return mock_of(s)->ends[0];
}

int sql_mock_peer(struct pfs_pg_session *s)
{
    return mock_of(s)->ends[1];
}

WRAP(void, pfs_pg_sql_on_wait, struct pfs_pg_session *s, void (*tick)(void *ctx), void *ctx)
{
    mock_of(s)->tick = tick;
    mock_of(s)->ctx = ctx;
}

void sql_mock_tick(struct pfs_pg_session *s)
{
    mock_of(s)->tick(mock_of(s)->ctx);
}

/* --- streams and time ------------------------------------------------------------------------- */

WRAP(int, pfs_pg_sql_receive, struct pfs_pg_session *session, bool waits,
     struct pfs_pg_wal_message *out)
{
    const struct sql_message *m = sql_mock.stream;
    struct session *s = mock_of(session);

    take_step();
    if (!m || (!m->lsn && !m->data && !m->quiet_ms)) {
        sql_mock.now_ms += waits ? WAIT_MS : 0;
        return 0;
    }
    sql_mock.stream++;
    sql_mock.now_ms += m->quiet_ms ? m->quiet_ms : sql_mock.message_ms;
    if (!m->lsn)
        return m->data ? set_result(s, m->data) : 0;
    *out = (struct pfs_pg_wal_message){.lsn = m->lsn};
    if (m->data) {
        out->len_bytes = m->len_bytes ? m->len_bytes : strlen(m->data);
        free(s->message);
        s->message = calloc(1, out->len_bytes + 1);
        out->data = memcpy(s->message, m->data, out->len_bytes);
    }
    return 1;
}

WRAP(int, pfs_pg_sql_confirm, struct pfs_pg_session *s, pfs_lsn lsn)
{
    return __wrap_pfs_pg_sql_runf(s, "confirm %s", pfs_lsn_print(lsn).s);
}

WRAP(int, clock_gettime, clockid_t id, struct timespec *out)
{
    if (id != CLOCK_MONOTONIC)
        return __real_clock_gettime(id, out);
    out->tv_sec = (time_t)(sql_mock.now_ms / 1000);
    out->tv_nsec = (long)(sql_mock.now_ms % 1000 * 1000000);
    return 0;
}

WRAP(int, poll, struct pollfd *fds, nfds_t n, int timeout_ms)
{
    if (n > 0)
        return __real_poll(fds, n, timeout_ms);
    take_step();
    sql_mock.now_ms += (uint64_t)timeout_ms;
    return 0;
}
