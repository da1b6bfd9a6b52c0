#include "tests/lib/memquorum.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "tests/lib/segfiles.h"
#include "wal/journal.h"

struct branch {
    struct branch *next;
    uint32_t id;
    uint64_t term;
    const struct memquorum_machine *leader; /* of this term */
    pfs_lsn first, end;                     /* what it holds */
    pfs_lsn base;                           /* of bytes[0] */
    unsigned char *bytes;
    bool dropped;     /* it was said to be no more */
    bool written;     /* its leader hasn't released it */
    unsigned holders; /* its leader only holds it, so many times */
};

struct memquorum {
    pthread_mutex_t mu; /* guards all */
    pthread_cond_t changed;
    struct branch *branches;
    bool down, deaf, inherits;
    unsigned fail_in;
    int fail_err;
    bool fail_committed, failed;
};

struct memquorum_machine {
    struct pfs_replication base;
    struct memquorum *q;
    bool stopped;
    unsigned replicas;
};

struct replica {
    struct pfs_replica base;
    struct memquorum_machine *machine;
    struct branch *branch;
    struct pfs_segment_id id;
    struct pfs_journal *journal; /* NULL: not attached yet */
    uint64_t term;
    pfs_lsn written, committed, first;
};

static void *need(void *p)
{
    if (!p)
        abort();
    return p;
}

static struct branch *find(struct memquorum *q, uint32_t id)
{
    struct branch *b = q->branches;

    while (b && b->id != id)
        b = b->next;
    return b;
}

/* Room for more bytes behind the end, which grows. */
static unsigned char *grow(struct branch *b, pfs_lsn end)
{
    unsigned char *at;

    b->bytes = need(realloc(b->bytes, (size_t)(end - b->base)));
    at = b->bytes + (b->end - b->base);
    b->end = end;
    return at;
}

/* Until it is up; PFS_ECANCELED if the machine is stopped. Holds mu. */
static int wait_up(struct memquorum_machine *m)
{
    while (m->q->down && !m->stopped)
        pthread_cond_wait(&m->q->changed, &m->q->mu);
    return m->stopped ? pfs_fail(PFS_ECANCELED, "stopped") : 0;
}

/* --- acquiring and fetching ------------------------------------------------------------------- */

static const struct pfs_replica_ops replica_ops;

/* What the branch begins with, or the rest of it, out of the local files. */
static int begin(struct branch *b, const struct pfs_acquire *how)
{
    pfs_lsn from = b->end, end;
    int err = segfiles_end(how, &end);

    if (err || from >= end)
        return err;
    err = segfiles_move(how, from, end, grow(b, end), false);
    if (err)
        b->end = from;
    return err;
}

static int bring(struct branch *b, const struct pfs_acquire *how)
{
    struct pfs_file *file;
    int err = segfiles_wipe(how, b->end);

    if (!err &&
        pfs_segment_offset(&how->id, b->end) != 0) { /* it is there, though nothing is new */
        err = segfiles_open(how, pfs_segment_start(&how->id, b->end), &file);
        if (!err)
            file->ops->close(file);
    }
    return err ? err
               : segfiles_move(how, how->from, b->end, b->bytes + (how->from - b->base), true);
}

static int check_free(const struct branch *b, const struct memquorum_machine *m,
                      enum pfs_acquire_mode mode)
{
    if (b && mode == PFS_ACQUIRE_IF_FREE && (b->written || (b->holders && b->leader != m)))
        return pfs_fail(PFS_EBUSY, "another mount writes to it");
    return 0;
}

static int acquire(struct pfs_replication *all, const struct pfs_acquire *how,
                   struct pfs_replica **out, pfs_lsn *end_out)
{
    struct memquorum_machine *m = (struct memquorum_machine *)all;
    struct replica *r;
    struct branch *b;
    int err;

    assert(how->first <= how->from);
    pthread_mutex_lock(&m->q->mu);
    err = wait_up(m);
    b = find(m->q, how->id.branch);
    assert(!b || !b->dropped);
    if (!err)
        err = check_free(b, m, how->mode);
    if (!err && !b && !how->fresh)
        err = pfs_fail(PFS_ENOENT, "the quorum has no branch %u", how->id.branch);
    if (!err && !b) {
        b = need(calloc(1, sizeof(*b)));
        b->id = how->id.branch;
        b->first = b->end = b->base = how->first;
        b->bytes = need(malloc(1));
        b->next = m->q->branches;
        m->q->branches = b;
    }
    if (!err && how->from < b->first) {
        err = pfs_fail(PFS_ENOENT, "the quorum no longer has LSN %s", pfs_lsn_print(how->from).s);
        *end_out = b->first;
    }
    if (!err && how->fresh)
        err = begin(b, how);
    if (!err && how->from > b->end)
        err = pfs_fail(PFS_ECORRUPT, "the quorum has lost LSN %s", pfs_lsn_print(b->end).s);
    if (!err)
        err = bring(b, how);
    if (!err) {
        r = need(calloc(1, sizeof(*r)));
        *r = (struct replica){.base.ops = &replica_ops,
                              .machine = m,
                              .branch = b,
                              .id = how->id,
                              .term = ++b->term,
                              .first = how->first,
                              .written = b->end,
                              .committed = m->q->inherits ? how->from : b->end};
        b->leader = m;
        b->written = true;
        b->holders = 0;
        m->replicas++;
        *out = &r->base;
        *end_out = b->end;
    }
    pthread_mutex_unlock(&m->q->mu);
    return err;
}

static int hold(struct pfs_replication *all, const struct pfs_segment_id *id,
                enum pfs_acquire_mode mode, pfs_lsn *end_out)
{
    struct memquorum_machine *m = (struct memquorum_machine *)all;
    struct branch *b;
    int err;

    pthread_mutex_lock(&m->q->mu);
    err = wait_up(m);
    b = find(m->q, id->branch);
    if (!err)
        err = b ? check_free(b, m, mode) : pfs_fail(PFS_EIO, "the quorum has no such branch");
    if (!err && b) {
        if (b->leader != m)
            b->holders = 0;
        b->term += b->holders++ == 0;
        b->leader = m;
        b->written = false;
        *end_out = b->end;
    }
    pthread_mutex_unlock(&m->q->mu);
    return err;
}

static void let_go(struct pfs_replication *all, uint32_t branch)
{
    struct memquorum_machine *m = (struct memquorum_machine *)all;
    struct branch *b;

    pthread_mutex_lock(&m->q->mu);
    b = find(m->q, branch);
    if (b->leader == m && b->holders)
        b->holders--;
    pthread_mutex_unlock(&m->q->mu);
}

static int fetch(struct pfs_replication *all, const struct pfs_acquire *how, pfs_lsn to,
                 pfs_lsn *end_out)
{
    struct memquorum_machine *m = (struct memquorum_machine *)all;
    struct branch *b;
    int err;

    pthread_mutex_lock(&m->q->mu);
    *end_out = 0;
    while (!(err = wait_up(m)) && (!(b = find(m->q, how->id.branch)) || b->end < to))
        pthread_cond_wait(&m->q->changed, &m->q->mu);
    if (!err && how->from < b->first) {
        err = pfs_fail(PFS_ENOENT, "the quorum no longer has LSN %s", pfs_lsn_print(how->from).s);
        *end_out = b->first;
    }
    /* What is here already is written again, as it is. */
    if (!err && how->from < b->end)
        err = segfiles_move(how, how->from, b->end, b->bytes + (how->from - b->base), true);
    if (!err)
        *end_out = pfs_max64(b->end, how->from);
    pthread_mutex_unlock(&m->q->mu);
    return err;
}

static int barrier(struct pfs_replication *all, const struct pfs_segment_id *id, pfs_lsn *out)
{
    struct memquorum_machine *m = (struct memquorum_machine *)all;
    int err;

    pthread_mutex_lock(&m->q->mu);
    err = wait_up(m);
    *out = err || !find(m->q, id->branch) ? 0 : find(m->q, id->branch)->end;
    pthread_mutex_unlock(&m->q->mu);
    return err;
}

int memquorum_piece(struct memquorum *q, const struct pfs_segment_id *id, pfs_lsn from,
                    const unsigned char **data, struct pfs_span *out)
{
    const struct branch *b;
    size_t len;
    int err;

    pthread_mutex_lock(&q->mu);
    b = find(q, id->branch);
    len = (size_t)pfs_min64(b->end - from, pfs_segment_size(id) - pfs_segment_offset(id, from));
    *data = b->bytes + (from - b->base);
    err = len ? pfs_span_find(id, *data, len, false, from, b->end, out) : PFS_ENOENT;
    pthread_mutex_unlock(&q->mu);
    return err;
}

/* --- a replica -------------------------------------------------------------------------------- */

static void attach(struct pfs_replica *base, struct pfs_journal *journal)
{
    struct replica *r = (struct replica *)base;

    pthread_mutex_lock(&r->machine->q->mu);
    assert(!r->journal && pfs_journal_end(journal) >= r->written);
    r->journal = journal;
    pthread_mutex_unlock(&r->machine->q->mu);
}

static void written(struct pfs_replica *base, pfs_lsn end)
{
    struct replica *r = (struct replica *)base;

    pthread_mutex_lock(&r->machine->q->mu);
    assert(end > r->written && r->journal);
    r->written = end;
    pthread_mutex_unlock(&r->machine->q->mu);
}

/* Take all that is written. Holds mu. */
static int take(struct replica *r)
{
    struct branch *b = r->branch;
    pfs_lsn from = b->end, before = b->end;
    unsigned char *at = grow(b, r->written);
    int err = 0;

    while (from < r->written && !err) {
        uint64_t left = pfs_segment_size(&r->id) - pfs_segment_offset(&r->id, from);
        size_t len = (size_t)pfs_min64(r->written - from, left);

        err = pfs_journal_pread(r->journal, at, len, from);
        from += len;
        at += len;
    }
    if (err)
        b->end = before;
    r->committed = b->end;
    pthread_cond_broadcast(&r->machine->q->changed);
    return err;
}

static int wait_for(struct pfs_replica *base, pfs_lsn lsn)
{
    struct replica *r = (struct replica *)base;
    struct memquorum *q = r->machine->q;
    bool fails = false;
    int err = 0;

    pthread_mutex_lock(&q->mu);
    assert(lsn <= r->written);
    if (r->committed < lsn)
        err = wait_up(r->machine);
    if (!err && r->committed < lsn && r->term != r->branch->term)
        err = pfs_fail(PFS_EFENCED, "another writer has taken over branch %u", r->branch->id);
    if (!err && r->committed < lsn && r->branch->dropped)
        err = pfs_fail(PFS_EFENCED, "branch %u was deleted", r->branch->id);
    if (!err && r->committed < lsn && q->fail_in > 0)
        fails = q->failed = --q->fail_in == 0;
    if (!err && r->committed < lsn && !(fails && !q->fail_committed))
        err = take(r);
    if (!err && fails)
        err = pfs_fail(q->fail_err, "the wait fails as the test wants it");
    pthread_mutex_unlock(&q->mu);
    return err;
}

static pfs_lsn committed(const struct pfs_replica *base)
{
    const struct replica *r = (const struct replica *)base;
    pfs_lsn lsn;

    pthread_mutex_lock(&r->machine->q->mu);
    lsn = r->committed;
    pthread_mutex_unlock(&r->machine->q->mu);
    return lsn;
}

static void trim(struct pfs_replica *base, pfs_lsn first)
{
    struct replica *r = (struct replica *)base;

    pthread_mutex_lock(&r->machine->q->mu);
    assert(first <= r->committed);
    r->first = pfs_max64(r->first, first);
    pthread_mutex_unlock(&r->machine->q->mu);
}

static void elsewhere(struct pfs_replica *base, pfs_lsn lsn)
{
    struct replica *r = (struct replica *)base;

    pthread_mutex_lock(&r->machine->q->mu);
    if (r->term == r->branch->term)
        r->branch->first = pfs_max64(r->branch->first, pfs_min64(lsn, r->committed));
    pthread_mutex_unlock(&r->machine->q->mu);
}

static void release(struct pfs_replica *base)
{
    struct replica *r = (struct replica *)base;

    pthread_mutex_lock(&r->machine->q->mu);
    r->machine->replicas--;
    if (r->term == r->branch->term)
        r->branch->written = false;
    pthread_mutex_unlock(&r->machine->q->mu);
    free(r);
}

static const struct pfs_replica_ops replica_ops = {.attach = attach,
                                                   .written = written,
                                                   .wait = wait_for,
                                                   .committed = committed,
                                                   .trim = trim,
                                                   .elsewhere = elsewhere,
                                                   .release = release};

/* --- the quorum ------------------------------------------------------------------------------- */

struct memquorum *memquorum_create(void)
{
    struct memquorum *q = need(calloc(1, sizeof(*q)));

    pthread_mutex_init(&q->mu, NULL);
    pthread_cond_init(&q->changed, NULL);
    return q;
}

void memquorum_destroy(struct memquorum *q)
{
    while (q->branches) {
        struct branch *b = q->branches;

        q->branches = b->next;
        free(b->bytes);
        free(b);
    }
    pthread_mutex_destroy(&q->mu);
    pthread_cond_destroy(&q->changed);
    free(q);
}

static void live(struct pfs_replication *all, const uint32_t *ids, uint32_t n, uint32_t limit)
{
    struct memquorum *q = ((struct memquorum_machine *)all)->q;

    for (uint32_t i = 0; i < n; i++)
        assert(ids[i] > (i ? ids[i - 1] : 0) && ids[i] < limit);
    pthread_mutex_lock(&q->mu);
    for (struct branch *b = q->deaf ? NULL : q->branches; b; b = b->next) {
        bool listed = b->id == 0 || b->id >= limit;

        for (uint32_t i = 0; i < n && !listed; i++)
            listed = ids[i] == b->id;
        b->dropped |= !listed;
    }
    pthread_mutex_unlock(&q->mu);
}

static void deleted(struct pfs_replication *all, uint32_t id)
{
    struct memquorum *q = ((struct memquorum_machine *)all)->q;

    assert(id > 0);
    pthread_mutex_lock(&q->mu);
    for (struct branch *b = q->deaf ? NULL : q->branches; b; b = b->next)
        b->dropped |= b->id == id;
    pthread_mutex_unlock(&q->mu);
}

void memquorum_inherit(struct memquorum *q)
{
    pthread_mutex_lock(&q->mu);
    q->inherits = true;
    pthread_mutex_unlock(&q->mu);
}

void memquorum_deaf(struct memquorum *q, bool deaf)
{
    pthread_mutex_lock(&q->mu);
    q->deaf = deaf;
    pthread_mutex_unlock(&q->mu);
}

bool memquorum_dropped(struct memquorum *q, uint32_t branch)
{
    const struct branch *b;
    bool dropped;

    pthread_mutex_lock(&q->mu);
    b = find(q, branch);
    dropped = b && b->dropped;
    pthread_mutex_unlock(&q->mu);
    return dropped;
}

struct memquorum_machine *memquorum_machine(struct memquorum *q)
{
    static const struct pfs_replication_ops ops = {.acquire = acquire,
                                                   .hold = hold,
                                                   .let_go = let_go,
                                                   .fetch = fetch,
                                                   .barrier = barrier,
                                                   .live = live,
                                                   .deleted = deleted};
    struct memquorum_machine *m = need(calloc(1, sizeof(*m)));

    m->base.ops = &ops;
    m->q = q;
    return m;
}

struct pfs_replication *memquorum_replication(struct memquorum_machine *m)
{
    return &m->base;
}

void memquorum_stop(struct memquorum_machine *m)
{
    pthread_mutex_lock(&m->q->mu);
    m->stopped = true;
    pthread_cond_broadcast(&m->q->changed);
    pthread_mutex_unlock(&m->q->mu);
}

void memquorum_machine_close(struct memquorum_machine *m)
{
    assert(m->replicas == 0);
    free(m);
}

void memquorum_set_down(struct memquorum *q, bool down)
{
    pthread_mutex_lock(&q->mu);
    q->down = down;
    pthread_cond_broadcast(&q->changed);
    pthread_mutex_unlock(&q->mu);
}

void memquorum_fail_at(struct memquorum *q, unsigned nth, int err, bool is_committed)
{
    pthread_mutex_lock(&q->mu);
    q->fail_in = nth;
    q->fail_err = err;
    q->fail_committed = is_committed;
    q->failed = false;
    pthread_mutex_unlock(&q->mu);
}

bool memquorum_failed(const struct memquorum *q)
{
    return q->failed;
}

pfs_lsn memquorum_end(struct memquorum *q, uint32_t branch)
{
    struct branch *b;
    pfs_lsn end;

    pthread_mutex_lock(&q->mu);
    b = find(q, branch);
    end = b ? b->end : 0;
    pthread_mutex_unlock(&q->mu);
    return end;
}

const struct memquorum_machine *memquorum_leader(struct memquorum *q, uint32_t branch)
{
    const struct branch *b;
    const struct memquorum_machine *leader;

    pthread_mutex_lock(&q->mu);
    b = find(q, branch);
    leader = b ? b->leader : NULL;
    pthread_mutex_unlock(&q->mu);
    return leader;
}

pfs_lsn memquorum_first(struct memquorum *q, uint32_t branch)
{
    const struct branch *b;
    pfs_lsn first;

    pthread_mutex_lock(&q->mu);
    b = find(q, branch);
    first = b ? b->first : 0;
    pthread_mutex_unlock(&q->mu);
    return first;
}

void memquorum_trim(struct memquorum *q, uint32_t branch, pfs_lsn lsn)
{
    pthread_mutex_lock(&q->mu);
    find(q, branch)->first = lsn;
    pthread_mutex_unlock(&q->mu);
}
