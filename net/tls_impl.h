/* Encrypts and decrypts a TLS stream in memory, without socket I/O. The caller reads ciphertext
 * from the socket, and sends ciphertext from a queue. So the socket is read and written in large
 * pieces, whatever the size of TLS records, and no received data is left inside OpenSSL, where it
 * might never be noticed. */
#ifndef PFS_NET_TLS_IMPL_H
#define PFS_NET_TLS_IMPL_H

#include <openssl/ssl.h>

#include "net/address.h"
#include "net/conn_buf.h"
#include "net/tls.h"

#define PFS_TLS_RECORD 16384 /* maximum plaintext in a record */

/* OpenSSL keeps pointers to this struct, so it must not be moved. */
struct pfs_tls_stream {
    SSL *ssl;                 /* NULL: not started */
    struct pfs_conn_buf *out; /* receives ciphertext */
    const unsigned char *in;  /* received ciphertext that isn't consumed yet; set during a call */
    size_t in_len;
    /* Name or address that the other side's certificate must have; "" on the accepting side. */
    char host[PFS_HOST_MAX];
    /* The ALPN protocol that the accepting side supports. Set it after pfs_tls_begin(). */
    const char *protocol;
    char why[320]; /* why the peer's certificate was refused; "": it wasn't */
};

enum pfs_tls_result {
    PFS_TLS_DONE,
    PFS_TLS_MORE,   /* needs more input; all of `in` was consumed */
    PFS_TLS_ENDED,  /* the other side has closed its direction */
    PFS_TLS_FAILED, /* see pfs_tls_why(); out may contain an alert for the other side */
};

/* Start a TLS stream that writes its ciphertext to `out`. `host` is the server's name or address,
 * or NULL on the accepting side. Returns false if there is no memory. */
bool pfs_tls_begin(struct pfs_tls_stream *s, struct pfs_tls *tls, const char *host,
                   struct pfs_conn_buf *out);
void pfs_tls_end(struct pfs_tls_stream *s);

/* Continue the handshake. DONE: it is complete. */
enum pfs_tls_result pfs_tls_handshake(struct pfs_tls_stream *s);
/* Decrypt up to max bytes. *n_out is 0 unless DONE. */
enum pfs_tls_result pfs_tls_read(struct pfs_tls_stream *s, void *buf, size_t max, size_t *n_out);
/* Encrypt everything; more than PFS_TLS_RECORD bytes become several records. */
enum pfs_tls_result pfs_tls_write(struct pfs_tls_stream *s, const void *data, size_t len);
/* Send the close_notify alert, if the handshake is complete, so that the peer knows that the stream
 * wasn't truncated. */
void pfs_tls_send_close_notify(struct pfs_tls_stream *s);
/* Whether the handshake has agreed on s->protocol. */
bool pfs_tls_has_protocol(const struct pfs_tls_stream *s);

/* Describe why the last call has FAILED, for people. */
void pfs_tls_why(const struct pfs_tls_stream *s, char *text, size_t size);
/* The rights of the other side's certificate, after the handshake. */
void pfs_tls_rights(const struct pfs_tls_stream *s, struct pfs_rights *out);

/* Two checks for a stream that was begun with `tls` and has completed its handshake. The first
 * returns whether our certificate files were reloaded since. The second checks whether a new
 * handshake would still accept the peer's certificate. Errors: PFS_EACCES it wouldn't. */
bool pfs_tls_was_reloaded(struct pfs_tls *tls, const struct pfs_tls_stream *s);
int pfs_tls_verify_again(struct pfs_tls *tls, const struct pfs_tls_stream *s) PFS_MUST_USE;

/* Create an OpenSSL session; NULL: out of memory. */
SSL *pfs_tls_ssl(struct pfs_tls *tls);
/* A callback for SSL_CTX_set_verify that stores the reason in the stream if a certificate is
 * refused. */
int pfs_tls_verify(int good, X509_STORE_CTX *store);
/* A callback for SSL_CTX_set_alpn_select_cb. It refuses a client that offers only other protocols
 * than the stream's. */
int pfs_tls_choose_protocol(SSL *ssl, const unsigned char **out, unsigned char *out_len,
                            const unsigned char *offered, unsigned len, void *unused);

#endif
