/* Asks safekeepers to remove all journals of a volume that no longer exists. */
#ifndef PFS_CONSENSUS_CLIENT_JOURNAL_PURGE_H
#define PFS_CONSENSUS_CLIENT_JOURNAL_PURGE_H

#include "net/tls.h"

/* Ask the safekeeper at this address to remove the volume's journals, and wait until its report no
 * longer lists any. This needs the owner's right, can't be undone, and may be repeated. tls: NULL
 * for none. Waits for a few seconds at most. Errors: PFS_EAGAIN the safekeeper is unavailable or
 * not done yet, and the message says which; PFS_ECANCELED. Threads: any. */
int pfs_journals_purge(const char *address, struct pfs_tls *tls,
                       const uint8_t uuid[16]) PFS_MUST_USE;

#endif
