/* The entry points of the proxy process that serves a worktree's address, and of its children. Only
 * pagefs itself starts them (dev_address.c and dev_serve.c). */
#include "apps/cli/cmd.h"
#include "apps/dev/address/dev_address.h"

/* Returns -1 to continue, or an exit code. */
static int check_no_arguments(const struct cmd *cmd, int argc, char **argv)
{
    return cmd_options_and_operands(cmd, argc, argv, (const struct pfs_option[]){{0}}, 0, 0, NULL);
}

static int run_serve(const struct cmd *cmd, int argc, char **argv)
{
    const int code = check_no_arguments(cmd, argc, argv);

    if (code >= 0)
        return code;
    return dev_serve() ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
}

/* dev_resolve() reports an error to the parent itself, on standard output. */
static int run_resolve(const struct cmd *cmd, int argc, char **argv)
{
    const bool *starts_server = cmd->data;
    const int code = check_no_arguments(cmd, argc, argv);

    if (code >= 0)
        return code;
    return dev_resolve(*starts_server) ? CMD_FAILED : CMD_OK;
}

static const struct cmd serve = {
    .name = "dev up --serve",
    .usage = "",
    .help = "Serve this worktree's address, whose listening socket is descriptor 3.\n",
    .run = run_serve,
};

static const struct cmd resolve = {
    .name = "dev up --resolve",
    .usage = "",
    .help = "Print the route to the server of what is checked out.\n",
    .run = run_resolve,
    .data = &(const bool){false},
};

static const struct cmd wake = {
    .name = "dev up --wake",
    .usage = "",
    .help = "Create and start the server of what is checked out, and print the route to it.\n",
    .run = run_resolve,
    .data = &(const bool){true},
};

const struct cmd *const cmd_dev_internal[] = {&serve, &resolve, &wake, NULL};
