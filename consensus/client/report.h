/* The report of a safekeeper, as JSON, for anyone with the right to request it: `pagefs safekeeper
 * list`, a mount that checks whether there is another writer, or a takeover that must find out what
 * exists. It contains only the volumes that the requester's certificate allows.
 *
 *   { "id": 1, "incarnation": "9f3c…", "version": "…", "address": "127.0.0.1:5454",
 *     "disk": { "free_bytes": …, "total_bytes": … },
 *     "volumes": [ { "uuid": "…", "bytes": …, "quota_bytes": …, "root": 17,
 *         "branches": [ { "branch": 1, "term": 3, "leader": "6f…", "heard_ms": 120,
 *             "writer": "10.0.0.9:41234", "connected": true,
 *             "first": "0/1000000", "commit": "…", "flush": "…", "write": "…", "config": {
 *                 "term": 3, "generation": 1,
 *                 "now": [ { "id": 1, "incarnation": "…", "address": "…" } ],
 *                 "next": [] } } ] } ] }
 *
 * Each incarnation of a volume is listed by itself, with the id of its journals (base/uuid.h).
 * root: the highest sequence of a root that its owners have named.
 * heard_ms: time since the last message from the leader of the term, which connects from `writer`;
 * -1: this process has received none. connected: the leader still is, and hasn't announced that it
 * stopped writing. Random 64-bit IDs are hexadecimal strings.
 *
 * "impaired" has the volumes that refuse some appends, whichever volume was asked about:
 * { UUID: "quota" or "damage" }. Older versions omit it.
 *
 * Whoever may read all volumes also gets "missed_by", the uuid of a volume that expects this
 * safekeeper's former disk, if a pageserver has named one. */
#ifndef PFS_CONSENSUS_CLIENT_REPORT_H
#define PFS_CONSENSUS_CLIENT_REPORT_H

#include <jansson.h>

#include "consensus/acceptor.h"

/* A PUBLISHED of branch 0 to this incarnation ends "missed_by", if that names its volume. */
#define PFS_NO_FORMER_DISK UINT64_MAX

/* The JSON object of a branch, and of a configuration. NULL: out of memory. */
json_t *pfs_report_branch(uint32_t branch, const struct pfs_acceptor *acceptor, int64_t heard_ms,
                          const char *writer, bool connected);
json_t *pfs_report_config(const struct pfs_config *config);
/* Decode a configuration, and check it with pfs_config_valid(). *out is set only on success.
 * Errors: PFS_EINVAL; the message says what is missing or wrong. */
int pfs_report_read_config(const json_t *doc, struct pfs_config *out) PFS_MUST_USE;

/* The UUID in a report's part about a volume. False: it has none. */
bool pfs_report_read_uuid(const json_t *volume, uint8_t uuid[16]);
/* A report's part about a volume, and that part's about a branch, borrowed. NULL: it has none, or
 * is NULL itself. */
const json_t *pfs_report_find_volume(const json_t *doc, const uint8_t uuid[16]);
const json_t *pfs_report_find_branch(const json_t *volume, uint32_t branch);

#endif
