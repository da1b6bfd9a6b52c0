/* For a store whose layers are on a pageserver: copies the pages that the store has written to the
 * cache on this machine's disk (struct pfs_page_copies), so that they needn't be fetched from the
 * pageserver when their memtable is gone. The cache is best-effort, so a page that can't be copied
 * is skipped. If the disk is too slow, all remaining pages are skipped: the memtable can't be
 * dropped during the copy, and commits must not wait for it. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "fs/store/delta.h"
#include "fs/store/store_impl.h"

#define RUN_PAGES   16                  /* handed over at once */
#define EVERY_NS    (30 * PFS_NS_PER_S) /* after a crash, what is younger is fetched again */
#define PATIENCE_NS (2 * PFS_NS_PER_S)  /* with the disk, in one round */
#define NAP_NS      2000000

struct copying {
    struct pfs_store *s;
    struct pfs_page_copies *copies;
    struct pfs_key first; /* of the run */
    unsigned n;
    unsigned char *run;    /* RUN_PAGES pages */
    unsigned char *deltas; /* PFS_DELTA_DEPTH_MAX pages */
    unsigned naps;
    bool given_up;
    bool early; /* the memtables stay, and reads still need what their deltas are based on */
};

static void end_run(struct copying *c)
{
    if (c->n > 0)
        c->copies->put(c->copies, c->s->config.branch_id, &c->first, c->n, c->run);
    c->n = 0;
}

/* Wait until the disk has caught up, unless that takes long, or writers would notice. */
static bool keeps_up(struct copying *c)
{
    struct pfs_store *s = c->s;

    while (!c->given_up && c->copies->is_busy(c->copies)) {
        c->given_up = c->naps++ >= PATIENCE_NS / NAP_NS || s->n_frozen >= pfs_store_frozen_max(s) ||
                      pfs_store_delay_ns(s, s->config.page_size) > 0;
        if (!c->given_up)
            (void)nanosleep(&(struct timespec){.tv_nsec = NAP_NS}, NULL);
    }
    return !c->given_up;
}

/* Build the page of this version, and return whether that was possible. Deltas whose base isn't in
 * the memtable go to the copy instead, which is never fetched for that. */
static bool build(struct copying *c, const struct pfs_mem_version *v, unsigned char *page)
{
    const uint32_t page_size = c->s->config.page_size;
    const struct pfs_mem_version *deltas[PFS_DELTA_DEPTH_MAX];
    const struct pfs_key key = v->key;
    const bool is_new = v->lsn > c->s->copied_early;
    bool has_base;
    uint32_t len = 0;
    unsigned n = 0;

    for (; v && pfs_key_cmp(&v->key, &key) == 0 && v->kind == PFS_KIND_DELTA;
         v = pfs_memtable_next(v)) {
        if (n == PFS_DELTA_DEPTH_MAX || v->len > page_size)
            return false;
        deltas[n++] = v;
    }
    has_base = v && pfs_key_cmp(&v->key, &key) == 0;
    if (has_base ? !is_new : c->early)
        return false;
    for (; n-- > 0; len += deltas[n]->len)
        if (pfs_store_payload(c->s, deltas[n], c->deltas + len))
            return false;
    if (!has_base) {
        c->copies->patch(c->copies, c->s->config.branch_id, &key, c->deltas, len);
        return false;
    }
    if (v->len > page_size || pfs_store_payload(c->s, v, page))
        return false;
    memset(page + v->len, 0, page_size - v->len);
    return pfs_delta_apply(page, page_size, c->deltas, len) == 0;
}

static void add(struct copying *c, const struct pfs_mem_version *v)
{
    if (v->key.a != c->first.a || v->key.b != c->first.b + c->n || v->key.b % RUN_PAGES == 0)
        end_run(c);
    if (c->n == 0)
        c->first = v->key;
    c->n += build(c, v, c->run + (size_t)c->n * c->s->config.page_size);
}

/* Copy each page whose newest version in the memtable is after `from`, and has data. */
static void copy_memtable(struct copying *c, const struct pfs_memtable *mt, pfs_lsn from)
{
    struct pfs_key key = pfs_key(PFS_KEY_PAGE, 0, 0);
    const struct pfs_mem_version *v;

    while ((v = pfs_memtable_seek(mt, &key, PFS_LSN_MAX)) != NULL && v->key.type == PFS_KEY_PAGE &&
           keeps_up(c)) {
        if (v->lsn > from && v->len > 0)
            add(c, v);
        key = pfs_key(PFS_KEY_PAGE, v->key.a, v->key.b + 1);
    }
    end_run(c);
}

static bool has_copies(const struct pfs_store *s)
{
    const struct pfs_layers_server *server = s->config.server;

    return s->role == PFS_STORE_WRITER && server && server->copies && server->copies->in_use;
}

static void copy_pages(struct pfs_store *s, pfs_lsn lsn, bool early)
{
    const size_t page_size = s->config.page_size;
    struct copying c = {.s = s, .early = early};

    c.run = has_copies(s) ? malloc((RUN_PAGES + PFS_DELTA_DEPTH_MAX) * page_size) : NULL;
    if (c.run) {
        struct pfs_source_set *sources = pfs_store_sources(s);

        c.copies = s->config.server->copies;
        c.deltas = c.run + RUN_PAGES * page_size;
        for (unsigned i = sources->n_memtables; i-- > 0;) /* the oldest first */
            if (pfs_memtable_start(sources->memtables[i]->mt) < lsn)
                copy_memtable(&c, sources->memtables[i]->mt, s->copied);
        pfs_source_set_put(sources);
        free(c.run);
    }
    s->copied_early = pfs_max64(s->copied_early, lsn);
    s->copied_ns = pfs_mono_ns();
}

void pfs_store_copy_pages(struct pfs_store *s, pfs_lsn lsn)
{
    if (lsn > s->copied) {
        copy_pages(s, lsn, false);
        s->copied = lsn;
    }
}

uint64_t pfs_store_copy_if_due(struct pfs_store *s)
{
    uint64_t due_ns = PFS_NEVER;

    if (!has_copies(s))
        return due_ns;
    pthread_mutex_lock(&s->flush_mu);
    if (s->copied_early < s->head && pfs_mono_ns() >= s->copied_ns + EVERY_NS)
        copy_pages(s, s->head, true);
    if (s->copied_early < s->head)
        due_ns = s->copied_ns + EVERY_NS;
    pthread_mutex_unlock(&s->flush_mu);
    return due_ns;
}
