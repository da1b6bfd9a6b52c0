/* What a visit to an archived branch changes isn't lost when the branch leaves the disk again. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/log.h"
#include "base/path.h"
#include "tests/lib/history_fixture.h"
#include "tests/lib/remote_machine.h"

#define COLD 2

static char top[] = "/tmp/pagefs-archive.XXXXXX";
static struct machine m;

static bool is_here(void)
{
    return access(pfs_path("%s/branches/%u", m.dir, COLD).s, F_OK) == 0;
}

static struct pfs_archive_record record(void)
{
    const struct pfs_catalog *c = pfs_volume_catalog(m.volume);
    const struct pfs_archive_record copy = pfs_catalog_branch(c, COLD)->archived;

    pfs_volume_catalog_put(m.volume, c);
    return copy;
}

static void test_archive__a_visit_ends_only_after_its_upload(void **state)
{
    const struct pfs_path store = pfs_path("%s/store", mkdtemp(top));
    const struct pfs_path cache = pfs_path("%s/cache", top);
    struct pfs_remote_config how = {
        .url = store.s, .cache_dir = cache.s, .cache_bytes = 1 << 20, .interval_ns = UINT64_MAX};
    struct pfs_archive_record before;
    struct hist x = {0};

    (void)state;
    snprintf(m.dir, sizeof(m.dir), "%s/machine", top);
    assert_int_equal(mkdir(store.s, 0700), 0);
    assert_int_equal(pfs_objstore_open(store.s, NULL, &m.store), 0);
    machine_make_volume(m.store, false);
    how.store = m.store;
    assert_int_equal(machine_start(&m, &how), 0);
    x.volume = m.volume;
    assert_int_equal(hist_create(&x, "cold", "main"), 0);
    hist_write(&x, COLD, 5, 1);
    assert_int_equal(pfs_branch_archive(m.volume, "cold"), 0);
    before = record();
    assert_false(is_here());

    hist_write(&x, COLD, 5, 2);
    (void)pfs_volume_end_visits(m.volume, true);
    assert_true(is_here());

    assert_int_equal(pfs_branch_end_visit(m.volume, COLD), 0);
    assert_false(is_here());
    assert_true(pfs_branch_is_archived(m.volume, COLD));
    assert_true(record().head > before.head && record().unique_bytes > before.unique_bytes);
    machine_leave(&m);
    pfs_objstore_close(m.store);
    assert_int_equal(system(pfs_path("rm -r %s", top).s), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_archive__a_visit_ends_only_after_its_upload)};

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
