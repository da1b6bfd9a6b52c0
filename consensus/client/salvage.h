/* Reads what is left of a volume's journals from whichever safekeepers answer, without an election
 * and without a quorum. Nothing is changed on the safekeepers unless the caller *seals* a journal,
 * which prevents it from ever having a writer again.
 *
 * A journal's copy is chosen as in an election: by the latest term, and then by length. If a
 * majority has answered, that copy has all that was acknowledged.
 *
 * Threads: one at a time. Waits end when the thread is canceled (base/cancel.h). */
#ifndef PFS_CONSENSUS_CLIENT_SALVAGE_H
#define PFS_CONSENSUS_CLIENT_SALVAGE_H

#include "base/buf.h"
#include "consensus/config.h"
#include "net/tls.h"
#include "wal/segment.h"

struct pfs_salvage;

/* Ask the safekeepers for their reports: the `members` that the catalog lists, and those in `also`,
 * which may be empty. `uuid` is the id of the journals. tls is borrowed, or NULL. Errors:
 * PFS_ENOMEM. Missing answers are no error. */
int pfs_salvage_open(const uint8_t uuid[16], const struct pfs_config *members,
                     const struct pfs_members *also, struct pfs_tls *tls,
                     struct pfs_salvage **out) PFS_MUST_USE;
void pfs_salvage_close(struct pfs_salvage *s); /* s may be NULL */

/* What the safekeepers reported when they were asked. */
struct pfs_salvage_state {
    bool quorum; /* a majority of the members answers, with their disks */
    bool lost; /* so many members have lost their disks that there can never be a majority again */
    /* Some journal can never have a majority again, if damaged copies also count as lost. */
    bool damaged;
    bool exists; /* a safekeeper has the volume's own journal */
    bool sealed; /* a safekeeper has sealed the volume's own journal */
    /* Highest sequence number of a root object (fs/layout/root.h) that the safekeepers know. */
    uint64_t root;
    char writer[128];  /* the address of a connected writer; "": there is none */
    char missing[768]; /* which members don't answer, and why */
};
const struct pfs_salvage_state *pfs_salvage_state(const struct pfs_salvage *s);
/* The lowest LSN at which any safekeeper's copy of the branch's journal begins, according to the
 * reports; 0: there is no copy. */
pfs_lsn pfs_salvage_first(const struct pfs_salvage *s, uint32_t branch);

struct pfs_salvage_range {
    pfs_lsn first, end; /* of the best copy; both 0: there is none */
    bool complete;      /* a majority has answered */
};
/* Choose the copy of a journal to read. `seal`: first fence its writer, and keep it from ever
 * having another. Errors: PFS_EIO a safekeeper has stopped answering; PFS_EACCES; PFS_ECANCELED. */
int pfs_salvage_choose(struct pfs_salvage *s, uint32_t branch, bool seal,
                       struct pfs_salvage_range *out) PFS_MUST_USE;

/* Append the bytes [from, to) of the chosen copy to out, unverified. `from` and `to` are ends of
 * records or of segments. *end is less than `to` if the rest can't be read from that copy. Errors:
 * PFS_EIO; PFS_EAGAIN the journal has had an election since; PFS_ENOMEM, PFS_ECANCELED. */
int pfs_salvage_read(struct pfs_salvage *s, pfs_lsn from, pfs_lsn to, struct pfs_buf *out,
                     pfs_lsn *end) PFS_MUST_USE;

#endif
