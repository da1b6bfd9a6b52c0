/* Tracks a session on a replica for the Postgres port: finds the minimum LSN that the client asks
 * for, and a moment at which the session can be closed safely. Threads: the port's. */
#ifndef PFS_APPS_GATEWAY_PORT_SESSION_H
#define PFS_APPS_GATEWAY_PORT_SESSION_H

#include "base/path.h"
#include "pg/wire/conversation.h"
#include "pg/wire/startup.h"

#define PFS_MIN_LSN "pagefs.min_lsn"

struct pfs_pg_end;

/* Get the value of pagefs.min_lsn from a StartupMessage, where it is a parameter or a part of
 * "options"; "" if it isn't set. */
struct pfs_path pfs_session_min_lsn(struct pfs_startup s);

/* When to close a session. No session is closed within a statement or a transaction. */
enum pfs_session_end {
    PFS_SESSION_STAYS,   /* never, so the port needn't track its messages */
    PFS_SESSION_MAY_END, /* not now, but possibly later */
    /* Once it has been idle for a while, as in a client's pool, which can replace it unnoticed. */
    PFS_SESSION_ENDS_IF_QUIET,
    PFS_SESSION_ENDS_NEXT, /* also when it begins its next transaction */
};

struct pfs_port_session {
    enum pfs_session_end end;
    struct pfs_conversation conversation;
    uint64_t followed_bytes; /* how much of the client's stream has been tracked */
    uint64_t active_ns;
};

/* Begin to follow a session whose startup packet is queued for its server. */
void pfs_session_begin(struct pfs_port_session *s, const struct pfs_pg_end *server);
/* Track the client's bytes that were newly queued for the server; track the server's next bytes. */
void pfs_session_follow_client(struct pfs_port_session *s, const struct pfs_pg_end *server);
void pfs_session_follow_server(struct pfs_port_session *s, const unsigned char *bytes, size_t len);
/* Whether the session should be closed now. Call this before pfs_session_follow_client() sees the
 * client's new bytes. */
bool pfs_session_is_over(const struct pfs_port_session *s, const struct pfs_pg_end *server);

#endif
