/* A mount and a server for one lazy recovery. The test's process is the server, and has two
 * children. */
#ifndef PFS_TESTS_UNIT_FS_POSTGRES_REDO_LAZY_HARNESS_H
#define PFS_TESTS_UNIT_FS_POSTGRES_REDO_LAZY_HARNESS_H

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

#include "base/failpoint.h"
#include "fs/postgres/redo/lazy_recovery.h"
#include "tests/lib/pg_sample.h"
#include "tests/lib/redo_fixture.h"

#define MAIN PFS_FORK_MAIN
#define PAGE PFS_REDO_PAGE

#define await(condition)                                                                           \
    for (unsigned polls = 0; !(condition); (void)poll(NULL, 0, 1))                                 \
    assert_true(++polls < 20000)

static struct redo_fixture *x;
static struct pfs_lazy_recovery *z;
static struct redo_worker_stub worker;
static pid_t startup, checkpointer;
static int children_fd;
static atomic_bool is_stopped, has_left;
static uint64_t forgotten; /* a bit for each inode of the cluster */

/* --- the mount and the server ----------------------------------------------------------------- */

static inline uint64_t bit_of(uint64_t ino)
{
    return UINT64_C(1) << (ino - x->data) % 64;
}

static inline void forget(void *unused, uint64_t ino)
{
    (void)unused;
    forgotten |= bit_of(ino);
}

static inline int await_forgotten(void *unused)
{
    (void)unused;
    return PFS_FAILPOINT("forgotten");
}

/* The recovery frees its parts after this, so it must not return while the test is in a call. */
static atomic_bool may_leave;
static inline void leave(void *unused)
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

static inline void *park(void *unused)
{
    (void)unused;
    current->n_parked++;
    return current;
}

static inline void handle(void *unused, void *request)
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

static inline int answer_to(struct request *r)
{
    handle(NULL, r);
    await(r->answered_as);
    return r->result;
}

static inline int settle(uint64_t ino, uint64_t off, uint64_t len)
{
    return answer_to(&(struct request){ino, off, len});
}

static inline void note_stop(int number)
{
    (void)number;
    is_stopped = true;
}

static inline pid_t fork_child(const int ends[2])
{
    const pid_t pid = fork();

    if (pid == 0)
        _exit(close(ends[1]) || read(ends[0], &(char){0}, 1));
    return pid;
}

static inline int setup(void **state)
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

static inline void end_recovery(void)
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

static inline int teardown(void **state)
{
    end_recovery();
    close(children_fd);
    while (wait(NULL) > 0)
        continue;
    return redo_teardown(state);
}

/* --- steps ------------------------------------------------------------------------------------ */

/* The WAL has three pages, and a spare segment follows it. */
static inline void begin(void)
{
    static const struct redo_record wal[] = {
        CHANGE(0), CHANGE(1), CHANGE(2), INIT(64), {XLOG_XACT_COMMIT, .main_bytes = 20000}, {0}};

    end_recovery();
    redo_begin(x);
    redo_add_all(x, wal);
    redo_resize(x, redo_segment_path(2 * REDO_SEGMENT).s, REDO_SEGMENT);
}

/* Returns whether there is an offer. */
static inline bool ask(struct pfs_redo_options options)
{
    const struct pfs_lazy_host host = {forget, await_forgotten, park, handle, leave, NULL};

    is_stopped = has_left = may_leave = false;
    forgotten = 0;
    redo_worker_start(&worker);
    assert_int_equal(
        pfs_lazy_recovery_create(x->volume, x->tree, x->data, &options, worker.mount_fd, &z), 0);
    assert_int_equal(pfs_lazy_recovery_start(z, &host), 0);
    await(worker.has_offer || worker.has_ended);
    return worker.has_offer;
}

static inline void claim(void)
{
    assert_true(ask((struct pfs_redo_options){0}));
    redo_expect("the claim", pfs_lazy_recovery_claim(z, getpid()), NULL);
}

static inline uint64_t table(void)
{
    return redo_find(x, redo_path(MAIN, 0).s);
}

static inline uint64_t segment(unsigned nth)
{
    return redo_find(x, redo_segment_path(nth * REDO_SEGMENT).s);
}

static inline uint64_t control_file(void)
{
    return redo_find(x, "global/pg_control");
}

static inline enum pfs_lazy_content content_of(uint64_t ino, int flags, pid_t caller)
{
    enum pfs_lazy_content content;

    assert_int_equal(pfs_lazy_recovery_open(z, ino, flags, caller, &content), 0);
    return content;
}

static inline int write_control(enum pfs_pg_state state, pfs_lsn checkpoint, pid_t caller)
{
    struct pfs_control_image image = x->control;

    pg_sample_set(image.bytes, CONTROL_STATE, state, CONTROL_CRC);
    pg_sample_set(image.bytes, CONTROL_CHECKPOINT, (uint32_t)checkpoint, CONTROL_CRC);
    pg_sample_set(image.bytes, CONTROL_REDO, (uint32_t)checkpoint, CONTROL_CRC);
    return answer_to(&(struct request){control_file(), 0, sizeof(image), &image, caller});
}

static inline struct pfs_pg_control stored_control(void)
{
    struct pfs_control_image image;
    struct pfs_pg_control control;

    redo_read(x, "global/pg_control", &image, sizeof(image), 0);
    assert_int_equal(pfs_pg_control_decode(&image, sizeof(image), PFS_PG_CONTROL_ALL, &control), 0);
    return control;
}

static inline void reach_production(void)
{
    assert_int_equal(write_control(PFS_PG_IN_PRODUCTION, x->wal.at, startup), 1);
}

static inline uint64_t pending_pages(void)
{
    return pfs_lazy_recovery_progress(z).pending_pages;
}

static inline void expect_lost(void)
{
    await(is_stopped && worker.has_ended);
    assert_true(pfs_lazy_recovery_progress(z).is_lost);
    assert_false(worker.has_goodbye);
    assert_int_equal(settle(x->data, 0, 1), PFS_EIO);
    assert_int_equal(pfs_lazy_recovery_rename(z, x->data), PFS_EIO);
    assert_int_equal(write_control(PFS_PG_SHUT_DOWN, x->wal.at, checkpointer), PFS_EIO);
    assert_int_equal(stored_control().redo, x->lsn[0]);
}

static inline void expect_over(void)
{
    await(has_left && worker.has_goodbye);
    assert_false(is_stopped);
    assert_false(pfs_lazy_recovery_progress(z).is_lost);
}

#endif
