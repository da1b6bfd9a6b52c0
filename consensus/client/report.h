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
 * root: the highest sequence number of a root object (fs/layout/root.h) that the volume's owners
 * have reported.
 * heard_ms: time since the last message from the leader of the term, which connects from `writer`;
 * -1: this process has received none. connected: the leader is still connected, and hasn't
 * announced that it stopped writing. Random 64-bit IDs are hexadecimal strings.
 *
 * "impaired" has the volumes that refuse some appends, whichever volume was asked about:
 * { UUID: "quota" or "damage" }.
 *
 * Whoever may read all volumes also gets "missed_by", the uuid of a volume that expects this
 * safekeeper's former disk, if a pageserver has named one. */
#ifndef PFS_CONSENSUS_CLIENT_REPORT_H
#define PFS_CONSENSUS_CLIENT_REPORT_H

#include <jansson.h>

#include "consensus/acceptor.h"

/* A special incarnation. A PUBLISHED for branch 0 that is addressed to it clears "missed_by", if
 * "missed_by" names the message's volume. */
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
/* Find a volume's entry in a report, or a branch's entry in a volume's entry. The result is
 * borrowed. Returns NULL if there is no such entry, or if the first argument is NULL. */
const json_t *pfs_report_find_volume(const json_t *doc, const uint8_t uuid[16]);
const json_t *pfs_report_find_branch(const json_t *volume, uint32_t branch);

#endif
