/* The rules of docs/design/lazy-redo.md. This process is the server, and has two children. */
#include <fcntl.h>
#include <poll.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/cancel.h"
#include "base/failpoint.h"
#include "pg/redo/lazy_recovery.h"
#include "tests/lib/pg_sample.h"
#include "tests/lib/redo_fixture.h"

#define MAIN PFS_FORK_MAIN
#define PAGE PFS_REDO_PAGE

#define await(condition)                                                                           \
    for (unsigned looks = 0; !(condition); (void)poll(NULL, 0, 1))                                 \
    assert_true(++looks < 20000)

static struct redo_fixture *x;
static struct pfs_lazy_recovery *z;
static struct redo_worker_stub worker;
static pid_t startup, checkpointer;
static int children_fd;
static atomic_bool is_stopped, has_left;
static uint64_t forgotten; /* a bit for each inode of the cluster */

/* --- the mount and the server ----------------------------------------------------------------- */

static uint64_t bit_of(uint64_t ino)
{
    return UINT64_C(1) << (ino - x->data) % 64;
}

static void forget(void *unused, uint64_t ino)
{
    (void)unused;
    forgotten |= bit_of(ino);
}

static int await_forgotten(void *unused)
{
    (void)unused;
    return PFS_FAILPOINT("forgotten");
}

/* The recovery frees its parts after this, so it must not return while the test is in a call. */
static atomic_bool may_leave;
static void leave(void *unused)
{
    (void)unused;
    has_left = true;
    while (!may_leave)
        (void)poll(NULL, 0, 1);
}

/* A request of the server. */
struct request {
    uint64_t ino, off, len;
    const void *bytes; /* NULL: it reads */
    pid_t caller;
    void *out;
    atomic_uint n_parked;
    atomic_uint answered_as; /* its place among all answers; 0: it waits */
    int result;
};
static _Thread_local struct request *current;

static void *park(void *unused)
{
    (void)unused;
    current->n_parked++;
    return current;
}

static void handle(void *unused, void *request)
{
    static atomic_uint n_answered;
    struct request *r = current = request;
    const int result = r->bytes
                           ? pfs_lazy_recovery_write(z, r->ino, r->bytes, r->len, r->off, r->caller)
                           : pfs_lazy_recovery_settle(z, r->ino, r->off, r->len, r->out);

    (void)unused;
    if (result == PFS_EAGAIN)
        return;
    r->result = result;
    r->answered_as = ++n_answered;
}

static int answer_to(struct request *r)
{
    handle(NULL, r);
    await(r->answered_as);
    return r->result;
}

static int settle(uint64_t ino, uint64_t off, uint64_t len)
{
    return answer_to(&(struct request){ino, off, len});
}

static void note_stop(int number)
{
    (void)number;
    is_stopped = true;
}

static pid_t fork_child(const int ends[2])
{
    const pid_t pid = fork();

    if (pid == 0)
        _exit(close(ends[1]) || read(ends[0], &(char){0}, 1));
    return pid;
}

static int setup(void **state)
{
    int ends[2];

    if (pipe(ends) != 0)
        return -1;
    startup = fork_child(ends);
    checkpointer = fork_child(ends);
    close(ends[0]);
    children_fd = ends[1];
    signal(SIGQUIT, note_stop);
    redo_setup(state);
    x = *state;
    return 0;
}

static void end_recovery(void)
{
    pfs_failpoint_set(NULL, 0, 0);
    if (!z)
        return;
    may_leave = true;
    pfs_lazy_recovery_abandon(z);
    pfs_lazy_recovery_destroy(z);
    redo_worker_stop(&worker);
    z = NULL;
}

static int teardown(void **state)
{
    end_recovery();
    close(children_fd);
    while (wait(NULL) > 0)
        continue;
    return redo_teardown(state);
}

/* --- steps ------------------------------------------------------------------------------------ */

/* The WAL has three pages, and a spare segment follows it. */
static void begin(void)
{
    static const struct redo_record wal[] = {
        CHANGE(0), CHANGE(1), CHANGE(2), INIT(64), {XLOG_XACT_COMMIT, .main_bytes = 20000}, {0}};

    end_recovery();
    redo_begin(x);
    redo_add_all(x, wal);
    redo_resize(x, redo_segment_path(2 * REDO_SEGMENT).s, REDO_SEGMENT);
}

/* Returns whether there is an offer. */
static bool ask(struct pfs_redo_wish wish)
{
    const struct pfs_lazy_host host = {forget, await_forgotten, park, handle, leave, NULL};

    is_stopped = has_left = may_leave = false;
    forgotten = 0;
    redo_worker_start(&worker);
    assert_int_equal(
        pfs_lazy_recovery_create(x->volume, x->tree, x->data, &wish, worker.mount_fd, &z), 0);
    assert_int_equal(pfs_lazy_recovery_start(z, &host), 0);
    await(worker.has_offer || worker.has_ended);
    return worker.has_offer;
}

static void claim(void)
{
    assert_true(ask((struct pfs_redo_wish){0}));
    redo_expect("the claim", pfs_lazy_recovery_claim(z, getpid()), NULL);
}

static uint64_t table(void)
{
    return redo_find(x, redo_path(MAIN, 0).s);
}

static uint64_t segment(unsigned nth)
{
    return redo_find(x, redo_segment_path(nth * REDO_SEGMENT).s);
}

static uint64_t control_file(void)
{
    return redo_find(x, "global/pg_control");
}

static enum pfs_lazy_content content_of(uint64_t ino, int flags, pid_t caller)
{
    enum pfs_lazy_content content;

    assert_int_equal(pfs_lazy_recovery_open(z, ino, flags, caller, &content), 0);
    return content;
}

static int write_control(enum pfs_pg_state state, pfs_lsn checkpoint, pid_t caller)
{
    struct pfs_control_image image = x->control;

    pg_sample_set(image.bytes, CONTROL_STATE, state, CONTROL_CRC);
    pg_sample_set(image.bytes, CONTROL_CHECKPOINT, (uint32_t)checkpoint, CONTROL_CRC);
    pg_sample_set(image.bytes, CONTROL_REDO, (uint32_t)checkpoint, CONTROL_CRC);
    return answer_to(&(struct request){control_file(), 0, sizeof(image), &image, caller});
}

static struct pfs_pg_control stored_control(void)
{
    struct pfs_control_image image;
    struct pfs_pg_control control;

    redo_read(x, "global/pg_control", &image, sizeof(image), 0);
    assert_int_equal(pfs_pg_control_decode(&image, sizeof(image), PFS_PG_CONTROL_ALL, &control), 0);
    return control;
}

static void reach_production(void)
{
    assert_int_equal(write_control(PFS_PG_IN_PRODUCTION, x->wal.at, startup), 1);
}

static uint64_t pending_pages(void)
{
    return pfs_lazy_recovery_progress(z).pending_pages;
}

static void expect_lost(void)
{
    await(is_stopped && worker.has_ended);
    assert_true(pfs_lazy_recovery_progress(z).is_lost);
    assert_false(worker.has_goodbye);
    assert_int_equal(settle(x->data, 0, 1), PFS_EIO);
    assert_int_equal(pfs_lazy_recovery_rename(z, x->data), PFS_EIO);
    assert_int_equal(write_control(PFS_PG_SHUT_DOWN, x->wal.at, checkpointer), PFS_EIO);
    assert_int_equal(stored_control().redo, x->lsn[0]);
}

static void expect_over(void)
{
    await(has_left && worker.has_goodbye);
    assert_false(is_stopped);
    assert_false(pfs_lazy_recovery_progress(z).is_lost);
}

/* --- before the claim ------------------------------------------------------------------------- */

static void test_lazy_recovery__an_offer_needs_enough_work(void **state)
{
    uint64_t work_bytes;

    (void)state;
    begin();
    work_bytes = x->wal.at - x->lsn[0] + 4 * (UINT64_C(64) << 10); /* four pages are pending */
    assert_false(ask((struct pfs_redo_wish){.wal_min_bytes = work_bytes + 1}));
    assert_non_null(strstr(worker.last_error.s, "little WAL"));
    assert_int_equal(pfs_lazy_recovery_claim(z, getpid()), PFS_ENOTSUP);
    begin();
    assert_true(ask((struct pfs_redo_wish){.wal_min_bytes = work_bytes, .secret = 7}));
    assert_int_equal(worker.offer.secret, 7);
    assert_int_equal(worker.offer.blocks_max, 65);

    end_recovery();
    redo_begin(x);
    redo_add(x, (struct redo_record)CHANGE(0)); /* on the page of the checkpoint */
    assert_false(ask((struct pfs_redo_wish){0}));
    end_recovery();
    redo_add(x, (struct redo_record)NEXT_SEGMENT);
    redo_add(x, (struct redo_record){XLOG_CHECKPOINT_ONLINE});
    redo_set(x, CONTROL_CHECKPOINT, (uint32_t)x->lsn[3]);
    assert_true(ask((struct pfs_redo_wish){0}));
}

static void test_lazy_recovery__a_standbys_minimum_is_checked_and_raised(void **state)
{
    (void)state;
    begin();
    redo_set(x, CONTROL_MINIMUM, (uint32_t)x->wal.at + 8);
    assert_false(ask((struct pfs_redo_wish){0}));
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
    assert_true(ask((struct pfs_redo_wish){0}));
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
    assert_true(ask((struct pfs_redo_wish){0}));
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

static void test_lazy_recovery__a_read_gets_its_pages_at_once(void **state)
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

static void test_lazy_recovery__a_read_that_was_overtaken_is_made_again(void **state)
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

static void test_lazy_recovery__requests_wait_for_a_slow_worker(void **state)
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

static void test_lazy_recovery__a_long_request_lets_others_pass(void **state)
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
static void test_lazy_recovery__hints_are_set_once_the_server_runs(void **state)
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

static void test_lazy_recovery__a_canceled_finish_loses_nothing(void **state)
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
    assert_true(ask((struct pfs_redo_wish){.drain_after_s = 1}));
    redo_expect("the claim", pfs_lazy_recovery_claim(z, getpid()), NULL);
    reach_production();
    expect_over();
    assert_string_equal(redo_page_text(x, MAIN, 2).s, "Sc");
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
        cmocka_unit_test(test_lazy_recovery__a_read_gets_its_pages_at_once),
        cmocka_unit_test(test_lazy_recovery__a_read_that_was_overtaken_is_made_again),
        cmocka_unit_test(test_lazy_recovery__only_a_lack_of_space_may_pass),
        cmocka_unit_test(test_lazy_recovery__without_its_worker_it_is_lost),
        cmocka_unit_test(test_lazy_recovery__requests_wait_for_a_slow_worker),
        cmocka_unit_test(test_lazy_recovery__a_long_request_lets_others_pass),
        cmocka_unit_test(test_lazy_recovery__hints_are_set_once_the_server_runs),
        cmocka_unit_test(test_lazy_recovery__only_the_startup_process_sees_the_skeleton_once),
        cmocka_unit_test(test_lazy_recovery__the_old_wal_stays),
        cmocka_unit_test(test_lazy_recovery__the_checkpoint_waits_for_all_pages),
        cmocka_unit_test(test_lazy_recovery__a_canceled_finish_loses_nothing),
        cmocka_unit_test(test_lazy_recovery__another_server_ends_it),
        cmocka_unit_test(test_lazy_recovery__drains_by_itself),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
