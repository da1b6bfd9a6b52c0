/* The entrance for requests about all volumes below a prefix: the rows with PFS_AT_PREFIX. Any of
 * its pageservers carries them out, for a connection that names no volume.
 *
 * To a certificate without a right to a volume, no answer and no error shows that it exists. So
 * an operation on one volume that uses the pageserver's files and keys needs the right to all.
 * Threads: any. */
#ifndef PFS_API_PREFIX_H
#define PFS_API_PREFIX_H

#include "fs/api/operation.h"

/* The adapter for a listener's requests. table: the struct pfs_node_table. Like pfs_api_serve(). */
int pfs_api_serve_prefix(void *table, const struct pfs_rights *rights, const char *text, size_t len,
                         char **answer) PFS_MUST_USE;

/* Whether a certificate has this right to all volumes, also to those that are yet to be made. */
bool pfs_prefix_allows(const struct pfs_rights *rights, enum pfs_right right);

/* Have each pageserver, this one included, carry out a request within timeout_s. Returns the list
 * of pfs_peers_status(), in which each has the field "answer", or else "why"; NULL: out of memory.
 * Those that count as away get a second. The caller releases the list. */
json_t *pfs_prefix_ask_all(struct pfs_node_table *t, const json_t *request, unsigned timeout_s);

#endif
