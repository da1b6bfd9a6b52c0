#include "fs/postgres/follower_mark.h"

#include <inttypes.h>
#include <stdio.h>

struct pfs_path pfs_follow_mark_print(const struct pfs_follow_mark *mark)
{
    return pfs_path("%10" PRIu32 " %d %20" PRIu64 " %20" PRIu64 "\n", mark->branch,
                    mark->is_logical, mark->since_ns, mark->as_of_ns);
}

bool pfs_follow_mark_parse(const char *text, struct pfs_follow_mark *out)
{
    int is_logical = 0;
    const bool is_mark = sscanf(text, "%" SCNu32 " %d %" SCNu64 " %" SCNu64, &out->branch,
                                &is_logical, &out->since_ns, &out->as_of_ns) == 4;

    out->is_logical = is_logical;
    if (!is_mark)
        *out = (struct pfs_follow_mark){0};
    return is_mark;
}
