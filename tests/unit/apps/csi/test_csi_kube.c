/* The client of Kubernetes' API, against a server that gives one answer. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "apps/csi/kube_api.h"
#include "base/path.h"
#include "net/http_server.h"

#define POD "{\"metadata\": {\"name\": \"db-0\", \"uid\": \"u1\"}}"
#define MISSING(kind, name)                                                                        \
    "{\"reason\": \"NotFound\", \"details\": {\"kind\": \"" kind "\", \"name\": \"" name "\"}}"

static char dir[] = "/tmp/pagefs-kube.XXXXXX";
static struct pfs_http_server *server;
static struct kube_api *api;

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;
static unsigned status;
static const char *body;
static struct pfs_path asked; /* the last request's path and authorization */

static enum MHD_Result answer(void *ctx, struct MHD_Connection *c, const char *method,
                              const char *url)
{
    struct MHD_Response *response;
    enum MHD_Result result;

    (void)ctx;
    pthread_mutex_lock(&mu);
    asked = pfs_path("%s %s %s", method, url, pfs_http_header(c, "Authorization"));
    response = MHD_create_response_from_buffer(strlen(body), (char *)body, MHD_RESPMEM_PERSISTENT);
    result = MHD_queue_response(c, status, response);
    pthread_mutex_unlock(&mu);
    MHD_destroy_response(response);
    return result;
}

static void set_token(const char *token)
{
    FILE *f = fopen(pfs_path("%s/token", dir).s, "w");

    assert_non_null(f);
    fputs(token, f);
    assert_int_equal(fclose(f), 0);
}

static int get(const char *namespace, const char *name, unsigned with_status, const char *with_body)
{
    json_t *pod;
    int err;

    pthread_mutex_lock(&mu);
    status = with_status;
    body = with_body;
    asked.s[0] = '\0';
    pthread_mutex_unlock(&mu);
    err = kube_api_get(api, "pods", namespace, name, &pod);
    assert_string_equal(kube_text(pod, "metadata", "uid", NULL), err ? "" : "u1");
    json_decref(pod);
    return err;
}

static struct pfs_path last_request(void)
{
    struct pfs_path copy;

    pthread_mutex_lock(&mu);
    copy = asked;
    pthread_mutex_unlock(&mu);
    return copy;
}

static void test_csi_kube__reads_the_token_for_each_request(void **state)
{
    (void)state;
    assert_int_equal(get("shop", "db-0", 200, POD), 0);
    assert_string_equal(last_request().s, "GET /api/v1/namespaces/shop/pods/db-0 Bearer one");
    set_token("two\n");
    assert_int_equal(get(NULL, "db-0", 200, POD), 0);
    assert_string_equal(last_request().s, "GET /api/v1/pods/db-0 Bearer two");
}

static void test_csi_kube__only_the_server_says_that_a_pod_is_gone(void **state)
{
    (void)state;
    assert_int_equal(get("shop", "db-0", 404, MISSING("pods", "db-0")), PFS_ENOENT);
    assert_int_equal(get("shop", "db-0", 404, MISSING("pods", "db-1")), PFS_EIO);
    assert_int_equal(get("shop", "db-0", 404, MISSING("nodes", "db-0")), PFS_EIO);
    assert_int_equal(get("shop", "db-0", 404, "<html>Not Found</html>"), PFS_EIO);
    assert_int_equal(get("shop", "db-0", 503, MISSING("pods", "db-0")), PFS_EIO);
    assert_int_equal(get("shop", "db-0", 200, "{}"), PFS_EIO);
    assert_int_equal(get("shop", "db-0", 200, ""), PFS_EIO);
    assert_int_equal(get("shop", "db-0", 403, "{\"message\": \"no role\"}"), PFS_EACCES);
    assert_non_null(strstr(pfs_err_message(), "pods shop/db-0: HTTP status 403: no role"));
    assert_int_equal(unlink(pfs_path("%s/token", dir).s), 0);
    assert_int_equal(get("shop", "db-0", 200, POD), PFS_EIO);
    set_token("one");
}

static void test_csi_kube__names_stay_names(void **state)
{
    static const char *const names[] = {"", "..", "a/b", "a?watch=1", "a%2Fb", "a b"};

    (void)state;
    for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++) {
        assert_int_equal(get("shop", names[i], 200, POD), PFS_EINVAL);
        assert_int_equal(get(names[i], "db-0", 200, POD), PFS_EINVAL);
        assert_string_equal(last_request().s, "");
    }
}

/* Opening sends nothing. */
static void test_csi_kube__checks_its_options(void **state)
{
    struct kube_api *other;

    (void)state;
    assert_int_equal(kube_api_open("http://api.invalid:80", dir, &other), PFS_EINVAL);
    assert_int_equal(kube_api_open("https://api.invalid/path", dir, &other), PFS_EINVAL);
    assert_int_equal(kube_api_open("https://api.invalid", dir, &other), PFS_ENOENT); /* ca.crt */
    unsetenv("KUBERNETES_SERVICE_HOST");
    assert_int_equal(kube_api_open(NULL, dir, &other), 0);
    assert_null(other);
}

static int set_up(void **state)
{
    static const struct pfs_http_site site = {.answer = answer, .timeout_s = 60};

    (void)state;
    if (!mkdtemp(dir) || pfs_http_server_start("127.0.0.1:0", &site, &server))
        return -1;
    set_token("one");
    return kube_api_open(pfs_path("http://%s/", pfs_http_server_address(server)).s, dir, &api);
}

static int tear_down(void **state)
{
    (void)state;
    kube_api_close(api);
    pfs_http_server_stop(server);
    return unlink(pfs_path("%s/token", dir).s) || rmdir(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_csi_kube__reads_the_token_for_each_request),
        cmocka_unit_test(test_csi_kube__only_the_server_says_that_a_pod_is_gone),
        cmocka_unit_test(test_csi_kube__names_stay_names),
        cmocka_unit_test(test_csi_kube__checks_its_options),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
