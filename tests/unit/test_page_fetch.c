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
#include <unistd.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/path.h"
#include "fs/serve/page_fetch.h"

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
    bool is_old; /* the pageserver knows no digests */
    unsigned calls, sent;
    uint64_t random;
};

static uint64_t below(struct fixture *x, uint64_t n)
{
    x->random = x->random * 6364136223846793005u + 1442695040888963407u;
    return (x->random >> 33) % n;
}

static int answer(struct pfs_caller *caller, uint32_t branch, const struct pfs_call *call,
                  struct pfs_reply *reply)
{
    struct fixture *x = (struct fixture *)caller;
    const bool chosen = call->to.type == PFS_PAGES_CHOSEN && !x->is_old;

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
            pfs_put64(digest, pfs_checksum(v.data, v.len));
            pfs_put32(digest + 8, v.len);
            v.data = digest;
            v.len = sizeof(digest);
        } else {
            continue;
        }
        assert_int_equal(pfs_answer_add(&reply->bytes, &v), 0);
    }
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

static void restart(struct fixture *x)
{
    const struct pfs_disk_pages_config config = {
        .dir = x->dir, .bytes = 4 << 20, .page_size = PAGE};

    stop(x);
    x->source.index = pfs_page_index_create();
    assert_int_equal(pfs_disk_pages_open(&config, &x->source.disk), 0);
    pfs_disk_pages_review(x->source.disk, PFS_SERVED_DIGESTS);
    x->calls = x->sent = 0;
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
    assert_int_equal(unlink(pfs_path("%s/objects", x->dir).s), 0);
    assert_int_equal(rmdir(x->dir), 0);
    free(x);
    return 0;
}

/* --- tests ------------------------------------------------------------------------------------ */

static void test_page_fetch__a_restart_costs_a_call_for_each_extent(void **state)
{
    struct fixture *x = *state;

    for (unsigned i = 0; i < PAGES; i++)
        check(x, i, 1);
    assert_int_equal(x->sent, PAGES);
    restart(x);
    for (unsigned i = 0; i < PAGES; i++)
        check(x, i * 37 % PAGES, 1);
    assert_int_equal(x->sent, 0);
    assert_int_equal(x->calls, PAGES / PFS_EXTENT_PAGES);
    assert_int_equal(x->source.disk->hits, PAGES);
}

static void test_page_fetch__only_changed_pages_are_sent(void **state)
{
    struct fixture *x = *state;

    check_all(x);
    change(x, 3, PAGE);
    change(x, 60, PAGE);
    change(x, 61, 0);
    x->sent = 0;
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

static void test_page_fetch__digests_last_up_to_the_floor_and_for_an_era(void **state)
{
    struct fixture *x = *state;

    check_all(x);
    x->calls = 0;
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
    const int fd = open(pfs_path("%s/objects", x->dir).s, O_RDWR | O_CLOEXEC);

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
        if (below(x, 10) == 0)
            tear(x);
        if (below(x, 20) == 0)
            restart(x);
        x->is_old = below(x, 10) == 0;
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(test_page_fetch__##name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_restart_costs_a_call_for_each_extent),
        TEST(only_changed_pages_are_sent),
        TEST(another_history_is_not_mistaken),
        TEST(digests_last_up_to_the_floor_and_for_an_era),
        TEST(an_encrypted_volume_leaves_nothing),
        TEST(whatever_happens_pages_are_right),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
