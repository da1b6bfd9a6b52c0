/* Creates, finds and deletes claims and snapshots, independent of gRPC. Both are called *items*. An
 * item's state is stored in a *record* on the pageservers (csi_record.h):
 *
 *     (no record) ──▶ creating ──▶ ready ──▶ deleting ──▶ (no record)
 *                        └──────────────────────▲
 *
 * The record is written before anything is created, and removed last, each time on the condition
 * that nobody else has changed it. So any process can complete what another has begun, even while
 * the other process is still working on it. Only an item that is ready exists for CSI.
 *
 * Any other branch or snapshot is a static item: it has no record, and is never deleted.
 * Errors of all functions: those of csi_record.h. Threads: any, with a session each. */
#ifndef PFS_APPS_CSI_CSI_CLAIM_H
#define PFS_APPS_CSI_CSI_CLAIM_H

#include "apps/csi/csi_record.h"

#define CSI_NAME_MAX  256 /* bytes; CSI promises 128 */
#define CSI_POINT_MAX 255

enum csi_state { CSI_STATIC, CSI_CREATING, CSI_READY, CSI_DELETING };

/* The parameters of a storage or snapshot class (csi_class.h). All zero: the defaults. */
struct csi_class {
    uint64_t retention_ns;
    uint64_t history_percent; /* of the capacity */
    uint64_t page_size;
    char point[CSI_POINT_MAX + 1]; /* a point in history: the part after the '@', such as "-5min" */
};

struct csi_item {
    struct csi_id id;
    enum csi_state state;
    char name[CSI_NAME_MAX + 1];
    /* The item that this one was created from; source.text is "" if there is none. */
    struct csi_id source;
    uint64_t capacity_bytes; /* the claim's size, or that of a snapshot's source; 0: no limit */
    uint64_t created_ns;
    struct csi_class class;
    /* The source's point, in a form that doesn't depend on the current time; "": now. */
    char point[CSI_POINT_MAX + 1];
    /* The pod of an inline volume (csi_inline.h), which isn't listed; otherwise NULL. */
    json_t *note;
    uint64_t version; /* the version of the item's record */
};

/* Release an item, which may be zeroed or already released. Every function that fills in an item
 * leaves it in such a state after an error. */
void csi_item_release(struct csi_item *item);

struct csi_item_spec {
    const char *name;
    bool is_snapshot;
    const char *source; /* an id, or NULL */
    /* 0: not given. An item is at least as large as its source. */
    uint64_t required_bytes, limit_bytes;
    struct csi_class class;
    const json_t *note;
    /* May be NULL. Called only for an item that is new: it may replace the class's point. */
    int (*choose_point)(void *ctx, char point[CSI_POINT_MAX + 1]);
    void *ctx;
};

/* Create an item. If an item of this name exists, complete its creation if necessary, and return
 * it.
 * Errors: PFS_EEXIST the existing item doesn't match the request; PFS_ENOENT the source doesn't
 * exist; PFS_ERANGE the size is out of range, or the point is outside the retained history;
 * PFS_EINVAL; PFS_ENOSPC, PFS_EDQUOT. These errors leave nothing behind; after any other, repeat
 * the call or delete the item. */
int csi_item_create(struct csi_session *s, const struct csi_item_spec *spec,
                    struct csi_item *out) PFS_MUST_USE;

/* Find an item that is ready or static. Errors: PFS_ENOENT. */
int csi_item_find(struct csi_session *s, const char *id, struct csi_item *out) PFS_MUST_USE;

/* Ask the volume about a branch or snapshot. The caller releases *out, which is the answer to
 * branch.lineage, or the element of snapshot.list. Errors: PFS_ENOENT. */
int csi_ref_describe(struct csi_session *s, const struct csi_id *id, json_t **out) PFS_MUST_USE;
/* Find the claim that was created with this name, if it is ready. Errors: PFS_ENOENT. */
int csi_claim_find_named(struct csi_session *s, const char *name,
                         struct csi_item *out) PFS_MUST_USE;

/* Given a branch's description from csi_ref_describe(), return the name of the field that holds the
 * claim's size: "capacity_bytes" if that is set, or else "quota_bytes". */
const char *csi_ref_size_field(const json_t *ref);

/* Delete an item in any state. Its branch stays as long as others need it. Succeeds if the item is
 * static or doesn't exist. Errors: PFS_EBUSY it has a writer, is protected or held, and stays. */
int csi_item_delete(struct csi_session *s, const char *id) PFS_MUST_USE;
/* Like csi_item_delete(), for the claim that was created with this name. */
int csi_claim_delete_named(struct csi_session *s, const char *name) PFS_MUST_USE;

/* Complete the deletions that others have begun, and remove what is no longer needed. An item that
 * fails is logged. */
int csi_sweep(struct csi_session *s) PFS_MUST_USE;

/* Raise a claim's size to at least required_bytes; *capacity_bytes receives the resulting size.
 * Errors: PFS_ENOENT; PFS_ERANGE the size already exceeds limit_bytes. */
int csi_claim_expand(struct csi_session *s, const char *id, uint64_t required_bytes,
                     uint64_t limit_bytes, uint64_t *capacity_bytes) PFS_MUST_USE;

/* Visit the items of a kind (CSI_CLAIMS, CSI_SNAPSHOTS) in any state, as csi_record_each() does. */
typedef int csi_item_fn(void *ctx, const struct csi_item *item);
int csi_item_each(struct csi_session *s, const char *kind, const char *after, csi_item_fn *visit,
                  void *ctx) PFS_MUST_USE;

#endif
