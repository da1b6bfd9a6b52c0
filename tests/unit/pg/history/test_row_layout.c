#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/postgres/wal/pg_row_write.h"
#include "pg/history/row_layout.h"

#define PAGE_BYTES 8192
#define DATUM(literal)                                                                             \
    {                                                                                              \
        (const unsigned char *)(literal), sizeof(literal) - 1                                      \
    }

/* Nine bytes with a long header; compressed by pglz; and in TOAST, with the ids 1 and 2. */
#define NINE             "\x34\0\0\0aaaaaaaaa"
#define NINE_PACKED      "\x32\0\0\0\x09\0\0\0\2a\5\1"
#define NINE_TOASTED(id) "\1\22\15\0\0\0\11\0\0\0" id "\0\0\0\7\0\0\0"

static struct pfs_row_attribute text = {.len = -1, .align = 4, .toastable = true};

static struct pfs_datum as_in_wal(const struct pfs_buf *row)
{
    return (struct pfs_datum){row->data + PFS_PG_ROW_CUT_BYTES, row->len - PFS_PG_ROW_CUT_BYTES};
}

static void test_row_layout__a_short_row_is_damaged(void **state)
{
    struct pfs_row_attribute columns[] = {text, {.len = 4, .align = 4}, {.len = 8, .align = 8}};
    const struct pfs_row_layout layout = {3, columns};
    const struct pfs_datum values[] = {DATUM("\7xy"), {0}, DATUM("12345678")};
    struct pfs_datum read[3];
    struct pfs_buf joined;

    (void)state;
    pfs_buf_init(&joined, 100);
    assert_int_equal(pfs_row_join(&layout, values, &joined), 0);
    struct pfs_datum row = as_in_wal(&joined);

    assert_int_equal(joined.len, 24 + 16);
    assert_int_equal(pfs_row_split(&layout, row, read), 0);
    for (unsigned i = 0; i < 3; i++)
        assert_true(pfs_datum_is_same(&columns[i], values[i], read[i]));
    while (row.len-- > 0)
        assert_int_equal(pfs_row_split(&layout, row, read), PFS_ECORRUPT);
    pfs_buf_release(&joined);
}

static void test_row_layout__columns_are_added_and_dropped(void **state)
{
    struct pfs_row_attribute columns[] = {
        {.len = 2, .align = 2}, text, {.len = 2, .align = 2, .missing = DATUM("mm")}};
    struct pfs_row_layout layout = {2, columns};
    const struct pfs_datum values[] = {DATUM("dd"), DATUM(NINE)};
    struct pfs_datum read[3];
    struct pfs_buf joined;

    (void)state;
    pfs_buf_init(&joined, 100);
    assert_int_equal(pfs_row_join(&layout, values, &joined), 0);
    columns[0].dropped = true;
    layout.n = 3;
    assert_int_equal(pfs_row_split(&layout, as_in_wal(&joined), read), 0);
    assert_null(read[0].bytes);
    assert_true(pfs_datum_is_same(&text, values[1], read[1]));
    assert_ptr_equal(read[2].bytes, columns[2].missing.bytes);
    assert_non_null(pfs_buf_extend(&joined, 1));
    assert_int_equal(pfs_row_split(&layout, as_in_wal(&joined), read), PFS_ECORRUPT);
    pfs_buf_release(&joined);
}

static void test_row_layout__values_are_compared_as_stored(void **state)
{
    static const struct {
        struct pfs_datum a, b;
        bool is_same, may_be_equal;
    } cases[] = {
        {{0}, {0}, true, true},
        {{0}, DATUM("\3"), false, false},
        {DATUM("\7xy"), DATUM("\7xz"), false, false},
        {DATUM("\7xy"), DATUM("\11xyz"), false, false},
        {DATUM(NINE), DATUM("\25aaaaaaaaa"), true, true},
        {DATUM(NINE), DATUM(NINE_PACKED), false, true},
        {DATUM(NINE_TOASTED("\1")), DATUM(NINE_TOASTED("\1")), true, true},
        {DATUM(NINE_TOASTED("\1")), DATUM(NINE_TOASTED("\2")), false, true},
        {DATUM(NINE_TOASTED("\1")), DATUM("\7xy"), false, false},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        assert_int_equal(pfs_datum_is_same(&text, cases[i].a, cases[i].b), cases[i].is_same);
        assert_int_equal(pfs_datum_may_be_equal(&text, cases[i].a, cases[i].b),
                         cases[i].may_be_equal);
    }
}

static void test_row_layout__a_pointer_has_both_sizes(void **state)
{
    unsigned char pointer[PFS_TOAST_POINTER_BYTES];
    const struct pfs_datum plain = DATUM(NINE), by_lz4 = DATUM("\x2a\0\0\0\x09\0\0\x40zz");

    (void)state;
    assert_memory_equal(pfs_datum_point_to(plain, 7, 1, pointer).bytes, NINE_TOASTED("\1"), 18);
    assert_memory_equal(pfs_datum_point_to(by_lz4, 7, 1, pointer).bytes + 2, "\15\0\0\0\6\0\0\x40",
                        8);
}

/* The longest row that Postgres stores has 8,160 bytes. */
static void test_row_layout__toast_begins_where_a_page_ends(void **state)
{
    static const unsigned char zeros[PAGE_BYTES];
    struct pfs_row_attribute columns[] = {text, text};
    const struct pfs_row_layout layout = {2, columns};
    struct pfs_datum values[] = {{zeros, 20}, {zeros, 8160 - 24 - 20}};
    struct pfs_buf joined;

    (void)state;
    pfs_buf_init(&joined, PAGE_BYTES);
    for (unsigned more = 0; more < 2; more++, values[1].len++) {
        unsigned char page[PAGE_BYTES] = {0};

        pfs_row_page_init(page, PAGE_BYTES);
        assert_int_equal(pfs_row_join(&layout, values, &joined), 0);
        assert_int_equal(pfs_row_next_to_toast(&layout, values, PAGE_BYTES), more ? 1 : -1);
        assert_int_equal(pfs_row_page_add(page, 0, (struct pfs_datum){joined.data, joined.len}),
                         !more);
    }
    columns[1].toastable = false;
    assert_int_equal(pfs_row_next_to_toast(&layout, values, PAGE_BYTES), 0);
    values[0].len = PFS_TOAST_POINTER_BYTES;
    assert_int_equal(pfs_row_next_to_toast(&layout, values, PAGE_BYTES), -1);
    pfs_buf_release(&joined);
}

static void test_row_layout__a_page_has_at_most_291_rows(void **state)
{
    const struct pfs_row_layout layout = {0};
    unsigned char page[PAGE_BYTES] = {0};
    struct pfs_pg_row_write read;
    struct pfs_buf joined;

    (void)state;
    pfs_buf_init(&joined, 100);
    assert_int_equal(pfs_row_join(&layout, NULL, &joined), 0);
    const struct pfs_datum row = {joined.data, joined.len};

    pfs_row_page_init(page, PAGE_BYTES);
    for (unsigned item = 1; item < 291; item++)
        assert_int_equal(pfs_row_page_add(page, 70000, row), (UINT64_C(70000) << 16) + item);
    assert_int_equal(pfs_row_page_add(page, 70000, row), pfs_row_tid_parse("(70000,291)"));
    assert_int_equal(pfs_row_page_add(page, 70000, row), 0);
    assert_true(pfs_pg_row_on_page(page, PAGE_BYTES, 291, &read));
    assert_memory_equal(read.bytes, as_in_wal(&joined).bytes, as_in_wal(&joined).len);
    pfs_buf_release(&joined);
}

static void test_row_layout__an_array_gives_its_element(void **state)
{
    const struct pfs_row_attribute int2 = {.len = 2, .align = 2};
    struct pfs_datum array = DATUM("\x47"
                                   "head of twenty bytes" NINE "\0"),
                     element;

    (void)state;
    assert_int_equal(pfs_datum_copy_element(&text, array, &element), 0);
    assert_true(pfs_datum_is_same(&text, element, (struct pfs_datum)DATUM(NINE)));
    free((void *)element.bytes);
    array.len -= 2;
    assert_int_equal(pfs_datum_copy_element(&text, array, &element), PFS_ECORRUPT);
    assert_int_equal(pfs_datum_copy_element(&int2, (struct pfs_datum){0}, &element), PFS_ECORRUPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_row_layout__a_short_row_is_damaged),
        cmocka_unit_test(test_row_layout__columns_are_added_and_dropped),
        cmocka_unit_test(test_row_layout__values_are_compared_as_stored),
        cmocka_unit_test(test_row_layout__a_pointer_has_both_sizes),
        cmocka_unit_test(test_row_layout__toast_begins_where_a_page_ends),
        cmocka_unit_test(test_row_layout__a_page_has_at_most_291_rows),
        cmocka_unit_test(test_row_layout__an_array_gives_its_element),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
