#include "fs/mount/caller.h"

#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/path.h"
#include "fs/mount/fuse_wire.h"

struct program {
    char name[32];
};

/* The name is empty if it can't be read. */
static struct program program_of(pid_t pid)
{
    struct program p = {""};
    char path[64];
    int fd;

    snprintf(path, sizeof(path), "/proc/%d/comm", (int)pid);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return p;
    (void)!read(fd, p.name, sizeof(p.name) - 1);
    close(fd);
    p.name[strcspn(p.name, "\n")] = '\0';
    return p;
}

bool pfs_caller_is(fuse_req_t req, const char *program)
{
    const pid_t pid = fuse_req_ctx(req)->pid;

    return pid == 0 || strcmp(program_of(pid).name, program) == 0;
}

/* Packages also call it edb-postgres and .postgres-wrapped. */
bool pfs_caller_is_postgres(void)
{
    const pid_t pid = (pid_t)pfs_wire_request()->pid;
    const struct program p = pid ? program_of(pid) : (struct program){"postgres"};

    return strstr(p.name, "postgres") || strstr(p.name, "postmaster");
}

/* Read a line of /proc/PID/status, without its title. The caller frees it. NULL: unreadable. */
static char *status_of(pid_t pid, const char *title)
{
    char path[64], *line = NULL;
    size_t size = 0;
    bool found = false;
    FILE *f;

    snprintf(path, sizeof(path), "/proc/%d/status", (int)pid);
    f = fopen(path, "re");
    if (!f)
        return NULL;
    while (!found && getline(&line, &size, f) > 0)
        found = strncmp(line, title, strlen(title)) == 0;
    fclose(f);
    if (found)
        return memmove(line, line + strlen(title), strlen(line + strlen(title)) + 1);
    free(line);
    return NULL;
}

/* Read the process's effective capabilities; false if they can't be read. */
static bool capabilities_of(pid_t pid, uint64_t *caps_out)
{
    char *text = status_of(pid, "CapEff:");
    const bool found = text != NULL;

    if (found)
        *caps_out = strtoull(text, NULL, 16);
    free(text);
    return found;
}

/* An NFS server's threads act for its clients, but /proc shows their own credentials. */
static bool acts_as_itself(const struct fuse_ctx *ctx)
{
    char *uids = status_of(ctx->pid, "Uid:"); /* real, effective, saved, for files */
    const char *last = uids ? strrchr(uids, '\t') : NULL;
    const bool is_same = last && strtoul(last, NULL, 10) == ctx->uid;

    free(uids);
    return is_same;
}

static bool shares_namespace(pid_t pid, const char *kind)
{
    struct stat theirs, ours;

    if (stat(pfs_path("/proc/self/ns/%s", kind).s, &ours) != 0)
        return true; /* a kernel without such namespaces */
    return stat(pfs_path("/proc/%d/ns/%s", (int)pid, kind).s, &theirs) == 0 &&
           theirs.st_ino == ours.st_ino;
}

struct pfs_path pfs_caller_title(void)
{
    FILE *f = fopen(pfs_path("/proc/%u/cmdline", pfs_wire_request()->pid).s, "re");
    struct pfs_path title;

    title.s[f ? fread(title.s, 1, sizeof(title.s) - 1, f) : 0] = '\0';
    if (f)
        fclose(f);
    return title;
}

bool pfs_caller_has_argument(const char *prefix)
{
    FILE *f = fopen(pfs_path("/proc/%u/cmdline", pfs_wire_request()->pid).s, "re");
    char *argument = NULL;
    size_t size = 0;
    bool found = false;

    while (f && !found && getdelim(&argument, &size, '\0', f) > 0)
        found = strncmp(argument, prefix, strlen(prefix)) == 0;
    free(argument);
    if (f)
        fclose(f);
    return found;
}

bool pfs_caller_shares_namespaces(void)
{
    const pid_t pid = (pid_t)pfs_wire_request()->pid;

    return shares_namespace(pid, "mnt") && shares_namespace(pid, "net") &&
           shares_namespace(pid, "user");
}

/* Anyone can be the administrator of a new user namespace, so that counts for nothing here. */
bool pfs_caller_is_capable(fuse_req_t req, unsigned capability)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);
    uint64_t caps;

    if (ctx->pid == 0 || !acts_as_itself(ctx) || !capabilities_of(ctx->pid, &caps))
        return ctx->uid == 0;
    return caps >> capability & 1 && shares_namespace(ctx->pid, "user");
}

/* Not fuse_req_getgroups(), which reads past the end of its buffer. */
gid_t *pfs_caller_groups(pid_t pid, unsigned *n_out)
{
    char *text = status_of(pid, "Groups:"), *end;
    gid_t *groups = text ? calloc(strlen(text) / 2 + 1, sizeof(gid_t)) : NULL;

    *n_out = 0;
    for (char *at = text; groups; at = end) {
        const unsigned long one = strtoul(at, &end, 10);

        if (end == at)
            break;
        groups[(*n_out)++] = (gid_t)one;
    }
    free(text);
    return groups;
}

bool pfs_caller_is_in(uint32_t gid)
{
    const struct pfs_wire_request *request = pfs_wire_request();
    gid_t *groups;
    unsigned n;
    bool found;

    if (request->uid == 0 || request->gid == gid || request->pid == 0)
        return true;
    groups = pfs_caller_groups((pid_t)request->pid, &n);
    found = groups == NULL;
    for (unsigned i = 0; i < n; i++)
        found |= groups[i] == gid;
    free(groups);
    return found;
}

/* The kernel turns such a signal into a SIGKILL for each thread. */
bool pfs_caller_is_killed(void)
{
    char *pending = status_of((pid_t)pfs_wire_request()->pid, "SigPnd:");
    const bool killed = pending && strtoull(pending, NULL, 16) >> (SIGKILL - 1) & 1;

    free(pending);
    return killed;
}
