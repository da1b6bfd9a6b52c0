/* Mounts elsewhere, each of which writes one branch: what the safekeepers acknowledge to them is
 * never lost. */
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/replace_file.h"
#include "fs/store/store_impl.h"
#include "tests/lib/memio.h"
#include "tests/sim/takeover_impl.h"

#define RENEW_NS (10 * PFS_NS_PER_S) /* as a store's upkeep does */

bool mount_writes(const struct mount *m, uint32_t branch)
{
    return m->volume && m->branch == branch && !m->cut_off;
}

/* Before a mount is elected for a branch, that may be deleted by an owner that doesn't know yet who
 * looks at it. The safekeepers hear of it only later. */
static void delete_first(const struct mount *m, uint32_t branch)
{
    struct world *w = m->client.w;

    for (unsigned i = 0; i < MOUNTS; i++)
        if (&w->mounts[i] != m && w->mounts[i].volume && w->mounts[i].branch == branch)
            return;
    memquorum_deaf(w->quorum, true);
    owner_replace(w);
    owner_delete(w, branch);
    memquorum_deaf(w->quorum, false);
}

/* Or was it fenced, and hasn't heard of it yet? */
static bool is_writer(const struct mount *m)
{
    return m->client.w->branches[m->branch].writer == m;
}

static bool has_writer(const struct world *w, uint32_t branch)
{
    for (unsigned i = 0; i < MOUNTS; i++)
        if (mount_writes(&w->mounts[i], branch))
            return true;
    return false;
}

static int acquire(struct pfs_replication *all, const struct pfs_acquire *how,
                   struct pfs_replica **out, pfs_lsn *end_out)
{
    struct mount *m = (struct mount *)((char *)all - offsetof(struct mount, through));
    struct pfs_replication *below = memquorum_replication(m->safekeepers);

    if (rng_one_in(&m->client.w->rng, 4))
        delete_first(m, how->id.branch);
    return below->ops->acquire(below, how, out, end_out);
}

/* --- beginning and ending --------------------------------------------------------------------- */

/* The volume's files, as the owner has them now. */
static int fetch_files(const struct owner *o, struct pfs_io *io)
{
    const struct pfs_catalog *c = pfs_volume_catalog(o->machine.volume);
    char *refs;
    void *text;
    size_t len;
    int err = io->ops->mkdir(io, "branches");

    if (!err)
        err = pfs_catalog_text(c, &refs, &len);
    pfs_volume_catalog_put(o->machine.volume, c);
    if (err)
        return err;
    err = pfs_catalog_write_text(io, refs, len);
    free(refs);
    if (!err)
        err = pfs_io_read_file(pfs_volume_dir_io(o->machine.volume_dir), "volume",
                               PFS_VOLUME_FILE_MAX, &text, &len);
    if (err)
        return err;
    err = pfs_io_replace_file(io, ".", "volume", text, len);
    free(text);
    return err;
}

static void begin(struct mount *m)
{
    static const struct pfs_replication_ops ops = {.acquire = acquire};
    struct world *w = m->client.w;
    struct owner *o = owner_at_work(w);
    struct pfs_volume_config config = {.segment_bytes = MACHINE_SEGMENT};
    int err;

    if (!o)
        return;
    m->branch = owner_any_branch(o);
    m->io = memio_create();
    m->safekeepers = memquorum_machine(w->quorum);
    err = pfs_served_init(&m->served, &m->client.base);
    if (!err)
        err = fetch_files(o, m->io);
    if (!err)
        err = pfs_volume_dir_open_io(m->io, PFS_VOLUME_WRITE, &m->volume_dir);
    config.volume_dir = m->volume_dir;
    config.role = PFS_AS_COMPUTE;
    config.server = &m->served.base;
    m->through.ops = &ops;
    config.replication = &m->through;
    config.ctx = m;
    if (!err)
        err = pfs_volume_open(&config, &m->volume);
    if (err) {
        world_fail(w, "nothing can be mounted: %s", pfs_err_message());
        return;
    }
    m->cut_off = true; /* until it writes */
    err = pfs_branch_acquire(m->volume, m->branch,
                             has_writer(w, m->branch) ? PFS_ACQUIRE_IF_FREE : PFS_ACQUIRE_TAKEOVER);
    if (!err)
        err = pfs_volume_branch(m->volume, m->branch, &m->store);
    m->cut_off = false;
    m->asked_ns = pfs_mono_ns();
    world_trace(w, "mount %u %s branch %u%s%s", (unsigned)(m - w->mounts),
                err ? "can't write" : "writes", m->branch, err ? ": " : "",
                err ? pfs_err_message() : "");
    if (err) {
        m->store = NULL;
        mount_end(m);
        return;
    }
    w->branches[m->branch].writer = m;
    forget_lost(w, m->branch);
}

void mount_end(struct mount *m)
{
    if (!m->volume)
        return;
    world_trace(m->client.w, "mount %u ends", (unsigned)(m - m->client.w->mounts));
    if (m->store)
        pfs_volume_put(m->volume, m->store);
    m->store = NULL;
    pfs_volume_abandon(m->volume);
    m->volume = NULL;
    pfs_served_release(&m->served);
    pfs_volume_dir_close(m->volume_dir);
    memquorum_machine_close(m->safekeepers);
    m->io->ops->destroy(m->io);
    if (is_writer(m))
        forget_lost(m->client.w, m->branch);
}

/* --- writing ---------------------------------------------------------------------------------- */

static int write_some(struct mount *m)
{
    static const unsigned char zeros[3000];
    struct world *w = m->client.w;
    unsigned char bytes[sizeof(zeros)];

    memcpy(bytes, zeros, sizeof(zeros));
    for (uint64_t n = 1 + rng_below(&w->rng, 12); n > 0; n--) {
        const uint32_t key = (uint32_t)rng_below(&w->rng, KEYS);
        const struct pfs_entry entry = {.key = key_of(key),
                                        .kind = PFS_KIND_VALUE,
                                        .len = 8 + (uint32_t)rng_below(&w->rng, sizeof(bytes) - 8),
                                        .data = bytes};
        pfs_lsn lsn;
        int err;

        pfs_put64(bytes, ++w->values);
        err = pfs_store_commit(m->store, PFS_OP_WRITE, &entry, 1, &lsn);
        if (err)
            return err;
        if (is_writer(m))
            note_write(w, m->branch, key, lsn, w->values);
    }
    return 0;
}

static int sync_all(struct mount *m)
{
    struct world *w = m->client.w;
    const pfs_lsn head = pfs_store_head(m->store);
    const bool new = head > pfs_store_durable(m->store);
    int err = pfs_store_sync(m->store, head);

    if (err)
        return err;
    if (new && w->branches[m->branch].deleted)
        world_fail(w, "a write to branch %u is acknowledged, which was deleted", m->branch);
    else if (new && !is_writer(m))
        world_fail(w, "branch %u has two writers", m->branch);
    if (is_writer(m))
        w->branches[m->branch].acked = head;
    w->result->acks++;
    return 0;
}

void mount_renew(struct mount *m)
{
    if (!m->store || m->cut_off || pfs_mono_ns() - m->asked_ns < RENEW_NS)
        return;
    m->asked_ns = pfs_mono_ns();
    pfs_store_renew_served(m->store);
}

static int act(struct mount *m)
{
    struct world *w = m->client.w;

    switch (rng_below(&w->rng, 8)) {
    case 0:
        if (is_writer(m))
            check_store(w, m->store, m->branch, pfs_store_head(m->store));
        return 0;
    case 1:
        return pfs_store_flush(m->store);
    case 2:
        m->cut_off = true;
        return 0;
    default:
        return write_some(m);
    }
}

void mount_step(struct mount *m)
{
    struct world *w = m->client.w;
    int err;

    w->calling = true;
    if (!m->volume) {
        begin(m);
    } else {
        m->cut_off = false;
        err = act(m);
        if (!err && !m->cut_off && !rng_one_in(&w->rng, 3))
            err = sync_all(m);
        if (err && err != PFS_EFENCED && !w->branches[m->branch].deleted)
            world_fail(w, "mount %u gets an error: %s", (unsigned)(m - w->mounts),
                       pfs_err_message());
        if (err || rng_one_in(&w->rng, 25))
            mount_end(m);
    }
    w->calling = false;
}
