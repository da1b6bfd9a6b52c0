#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/start_dir.h"
#include "fs/node/mount_options.h"
#include "fs/node/mountpoint.h"

static int setup(void **state)
{
    struct pfs_mount_options *opt = malloc(sizeof(*opt));

    if (!opt)
        return -1;
    pfs_mount_options_init(opt);
    opt->volume = strdup("/vol");
    *state = opt;
    return 0;
}

static int teardown(void **state)
{
    pfs_mount_options_release(*state);
    free(*state);
    return 0;
}

static void add(struct pfs_mount_options *opt, const char *list)
{
    if (pfs_mount_options_add(opt, list, false) != 0)
        fail_msg("%s: %s", list, pfs_err_message());
}

static void refused(struct pfs_mount_options *opt, const char *list, const char *said)
{
    assert_int_equal(pfs_mount_options_add(opt, list, false), PFS_EINVAL);
    if (!strstr(pfs_err_message(), said))
        fail_msg("%s: the message is \"%s\"", list, pfs_err_message());
}

static void for_fuse(struct pfs_mount_options *opt, bool is_root, const char *expected)
{
    char *list;

    assert_int_equal(pfs_mount_options_for_fuse(opt, is_root, &list), 0);
    assert_string_equal(list, expected);
    free(list);
}

static void test_mount_options__defaults(void **state)
{
    struct pfs_mount_options *opt = *state;

    assert_false(opt->readonly);
    assert_null(opt->branch);
    assert_null(opt->log_file);
    assert_int_equal(opt->cache, PFS_CACHE_KERNEL);
    assert_int_equal(opt->atime, PFS_ATIME_RELATIME);
    assert_int_equal(opt->allow, PFS_ALLOW_DEFAULT);
    assert_int_equal(opt->threads, 64);
    assert_int_equal(opt->memtable_bytes, 0);
}

static void test_mount_options__takes_each(void **state)
{
    struct pfs_mount_options *opt = *state;

    add(opt, "ro,branch=main,cache=direct,noatime,noxattr,noawake,threads=8");
    add(opt, "memtable=16,block_cache=64,flush_journal=128,log=/var/log/x");
    assert_true(opt->readonly);
    assert_true(opt->no_xattr);
    assert_true(opt->no_awake);
    assert_string_equal(opt->branch, "main");
    assert_int_equal(opt->cache, PFS_CACHE_DIRECT);
    assert_int_equal(opt->atime, PFS_ATIME_NOATIME);
    assert_int_equal(opt->threads, 8);
    assert_int_equal(opt->memtable_bytes, 16 << 20);
    assert_int_equal(opt->block_cache_bytes, 64 << 20);
    assert_int_equal(opt->flush_journal_bytes, 128 << 20);
    assert_string_equal(opt->log_file, "/var/log/x");
}

static void test_mount_options__later_ones_win(void **state)
{
    struct pfs_mount_options *opt = *state;

    add(opt, "ro,rw,noatime,strictatime,branch=a,branch=b,allow_root");
    add(opt, "allow_other,noallow_other,cache=direct,cache=kernel");
    assert_false(opt->readonly);
    assert_int_equal(opt->atime, PFS_ATIME_STRICT);
    assert_string_equal(opt->branch, "b");
    assert_int_equal(opt->allow, PFS_ALLOW_OWNER);
    assert_int_equal(opt->cache, PFS_CACHE_KERNEL);
}

static void test_mount_options__mount8_words_pass(void **state)
{
    struct pfs_mount_options *opt = *state;

    add(opt, "defaults,auto,noauto,nofail,_netdev,user,users,user=joe,owner,group,comment=x=y");
    add(opt, "x-systemd.automount,x-gvfs-show,X-mount.mkdir=0755,,silent,nodiratime,lazytime");
    assert_int_equal(opt->kernel.len, 0);
}

static void test_mount_options__kernel_words_are_handed_on_in_order(void **state)
{
    struct pfs_mount_options *opt = *state;

    add(opt, "nodev,noexec,exec,dirsync,sync,async");
    for_fuse(opt, true,
             "subtype=pagefs,default_permissions,max_read=1048576,suid,dev,allow_other,rw,"
             "nodev,noexec,exec,dirsync,sync,async,fsname=/vol");
}

static void test_mount_options__who_may_use_it(void **state)
{
    struct pfs_mount_options *opt = *state;

    for_fuse(opt, false, "subtype=pagefs,default_permissions,max_read=1048576,rw,fsname=/vol");
    add(opt, "allow_root,ro,noatime");
    for_fuse(opt, true,
             "subtype=pagefs,default_permissions,max_read=1048576,suid,dev,allow_root,ro,noatime,"
             "fsname=/vol");
    add(opt, "noallow_root");
    for_fuse(opt, true,
             "subtype=pagefs,default_permissions,max_read=1048576,suid,dev,ro,noatime,fsname=/vol");
}

/* A program's suid bit may have been removed since. */
static void test_mount_options__the_past_gives_no_rights(void **state)
{
    struct pfs_mount_options *opt = *state;

    add(opt, "snapshot=before,ro");
    for_fuse(opt, true,
             "subtype=pagefs,default_permissions,max_read=1048576,dev,allow_other,ro,fsname=/vol");
    add(opt, "suid");
    for_fuse(opt, true,
             "subtype=pagefs,default_permissions,max_read=1048576,dev,allow_other,ro,suid,"
             "fsname=/vol");
}

static void test_mount_options__commas_in_values(void **state)
{
    struct pfs_mount_options *opt = *state;
    char *list;

    add(opt, "branch=a\\,b,log=\"/tmp/c,d\",context=\"system_u:object_r:tmp_t:s0:c1,c2\"");
    assert_string_equal(opt->branch, "a,b");
    assert_string_equal(opt->log_file, "/tmp/c,d");
    free(opt->volume);
    opt->volume = strdup("/v,o\\l");
    assert_int_equal(pfs_mount_options_for_fuse(opt, false, &list), 0);
    assert_non_null(strstr(list, ",context=system_u:object_r:tmp_t:s0:c1\\,c2,"));
    assert_non_null(strstr(list, ",fsname=/v\\,o\\\\l"));
    free(list);
}

static void test_mount_options__unknown_ones_are_named(void **state)
{
    struct pfs_mount_options *opt = *state;

    refused(opt, "ro,frobnicate", "unknown option frobnicate");
    refused(opt, "lns=0/16B3748", "unknown option lns=0/16B3748");
    refused(opt, "=3", "unknown option =3");
    refused(opt, "branches=x", "unknown option branches=x");
    refused(opt, "remount", "option remount is not supported");
    assert_int_equal(pfs_mount_options_add(opt, "frobnicate=1,lns=0/1,noatime", true), 0);
    assert_int_equal(opt->atime, PFS_ATIME_NOATIME);
}

static void test_mount_options__bad_values_are_named(void **state)
{
    struct pfs_mount_options *opt = *state;

    refused(opt, "branch", "option branch needs a value");
    refused(opt, "branch=", "option branch needs a value");
    refused(opt, "ro=1", "option ro takes no value");
    refused(opt, "cache=none", "cache=none");
    refused(opt, "threads=0", "threads=0");
    refused(opt, "idle=0", "idle=0");
    refused(opt, "snapshot=", "option snapshot needs a value");
    refused(opt, "threads=1025", "threads=1025");
    refused(opt, "threads=-1", "threads=-1");
    refused(opt, "threads=5x", "threads=5x");
    refused(opt, "memtable=99999999999999999999", "memtable=99999999999999999999");
    assert_int_equal(pfs_mount_options_add(opt, "threads=0", true), PFS_EINVAL);
    assert_int_equal(opt->threads, 64);
}

static void test_mount_options__sizes_and_times(void **state)
{
    struct pfs_mount_options *opt = *state;
    char text[256];

    add(opt, "memtable=64M,block_cache=1.5G,flush_journal=64,cache_size=10GB,idle=10min");
    assert_int_equal(opt->memtable_bytes, 64 << 20);
    assert_int_equal(opt->block_cache_bytes, 1536 << 20);
    assert_int_equal(opt->flush_journal_bytes, 64 << 20);
    assert_int_equal(opt->cache_bytes, INT64_C(10) << 30);
    assert_int_equal(opt->idle_s, 600);
    add(opt, "idle=90,spin=1ms,journal_upload_interval=5m,archive_after=7 days,memtable=1.5M");
    assert_int_equal(opt->idle_s, 90);
    assert_int_equal(opt->spin_us, 1000);
    assert_int_equal(opt->upload_interval_s, 300);
    pfs_mount_options_print(opt, text, sizeof(text));
    assert_non_null(strstr(text, ",memtable=1572864B,"));
    assert_non_null(strstr(text, ",cache_size=10240,"));
    refused(opt, "memtable=512K", "from 1M to 1T");
    refused(opt, "memtable=67108864", "a plain number is in MiB");
    refused(opt, "idle=2 days", "from 1s to 1d");
}

static void test_mount_options__blanks_and_quotes(void **state)
{
    struct pfs_mount_options *opt = *state;

    add(opt, "ro, branch = main ,log=\" /a, b \",cert=/a b,key=\\ x\\ ,idle=5\r\n");
    assert_true(opt->readonly);
    assert_string_equal(opt->branch, "main");
    assert_string_equal(opt->log_file, pfs_absolute(" /a, b ").s);
    assert_string_equal(opt->cert, "/a b");
    assert_string_equal(opt->key, pfs_absolute(" x ").s);
    assert_int_equal(opt->idle_s, 5);
    add(opt, "branch=dev\r");
    assert_string_equal(opt->branch, "dev");
    refused(opt, "rw,log=\"/x/q.log,ro", "the quote in 'log=\"/x/q.log,ro' isn't closed");
    refused(opt, "branch=\" \",branch= ", "option branch needs a value");
}

static void check_refused(struct pfs_mount_options *opt, const char *said)
{
    assert_int_equal(pfs_mount_options_check(opt), PFS_EINVAL);
    if (!strstr(pfs_err_message(), said))
        fail_msg("the message is \"%s\"", pfs_err_message());
}

static void test_mount_options__safekeepers(void **state)
{
    struct pfs_mount_options *opt = *state;
    char address[PFS_ADDRESS_MAX], text[512];
    const char *next;

    add(opt, "safekeepers=a.example:5454+[::1]:1+127.0.0.1:5456,insecure,takeover");
    assert_int_equal(pfs_mount_options_check(opt), 0);
    assert_true(opt->insecure);
    assert_true(opt->takeover);
    next = opt->safekeepers;
    assert_int_equal(pfs_mount_options_address(&next, address), 1);
    assert_string_equal(address, "a.example:5454");
    assert_int_equal(pfs_mount_options_address(&next, address), 1);
    assert_string_equal(address, "[::1]:1");
    assert_int_equal(pfs_mount_options_address(&next, address), 1);
    assert_string_equal(address, "127.0.0.1:5456");
    assert_int_equal(pfs_mount_options_address(&next, address), 0);
    pfs_mount_options_print(opt, text, sizeof(text));
    assert_non_null(
        strstr(text, ",safekeepers=a.example:5454+[::1]:1+127.0.0.1:5456,insecure,takeover"));

    add(opt, "safekeepers=\"a:1,b:2\",noinsecure,notakeover");
    assert_int_equal(pfs_mount_options_check(opt), 0);
    assert_string_equal(opt->safekeepers, "a:1,b:2");
    assert_false(opt->insecure);
    assert_false(opt->takeover);
}

static void test_mount_options__between_safekeepers(void **state)
{
    static const char *const lists[] = {"a:1+b:2", "a:1 + b:2", "a:1;b:2", "a:1 b:2",
                                        "\"a:1, b:2\""};
    struct pfs_mount_options *opt = *state;
    char address[PFS_ADDRESS_MAX], option[64];
    const char *next;

    for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
        snprintf(option, sizeof(option), "safekeepers=%s", lists[i]);
        add(opt, option);
        assert_int_equal(pfs_mount_options_check(opt), 0);
        next = opt->safekeepers;
        assert_int_equal(pfs_mount_options_address(&next, address), 1);
        assert_string_equal(address, "a:1");
        assert_int_equal(pfs_mount_options_address(&next, address), 1);
        assert_string_equal(address, "b:2");
        assert_int_equal(pfs_mount_options_address(&next, address), 0);
    }
    refused(opt, "safekeepers=a:1,b:2", "separate safekeepers with '+'");
}

static void test_mount_options__safekeepers_that_are_none(void **state)
{
    static const char *const lists[] = {
        "safekeepers=a",    "safekeepers=a:",   "safekeepers=:1",
        "safekeepers=a:1+", "safekeepers=+a:1", "safekeepers=a:1++b:2"};
    struct pfs_mount_options *opt = *state;

    for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
        add(opt, lists[i]);
        check_refused(opt, "HOST:PORT+HOST:PORT");
    }
    add(opt, "safekeepers=a:1+a:2+a:3+a:4+a:5+a:6+a:7+a:8");
    check_refused(opt, "at most 7");
    refused(opt, "safekeepers", "needs a value");
    refused(opt, "takeover=1", "takes no value");
}

static void test_mount_options__tls_files_go_together(void **state)
{
    struct pfs_mount_options *opt = *state;

    add(opt, "ca=/tls/ca.pem,cert=/tls/volume.pem");
    check_refused(opt, "go together");
    add(opt, "key=/tls/volume.key");
    assert_int_equal(pfs_mount_options_check(opt), 0);
    add(opt, "ro,takeover");
    check_refused(opt, "a read-only mount can't take over");
}

static void test_mount_options__print_is_cut_to_size(void **state)
{
    struct pfs_mount_options *opt = *state;
    char all[256], some[8];

    add(opt, "branch=dev,memtable=5,nosuid");
    pfs_mount_options_print(opt, all, sizeof(all));
    assert_string_equal(all, "rw,relatime,cache=kernel,threads=64,branch=dev,memtable=5,nosuid");
    pfs_mount_options_print(opt, some, sizeof(some));
    assert_string_equal(some, "rw,rela");
}

static void test_mount_options__mountinfo_lines(void **state)
{
    char with[] = "36 35 0:52 / /mnt/a\\040b rw,noatime shared:1 master:2 - fuse.pagefs "
                  "/vol\\134x rw,user_id=0\n";
    char without[] = "36 35 8:1 / / ro - ext4 /dev/sda1 rw";
    char broken[] = "36 35 8:1 / / rw shared:1 ext4 /dev/sda1 rw";
    char empty[] = "\n";
    struct pfs_mount_entry e;

    (void)state;
    assert_true(pfs_mounts_parse(with, &e));
    assert_string_equal(e.device, "0:52");
    assert_string_equal(e.dir, "/mnt/a b");
    assert_string_equal(e.type, "fuse.pagefs");
    assert_string_equal(e.source, "/vol\\x");
    assert_false(e.readonly);
    assert_true(pfs_mounts_parse(without, &e));
    assert_string_equal(e.type, "ext4");
    assert_true(e.readonly);
    assert_false(pfs_mounts_parse(broken, &e));
    assert_false(pfs_mounts_parse(empty, &e));
}

static void point_is(struct pfs_mount_options *opt, const char *expected)
{
    char *point;

    assert_int_equal(pfs_mount_options_check(opt), 0);
    assert_true(opt->readonly);
    assert_int_equal(pfs_mount_options_point(opt, &point), 0);
    assert_string_equal(point, expected);
    free(point);
}

static void test_mount_options__a_state_is_read_only(void **state)
{
    struct pfs_mount_options *opt = *state;
    char *point;

    add(opt, "rw");
    assert_int_equal(pfs_mount_options_check(opt), 0);
    assert_false(opt->readonly);
    assert_int_equal(pfs_mount_options_point(opt, &point), 0);
    assert_null(point);
    add(opt, "lsn=0/16B3748,rw");
    point_is(opt, "@0/16B3748");
    add(opt, "branch=dev");
    point_is(opt, "dev@0/16B3748");
}

static void test_mount_options__a_state_by_time_or_snapshot(void **state)
{
    struct pfs_mount_options *opt = *state;

    add(opt, "branch=dev,time=-5min");
    point_is(opt, "dev@-5min");
    free(opt->time);
    free(opt->branch);
    opt->time = opt->branch = NULL;
    add(opt, "snapshot=before");
    point_is(opt, "before");
}

static void test_mount_options__only_one_state(void **state)
{
    struct pfs_mount_options *opt = *state;

    add(opt, "time=-5min,lsn=0/16B3748");
    assert_int_equal(pfs_mount_options_check(opt), PFS_EINVAL);
    free(opt->lsn);
    free(opt->time);
    opt->lsn = opt->time = NULL;
    add(opt, "snapshot=before,branch=main");
    assert_int_equal(pfs_mount_options_check(opt), PFS_EINVAL);
    assert_non_null(strstr(pfs_err_message(), "branch=main"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(test_mount_options__##name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(defaults),
        TEST(takes_each),
        TEST(later_ones_win),
        TEST(mount8_words_pass),
        TEST(kernel_words_are_handed_on_in_order),
        TEST(who_may_use_it),
        TEST(the_past_gives_no_rights),
        TEST(commas_in_values),
        TEST(unknown_ones_are_named),
        TEST(bad_values_are_named),
        TEST(sizes_and_times),
        TEST(blanks_and_quotes),
        TEST(safekeepers),
        TEST(between_safekeepers),
        TEST(safekeepers_that_are_none),
        TEST(tls_files_go_together),
        TEST(print_is_cut_to_size),
        TEST(mountinfo_lines),
        TEST(a_state_is_read_only),
        TEST(a_state_by_time_or_snapshot),
        TEST(only_one_state),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
