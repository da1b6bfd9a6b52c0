/* Authenticates a client of the `pagefs dev` proxy. Two passwords are accepted: the role's own
 * password in pg_authid, and one that is derived from the caller's secret. The method is MD5 if the
 * role's own password is stored that way, and otherwise SCRAM. */
#ifndef PFS_APPS_DEV_ADDRESS_PASSWORD_CHECK_H
#define PFS_APPS_DEV_ADDRESS_PASSWORD_CHECK_H

#include "apps/dev/address/backend_client.h"
#include "apps/dev/address/scram_server.h"

struct pfs_password_check {
    char role[64];                       /* set by the caller */
    struct pfs_pg_verifier own, derived; /* as in pg_authid; own may be "" */
    struct pfs_pg_password nonce;
    char md5_salt[5]; /* "": the method is SCRAM */
    bool is_challenged;
    struct pfs_scram scram;
};

/* Step 1: read the role's own password, unless it has expired. Blocks. False: b->error says why. */
bool pfs_password_look_up(struct pfs_password_check *p, struct pfs_backend *b,
                          const struct sockaddr_un *server, const char *superuser);
/* Step 2: derive the second password from the secret, which takes milliseconds. False: OpenSSL
 * failed. */
bool pfs_password_derive(struct pfs_password_check *p, struct pfs_pg_password secret) PFS_MUST_USE;
/* Step 3: send the authentication request to the client. */
void pfs_password_ask(const struct pfs_password_check *p, struct pfs_pg_end *client);

enum pfs_password_result {
    PFS_PASSWORD_PENDING,
    PFS_PASSWORD_RIGHT, /* the client now waits for AuthenticationOk */
    PFS_PASSWORD_WRONG,
    PFS_PASSWORD_MALFORMED,
};
/* Take the client's message from `in` if it is complete, and answer it. */
enum pfs_password_result pfs_password_take(struct pfs_password_check *p, struct pfs_conn_buf *in,
                                           struct pfs_pg_end *client);

#endif
