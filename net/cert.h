/* Reads certificates: for checking rights, for messages, and for `pagefs cert show`. */
#ifndef PFS_NET_CERT_H
#define PFS_NET_CERT_H

#include <openssl/x509.h>

#include "base/timetext.h"
#include "net/tls.h"

/* Read the first certificate of a PEM file. The caller frees it with X509_free(). Errors:
 * PFS_ENOENT, PFS_EACCES, PFS_EIO; PFS_EINVAL there is none. */
int pfs_cert_read(const char *file, X509 **out) PFS_MUST_USE;

/* Get the access rights (rights.h) that a certificate grants. If `cert` is NULL, there are none. */
void pfs_cert_rights(X509 *cert, struct pfs_rights *out);
/* List the certificate's DNS names and IP addresses, separated by ", "; "" if there are none. */
void pfs_cert_hosts(X509 *cert, char *text, size_t size);
/* Get the common name of a subject or an issuer. */
void pfs_cert_name(const X509_NAME *name, char *text, size_t size);

/* Convert a certificate's time to nanoseconds since 1970, or to text. */
uint64_t pfs_cert_time_ns(const ASN1_TIME *time);
struct pfs_time_str pfs_cert_time(const ASN1_TIME *time);

#endif
