/* VOLUME/tls, as mounts write it and as people change it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/path.h"
#include "fs/node/tls_files.h"

static char dir[] = "/tmp/pagefs-tls.XXXXXX";

static void put(const char *name, const char *text)
{
    FILE *f = fopen(pfs_path("%s/%s", dir, name).s, "w");

    assert_non_null(f);
    fputs(text, f);
    assert_int_equal(fclose(f), 0);
}

static void test_tls_files__comments_quotes_and_odd_paths(void **state)
{
    struct pfs_tls_files files;

    (void)state;
    unsetenv("PAGEFS_CA");
    unsetenv("PAGEFS_CERT");
    unsetenv("PAGEFS_KEY");
    assert_non_null(mkdtemp(dir));
    assert_int_equal(pfs_tls_files_find(NULL, dir, &files), 0);
    assert_true(!files.ca && !files.insecure);

    put("a #1", "");
    put("tls",
        pfs_path("\xEF\xBB\xBF"
                 "ca = /no/ca#1.pem # renewed\r\nCert=\"/no/b ;c\"\r\nkey=%s/a #1\r\nnew=1\r\n",
                 dir)
            .s);
    assert_int_equal(pfs_tls_files_find(NULL, dir, &files), 0);
    assert_string_equal(files.ca, "/no/ca#1.pem");
    assert_string_equal(files.cert, "/no/b ;c");
    assert_string_equal(strrchr(files.key, '/'), "/a #1");
    pfs_tls_files_release(&files);

    put("tls", "# key=/no/key\r\ninsecure # for now\r\n");
    assert_int_equal(pfs_tls_files_find(NULL, dir, &files), 0);
    assert_true(!files.key && files.insecure);

    put("tls", "ca=/no/ca.pem\n");
    assert_int_equal(pfs_tls_files_find(NULL, dir, &files), PFS_EINVAL);
    pfs_tls_files_release(&files);
    unlink(pfs_path("%s/tls", dir).s);
    unlink(pfs_path("%s/a #1", dir).s);
    assert_int_equal(rmdir(dir), 0);
}

/* A Secret of Kubernetes is renewed by changing a link, and the old target is removed. */
static void test_tls_files__links_are_kept(void **state)
{
    char top[] = "/tmp/pagefs-tls.XXXXXX", link[] = "tls.crt", here[PATH_MAX];
    struct pfs_mount_options opt = {.cert = link};
    struct pfs_tls_files files;
    struct pfs_path full;

    (void)state;
    assert_non_null(mkdtemp(top));
    assert_int_equal(chdir(top), 0);
    assert_non_null(getcwd(here, sizeof(here)));
    assert_int_equal(symlink("/dev/null", link), 0);
    full = pfs_path("%s/%s", here, link);
    opt.ca = opt.key = full.s;
    assert_int_equal(pfs_tls_files_find(&opt, top, &files), 0);
    assert_string_equal(files.ca, full.s);
    assert_string_equal(files.cert, full.s);
    pfs_tls_files_release(&files);
    assert_int_equal(unlink(link), 0);
    assert_int_equal(chdir("/"), 0);
    assert_int_equal(rmdir(top), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_tls_files__comments_quotes_and_odd_paths),
        cmocka_unit_test(test_tls_files__links_are_kept),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
