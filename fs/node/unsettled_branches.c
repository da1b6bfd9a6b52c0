#include "fs/node/unsettled_branches.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "fs/node/node.h"
#include "fs/node/safekeepers.h"
#include "fs/store/manifest.h"
#include "fs/tree/tree_liveness.h"
#include "wal/reader.h"

#define BARRIER_NS (30 * PFS_NS_PER_S) /* then it fails: the branch may have been deleted */

/* Whether the journal goes on past the end that the manifest records. */
static bool is_unsettled(struct pfs_volume_dir *volume_dir, const struct pfs_branch_ref *ref)
{
    struct pfs_io *io = pfs_volume_dir_io(volume_dir);
    struct pfs_segment_id id = {.branch = ref->id};
    struct pfs_manifest m;
    struct pfs_entry *entries;
    struct pfs_reader *reader;
    struct pfs_record rec;
    bool goes_on = false;
    char dir[64];

    snprintf(dir, sizeof(dir), "branches/%u", (unsigned)ref->id);
    if (!ref->made || !ref->replicated || pfs_manifest_read(io, dir, &m))
        return false;
    snprintf(dir, sizeof(dir), "branches/%u/journal", (unsigned)ref->id);
    memcpy(id.uuid, m.uuid, sizeof(id.uuid));
    if (pfs_reader_create(io, dir, &id, m.durable, m.durable_prev, &reader) == 0) {
        goes_on = pfs_reader_next(reader, &rec, &entries) == 0;
        pfs_reader_destroy(reader);
    }
    pfs_manifest_release(&m);
    return goes_on;
}

/* A directory that can't be read has none: the caller will find out why. */
static bool any_unsettled(const char *path)
{
    struct pfs_volume_dir *volume_dir;
    struct pfs_catalog c;
    bool any = false;

    if (pfs_volume_dir_open(path, PFS_VOLUME_READ, 0, &volume_dir))
        return false;
    if (pfs_volume_dir_catalog(volume_dir, &c) == 0) {
        for (unsigned i = 0; i < c.n_branches && !any; i++)
            any = is_unsettled(volume_dir, &c.branches[i]);
        pfs_catalog_release(&c);
    }
    pfs_volume_dir_close(volume_dir);
    return any;
}

/* Open the volume as a standby does. Closing it records how far each branch has come. */
static int follow(struct pfs_node *node, struct pfs_volume_dir *volume_dir,
                  const struct pfs_catalog *c)
{
    struct pfs_volume_config config = {
        .volume_dir = volume_dir, .role = PFS_AS_STANDBY, .liveness = &pfs_tree_liveness};
    struct pfs_volume *vol;
    struct pfs_store *store;
    int err, close_err;

    pfs_safekeepers_configure(node->safekeepers, &config);
    err = pfs_volume_open(&config, &vol);
    if (err)
        return err;
    for (unsigned i = 0; i < c->n_branches && !err; i++) {
        if (!is_unsettled(volume_dir, &c->branches[i]))
            continue;
        pfs_cancel_at(pfs_mono_ns() + BARRIER_NS);
        err = pfs_volume_branch(vol, c->branches[i].id, &store);
        pfs_cancel_at(0);
        if (!err)
            pfs_volume_put(vol, store);
    }
    close_err = pfs_volume_close(vol);
    return err ? err : close_err;
}

static int connect_and_follow(struct pfs_node *node, struct pfs_volume_dir *volume_dir)
{
    const uint8_t *uuid = pfs_volume_dir_info(volume_dir)->uuid;
    struct pfs_catalog c;
    int err = pfs_volume_dir_catalog(volume_dir, &c);

    if (err)
        return err;
    err = pfs_safekeepers_probe(node, uuid, &c.safekeepers);
    if (!err)
        err = pfs_safekeepers_join(node, uuid, &c.safekeepers);
    if (!err)
        err = follow(node, volume_dir, &c);
    pfs_catalog_release(&c);
    return err;
}

int pfs_unsettled_branches_fetch(const struct pfs_mount_options *opt)
{
    const struct pfs_node_config config = {.opt = opt, .use = PFS_NODE_FETCH};
    struct pfs_volume_dir *volume_dir;
    struct pfs_node *node = NULL;
    char why[1024];
    int err;

    if (!any_unsettled(opt->volume))
        return 0;
    err = pfs_volume_dir_open(opt->volume, PFS_VOLUME_WRITE, 0, &volume_dir);
    if (err)
        return err;
    err = pfs_node_open(&config, PFS_NODE_CLOSED, &node);
    if (!err)
        err = connect_and_follow(node, volume_dir);
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    if (node) {
        pfs_safekeepers_close(node->safekeepers);
        node->safekeepers = NULL;
    }
    (void)!pfs_node_close(node);
    pfs_volume_dir_close(volume_dir);
    return err ? pfs_fail(err, "%s", why) : 0;
}
