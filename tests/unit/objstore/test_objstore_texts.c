/* What object storage reads: options, Amazon's files, XML; and whom it asks. */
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
#include "objstore/auth/auth_remote.h"
#include "objstore/auth/aws_config.h"
#include "objstore/auth/aws_host.h"
#include "objstore/cloud/s3_versions.h"
#include "objstore/cloud/xml.h"
#include "objstore/store_options.h"

/* --- options ---------------------------------------------------------------------------------- */

static void test_objstore_texts__options(void **state)
{
    struct pfs_obj_options o;

    (void)state;
    assert_int_equal(
        pfs_obj_options_parse("endpoint=http://a:1,region=x,timeout=90s,style=path", &o), 0);
    assert_string_equal(o.endpoint, "http://a:1");
    assert_string_equal(o.region, "x");
    assert_string_equal(o.style, "path");
    assert_null(o.profile);
    assert_true(o.timeout_ns == 90 * PFS_NS_PER_S);
    pfs_obj_options_release(&o);
    /* the last one counts */
    assert_int_equal(pfs_obj_options_parse("region=a,region=b", &o), 0);
    assert_string_equal(o.region, "b");
    pfs_obj_options_release(&o);
    assert_int_equal(pfs_obj_options_parse(NULL, &o), 0);
    assert_null(o.region);
}

static void test_objstore_texts__wrong_options(void **state)
{
    static const char *const wrong[] = {
        "region",       "region=",   "nothing=1",
        "style=both",   "timeout=x", "timeout=0s",
        "region=a,b=c", "key_file=", "key_file=a,passphrase_file=b"};
    struct pfs_obj_options o;

    (void)state;
    for (unsigned i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
        assert_int_equal(pfs_obj_options_parse(wrong[i], &o), PFS_EINVAL);
    assert_int_equal(pfs_obj_options_parse("region=a, secret_access_key=b", &o), PFS_EINVAL);
    assert_non_null(strstr(pfs_err_message(), "not have blanks around them"));
    assert_int_equal(pfs_obj_options_parse("secret_access_key =b", &o), PFS_EINVAL);
    assert_int_equal(pfs_obj_options_parse("\xC2\xA0secret_access_key=b", &o), PFS_EINVAL);
}

/* --- Amazon's files --------------------------------------------------------------------------- */

static const char config[] = "# a comment = 1\n"
                             "[default]\n"
                             "region = one\n"
                             "  region = nested\n"
                             "[profile  two ]\r\n"
                             "region=two\r\n"
                             "s3 = # tuned\n"
                             "    addressing_style = path ; why\n"
                             "    other = x\n"
                             "region = three # a comment\n"
                             "aws_secret_access_key = #a#b;c\t; so is this\n"
                             "credential_process = a ; b '#' ' #'\n"
                             "  ; no setting\n"
                             "[two]\n"
                             "region = four\n"
                             "  [profile \"with blanks\"] # so\n"
                             "  AWS_Access_Key_Id: id\n"
                             "  empty =\n"
                             "  region : a=b:c\n";

static void finds(const char *kind, const char *name, const char *key, const char *value)
{
    struct pfs_aws_section section;
    const char *found;

    assert_int_equal(pfs_aws_section_parse("config", config, kind, name, &section), 0);
    found = pfs_aws_section_get(&section, key);
    if (!value)
        assert_null(found);
    else
        assert_string_equal(found, value);
    pfs_aws_section_release(&section);
}

static void test_objstore_texts__profiles(void **state)
{
    (void)state;
    finds("profile", "default", "region", "one");
    finds("profile", "two", "region", "three");
    finds("profile", "two", "aws_secret_access_key", "#a#b;c");
    finds("profile", "two", "credential_process", "a ; b '#' ' #'");
    finds("profile", "two", "s3.addressing_style", "path");
    finds("profile", "two", "addressing_style", NULL);
    finds("", "two", "region", "four");
    finds("", "default", "region", "one");
    finds("profile", "none", "region", NULL);
    finds("profile", "with blanks", "aws_access_key_id", "id");
    finds("profile", "with blanks", "empty", "");
    finds("profile", "with blanks", "region", "a=b:c");
    finds("services", "default", "region", NULL);
}

/* Of a whole profile what is meant for S3 comes first, then the credentials. */
static void test_objstore_texts__what_counts_in_a_profile(void **state)
{
    char path[] = "/tmp/pagefs-aws.XXXXXX";
    const int fd = mkstemp(path);
    struct pfs_aws_profile profile;

    (void)state;
    assert_true(fd >= 0);
    assert_true(dprintf(fd,
                        "\xEF\xBB\xBF[profile x]\r\nservices = near\nendpoint_url = a\nregion = b\n"
                        "[services far]\ns3 =\n endpoint_url = c\n"
                        "[services near]\nsts =\n endpoint_url = d\ns3 =\n"
                        " endpoint_url = e\n") > 0);
    close(fd);
    setenv("AWS_CONFIG_FILE", path, 1);
    setenv("AWS_SHARED_CREDENTIALS_FILE", "/dev/null", 1);
    assert_int_equal(pfs_aws_profile_read("x", &profile), 0);
    assert_string_equal(pfs_aws_profile_get(&profile, "endpoint_url"), "e");
    assert_string_equal(pfs_aws_profile_get(&profile, "region"), "b");
    assert_null(pfs_aws_profile_get(&profile, "aws_access_key_id"));
    pfs_aws_profile_release(&profile);
    unlink(path);
}

static void refuses(const char *text, const char *why)
{
    struct pfs_aws_section section;

    assert_int_equal(pfs_aws_section_parse("config", text, "profile", "x", &section), PFS_EINVAL);
    assert_non_null(strstr(pfs_err_message(), why));
    pfs_aws_section_release(&section);
}

static void test_objstore_texts__lines_of_profiles_that_are_none(void **state)
{
    (void)state;
    refuses("\n\nregion = x\n", "line 3 is not in a [section]");
    refuses("[default]\n[profile x\n", "line 2 begins with '['");
    refuses("[profile x]\nregion x\n", "line 2 is not a section");
}

/* --- Amazon's hosts --------------------------------------------------------------------------- */

static void is_host(const char *region, bool dualstack, bool fips, const char *wanted)
{
    char host[160];

    pfs_aws_s3_host(region, dualstack, fips, host, sizeof(host));
    assert_string_equal(host, wanted);
}

static void test_objstore_texts__hosts(void **state)
{
    (void)state;
    is_host("us-east-1", false, false, "s3.us-east-1.amazonaws.com");
    is_host("cn-north-1", false, false, "s3.cn-north-1.amazonaws.com.cn");
    is_host("us-gov-west-1", false, true, "s3-fips.us-gov-west-1.amazonaws.com");
    is_host("eu-central-1", true, false, "s3.dualstack.eu-central-1.amazonaws.com");
    is_host("ca-central-1", true, true, "s3-fips.dualstack.ca-central-1.amazonaws.com");
    is_host("eusc-de-east-1", false, false, "s3.eusc-de-east-1.amazonaws.eu");
}

/* Nothing is sent there. */
static void test_objstore_texts__addresses_of_containers_services(void **state)
{
    static const char *const trusted[] = {"https://keys.example/x", "http://127.0.0.1:99/x",
                                          "http://localhost/x", "http://[::1]:99/x",
                                          "http://169.254.170.23/v1/credentials"};
    static const char *const others[] = {"http://keys.example/x",
                                         "http://127.evil.example/x",
                                         "http://localhost@evil.example/x",
                                         "http://localhost.x/",
                                         "http://[::1].x/",
                                         "ftp://localhost/x",
                                         "/x"};
    char url[200];

    (void)state;
    unsetenv("AWS_CONTAINER_CREDENTIALS_FULL_URI");
    unsetenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
    assert_int_equal(pfs_auth_container_url(url, sizeof(url)), PFS_ENOENT);
    for (unsigned i = 0; i < sizeof(trusted) / sizeof(trusted[0]); i++) {
        setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", trusted[i], 1);
        assert_int_equal(pfs_auth_container_url(url, sizeof(url)), 0);
        assert_string_equal(url, trusted[i]);
    }
    for (unsigned i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", others[i], 1);
        assert_int_equal(pfs_auth_container_url(url, sizeof(url)), PFS_EACCES);
    }
    setenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/v2/credentials/x", 1);
    assert_int_equal(pfs_auth_container_url(url, sizeof(url)), 0);
    assert_string_equal(url, "http://169.254.170.2/v2/credentials/x");
    setenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", ".example/x", 1);
    assert_int_equal(pfs_auth_container_url(url, sizeof(url)), PFS_EACCES);
}

/* --- XML -------------------------------------------------------------------------------------- */

struct told {
    char text[2000];
    int fail_at;
};

static int tell(void *ctx, const char *path, const char *text)
{
    struct told *t = ctx;
    const size_t len = strlen(t->text);

    snprintf(t->text + len, sizeof(t->text) - len, "%s=%.40s;", path, text);
    return t->fail_at > 0 && --t->fail_at == 0 ? PFS_EEXIST : 0;
}

static int parse(const char *xml, struct told *t)
{
    t->text[0] = '\0';
    return pfs_xml_parse(xml, strlen(xml), tell, t);
}

static void test_objstore_texts__elements(void **state)
{
    struct told t = {.fail_at = 0};

    (void)state;
    assert_int_equal(parse("<?xml version=\"1.0\"?><A xmlns=\"x\"><n:B k='v'>1 &lt; 2</n:B>"
                           "<C/>text</A>",
                           &t),
                     0);
    assert_string_equal(t.text, "A/B=1 < 2;A/C=;A=text;");
    t.fail_at = 2;
    assert_int_equal(parse("<A><B/><C/><D/></A>", &t), PFS_EEXIST);
    assert_string_equal(t.text, "A/B=;A/C=;");
}

static void test_objstore_texts__what_is_no_xml(void **state)
{
    static const char *const wrong[] = {"",
                                        "text",
                                        "<A>",
                                        "<A></B>",
                                        "<A/><B/>",
                                        "<A>&unknown;</A>",
                                        "<!DOCTYPE a [<!ENTITY x 'xx'>]><A>&x;</A>",
                                        "<!DOCTYPE html><html></html>"};
    char deep[4000] = "";
    struct told t = {.fail_at = 0};

    (void)state;
    for (unsigned i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
        assert_int_equal(parse(wrong[i], &t), PFS_EIO);
    for (unsigned i = 0; i < 600; i++)
        strcat(deep, "<A>");
    assert_int_equal(parse(deep, &t), PFS_EIO);
}

static void test_objstore_texts__a_long_text_is_cut(void **state)
{
    char *xml = malloc(20000);
    struct told t = {.fail_at = 0};

    (void)state;
    memset(xml, 'x', 20000);
    memcpy(xml, "<A>", 3);
    memcpy(xml + 19990, "</A>", 5);
    assert_int_equal(parse(xml, &t), 0);
    free(xml);
}

static int tell_version(void *ctx, const struct pfs_s3_version *v)
{
    char *text = ctx;

    sprintf(text + strlen(text), "%s|%s|%u|%u|%s;", v->name, v->id, (unsigned)v->info.size_bytes,
            (unsigned)(v->info.modified_ns / 1000000), v->is_deletion ? "gone" : v->info.etag);
    return 0;
}

#define AT(s)   "<LastModified>1970-01-01T00:00:0" s "Z</LastModified>"
#define MORE    "<IsTruncated>true</IsTruncated>"
#define NO_MORE "<IsTruncated>false</IsTruncated>"
#define NEXT    "<NextKeyMarker>n%2B</NextKeyMarker><NextVersionIdMarker>7</NextVersionIdMarker>"

static void test_objstore_texts__versions(void **state)
{
    static const struct {
        const char *xml, *told, *next; /* told NULL: it is refused */
    } cases[] = {
        {NO_MORE, "", NULL},
        {NO_MORE "<DeleteMarker><Key>a%2Fb</Key><VersionId>2</VersionId>" AT(
             "2.5") "</DeleteMarker>"
                    "<Version><Size>9</Size><ETag>\"e\"</ETag><Key>a+%01%</Key>" AT(
                        "1") "<VersionId>null</VersionId></Version>",
         "a/b|2|0|2500|gone;a \1%|null|9|1000|e;", NULL},
        {MORE NEXT, "", "n+"},
        {MORE NEXT "<Version><Key>n%252B</Key><VersionId>7</VersionId>" AT("1") "</Version>",
         "n%2B|7|0|1000|;", "n%2B"},
        {MORE, NULL, NULL},
        {"", NULL, NULL},
        {NO_MORE "<Version><Key>a</Key><VersionId>1</VersionId></Version>", NULL, NULL},
        {NO_MORE "<Version><Key>a</Key>" AT("1") "</Version>", NULL, NULL},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        char xml[1024], told[256] = "";
        struct pfs_s3_version last;
        bool more;
        int err;

        snprintf(xml, sizeof(xml), "<ListVersionsResult>%s</ListVersionsResult>", cases[i].xml);
        err = pfs_s3_versions_parse(xml, strlen(xml), tell_version, told, &more, &last);
        assert_int_equal(err, cases[i].told ? 0 : PFS_EIO);
        if (err)
            continue;
        assert_string_equal(told, cases[i].told);
        assert_int_equal(more, cases[i].next != NULL);
        if (more)
            assert_string_equal(last.name, cases[i].next);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_objstore_texts__options),
        cmocka_unit_test(test_objstore_texts__wrong_options),
        cmocka_unit_test(test_objstore_texts__profiles),
        cmocka_unit_test(test_objstore_texts__what_counts_in_a_profile),
        cmocka_unit_test(test_objstore_texts__lines_of_profiles_that_are_none),
        cmocka_unit_test(test_objstore_texts__hosts),
        cmocka_unit_test(test_objstore_texts__addresses_of_containers_services),
        cmocka_unit_test(test_objstore_texts__elements),
        cmocka_unit_test(test_objstore_texts__versions),
        cmocka_unit_test(test_objstore_texts__what_is_no_xml),
        cmocka_unit_test(test_objstore_texts__a_long_text_is_cut),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
