/* The key of a volume, and the ring that holds it. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/checksum.h"
#include "objstore/crypt/volume_key.h"

/* As little as is allowed: what scrypt costs is not what is tested. */
static const struct pfs_kek_cost cheap = {.log2_n = PFS_KEK_LOG2_N_MIN, .r = 1, .p = 1};

static struct pfs_key_secret words(const char *text)
{
    struct pfs_key_secret secret;

    assert_int_equal(pfs_key_secret_passphrase(text, strlen(text), &secret), 0);
    return secret;
}

static struct pfs_volume_key new_key(void)
{
    struct pfs_volume_key key;

    assert_int_equal(pfs_volume_key_create(&key), 0);
    return key;
}

static void add(struct pfs_keyring *ring, const struct pfs_volume_key *key, const char *text)
{
    const struct pfs_key_secret secret = words(text);

    assert_int_equal(pfs_keyring_add(ring, key, &secret, &cheap), 0);
}

/* The passphrase opens it, by this slot; none (PFS_KEY_SLOTS_MAX): it doesn't. */
static void opens(const struct pfs_keyring *ring, const struct pfs_volume_key *key,
                  const char *text, unsigned want)
{
    const struct pfs_key_secret secret = words(text);
    struct pfs_volume_key found;
    const struct pfs_volume_key none = {{0}};
    unsigned slot;
    int err = pfs_keyring_open(ring, &secret, &found, &slot);

    if (want == PFS_KEY_SLOTS_MAX) {
        assert_int_equal(err, PFS_EACCES);
        assert_non_null(strstr(pfs_err_message(), "passphrase opens none"));
        assert_memory_equal(&found, &none, sizeof(none));
        return;
    }
    assert_int_equal(err, 0);
    assert_int_equal(slot, want);
    assert_memory_equal(&found, key, sizeof(found));
}

static const unsigned none = PFS_KEY_SLOTS_MAX;

static void test_objstore_volume_key__keys(void **state)
{
    const struct pfs_volume_key a = new_key(), b = new_key();
    struct pfs_volume_key c = a;
    unsigned char id_a[PFS_VOLUME_KEY_ID_BYTES], id_b[PFS_VOLUME_KEY_ID_BYTES];

    (void)state;
    assert_memory_not_equal(&a, &b, sizeof(a));
    assert_int_equal(pfs_volume_key_id(&a, id_a), 0);
    assert_int_equal(pfs_volume_key_id(&b, id_b), 0);
    assert_memory_not_equal(id_a, id_b, sizeof(id_a));
    assert_int_equal(pfs_volume_key_id(&c, id_b), 0);
    assert_memory_equal(id_a, id_b, sizeof(id_a));
    pfs_volume_key_wipe(&c);
    assert_memory_equal(&c, &(struct pfs_volume_key){{0}}, sizeof(c));
}

static void test_objstore_volume_key__slots(void **state)
{
    const struct pfs_volume_key key = new_key(), other = new_key();
    const struct pfs_key_secret secret = words("nine");
    struct pfs_keyring ring = {.n = 0};
    char text[2] = "0";

    (void)state;
    for (unsigned i = 0; i < PFS_KEY_SLOTS_MAX; i++) {
        text[0] = (char)('0' + i);
        add(&ring, &key, text);
    }
    assert_int_equal(pfs_keyring_add(&ring, &key, &secret, &cheap), PFS_ENOSPC);
    opens(&ring, &key, "0", 0);
    opens(&ring, &key, "7", 7);
    opens(&ring, &key, "8", none);
    assert_int_equal(pfs_keyring_remove(&ring, 8), PFS_EINVAL);
    assert_int_equal(pfs_keyring_remove(&ring, 3), 0);
    assert_int_equal(ring.n, 7);
    opens(&ring, &key, "3", none);
    opens(&ring, &key, "2", 2);
    opens(&ring, &key, "7", 6);
    assert_int_equal(pfs_keyring_replace(&ring, 7, &key, &secret, &cheap), PFS_EINVAL);
    assert_int_equal(pfs_keyring_replace(&ring, 6, &other, &secret, &cheap), PFS_EINVAL);
    assert_int_equal(pfs_keyring_replace(&ring, 6, &key, &secret, &cheap), 0);
    opens(&ring, &key, "7", none);
    opens(&ring, &key, "nine", 6);
    assert_int_equal(pfs_keyring_add(&ring, &other, &secret, &cheap), PFS_EINVAL);
    for (unsigned i = 6; i > 0; i--)
        assert_int_equal(pfs_keyring_remove(&ring, 0), 0);
    assert_int_equal(pfs_keyring_remove(&ring, 0), PFS_EPERM);
    assert_int_equal(ring.n, 1);
    opens(&ring, &key, "nine", 0);
}

/* Parts of one slot in another, or a slot of another ring: none opens. */
static void test_objstore_volume_key__parts_dont_mix(void **state)
{
    const struct pfs_volume_key key = new_key(), other = new_key();
    const struct pfs_kek_cost more = {.log2_n = PFS_KEK_LOG2_N_MIN + 1, .r = 1, .p = 1};
    const struct pfs_key_secret secret = words("a");
    struct pfs_keyring ring = {.n = 0}, changed, foreign = {.n = 0};

    (void)state;
    add(&ring, &key, "a");
    assert_int_equal(pfs_keyring_add(&ring, &key, &secret, &more), 0);
    assert_memory_not_equal(ring.slots[0].salt, ring.slots[1].salt, sizeof(ring.slots[0].salt));
    assert_int_equal(pfs_keyring_remove(&ring, 1), 0);
    changed = ring;
    changed.slots[0].cost = more;
    opens(&changed, &key, "a", none);
    changed = ring;
    changed.slots[0].salt[3] ^= 1;
    opens(&changed, &key, "a", none);
    for (size_t i = 0; i < sizeof(changed.slots[0].wrapped); i++) {
        changed = ring;
        changed.slots[0].wrapped[i] ^= 0x10;
        opens(&changed, &key, "a", none);
    }
    add(&foreign, &other, "a");
    changed = ring;
    changed.slots[0] = foreign.slots[0];
    opens(&changed, &key, "a", none);
    opens(&foreign, &other, "a", 0);
    opens(&ring, &key, "a", 0);
}

static void test_objstore_volume_key__costs(void **state)
{
    static const struct pfs_kek_cost wrong[] = {{9, 8, 1},  {21, 1, 1}, {10, 0, 1}, {10, 33, 1},
                                                {10, 1, 0}, {10, 1, 5}, {19, 8, 1}, {20, 4, 1}};
    const struct pfs_volume_key key = new_key();
    const struct pfs_key_secret secret = words("a");
    struct pfs_keyring ring = {.n = 0};

    (void)state;
    for (unsigned i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
        assert_int_equal(pfs_keyring_add(&ring, &key, &secret, &wrong[i]), PFS_EINVAL);
    assert_int_equal(ring.n, 0);
    assert_int_equal(pfs_keyring_add(&ring, &key, &secret, NULL), 0); /* once as it is by default */
    assert_int_equal(ring.slots[0].cost.log2_n, 17);
    opens(&ring, &key, "a", 0);
    assert_int_equal(pfs_kek_cost_check(&(struct pfs_kek_cost){18, 8, 4}), 0);
}

static void test_objstore_volume_key__passphrases(void **state)
{
    struct pfs_key_secret secret;
    char text[PFS_PASSPHRASE_MAX + 1];

    (void)state;
    memset(text, 'x', sizeof(text));
    assert_int_equal(pfs_key_secret_passphrase("", 0, &secret), PFS_EINVAL);
    assert_int_equal(pfs_key_secret_passphrase(text, sizeof(text), &secret), PFS_EINVAL);
    assert_int_equal(pfs_key_secret_passphrase(text, PFS_PASSPHRASE_MAX, &secret), 0);
    pfs_key_secret_release(&secret);
    assert_memory_equal(&secret, &(struct pfs_key_secret){0}, sizeof(secret));
}

/* --- key files -------------------------------------------------------------------------------- */

static char path[] = "/tmp/pagefs-key.XXXXXX";

static int read_key(const char *text, size_t len, mode_t mode, struct pfs_key_secret *secret)
{
    int fd = open(path, O_WRONLY | O_TRUNC);

    assert_true(fd >= 0);
    assert_int_equal(write(fd, text, len), len);
    assert_int_equal(fchmod(fd, mode), 0);
    close(fd);
    return pfs_key_secret_read(path, secret);
}

static void test_objstore_volume_key__key_files(void **state)
{
    static const char raw[] = "\xfe\xdc\xba\x98\x76\x54\x32\x10________________________";
    static const char hex[] = "FEdcba98765432105f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f\n";
#define REST "5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f"
    static const char *const forms[] = {"fedcba9876543210" REST "\r\n",
                                        "\xEF\xBB\xBF"
                                        "fedcba9876543210" REST,
                                        "fedcba9876543210" REST " \n\n",
                                        "FE:DC:BA:98:76:54:32:10:" REST,
                                        "fedc ba98 7654\n3210 " REST "\n"};
    const struct pfs_volume_key key = new_key();
    struct pfs_key_secret a, b;
    struct pfs_volume_key found;
    struct pfs_keyring ring = {.n = 0};
    char wrong[sizeof(hex)];
    unsigned slot;

    (void)state;
    close(mkstemp(path));
    assert_int_equal(read_key(raw, 32, 0600, &a), 0);
    assert_int_equal(read_key(hex, 65, 0400, &b), 0);
    assert_memory_equal(a.bytes, raw, 32);
    assert_memory_equal(b.bytes, raw, 32);
    chmod(path, 0600);
    assert_int_equal(read_key(hex, 64, 0600, &b), 0);
    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
        pfs_key_secret_release(&b);
        assert_int_equal(read_key(forms[i], strlen(forms[i]), 0600, &b), 0);
        assert_memory_equal(b.bytes, raw, 32);
    }
    add(&ring, &key, "words");
    assert_int_equal(pfs_keyring_open(&ring, &a, &found, NULL), PFS_EACCES);
    assert_non_null(strstr(pfs_err_message(), "key file opens none"));
    assert_int_equal(pfs_keyring_add(&ring, &key, &a, NULL), 0);
    assert_int_equal(pfs_keyring_open(&ring, &b, &found, &slot), 0);
    assert_int_equal(slot, 1);
    assert_memory_equal(&found, &key, sizeof(key));

    assert_int_equal(read_key("a passphrase with 31 characters\n", 32, 0600, &a), PFS_EINVAL);
    assert_non_null(strstr(pfs_err_message(), "passphrase_file="));
    for (size_t len = 0; len < 64; len++)
        if (len != 32)
            assert_int_equal(read_key(hex, len, 0600, &a), PFS_EINVAL);
    for (size_t i = 0; i < 64; i++) {
        memcpy(wrong, hex, sizeof(hex));
        wrong[i] = i % 2 ? 'g' : ' ';
        assert_int_equal(read_key(wrong, 64, 0600, &a), PFS_EINVAL);
    }
    memcpy(wrong, hex, sizeof(hex));
    wrong[64] = 'a';
    assert_int_equal(read_key(wrong, 65, 0600, &a), PFS_EINVAL);
    assert_int_equal(read_key(hex, 66, 0600, &a), PFS_EINVAL);
    for (mode_t bit = 1; bit <= 040; bit <<= 1) {
        assert_int_equal(read_key(raw, 32, 0600 | bit, &a), PFS_EACCES);
        assert_non_null(strstr(pfs_err_message(), path));
        assert_non_null(strstr(pfs_err_message(), "chmod 600"));
    }
    unlink(path);
    assert_int_equal(pfs_key_secret_read(path, &a), PFS_ENOENT);
    assert_int_equal(pfs_key_secret_read("/tmp", &a), PFS_EINVAL);
    assert_int_equal(mkfifo(path, 0600), 0);
    assert_int_equal(pfs_key_secret_read(path, &a), PFS_EINVAL);
    unlink(path);
}

/* --- text ------------------------------------------------------------------------------------- */

static struct pfs_keyring sample(const struct pfs_volume_key *key, unsigned n)
{
    const struct pfs_key_secret file = {
        .kind = PFS_SECRET_KEY_FILE, .len = 32, .bytes = "0123456789abcdef0123456789abcdef"};
    struct pfs_keyring ring = {.n = 0};

    for (unsigned i = 0; i < n; i++)
        if (i % 2)
            assert_int_equal(pfs_keyring_add(&ring, key, &file, NULL), 0);
        else
            add(&ring, key, "words");
    return ring;
}

static void test_objstore_volume_key__text(void **state)
{
    const struct pfs_volume_key key = new_key();
    char text[PFS_KEYRING_TEXT_MAX];
    size_t len;

    (void)state;
    for (unsigned n = 1; n <= PFS_KEY_SLOTS_MAX; n++) {
        const struct pfs_keyring ring = sample(&key, n);
        struct pfs_keyring back;

        pfs_keyring_encode(&ring, text, &len);
        assert_int_equal(strlen(text), len);
        assert_int_equal(pfs_keyring_decode(text, len, &back), 0);
        assert_memory_equal(&back, &ring, sizeof(ring));
        opens(&back, &key, "words", 0);
    }
}

static void test_objstore_volume_key__damage(void **state)
{
    static const char flips[] = {0x01, 0x20, (char)0x80};
    const struct pfs_volume_key key = new_key();
    const struct pfs_keyring ring = sample(&key, 3);
    struct pfs_keyring back;
    char text[PFS_KEYRING_TEXT_MAX];
    size_t len;

    (void)state;
    pfs_keyring_encode(&ring, text, &len);
    for (size_t i = 0; i < len; i++)
        for (unsigned k = 0; k < sizeof(flips); k++) {
            text[i] ^= flips[k];
            assert_int_equal(pfs_keyring_decode(text, len, &back), PFS_ECORRUPT);
            text[i] ^= flips[k];
        }
    for (size_t i = 0; i < len; i++)
        assert_int_equal(pfs_keyring_decode(text, i, &back), PFS_ECORRUPT);
    assert_int_equal(pfs_keyring_decode(text, len + 1, &back), PFS_ECORRUPT);
    assert_int_equal(pfs_keyring_decode(text, len, &back), 0);
}

/* What the text says with a right checksum. */
static int decode(const char *body)
{
    struct pfs_keyring ring;
    char text[PFS_KEYRING_TEXT_MAX + 1000];
    const int len = snprintf(text, sizeof(text), "%schecksum %016llx\n", body,
                             (unsigned long long)pfs_checksum(body, strlen(body)));

    return pfs_keyring_decode(text, (size_t)len, &ring);
}

#define ID    "0123456789abcdef"
#define FIRST "pagefs-keyring 1 " ID "\n"
#define SALT  ID ID
#define KEY   ID ID ID ID ID ID
#define SLOT  "keyfile " SALT " " KEY "\n"

static void test_objstore_volume_key__wrong_texts(void **state)
{
    static const char *const wrong[] = {
        "",
        FIRST,
        SLOT,
        "pagefs-keyring 0 " ID "\n" SLOT,
        "pagefs-keyring 01 " ID "\n" SLOT,
        "pagefs-keyring -1 " ID "\n" SLOT,
        "pagefs-keyring  1 " ID "\n" SLOT,
        "pagefs-keyring 1 " ID ID "\n" SLOT,
        "pagefs-keyring 1 0123456789ABCDEF\n" SLOT,
        "pagefs-keyring 1\n" SLOT,
        FIRST "keyfile " SALT " " KEY,
        FIRST "keyfile " SALT " " KEY " \n",
        FIRST "keyfile " SALT " " KEY "0\n",
        FIRST "keyfile " SALT "  " KEY "\n",
        FIRST "keyfile " ID " " KEY "\n",
        FIRST "keyfile " SALT "\n",
        FIRST "keyfile " SALT " " ID "\n",
        FIRST "Keyfile " SALT " " KEY "\n",
        FIRST SLOT "\n",
        FIRST SLOT "other\n",
        FIRST "passphrase 17 8 " SALT " " KEY "\n",
        FIRST "passphrase 17 8 +1 " SALT " " KEY "\n",
        FIRST "passphrase 017 8 1 " SALT " " KEY "\n",
        FIRST "passphrase 9 8 1 " SALT " " KEY "\n",
        FIRST "passphrase 20 8 1 " SALT " " KEY "\n",
        FIRST "passphrase 17 8 4294967297 " SALT " " KEY "\n",
        FIRST SLOT SLOT SLOT SLOT SLOT SLOT SLOT SLOT SLOT,
    };

    (void)state;
    for (unsigned i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
        if (decode(wrong[i]) != PFS_ECORRUPT)
            fail_msg("taken: %s", wrong[i]);
    assert_int_equal(decode(FIRST SLOT SLOT SLOT SLOT SLOT SLOT SLOT SLOT), 0);
    assert_int_equal(decode(FIRST "passphrase 17 8 1 " SALT " " KEY "\n"), 0);
    assert_int_equal(decode("pagefs-keyring 2 whatever that may hold\n"), PFS_EVERSION);
    assert_non_null(strstr(pfs_err_message(), "newer pagefs"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_objstore_volume_key__keys),
        cmocka_unit_test(test_objstore_volume_key__slots),
        cmocka_unit_test(test_objstore_volume_key__parts_dont_mix),
        cmocka_unit_test(test_objstore_volume_key__costs),
        cmocka_unit_test(test_objstore_volume_key__passphrases),
        cmocka_unit_test(test_objstore_volume_key__key_files),
        cmocka_unit_test(test_objstore_volume_key__text),
        cmocka_unit_test(test_objstore_volume_key__damage),
        cmocka_unit_test(test_objstore_volume_key__wrong_texts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
