#include "fs/volume/volume_follow.h"

#include <stdio.h>
#include <string.h>

#include "base/blocking.h"
#include "base/clock.h"
#include "fs/store/manifest.h"
#include "fs/volume/volume_impl.h"

#define PATIENCE_NS (PFS_NS_PER_S / 2)   /* how long to wait for a stream that delivers nothing */
#define MOMENT_NS   (PFS_NS_PER_S / 100) /* the same, if another pageserver can answer */

static int read_from_manifest(struct pfs_volume *vol, uint32_t id, struct pfs_followed_lsns *out)
{
    struct pfs_manifest m;
    char dir[64];
    int err;

    snprintf(dir, sizeof(dir), "branches/%u", id);
    err = pfs_manifest_read(vol->io, dir, &m);
    if (err)
        return err;
    *out = (struct pfs_followed_lsns){.applied = m.durable, .flushed = m.flushed};
    pfs_manifest_release(&m);
    return 0;
}

int pfs_volume_followed(struct pfs_volume *vol, uint32_t id, struct pfs_followed_lsns *out)
{
    struct pfs_store_stats stats;
    struct pfs_store *store;
    int err = pfs_mirror_borrow(vol, id, NULL, &store);

    if (err)
        return err;
    if (store) {
        if (pfs_store_role(store) != PFS_STORE_FOLLOWER)
            err = pfs_fail(PFS_ENOENT, "it was opened before its journal was on the safekeepers");
        pfs_store_stats(store, &stats);
        *out = (struct pfs_followed_lsns){
            .applied = stats.head, .flushed = stats.flushed, .stores = stats.stores};
        pfs_mirror_borrow_end(vol, store);
        return err;
    }
    return read_from_manifest(vol, id, out);
}

pfs_lsn pfs_volume_applied(struct pfs_volume *vol, uint32_t id)
{
    const struct pfs_branch_entry *entry;
    struct pfs_followed_lsns lsns = {0};
    bool is_open;

    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_find_open(vol, id);
    is_open = entry != NULL;
    if (is_open && pfs_store_role(entry->store) == PFS_STORE_FOLLOWER)
        lsns.applied = pfs_store_head(entry->store);
    pthread_mutex_unlock(&vol->mu);
    if (!is_open && read_from_manifest(vol, id, &lsns) != 0)
        return 0;
    return lsns.applied;
}

void pfs_volume_streams(struct pfs_volume *vol)
{
    vol->streams = true;
}

/* Wait until the store has reached lsn, or the stream delivers nothing for so long. Whoever applies
 * a piece of the stream then calls pfs_entry_borrow_end(), which signals `settled`. */
static bool wait_for_stream(struct pfs_volume *vol, const struct pfs_store *store, pfs_lsn lsn,
                            uint64_t patience_ns)
{
    uint64_t until_ns = pfs_mono_ns() + patience_ns;
    pfs_lsn head, before = pfs_store_head(store);

    pthread_mutex_lock(&vol->mu);
    while ((head = pfs_store_head(store)) < lsn) {
        if (head > before)
            until_ns = pfs_mono_ns() + patience_ns;
        before = head;
        if (!pfs_cond_wait_until(&vol->settled, &vol->mu, until_ns))
            break;
    }
    pthread_mutex_unlock(&vol->mu);
    return pfs_store_head(store) >= lsn;
}

bool pfs_volume_has(struct pfs_volume *vol, uint32_t id, pfs_lsn lsn)
{
    struct pfs_store *store = pfs_volume_peek(vol, id);
    bool has;

    if (!store)
        return false;
    has =
        pfs_store_role(store) == PFS_STORE_FOLLOWER && wait_for_stream(vol, store, lsn, MOMENT_NS);
    pfs_volume_put(vol, store);
    return has;
}

int pfs_volume_fetch_catalog(struct pfs_volume *vol)
{
    struct pfs_volume_log_config config = {.io = vol->io,
                                           .replication = vol->config.replication,
                                           .segment_bytes = vol->config.segment_bytes};
    const struct pfs_volume_texts *last;
    struct pfs_volume_log *log;
    int err;

    memcpy(config.uuid, pfs_volume_dir_info(vol->config.volume_dir)->uuid, sizeof(config.uuid));
    err = pfs_volume_log_fetch(&config, &log);
    if (err)
        return err;
    last = pfs_volume_log_last(log);
    err = pfs_volume_take_catalog(vol, last->refs, last->refs_len);
    pfs_volume_log_close(log);
    return err;
}

int pfs_entry_follow(struct pfs_volume *vol, struct pfs_branch_entry *entry, enum pfs_catch_up what,
                     pfs_lsn lsn)
{
    pfs_lsn committed = 0;
    int err = 0;

    (void)what;
    if (pfs_store_role(entry->store) != PFS_STORE_FOLLOWER)
        return pfs_fail(PFS_EAGAIN, "this branch isn't followed here yet");
    pfs_blocking();
    if (lsn == 0) {
        err = pfs_store_barrier(entry->store, &committed);
        lsn = committed;
    }
    if (err || lsn <= pfs_store_head(entry->store))
        return err;
    if (vol->streams && wait_for_stream(vol, entry->store, lsn, PATIENCE_NS))
        return 0;
    /* A fetch holds up the stream until it is done, so it must not wait for what may never come. */
    if (lsn > committed)
        err = pfs_store_barrier(entry->store, &committed);
    if (!err && lsn > committed)
        err = pfs_fail(PFS_EAGAIN, "LSN %s isn't committed yet", pfs_lsn_print(lsn).s);
    if (!err && lsn > pfs_store_head(entry->store))
        err = pfs_store_follow(entry->store, lsn);
    /* Readers wait until there is disk space again; they must neither fail nor get an older
     * state. */
    return err == PFS_ENOSPC ? pfs_context(PFS_EAGAIN, "the newest commits don't fit here now")
                             : err;
}

int pfs_branch_barrier(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_branch_entry *entry;
    int err;

    if (!vol->role->follows)
        return 0;
    err = pfs_entry_acquire(vol, id, &entry);
    if (err)
        return err;
    err = pfs_entry_follow(vol, entry, PFS_TO_READ, 0);
    pfs_entry_put(vol, entry);
    return err;
}
