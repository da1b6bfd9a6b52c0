/* The scenario "rollback": the store of the scenario "bucket" goes back in time.
 *
 * One machine has the volume. At any step of its mount, or between two mounts, the store returns to
 * a snapshot. The next sync or close that succeeds must leave all in the store that was ever saved.
 * In the end, the store goes back once more and another machine mounts it. The first machine must
 * then refuse to write, and must still have every acknowledged write. */
#include <errno.h>
#include <ftw.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/sim/cluster_bucket.h"

#define STORE    "store"
#define SNAPSHOT "snapshot"

/* --- the store -------------------------------------------------------------------------------- */

static struct {
    const char *from, *to;
} copy;

/* An object is replaced, but never changed, so a link is as good as a copy. */
static int link_one(const char *path, const struct stat *st, int kind, struct FTW *ftw)
{
    const struct pfs_path name = pfs_path("%s%s", copy.to, path + strlen(copy.from));

    (void)st, (void)ftw;
    if (kind == FTW_D)
        return mkdir(name.s, 0700) == 0 || errno == EEXIST ? 0 : -1;
    return link(path, name.s);
}

/* Directories stay, since mounts may have them open. */
static int unlink_one(const char *path, const struct stat *st, int kind, struct FTW *ftw)
{
    (void)st, (void)ftw;
    return kind == FTW_D ? 0 : unlink(path);
}

static void replace_objects(const char *from, const char *to)
{
    copy.from = from;
    copy.to = to;
    os_atomic = true;
    (void)nftw(to, unlink_one, 16, FTW_PHYS);
    if (nftw(from, link_one, 16, FTW_PHYS) != 0)
        os_fail("limit: %s can't be copied", from);
    os_atomic = false;
}

void bucket_take_snapshot(void)
{
    os_say("the store takes a snapshot");
    replace_objects(STORE, SNAPSHOT);
}

void bucket_roll_back(void)
{
    os_say("FAULT the store goes back to its snapshot");
    world->counts[INJECTED]++;
    replace_objects(SNAPSHOT, STORE);
    bucket->rolled_back_ns = os->now_ns;
}

/* --- the two machines in the end -------------------------------------------------------------- */

void bucket_mount_and_leave(void)
{
    struct pfs_node *node;

    if (bucket_open("takeover,ignore=loss", PFS_NODE_EMBEDDED, &node) || pfs_node_close(node))
        os_fail("error: another machine can't use the older state: %s", pfs_err_message());
}

void bucket_expect_refusal(void)
{
    struct pfs_node *node;

    if (bucket_open("takeover,ignore=loss", PFS_NODE_EMBEDDED, &node) != PFS_ESTALE)
        model_broken("unsent: a mount doesn't refuse a store that has diverged from its disk");
}

void bucket_read_own_directory(void)
{
    struct pfs_node *node;

    if (bucket_open_dir(&node) || bucket_check_unsent(node, 0))
        os_fail("unsent: the machine's own state can't be read: %s", pfs_err_message());
    (void)pfs_node_close(node);
}
