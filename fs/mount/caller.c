#include "fs/mount/caller.h"

#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/path.h"
#include "base/proc_files.h"
#include "fs/mount/fuse_wire.h"

bool pfs_caller_is(fuse_req_t req, const char *program)
{
    const pid_t pid = fuse_req_ctx(req)->pid;

    return pid == 0 || strcmp(pfs_proc_name(pid).s, program) == 0;
}

/* Packages also call it edb-postgres and .postgres-wrapped. */
bool pfs_caller_is_postgres(void)
{
    const pid_t pid = (pid_t)pfs_wire_request()->pid;
    const struct pfs_proc_name name = pid ? pfs_proc_name(pid) : (struct pfs_proc_name){"postgres"};

    return strstr(name.s, "postgres") || strstr(name.s, "postmaster");
}

/* An NFS server's threads act for its clients, but /proc shows their own credentials. */
static bool acts_as_itself(const struct fuse_ctx *ctx)
{
    char *uids = pfs_proc_field(pfs_proc_path(ctx->pid, "status").s, "Uid:");
    const char *last = uids ? strrchr(uids, '\t') : NULL; /* real, effective, saved, for files */
    const bool is_same = last && strtoul(last, NULL, 10) == ctx->uid;

    free(uids);
    return is_same;
}

/* A file in /proc of the current request's thread. */
static struct pfs_proc_path callers(const char *name)
{
    return pfs_proc_path((pid_t)pfs_wire_request()->pid, name);
}

struct pfs_path pfs_caller_title(void)
{
    struct pfs_path title;

    (void)pfs_proc_read(callers("cmdline").s, title.s, sizeof(title.s));
    return title;
}

bool pfs_caller_has_argument(const char *prefix)
{
    struct pfs_proc_file arguments = pfs_proc_open(callers("cmdline").s, '\0');
    bool found = false;

    for (const char *argument; !found && (argument = pfs_proc_next(&arguments));)
        found = strncmp(argument, prefix, strlen(prefix)) == 0;
    pfs_proc_close(&arguments);
    return found;
}

bool pfs_caller_shares_namespaces(void)
{
    const pid_t pid = (pid_t)pfs_wire_request()->pid;

    return pfs_proc_shares_namespace(pid, "mnt") && pfs_proc_shares_namespace(pid, "net") &&
           pfs_proc_shares_namespace(pid, "user");
}

/* Anyone can be the administrator of a new user namespace, so that counts for nothing here. */
bool pfs_caller_is_capable(fuse_req_t req, unsigned capability)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);

    if (ctx->pid == 0 || !acts_as_itself(ctx))
        return ctx->uid == 0;
    const uint64_t caps = pfs_proc_number(pfs_proc_path(ctx->pid, "status").s, "CapEff:", 16, 0);

    return caps >> capability & 1 && pfs_proc_shares_namespace(ctx->pid, "user");
}

/* Not fuse_req_getgroups(), which reads past the end of its buffer. */
gid_t *pfs_caller_groups(pid_t pid, unsigned *n_out)
{
    char *text = pfs_proc_field(pfs_proc_path(pid, "status").s, "Groups:"), *end;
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
    return pfs_proc_number(callers("status").s, "SigPnd:", 16, 0) >> (SIGKILL - 1) & 1;
}

static bool is_killed(void *unused)
{
    (void)unused;
    return pfs_caller_is_killed();
}

void pfs_caller_may_cancel(bool on)
{
    pfs_cancel_if(on ? is_killed : NULL, NULL);
}
