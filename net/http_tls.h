/* The certificate of an HTTP server (http_server.h), which can be replaced while it runs.
 * libmicrohttpd uses GnuTLS, so this is apart from tls.h. Threads: any. */
#ifndef PFS_NET_HTTP_TLS_H
#define PFS_NET_HTTP_TLS_H

#include "base/err.h"

struct pfs_http_tls;
struct pfs_http_keys; /* one certificate with its key */

/* Load PEM files: a certificate, optionally followed by its chain, and its key. Ownership: the
 * names must outlive *out. Errors: PFS_EINVAL, with the files' names; PFS_ENOMEM. */
int pfs_http_tls_load(const char *cert_file, const char *key_file,
                      struct pfs_http_tls **out) PFS_MUST_USE;
/* Reload the certificate and key, for new connections. After an error the old ones stay in use. */
int pfs_http_tls_reload(struct pfs_http_tls *tls) PFS_MUST_USE;
/* tls may be NULL. */
void pfs_http_tls_free(struct pfs_http_tls *tls);

/* Give a GnuTLS session that hasn't begun its handshake the current certificate. Ownership: the
 * caller releases the result with pfs_http_keys_put(), which accepts NULL, when the connection has
 * closed. */
struct pfs_http_keys *pfs_http_tls_attach(struct pfs_http_tls *tls, void *session);
void pfs_http_keys_put(struct pfs_http_keys *keys);

#endif
