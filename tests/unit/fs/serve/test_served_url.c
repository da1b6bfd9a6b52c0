#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/serve/served_url.h"

#define UUID "01234567-89ab-cdef-0123-456789abcdef"

static void test_served_url__parts(void **state)
{
    static const struct {
        const char *url, *addresses, *name;
        uint8_t uuid_1;
    } cases[] = {
        {"pagefs://a:1", "a:1", "", 0},
        {"pagefs://a:1/", "a:1", "", 0},
        {"pagefs://a,b:2+[::1]+[::2]:3/shop/", "a:5455+b:2+[::1]:5455+[::2]:3", "shop", 0},
        {"pagefs://+a++/" UUID, "a:5455", "", 0x23},
        {"pagefs://a/" UUID "0", "a:5455", UUID "0", 0},
    };
    struct pfs_served_url url;

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_int_equal(pfs_served_url_parse(cases[i].url, &url), 0);
        assert_string_equal(url.addresses.s, cases[i].addresses);
        assert_string_equal(url.name.s, cases[i].name);
        assert_int_equal(url.uuid[1], cases[i].uuid_1);
    }
    assert_int_equal(pfs_served_url_parse("pagefs://", &url), PFS_EINVAL);
    assert_int_equal(pfs_served_url_parse("pagefs://,/shop", &url), PFS_EINVAL);
    assert_string_equal(pfs_served_url_hosts("pagefs://a+b/shop").s, "pagefs://a+b");
}

static void test_served_url__same_volume(void **state)
{
    (void)state;
    assert_true(pfs_served_url_same("pagefs://a:1", "pagefs://a:1"));
    assert_true(pfs_served_url_same("pagefs://a+b/shop", "pagefs://c,b:5455/shop/"));
    assert_true(pfs_served_url_same("pagefs://a+b/" UUID, "pagefs://a/" UUID));
    assert_false(pfs_served_url_same("pagefs://a/shop", "pagefs://a/blog"));
    assert_false(pfs_served_url_same("pagefs://a/shop", "pagefs://a"));
    assert_false(pfs_served_url_same("pagefs://a:1/shop", "pagefs://aa:1+a:11/shop"));
    assert_false(pfs_served_url_same("pagefs://a/shop", "/a/shop"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_served_url__parts),
                                       cmocka_unit_test(test_served_url__same_volume)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
