/* Runs other programs as child processes. No other module of pagefs starts programs.
 *
 * A child begins with no signal blocked and with no descriptors but its standard streams. Signals
 * that this process ignores, as under nohup, stay ignored only if the child shares our process
 * group, and so gets what the terminal sends to us. Threads: any. */
#ifndef PFS_BASE_CHILD_H
#define PFS_BASE_CHILD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"

#define PFS_ARGS(...) ((const char *const[]){__VA_ARGS__, NULL})
#define PFS_SELF      "/proc/self/exe" /* the path by which pagefs runs itself */

/* Special values for `in`, `out` and `err` below. A value of 2 or more is a file descriptor. */
enum {
    PFS_CHILD_OURS = 0,
    PFS_CHILD_NULL = -1,    /* /dev/null */
    PFS_CHILD_CAPTURE = -2, /* output only: captured in a string */
};

enum pfs_child_group {
    PFS_CHILD_OUR_GROUP,
    /* Ctrl-C doesn't reach the child, and a timeout also kills the child's own children. */
    PFS_CHILD_OWN_GROUP,
    PFS_CHILD_OWN_SESSION, /* like PFS_CHILD_OWN_GROUP, and the child has no terminal */
};

/* Only `args` must be set. */
struct pfs_child {
    const char *const *args; /* NULL-terminated */
    const char *program;     /* NULL: args[0]. Without a slash it is looked for in PATH */
    const char *const *env;  /* NULL: inherit our environment */
    const char *dir;         /* its working directory; NULL: ours */
    int in, out, err;
    int fourth; /* becomes the child's descriptor 3; 0: none */
    /* Pass on the descriptors that we inherited, so that arguments may name /dev/fd/N. */
    bool keeps_files;
    enum pfs_child_group group;
    int death_signal; /* sent to the child when the thread that started it exits; 0: none */

    /* Called in the child, with its streams in place. Returns NULL, or a string literal that says
     * what has failed, with errno. Other threads may have held locks, so it must not log. */
    const char *(*prepare)(void *ctx);
    void *ctx;

    /* Options for pfs_child_wait(). */
    uint64_t deadline_ns; /* when the child is killed, by pfs_mono_ns(); 0: never */
    bool cancelable;      /* it gets SIGTERM if the waiting thread is canceled (base/cancel.h) */
    size_t capture_max;   /* bytes kept of each captured stream; 0: 16 MiB */

    /* Results. */
    pid_t pid;
    int status;                /* as from waitpid(); -1: unknown, as SIGCHLD is ignored */
    char *out_text, *err_text; /* the captured output, valid until pfs_child_release() */
    int captured[2];           /* private */
};

/* Start the program, and set child->pid. A caller that captures nothing may wait for it by other
 * means. Errors: PFS_ENOENT there is no such program; any other reason why it doesn't run. No
 * process is left then. */
int pfs_child_start(struct pfs_child *child) PFS_MUST_USE;

/* Wait until the child has exited, and set the other result fields. Succeeds even if the child has
 * failed.
 * Errors: PFS_EIO the deadline has passed; PFS_ENOMEM. After an error there is nothing to
 * release. */
int pfs_child_wait(struct pfs_child *child) PFS_MUST_USE;

/* Call pfs_child_start(), then pfs_child_wait(). */
int pfs_child_run(struct pfs_child *child) PFS_MUST_USE;

#define PFS_CHILD_POLL_MS 5 /* interval for polling whether a child has exited */

/* Whether a child has exited. The child isn't reaped, so its pid stays reserved until it is waited
 * for. */
bool pfs_child_has_ended(pid_t pid);
/* Send a signal to a child, and wait for it to exit. Errors: PFS_EBUSY it hasn't exited within
 * `seconds`. */
int pfs_child_stop(pid_t pid, int signal, unsigned seconds) PFS_MUST_USE;

/* Wipe and free the captured texts. */
void pfs_child_release(struct pfs_child *child);

#endif
