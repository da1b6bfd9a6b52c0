/* The secret that opens a key ring (volume_key.h): a passphrase, or the bytes of a key file. */
#ifndef PFS_OBJSTORE_CRYPT_KEY_SECRET_H
#define PFS_OBJSTORE_CRYPT_KEY_SECRET_H

#include <stddef.h>

#include "base/err.h"

#define PFS_PASSPHRASE_MAX 1024 /* bytes */
#define PFS_KEY_FILE_BYTES 32

enum pfs_secret_kind {
    PFS_SECRET_NONE = 0,
    PFS_SECRET_PASSPHRASE = 1,
    PFS_SECRET_KEY_FILE = 2,
};

/* Contains the bytes itself, so that releasing it leaves no copy in memory. Must not be copied. */
struct pfs_key_secret {
    enum pfs_secret_kind kind;
    size_t len;
    unsigned char bytes[PFS_PASSPHRASE_MAX];
    /* The passphrase as the first released version would have read it, if that is different: for
     * example with a CR at its end. It opens existing key rings, but is never used to create
     * one. */
    size_t former_len;
    unsigned char former[PFS_PASSPHRASE_MAX];
};

/* Create a secret from a passphrase. Every byte of `text` counts, including blanks and a line end.
 * Errors: PFS_EINVAL the text is empty or too long. */
int pfs_key_secret_passphrase(const void *text, size_t len,
                              struct pfs_key_secret *secret_out) PFS_MUST_USE;

/* Read a key, not a passphrase, from a file of 32 bytes (`openssl rand -out FILE 32`), or a text
 * file of 64 hexadecimal digits with any blanks, line ends and colons between them. Errors, with
 * the file's name in the message: PFS_ENOENT; PFS_EACCES, also if anyone but its owner has any
 * access to it; PFS_EINVAL it isn't a key; PFS_EIO. */
int pfs_key_secret_read(const char *path, struct pfs_key_secret *secret_out) PFS_MUST_USE;
/* Read a passphrase: the first line of a text file (base/textfile.h) that isn't blank, without the
 * blanks around it. If there is no such line, either secret_out->len is 0 or an error is returned.
 * Errors: those of pfs_key_secret_read(). */
int pfs_key_secret_read_passphrase(const char *path,
                                   struct pfs_key_secret *secret_out) PFS_MUST_USE;

/* Wipe the secret. May be called after an error, and more than once. */
void pfs_key_secret_release(struct pfs_key_secret *secret);

/* --- the key derived from the secret ---------------------------------------------------------- */

#define PFS_KEK_BYTES      32
#define PFS_KEK_SALT_BYTES 16

/* The cost of scrypt (RFC 7914): 128 * r * 2^log2_n bytes of memory, and p times the work. Not used
 * for a key file. */
struct pfs_kek_cost {
    unsigned log2_n, r, p;
};

/* 128 MiB and about half a second, as OWASP's Password Storage Cheat Sheet recommends. */
#define PFS_KEK_COST_DEFAULT ((struct pfs_kek_cost){.log2_n = 17, .r = 8, .p = 1})

/* Limits for costs read from a key ring, so that a manipulated one can take at most 256 MiB and
 * some seconds. */
#define PFS_KEK_LOG2_N_MIN 10
#define PFS_KEK_LOG2_N_MAX 20
#define PFS_KEK_R_MAX      32
#define PFS_KEK_P_MAX      4
#define PFS_KEK_MEMORY_MAX ((size_t)256 << 20)

/* Check the limits. Errors: PFS_EINVAL. */
int pfs_kek_cost_check(const struct pfs_kek_cost *cost) PFS_MUST_USE;

/* Derive the key that wraps the volume's key. Errors: PFS_EINVAL (cost, no passphrase), PFS_ENOMEM
 * (scrypt's memory), PFS_EINTERNAL. Ownership: the caller wipes kek. Threads: any; uses the CPU for
 * as long as cost says. */
int pfs_kek_derive(const struct pfs_key_secret *secret,
                   const unsigned char salt[PFS_KEK_SALT_BYTES], const struct pfs_kek_cost *cost,
                   unsigned char kek[PFS_KEK_BYTES]) PFS_MUST_USE;

#endif
