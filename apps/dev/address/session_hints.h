/* Guesses the session state that a server can't report, by scanning the words that the client
 * sends. False positives are accepted. The main case is custom settings such as app.tenant: no
 * catalog lists them, but the server returns their values if asked by name. Nothing here does
 * I/O. */
#ifndef PFS_APPS_DEV_ADDRESS_SESSION_HINTS_H
#define PFS_APPS_DEV_ADDRESS_SESSION_HINTS_H

#include <stdbool.h>
#include <stddef.h>

/* Zeroed at first. */
struct pfs_session_hints {
    char names[8192];   /* possible names of custom settings, each followed by a comma */
    bool is_incomplete; /* `names` has overflowed */
    bool reads_types;   /* the client may have cached the OIDs of types */
    bool may_listen;

    char word[256]; /* the word that is being scanned */
    size_t word_len;
    bool expects_name;   /* `word` follows a keyword such as SET */
    bool takes_any_name; /* a setting's name was a parameter or an expression */
    bool follows_set_config, follows_zero;
};

/* Take the next piece of the body of a message of this type. */
void pfs_session_hints_scan(struct pfs_session_hints *h, unsigned char type,
                            const unsigned char *bytes, size_t len);

#endif
