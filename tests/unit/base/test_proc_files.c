/* What /proc says about this very process. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/proc_files.h"

#define NOBODY (-1) /* is no process */

static void test_proc_files__fields(void **state)
{
    const struct pfs_proc_path status = pfs_proc_path(getpid(), "status");
    char *name, text[8];

    (void)state;
    assert_int_equal(prctl(PR_SET_NAME, "a PPid: 1"), 0);
    name = pfs_proc_field(status.s, "Name:");
    assert_string_equal(name, "a PPid: 1");
    assert_string_equal(pfs_proc_name(getpid()).s, name);
    free(name);
    assert_int_equal(pfs_proc_parent(getpid()), getppid());
    assert_int_equal(pfs_proc_of_thread(gettid()), getpid());
    assert_int_equal(pfs_proc_number(status.s, "Name:", 10, 7), 7);
    assert_true(pfs_proc_belongs_to(getpid(), geteuid()));
    assert_false(pfs_proc_belongs_to(getpid(), geteuid() + 1));

    assert_int_equal(pfs_proc_read(pfs_proc_path(NOBODY, "comm").s, text, sizeof(text)), -ENOENT);
    assert_string_equal(text, "");
    assert_int_equal(pfs_proc_parent(NOBODY), 0);
    assert_false(pfs_proc_shares_namespace(NOBODY, "mnt"));
}

static unsigned count_in(struct pfs_proc_list list, int wanted)
{
    unsigned n = 0;

    for (int number; pfs_proc_list_next(&list, &number);)
        n += number == wanted;
    pfs_proc_list_close(&list);
    return n;
}

static void test_proc_files__lists(void **state)
{
    (void)state;
    assert_int_equal(count_in(pfs_proc_list_processes(), getpid()), 1);
    assert_int_equal(count_in(pfs_proc_list_processes(), 0), 0);
    assert_int_equal(count_in(pfs_proc_list_fds(getpid()), STDIN_FILENO), 1);
    assert_int_equal(count_in(pfs_proc_list_fds(NOBODY), STDIN_FILENO), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_proc_files__fields),
        cmocka_unit_test(test_proc_files__lists),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
