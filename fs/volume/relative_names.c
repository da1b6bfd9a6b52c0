#include "fs/volume/relative_names.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/blocking.h"
#include "base/clock.h"
#include "base/proc_files.h"
#include "base/proc_stat.h"
#include "fs/volume/branch/branches.h"

void pfs_relative_init(struct pfs_relative_names *r)
{
    memset(r, 0, sizeof(*r));
    pthread_mutex_init(&r->mu, NULL);
}

void pfs_relative_release(struct pfs_relative_names *r)
{
    pthread_mutex_destroy(&r->mu);
}

/* When a process was started, in ticks since boot; 0: there is no such process. */
static uint64_t start_of(pid_t process)
{
    struct pfs_proc_stat stat;

    return pfs_proc_stat_read(process, &stat) ? stat.start_ticks : 0;
}

static bool path_has(const char *path, const char *name)
{
    const size_t len = strlen(name);

    for (const char *at = path; (at = strstr(at, name)) != NULL; at++)
        if ((at == path || at[-1] == '/' || at[-1] == '=') && (at[len] == '/' || at[len] == '\0'))
            return true;
    return false;
}

/* Whether the process still lives, and has the name in one of its arguments. */
static bool is_argument(const struct pfs_relative_name *n)
{
    bool found = false;

    pfs_blocking();
    if (n->started == 0 || start_of(n->process) != n->started)
        return false;
    struct pfs_proc_file arguments = pfs_proc_open(pfs_proc_path(n->process, "cmdline").s, '\0');

    for (const char *argument; !found && (argument = pfs_proc_next(&arguments));)
        found = path_has(argument, n->name);
    pfs_proc_close(&arguments);
    return found;
}

/* Find an entry to reuse. Called with mu. */
static struct pfs_relative_name *find_free_entry(struct pfs_relative_names *r)
{
    for (unsigned tries = 1;; tries++) {
        struct pfs_relative_name *n = &r->names[0];

        for (unsigned i = 1; i < PFS_RELATIVE_MAX; i++)
            if (r->names[i].used_ns < n->used_ns)
                n = &r->names[i];
        if (!n->used_ns || tries == PFS_RELATIVE_MAX || !is_argument(n))
            return n;
        n->used_ns = pfs_mono_ns() + tries;
    }
}

/* Called with mu. */
static struct pfs_relative_name *find(struct pfs_relative_names *r, const char *name, pid_t process)
{
    for (unsigned i = 0; i < PFS_RELATIVE_MAX; i++)
        if (r->names[i].used_ns && r->names[i].process == process &&
            strcmp(r->names[i].name, name) == 0)
            return &r->names[i];
    return NULL;
}

bool pfs_relative_recall(struct pfs_relative_names *r, struct pfs_volume *vol, const char *name,
                         pid_t process, struct pfs_point *out)
{
    const uint64_t now = pfs_mono_ns();
    struct pfs_relative_name *n;
    bool fresh = false;

    pfs_mutex_lock(&r->mu);
    n = find(r, name, process);
    if (n) {
        *out = n->point;
        fresh = now < n->used_ns + PFS_RELATIVE_S * PFS_NS_PER_S || is_argument(n) ||
                pfs_branches_use(vol, out, pfs_view_name_of_point(name)).open > 0;
        n->used_ns = fresh ? now : 0;
    }
    pthread_mutex_unlock(&r->mu);
    return fresh;
}

void pfs_relative_remember(struct pfs_relative_names *r, const char *name, pid_t process,
                           const struct pfs_point *point)
{
    const uint64_t started = start_of(process);
    struct pfs_relative_name *n;

    pfs_mutex_lock(&r->mu);
    n = find(r, name, process);
    if (!n)
        n = find_free_entry(r);
    snprintf(n->name, sizeof(n->name), "%s", name);
    n->process = process;
    n->started = started;
    n->point = *point;
    n->used_ns = pfs_mono_ns();
    pthread_mutex_unlock(&r->mu);
}
