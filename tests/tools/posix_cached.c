/* Several processes use one file at the same time: through the page cache, mappings and past both.
 * Whoever wins, in the end all of them see the same file, and whoever reads after a write has ended
 * sees that. */
#include "tests/tools/posix.h"

#include <linux/aio_abi.h>
#include <linux/falloc.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>

enum {
    PAGE = 4096,
    PAGES = 256,
    SIZE = PAGES * PAGE,
    QUEUE = 16,  /* asynchronous writes under way */
    ROUNDS = 40, /* after each the file must look the same to all */
    ROUND_MS = 3,
};

static int cached, direct;     /* descriptors of the file */
static unsigned char *mapping; /* of all of it, from the start on */
static unsigned seed;
static unsigned char *buf;  /* SIZE bytes, aligned */
static aio_context_t queue; /* of this process */
static pthread_barrier_t *pause_of_all;

static uint64_t now_ms(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

static size_t below(size_t n)
{
    return (size_t)rand_r(&seed) % n;
}

/* --- asynchronous I/O, past the cache --------------------------------------------------------- */

static void submit(const void *from, size_t len, size_t off)
{
    struct iocb cb = {.aio_lio_opcode = IOCB_CMD_PWRITE,
                      .aio_fildes = (uint32_t)direct,
                      .aio_buf = (uintptr_t)from,
                      .aio_nbytes = len,
                      .aio_offset = (int64_t)off};
    struct iocb *list = &cb;

    if (queue == 0)
        MUST(syscall(SYS_io_setup, QUEUE, &queue) == 0);
    MUST(syscall(SYS_io_submit, queue, 1, &list) == 1);
}

static void await(unsigned n)
{
    struct io_event event;

    while (n-- > 0)
        MUST(syscall(SYS_io_getevents, queue, 1, 1, &event, NULL) == 1 && (int64_t)event.res > 0);
}

/* --- what the processes do, again and again --------------------------------------------------- */

static void write_async(void)
{
    memset(buf, 'a' + (int)below(26), SIZE);
    for (int i = 0; i < QUEUE; i++)
        submit(buf, 2 * PAGE, below(PAGES - 1) * PAGE);
    await(QUEUE);
}

static void write_direct(void)
{
    const size_t n = 1 + below(8);

    memset(buf, 'A' + (int)below(26), n * PAGE);
    MUST(pwrite(direct, buf, n * PAGE, (off_t)(below(PAGES - n) * PAGE)) > 0);
}

static void write_cached(void)
{
    const size_t n = 1 + below(3 * PAGE);

    memset(buf, '0' + (int)below(10), n);
    MUST(pwrite(cached, buf, n, (off_t)below(SIZE - n)) == (ssize_t)n);
}

static void write_mapped(void)
{
    mapping[below(SIZE)] = '!';
    if (below(8) == 0)
        MUST(msync(mapping, SIZE, MS_SYNC) == 0);
}

static void read_cached(void)
{
    MUST(pread(cached, buf, SIZE, 0) >= 0);
}

static void read_mapped(void)
{
    unsigned sum = 0;

    for (size_t i = 0; i < SIZE; i += PAGE)
        sum += *(volatile unsigned char *)&mapping[i];
    (void)sum;
}

static void stat_it(void)
{
    struct stat st;

    MUST(fstat(cached, &st) == 0);
}

static void cut(void)
{
    MUST(ftruncate(cached, (off_t)below(SIZE)) == 0);
    if (below(2))
        MUST(ftruncate(cached, SIZE) == 0);
}

static void punch(void)
{
    const size_t n = 1 + below(4 * PAGE);

    MUST(fallocate(cached, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)below(SIZE - n),
                   (off_t)n) == 0);
}

static void copy(void)
{
    off_t from = (off_t)below(SIZE / 2 - PAGE), to = (off_t)(SIZE / 2 + below(SIZE / 2 - PAGE));

    MUST(copy_file_range(cached, &from, cached, &to, PAGE, 0) >= 0);
}

/* --- comparing -------------------------------------------------------------------------------- */

static struct statx ask(int how)
{
    struct statx st;

    MUST(statx(cached, "", AT_EMPTY_PATH | how, STATX_BASIC_STATS, &st) == 0);
    return st;
}

static void must_agree(const unsigned char *seen, const unsigned char *there, size_t len,
                       const char *how)
{
    size_t bad = 0;

    for (size_t i = 0; i < len; i += PAGE)
        bad += memcmp(seen + i, there + i, len - i < PAGE ? len - i : PAGE) != 0;
    if (bad)
        printf("%s: %zu of %d pages are not what the file has\n", how, bad, PAGES);
    MUST(bad == 0);
}

/* What the kernel knows is what the file has. */
static void compare(void)
{
    static unsigned char seen[SIZE];
    const struct statx known = ask(AT_STATX_SYNC_AS_STAT), is = ask(AT_STATX_FORCE_SYNC);
    const size_t size = is.stx_size;

    MUST(known.stx_size == is.stx_size);
    MUST(known.stx_mtime.tv_sec == is.stx_mtime.tv_sec);
    MUST(known.stx_mtime.tv_nsec == is.stx_mtime.tv_nsec);
    MUST(size <= SIZE && pread(cached, seen, SIZE, 0) == (ssize_t)size);
    MUST(pread(direct, buf, SIZE, 0) == (ssize_t)size);
    must_agree(seen, buf, size, "read");
    must_agree(mapping, buf, size, "mapped");
}

typedef void action(void);

/* A process of its own, which doesn't survive this one. */
static pid_t start(void)
{
    pid_t id;

    fflush(stdout);
    id = fork();
    MUST(id >= 0);
    if (id == 0)
        MUST(prctl(PR_SET_PDEATHSIG, SIGKILL) == 0);
    return id;
}

/* Each in a process of its own, all at once; now and then they pause, and the file is looked at. */
static void together(action *const *actions)
{
    pthread_barrierattr_t attr;
    unsigned n = 0;

    while (actions[n])
        n++;
    MUST(pthread_barrierattr_init(&attr) == 0);
    MUST(pthread_barrierattr_setpshared(&attr, PTHREAD_PROCESS_SHARED) == 0);
    MUST(pthread_barrier_init(pause_of_all, &attr, n + 1) == 0);
    for (unsigned i = 0; i < n; i++) {
        seed = i + 1;
        if (start() > 0)
            continue;
        for (;;) {
            const uint64_t end = now_ms() + ROUND_MS;

            do
                actions[i]();
            while (now_ms() < end);
            pthread_barrier_wait(pause_of_all);
            pthread_barrier_wait(pause_of_all);
        }
    }
    for (int round = 0; round < ROUNDS; round++) {
        pthread_barrier_wait(pause_of_all);
        compare();
        pthread_barrier_wait(pause_of_all);
    }
}

#define TOGETHER(...) together((action *const[]){__VA_ARGS__, NULL})

static void begin(void)
{
    buf = aligned_alloc(PAGE, SIZE);
    cached = open("f", O_CREAT | O_EXCL | O_RDWR, 0644);
    direct = open("f", O_RDWR | O_DIRECT);
    MUST(buf && cached >= 0 && direct >= 0);
    memset(buf, '.', SIZE);
    MUST(pwrite(cached, buf, SIZE, 0) == SIZE);
    mapping = mmap(NULL, SIZE, PROT_READ | PROT_WRITE, MAP_SHARED, cached, 0);
    pause_of_all = mmap(NULL, sizeof(*pause_of_all), PROT_READ | PROT_WRITE,
                        MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    MUST(mapping != MAP_FAILED && pause_of_all != MAP_FAILED);
}

/* --- the cases -------------------------------------------------------------------------------- */

/* Whoever reads once a write has ended sees it, however many read meanwhile. */
static void seen_at_once(action *meanwhile)
{
    const uint64_t end = now_ms() + ROUNDS * ROUND_MS;
    static unsigned char seen[SIZE];
    pid_t other;

    begin();
    other = start();
    if (other == 0)
        for (;;)
            meanwhile();
    for (int n = 0; now_ms() < end; n++) {
        memset(buf, n, SIZE);
        submit(buf, SIZE, 0);
        await(1);
        MUST(pread(cached, seen, SIZE, 0) == SIZE);
        must_agree(seen, buf, SIZE, "read");
        must_agree(mapping, buf, SIZE, "mapped");
    }
    MUST(kill(other, SIGKILL) == 0 && waitpid(other, NULL, 0) == other);
}

static void async_seen_by_readers(void)
{
    seen_at_once(read_cached);
}

static void async_seen_in_mappings(void)
{
    seen_at_once(read_mapped);
}

static void async_beside_readers(void)
{
    begin();
    TOGETHER(write_async, read_cached, read_mapped, stat_it);
}

static void async_beside_writers(void)
{
    begin();
    TOGETHER(write_async, write_cached, write_mapped, read_cached);
}

static void async_beside_cuts(void)
{
    begin();
    TOGETHER(write_async, cut, read_cached, stat_it);
}

static void async_beside_holes(void)
{
    begin();
    TOGETHER(write_async, punch, copy, read_mapped);
}

static void direct_beside_all(void)
{
    begin();
    TOGETHER(write_direct, write_cached, write_mapped, punch, read_cached, read_mapped);
}

static void cached_beside_cuts(void)
{
    begin();
    TOGETHER(write_cached, cut, copy, read_cached, stat_it);
}

int main(int argc, char **argv)
{
    static const struct posix_case cases[] = {
        {"async_seen_by_readers", async_seen_by_readers},
        {"async_seen_in_mappings", async_seen_in_mappings},
        {"async_beside_readers", async_beside_readers},
        {"async_beside_writers", async_beside_writers},
        {"async_beside_cuts", async_beside_cuts},
        {"async_beside_holes", async_beside_holes},
        {"direct_beside_all", direct_beside_all},
        {"cached_beside_cuts", cached_beside_cuts},
    };

    return posix_main(argc, argv, cases, sizeof(cases) / sizeof(cases[0]));
}
