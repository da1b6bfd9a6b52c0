/* The log: one line per event, `level=warn mod=wal msg="…" …`, to stderr or to syslog. `error`
 * means that someone must act. Threads: any. */
#ifndef PFS_BASE_LOG_H
#define PFS_BASE_LOG_H

#include <stdbool.h>

enum pfs_log_level { PFS_LOG_ERROR, PFS_LOG_WARN, PFS_LOG_INFO, PFS_LOG_DEBUG };

/* Lines above this level are dropped; the default is PFS_LOG_INFO. */
void pfs_log_set_level(enum pfs_log_level level);

/* Append a timestamp to each line on stderr. Use this when stderr is a file and nothing else adds
 * timestamps. */
void pfs_log_add_time(void);

/* Send all further lines to syslog, as daemons do once they have left the terminal. While no syslog
 * listens, they go to /var/log/pagefs.log, or for other users than root to ~/.pagefs.log. */
void pfs_log_to_syslog(const char *ident);
/* The log's current destination, for use in messages: "standard error", "syslog" or a file's
 * path. */
const char *pfs_log_place(void);

/* mod is the module that logs ("wal", "pages", "mount"). The text contains no newline. */
void pfs_log(enum pfs_log_level level, const char *mod, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

#define pfs_log_error(mod, ...) pfs_log(PFS_LOG_ERROR, mod, __VA_ARGS__)
#define pfs_log_warn(mod, ...)  pfs_log(PFS_LOG_WARN, mod, __VA_ARGS__)
#define pfs_log_info(mod, ...)  pfs_log(PFS_LOG_INFO, mod, __VA_ARGS__)
#define pfs_log_debug(mod, ...) pfs_log(PFS_LOG_DEBUG, mod, __VA_ARGS__)

#endif
