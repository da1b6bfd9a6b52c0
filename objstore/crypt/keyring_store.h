/* Reads and updates the key ring of an encrypted store. Each *slot* of the ring holds the volume's
 * key, wrapped by a passphrase or a key file (volume_key.h). The ring is the object `keyring`, the
 * store's only plaintext object. Every change replaces one specific version, and writes bytes that
 * were never there before, because it draws a new salt. So a delayed request of an abandoned
 * attempt can't bring back a removed slot.
 *
 * `plain` is the underlying store, from pfs_objstore_open_plain(). Errors of all calls, besides
 * those named: those of a get and a put; PFS_ECORRUPT, PFS_EVERSION (the ring); PFS_EINTERNAL. */
#ifndef PFS_OBJSTORE_CRYPT_KEYRING_STORE_H
#define PFS_OBJSTORE_CRYPT_KEYRING_STORE_H

#include "objstore/crypt/volume_key.h"
#include "objstore/objstore.h"

#define PFS_KEYRING_NAME "keyring"

/* Like pfs_objstore_open(), but without encryption, and without any request to the store.
 * *secret_out is the secret that the options name, with kind PFS_SECRET_NONE if there is none; the
 * caller releases it. */
int pfs_objstore_open_plain(const char *url, const char *options, struct pfs_objstore **out,
                            struct pfs_key_secret *secret_out) PFS_MUST_USE;

/* Read the key ring. `info_out` may be NULL. Errors: PFS_ENOENT there is no key ring, or no
 * bucket. */
int pfs_obj_keyring_get(struct pfs_objstore *plain, struct pfs_keyring *ring_out,
                        struct pfs_obj_info *info_out) PFS_MUST_USE;

/* Open the encrypting store with the volume's key, which the secret unlocks. Ownership: *out owns
 * plain, but after an error the caller still owns it. Errors: PFS_ENOENT as above; PFS_EACCES the
 * secret opens no slot. */
int pfs_obj_keyring_open(struct pfs_objstore *plain, const struct pfs_key_secret *secret,
                         struct pfs_objstore **out) PFS_MUST_USE;

/* Create a key ring with a new key and one slot, for the secret. Nobody else may put objects there
 * meanwhile. Errors: PFS_EEXIST there is a key ring; PFS_ENOTEMPTY there are unencrypted
 * objects. */
int pfs_obj_keyring_create(struct pfs_objstore *plain,
                           const struct pfs_key_secret *secret) PFS_MUST_USE;

/* Add a slot for another secret. ring_out: the new ring. Errors: PFS_ENOENT, PFS_EACCES as above;
 * PFS_ENOSPC all 8 slots are taken; PFS_ECHANGED another process changed the ring meanwhile. */
int pfs_obj_keyring_add(struct pfs_objstore *plain, const struct pfs_key_secret *secret,
                        const struct pfs_key_secret *added,
                        struct pfs_keyring *ring_out) PFS_MUST_USE;

/* Remove the slot with this id (pfs_key_slot_id()); other slots may move. The secret must open one
 * of the remaining slots, which is wrapped again. Errors: those of pfs_obj_keyring_add();
 * PFS_EINVAL no such slot; PFS_EPERM it is the last slot. */
int pfs_obj_keyring_remove(struct pfs_objstore *plain, const struct pfs_key_secret *secret,
                           const char *id, struct pfs_keyring *ring_out) PFS_MUST_USE;

#endif
