/* Shows a command's progress on a terminal, in one line that is overwritten. */
#ifndef PFS_BASE_PROGRESS_H
#define PFS_BASE_PROGRESS_H

#include <stdbool.h>
#include <stdint.h>

struct pfs_progress {
    bool on;          /* standard error is a terminal, and the user wants progress */
    bool shown;       /* a line is on the terminal */
    uint64_t next_ns; /* monotonic: time of the next update */
    uint64_t began_ns;
    uint64_t first_done; /* `done` at the first update, plus 1; 0: not known yet */
};

/* Initialize the progress display. Nothing is shown unless `wanted` is set. */
void pfs_progress_start(struct pfs_progress *p, bool wanted);

/* Update the line, at most five times a second. */
void pfs_progress_show(struct pfs_progress *p, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));
/* Show progress in bytes: "3 MiB of 10 MiB, 30 %, 12 s left". Usable as a callback: `ctx` is the
 * struct pfs_progress. */
void pfs_progress_bytes(void *ctx, uint64_t done, uint64_t total);
/* Show progress as a count of items; `things` is their name. */
void pfs_progress_count(struct pfs_progress *p, uint64_t done, uint64_t total, const char *things);
/* Show "waiting for WHAT, 5 s", except during the first few seconds. */
void pfs_progress_waiting(struct pfs_progress *p, const char *what);
/* Whether pfs_progress_waiting() would update the line now, so that WHAT is worth finding out. */
bool pfs_progress_is_waiting_due(const struct pfs_progress *p);

/* Remove the line. Call this at the end, and before printing anything else. */
void pfs_progress_clear(struct pfs_progress *p);

#endif
