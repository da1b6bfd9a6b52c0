/* Rewrites pg_hba.conf for a socket that only chosen users can reach: on it, a role may log in with
 * its password if it may do so over the network. No rule that needs no password is added. */
#ifndef PFS_PG_SERVER_HBA_RULES_H
#define PFS_PG_SERVER_HBA_RULES_H

#include <jansson.h>
#include <stdbool.h>

#include "base/err.h"

struct pfs_pg_hba_rewrite {
    const json_t *peers; /* names of the roles to which "local all all peer" still applies */
    bool loopback_only;  /* use only the network's rules for clients on this machine */
    bool adds_logins;    /* result: the new rules admit a password that the old ones didn't */
    char *text;          /* result, which needs no file beside it; the caller frees it */
};

/* Read the file and those that it includes. Errors: one can't be read; PFS_ENOMEM. */
int pfs_pg_hba_rewrite(const char *path, struct pfs_pg_hba_rewrite *h) PFS_MUST_USE;

#endif
