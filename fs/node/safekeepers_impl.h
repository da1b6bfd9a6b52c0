/* The state of a node's connection to its safekeepers. Private to safekeepers.c and
 * safekeepers_start.c. */
#ifndef PFS_NODE_SAFEKEEPERS_IMPL_H
#define PFS_NODE_SAFEKEEPERS_IMPL_H

#include "fs/node/node_impl.h"
#include "fs/node/quorum_notice.h"
#include "fs/node/safekeepers.h"
#include "fs/node/tls_files.h"

#define ASK_MS    5000
#define TERM_FILE "branches/0/term"

struct pfs_safekeepers {
    struct pfs_node *node;
    const struct pfs_mount_options *opt; /* the node's */
    uint8_t uuid[16];                    /* the id of the volume's journals */
    uint32_t incarnation;
    struct pfs_members members; /* as known to the catalog, or the safekeepers, at the start */
    bool first;                 /* the volume is to become replicated */
    bool holds;                 /* only holds branch 0 for a standby, without writing */
    struct pfs_tls_files files;
    struct pfs_tls *tls;       /* NULL: no TLS; belongs to `trunks`, if that is set */
    struct pfs_trunks *trunks; /* shared connections, from the node's configuration */
    struct pfs_quorum *quorum;
    struct pfs_quorum_wait wait;
    char *writer;
};

#endif
