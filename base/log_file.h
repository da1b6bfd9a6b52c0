/* Bounds a log file by dropping its oldest lines. That is done in place, so writers that append
 * needn't reopen it, and no second file has to be cleaned up or masked. A line that is written just
 * as the file is cut may be lost. Threads: any, and any number of processes. */
#ifndef PFS_BASE_LOG_FILE_H
#define PFS_BASE_LOG_FILE_H

#define PFS_LOG_FILE_MAX_BYTES  (32 << 20)
#define PFS_LOG_FILE_KEPT_BYTES (16 << 20)

/* If fd is a regular file beyond the maximum, keep only its end. Returns 0, also if another process
 * is doing that; or -1 with errno set. It neither logs nor changes the thread's error message. */
int pfs_log_file_trim(int fd);

/* From now on, pfs_log() trims standard error with pfs_log_file_trim(). Use this only if standard
 * error is a file that pagefs has opened. */
void pfs_log_bound_stderr(void);

#endif
