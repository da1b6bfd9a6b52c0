/* Frees local disk space by uploading, for a volume that is stored in object storage or on a
 * pageserver.
 * Threads: any; the caller holds no lock. */
#ifndef PFS_FS_VOLUME_SPACE_UPLOAD_SPACE_H
#define PFS_FS_VOLUME_SPACE_UPLOAD_SPACE_H

#include "fs/volume/volume.h"

/* Whether any branch has local journal or layers that can be removed from a nearly full disk once
 * they are uploaded, however long the upload takes. If so, the next upload (fs/publish) starts now,
 * instead of after its interval. `branch` is the one whose writer waits. */
bool pfs_uploads_free_space(struct pfs_volume *vol, uint32_t branch);

/* Open a few closed branches that have layers here, since only the layers of open branches are
 * evicted. */
void pfs_uploads_open_closed(struct pfs_volume *vol);

#endif
