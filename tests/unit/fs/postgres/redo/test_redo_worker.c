/* The redo worker and its connection. This file stands in for redo_process.c and Postgres. */
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "fs/postgres/redo/page_record.h"
#include "fs/postgres/redo/redo_worker.h"
#include "tests/lib/pg_sample.h"
#include "tests/lib/redo_records.h"

#define PAGE     PFS_REDO_PAGE
#define GIST_AT  (PAGE - 16)
#define OLD_LSN  1000
#define REAL_END 2000

enum replay {
    SETS_LSN,       /* to that of the last record */
    SETS_OLD_LSN,   /* to that of the image before them */
    SETS_OTHER_LSN, /* to one that no record has */
    SETS_NO_LSN,
    SPLITS_GIST,
    SPLITS_OTHER, /* the same bytes in a page of another kind */
    WRITES_MUCH_WAL,
};

/* Shared with the worker's process. */
static struct {
    char dir[256];
    enum replay replay;
    unsigned fork, n_failures, n_starts, n_stops;
    bool has_applied_page;
} * stub;

static int mount_fd;
static bool logs_hints;
static struct pfs_buf answer;

/* --- the stand-in ----------------------------------------------------------------------------- */

static pfs_lsn image_end;

static int drop_page(void *unused, pfs_lsn lsn, const unsigned char *page)
{
    (void)unused, (void)lsn, (void)page;
    return 0;
}

int pfs_redo_process_start(const struct pfs_redo_setup *setup, struct pfs_redo_process *out)
{
    (void)setup;
    *out = (struct pfs_redo_process){
        .wal = {.model.segment_bytes = 1 << 20, .at = PFS_REDO_FIRST_LSN + 40, .emit = drop_page},
        .server = getpid()};
    image_end = pfs_wal_record_end(out->wal.at, PFS_RECORD_HEAD + 25 + PAGE, 1 << 20);
    stub->n_starts++;
    return chdir(stub->dir);
}

void pfs_redo_process_stop(struct pfs_redo_process *p)
{
    stub->n_stops++;
    p->server = 0;
}

static void transfer_page(uint32_t number, unsigned fork, unsigned char *page, bool writes)
{
    const int fd = open(pfs_fork_name(PFS_REDO_DATABASE, number, fork, 0).s, O_RDWR);

    if ((writes ? pwrite(fd, page, PAGE, 0) : pread(fd, page, PAGE, 0)) < 0)
        abort();
    close(fd);
}

int pfs_redo_process_replay(struct pfs_redo_process *p)
{
    const pfs_lsn lsns[] = {p->wal.at, image_end, PFS_REDO_FIRST_LSN, 0,
                            p->wal.at, p->wal.at, p->wal.at};
    unsigned char page[PAGE] = {0};

    if (stub->n_failures > 0 && stub->n_failures--)
        return pfs_fail(PFS_EIO, "the stand-in has failed");
    transfer_page(PFS_REDO_APPLIED, PFS_FORK_MAIN, page, false);
    stub->has_applied_page = pfs_data_page_lsn(page) > p->wal.at && !pfs_data_page_is_new(page);
    pfs_data_page_init(page);
    pfs_data_page_set_lsn(page, lsns[stub->replay]);
    pfs_data_page_set_lsn(page + GIST_AT, p->wal.at);
    if (stub->replay == SPLITS_GIST || stub->replay == SPLITS_OTHER)
        pfs_put16(page + 16, GIST_AT);
    if (stub->replay == SPLITS_GIST || stub->replay == SETS_LSN)
        pfs_put16(page + PAGE - 2, 0xFF81);
    if (stub->replay == WRITES_MUCH_WAL)
        p->wal.at += 1 << 30;
    transfer_page(PFS_REDO_WANTED, stub->fork, page, true);
    return 0;
}

/* --- the mount's side ------------------------------------------------------------------------- */

static int setup(void **state)
{
    (void)state;
    stub = mmap(NULL, sizeof(*stub), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pg_dir_make(stub->dir);
    for (uint32_t number = PFS_REDO_WANTED; number <= PFS_REDO_APPLIED; number++)
        for (unsigned fork = 0; fork < PFS_FORKS; fork++)
            pg_dir_put_text(stub->dir, pfs_fork_name(PFS_REDO_DATABASE, number, fork, 0).s, "");
    pfs_buf_init(&answer, PFS_REDO_MESSAGE_MAX);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    pfs_buf_release(&answer);
    pg_dir_remove(stub->dir);
    return 0;
}

static void start(enum replay replay, unsigned n_failures)
{
    const struct pfs_redo_setup setup = {.logs_hints = logs_hints, .offer.magic = REDO_MAGIC};
    int ends[2];

    stub->replay = replay;
    stub->n_failures = n_failures;
    stub->n_starts = stub->n_stops = 0;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    assert_int_equal(pfs_redo_worker_fork(&setup, ends[1]), 0);
    close(ends[1]);
    mount_fd = ends[0];
}

/* Returns when the worker has ended. */
static void stop(bool says_goodbye)
{
    if (says_goodbye)
        assert_int_equal(pfs_redo_send(mount_fd, PFS_REDO_GOODBYE, "", 0), 0);
    assert_int_equal(shutdown(mount_fd, SHUT_WR), 0);
    assert_int_equal(pfs_redo_receive(mount_fd, &answer), PFS_EIO);
    assert_string_equal(pfs_err_message(), "the connection for lazy redo has ended");
    close(mount_fd);
}

static int redo(unsigned fork)
{
    static const struct redo_record record = {XLOG_HEAP_UPDATE,
                                              {{PFS_REDO_WANTED}, {PFS_REDO_APPLIED}}};
    static unsigned char bytes[REDO_RECORD_MAX];
    const struct pfs_redo_job job = {fork, 0, 1};
    unsigned char page[PAGE];
    struct pfs_buf message;

    stub->fork = fork;
    pfs_data_page_init(page);
    pfs_data_page_set_lsn(page, OLD_LSN);
    pfs_buf_init(&message, PFS_REDO_MESSAGE_MAX);
    assert_false(pfs_buf_add(&message, &job, sizeof(job)) || pfs_buf_add(&message, page, PAGE) ||
                 pfs_buf_add(&message, &(pfs_lsn){REAL_END}, sizeof(pfs_lsn)) ||
                 pfs_buf_add(&message, bytes, redo_encode(&record, bytes).len_bytes) ||
                 pfs_redo_send(mount_fd, PFS_REDO_PAGES, message.data, message.len));
    pfs_buf_release(&message);
    return pfs_redo_receive(mount_fd, &answer);
}

static void test_redo_worker__pages_get_their_real_lsns_back(void **state)
{
    static const struct {
        enum replay replay;
        unsigned fork;
        pfs_lsn lsn;
        const char *error;
    } rows[] = {
        {SETS_LSN, PFS_FORK_MAIN, REAL_END},
        {SETS_OLD_LSN, PFS_FORK_VISIBLE, OLD_LSN},
        {SETS_OTHER_LSN, PFS_FORK_MAIN, .error = "a redone page has an unknown LSN"},
        {SETS_NO_LSN, PFS_FORK_MAIN, .error = "a page wasn't redone"},
        {SETS_NO_LSN, PFS_FORK_VISIBLE, 0},
        {SPLITS_GIST, PFS_FORK_MAIN, REAL_END},
        {SPLITS_OTHER, PFS_FORK_MAIN, REAL_END},
    };

    (void)state;
    EACH_ROW(i, rows) {
        start(rows[i].replay, 0);
        assert_int_equal(redo(rows[i].fork), rows[i].error ? PFS_EIO : PFS_REDO_ANSWER);
        if (rows[i].error) {
            assert_string_equal(pfs_err_message(), rows[i].error);
        } else {
            assert_int_equal(answer.len, PAGE);
            assert_int_equal(pfs_data_page_lsn(answer.data), rows[i].lsn);
            assert_int_equal(pfs_data_page_is_new(answer.data), rows[i].lsn == 0);
            assert_int_equal(pfs_data_page_lsn(answer.data + GIST_AT) == REAL_END,
                             rows[i].replay == SPLITS_GIST);
        }
        assert_true(stub->has_applied_page);
        stop(true);
    }
}

static void test_redo_worker__a_process_that_fails_is_replaced_once(void **state)
{
    (void)state;
    start(SETS_LSN, 1);
    assert_int_equal(redo(PFS_FORK_MAIN), PFS_REDO_ANSWER);
    assert_int_equal(redo(PFS_FORK_MAIN), PFS_REDO_ANSWER);
    assert_int_equal(stub->n_starts, 2);
    stub->n_failures = 2;
    assert_int_equal(redo(PFS_FORK_MAIN), PFS_EIO);
    assert_int_equal(redo(PFS_FORK_MAIN), PFS_EIO); /* for good */
    stop(true);

    start(WRITES_MUCH_WAL, 0);
    assert_int_equal(redo(PFS_FORK_MAIN), PFS_REDO_ANSWER);
    assert_int_equal(stub->n_stops, 1);
    stop(true);
}

/* The signal stays pending in a server that blocks it. */
static void test_redo_worker__stops_the_server_unless_the_mount_says_goodbye(void **state)
{
    const pid_t server = getpid();
    sigset_t quit;

    (void)state;
    sigemptyset(&quit);
    sigaddset(&quit, SIGQUIT);
    sigprocmask(SIG_BLOCK, &quit, NULL);
    for (int says_goodbye = 0; says_goodbye <= 1; says_goodbye++) {
        start(SETS_LSN, 0);
        assert_int_equal(pfs_redo_send(mount_fd, PFS_REDO_SERVER, &server, sizeof(server)), 0);
        assert_int_equal(pfs_redo_receive(mount_fd, &answer), PFS_REDO_ANSWER);
        stop(says_goodbye);
        assert_int_equal(sigtimedwait(&quit, NULL, &(struct timespec){0}),
                         says_goodbye ? -1 : SIGQUIT);
        assert_int_equal(stub->n_stops, 1);
    }
}

static void test_redo_worker__names_its_program_with_its_setting(void **state)
{
    uint64_t programs[3];

    (void)state;
    EACH_ROW(i, programs) {
        logs_hints = i == 1;
        start(SETS_LSN, 0);
        assert_int_equal(pfs_redo_introduce(mount_fd, 0, &programs[i]), 0);
        stop(false);
    }
    assert_true(programs[0] && programs[1] && programs[0] != programs[1]);
    assert_int_equal(programs[0], programs[2]);
}

static void test_redo_worker__only_a_refusal_keeps_its_code_on_the_way(void **state)
{
    static const int rows[][2] = {{PFS_ENOTSUP, PFS_ENOTSUP}, {PFS_ENOSPC, PFS_EIO}};
    int ends[2];

    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    EACH_ROW(i, rows) {
        assert_int_equal(pfs_redo_send_error(ends[0], pfs_fail(rows[i][0], "why")), 0);
        assert_int_equal(pfs_redo_receive(ends[1], &answer), rows[i][1]);
    }
    close(ends[0]);
    close(ends[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_redo_worker__pages_get_their_real_lsns_back),
        cmocka_unit_test(test_redo_worker__a_process_that_fails_is_replaced_once),
        cmocka_unit_test(test_redo_worker__stops_the_server_unless_the_mount_says_goodbye),
        cmocka_unit_test(test_redo_worker__names_its_program_with_its_setting),
        cmocka_unit_test(test_redo_worker__only_a_refusal_keeps_its_code_on_the_way),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
