/* The encrypting store, over a directory: what is put is what is got, as of any store. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "objstore/probe.h"
#include "tests/lib/cryptdir.h"

static void test_objstore_crypt__round_trips(void **state)
{
    static const size_t sizes[] = {0,         1,         BLOCK - 1,     BLOCK,
                                   BLOCK + 1, 2 * BLOCK, 3 * BLOCK - 1, MIB};
    struct cryptdir *f = *state;
    struct pfs_obj_info info;
    struct pfs_buf sealed;

    for (unsigned i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        const size_t size = sizes[i];
        uint64_t plain;

        assert_int_equal(
            pfs_obj_put(f->store, NULL, "a/b", f->data, size, PFS_OBJ_ALWAYS, NULL, &info), 0);
        assert_int_equal(info.size_bytes, size);
        cryptdir_range_is(f, "a/b", size, 0, UINT64_MAX);
        cryptdir_range_is(f, "a/b", size, 0, size);
        assert_int_equal(pfs_obj_head(f->store, NULL, "a/b", &info), 0);
        assert_int_equal(info.size_bytes, size);
        cryptdir_get(f->inner, "a/b", &sealed);
        assert_int_equal(sealed.len, pfs_crypt_stored_size(size));
        assert_int_equal(pfs_crypt_plain_size(sealed.len, &plain), 0);
        assert_int_equal(plain, size);
        if (size >= 16)
            assert_null(memmem(sealed.data, sealed.len, f->data, 16));
        pfs_buf_release(&sealed);
    }
}

static void test_objstore_crypt__ranges(void **state)
{
    static const size_t sizes[] = {0, 1, 100, BLOCK, BLOCK + 1, 3 * BLOCK, 3 * BLOCK + 500};
    static const uint64_t offs[] = {0,         1,         99,         BLOCK - 1,
                                    BLOCK,     BLOCK + 1, 2 * BLOCK,  3 * BLOCK - 1,
                                    3 * BLOCK, 1 << 30,   1ull << 48, UINT64_MAX};
    static const uint64_t lens[] = {0,         1,         2,          BLOCK - 1, BLOCK,
                                    BLOCK + 1, 2 * BLOCK, 1ull << 50, UINT64_MAX};
    struct cryptdir *f = *state;

    for (unsigned s = 0; s < sizeof(sizes) / sizeof(sizes[0]); s++) {
        cryptdir_put(f->store, "x", f->data, sizes[s]);
        for (unsigned o = 0; o < sizeof(offs) / sizeof(offs[0]); o++)
            for (unsigned l = 0; l < sizeof(lens) / sizeof(lens[0]); l++)
                cryptdir_range_is(f, "x", sizes[s], offs[o], lens[l]);
    }
}

/* Only so much of the object as may be handed out is got. */
static void test_objstore_crypt__bounds(void **state)
{
    struct cryptdir *f = *state;
    struct pfs_obj_stats before, after;
    struct pfs_buf out;

    cryptdir_put(f->store, "x", f->data, MIB);
    pfs_buf_init(&out, 1000);
    assert_int_equal(pfs_obj_get(f->store, NULL, "x", 0, UINT64_MAX, &out, NULL), PFS_ENOMEM);
    assert_int_equal(pfs_obj_get(f->store, NULL, "x", MIB - 1001, UINT64_MAX, &out, NULL),
                     PFS_ENOMEM);
    assert_int_equal(pfs_obj_get(f->store, NULL, "x", 5, 1001, &out, NULL), PFS_ENOMEM);
    assert_int_equal(out.len, 0);
    pfs_obj_stats(f->store, &before);
    assert_int_equal(pfs_obj_get(f->store, NULL, "x", BLOCK + 5, 1000, &out, NULL), 0);
    pfs_obj_stats(f->store, &after);
    assert_int_equal(after.received_bytes - before.received_bytes, FRAME);
    assert_int_equal(pfs_obj_get(f->store, NULL, "none", 0, 1, &out, NULL), PFS_ENOENT);
    pfs_buf_release(&out);
}

static void test_objstore_crypt__sizes(void **state)
{
    const uint64_t most = pfs_crypt_stored_size(PFS_CRYPT_PLAIN_MAX);
    uint64_t plain;

    (void)state;
    for (uint64_t stored = 0; stored < 3 * FRAME; stored++) {
        const bool can =
            stored >= PFS_CRYPT_OVERHEAD &&
            (stored <= FRAME || stored % FRAME > PFS_CRYPT_OVERHEAD || stored % FRAME == 0);

        assert_int_equal(pfs_crypt_plain_size(stored, &plain), can ? 0 : PFS_ECORRUPT);
        if (can)
            assert_int_equal(pfs_crypt_stored_size(plain), stored);
    }
    assert_int_equal(pfs_crypt_plain_size(most, &plain), 0);
    assert_int_equal(plain, PFS_CRYPT_PLAIN_MAX);
    assert_int_equal(pfs_crypt_plain_size(most + FRAME, &plain), PFS_ECORRUPT);
    assert_int_equal(pfs_crypt_plain_size(UINT64_MAX, &plain), PFS_ECORRUPT);
}

/* --- as a store ------------------------------------------------------------------------------- */

static int put_if(struct cryptdir *f, const char *text, enum pfs_obj_if cond, const char *etag,
                  struct pfs_obj_info *info)
{
    return pfs_obj_put(f->store, NULL, "x", text, strlen(text), cond, etag, info);
}

static void test_objstore_crypt__conditions(void **state)
{
    struct cryptdir *f = *state;
    struct pfs_obj_info a, b;

    assert_int_equal(put_if(f, "one", PFS_OBJ_IF_ABSENT, NULL, &a), 0);
    assert_int_equal(put_if(f, "two", PFS_OBJ_IF_ABSENT, NULL, &b), PFS_EEXIST);
    assert_int_equal(put_if(f, "one", PFS_OBJ_IF_ABSENT, NULL, &b), 0); /* the same bytes */
    assert_string_equal(a.etag, b.etag);
    assert_int_equal(b.size_bytes, 3);
    assert_int_equal(put_if(f, "two", PFS_OBJ_IF_MATCH, "other", &b), PFS_ECHANGED);
    assert_int_equal(put_if(f, "two", PFS_OBJ_IF_MATCH, a.etag, &b), 0);
    assert_string_not_equal(a.etag, b.etag);
    assert_int_equal(put_if(f, "two", PFS_OBJ_IF_MATCH, a.etag, &b), 0); /* it is there */
    assert_int_equal(put_if(f, "three", PFS_OBJ_IF_MATCH, a.etag, &b), PFS_ECHANGED);
    assert_int_equal(pfs_obj_head(f->store, NULL, "x", &a), 0);
    assert_int_equal(put_if(f, "three", PFS_OBJ_IF_MATCH, a.etag, &b), 0);
    assert_int_equal(pfs_obj_head(f->store, NULL, "x", &a), 0);
    assert_string_equal(a.etag, b.etag);
    assert_int_equal(a.size_bytes, 5);
}

static int add(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    char *all = ctx;

    sprintf(all + strlen(all), "%s=%llu ", name, (unsigned long long)info->size_bytes);
    return 0;
}

static void test_objstore_crypt__lists(void **state)
{
    static const char *const names[] = {"a", "foreign"};
    struct cryptdir *f = *state;
    struct pfs_obj_info info;
    char all[200] = "";

    cryptdir_put(f->store, "a", f->data, 0);
    cryptdir_put(f->store, "b/c", f->data, BLOCK + 1);
    cryptdir_put(f->inner, "foreign", "x", 1);
    assert_int_equal(pfs_obj_head(f->store, NULL, "foreign", &info), PFS_ECORRUPT);
    assert_int_equal(pfs_obj_list(f->store, NULL, "", "", add, all), 0);
    assert_string_equal(all, "a=0 b/c=65537 foreign=0 ");
    assert_int_equal(pfs_obj_remove(f->store, NULL, names, 2), 0);
    all[0] = '\0';
    assert_int_equal(pfs_obj_list(f->store, NULL, "", "", add, all), 0);
    assert_string_equal(all, "b/c=65537 ");
    assert_int_equal(pfs_obj_put(f->store, NULL, "../x", "", 0, PFS_OBJ_ALWAYS, NULL, NULL),
                     PFS_EINVAL);
}

static void tell(void *ctx, const char *what, int err, const char *detail)
{
    (void)ctx;
    if (err)
        fail_msg("%s: %s", what, detail);
}

static void test_objstore_crypt__is_a_store_for_pagefs(void **state)
{
    struct cryptdir *f = *state;
    struct pfs_obj_measured measured;

    assert_int_equal(pfs_obj_probe(f->store, false, tell, NULL, &measured), 0);
    assert_true(measured.get_mib_s > 0);
}

/* --- replaced while it is read ---------------------------------------------------------------- */

/* A store beneath in which a rival puts an object of another size after each of its first gets. */
struct restless {
    struct pfs_objstore store;
    struct pfs_objstore *rival; /* encrypts, into the same directory */
    struct pfs_objstore *dir;
    const unsigned char *data;
    size_t size;
    unsigned left;
};

static int restless_get(struct pfs_objstore *store, const struct pfs_obj_call *call,
                        const char *name, uint64_t off, uint64_t len, struct pfs_buf *out,
                        struct pfs_obj_info *info)
{
    struct restless *r = (struct restless *)(void *)store;
    int err = r->dir->ops->get(r->dir, call, name, off, len, out, info);

    if (r->left > 0) {
        r->left--;
        r->size += BLOCK / 2;
        cryptdir_put(r->rival, name, r->data, r->size);
    }
    return err;
}

static void restless_destroy(struct pfs_objstore *store)
{
    (void)store;
}

static void test_objstore_crypt__replaced_while_its_end_is_read(void **state)
{
    static const struct pfs_objstore_ops ops = {.get = restless_get, .destroy = restless_destroy};
    struct cryptdir *f = *state;
    struct restless r = {.store = {.ops = &ops}, .rival = f->store, .dir = f->inner};
    struct pfs_objstore *store;
    struct pfs_obj_info info;
    struct pfs_buf out;

    r.data = f->data;
    r.store.url = strdup("restless");
    assert_int_equal(pfs_obj_crypt_open(&r.store, &cryptdir_key, &store), 0);
    pfs_buf_init(&out, MIB);
    cryptdir_put(f->store, "x", f->data, 10);
    r.size = 10;
    r.left = 3; /* by the third get it reaches behind where the range begins */
    assert_int_equal(pfs_obj_get(store, NULL, "x", BLOCK, 5, &out, &info), 0);
    assert_int_equal(out.len, 5);
    assert_memory_equal(out.data, f->data + BLOCK, 5);
    assert_int_equal(r.left, 0);
    assert_int_equal(info.size_bytes, r.size - BLOCK / 2);
    r.left = 1000;
    r.size = 10;
    assert_int_equal(pfs_obj_get(store, NULL, "x", UINT64_MAX, 5, &out, &info), PFS_EIO);
    assert_int_equal(out.len, 5);
    pfs_buf_release(&out);
    pfs_objstore_close(store);
}

#define TEST(f)                                                                                    \
    cmocka_unit_test_setup_teardown(test_objstore_crypt__##f, cryptdir_setup, cryptdir_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(round_trips),
        TEST(ranges),
        TEST(bounds),
        TEST(sizes),
        TEST(conditions),
        TEST(lists),
        TEST(is_a_store_for_pagefs),
        TEST(replaced_while_its_end_is_read),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
