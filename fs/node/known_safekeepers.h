/* Records which safekeeper was last seen at each address. A volume's first configuration names the
 * disks of all its members, so this record lets a volume be created while some members are
 * unavailable. The record is sealed JSON (fs/store/sealed.h) in the prefix's object store:
 *
 *     pageservers/safekeepers    {"HOST:PORT": {"id": hex, "incarnation": hex}}
 *
 * The record may be out of date. The new volume is then in the same state as a volume whose member
 * has just lost its disk: a majority has answered, and one member must be replaced.
 *
 * Threads: any; base/cancel.h cancels the waits. */
#ifndef PFS_NODE_KNOWN_SAFEKEEPERS_H
#define PFS_NODE_KNOWN_SAFEKEEPERS_H

#include "consensus/members.h"
#include "net/tls.h"
#include "objstore/objstore.h"

struct pfs_trunks;

/* Ask the safekeeper at each member's address for its identity, and set the member's `node`; zeros
 * if it doesn't answer. Errors: PFS_EBUSY no majority answers; PFS_ENOMEM. */
int pfs_known_safekeepers_ask(struct pfs_members *members, struct pfs_tls *tls,
                              struct pfs_trunks *trunks) PFS_MUST_USE;

/* Record the identities of the members whose `node` is set, and fill in the other members from the
 * record, if it has them. Errors: those of the store, with a timeout of a few seconds. */
int pfs_known_safekeepers_merge(struct pfs_objstore *store,
                                struct pfs_members *members) PFS_MUST_USE;

#endif
