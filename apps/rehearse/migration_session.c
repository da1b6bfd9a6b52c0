#include "apps/rehearse/migration_session.h"

#include <assert.h>

#include "base/buf.h"
#include "base/clock.h"
#include "pg/wire/message_build.h"
#include "pg/wire/message_decode.h"

#define OWN_NAME "pagefs_rehearsal" /* of our statement and its portal */

/* --- which answers mean what ------------------------------------------------------------------ */

static bool is_for_client(const struct pfs_migration_session *s, char type,
                          enum pfs_request_origin origin)
{
    switch (type) {
    case PFS_BE_READY_FOR_QUERY:
        /* The client gets one when the observer is done, however many the server has sent. */
        return false;
    case PFS_BE_COMMAND_COMPLETE:
        /* That of a Query is held back, since its commit may still fail. */
        return origin == PFS_FROM_CLIENT;
    case PFS_BE_PARSE_COMPLETE:
    case PFS_BE_BIND_COMPLETE:
    case PFS_BE_CLOSE_COMPLETE:
    case PFS_BE_NO_DATA:
        /* These belong to the extended protocol: a client that sent a Query doesn't expect them. */
        return origin == PFS_FROM_CLIENT;
    case PFS_BE_DATA_ROW:
        return origin != PFS_FROM_REHEARSAL;
    case PFS_BE_NOTICE_RESPONSE:
        /* A notice about a statement that the client didn't send would confuse it. */
        return origin != PFS_FROM_REHEARSAL && !s->drops_notices;
    default:
        /* Even our own ErrorResponse, since it aborts the client's transaction. ParameterStatus and
         * NotificationResponse are about the client's session, whenever they come. */
        return true;
    }
}

/* The server answers Query, Sync and FunctionCall with this, also after an error. */
static bool ends_cycle(char type)
{
    return type == PFS_BE_READY_FOR_QUERY;
}

static bool ends_execute(char type)
{
    switch (type) {
    case PFS_BE_COMMAND_COMPLETE:     /* the statement has run to its end */
    case PFS_BE_EMPTY_QUERY_RESPONSE: /* its text had no statement */
    case PFS_BE_PORTAL_SUSPENDED:     /* it has given as many rows as the client wanted */
    case PFS_BE_ERROR_RESPONSE:       /* it has failed, or an earlier message has */
        return true;
    default:
        return false;
    }
}

static bool ends_preparation(char type)
{
    switch (type) {
    case PFS_BE_PARSE_COMPLETE:
    case PFS_BE_BIND_COMPLETE:
    case PFS_BE_CLOSE_COMPLETE:
    case PFS_BE_ROW_DESCRIPTION: /* Describe ends with this or the next */
    case PFS_BE_NO_DATA:
    case PFS_BE_ERROR_RESPONSE:
        return true;
    default:
        return false;
    }
}

static bool ends_close(char type)
{
    return type == PFS_BE_CLOSE_COMPLETE || type == PFS_BE_ERROR_RESPONSE;
}

/* --- one message ------------------------------------------------------------------------------ */

static void note_error(struct pfs_migration_session *s, const struct pfs_pg_message *m)
{
    /* A statement that can't be prepared is never executed, but belongs in the report. */
    if (s->unexecuted.sql)
        pfs_link_observer_begin(s->observer, s->unexecuted, PFS_STATEMENT_PLAIN);
    s->unexecuted.sql = NULL;
    s->has_failed = true;
    s->n_unanswered = 0;
    s->is_copying = false;
    pfs_link_observer_fail(s->observer, pfs_pg_decode_error_field(m, PFS_PG_FIELD_SQLSTATE),
                           pfs_pg_decode_error_field(m, PFS_PG_FIELD_MESSAGE),
                           *pfs_pg_decode_error_field(m, PFS_PG_FIELD_CONTEXT) != 0);
}

static void note_parameter(struct pfs_migration_session *s, const struct pfs_pg_message *m)
{
    const char *value = pfs_pg_decode_parameter_status(m, "standard_conforming_strings");
    const char *encoding = pfs_pg_decode_parameter_status(m, "client_encoding");

    if (value)
        s->escapes = strcmp(value, "off") == 0;
    if (encoding)
        s->encoding = pfs_statement_encoding_named(encoding);
}

static void keep_answer(struct pfs_migration_session *s, const struct pfs_pg_message *m)
{
    size_t len;
    const char *value = pfs_pg_decode_data_row(m, &len);

    if (!value || s->answer)
        return;
    s->answer = pfs_text_of(value, len);
    if (!s->answer)
        pfs_rehearsal_give_up(s->r, "out of memory");
}

/* Parse reads the whole text before it refuses to take several statements. That refusal has the
 * SQLSTATE of a syntax error, and its message may be translated, so only its source tells. */
static bool is_parser_error(const struct pfs_pg_message *m)
{
    const char *routine = pfs_pg_decode_error_field(m, PFS_PG_FIELD_ROUTINE);
    const char *sqlstate = pfs_pg_decode_error_field(m, PFS_PG_FIELD_SQLSTATE);

    return strcmp(routine, "exec_parse_message") != 0 &&
           strcmp(sqlstate, PFS_SQLSTATE_QUERY_CANCELED) != 0;
}

static void handle_answer(struct pfs_migration_session *s, const struct pfs_pg_message *m,
                          enum pfs_request_origin origin)
{
    if (origin == PFS_FROM_SYNTAX_CHECK) {
        if (m->type == PFS_BE_ERROR_RESPONSE) {
            s->is_malformed = is_parser_error(m);
            return;
        }
        origin = PFS_FROM_REHEARSAL;
    }
    if (s->n_unanswered > 0 && ends_preparation(m->type))
        s->n_unanswered--;
    switch (m->type) {
    case PFS_BE_COMMAND_COMPLETE:
        if (origin != PFS_FROM_REHEARSAL)
            snprintf(s->tag, sizeof(s->tag), "%s", pfs_pg_decode_command_complete(m));
        break;
    case PFS_BE_DATA_ROW:
        if (s->is_asking)
            keep_answer(s, m);
        break;
    case PFS_BE_ERROR_RESPONSE:
        note_error(s, m);
        break;
    case PFS_BE_COPY_IN_RESPONSE:
        s->is_copying = true;
        break;
    case PFS_BE_PARAMETER_STATUS:
        note_parameter(s, m);
        break;
    case PFS_BE_READY_FOR_QUERY:
        pfs_pg_decode_ready_for_query(m, &s->status);
        break;
    default:
        break;
    }
    if (is_for_client(s, m->type, origin))
        pfs_pg_forward(&s->link->client, m);
}

static void forward_copy_data(struct pfs_migration_session *s, const struct pfs_pg_message *m)
{
    assert(s->is_copying);
    /* The server ignores these during a COPY, so it needs another Flush afterwards. */
    if (m->type == PFS_FE_SYNC || m->type == PFS_FE_FLUSH)
        return;
    pfs_pg_forward(&s->link->server, m);
    s->is_copying = m->type == PFS_FE_COPY_DATA;
    if (!s->is_copying)
        pfs_pg_send_flush(&s->link->server);
}

/* --- waiting ---------------------------------------------------------------------------------- */

void pfs_migration_turn(struct pfs_migration_session *s, enum pfs_migration_turn turn)
{
    pthread_mutex_lock(&s->r->mu);
    pfs_migration_clock_turn(&s->clock, &s->r->clocks, turn, pfs_mono_ns());
    pthread_mutex_unlock(&s->r->mu);
}

/* Returns the end that has sent the message; NULL: the session is over. is_running: a statement of
 * the migration is. */
static const struct pfs_pg_end *next_message(struct pfs_migration_session *s, bool wants_client,
                                             bool is_running, struct pfs_pg_message *m)
{
    struct pfs_pg_link *link = s->link;

    while (!s->is_over) {
        if (pfs_pg_end_take(&link->server, m))
            return &link->server;
        if (wants_client && pfs_pg_end_take(&link->client, m))
            return &link->client;
        if (pfs_pg_link_transfer(link, wants_client)) {
            /* A statement that keeps sending rows never lets us reach the wait below. */
            if (is_running) {
                pfs_link_observer_tick(s->observer);
                s->is_over = atomic_load(&s->r->is_ending);
            }
            continue;
        }
        s->is_over = link->server.at_eof || (wants_client && link->client.at_eof) ||
                     atomic_load(&s->r->is_ending);
        if (s->is_over)
            break;
        if (!pfs_pg_link_wait(link, wants_client, PFS_REHEARSAL_SAMPLE_MS) && is_running)
            pfs_link_observer_tick(s->observer);
    }
    return NULL;
}

static void await(struct pfs_migration_session *s, bool (*is_last)(char type),
                  enum pfs_request_origin origin)
{
    const struct pfs_pg_end *from;
    struct pfs_pg_message m;

    s->is_synced = false;
    if (!s->is_asking)
        pfs_migration_turn(s, PFS_TURN_SERVER);
    while ((from = next_message(s, s->is_copying, !s->is_asking, &m))) {
        if (from == &s->link->client) {
            forward_copy_data(s, &m);
            continue;
        }
        handle_answer(s, &m, origin);
        s->is_synced = ends_cycle(m.type);
        if (is_last(m.type))
            break;
    }
    pfs_migration_turn(s, PFS_TURN_OURS);
}

void pfs_migration_await_ready(struct pfs_migration_session *s, enum pfs_request_origin origin)
{
    await(s, ends_cycle, origin);
    assert(s->is_synced || s->is_over);
}

void pfs_migration_await_executed(struct pfs_migration_session *s, enum pfs_request_origin origin)
{
    await(s, ends_execute, origin);
}

void pfs_migration_catch_up(struct pfs_migration_session *s)
{
    if (s->n_unanswered > 0)
        pfs_pg_send_flush(&s->link->server);
    while (s->n_unanswered > 0 && !s->is_over)
        await(s, ends_preparation, PFS_FROM_CLIENT);
}

bool pfs_migration_next_request(struct pfs_migration_session *s, struct pfs_pg_message *m)
{
    const struct pfs_pg_end *from;

    pfs_migration_turn(s, s->n_unanswered > 0 ? PFS_TURN_SERVER : PFS_TURN_CLIENT);
    while ((from = next_message(s, true, false, m)) == &s->link->server)
        handle_answer(s, m, PFS_FROM_CLIENT);
    /* A client that leaves doesn't wait for us. */
    pfs_migration_turn(s, from && m->type != PFS_FE_TERMINATE ? PFS_TURN_OURS : PFS_TURN_CLIENT);
    return from != NULL;
}

/* --- the observer's queries ------------------------------------------------------------------- */

static void close_own(struct pfs_pg_end *server)
{
    pfs_pg_send_close(server, PFS_PG_TARGET_PORTAL, OWN_NAME);
    pfs_pg_send_close(server, PFS_PG_TARGET_STATEMENT, OWN_NAME);
}

/* A Query would destroy the client's unnamed statement and portal, so ours have a name. */
static void send_own_query(struct pfs_pg_end *server, const char *sql)
{
    close_own(server); /* if the last query failed, the server has skipped its Close */
    pfs_pg_send_parse(server, OWN_NAME, sql);
    pfs_pg_send_bind(server, OWN_NAME, OWN_NAME);
    pfs_pg_send_execute(server, OWN_NAME);
    close_own(server);
}

bool pfs_migration_can_parse(struct pfs_migration_session *s, const char *sql)
{
    struct pfs_pg_end *server = &s->link->server;
    const bool needs_savepoint = s->status == PFS_PG_STATUS_IN_BLOCK;

    assert(s->is_synced);
    s->is_asking = true;
    s->is_malformed = false;
    if (needs_savepoint) {
        pfs_pg_send_query(server, "savepoint " OWN_NAME);
        await(s, ends_cycle, PFS_FROM_REHEARSAL);
    }
    pfs_pg_send_parse(server, "", sql); /* the client's Query ends the unnamed statement anyway */
    pfs_pg_send_sync(server);
    await(s, ends_cycle, PFS_FROM_SYNTAX_CHECK);
    if (needs_savepoint) {
        pfs_pg_send_query(server, "rollback to " OWN_NAME "; release " OWN_NAME);
        await(s, ends_cycle, PFS_FROM_REHEARSAL);
    }
    s->is_asking = false;
    return !s->is_malformed;
}

char *pfs_migration_ask(struct pfs_migration_session *s, const char *sql, bool syncs)
{
    struct pfs_pg_end *server = &s->link->server;
    char *answer;

    assert(!s->is_asking && !s->answer);
    if (!pfs_migration_is_ok(s))
        return NULL;
    s->is_asking = true;
    send_own_query(server, sql);
    if (syncs || s->is_synced) {
        pfs_pg_send_sync(server);
        await(s, ends_cycle, PFS_FROM_REHEARSAL);
    } else {
        /* Sync would commit the client's implicit transaction, so count the answers instead. */
        pfs_pg_send_flush(server);
        await(s, ends_execute, PFS_FROM_REHEARSAL);
        for (unsigned closed = 0; closed < 2 && pfs_migration_is_ok(s); closed++)
            await(s, ends_close, PFS_FROM_REHEARSAL);
    }
    s->is_asking = false;
    if (s->has_failed)
        pfs_rehearsal_give_up(s->r, "a query of ours has failed in the migration's session");
    if (s->is_synced)
        s->has_failed = false;
    answer = s->answer;
    s->answer = NULL;
    return answer;
}
