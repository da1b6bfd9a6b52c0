#include "apps/gateway/gateway_cert.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include "base/log.h"
#include "base/path.h"
#include "net/cert.h"
#include "net/cert_make.h"

#define DAY_S      ((time_t)86400)
#define LIFE_DAYS  397 /* browsers refuse more */
#define RENEW_DAYS 30

/* A crash may have come between writing the key and the certificate. */
static bool has_key(X509 *cert, const char *state_dir)
{
    FILE *f = fopen(pfs_path("%s/" PFS_GATEWAY_KEY, state_dir).s, "re");
    EVP_PKEY *key = f ? PEM_read_PrivateKey(f, NULL, NULL, (char[]){""}) : NULL;
    const bool has = key && X509_check_private_key(cert, key) == 1;

    EVP_PKEY_free(key);
    if (f)
        fclose(f);
    return has;
}

static bool is_good(const char *state_dir, const char *const *hosts)
{
    time_t soon = time(NULL) + RENEW_DAYS * DAY_S;
    X509 *cert = NULL, *ca = NULL;
    bool good = pfs_cert_read(pfs_path("%s/" PFS_GATEWAY_CERT, state_dir).s, &cert) == 0 &&
                pfs_cert_read(pfs_path("%s/" PFS_GATEWAY_CA, state_dir).s, &ca) == 0 &&
                X509_check_issued(ca, cert) == X509_V_OK && has_key(cert, state_dir) &&
                X509_cmp_time(X509_get0_notAfter(cert), &soon) > 0;

    for (; good && *hosts; hosts++)
        good = X509_check_ip_asc(cert, *hosts, 0) == 1 ||
               X509_check_host(cert, *hosts, 0, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT, NULL) == 1;
    X509_free(cert);
    X509_free(ca);
    ERR_clear_error();
    return good;
}

int pfs_gateway_cert_ensure(const char *state_dir, const char *const *hosts)
{
    const struct pfs_path dir = pfs_path("%s/tls", state_dir);
    const struct pfs_cert_request order = {
        .name = "gateway", .hosts = hosts, .end = time(NULL) + LIFE_DAYS * DAY_S, .replace = true};
    bool has_ca;
    int err;

    if (is_good(state_dir, hosts))
        return 0;
    if ((err = pfs_check_exists(state_dir, PFS_GATEWAY_CA, &has_ca)) ||
        (!has_ca && (err = pfs_cert_make_ca(dir.s, 0, true))))
        return err;
    if (chmod(dir.s, 0755) != 0) /* for ca.pem; the keys have mode 0600 */
        return pfs_fail_errno(errno, "%s", dir.s);
    if (!(err = pfs_cert_make(dir.s, &order)))
        pfs_log_info("gateway", "created the certificate %s/" PFS_GATEWAY_CERT, state_dir);
    return err;
}
