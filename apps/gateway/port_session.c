#include "apps/gateway/port_session.h"

#include "base/clock.h"
#include "pg/wire/relay_link.h"

#define QUIET_NS PFS_NS_PER_S

/* Postgres takes "-c NAME=VALUE" and "--NAME=VALUE", with dashes for underscores. The last wins. */
static void find_in_options(const char *options, struct pfs_path *value)
{
    const size_t len = strlen(PFS_MIN_LSN "=");

    for (const char *at = options; *at; at++)
        if (!strncasecmp(at, PFS_MIN_LSN "=", len) || !strncasecmp(at, "pagefs.min-lsn=", len))
            *value = pfs_path("%.*s", (int)strcspn(at + len, " \t\r\n"), at + len);
}

struct pfs_path pfs_session_min_lsn(struct pfs_startup s)
{
    struct pfs_path found = {""};
    const char *name, *value;

    while (pfs_startup_next_parameter(&s, &name, &value)) {
        if (strcasecmp(name, PFS_MIN_LSN) == 0)
            return pfs_path("%.64s", value);
        if (strcmp(name, "options") == 0)
            find_in_options(value, &found);
    }
    return found;
}

void pfs_session_begin(struct pfs_port_session *s, const struct pfs_pg_end *server)
{
    s->conversation = (struct pfs_conversation){.unanswered = 1}; /* the login */
    s->followed_bytes = server->sent_bytes + pfs_pg_end_queued(server);
}

void pfs_session_follow_client(struct pfs_port_session *s, const struct pfs_pg_end *server)
{
    const size_t len = pfs_pg_end_queued(server);

    for (size_t at = s->followed_bytes - server->sent_bytes; at < len;) {
        const unsigned char *next = server->queue.data + server->queue.begin + at;

        at += pfs_conversation_client(&s->conversation, next, len - at);
        if (s->conversation.client.prefix[0] == PFS_FE_SASL_RESPONSE) /* it begins no request */
            s->conversation.is_unsynced = false;
    }
    s->followed_bytes = server->sent_bytes + len;
}

void pfs_session_follow_server(struct pfs_port_session *s, const unsigned char *bytes, size_t len)
{
    for (size_t at = 0; at < len;)
        at += pfs_conversation_server(&s->conversation, bytes + at, len - at);
    s->active_ns = pfs_mono_coarse_ns();
}

/* A session is never ended just after a result: drivers would take the error for a part of it. */
bool pfs_session_is_over(const struct pfs_port_session *s, const struct pfs_pg_end *server)
{
    const bool has_new_request = s->followed_bytes < server->sent_bytes + pfs_pg_end_queued(server);

    if (s->end < PFS_SESSION_ENDS_IF_QUIET)
        return false;
    if (pfs_conversation_turn(&s->conversation) != PFS_TURN_IDLE || s->conversation.in_transaction)
        return false;
    if (has_new_request)
        return s->end == PFS_SESSION_ENDS_NEXT;
    return pfs_mono_coarse_ns() - s->active_ns >= QUIET_NS;
}
