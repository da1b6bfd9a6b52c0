/* Connections with TLS: what certificates allow, and what is said when one is not accepted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>

#include <cmocka.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "consensus/link/conn_greeting.h"
#include "tests/lib/conn_pair.h"
#include "tests/lib/consensus_sample.h"

static struct pair_certs certs, other_certs;
static struct pfs_tls *safekeeper, *writer;

static int set_up(void **state)
{
    (void)state;
    pair_certs_begin(&certs);
    pair_certs_begin(&other_certs);
    safekeeper = pair_tls_safekeeper(&certs, "sk", "127.0.0.1");
    writer = pair_tls_writer(&certs, "writer", PAIR_VOLUME);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    pfs_tls_free(safekeeper);
    pfs_tls_free(writer);
    pair_certs_end(&certs);
    pair_certs_end(&other_certs);
    return 0;
}

static void assert_why(struct pfs_conn *c, const char *part)
{
    assert_int_equal(pfs_conn_state(c), PFS_CONN_CLOSED);
    if (!strstr(pfs_conn_why(c), part))
        fail_msg("'%s' has no '%s'", pfs_conn_why(c), part);
}

/* Ends on both sides, and says so there. */
static void refused(struct pfs_tls *tls_a, const struct pfs_greeting *own_a, const char *why_a,
                    struct pfs_tls *tls_b, const char *why_b)
{
    const struct pfs_greeting own_b = pair_safekeeper();
    struct conn_pair p;
    uint64_t in, out;

    pair_start(&p, tls_a, own_a, tls_b, &own_b);
    pair_until(&p, PFS_CONN_CLOSED);
    assert_why(p.a, why_a);
    assert_why(p.b, why_b);
    pfs_conn_counted(p.b, &in, &out);
    assert_true(in <= PFS_GREETING_BYTES && out <= PFS_GREETING_BYTES);
    pair_end(&p);
}

static void test_tls__talks(void **state)
{
    static const uint32_t sizes[] = {0, 8, 8192, 16384, 16385, 100000, PFS_MESSAGE_DATA_MAX};
    const unsigned n = 3 * sizeof(sizes) / sizeof(sizes[0]);
    const struct pfs_greeting own_a = pair_writer(), own_b = pair_safekeeper();
    unsigned char *data = malloc(PFS_MESSAGE_DATA_MAX);
    struct pfs_segment_id whose = {.branch = 5};
    struct pfs_message m = sample_message(PFS_MSG_APPEND);
    unsigned sent = 0, got = 0, back = 0;
    struct conn_pair p;

    (void)state;
    for (size_t i = 0; i < PFS_MESSAGE_DATA_MAX; i++)
        data[i] = (unsigned char)(i * 2654435761u >> 11);
    memcpy(whose.uuid, pair_volume, 16);
    pair_start(&p, writer, &own_a, safekeeper, &own_b);
    pair_until(&p, PFS_CONN_OPEN);
    assert_true(pfs_conn_rights(p.a)->safekeeper);
    assert_false(pfs_conn_rights(p.b)->safekeeper);
    assert_true(pfs_rights_allow(pfs_conn_rights(p.b), PFS_MAY_OWN, pair_volume, 0));
    assert_false(
        pfs_rights_allow(pfs_conn_rights(p.b), PFS_MAY_READ, pair_other_volume, PFS_ANY_BRANCH));
    for (int turn = 0; turn < 100000 && back < n; turn++) {
        struct pfs_message answer = sample_message(PFS_MSG_POSITION), in;

        if (sent < n && pfs_conn_queued(p.a) < PFS_CONN_QUEUE_MAX) {
            m.data = data;
            m.data_len = sizes[sent++ % (n / 3)];
            m.end = m.begin + m.data_len;
            pfs_conn_send(p.a, &whose, &m);
        }
        pair_turn(&p, false);
        while (pfs_conn_next(p.b, &p.whose, &in)) {
            assert_int_equal(p.whose.branch, 5);
            assert_int_equal(in.data_len, sizes[got++ % (n / 3)]);
            assert_true(in.data_len == 0 || memcmp(in.data, data, in.data_len) == 0);
            pfs_conn_send(p.b, &p.whose, &answer);
        }
        while (pfs_conn_next(p.a, &p.whose, &in))
            back++;
    }
    assert_int_equal(back, n);
    assert_int_equal(pfs_conn_events(p.a), EPOLLIN);
    assert_int_equal(pfs_conn_events(p.b), EPOLLIN);
    free(data);
    pair_end(&p);
}

/* Many small messages that come with one read are all there at once: none waits inside of TLS. */
static void test_tls__nothing_stays_inside(void **state)
{
    const struct pfs_greeting own_a = pair_writer(), own_b = pair_safekeeper();
    struct pfs_message m = sample_message(PFS_MSG_HELLO);
    struct pfs_segment_id whose = {.branch = 5};
    struct conn_pair p;

    (void)state;
    memcpy(whose.uuid, pair_volume, 16);
    pair_start(&p, writer, &own_a, safekeeper, &own_b);
    pair_until(&p, PFS_CONN_OPEN);
    for (int i = 0; i < 300; i++)
        pfs_conn_send(p.a, &whose, &m);
    assert_int_equal(pfs_conn_queued(p.a), 0);
    for (int i = 0; i < 10000 && p.n < 300; i++)
        pair_turn(&p, true);
    assert_int_equal(p.n, 300);
    pair_end(&p);
}

static void test_tls__rights(void **state)
{
    struct pfs_greeting own = pair_writer();
    struct pfs_tls *all = pair_tls_writer(&certs, "all", "*");
    struct pfs_tls *peer = pair_tls_safekeeper(&certs, "peer", "127.0.0.1");
    const struct pfs_greeting own_b = pair_safekeeper();
    struct conn_pair p;

    (void)state;
    memcpy(own.uuid, pair_other_volume, 16);
    refused(writer, &own, "our certificate gives no access to volume " PAIR_OTHER_VOLUME,
            safekeeper, "its certificate gives no access to volume " PAIR_OTHER_VOLUME);
    pair_start(&p, all, &own, safekeeper, &own_b);
    pair_until(&p, PFS_CONN_OPEN);
    pair_end(&p);

    /* A safekeeper's certificate is not a writer's, nor the other way round. */
    refused(peer, &own, "no access to volume", safekeeper, "no access to volume");
    own = pair_safekeeper();
    refused(all, &own, "doesn't allow this request", safekeeper, "its certificate doesn't say so");
    pair_start(&p, peer, &own, safekeeper, &own_b);
    pair_until(&p, PFS_CONN_OPEN);
    pair_end(&p);

    /* What a tool may ask for. */
    own = (struct pfs_greeting){.role = PFS_ROLE_TOOL, .want = PFS_WANT_REPORT};
    memcpy(own.uuid, pair_other_volume, 16);
    refused(writer, &own, "no access to volume", safekeeper, "no access to volume");
    memset(own.uuid, 0, 16);
    pair_start(&p, writer, &own, safekeeper, &own_b);
    pair_until(&p, PFS_CONN_OPEN);
    pair_end(&p);
    own.want = PFS_WANT_TALK;
    refused(writer, &own, "doesn't allow this request", safekeeper, "wants more than a report");
    pfs_tls_free(all);
    pfs_tls_free(peer);
}

/* A message about another volume than the greeting's, which the certificate would even allow. */
static void test_tls__another_volume(void **state)
{
    const struct pfs_greeting own_a = pair_writer(), own_b = pair_safekeeper();
    struct pfs_tls *all = pair_tls_writer(&certs, "all2", "*");
    struct pfs_message m = sample_message(PFS_MSG_HELLO);
    struct pfs_segment_id whose = {.branch = 5};
    struct conn_pair p;

    (void)state;
    memcpy(whose.uuid, pair_other_volume, 16);
    pair_start(&p, all, &own_a, safekeeper, &own_b);
    pair_until(&p, PFS_CONN_OPEN);
    pfs_conn_send(p.a, &whose, &m);
    for (int i = 0; i < 1000 && pfs_conn_state(p.b) == PFS_CONN_OPEN; i++)
        pair_turn(&p, true);
    assert_int_equal(p.n, 0);
    assert_why(p.b, "a volume other than");
    pair_end(&p);
    pfs_tls_free(all);
}

/* A safekeeper's, valid from begin to end, in seconds since 1970. */
static struct pfs_tls *valid(const char *name, time_t begin, time_t end)
{
    const char *hosts[] = {"127.0.0.1", NULL};
    const struct pfs_cert_request order = {
        .name = name, .safekeeper = true, .hosts = hosts, .begin = begin, .end = end};

    assert_int_equal(pfs_cert_make(certs.dir, &order), 0);
    return pair_tls(&certs, &certs, name);
}

static void test_tls__times(void **state)
{
    const struct pfs_greeting own_w = pair_writer(), own_s = pair_safekeeper();
    const time_t now = time(NULL), yesterday = now - 86400;
    struct pfs_tls *past = valid("past", now - 172800, yesterday);
    struct pfs_tls *future = valid("future", now + 86400, now + 172800);
    char year[16];

    (void)state;
    strftime(year, sizeof(year), "on %Y-%m-%d", gmtime(&yesterday));
    refused(writer, &own_w, "its certificate has expired", past, "doesn't accept our certificate");
    refused(writer, &own_w, year, past, "expired");
    refused(past, &own_s, "doesn't accept our certificate: expired", safekeeper, year);
    refused(writer, &own_w, "its certificate is not valid before", future, "certificate");
    refused(future, &own_s, "doesn't accept our certificate", safekeeper, "is a clock wrong?");
    pfs_tls_free(past);
    pfs_tls_free(future);
}

static void test_tls__other_ca(void **state)
{
    const struct pfs_greeting own = pair_writer();
    struct pfs_tls *their_writer = pair_tls_writer(&other_certs, "writer", "*");
    struct pfs_tls *their_sk = pair_tls_safekeeper(&other_certs, "sk", "127.0.0.1");
    struct pfs_tls *believes_us = pair_tls(&certs, &other_certs, "writer");

    (void)state;
    refused(their_writer, &own, "its certificate is not signed by our CA", safekeeper,
            "doesn't accept our certificate: not signed by its CA");
    refused(writer, &own, "its certificate is not signed by our CA", their_sk,
            "doesn't accept our certificate: not signed by its CA");
    refused(believes_us, &own, "doesn't accept our certificate: not signed by its CA", safekeeper,
            "its certificate is not signed by our CA");
    pfs_tls_free(their_writer);
    pfs_tls_free(their_sk);
    pfs_tls_free(believes_us);
}

static void test_tls__other_host(void **state)
{
    const char *hosts[] = {"db.example", "10.0.0.1", "fe80::1", NULL};
    const struct pfs_cert_request order = {.name = "far", .safekeeper = true, .hosts = hosts};
    const struct pfs_greeting own_a = pair_writer(), own_b = pair_safekeeper();
    struct pfs_tls *far, *local = pair_tls_safekeeper(&certs, "local", "localhost");
    struct conn_pair p;
    char by_name[32];
    int fd;

    (void)state;
    assert_int_equal(pfs_cert_make(certs.dir, &order), 0);
    far = pair_tls(&certs, &certs, "far");
    refused(writer, &own_a,
            "its certificate is for db.example, 10.0.0.1, fe80::1, not for 127.0.0.1", far,
            "doesn't accept our certificate");
    refused(writer, &own_a, "its certificate is for localhost, not for 127.0.0.1", local,
            "doesn't accept our certificate");

    /* By the name it is found, though the socket is at an address that is not in it. */
    pair_listen(&p, "127.0.0.1");
    snprintf(by_name, sizeof(by_name), "localhost%s", strrchr(p.address, ':'));
    assert_int_equal(pfs_conn_connect(by_name, writer, &own_a, &p.a), 0);
    do {
        pair_turn(&p, false);
        fd = accept4(p.listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    } while (fd < 0);
    assert_int_equal(pfs_conn_accept(fd, local, &own_b, &p.b), 0);
    pair_until(&p, PFS_CONN_OPEN);
    pair_end(&p);
    pfs_tls_free(far);
    pfs_tls_free(local);
}

/* A writer's certificate is for nobody who accepts connections, and a pageserver's for no
 * safekeeper. */
static void test_tls__purpose(void **state)
{
    const char *hosts[] = {"127.0.0.1", NULL}, *volumes[] = {"*", NULL};
    struct pfs_cert_request order = {.name = "odd", .volumes = volumes, .replace = true};
    const struct pfs_greeting own = pair_writer();
    struct pfs_tls *odd;

    (void)state;
    assert_int_equal(pfs_cert_make(certs.dir, &order), 0);
    odd = pair_tls(&certs, &certs, "odd");
    refused(writer, &own, "not valid for accepting connections", odd,
            "doesn't accept our certificate");
    pfs_tls_free(odd);

    order.hosts = hosts;
    assert_int_equal(pfs_cert_make(certs.dir, &order), 0);
    odd = pair_tls(&certs, &certs, "odd");
    refused(writer, &own, "not that of a safekeeper", odd, "");
    pfs_tls_free(odd);
}

static EVP_PKEY *read_key(const char *name)
{
    char file[128];
    EVP_PKEY *key;
    FILE *f;

    snprintf(file, sizeof(file), "%s/%s.key", certs.dir, name);
    f = fopen(file, "r");
    assert_non_null(f);
    key = PEM_read_PrivateKey(f, NULL, NULL, NULL);
    fclose(f);
    assert_non_null(key);
    return key;
}

static X509 *read_cert(const char *name, char file[128])
{
    X509 *cert;
    FILE *f;

    snprintf(file, 128, "%s/%s.pem", certs.dir, name);
    f = fopen(file, "r");
    assert_non_null(f);
    cert = PEM_read_X509(f, NULL, NULL, NULL);
    fclose(f);
    assert_non_null(cert);
    return cert;
}

/* The same certificate signed anew, as another CA's program might have made it: without purposes,
 * and with these names only. */
static void sign_anew(const char *name, const char *names)
{
    X509_EXTENSION *extension;
    EVP_PKEY *ca_key = read_key("ca");
    char file[128];
    X509 *cert = read_cert(name, file);
    int at;
    FILE *f;

    at = X509_get_ext_by_NID(cert, NID_ext_key_usage, -1);
    X509_EXTENSION_free(X509_delete_ext(cert, at));
    at = X509_get_ext_by_NID(cert, NID_subject_alt_name, -1);
    X509_EXTENSION_free(X509_delete_ext(cert, at));
    extension = X509V3_EXT_conf_nid(NULL, NULL, NID_subject_alt_name, names);
    assert_non_null(extension);
    assert_int_equal(X509_add_ext(cert, extension, -1), 1);
    assert_true(X509_sign(cert, ca_key, EVP_sha256()) > 0);
    f = fopen(file, "w");
    assert_non_null(f);
    assert_int_equal(PEM_write_X509(f, cert), 1);
    fclose(f);
    X509_EXTENSION_free(extension);
    X509_free(cert);
    EVP_PKEY_free(ca_key);
}

/* Of a CA that doesn't say what for: only the URIs tell who may be what, and none that is cut,
 * wrong or in another place counts. */
static void test_tls__certificates_of_another_make(void **state)
{
    const struct pfs_greeting own = pair_writer(), own_b = pair_safekeeper();
    struct pfs_tls *tls;
    struct conn_pair p;

    (void)state;
    pfs_tls_free(pair_tls_safekeeper(&certs, "foreign", "127.0.0.1"));
    sign_anew("foreign", "IP:127.0.0.1,URI:pagefs:volume:*,DNS:pagefs.safekeeper,"
                         "URI:pagefs:safekeeper2,URI:PAGEFS:safekeeper,email:pagefs:safekeeper");
    tls = pair_tls(&certs, &certs, "foreign");
    refused(writer, &own, "not that of a safekeeper", tls, "");
    pair_start(&p, tls, &own, safekeeper, &own_b);
    pair_until(&p, PFS_CONN_OPEN);
    pair_end(&p);
    pfs_tls_free(tls);

    sign_anew("foreign", "IP:127.0.0.1,URI:pagefs:safekeeper");
    tls = pair_tls(&certs, &certs, "foreign");
    pair_start(&p, writer, &own, tls, &own_b);
    pair_until(&p, PFS_CONN_OPEN);
    pair_end(&p);
    pfs_tls_free(tls);

    sign_anew("foreign", "URI:pagefs:volume:" PAIR_OTHER_VOLUME ",URI:pagefs:volume:11111111,"
                         "URI:pagefs:volume:" PAIR_VOLUME "0,URI:pagefs:volume:**");
    tls = pair_tls(&certs, &certs, "foreign");
    refused(tls, &own, "no access to volume", safekeeper, "no access to volume");
    pfs_tls_free(tls);
}

static void test_tls__one_side_only(void **state)
{
    const struct pfs_greeting own = pair_writer();

    (void)state;
    refused(NULL, &own, "does it want TLS?", safekeeper, "not TLS");
    refused(writer, &own, "during the TLS handshake", NULL, "it speaks TLS");
}

/* A client of another make: its highest version, and whether it has no certificate. */
static void foreign(int version, bool bare, const char *why)
{
    SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
    struct conn_pair p;
    char file[128];
    SSL *ssl;

    assert_int_equal(SSL_CTX_set_max_proto_version(ctx, version), 1);
    snprintf(file, sizeof(file), "%s/writer.pem", certs.dir);
    assert_true(bare || SSL_CTX_use_certificate_file(ctx, file, SSL_FILETYPE_PEM) == 1);
    snprintf(file, sizeof(file), "%s/writer.key", certs.dir);
    assert_true(bare || SSL_CTX_use_PrivateKey_file(ctx, file, SSL_FILETYPE_PEM) == 1);
    pair_start_raw_a(&p, safekeeper);
    ssl = SSL_new(ctx);
    SSL_set_fd(ssl, p.raw);
    for (int i = 0; i < 1000 && pfs_conn_state(p.b) != PFS_CONN_CLOSED; i++) {
        (void)SSL_connect(ssl);
        pair_turn(&p, false);
    }
    ERR_clear_error();
    assert_why(p.b, why);
    SSL_free(ssl);
    SSL_CTX_free(ctx);
    pair_end(&p);
}

static void test_tls__foreign_clients(void **state)
{
    (void)state;
    foreign(TLS1_2_VERSION, false, "doesn't speak TLS 1.3");
    foreign(TLS1_3_VERSION, true, "it has shown no certificate");
}

/* No TLS at all, or nothing. */
static void test_tls__garbage(void **state)
{
    struct conn_pair p;

    (void)state;
    pair_start_raw_a(&p, safekeeper);
    assert_int_equal(send(p.raw, "GET / HTTP/1.0\r\n\r\n", 18, MSG_NOSIGNAL), 18);
    pair_until(&p, PFS_CONN_CLOSED);
    assert_why(p.b, "not TLS 1.3");
    pair_end(&p);

    pair_start_raw_a(&p, safekeeper);
    pair_turn(&p, false);
    p.now_ms += PFS_CONN_GREETING_MS;
    pair_turn(&p, false);
    assert_why(p.b, "no end of the TLS handshake within 10 s");
    pair_end(&p);
}

static void test_tls__report(void **state)
{
    const struct pfs_greeting own_b = pair_safekeeper();
    const struct pfs_greeting own_a = {.role = PFS_ROLE_TOOL, .want = PFS_WANT_REPORT};
    struct pfs_tls *tls[2][2] = {{NULL, NULL}, {writer, safekeeper}};
    const size_t len = 5000000;
    char *text = malloc(len);
    const char *report;
    struct conn_pair p;
    size_t got;

    (void)state;
    for (size_t i = 0; i < len; i++)
        text[i] = (char)('a' + i % 23);
    for (int with = 0; with < 2; with++) {
        pair_start(&p, tls[with][0], &own_a, tls[with][1], &own_b);
        pair_until(&p, PFS_CONN_OPEN);
        assert_null(pfs_conn_report(p.a, &got));
        assert_false(pfs_conn_next(p.b, &p.whose, &p.last));
        pfs_conn_send_report(p.b, text, len);
        while (!(report = pfs_conn_report(p.a, &got)))
            pair_turn(&p, false);
        assert_int_equal(got, len);
        assert_memory_equal(report, text, len);
        assert_false(pfs_conn_next(p.a, &p.whose, &p.last));
        assert_why(p.b, "all was said");
        pair_end(&p);
    }
    /* One that isn't taken: not for ever. */
    pair_start(&p, writer, &own_a, safekeeper, &own_b);
    pair_until(&p, PFS_CONN_OPEN);
    pfs_conn_send_report(p.b, text, len);
    pfs_conn_step(p.b, p.now_ms);
    assert_int_equal(pfs_conn_state(p.b), PFS_CONN_OPEN);
    pfs_conn_step(p.b, p.now_ms + PFS_CONN_REPORT_MS);
    assert_why(p.b, "was not taken within 30 s");
    pair_end(&p);
    free(text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_tls__talks),
        cmocka_unit_test(test_tls__nothing_stays_inside),
        cmocka_unit_test(test_tls__rights),
        cmocka_unit_test(test_tls__another_volume),
        cmocka_unit_test(test_tls__times),
        cmocka_unit_test(test_tls__other_ca),
        cmocka_unit_test(test_tls__other_host),
        cmocka_unit_test(test_tls__purpose),
        cmocka_unit_test(test_tls__one_side_only),
        cmocka_unit_test(test_tls__foreign_clients),
        cmocka_unit_test(test_tls__certificates_of_another_make),
        cmocka_unit_test(test_tls__garbage),
        cmocka_unit_test(test_tls__report),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
