/* A program that waits in a system call is a child that writes to a full pipe: what it writes and
 * from where is seen there as it is in a write to a mount. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/mount/whole_write.h"

#define PAGE     8192u
#define CAPACITY (64u << 10)
#define MEMORY   (256u << 10)

struct fixture {
    char *memory; /* shared with the writer; each 8 bytes say where they are */
    int pipe[2];
    pid_t writer;
    char data[CAPACITY];
};

static int set_up(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    f->memory = mmap(NULL, MEMORY, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert_ptr_not_equal(f->memory, MAP_FAILED);
    for (uint64_t i = 0; i < MEMORY; i += sizeof(i))
        memcpy(f->memory + i, &i, sizeof(i));
    assert_int_equal(pipe2(f->pipe, O_CLOEXEC), 0);
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;

    if (f->writer > 0) {
        kill(f->writer, SIGKILL);
        waitpid(f->writer, NULL, 0);
    }
    close(f->pipe[0]);
    close(f->pipe[1]);
    munmap(f->memory, MEMORY);
    free(f);
    return 0;
}

static void fill_pipe(int fd)
{
    static const char zeros[4096];

    assert_int_equal(fcntl(fd, F_SETFL, O_NONBLOCK), 0);
    while (write(fd, zeros, sizeof(zeros)) > 0)
        ;
    assert_int_equal(fcntl(fd, F_SETFL, 0), 0);
}

/* A child writes these pieces by one call, and waits in it. */
static void begin_write(struct fixture *f, const struct iovec *pieces, int n, rlim_t limit)
{
    const struct rlimit most = {limit, limit};

    fill_pipe(f->pipe[1]);
    f->writer = fork();
    assert_true(f->writer >= 0);
    if (f->writer > 0)
        return;
    if (setrlimit(RLIMIT_FSIZE, &most) == 0)
        (void)!(n == 1 ? write(f->pipe[1], pieces->iov_base, pieces->iov_len)
                       : writev(f->pipe[1], pieces, n));
    _exit(0);
}

/* What there is when the bytes from off to off + size of the call have arrived. The child may not
 * have come to its call yet: then it is asked again. */
static size_t arrive(struct fixture *f, const char *bytes, uint64_t off, size_t size, size_t max)
{
    const struct pfs_write_part part = {
        .pid = (uint32_t)f->writer, .off = off, .size = size, .max = max, .data = f->data};
    size_t whole = size;

    memset(f->data, 0, sizeof(f->data));
    memcpy(f->data, bytes, size);
    for (int tries = 0; tries < 60000 && whole == size; tries++) {
        whole = pfs_whole_write(&part, PAGE);
        if (whole == size)
            usleep(1000);
    }
    return whole;
}

static void whole_write__adds_the_second_half_of_a_page(void **state)
{
    struct fixture *f = *state;
    char *page = f->memory + 128;

    begin_write(f, &(struct iovec){page, PAGE}, 1, RLIM_INFINITY);
    assert_int_equal(arrive(f, page, 0, 3968, CAPACITY), PAGE);
    assert_memory_equal(f->data, page, PAGE);
}

static void whole_write__adds_to_a_part_in_the_middle(void **state)
{
    struct fixture *f = *state;
    const struct iovec pieces[] = {
        {f->memory + 8, 5000}, {f->memory + 50000, 100}, {f->memory + 100000, 3 * PAGE}};
    char all[5100 + 3 * PAGE];

    memcpy(all, pieces[0].iov_base, 5000);
    memcpy(all + 5000, pieces[1].iov_base, 100);
    memcpy(all + 5100, pieces[2].iov_base, 3 * PAGE);
    begin_write(f, pieces, 3, RLIM_INFINITY);
    assert_int_equal(arrive(f, all + 4096, 4096, 950, CAPACITY), sizeof(all) - 4096);
    assert_memory_equal(f->data, all + 4096, sizeof(all) - 4096);
}

static void whole_write__ends_with_the_last_page_that_fits(void **state)
{
    struct fixture *f = *state;

    begin_write(f, &(struct iovec){f->memory, MEMORY}, 1, RLIM_INFINITY);
    assert_int_equal(arrive(f, f->memory, 0, 100, 3 * PAGE - 1), 2 * PAGE);
    assert_memory_equal(f->data, f->memory, 2 * PAGE);
}

static void whole_write__ends_where_memory_ends(void **state)
{
    struct fixture *f = *state;

    assert_int_equal(munmap(f->memory + 8192, 4096), 0);
    begin_write(f, &(struct iovec){f->memory + 4096, PAGE}, 1, RLIM_INFINITY);
    assert_int_equal(arrive(f, f->memory + 4096, 0, 100, CAPACITY), 4096);
}

static void whole_write__ends_where_a_file_may_end(void **state)
{
    struct fixture *f = *state;

    begin_write(f, &(struct iovec){f->memory, PAGE}, 1, 5000);
    assert_int_equal(arrive(f, f->memory, 0, 100, CAPACITY), 5000);
}

static void whole_write__leaves_alone_what_is_whole(void **state)
{
    struct fixture *f = *state;
    struct pfs_write_part part = {.size = PAGE, .max = CAPACITY, .data = f->data};

    begin_write(f, &(struct iovec){f->memory, 1000}, 1, RLIM_INFINITY);
    assert_int_equal(pfs_whole_write(&part, PAGE), PAGE); /* nobody is asked */
    part.pid = (uint32_t)f->writer;
    part.size = 1000;
    for (int i = 0; i < 100; i++)
        assert_int_equal(pfs_whole_write(&part, PAGE), 1000);
    part.off = 5; /* the call doesn't reach as far: it isn't understood */
    assert_int_equal(pfs_whole_write(&part, PAGE), 1000);
}

/* A child that never sleeps. */
static void begin_running(struct fixture *f)
{
    f->writer = fork();
    assert_true(f->writer >= 0);
    for (volatile unsigned spin = 0; f->writer == 0;)
        spin++;
}

static bool ends_now(void *ctx)
{
    (void)ctx;
    return true;
}

static void whole_write__writes_nothing_if_the_mount_ends_first(void **state)
{
    struct fixture *f = *state;
    struct pfs_write_part part = {
        .size = 100, .max = CAPACITY, .data = f->data, .is_ending = ends_now};
    size_t whole = 100;

    begin_running(f);
    part.pid = (uint32_t)f->writer;
    for (int tries = 0; tries < 60000 && whole == 100; tries++) /* it may have slept by chance */
        whole = pfs_whole_write(&part, PAGE);
    assert_int_equal(whole, 0);
}

static void count_unseen(void *ctx, enum pfs_problem_kind kind, unsigned count, uint64_t lasts_ns,
                         const char *text)
{
    (void)lasts_ns, (void)text;
    *(unsigned *)ctx += kind == PFS_PROBLEM_UNSEEN ? count : 0;
}

static void whole_write__only_a_caller_that_is_unseen_is_a_problem(void **state)
{
    struct fixture *f = *state;
    struct pfs_write_part part = {.size = 100, .max = CAPACITY, .data = f->data};
    unsigned n = 0;

    assert_int_equal(pfs_problems_create(&part.problems), 0);
    begin_running(f);
    part.pid = (uint32_t)f->writer;
    assert_int_equal(pfs_whole_write(&part, PAGE), 100); /* it has left its call */
    kill(f->writer, SIGKILL);
    waitpid(f->writer, NULL, 0);
    f->writer = 0;
    assert_int_equal(pfs_whole_write(&part, PAGE), 100); /* it is dead */
    pfs_problems_each(part.problems, count_unseen, &n);
    assert_int_equal(n, 0);
    part.pid = 0;
    assert_int_equal(pfs_whole_write(&part, PAGE), 100);
    pfs_problems_each(part.problems, count_unseen, &n);
    assert_int_equal(n, 1);
    pfs_problems_destroy(part.problems);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        T(whole_write__adds_the_second_half_of_a_page),
        T(whole_write__adds_to_a_part_in_the_middle),
        T(whole_write__ends_with_the_last_page_that_fits),
        T(whole_write__ends_where_memory_ends),
        T(whole_write__ends_where_a_file_may_end),
        T(whole_write__leaves_alone_what_is_whole),
        T(whole_write__writes_nothing_if_the_mount_ends_first),
        T(whole_write__only_a_caller_that_is_unseen_is_a_problem),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
