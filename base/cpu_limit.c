#include "base/cpu_limit.h"

#include <errno.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/path.h"
#include "base/proc_files.h"

#define FIRST_NAMESPACE "cgroup:[4026531835]" /* the kernel's PROC_CGROUP_INIT_INO */

/* Other namespaces hide the cgroups above their own. */
static bool sees_all_cgroups(const char *root)
{
    char name[sizeof(FIRST_NAMESPACE) + 1] = "";

    return readlink(pfs_path("%s/proc/self/ns/cgroup", root).s, name, sizeof(name) - 1) > 0 &&
           strcmp(name, FIRST_NAMESPACE) == 0;
}

/* Find the directory of the process's cgroup. Its first *top_len bytes name the topmost one. */
static bool find_cgroup(const char *root, const char *process, const char *controller,
                        struct pfs_path *dir, size_t *top_len)
{
    struct pfs_proc_file f = pfs_proc_open(pfs_path("%s/proc/%s/cgroup", root, process).s, '\n');
    bool version1 = false;

    *dir = (struct pfs_path){""};
    for (char *path; !version1 && (path = pfs_proc_next(&f));) { /* NUMBER:CONTROLLERS:PATH */
        const char *controllers;

        (void)strsep(&path, ":");
        controllers = strsep(&path, ":");
        if (!path)
            break;
        version1 = strstr(pfs_path(",%s,", controllers).s, pfs_path(",%s,", controller).s) != NULL;
        if (version1 || !*controllers) {
            *dir = pfs_path("%s/sys/fs/cgroup%s%s%s", root, version1 ? "/" : "",
                            version1 ? controller : "", path);
            *top_len = strlen(dir->s) - strlen(path);
        }
    }
    pfs_proc_close(&f);
    return *dir->s && pfs_exists(dir->s, "cgroup.procs");
}

/* The first word of a cgroup's file; `absent` if there is no such file; "" if it is unreadable. */
static struct pfs_path word_in(const char *dir, const char *name, const char *absent)
{
    FILE *f = fopen(pfs_path("%s/%s", dir, name).s, "re");
    struct pfs_path word = {""};

    if (!f)
        return errno == ENOENT ? pfs_path("%s", absent) : word;
    (void)!fscanf(f, "%31s", word.s);
    fclose(f);
    return word;
}

static bool has_no_limit(const char *dir)
{
    return strcmp(word_in(dir, "cpu.max", "max").s, "max") == 0 &&
           strcmp(word_in(dir, "cpu.cfs_quota_us", "-1").s, "-1") == 0 &&
           strtol(word_in(dir, "cpu.weight", "100").s, NULL, 10) >= 100 &&
           strtol(word_in(dir, "cpu.shares", "1024").s, NULL, 10) >= 1024;
}

bool pfs_cpu_is_unlimited(const char *root)
{
    struct pfs_path dir;
    size_t top_len = 0;

    if (!sees_all_cgroups(root) || !find_cgroup(root, "self", "cpu", &dir, &top_len))
        return false;
    while (has_no_limit(dir.s)) {
        char *last = strrchr(dir.s + top_len, '/');

        if (!last)
            return true;
        *last = '\0';
    }
    return false;
}

bool pfs_cpu_is_spare(const char *root)
{
    char text[128];
    int runnable = INT_MAX;
    cpu_set_t cpus;

    (void)pfs_proc_read(pfs_path("%s/proc/loadavg", root).s, text, sizeof(text));
    (void)sscanf(text, "%*s %*s %*s %d/", &runnable);
    return sched_getaffinity(0, sizeof(cpus), &cpus) == 0 && runnable <= CPU_COUNT(&cpus) &&
           pfs_cpu_is_unlimited(root);
}

/* Lower a number of CPUs to a cgroup's quota, rounded up. */
static unsigned lower_to_quota(unsigned cpus, const char *dir)
{
    long quota = strtol(word_in(dir, "cpu.cfs_quota_us", "").s, NULL, 10);
    long period = strtol(word_in(dir, "cpu.cfs_period_us", "").s, NULL, 10);
    FILE *f = fopen(pfs_path("%s/cpu.max", dir).s, "re");
    char line[64], *rest;

    if (f && fgets(line, sizeof(line), f)) { /* QUOTA PERIOD; the quota may be "max" */
        quota = strtol(line, &rest, 10);
        period = strtol(rest, NULL, 10);
    }
    if (f)
        fclose(f);
    if (quota <= 0 || period <= 0 || quota / period >= cpus)
        return cpus;
    return (unsigned)((quota + period - 1) / period);
}

unsigned pfs_cpu_limit(const char *root, unsigned cpus)
{
    struct pfs_path dir;
    size_t top_len = 0;

    (void)find_cgroup(root, "self", "cpu", &dir, &top_len); /* a container may see only the top */
    while (*dir.s) {
        char *last = strrchr(dir.s + top_len, '/');

        cpus = lower_to_quota(cpus, dir.s);
        *(last ? last : dir.s) = '\0';
    }
    return cpus;
}

static uint64_t lower_to(uint64_t bytes, const char *dir, const char *name)
{
    const uint64_t limit = strtoull(word_in(dir, name, "").s, NULL, 10); /* 0 for "max" */

    return limit > 0 && limit < bytes ? limit : bytes;
}

static uint64_t memory_limit(const char *root, const char *process)
{
    uint64_t bytes = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
    struct pfs_path dir;
    size_t top_len = 0;

    /* A container may see only the top. */
    (void)find_cgroup(root, process, "memory", &dir, &top_len);
    while (*dir.s) {
        char *last = strrchr(dir.s + top_len, '/');

        bytes = lower_to(bytes, dir.s, "memory.max");
        bytes = lower_to(bytes, dir.s, "memory.high"); /* systemd's MemoryHigh */
        bytes = lower_to(bytes, dir.s, "memory.limit_in_bytes");
        *(last ? last : dir.s) = '\0';
    }
    return bytes;
}

uint64_t pfs_memory_limit_bytes(const char *root)
{
    return memory_limit(root, "self");
}

uint64_t pfs_memory_limit_of(pid_t pid)
{
    return memory_limit("", pid ? pfs_path("%d", (int)pid).s : "self");
}
