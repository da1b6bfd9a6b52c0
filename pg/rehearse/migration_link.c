/* Passes one connection's messages on, a statement at a time, so that the observer can look before
 * the statement's locks are released. "Message Flow" in Postgres' manual has the rules.
 *
 * 1. After Execute, the server commits only at Sync. So a client's Sync waits until we have looked.
 * 2. A Query outside a transaction block would commit at once. It is sent as Parse, Bind, Describe
 *    and Execute, which need no block either, so CONCURRENTLY and COMMIT in a routine still work.
 * 3. A Query with several statements is sent piece by piece, within a block of ours wherever the
 *    server would have had an implicit one.
 * 4. The client gets ReadyForQuery only when the observer is done. */
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "pg/cluster/sql_raw.h"
#include "pg/rehearse/rehearsal_impl.h"

#define OWN_NAME "pagefs_rehearsal" /* of our statement and its portal */

/* Whose answers are expected. */
enum listener {
    CLIENT, /* it gets all */
    PIECE,  /* it gets those of a Query; CommandComplete is held back, since the commit may fail */
    OURS,   /* it gets only errors, and news of its session */
};

struct pfs_migration_link {
    struct pfs_rehearsal *r;
    struct pfs_pg_peer *client, server;
    struct pfs_link_observer *observer;
    json_t *prepared, *portals; /* by name: a statement's text and kind */
    json_t *parsed;             /* the last of those, if it hasn't been executed since */

    char status;       /* of the last ReadyForQuery */
    bool is_synced;    /* nothing was sent since then */
    bool has_failed;   /* after an error, the server skips all up to Sync */
    bool is_copying;   /* the server waits for CopyData */
    bool escapes;      /* standard_conforming_strings is off */
    bool is_over;      /* an end has closed */
    bool drops_notice; /* the one that a transaction is in progress */
    char tag[80];      /* of the last CommandComplete */
    json_t *value;     /* of our last query */
};

/* --- messages --------------------------------------------------------------------------------- */

static short events_of(const struct pfs_pg_peer *p, bool reads)
{
    return (short)((reads ? POLLIN : 0) | (p->out.len > 0 ? POLLOUT : 0));
}

/* Wait for a message, and return who has sent it; NULL: the link is over. An end is read only while
 * the other has taken all, which bounds the queues. */
static struct pfs_pg_peer *next(struct pfs_migration_link *l, bool hears_client, bool is_watched,
                                struct pfs_pg_message *m)
{
    while (!l->is_over) {
        if (pfs_pg_peer_take(&l->server, m))
            return &l->server;
        if (hears_client && pfs_pg_peer_take(l->client, m))
            return l->client;
        const bool reads_client = pfs_pg_peer_send(&l->server) && hears_client;
        const bool reads_server = pfs_pg_peer_send(l->client);
        struct pollfd ends[] = {{l->server.fd, events_of(&l->server, reads_server), 0},
                                {l->client->fd, events_of(l->client, reads_client), 0}};

        if ((reads_server && pfs_pg_peer_receive(&l->server)) ||
            (reads_client && pfs_pg_peer_receive(l->client))) {
            if (is_watched)
                pfs_link_observer_tick(l->observer);
            l->is_over = is_watched && atomic_load(&l->r->is_ending);
            continue;
        }
        l->is_over = l->server.has_ended || (hears_client && l->client->has_ended) ||
                     atomic_load(&l->r->is_ending);
        ends[1].fd = ends[1].events ? ends[1].fd : -1; /* or its hangup would keep waking us */
        if (!l->is_over && poll(ends, 2, PFS_REHEARSAL_LOOK_MS) == 0 && is_watched)
            pfs_link_observer_tick(l->observer);
    }
    return NULL;
}

static void pass(struct pfs_pg_peer *to, const struct pfs_pg_message *m)
{
    pfs_pg_peer_put(to, m->type, m->body, m->len);
}

/* A statement that can't be prepared is never executed. */
static void see_error(struct pfs_migration_link *l, const struct pfs_pg_message *m)
{
    if (l->parsed)
        pfs_link_observer_begin(l->observer, pfs_json_string(l->parsed, "sql"),
                                PFS_STATEMENT_PLAIN);
    l->parsed = NULL;
    l->has_failed = true;
    l->is_copying = false;
    pfs_link_observer_fail(l->observer, m);
}

static void see_answer(struct pfs_migration_link *l, const struct pfs_pg_message *m,
                       enum listener listener)
{
    static const char *const dropped[] = {[CLIENT] = "Z", [PIECE] = "ZC12n", [OURS] = "ZC123DN"};
    const size_t row_head = 6; /* the number of values, and the length of the first */

    if (m->type == 'C' && listener != OURS)
        snprintf(l->tag, sizeof(l->tag), "%s", pfs_pg_message_string(m, 0));
    else if (m->type == 'D' && listener == OURS && m->len > row_head && !l->value)
        l->value = json_loadb(m->body + row_head, m->len - row_head, 0, NULL);
    else if (m->type == 'E')
        see_error(l, m);
    else if (m->type == 'G')
        l->is_copying = true;
    else if (m->type == 'S' && !strcmp(pfs_pg_message_string(m, 0), "standard_conforming_strings"))
        l->escapes = strcmp(pfs_pg_message_string(m, 1), "off") == 0;
    else if (m->type == 'Z' && m->len > 0)
        l->status = *m->body;
    if (!strchr(dropped[listener], m->type) && !(m->type == 'N' && l->drops_notice))
        pass(l->client, m);
}

/* The server ignores Sync and Flush during a COPY, and needs another Flush after it. */
static void pass_copy_data(struct pfs_migration_link *l, const struct pfs_pg_message *m)
{
    if (m->type == 'S' || m->type == 'H')
        return;
    pass(&l->server, m);
    l->is_copying = m->type == 'd';
    if (!l->is_copying)
        pfs_pg_peer_say(&l->server, 'H', "");
}

/* Handle answers up to one of these types. is_watched: the client's statement is running. */
static void await(struct pfs_migration_link *l, const char *types, enum listener listener,
                  bool is_watched)
{
    const struct pfs_pg_peer *from;
    struct pfs_pg_message m;

    l->is_synced = false;
    while ((from = next(l, l->is_copying, is_watched, &m))) {
        if (from == l->client) {
            pass_copy_data(l, &m);
            continue;
        }
        see_answer(l, &m, listener);
        l->is_synced = m.type == 'Z';
        if (strchr(types, m.type))
            return;
    }
}

static bool has_succeeded(const struct pfs_migration_link *l)
{
    return !l->has_failed && !l->is_over;
}

/* Returns whether all has succeeded since the last time. */
static bool tell_ready(struct pfs_migration_link *l)
{
    const bool succeeded = has_succeeded(l);

    l->has_failed = false;
    l->parsed = NULL;
    if (!l->is_over)
        pfs_link_observer_ready(l->observer, l->status);
    return succeeded;
}

/* A client must not take a lost server for a success. */
static void pass_ready(struct pfs_migration_link *l)
{
    if (!l->is_over)
        pfs_pg_peer_say(l->client, 'Z', "c", l->status);
}

/* --- our own queries -------------------------------------------------------------------------- */

static void close_own(struct pfs_migration_link *l)
{
    pfs_pg_peer_say(&l->server, 'C', "cs", 'P', OWN_NAME);
    pfs_pg_peer_say(&l->server, 'C', "cs", 'S', OWN_NAME);
}

/* A Query would destroy the client's unnamed statement and portal. If ours fails, so does the
 * client's transaction, and the client gets the error. */
json_t *pfs_migration_link_ask(struct pfs_migration_link *l, const char *sql, bool syncs)
{
    json_t *value;

    if (!has_succeeded(l))
        return NULL;
    syncs |= l->is_synced;
    close_own(l);
    pfs_pg_peer_say(&l->server, 'P', "ssh", OWN_NAME, sql, 0);
    pfs_pg_peer_say(&l->server, 'B', "sshhh", OWN_NAME, OWN_NAME, 0, 0, 0);
    pfs_pg_peer_say(&l->server, 'E', "si", OWN_NAME, 0);
    close_own(l);
    pfs_pg_peer_say(&l->server, syncs ? 'S' : 'H', "");
    await(l, syncs ? "Z" : "CE", OURS, false);
    for (unsigned i = 0; i < 2 && !syncs && has_succeeded(l); i++)
        await(l, "3E", OURS, false);
    if (l->has_failed)
        pfs_rehearsal_give_up(l->r, "a query of ours has failed in the migration's session");
    l->has_failed &= !l->is_synced;
    value = l->value;
    l->value = NULL;
    return value;
}

static void run_own(struct pfs_migration_link *l, const char *sql)
{
    pfs_pg_peer_say(&l->server, 'Q', "s", sql);
    await(l, "Z", OURS, true);
}

/* --- Query ------------------------------------------------------------------------------------ */

static struct pfs_path shown(const struct pfs_migration_link *l, const char *sql)
{
    return pfs_statement_shown(sql, l->escapes, l->r->config->hides_values);
}

static bool run_statement(struct pfs_migration_link *l, const char *sql, enum listener listener)
{
    const bool is_converted = listener == PIECE && l->status == 'I';

    *l->tag = '\0';
    l->parsed = NULL;
    pfs_link_observer_begin(l->observer, shown(l, sql).s, pfs_statement_kind(sql, l->escapes));
    if (is_converted) {
        pfs_pg_peer_say(&l->server, 'P', "ssh", "", sql, 0);
        pfs_pg_peer_say(&l->server, 'B', "sshhh", "", "", 0, 0, 0);
        pfs_pg_peer_say(&l->server, 'D', "cs", 'P', "");
        pfs_pg_peer_say(&l->server, 'E', "si", "", 0);
        pfs_pg_peer_say(&l->server, 'H', "");
    } else {
        pfs_pg_peer_say(&l->server, 'Q', "s", sql);
    }
    await(l, is_converted ? "CEI" : "Z", listener, true);
    if (has_succeeded(l))
        pfs_link_observer_end(l->observer, l->tag);
    if (!l->is_synced) {
        pfs_pg_peer_say(&l->server, 'S', "");
        await(l, "Z", listener, true);
    }
    return tell_ready(l);
}

/* Rule 3. *is_ours: the open block is. What needs a real block must fail, as it would have. */
static bool run_piece(struct pfs_migration_link *l, const char *sql, bool *is_ours)
{
    const enum pfs_statement_kind kind = pfs_statement_kind(sql, l->escapes);
    bool succeeded;

    if (l->status == 'I' && kind < PFS_STATEMENT_BEGIN) {
        run_own(l, "begin");
        *is_ours = true;
    }
    if (*is_ours && (kind == PFS_STATEMENT_SAVEPOINT || kind == PFS_STATEMENT_CHAIN))
        run_own(l, "rollback");
    l->drops_notice = *is_ours && kind == PFS_STATEMENT_BEGIN;
    succeeded = run_statement(l, sql, PIECE);
    l->drops_notice = false;
    if (l->status == 'I' || (succeeded && kind == PFS_STATEMENT_BEGIN))
        *is_ours = false;
    return succeeded;
}

static void pass_tag(struct pfs_migration_link *l)
{
    if (*l->tag)
        pfs_pg_peer_say(l->client, 'C', "s", l->tag);
    *l->tag = '\0';
}

static bool run_pieces(struct pfs_migration_link *l, char *sql)
{
    const bool escapes = l->escapes;
    bool succeeded = true, is_ours = false;

    *l->tag = '\0';
    for (size_t len; succeeded && (len = pfs_statement_len(sql, escapes)) > 0; sql += len) {
        const char following = sql[len];

        pass_tag(l);
        sql[len] = '\0';
        if (l->escapes != escapes && strchr(sql, '\\')) /* the server would have read it earlier */
            pfs_rehearsal_give_up(l->r, "a query changes standard_conforming_strings, and then has "
                                        "a backslash; send the SET by itself");
        succeeded = run_piece(l, sql, &is_ours);
        sql[len] = following;
    }
    if (!is_ours)
        return succeeded;
    run_own(l, succeeded ? "commit" : "rollback");
    return tell_ready(l) && succeeded;
}

/* After messages of the extended protocol and before their Sync, it can only be sent as it is. */
static void run_query(struct pfs_migration_link *l, const struct pfs_pg_message *m)
{
    char *sql = strdup(pfs_pg_message_string(m, 0)); /* a COPY overwrites the message */
    const size_t len = sql ? pfs_statement_len(sql, l->escapes) : 0;

    if (!sql)
        l->is_over = true;
    else if (!l->is_synced)
        (void)run_statement(l, sql, CLIENT);
    else if (pfs_statement_len(sql + len, l->escapes) > 0 ? run_pieces(l, sql)
                                                          : run_statement(l, sql, PIECE))
        pass_tag(l);
    free(sql);
}

/* --- the extended protocol -------------------------------------------------------------------- */

static void remember(struct pfs_migration_link *l, const struct pfs_pg_message *m)
{
    const char *name = pfs_pg_message_string(m, 0), *second = pfs_pg_message_string(m, 1);

    if (m->type == 'P') {
        l->parsed = json_pack("{s:o, s:i}", "sql", json_string_nocheck(shown(l, second).s), "kind",
                              (int)pfs_statement_kind(second, l->escapes));
        json_object_set_new_nocheck(l->prepared, name, l->parsed);
    } else if (m->type == 'B') {
        l->parsed = json_object_get(l->prepared, second);
        json_object_del(l->portals, name);
        json_object_set_nocheck(l->portals, name, l->parsed);
    } else if (m->type == 'C' && *name) {
        l->parsed = NULL;
        json_object_del(*name == 'S' ? l->prepared : l->portals, name + 1);
    }
}

/* A portal may also come from DECLARE or PREPARE. */
static void execute(struct pfs_migration_link *l, const struct pfs_pg_message *m)
{
    const json_t *known = json_object_get(l->portals, pfs_pg_message_string(m, 0));

    *l->tag = '\0';
    l->parsed = NULL;
    pfs_link_observer_begin(l->observer, known ? pfs_json_string(known, "sql") : "EXECUTE",
                            known ? (enum pfs_statement_kind)pfs_json_uint(known, "kind")
                                  : PFS_STATEMENT_PLAIN);
    pfs_pg_peer_say(&l->server, 'H', "");
    await(l, "CEIs", CLIENT, true);
    if (has_succeeded(l))
        pfs_link_observer_end(l->observer, l->tag);
}

/* --- the link --------------------------------------------------------------------------------- */

/* FunctionCall, which large objects use, ends as Sync does. */
static void handle(struct pfs_migration_link *l, const struct pfs_pg_message *m)
{
    const bool is_skipped = l->has_failed && m->type != 'S';

    if (m->type == 'Q' && !is_skipped) {
        run_query(l, m);
        pass_ready(l);
        return;
    }
    pass(&l->server, m);
    l->is_over |= m->type == 'X';
    if (is_skipped || !strchr("PBDCESF", m->type))
        return;
    l->is_synced = false;
    if (m->type == 'E') {
        execute(l, m);
    } else if (m->type == 'S' || m->type == 'F') {
        await(l, "Z", CLIENT, true);
        (void)tell_ready(l);
        pass_ready(l);
    } else {
        remember(l, m);
    }
}

void pfs_migration_link_run(struct pfs_rehearsal *r, struct pfs_pg_peer *client,
                            struct pfs_pg_session *server, uint64_t connection,
                            const char *watcher_conninfo)
{
    const char *strings = pfs_pg_sql_reported(server, "standard_conforming_strings");
    struct pfs_migration_link l = {.r = r,
                                   .client = client,
                                   .prepared = json_object(),
                                   .portals = json_object(),
                                   .status = 'I',
                                   .is_synced = true,
                                   .escapes = strings && strcmp(strings, "off") == 0};
    const struct pfs_pg_peer *from;
    struct pfs_pg_message m;

    pfs_pg_peer_init(&l.server, pfs_pg_sql_socket(server), server);
    l.observer = pfs_link_observer_create(
        (struct pfs_table_changes){.r = r, .link = &l, .connection = connection}, watcher_conninfo,
        pfs_pg_sql_pid(server));
    (void)tell_ready(&l);
    pass_ready(&l);
    while ((from = next(&l, true, false, &m)))
        if (from == client)
            handle(&l, &m);
        else
            see_answer(&l, &m, CLIENT);
    pfs_link_observer_destroy(l.observer);
    if (!l.is_synced)
        pfs_pg_sql_cancel(server);
    pfs_pg_peer_release(&l.server);
    json_decref(l.prepared);
    json_decref(l.portals);
    json_decref(l.value);
}
