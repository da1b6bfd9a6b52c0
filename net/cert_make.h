/* Creates certificates for a small cluster: a CA in a directory, and certificates signed by it.
 *
 *     DIR/ca.pem, DIR/ca.key          the CA. Its key is needed only for signing
 *     DIR/NAME.pem, DIR/NAME.key      of a server or a client
 *
 * Keys are P-256, with mode 0600. Existing files are replaced only on request. Files are written
 * atomically, a key before its certificate. */
#ifndef PFS_NET_CERT_MAKE_H
#define PFS_NET_CERT_MAKE_H

#include <time.h>

#include "net/rights.h"

/* Validity periods. They are long, because certificates renewed by hand are renewed rarely, and
 * expired ones stop all work. */
#define PFS_CERT_CA_DAYS 3650
#define PFS_CERT_DAYS    1095
#define PFS_CERT_NAME    "ca" /* reserved for the CA */

struct pfs_cert_request {
    const char *name; /* up to 48 letters, digits and "._-" */
    bool safekeeper;
    const char *const *hosts;   /* its DNS names and IP addresses; ends with NULL */
    const char *const *volumes; /* "VOLUME" or "VOLUME:BRANCH" (rights.h); ends with NULL */
    enum pfs_right right;       /* the right granted on `volumes`; 0: owner */
    /* The validity period. `end` is capped at the CA's expiry. If both are 0, the certificate is
     * valid from an hour ago, for PFS_CERT_DAYS. */
    time_t begin, end;
    bool replace;
};

/* Create DIR (0700), if necessary, and a CA in it. Errors: PFS_EEXIST, PFS_ENOENT, PFS_EACCES,
 * PFS_EIO, PFS_ENOMEM. */
int pfs_cert_make_ca(const char *dir, time_t end, bool replace) PFS_MUST_USE;

/* If the CA in DIR would expire before a new certificate does, extend it to PFS_CERT_CA_DAYS from
 * now. The CA keeps its key and name, so programs with either version of it accept the certificates
 * of both. A CA that another CA has signed is left unchanged. Errors: those of pfs_cert_make_ca();
 * PFS_EINVAL the certificate isn't a CA. */
int pfs_cert_extend_ca(const char *dir) PFS_MUST_USE;

/* Check that this is a DNS name without wildcards, or an IP address. Errors: PFS_EINVAL. */
int pfs_cert_check_host(const char *host) PFS_MUST_USE;

/* Create a key, and a certificate signed by the CA in DIR. Errors: those of pfs_cert_make_ca();
 * PFS_EINVAL a name, host or volume is invalid, the CA has expired, or it isn't a CA. */
int pfs_cert_make(const char *dir, const struct pfs_cert_request *order) PFS_MUST_USE;

/* Like pfs_cert_make(), but returns PEM strings instead of writing files. On success the caller
 * frees them with pfs_cert_pem_release(). */
struct pfs_cert_pem {
    char *cert, *key;
};
int pfs_cert_make_pem(const char *dir, const struct pfs_cert_request *order,
                      struct pfs_cert_pem *out) PFS_MUST_USE;
void pfs_cert_pem_release(struct pfs_cert_pem *pem);
/* Create a key and a self-signed certificate as PEM strings, for a server whose clients insist on
 * TLS but check no certificate. */
int pfs_cert_make_self_signed(struct pfs_cert_pem *out) PFS_MUST_USE;

/* Create DIR (0700), if necessary, and write an existing CA's certificate and key there, without
 * checking them. Releases `ca`. Errors: PFS_ENOENT, PFS_EACCES, PFS_EIO. */
int pfs_cert_put_ca(const char *dir, struct pfs_cert_pem *ca) PFS_MUST_USE;

#endif
