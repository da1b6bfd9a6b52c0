/* The certificate that a gateway creates for itself, in its state directory:
 *
 *     tls/ca.pem, tls/ca.key              its own authority, which clients are told to trust
 *     tls/gateway.pem, tls/gateway.key    made anew if it lacks a host or expires within a month */
#ifndef PFS_APPS_GATEWAY_GATEWAY_CERT_H
#define PFS_APPS_GATEWAY_GATEWAY_CERT_H

#include "base/err.h"

#define PFS_GATEWAY_CA   "tls/ca.pem"
#define PFS_GATEWAY_CERT "tls/gateway.pem"
#define PFS_GATEWAY_KEY  "tls/gateway.key"

/* Create or renew these files as needed. hosts: names and addresses, up to a NULL. Errors: those of
 * net/cert_make.h. */
int pfs_gateway_cert_ensure(const char *state_dir, const char *const *hosts) PFS_MUST_USE;

#endif
