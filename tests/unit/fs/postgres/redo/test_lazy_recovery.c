/* The rules of docs/design/lazy-redo.md. */
#include <sys/resource.h>

#include "base/clock.h"
#include "base/priority.h"
#include "fs/postgres/redo/drain_pace.h"
#include "tests/unit/fs/postgres/redo/lazy_harness.h"

/* --- before the claim ------------------------------------------------------------------------- */

static void test_lazy_recovery__an_offer_needs_enough_work(void **state)
{
    uint64_t work_bytes;

    (void)state;
    begin();
    work_bytes = x->wal.at - x->lsn[0] + 4 * (UINT64_C(64) << 10); /* four pages are pending */
    assert_false(ask((struct pfs_redo_options){.wal_min_bytes = work_bytes + 1}));
    assert_non_null(strstr(worker.last_error.s, "little WAL"));
    assert_int_equal(pfs_lazy_recovery_claim(z, getpid()), PFS_ENOTSUP);
    begin();
    assert_true(ask((struct pfs_redo_options){.wal_min_bytes = work_bytes, .secret = 7}));
    assert_int_equal(worker.offer.secret, 7);
    assert_int_equal(worker.offer.blocks_max, 65);

    end_recovery();
    redo_begin(x);
    redo_add(x, (struct redo_record)CHANGE(0)); /* on the page of the checkpoint */
    assert_false(ask((struct pfs_redo_options){0}));
    end_recovery();
    redo_add(x, (struct redo_record)NEXT_SEGMENT);
    redo_add(x, (struct redo_record){XLOG_CHECKPOINT_ONLINE});
    redo_set(x, CONTROL_CHECKPOINT, (uint32_t)x->lsn[3]);
    assert_true(ask((struct pfs_redo_options){0}));
}

static void test_lazy_recovery__a_standbys_minimum_is_checked_and_raised(void **state)
{
    (void)state;
    begin();
    redo_set(x, CONTROL_MINIMUM, (uint32_t)x->wal.at + 8);
    assert_false(ask((struct pfs_redo_options){0}));
    assert_non_null(strstr(worker.last_error.s, "before the data is consistent"));
    for (unsigned behind = 0; behind <= 8; behind += 8) {
        begin();
        redo_set(x, CONTROL_MINIMUM, (uint32_t)x->wal.at - behind);
        claim();
        assert_int_equal(stored_control().min_recovery, x->wal.at);
    }
    begin();
    redo_add(x, (struct redo_record)NEXT_SEGMENT);
    redo_set(x, CONTROL_MINIMUM, 2 * REDO_SEGMENT);
    claim();
    assert_int_equal(stored_control().min_recovery, 2 * REDO_SEGMENT);
}

static void test_lazy_recovery__nothing_changes_before_a_claim(void **state)
{
    (void)state;
    begin();
    assert_true(ask((struct pfs_redo_options){0}));
    assert_int_equal(settle(table(), 0, PAGE), 0);
    assert_int_equal(pfs_lazy_recovery_rename(z, segment(1)), 0);
    assert_int_equal(content_of(control_file(), O_RDONLY, startup), PFS_LAZY_STORED);
    worker.behavior = WORKER_FAILS;
    redo_expect("a claim", pfs_lazy_recovery_claim(z, getpid()), "the worker has failed");
    expect_over();
    assert_string_equal(redo_page_text(x, MAIN, 0).s, "S");
    assert_int_equal(redo_size(x, redo_path(MAIN, 0).s), 4 * PAGE);
}

static void test_lazy_recovery__a_claim_resizes_files_and_drops_caches(void **state)
{
    (void)state;
    begin();
    claim();
    assert_int_equal(redo_size(x, redo_path(MAIN, 0).s), 65 * PAGE);
    assert_int_equal(forgotten, bit_of(table()) | bit_of(control_file()));
    assert_int_equal(stored_control().min_recovery, 0);
    assert_int_equal(pfs_lazy_recovery_claim(z, getpid()), PFS_ENOTSUP);

    begin();
    assert_true(ask((struct pfs_redo_options){0}));
    pfs_failpoint_set("forgotten", 1, PFS_EIO);
    assert_int_equal(pfs_lazy_recovery_claim(z, getpid()), PFS_EIO);
    expect_lost();
}

static void test_lazy_recovery__a_claim_repairs_the_maps_of_eager_tables(void **state)
{
    static const struct redo_record queue[] = {
        CLEAR_BY_REF(0), TRUNCATE(0), INIT(0), SET_VISIBLE(0), {0}};
    const struct pfs_fork_name map = redo_path(PFS_FORK_VISIBLE, 0);

    (void)state;
    begin();
    redo_add_all(x, queue);
    redo_resize(x, map.s, 0);
    claim();
    assert_int_equal(redo_size(x, map.s), PAGE);
    assert_true(forgotten & bit_of(redo_find(x, map.s)));
}

/* --- pages ------------------------------------------------------------------------------------ */

static void test_lazy_recovery__an_access_redoes_the_pages_that_it_touches(void **state)
{
    static const struct {
        uint64_t off, len, left;
    } rows[] = {{0, 0, 4},        {0, 1, 3},        {0, PAGE, 3},         {0, PAGE + 1, 2},
                {PAGE - 1, 2, 2}, {3 * PAGE, 1, 4}, {PAGE, 63 * PAGE, 2}, {PAGE, 64 * PAGE, 1}};

    (void)state;
    EACH_ROW(i, rows) {
        begin();
        claim();
        assert_int_equal(settle(table(), rows[i].off, rows[i].len), 0);
        assert_int_equal(pending_pages(), rows[i].left);
        assert_int_equal(pfs_lazy_recovery_has_redone(z), rows[i].left < 4);
    }
    assert_int_equal(answer_to(&(struct request){table(), 0, 1, "", checkpointer}), 0);
    assert_string_equal(redo_page_text(x, MAIN, 0).s, "Sa");
}

static void test_lazy_recovery__only_a_lack_of_space_may_pass(void **state)
{
    static const int errors[] = {PFS_ENOSPC, PFS_EDQUOT, PFS_EIO};

    (void)state;
    begin();
    claim();
    EACH_ROW(i, errors) {
        assert_int_equal(pending_pages(), 4);
        pfs_failpoint_set("redo-store", 1, errors[i]);
        assert_int_equal(settle(table(), 0, 1), errors[i]);
    }
    expect_lost();
}

static void test_lazy_recovery__without_its_worker_it_is_lost(void **state)
{
    (void)state;
    begin();
    claim();
    reach_production();
    (void)shutdown(worker.fd, SHUT_RDWR);
    expect_lost();

    begin();
    claim();
    may_leave = true;
    pfs_lazy_recovery_abandon(z);
    assert_false(pfs_lazy_recovery_progress(z).is_lost);
    pfs_lazy_recovery_destroy(z);
    redo_worker_stop(&worker);
    z = NULL;
}

/* --- the WAL ---------------------------------------------------------------------------------- */

static bool shows_real_wal(uint64_t off)
{
    unsigned char shown[PAGE], real[PAGE];

    assert_int_equal(pfs_lazy_recovery_read_skeleton(z, segment(1), shown, PAGE, off), 0);
    redo_read(x, redo_segment_path(REDO_SEGMENT).s, real, PAGE, off);
    return memcmp(shown, real, PAGE) == 0;
}

static void test_lazy_recovery__only_the_startup_process_sees_the_skeleton_once(void **state)
{
    unsigned char page[PAGE];

    (void)state;
    begin();
    claim();
    assert_int_equal(content_of(control_file(), O_RDONLY, 0), PFS_LAZY_CONTROL);
    assert_int_equal(content_of(segment(1), O_RDONLY, 0), PFS_LAZY_STORED);
    assert_int_equal(content_of(segment(1), O_RDONLY, getpid()), PFS_LAZY_STORED);
    assert_int_equal(content_of(segment(1), O_RDWR, checkpointer), PFS_LAZY_STORED);
    assert_int_equal(content_of(segment(2), O_RDONLY, checkpointer), PFS_LAZY_STORED);
    assert_int_equal(content_of(segment(1), O_RDONLY, startup), PFS_LAZY_SKELETON);
    assert_int_equal(content_of(segment(1), O_RDONLY, checkpointer), PFS_LAZY_STORED);

    assert_int_equal(pfs_lazy_recovery_read_skeleton(z, segment(1), page, 512, 0), PFS_EIO);
    assert_int_equal(pfs_lazy_recovery_read_skeleton(z, segment(1), page, PAGE, 512), PFS_EIO);
    assert_int_equal(pfs_lazy_recovery_read_skeleton(z, segment(2), page, PAGE, 0), PFS_EIO);
    assert_true(shows_real_wal(3 * PAGE));
    (void)shows_real_wal(2 * PAGE); /* the last page, before the first one */
    assert_int_equal(content_of(segment(1), O_RDONLY, startup), PFS_LAZY_SKELETON);
    assert_false(shows_real_wal(0));
    (void)shows_real_wal(PAGE);
    assert_int_equal(content_of(segment(1), O_RDONLY, startup), PFS_LAZY_SKELETON);
    (void)shows_real_wal(2 * PAGE);
    assert_int_equal(content_of(segment(1), O_RDONLY, startup), PFS_LAZY_STORED);

    begin();
    claim();
    reach_production();
    assert_int_equal(content_of(segment(1), O_RDONLY, startup), PFS_LAZY_STORED);
}

static void test_lazy_recovery__the_old_wal_stays(void **state)
{
    static unsigned char pages[2 * PAGE];
    size_t end;

    (void)state;
    begin();
    claim();
    end = x->wal.at % REDO_SEGMENT - PAGE;
    redo_read(x, redo_segment_path(REDO_SEGMENT).s, pages, sizeof(pages), PAGE);
    pages[end] = '!';
    assert_int_equal(pfs_lazy_recovery_write(z, segment(1), pages, 2 * PAGE, PAGE, startup), 0);
    assert_int_equal(pfs_lazy_recovery_write(z, segment(1), pages, PAGE, 3 * PAGE, startup), 0);
    pages[end - 1] = '!';
    assert_int_equal(pfs_lazy_recovery_write(z, segment(1), pages, 2 * PAGE, PAGE, startup),
                     PFS_EIO);
    assert_int_equal(pfs_lazy_recovery_rename(z, segment(1)), PFS_EBUSY);
    assert_int_equal(pfs_lazy_recovery_rename(z, segment(2)), 0);

    begin();
    assert_int_equal(pfs_wal_writer_skip_to(&x->wal, 2 * REDO_SEGMENT - 56, 0), 0);
    redo_add(x, (struct redo_record)COMMIT); /* which fills its segment */
    claim();
    assert_int_equal(pfs_lazy_recovery_rename(z, segment(2)), 0);
}

/* --- pg_control ------------------------------------------------------------------------------- */

static void test_lazy_recovery__the_checkpoint_waits_for_all_pages(void **state)
{
    (void)state;
    begin();
    claim();
    assert_int_equal(write_control(PFS_PG_IN_CRASH_RECOVERY, x->lsn[0], startup), 1);
    assert_int_equal(stored_control().state, PFS_PG_IN_CRASH_RECOVERY);
    assert_int_equal(write_control(PFS_PG_SHUT_DOWN, x->wal.at, checkpointer), 1);
    assert_int_equal(pfs_lazy_recovery_finish(z), PFS_EBUSY);
    redo_expect("too early", write_control(PFS_PG_IN_PRODUCTION, x->wal.at - 8, startup),
                "before the end of the WAL");
    assert_true(pfs_lazy_recovery_write(z, control_file(), &x->control, sizeof(x->control), 8,
                                        startup) < 0);
    reach_production();
    assert_int_equal(stored_control().redo, x->lsn[0]);
    assert_int_equal(pending_pages(), 4);

    pfs_failpoint_set("redo-store", 2, PFS_ENOSPC);
    assert_int_equal(write_control(PFS_PG_SHUT_DOWN, x->wal.at + 64, checkpointer), PFS_ENOSPC);
    assert_int_equal(stored_control().redo, x->lsn[0]);
    assert_int_equal(write_control(PFS_PG_SHUT_DOWN, x->wal.at + 64, checkpointer), 0);
    assert_string_equal(redo_page_text(x, MAIN, 64).s, "-d");
    assert_int_equal(stored_control().redo, x->wal.at);
    expect_over();
    assert_int_equal(pfs_lazy_recovery_rename(z, segment(1)), 0);
}

static void test_lazy_recovery__another_server_ends_it(void **state)
{
    (void)state;
    begin();
    claim();
    assert_int_equal(write_control(PFS_PG_IN_CRASH_RECOVERY, x->lsn[0], getpid()), 0);
    expect_over();
    assert_string_equal(redo_page_text(x, MAIN, 0).s, "S");

    begin();
    claim();
    assert_int_equal(content_of(segment(1), O_RDONLY, startup), PFS_LAZY_SKELETON);
    assert_int_equal(write_control(PFS_PG_IN_CRASH_RECOVERY, x->lsn[0], getpid()), PFS_EIO);
    expect_lost();
}

static void test_lazy_recovery__drains_by_itself(void **state)
{
    (void)state;
    begin();
    assert_true(ask((struct pfs_redo_options){.drain_after_s = 1}));
    redo_expect("the claim", pfs_lazy_recovery_claim(z, getpid()), NULL);
    reach_production();
    expect_over();
    assert_string_equal(redo_page_text(x, MAIN, 2).s, "Sc");
}

/* Such a process doesn't watch the CPUs. */
static bool is_niced(void)
{
    return strcmp(pfs_priority_stats().level, "off") == 0;
}

static void test_lazy_recovery__drains_at_once_on_idle_cpus(void **state)
{
    (void)state;
    pfs_priority_start(PFS_PRIORITY_NORMAL); /* without urgent threads, it finds no pressure */
    begin();
    assert_true(ask((struct pfs_redo_options){.drain_after_s = is_niced() ? 1 : 3600}));
    redo_expect("the claim", pfs_lazy_recovery_claim(z, getpid()), NULL);
    reach_production();
    expect_over();
    pfs_priority_stop();
}

/* The drain would only use its share after an hour. */
static void test_lazy_recovery__the_drain_waits_until_clients_pause(void **state)
{
    uint64_t read_ns;

    (void)state;
    pfs_priority_start(PFS_PRIORITY_NORMAL);
    if (is_niced()) /* the drain would wait for its share, with or without clients */
        skip();
    begin();
    assert_true(ask((struct pfs_redo_options){.drain_after_s = 3600}));
    redo_expect("the claim", pfs_lazy_recovery_claim(z, getpid()), NULL);
    read_ns = pfs_mono_ns();
    assert_int_equal(settle(table(), 0, PAGE), 0);
    reach_production();
    assert_int_equal(settle(table(), PAGE, PAGE), 0); /* wakes the thread, which then could drain */
    expect_over();
    assert_true(pfs_mono_ns() - read_ns >= PFS_DRAIN_QUIET_NS);
    pfs_priority_stop();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_lazy_recovery__an_offer_needs_enough_work),
        cmocka_unit_test(test_lazy_recovery__a_standbys_minimum_is_checked_and_raised),
        cmocka_unit_test(test_lazy_recovery__nothing_changes_before_a_claim),
        cmocka_unit_test(test_lazy_recovery__a_claim_resizes_files_and_drops_caches),
        cmocka_unit_test(test_lazy_recovery__a_claim_repairs_the_maps_of_eager_tables),
        cmocka_unit_test(test_lazy_recovery__an_access_redoes_the_pages_that_it_touches),
        cmocka_unit_test(test_lazy_recovery__only_a_lack_of_space_may_pass),
        cmocka_unit_test(test_lazy_recovery__without_its_worker_it_is_lost),
        cmocka_unit_test(test_lazy_recovery__only_the_startup_process_sees_the_skeleton_once),
        cmocka_unit_test(test_lazy_recovery__the_old_wal_stays),
        cmocka_unit_test(test_lazy_recovery__the_checkpoint_waits_for_all_pages),
        cmocka_unit_test(test_lazy_recovery__another_server_ends_it),
        cmocka_unit_test(test_lazy_recovery__drains_by_itself),
        cmocka_unit_test(test_lazy_recovery__drains_at_once_on_idle_cpus),
        cmocka_unit_test(test_lazy_recovery__the_drain_waits_until_clients_pause),
    };

    (void)setpriority(PRIO_PROCESS, 0, 0); /* see is_niced(); only root may undo nice(1) */
    return cmocka_run_group_tests(tests, setup, teardown);
}
