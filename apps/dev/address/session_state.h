/* Reads a session's state from one server, and sets it up on another. All statements run in the
 * session itself, with its own rights. Threads: as in backend_client.h. */
#ifndef PFS_APPS_DEV_ADDRESS_SESSION_STATE_H
#define PFS_APPS_DEV_ADDRESS_SESSION_STATE_H

#include "apps/dev/address/backend_client.h"
#include "apps/dev/address/session_hints.h"

/* The saved state of one client's session. Initially zeroed; the same struct is used for the whole
 * session. */
struct pfs_session_state {
    struct pfs_text_list settings, roles, channels; /* statements that restore them */
    struct pfs_text_list prepared;      /* name, SQL and `from_sql` of each prepared statement */
    struct pfs_statement_shape *shapes; /* one for each prepared statement */
    /* One item: the user-defined types of all servers that the session has used. */
    struct pfs_text_list types;

    /* Set by the caller. The open transaction is rolled back, and the session resumes in a failed
     * transaction. */
    bool in_transaction;
    char left_behind[64];  /* what can't move, such as "temporary tables"; or "" */
    bool lacks_statements; /* some prepared statement couldn't be restored */
};

/* Read the state of an idle session, which is unusable afterwards. False: the state couldn't be
 * read. */
bool pfs_session_save(struct pfs_session_state *s, const struct pfs_session_hints *hints,
                      struct pfs_backend *from) PFS_MUST_USE;
/* Restore the state in a new session. False: to->error says why the new session can't replace the
 * old one. */
bool pfs_session_restore(struct pfs_session_state *s, const struct pfs_session_hints *hints,
                         struct pfs_backend *to) PFS_MUST_USE;
/* The text of a saved prepared statement; or "". */
const char *pfs_session_prepared_sql(const struct pfs_session_state *s, const char *name);
/* Free the saved state. */
void pfs_session_state_release(struct pfs_session_state *s);

#endif
