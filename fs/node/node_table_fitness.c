/* A pageserver checks whether it could open a volume: whether it reaches the safekeepers and the
 * store, and can write to its disk. If it can't, it says so to the others (peers.h). */
#include "base/replace_file.h"
#include "fs/node/node_table_impl.h"

#include "base/cancel.h"
#include "base/clock.h"
#include "base/io.h"
#include "base/log.h"
#include "fs/node/known_safekeepers.h"

#define CHECK_NS (5 * PFS_NS_PER_S)   /* while a volume isn't closed, and others could take it */
#define IDLE_NS  (300 * PFS_NS_PER_S) /* otherwise */
#define AGAIN_NS PFS_NS_PER_S         /* after a failure */
#define FAILURES 2                    /* in a row make it unfit */
#define PROBE    "probe"              /* a file in the parent of the local directories */

static int check_disk(const struct pfs_node_table *t)
{
    struct pfs_io *io;
    int err = pfs_io_posix_create(t->config.local, &io);

    if (err)
        return err;
    err = pfs_io_replace_file(io, ".", PROBE, "\n", 1);
    io->ops->destroy(io);
    return err;
}

/* *kind: of the problem, if there is an error. */
static int check(struct pfs_node_table *t, struct pfs_members *members, enum pfs_problem_kind *kind)
{
    int err;

    *kind = PFS_PROBLEM_QUORUM;
    err = members->n ? pfs_known_safekeepers_ask(members, t->tls, t->config.node.trunks) : 0;
    if (err)
        return err;
    *kind = PFS_PROBLEM_STORE;
    err = pfs_known_safekeepers_merge(pfs_registry_store(t->registry), members);
    if (err || !pfs_peers_are_several(t->peers))
        return err;
    *kind = PFS_PROBLEM_FLUSH;
    return t->config.local ? check_disk(t) : 0;
}

static void note(struct pfs_node_table *t, int err, enum pfs_problem_kind kind)
{
    const bool was_fit = t->failed_checks < FAILURES;

    t->failed_checks = err ? t->failed_checks + was_fit : 0;
    if (!was_fit && (!err || kind != t->unfit_by))
        pfs_problem_clear(t->problems, t->unfit_by, &t->checker);
    if (t->failed_checks == FAILURES) {
        t->unfit_by = kind;
        pfs_problem_set(t->problems, kind, &t->checker, 0, "%s", pfs_err_message());
        if (was_fit)
            pfs_log_error("pageserver", "can't open volumes: %s", pfs_err_message());
    } else if (!was_fit) {
        pfs_log_info("pageserver", "can open volumes again");
    }
    pfs_peers_set_fit(t->peers, t->failed_checks < FAILURES);
}

uint64_t pfs_table_check_fitness(void *table)
{
    struct pfs_node_table *t = table;
    enum pfs_problem_kind kind;
    struct pfs_members members;
    bool soon;
    int err;

    pfs_cancel_by(&t->checker.stopping);
    pfs_mount_options_safekeepers(t->config.node.opt, &members);
    err = check(t, &members, &kind);
    if (pfs_canceled())
        return PFS_NEVER;
    note(t, err, kind);
    soon = pfs_peers_are_several(t->peers) && pfs_table_is_active(t);
    for (unsigned i = 0; i < members.n; i++)
        soon |= members.at[i].node.id == 0; /* it was never seen */
    return pfs_mono_ns() + (err ? AGAIN_NS : soon ? CHECK_NS : IDLE_NS);
}

void pfs_table_check_soon(struct pfs_node_table *t)
{
    if (pfs_peers_are_several(t->peers))
        pfs_task_wake_at(&t->checker, pfs_mono_ns() + AGAIN_NS);
}
