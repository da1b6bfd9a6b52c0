/* Signatures against the examples that Amazon publishes with the algorithm ("Signature Calculations
 * for the Authorization Header", Amazon S3 API Reference). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/clock.h"
#include "objstore/auth/sign.h"

#define NOTHING "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
#define DATE    "20130524T000000Z"

static const struct pfs_sign_key key = {
    .access_key_id = "AKIAIOSFODNN7EXAMPLE",
    .secret_access_key = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
    .region = "us-east-1",
    .service = "s3",
};

static void check(const struct pfs_sign_request *r, const char *signature)
{
    char out[1024];

    assert_int_equal(pfs_sign(&key, r, out, sizeof(out)), 0);
    assert_non_null(strstr(out, "Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/"));
    assert_string_equal(strstr(out, "Signature=") + 10, signature);
}

static void test_objstore_sign__get_of_a_range(void **state)
{
    (void)state;
    check(&(struct pfs_sign_request){.method = "GET",
                                     .path = "/test.txt",
                                     .query = "",
                                     .headers = {{"host", "examplebucket.s3.amazonaws.com"},
                                                 {"range", "bytes=0-9"},
                                                 {"x-amz-content-sha256", NOTHING},
                                                 {"x-amz-date", DATE}},
                                     .n_headers = 4,
                                     .body_sha256 = NOTHING,
                                     .time_ns = 1369353600 * PFS_NS_PER_S},
          "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
}

static void test_objstore_sign__put(void **state)
{
    char sum[65], path[64];

    (void)state;
    pfs_sign_sha256("Welcome to Amazon S3.", 21, sum);
    assert_int_equal(pfs_sign_encode("/test$file.text", 1, path, sizeof(path)), 0);
    check(&(struct pfs_sign_request){.method = "PUT",
                                     .path = path,
                                     .query = "",
                                     .headers = {{"date", "Fri, 24 May 2013 00:00:00 GMT"},
                                                 {"host", "examplebucket.s3.amazonaws.com"},
                                                 {"x-amz-content-sha256", sum},
                                                 {"x-amz-date", DATE},
                                                 {"x-amz-storage-class", "REDUCED_REDUNDANCY"}},
                                     .n_headers = 5,
                                     .body_sha256 = sum,
                                     .time_ns = 1369353600 * PFS_NS_PER_S},
          "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd");
}

static void test_objstore_sign__list(void **state)
{
    (void)state;
    check(&(struct pfs_sign_request){.method = "GET",
                                     .path = "/",
                                     .query = "max-keys=2&prefix=J",
                                     .headers = {{"host", "examplebucket.s3.amazonaws.com"},
                                                 {"x-amz-content-sha256", NOTHING},
                                                 {"x-amz-date", DATE}},
                                     .n_headers = 3,
                                     .body_sha256 = NOTHING,
                                     .time_ns = 1369353600 * PFS_NS_PER_S},
          "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7");
}

static void test_objstore_sign__encoding(void **state)
{
    char out[32];

    (void)state;
    assert_int_equal(pfs_sign_encode("a/b c~+\xc3\xa4", 0, out, sizeof(out)), 0);
    assert_string_equal(out, "a%2Fb%20c~%2B%C3%A4");
    assert_int_equal(pfs_sign_encode("a/b", 1, out, sizeof(out)), 0);
    assert_string_equal(out, "a/b");
    assert_int_equal(pfs_sign_encode("abcdefgh", 0, out, 8), PFS_ERANGE);
}

static void test_objstore_sign__what_does_not_fit(void **state)
{
    static char long_value[9000];
    struct pfs_sign_request r = {.method = "GET",
                                 .path = "/",
                                 .query = "",
                                 .headers = {{"host", long_value}},
                                 .n_headers = 1,
                                 .body_sha256 = NOTHING};
    char out[64];

    (void)state;
    memset(long_value, 'x', sizeof(long_value) - 1);
    assert_int_equal(pfs_sign(&key, &r, out, sizeof(out)), PFS_ERANGE);
    r.headers[0].value = "here";
    assert_int_equal(pfs_sign(&key, &r, out, sizeof(out)), PFS_ERANGE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_objstore_sign__get_of_a_range),
        cmocka_unit_test(test_objstore_sign__put),
        cmocka_unit_test(test_objstore_sign__list),
        cmocka_unit_test(test_objstore_sign__encoding),
        cmocka_unit_test(test_objstore_sign__what_does_not_fit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
