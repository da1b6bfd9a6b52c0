/* Pages from the disk cache are those of the pageserver, whatever the cache holds. The pageserver
 * is a model that counts what it sends. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/path.h"
#include "fs/serve/copy_queue.h"
#include "fs/serve/page_fetch.h"
#include "tests/lib/skip.h"

#define PAGE  8192
#define PAGES 128
#define INO   7

struct fixture {
    struct pfs_caller caller; /* first */
    struct pfs_page_source source;
    struct pfs_page_query query;
    char dir[64];
    struct pfs_version pages[PAGES];
    unsigned char bytes[PAGES][PAGE];
    unsigned calls, sent, digests;
    uint64_t random;
};

static pthread_mutex_t disk_stalls = PTHREAD_MUTEX_INITIALIZER; /* while it is held */

ssize_t pwrite(int fd, const void *data, size_t len, off_t off)
{
    pthread_mutex_lock(&disk_stalls);
    pthread_mutex_unlock(&disk_stalls);
    return syscall(SYS_pwrite64, fd, data, len, off);
}

static uint64_t below(struct fixture *x, uint64_t n)
{
    x->random = x->random * 6364136223846793005u + 1442695040888963407u;
    return (x->random >> 33) % n;
}

static int answer(struct pfs_caller *caller, uint32_t branch, const struct pfs_call *call,
                  struct pfs_reply *reply)
{
    struct fixture *x = (struct fixture *)caller;
    struct pfs_page_mac mac = {.key = call->lsn_from};
    const bool chosen = call->to.type == PFS_PAGES_CHOSEN;

    assert_int_equal(branch, x->query.branch);
    x->calls++;
    pfs_buf_init(&reply->bytes, 1 << 20);
    assert_int_equal(pfs_answer_begin(&reply->bytes), 0);
    for (uint32_t i = 0; i < call->count; i++) {
        struct pfs_version v = x->pages[call->from.b + i];
        unsigned char digest[PFS_DIGEST_BYTES];

        if (!chosen || call->to.a >> i & 1) {
            x->sent += v.len > 0;
        } else if (call->to.b >> i & 1) {
            x->digests++;
            pfs_put32(digest, v.len);
            assert_int_equal(pfs_page_mac_sum(&mac, v.data, v.len, digest + 4), 0);
            v.data = digest;
            v.len = sizeof(digest);
        } else {
            continue;
        }
        assert_int_equal(pfs_answer_add(&reply->bytes, &v), 0);
    }
    pfs_page_mac_release(&mac);
    if (chosen)
        pfs_answer_more(&reply->bytes);
    return pfs_answer_read(reply->bytes.data, reply->bytes.len, &reply->answer);
}

/* Another machine writes a page. */
static void change(struct fixture *x, unsigned block, uint32_t len)
{
    for (uint32_t i = 0; i < len; i += 64)
        x->bytes[block][i] = (unsigned char)below(x, 256);
    x->query.floor = ++x->query.lsn;
    x->pages[block] = (struct pfs_version){pfs_key(PFS_KEY_PAGE, INO, block),
                                           x->query.lsn,
                                           len ? PFS_KIND_VALUE : PFS_KIND_ZERO,
                                           0,
                                           len,
                                           x->bytes[block]};
}

static void stop(struct fixture *x)
{
    pfs_disk_pages_close(x->source.disk);
    pfs_page_index_destroy(x->source.index);
}

static int open_disk(struct fixture *x)
{
    const struct pfs_disk_pages_config config = {
        .dir = x->dir, .bytes = 4 << 20, .page_size = PAGE};

    pfs_disk_pages_close(x->source.disk);
    x->source.disk = NULL;
    return pfs_disk_pages_open(&config, &x->source.disk);
}

/* Let the queued writes reach the file. */
static void settle(struct fixture *x)
{
    assert_int_equal(open_disk(x), 0);
    pfs_disk_pages_review(x->source.disk, PFS_SERVED_DIGESTS);
    x->calls = x->sent = x->digests = 0;
}

static void restart(struct fixture *x)
{
    pfs_page_index_destroy(x->source.index);
    x->source.index = pfs_page_index_create();
    x->source.mac_key++;
    settle(x);
}

static void check(struct fixture *x, unsigned first, unsigned n)
{
    const struct pfs_key key = pfs_key(PFS_KEY_PAGE, INO, first);
    struct pfs_version got[PFS_EXTENT_PAGES];
    struct pfs_page_memory memory = {0};

    assert_int_equal(pfs_page_fetch(&x->source, &x->query, &key, n, got, &memory), 0);
    for (unsigned i = 0; i < n; i++) {
        const struct pfs_version *v = &x->pages[first + i];

        assert_int_equal(got[i].key.b, first + i);
        assert_int_equal(got[i].lsn, v->lsn);
        assert_int_equal(got[i].kind, v->kind);
        assert_int_equal(got[i].len, v->len);
        assert_true(v->len == 0 || memcmp(got[i].data, v->data, v->len) == 0);
    }
    pfs_page_memory_release(&memory);
}

static void check_all(struct fixture *x)
{
    for (unsigned first = 0; first < PAGES; first += PFS_EXTENT_PAGES)
        check(x, first, PFS_EXTENT_PAGES);
}

static int setup(void **state)
{
    struct fixture *x = calloc(1, sizeof(*x));

    x->caller.call = answer;
    x->source = (struct pfs_page_source){.caller = &x->caller, .most = PFS_EXTENT_PAGES};
    x->query.branch = 1;
    strcpy(x->dir, "/dev/shm/pagefs-test.XXXXXX"); /* the cache leaves a full disk alone */
    assert_non_null(mkdtemp(x->dir));
    for (unsigned i = 0; i < PAGES; i++)
        change(x, i, i % 2 ? PAGE : 104);
    restart(x);
    *state = x;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *x = *state;

    stop(x);
    assert_int_equal(unlink(pfs_path("%s/served/objects", x->dir).s), 0);
    assert_int_equal(rmdir(pfs_path("%s/served", x->dir).s), 0);
    assert_int_equal(rmdir(x->dir), 0);
    free(x);
    return 0;
}

/* --- tests ------------------------------------------------------------------------------------ */

static void test_page_fetch__a_restart_costs_five_calls_for_each_extent(void **state)
{
    struct fixture *x = *state;

    for (unsigned i = 0; i < PAGES; i++)
        check(x, i, 1);
    assert_int_equal(x->sent, PAGES);
    restart(x);
    for (unsigned i = 0; i < PAGES; i++)
        check(x, i * 37 % PAGES, 1);
    assert_int_equal(x->sent, 0);
    assert_int_equal(x->calls, 5 * PAGES / PFS_EXTENT_PAGES);
    assert_int_equal(x->digests, PAGES);
    assert_int_equal(x->source.disk->hits, PAGES);
}

/* As for a reader that follows a branch, or a database that is much larger than the index. */
static void test_page_fetch__a_lone_read_costs_the_pageserver_one_page(void **state)
{
    struct fixture *x = *state;

    check_all(x);
    settle(x);
    for (unsigned i = 0; i < PAGES; i++) {
        x->query.floor = ++x->query.lsn;
        check(x, i * 37 % PAGES, 1);
    }
    assert_int_equal(x->digests + x->sent, PAGES);
}

/* This machine writes a page to a branch, and drops its memtable. The copy stays as it was. */
static void write_and_retire(struct fixture *x, uint32_t branch, unsigned block)
{
    const struct pfs_entry entry = {.key = x->pages[block].key, .kind = PFS_KIND_VALUE};
    struct pfs_memtable *mt;

    assert_int_equal(pfs_memtable_create(x->query.lsn, NULL, &mt), 0);
    assert_int_equal(pfs_memtable_reserve(mt, pfs_memtable_space_for(&entry, 1)), 0);
    change(x, block, PAGE);
    pfs_memtable_insert(mt, &entry, x->query.lsn);
    pfs_page_index_advance(x->source.index, branch, mt, x->query.lsn);
    pfs_memtable_destroy(mt);
}

static void test_page_fetch__digests_outlive_memtables_without_their_pages(void **state)
{
    struct fixture *x = *state;

    check_all(x);
    settle(x);
    write_and_retire(x, 1, PFS_EXTENT_PAGES - 1);
    write_and_retire(x, 1, PFS_EXTENT_PAGES);
    write_and_retire(x, 1, 5);
    check_all(x);
    assert_int_equal(x->digests, 3);
}

static void test_page_fetch__a_memtable_says_nothing_about_other_writers(void **state)
{
    struct fixture *x = *state;

    check_all(x);
    settle(x);
    change(x, 9, PAGE);
    write_and_retire(x, 1, 5);
    check_all(x);
    settle(x);
    write_and_retire(x, 2, 5);
    check_all(x);
    assert_int_equal(x->digests, PAGES);
}

static void test_page_fetch__only_changed_pages_are_sent(void **state)
{
    struct fixture *x = *state;

    check_all(x);
    change(x, 3, PAGE);
    change(x, 60, PAGE);
    change(x, 61, 0);
    settle(x);
    check_all(x);
    assert_int_equal(x->sent, 2);
}

/* As in a clone, which has the same uuid, ids and LSNs. */
static void test_page_fetch__another_history_is_not_mistaken(void **state)
{
    struct fixture *x = *state;

    check_all(x);
    x->bytes[9][PAGE - 1] ^= 1;
    restart(x);
    check_all(x);
    assert_int_equal(x->sent, 1);
}

/* Where a word begins like XXH3's own constant, the rest of it is only added to the checksum. */
static void test_page_fetch__a_page_with_the_same_xxh3_is_not_mistaken(void **state)
{
    struct fixture *x = *state;
    unsigned char *page = x->bytes[9];
    uint64_t old;

    pfs_put64(page, UINT64_C(0x1396cfeb8));
    pfs_put64(page + 64, 0x2c81017c);
    old = pfs_checksum(page, PAGE);
    check_all(x);
    change(x, 9, 0);
    x->pages[9].kind = PFS_KIND_VALUE;
    x->pages[9].len = PAGE;
    page[4] = 0;
    page[68] = 1;
    assert_true(pfs_checksum(page, PAGE) == old);
    settle(x);
    check_all(x);
    assert_int_equal(x->sent, 1);
}

static void test_page_fetch__no_read_waits_for_a_write(void **state)
{
    struct fixture *x = *state;
    struct pfs_page_copies *copies;

    check_all(x);
    restart(x);
    copies = &x->source.disk->base;
    pthread_mutex_lock(&disk_stalls);
    check_all(x);
    assert_int_equal(x->sent, 0);
    for (unsigned i = 0; i < PFS_COPY_QUEUE_BYTES / (PAGES * PAGE) + 2; i++) {
        x->query.branch++;
        check_all(x);
    }
    assert_true(copies->is_busy(copies));
    pthread_mutex_unlock(&disk_stalls);
}

static void test_page_fetch__other_users_get_no_pages(void **state)
{
    struct fixture *x = *state;
    const struct pfs_path file = pfs_path("%s/served/objects", x->dir);
    const struct pfs_path served = pfs_path("%s/served", x->dir),
                          moved = pfs_path("%s/moved", x->dir);

    assert_int_equal(chmod(file.s, 0644), 0);
    assert_int_equal(open_disk(x), PFS_EACCES);
    assert_int_equal(chmod(file.s, 0600), 0);
    if (geteuid() != 0 || chown(file.s, 1234, 0))
        skip_for_lack_of("root");
    assert_int_equal(open_disk(x), PFS_EACCES);
    assert_int_equal(chown(file.s, 0, 0), 0);
    assert_false(rename(served.s, moved.s) || symlink("moved", served.s));
    assert_int_equal(open_disk(x), 0);
    assert_int_equal(lchown(served.s, 1234, 0), 0);
    assert_int_equal(open_disk(x), PFS_EACCES);
    assert_false(unlink(served.s) || rename(moved.s, served.s));
}

static void test_page_fetch__digests_last_up_to_the_floor_and_for_an_era(void **state)
{
    struct fixture *x = *state;

    check_all(x);
    settle(x);
    x->query.lsn += 100;
    check_all(x);
    assert_int_equal(x->calls, 0);
    x->pages[5] = (struct pfs_version){.key = x->pages[5].key, .kind = PFS_KIND_DELETE};
    x->query.era++;
    check_all(x);
}

static void test_page_fetch__an_encrypted_volume_leaves_nothing(void **state)
{
    struct fixture *x = *state;

    pfs_disk_pages_review(x->source.disk, PFS_SERVED_DIGESTS | PFS_SERVED_ENCRYPTED);
    check_all(x);
    restart(x);
    check_all(x);
    assert_int_equal(x->sent, PAGES);
}

/* What a power cut may leave: some blocks of the file are older, or garbage, or it is shorter. */
static void tear(struct fixture *x)
{
    static unsigned char older[16][4096];
    static off_t older_at[16];
    const int fd = open(pfs_path("%s/served/objects", x->dir).s, O_RDWR | O_CLOEXEC);

    for (unsigned i = 0; i < 16; i++) {
        older[i][below(x, 4096)] ^= below(x, 4) == 0;
        if (older_at[i])
            assert_int_equal(pwrite(fd, older[i], 4096, older_at[i]), 4096);
        older_at[i] = lseek(fd, (off_t)(1 + below(x, 800)) * 4096, SEEK_DATA);
        if (older_at[i] < 0 || pread(fd, older[i], 4096, older_at[i]) != 4096)
            older_at[i] = 0;
    }
    if (below(x, 8) == 0)
        assert_int_equal(ftruncate(fd, (off_t)below(x, 3 << 20)), 0);
    close(fd);
}

static void test_page_fetch__whatever_happens_pages_are_right(void **state)
{
    struct fixture *x = *state;

    for (unsigned round = 0; round < 1000; round++) {
        const unsigned first = (unsigned)below(x, PAGES);

        check(x, first, 1 + (unsigned)below(x, PFS_EXTENT_PAGES - first % PFS_EXTENT_PAGES));
        if (below(x, 3) == 0)
            change(x, (unsigned)below(x, PAGES), (uint32_t)below(x, 3) * PAGE / 2);
        if (below(x, 3) == 0)
            write_and_retire(x, 1, (unsigned)below(x, PAGES));
        if (below(x, 10) == 0)
            tear(x);
        if (below(x, 20) == 0)
            restart(x);
    }
}

static void test_page_fetch__large_files_keep_each_others_digests(void **state)
{
    struct fixture *x = *state;
    const unsigned files = 3, extents = 2000; /* three quarters of the index */
    struct pfs_page_digest digest = {.lsn = 1, .newest_at = x->query.lsn};

    for (unsigned i = 0; i < 2 * files * extents; i++) {
        const struct pfs_key key =
            pfs_key(PFS_KEY_PAGE, i / extents % files, (uint64_t)(i % extents) * PFS_EXTENT_PAGES);

        if (i < files * extents)
            pfs_page_index_put(x->source.index, &x->query, &key, 1, &digest);
        else
            assert_int_equal(pfs_page_index_get(x->source.index, &x->query, &key, 1, &digest), 1);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(test_page_fetch__##name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_restart_costs_five_calls_for_each_extent),
        TEST(a_lone_read_costs_the_pageserver_one_page),
        TEST(digests_outlive_memtables_without_their_pages),
        TEST(a_memtable_says_nothing_about_other_writers),
        TEST(only_changed_pages_are_sent),
        TEST(another_history_is_not_mistaken),
        TEST(a_page_with_the_same_xxh3_is_not_mistaken),
        TEST(no_read_waits_for_a_write),
        TEST(other_users_get_no_pages),
        TEST(digests_last_up_to_the_floor_and_for_an_era),
        TEST(an_encrypted_volume_leaves_nothing),
        TEST(large_files_keep_each_others_digests),
        TEST(whatever_happens_pages_are_right),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
