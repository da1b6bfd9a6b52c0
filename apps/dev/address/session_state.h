/* Reads a session's state from one server, and sets it up on another. All statements run in the
 * session itself, with its own rights. Threads: as in backend_client.h. */
#ifndef PFS_APPS_DEV_ADDRESS_SESSION_STATE_H
#define PFS_APPS_DEV_ADDRESS_SESSION_STATE_H

#include "apps/dev/address/backend_client.h"
#include "apps/dev/address/session_hints.h"

/* Zeroed at first, and kept for the whole session. */
struct pfs_session_state {
    struct pfs_text_list settings, roles, channels; /* statements that restore them */
    struct pfs_text_list prepared;                  /* three texts for each prepared statement */
    struct pfs_statement_shape *shapes;             /* one for each */
    struct pfs_text_list types; /* one text: the user's types on all servers that it has been on */

    bool in_transaction;   /* set by the caller; it is rolled back, and resumes as a failed one */
    char left_behind[64];  /* what can't move, such as "temporary tables"; or "" */
    bool lacks_statements; /* some prepared statement couldn't be restored */
};

/* Read the state of an idle session, which is of no use afterwards. False: it is unknown. */
bool pfs_session_save(struct pfs_session_state *s, const struct pfs_session_hints *hints,
                      struct pfs_backend *from) PFS_MUST_USE;
/* Give it to a new session. False: to->error says why that can't stand in for the old one. */
bool pfs_session_restore(struct pfs_session_state *s, const struct pfs_session_hints *hints,
                         struct pfs_backend *to) PFS_MUST_USE;
/* The text of a saved prepared statement; or "". */
const char *pfs_session_prepared_sql(const struct pfs_session_state *s, const char *name);
/* Free it. */
void pfs_session_state_release(struct pfs_session_state *s);

#endif
