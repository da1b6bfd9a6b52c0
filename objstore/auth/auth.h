/* Caches the credentials ("keys") for a bucket, and renews them. Private to objstore. Each cloud
 * has its own order of sources: auth_aws.h, auth_azure.c, auth_google.c.
 *
 * If a source is configured but fails, that is an error: the next source's keys may belong to
 * somebody else.
 *
 * The search of these sources is repeated when the store refuses the keys, and by a background task
 * before they expire. A request waits for a search only if there are no valid keys. Stores of one
 * process that would find the same keys share them, so that only one store has to ask the source.
 * Threads: any. */
#ifndef PFS_OBJSTORE_AUTH_AUTH_H
#define PFS_OBJSTORE_AUTH_AUTH_H

#include <stdbool.h>
#include <stdint.h>

#include "net/http_client.h"
#include "objstore/store_options.h"

#define PFS_AUTH_TOKEN_MAX  4096
#define PFS_AUTH_BEARER_MAX 16384

struct pfs_auth;

enum pfs_auth_kind {
    PFS_AUTH_SIGNING, /* a key id or Azure account, and a secret that is never sent */
    PFS_AUTH_BEARER,  /* an access token of OAuth */
    PFS_AUTH_SAS,     /* a shared access signature of Azure, which is a query string */
};

/* Where keys came from. If the configuration selects no source, the other sources are tried in
 * turn. Later searches use only the source that answered; otherwise an outage of that source would
 * change our identity. */
enum pfs_auth_origin {
    PFS_AUTH_CONFIGURED,
    PFS_AUTH_MACHINE,
    PFS_AUTH_CLI_FILE,
    PFS_AUTH_CLI_LOGIN
};

struct pfs_auth_keys {
    enum pfs_auth_kind kind;
    char access_key_id[256];
    char secret_access_key[256];
    char session_token[PFS_AUTH_TOKEN_MAX]; /* "" if there is none */
    char token[PFS_AUTH_BEARER_MAX];        /* for PFS_AUTH_BEARER and PFS_AUTH_SAS */
    uint64_t expires_ns;                    /* wall clock; 0: never */
    enum pfs_auth_origin origin;
};

struct pfs_auth_search {
    const struct pfs_obj_options *options;
    struct pfs_http *http;
    uint64_t deadline_ns;
    const struct pfs_auth_keys *previous; /* what the last search has found; NULL: nothing yet */
    /* The store refused the previous keys, and other keys may replace them even if they were
     * configured explicitly. */
    bool may_replace;
};

/* Search a cloud's sources for keys; stops early if pfs_cancel_flag() is set. Errors: PFS_ENOENT no
 * source has keys; those of pfs_auth_get(). */
typedef int pfs_auth_find(const struct pfs_auth_search *search, struct pfs_auth_keys *keys);
pfs_auth_find pfs_auth_find_aws, pfs_auth_find_azure, pfs_auth_find_google;

/* Borrows options and http until pfs_auth_destroy(). Errors: PFS_ENOMEM. */
int pfs_auth_create(pfs_auth_find *find, const struct pfs_obj_options *options,
                    struct pfs_http *http, struct pfs_auth **out) PFS_MUST_USE;
void pfs_auth_destroy(struct pfs_auth *auth);

/* Copy the keys that are valid now. Errors: PFS_EACCES there are none (the message lists the
 * sources that were tried); PFS_EIO the source doesn't answer; PFS_ECANCELED. cancel may be
 * NULL. */
int pfs_auth_get(struct pfs_auth *auth, uint64_t deadline_ns, const atomic_bool *cancel,
                 struct pfs_auth_keys *out) PFS_MUST_USE;
/* Report that the server has refused these keys. If they are still the current ones, the next
 * pfs_auth_get() searches again, with may_replace. Returns false if a new search can't find
 * different keys. */
bool pfs_auth_refused(struct pfs_auth *auth, const struct pfs_auth_keys *keys, bool may_replace);

#endif
