/* Proxies one connection of a rehearsed migration. It forwards requests one statement at a time, so
 * that the observer (link_observer.c) can read each statement's locks before they are released.
 * "Message Flow" in Postgres' manual has the rules.
 *
 * 1. After Execute, the server commits only at Sync. So a client's Sync waits for the observer.
 * 2. A Query outside a transaction block would commit at once. If the protocol matters to its
 *    statement, it is sent within a block of ours. Any other is sent as Parse, Bind, Describe and
 *    Execute, which need no block, so CONCURRENTLY and COMMIT in a routine still work.
 * 3. A Query with several statements is sent piece by piece, within a block of ours wherever the
 *    server would have had an implicit one. First the server checks the syntax of the whole.
 * 4. The client gets ReadyForQuery only when the observer is done.
 *
 * For example, with a star where the observer reads the locks:
 *
 *     the client sends               the server gets
 *     Parse, Bind, Execute, Sync     Parse, Bind, Execute, Flush * Sync
 *     Query "A"                      Parse "A", Bind, Describe, Execute, Flush * Sync
 *     Query "A; B"                   Query "begin", Query "A" * Query "B" * Query "commit" */
#include <assert.h>
#include <stdlib.h>

#include "apps/rehearse/migration_session.h"
#include "apps/rehearse/name_map.h"
#include "pg/sql/sql_raw.h"
#include "pg/wire/message_build.h"
#include "pg/wire/message_decode.h"

#define UNNAMED "" /* statement or portal */

struct prepared {
    enum pfs_statement_kind kind;
    struct pfs_statement_texts texts; /* they point into `bytes` */
    char bytes[];
};

/* The text of a Query, or of a piece of it. */
struct query_text {
    char *sent;    /* as the client has sent it */
    char *lexable; /* see pfs_statement_lexable() */
};

/* What the client has prepared and bound. Each value is a struct prepared. */
struct client_names {
    struct pfs_name_map statements, portals;
};

/* --- telling the observer --------------------------------------------------------------------- */

/* Returns the texts, which point into `buffers`. Hiding values mustn't change the verdict. */
static struct pfs_statement_texts texts_of(const struct pfs_migration_session *s, const char *sql,
                                           struct pfs_path buffers[2])
{
    buffers[0] = pfs_statement_shown(sql, s->escapes, false);
    buffers[1] = pfs_statement_shown(sql, s->escapes, s->r->config->hides_values);
    return (struct pfs_statement_texts){buffers[0].s, buffers[1].s};
}

static void begin_statement(struct pfs_migration_session *s, struct pfs_statement_texts texts,
                            enum pfs_statement_kind kind)
{
    *s->tag = '\0';
    s->unexecuted.sql = NULL;
    pfs_link_observer_begin(s->observer, texts, kind);
}

static void end_statement(struct pfs_migration_session *s)
{
    if (pfs_migration_is_ok(s))
        pfs_link_observer_end(s->observer, s->tag);
}

/* After ReadyForQuery. Returns whether all has succeeded since the last call. */
static bool end_cycle(struct pfs_migration_session *s)
{
    const bool succeeded = pfs_migration_is_ok(s);

    assert(s->is_synced || s->is_over);
    s->has_failed = false;
    s->unexecuted.sql = NULL;
    if (!s->is_over)
        pfs_link_observer_ready(s->observer, s->status);
    return succeeded;
}

/* Rule 4. A client must not take a lost server for a success. */
static void send_ready(struct pfs_migration_session *s)
{
    if (!s->is_over)
        pfs_pg_send_ready_for_query(&s->link->client, s->status);
}

/* --- Query ------------------------------------------------------------------------------------ */

static void run_own(struct pfs_migration_session *s, const char *sql)
{
    pfs_pg_send_query(&s->link->server, sql);
    pfs_migration_await_ready(s, PFS_FROM_REHEARSAL);
}

/* Returns whether it has succeeded. */
static bool run_statement(struct pfs_migration_session *s, struct query_text text,
                          enum pfs_request_origin origin)
{
    struct pfs_pg_end *server = &s->link->server;
    const char *sql = text.lexable;
    struct pfs_path buffers[2];

    pfs_link_observer_read(s->observer, sql, s->escapes);
    begin_statement(s, texts_of(s, sql, buffers), pfs_statement_kind(sql, s->escapes));
    if (origin == PFS_FROM_SPLIT_QUERY && s->status == PFS_PG_STATUS_IDLE) {
        /* Rule 2. Describe gives the RowDescription that a Query would have given. */
        pfs_pg_send_parse(server, UNNAMED, text.sent);
        pfs_pg_send_bind(server, UNNAMED, UNNAMED);
        pfs_pg_send_close(server, PFS_PG_TARGET_STATEMENT, UNNAMED); /* a Query leaves none */
        pfs_pg_send_describe(server, PFS_PG_TARGET_PORTAL, UNNAMED);
        pfs_pg_send_execute(server, UNNAMED);
        pfs_pg_send_flush(server);
        pfs_migration_await_executed(s, origin);
    } else {
        pfs_pg_send_query(server, text.sent);
        pfs_migration_await_ready(s, origin);
    }
    end_statement(s);
    if (!s->is_synced) {
        pfs_pg_send_sync(server);
        pfs_migration_await_ready(s, origin);
    }
    return end_cycle(s);
}

/* Rule 3. *in_own_block: the open block is ours, and stands for an implicit one. */
static bool run_piece(struct pfs_migration_session *s, struct query_text text, bool *in_own_block)
{
    const enum pfs_statement_kind kind = pfs_statement_kind(text.lexable, s->escapes);
    bool succeeded;

    if (s->status == PFS_PG_STATUS_IDLE && kind < PFS_STATEMENT_BEGIN) {
        run_own(s, "begin");
        *in_own_block = true;
    }
    /* In an implicit block these fail, and roll it back. Outside any, they give the same error. */
    if (*in_own_block && (kind == PFS_STATEMENT_SAVEPOINT || kind == PFS_STATEMENT_CHAIN))
        run_own(s, "rollback");
    /* BEGIN takes over an implicit block, without the warning that one is in progress. */
    s->drops_notices = *in_own_block && kind == PFS_STATEMENT_BEGIN;
    succeeded = run_statement(s, text, PFS_FROM_SPLIT_QUERY);
    s->drops_notices = false;
    if (s->status == PFS_PG_STATUS_IDLE || (succeeded && kind == PFS_STATEMENT_BEGIN))
        *in_own_block = false;
    return succeeded;
}

static void send_held_tag(struct pfs_migration_session *s)
{
    if (*s->tag)
        pfs_pg_send_command_complete(&s->link->client, s->tag);
    *s->tag = '\0';
}

static bool run_pieces(struct pfs_migration_session *s, struct query_text text)
{
    const bool escapes = s->escapes;
    bool succeeded = true, in_own_block = false;

    *s->tag = '\0';
    for (size_t len; succeeded && (len = pfs_statement_len(text.lexable, escapes)) > 0;) {
        const char following = text.sent[len]; /* it begins a character, so both texts have it */

        send_held_tag(s);
        text.sent[len] = text.lexable[len] = '\0';
        /* The server would have parsed the whole Query with the setting that it had at first. */
        if (s->escapes != escapes && strchr(text.lexable, '\\'))
            pfs_rehearsal_give_up(s->r, "a query changes standard_conforming_strings, and then has "
                                        "a backslash; send the SET by itself");
        succeeded = run_piece(s, text, &in_own_block);
        text.sent[len] = text.lexable[len] = following;
        text.sent += len;
        text.lexable += len;
    }
    if (!in_own_block)
        return succeeded;
    run_own(s, succeeded ? "commit" : "rollback");
    return end_cycle(s) && succeeded;
}

static bool run_several(struct pfs_migration_session *s, struct query_text text)
{
    const bool can_parse = pfs_migration_can_parse(s, text.sent);

    if (!end_cycle(s))
        return false;
    if (can_parse)
        return run_pieces(s, text);
    /* The server runs none of it, and gives the client its own error. */
    if (run_statement(s, text, PFS_FROM_CLIENT))
        pfs_rehearsal_give_up(s->r, "the server has run a query that it couldn't parse before");
    return false;
}

/* Returns whether the client is still owed the last CommandComplete. */
static bool run_split(struct pfs_migration_session *s, struct query_text text)
{
    const char *rest = text.lexable + pfs_statement_len(text.lexable, s->escapes);

    if (pfs_statement_len(rest, s->escapes) > 0)
        return run_several(s, text);
    if (pfs_statement_needs_query(text.lexable, s->escapes))
        return run_pieces(s, text);
    return run_statement(s, text, PFS_FROM_SPLIT_QUERY);
}

static void run_query(struct pfs_migration_session *s, const struct pfs_pg_message *m)
{
    const char *sql = pfs_pg_decode_query(m); /* a COPY overwrites the message */
    const struct query_text text = {strdup(sql), pfs_statement_lexable(sql, s->encoding)};

    if (!text.sent || !text.lexable)
        s->is_over = true;
    else if (!s->is_synced) /* before the extended protocol's Sync, it can only be sent as it is */
        (void)run_statement(s, text, PFS_FROM_CLIENT);
    else if (run_split(s, text))
        send_held_tag(s);
    free(text.sent);
    free(text.lexable);
    send_ready(s);
}

/* --- the extended protocol -------------------------------------------------------------------- */

/* Returns the map's copy of the texts. */
static struct pfs_statement_texts remember(struct pfs_migration_session *s,
                                           struct pfs_name_map *map, const char *name,
                                           struct pfs_statement_texts texts,
                                           enum pfs_statement_kind kind)
{
    const size_t sql_size = strlen(texts.sql) + 1;
    struct prepared *p =
        pfs_name_map_put(map, name, sizeof(*p) + sql_size + strlen(texts.shown) + 1);

    if (!p) {
        pfs_rehearsal_give_up(s->r, "out of memory");
        return (struct pfs_statement_texts){0};
    }
    p->kind = kind;
    p->texts.sql = strcpy(p->bytes, texts.sql);
    p->texts.shown = strcpy(p->bytes + sql_size, texts.shown);
    return p->texts;
}

static void note_parse(struct pfs_migration_session *s, struct client_names *names,
                       struct pfs_pg_parse m)
{
    char *sql = pfs_statement_lexable(m.sql, s->encoding);
    struct pfs_path buffers[2];

    if (!sql) {
        pfs_rehearsal_give_up(s->r, "out of memory");
        return;
    }
    const enum pfs_statement_kind kind = pfs_statement_kind(sql, s->escapes);

    pfs_link_observer_read(s->observer, sql, s->escapes);
    s->unexecuted = remember(s, &names->statements, m.statement, texts_of(s, sql, buffers), kind);
    free(sql);
}

static void note_bind(struct pfs_migration_session *s, struct client_names *names,
                      struct pfs_pg_bind m)
{
    const struct prepared *p = pfs_name_map_get(&names->statements, m.statement);

    s->unexecuted.sql = NULL;
    if (p)
        s->unexecuted = remember(s, &names->portals, m.portal, p->texts, p->kind);
    else
        pfs_name_map_remove(&names->portals, m.portal);
}

static void note_close(struct pfs_migration_session *s, struct client_names *names,
                       struct pfs_pg_close m)
{
    const bool is_statement = m.kind == PFS_PG_TARGET_STATEMENT;

    if (!m.name)
        return;
    s->unexecuted.sql = NULL;
    pfs_name_map_remove(is_statement ? &names->statements : &names->portals, m.name);
}

/* Rule 1. p is NULL if the portal comes from SQL's DECLARE or PREPARE. */
static void run_execute(struct pfs_migration_session *s, const struct prepared *p)
{
    const struct pfs_statement_texts unknown = {"EXECUTE", "EXECUTE"};

    begin_statement(s, p ? p->texts : unknown, p ? p->kind : PFS_STATEMENT_PLAIN);
    pfs_pg_send_flush(&s->link->server);
    pfs_migration_await_executed(s, PFS_FROM_CLIENT);
    end_statement(s);
}

/* --- the link --------------------------------------------------------------------------------- */

static void expect_answer(struct pfs_migration_session *s)
{
    s->is_synced = false;
    s->n_unanswered++;
}

/* Follow up on a request that was queued for the server. */
static void track_request(struct pfs_migration_session *s, struct client_names *names,
                          const struct pfs_pg_message *m)
{
    switch (m->type) {
    case PFS_FE_PARSE:
        expect_answer(s);
        note_parse(s, names, pfs_pg_decode_parse(m));
        break;
    case PFS_FE_BIND:
        expect_answer(s);
        note_bind(s, names, pfs_pg_decode_bind(m));
        break;
    case PFS_FE_CLOSE:
        expect_answer(s);
        note_close(s, names, pfs_pg_decode_close(m));
        break;
    case PFS_FE_DESCRIBE: /* it changes nothing, but its answer is due */
        expect_answer(s);
        break;
    case PFS_FE_EXECUTE:
        run_execute(s, pfs_name_map_get(&names->portals, pfs_pg_decode_execute(m)));
        break;
    case PFS_FE_SYNC:
    case PFS_FE_FUNCTION_CALL: /* large objects use it; it commits and ends as Sync does */
        pfs_migration_await_ready(s, PFS_FROM_CLIENT);
        (void)end_cycle(s);
        send_ready(s);
        break;
    default: /* Flush has no answer, nor has the rest of a COPY that has failed */
        break;
    }
}

static void handle_request(struct pfs_migration_session *s, struct client_names *names,
                           const struct pfs_pg_message *m)
{
    /* Whether these get a ReadyForQuery depends on the messages before them. */
    if (m->type == PFS_FE_QUERY || m->type == PFS_FE_FUNCTION_CALL)
        pfs_migration_catch_up(s);
    /* The server discards such a message, so we must not wait for an answer. */
    const bool is_skipped = s->has_failed && m->type != PFS_FE_SYNC;

    if (m->type == PFS_FE_QUERY && !is_skipped) {
        run_query(s, m);
        return;
    }
    pfs_pg_forward(&s->link->server, m);
    if (m->type == PFS_FE_TERMINATE)
        s->is_over = true;
    else if (!is_skipped)
        track_request(s, names, m);
}

void pfs_migration_link_run(struct pfs_migration_client *c, const char *watcher_conninfo)
{
    const char *strings = pfs_pg_sql_reported(c->server, "standard_conforming_strings");
    struct pfs_migration_session s = {.r = c->r,
                                      .link = &c->link,
                                      .status = PFS_PG_STATUS_IDLE,
                                      .is_synced = true,
                                      .escapes = strings && strcmp(strings, "off") == 0};
    struct client_names names = {0};
    struct pfs_pg_message m;

    s.encoding = pfs_statement_encoding_named(pfs_pg_sql_reported(c->server, "client_encoding"));
    pfs_migration_turn(&s, PFS_TURN_OURS);
    s.observer = pfs_link_observer_create(c, &s, watcher_conninfo);
    (void)end_cycle(&s);
    send_ready(&s); /* this completes the login */
    while (pfs_migration_next_request(&s, &m))
        handle_request(&s, &names, &m);
    pfs_migration_turn(&s, PFS_TURN_CLIENT);
    pfs_link_observer_destroy(s.observer);
    /* A statement that is running wouldn't notice that its connection is closed. */
    if (!s.is_synced)
        pfs_pg_sql_cancel(c->server);
    pfs_name_map_release(&names.statements);
    pfs_name_map_release(&names.portals);
}
