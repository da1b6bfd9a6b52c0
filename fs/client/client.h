/* The client library through which commands and other programs access a volume. It needs no mount,
 * never prints and never exits. On every route, pfs_api_call() handles each request:
 *
 *     the volume is                    the request goes
 *     -------------------------------  -------------------------------------
 *     mounted or served here           to the control socket of that process
 *     the same, but another user's     to the mount's socket for other users
 *     pagefs://…, and not mounted      to the pageserver that has the volume
 *     a directory or a bucket          to a node in this process
 *
 * For pageservers, the certificate is that of PAGEFS_CA, PAGEFS_CERT and PAGEFS_KEY.
 * Threads: one at a time for each client. */
#ifndef PFS_CLIENT_CLIENT_H
#define PFS_CLIENT_CLIENT_H

#include <jansson.h>
#include <stdbool.h>

#include "base/err.h"
#include "fs/node/node.h"

/* What to tell the user if a reply has "approximate". */
#define PFS_APPROXIMATE                                                                            \
    "This point is only approximate, and may have later commits: Postgres' WAL is damaged there, " \
    "outside the branch, of an unknown version, or was copied in. See EXACT POINTS in pagefs(7)."

struct pfs_client;

/* Open a client. volume: a path or URL, or NULL, as for pfs_find_volume(). Errors: those of that
 * function; PFS_EIO no pageserver answers; PFS_EACCES they refuse the certificate. The messages say
 * what to do. */
int pfs_client_open(const char *volume, struct pfs_client **out) PFS_MUST_USE;
/* Like pfs_client_open(), for a pagefs:// URL. Requests go to the pageservers even if the volume is
 * mounted here. */
int pfs_client_open_served(const char *url, struct pfs_client **out) PFS_MUST_USE;
/* Like pfs_client_open(), for requests about a prefix (fs/api/prefix.h): talk to the pageservers of
 * the volume, or of a URL that names no volume. Errors: also PFS_EINVAL the volume isn't served. */
int pfs_client_open_prefix(const char *volume, struct pfs_client **out) PFS_MUST_USE;
/* client may be NULL. The thread's error message stays as it is. */
void pfs_client_close(struct pfs_client *client);

/* Send a request (fs/api/api.h). timeout_s limits the wait for another process; 0: no limit.
 * Ownership: borrows the request; the caller releases *reply, which is NULL after an error. Errors:
 * those of the operation; PFS_EBUSY the request changes something, but the volume is mounted
 * read-only or elsewhere; PFS_EACCES; PFS_EIO. */
int pfs_client_call(struct pfs_client *client, const json_t *request, unsigned timeout_s,
                    json_t **reply) PFS_MUST_USE;
/* Like pfs_client_call(), but without a timeout, and for an answer with a long list: see
 * pfs_api_stream(). A mount gives up if `list` takes no element for ten seconds. */
struct pfs_api_list;
int pfs_client_stream(struct pfs_client *client, const json_t *request,
                      const struct pfs_api_list *list, json_t **reply) PFS_MUST_USE;
/* Send a request that has no fields. */
int pfs_client_call_op(struct pfs_client *client, const char *op, unsigned timeout_s,
                       json_t **reply) PFS_MUST_USE;

/* Open the right kind of client for a request, send the request, and close the client. */
int pfs_client_ask(const char *volume, const json_t *request, json_t **reply) PFS_MUST_USE;
/* Like pfs_client_ask(), but takes ownership of `request`, which is NULL if the caller couldn't
 * build it. `reply` may be NULL. */
int pfs_client_ask_new(const char *volume, json_t *request, json_t **reply) PFS_MUST_USE;

/* Whether a request that has just failed might succeed without its optional fields: a mount
 * of 0.8 doesn't know one, or the caller may not send it. */
bool pfs_client_field_is_refused(int err);

/* Open the volume in this process, to read its files. The client owns the node. Unless pageservers
 * serve the volume, the node handles all later requests. Errors: PFS_EBUSY the volume is mounted
 * writable; those of pfs_node_open(). */
int pfs_client_node(struct pfs_client *client, struct pfs_node **out) PFS_MUST_USE;

/* The volume's directory on this machine or, if it has none, its pagefs:// URL. */
const char *pfs_client_volume(const struct pfs_client *client);

/* What `pagefs status --json` prints, whether the volume is mounted or not (client_status.c).
 * Ownership: the caller releases *out. */
int pfs_client_status(struct pfs_client *client, json_t **out) PFS_MUST_USE;

/* Whether a process on this machine holds the volume (pfs_find_volume()) for writing. If so,
 * describes it in `holder`, as "pid=…" and so on. */
int pfs_client_mounted(const char *volume, char *holder, size_t size, bool *out) PFS_MUST_USE;

#endif
