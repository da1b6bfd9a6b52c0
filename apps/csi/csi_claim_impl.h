/* Internals of csi_claim.h: loads and stores the records of items (claims and snapshots). */
#ifndef PFS_APPS_CSI_CSI_CLAIM_IMPL_H
#define PFS_APPS_CSI_CSI_CLAIM_IMPL_H

#include "apps/csi/csi_claim.h"

#define CSI_TRIES 20 /* attempts at a step that conflicts with concurrent changes of the record */

/* Read the record with this key. If there is none, *out is all zero, so its version is 0. */
int csi_item_load(struct csi_session *s, bool is_snapshot, const struct csi_key *key,
                  struct csi_item *out) PFS_MUST_USE;
/* Like csi_item_load(), but by id. A record with the same key but another id is treated as
 * missing. */
int csi_item_load_id(struct csi_session *s, const struct csi_id *id,
                     struct csi_item *out) PFS_MUST_USE;
/* Write an item's record with this state; CSI_STATIC removes it. Errors: PFS_ECHANGED. */
int csi_item_store(struct csi_session *s, struct csi_item *item, enum csi_state state) PFS_MUST_USE;
/* Return PFS_ECHANGED, with the message for a step that has failed CSI_TRIES times. */
int csi_item_contended(const char *name);

/* Decode a record. Errors: PFS_ECORRUPT. */
int csi_item_parse(const json_t *value, uint64_t version, struct csi_item *out) PFS_MUST_USE;
/* Encode a record. NULL: a text is not UTF-8, or there is no memory. */
json_t *csi_item_json(const struct csi_item *item, enum csi_state state);

/* Complete the deletion of an item whose record says "deleting". */
int csi_item_finish_deletion(struct csi_session *s, struct csi_item *item) PFS_MUST_USE;

#endif
