/* Journals each write(2) as a single record, even if the kernel sends it in parts.
 *
 * The kernel copies from the caller's memory until it meets a memory page that isn't mapped in the
 * calling process, and sends what it has copied as a separate WRITE request. It sends the next part
 * only after that request was answered. So a database page of 8 KiB can arrive in two requests, and
 * after a crash, or in a branch or snapshot made in between, only half of the page would be new.
 *
 * Meanwhile the caller waits in its system call. /proc/PID/syscall shows the address and the size
 * of the write, so pagefs reads the rest from the caller's memory and journals it with the first
 * part. That read also maps the memory, so the kernel then sends the whole rest in one request.
 * That request has nothing left to write and can't fail, so write(2) never reports fewer bytes than
 * were journaled. */
#ifndef PFS_MOUNT_WHOLE_WRITE_H
#define PFS_MOUNT_WHOLE_WRITE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/problems.h"

/* A WRITE request as it arrived. */
struct pfs_write_part {
    uint32_t pid; /* the thread that writes, in our pid namespace; 0: not visible from here */
    uint64_t off; /* in the file */
    size_t size;  /* bytes at data */
    size_t max;   /* size of the buffer at data, and the maximum for one record */
    char *data;
    struct pfs_problems *problems; /* may be NULL */
    /* Whether the mount is shutting down; polled while waiting; may be NULL. */
    bool (*is_ending)(void *ctx);
    void *ctx;
};

/* For an open file: the range that was journaled with the first part of a write, before the kernel
 * has sent that range. The kernel holds the inode's lock from the first part of a write to its
 * last. */
struct pfs_written_ahead {
    _Atomic uint64_t from, to; /* file offsets; equal: the range is empty */
    atomic_uint how;           /* enum pfs_write_how */
};

/* Check a thread that is about to open a file for writing. If its pid namespace can't be seen from
 * here, report that in `problems` now, before anything is written. strict: refuse such a thread,
 * and any other thread that this process may not inspect. Errors: PFS_EPERM. */
int pfs_whole_write_admit(uint32_t pid, bool strict, struct pfs_problems *problems) PFS_MUST_USE;

/* Append to part->data the rest of the same system call that follows in the file. Returns the new
 * number of bytes at part->data: part->size if nothing was missing, or if that can't be determined.
 * If the rest doesn't fit into part->max, the data ends at a multiple of page_size.
 *
 * A writing thread that was preempted before it went to sleep can't be inspected, so this waits for
 * it without a limit. Meanwhile the request is outside its epoch (base/epoch.h). If the mount ends
 * first, the result is 0, and nothing must be written.
 *
 * The writing thread must be waiting for this very request. So don't use this for writeback; for
 * O_DIRECT, which may be asynchronous; or for O_APPEND, where the offset at which the call began is
 * unknown. The rest also can't be determined for writes by io_uring, io_submit and 32-bit programs,
 * or if this process may not inspect the thread; that is reported as a problem until the
 * unmount. */
size_t pfs_whole_write(const struct pfs_write_part *part, uint32_t page_size);

#endif
