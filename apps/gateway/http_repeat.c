#include "apps/gateway/http_repeat.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "apps/gateway/token.h"
#include "base/durable.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/path.h"

#define MAC_LEN      32
#define NONCE_LEN    12
#define TAG_LEN      16
#define NAME_LEN     32
#define ANSWER_MAX   (1 << 20)
#define SWEEP_ONE_IN 16 /* new files */

/* --- secrets ---------------------------------------------------------------------------------- */

static bool derive(const char *token, const char *purpose, const char *key, unsigned char *out)
{
    const struct pfs_path text = pfs_path("%s:%s", purpose, key);

    return HMAC(EVP_sha256(), token, (int)strlen(token), (const unsigned char *)text.s,
                strlen(text.s), out, NULL) != NULL;
}

static bool digest(const char *token, const json_t *what, unsigned char *out)
{
    char *text = json_dumps(what, JSON_COMPACT | JSON_SORT_KEYS);
    const bool good = text && HMAC(EVP_sha256(), token, (int)strlen(token),
                                   (const unsigned char *)text, strlen(text), out, NULL);

    free(text);
    return good;
}

/* Encrypt or decrypt the len bytes between a nonce and a tag, in place. */
static bool cipher(const struct pfs_repeat *r, unsigned char *sealed, size_t len, bool encrypts)
{
    EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();
    unsigned char *text = sealed + NONCE_LEN, *tag = text + len;
    int n;
    const bool good =
        ctx && EVP_CipherInit_ex(ctx, EVP_aes_256_gcm(), NULL, r->key, sealed, encrypts) == 1 &&
        EVP_CipherUpdate(ctx, text, &n, text, (int)len) == 1 &&
        (encrypts || EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_GCM_SET_TAG, TAG_LEN, tag) == 1) &&
        EVP_CipherFinal_ex(ctx, tag, &n) == 1 &&
        (!encrypts || EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_GCM_GET_TAG, TAG_LEN, tag) == 1);

    EVP_CIPHER_CTX_free(ctx);
    return good;
}

/* --- files ------------------------------------------------------------------------------------ */

/* Remove old files, and return how many are left. */
static unsigned sweep(const char *path, bool removes)
{
    const time_t oldest = time(NULL) - (time_t)PFS_REPEAT_HOURS * 3600;
    DIR *dir = opendir(path);
    unsigned n = 0;
    struct stat st;

    for (const struct dirent *e; dir && (e = readdir(dir));)
        if (strlen(e->d_name) == NAME_LEN)
            n += !removes || fstatat(dirfd(dir), e->d_name, &st, 0) != 0 || st.st_mtime >= oldest ||
                 unlinkat(dirfd(dir), e->d_name, 0) != 0;
    if (dir)
        closedir(dir);
    return n;
}

static int open_file(const char *dir, const unsigned char *name, int *fd)
{
    char text[NAME_LEN + 1];
    struct pfs_path path;

    pfs_hex_encode(name, NAME_LEN / 2, text);
    path = pfs_path("%s/%s", dir, text);
    if (access(path.s, F_OK) != 0 && sweep(dir, name[0] % SWEEP_ONE_IN == 0) >= PFS_REPEAT_MAX &&
        sweep(dir, true) >= PFS_REPEAT_MAX)
        return pfs_fail(PFS_EAGAIN,
                        "the token has used %d Idempotency-Keys in %d hours, the maximum",
                        PFS_REPEAT_MAX, PFS_REPEAT_HOURS);
    *fd = open(path.s, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (*fd < 0 || flock(*fd, LOCK_EX) != 0)
        return pfs_fail_errno(errno, "saving the Idempotency-Key");
    return 0;
}

static int write_intent(int fd, const char *dir, const unsigned char *mac)
{
    int err = 0;

    errno = ENOSPC;
    if (pwrite(fd, mac, MAC_LEN, 0) != MAC_LEN || fdatasync(fd) || pfs_sync_dir(dir)) {
        err = pfs_fail_errno(errno, "saving the Idempotency-Key");
        (void)!ftruncate(fd, 0);
    }
    return err;
}

static int read_answer(const struct pfs_repeat *r, size_t size, const unsigned char *mac,
                       json_t **answer)
{
    unsigned char *file = size <= ANSWER_MAX ? malloc(size) : NULL;
    const size_t len = size - MAC_LEN - NONCE_LEN - TAG_LEN;
    int result = 1;

    if (!file || pread(r->fd, file, size, 0) != (ssize_t)size)
        result = pfs_fail(PFS_EIO, "the saved response can't be read");
    else if (size >= MAC_LEN && memcmp(file, mac, MAC_LEN) != 0)
        result = pfs_fail(PFS_ECHANGED, "this Idempotency-Key was used for another request");
    else if (size <= MAC_LEN + NONCE_LEN + TAG_LEN || !cipher(r, file + MAC_LEN, len, false) ||
             !(*answer = json_loadb((char *)file + MAC_LEN + NONCE_LEN, len, 0, NULL)))
        result = pfs_fail(PFS_EUNKNOWN, "the gateway stopped during this request, which may or may "
                                        "not have taken effect: check, and resend it if necessary");
    free(file);
    return result;
}

static void release(struct pfs_repeat *r)
{
    OPENSSL_cleanse(r->key, sizeof(r->key));
    if (r->fd < 0)
        return;
    (void)flock(r->fd, LOCK_UN); /* a child may have inherited it */
    close(r->fd);
}

int pfs_repeat_begin(struct pfs_repeat *r, const char *state_dir, const char *token,
                     const char *key, const json_t *what, json_t **answer)
{
    unsigned char name[MAC_LEN], mac[MAC_LEN];
    char id[PFS_TOKEN_ID_LEN + 1];
    struct pfs_path dir;
    struct stat st;
    int result;

    r->fd = -1;
    if (!pfs_token_id_of(token, id) || !derive(token, "name", key, name) ||
        !derive(token, "key", key, r->key) || !digest(token, what, mac))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    dir = pfs_path("%s/tokens/%s", state_dir, id);
    result = open_file(dir.s, name, &r->fd);
    if (!result && fstat(r->fd, &st) != 0)
        result = pfs_fail_errno(errno, "saving the Idempotency-Key");
    else if (!result)
        result = st.st_size ? read_answer(r, (size_t)st.st_size, mac, answer)
                            : write_intent(r->fd, dir.s, mac);
    if (result)
        release(r);
    return result;
}

static bool write_answer(const struct pfs_repeat *r, const json_t *answer)
{
    const size_t len = json_dumpb(answer, NULL, 0, JSON_COMPACT), size = NONCE_LEN + len + TAG_LEN;
    unsigned char *sealed = malloc(size);
    const bool good = sealed && RAND_bytes(sealed, NONCE_LEN) == 1 &&
                      json_dumpb(answer, (char *)sealed + NONCE_LEN, len, JSON_COMPACT) == len &&
                      cipher(r, sealed, len, true) &&
                      pwrite(r->fd, sealed, size, MAC_LEN) == (ssize_t)size;

    free(sealed);
    return good;
}

void pfs_repeat_end(struct pfs_repeat *r, const json_t *answer)
{
    if (!(answer ? write_answer(r, answer) : ftruncate(r->fd, 0) == 0) || fdatasync(r->fd) != 0)
        pfs_log_warn("gateway", "a response can't be saved for its Idempotency-Key: %s",
                     strerror(errno));
    release(r);
}
