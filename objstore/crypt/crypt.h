/* An object store that encrypts its objects with a volume's key and keeps them in another store. It
 * behaves as objstore.h describes, and passes `pagefs objstore check`. crypt_object.c says what the
 * underlying store can learn, and do without being noticed. The key ring is a plaintext object of
 * the underlying store (keyring_store.h); here it isn't listed, and its name is refused. */
#ifndef PFS_OBJSTORE_CRYPT_CRYPT_H
#define PFS_OBJSTORE_CRYPT_CRYPT_H

#include "objstore/crypt/volume_key.h"
#include "objstore/objstore.h"

/* Open an encrypting store on top of `inner`. Names, etags, times and conditions are those of the
 * underlying store. Sizes are those of the plaintext. Statistics count the requests and encrypted
 * bytes of the underlying store. A get takes one request, unless it begins past the object's end.
 * Objects that aren't encrypted with this key are listed, too, so that they can be removed; they
 * are listed with size 0 if their stored size is impossible for an encrypted object.
 *
 * Errors of calls, besides those of objstore.h: PFS_ECORRUPT the object isn't what was put under
 * this name (the message names the block); PFS_EACCES it is encrypted with another volume's key;
 * PFS_EVERSION; PFS_EINTERNAL (OpenSSL). Only verified bytes are returned.
 *
 * Memory: a put holds an encrypted copy of the object, and a get holds a copy of the blocks that
 * contain the range. Ownership: key is copied; *out owns and closes inner, but after an error the
 * caller still owns it. Errors: PFS_ENOMEM, PFS_EINTERNAL. */
int pfs_obj_crypt_open(struct pfs_objstore *inner, const struct pfs_volume_key *key,
                       struct pfs_objstore **out) PFS_MUST_USE;
/* Whether a store is an encrypting one. */
bool pfs_obj_crypt_is(const struct pfs_objstore *store);

/* The pfs_objstore.place of an encrypted store, from that of the store below it. */
uint64_t pfs_obj_crypt_place(uint64_t inner);

#endif
