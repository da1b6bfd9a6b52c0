/* Reads what the kernel says about a process or a thread in /proc/PID/stat; see proc(5).
 *
 * Threads: any. Nothing here allocates, takes a lock or changes the thread's error message, so a
 * child may also call it after fork(). */
#ifndef PFS_BASE_PROC_STAT_H
#define PFS_BASE_PROC_STAT_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* The states that callers tell apart. There are others, such as running and sleeping. */
enum {
    PFS_PROC_STOPPED = 'T', /* by a signal, not by a debugger */
    PFS_PROC_ZOMBIE = 'Z',
    PFS_PROC_DEAD = 'X',
};

struct pfs_proc_stat {
    char name[64]; /* chosen by the process: it may be empty, or have control characters */
    char state;
    pid_t parent;         /* 0: it has none in this pid namespace */
    uint64_t user_ticks;  /* CPU time outside the kernel */
    uint64_t start_ticks; /* since boot; tells apart processes that have had the same pid */
};

/* Read the file of a process, whose CPU time includes all its threads; or that of one thread.
 * On failure they return false, leave zeros in *out and set errno: ENOENT or ESRCH if there is no
 * such process, EINVAL if the text is malformed, or another error of open() or read(). */
bool pfs_proc_stat_read(pid_t pid, struct pfs_proc_stat *out);
bool pfs_proc_stat_read_thread(pid_t thread, struct pfs_proc_stat *out);

/* Parse the text of such a file. If it is malformed, returns false and leaves *out unchanged. */
bool pfs_proc_stat_parse(const char *text, struct pfs_proc_stat *out);

#endif
