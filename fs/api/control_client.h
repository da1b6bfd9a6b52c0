/* The client side of the control socket, for tools that query a running mount. */
#ifndef PFS_API_CONTROL_CLIENT_H
#define PFS_API_CONTROL_CLIENT_H

#include <jansson.h>

#include "base/err.h"

/* Send one line ("status", or a request as JSON; without its newline) to the mount that has the
 * volume open, and wait for the answer. timeout_s limits the wait for each part of the answer; 0:
 * wait as long as the mount lives. Ownership: the caller decrefs *reply_out, an object of any size.
 * Errors: PFS_ENOENT no daemon listens there; PFS_EACCES; PFS_EIO no answer, or it is no object;
 * PFS_ENOMEM. */
int pfs_control_request(int volume_dirfd, const char *line, unsigned timeout_s,
                        json_t **reply_out) PFS_MUST_USE;

/* The same in two steps. The answer arrives on the connection *fd_out, which pfs_control_answer()
 * closes. timeout_s applies to each read from it. */
int pfs_control_ask(int volume_dirfd, const char *line, unsigned timeout_s,
                    int *fd_out) PFS_MUST_USE;
int pfs_control_answer(int fd, json_t **reply_out) PFS_MUST_USE;
/* The same, but a long list (control_peer.h) goes to `list` as it arrives, and *reply_out has the
 * fields behind it. Errors: also those of `list`. */
struct pfs_api_list;
int pfs_control_answer_list(int fd, const struct pfs_api_list *list,
                            json_t **reply_out) PFS_MUST_USE;

/* Like pfs_control_request(), for a user who doesn't own the volume. device: of its mount. */
int pfs_control_delegate(const char *device, const char *line, json_t **reply_out) PFS_MUST_USE;

#endif
