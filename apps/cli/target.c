#include "apps/cli/target.h"

#include <assert.h>

static const struct cmd_projects *all_projects; /* set before any thread starts */

void cmd_target_use(const struct cmd_projects *projects)
{
    all_projects = projects;
}

const struct cmd_projects *cmd_project_of(const char *volume)
{
    return all_projects && all_projects->has_volume(volume) ? all_projects : NULL;
}

int cmd_target_complete(const char *volume, struct cmd_target target)
{
    const struct cmd_projects *project = cmd_project_of(volume);

    assert(target.point);
    return project ? project->complete(volume, target) : 0;
}
