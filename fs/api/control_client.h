/* The client side of the control socket, for tools that query a running mount. */
#ifndef PFS_API_CONTROL_CLIENT_H
#define PFS_API_CONTROL_CLIENT_H

#include <jansson.h>

#include "base/err.h"

/* Send one line ("status", or a request as JSON; without its newline) to the mount that has the
 * volume open. The answer arrives on the connection *fd_out. timeout_s limits the wait for each
 * part of it; 0: wait as long as the mount lives. Errors: PFS_ENOENT no daemon listens there;
 * PFS_EACCES. */
int pfs_control_ask(int volume_dirfd, const char *line, unsigned timeout_s,
                    int *fd_out) PFS_MUST_USE;
/* Wait for the answer, and close the connection. Ownership: the caller decrefs *reply_out, an
 * object of any size. Errors: PFS_EIO no answer, or the answer isn't a JSON object; PFS_ENOMEM. */
int pfs_control_answer(int fd, json_t **reply_out) PFS_MUST_USE;
/* Like pfs_control_answer(), but a long list (control_peer.h) goes to `list` as it arrives, and
 * *reply_out has the fields that follow the list. Errors: also those of `list`. */
struct pfs_api_list;
int pfs_control_answer_list(int fd, const struct pfs_api_list *list,
                            json_t **reply_out) PFS_MUST_USE;

/* Send a line and wait for the answer, as a user who doesn't own the volume (delegation.h). device:
 * the device number of the volume's mount, as "0:52". */
int pfs_control_delegate(const char *device, const char *line, json_t **reply_out) PFS_MUST_USE;

#endif
