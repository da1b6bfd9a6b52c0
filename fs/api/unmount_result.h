/* Tells processes that unmount whether everything was saved. The mount's process knows that only at
 * its very end, when its control socket is already closed. So a process that is about to unmount
 * asks in advance, by this line on the control socket:
 *
 *   outcome     answered at once with an empty line, which promises the result. It follows when the
 *               mount has ended: {} if all written data is saved, otherwise {"error": ...} as in
 *               api.h. If the connection ends without a result, the mount's process was killed
 *
 * The result can't be stored in the volume, whose disk may be what has failed. */
#ifndef PFS_API_UNMOUNT_RESULT_H
#define PFS_API_UNMOUNT_RESULT_H

#include <pthread.h>
#include <stdbool.h>

#define PFS_UNMOUNT_RESULT_REQUEST     "outcome"
#define PFS_UNMOUNT_RESULT_CLIENTS_MAX 16

struct pfs_unmount_result {
    pthread_mutex_t mu;
    int clients[PFS_UNMOUNT_RESULT_CLIENTS_MAX]; /* connections; guarded by mu, like n */
    unsigned n;
};

/* Initialize *o without clients. pfs_unmount_result_send() releases it. */
void pfs_unmount_result_init(struct pfs_unmount_result *o);

/* If the client's line is "outcome", acknowledge it, and register the client to receive the result;
 * the caller may then close fd. False: the line is another request, or too many clients are
 * waiting. Threads: any. */
bool pfs_unmount_result_promise(struct pfs_unmount_result *o, const char *line, int fd);

/* Send all clients the result: err with this thread's message, or 0. Call this once, when no client
 * can ask any more. */
void pfs_unmount_result_send(struct pfs_unmount_result *o, int err);

#endif
