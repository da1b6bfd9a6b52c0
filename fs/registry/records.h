/* Records: small JSON objects that programs keep below a prefix, each with a kind and a key.
 * pagefs-csi has one for each claim. Nothing here knows what they mean.
 *
 * No object store supports conditional deletion, and a removal may take effect at any later time
 * (objstore.h). So a record isn't stored as a separate object. Each kind has PFS_RECORD_SHARDS
 * objects (shards) in the registry's store (registry.h), which are created when they are first
 * needed and are only ever replaced, by compare-and-swap. That also bounds the requests of a
 * listing.
 *
 *     records/KIND/NN    a sealed document (fs/store/sealed.h):
 *                        {"change": random, "records": {KEY: {"version": N, "value": {…}}, …}}
 *
 * A key's group is what precedes its first '/', or all of it. NN is the group's checksum modulo the
 * number of shards, in two decimal digits. Records are ordered by shard, and then by key.
 *
 * Errors of all functions: PFS_EINVAL the kind or key; those of the store; PFS_ECORRUPT,
 * PFS_EVERSION. Threads: any, in any number of processes. They can be canceled (base/cancel.h). */
#ifndef PFS_REGISTRY_RECORDS_H
#define PFS_REGISTRY_RECORDS_H

#include "base/json.h"
#include "objstore/bundle.h"
#include "objstore/objstore.h"

#define PFS_RECORDS_MAGIC    "pagefs-records"
#define PFS_RECORD_SHARDS    32
#define PFS_RECORD_KIND_MAX  32   /* bytes: small letters, digits and '-' */
#define PFS_RECORD_KEY_MAX   512  /* bytes of UTF-8 */
#define PFS_RECORD_VALUE_MAX 4096 /* bytes of compact JSON */
#define PFS_RECORDS_PAGE     256  /* the most records that one pfs_records_list() returns */

/* Read a record. If there is none, *value is NULL and *version 0. The caller releases *value. */
int pfs_records_get(struct pfs_objstore *store, const char *kind, const char *key, json_t **value,
                    uint64_t *version) PFS_MUST_USE;

/* Replace a record if its version is *version (0: if the record doesn't exist), and set *version to
 * the new version, which is random. `value` is borrowed; NULL removes the record. Errors:
 * PFS_ECHANGED the record has another version, although this change may have been stored and then
 * overwritten; PFS_ENOSPC the shard is full; PFS_EAGAIN other processes keep changing the shard. */
int pfs_records_put(struct pfs_objstore *store, const char *kind, const char *key,
                    const json_t *value, uint64_t *version) PFS_MUST_USE;

/* Append up to PFS_RECORDS_PAGE records to the empty array `list`, each as {key, version, value}.
 * group: only those whose keys begin with this and a '/'; after: only records that follow this key,
 * which needn't exist. Both may be NULL. *more: others may follow. */
int pfs_records_list(struct pfs_objstore *store, const char *kind, const char *group,
                     const char *after, json_t *list, bool *more) PFS_MUST_USE;

/* pfs_records_save() adds all shards to a bundle (objstore/bundle.h). pfs_records_restore()
 * replaces a store's shards by those in a bundle; nobody may use the store meanwhile. */
int pfs_records_save(struct pfs_objstore *store, struct pfs_bundle *bundle) PFS_MUST_USE;
int pfs_records_restore(const struct pfs_bundle *bundle, struct pfs_objstore *store) PFS_MUST_USE;

/* Decode a shard; `name` is for messages. The caller releases *records, which is the shard's field
 * "records". */
int pfs_records_parse(const char *name, const void *text, size_t len,
                      json_t **records) PFS_MUST_USE;

#endif
