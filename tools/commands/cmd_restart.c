/* pagefs restart: replaces the process of a supervised mount (fs/mount/supervisor.h). */
#include <stdio.h>

#include "apps/cli/cmd.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/waiting.h"
#include "fs/client/client.h"

static int restart(struct pfs_client *client, json_t **before, json_t **after)
{
    json_t *nothing = NULL;
    int err = pfs_client_call_op(client, "status", 0, before);

    if (err)
        return err;
    err = json_object_get(*before, "supervisor")
              ? pfs_client_call_op(client, "restart", 0, &nothing)
              : pfs_fail(PFS_EINVAL,
                         "it has no supervisor: unmount it, and mount it with -o supervise");
    if (err)
        return pfs_context(err, "%s", pfs_client_volume(client));
    json_decref(nothing);
    /* While there is no process, the question waits in the socket that the supervisor holds. */
    pfs_waiting_for(pfs_mono_ns(), 0,
                    "the new process to open the volume; the mount's log says more");
    err = pfs_client_call_op(client, "status", 0, after);
    pfs_waiting_over();
    return err ? pfs_fail(err,
                          "%s: the new process couldn't continue the mount; its log says why. "
                          "Mount it again",
                          pfs_client_volume(client))
               : 0;
}

static int restart_and_report(struct pfs_client *client)
{
    const uint64_t began_ns = pfs_mono_ns();
    json_t *before = NULL, *after = NULL;
    const int err = restart(client, &before, &after);

    if (!err)
        printf("%s: pagefs %s has replaced %s, in %.2f s\n",
               pfs_shown(pfs_json_string(after, "mountpoint")), pfs_json_string(after, "version"),
               pfs_json_string(before, "version"), (double)(pfs_mono_ns() - began_ns) / 1e9);
    json_decref(before);
    json_decref(after);
    return err;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    return cmd_on_client(cmd, argc, argv, restart_and_report);
}

const struct cmd cmd_restart = {
    .name = "restart",
    .summary = "restart a mount's process without unmounting",
    .usage = "[VOLUME]",
    .help = "Replace a mount's process with the mount.pagefs that is installed now, for\n"
            "example after an upgrade. Programs keep their files, and only notice a pause.\n"
            "The volume must be mounted with -o supervise.\n",
    .exit_codes = "0 the new process serves the mount, 1 it doesn't, 2 wrong usage",
    .asks_store = true,
    .run = run,
};
