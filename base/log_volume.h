/* Adds a volume's name to log lines (log.h), for processes that serve many volumes. */
#ifndef PFS_BASE_LOG_VOLUME_H
#define PFS_BASE_LOG_VOLUME_H

struct pfs_workers;

/* From now on, this thread's lines have the field volume=NAME; NULL removes the field. The name is
 * copied, and has no blanks or quotes. */
void pfs_log_about(const char *name);
/* Set the volume's name for all threads, for a process that shares its log with others. Call this
 * before starting any thread. */
void pfs_log_all_about(const char *name);
/* Set the volume's name for all tasks of a share, which is one volume's part of a thread pool
 * (workers.h). Call this before the first task starts. The name is borrowed. */
void pfs_workers_log_about(struct pfs_workers *share, const char *name);

#endif
