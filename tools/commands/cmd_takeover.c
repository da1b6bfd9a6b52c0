/* pagefs takeover: mounts a volume that another mount is writing to, and fences that one. It
 * executes mount.pagefs with -o takeover. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "apps/cli/cmd.h"
#include "fs/client/mount_launch.h"

#define ARGS_MAX 64

static int run(const struct cmd *cmd, int argc, char **argv)
{
    const char *lists[ARGS_MAX + 1] = {0};
    const char *args[2 * ARGS_MAX + 8] = {"mount.pagefs", "-o", "takeover"};
    struct pfs_consent consent = {.names = "loss"};
    bool foreground = false, verbose = false;
    const struct pfs_option options[] = {
        {"options", 'o', "OPTIONS",
         "as for mount.pagefs: safekeepers=, branch=, ca=, cert=, key=, ...", .texts = lists,
         .max = ARGS_MAX},
        CMD_IGNORE(&consent),
        {"foreground", 'f', NULL, "stay in the foreground", .flag = &foreground},
        {"verbose", 'v', NULL, "print what is done", .flag = &verbose},
        {0},
    };
    const int code = cmd_options_and_operands(cmd, argc, argv, options, 2, 2,
                                              "a volume and a directory are needed");
    const struct pfs_path program = pfs_mount_program();
    int n = 3;

    if (code >= 0)
        return code;
    for (unsigned i = 0; lists[i]; i++) {
        args[n++] = "-o";
        args[n++] = lists[i];
    }
    if (pfs_consent_has(&consent, "loss"))
        args[2] = "takeover,ignore=loss";
    if (foreground)
        args[n++] = "-f";
    if (verbose)
        args[n++] = "-v";
    args[n++] = argv[optind];
    args[n++] = argv[optind + 1];
    execv(program.s, (char **)(uintptr_t)args);
    fprintf(stderr, "%s: %s: %s\n", argv[0], program.s, strerror(errno));
    return CMD_FAILED;
}

const struct cmd cmd_takeover = {
    .name = "takeover",
    .summary = "mount a volume here, and fence any other writer",
    .usage = "[-o OPTIONS] [--ignore loss] VOLUME DIR",
    .help = "Mount VOLUME on DIR as mount.pagefs(8) does, even if another mount is writing to\n"
            "it: that mount is fenced, and can write nothing from now on. VOLUME has\n"
            "safekeepers, is in object storage, or both. No commit of production is lost,\n"
            "unless the other mount has max_upload_lag and no safekeepers; then the command\n"
            "needs --ignore loss. VOLUME may be an empty directory, or be missing, if -o\n"
            "safekeepers=HOST:PORT+... names the safekeepers that have the volume.\n",
    .exit_codes = "those of mount.pagefs(8): 0 mounted, 1 wrong usage, 2 the system, 32 it failed",
    .run = run,
};
