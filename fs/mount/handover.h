/* The layout of the shared memory through which a supervised mount's process passes its state to
 * the process that replaces it (supervisor.h). It holds all state that the kernel relies on and
 * that can't be read from the volume.
 *
 *   part       what it has                                        who writes it
 *   ---------  -------------------------------------------------  ---------------
 *   head       what is mounted where; the kernel's INIT request   resume.c
 *   requests   the buffers into which requests are read           request_slot.c
 *              and notes of the requests that are parked          parking.c
 *   handles    open files and directories                         handles.c
 *   views      which past state each number stands for            resume.c
 *   journals   the branches that this mount leads on safekeepers  resume.c
 *   known      the catalog that the kernel knows                  resume.c
 *
 * The process may be killed between any two instructions, so each entry has one field that makes it
 * valid, and that field is written last. The tables are sparse: only what was touched takes memory.
 *
 * The next process may be of a later version. Give PFS_HANDOVER_FORMAT a new number with any change
 * here; then `pagefs restart` refuses that upgrade, which then requires an unmount. */
#ifndef PFS_MOUNT_HANDOVER_H
#define PFS_MOUNT_HANDOVER_H

#include <limits.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/node/mount_options.h"
#include "fs/node/resume_journals.h"
#include "fs/volume/branch/branches.h"

#define PFS_HANDOVER_FORMAT 1
/* Before it starts the next process, a supervisor asks that program whether it supports this number
 * (`--can-resume`). `pagefs restart` doesn't replace the supervisor, and those of 0.8 ask for any
 * number from PFS_HANDOVER_FORMAT up to this one. All of them have the same layout. */
#define PFS_HANDOVER_NEWEST  5
#define PFS_HANDOVER_HANDLES ((1u << 22) - (1u << 14))
#define PFS_HANDOVER_VIEWS   (PFS_VIEW_ID_MAX - PFS_VIEW_ID_MIN + 1)
/* The size of a request buffer: the largest WRITE, followed by space for the rest of its pwrite
 * (whole_write.h). */
#define PFS_REQUEST_BYTES (2 * PFS_IO_MAX + 8192)
#define PFS_SLOT_NOTES    255u

struct pfs_parked_note {
    /* The FUSE ID of the parked request; 0: neither this entry nor a later one was ever used. */
    _Atomic uint64_t unique;
    uint64_t nodeid;
};

struct pfs_request_slot {
    _Atomic uint64_t noted_unique; /* the request that `noted` is about */
    uint64_t noted; /* the `state` that pfs_request_was_done() saved at the first attempt */
    /* The arrays of all slots together form one table of parked requests. */
    struct pfs_parked_note parked[PFS_SLOT_NOTES];
    _Alignas(4096) char bytes[PFS_REQUEST_BYTES];
};

struct pfs_kept_handle {
    _Atomic uint64_t nodeid; /* 0: the entry is free */
    uint64_t unique;         /* the FUSE ID of the request that opened the file */
    uint64_t open;           /* address of the handle in this process; 0: it couldn't be reopened */
    int32_t flags;           /* of open(2) */
    union {
        uint32_t next_free; /* of a free entry: index + 1 */
        int32_t backing_id; /* of a scratch file (passthrough.h) */
    };
};

struct pfs_kept_view {
    _Atomic uint64_t lookups; /* the kernel's lookup count; 0: the kernel doesn't know the view */
    uint64_t lsn;
    uint32_t branch, generation;
};

struct pfs_kept_catalog {
    uint32_t root; /* the branch that is the mount's root, or 0 */
    uint32_t len;
    char text[64 << 20];
};

struct pfs_handover {
    uint32_t format; /* first, in every version */
    int32_t supervisor;
    uint32_t restarts, crashes;
    atomic_bool unfit; /* a failed sync may have lost writes: no process may continue */
    bool to_syslog;
    char program[PATH_MAX], cwd[PATH_MAX];
    char volume[PATH_MAX], mountpoint[PATH_MAX], source[PATH_MAX], device[32];
    atomic_bool has_scratch; /* there are scratch files (fs/tree/scratch.h) */
    uint8_t unused1;
    uint32_t pid_namespace; /* in which the kernel numbers callers (successor.h); 0: unknown */
    _Alignas(8) char init[256];
    uint64_t negotiated;

    /* In each table, the entries from this index on are unused. */
    _Atomic uint32_t n_requests, n_handles, n_views, n_journals;
    _Atomic uint32_t current; /* index of the valid entry of `known` */
    uint8_t unused2[2];
    atomic_bool had_direct; /* the setting direct_io has applied to a file */
    uint8_t unused3;
    struct pfs_kept_handle handles[PFS_HANDOVER_HANDLES];
    /* For each slot of `journals`, its branch id / PFS_BRANCH_SLOTS. */
    _Atomic uint16_t laps[PFS_BRANCH_SLOTS];
    struct pfs_kept_view views[PFS_HANDOVER_VIEWS];
    struct pfs_kept_journal journals[PFS_BRANCH_SLOTS];
    struct pfs_kept_catalog known[2];
    struct pfs_request_slot requests[]; /* one for each thread */
};

_Static_assert(sizeof(struct pfs_handover) == 291528704 &&
                   offsetof(struct pfs_handover, handles) == 20824 &&
                   sizeof(struct pfs_request_slot) == 2109440,
               "a new layout needs a new PFS_HANDOVER_FORMAT");

/* NULL unless the mount is supervised. Set before any thread starts. */
extern struct pfs_handover *pfs_handover;

#endif
