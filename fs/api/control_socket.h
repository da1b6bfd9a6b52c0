/* The control socket, VOLUME/control, for users who may write to the volume (mode 0600).
 *
 * A client sends one line and reads the answer, JSON, until the end of file. The line is
 *
 *   status      everything that is known about the running mount
 *   outcome     whether everything was saved, once the mount has ended (unmount_result.h)
 *   restart     end without an answer, to be replaced (supervisor.h)
 *   {"op":…}    any request, of at most 64 KiB (api.h); when the answer arrives, the
 *               kernel already knows about the changes
 *
 * Anything else is answered with {"error": {…}} as described in api.h. A client has two seconds
 * to send its line, or less if many others are idle, too (base/idle_sockets.h). Each client is
 * served by its own thread, so that a slow request delays nobody else. */
#ifndef PFS_API_CONTROL_SOCKET_H
#define PFS_API_CONTROL_SOCKET_H

#include "base/err.h"
#include "fs/node/node.h"

#define PFS_CONTROL_NAME        "control"
#define PFS_CONTROL_LINE_MAX    65536
#define PFS_CONTROL_CLIENTS_MAX 32 /* clients served at a time; others wait */

struct pfs_control;

/* Whether this operation is sent as a single word instead of JSON. A mount accepts both forms. */
bool pfs_control_is_word(const char *op);

/* Listen, and answer in separate threads. The caller holds the volume's write lock, so an existing
 * socket belongs to a dead daemon and is replaced. node is borrowed until stop. Errors: those of
 * sockets; a mount works without a control socket.
 * device: NULL, or the mount's device number, to listen on the socket for other users instead
 * (delegation.h). */
int pfs_control_start(struct pfs_node *node, const char *device,
                      struct pfs_control **out) PFS_MUST_USE;

/* The listening socket, borrowed; -1 if control is NULL. */
int pfs_control_fd(const struct pfs_control *control);

/* Wait for the threads to finish their answers, and remove the socket. control may be NULL. */
void pfs_control_stop(struct pfs_control *control);

#endif
