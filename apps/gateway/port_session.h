/* What the port needs for a session on a replica: the position that its client asks for, and a
 * moment at which it can be ended without harm. Threads: the port's. */
#ifndef PFS_APPS_GATEWAY_PORT_SESSION_H
#define PFS_APPS_GATEWAY_PORT_SESSION_H

#include "base/path.h"
#include "pg/wire/conversation.h"
#include "pg/wire/startup.h"

#define PFS_MIN_LSN "pagefs.min_lsn"

struct pfs_pg_end;

/* The value of that setting in a StartupMessage: a parameter, or a part of "options"; or "". */
struct pfs_path pfs_session_min_lsn(struct pfs_startup s);

/* No session is ended within a statement or a transaction. */
enum pfs_session_end {
    PFS_SESSION_STAYS,         /* for good, so the port needn't follow its messages */
    PFS_SESSION_MAY_END,       /* later */
    PFS_SESSION_ENDS_IF_QUIET, /* once it lies unused in a pool, which can replace it unnoticed */
    PFS_SESSION_ENDS_NEXT,     /* also when it begins its next transaction */
};

struct pfs_port_session {
    enum pfs_session_end end;
    struct pfs_conversation conversation;
    uint64_t followed_bytes; /* of the client's stream */
    uint64_t active_ns;
};

/* Begin to follow a session whose startup packet is queued for its server. */
void pfs_session_begin(struct pfs_port_session *s, const struct pfs_pg_end *server);
/* Follow what is newly queued for the server; follow the server's next bytes. */
void pfs_session_follow_client(struct pfs_port_session *s, const struct pfs_pg_end *server);
void pfs_session_follow_server(struct pfs_port_session *s, const unsigned char *bytes, size_t len);
/* Whether it is to be ended now. Ask before following the client's new bytes. */
bool pfs_session_is_over(const struct pfs_port_session *s, const struct pfs_pg_end *server);

#endif
