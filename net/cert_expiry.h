/* Tracks when the certificates of this process expire, for its status and its metrics.
 * pfs_tls_load() records the certificates that it loads, and net/metrics_http.h exports their
 * expiry times. Threads: any. */
#ifndef PFS_NET_CERT_EXPIRY_H
#define PFS_NET_CERT_EXPIRY_H

#include <jansson.h>
#include <stdint.h>
#include <stdio.h>

/* Warn this long before expiry; as in packaging/monitoring/alerts.yml. */
#define PFS_CERT_WARN_DAYS 30

enum pfs_cert_kind {
    PFS_CERT_OWN,
    PFS_CERT_AUTHORITY, /* the CA that has signed our certificate */
};

/* Record the expiry time, in nanoseconds since 1970, of the certificate that is now in use from
 * this file. At most 16 files are tracked; if there are more, those that expire first are kept. */
void pfs_cert_expiry_note(enum pfs_cert_kind kind, const char *file, uint64_t end_ns);
/* Like pfs_cert_expiry_note(), but reads the expiry time from the first certificate in `file`, if
 * there is one. */
void pfs_cert_expiry_note_file(enum pfs_cert_kind kind, const char *file);

/* A list of {kind, file, expires_s}. Ownership: the caller's. */
json_t *pfs_cert_expiry_status(void);
/* Print the metric for Prometheus; nothing if this process has no certificate. */
void pfs_cert_expiry_print(FILE *f);

#endif
