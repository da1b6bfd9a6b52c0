/* Parses /proc/PID/stat. The file is one line of fields, separated by single spaces:
 *
 *     4711 (a) b) S 4700 4711 ...
 *
 * The name, here "a) b", isn't escaped. No later field has a parenthesis, so the last one ends the
 * name. */
#include "base/proc_stat.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/proc_files.h"

#define TEXT_BYTES 1024 /* enough for all fields up to the last one that is used */

/* Numbered as in proc(5). */
enum { FIELD_NAME = 2, FIELD_STATE = 3, FIELD_PPID = 4, FIELD_UTIME = 14, FIELD_STARTTIME = 22 };

bool pfs_proc_stat_parse(const char *text, struct pfs_proc_stat *out)
{
    const char *opening = strchr(text, '(');
    const char *closing = opening ? strrchr(opening, ')') : NULL;
    const char *fields[FIELD_STARTTIME + 1] = {[FIELD_NAME] = closing};

    if (!closing)
        return false;
    for (int i = FIELD_STATE; i <= FIELD_STARTTIME; i++) {
        const char *space = strchr(fields[i - 1], ' ');

        if (!space || !space[1])
            return false;
        fields[i] = space + 1;
    }
    snprintf(out->name, sizeof(out->name), "%.*s", (int)(closing - opening - 1), opening + 1);
    out->state = *fields[FIELD_STATE];
    out->parent = (pid_t)strtol(fields[FIELD_PPID], NULL, 10);
    out->user_ticks = strtoull(fields[FIELD_UTIME], NULL, 10);
    out->start_ticks = strtoull(fields[FIELD_STARTTIME], NULL, 10);
    return true;
}

static bool read_file(const char *path, struct pfs_proc_stat *out)
{
    char text[TEXT_BYTES];
    const ssize_t n = pfs_proc_read(path, text, sizeof(text));

    *out = (struct pfs_proc_stat){0};
    if (pfs_proc_stat_parse(text, out))
        return true;
    errno = n < 0 ? (int)-n : EINVAL;
    return false;
}

bool pfs_proc_stat_read(pid_t pid, struct pfs_proc_stat *out)
{
    return read_file(pfs_proc_path(pid, "stat").s, out);
}

bool pfs_proc_stat_read_thread(pid_t thread, struct pfs_proc_stat *out)
{
    char path[64];

    snprintf(path, sizeof(path), "/proc/%d/task/%d/stat", (int)thread, (int)thread);
    return read_file(path, out);
}
