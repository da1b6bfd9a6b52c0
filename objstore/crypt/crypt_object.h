/* The format of an encrypted object: encrypts whole objects, and decrypts any range of blocks.
 * crypt_object.c describes the layout. Private to objstore (crypt.c) and its tests. */
#ifndef PFS_OBJSTORE_CRYPT_CRYPT_OBJECT_H
#define PFS_OBJSTORE_CRYPT_CRYPT_OBJECT_H

#include <openssl/evp.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "objstore/crypt/volume_key.h"

#define PFS_CRYPT_BLOCK_LOG2 16
#define PFS_CRYPT_BLOCK      ((size_t)1 << PFS_CRYPT_BLOCK_LOG2) /* of plaintext */
#define PFS_CRYPT_HEADER     40
#define PFS_CRYPT_SALT       16
#define PFS_CRYPT_TAG        16
#define PFS_CRYPT_OVERHEAD   ((size_t)PFS_CRYPT_HEADER + PFS_CRYPT_TAG)
#define PFS_CRYPT_FRAME      (PFS_CRYPT_OVERHEAD + PFS_CRYPT_BLOCK) /* a block as it is stored */

/* The maximum size of an object, so that computing with sizes and offsets can't overflow. */
#define PFS_CRYPT_PLAIN_MAX (UINT64_C(1) << 48)

/* Values derived from a volume's key, computed once. Threads: any number may use it after init. */
struct pfs_crypt {
    struct pfs_volume_key key;
    unsigned char salt_key[32];
    unsigned char key_id[PFS_VOLUME_KEY_ID_BYTES];
    EVP_CIPHER *cipher; /* fetched once, since that takes a lock of OpenSSL's */
    EVP_MAC *mac;
};

/* Copies key. Errors: PFS_EINTERNAL; release isn't needed then. */
int pfs_crypt_init(struct pfs_crypt *crypt, const struct pfs_volume_key *key) PFS_MUST_USE;
/* Wipes the keys. */
void pfs_crypt_release(struct pfs_crypt *crypt);

/* The stored size of an object of plain_bytes, at most PFS_CRYPT_PLAIN_MAX. */
uint64_t pfs_crypt_stored_size(uint64_t plain_bytes);
/* The inverse of pfs_crypt_stored_size(). Errors: PFS_ECORRUPT no object has this stored size. */
int pfs_crypt_plain_size(uint64_t stored_bytes, uint64_t *plain_out) PFS_MUST_USE;

/* Encrypt a whole object into `out`, which must hold pfs_crypt_stored_size(len) bytes. The same
 * name and bytes always give the same result. Errors: PFS_EINTERNAL. */
int pfs_crypt_seal(const struct pfs_crypt *crypt, const char *name, const void *data, size_t len,
                   unsigned char *out) PFS_MUST_USE;

/* Decrypt consecutive blocks in place. Block first + i of an object of plain_bytes begins at frames
 * + i * PFS_CRYPT_FRAME; its plaintext is PFS_CRYPT_HEADER bytes further. len is the length of all
 * frames, which are complete up to the object's last one.
 * Errors, with the block in the message: PFS_ECORRUPT it isn't this block of an object with this
 * name and size; PFS_EACCES it is encrypted with another volume's key; PFS_EVERSION; PFS_EINTERNAL.
 * After an error the contents of frames must not be used. */
int pfs_crypt_unseal(const struct pfs_crypt *crypt, const char *name, uint64_t plain_bytes,
                     uint64_t first, unsigned char *frames, size_t len) PFS_MUST_USE;

#endif
