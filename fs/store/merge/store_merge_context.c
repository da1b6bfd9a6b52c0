/* Implements the callbacks through which a merge queries the rest of the store: which pages belong
 * to deleted or truncated files, and what a page contained before the merged runs. */
#include "base/bytes.h"
#include "base/clock.h"
#include "fs/store/merge/liveness.h"
#include "fs/store/merge/store_merge.h"

#define SOURCES_MAX_NS PFS_NS_PER_S

static int feed_memtable(struct pfs_store *s, const struct pfs_memtable *mt,
                         const struct pfs_version_feed *feed)
{
    const struct pfs_mem_version *v = pfs_memtable_seek(mt, &feed->key, feed->to);
    struct pfs_buf value;
    int err = 0;

    pfs_buf_init(&value, PFS_RECORD_MAX);
    while (!err && v && pfs_key_cmp(&v->key, &feed->key) == 0 && v->lsn > feed->from) {
        struct pfs_version out = {.key = v->key, .lsn = v->lsn, .kind = v->kind, .len = v->len};

        value.len = 0;
        err = pfs_buf_reserve(&value, v->len);
        if (!err)
            err = pfs_store_payload(s, v, value.data);
        out.data = value.data;
        if (!err)
            err = feed->take(feed->ctx, &out);
        v = pfs_memtable_next(v);
    }
    pfs_buf_release(&value);
    return err;
}

static int feed_run(const struct pfs_run *run, const struct pfs_version_feed *feed)
{
    const struct pfs_key *key = &feed->key;
    struct pfs_layer *layer = pfs_run_find(run, key);
    struct pfs_layer_cursor cur;
    int err;

    if (run->to <= feed->from || !layer || !pfs_layer_may_have(layer, key))
        return 0;
    pfs_layer_cursor_init(&cur, layer);
    err = pfs_layer_cursor_seek(&cur, key, feed->to);
    while (!err && cur.valid && pfs_key_cmp(&cur.at.key, key) == 0 && cur.at.lsn > feed->from) {
        err = feed->take(feed->ctx, &cur.at);
        if (!err)
            err = pfs_layer_cursor_next(&cur);
    }
    pfs_layer_cursor_release(&cur);
    return err;
}

int pfs_store_feed_versions(struct pfs_store *s, const struct pfs_source_set *sources,
                            const struct pfs_version_feed *feed)
{
    int err = 0;

    for (unsigned i = 0; i < sources->n_memtables && !err; i++)
        err = feed_memtable(s, sources->memtables[i]->mt, feed);
    for (unsigned i = 0; i < sources->n_runs && !err; i++)
        err = feed_run(sources->runs[i], feed);
    return err == PFS_FEED_STOP ? 0 : err;
}

/* Pass on what the branch inherits from its parent: a single version, at whatever LSN it is
 * read. */
static int feed_parent(struct pfs_merge_job *j, const struct pfs_key *key)
{
    const struct pfs_store_config *c = &j->s->config;
    struct pfs_version v = {.key = *key, .kind = PFS_KIND_VALUE};
    struct pfs_buf value;
    int err;

    if (!c->parent)
        return 0;
    pfs_buf_init(&value, PFS_RECORD_MAX);
    err = pfs_store_get(c->parent, key, c->fork, &value, &v.lsn);
    if (!err) {
        v.data = value.data;
        v.len = (uint32_t)value.len;
        err = c->liveness->version(j->live, &v);
    }
    pfs_buf_release(&value);
    return err == PFS_ENOENT ? 0 : err;
}

/* Pass all versions of an inode to the liveness check, newest first. */
static int feed_inode(struct pfs_merge_job *j, uint64_t ino)
{
    const struct pfs_version_feed feed = {.key = pfs_key(PFS_KEY_INODE, ino, 0),
                                          .to = PFS_LSN_MAX,
                                          .take = j->s->config.liveness->version,
                                          .ctx = j->live};
    int err;

    j->s->config.liveness->begin(j->live, &j->retain);
    err = pfs_store_feed_versions(j->s, j->now, &feed);
    if (!err)
        err = feed_parent(j, &feed.key);
    j->live_any = !err;
    j->live_ino = ino;
    return err;
}

/* Whether the key may have a version newer than the merged ones. If so, a delta may be based on a
 * merged version. (No such delta can be written after the source set that shows the version as
 * hidden, because only whole versions are written over a hidden one.) */
static bool may_be_newer(const struct pfs_merge_job *j, const struct pfs_key *key)
{
    const struct pfs_source_set *sources = j->now;

    for (unsigned i = 0; i < sources->n_memtables; i++) {
        const struct pfs_mem_version *v =
            pfs_memtable_seek(sources->memtables[i]->mt, key, PFS_LSN_MAX);

        if (v && pfs_key_cmp(&v->key, key) == 0)
            return true;
    }
    for (unsigned i = 0; i < sources->n_runs && sources->runs[i]->from >= j->to; i++) {
        struct pfs_layer *layer = pfs_run_find(sources->runs[i], key);

        if (layer && pfs_layer_may_have(layer, key))
            return true;
    }
    return false;
}

/* Get the current source set, unless the last one is recent enough. */
static void refresh_sources(struct pfs_merge_job *j)
{
    uint64_t now_ns = pfs_mono_ns();

    if (j->now && now_ns - j->now_ns < SOURCES_MAX_NS)
        return;
    if (j->now)
        pfs_source_set_put(j->now);
    pfs_low_priority_pause();
    j->now = pfs_store_sources(j->s);
    pfs_low_priority_resume();
    j->now_ns = now_ns;
    j->live_any = false;
}

int pfs_merge_job_hidden(void *ctx, const struct pfs_version *v, pfs_lsn to, bool newest,
                         bool *hidden)
{
    struct pfs_merge_job *j = ctx;

    refresh_sources(j);
    *hidden = false;
    if (v->key.a == j->unreadable_ino) /* its pages stay */
        return 0;
    if (!j->live_any || j->live_ino != v->key.a) {
        const int err = feed_inode(j, v->key.a);

        if (err == PFS_ECORRUPT)
            j->unreadable_ino = v->key.a;
        if (err)
            return err == PFS_ECORRUPT ? 0 : err;
    }
    *hidden =
        j->s->config.liveness->hidden(j->live, v, to) && (!newest || !may_be_newer(j, &v->key));
    return 0;
}

int pfs_merge_job_below(void *ctx, const struct pfs_key *key, pfs_lsn lsn, void *page)
{
    struct pfs_merge_job *j = ctx;
    struct pfs_page_version version;
    int err = pfs_store_read_page(j->s, key->a, key->b, pfs_min64(lsn, j->from), page, &version);

    if (!err && version.lsn == 0)
        err = pfs_fail(PFS_ECORRUPT, "the base version of a page delta is missing");
    return err;
}

static int next_inode(struct pfs_store *s, uint64_t *ino)
{
    const struct pfs_key first = pfs_key(PFS_KEY_INODE, *ino, 0);
    const struct pfs_key last = pfs_key(PFS_KEY_INODE, UINT64_MAX, 0);
    struct pfs_version v;
    struct pfs_scan *scan;
    int err = pfs_scan_changes_begin(s, &first, &last, 0, pfs_store_last_kept(s), &scan);

    if (err)
        return err;
    err = pfs_scan_next(scan, &v);
    if (!err)
        *ino = v.key.a;
    pfs_scan_end(scan);
    return err;
}

/* A hole past the end of a file may cover an older page, which must not come back. */
static int cover_older_pages(struct pfs_store *s, pfs_lsn lsn, uint64_t ino, uint64_t *pages)
{
    const struct pfs_key first = pfs_key(PFS_KEY_PAGE, ino, *pages);
    const struct pfs_key last = pfs_key(PFS_KEY_PAGE, ino, UINT64_MAX);
    struct pfs_version v;
    struct pfs_scan *scan;
    int err = pfs_scan_begin(s, &first, &last, pfs_min64(lsn, pfs_store_last_kept(s)), &scan);

    if (err)
        return err;
    while ((err = pfs_scan_next(scan, &v)) == 0)
        *pages = v.key.b + 1;
    pfs_scan_end(scan);
    return err == PFS_ENOENT ? 0 : err;
}

static int no_inodes(void *ctx, pfs_lsn from, uint64_t *ino, uint64_t *pages)
{
    (void)ctx, (void)from, (void)ino, (void)pages;
    return PFS_ENOENT;
}

/* The same for a run that is being merged. What its damaged blocks had can't come back. */
static int cover_merged_pages(const struct pfs_run *run, uint64_t ino, uint64_t *pages)
{
    static const struct pfs_extents none = {.next = no_inodes};
    const struct pfs_key first = pfs_key(PFS_KEY_PAGE, ino, *pages);
    const struct pfs_key last = pfs_key(PFS_KEY_PAGE, ino, UINT64_MAX);
    struct pfs_run_cursor cur;
    int err;

    pfs_run_cursor_init(&cur, run, true);
    cur.extents = &none;
    err = pfs_run_cursor_seek(&cur, &first, PFS_LSN_MAX);
    while (!err && pfs_run_cursor_valid(&cur) && pfs_key_cmp(&cur.in.at.key, &last) <= 0) {
        *pages = cur.in.at.key.b + 1;
        err = pfs_run_cursor_next(&cur);
    }
    pfs_run_cursor_release(&cur);
    return err;
}

/* The same if an older layer is damaged there, too. */
static int cover_beside_damage(struct pfs_merge_job *j, pfs_lsn lsn, uint64_t ino, uint64_t *pages)
{
    int err = cover_older_pages(j->s, j->from, ino, pages);

    for (unsigned i = 0; i < j->n_runs && !err; i++)
        if (j->runs[i]->to <= lsn)
            err = cover_merged_pages(j->runs[i], ino, pages);
    return err;
}

int pfs_merge_job_extent(void *ctx, pfs_lsn from, uint64_t *ino, uint64_t *pages)
{
    struct pfs_merge_job *j = ctx;
    int err;

    if (!j->live)
        return pfs_fail(PFS_ECORRUPT, "the sizes of files aren't known");
    refresh_sources(j);
    err = next_inode(j->s, ino);
    if (!err)
        err = feed_inode(j, *ino);
    if (err)
        return err;
    *pages = j->s->config.liveness->pages(j->live);
    err = cover_older_pages(j->s, from, *ino, pages);
    return err == PFS_ECORRUPT ? cover_beside_damage(j, from, *ino, pages) : err;
}
