/* Forks a helper process that goes on running our code, detached from the caller. To start another
 * program, use child.h.
 *
 * A helper has its own session, so signals for the caller's terminal or process group don't reach
 * it. By default it also gives up the caller's descriptors and working directory, which would keep
 * pipes open, locks held and mounts busy. */
#ifndef PFS_BASE_DETACH_H
#define PFS_BASE_DETACH_H

#include <stddef.h>
#include <sys/types.h>

#include "base/err.h"

/* What a helper can inherit. Each comment says what happens without the flag. */
enum {
    PFS_INHERIT_STREAMS = 1, /* stdin, stdout and stderr are /dev/null */
    PFS_INHERIT_FILES = 2,   /* other descriptors are closed, except for keep_fds */
    PFS_INHERIT_DIR = 4,     /* the working directory is / */
    PFS_INHERIT_SIGNALS = 8, /* all signals are unblocked and have their default action */
    PFS_INHERIT_ALL = 15,
};

enum pfs_detach_parentage {
    PFS_DETACH_CHILD,      /* the caller's child, which may outlive it */
    PFS_DETACH_TIED_CHILD, /* the caller's child, killed when the calling thread ends */
    PFS_DETACH_ORPHAN,     /* forked twice, so that the caller needn't reap it */
};

/* Only `what` must be set. */
struct pfs_detach {
    const char *what;    /* the start of the error message, such as "starting the relay" */
    unsigned inherit;    /* PFS_INHERIT_* flags */
    const int *keep_fds; /* these stay open under their numbers; entries below 3 have no effect */
    size_t n_keep_fds;
    int ignored_signal; /* the helper ignores it; 0: none */
    enum pfs_detach_parentage parentage;
};

/* Start a helper. Like fork(), this returns 0 in the helper and the helper's pid in the caller. By
 * then the helper has its own session, but may still be closing descriptors. If it inherits the
 * streams, they are flushed first, so that nothing is printed twice.
 * Errors:  a negative error code if it can't be started. No process is left then.
 * Threads: any. The helper detaches with system calls only, since other threads may hold locks. */
pid_t pfs_detach(const struct pfs_detach *how) PFS_MUST_USE;

#endif
