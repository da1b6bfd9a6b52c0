#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/wait.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/path.h"
#include "fs/client/client.h"
#include "fs/volume/volume_dir.h"
#include "pg/copy/temp_branch.h"
#include "pg/copy/temp_lifecycle.h"
#include "tests/lib/pg_sample.h"

#define MINUTE_NS (60 * PFS_NS_PER_S)

static uint64_t minutes_left(const char *volume)
{
    json_t *reply;

    assert_int_equal(
        pfs_client_ask_new(volume, json_pack("{s:s, s:s}", "op", "branch.check", "name", "copy"),
                           &reply),
        0);
    const uint64_t left_ns = pfs_json_uint(reply, "expires_ns") - pfs_wall_ns();

    json_decref(reply);
    return (left_ns + MINUTE_NS / 2) / MINUTE_NS;
}

static void test_temp_branch__is_renewed_long_before_it_expires(void **state)
{
    char dir[256];
    int status;

    (void)state;
    pg_dir_make(dir);
    const struct pfs_path volume = pfs_path("%s/volume", dir);
    struct pfs_temp_branch t = {.volume = volume.s, .branch = "copy"};
    json_t *request =
        pfs_temp_request("copy", "main", PFS_FOR_USER, pfs_wall_ns() + 45 * MINUTE_NS);

    assert_int_equal(pfs_volume_dir_create(volume.s, 8192), 0);
    assert_int_equal(pfs_temp_send(volume.s, request, NULL), 0);

    t.renewed_ns = pfs_mono_ns() - 14 * MINUTE_NS;
    pfs_temp_branch_renew(&t);
    assert_int_equal(t.renewal, 0);

    t.renewed_ns = pfs_mono_ns() - 15 * MINUTE_NS;
    pfs_temp_branch_renew(&t);
    assert_true(t.renewal > 0);
    assert_int_equal(waitpid(t.renewal, &status, 0), t.renewal);
    assert_int_equal(status, 0);
    assert_in_range(minutes_left(volume.s), 50, 60);
    pg_dir_remove(dir);
}

/* One process can have several copies at once, so its id doesn't tell them apart. */
static void test_temp_name__is_not_repeated_within_a_process(void **state)
{
    enum { COUNT = 2000 };
    json_t *names = json_object();

    (void)state;
    for (int i = 0; i < COUNT; i++)
        json_object_set_new(names, pfs_temp_name(PFS_FOR_SCRATCH).s, json_true());
    assert_int_equal(json_object_size(names), COUNT);
    json_decref(names);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_temp_branch__is_renewed_long_before_it_expires),
        cmocka_unit_test(test_temp_name__is_not_repeated_within_a_process),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
