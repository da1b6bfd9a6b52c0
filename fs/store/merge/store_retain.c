/* Sets which history a store's merges must retain, and records the retention horizon in the
 * manifest. Also refuses reads of versions that a deleted branch no longer keeps. */
#include "fs/store/merge/store_merge.h"

int pfs_store_set_retain(struct pfs_store *s, const struct pfs_retain *retain)
{
    struct pfs_manifest *m = &s->manifest;
    struct pfs_retain copy;
    pfs_lsn before;
    bool has_changed;
    int err;

    if (s->config.server) /* the pageserver collects history */
        return 0;
    pfs_store_set_ceiling(s, retain->ceiling); /* before any merge knows of it */
    if (s->role == PFS_STORE_READER)
        return pfs_fail(PFS_EROFS, "the volume is open read-only");
    if (retain->horizon > s->head)
        return pfs_fail(PFS_EINVAL, "history can't begin at LSN %s, which isn't written yet",
                        pfs_lsn_print(retain->horizon).s);
    /* A merge relies on the inodes as they are up to the horizon. A crash must not take those
     * back. */
    err = pfs_store_sync(s, retain->horizon);
    if (!err)
        err = pfs_retain_copy(retain, &copy);
    if (err)
        return err;
    pthread_mutex_lock(&s->manifest_mu);
    before = m->horizon;
    if (copy.horizon > before) {
        m->horizon = copy.horizon;
        err = pfs_merge_write_manifest(s);
    } else {
        copy.horizon = before;
    }
    if (err) {
        m->horizon = before;
        pthread_mutex_unlock(&s->manifest_mu);
        pfs_retain_release(&copy);
        return err;
    }
    has_changed = pfs_retain_hash(&s->retain) != pfs_retain_hash(&copy);
    pfs_retain_release(&s->retain);
    s->retain = copy;
    s->horizon = m->horizon;
    pthread_mutex_unlock(&s->manifest_mu);
    if (retain->ceiling && has_changed) /* no flush will come to do this */
        pfs_store_compact_kick(s);
    return 0;
}

void pfs_store_set_ceiling(struct pfs_store *s, pfs_lsn ceiling)
{
    if (!s->is_view)
        s->ceiling = ceiling;
}

pfs_lsn pfs_store_last_kept(const struct pfs_store *s)
{
    const pfs_lsn head = pfs_store_head(s), ceiling = s->ceiling;

    return ceiling && ceiling < head ? ceiling : head;
}

int pfs_walk_check(const struct pfs_walk *w, uint8_t key_type)
{
    if (pfs_above_ceiling(w->store->ceiling, key_type, w->lsn) ||
        (w->store->lacks_pages && key_type == PFS_KEY_PAGE))
        return pfs_fail(PFS_ESTALE, "branch %u was deleted", w->store->config.branch_id);
    return 0;
}

pfs_lsn pfs_store_horizon(const struct pfs_store *s)
{
    return s->is_view ? s->config.fork : s->horizon;
}
