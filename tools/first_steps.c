#include "tools/first_steps.h"

#include <stdlib.h>
#include <string.h>

#include "apps/dev/dev_project.h"
#include "fs/node/mountpoint.h"

static const struct first_steps in_project = {
    "Here, these work on the database of what git has checked out",
    {"dev up", "dev psql", "web", "dev run", "rehearse", "snapshot create", "pg log", "undo",
     "dev reset", "dev list", "dev stop"}};

static const struct first_steps in_repository = {
    "Begin with `dev init`, or with `dev up` if this repository has a pagefs.conf",
    {"dev init", "dev up", "dev psql", "web", "dev run", "dev reset", "dev list", "dev stop"}};

static const struct first_steps with_volume = {"For a volume",
                                               {"status", "web", "psql", "branch create",
                                                "branch list", "pg start", "snapshot create",
                                                "rehearse", "pg log", "undo"}};

static const struct first_steps with_nothing = {
    "No volume is mounted. To begin",
    {"dev init", "dev up", "follow", "import", "init", "db create", "cluster init"}};

static int note_mount(void *found, const struct pfs_mount_entry *entry)
{
    *(bool *)found |= strcmp(entry->type, PFS_MOUNT_TYPE) == 0;
    return 0;
}

const struct first_steps *first_steps_here(void)
{
    const char *named = getenv("PAGEFS_VOLUME");
    bool is_mounted = false;
    struct dev_project p;

    if (named && *named)
        return &with_volume;
    if (dev_project_find(&p) == 0 && pfs_exists(p.dir.s, "volume"))
        return &in_project;
    if (p.git.found)
        return &in_repository;
    (void)!pfs_mounts_walk(note_mount, &is_mounted);
    return is_mounted ? &with_volume : &with_nothing;
}
