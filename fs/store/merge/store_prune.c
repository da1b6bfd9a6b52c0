#include "fs/store/merge/store_prune.h"

#include <assert.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/failpoint.h"
#include "fs/store/merge/liveness.h"
#include "fs/store/merge/store_merge.h"

_Atomic uint64_t pfs_prunings;

/* --- closed forks ----------------------------------------------------------------------------- */

/* Nobody can ask for a state that the rule doesn't keep, so its place is free again. */
int pfs_store_close_fork(struct pfs_store *s, pfs_lsn fork, const struct pfs_retain *rule)
{
    for (unsigned i = 0; i < PFS_CLOSED_FORKS_MAX; i++) {
        if (s->closed_forks[i] == 0)
            s->closed_forks[i] = fork;
        if (s->closed_forks[i] == fork)
            return 0;
    }
    for (unsigned i = 0; i < PFS_CLOSED_FORKS_MAX && rule; i++) {
        const pfs_lsn lsn = s->closed_forks[i];

        if (!pfs_retain_has_pin(rule, lsn)) {
            s->closed_forks[i] = fork;
            return 0;
        }
    }
    return pfs_fail(PFS_ENOSPC, "%s: more than %d branches were made from this deleted branch",
                    s->dir, PFS_CLOSED_FORKS_MAX);
}

bool pfs_store_has_closed_forks(const struct pfs_store *s)
{
    return s->closed_forks[0] != 0;
}

bool pfs_store_is_complete(const struct pfs_store *s, pfs_lsn lsn)
{
    for (; s->config.parent && lsn <= s->config.start; s = s->config.parent)
        lsn = pfs_min64(lsn, s->config.fork);
    for (unsigned i = 0; i < PFS_CLOSED_FORKS_MAX && s->closed_forks[i]; i++)
        if (s->closed_forks[i] == lsn)
            return false;
    return true;
}

struct pfs_closed_forks pfs_store_recorded_forks(struct pfs_store *s)
{
    struct pfs_closed_forks closed;

    pfs_merge_lock_manifest(s);
    closed = s->manifest.closed;
    pfs_merge_unlock_manifest(s);
    return closed;
}

int pfs_store_record_forks(struct pfs_store *s, const struct pfs_closed_forks *forks)
{
    struct pfs_closed_forks *closed = &s->manifest.closed, before;
    bool has_changed = false;
    int err = 0;

    pfs_merge_lock_manifest(s);
    before = *closed;
    for (const struct pfs_closed_fork *f = forks->at; f < forks->at + forks->n; f++) {
        const bool is_new = pfs_closed_forks_stamp(&before, f->child) != f->stamp;

        assert(!is_new || !pfs_store_is_complete(s, f->lsn));
        has_changed |= is_new;
    }
    *closed = *forks;
    if (has_changed) {
        s->stamped_layout = 0; /* its parent must not accept an earlier manifest either */
        err = pfs_merge_write_manifest(s);
        pfs_store_changed(s);
    }
    if (err)
        *closed = before;
    pfs_merge_unlock_manifest(s);
    return err ? err : PFS_FAILPOINT("prune-fork-recorded");
}

int pfs_store_load_forks(struct pfs_store *s)
{
    const struct pfs_closed_forks *closed = &s->manifest.closed;
    struct pfs_store *parent = s->config.parent;
    uint64_t needed = 0;
    int err = 0;

    if (parent && !parent->is_view) {
        pthread_mutex_lock(&parent->manifest_mu);
        needed = pfs_closed_forks_stamp(&parent->manifest.closed, s->config.branch_id);
        pthread_mutex_unlock(&parent->manifest_mu);
    }
    if (s->manifest.stamp < needed)
        return pfs_fail(PFS_ECORRUPT,
                        "%s is from an earlier time than %s, which has since dropped pages that it "
                        "may need; restore both from the same backup",
                        s->dir, parent->dir);
    for (unsigned i = 0; i < closed->n && !err; i++)
        err = pfs_store_close_fork(s, closed->at[i].lsn, NULL);
    return err;
}

/* --- stamps ----------------------------------------------------------------------------------- */

/* The caller holds manifest_mu. */
static uint64_t layout_of(const struct pfs_store *s, pfs_lsn oldest)
{
    const struct pfs_manifest *m = &s->manifest;
    uint64_t hash = pfs_hash(&oldest, sizeof(oldest), 0);

    for (unsigned r = 0; r < m->n_runs && (s->ceiling || m->runs[r].from < oldest); r++) {
        const struct pfs_manifest_run *run = &m->runs[r];

        hash = pfs_hash(&run->from, sizeof(run->from), hash); /* a copy may have no layers */
        for (unsigned i = 0; i < run->n_layers; i++)
            hash = pfs_hash(&run->layers[i].number, sizeof(run->layers[i].number), hash);
    }
    return hash;
}

uint64_t pfs_store_layout(struct pfs_store *s, pfs_lsn oldest)
{
    uint64_t layout;

    pfs_merge_lock_manifest(s);
    layout = layout_of(s, oldest);
    pfs_merge_unlock_manifest(s);
    return layout;
}

int pfs_store_stamp(struct pfs_store *s, pfs_lsn oldest, uint64_t *stamp_out, uint64_t *layout_out)
{
    int err = 0;

    pfs_merge_lock_manifest(s);
    assert(oldest <= s->manifest.flushed && oldest <= s->manifest.horizon);
    *layout_out = layout_of(s, oldest);
    if (*layout_out != s->stamped_layout) {
        s->manifest.stamp++; /* also after an error, since the manifest may be on disk */
        err = pfs_merge_write_manifest(s);
        s->stamped_layout = err ? 0 : *layout_out;
        pfs_store_changed(s);
    }
    *stamp_out = s->manifest.stamp;
    pfs_merge_unlock_manifest(s);
    return err ? err : PFS_FAILPOINT("prune-stamped");
}

int pfs_descendants_check(const struct pfs_descendants *descendants)
{
    for (unsigned i = 0; i < descendants->n; i++) {
        const struct pfs_descendant *d = &descendants->at[i];

        if (pfs_store_layout(d->store, d->oldest) != d->layout)
            return pfs_fail(PFS_EBUSY, "the layers of %s were merged meanwhile", d->store->dir);
    }
    return PFS_FAILPOINT("prune-layer-made");
}

/* --- which pages are read --------------------------------------------------------------------- */

bool pfs_store_is_copying(struct pfs_store *s)
{
    /* A request ends after the manifest has the beginning of its copy, so it is read first. */
    return s->inherit_from != 0 || pfs_inherit_begun(s);
}

void pfs_descendants_release(struct pfs_descendants *descendants)
{
    for (unsigned i = 0; i < descendants->n; i++) {
        struct pfs_descendant *d = &descendants->at[i];

        if (d->live)
            d->store->config.liveness->destroy(d->live);
        d->live = NULL;
    }
}

/* Find out what a descendant's oldest state has of an inode. A file that is still open can come
 * back after its deletion, unless the horizon has passed that. So a deletion counts only if it is
 * the inode's last version. */
static int look_up_inode(struct pfs_descendant *d, uint64_t ino)
{
    static const struct pfs_retain everything = {0};
    const struct pfs_liveness *liveness = d->store->config.liveness;
    const struct pfs_key key = pfs_key(PFS_KEY_INODE, ino, 0);
    struct pfs_version v;
    struct pfs_buf value;
    int err = d->live ? 0 : liveness->create(d->store->config.page_size, &d->live);

    d->ino = ino;
    d->inode = PFS_INODE_UNKNOWN;
    pfs_buf_init(&value, PFS_RECORD_MAX);
    if (!err)
        err = pfs_store_newest(d->store, &key, pfs_store_last_kept(d->store), &value, &v);
    if (!err && v.kind == PFS_KIND_DELETE && v.lsn <= d->oldest)
        d->inode = PFS_INODE_DELETED;
    if (!err && v.lsn > d->oldest)
        err = pfs_store_newest(d->store, &key, d->oldest, &value, &v);
    if (!err && v.kind == PFS_KIND_VALUE) {
        liveness->begin(d->live, &everything);
        err = liveness->version(d->live, &v);
        d->inode = err ? PFS_INODE_UNKNOWN : PFS_INODE_EXISTS;
    }
    pfs_buf_release(&value);
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}

/* Whether a deletion or truncation hides a version in a descendant's oldest state. */
static int is_hidden_in(struct pfs_descendant *d, const struct pfs_version *v, bool *is_hidden)
{
    const struct pfs_liveness *liveness = d->store->config.liveness;
    const int err = liveness && d->ino != v->key.a ? look_up_inode(d, v->key.a) : 0;

    *is_hidden = d->inode == PFS_INODE_DELETED || (liveness && d->inode == PFS_INODE_EXISTS &&
                                                   liveness->hidden(d->live, v, PFS_LSN_MAX));
    return err;
}

bool pfs_store_is_remnant(struct pfs_store *s, const struct pfs_version *v, pfs_lsn lsn)
{
    const struct pfs_error why = pfs_err_save();
    struct pfs_descendant d = {.store = s, .oldest = pfs_store_clamp(s, lsn)};
    bool is_hidden = false;

    if (pfs_store_lacks_base(s, &v->key, lsn) && is_hidden_in(&d, v, &is_hidden))
        is_hidden = false;
    pfs_descendants_release(&(struct pfs_descendants){.at = &d, .n = 1});
    (void)pfs_err_restore(PFS_ECORRUPT, &why);
    return is_hidden;
}

/* Whether a descendant's oldest state shows a version of an ancestor, or a delta based on it. After
 * damage that is assumed. */
static int is_read_by(struct pfs_descendant *d, const struct pfs_merge_job *j,
                      const struct pfs_version *v, bool *is_read)
{
    bool is_hidden;
    int err = is_hidden_in(d, v, &is_hidden);

    *is_read = false;
    if (err || is_hidden)
        return err;
    err = pfs_store_reads_from(d->store, &v->key, d->oldest, j->s,
                               j->retain.descendants->ignores_copies, is_read);
    *is_read |= err != 0;
    return err == PFS_ECORRUPT ? 0 : err;
}

/* Whether a version that the state at a pin shows is needed for that pin. */
static int is_needed_at(const struct pfs_merge_job *j, pfs_lsn pin, const struct pfs_version *v,
                        bool *is_needed)
{
    const struct pfs_descendants *descendants = j->retain.descendants;
    bool is_closed = false;
    int err = 0;

    *is_needed = false;
    for (unsigned i = 0; i < descendants->n && !*is_needed && !err; i++) {
        struct pfs_descendant *d = &descendants->at[i];

        is_closed |= d->fork == pin;
        if (d->fork == pin && d->oldest)
            err = is_read_by(d, j, v, is_needed);
    }
    *is_needed |= !is_closed;
    return err;
}

static int stopped(void)
{
    return pfs_fail(PFS_EBUSY, "pruning was stopped");
}

int pfs_merge_job_unread(void *ctx, const struct pfs_version *v, pfs_lsn to, bool newest,
                         bool *unread)
{
    struct pfs_merge_job *j = ctx;
    const struct pfs_retain *rule = &j->retain;
    bool is_needed = false;
    int err = 0;

    assert(rule->ceiling && rule->horizon >= rule->ceiling); /* so only pins are kept */
    if (*rule->descendants->stop)
        return stopped();
    for (size_t i = 0; i < rule->n_pins && !is_needed && !err; i++)
        if (v->lsn <= rule->pins[i] && rule->pins[i] < to && rule->pins[i] <= rule->ceiling)
            err = is_needed_at(j, rule->pins[i], v, &is_needed);
    *unread = !is_needed;
    if (err || *unread || !j->live)
        return err;
    return pfs_merge_job_hidden(ctx, v, to, newest, unread);
}

/* --- freeing space ---------------------------------------------------------------------------- */

/* After an error, the layer is assumed to have some. */
static bool layer_has_pages(const struct pfs_run_layer *l)
{
    const struct pfs_key first_page = pfs_key(PFS_KEY_PAGE, 0, 0);
    struct pfs_layer_cursor cur;
    bool has_pages;

    if (l->first.type >= PFS_KEY_PAGE || l->last.type <= PFS_KEY_PAGE)
        return l->first.type == PFS_KEY_PAGE || l->last.type == PFS_KEY_PAGE;
    pfs_layer_cursor_init(&cur, l->layer);
    has_pages = pfs_layer_cursor_seek(&cur, &first_page, PFS_LSN_MAX) != 0 ||
                (cur.valid && cur.at.key.type == PFS_KEY_PAGE);
    pfs_layer_cursor_release(&cur);
    return has_pages;
}

bool pfs_store_has_pages(struct pfs_store *s)
{
    bool has_pages = s->flushed < s->head;
    struct pfs_source_set *sources = pfs_store_sources(s);

    pfs_layer_ignore_reads(true);
    for (unsigned r = 0; r < sources->n_runs && !has_pages; r++)
        for (unsigned i = 0; i < sources->runs[r]->n && !has_pages; i++)
            has_pages = layer_has_pages(&sources->runs[r]->layers[i]);
    pfs_layer_ignore_reads(false);
    pfs_source_set_put(sources);
    return has_pages;
}

bool pfs_store_shrink_journal(struct pfs_store *s)
{
    bool is_unflushed, is_due;

    if (s->sheds_at != s->head || s->shrunk_at == s->head || pfs_journal_poisoned(s->journal))
        return false;
    (void)pfs_store_drop_spares(s);
    pthread_mutex_lock(&s->flush_mu);
    pthread_mutex_lock(&s->commit_mu);
    is_unflushed = s->n_frozen > 0 || pfs_memtable_count(s->active->mt) > 0;
    /* An upload that is behind may read the whole segment. */
    is_due = !is_unflushed && pfs_store_journal_needed_from(s) == s->flushed;
    if (is_due) {
        pfs_journal_shrink(s->journal, s->flushed);
        s->shrunk_at = s->head;
    }
    pthread_mutex_unlock(&s->commit_mu);
    pthread_mutex_unlock(&s->flush_mu);
    return is_unflushed || is_due;
}

/* Safekeepers may still ask for the journal of a replicated branch, so that stays. */
void pfs_store_shed_journal_soon(struct pfs_store *s, uint64_t least_bytes)
{
    const pfs_lsn since = pfs_max64(s->shrunk_at, s->config.start), head = s->head;

    if (s->role != PFS_STORE_WRITER || s->config.replicated || head < since + least_bytes)
        return;
    if (atomic_exchange(&s->sheds_at, head) != head)
        pfs_task_wake(&s->upkeep);
}

int pfs_store_shed_journal(struct pfs_store *s)
{
    const int err = pfs_store_flush(s);

    assert(s->ceiling);
    if (err)
        return err;
    pfs_store_shed_journal_soon(s, 0);
    (void)pfs_store_shrink_journal(s);
    return 0;
}
