/* Many stores on shared workers: few threads, and none starves or is forgotten while it is idle. */
#include <dirent.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/store/store_impl.h"
#include "tests/lib/gateio.h"
#include "tests/lib/memio.h"

#define PAGE 512

#define WAIT_UNTIL(condition)                                                                      \
    for (unsigned tries = 0; !(condition); usleep(10000))                                          \
    assert_true(++tries < 12000)

/* A store on a disk of its own. */
struct branch {
    struct pfs_io *disk, *gate;
    struct pfs_store *store;
    uint64_t pages;
};

static void open_branch(struct branch *b, struct pfs_store_config config)
{
    b->disk = memio_create();
    config.io = b->gate = gateio_create(b->disk);
    config.dir = "b";
    config.branch_id = 1;
    config.page_size = PAGE;
    config.background = true;
    config.cache_bytes = 1 << 20;
    config.segment_bytes = config.segment_bytes ? config.segment_bytes : 1 << 20;
    assert_int_equal(b->disk->ops->mkdir(b->disk, "b"), 0);
    assert_int_equal(pfs_store_create(&config), 0);
    assert_int_equal(pfs_store_open(&config, &b->store), 0);
}

static void close_branch(struct branch *b)
{
    assert_int_equal(pfs_store_close(b->store), 0);
    b->gate->ops->destroy(b->gate);
    b->disk->ops->destroy(b->disk);
}

static void write_page(struct branch *b)
{
    static const unsigned char page[PAGE] = {1};
    const struct pfs_entry entry = {.key = pfs_key(PFS_KEY_PAGE, 2, b->pages++),
                                    .kind = PFS_KIND_VALUE,
                                    .len = PAGE,
                                    .data = page};
    pfs_lsn lsn;

    assert_int_equal(pfs_store_commit(b->store, PFS_OP_WRITE, &entry, 1, &lsn), 0);
}

static unsigned count_threads(void)
{
    DIR *dir = opendir("/proc/self/task");
    unsigned n = 0;

    assert_non_null(dir);
    for (const struct dirent *e; (e = readdir(dir)) != NULL;)
        n += e->d_name[0] != '.';
    closedir(dir);
    return n;
}

static void test_store_workers__a_thousand_are_synced_by_few_threads(void **state)
{
    static struct branch all[1000];

    (void)state;
    for (unsigned i = 0; i < 1000; i++) {
        open_branch(&all[i], (struct pfs_store_config){.segment_bytes = 16384});
        write_page(&all[i]);
    }
    for (unsigned i = 0; i < 1000; i++)
        WAIT_UNTIL(pfs_store_durable(all[i].store) == pfs_store_head(all[i].store));
    assert_in_range(count_threads(), 2, 20);
    for (unsigned i = 0; i < 1000; i++)
        close_branch(&all[i]);
}

#define STUCK 10

static void test_store_workers__stuck_flushes_stop_no_other_writer(void **state)
{
    const struct pfs_store_config config = {.flush_journal_bytes = 4096};
    const unsigned limit = pfs_lane_limit(PFS_LANE_DISK);
    static struct branch stuck[STUCK], main_branch;

    (void)state;
    assert_true(limit < STUCK);
    for (unsigned i = 0; i < STUCK; i++) {
        open_branch(&stuck[i], config);
        gateio_shut(stuck[i].gate, true);
        while (stuck[i].store->n_frozen == 0)
            write_page(&stuck[i]);
        if (i < limit)
            gateio_await(stuck[i].gate, 1);
    }
    open_branch(&main_branch, config);
    while (main_branch.store->flushes < 10)
        write_page(&main_branch);
    close_branch(&main_branch);
    for (unsigned i = 0; i < STUCK; i++)
        gateio_shut(stuck[i].gate, false);
    for (unsigned i = 0; i < STUCK; i++) {
        WAIT_UNTIL(stuck[i].store->n_frozen == 0);
        close_branch(&stuck[i]);
    }
}

static void test_store_workers__an_idle_store_gives_memory_to_a_busy_one(void **state)
{
    struct pfs_index_memory index = {.max = 1 << 20};
    static struct branch idle, busy;
    struct pfs_reserve reserve;
    struct pfs_store_config config = {.index = &index, .reserve = &reserve};

    (void)state;
    pfs_reserve_init(&reserve);
    open_branch(&idle, config);
    open_branch(&busy, config);
    while (index.bytes < index.max / 4 * 3)
        write_page(&idle);
    assert_int_equal(pfs_store_sync(idle.store, PFS_LSN_MAX), 0);
    WAIT_UNTIL(idle.store->upkeep.nudges == 0); /* its task sleeps */
    assert_int_equal(idle.store->flushes, 0);
    while (index.bytes <= index.max)
        write_page(&busy);
    WAIT_UNTIL(idle.store->flushes > 0);
    close_branch(&idle);
    close_branch(&busy);
    pfs_reserve_destroy(&reserve);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_store_workers__a_thousand_are_synced_by_few_threads),
        cmocka_unit_test(test_store_workers__stuck_flushes_stop_no_other_writer),
        cmocka_unit_test(test_store_workers__an_idle_store_gives_memory_to_a_busy_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
