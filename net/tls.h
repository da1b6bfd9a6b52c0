/* Authentication by TLS 1.3 with certificates on both sides. rights.h says what they allow.
 *
 * The certificate of a server also has the DNS names and IP addresses at which it
 * can be reached. Like libcurl, the connecting side checks them against the address that it
 * wanted. */
#ifndef PFS_NET_TLS_H
#define PFS_NET_TLS_H

#include "net/rights.h"

/* The loaded certificates and key, shared by many connections; threads: any. Before each new
 * connection, files that have changed are loaded again. If they can't be used, or our certificate
 * isn't accepted by our own CA file any more, what was loaded before stays in use. Both outcomes
 * are logged. Existing connections continue with the old certificates. */
struct pfs_tls;

/* Load PEM files: one or more CA certificates; our own certificate, optionally followed by its
 * chain up to the CA; and our key. Logs if our certificate has expired or soon will. Errors, with
 * the file's name: PFS_EACCES, PFS_ENOENT, PFS_EINVAL it can't be read, isn't PEM, key and
 * certificate don't match, or others than its owner have access to the key's file.
 * Pass NULL as `ca_file` for a server with third-party clients. Such clients present no
 * certificate, and may use TLS 1.2. */
int pfs_tls_load(const char *ca_file, const char *cert_file, const char *key_file,
                 struct pfs_tls **out) PFS_MUST_USE;
/* Create a TLS context with a new self-signed certificate, which no client can verify, for a server
 * whose clients show no certificate. It has no files, so it must not be given to pfs_tls_reload()
 * or pfs_tls_check(). */
int pfs_tls_create_self_signed(struct pfs_tls **out) PFS_MUST_USE;
void pfs_tls_free(struct pfs_tls *tls);
/* Load the files again if they have changed. Call this every few seconds, so that the log soon says
 * whether new files are good, and warns in time of a certificate that expires. tls may be NULL. */
void pfs_tls_refresh(struct pfs_tls *tls);
/* Load the files again, even if they look the same. */
void pfs_tls_reload(struct pfs_tls *tls);

/* Check that our own certificate grants `right` on this volume and branch (rights.h). If `tls` is
 * NULL, everything is allowed. Errors: PFS_EACCES; the message names the file, the right, and how
 * to get it. */
int pfs_tls_check(struct pfs_tls *tls, enum pfs_right right, const uint8_t volume[16],
                  uint32_t branch) PFS_MUST_USE;

#endif
