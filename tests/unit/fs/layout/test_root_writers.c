/* Which of two roots was made from the other. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fs/layout/root.h"

enum { OLDER_PROGRAM = 0, A = 0xa, B = 0xb, C = 0xc };

static const struct pfs_root no_root = {.uuid = "00000000-0000-0000-0000-000000000000",
                                        .refs = "1-a"};
static uint64_t clock_ns;

/* A writer goes on to this sequence. */
static struct pfs_root write_until(struct pfs_root root, uint64_t sequence)
{
    root.sequence = sequence;
    root.written_ns = ++clock_ns;
    return root;
}

/* Another one claims the root first. */
static struct pfs_root mount_until(struct pfs_root root, uint64_t writer, uint64_t sequence)
{
    root.writers = writer ? pfs_root_writers_next(&root, writer) : (struct pfs_root_writers){0};
    root.generation++;
    return write_until(root, sequence);
}

#define expect(relation, stored, known)                                                            \
    assert_int_equal(pfs_root_compare(&(stored), &(known)), PFS_ROOT_##relation)

/* The table in root_writers.h. */
static void test_root_writers__tell_a_rollback_from_a_successor(void **state)
{
    const struct pfs_root a10 = mount_until(no_root, A, 10), a20 = write_until(a10, 20);
    const struct pfs_root b25 = mount_until(a20, B, 25), b30 = write_until(b25, 30);
    const struct pfs_root c40 = mount_until(a10, C, 40), c15 = mount_until(a10, C, 15);
    const struct pfs_root a50 = mount_until(b30, A, 50), a22 = write_until(a20, 22);

    (void)state;
    expect(CONTINUES, a20, a20);
    expect(CONTINUES, b25, a20);
    expect(BEHIND, b25, b30);
    expect(BEHIND, a10, a20);
    expect(BEHIND, a10, b30);
    expect(DIVERGED, c40, a20);
    expect(DIVERGED, c40, b30); /* the same generation, and a higher sequence */
    expect(DIVERGED, c15, b30);
    expect(CONTINUES, a50, b30);
    expect(DIVERGED, a22, b30); /* A has uploaded again what it had, but not what B wrote */
}

static void test_root_writers__numbers_that_are_used_again_dont_count(void **state)
{
    const struct pfs_root a10 = mount_until(no_root, A, 10), a20 = write_until(a10, 20);
    const struct pfs_root b30 = mount_until(a20, B, 30);
    /* A's disk has gone back together with the store. */
    const struct pfs_root again = write_until(a10, 15);

    (void)state;
    expect(DIVERGED, again, b30);
}

static void test_root_writers__older_programs_leave_only_numbers(void **state)
{
    const struct pfs_root old10 = mount_until(no_root, OLDER_PROGRAM, 10);
    const struct pfs_root old20 = write_until(old10, 20), a30 = mount_until(old20, A, 30);
    const struct pfs_root old40 = mount_until(a30, OLDER_PROGRAM, 40);
    const struct pfs_root b50 = mount_until(old40, B, 50), c50 = mount_until(old10, C, 50);
    const struct pfs_root old15 = mount_until(old10, OLDER_PROGRAM, 15);

    (void)state;
    expect(CONTINUES, old40, a30);
    expect(CONTINUES, b50, a30);
    expect(BEHIND, old10, a30);
    expect(DIVERGED, c50, a30);
    expect(DIVERGED, old15, a30);
}

static void test_root_writers__a_long_absence_is_no_rollback(void **state)
{
    const struct pfs_root a10 = mount_until(no_root, A, 10), a20 = write_until(a10, 20);
    struct pfs_root many = a20, few = a10, parsed;
    char *text;
    size_t len;

    (void)state;
    for (unsigned i = 1; i <= 3 * PFS_ROOT_WRITERS_MAX; i++) {
        many = mount_until(many, 0x100 + i, 20 + i);
        expect(CONTINUES, many, a20);
        few = mount_until(few, i % 2 ? B : C, 20 + i); /* a writer has only one entry */
        expect(DIVERGED, few, a20);
    }
    assert_int_equal(pfs_root_text(&many, &text, &len), 0);
    assert_int_equal(pfs_root_parse("root", text, len, &parsed), 0);
    assert_int_equal(parsed.writers.last_id, many.writers.last_id);
    assert_memory_equal(parsed.writers.earlier, many.writers.earlier, sizeof(many.writers.earlier));
    pfs_root_release(&parsed);
    free(text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_root_writers__tell_a_rollback_from_a_successor),
        cmocka_unit_test(test_root_writers__numbers_that_are_used_again_dont_count),
        cmocka_unit_test(test_root_writers__older_programs_leave_only_numbers),
        cmocka_unit_test(test_root_writers__a_long_absence_is_no_rollback),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
