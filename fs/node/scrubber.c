#include "fs/node/scrubber.h"

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/node/node.h"

#define POLL_NS     (600 * PFS_NS_PER_S)
#define FIRST_NS    (60 * PFS_NS_PER_S) /* in a directory, where short mounts add up to a pass */
#define BYTES_PER_S (UINT64_C(4) << 20)

void pfs_scrubber_configure(struct pfs_scrub *scrub, const struct pfs_mount_options *opt,
                            struct pfs_problems *problems)
{
    scrub->every_ns = opt->verify_ns;
    scrub->bytes_per_s = opt->verify_bytes ? opt->verify_bytes : BYTES_PER_S;
    scrub->problems = problems;
}

uint64_t pfs_scrubber_next_ns(const struct pfs_mount_options *opt)
{
    return pfs_mono_ns() + pfs_min64(pfs_max64(opt->verify_ns, PFS_NS_PER_S), POLL_NS);
}

void pfs_scrubber_status(uint64_t verified_ns, json_t *status)
{
    const uint64_t age_ns = pfs_max64(pfs_wall_ns(), verified_ns) - verified_ns;

    if (verified_ns)
        json_object_set_new(status, "verified",
                            json_pack("{s:I}", "age_seconds", (json_int_t)(age_ns / PFS_NS_PER_S)));
}

static uint64_t run(void *arg)
{
    struct pfs_node *node = arg;
    struct pfs_scrub *scrub = &node->scrubber.scrub;
    int err;

    pfs_cancel_by(&node->scrubber.task.stopping);
    err = node->remote ? pfs_scrub_objects(scrub, pfs_remote_store(node->remote))
                       : pfs_scrub_directory(scrub, node->volume_dir);
    if (err && !pfs_canceled())
        pfs_log_warn("remote", "the volume can't be verified: %s", pfs_err_message());
    return pfs_scrubber_next_ns(node->opt);
}

int pfs_scrubber_start(struct pfs_node *node)
{
    const struct pfs_task_config config = {node->config.workers, PFS_LANE_VOLUME, run, node, 0};
    const uint64_t first_ns = pfs_min64(pfs_scrubber_next_ns(node->opt), pfs_mono_ns() + FIRST_NS);

    if (!node->opt->verify_ns || node->config.use != PFS_NODE_SERVICE || node->config.prefix_store)
        return 0;
    pfs_scrubber_configure(&node->scrubber.scrub, node->opt, node->problems);
    return pfs_task_start(&node->scrubber.task, &config,
                          node->remote ? pfs_scrubber_next_ns(node->opt) : first_ns);
}

void pfs_scrubber_stop(struct pfs_scrubber *scrubber)
{
    pfs_task_stop(&scrubber->task);
}
