#include "fs/postgres/timeline_history.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum pfs_timeline_line pfs_timeline_parse_line(const char *text, struct pfs_timeline_fork *out)
{
    const char first = text[strspn(text, " \t\r")];
    struct pfs_timeline_fork fork = {0};
    char line[PFS_TIMELINE_LINE_BYTES];
    uint32_t high, low;

    if (first == '\0' || first == '\n' || first == '#')
        return PFS_TIMELINE_LINE_EMPTY;
    /* Without a copy, sscanf() would take missing fields from the next line. */
    snprintf(line, sizeof(line), "%.*s", (int)strcspn(text, "\n"), text);
    if (sscanf(line, "%" SCNu32 " %" SCNx32 "/%" SCNx32 " %127[^\n]", &fork.parent, &high, &low,
               fork.reason) < 3)
        return PFS_TIMELINE_LINE_INVALID;
    fork.lsn = (pfs_lsn)high << 32 | low;
    *out = fork;
    return PFS_TIMELINE_LINE_FORK;
}

struct pfs_timeline_fork pfs_timeline_find_fork(const char *history, uint32_t parent)
{
    for (const char *line = history; *line; line += strspn(line, "\n")) {
        struct pfs_timeline_fork fork;

        if (pfs_timeline_parse_line(line, &fork) == PFS_TIMELINE_LINE_FORK && fork.parent == parent)
            return fork;
        line += strcspn(line, "\n");
    }
    return (struct pfs_timeline_fork){0};
}
