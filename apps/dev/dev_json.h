/* JSON helpers for the files that `pagefs dev` stores, and for the mount's replies.
 *
 * A stored file is encoded by updating the document that it was decoded from. So its keys keep
 * their order, and those that only a later release knows are preserved. */
#ifndef PFS_APPS_DEV_DEV_JSON_H
#define PFS_APPS_DEV_DEV_JSON_H

#include "base/err.h"
#include "base/json.h"
#include "base/json_fields.h"

/* Decode a reply of the mount. Errors: PFS_EINVAL it lacks one of the fields. */
int pfs_dev_json_read_reply(const struct pfs_json_field *fields, const json_t *reply,
                            void *out) PFS_MUST_USE;

/* Set the object's fields to the members of *in. Those that are "", 0 or false are removed. */
void pfs_dev_json_update(const struct pfs_json_field *fields, const void *in, json_t *object);
/* The object under a key, which is added if it is missing. Ownership: the parent's. */
json_t *pfs_dev_json_section(json_t *parent, const char *key);
/* A deep copy of an object; an empty one for NULL or another type. Ownership: the caller's. */
json_t *pfs_dev_json_copy(const json_t *object);

/* Replace the file dir/name atomically and durably. Only its owner may read it. */
int pfs_dev_json_write(const char *dir, const char *name, const json_t *json) PFS_MUST_USE;

#endif
