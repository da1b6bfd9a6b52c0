/* When the certificates of this process expire, for its status and its metrics. pfs_tls_load()
 * notes what it loads, and net/metrics_http.h shows it. Threads: any. */
#ifndef PFS_NET_CERT_EXPIRY_H
#define PFS_NET_CERT_EXPIRY_H

#include <jansson.h>
#include <stdint.h>
#include <stdio.h>

#define PFS_CERT_WARN_DAYS 30 /* before the end; as in packaging/monitoring/alerts.yml */

enum pfs_cert_kind {
    PFS_CERT_OWN,
    PFS_CERT_AUTHORITY, /* the one that has signed our own */
};

/* Note the end of the certificate that is now in use from this file, in nanoseconds since 1970.
 * At most 16 files are kept; beyond that, those that expire first. */
void pfs_cert_expiry_note(enum pfs_cert_kind kind, const char *file, uint64_t end_ns);
/* The same for the first certificate in a file, if it has one. */
void pfs_cert_expiry_note_file(enum pfs_cert_kind kind, const char *file);

/* A list of {kind, file, expires_s}. Ownership: the caller's. */
json_t *pfs_cert_expiry_status(void);
/* Print the metric for Prometheus; nothing if this process has no certificate. */
void pfs_cert_expiry_print(FILE *f);

#endif
