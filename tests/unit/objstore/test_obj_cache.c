/* The disk cache: what it hands out is what was put, whatever happens to its file; and it keeps
 * what is used. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "objstore/cache.h"
#include "objstore/cache_set.h"
#include "tests/lib/sparse.h"

#define MIB     ((uint64_t)1 << 20)
#define SET     (MIB + 4096)
#define AT(set) ((off_t)(set)*17 * 65536 + 61440) /* cache.c */

struct fixture {
    char dir[64], path[80];
    struct pfs_obj_cache *cache;
};

static void reopen(struct fixture *f, uint64_t sets)
{
    pfs_obj_cache_close(f->cache);
    assert_int_equal(pfs_obj_cache_open(f->dir, sets * SET, &f->cache), 0);
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    assert_non_null(f);
    strcpy(f->dir, "/tmp/pagefs-cache.XXXXXX");
    assert_non_null(mkdtemp(f->dir));
    snprintf(f->path, sizeof(f->path), "%s/objects", f->dir);
    reopen(f, 16);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    pfs_obj_cache_close(f->cache);
    (void)unlink(f->path);
    if (rmdir(f->dir))
        return -1;
    free(f);
    return 0;
}

/* --- chunks whose bytes tell which one it is -------------------------------------------------- */

static struct pfs_obj_key key_of(uint64_t n)
{
    return (struct pfs_obj_key){.a = (n + 1) * UINT64_C(0x9e3779b97f4a7c15),
                                .b = (n + 1) * UINT64_C(0xbf58476d1ce4e5b9) + 7};
}

static void fill(uint64_t n, unsigned char *data, uint32_t len)
{
    uint64_t x = n + 1;

    for (uint32_t i = 0; i < len; i++) {
        x = x * UINT64_C(6364136223846793005) + 1442695040888963407;
        data[i] = (unsigned char)(x >> 56);
    }
}

static bool put_len(struct pfs_obj_cache *cache, uint64_t n, uint32_t len)
{
    const struct pfs_obj_key key = key_of(n);
    unsigned char data[PFS_OBJ_CHUNK];

    fill(n, data, len);
    return pfs_obj_cache_put(cache, &key, data, len);
}

static bool put(struct pfs_obj_cache *cache, uint64_t n)
{
    return put_len(cache, n, PFS_OBJ_CHUNK);
}

/* Is it there? Then it has to be right. */
static bool get(struct pfs_obj_cache *cache, uint64_t n, uint32_t at, uint32_t len)
{
    const struct pfs_obj_key key = key_of(n);
    unsigned char want[PFS_OBJ_CHUNK], got[PFS_OBJ_CHUNK];

    if (!pfs_obj_cache_get(cache, &key, at, len, got))
        return false;
    fill(n, want, at + len);
    if (memcmp(want + at, got, len) != 0)
        abort(); /* also from a thread */
    return true;
}

static unsigned count(struct pfs_obj_cache *cache, uint64_t first, uint64_t end)
{
    unsigned n = 0;

    for (uint64_t i = first; i < end; i++)
        n += get(cache, i, 0, PFS_OBJ_CHUNK);
    return n;
}

/* --- what it is for --------------------------------------------------------------------------- */

static void test_obj_cache__keeps_chunks(void **state)
{
    struct fixture *f = *state;
    struct pfs_obj_cache_stats stats;

    assert_false(get(f->cache, 1, 0, 1));
    assert_true(put(f->cache, 1));
    assert_true(put_len(f->cache, 2, 5000));
    assert_true(get(f->cache, 1, 0, PFS_OBJ_CHUNK));
    assert_true(get(f->cache, 1, 4095, 2));
    assert_true(get(f->cache, 1, PFS_OBJ_CHUNK - 1, 1));
    assert_true(get(f->cache, 2, 4000, 1000));
    assert_false(get(f->cache, 2, 4000, 1001));
    assert_false(get(f->cache, 3, 0, 1));
    pfs_obj_cache_stats(f->cache, &stats);
    assert_int_equal(stats.hits, 4);
    assert_int_equal(stats.misses, 3);
    assert_int_equal(stats.errors, 0);
    assert_int_equal(stats.size_bytes, 16 * SET);
    assert_in_range(stats.used_bytes, 1, 2 * MIB);
}

static void test_obj_cache__survives_restarts(void **state)
{
    struct fixture *f = *state;

    for (unsigned i = 0; i < 50; i++)
        assert_true(put(f->cache, i));
    reopen(f, 16);
    assert_int_equal(count(f->cache, 0, 50), 50);
}

static void test_obj_cache__forgets_what_it_is_told_to(void **state)
{
    const struct pfs_obj_key key = key_of(1);
    struct fixture *f = *state;

    assert_true(put(f->cache, 1));
    assert_true(put(f->cache, 2));
    assert_int_equal(pfs_obj_cache_parts(f->cache, &key, true), 0xffff);
    pfs_obj_cache_drop(f->cache, &key);
    pfs_obj_cache_drop(f->cache, &key);
    assert_int_equal(pfs_obj_cache_parts(f->cache, &key, true), 0);
    assert_false(get(f->cache, 1, 0, 1));
    assert_true(get(f->cache, 2, 0, 1));
}

static void test_obj_cache__a_scan_pushes_out_little(void **state)
{
    enum { HOT = 100 };
    struct fixture *f = *state;

    for (unsigned i = 0; i < HOT; i++)
        assert_true(put(f->cache, i));
    for (unsigned round = 0; round < 2; round++)
        assert_true(count(f->cache, 0, HOT) >= HOT - 2);
    for (unsigned i = 1000; i < 5000; i += SPARSE) { /* 16 times what it holds */
        assert_true(put(f->cache, i));
        for (uint32_t at = 0; at < PFS_OBJ_CHUNK; at += 16384) /* as layers are read: by blocks */
            get(f->cache, i, at, 16384);
    }
    assert_true(count(f->cache, 0, HOT) >= HOT - 5);
}

/* What was hot once makes place for what is hot now. */
static void test_obj_cache__follows_what_is_used(void **state)
{
    enum { HOT = 150 };
    struct fixture *f = *state;

    for (unsigned round = 0; round < 20; round++)
        for (unsigned i = 0; i < HOT; i++)
            if (!get(f->cache, i, 0, 1))
                put(f->cache, i);
    for (unsigned round = 0; round < 20; round++)
        for (unsigned i = 1000; i < 1000 + HOT; i++)
            if (!get(f->cache, i, 0, 1))
                put(f->cache, i);
    assert_true(count(f->cache, 1000, 1000 + HOT) >= HOT - 5);
}

static void test_obj_cache__another_size(void **state)
{
    struct fixture *f = *state;
    struct pfs_obj_cache *second;
    struct pfs_obj_cache_stats stats;
    struct stat st;

    for (unsigned i = 0; i < 100; i++)
        assert_true(put(f->cache, i));
    assert_int_equal(pfs_obj_cache_open(f->dir, 99 * SET, &second), 0);
    pfs_obj_cache_stats(second, &stats);
    assert_int_equal(stats.size_bytes, 16 * SET); /* the first is using it */
    assert_int_equal(count(second, 0, 100), 100);
    pfs_obj_cache_close(second);
    reopen(f, 20);
    pfs_obj_cache_stats(f->cache, &stats);
    assert_int_equal(stats.size_bytes, 20 * SET);
    assert_in_range(count(f->cache, 0, 100), 60, 99);
    reopen(f, 16);
    assert_in_range(count(f->cache, 0, 100), 60, 100);
    reopen(f, 1);
    assert_in_range(count(f->cache, 0, 100), 1, 16);
    assert_int_equal(stat(f->path, &st), 0);
    assert_int_equal(st.st_size, 17 * 65536);
}

/* Its layout is another: it begins anew. */
static void test_obj_cache__another_version(void **state)
{
    struct fixture *f = *state;
    int fd = open(f->path, O_RDWR);

    assert_true(fd >= 0 && put(f->cache, 1));
    assert_int_equal(pwrite(fd, "1", 1, 7), 1);
    close(fd);
    reopen(f, 16);
    assert_int_equal(count(f->cache, 0, 2), 0);
    assert_true(put(f->cache, 1));
    assert_int_equal(count(f->cache, 0, 2), 1);
}

/* --- what may happen to it -------------------------------------------------------------------- */

static void test_obj_cache__flipped_bytes_are_a_miss(void **state)
{
    struct fixture *f = *state;
    int fd = open(f->path, O_RDWR);
    struct stat st;

    assert_true(fd >= 0);
    for (unsigned i = 0; i < 100; i++)
        assert_true(put(f->cache, i));
    assert_int_equal(fstat(fd, &st), 0);
    for (off_t off = AT(0) + 1234; off < st.st_size; off += 3 * 4096) {
        unsigned char byte;

        assert_int_equal(pread(fd, &byte, 1, off), 1);
        byte ^= 1;
        assert_int_equal(pwrite(fd, &byte, 1, off), 1);
    }
    assert_int_equal(count(f->cache, 0, 100), 0);
    for (unsigned i = 0; i < 100; i++)
        assert_true(put(f->cache, i));
    assert_int_equal(count(f->cache, 0, 100), 100);
    close(fd);
}

/* Entries of any bytes, which still have the keys. */
static void test_obj_cache__entries_may_be_anything(void **state)
{
    struct fixture *f = *state;
    int fd = open(f->path, O_RDWR);

    assert_true(fd >= 0);
    srandom(1);
    for (unsigned round = 0; round < 50; round++) {
        for (unsigned i = 0; i < 50; i++)
            put(f->cache, i);
        for (unsigned set = 0; set < 16; set++)
            for (unsigned i = 0; i < 100; i++) {
                const unsigned char byte = (unsigned char)random();
                const off_t off = random() % (off_t)sizeof(struct pfs_cache_set);

                assert_int_equal(pwrite(fd, &byte, 1, AT(set) + off), 1);
            }
        count(f->cache, 0, 50);
    }
    close(fd);
}

static void test_obj_cache__cut_off_in_use(void **state)
{
    struct fixture *f = *state;

    for (off_t size = 0; size < (off_t)(16 * SET); size = size * 3 + 4000) {
        for (unsigned i = 0; i < 100; i++)
            assert_true(put(f->cache, i));
        assert_int_equal(truncate(f->path, size), 0);
        assert_in_range(count(f->cache, 0, 100), 0, 99);
    }
    assert_int_equal(truncate(f->path, 0), 0);
    reopen(f, 16);
    assert_true(put(f->cache, 1));
    assert_true(get(f->cache, 1, 0, 1));
}

static void test_obj_cache__removed_in_use(void **state)
{
    struct fixture *f = *state;
    struct pfs_obj_cache_stats stats;

    assert_true(put(f->cache, 1));
    assert_int_equal(unlink(f->path), 0);
    assert_false(put(f->cache, 2));
    assert_false(put(f->cache, 3));
    get(f->cache, 1, 0, 1);
    pfs_obj_cache_stats(f->cache, &stats);
    assert_int_equal(stats.used_bytes, 0); /* what nobody can find takes no space */
    reopen(f, 16);
    assert_true(put(f->cache, 1));
}

static void test_obj_cache__that_cannot_be_written(void **state)
{
    const struct pfs_obj_key key = key_of(1);
    struct fixture *f = *state;
    const uid_t uid = geteuid();

    assert_true(put(f->cache, 1));
    assert_true(put(f->cache, 2));
    assert_int_equal(chmod(f->path, 0444), 0);
    assert_int_equal(chmod(f->dir, 0555), 0);
    if (uid == 0)
        assert_int_equal(seteuid(65534), 0); /* root may write everywhere */
    reopen(f, 20);
    assert_int_equal(seteuid(uid), 0);
    assert_int_equal(chmod(f->dir, 0700), 0);
    assert_true(get(f->cache, 1, 0, PFS_OBJ_CHUNK));
    assert_false(put(f->cache, 3));
    pfs_obj_cache_drop(f->cache, &key); /* it can't; so nothing is believed any more */
    assert_int_equal(count(f->cache, 1, 3), 0);
}

/* A limit to the file's size is what can be had of a full disk without being root. */
static void test_obj_cache__on_a_full_disk(void **state)
{
    struct rlimit old, small = {.rlim_cur = 5 * MIB};
    struct fixture *f = *state;
    struct pfs_obj_cache_stats stats;

    signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &old), 0);
    for (unsigned i = 0; i < 50; i++)
        assert_true(put(f->cache, i));
    small.rlim_max = old.rlim_max;
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &small), 0);
    for (unsigned i = 50; i < 1000; i++) {
        put(f->cache, i);
        get(f->cache, i, 0, PFS_OBJ_CHUNK);
    }
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &old), 0);
    pfs_obj_cache_stats(f->cache, &stats);
    assert_true(stats.errors > 0);
    assert_true(count(f->cache, 0, 1000) > 20); /* it goes on in the space that it has */
    assert_true(stats.used_bytes < 10 * MIB);
}

static void test_obj_cache__opening(void **state)
{
    struct fixture *f = *state;
    struct pfs_obj_cache *cache;
    char dir[100];
    int fd;

    assert_int_equal(pfs_obj_cache_open("/none/such", MIB, &cache), PFS_ENOENT);
    assert_int_equal(pfs_obj_cache_open("/dev/null", MIB, &cache), PFS_ENOTDIR);
    snprintf(dir, sizeof(dir), "%s/new", f->dir);
    assert_int_equal(pfs_obj_cache_open(dir, 0, &cache), 0);
    pfs_obj_cache_close(cache);
    strcat(dir, "/objects");
    fd = open(dir, O_RDWR | O_TRUNC);
    assert_int_equal(write(fd, "somebody's own", 14), 14);
    close(fd);
    *strrchr(dir, '/') = '\0';
    assert_int_equal(pfs_obj_cache_open(dir, 0, &cache), PFS_EINVAL);
    strcat(dir, "/objects");
    assert_int_equal(unlink(dir), 0);
    *strrchr(dir, '/') = '\0';
    assert_int_equal(rmdir(dir), 0);
}

/* --- at once ---------------------------------------------------------------------------------- */

struct user {
    struct pfs_obj_cache *cache;
    unsigned seed;
    unsigned hits;
};

static void *use(void *ctx)
{
    struct user *u = ctx;

    for (unsigned i = 0; i < 3000 / SPARSE; i++) {
        const uint64_t n = (unsigned)rand_r(&u->seed) % 60;
        const struct pfs_obj_key key = key_of(n);

        if (get(u->cache, n, 0, PFS_OBJ_CHUNK))
            u->hits++;
        else
            put(u->cache, n);
        if (i % 100 == 0)
            pfs_obj_cache_drop(u->cache, &key);
    }
    return NULL;
}

/* Two that know nothing of each other, as those of two processes, and threads in both. */
static void test_obj_cache__used_by_many(void **state)
{
    struct fixture *f = *state;
    struct pfs_obj_cache *second;
    struct user users[4];
    pthread_t threads[4];
    unsigned hits = 0;

    reopen(f, 2);
    assert_int_equal(pfs_obj_cache_open(f->dir, 2 * SET, &second), 0);
    for (unsigned i = 0; i < 4; i++) {
        users[i] = (struct user){.cache = i % 2 ? second : f->cache, .seed = i};
        assert_int_equal(pthread_create(&threads[i], NULL, use, &users[i]), 0);
    }
    for (unsigned i = 0; i < 4; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
        hits += users[i].hits;
    }
    assert_true(hits > 1000 / SPARSE);
    pfs_obj_cache_close(second);
}

static void test_obj_cache__leaves_free_what_the_environment_asks_for(void **state)
{
    struct fixture *f = *state;

    assert_true(put(f->cache, 0));
    assert_int_equal(setenv("PAGEFS_CACHE_KEEP_FREE", "100", 1), 0);
    for (uint64_t n = 1; n < 32; n++)
        (void)put(f->cache, n);
    assert_int_equal(count(f->cache, 0, 32), 1);
    assert_int_equal(setenv("PAGEFS_CACHE_KEEP_FREE", "1", 1), 0);
    for (uint64_t n = 32; n < 64; n++)
        (void)put(f->cache, n);
    assert_int_equal(count(f->cache, 32, 64), 32);
    assert_int_equal(unsetenv("PAGEFS_CACHE_KEEP_FREE"), 0);
}

#define TEST(f) cmocka_unit_test_setup_teardown(test_obj_cache__##f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(keeps_chunks),
        TEST(survives_restarts),
        TEST(forgets_what_it_is_told_to),
        TEST(a_scan_pushes_out_little),
        TEST(follows_what_is_used),
        TEST(another_size),
        TEST(another_version),
        TEST(flipped_bytes_are_a_miss),
        TEST(entries_may_be_anything),
        TEST(cut_off_in_use),
        TEST(removed_in_use),
        TEST(that_cannot_be_written),
        TEST(on_a_full_disk),
        TEST(leaves_free_what_the_environment_asks_for),
        TEST(opening),
        TEST(used_by_many),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
