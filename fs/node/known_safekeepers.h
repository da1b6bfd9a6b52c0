/* Which safekeeper was last seen at each address. A volume's first configuration names the disks of
 * all its members, so this lets a volume begin while some of them are away. It is sealed JSON
 * (fs/store/sealed.h) in the registry's store:
 *
 *     pageservers/safekeepers    {"HOST:PORT": {"id": hex, "incarnation": hex}}
 *
 * It may be out of date. The volume then begins like one whose member has just lost its disk: with
 * a majority that was seen, and a member to be replaced.
 *
 * Threads: any; base/cancel.h ends the waits. */
#ifndef PFS_NODE_KNOWN_SAFEKEEPERS_H
#define PFS_NODE_KNOWN_SAFEKEEPERS_H

#include "consensus/members.h"
#include "net/tls.h"
#include "objstore/objstore.h"

struct pfs_trunks;

/* Ask who is at the members' addresses, and set their nodes; zeros: no answer. Errors: PFS_EBUSY no
 * majority answers; PFS_ENOMEM. */
int pfs_known_safekeepers_ask(struct pfs_members *members, struct pfs_tls *tls,
                              struct pfs_trunks *trunks) PFS_MUST_USE;

/* Store the nodes that are set, and set the others as far as they were ever seen. Errors: those of
 * the store, which gets a few seconds. */
int pfs_known_safekeepers_merge(struct pfs_objstore *store,
                                struct pfs_members *members) PFS_MUST_USE;

#endif
