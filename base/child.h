/* Starts other programs. Nothing else in pagefs does.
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
#define PFS_SELF      "/proc/self/exe" /* as a program: pagefs */

/* Where a standard stream goes, unless it is given as a descriptor from 2 on. */
enum {
    PFS_CHILD_OURS = 0,
    PFS_CHILD_NULL = -1,    /* /dev/null */
    PFS_CHILD_CAPTURE = -2, /* output only: into a text */
};

enum pfs_child_group {
    PFS_CHILD_OUR_GROUP,
    PFS_CHILD_OWN_GROUP,   /* a Ctrl-C doesn't reach it, and a time limit kills its children, too */
    PFS_CHILD_OWN_SESSION, /* likewise, and it has no terminal */
};

/* Only `args` must be set. */
struct pfs_child {
    const char *const *args; /* up to NULL */
    const char *program;     /* NULL: args[0]. Without a slash it is looked for in PATH */
    const char *const *env;  /* NULL: ours */
    const char *dir;         /* its working directory; NULL: ours */
    int in, out, err;
    int fourth;       /* becomes its descriptor 3; 0: none */
    bool keeps_files; /* it gets the descriptors that we got: its arguments may name /dev/fd/N */
    enum pfs_child_group group;
    int death_signal; /* sent to it when the thread that has started it ends; 0: none */

    /* Called in the child, with its streams in place. Returns NULL, or a string literal that says
     * what has failed, with errno. Other threads may have held locks, so it must not log. */
    const char *(*prepare)(void *ctx);
    void *ctx;

    /* For pfs_child_wait(). */
    uint64_t deadline_ns; /* of pfs_mono_ns(); then it is killed. 0: none */
    bool cancelable;      /* it gets SIGTERM if the waiting thread is canceled (base/cancel.h) */
    size_t capture_max;   /* bytes kept of each captured stream; 0: 16 MiB */

    /* Results. */
    pid_t pid;
    int status;                /* as from waitpid(); -1: unknown, as SIGCHLD is ignored */
    char *out_text, *err_text; /* of the captured streams, until pfs_child_release() */
    int captured[2];           /* private */
};

/* Start the program, and set child->pid. A caller that captures nothing may wait for it by other
 * means. Errors: PFS_ENOENT there is no such program; any other reason why it doesn't run. No
 * process is left then. */
int pfs_child_start(struct pfs_child *child) PFS_MUST_USE;

/* Wait until it has ended, and set the other results. That it has failed is no error.
 * Errors: PFS_EIO the deadline has passed; PFS_ENOMEM. There is nothing to release then. */
int pfs_child_wait(struct pfs_child *child) PFS_MUST_USE;

/* Both. */
int pfs_child_run(struct pfs_child *child) PFS_MUST_USE;

#define PFS_CHILD_POLL_MS 5 /* between two looks at a child that isn't waited for */

/* Whether a child has ended. It keeps its pid until it is waited for. */
bool pfs_child_has_ended(pid_t pid);
/* Send a signal to a child, and wait for it. Errors: PFS_EBUSY it hasn't ended in time. */
int pfs_child_stop(pid_t pid, int signal, unsigned seconds) PFS_MUST_USE;

/* Wipe and free the captured texts. */
void pfs_child_release(struct pfs_child *child);

#endif
