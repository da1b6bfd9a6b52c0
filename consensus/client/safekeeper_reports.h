/* Collects the reports (report.h) of several safekeepers in parallel, and evaluates
 * them. */
#ifndef PFS_CONSENSUS_CLIENT_SAFEKEEPER_REPORTS_H
#define PFS_CONSENSUS_CLIENT_SAFEKEEPER_REPORTS_H

#include <jansson.h>
#include <stdint.h>

#include "base/err.h"
#include "consensus/config.h"
#include "net/tls.h"

struct pfs_report {
    char address[PFS_ADDRESS_MAX]; /* the address that was asked */
    struct pfs_peer_id expected;   /* the member that should answer there; zeros: not known */
    json_t *doc;                   /* NULL: no report, for the reason in why */
    char why[256];                 /* the error, if doc is NULL */
};

struct pfs_reports {
    unsigned n;
    struct pfs_report at[PFS_MEMBERS_MAX];
};

/* Request a status report from each member. timeout_ms limits the whole call. uuid: the volume, or
 * zeros for all volumes that we may see. Ownership: the caller releases *out. Errors: PFS_ENOMEM.
 * Missing answers are no error. */
int pfs_reports_ask(const struct pfs_members *members, struct pfs_tls *tls, const uint8_t uuid[16],
                    unsigned timeout_ms, struct pfs_reports *out) PFS_MUST_USE;
/* Like pfs_reports_ask(), with more control over how long to wait (consensus/link/conn.h). */
struct pfs_report_wait;
int pfs_reports_await(const struct pfs_members *members, struct pfs_tls *tls,
                      const uint8_t uuid[16], const struct pfs_report_wait *wait,
                      struct pfs_reports *out) PFS_MUST_USE;
/* Like pfs_reports_ask(), but uses the process's shared connections (consensus/link/trunks.h) where
 * they are open. `trunks` may be NULL, here and in the functions below. */
struct pfs_trunks;
int pfs_reports_ask_by(const struct pfs_members *members, struct pfs_tls *tls,
                       struct pfs_trunks *trunks, const uint8_t uuid[16], unsigned timeout_ms,
                       struct pfs_reports *out) PFS_MUST_USE;
void pfs_reports_release(struct pfs_reports *reports);

/* Check that a majority of the members responds now, each with its original disk. Errors: PFS_EBUSY
 * too few do; the message says who is missing and why. */
int pfs_reports_quorum(const struct pfs_members *members, struct pfs_tls *tls,
                       struct pfs_trunks *trunks, const uint8_t uuid[16]) PFS_MUST_USE;

/* Ask the volume's current safekeepers, and succeed only if a majority of them answers. Every
 * quorum has a member among these, so they know of any writer that can commit. If the reports name
 * other members, *members is replaced by those, and they are asked. Ownership: on success, the
 * caller releases *out. Errors: PFS_EAGAIN too few answer, and the message says who is missing and
 * why; PFS_ENOMEM. */
int pfs_reports_ask_majority(struct pfs_members *members, struct pfs_tls *tls,
                             struct pfs_trunks *trunks, const uint8_t uuid[16],
                             struct pfs_reports *out) PFS_MUST_USE;

/* Find the highest sequence number of the volume's root object (fs/layout/root.h) that was reported
 * to the members; 0: none. Once a majority has answered, the others aren't waited for long. Returns
 * whether a majority has answered; *out is set in any case. */
bool pfs_reports_newest_root(const struct pfs_members *members, struct pfs_tls *tls,
                             struct pfs_trunks *trunks, const uint8_t uuid[16], uint64_t *out);

/* The node that sent the report. False: the report doesn't say. */
bool pfs_report_node(const struct pfs_report *report, struct pfs_peer_id *out);
/* Whether the report comes from the expected member. A member that has lost its disk doesn't count,
 * since it knows nothing. */
bool pfs_report_is_from_member(const struct pfs_report *report);
/* The report's part about a volume, or about a branch of it, borrowed. NULL: it has none. */
const json_t *pfs_report_volume(const struct pfs_report *report, const uint8_t uuid[16]);
const json_t *pfs_report_branch_of(const struct pfs_report *report, const uint8_t uuid[16],
                                   uint32_t branch);

/* Choose a volume that the safekeepers have: the one in uuid if `given`, otherwise their only one.
 * Errors: PFS_ENOENT; PFS_EINVAL there are several, and the message lists them. */
int pfs_reports_choose(const struct pfs_reports *reports, bool given,
                       uint8_t uuid[16]) PFS_MUST_USE;
/* The newest configuration of branch `id` in the reports; zeros if there is none. */
struct pfs_config pfs_reports_config(const struct pfs_reports *reports, const uint8_t uuid[16],
                                     uint32_t id);
/* The members of a volume according to the newest configuration of its branch 0; both sets if that
 * is a joint configuration. Members that answered get the address at which they did. Errors:
 * PFS_ENOENT. */
int pfs_reports_members(const struct pfs_reports *reports, const uint8_t uuid[16],
                        struct pfs_members *out) PFS_MUST_USE;
/* Check that the volume can be restored from the safekeepers alone. Data from before the volume had
 * safekeepers may be in layers on another machine's disk. Errors: PFS_ENOENT the safekeepers lack
 * some of the data. */
int pfs_reports_whole(const struct pfs_reports *reports, const uint8_t uuid[16]) PFS_MUST_USE;
/* Update the addresses of members that answered at another address. */
void pfs_reports_locate(const struct pfs_reports *reports, struct pfs_members *members);

/* All members, as a list of objects: { "id", "incarnation", "address", "state": "there", "stranger"
 * (the member has lost its disk: another incarnation answers) or "missing", "why", "version",
 * "disk", "zone", "volume": the member's report about this volume }. NULL: out of memory. */
json_t *pfs_reports_list(const struct pfs_members *members, struct pfs_tls *tls,
                         struct pfs_trunks *trunks, const uint8_t uuid[16]);
/* Describe one member, as an element of the result of pfs_reports_list(). */
json_t *pfs_report_describe(const struct pfs_member *member, const struct pfs_report *report,
                            const uint8_t uuid[16]);

#endif
