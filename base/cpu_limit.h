/* Finds out whether a cgroup limits this process's CPU time or memory. CPU limits matter because
 * the kernel applies neither quotas nor weights to real-time threads. */
#ifndef PFS_BASE_CPU_LIMIT_H
#define PFS_BASE_CPU_LIMIT_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* Returns false if the process's cgroup or one of its ancestors has a CPU quota, or less than the
 * default weight. Also false if that can't be found out, as in a container that sees only its own
 * cgroup. `root` is the directory that has proc and sys: "", except in tests. Threads: any. */
bool pfs_cpu_is_unlimited(const char *root);
/* Whether the caller can use a CPU now without delaying another thread: there are no more runnable
 * threads than CPUs, and no cgroup limits the CPU time. */
bool pfs_cpu_is_spare(const char *root);

/* `cpus`, or the lowest CPU quota of the process's cgroups, rounded up. root: as above. */
unsigned pfs_cpu_limit(const char *root, unsigned cpus);

/* The machine's memory, or the lowest limit of the process's cgroups. root: as above. */
uint64_t pfs_memory_limit_bytes(const char *root);
/* Like pfs_memory_limit_bytes(), for the process `pid`; 0 means this process. */
uint64_t pfs_memory_limit_of(pid_t pid);

#endif
