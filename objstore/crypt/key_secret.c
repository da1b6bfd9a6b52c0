#include "objstore/crypt/key_secret.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/key_file.h"
#include "base/textfile.h"
#include "objstore/crypt/hkdf.h"

#define TEXT_MAX (4 * PFS_PASSPHRASE_MAX) /* how much of a file is read */

int pfs_key_secret_passphrase(const void *text, size_t len, struct pfs_key_secret *secret)
{
    if (len == 0 || len > PFS_PASSPHRASE_MAX)
        return pfs_fail(PFS_EINVAL, "a passphrase has 1 to %d bytes, not %zu", PFS_PASSPHRASE_MAX,
                        len);
    secret->kind = PFS_SECRET_PASSPHRASE;
    secret->len = len;
    secret->former_len = 0;
    memcpy(secret->bytes, text, len);
    return 0;
}

void pfs_key_secret_release(struct pfs_key_secret *secret)
{
    OPENSSL_cleanse(secret, sizeof(*secret));
}

/* --- files ------------------------------------------------------------------------------------ */

/* Checked on the open file, so it applies to what is then read. */
static int check_file(int fd)
{
    struct stat st;

    if (fstat(fd, &st))
        return pfs_fail_errno(errno, "cannot stat it");
    if (!S_ISREG(st.st_mode))
        return pfs_fail(PFS_EINVAL, "it is not a regular file");
    if (st.st_uid != geteuid() && st.st_uid != 0)
        return pfs_fail(PFS_EACCES, "it belongs to user %u, who can read it: it must belong to you",
                        (unsigned)st.st_uid);
    if (!pfs_key_file_is_private(&st))
        return pfs_fail(PFS_EACCES,
                        "other users have access to it (mode %04o): chmod 600 it, and use another "
                        "if they may have read it",
                        (unsigned)st.st_mode & 07777);
    return 0;
}

/* Read at most max bytes. */
static int read_all(int fd, unsigned char *bytes, size_t max, size_t *len)
{
    ssize_t n = 1;

    *len = 0;
    while (*len < max && n > 0) {
        n = read(fd, bytes + *len, max - *len);
        if (n < 0 && errno == EINTR)
            n = 1;
        else if (n < 0)
            return pfs_fail_errno(errno, "cannot read it");
        else
            *len += (size_t)n;
    }
    return 0;
}

/* `what` describes the file in messages. */
static int read_file(const char *path, const char *what, unsigned char *bytes, size_t max,
                     size_t *len)
{
    /* NONBLOCK: don't wait for the writer of a pipe */
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK), err;

    if (fd < 0)
        return pfs_fail_errno(errno, "cannot open the %s %s", what, path);
    err = check_file(fd);
    if (!err)
        err = read_all(fd, bytes, max, len);
    close(fd);
    return err ? pfs_context(err, "the %s %s", what, path) : 0;
}

/* text: the passphrase as the file means it. */
static int take_text(char *text, const unsigned char *bytes, size_t first_line,
                     struct pfs_key_secret *secret)
{
    size_t len;

    text = pfs_textfile_trim(text);
    text[strcspn(text, "\n")] = '\0';
    text = pfs_textfile_trim(text);
    len = strlen(text);
    if (len > PFS_PASSPHRASE_MAX || (len == 0 && first_line == 0))
        return pfs_key_secret_passphrase(text, len, secret); /* reports what is wrong */
    secret->kind = PFS_SECRET_PASSPHRASE;
    secret->len = len;
    memcpy(secret->bytes, text, len);
    secret->former_len = 0;
    if (first_line > PFS_PASSPHRASE_MAX || (first_line == len && memcmp(bytes, text, len) == 0))
        return 0;
    secret->former_len = first_line;
    memcpy(secret->former, bytes, first_line);
    return 0;
}

/* The passphrase of a stored key ring depends on this rule, so it can't change: a file of even
 * length, in which one of the first two bytes is NUL, is read as UTF-16 even without a mark. */
static int decode_passphrase(const unsigned char *bytes, size_t len, struct pfs_buf *text)
{
    if (len >= 2 && len % 2 == 0 && !bytes[0] != !bytes[1])
        return pfs_textfile_decode_as(bytes[0] ? "UTF-16LE" : "UTF-16BE", bytes, len, text);
    return pfs_textfile_decode(bytes, len, text);
}

int pfs_key_secret_read_passphrase(const char *path, struct pfs_key_secret *secret)
{
    unsigned char bytes[TEXT_MAX];
    struct pfs_buf text;
    size_t len = 0, first_line;
    int err = read_file(path, "passphrase file", bytes, sizeof(bytes), &len);

    pfs_buf_init(&text, 2 * sizeof(bytes));
    if (!err) {
        const unsigned char *eol = memchr(bytes, '\n', len);

        first_line = eol ? (size_t)(eol - bytes) : len;
        err = decode_passphrase(bytes, len, &text);
        if (!err)
            err = take_text((char *)text.data, bytes, first_line, secret);
        else if (err == PFS_EINVAL) /* it has random bytes */
            err = pfs_key_secret_passphrase(bytes, first_line, secret);
        err = err ? pfs_context(err, "the first line of the passphrase file %s", path) : 0;
    }
    pfs_textfile_wipe(&text);
    OPENSSL_cleanse(bytes, sizeof(bytes));
    if (err)
        pfs_key_secret_release(secret);
    return err;
}

static int from_hex(const char *text, unsigned char *bytes)
{
    size_t n = 0;

    for (; *text; text++) {
        const int digit = OPENSSL_hexchar2int((unsigned char)*text);

        if (strchr(": \t\n", *text))
            continue;
        if (digit < 0)
            return pfs_fail(PFS_EINVAL,
                            "a key file has 32 bytes or 64 hexadecimal digits, but this "
                            "has something else");
        if (n < (size_t)2 * PFS_KEY_FILE_BYTES)
            bytes[n / 2] = (unsigned char)(n % 2 ? bytes[n / 2] << 4 | digit : digit);
        n++;
    }
    return n == (size_t)2 * PFS_KEY_FILE_BYTES
               ? 0
               : pfs_fail(PFS_EINVAL, "a key file has 32 bytes or 64 hexadecimal digits, not %zu",
                          n);
}

static bool is_text(const unsigned char *text, size_t len)
{
    for (size_t i = 0; i < len; i++)
        if (!isprint(text[i]) && !isspace(text[i]))
            return false;
    return true;
}

static int decode_file(const unsigned char *bytes, size_t len, unsigned char *key)
{
    struct pfs_buf text;
    int err;

    if (len == PFS_KEY_FILE_BYTES && is_text(bytes, len))
        return pfs_fail(PFS_EINVAL, "it is text, not random bytes: give a passphrase with "
                                    "passphrase_file=, which makes guessing it slow");
    if (len == PFS_KEY_FILE_BYTES) {
        memcpy(key, bytes, len);
        return 0;
    }
    pfs_buf_init(&text, 2 * TEXT_MAX);
    err = pfs_textfile_decode(bytes, len, &text);
    if (!err)
        err = from_hex((char *)text.data, key);
    else
        err = pfs_context(
            err, "a key file has 32 bytes or 64 hexadecimal digits, but this one has %s%zu bytes",
            len == TEXT_MAX ? "more than " : "", len);
    pfs_textfile_wipe(&text);
    return err;
}

int pfs_key_secret_read(const char *path, struct pfs_key_secret *secret)
{
    unsigned char text[TEXT_MAX];
    size_t len = 0;
    int err = read_file(path, "key file", text, sizeof(text), &len);

    if (!err) {
        secret->kind = PFS_SECRET_KEY_FILE;
        secret->len = PFS_KEY_FILE_BYTES;
        secret->former_len = 0;
        err = decode_file(text, len, secret->bytes);
        err = err ? pfs_context(err, "the key file %s", path) : 0;
    }
    OPENSSL_cleanse(text, sizeof(text));
    if (err)
        pfs_key_secret_release(secret);
    return err;
}

/* --- the key derived from the secret ---------------------------------------------------------- */

static size_t memory(const struct pfs_kek_cost *cost)
{
    return ((size_t)128 * cost->r) << cost->log2_n;
}

int pfs_kek_cost_check(const struct pfs_kek_cost *cost)
{
    if (cost->log2_n >= PFS_KEK_LOG2_N_MIN && cost->log2_n <= PFS_KEK_LOG2_N_MAX && cost->r > 0 &&
        cost->r <= PFS_KEK_R_MAX && cost->p > 0 && cost->p <= PFS_KEK_P_MAX &&
        memory(cost) <= PFS_KEK_MEMORY_MAX)
        return 0;
    return pfs_fail(PFS_EINVAL,
                    "scrypt with N 2^%u, r %u, p %u: N must be 2^%d to 2^%d, r 1 to %d, p 1 to %d, "
                    "and the memory at most %zu MiB",
                    cost->log2_n, cost->r, cost->p, PFS_KEK_LOG2_N_MIN, PFS_KEK_LOG2_N_MAX,
                    PFS_KEK_R_MAX, PFS_KEK_P_MAX, PFS_KEK_MEMORY_MAX >> 20);
}

int pfs_kek_derive(const struct pfs_key_secret *secret,
                   const unsigned char salt[PFS_KEK_SALT_BYTES], const struct pfs_kek_cost *cost,
                   unsigned char kek[PFS_KEK_BYTES])
{
    int err;

    if (secret->kind == PFS_SECRET_KEY_FILE)
        return pfs_hkdf(secret->bytes, secret->len, salt, PFS_KEK_SALT_BYTES, "pagefs key file 1",
                        kek, PFS_KEK_BYTES);
    if (secret->len == 0)
        return pfs_fail(PFS_EINVAL, "the passphrase file is blank");
    err = pfs_kek_cost_check(cost);
    if (err)
        return err;
    /* The limit applies to everything that scrypt allocates, somewhat more than its table. */
    if (EVP_PBE_scrypt((const char *)secret->bytes, secret->len, salt, PFS_KEK_SALT_BYTES,
                       UINT64_C(1) << cost->log2_n, cost->r, cost->p, 2 * PFS_KEK_MEMORY_MAX, kek,
                       PFS_KEK_BYTES) == 1)
        return 0;
    return pfs_fail(PFS_ENOMEM, "scrypt failed; it needs %zu MiB of memory", memory(cost) >> 20);
}
