/* Where a bucket's URL, options and environment lead. No request is sent. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "objstore/azure_account.h"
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

static void test_bucket_places__domains(void **state)
{
    static const char *const others[] = {
        "http://a.cloud.example",          "https://acloud.example",
        "https://a.cloud.example.other",   "https://a.cloud.example@other",
        "https://a.cloud.example:1@other", "https://other/a.cloud.example",
        "https://other#a.cloud.example"};

    (void)state;
    assert_true(pfs_endpoint_is_in("https://a.b.cloud.example/", ".cloud.example"));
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
        {"me.blob.core.example", "", "", "me https://me.blob.core.example   0"},
    };

    (void)state;
    unsetenv("AZURE_STORAGE_SERVICE_ENDPOINT");
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_azure_account a;
        struct pfs_obj_options o;

        assert_int_equal(pfs_obj_options_parse(cases[i].options, &o), 0);
        set_variables(cases[i].variables, true);
        assert_int_equal(pfs_azure_account_find(&o, cases[i].host, &a),
                         cases[i].found ? 0 : PFS_EINVAL);
        if (cases[i].found)
            assert_string_equal(
                pfs_path("%s %s %s %s %d", a.name, a.endpoint, a.key, a.sas, a.takes_tokens).s,
                cases[i].found);
        set_variables(cases[i].variables, false);
        pfs_obj_options_release(&o);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_bucket_places__urls),
        cmocka_unit_test(test_bucket_places__domains),
        cmocka_unit_test(test_bucket_places__azures_accounts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
