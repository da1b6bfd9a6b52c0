/* For the tests of objio.h: a store with one object, "layers/a", whose requests are recorded.
 * Include it after cmocka.h. */
#ifndef PFS_TESTS_UNIT_OBJSTORE_OBJ_IO_FIXTURE_H
#define PFS_TESTS_UNIT_OBJSTORE_OBJ_IO_FIXTURE_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "objstore/objio.h"
#include "tests/lib/spystore.h"

#define CHUNK   ((uint64_t)PFS_OBJ_CHUNK)
#define OBJECT  (40 * CHUNK + 1000)
#define REGION  PFS_FETCH_REGION_BYTES
#define WAIT_NS (60 * PFS_NS_PER_S)

struct fixture {
    char dir[64];
    struct spystore spy;
    struct pfs_obj_cache *cache;
    struct pfs_io *io;
    unsigned char *bytes;
};

static inline void reopen(struct fixture *f, bool cached)
{
    char dir[80];

    if (f->io)
        f->io->ops->destroy(f->io);
    pfs_obj_cache_close(f->cache);
    f->cache = NULL;
    snprintf(dir, sizeof(dir), "%s/cache", f->dir);
    if (cached)
        assert_int_equal(pfs_obj_cache_open(dir, 64 << 20, &f->cache), 0);
    assert_int_equal(pfs_obj_io_create(&f->spy.store, f->cache, &f->io), 0);
    f->spy.n = f->spy.heads = 0;
}

static inline int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));
    uint64_t x = 1;

    assert_non_null(f);
    strcpy(f->dir, "/tmp/pagefs-objio.XXXXXX");
    assert_non_null(mkdtemp(f->dir));
    assert_int_equal(pfs_objstore_open(f->dir, NULL, &f->spy.inner), 0);
    spystore_init(&f->spy);
    f->bytes = malloc(OBJECT);
    assert_non_null(f->bytes);
    for (uint64_t i = 0; i < OBJECT; i++) {
        x = x * UINT64_C(6364136223846793005) + 1442695040888963407;
        f->bytes[i] = (unsigned char)(x >> 56);
    }
    assert_int_equal(
        pfs_obj_put(f->spy.inner, NULL, "layers/a", f->bytes, OBJECT, PFS_OBJ_ALWAYS, NULL, NULL),
        0);
    reopen(f, true);
    *state = f;
    return 0;
}

static inline int teardown(void **state)
{
    struct fixture *f = *state;
    char command[100];

    f->io->ops->destroy(f->io);
    pfs_obj_cache_close(f->cache);
    pfs_objstore_close(f->spy.inner);
    spystore_release(&f->spy);
    pthread_mutex_destroy(&f->spy.mu);
    snprintf(command, sizeof(command), "rm -rf %s", f->dir);
    if (system(command))
        return -1;
    free(f->bytes);
    free(f);
    return 0;
}

static inline struct pfs_file *open_file(struct fixture *f, const char *name)
{
    struct pfs_file *file;

    assert_int_equal(f->io->ops->open(f->io, name, PFS_IO_RDONLY, &file), 0);
    return file;
}

static inline void reads(struct fixture *f, struct pfs_file *file, uint64_t off, size_t len)
{
    unsigned char *got = malloc(len + 1);

    assert_non_null(got);
    got[len] = 42;
    assert_int_equal(file->ops->pread(file, got, len, off), 0);
    if (len)
        assert_memory_equal(got, f->bytes + off, len);
    assert_int_equal(got[len], 42);
    free(got);
}

static inline void asked(struct fixture *f, unsigned i, uint64_t first, uint64_t chunks)
{
    assert_true(i < f->spy.n);
    assert_int_equal(f->spy.off[i], first * CHUNK);
    assert_int_equal(f->spy.len[i], chunks * CHUNK);
}

/* Until so many requests are waiting. */
static inline void wait_for(struct fixture *f, unsigned n)
{
    const uint64_t until = pfs_mono_ns() + WAIT_NS;
    unsigned waiting = 0;

    while (waiting < n && pfs_mono_ns() < until) {
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
        pthread_mutex_lock(&f->spy.mu);
        waiting = f->spy.waiting;
        pthread_mutex_unlock(&f->spy.mu);
    }
    assert_true(waiting >= n);
}

#endif
