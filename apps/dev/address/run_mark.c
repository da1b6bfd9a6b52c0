#include "apps/dev/address/run_mark.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "base/checksum.h"
#include "base/path.h"
#include "base/proc_files.h"

#define PROJECT_VARIABLE "PAGEFS_DEV_RUN" /* the project's directory */
#define NAME_PREFIX      "PAGEFS_DB="

uint32_t pfs_run_id(const char *name)
{
    return (uint32_t)pfs_checksum(name, strlen(name)) | 1;
}

/* The upper half of a mark; the lower one is the run's id. Bit 30 is set and bit 31 isn't, so that
 * a mark is neither a limit that somebody would configure, nor RLIM_INFINITY. */
static uint64_t project_id(const char *project_dir)
{
    const uint64_t bit_30 = UINT64_C(1) << 30;

    return bit_30 | pfs_checksum(project_dir, strlen(project_dir)) % bit_30;
}

int pfs_run_mark_self(const char *project_dir, const char *name)
{
    struct rlimit limit;

    if (setenv(PROJECT_VARIABLE, project_dir, 1) != 0 || getrlimit(RLIMIT_LOCKS, &limit) != 0)
        return pfs_fail_errno(errno, "marking the command");
    limit.rlim_cur = project_id(project_dir) << 32 | pfs_run_id(name);
    if (setrlimit(RLIMIT_LOCKS, &limit) != 0)
        return pfs_fail(PFS_EINVAL, "the hard limit on file locks (ulimit -Hx) isn't unlimited");
    return 0;
}

uint32_t pfs_run_of_ancestry(pid_t pid, const char *project_dir)
{
    struct rlimit limit;

    /* sudo and su reset the limits, but wait for their command. */
    for (; pid > 1; pid = pfs_proc_parent(pid)) {
        if (prlimit(pid, RLIMIT_LOCKS, NULL, &limit) == 0 &&
            (uint64_t)limit.rlim_cur >> 32 == project_id(project_dir))
            return (uint32_t)limit.rlim_cur;
    }
    return 0;
}

uint32_t pfs_run_of_environment(pid_t pid, const char *project_dir)
{
    const struct pfs_path wanted = pfs_path(PROJECT_VARIABLE "=%s", project_dir);
    struct pfs_proc_file variables = pfs_proc_open(pfs_proc_path(pid, "environ").s, '\0');
    uint32_t id = pfs_run_id(""); /* without a name, it is of an unknown run */
    bool is_of_project = false;

    for (const char *variable; (variable = pfs_proc_next(&variables));) {
        is_of_project |= strcmp(variable, wanted.s) == 0;
        if (strncmp(variable, NAME_PREFIX, strlen(NAME_PREFIX)) == 0)
            id = pfs_run_id(variable + strlen(NAME_PREFIX));
    }
    pfs_proc_close(&variables);
    return is_of_project ? id : 0;
}
