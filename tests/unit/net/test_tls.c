/* Loading keys and certificates: what is refused, and how it is said. What they do on connections
 * is in test_conn_tls.c. */
#include <fcntl.h>
#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "tests/lib/conn_pair.h"

static struct pair_certs certs;

static int set_up(void **state)
{
    (void)state;
    pair_certs_begin(&certs);
    pfs_tls_free(pair_tls_safekeeper(&certs, "sk", "127.0.0.1"));
    pfs_tls_free(pair_tls_writer(&certs, "writer", "*"));
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    pair_certs_end(&certs);
    return 0;
}

/* A file of the directory; the text stays until the fourth call from now. */
static const char *path(const char *name)
{
    static char paths[4][PATH_MAX];
    static unsigned at;
    char *p = paths[at++ % 4];

    snprintf(p, PATH_MAX, "%s/%s", certs.dir, name);
    return p;
}

static void write_text(const char *name, const char *text, mode_t mode)
{
    FILE *f = fopen(path(name), "w");

    assert_non_null(f);
    assert_true(fputs(text, f) >= 0);
    assert_int_equal(fchmod(fileno(f), mode), 0);
    fclose(f);
}

static void refused(const char *ca, const char *cert, const char *key, int want, const char *why)
{
    struct pfs_tls *tls = NULL;

    assert_int_equal(pfs_tls_load(path(ca), path(cert), path(key), &tls), want);
    assert_null(tls);
    if (!strstr(pfs_err_message(), why))
        fail_msg("%s", pfs_err_message());
}

static void test_load__what_is_there(void **state)
{
    struct pfs_tls *tls;

    (void)state;
    assert_int_equal(pfs_tls_load(path("ca.pem"), path("sk.pem"), path("sk.key"), &tls), 0);
    pfs_tls_free(tls);
    pfs_tls_free(NULL);
}

static void test_load__what_is_not(void **state)
{
    (void)state;
    write_text("garbage", "this is no PEM\n", 0600);
    write_text("empty", "", 0600);
    refused("none", "sk.pem", "sk.key", PFS_ENOENT, "none: No such file");
    refused("ca.pem", "none", "sk.key", PFS_ENOENT, "none: No such file");
    refused("ca.pem", "sk.pem", "none", PFS_ENOENT, "none: No such file");
    refused("garbage", "sk.pem", "sk.key", PFS_EINVAL, "garbage: not a PEM certificate");
    refused("empty", "sk.pem", "sk.key", PFS_EINVAL, "empty: not a PEM certificate");
    refused("ca.pem", "garbage", "sk.key", PFS_EINVAL, "garbage: not a PEM certificate");
    refused("ca.pem", "sk.key", "sk.key", PFS_EINVAL, "sk.key: not a PEM certificate");
    refused("ca.pem", "sk.pem", "garbage", PFS_EINVAL, "garbage: not a PEM key");
    refused("ca.pem", "sk.pem", "empty", PFS_EINVAL, "empty: not a PEM key");
    refused("ca.pem", "sk.pem", "writer.key", PFS_EINVAL, "not the key of the certificate");
}

static void test_load__a_key_for_all_to_see(void **state)
{
    static const mode_t modes[] = {0640, 0604, 0660, 0644, 0620, 0777};

    (void)state;
    for (unsigned i = 0; i < sizeof(modes) / sizeof(modes[0]); i++) {
        assert_int_equal(chmod(path("sk.key"), modes[i]), 0);
        refused("ca.pem", "sk.pem", "sk.key", PFS_EACCES, "chmod 600");
    }
    assert_int_equal(chmod(path("sk.key"), 0400), 0);
    test_load__what_is_there(state);
    assert_int_equal(chmod(path("sk.key"), 0600), 0);
}

/* It must not ask on the terminal. */
static void test_load__a_key_with_a_password(void **state)
{
    (void)state;
    write_text("locked.key",
               "-----BEGIN ENCRYPTED PRIVATE KEY-----\n"
               "MIHjME4GCSqGSIb3DQEFDTBBMCkGCSqGSIb3DQEFDDAcBAgFi5gF2aRpUAICCAAw\n"
               "DAYIKoZIhvcNAgkFADAUBggqhkiG9w0DBwQIfo0pBQ9fV6QEgZDnm5nIr6vSTxLn\n"
               "-----END ENCRYPTED PRIVATE KEY-----\n",
               0600);
    refused("ca.pem", "sk.pem", "locked.key", PFS_EINVAL, "protected by a password");
}

/* Whether a safekeeper with this certificate accepts a writer with that one. */
static bool accepts(struct pfs_tls *sk, struct pfs_tls *their)
{
    const struct pfs_greeting own_a = pair_writer(), own_b = pair_safekeeper();
    struct conn_pair p;
    bool open;

    pair_start(&p, their, &own_a, sk, &own_b);
    while (pfs_conn_state(p.a) == PFS_CONN_CONNECTING || pfs_conn_state(p.b) == PFS_CONN_CONNECTING)
        pair_turn(&p, false);
    open = pfs_conn_state(p.a) == PFS_CONN_OPEN;
    pair_end(&p);
    return open;
}

static void put(const struct pair_certs *from, const char *name, size_t max, const char *to)
{
    char file[PATH_MAX], text[8192];
    size_t len;
    FILE *f;

    snprintf(file, sizeof(file), "%s/%s", from->dir, name);
    f = fopen(file, "r");
    assert_non_null(f);
    len = fread(text, 1, max, f);
    fclose(f);
    text[len] = '\0';
    write_text(to, text, 0600);
}

/* New files count from the next connection on; until they are complete and fit, the old ones do. */
static void test_reload__renewed_files(void **state)
{
    struct pfs_tls *sk, *old, *new;
    struct pair_certs other;

    (void)state;
    pair_certs_begin(&other);
    new = pair_tls_writer(&other, "writer", "*");
    pfs_tls_free(pair_tls_safekeeper(&other, "sk", "127.0.0.1"));
    old = pair_tls(&certs, &certs, "writer");
    sk = pair_tls_safekeeper(&certs, "renewed", "127.0.0.1");
    assert_true(accepts(sk, old));
    assert_false(accepts(sk, new));

    put(&other, "sk.key", 8000, "renewed.key"); /* the certificate is still the old one */
    assert_true(accepts(sk, old));
    put(&other, "sk.pem", 300, "renewed.pem"); /* half of it */
    assert_true(accepts(sk, old));
    assert_int_equal(unlink(path("renewed.pem")), 0);
    assert_true(accepts(sk, old));
    put(&other, "sk.pem", 8000, "renewed.pem"); /* complete, but of a CA that isn't ours */
    assert_true(accepts(sk, old));
    put(&other, "ca.pem", 8000, "ca.pem");
    assert_true(accepts(sk, new));
    assert_false(accepts(sk, old));
    pfs_tls_free(sk);
    pfs_tls_free(old);
    pfs_tls_free(new);
    pair_certs_end(&other);
}

/* Has the log, which goes to this file, said this? */
static bool said(FILE *log, const char *what)
{
    char line[1024];

    rewind(log);
    while (fgets(line, sizeof(line), log))
        if (strstr(line, what))
            return true;
    return false;
}

/* A program that runs for years says when its certificate has only 30 days left. */
static void test_reload__warns_in_time(void **state)
{
    const char *const volumes[] = {"*", NULL};
    struct pfs_cert_request order = {.name = "ends", .volumes = volumes, .replace = true};
    const int standard_error = dup(STDERR_FILENO);
    FILE *log = tmpfile();
    struct pfs_tls *tls = NULL;

    (void)state;
    assert_non_null(log);
    assert_int_equal(fcntl(fileno(log), F_SETFL, O_APPEND), 0);
    assert_int_equal(dup2(fileno(log), STDERR_FILENO), STDERR_FILENO);
    for (int left = 2; !tls || said(log, "will expire on"); left *= 2) { /* if it took too long */
        pfs_tls_free(tls);
        assert_int_equal(ftruncate(fileno(log), 0), 0);
        order.end = time(NULL) + 30 * 86400 + left;
        assert_int_equal(pfs_cert_make(certs.dir, &order), 0);
        tls = pair_tls(&certs, &certs, "ends");
    }
    for (int i = 0; i < 2000 && !said(log, "will expire on"); i++) {
        usleep(10000);
        pfs_tls_refresh(tls);
    }
    assert_int_equal(dup2(standard_error, STDERR_FILENO), STDERR_FILENO);
    close(standard_error);
    assert_true(said(log, "ends.pem: this certificate will expire on"));
    fclose(log);
    pfs_tls_free(tls);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_load__what_is_there),
        cmocka_unit_test(test_load__what_is_not),
        cmocka_unit_test(test_load__a_key_for_all_to_see),
        cmocka_unit_test(test_load__a_key_with_a_password),
        cmocka_unit_test(test_reload__warns_in_time),
        cmocka_unit_test(test_reload__renewed_files), /* the last one: replaces the CA */
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
