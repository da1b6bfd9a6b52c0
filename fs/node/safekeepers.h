/* The safekeepers of a node: builds the quorum that the volume's stores write to, from the options
 * and the volume's files, and shuts it down at the end. The steps, in order:
 *
 *   1. probe: before taking over a volume in object storage, check that enough safekeepers answer.
 *   2. find: if the directory holds no volume, find the one that the safekeepers have, and
 *      create its files.
 *   3. start: connect the open volume to its safekeepers, or begin to replicate it.
 *   4. ready: the journals are acquired. Until then, the user is told which members are missing.
 *   5. ending: no new requests come. Code that still waits for a quorum gives up after 10 s.
 *   6. close.
 *
 * Another writer is fenced only if the user asks for that. Otherwise the volume's own journal
 * (branch 0) is acquired only if it is free. An earlier daemon on this directory doesn't count as
 * another writer: it must have exited, since we hold the directory's lock. It is recognized by its
 * election term, which it saved in VOLUME/branches/0/term.
 *
 * Every uuid here is the id of the journals (base/uuid.h).
 * find, start and join set node->safekeepers, which the node closes also after an error.
 * Threads: one at a time, except for status. */
#ifndef PFS_NODE_SAFEKEEPERS_H
#define PFS_NODE_SAFEKEEPERS_H

#include <jansson.h>
#include <stdbool.h>

#include "consensus/members.h"
#include "fs/node/mount_options.h"
#include "fs/volume/volume_dir.h"
#include "wal/replica.h"

struct pfs_node;
/* NULL stands for a local volume without safekeepers. Only configure, ready, ending, close, status,
 * published and trim_status accept NULL. */
struct pfs_safekeepers;

#define PFS_ENDING_MS 10000

/* Call this when a mount of a store can't reach its safekeepers: adds to the error's message how to
 * go on without them. Returns err. */
int pfs_safekeepers_advise(const struct pfs_node *node, int err) PFS_MUST_USE;

/* Check that the journals belong to this location of the volume (pfs_remote_check_place()), and
 * that the volume's root object isn't older than the safekeepers report
 * (pfs_remote_check_current()). Call this first. node->remote may be NULL. Errors: those of both
 * checks, and of TLS files. */
int pfs_safekeepers_check_place(struct pfs_node *node) PFS_MUST_USE;
/* Repeat pfs_remote_check_current() if too few safekeepers had answered it. Call this after the
 * election, and before anything is published or trimmed. Waits until a majority answers, or the
 * node is stopped. */
int pfs_safekeepers_check_again(struct pfs_node *node) PFS_MUST_USE;

/* Before a takeover: would the volume's safekeepers accept this machine? members: as recorded in
 * the object store. Errors: PFS_EBUSY too few answer; those of TLS files. */
int pfs_safekeepers_probe(struct pfs_node *node, const uint8_t uuid[16],
                          const struct pfs_members *members) PFS_MUST_USE;

/* Wait until the volume's owner is gone or hangs, and hold branch 0, which keeps other standbys
 * out. *term_out is the term of the hold. Ownership: the caller closes *out, which ends the hold.
 * Errors: PFS_ECANCELED; those of TLS files. */
int pfs_safekeepers_await_volume(struct pfs_node *node, const uint8_t uuid[16],
                                 const struct pfs_members *members, struct pfs_safekeepers **out,
                                 uint64_t *term_out) PFS_MUST_USE;

/* Connect to a volume's safekeepers only to follow its branches' journals. Errors: those of TLS
 * files. */
int pfs_safekeepers_join(struct pfs_node *node, const uint8_t uuid[16],
                         const struct pfs_members *members) PFS_MUST_USE;

/* If the directory holds no volume and the options name safekeepers: find the volume that they
 * have, or the one that the options select, and create its files. Waits for a quorum. Errors:
 * PFS_ENOENT they have none (the message says what to do); PFS_EINVAL they have several (it lists
 * them); PFS_EBUSY another mount writes to it; PFS_ECANCELED the node was stopped. */
int pfs_safekeepers_find(struct pfs_node *node) PFS_MUST_USE;

/* Connect the volume to its safekeepers, or begin to replicate it. Call this when node->volume_dir
 * is open for writing. Errors: those of pfs_safekeepers_find(). */
int pfs_safekeepers_start(struct pfs_node *node) PFS_MUST_USE;

/* Set `replication`, `safekeepers`, `incarnation` and `writer` in *config, which borrows from
 * sk. */
struct pfs_volume_config;
void pfs_safekeepers_configure(struct pfs_safekeepers *sk, struct pfs_volume_config *config);

/* Steps 4 and 5 above. Call pfs_safekeepers_ready() once the node has acquired its journals, and
 * pfs_safekeepers_ending() when it is about to leave its role. */
void pfs_safekeepers_ready(struct pfs_safekeepers *sk);
void pfs_safekeepers_ending(struct pfs_safekeepers *sk);
/* Shut down the quorum, and free sk. The stores of all branches must be closed first. */
void pfs_safekeepers_close(struct pfs_safekeepers *sk);

/* Fill in what a follower of these members' journals needs: their addresses, and our identity. *out
 * borrows from sk and members. */
struct pfs_follower_config;
void pfs_safekeepers_follower(struct pfs_safekeepers *sk, const struct pfs_members *members,
                              struct pfs_follower_config *out);

/* The result of pfs_quorum_status(); NULL: no safekeepers. */
json_t *pfs_safekeepers_status(struct pfs_safekeepers *sk);

/* Tell the safekeepers that the branch's journal below `lsn` is in object storage, so that they can
 * drop it. See pfs_quorum_published(). */
void pfs_safekeepers_published(struct pfs_safekeepers *sk, uint32_t branch, pfs_lsn lsn);
/* On the node that owns the volume, set the fields "trim_off" and "trim_why" of j: whether any of
 * the safekeepers keeps all journal, and why. */
void pfs_safekeepers_trim_status(struct pfs_safekeepers *sk, json_t *j);

/* Do more than half of these members answer? Errors: PFS_EBUSY; the message names the others. */
int pfs_safekeepers_reach(struct pfs_safekeepers *sk,
                          const struct pfs_members *members) PFS_MUST_USE;

/* Replace the addresses in `members` by those at which the members are known to answer. They differ
 * if a safekeeper has moved (pfs_quorum_locate()). */
void pfs_safekeepers_locate(struct pfs_safekeepers *sk, struct pfs_members *members);

/* The members' reports about themselves (safekeeper_reports.h); each member is asked at its
 * address. */
json_t *pfs_safekeepers_list(struct pfs_safekeepers *sk, const struct pfs_members *members);
struct pfs_tls *pfs_safekeepers_tls(struct pfs_safekeepers *sk); /* borrowed; NULL: no TLS */
/* Which safekeeper answers at an address? Errors: PFS_ENOENT none. */
int pfs_safekeepers_who(struct pfs_safekeepers *sk, const char *address,
                        struct pfs_member *out) PFS_MUST_USE;
/* Whether the branch is open in the quorum, or is being acquired (pfs_quorum_has()). */
bool pfs_safekeepers_has(struct pfs_safekeepers *sk, uint32_t branch);

#endif
