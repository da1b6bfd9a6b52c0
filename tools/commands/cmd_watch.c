/* pagefs watch: waits until a mount has died, and cleans up so that the volume can be mounted
 * again. systemd can't tell a dead mount from a living one, but it can tell that this command has
 * failed. */
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/vfs.h>

#include "apps/cli/cmd.h"
#include "fs/node/mountpoint.h"
#include "fs/postgres/fenced_servers.h"

#define POLL_MS 1000
#define STOP_S  60

static int watch(const char *dir)
{
    char device[32], now[32];
    struct statfs sf;

    if (!pfs_mountpoint_device(dir, device, sizeof(device)))
        return pfs_fail(PFS_ENOENT, "nothing is mounted on %s; give its full path", dir);
    while (statfs(dir, &sf) == 0 || errno != ENOTCONN) {
        (void)poll(NULL, 0, POLL_MS);
        if (!pfs_mountpoint_device(dir, now, sizeof(now)) || strcmp(now, device) != 0)
            return 0;
    }
    for (int s = 0; s < STOP_S && pfs_fenced_servers_stop_dead(device) > 0; s++)
        (void)poll(NULL, 0, 1000);
    pfs_mountpoint_detach_dead(dir, device);
    return pfs_fail(PFS_EIO, "the mount on %s has died: mount it again, and start its servers",
                    dir);
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    const int code = cmd_options(cmd, argc, argv, &(struct pfs_option){0});

    if (code >= 0)
        return code;
    if (argc - optind != 1)
        return cmd_usage_error(cmd, argv, "one mount point is needed");
    for (char *end = strchr(argv[optind], '\0'); end > argv[optind] + 1 && end[-1] == '/';)
        *--end = '\0';
    return watch(argv[optind]) ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
}

const struct cmd cmd_watch = {
    .name = "watch",
    .is_internal = true,
    .summary = "wait until a mount has died, for a service manager",
    .usage = "DIR",
    .help = "Wait until the mount on DIR has ended. If it has died, stop the Postgres servers\n"
            "on it, remove it, and fail. pagefs-watch@.service then has systemd bring all of\n"
            "it back.\n",
    .exit_codes = "0 it was unmounted, 1 it has died, 2 wrong usage",
    .run = run,
};
