/* The local files of a journal that is being acquired or fetched, for memquorum.h. */
#ifndef PFS_TESTS_LIB_SEGFILES_H
#define PFS_TESTS_LIB_SEGFILES_H

#include "wal/replica.h"

/* Open the segment that begins at `start`; it is made if it is missing. */
int segfiles_open(const struct pfs_acquire *how, pfs_lsn start, struct pfs_file **out);
/* Read or write [from, to) of the local files. */
int segfiles_move(const struct pfs_acquire *how, pfs_lsn from, pfs_lsn to, unsigned char *bytes,
                  bool write);
/* Nothing stands behind lsn any more. */
int segfiles_wipe(const struct pfs_acquire *how, pfs_lsn lsn);
/* The end of what is here. */
int segfiles_end(const struct pfs_acquire *how, pfs_lsn *end);

#endif
