#include "apps/csi/csi_certificates.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/path.h"
#include "base/textfile.h"
#include "base/thread.h"
#include "net/cert.h"
#include "net/cert_make.h"

#define DAY_S      86400
#define VALID_DAYS 365
#define RENEW_DAYS 120 /* before its end; long before the alerts fire */
#define POLL_NS    (60 * PFS_NS_PER_S)
#define RETRY_NS   (2 * PFS_NS_PER_S)
#define HOSTS_MAX  64
#define PEM_MAX    (64 << 10)

/* One --issue. */
struct cert_spec {
    struct pfs_path text; /* the strings below point into it */
    const char *secret;
    const char *hosts[HOSTS_MAX + 1];
    struct pfs_cert_request order;
};

static struct {
    const struct csi_driver *driver;
    struct pfs_path namespace, dir;
    const char *authority; /* the name of its Secret */
    pthread_t thread;
    atomic_bool stop;
    pthread_mutex_t mu;
    char problem[512]; /* guarded by mu; "": all Secrets were good at the last check */
} issuer = {.mu = PTHREAD_MUTEX_INITIALIZER, .problem = "the Secrets haven't been looked at yet"};

/* --- the options ------------------------------------------------------------------------------ */

static int take_role(const char *role, struct pfs_cert_request *order)
{
    static const char *const all[] = {"*", NULL};

    order->name = role;
    order->safekeeper = strcmp(role, "safekeeper") == 0;
    for (enum pfs_right right = PFS_MAY_READ; right <= PFS_MAY_OWN; right++)
        if (strcmp(role, pfs_right_role(right)) == 0) {
            order->right = right;
            order->volumes = all;
        }
    return order->safekeeper || order->right
               ? 0
               : pfs_fail(PFS_EINVAL,
                          "the role must be safekeeper, owner, writer, compute or reader");
}

static int parse_spec(const char *text, struct cert_spec *w)
{
    char *rest = w->text.s;
    int err;

    *w = (struct cert_spec){.text = pfs_path("%s", text)};
    w->secret = strsep(&rest, "=");
    if (!rest || !*w->secret)
        err = pfs_fail(PFS_EINVAL, "it must be SECRET=ROLE[,HOST...]");
    else
        err = take_role(strsep(&rest, ","), &w->order);
    for (unsigned n = 0; rest && !err; n++) {
        if (n == HOSTS_MAX)
            err = pfs_fail(PFS_EINVAL, "it has more than %d hosts", HOSTS_MAX);
        else
            err = pfs_cert_check_host(w->hosts[n] = strsep(&rest, ","));
        w->order.hosts = w->hosts;
    }
    return err ? pfs_context(err, "--issue %s", text) : 0;
}

int csi_certificates_check(const struct csi_driver *d)
{
    const char *slash = d->authority ? strchr(d->authority, '/') : NULL;
    struct cert_spec w;
    int err = 0;

    if (d->roles != CSI_ROLE_CERTIFICATES)
        return d->authority || d->issue[0]
                   ? pfs_fail(PFS_EINVAL, "--authority and --issue are for --role certificates")
                   : 0;
    if (!slash || slash == d->authority || !slash[1])
        return pfs_fail(PFS_EINVAL, "--role certificates needs --authority NAMESPACE/SECRET");
    for (unsigned i = 0; d->issue[i] && !err; i++)
        if (!(err = parse_spec(d->issue[i], &w)) && strcmp(w.secret, slash + 1) == 0)
            err = pfs_fail(PFS_EINVAL, "--issue: %s is the authority's Secret", w.secret);
    return err;
}

/* --- Secrets ---------------------------------------------------------------------------------- */

/* One that doesn't exist comes as a new object without data. */
static int get_secret(const char *name, json_t **out)
{
    const int err = kube_api_get(issuer.driver->kube, "secrets", issuer.namespace.s, name, out);

    if (err != PFS_ENOENT)
        return err;
    *out = json_pack("{s:s, s:s, s:s, s:{s:s, s:{s:s}}}", "apiVersion", "v1", "kind", "Secret",
                     "type", "kubernetes.io/tls", "metadata", "name", name, "labels",
                     "app.kubernetes.io/managed-by", "pagefs-csi");
    return *out ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

/* The text of a file in a Secret; "" if it is missing, NULL without memory. The caller frees it. */
static char *file_of(const json_t *secret, const char *file)
{
    const char *coded = kube_text(secret, "data", file, NULL);
    const size_t len = strlen(coded);
    unsigned char *text = calloc(1, len + 1);

    if (text && EVP_DecodeBlock(text, (const unsigned char *)coded, (int)len) < 0)
        *text = '\0';
    return (char *)text;
}

static struct pfs_cert_pem pem_of(const json_t *secret)
{
    return (struct pfs_cert_pem){file_of(secret, "tls.crt"), file_of(secret, "tls.key")};
}

static bool has_file(const json_t *secret, const char *file, const char *text)
{
    char *found = file_of(secret, file);
    const bool same = found && strcmp(found, text) == 0;

    free(found);
    return same;
}

/* The API server merges stringData into data. */
static int put_secret(json_t *secret, const struct pfs_cert_pem *pem, const char *ca)
{
    if (json_object_set_new(
            secret, "stringData",
            json_pack("{s:s, s:s, s:s}", "tls.crt", pem->cert, "tls.key", pem->key, "ca.crt", ca)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return kube_api_put(issuer.driver->kube, "secrets", issuer.namespace.s, secret);
}

/* --- the authority ---------------------------------------------------------------------------- */

static int read_text(const char *suffix, char **out)
{
    struct pfs_buf text;
    int err;

    pfs_buf_init(&text, PEM_MAX);
    err = pfs_textfile_read_verbatim(
        NULL, pfs_path("%s/" PFS_CERT_NAME "%s", issuer.dir.s, suffix).s, &text);
    if (!err && !(*out = strdup((const char *)text.data)))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_textfile_wipe(&text);
    return err;
}

static int unpack_authority(const json_t *secret)
{
    struct pfs_cert_pem pem = pem_of(secret);
    int err = pem.cert && pem.key ? pfs_cert_put_ca(issuer.dir.s, &pem)
                                  : pfs_fail(PFS_ENOMEM, "out of memory");

    pfs_cert_pem_release(&pem);
    if (!err && (err = pfs_cert_extend_ca(issuer.dir.s)))
        err = pfs_context(err, "the Secret %s can't sign (restore it, or delete it for a new one)",
                          issuer.authority);
    return err;
}

/* Afterwards the directory has the same authority as its Secret. The caller releases *ca. */
static int keep_authority(struct pfs_cert_pem *ca)
{
    json_t *secret;
    bool is_new;
    int err = get_secret(issuer.authority, &secret);

    if (err)
        return err;
    is_new = !*kube_text(secret, "metadata", "resourceVersion", NULL);
    err = is_new ? pfs_cert_make_ca(issuer.dir.s, 0, true) : unpack_authority(secret);
    if (!err && !(err = read_text(".pem", &ca->cert)) && !(err = read_text(".key", &ca->key)) &&
        !has_file(secret, "tls.crt", ca->cert) && !(err = put_secret(secret, ca, ca->cert)))
        pfs_log_info("csi", "%s the authority in the Secret %s", is_new ? "made" : "extended",
                     issuer.authority);
    json_decref(secret);
    return err;
}

/* --- certificates ----------------------------------------------------------------------------- */

static X509 *parse_cert(const char *text)
{
    BIO *bio = text ? BIO_new_mem_buf(text, -1) : NULL;
    X509 *cert = bio ? PEM_read_bio_X509(bio, NULL, NULL, NULL) : NULL;

    BIO_free(bio);
    return cert;
}

static bool is_key_of(const char *text, const X509 *cert)
{
    BIO *bio = text ? BIO_new_mem_buf(text, -1) : NULL;
    EVP_PKEY *key = bio ? PEM_read_bio_PrivateKey(bio, NULL, NULL, (void *)(uintptr_t) "") : NULL;
    const bool is = key && X509_check_private_key(cert, key) == 1;

    EVP_PKEY_free(key);
    BIO_free(bio);
    return is;
}

/* Rights and hosts are both in this extension. */
static bool have_same_names(const X509 *a, const X509 *b)
{
    X509_EXTENSION *of_a = X509_get_ext(a, X509_get_ext_by_NID(a, NID_subject_alt_name, -1));
    X509_EXTENSION *of_b = X509_get_ext(b, X509_get_ext_by_NID(b, NID_subject_alt_name, -1));

    return of_a && of_b &&
           ASN1_STRING_cmp(X509_EXTENSION_get_data(of_a), X509_EXTENSION_get_data(of_b)) == 0;
}

/* Near the end of an authority that can't be extended, a new one would last no longer. */
static bool is_old(const X509 *cert, const X509 *fresh)
{
    const uint64_t end_ns = pfs_cert_time_ns(X509_get0_notAfter(cert));

    return end_ns < pfs_wall_ns() + (uint64_t)RENEW_DAYS * DAY_S * PFS_NS_PER_S &&
           end_ns < pfs_cert_time_ns(X509_get0_notAfter(fresh));
}

/* Why the Secret should get the fresh certificate; NULL: its own is as good. */
static const char *why_replace(const json_t *secret, const char *fresh_text, const char *ca_text)
{
    struct pfs_cert_pem pem = pem_of(secret);
    X509 *cert = parse_cert(pem.cert), *fresh = parse_cert(fresh_text), *ca = parse_cert(ca_text);
    const char *why = NULL;

    if (!cert || !fresh || !ca || !is_key_of(pem.key, cert))
        why = "it had none that works";
    else if (!has_file(secret, "ca.crt", ca_text) || X509_verify(cert, X509_get0_pubkey(ca)) != 1)
        why = "the authority has changed";
    else if (!have_same_names(cert, fresh))
        why = "its rights or hosts have changed";
    else if (is_old(cert, fresh))
        why = "the old one expires soon";
    X509_free(cert);
    X509_free(fresh);
    X509_free(ca);
    pfs_cert_pem_release(&pem);
    ERR_clear_error();
    return why;
}

static int keep_certificate(const char *text, const char *ca)
{
    struct pfs_cert_pem fresh = {0};
    json_t *secret = NULL;
    const char *why;
    struct cert_spec w;
    int err = parse_spec(text, &w);

    w.order.end = time(NULL) + (time_t)VALID_DAYS * DAY_S;
    if (!err && !(err = get_secret(w.secret, &secret)) &&
        !(err = pfs_cert_make_pem(issuer.dir.s, &w.order, &fresh)) &&
        (why = why_replace(secret, fresh.cert, ca)) && !(err = put_secret(secret, &fresh, ca)))
        pfs_log_info("csi", "the Secret %s has a new certificate: %s", w.secret, why);
    pfs_cert_pem_release(&fresh);
    json_decref(secret);
    return err;
}

/* --- the part --------------------------------------------------------------------------------- */

/* A Secret that can't be written doesn't keep the others from being renewed. */
static void check_secrets(char *problem, size_t size)
{
    struct pfs_cert_pem ca = {0};
    const int err = keep_authority(&ca);

    snprintf(problem, size, "%s", err ? pfs_err_message() : "");
    for (const char *const *text = issuer.driver->issue; *text && !err; text++)
        if (keep_certificate(*text, ca.cert))
            snprintf(problem, size, "%s", pfs_err_message());
    pfs_cert_pem_release(&ca);
}

static void *run(void *unused)
{
    char problem[sizeof(issuer.problem)];
    bool is_news;

    (void)unused;
    pfs_cancel_by(&issuer.stop);
    do {
        check_secrets(problem, sizeof(problem));
        pthread_mutex_lock(&issuer.mu);
        is_news = strcmp(problem, issuer.problem) != 0 && !issuer.stop;
        memcpy(issuer.problem, problem, sizeof(problem));
        pthread_mutex_unlock(&issuer.mu);
        if (is_news && *problem)
            pfs_log_error("csi", "can't maintain the certificates: %s", problem);
        else if (is_news)
            pfs_log_info("csi", "all certificates are in order");
    } while (pfs_cancel_sleep(*problem ? RETRY_NS : POLL_NS) == 0);
    return NULL;
}

static int start(struct csi_driver *driver, void **ctx)
{
    const char *slash = strchr(driver->authority, '/');

    (void)ctx;
    if (!driver->kube)
        return pfs_fail(
            PFS_EINVAL,
            "--role certificates needs Kubernetes: run it in a pod, or add --kube-api URL");
    issuer.driver = driver;
    issuer.namespace = pfs_path("%.*s", (int)(slash - driver->authority), driver->authority);
    issuer.authority = slash + 1;
    issuer.dir = pfs_path("%s/authority", driver->state_dir);
    (void)mkdir(driver->state_dir, 0700); /* if this fails, the first check reports why */
    return pfs_thread_start(&issuer.thread, "certificates", run, NULL);
}

static void stop(void *ctx)
{
    (void)ctx;
    issuer.stop = true;
    pthread_join(issuer.thread, NULL);
}

static bool unhealthy(void *ctx, char *why, size_t size)
{
    (void)ctx;
    pthread_mutex_lock(&issuer.mu);
    snprintf(why, size, "%s", issuer.problem);
    pthread_mutex_unlock(&issuer.mu);
    return *why;
}

const struct csi_part csi_certificates_part = {
    .roles = CSI_ROLE_CERTIFICATES, .start = start, .stop = stop, .unhealthy = unhealthy};
