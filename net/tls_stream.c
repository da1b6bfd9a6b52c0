/* Encrypts and decrypts a TLS stream in memory (tls_impl.h), and turns TLS failures into readable
 * messages. */
#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "net/cert.h"
#include "net/tls_impl.h"

/* --- OpenSSL's side: a BIO that reads s->in and writes s->out -------------------------------- */

static BIO_METHOD *method;

static int bio_read(BIO *bio, char *buf, int len)
{
    struct pfs_tls_stream *s = BIO_get_data(bio);
    size_t n = len > 0 ? (size_t)len : 0;

    BIO_clear_retry_flags(bio);
    if (s->in_len == 0) {
        BIO_set_retry_read(bio);
        return -1;
    }
    if (n > s->in_len)
        n = s->in_len;
    memcpy(buf, s->in, n);
    s->in += n;
    s->in_len -= n;
    return (int)n;
}

static int bio_write(BIO *bio, const char *buf, int len)
{
    struct pfs_tls_stream *s = BIO_get_data(bio);

    BIO_clear_retry_flags(bio);
    return len >= 0 && pfs_conn_buf_put(s->out, buf, (size_t)len) ? len : -1;
}

static long bio_ctrl(BIO *bio, int what, long number, void *pointer)
{
    (void)bio, (void)number, (void)pointer;
    return what == BIO_CTRL_FLUSH;
}

static void make_method(void)
{
    method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "pagefs bytes");
    if (method) {
        BIO_meth_set_read(method, bio_read);
        BIO_meth_set_write(method, bio_write);
        BIO_meth_set_ctrl(method, bio_ctrl);
    }
}

static BIO *make_bio(struct pfs_tls_stream *s)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    BIO *bio;

    pthread_once(&once, make_method);
    bio = method ? BIO_new(method) : NULL;
    if (bio) {
        BIO_set_data(bio, s);
        BIO_set_init(bio, 1);
    }
    return bio;
}

/* --- bytes ------------------------------------------------------------------------------------ */

/* A client expects a certificate for the host that it connects to, by name or IP address. */
static bool expect_host(SSL *ssl, const char *host)
{
    unsigned char number[16];

    SSL_set_hostflags(ssl, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
    if (inet_pton(AF_INET, host, number) == 1 || inet_pton(AF_INET6, host, number) == 1)
        return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host) == 1;
    return SSL_set1_host(ssl, host) == 1 && SSL_set_tlsext_host_name(ssl, host) == 1;
}

bool pfs_tls_begin(struct pfs_tls_stream *s, struct pfs_tls *tls, const char *host,
                   struct pfs_conn_buf *out)
{
    BIO *bio = make_bio(s);

    *s = (struct pfs_tls_stream){.ssl = pfs_tls_ssl(tls), .out = out};
    if (!bio || !s->ssl || (host && !expect_host(s->ssl, host))) {
        BIO_free(bio);
        pfs_tls_end(s);
        ERR_clear_error();
        return false;
    }
    SSL_set_bio(s->ssl, bio, bio);
    SSL_set_app_data(s->ssl, s);
    snprintf(s->host, sizeof(s->host), "%s", host ? host : "");
    if (host)
        SSL_set_connect_state(s->ssl);
    else
        SSL_set_accept_state(s->ssl);
    return true;
}

void pfs_tls_end(struct pfs_tls_stream *s)
{
    SSL_free(s->ssl);
    s->ssl = NULL;
}

static enum pfs_tls_result result(struct pfs_tls_stream *s, int returned)
{
    if (returned == 1)
        return PFS_TLS_DONE;
    switch (SSL_get_error(s->ssl, returned)) {
    case SSL_ERROR_WANT_READ:
        return PFS_TLS_MORE;
    case SSL_ERROR_ZERO_RETURN:
        return PFS_TLS_ENDED;
    default:
        return PFS_TLS_FAILED;
    }
}

enum pfs_tls_result pfs_tls_handshake(struct pfs_tls_stream *s)
{
    ERR_clear_error();
    return result(s, SSL_do_handshake(s->ssl));
}

enum pfs_tls_result pfs_tls_read(struct pfs_tls_stream *s, void *buf, size_t max, size_t *n_out)
{
    ERR_clear_error();
    *n_out = 0;
    return result(s, SSL_read_ex(s->ssl, buf, max, n_out));
}

enum pfs_tls_result pfs_tls_write(struct pfs_tls_stream *s, const void *data, size_t len)
{
    size_t n;

    ERR_clear_error();
    return result(s, SSL_write_ex(s->ssl, data, len, &n));
}

void pfs_tls_send_close_notify(struct pfs_tls_stream *s)
{
    if (SSL_is_init_finished(s->ssl))
        (void)SSL_shutdown(s->ssl);
    ERR_clear_error();
}

/* OpenSSL has checked that the list is a series of names, each behind a byte with its length. */
int pfs_tls_choose_protocol(SSL *ssl, const unsigned char **out, unsigned char *out_len,
                            const unsigned char *offered, unsigned len, void *unused)
{
    const struct pfs_tls_stream *s = SSL_get_app_data(ssl);

    (void)unused;
    if (!s || !s->protocol)
        return SSL_TLSEXT_ERR_NOACK;
    for (unsigned at = 0; at < len; at += 1U + offered[at]) {
        *out = offered + at + 1;
        *out_len = offered[at];
        if (*out_len == strlen(s->protocol) && memcmp(*out, s->protocol, *out_len) == 0)
            return SSL_TLSEXT_ERR_OK;
    }
    return SSL_TLSEXT_ERR_ALERT_FATAL;
}

bool pfs_tls_has_protocol(const struct pfs_tls_stream *s)
{
    const unsigned char *name;
    unsigned len;

    SSL_get0_alpn_selected(s->ssl, &name, &len);
    return len > 0;
}

/* --- error messages --------------------------------------------------------------------------- */

/* Describe what is wrong with a certificate, once OpenSSL has found an error. */
static void describe(const struct pfs_tls_stream *s, X509_STORE_CTX *store, char *text, size_t size)
{
    int error = X509_STORE_CTX_get_error(store);
    X509 *x509 = X509_STORE_CTX_get_current_cert(store);
    const char *whose =
        X509_STORE_CTX_get_error_depth(store) > 0 ? "the certificate of its CA" : "its certificate";
    char names[160];

    switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        snprintf(text, size, "%s has expired on %s", whose,
                 pfs_cert_time(X509_get0_notAfter(x509)).s);
        break;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        snprintf(text, size, "%s is not valid before %s: is a clock wrong?", whose,
                 pfs_cert_time(X509_get0_notBefore(x509)).s);
        break;
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        pfs_cert_hosts(x509, names, sizeof(names));
        snprintf(text, size, "its certificate is for %s, not for %s", names[0] ? names : "no host",
                 s->host);
        break;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
        snprintf(text, size, "its certificate is not signed by our CA");
        break;
    case X509_V_ERR_INVALID_PURPOSE:
        snprintf(text, size, "its certificate is not valid for %s",
                 s->host[0] ? "accepting connections" : "connecting to others");
        break;
    default:
        snprintf(text, size, "%s is not accepted: %s", whose, X509_verify_cert_error_string(error));
    }
}

int pfs_tls_verify(int good, X509_STORE_CTX *store)
{
    SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct pfs_tls_stream *s = ssl ? SSL_get_app_data(ssl) : NULL;

    if (!good && s)
        describe(s, store, s->why, sizeof(s->why));
    return good;
}

/* Why the other side rejects us. */
static const char *alert_text(int reason)
{
    switch (reason) {
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
        return "it doesn't accept our certificate: not signed by its CA";
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
        return "it doesn't accept our certificate: expired, or not valid yet";
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
        return "it requires a certificate, and we have none";
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_REVOKED:
    case SSL_R_TLSV1_ALERT_DECRYPT_ERROR:
        return "it doesn't accept our certificate";
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
        return "it has shown no certificate";
    case SSL_R_WRONG_VERSION_NUMBER:
    case SSL_R_HTTP_REQUEST:
    case SSL_R_UNEXPECTED_MESSAGE:
        return "what it sent is not TLS 1.3";
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_TLSV1_ALERT_PROTOCOL_VERSION:
        return "it doesn't speak TLS 1.3";
    default:
        return NULL;
    }
}

void pfs_tls_why(const struct pfs_tls_stream *s, char *text, size_t size)
{
    unsigned long error = ERR_peek_last_error();
    const char *known =
        ERR_GET_LIB(error) == ERR_LIB_SSL ? alert_text(ERR_GET_REASON(error)) : NULL;
    const char *reason = ERR_reason_error_string(error);

    if (s->why[0])
        snprintf(text, size, "%s", s->why);
    else if (known)
        snprintf(text, size, "%s", known);
    else
        snprintf(text, size, "TLS: %s", reason ? reason : "failed for an unknown reason");
    ERR_clear_error();
}

void pfs_tls_rights(const struct pfs_tls_stream *s, struct pfs_rights *out)
{
    pfs_cert_rights(SSL_get0_peer_certificate(s->ssl), out);
}
