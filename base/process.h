/* Process-wide setup that every pagefs program does first. */
#ifndef PFS_BASE_PROCESS_H
#define PFS_BASE_PROCESS_H

/* Opens standard input, output and error on /dev/null if they are closed, as cron jobs and
 * supervisors may leave them. Otherwise the next file to be opened, perhaps a journal segment,
 * would get one of their numbers, and printed text and log lines would be written into it.
 *
 * Sets the usual PATH if there is none, as under mount(8), for the programs that this one starts.
 *
 * Keeps OpenSSL from freeing its state at exit, when detached threads may still use it.
 *
 * Also makes writes to a broken pipe or connection fail with EPIPE instead of killing the process.
 * Programs started from this one get the default action back. Call this before starting threads. */
void pfs_process_begin(void);

/* Allow as many open files as the hard limit does. */
void pfs_process_raise_file_limit(void);

/* Tell systemd a state, such as "READY=1", if it has started this process. */
void pfs_process_notify(const char *text);

#endif
