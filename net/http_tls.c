#include "net/http_tls.h"

#include <gnutls/gnutls.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

struct pfs_http_keys {
    gnutls_certificate_credentials_t credentials;
    atomic_uint users;
};

struct pfs_http_tls {
    const char *cert_file, *key_file;
    pthread_mutex_t mu;         /* a leaf */
    struct pfs_http_keys *keys; /* guarded by mu */
};

void pfs_http_keys_put(struct pfs_http_keys *keys)
{
    if (!keys || --keys->users > 0)
        return;
    gnutls_certificate_free_credentials(keys->credentials);
    free(keys);
}

int pfs_http_tls_reload(struct pfs_http_tls *tls)
{
    struct pfs_http_keys *old, *keys = calloc(1, sizeof(*keys));
    int code;

    if (!keys || gnutls_certificate_allocate_credentials(&keys->credentials) < 0) {
        free(keys);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    keys->users = 1;
    code = gnutls_certificate_set_x509_key_file(keys->credentials, tls->cert_file, tls->key_file,
                                                GNUTLS_X509_FMT_PEM);
    if (code < 0) {
        pfs_http_keys_put(keys);
        return pfs_fail(PFS_EINVAL, "%s and %s: %s", tls->cert_file, tls->key_file,
                        gnutls_strerror(code));
    }
    pthread_mutex_lock(&tls->mu);
    old = tls->keys;
    tls->keys = keys;
    pthread_mutex_unlock(&tls->mu);
    pfs_http_keys_put(old);
    return 0;
}

int pfs_http_tls_load(const char *cert_file, const char *key_file, struct pfs_http_tls **out)
{
    struct pfs_http_tls *tls = calloc(1, sizeof(*tls));
    int err;

    if (!tls)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    tls->cert_file = cert_file;
    tls->key_file = key_file;
    pthread_mutex_init(&tls->mu, NULL);
    err = pfs_http_tls_reload(tls);
    if (err)
        pfs_http_tls_free(tls);
    else
        *out = tls;
    return err;
}

void pfs_http_tls_free(struct pfs_http_tls *tls)
{
    if (!tls)
        return;
    pfs_http_keys_put(tls->keys);
    pthread_mutex_destroy(&tls->mu);
    free(tls);
}

struct pfs_http_keys *pfs_http_tls_attach(struct pfs_http_tls *tls, void *session)
{
    struct pfs_http_keys *keys;

    pthread_mutex_lock(&tls->mu);
    keys = tls->keys;
    keys->users++;
    pthread_mutex_unlock(&tls->mu);
    /* If this fails, so does the handshake. */
    (void)gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, keys->credentials);
    return keys;
}
