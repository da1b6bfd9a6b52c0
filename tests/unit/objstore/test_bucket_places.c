/* Where a bucket's URL, options and environment lead. No request is sent. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/client/local_dir.h"
#include "objstore/auth/azure_account.h"
#include "objstore/bucket_url.h"

#define AZURE(account) "https://" account ".blob.core.windows.net"
#define CONNECTION     "AZURE_STORAGE_CONNECTION_STRING="

static void test_bucket_places__urls(void **state)
{
    static const struct {
        const char *url, *parts; /* NULL: it is refused */
    } cases[] = {
        {"s3://Old_bucket/a/b//", " Old_bucket a/b/"},
        {"gs://my.bucket_1", " my.bucket_1 "},
        {"az://data/a", " data a/"},
        {"azure://data/", " data "},
        {"abfs://data/a", " data a/"},
        {"abfss://data@me.dfs.core.windows.net/a", "me.blob.core.windows.net data a/"},
        {"az://me.blob.core.chinacloudapi.cn/data", "me.blob.core.chinacloudapi.cn data "},
        {AZURE("me") "/data/a/b", "me.blob.core.windows.net data a/b/"},
        {AZURE("me"), NULL},
        {AZURE("me") ":1@host.example/data", NULL},
        {AZURE("me") "/data/a?sig=hidden", NULL},
        {"https://host.example/data", NULL},
        {"az://data@me/a", NULL},
        {"az://Data/a", NULL},
        {"az://data/shop.", NULL},
        {"az://data/a./b", NULL},
        {"gs://data/a./b.", " data a./b./"},
        {"gs://data/../a", NULL},
        {"gs://", NULL},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_bucket_url u;
        const int err = pfs_bucket_url_parse(cases[i].url, &u);

        assert_int_equal(err, cases[i].parts ? 0 : PFS_EINVAL);
        if (err)
            assert_null(strstr(pfs_err_message(), "hidden"));
        else
            assert_string_equal(pfs_path("%s %s %s", u.host, u.bucket, u.prefix).s, cases[i].parts);
    }
}

static void test_bucket_places__a_token_is_refused_with_advice(void **state)
{
    struct pfs_bucket_url u;

    (void)state;
    assert_int_equal(pfs_bucket_url_parse(AZURE("me") "/data/a?sig=hidden", &u), PFS_EINVAL);
    assert_non_null(strstr(pfs_err_message(), "$AZURE_STORAGE_SAS_TOKEN"));
}

static void test_bucket_places__domains(void **state)
{
    static const char *const others[] = {
        "http://a.cloud.example",          "https://acloud.example",
        "https://a.cloud.example.other",   "https://a.cloud.example@other",
        "https://a.cloud.example:1@other", "https://other/a.cloud.example",
        "https://other#a.cloud.example",   "https://a.cloud.example:443@other",
        "https://a.cloud.example:4430"};

    (void)state;
    assert_true(pfs_endpoint_is_in("https://a.b.cloud.example/", ".cloud.example"));
    assert_true(pfs_endpoint_is_in("HTTPS://A.Cloud.example:443", ".cloud.example"));
    for (size_t i = 0; i < sizeof(others) / sizeof(*others); i++)
        assert_false(pfs_endpoint_is_in(others[i], ".cloud.example"));
}

/* "NAME=VALUE NAME=VALUE" */
static void set_variables(const char *text, bool are_set)
{
    struct pfs_path copy = pfs_path("%s", text);

    for (char *rest = copy.s, *value; (value = strsep(&rest, " ")) != NULL && *value;) {
        const char *name = strsep(&value, "=");

        assert_int_equal(are_set ? setenv(name, value, 1) : unsetenv(name), 0);
    }
}

static void test_bucket_places__azures_accounts(void **state)
{
    static const struct {
        const char *host, *options, *variables;
        const char *found; /* account, endpoint, key, SAS, whether it takes tokens; NULL: none */
    } cases[] = {
        {"", "", "", NULL},
        {"", "account=me", "", "me " AZURE("me") "   1"},
        {"", "", "AZURE_STORAGE_ACCOUNT_NAME=me AZURE_STORAGE_KEY=k", "me " AZURE("me") " k  1"},
        {"me.blob.core.windows.net", "", "AZURE_STORAGE_SAS_TOKEN=s", "me " AZURE("me") "  s 1"},
        {"me.blob.core.windows.net", "account=you", "", NULL},
        {"", "account=me.example/", "", NULL},
        {"", "", CONNECTION "AccountName=me;AccountKey=k==;EndpointSuffix=example;",
         "me https://me.blob.example k==  1"},
        {"", "", CONNECTION "BlobEndpoint=" AZURE("me") "/;SharedAccessSignature=a=b&c=d",
         "me " AZURE("me") "/  a=b&c=d 1"},
        /* The keys of two sources aren't mixed. */
        {"", "", CONNECTION "AccountName=me AZURE_STORAGE_KEY=k", "me " AZURE("me") "   1"},
        /* Another account's endpoint has other objects. */
        {"me.blob.core.windows.net", "", CONNECTION "BlobEndpoint=" AZURE("you") ";AccountKey=k",
         "me " AZURE("me") "   1"},
        {"me.blob.core.windows.net", "", "AZURE_STORAGE_SERVICE_ENDPOINT=http://localhost/me",
         "me http://localhost/me   1"},
        {"", "endpoint=" AZURE("me"), "AZURE_STORAGE_ACCOUNT=you", "me " AZURE("me") "   1"},
        {"", "endpoint=https://me.blob.example", "", "me https://me.blob.example   0"},
        {"", "", "AZURE_STORAGE_ACCOUNT=me AZURE_STORAGE_SERVICE_ENDPOINT=" AZURE("you"), NULL},
        /* The secondary region has the same account. */
        {"me-secondary.blob.core.windows.net", "",
         CONNECTION "BlobEndpoint=" AZURE("me") ";AccountKey=k",
         "me " AZURE("me-secondary") " k  1"},
        {"", "endpoint=" AZURE("me-secondary"), "AZURE_STORAGE_ACCOUNT=me AZURE_STORAGE_KEY=k",
         "me " AZURE("me-secondary") " k  1"},
        {"", "account=me-secondary", "", "me " AZURE("me-secondary") "   1"},
        {"", "account=me-third", "", NULL},
        {"me.blob.core.example", "", "", "me https://me.blob.core.example   0"},
    };

    (void)state;
    unsetenv("AZURE_STORAGE_SERVICE_ENDPOINT");
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_azure_account a;
        struct pfs_obj_options o;

        assert_int_equal(pfs_obj_options_parse(cases[i].options, &o), 0);
        set_variables(cases[i].variables, true);
        assert_int_equal(pfs_azure_account_find(&o, cases[i].host, &a) == 0,
                         cases[i].found != NULL);
        if (cases[i].found)
            assert_string_equal(
                pfs_path("%s %s %s %s %d", a.name, a.endpoint, a.key, a.sas, a.takes_tokens).s,
                cases[i].found);
        set_variables(cases[i].variables, false);
        pfs_obj_options_release(&o);
    }
}

static void test_bucket_places__names(void **state)
{
    static const struct {
        const char *url, *options, *name;
    } cases[] = {
        {"s3://data/a/", "endpoint=https://Store.example:443/", "store.example/data/a"},
        {"s3://data/a", "endpoint=http://store.example,style=virtual", "store.example/data/a"},
        {"s3://data", "endpoint=http://store.example:9000", "store.example:9000/data"},
        {"s3://data", "endpoint=https://s3.eu-west-1.amazonaws.com", "s3.amazonaws.com/data"},
        {"s3://data", "endpoint=https://s3-fips.dualstack.us-east-2.amazonaws.com",
         "s3.amazonaws.com/data"},
        {"s3://data", "endpoint=https://s3.us-gov-west-1.amazonaws.com",
         "s3.us-gov.amazonaws.com/data"},
        {"s3://data", "endpoint=https://s3.cn-north-1.amazonaws.com.cn",
         "s3.amazonaws.com.cn/data"},
        {"s3://data", "endpoint=https://s3.eu-1.other.example", "s3.eu-1.other.example/data"},
        {"s3://data", "endpoint=http://LocalHost:9000", "127.0.0.1:9000/data"},
        {"s3://data", "endpoint=http://[::1]", "[::1]/data"},
        {"az://data/a", "", ""},
        {"az://data/a", "account=me", "me.blob.core.windows.net/data/a"},
        {"abfss://data@me.dfs.core.windows.net/a", "", "me.blob.core.windows.net/data/a"},
        {AZURE("me-secondary") "/data", "", "me-secondary.blob.core.windows.net/data"},
    };
    struct pfs_store_place place;

    (void)state;
    unsetenv("AZURE_STORAGE_SERVICE_ENDPOINT");
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        assert_int_equal(pfs_store_place_resolve(cases[i].url, cases[i].options, &place), 0);
        assert_string_equal(place.name, cases[i].name);
    }
    set_variables(CONNECTION "UseDevelopmentStorage=true", true);
    assert_int_equal(pfs_store_place_resolve("az://data", NULL, &place), 0);
    assert_string_equal(place.name, "127.0.0.1:10000/devstoreaccount1/data");
    set_variables(CONNECTION, false);
}

static void test_bucket_places__hashes_of_other_spellings(void **state)
{
    static const struct {
        const char *options[2];
        bool are_same;
    } cases[] = {
        {{"endpoint=http://store.example", "endpoint=https://store.example"}, true},
        {{"endpoint=http://localhost:9000", "endpoint=https://127.0.0.1:9000"}, true},
        {{"endpoint=https://s3.amazonaws.com,region=eu-west-1",
          "endpoint=https://s3.eu-west-1.amazonaws.com"},
         true},
        {{"endpoint=http://localhost:9000", "endpoint=http://localhost:9001"}, false},
        {{"endpoint=https://s3.amazonaws.com", "endpoint=https://s3.us-gov-west-1.amazonaws.com"},
         false},
    };
    struct pfs_store_place a, b;

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        assert_int_equal(pfs_store_place_resolve("s3://data", cases[i].options[0], &a), 0);
        assert_int_equal(pfs_store_place_resolve("s3://data", cases[i].options[1], &b), 0);
        assert_int_equal(pfs_store_place_has_hash(&a, b.hashes[0]), cases[i].are_same);
        assert_int_equal(pfs_store_place_has_hash(&b, a.hashes[0]), cases[i].are_same);
    }
}

static void test_bucket_places__local_directories(void **state)
{
    static const struct {
        const char *facts;
        enum pfs_home_relation relation;
        enum pfs_local_dir_fit fit;
    } cases[] = {
        {"named default", PFS_HOME_HERE, PFS_DIR_EXACT},
        {"url stored active named default", PFS_HOME_ELSEWHERE, PFS_DIR_OTHER},
        {"url stored default keys", PFS_HOME_ELSEWHERE, PFS_DIR_ASSUMED},
        {"url keys", PFS_HOME_ELSEWHERE, PFS_DIR_ASSUMED},
        {"url active default", PFS_HOME_ELSEWHERE, PFS_DIR_ASSUMED},
        {"url active default keys", PFS_HOME_ELSEWHERE, PFS_DIR_OTHER},
        {"url default", PFS_HOME_ELSEWHERE, PFS_DIR_OTHER},
        {"stored active", PFS_HOME_ELSEWHERE, PFS_DIR_OTHER},
        {"url active named default", PFS_HOME_UNKNOWN, PFS_DIR_ASK_STORE},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        const char *words = cases[i].facts;
        const struct pfs_local_dir_facts facts = {.relation = cases[i].relation,
                                                  .has_same_url = strstr(words, "url"),
                                                  .stores_endpoint = strstr(words, "stored"),
                                                  .is_active = strstr(words, "active"),
                                                  .caller_names_place = strstr(words, "named"),
                                                  .caller_has_default = strstr(words, "default"),
                                                  .caller_has_keys = strstr(words, "keys")};

        assert_int_equal(pfs_local_dir_judge(&facts), cases[i].fit);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_bucket_places__urls),
        cmocka_unit_test(test_bucket_places__a_token_is_refused_with_advice),
        cmocka_unit_test(test_bucket_places__domains),
        cmocka_unit_test(test_bucket_places__names),
        cmocka_unit_test(test_bucket_places__hashes_of_other_spellings),
        cmocka_unit_test(test_bucket_places__local_directories),
        cmocka_unit_test(test_bucket_places__azures_accounts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
