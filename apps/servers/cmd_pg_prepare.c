/* pagefs pg prepare: the mount runs this when an outside program starts a server. */
#include "apps/cli/cmd.h"
#include "pg/instance/outside_start.h"

static int run(const struct cmd *cmd, int argc, char **argv)
{
    uint64_t server = 0;
    const struct pfs_option options[] = {
        {"server", 0, "PID", "the starting server, whose programs and settings are used",
         .number = &server, .min = 1, .max = INT32_MAX},
        {0}};
    const int code = cmd_options_and_operands(cmd, argc, argv, options, 1, 1, "DATADIR is missing");

    if (code >= 0)
        return code;
    return pfs_pg_outside_start_prepare(argv[optind], (pid_t)server) ? cmd_fail(argv, CMD_FAILED)
                                                                     : CMD_OK;
}

const struct cmd cmd_pg_prepare = {
    .name = "pg prepare",
    .is_internal = true,
    .summary = "make a cluster's files agree with its role",
    .usage = "DATADIR [--server PID]",
    .help = "Disarm a copy, or rearm an original. The mount runs this by itself when pg_ctl or\n"
            "another program starts a server on files that don't agree with their role.\n",
    .run = run,
};
