/* The key ring in a store, and stores that are opened by it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "objstore/crypt/keyring_store.h"

struct fixture {
    char dir[64], store_dir[80], file[80];
    struct pfs_objstore *plain;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));
    struct pfs_key_secret none;

    assert_non_null(f);
    strcpy(f->dir, "/tmp/pagefs-keyring.XXXXXX");
    assert_non_null(mkdtemp(f->dir));
    snprintf(f->store_dir, sizeof(f->store_dir), "%s/store", f->dir);
    snprintf(f->file, sizeof(f->file), "%s/secret", f->dir);
    assert_int_equal(mkdir(f->store_dir, 0700), 0);
    assert_int_equal(pfs_objstore_open_plain(f->store_dir, NULL, &f->plain, &none), 0);
    assert_int_equal(none.kind, PFS_SECRET_NONE);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    char command[100];

    pfs_objstore_close(f->plain);
    snprintf(command, sizeof(command), "rm -rf %s", f->dir);
    if (system(command))
        return -1;
    free(f);
    return 0;
}

static void write_file(const struct fixture *f, const void *bytes, size_t len, mode_t mode)
{
    FILE *file = fopen(f->file, "w");

    assert_non_null(file);
    assert_int_equal(chmod(f->file, 0600), 0);
    assert_int_equal(fwrite(bytes, 1, len, file), len);
    assert_int_equal(fclose(file), 0);
    assert_int_equal(chmod(f->file, mode), 0);
}

/* A key file, each letter another; no text, which is refused. */
static struct pfs_key_secret key_file(char letter)
{
    struct pfs_key_secret secret = {.kind = PFS_SECRET_KEY_FILE, .len = PFS_KEY_FILE_BYTES};

    memset(secret.bytes, letter | 0x80, PFS_KEY_FILE_BYTES);
    return secret;
}

static void create(struct fixture *f, char letter)
{
    const struct pfs_key_secret secret = key_file(letter);

    assert_int_equal(pfs_obj_keyring_create(f->plain, &secret), 0);
}

/* By a file with this key, through the options. */
static int open_by(struct fixture *f, char letter, struct pfs_objstore **out)
{
    const struct pfs_key_secret secret = key_file(letter);
    char options[120];

    write_file(f, secret.bytes, secret.len, 0600);
    snprintf(options, sizeof(options), "timeout=10s,key_file=%s", f->file);
    return pfs_objstore_open(f->store_dir, options, out);
}

static void opens(struct fixture *f, char letter, int want)
{
    struct pfs_objstore *store;
    int err = open_by(f, letter, &store);

    assert_int_equal(err, want);
    if (!err)
        pfs_objstore_close(store);
}

static int add(struct fixture *f, char by, char added, unsigned want_slots)
{
    const struct pfs_key_secret a = key_file(by), b = key_file(added);
    struct pfs_keyring ring;
    int err = pfs_obj_keyring_add(f->plain, &a, &b, &ring);

    if (!err)
        assert_int_equal(ring.n, want_slots);
    return err;
}

static int take(struct fixture *f, char by, unsigned slot)
{
    const struct pfs_key_secret secret = key_file(by);
    char id[PFS_KEY_SLOT_ID_TEXT] = "none";
    struct pfs_keyring ring;

    if (pfs_obj_keyring_get(f->plain, &ring, NULL) == 0 && slot < ring.n)
        pfs_key_slot_id(&ring.slots[slot], id);
    return pfs_obj_keyring_remove(f->plain, &secret, id, &ring);
}

static int put(struct pfs_objstore *store, const char *name, const char *text)
{
    return pfs_obj_put(store, NULL, name, text, strlen(text), PFS_OBJ_ALWAYS, NULL, NULL);
}

static int count(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    (void)name, (void)info;
    ++*(unsigned *)ctx;
    return 0;
}

static unsigned objects(struct pfs_objstore *store)
{
    unsigned n = 0;

    assert_int_equal(pfs_obj_list(store, NULL, "", "", count, &n), 0);
    return n;
}

static struct pfs_buf get(struct pfs_objstore *store, const char *name)
{
    struct pfs_buf out;

    pfs_buf_init(&out, 1 << 20);
    assert_int_equal(pfs_obj_get(store, NULL, name, 0, UINT64_MAX, &out, NULL), 0);
    return out;
}

/* --- opening ---------------------------------------------------------------------------------- */

static void test_objstore_keyring_store__opens(void **state)
{
    static const char text[] = "what nobody else may read";
    struct fixture *f = *state;
    struct pfs_objstore *store;
    struct pfs_buf out;

    opens(f, 'a', PFS_ENOENT);
    assert_non_null(strstr(pfs_err_message(), "pagefs objstore key create"));
    create(f, 'a');
    opens(f, 'b', PFS_EACCES);
    assert_non_null(strstr(pfs_err_message(), f->store_dir));
    assert_int_equal(open_by(f, 'a', &store), 0);
    assert_int_equal(put(store, "x/y", text), 0);
    pfs_objstore_close(store);

    out = get(f->plain, "x/y");
    assert_true(out.len > sizeof(text));
    assert_null(memmem(out.data, out.len, text, 10));
    pfs_buf_release(&out);
    assert_int_equal(open_by(f, 'a', &store), 0);
    out = get(store, "x/y");
    assert_int_equal(out.len, strlen(text));
    assert_memory_equal(out.data, text, out.len);
    pfs_buf_release(&out);
    pfs_objstore_close(store);
}

static void test_objstore_keyring_store__hides_it(void **state)
{
    static const char *const names[] = {"x", PFS_KEYRING_NAME};
    struct fixture *f = *state;
    struct pfs_objstore *store;
    struct pfs_obj_info info;
    struct pfs_buf out;

    create(f, 'a');
    assert_int_equal(open_by(f, 'a', &store), 0);
    assert_int_equal(put(store, "x", "1"), 0);
    assert_int_equal(put(store, "keyrings", "2"), 0);
    assert_int_equal(objects(store), 2);
    assert_int_equal(objects(f->plain), 3);
    pfs_buf_init(&out, 10000);
    assert_int_equal(put(store, PFS_KEYRING_NAME, "3"), PFS_EINVAL);
    assert_int_equal(pfs_obj_head(store, NULL, PFS_KEYRING_NAME, &info), PFS_EINVAL);
    assert_int_equal(pfs_obj_get(store, NULL, PFS_KEYRING_NAME, 0, UINT64_MAX, &out, NULL),
                     PFS_EINVAL);
    assert_int_equal(pfs_obj_remove(store, NULL, names, 2), PFS_EINVAL);
    assert_int_equal(objects(f->plain), 3);
    pfs_buf_release(&out);
    pfs_objstore_close(store);
    opens(f, 'a', 0);
}

static void test_objstore_keyring_store__takes_no_key(void **state)
{
    struct fixture *f = *state;
    struct pfs_objstore *store;

    assert_int_equal(pfs_objstore_check_plain(f->plain, NULL), 0);
    create(f, 'a');
    assert_int_equal(pfs_objstore_check_plain(f->plain, NULL), PFS_EPERM);
    assert_non_null(strstr(pfs_err_message(), "key_file=FILE or passphrase_file=FILE"));
    assert_int_equal(open_by(f, 'a', &store), 0);
    assert_int_equal(pfs_objstore_check_plain(store, NULL), 0);
    pfs_objstore_close(store);
}

static void test_objstore_keyring_store__wrong_rings(void **state)
{
    static char large[PFS_KEYRING_TEXT_MAX + 2];
    struct fixture *f = *state;

    assert_int_equal(put(f->plain, PFS_KEYRING_NAME, ""), 0);
    assert_int_equal(pfs_objstore_check_plain(f->plain, NULL), PFS_EPERM);
    opens(f, 'a', PFS_ECORRUPT);
    assert_non_null(strstr(pfs_err_message(), f->store_dir));
    memset(large, 'x', PFS_KEYRING_TEXT_MAX);
    assert_int_equal(put(f->plain, PFS_KEYRING_NAME, large), 0);
    opens(f, 'a', PFS_ECORRUPT);
    large[PFS_KEYRING_TEXT_MAX] = 'x';
    assert_int_equal(put(f->plain, PFS_KEYRING_NAME, large), 0);
    opens(f, 'a', PFS_ECORRUPT);
}

static void test_objstore_keyring_store__is_not_made_twice(void **state)
{
    const struct pfs_key_secret secret = key_file('a');
    struct fixture *f = *state;

    assert_int_equal(put(f->plain, "a/b", "x"), 0);
    assert_int_equal(pfs_obj_keyring_create(f->plain, &secret), PFS_ENOTEMPTY);
    assert_non_null(strstr(pfs_err_message(), "'a/b'"));
    assert_int_equal(pfs_obj_remove(f->plain, NULL, (const char *const[]){"a/b"}, 1), 0);
    create(f, 'a');
    assert_int_equal(pfs_obj_keyring_create(f->plain, &secret), PFS_EEXIST);
}

/* --- changing --------------------------------------------------------------------------------- */

static void test_objstore_keyring_store__slots(void **state)
{
    struct fixture *f = *state;

    assert_int_equal(add(f, 'a', 'b', 2), PFS_ENOENT);
    create(f, 'a');
    assert_int_equal(add(f, 'x', 'b', 2), PFS_EACCES);
    for (unsigned i = 1; i < 8; i++)
        assert_int_equal(add(f, 'a', (char)('a' + i), i + 1), 0);
    assert_int_equal(add(f, 'a', 'i', 9), PFS_ENOSPC);
    opens(f, 'h', 0);
    opens(f, 'i', PFS_EACCES);
    assert_int_equal(take(f, 'a', 8), PFS_EINVAL);
    assert_int_equal(take(f, 'x', 1), PFS_EACCES);
    assert_int_equal(take(f, 'a', 0), PFS_EACCES); /* what is left must be opened */
    opens(f, 'a', 0);
    assert_int_equal(take(f, 'b', 0), 0);
    opens(f, 'a', PFS_EACCES);
    for (unsigned i = 0; i < 6; i++)
        assert_int_equal(take(f, 'h', 0), 0);
    assert_int_equal(take(f, 'h', 0), PFS_EPERM);
    opens(f, 'g', PFS_EACCES);
    opens(f, 'h', 0);
}

/* Or a put that comes late would take it for what it was to replace. */
static void test_objstore_keyring_store__is_never_as_it_was(void **state)
{
    struct fixture *f = *state;
    struct pfs_buf before, after;

    create(f, 'a');
    before = get(f->plain, PFS_KEYRING_NAME);
    assert_int_equal(add(f, 'a', 'b', 2), 0);
    assert_int_equal(take(f, 'a', 1), 0);
    after = get(f->plain, PFS_KEYRING_NAME);
    assert_int_equal(before.len, after.len);
    assert_memory_not_equal(before.data, after.data, before.len);
    opens(f, 'a', 0);
    opens(f, 'b', PFS_EACCES);
    pfs_buf_release(&before);
    pfs_buf_release(&after);
}

/* A store in which a rival changes the ring before each put. */
struct contested {
    struct pfs_objstore store;
    struct fixture *f;
    char next;
};

static int contested_get(struct pfs_objstore *store, const struct pfs_obj_call *call,
                         const char *name, uint64_t off, uint64_t len, struct pfs_buf *out,
                         struct pfs_obj_info *info)
{
    struct pfs_objstore *plain = ((struct contested *)(void *)store)->f->plain;

    return plain->ops->get(plain, call, name, off, len, out, info);
}

static int contested_put(struct pfs_objstore *store, const struct pfs_obj_call *call,
                         const char *name, const void *data, size_t len, enum pfs_obj_if cond,
                         const char *etag, struct pfs_obj_info *info)
{
    struct contested *c = (struct contested *)(void *)store;
    struct pfs_objstore *plain = c->f->plain;

    assert_int_equal(add(c->f, 'a', c->next, (unsigned)(c->next - 'a') + 1), 0);
    c->next++;
    return plain->ops->put(plain, call, name, data, len, cond, etag, info);
}

static void test_objstore_keyring_store__lost_races(void **state)
{
    static const struct pfs_objstore_ops ops = {.get = contested_get, .put = contested_put};
    static char url[] = "contested";
    const struct pfs_key_secret a = key_file('a'), z = key_file('z');
    struct contested c = {.store = {.ops = &ops, .url = url}, .f = *state, .next = 'b'};
    char id[PFS_KEY_SLOT_ID_TEXT];
    struct pfs_keyring ring;

    create(c.f, 'a');
    assert_int_equal(pfs_obj_keyring_add(&c.store, &a, &z, &ring), PFS_ECHANGED);
    assert_non_null(strstr(pfs_err_message(), "try again"));
    assert_int_equal(pfs_obj_keyring_get(c.f->plain, &ring, NULL), 0);
    pfs_key_slot_id(&ring.slots[1], id);
    assert_int_equal(pfs_obj_keyring_remove(&c.store, &a, id, &ring), PFS_ECHANGED);
    opens(c.f, 'a', 0);
    opens(c.f, 'b', 0);
    opens(c.f, 'c', 0);
    opens(c.f, 'z', PFS_EACCES);
}

/* --- passphrase files ------------------------------------------------------------------------- */

static int read_passphrase(struct fixture *f, const char *text, size_t len,
                           struct pfs_key_secret *secret)
{
    write_file(f, text, len, 0600);
    return pfs_key_secret_read_passphrase(f->file, secret);
}

#define TEXT(literal) literal, sizeof(literal) - 1

/* What files mean, and what the first released version took for the passphrase. */
static const struct {
    const char *text;
    size_t len;
    const char *passphrase; /* "": none, so that nothing can be made with it */
    const char *former;     /* NULL: the same, or none */
    size_t former_len;
} passphrases[] = {
    {TEXT("words\n"), "words", NULL, 0},
    {TEXT("words"), "words", NULL, 0},
    {TEXT("x\n\n"), "x", NULL, 0},
    {TEXT("\nwords\n"), "words", NULL, 0},
    {TEXT(" a b \r\nmore\n"), "a b", TEXT(" a b \r")},
    {TEXT("words\r\n"), "words", TEXT("words\r")},
    {TEXT("\r\nwords\r\n"), "words", TEXT("\r")},
    {TEXT("\r\n"), "", TEXT("\r")},
    {TEXT("\xEF\xBB\xBFwords\n"), "words", TEXT("\xEF\xBB\xBFwords")},
    {TEXT("\xFF\xFEw\0\xE4\0\r\0\n\0"), "w\xC3\xA4", TEXT("\xFF\xFEw\0\xE4\0\r\0")},
    {TEXT("w\0x\0\n\0"), "wx", TEXT("w\0x\0")},
};
#define N_PASSPHRASES (sizeof(passphrases) / sizeof(passphrases[0]))

/* Whether a ring that was made with one passphrase is opened by what a file says. */
static int opens_ring(const char *made_with, size_t len, const struct pfs_key_secret *secret)
{
    const struct pfs_kek_cost cheap = {10, 1, 1};
    struct pfs_volume_key key, found;
    struct pfs_keyring ring = {.n = 0};
    struct pfs_key_secret maker;

    assert_int_equal(pfs_volume_key_create(&key), 0);
    assert_int_equal(pfs_key_secret_passphrase(made_with, len, &maker), 0);
    assert_int_equal(pfs_keyring_add(&ring, &key, &maker, &cheap), 0);
    return pfs_keyring_open(&ring, secret, &found, NULL);
}

static void test_objstore_keyring_store__what_passphrase_files_open(void **state)
{
    const struct pfs_kek_cost cheap = {10, 1, 1};
    struct pfs_volume_key key;
    struct pfs_key_secret secret;

    assert_int_equal(pfs_volume_key_create(&key), 0);
    for (unsigned i = 0; i < N_PASSPHRASES; i++) {
        const char *words = passphrases[i].passphrase;
        struct pfs_keyring ring = {.n = 0};

        assert_int_equal(read_passphrase(*state, passphrases[i].text, passphrases[i].len, &secret),
                         0);
        assert_int_equal(opens_ring("other", 5, &secret), PFS_EACCES);
        if (*words)
            assert_int_equal(opens_ring(words, strlen(words), &secret), 0);
        if (passphrases[i].former)
            assert_int_equal(opens_ring(passphrases[i].former, passphrases[i].former_len, &secret),
                             0);
        assert_int_equal(pfs_keyring_add(&ring, &key, &secret, &cheap), *words ? 0 : PFS_EINVAL);
    }
}

static void test_objstore_keyring_store__passphrase_files(void **state)
{
    char longest[PFS_PASSPHRASE_MAX + 3] = "";
    struct pfs_key_secret secret;
    struct fixture *f = *state;

    for (unsigned i = 0; i < N_PASSPHRASES; i++) {
        const char *words = passphrases[i].passphrase;

        assert_int_equal(read_passphrase(f, passphrases[i].text, passphrases[i].len, &secret), 0);
        assert_int_equal(secret.kind, PFS_SECRET_PASSPHRASE);
        assert_int_equal(secret.len, strlen(words));
        assert_memory_equal(secret.bytes, words, secret.len);
    }
    assert_int_equal(read_passphrase(f, TEXT("\xF0\0\x01 \n"), &secret), 0); /* random bytes */
    assert_int_equal(secret.len, 4);
    assert_int_equal(read_passphrase(f, "", 0, &secret), PFS_EINVAL);
    assert_non_null(strstr(pfs_err_message(), f->file));
    assert_int_equal(read_passphrase(f, TEXT("\n\n"), &secret), PFS_EINVAL);
    memset(longest, 'w', PFS_PASSPHRASE_MAX);
    assert_int_equal(read_passphrase(f, longest, strlen(longest), &secret), 0);
    strcat(longest, "\n");
    assert_int_equal(read_passphrase(f, longest, strlen(longest), &secret), 0);
    assert_int_equal(secret.len, PFS_PASSPHRASE_MAX);
    longest[PFS_PASSPHRASE_MAX] = 'w';
    assert_int_equal(read_passphrase(f, longest, strlen(longest), &secret), PFS_EINVAL);
    for (mode_t bit = 1; bit <= 040; bit <<= 1) {
        write_file(f, "words\n", 6, 0600 | bit);
        assert_int_equal(pfs_key_secret_read_passphrase(f->file, &secret), PFS_EACCES);
        assert_non_null(strstr(pfs_err_message(), "chmod 600"));
    }
    assert_int_equal(remove(f->file), 0);
    assert_int_equal(pfs_key_secret_read_passphrase(f->file, &secret), PFS_ENOENT);
}

#define TEST(f) cmocka_unit_test_setup_teardown(test_objstore_keyring_store__##f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(opens),
        TEST(hides_it),
        TEST(takes_no_key),
        TEST(wrong_rings),
        TEST(is_not_made_twice),
        TEST(slots),
        TEST(is_never_as_it_was),
        TEST(lost_races),
        TEST(passphrase_files),
        TEST(what_passphrase_files_open),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
