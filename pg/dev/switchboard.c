/* A connection goes through the stages below. After the first packet (pg/wire/startup.h), a
 * message is a letter, a u32 with the length of that number and of the rest, and the rest:
 *
 *     we      'R'  u32 10, the names of mechanisms
 *     client  'p'  the mechanism's name, a zero byte, a u32 length, SCRAM's first message
 *     we      'R'  u32 11, the challenge
 *     client  'p'  the proof
 *     we      'R'  u32 12, our signature
 *
 * Then the server gets the first packet, and its 'R' with 0 tells the client that it is in. */
#include "pg/dev/switchboard.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "pg/cluster/server.h"
#include "pg/dev/scram_server.h"
#include "pg/wire/relay.h"
#include "pg/wire/startup.h"

#define CONNECTIONS_MAX 1000
#define LOGIN_S         60 /* as in Postgres */
#define HEAD_BYTES      5
#define MECHANISM       "SCRAM-SHA-256"

enum { AUTH_SASL = 10, AUTH_SASL_CONTINUE, AUTH_SASL_FINAL };
enum stage { GREETING, CHALLENGE, PROOF, WAITING, SESSION, CANCEL, STAGES };

struct caller {
    struct pfs_pg_link link;
    enum stage stage;
    uint64_t deadline_ns;      /* until it has given the password */
    struct pfs_conn_buf first; /* its first packet, until then */
    char role[64];
    struct pfs_scram scram;
    unsigned char head[HEAD_BYTES]; /* of the server's current message */
    uint64_t seen;                  /* bytes of that; 0: it is between two */
};

struct pfs_switchboard {
    struct pfs_switchboard_config config;
    struct pfs_pg_relay relay;
    struct pfs_switchboard_route route;
    bool in_doubt;
    bool is_fresh; /* the owner has only just named the route, so asking again is of no use */
    unsigned n[STAGES];
    char role[64]; /* the last one that has called, since a verifier takes milliseconds */
    struct pfs_pg_verifier verifier;
    uint64_t sweep_ns;
};

static void enter(struct pfs_switchboard *b, struct caller *c, enum stage stage)
{
    b->n[c->stage]--;
    b->n[stage]++;
    c->stage = stage;
}

static uint32_t length_in(const unsigned char *head)
{
    uint32_t len;

    memcpy(&len, head + 1, sizeof(len));
    return ntohl(len);
}

/* Returns false, which closes the connection. Within a server's message nothing can be said. */
static bool refuse(struct caller *c, const char *sqlstate, const char *text)
{
    unsigned char packet[PFS_STARTUP_ERROR_MAX];

    if (c->seen == 0)
        (void)pfs_pg_link_say(&c->link, packet, pfs_startup_error(packet, sqlstate, text));
    return false;
}

/* --- the server ------------------------------------------------------------------------------- */

static bool route_holds(struct pfs_switchboard *b)
{
    b->in_doubt = b->in_doubt || !b->config.is_current(b->config.ctx);
    return !b->in_doubt;
}

/* False: the route's server is gone, is shutting down, or has lost its mount. */
static bool dial(const struct pfs_switchboard *b, struct caller *c)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    struct pfs_pg_server server;

    if (!b->route.pid)
        return false;
    pfs_pg_server_look(b->route.data.s, &server);
    if (server.pid != b->route.pid || !server.ready)
        return false;
    snprintf(to.sun_path, sizeof(to.sun_path), "%.90s/.s.PGSQL.%u", server.sockets,
             server.port & UINT16_MAX);
    return pfs_pg_link_dial(&c->link, &to, sizeof(to));
}

static bool wait_for_server(struct pfs_switchboard *b, struct caller *c)
{
    if (!route_holds(b) || !b->route.takes_logins)
        return true;
    if (dial(b, c))
        enter(b, c, SESSION);
    else if (b->is_fresh)
        return refuse(c, "57P03", "pagefs dev: the server takes no connection now: try again");
    return true;
}

/* The size of the ErrorResponse that begins here, if it is whole and says disk_full; or 0. */
static size_t disk_full_at(const unsigned char *bytes, size_t len)
{
    static const char code[] = "\0C53100";
    const size_t size = len > HEAD_BYTES && *bytes == 'E' ? (size_t)length_in(bytes) + 1 : 0;

    return size <= len && memmem(bytes, size, code, sizeof(code)) ? size : 0;
}

/* Its fields are each a letter and a text, and a zero byte follows the last. Clients take the last
 * of two hints. */
static bool say_with_hint(struct caller *c, const unsigned char *error, size_t size,
                          const char *hint)
{
    const struct pfs_path field = pfs_path("H%s", hint);
    const uint32_t len = htonl(length_in(error) + (uint32_t)strlen(field.s) + 1);

    return pfs_pg_link_say(&c->link, "E", 1) && pfs_pg_link_say(&c->link, &len, sizeof(len)) &&
           pfs_pg_link_say(&c->link, error + HEAD_BYTES, size - HEAD_BYTES - 1) &&
           pfs_pg_link_say(&c->link, field.s, strlen(field.s) + 1) &&
           pfs_pg_link_say(&c->link, "", 1);
}

/* Count off some of these bytes against the server's current message, and return how many. */
static size_t follow(struct caller *c, const unsigned char *bytes, size_t len)
{
    size_t n = 1;

    if (c->seen < HEAD_BYTES)
        c->head[c->seen] = *bytes;
    else
        n = pfs_min64(len, length_in(c->head) - c->seen + 1);
    c->seen += n;
    if (c->seen >= HEAD_BYTES && c->seen > length_in(c->head))
        c->seen = 0;
    return n;
}

static bool overhear(void *ctx, struct pfs_pg_link *link, const unsigned char *bytes, size_t len)
{
    const struct pfs_switchboard *b = ctx;
    struct caller *c = (struct caller *)link;
    size_t said = 0;

    for (size_t at = 0; at < len;) {
        const size_t size = c->seen == 0 ? disk_full_at(bytes + at, len - at) : 0;

        if (size == 0) {
            at += follow(c, bytes + at, len - at);
            continue;
        }
        if (!pfs_pg_link_say(link, bytes + said, at - said) ||
            !say_with_hint(c, bytes + at, size, b->config.full_disk_hint))
            return false;
        said = at += size;
    }
    return pfs_pg_link_say(link, bytes + said, len - said);
}

/* --- logging in ------------------------------------------------------------------------------- */

static bool say_auth(struct caller *c, uint32_t kind, const char *text, size_t len)
{
    const uint32_t numbers[] = {htonl(8 + (uint32_t)len), htonl(kind)};

    return pfs_pg_link_say(&c->link, "R", 1) &&
           pfs_pg_link_say(&c->link, numbers, sizeof(numbers)) &&
           pfs_pg_link_say(&c->link, text, len);
}

static bool find_verifier(struct pfs_switchboard *b, struct caller *c)
{
    struct pfs_pg_password password = b->config.secret;

    if (strcmp(b->role, c->role) != 0) {
        if (pfs_pg_password_mix(&password, c->role) ||
            pfs_pg_password_verifier(password.s, &b->verifier))
            return false;
        strcpy(b->role, c->role);
    }
    c->scram.verifier = b->verifier;
    return true;
}

/* A longer name would be cut by the server, and then be another role's. */
static bool ask_for_password(struct pfs_switchboard *b, struct caller *c, const char *role)
{
    if (strlen(role) >= sizeof(c->role))
        return refuse(c, "28000", "the role's name is too long");
    strcpy(c->role, role);
    c->first = c->link.server.queue;
    c->link.server.queue = (struct pfs_conn_buf){0};
    enter(b, c, CHALLENGE);
    return find_verifier(b, c) && say_auth(c, AUTH_SASL, MECHANISM "\0", sizeof(MECHANISM) + 1);
}

static bool greet(struct pfs_switchboard *b, struct caller *c)
{
    struct pfs_conn_buf *in = &c->link.server.queue;

    if (pfs_conn_buf_len(in) == 0)
        return true;
    const struct pfs_startup s = pfs_startup_decode(in->data + in->begin, pfs_conn_buf_len(in));

    switch (s.kind) {
    case PFS_STARTUP_PARTIAL:
        return true;
    case PFS_STARTUP_TLS:
    case PFS_STARTUP_GSSAPI:
        pfs_conn_buf_free(in);
        return pfs_pg_link_say(&c->link, "N", 1);
    case PFS_STARTUP_CANCEL: /* the server checks its key */
        enter(b, c, CANCEL);
        return dial(b, c);
    case PFS_STARTUP_LOGIN:
        return ask_for_password(b, c, s.user);
    case PFS_STARTUP_INVALID:
        return refuse(c, s.sqlstate, s.why);
    default:
        return false;
    }
}

static bool challenge(struct pfs_switchboard *b, struct caller *c, const char *body, size_t len)
{
    const size_t skipped = sizeof(MECHANISM) + sizeof(uint32_t);
    struct pfs_pg_password nonce;

    if (len < skipped || strcmp(body, MECHANISM) != 0 || pfs_pg_password_make(&nonce) ||
        !pfs_scram_challenge(&c->scram, body + skipped, nonce.s))
        return refuse(c, "08P01", "malformed SCRAM message");
    enter(b, c, PROOF);
    return say_auth(c, AUTH_SASL_CONTINUE, c->scram.answer, strlen(c->scram.answer));
}

static bool check_proof(struct pfs_switchboard *b, struct caller *c, const char *body)
{
    if (!pfs_scram_check(&c->scram, body))
        return refuse(c, "28P01",
                      pfs_path("password authentication failed for user \"%s\": `pagefs dev up "
                               "--role` prints the URL for a role",
                               c->role)
                          .s);
    c->link.server.queue = c->first;
    c->first = (struct pfs_conn_buf){0};
    enter(b, c, WAITING);
    return say_auth(c, AUTH_SASL_FINAL, c->scram.answer, strlen(c->scram.answer));
}

static bool authenticate(struct pfs_switchboard *b, struct caller *c)
{
    struct pfs_conn_buf *in = &c->link.server.queue;
    char body[PFS_SCRAM_MESSAGE_MAX] = "";
    const size_t got = pfs_conn_buf_len(in);

    if (got < HEAD_BYTES)
        return true;
    const unsigned char *message = in->data + in->begin;
    const size_t size = (size_t)length_in(message) + 1;

    if (*message != 'p' || got > size || size >= sizeof(body))
        return refuse(c, "08P01", "expected a SASL response");
    if (got < size)
        return true;
    memcpy(body, message + HEAD_BYTES, size - HEAD_BYTES);
    pfs_conn_buf_free(in);
    return c->stage == CHALLENGE ? challenge(b, c, body, size - HEAD_BYTES)
                                 : check_proof(b, c, body);
}

/* --- one connection --------------------------------------------------------------------------- */

static bool look(void *ctx, struct pfs_pg_link *link)
{
    struct pfs_switchboard *b = ctx;
    struct caller *c = (struct caller *)link;

    if (c->stage == SESSION) {
        link->held = pfs_conn_buf_len(&link->server.queue) > 0 && !route_holds(b);
        return true;
    }
    if (c->stage != WAITING && pfs_mono_ns() > c->deadline_ns)
        return false;
    if (c->stage == GREETING)
        return greet(b, c);
    if ((c->stage == CHALLENGE || c->stage == PROOF) && !authenticate(b, c))
        return false;
    return c->stage != WAITING || link->client.at_eof || wait_for_server(b, c);
}

static bool accepted(void *ctx, struct pfs_pg_link *link, const struct sockaddr_storage *from)
{
    struct pfs_switchboard *b = ctx;

    (void)from;
    ((struct caller *)link)->deadline_ns = pfs_mono_ns() + LOGIN_S * PFS_NS_PER_S;
    b->n[GREETING]++;
    return true;
}

static void closed(void *ctx, struct pfs_pg_link *link)
{
    struct pfs_switchboard *b = ctx;
    struct caller *c = (struct caller *)link;

    b->n[c->stage]--;
    pfs_conn_buf_free(&c->first);
}

/* --- all of them ------------------------------------------------------------------------------ */

static void visit_all(struct pfs_switchboard *b)
{
    for (struct pfs_pg_link *link = LIST_FIRST(&b->relay.open), *next; link; link = next) {
        next = LIST_NEXT(link, entry);
        pfs_pg_relay_visit(&b->relay, link);
    }
}

/* Pools take 57P01, admin_shutdown, as a reason to connect again. */
static void disconnect(struct pfs_switchboard *b, enum stage stage, const char *why)
{
    for (struct pfs_pg_link *link = LIST_FIRST(&b->relay.open), *next; link; link = next) {
        struct caller *c = (struct caller *)link;

        next = LIST_NEXT(link, entry);
        if (c->stage != stage)
            continue;
        (void)refuse(c, stage == SESSION ? "57P01" : "57P03", why);
        pfs_pg_relay_close(&b->relay, link);
    }
}

void pfs_switchboard_doubt(struct pfs_switchboard *b)
{
    b->in_doubt = true;
}

void pfs_switchboard_route(struct pfs_switchboard *b, const struct pfs_switchboard_route *route)
{
    const bool is_same = route->pid == b->route.pid;
    const bool took_logins = is_same && b->route.takes_logins;

    if (!is_same)
        disconnect(b, SESSION,
                   "pagefs dev: this address leads to another database now: connect again");
    b->route = *route;
    b->route.takes_logins |= took_logins;
    b->in_doubt = false;
    b->is_fresh = route->takes_logins;
    visit_all(b);
    b->is_fresh = false;
}

void pfs_switchboard_fail(struct pfs_switchboard *b, const char *why)
{
    disconnect(b, SESSION, why);
    disconnect(b, WAITING, why);
    b->route = (struct pfs_switchboard_route){0};
    b->in_doubt = false;
}

struct pfs_switchboard_state pfs_switchboard_state(const struct pfs_switchboard *b)
{
    return (struct pfs_switchboard_state){b->in_doubt, b->n[SESSION], b->n[WAITING]};
}

void pfs_switchboard_step(struct pfs_switchboard *b, int timeout_ms)
{
    if (pfs_mono_ns() >= b->sweep_ns) { /* for the deadlines */
        visit_all(b);
        b->sweep_ns = pfs_mono_ns() + 10 * PFS_NS_PER_S;
    }
    pfs_pg_relay_step(&b->relay, timeout_ms);
}

int pfs_switchboard_create(const struct pfs_switchboard_config *config,
                           struct pfs_switchboard **out)
{
    static const struct pfs_pg_relay_owner owner = {
        sizeof(struct caller), accepted, look, overhear, closed, .passes_on = true};
    struct pfs_switchboard *b = calloc(1, sizeof(*b));
    int err;

    *out = NULL;
    if (!b)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    b->config = *config;
    b->in_doubt = true;
    err = pfs_pg_relay_init(&b->relay, config->listener, CONNECTIONS_MAX, &owner, b);
    if (err)
        free(b);
    else
        *out = b;
    return err;
}

void pfs_switchboard_destroy(struct pfs_switchboard *b)
{
    if (b)
        pfs_pg_relay_release(&b->relay);
    free(b);
}
