/* In a process with many volumes, log lines (log.h) say which one they are about. */
#ifndef PFS_BASE_LOG_VOLUME_H
#define PFS_BASE_LOG_VOLUME_H

struct pfs_workers;

/* From now on, this thread's lines have the field volume=NAME; NULL: no longer. The name is copied,
 * and has no blanks or quotes. */
void pfs_log_about(const char *name);
/* The same for all threads, before a second one starts, where several processes share a log. */
void pfs_log_all_about(const char *name);
/* The same for all tasks of a share (workers.h), before the first starts. The name is borrowed. */
void pfs_workers_log_about(struct pfs_workers *share, const char *name);

#endif
