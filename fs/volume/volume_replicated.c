/* Writes the catalog: to its file, and before that to branch 0 (volume_log.h) if the volume is a
 * replicated one. Both get the same texts. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/log.h"
#include "fs/store/space/reserve.h"
#include "fs/volume/catalog/catalog_impl.h"
#include "fs/volume/volume_impl.h"

/* --- writing ---------------------------------------------------------------------------------- */

static int append(struct pfs_volume *vol, const char *refs, size_t len)
{
    const char *writer = vol->config.writer ? vol->config.writer : "{}";
    const struct pfs_volume_texts texts = {.volume = vol->volume_text,
                                           .volume_len = vol->volume_text_len,
                                           .refs = refs,
                                           .refs_len = len,
                                           .writer = writer,
                                           .writer_len = strlen(writer)};

    return pfs_volume_log_append(vol->log, &texts);
}

/* Whether the catalog has more branches or snapshots than the current one. Such changes may not use
 * the reserve. */
static bool grows(const struct pfs_volume *vol, const struct pfs_catalog *c)
{
    return !vol->shown || c->n_branches > vol->shown->catalog.n_branches ||
           c->n_snapshots > vol->shown->catalog.n_snapshots;
}

/* Encode the draft's change if the stored chain has room for it, otherwise the whole catalog. */
static int encode(const struct pfs_volume *vol, const struct pfs_catalog *c, char **text,
                  size_t *len)
{
    const struct pfs_catalog_keys *keys = pfs_catalog_touched(c);

    if (keys && pfs_catalog_chain_goes_on(&vol->stored, c)) {
        int err = pfs_catalog_check_draft(c);

        assert(err == 0 || err == PFS_ENOMEM);
        if (!err)
            err = pfs_catalog_change_text(c, vol->stored.generation, keys, text, len);
        if (err || *len <= vol->stored.space_left)
            return err;
        free(*text);
    }
    return pfs_catalog_text(c, text, len);
}

static int write_file(struct pfs_volume *vol, const struct pfs_catalog *c, const char *text,
                      size_t len)
{
    int err = pfs_catalog_store(vol->io, &vol->stored, c, text, len);

    if (err == PFS_ENOSPC && !grows(vol, c) &&
        pfs_reserve_release(pfs_volume_dir_reserve(vol->config.volume_dir), vol->io,
                            PFS_RESERVE_STEP))
        err = pfs_catalog_store(vol->io, &vol->stored, c, text, len);
    if (err) {
        vol->stored = (struct pfs_catalog_chain){0};
        return err;
    }
    pfs_catalog_chain_add(&vol->stored, c, text, len);
    if (vol->log)
        vol->stored.space_left =
            pfs_min64(vol->stored.space_left, pfs_volume_log_space_left(vol->log));
    return 0;
}

int pfs_volume_write(struct pfs_volume *vol, const struct pfs_catalog *c, bool *unknown_out)
{
    size_t len;
    char *text;
    int err = encode(vol, c, &text, &len);

    *unknown_out = false;
    if (err)
        return err;
    if (vol->log) {
        err = append(vol, text, len);
        *unknown_out = err && err != PFS_ENOSPC && err != PFS_ENOMEM;
    }
    if (!err) {
        err = write_file(vol, c, text, len);
        if (err && vol->log && vol->shown) { /* the safekeepers have it, and this file is a copy */
            pfs_log_warn("volume",
                         "%s/refs can't be written and is older than the safekeepers' copy: %s",
                         pfs_volume_dir_path(vol->config.volume_dir), pfs_err_message());
            err = 0;
        }
    }
    free(text);
    return err;
}

void pfs_volume_tell_live(struct pfs_volume *vol)
{
    const struct pfs_catalog *c;
    uint32_t *ids, n = 0;

    c = pfs_volume_catalog(vol);
    ids = malloc((c->n_branches + 1) * sizeof(*ids));
    if (ids) {
        for (; n < c->n_branches; n++) /* sorted by id */
            ids[n] = c->branches[n].id;
        vol->config.replication->ops->live(vol->config.replication, ids, n, c->next_id);
    }
    free(ids);
    pfs_volume_catalog_put(vol, c);
}

void pfs_volume_tell_deleted(struct pfs_volume *vol, uint32_t id)
{
    if (vol->log || (vol->config.role == PFS_AS_COMPUTE && vol->config.replication))
        vol->config.replication->ops->deleted(vol->config.replication, id);
}

/* --- opening ---------------------------------------------------------------------------------- */

/* Before a volume becomes a replicated one, recover each journal here for the last time, so that
 * the manifest says where it ends. From then on only the quorum adds to it, even if it takes
 * several attempts to make the volume a replicated one. */
static int settle(struct pfs_volume *vol)
{
    struct pfs_volume_config config = vol->config;
    const struct pfs_catalog *c;
    struct pfs_volume *local;
    struct pfs_store *store;
    int err, close_err;

    config.replication = NULL;
    config.safekeepers = NULL;
    config.role = PFS_AS_EMBEDDED;
    config.trees = NULL;
    config.background = false;
    err = pfs_volume_open(&config, &local);
    if (err)
        return err;
    c = pfs_volume_catalog(local);
    for (unsigned i = 0; i < c->n_branches && !err; i++) {
        if (!c->branches[i].made)
            continue;
        err = pfs_volume_branch(local, c->branches[i].id, &store);
        if (err)
            break;
        pfs_rule_note_if_new(vol, &c->branches[i], store);
        pfs_volume_put(local, store);
    }
    pfs_volume_catalog_put(local, c);
    close_err = pfs_volume_close(local);
    return err ? err : close_err;
}

/* Whether the volume already lives on the safekeepers. Before a volume becomes a replicated one,
 * branch 0 is empty or contains what an interrupted attempt has left. But if its catalog has a
 * replicated branch, the safekeepers have the volume, and the files here are an old copy. */
static bool lives(const struct pfs_catalog *there)
{
    for (unsigned i = 0; i < there->n_branches; i++)
        if (there->branches[i].replicated)
            return true;
    return false;
}

/* Read the last catalog in branch 0 into *there. *any: there is one. */
static int read_last(struct pfs_volume *vol, struct pfs_catalog *there, bool *any)
{
    const struct pfs_volume_texts *last = pfs_volume_log_last(vol->log);
    int err = 0;

    *any = last != NULL;
    *there = (struct pfs_catalog){0};
    if (last)
        err = pfs_catalog_parse(last->refs, last->refs_len, there);
    return err ? pfs_context(err, "the volume's own journal") : 0;
}

static int open_log(struct pfs_volume *vol, bool fresh)
{
    const struct pfs_volume_log_config config = {.io = vol->io,
                                                 .replication = vol->config.replication,
                                                 .segment_bytes = vol->config.segment_bytes,
                                                 .fresh = fresh};
    struct pfs_volume_log_config with = config;
    int err = pfs_io_read_file(vol->io, "volume", PFS_VOLUME_FILE_MAX, &vol->volume_text,
                               &vol->volume_text_len);

    memcpy(with.uuid, pfs_volume_dir_info(vol->config.volume_dir)->uuid, sizeof(with.uuid));
    return err ? err : pfs_volume_log_open(&with, &vol->log);
}

/* Create branch 0. From now on the volume is replicated. */
static int begin(struct pfs_volume *vol, struct pfs_catalog *catalog)
{
    struct pfs_catalog there;
    bool any;
    int err = open_log(vol, true);

    if (!err)
        err = read_last(vol, &there, &any);
    if (err)
        return err;
    if (lives(&there) && vol->config.remote_branches) { /* everything here is a copy */
        pfs_catalog_release(catalog);
        *catalog = there;
        return 0;
    }
    if (lives(&there))
        err = pfs_fail(PFS_EEXIST,
                       "the safekeepers already have this volume, and %s is an older copy; mount "
                       "it with an empty directory in its place",
                       pfs_volume_dir_path(vol->config.volume_dir));
    /* Whoever has taken the root meanwhile may have acknowledged changes of the catalog. Whoever
     * takes it from now on is elected after us. */
    if (!err && vol->config.remote_branches)
        err = vol->config.remote_branches->check_ours(vol->config.remote_branches);
    if (!err)
        err = settle(vol);
    catalog->safekeepers = *vol->config.safekeepers;
    catalog->incarnation = vol->config.incarnation;
    catalog->generation = pfs_max64(there.generation, catalog->generation) + 1;
    pfs_catalog_release(&there);
    return err;
}

/* Use the catalog in branch 0 instead of the file's. */
static int follow(struct pfs_volume *vol, struct pfs_catalog *catalog)
{
    struct pfs_catalog there;
    bool any;
    int err = open_log(vol, false);

    if (!err)
        err = read_last(vol, &there, &any);
    if (err)
        return err;
    pfs_catalog_release(catalog);
    *catalog = there;
    return 0;
}

int pfs_volume_open_log(struct pfs_volume *vol, struct pfs_catalog *catalog)
{
    const bool replicated = catalog->safekeepers.n > 0;
    bool unknown;
    int err;

    if (!replicated && !(vol->config.replication && vol->config.safekeepers))
        return 0;
    if (!vol->config.replication)
        return pfs_fail(
            PFS_EROFS, "%s is kept by safekeepers, so only a mount can write to it: mount it first",
            pfs_volume_dir_path(vol->config.volume_dir));
    err = replicated ? follow(vol, catalog) : begin(vol, catalog);
    /* Write the catalog even if it hasn't changed, to record who writes now. */
    return err ? err : pfs_volume_write(vol, catalog, &unknown);
}

void pfs_volume_resign(struct pfs_volume *vol)
{
    pthread_mutex_lock(&vol->edit_mu);
    pfs_volume_log_release(vol->log);
    pthread_mutex_unlock(&vol->edit_mu);
}
