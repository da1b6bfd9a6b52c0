/* The space on this machine's disk that uploads free, if the volume's home is object storage or a
 * pageserver. Threads: any that holds no lock. */
#ifndef PFS_FS_VOLUME_SPACE_UPLOAD_SPACE_H
#define PFS_FS_VOLUME_SPACE_UPLOAD_SPACE_H

#include "fs/volume/volume.h"

/* Whether any branch has journal or layers here that leave a nearly full disk once the home has
 * them, however long that takes. */
bool pfs_uploads_can_free_space(struct pfs_volume *vol);

/* Have the publisher run now, instead of after its interval. */
void pfs_uploads_wake(struct pfs_volume *vol);

/* Open a few closed branches that have layers here, since only the layers of open branches are
 * evicted. */
void pfs_uploads_open_closed(struct pfs_volume *vol);

#endif
