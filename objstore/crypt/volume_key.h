/* The key of a volume with encrypted objects (crypt.h), and the key ring that holds it.
 *
 * The volume's key is random and never changes. Each slot of the key ring contains it, wrapped by a
 * key derived from a passphrase or a key file; any one of these opens the volume. So adding,
 * removing or changing a passphrase rewrites the key ring, a few hundred bytes, and no data. That
 * doesn't lock out anyone who already had the key, or who kept an old key ring and its passphrase.
 *
 * Reading a key ring reveals nothing unless a passphrase can be guessed. Losing it means losing the
 * volume, so keep copies.
 *
 * Threads: a key ring belongs to one thread; any number may read a key. */
#ifndef PFS_OBJSTORE_CRYPT_VOLUME_KEY_H
#define PFS_OBJSTORE_CRYPT_VOLUME_KEY_H

#include <stddef.h>

#include "base/err.h"
#include "objstore/crypt/key_secret.h"

#define PFS_VOLUME_KEY_BYTES    32
#define PFS_VOLUME_KEY_ID_BYTES 8
#define PFS_KEY_SLOTS_MAX       8
#define PFS_KEYRING_TEXT_MAX    2048 /* bytes */

struct pfs_volume_key {
    unsigned char bytes[PFS_VOLUME_KEY_BYTES];
};

/* Generate a random key. Errors: PFS_EINTERNAL no random numbers are available. */
int pfs_volume_key_create(struct pfs_volume_key *key_out) PFS_MUST_USE;
/* Compute an id that distinguishes keys but reveals nothing about them. Errors: PFS_EINTERNAL. */
int pfs_volume_key_id(const struct pfs_volume_key *key,
                      unsigned char id_out[PFS_VOLUME_KEY_ID_BYTES]) PFS_MUST_USE;
void pfs_volume_key_wipe(struct pfs_volume_key *key);

/* --- the key ring ----------------------------------------------------------------------------- */

struct pfs_key_slot {
    enum pfs_secret_kind kind;
    struct pfs_kek_cost cost; /* for a passphrase, else zeros */
    unsigned char salt[PFS_KEK_SALT_BYTES];
    unsigned char wrapped[PFS_VOLUME_KEY_BYTES + 16]; /* the key and its tag */
};

#define PFS_KEY_SLOT_ID_TEXT 9

/* The id by which users refer to a slot, independent of its position: the beginning of its salt in
 * hexadecimal. It changes when the slot is wrapped again. */
void pfs_key_slot_id(const struct pfs_key_slot *slot, char text[PFS_KEY_SLOT_ID_TEXT]);

/* Contains no secrets. {0} has no slots. */
struct pfs_keyring {
    unsigned char key_id[PFS_VOLUME_KEY_ID_BYTES]; /* the id of the key in all slots */
    unsigned n;
    struct pfs_key_slot slots[PFS_KEY_SLOTS_MAX];
};

/* Add a slot at the end. cost is for a passphrase; NULL: the default. Errors: PFS_EINVAL the ring
 * holds another key, or cost is out of bounds; PFS_ENOSPC all 8 slots are taken; PFS_ENOMEM,
 * PFS_EINTERNAL. After an error the ring is unchanged. */
int pfs_keyring_add(struct pfs_keyring *ring, const struct pfs_volume_key *key,
                    const struct pfs_key_secret *secret,
                    const struct pfs_kek_cost *cost) PFS_MUST_USE;

/* Get the key from the first slot that the secret opens, and its number in *slot_out (may be NULL).
 * Each passphrase slot that is tried takes as long as its cost says.
 * Errors: PFS_EACCES the secret opens no slot; PFS_ECORRUPT a slot contains another key than the
 * ring's; PFS_ENOMEM, PFS_EINTERNAL. Ownership: the caller wipes *key_out; after an error it is
 * zeros. */
int pfs_keyring_open(const struct pfs_keyring *ring, const struct pfs_key_secret *secret,
                     struct pfs_volume_key *key_out, unsigned *slot_out) PFS_MUST_USE;

/* Replace a slot's secret. Errors: as for add; PFS_EINVAL no such slot. */
int pfs_keyring_replace(struct pfs_keyring *ring, unsigned slot, const struct pfs_volume_key *key,
                        const struct pfs_key_secret *secret,
                        const struct pfs_kek_cost *cost) PFS_MUST_USE;

/* Remove a slot; later ones move up. Errors: PFS_EINVAL no such slot; PFS_EPERM it is the last one,
 * without which nobody could read the volume again. */
int pfs_keyring_remove(struct pfs_keyring *ring, unsigned slot) PFS_MUST_USE;

/* --- text format (keyring_text.c) ------------------------------------------------------------- */

/* Encode the ring as text, with a final '\0'. */
void pfs_keyring_encode(const struct pfs_keyring *ring, char text_out[PFS_KEYRING_TEXT_MAX],
                        size_t *len_out);
/* Decode the text. Each ring has exactly one valid text. Errors: PFS_ECORRUPT the message says what
 * is wrong; PFS_EVERSION. *ring_out is undefined then. */
int pfs_keyring_decode(const void *text, size_t len, struct pfs_keyring *ring_out) PFS_MUST_USE;

#endif
