#include "net/cert_make.h"

#include <arpa/inet.h>
#include <errno.h>
#include <limits.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/durable.h"
#include "base/path.h"
#include "base/replace_file.h"
#include "net/cert.h"

#define NAME_MAX_LEN 48
#define CLOCK_SKEW_S 3600 /* certificates are valid this much earlier, since clocks differ */

static int ssl_fail(const char *what)
{
    const char *reason = ERR_reason_error_string(ERR_peek_last_error());

    pfs_fail(PFS_EINVAL, "%s%s%s", what, reason ? ": " : "", reason ? reason : "");
    ERR_clear_error();
    return PFS_EINVAL;
}

/* --- files ------------------------------------------------------------------------------------ */

static int file_path(const char *dir, const char *name, const char *suffix, char path[PATH_MAX])
{
    if (snprintf(path, PATH_MAX, "%s/%s%s", dir, name, suffix) >= PATH_MAX)
        return pfs_fail(PFS_ENAMETOOLONG, "%s: too long", dir);
    return 0;
}

static int check_absent(const char *dir, const char *name)
{
    static const char *const suffixes[] = {".pem", ".key"};
    char path[PATH_MAX];

    for (int i = 0; i < 2; i++) {
        int err = file_path(dir, name, suffixes[i], path);

        if (err)
            return err;
        if (access(path, F_OK) == 0)
            return pfs_fail(PFS_EEXIST, "%s already exists and was not changed", path);
        if (errno != ENOENT)
            return pfs_fail_errno(errno, "%s", path);
    }
    return 0;
}

static int write_file(const char *dir, const char *name, const char *suffix, mode_t mode,
                      const char *text)
{
    const struct pfs_replace_options options = {.access = {.mode = mode, .ignores_umask = true}};

    return pfs_replace_file(dir, pfs_path("%s%s", name, suffix).s, text, &options);
}

static char *text_of(BIO *bio)
{
    char *data;
    const long len = BIO_get_mem_data(bio, &data);

    return pfs_text_of(data, (size_t)len);
}

/* key may be NULL. */
static int encode(EVP_PKEY *key, X509 *cert, struct pfs_cert_pem *out)
{
    BIO *key_pem = BIO_new(BIO_s_secmem()), *cert_pem = BIO_new(BIO_s_mem());
    int err = 0;

    *out = (struct pfs_cert_pem){0};
    if (!key_pem || !cert_pem || PEM_write_bio_X509(cert_pem, cert) != 1 ||
        !(out->cert = text_of(cert_pem)) ||
        (key && (PEM_write_bio_PrivateKey(key_pem, key, NULL, NULL, 0, NULL, NULL) != 1 ||
                 !(out->key = text_of(key_pem))))) {
        err = ssl_fail("the certificate can't be written as PEM");
        pfs_cert_pem_release(out);
    }
    BIO_free(key_pem);
    BIO_free(cert_pem);
    return err;
}

void pfs_cert_pem_release(struct pfs_cert_pem *pem)
{
    if (pem->key)
        explicit_bzero(pem->key, strlen(pem->key));
    free(pem->key);
    free(pem->cert);
    *pem = (struct pfs_cert_pem){0};
}

/* Takes the texts. */
static int write_pem(const char *dir, const char *name, struct pfs_cert_pem *pem)
{
    int err = pem->key ? write_file(dir, name, ".key", 0600, pem->key) : 0;

    if (!err)
        err = write_file(dir, name, ".pem", 0644, pem->cert);
    pfs_cert_pem_release(pem);
    return err;
}

static int read_key(const char *dir, const char *name, EVP_PKEY **out)
{
    char path[PATH_MAX];
    int err = file_path(dir, name, ".key", path);
    FILE *f = err ? NULL : fopen(path, "re");

    if (err)
        return err;
    if (!f)
        return pfs_fail_errno(errno, "%s", path);
    *out = PEM_read_PrivateKey(f, NULL, NULL, (void *)(uintptr_t) "");
    fclose(f);
    ERR_clear_error();
    return *out ? 0 : pfs_fail(PFS_EINVAL, "%s: not a PEM key, or protected by a password", path);
}

/* --- names ------------------------------------------------------------------------------------ */

static bool is_name(const char *name, const char *more, size_t max)
{
    size_t len = strlen(name);

    if (len == 0 || len > max || name[0] == '.' || name[0] == '-')
        return false;
    for (; *name; name++)
        if (!(*name >= 'a' && *name <= 'z') && !(*name >= 'A' && *name <= 'Z') &&
            !(*name >= '0' && *name <= '9') && !strchr(more, *name))
            return false;
    return true;
}

/* Add a name to the list, which then owns it. */
static int add_name(GENERAL_NAMES *names, int type, const void *bytes, size_t len)
{
    ASN1_STRING *value =
        type == GEN_IPADD ? ASN1_OCTET_STRING_new() : (ASN1_STRING *)ASN1_IA5STRING_new();
    GENERAL_NAME *name = GENERAL_NAME_new();

    if (value && name && ASN1_STRING_set(value, bytes, (int)len) == 1) {
        GENERAL_NAME_set0_value(name, type, value);
        if (sk_GENERAL_NAME_push(names, name) > 0)
            return 0;
        value = NULL;
    }
    ASN1_STRING_free(value);
    GENERAL_NAME_free(name);
    return pfs_fail(PFS_ENOMEM, "out of memory");
}

int pfs_cert_check_host(const char *host)
{
    unsigned char number[16];

    if (inet_pton(AF_INET, host, number) == 1 || inet_pton(AF_INET6, host, number) == 1 ||
        is_name(host, "._-", 253))
        return 0;
    return pfs_fail(PFS_EINVAL, "'%s' is neither a host name nor an IP address", host);
}

static int add_host(GENERAL_NAMES *names, const char *host)
{
    unsigned char number[16];
    int err = pfs_cert_check_host(host);

    if (err)
        return err;
    if (inet_pton(AF_INET, host, number) == 1)
        return add_name(names, GEN_IPADD, number, 4);
    if (inet_pton(AF_INET6, host, number) == 1)
        return add_name(names, GEN_IPADD, number, 16);
    return add_name(names, GEN_DNS, host, strlen(host));
}

static int add_uri(GENERAL_NAMES *names, const char *uri)
{
    return add_name(names, GEN_URI, uri, strlen(uri));
}

static int add_grant(GENERAL_NAMES *names, enum pfs_right right, const char *text)
{
    struct pfs_grant grant = {.right = right ? right : PFS_MAY_OWN};
    char uri[PFS_GRANT_URI];
    int err = pfs_grant_parse(text, &grant);

    if (err)
        return err;
    pfs_grant_print(&grant, uri);
    return add_uri(names, uri);
}

static int add_names(X509 *cert, const struct pfs_cert_request *order)
{
    GENERAL_NAMES *names = sk_GENERAL_NAME_new_null();
    int err = names ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    if (!err && order->safekeeper)
        err = add_uri(names, PFS_SAFEKEEPER_URI);
    for (unsigned i = 0; !err && order->hosts && order->hosts[i]; i++)
        err = add_host(names, order->hosts[i]);
    for (unsigned i = 0; !err && order->volumes && order->volumes[i]; i++)
        err = i < PFS_GRANTS_MAX
                  ? add_grant(names, order->right, order->volumes[i])
                  : pfs_fail(PFS_EINVAL, "more than %d volumes or branches", PFS_GRANTS_MAX);
    if (!err && X509_add1_ext_i2d(cert, NID_subject_alt_name, names, 0, 0) != 1)
        err = ssl_fail("the names can't be put into the certificate");
    sk_GENERAL_NAME_pop_free(names, GENERAL_NAME_free);
    return err;
}

/* --- certificates ----------------------------------------------------------------------------- */

static int add_extension(X509 *cert, X509 *issuer, int nid, const char *value)
{
    X509V3_CTX ctx;
    X509_EXTENSION *extension;
    bool good;

    X509V3_set_ctx(&ctx, issuer, cert, NULL, NULL, 0);
    extension = X509V3_EXT_conf_nid(NULL, &ctx, nid, value);
    good = extension && X509_add_ext(cert, extension, -1) == 1;
    X509_EXTENSION_free(extension);
    return good ? 0 : ssl_fail("an extension can't be put into the certificate");
}

static bool set_serial(X509 *cert)
{
    unsigned char serial[16];
    BIGNUM *number;
    bool good;

    if (RAND_bytes(serial, sizeof(serial)) != 1)
        return false;
    serial[0] = (serial[0] & 0x7f) | 0x40; /* positive, and always of the same length */
    number = BN_bin2bn(serial, sizeof(serial), NULL);
    good = number && BN_to_ASN1_INTEGER(number, X509_get_serialNumber(cert));
    BN_free(number);
    return good;
}

/* Begin a certificate: everything except its purpose, issuer and signature. */
static int begin_cert(const char *name, EVP_PKEY *key, time_t begin, time_t end, X509 **out)
{
    X509 *cert = X509_new();
    const bool good = cert && set_serial(cert) && X509_set_version(cert, X509_VERSION_3) == 1 &&
                      X509_time_adj_ex(X509_getm_notBefore(cert), 0, 0, &begin) &&
                      X509_time_adj_ex(X509_getm_notAfter(cert), 0, 0, &end) &&
                      X509_NAME_add_entry_by_txt(X509_get_subject_name(cert), "O", MBSTRING_ASC,
                                                 (const unsigned char *)"pagefs", -1, -1, 0) == 1 &&
                      X509_NAME_add_entry_by_txt(X509_get_subject_name(cert), "CN", MBSTRING_ASC,
                                                 (const unsigned char *)name, -1, -1, 0) == 1 &&
                      X509_set_pubkey(cert, key) == 1;

    if (good) {
        *out = cert;
        return 0;
    }
    X509_free(cert);
    return ssl_fail("a certificate can't be created");
}

static int sign(X509 *cert, X509 *issuer, EVP_PKEY *issuer_key)
{
    if (X509_set_issuer_name(cert, X509_get_subject_name(issuer)) == 1 &&
        X509_sign(cert, issuer_key, EVP_sha256()) > 0)
        return 0;
    return ssl_fail("the certificate can't be signed");
}

static int make_key(EVP_PKEY **out)
{
    *out = EVP_EC_gen("P-256");
    return *out ? 0 : ssl_fail("a key can't be generated");
}

/* key: to be written, too; or NULL. */
static int write_ca(const char *dir, X509 *cert, EVP_PKEY *key)
{
    struct pfs_cert_pem pem;
    const int err = encode(key, cert, &pem);

    return err ? err : write_pem(dir, PFS_CERT_NAME, &pem);
}

int pfs_cert_make_ca(const char *dir, time_t end, bool replace)
{
    EVP_PKEY *key = NULL;
    X509 *cert = NULL;
    time_t now = time(NULL);
    unsigned char random[4];
    char name[32];
    int err;

    if (pfs_mkdir_durably(dir, 0700) != 0 && errno != EEXIST)
        return pfs_fail_errno(errno, "%s", dir);
    err = replace ? 0 : check_absent(dir, PFS_CERT_NAME);
    if (!err && RAND_bytes(random, sizeof(random)) != 1)
        err = ssl_fail("can't get random numbers");
    if (!err)
        err = make_key(&key);
    if (err)
        return err;
    /* The name distinguishes this CA from others. */
    snprintf(name, sizeof(name), "pagefs CA %02x%02x%02x%02x", random[0], random[1], random[2],
             random[3]);
    err = begin_cert(name, key, now - CLOCK_SKEW_S,
                     end ? end : now + (time_t)PFS_CERT_CA_DAYS * 86400, &cert);
    if (!err)
        err = add_extension(cert, cert, NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
    if (!err)
        err = add_extension(cert, cert, NID_key_usage, "critical,keyCertSign,cRLSign");
    if (!err)
        err = add_extension(cert, cert, NID_subject_key_identifier, "hash");
    if (!err)
        err = sign(cert, cert, key);
    if (!err)
        err = write_ca(dir, cert, key);
    X509_free(cert);
    EVP_PKEY_free(key);
    return err;
}

int pfs_cert_make_self_signed(struct pfs_cert_pem *out)
{
    const time_t begin = time(NULL) - CLOCK_SKEW_S;
    EVP_PKEY *key = NULL;
    X509 *cert = NULL;
    int err = make_key(&key);

    if (!err)
        err = begin_cert("localhost", key, begin, begin + (time_t)PFS_CERT_DAYS * 86400, &cert);
    if (!err)
        err = sign(cert, cert, key);
    if (!err)
        err = encode(key, cert, out);
    X509_free(cert);
    EVP_PKEY_free(key);
    return err;
}

int pfs_cert_put_ca(const char *dir, struct pfs_cert_pem *ca)
{
    (void)mkdir(dir, 0700); /* if this fails, writing says why */
    return write_pem(dir, PFS_CERT_NAME, ca);
}

/* It may have expired. */
static int load_ca(const char *dir, X509 **cert_out, EVP_PKEY **key_out)
{
    char path[PATH_MAX];
    int err = file_path(dir, PFS_CERT_NAME, ".pem", path);

    if (!err)
        err = pfs_cert_read(path, cert_out);
    if (!err)
        err = read_key(dir, PFS_CERT_NAME, key_out);
    if (err)
        return err;
    if (X509_check_ca(*cert_out) != 1 || X509_check_private_key(*cert_out, *key_out) != 1) {
        ERR_clear_error();
        return pfs_fail(PFS_EINVAL, "%s: not a CA certificate, or ca.key is not its key", path);
    }
    return 0;
}

int pfs_cert_extend_ca(const char *dir)
{
    time_t needed = time(NULL) + (time_t)PFS_CERT_DAYS * 86400;
    EVP_PKEY *key = NULL;
    X509 *cert = NULL;
    int err = load_ca(dir, &cert, &key);

    if (!err && X509_cmp_time(X509_get0_notAfter(cert), &needed) < 0 &&
        X509_self_signed(cert, 1) == 1) {
        if (!set_serial(cert) ||
            !X509_time_adj_ex(X509_getm_notAfter(cert), PFS_CERT_CA_DAYS, 0, NULL))
            err = ssl_fail("the CA can't be extended");
        if (!err && !(err = sign(cert, cert, key)))
            err = write_ca(dir, cert, NULL);
    }
    X509_free(cert);
    EVP_PKEY_free(key);
    return err;
}

static int fill(X509 *cert, X509 *ca, EVP_PKEY *ca_key, const struct pfs_cert_request *order)
{
    int err = add_extension(cert, ca, NID_basic_constraints, "critical,CA:FALSE");

    if (!err)
        err = add_extension(cert, ca, NID_key_usage, "critical,digitalSignature");
    if (!err) /* servers are also clients, of other servers */
        err = add_extension(cert, ca, NID_ext_key_usage,
                            order->hosts ? "serverAuth,clientAuth" : "clientAuth");
    if (!err)
        err = add_names(cert, order);
    if (!err)
        err = add_extension(cert, ca, NID_subject_key_identifier, "hash");
    if (!err)
        err = add_extension(cert, ca, NID_authority_key_identifier, "keyid:always");
    return err ? err : sign(cert, ca, ca_key);
}

static int check_name(const char *name)
{
    if (is_name(name, "._-", NAME_MAX_LEN) && strcmp(name, PFS_CERT_NAME) != 0)
        return 0;
    return pfs_fail(PFS_EINVAL,
                    "'%s' can't be the name of a certificate: use letters, digits and '._-', at "
                    "most %d, and not '%s'",
                    name, NAME_MAX_LEN, PFS_CERT_NAME);
}

int pfs_cert_make_pem(const char *dir, const struct pfs_cert_request *order,
                      struct pfs_cert_pem *out)
{
    X509 *ca = NULL, *cert = NULL;
    EVP_PKEY *ca_key = NULL, *key = NULL;
    time_t begin = order->begin, end = order->end, now = time(NULL), ca_end;
    int err = check_name(order->name);

    if (!err)
        err = load_ca(dir, &ca, &ca_key);
    if (!err && X509_cmp_current_time(X509_get0_notAfter(ca)) <= 0)
        err = pfs_fail(PFS_EINVAL,
                       "%s/" PFS_CERT_NAME
                       ".pem: expired on %s; make a new CA, and then new certificates",
                       dir, pfs_cert_time(X509_get0_notAfter(ca)).s);
    if (!err)
        err = make_key(&key);
    if (!err) {
        ca_end = (time_t)(pfs_cert_time_ns(X509_get0_notAfter(ca)) / 1000000000);
        begin = begin ? begin : now - CLOCK_SKEW_S;
        end = end ? end : now + (time_t)PFS_CERT_DAYS * 86400;
        err = begin_cert(order->name, key, begin, end < ca_end ? end : ca_end, &cert);
    }
    if (!err)
        err = fill(cert, ca, ca_key, order);
    if (!err)
        err = encode(key, cert, out);
    X509_free(ca);
    X509_free(cert);
    EVP_PKEY_free(ca_key);
    EVP_PKEY_free(key);
    return err;
}

int pfs_cert_make(const char *dir, const struct pfs_cert_request *order)
{
    struct pfs_cert_pem pem;
    int err = check_name(order->name);

    if (!err && !order->replace)
        err = check_absent(dir, order->name);
    if (!err)
        err = pfs_cert_make_pem(dir, order, &pem);
    return err ? err : write_pem(dir, order->name, &pem);
}
