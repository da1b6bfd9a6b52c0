/* Azure and Google, answer by answer: what their emulators can't be made to do. HTTP is replaced by
 * a script, and the clocks can be set forward. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/path.h"
#include "base/text_builder.h"
#include "fs/registry/registry_impl.h"
#include "net/http_client.h"
#include "objstore/objstore.h"

#define LOST        (-1) /* the request was sent, and no answer came */
#define AWAY        (-2) /* it wasn't sent */
#define ERROR(code) "<Error><Code>" code "</Code></Error>"
#define TOKEN(name) "{\"access_token\": \"" name "\", \"expires_in\": 3600}"
#define SCRIPT(...) (next = (const struct step[]){__VA_ARGS__, {0}})

struct step {
    const char *request; /* a part of its method, URL and headers */
    int status;
    const char *body, *version;
};

static const struct step *next;
static _Atomic time_t ahead_s;

int __real_clock_gettime(clockid_t id, struct timespec *out);
int __wrap_clock_gettime(clockid_t id, struct timespec *out);
int __wrap_clock_gettime(clockid_t id, struct timespec *out)
{
    const int result = __real_clock_gettime(id, out);

    out->tv_sec += ahead_s;
    return result;
}

int __wrap_pfs_http_exchange(struct pfs_http *http, const struct pfs_http_request *r,
                             struct pfs_http_answer *a);
int __wrap_pfs_http_exchange(struct pfs_http *http, const struct pfs_http_request *r,
                             struct pfs_http_answer *a)
{
    const struct step *s = next++;
    const char *body = s->body ? s->body : "";
    struct pfs_path text = pfs_path("%s %s", r->method, r->url);

    (void)http;
    for (unsigned i = 0; i < r->n_headers; i++)
        text = pfs_path("%s %s", text.s, r->headers[i]);
    if (!s->request || !strstr(text.s, s->request))
        fail_msg("'%s' was expected, not: %s", s->request ? s->request : "nothing", text.s);
    *a = (struct pfs_http_answer){
        .status = s->status, .length = strlen(body), .request_id = "1", .sent = s->status != AWAY};
    if (s->status < 0)
        return pfs_fail(PFS_EIO, "no answer");
    if (s->version) {
        snprintf(a->etag, sizeof(a->etag), "etag-%s", s->version);
        snprintf(a->generation, sizeof(a->generation), "%s", s->version);
    }
    snprintf(a->error, sizeof(a->error), "%s", body);
    return r->into && pfs_http_is_2xx(a) ? pfs_buf_add(r->into, body, strlen(body)) : 0;
}

static int open_azure(void **state)
{
    return pfs_objstore_open("az://data/p", "sas_token=sig=1", (struct pfs_objstore **)state);
}

static int open_google(void **state)
{
    return pfs_objstore_open("gs://data/p", NULL, (struct pfs_objstore **)state);
}

static int close_store(void **state)
{
    pfs_objstore_close(*state);
    return 0;
}

/* Put "ours" by the whole script. etag NULL: if absent. */
static void put_ends(void **state, const char *etag, int result, const char *new_etag)
{
    const enum pfs_obj_if cond = etag ? PFS_OBJ_IF_MATCH : PFS_OBJ_IF_ABSENT;
    struct pfs_obj_info info;

    assert_int_equal(pfs_obj_put(*state, NULL, "root", "ours", 4, cond, etag, &info), result);
    assert_null(next->request);
    if (new_etag)
        assert_string_equal(info.etag, new_etag);
}

/* --- conditions ------------------------------------------------------------------------------- */

static void test_bucket_dialects__azures_conditions(void **state)
{
    const struct step exists = {"if-none-match: *", 409, ERROR("BlobAlreadyExists"), NULL};
    const struct step changed = {"if-match: \"1\"", 412, ERROR("ConditionNotMet"), NULL};
    const struct step lost = {"PUT", LOST, NULL, NULL}, head = {"HEAD", 200, "size", "2"};
    const struct step ours = {"GET", 200, "ours", "2"}, theirs = {"GET", 200, "them", "2"};

    SCRIPT(exists, head, theirs);
    put_ends(state, NULL, PFS_EEXIST, NULL);
    SCRIPT(lost, exists, head, ours);
    put_ends(state, NULL, 0, "etag-2");
    SCRIPT(changed, head, theirs);
    put_ends(state, "1", PFS_ECHANGED, NULL);
    SCRIPT({"PUT", 500, ERROR("OperationTimedOut"), NULL}, changed, head, ours);
    put_ends(state, "1", 0, "etag-2");
    SCRIPT(lost, changed, head, theirs);
    put_ends(state, "1", PFS_EUNKNOWN, NULL);
    /* A lock on the object doesn't show that there is another writer. */
    SCRIPT({"PUT", 412, ERROR("LeaseIdMissing"), NULL});
    put_ends(state, "1", PFS_EACCES, NULL);
    SCRIPT({"PUT", 409, ERROR("BlobImmutableDueToPolicy"), NULL});
    put_ends(state, "1", PFS_EACCES, NULL);
}

static void test_bucket_dialects__googles_conditions(void **state)
{
    const struct step exists = {"generation-match: 0", 412, ERROR("PreconditionFailed"), NULL};
    const struct step changed = {"generation-match: 7", 412, ERROR("PreconditionFailed"), NULL};
    const struct step lost = {"PUT", LOST, NULL, NULL}, head = {"HEAD", 200, "size", "8"};
    const struct step ours = {"GET", 200, "ours", "8"}, theirs = {"GET", 200, "them", "8"};

    SCRIPT({"/token", 200, TOKEN("a"), NULL}, exists, head, theirs);
    put_ends(state, NULL, PFS_EEXIST, NULL);
    SCRIPT(lost, changed, head, ours);
    put_ends(state, "7", 0, "8");
    SCRIPT(lost, changed, head, theirs);
    put_ends(state, "7", PFS_EUNKNOWN, NULL);
    /* The etag 0 must not turn a replacement into a creation. */
    SCRIPT({"generation-match: 1", 412, NULL, NULL}, {"HEAD", 404, NULL, NULL});
    put_ends(state, "0", PFS_ECHANGED, NULL);
}

/* --- tokens ----------------------------------------------------------------------------------- */

static void test_bucket_dialects__tokens_are_renewed(void **state)
{
    const struct step away = {"/token", AWAY, NULL, NULL};

    SCRIPT({"/token", 200, TOKEN("a"), NULL}, {"Bearer a", 200, NULL, "1"});
    put_ends(state, NULL, 0, NULL);
    ahead_s += 3000;
    SCRIPT({"Bearer a", 200, NULL, "1"});
    put_ends(state, NULL, 0, NULL);

    /* After its end. changing_keys.t tests the renewal before that. */
    ahead_s += 700;
    SCRIPT({"/token", 200, TOKEN("b"), NULL}, {"Bearer b", 200, NULL, "1"});
    put_ends(state, NULL, 0, NULL);

    /* After a refusal, for which it waits for a service that is away; but only once. */
    SCRIPT({"Bearer b", 401, NULL, NULL}, away, {"/token", 503, NULL, NULL},
           {"/token", 200, TOKEN("c"), NULL}, {"Bearer c", 200, NULL, "1"});
    put_ends(state, NULL, 0, NULL);
    SCRIPT({"Bearer c", 401, NULL, NULL}, {"/token", 200, TOKEN("d"), NULL},
           {"Bearer d", 401, NULL, NULL});
    put_ends(state, NULL, PFS_EACCES, NULL);
}

static void test_bucket_dialects__googles_service_is_late(void **state)
{
    SCRIPT({"/token", AWAY, NULL, NULL}, {"/token", 200, TOKEN("a"), NULL},
           {"Bearer a", 200, NULL, "1"});
    put_ends(state, NULL, 0, NULL);
}

static int open_azure_as_machine(void **state)
{
    return pfs_objstore_open("az://data/p", NULL, (struct pfs_objstore **)state);
}

static void test_bucket_dialects__azures_service_is_late(void **state)
{
    const struct step late = {"/token", 404, NULL, NULL};
    char dir[] = "/tmp/pagefs-az.XXXXXX";
    FILE *config;

    SCRIPT(late, {"/token", 200, TOKEN("a"), NULL}, {"Bearer a", 200, NULL, "1"});
    put_ends(state, NULL, 0, NULL);

    /* A later outage doesn't make it use the next source's keys. */
    assert_non_null(mkdtemp(dir));
    config = fopen(pfs_path("%s/config", dir).s, "w");
    assert_non_null(config);
    fputs("[storage]\nsas_token = sig=1\n", config);
    fclose(config);
    setenv("AZURE_CONFIG_DIR", dir, 1);
    SCRIPT({"Bearer a", 401, NULL, NULL}, late, {"/token", 200, TOKEN("b"), NULL},
           {"Bearer b", 200, NULL, "1"});
    put_ends(state, NULL, 0, NULL);
    remove(pfs_path("%s/config", dir).s);
    remove(dir);
}

/* --- lists ------------------------------------------------------------------------------------ */

#define PAGE(blobs, end) "<EnumerationResults><Blobs>" blobs "</Blobs>" end "</EnumerationResults>"
#define MARKER(text)     "<NextMarker>" text "</NextMarker>"
#define BLOB(name, more) "<Blob><Name>p/" name "</Name><Properties>" more "</Properties></Blob>"
#define TYPE(text)       "<ResourceType>" text "</ResourceType>"

static int note(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct pfs_path *all = ctx;

    *all = pfs_path("%s %s%s%s", all->s, name, *info->etag ? "=" : "", info->etag);
    return 0;
}

static void list_gives(void **state, const char *after, const char *names)
{
    struct pfs_path all = {""};

    assert_int_equal(pfs_obj_list(*state, NULL, "", after, note, &all), 0);
    assert_null(next->request);
    assert_string_equal(all.s, names);
}

static void test_bucket_dialects__azures_lists(void **state)
{
    /* A page may be empty. One without its end, or out of order, is asked for again. */
    SCRIPT(
        {"/data?comp=list&max", 200, PAGE(BLOB("a", ""), ""), NULL},
        {"/data?comp=list&max", 200, PAGE(BLOB("a", "") BLOB("b", ""), MARKER("2!x=")), NULL},
        {"marker=2%21x%3D", 200, PAGE("", MARKER("y")), NULL},
        {"marker=y", 200, PAGE(BLOB("a", ""), MARKER("")), NULL},
        {"marker=y", 200, PAGE(BLOB("%01", "") BLOB("c", "<Etag>0x1</Etag>"), MARKER("")), NULL});
    list_gives(state, "a", " b c=0x1");

    /* Data Lake has directories, and another order. */
    SCRIPT({"GET", 200, PAGE(BLOB("a", TYPE("directory")) BLOB("a/b", TYPE("file")), MARKER("x")),
            NULL},
           {"marker=x", 200, PAGE(BLOB("a-b", TYPE("file")), MARKER("")), NULL});
    list_gives(state, "", " a-b a/b");
}

static void test_bucket_dialects__googles_lists_have_generations(void **state)
{
    SCRIPT({"/token", 200, TOKEN("a"), NULL},
           {"start-after=p%2Fa", 200,
            "<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>p/b</Key><Generation>"
            "7</Generation><ETag>\"md5\"</ETag></Contents></ListBucketResult>",
            NULL});
    list_gives(state, "a", " b=7");
}

static int note_place(void *ctx, const char *name)
{
    return note(ctx, name, &(struct pfs_obj_info){0});
}

/* Azure would send all earlier names again for each large volume that is skipped. */
static void test_bucket_dialects__a_scan_lists_azure_once(void **state)
{
    char prefix[] = "az://data/p", options[] = "sas_token=sig=1";
    const struct pfs_registry registry = {.prefix = prefix, .options = options};
    struct pfs_path all = {""};
    struct pfs_buf page;
    struct pfs_text_builder text = {.buf = &page};

    (void)state;
    pfs_buf_init(&page, 1 << 20);
    pfs_text_builder_add(&text, "<EnumerationResults><Blobs>");
    for (unsigned i = 0; i < 1000; i++)
        pfs_text_builder_printf(&text, BLOB("large/%04u", ""), i);
    pfs_text_builder_add(&text, "</Blobs>" MARKER("x") "</EnumerationResults>");
    assert_int_equal(text.err, 0);
    assert_int_equal(pfs_buf_add(&page, "", 1), 0);

    SCRIPT({"comp=list&max", 200, (const char *)page.data, NULL},
           {"marker=x", 200, PAGE(BLOB("small/root", ""), MARKER("")), NULL});
    assert_int_equal(pfs_place_each(&registry, note_place, &all), 0);
    assert_null(next->request);
    assert_string_equal(all.s, " large small");
    pfs_buf_release(&page);
}

static void test_bucket_dialects__a_web_page_is_no_removal(void **state)
{
    const char *name = "layer";

    SCRIPT({"DELETE", 200, "<html>Welcome</html>", NULL}, {"DELETE", 202, NULL, NULL});
    assert_int_equal(pfs_obj_remove(*state, NULL, &name, 1), 0);
    assert_null(next->request);
}

#define ON(cloud, test) cmocka_unit_test_setup_teardown(test, open_##cloud, close_store)

/* --- Amazon's token service ------------------------------------------------------------------- */

#define STS_KEYS                                                                                   \
    "<R><Credentials><AccessKeyId>a</AccessKeyId><SecretAccessKey>b</SecretAccessKey>"             \
    "</Credentials></R>"

/* Read an object with a web identity and this configuration file, by the whole script. */
static int head_as_web_identity(const char *config)
{
    char file[] = "/tmp/pagefs-sts.XXXXXX";
    const int fd = mkstemp(file);
    struct pfs_objstore *store;
    struct pfs_obj_info info;
    int err;

    assert_true(dprintf(fd, "[default]\nregion = here\n%s", config) > 0);
    close(fd);
    unsetenv("AWS_ACCESS_KEY_ID");
    unsetenv("AWS_SECRET_ACCESS_KEY");
    unsetenv("AWS_PROFILE");
    setenv("AWS_CONFIG_FILE", file, 1);
    setenv("AWS_SHARED_CREDENTIALS_FILE", "/dev/null", 1);
    setenv("AWS_WEB_IDENTITY_TOKEN_FILE", file, 1);
    setenv("AWS_ROLE_ARN", "role", 1);
    assert_int_equal(pfs_objstore_open("s3://data/p", "region=here", &store), 0);
    err = pfs_obj_head(store, NULL, "root", &info);
    pfs_objstore_close(store);
    unlink(file);
    assert_null(next->request);
    return err;
}

static void test_bucket_dialects__where_the_token_service_is(void **state)
{
    static const char services[] = "endpoint_url = http://profile\nservices = s\n"
                                   "[services s]\nsts =\n  endpoint_url = http://service\n";
    const struct step head = {"HEAD", 200, "", "1"};

    (void)state;
    unsetenv("AWS_ENDPOINT_URL");
    unsetenv("AWS_ENDPOINT_URL_STS");
    SCRIPT({"POST https://sts.here.amazonaws.com/ ", 200, STS_KEYS, NULL}, head);
    assert_int_equal(head_as_web_identity(""), 0);
    SCRIPT({"POST http://profile/ ", 200, STS_KEYS, NULL}, head);
    assert_int_equal(head_as_web_identity("endpoint_url = http://profile\n"), 0);
    SCRIPT({"POST http://service/ ", 200, STS_KEYS, NULL}, head);
    assert_int_equal(head_as_web_identity(services), 0);
    setenv("AWS_ENDPOINT_URL", "http://all/", 1);
    SCRIPT({"POST http://all/ ", 200, STS_KEYS, NULL}, head);
    assert_int_equal(head_as_web_identity(services), 0);

    /* An endpoint that has only S3 leaves the question to Amazon. A refusal is final. */
    SCRIPT({"POST http://all/ ", 405, ERROR("MethodNotAllowed"), NULL},
           {"POST https://sts.here.amazonaws.com/ ", 200, STS_KEYS, NULL}, head);
    assert_int_equal(head_as_web_identity(""), 0);
    SCRIPT({"POST http://all/ ", 200, "<html/>", NULL},
           {"POST https://sts.here.amazonaws.com/ ", 200, STS_KEYS, NULL}, head);
    assert_int_equal(head_as_web_identity(""), 0);
    SCRIPT({"POST https://sts.here.amazonaws.com/ ", 200, STS_KEYS, NULL}, head);
    assert_int_equal(head_as_web_identity("ignore_configured_endpoint_urls = true\n"), 0);
    SCRIPT({"POST http://all/ ", 403, "<ErrorResponse>" ERROR("AccessDenied"), NULL});
    assert_int_equal(head_as_web_identity(""), PFS_EACCES);

    setenv("AWS_ENDPOINT_URL_STS", "http://own", 1);
    SCRIPT({"POST http://own/ ", 405, ERROR("MethodNotAllowed"), NULL});
    assert_int_equal(head_as_web_identity(services), PFS_EACCES);
}

/* --- endpoints -------------------------------------------------------------------------------- */

static void test_bucket_dialects__spellings_of_endpoints(void **state)
{
    static const struct {
        const char *url, *options, *request; /* NULL: it is refused */
    } cases[] = {
        {"s3://data/p", "endpoint=HTTPS://host//", "HEAD https://host/data/p/root"},
        {"s3://data/p", "endpoint=http://host/v1/s3/", "HEAD http://host/v1/s3/data/p/root"},
        {"s3://data/p", "endpoint=http://host/s3,style=virtual", "HEAD http://data.host/s3/p/root"},
        {"s3://data/p", "endpoint=http://host/data", NULL},
        {"s3://data/p", "endpoint=host:9000", NULL},
        {"gs://data/p", "endpoint=http://host/storage/v1/", "HEAD http://host/data/p/root"},
        {"gs://data/p", "endpoint=http://host/other", NULL},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        const struct pfs_path options =
            pfs_path("%s,access_key_id=a,secret_access_key=b", cases[i].options);
        struct pfs_objstore *store;
        struct pfs_obj_info info;
        const int err = pfs_objstore_open(cases[i].url, options.s, &store);

        assert_int_equal(err, cases[i].request ? 0 : PFS_EINVAL);
        if (err)
            continue;
        SCRIPT({cases[i].request, 200, "", "1"});
        assert_int_equal(pfs_obj_head(store, NULL, "root", &info), 0);
        pfs_objstore_close(store);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON(azure, test_bucket_dialects__azures_conditions),
        ON(google, test_bucket_dialects__googles_conditions),
        ON(google, test_bucket_dialects__tokens_are_renewed),
        ON(google, test_bucket_dialects__googles_service_is_late),
        ON(azure_as_machine, test_bucket_dialects__azures_service_is_late),
        ON(azure, test_bucket_dialects__azures_lists),
        ON(google, test_bucket_dialects__googles_lists_have_generations),
        ON(azure, test_bucket_dialects__a_web_page_is_no_removal),
        cmocka_unit_test(test_bucket_dialects__a_scan_lists_azure_once),
        cmocka_unit_test(test_bucket_dialects__where_the_token_service_is),
        cmocka_unit_test(test_bucket_dialects__spellings_of_endpoints),
    };

    /* Also if it is run by hand. */
    setenv("AZURE_STORAGE_SERVICE_ENDPOINT", "http://127.0.0.1:1", 1);
    setenv("STORAGE_EMULATOR_HOST", "127.0.0.1:1", 1);
    setenv("GCE_METADATA_HOST", "127.0.0.1:1", 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
