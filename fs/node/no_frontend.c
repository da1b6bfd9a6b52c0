/* A struct pfs_frontend (a node's callbacks into its mount) whose functions do nothing. Pageservers
 * and commands use it, since they have no kernel to notify and no supervisor. */
#include "fs/node/latency.h"
#include "fs/node/node_impl.h"

static int attach(void *ctx)
{
    (void)ctx;
    return 0;
}

static void lost(void *ctx, uint32_t branch)
{
    (void)ctx, (void)branch;
}

static void do_nothing(void *ctx)
{
    (void)ctx;
}

static uint32_t root(void *ctx)
{
    (void)ctx;
    return 0;
}

/* Every status has these fields. */
static void status(void *ctx, json_t *j)
{
    static const struct pfs_latency none;

    (void)ctx;
    json_object_set_new(j, "uring", json_false());
    json_object_set_new(j, "requests", json_object());
    json_object_set_new(j, "latency", pfs_latency_json(&none));
}

static int restart(void *ctx)
{
    (void)ctx;
    return pfs_fail(PFS_EINVAL, "only a mount with the option supervise can be restarted");
}

static bool takes_request(void *ctx, const char *line, int fd)
{
    (void)ctx, (void)line, (void)fd;
    return false;
}

static int inherited_control(void *ctx)
{
    (void)ctx;
    return -1;
}

const struct pfs_frontend pfs_no_frontend = {
    .attach = attach,
    .detach = do_nothing,
    .lost = lost,
    .settle = do_nothing,
    .root = root,
    .status = status,
    .check_health = do_nothing,
    .restart = restart,
    .takes_request = takes_request,
    .inherited_control = inherited_control,
};
