/* pagefs warm: fetches the most-read data of a volume in object storage before it is needed. */
#include <stdio.h>

#include "apps/cli/cmd.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/progress.h"
#include "fs/client/client.h"

/* Each request continues where the last has stopped, so the volume stays open between them. */
static int warm(struct pfs_client *client, struct pfs_progress *progress, uint64_t *all_bytes)
{
    const char *volume = pfs_client_volume(client);
    struct pfs_node *node = NULL;
    uint64_t done_bytes;
    char holder[512];
    json_t *reply;
    bool mounted;
    int err = pfs_client_mounted(volume, holder, sizeof(holder), &mounted);

    if (!err && !mounted && !pfs_served_is_url(volume))
        err = pfs_client_node(client, &node);
    if (node && !node->remote)
        return pfs_fail(PFS_ENOTSUP, "%s is a volume in a directory: all of it is here", volume);
    while (!err && !(err = pfs_client_call_op(client, "warm", 0, &reply))) {
        done_bytes = pfs_json_uint(reply, "done_bytes");
        *all_bytes = pfs_json_uint(reply, "all_bytes");
        json_decref(reply);
        pfs_progress_bytes(progress, done_bytes, *all_bytes);
        if (done_bytes >= *all_bytes)
            break;
    }
    pfs_progress_clear(progress);
    return err;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    bool json = false, quiet = false;
    struct pfs_progress progress;
    uint64_t all_bytes = 0;
    const char *path = NULL;
    const struct pfs_option options[] = {
        CMD_VOLUME(&path),
        CMD_JSON(&json),
        {"quiet", 'q', NULL, "print only errors, no progress", .flag = &quiet},
        {0},
    };
    struct pfs_client *client;
    int code, err;

    code = cmd_options_and_volume(cmd, argc, argv, options, &path);
    if (code >= 0)
        return code;
    pfs_progress_start(&progress, !json && !quiet);
    err = pfs_client_open(path, &client);
    if (!err)
        err = warm(client, &progress, &all_bytes);
    pfs_client_close(client);
    if (err)
        return cmd_fail(argv, CMD_FAILED);
    if (json)
        return cmd_print_json(argv, json_pack("{s:I}", "bytes", (json_int_t)all_bytes), false);
    if (!quiet)
        printf("%s of the most-read data are on %s\n", pfs_bytes(all_bytes).s,
               pfs_served_is_url(path) ? "the pageserver" : "this machine");
    return CMD_OK;
}

const struct cmd cmd_warm = {
    .name = "warm",
    .summary = "fetch the most-read data of a volume in object storage",
    .usage = "[VOLUME] [-jq]",
    .help = "Fetch the layers that the volume's last mounts read most into this machine's\n"
            "cache, the hottest first and up to half of the cache. A mount on a machine that\n"
            "has nothing of the volume does this automatically, except with -o nowarm.\n",
    .asks_store = true,
    .takes_url = true,
    .run = run,
};
