/* Sends the driver's requests to pageservers, and accesses the records that they store for the
 * driver below the prefix (fs/registry/records.h). A record is a small JSON object, found by its
 * kind and key.
 *
 *     struct csi_session s = {.volumes = driver->volumes};
 *     …
 *     csi_session_release(&s);
 *
 * Errors of all functions: those of pfs_client_call(); PFS_ECANCELED (base/cancel.h). After
 * PFS_EIO, PFS_EUNKNOWN and PFS_ECANCELED a change may have been made.
 * Threads: one at a time for each session. */
#ifndef PFS_APPS_CSI_CSI_RECORD_H
#define PFS_APPS_CSI_CSI_RECORD_H

#include <stdint.h>

#include "apps/csi/csi_id.h"
#include "base/json.h"

/* The kinds of records, and their keys. */
#define CSI_CLAIMS    "csi-claims"    /* by the claim's key (csi_id.h); see csi_claim.h */
#define CSI_SNAPSHOTS "csi-snapshots" /* by the snapshot's key */
#define CSI_RETIRED   "csi-retired"   /* by VOLUME/NAME: csi_retired.h */
#define CSI_HOLDERS   "csi-holders"   /* by a claim's id; removed with the claim's branch */

/* The pageserver connections of one CSI call, which are opened on demand. */
struct csi_session {
    const char *volumes; /* "pagefs://HOSTS"; borrowed */
    struct pfs_client *prefix, *volume;
    char volume_name[CSI_VOLUME_MAX + 1];
};

/* Close the session's connections. The thread's error message stays as it is. */
void csi_session_release(struct csi_session *s);

/* Send a request about a volume or, if that is NULL, about the prefix. Ownership: takes the
 * request, which may be NULL if building it failed; the caller releases *reply. reply may be
 * NULL. */
int csi_ask(struct csi_session *s, const char *volume, json_t *request,
            json_t **reply) PFS_MUST_USE;

/* Read a record. If there is none, *value is NULL and *version 0. The caller releases *value. */
int csi_record_get(struct csi_session *s, const char *kind, const char *key, json_t **value,
                   uint64_t *version) PFS_MUST_USE;

/* Replace a record if its version is *version (0: if it doesn't exist), and set *version to the new
 * version. value: borrowed, at most 4 KiB as text; NULL removes the record. Errors: PFS_ECHANGED
 * the record has another version now. This change may still have been applied, so read the record
 * again. */
int csi_record_put(struct csi_session *s, const char *kind, const char *key, const json_t *value,
                   uint64_t *version) PFS_MUST_USE;

/* Visit the records of a kind, in an order that never changes. group: only those whose keys begin
 * with this and a '/'; or NULL. after: only those after this key, which needn't exist; or NULL.
 * `visit` may use the session. A result other than 0 ends the walk and is returned. */
typedef int csi_record_fn(void *ctx, const char *key, const json_t *value, uint64_t version);
int csi_record_each(struct csi_session *s, const char *kind, const char *group, const char *after,
                    csi_record_fn *visit, void *ctx) PFS_MUST_USE;

#endif
