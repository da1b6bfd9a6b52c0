#include "objstore/crypt/keyring_store.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "objstore/crypt/crypt.h"

static int stop(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    char *found = ctx;

    (void)info;
    snprintf(found, PFS_OBJ_NAME_MAX + 1, "%s", name);
    return 1;
}

/* `found` holds PFS_OBJ_NAME_MAX + 1 bytes; it is set to the first object's name, or "". */
static int first_object(struct pfs_objstore *plain, char *found)
{
    int err;

    found[0] = '\0';
    err = pfs_obj_list(plain, NULL, "", "", stop, found);
    return err > 0 ? 0 : err;
}

/* Uses get instead of head, because its errors say more. This is the first request to a store, so
 * it meets any failed login, whose message shouldn't name the key ring. */
static int has_ring(struct pfs_objstore *store, const struct pfs_obj_call *call, bool *yes)
{
    struct pfs_obj_info info;
    struct pfs_buf byte;
    int err;

    pfs_buf_init(&byte, 1);
    err = store->ops->get(store, call ? call : &(struct pfs_obj_call){0}, PFS_KEYRING_NAME, 0, 1,
                          &byte, &info);
    pfs_buf_release(&byte);
    *yes = !err;
    return !err || err == PFS_ENOENT ? 0 : pfs_context(err, "%s", store->url);
}

int pfs_objstore_check_plain(struct pfs_objstore *store, const struct pfs_obj_call *call)
{
    bool yes = false;
    int err = pfs_obj_crypt_is(store) ? 0 : has_ring(store, call, &yes);

    if (err || !yes)
        return err;
    return pfs_fail(PFS_EPERM,
                    "%s is encrypted (it has an object `" PFS_KEYRING_NAME
                    "`): to open it, give key_file=FILE or passphrase_file=FILE",
                    store->url);
}

/* --- get, put --------------------------------------------------------------------------------- */

static int no_ring(struct pfs_objstore *plain)
{
    char found[PFS_OBJ_NAME_MAX + 1];
    int err = first_object(plain, found); /* also finds out whether the bucket exists */

    if (!err && *found)
        err = pfs_fail(PFS_ENOENT,
                       "%s has objects ('%s'), but no key ring: if they are encrypted, put a copy "
                       "of its object `" PFS_KEYRING_NAME "` back, and remove nothing",
                       plain->url, found);
    return err ? err
               : pfs_fail(PFS_ENOENT,
                          "%s has no key ring; `pagefs objstore key create` creates one in an "
                          "empty store",
                          plain->url);
}

/* The object didn't fit in the buffer of a get. */
static int too_large(struct pfs_objstore *plain)
{
    struct pfs_obj_info info;
    int err = pfs_obj_head(plain, NULL, PFS_KEYRING_NAME, &info);

    if (err || info.size_bytes <= PFS_KEYRING_TEXT_MAX)
        return err ? err : pfs_fail(PFS_ENOMEM, "out of memory for a key ring");
    return pfs_fail(PFS_ECORRUPT, "%s: " PFS_KEYRING_NAME ": too large for a key ring", plain->url);
}

int pfs_obj_keyring_get(struct pfs_objstore *plain, struct pfs_keyring *ring,
                        struct pfs_obj_info *info)
{
    struct pfs_buf text;
    int err;

    pfs_buf_init(&text, PFS_KEYRING_TEXT_MAX);
    err = pfs_obj_get(plain, NULL, PFS_KEYRING_NAME, 0, UINT64_MAX, &text, info);
    if (err == PFS_ENOENT) {
        err = no_ring(plain);
    } else if (err == PFS_ENOMEM) {
        err = too_large(plain);
    } else if (!err) {
        err = pfs_keyring_decode(text.data, text.len, ring);
        err = err ? pfs_context(err, "%s: " PFS_KEYRING_NAME, plain->url) : 0;
    }
    pfs_buf_release(&text);
    return err;
}

/* etag: that of the replaced key ring; NULL: there is none */
static int put(struct pfs_objstore *plain, const struct pfs_keyring *ring, const char *etag)
{
    char text[PFS_KEYRING_TEXT_MAX];
    size_t len;
    int err;

    pfs_keyring_encode(ring, text, &len);
    err = pfs_obj_put(plain, NULL, PFS_KEYRING_NAME, text, len,
                      etag ? PFS_OBJ_IF_MATCH : PFS_OBJ_IF_ABSENT, etag, NULL);
    if (err == PFS_ECHANGED)
        err = pfs_context(err, "another process has changed the key ring; try again");
    else if (err == PFS_EUNKNOWN)
        err = pfs_context(err, "check with `pagefs objstore key list`");
    return err;
}

/* Get the volume's key out of the ring read from plain. */
static int unlock(struct pfs_objstore *plain, const struct pfs_keyring *ring,
                  const struct pfs_key_secret *secret, struct pfs_volume_key *key, unsigned *slot)
{
    int err = pfs_keyring_open(ring, secret, key, slot);

    return err ? pfs_context(err, "%s", plain->url) : 0;
}

/* --- the calls -------------------------------------------------------------------------------- */

int pfs_obj_keyring_open(struct pfs_objstore *plain, const struct pfs_key_secret *secret,
                         struct pfs_objstore **out)
{
    struct pfs_volume_key key;
    struct pfs_keyring ring;
    int err = pfs_obj_keyring_get(plain, &ring, NULL);

    if (!err)
        err = unlock(plain, &ring, secret, &key, NULL);
    if (err)
        return err;
    err = pfs_obj_crypt_open(plain, &key, out);
    pfs_volume_key_wipe(&key);
    return err;
}

int pfs_obj_keyring_create(struct pfs_objstore *plain, const struct pfs_key_secret *secret)
{
    char found[PFS_OBJ_NAME_MAX + 1];
    struct pfs_keyring ring = {.n = 0};
    struct pfs_volume_key key;
    bool yes;
    int err = has_ring(plain, NULL, &yes);

    if (!err && yes)
        return pfs_fail(PFS_EEXIST, "%s has a key ring already", plain->url);
    if (!err)
        err = first_object(plain, found);
    if (!err && *found)
        return pfs_fail(PFS_ENOTEMPTY,
                        "%s isn't empty, there is '%s': only a new store can be encrypted",
                        plain->url, found);
    if (!err)
        err = pfs_volume_key_create(&key);
    if (err)
        return err;
    err = pfs_keyring_add(&ring, &key, secret, NULL);
    pfs_volume_key_wipe(&key);
    return err ? err : put(plain, &ring, NULL);
}

int pfs_obj_keyring_add(struct pfs_objstore *plain, const struct pfs_key_secret *secret,
                        const struct pfs_key_secret *added, struct pfs_keyring *ring)
{
    struct pfs_volume_key key;
    struct pfs_obj_info info;
    int err = pfs_obj_keyring_get(plain, ring, &info);

    if (!err)
        err = unlock(plain, ring, secret, &key, NULL);
    if (err)
        return err;
    err = pfs_keyring_add(ring, &key, added, NULL);
    pfs_volume_key_wipe(&key);
    return err ? err : put(plain, ring, info.etag);
}

static int find_slot(const struct pfs_keyring *ring, const char *id, unsigned *slot)
{
    char text[PFS_KEY_SLOT_ID_TEXT];

    for (*slot = 0; *slot < ring->n; ++*slot) {
        pfs_key_slot_id(&ring->slots[*slot], text);
        if (strcmp(text, id) == 0)
            return 0;
    }
    return pfs_fail(PFS_EINVAL, "the key ring has no slot %s", id);
}

int pfs_obj_keyring_remove(struct pfs_objstore *plain, const struct pfs_key_secret *secret,
                           const char *id, struct pfs_keyring *ring)
{
    struct pfs_volume_key key;
    struct pfs_obj_info info;
    struct pfs_kek_cost cost;
    unsigned own, slot;
    int err = pfs_obj_keyring_get(plain, ring, &info);

    if (!err)
        err = find_slot(ring, id, &slot);
    if (!err)
        err = pfs_keyring_remove(ring, slot);
    if (err)
        return err;
    err = unlock(plain, ring, secret, &key, &own);
    if (err)
        return err == PFS_EACCES ? pfs_context(err, "without slot %s", id) : err;
    cost = ring->slots[own].cost;
    err = pfs_keyring_replace(ring, own, &key, secret,
                              secret->kind == PFS_SECRET_PASSPHRASE ? &cost : NULL);
    pfs_volume_key_wipe(&key);
    return err ? err : put(plain, ring, info.etag);
}
