/* The entry point for requests about all volumes below a prefix: the operations with PFS_AT_PREFIX
 * (operation.h). Any pageserver of the prefix carries them out, for a connection that names no
 * volume.
 *
 * No answer or error reveals a volume's existence to a certificate that has no right to that
 * volume. So an operation on one volume that uses the pageserver's files and keys needs the right
 * to all volumes.
 * Threads: any. */
#ifndef PFS_API_PREFIX_H
#define PFS_API_PREFIX_H

#include "fs/api/operation.h"

/* Like pfs_api_serve(), for a request about the prefix that the pageserver's listener has received.
 * table: the struct pfs_node_table. */
int pfs_api_serve_prefix(void *table, const struct pfs_rights *rights, const char *text, size_t len,
                         char **answer) PFS_MUST_USE;

/* Whether a certificate has this right to all volumes, including volumes that are created later. */
bool pfs_prefix_allows(const struct pfs_rights *rights, enum pfs_right right);

/* Have each pageserver, this one included, carry out a request within timeout_s. Returns the list
 * of pfs_peers_status(), in which each pageserver has its response in "answer", or the reason for
 * its failure in "why"; NULL: out of memory. For pageservers that count as unavailable, the timeout
 * is one second. The caller releases the list. */
json_t *pfs_prefix_ask_all(struct pfs_node_table *t, const json_t *request, unsigned timeout_s);

#endif
