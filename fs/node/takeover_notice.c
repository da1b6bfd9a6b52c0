#include "fs/node/takeover_notice.h"

#include "base/clock.h"
#include "base/log.h"
#include "fs/volume/unsent/unsent.h"

static void tell(const struct pfs_node *node, enum pfs_log_level level, struct pfs_path text)
{
    pfs_log(level, "mount", "%s", text.s);
    if (node->config.tell)
        node->config.tell("%s", text.s);
}

/* How far the mounted branch, or else the default one, was uploaded. */
static struct pfs_path describe_loss(const struct pfs_node *node)
{
    const struct pfs_branch_ref *ref = NULL;
    struct pfs_path text = pfs_path("; what it hadn't uploaded is missing here");
    struct pfs_catalog c;

    if (pfs_volume_dir_catalog(node->volume_dir, &c))
        return text;
    if (node->opt->branch)
        ref = pfs_catalog_find_branch(&c, node->opt->branch);
    else
        ref = pfs_catalog_branch(&c, c.default_branch);
    if (ref && pfs_remote_took_all_commits(node->remote) && pfs_catalog_is_production(&c, ref))
        text = pfs_path(". Production has all its commits; copies may lack their last writes");
    else if (ref && pfs_remote_newest_ns(node->remote, ref->id))
        text = pfs_path(". The newest data of branch %s is from %s; anything it wrote since then "
                        "is missing here",
                        ref->name, pfs_remote_say_newest(node->remote, ref->id).s);
    pfs_catalog_release(&c);
    return text;
}

/* Warn that `pagefs follow` no longer updates its branches. Its process and its settings stay on
 * the machine that has lost the volume, so this machine can't resume it or drop its slot. */
static void tell_of_followers(const struct pfs_node *node)
{
    struct pfs_catalog c;

    if (pfs_volume_dir_catalog(node->volume_dir, &c))
        return;
    for (const struct pfs_branch_ref *ref = c.branches; ref < c.branches + c.n_branches; ref++)
        if (ref->purpose == PFS_FOR_FOLLOWER && *ref->name)
            tell(node, PFS_LOG_WARN,
                 pfs_path("branch %s no longer follows its source. If it had a permanent "
                          "replication slot there, that keeps WAL until you drop it; the names "
                          "of such slots begin with pagefs_follow_",
                          ref->name));
    pfs_catalog_release(&c);
}

void pfs_takeover_report(const struct pfs_node *node, const char *who)
{
    tell(node, PFS_LOG_INFO,
         pfs_path("taken over from %s%s", who, node->writes_lost ? describe_loss(node).s : ""));
    if (node->writes_lost)
        tell_of_followers(node);
}

static void tell_of_branch(void *node, const char *name)
{
    tell(node, PFS_LOG_WARN,
         pfs_path("the volume has gone on without the last writes made here; they are kept as "
                  "branch %s",
                  name));
}

void pfs_takeover_rescue(struct pfs_node *node)
{
    const struct pfs_path dir = pfs_remote_set_aside(node->remote);

    if (!*dir.s)
        return;
    pfs_waiting_set_work(pfs_mono_ns(), "the rescue of writes that were never uploaded");
    if (pfs_unsent_rescue(node->volume, dir.s, tell_of_branch, node))
        tell(node, PFS_LOG_WARN,
             pfs_path("the volume may lack the last writes made here. They stay in %s, since they "
                      "can't be made a branch: %s",
                      dir.s, pfs_err_message()));
    pfs_waiting_set_work(0, "");
}
