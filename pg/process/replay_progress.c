#include "pg/process/replay_progress.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/human_text.h"
#include "base/proc_files.h"
#include "fs/postgres/wal/pg_segments.h"

#define NAME_PART 8 /* hex digits of a segment's name: the timeline, and two for its position */

/* Where the segment begins that a descriptor refers to; PFS_LSN_MAX if that is another file. */
static pfs_lsn segment_start(pid_t pid, int fd, uint32_t segment_bytes)
{
    char target[PATH_MAX];
    const ssize_t len =
        readlink(pfs_proc_path(pid, pfs_path("fd/%d", fd).s).s, target, sizeof(target) - 1);
    const char *slash;
    uint64_t position;

    target[len > 0 ? len : 0] = '\0';
    slash = strrchr(target, '/');
    if (!slash || !pfs_pg_is_segment_name(slash + 1))
        return PFS_LSN_MAX;
    position = strtoull(slash + 1 + NAME_PART, NULL, 16);
    return (position & ~(uint64_t)UINT32_MAX) + (position & UINT32_MAX) * segment_bytes;
}

/* A standby's receiver has a later segment open than the process that replays. */
static pfs_lsn oldest_open_segment(pid_t postmaster, uint32_t segment_bytes)
{
    struct pfs_proc_list processes = pfs_proc_list_processes();
    pfs_lsn oldest = PFS_LSN_MAX;

    for (int pid; pfs_proc_list_next(&processes, &pid);) {
        struct pfs_proc_list fds;

        if (pfs_proc_parent(pid) != postmaster)
            continue;
        fds = pfs_proc_list_fds(pid);
        for (int fd; pfs_proc_list_next(&fds, &fd);)
            oldest = pfs_min64(oldest, segment_start(pid, fd, segment_bytes));
        pfs_proc_list_close(&fds);
    }
    pfs_proc_list_close(&processes);
    return oldest;
}

bool pfs_pg_replay_say(const struct pfs_pg_replay *replay, pid_t postmaster, struct pfs_path *out)
{
    const uint64_t all_bytes = replay->to - replay->from;
    uint64_t done_bytes;
    pfs_lsn at;

    if (replay->to <= replay->from)
        return false;
    at = oldest_open_segment(postmaster, replay->segment_bytes);
    if (at >= replay->to)
        return false;
    done_bytes = pfs_max64(at, replay->from) - replay->from;
    *out = pfs_path("replay its WAL: %s of %s, %u %%", pfs_bytes(done_bytes).s,
                    pfs_bytes(all_bytes).s, (unsigned)(done_bytes * 100 / all_bytes));
    return true;
}
