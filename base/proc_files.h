/* Reads the kernel's text files in /proc, and lists processes and their descriptors; see proc(5).
 * base/proc_stat.h parses /proc/PID/stat, and fs/node/mountpoint.h the table of mounts.
 *
 * A process may end at any time, so a file that can't be read counts as empty.
 * Threads: any. Nothing here changes the thread's error message. */
#ifndef PFS_BASE_PROC_FILES_H
#define PFS_BASE_PROC_FILES_H

#include <dirent.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

/* Such as "/proc/7/status", returned by value. */
struct pfs_proc_path {
    char s[64];
};
struct pfs_proc_path pfs_proc_path(pid_t pid, const char *name);

/* --- files ------------------------------------------------------------------------------------ */

/* Read the start of a file, and append a '\0'. Returns its length, or a negative errno. Allocates
 * nothing. */
ssize_t pfs_proc_read(const char *path, char *text, size_t size);

/* A file's records: its lines, or the strings of `cmdline` and `environ`. */
struct pfs_proc_file {
    FILE *f; /* NULL: the file couldn't be opened; see errno */
    char separator;
    char *record;
    size_t size;
};
struct pfs_proc_file pfs_proc_open(const char *path, char separator);
/* The next record without its separator, valid until the next call; NULL at the end. */
char *pfs_proc_next(struct pfs_proc_file *file);
void pfs_proc_close(struct pfs_proc_file *file);

/* The rest of the first line that begins with `label`, without leading blanks; NULL if there is
 * none. The caller frees it. */
char *pfs_proc_field(const char *path, const char *label);
/* The number with which that field begins; `otherwise` if there is none, as for "unlimited". */
uint64_t pfs_proc_number(const char *path, const char *label, int base, uint64_t otherwise);

/* --- lists ------------------------------------------------------------------------------------ */

/* The ids of all processes, or the descriptors of one. */
struct pfs_proc_list {
    DIR *dir; /* NULL: the directory couldn't be opened; see errno */
};
struct pfs_proc_list pfs_proc_list_processes(void);
struct pfs_proc_list pfs_proc_list_fds(pid_t pid);
/* Returns false at the end. */
bool pfs_proc_list_next(struct pfs_proc_list *list, int *out);
void pfs_proc_list_close(struct pfs_proc_list *list);

/* --- a process or a thread -------------------------------------------------------------------- */

/* Its short name, which it can choose; "" if it is gone. */
struct pfs_proc_name {
    char s[32];
};
struct pfs_proc_name pfs_proc_name(pid_t pid);

/* Its parent, and the process to which a thread belongs; 0 if there is none. */
pid_t pfs_proc_parent(pid_t pid);
pid_t pfs_proc_of_thread(pid_t thread);

/* Whether it exists, and runs as this user. */
bool pfs_proc_belongs_to(pid_t pid, uid_t uid);

/* Whether it is in our namespace of this kind, such as "net", or the kernel has no such kind. */
bool pfs_proc_shares_namespace(pid_t pid, const char *kind);

#endif
