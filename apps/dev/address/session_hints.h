/* What a server can't tell about a session, guessed generously from the words that its client
 * sends. Above all, no catalog lists custom settings such as app.tenant, but the server gives the
 * value of one that we can name. Nothing here does I/O. */
#ifndef PFS_APPS_DEV_ADDRESS_SESSION_HINTS_H
#define PFS_APPS_DEV_ADDRESS_SESSION_HINTS_H

#include <stdbool.h>
#include <stddef.h>

/* Zeroed at first. */
struct pfs_session_hints {
    char names[8192];   /* what may be custom settings, each followed by a comma */
    bool is_incomplete; /* there were too many */
    bool reads_types;   /* the client may have cached the OIDs of types */
    bool may_listen;

    char word[256]; /* the one that is being read */
    size_t word_len;
    bool expects_name;   /* it follows a word such as SET */
    bool takes_any_name; /* a setting's name was a parameter or an expression */
    bool follows_set_config, follows_zero;
};

/* Take the next piece of the body of a message of this type. */
void pfs_session_hints_scan(struct pfs_session_hints *h, unsigned char type,
                            const unsigned char *bytes, size_t len);

#endif
