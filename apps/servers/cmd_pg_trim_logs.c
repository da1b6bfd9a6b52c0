/* pagefs pg trim-logs: limits the size of the logs of running servers. The mount runs this
 * command. */
#include "apps/cli/cmd.h"
#include "base/json.h"
#include "pg/cluster/mount_facts.h"
#include "pg/instance/branch_servers.h"

struct trimming {
    char **argv;
    int code;
};

/* One log's failure must not let the others grow. */
static int trim(void *ctx, const char *root, const char *relative,
                const struct pfs_pg_server *server)
{
    struct trimming *t = ctx;
    struct pfs_pg_cluster c;

    (void)server;
    if (pfs_pg_cluster_find(root, relative, &c) || pfs_pg_server_trim_log(&c, c.data))
        t->code = cmd_fail(t->argv, CMD_FAILED);
    return 0;
}

/* Skip a branch without open files: no server is writing a log there, and inspecting the branch
 * would keep it open. */
static void trim_branch(struct trimming *t, const struct pfs_mount_facts *m, const json_t *branch)
{
    const char *name = pfs_json_string(branch, "name");
    const struct pfs_path root = pfs_mount_facts_root(m, pfs_json_uint(branch, "id"), name);

    if (!*name || pfs_json_uint(json_object_get(branch, "tree"), "open_handles") == 0)
        return;
    if (pfs_pg_servers_each(root.s, NULL, trim, t))
        t->code = cmd_fail(t->argv, CMD_FAILED);
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    const char *volume = NULL;
    const struct pfs_option options[] = {CMD_VOLUME(&volume), {0}};
    const int code = cmd_options_and_volume(cmd, argc, argv, options, &volume);
    struct trimming t = {argv, CMD_OK};
    struct pfs_mount_facts m;
    json_t *status, *branch;
    size_t i;

    if (code >= 0)
        return code;
    if (pfs_mount_facts_ask(volume, &status) || pfs_mount_facts_read(status, &m)) {
        json_decref(status);
        return cmd_fail(argv, CMD_FAILED);
    }
    json_array_foreach(json_object_get(status, "branches"), i, branch) {
        trim_branch(&t, &m, branch);
    }
    json_decref(status);
    return t.code;
}

const struct cmd cmd_pg_trim_logs = {
    .name = "pg trim-logs",
    .is_internal = true,
    .summary = "drop the oldest lines of servers' long logs",
    .usage = "[VOLUME]",
    .help = "If a running server's " PFS_PG_SERVER_LOG " exceeds 32 MiB, keep its last 16 MiB.\n"
            "The mount runs this by itself when a log grows that long.\n",
    .run = run,
};
