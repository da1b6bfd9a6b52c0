/* Parses and generates the CSI ids of *items* (claims and snapshots). An id consists of pagefs
 * names:
 *
 *     VOLUME/BRANCH     a volume of CSI, here called a claim
 *     VOLUME@SNAPSHOT   a snapshot
 *
 * The driver names what it creates KEY.RANDOM. For a claim with its own volume this is the volume's
 * name, and the branch is main; otherwise it is the name of the branch or snapshot. KEY is the name
 * that CSI gave the item, or is derived from that name, and is the key of the item's record. RANDOM
 * distinguishes the item from anything that others have created, and from an earlier item of the
 * same name. */
#ifndef PFS_APPS_CSI_CSI_ID_H
#define PFS_APPS_CSI_CSI_ID_H

#include <stdbool.h>

#include "base/err.h"

#define CSI_VOLUME_MAX 63  /* bytes, as in pagefs */
#define CSI_REF_MAX    255 /* bytes of a branch's or snapshot's name, as in pagefs */
#define CSI_KEY_MAX    54

struct csi_id {
    char text[CSI_VOLUME_MAX + 1 + CSI_REF_MAX + 1];
    char volume[CSI_VOLUME_MAX + 1];
    char name[CSI_REF_MAX + 1]; /* of the branch or snapshot */
    bool is_snapshot;
};

struct csi_key {
    char s[CSI_KEY_MAX + 1];
};

/* Parse an id. Errors: PFS_ENOENT the id is malformed, so no item can have it. */
int csi_id_parse(const char *text, struct csi_id *out) PFS_MUST_USE;

/* The key for a name, which may be any text. */
struct csi_key csi_key_of_name(const char *name);
/* Extract the key from an id that the driver has created. Returns false if the driver can't have
 * created this id. */
bool csi_key_of_id(const struct csi_id *id, struct csi_key *out);

/* Generate a new id within `volume`. If `volume` is NULL, the id names a new volume. */
void csi_id_make(const struct csi_key *key, const char *volume, bool is_snapshot,
                 struct csi_id *out);
/* Whether the id names a volume's initial branch, main. */
bool csi_id_is_main(const struct csi_id *id);

#endif
