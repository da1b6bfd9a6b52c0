/* How requests wait for pending pages, and what they get. */
#include "base/cancel.h"
#include "tests/unit/fs/postgres/redo/lazy_harness.h"

static void test_lazy_pages__a_read_gets_its_pages_at_once(void **state)
{
    static const struct {
        uint64_t off, len;
        int is_read;
    } rows[] = {{PAGE, 3 * PAGE, 1},      {62 * PAGE, 3 * PAGE, 1}, {PAGE + 4096, PAGE, 1},
                {64 * PAGE, 2 * PAGE, 0}, {3 * PAGE, PAGE, 0},      {0, 0, 0}};
    static unsigned char got[3 * PAGE], stored[3 * PAGE];

    (void)state;
    EACH_ROW(i, rows) {
        struct request r = {0, rows[i].off, rows[i].len, .out = got};

        begin();
        redo_add(x, (struct redo_record)INIT(63));
        claim();
        assert_int_equal(answer_to(&(struct request){table(), 0, PAGE, .out = got}), 0);
        reach_production();
        r.ino = table();
        assert_int_equal(answer_to(&r), rows[i].is_read);
        assert_int_equal(pending_pages() < 4, r.n_parked);
        redo_read(x, redo_path(MAIN, 0).s, stored, rows[i].len, rows[i].off);
        if (rows[i].is_read)
            assert_memory_equal(got, stored, rows[i].len);
    }
}

static void test_lazy_pages__pages_may_be_asked_for_in_any_order(void **state)
{
    (void)state;
    begin();
    claim();
    assert_int_equal(settle(table(), 2 * PAGE, 1), 0);
    assert_int_equal(settle(table(), 0, 1), 0);
    assert_string_equal(redo_page_text(x, MAIN, 2).s, "Sc");
    assert_string_equal(redo_page_text(x, MAIN, 0).s, "Sa");
}

static void test_lazy_pages__a_read_that_was_overtaken_is_made_again(void **state)
{
    static unsigned char pages[2 * PAGE];
    struct request first = {0}, second = {0};

    (void)state;
    begin();
    claim();
    reach_production();
    first = (struct request){table(), 0, PAGE, .out = pages};
    second = (struct request){table(), 0, 2 * PAGE, .out = pages};
    worker.behavior = WORKER_STALLS;
    handle(NULL, &first);
    handle(NULL, &second);
    worker.behavior = WORKER_ANSWERS;
    await(second.answered_as);
    assert_true(first.result == 1 && second.result == 0);
    assert_string_equal(redo_page_text(x, MAIN, 1).s, "Sb");
}

static void test_lazy_pages__requests_wait_for_a_slow_worker(void **state)
{
    (void)state;
    for (int ends = 0; ends < 3; ends++) {
        struct request first = {0}, second = {0};

        begin();
        claim();
        first = (struct request){table(), 0, 1};
        second = (struct request){table(), PAGE, 1};
        worker.behavior = WORKER_STALLS;
        handle(NULL, &first);
        handle(NULL, &second);
        assert_int_equal(settle(table(), 3 * PAGE, 1), 0); /* which isn't pending */
        assert_true(first.n_parked == 1 && !first.answered_as && !second.answered_as);
        may_leave = true;
        if (ends == 1)
            pfs_lazy_recovery_interrupt(z);
        else if (ends == 2)
            (void)shutdown(worker.fd, SHUT_RDWR);
        worker.behavior = WORKER_ANSWERS;
        await(first.answered_as && second.answered_as);
        assert_int_equal(second.result, ends ? PFS_EIO : 0);
        assert_string_equal(redo_page_text(x, MAIN, 1).s, ends ? "S" : "Sb");
    }
}

static void test_lazy_pages__a_long_request_lets_others_pass(void **state)
{
    (void)state;
    for (int is_checkpoint = 0; is_checkpoint <= 1; is_checkpoint++) {
        struct request all = {0}, one = {0};

        begin();
        for (uint32_t group = 2; group < 9; group++)
            redo_add(x, (struct redo_record)INIT(64 * group));
        claim();
        reach_production();
        all = (struct request){table(), 0, 1000 * PAGE};
        if (is_checkpoint)
            all = (struct request){control_file(), 0, sizeof(x->control), &x->control};
        one = (struct request){table(), 8 * PAGE * 64, 1};
        worker.behavior = WORKER_STALLS;
        handle(NULL, &all);
        handle(NULL, &one);
        worker.behavior = WORKER_ANSWERS;
        await(all.answered_as && one.answered_as);
        assert_true(one.answered_as < all.answered_as);
        assert_int_equal(all.result, 0);
        assert_string_equal(redo_page_text(x, MAIN, 7 * 64).s, "-k");
    }
}

/* Before that, pg_xact isn't complete. */
static void test_lazy_pages__hints_are_set_once_the_server_runs(void **state)
{
    enum { PRUNE_AT = 20 };
    unsigned char page[PAGE];

    (void)state;
    for (int runs = 0; runs <= 1; runs++) {
        begin();
        redo_write(x, redo_path(MAIN, 0).s, "!", 1, PRUNE_AT);
        claim();
        if (runs)
            reach_production();
        assert_int_equal(settle(table(), 0, 64 * PAGE), 0);
        redo_read_page(x, MAIN, 0, page);
        assert_int_equal(page[PRUNE_AT], runs ? 0 : '!');
    }
}

static void test_lazy_pages__a_canceled_finish_loses_nothing(void **state)
{
    static const atomic_bool is_canceled = true;

    (void)state;
    begin();
    for (unsigned i = 0; i < 120; i++) /* more than the worker gets at once */
        redo_add(x, (struct redo_record){XLOG_HEAP_DELETE, {{TABLE}}, .main_bytes = 20000});
    claim();
    reach_production();
    pfs_cancel_by(&is_canceled);
    assert_int_equal(pfs_lazy_recovery_finish(z), PFS_ECANCELED);
    pfs_cancel_by(NULL);
    assert_int_equal(pfs_lazy_recovery_finish(z), 0);
    expect_over();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_lazy_pages__a_read_gets_its_pages_at_once),
        cmocka_unit_test(test_lazy_pages__pages_may_be_asked_for_in_any_order),
        cmocka_unit_test(test_lazy_pages__a_read_that_was_overtaken_is_made_again),
        cmocka_unit_test(test_lazy_pages__requests_wait_for_a_slow_worker),
        cmocka_unit_test(test_lazy_pages__a_long_request_lets_others_pass),
        cmocka_unit_test(test_lazy_pages__hints_are_set_once_the_server_runs),
        cmocka_unit_test(test_lazy_pages__a_canceled_finish_loses_nothing),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
