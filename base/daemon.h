/* Moves the mount into the background once it is ready: the parent waits for the child's report and
 * exits with its result. */
#ifndef PFS_BASE_DAEMON_H
#define PFS_BASE_DAEMON_H

struct pfs_daemon {
    int report_fd; /* the child's end of the pipe to the parent; -1 once it has reported */
    int log_fd;    /* where the log is written; -1: to syslog */
    /* Called in the parent when the mount is ready, before the parent exits. Set by the caller, or
     * NULL. unrecovered: the branch passed to pfs_daemon_unrecovered(), or "". */
    void (*mounted)(void *ctx, const char *unrecovered);
    void *ctx;
};

/* Fork. Returns in the child only, or with an error in the caller if the fork fails. The parent
 * waits, prints the child's message (if any) to stderr, and exits with the child's code. A SIGINT
 * or SIGTERM to the parent also terminates the child. The child has left the terminal's session and
 * has closed all inherited descriptors except stdin, stdout, stderr, log_fd and keep_fd (-1: none).
 * From the start, its log goes to syslog or to log_fd. Call this before any thread is started. */
int pfs_daemon_start(struct pfs_daemon *d, int log_fd, int keep_fd)
    __attribute__((warn_unused_result));

/* Print a line, after the program's name, for the user who waits for the mount, on the stderr that
 * the program was started with. Does nothing once the mount is ready. */
void pfs_daemon_tell(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

/* Report that the branch being mounted has Postgres clusters that should recover before others use
 * them. Recovery needs the mount to be ready. */
void pfs_daemon_unrecovered(const char *branch);

/* In the child: make the parent exit with success, then detach from the terminal and the working
 * directory. */
void pfs_daemon_ready(struct pfs_daemon *d);
/* For a child that has forked again: detach from the terminal and the working directory without
 * reporting to the parent. The grandchild reports instead. */
void pfs_daemon_leave_to_child(struct pfs_daemon *d);

/* In the child: let the parent exit with this code and message. Does nothing if the parent has
 * exited. */
void pfs_daemon_failed(struct pfs_daemon *d, int exit_code, const char *message);

#endif
