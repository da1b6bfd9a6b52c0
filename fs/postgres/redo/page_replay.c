/* Brings stored Postgres pages up to date with the WAL records that they don't reflect yet. The
 * result comes from the cache of pages replayed earlier (page_versions.h), from a full-page image
 * in the WAL, or from the redo worker process (redo_worker.h). */
#include <assert.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "fs/postgres/redo/page_group.h"
#include "fs/postgres/redo/page_record.h"
#include "fs/postgres/redo/redo_channel.h"
#include "fs/postgres/redo/wal_writer.h"
#include "fs/postgres/wal/pg_page_image.h"

#define ROUND_BYTES (2 << 20) /* a page with more records takes several rounds */

_Static_assert(PFS_GROUP_BLOCKS <= PFS_REDO_JOBS_MAX, "a group fits into a message");

/* A page while its entries are read. */
struct page_visit {
    struct pfs_page_redo *p;
    unsigned slot;
    bool is_stored; /* the records are applied to the stored page */
    bool is_behind; /* one of them had to be */
    pfs_lsn lsn;    /* of the stored page */
    struct pfs_version_name done;
    struct pfs_redo_job job;
    size_t job_at; /* in the message */
};

static _Atomic uint64_t n_replayed;

uint64_t pfs_page_redo_replayed(void)
{
    return n_replayed;
}

static pfs_lsn end_of(const struct pfs_page_redo *p, const struct pfs_redo_entry *e)
{
    return pfs_wal_record_end(e->lsn, e->len_bytes, p->x->cluster->first.segment_bytes);
}

/* --- the worker's part ------------------------------------------------------------------------ */

static int send_pages(struct pfs_page_redo *p)
{
    if (!p->in_message)
        return 0;
    return pfs_redo_send(p->worker_fd, PFS_REDO_PAGES, p->message.data, p->message.len);
}

static int receive_pages(struct pfs_page_redo *p)
{
    const size_t expected = (size_t)__builtin_popcountll(p->in_message) * PFS_REDO_PAGE;
    int err;

    if (!p->in_message)
        return 0;
    if ((err = pfs_redo_receive(p->worker_fd, &p->message)) < 0)
        return err;
    if (p->message.len != expected)
        return pfs_fail(PFS_EIO, "the redo worker's answer has the wrong length");
    p->changed |= p->in_message;
    for (size_t at = 0; p->in_message; at += PFS_REDO_PAGE) {
        memcpy(p->pages[__builtin_ctzll(p->in_message)], p->message.data + at, PFS_REDO_PAGE);
        p->in_message &= p->in_message - 1;
    }
    p->message.len = 0;
    p->turn.advanced_ns = pfs_mono_ns();
    return 0;
}

/* Have the pages in the message redone. */
static int exchange(struct pfs_page_redo *p)
{
    const int err = send_pages(p);

    return err ? err : receive_pages(p);
}

/* Point *record to the WAL's bytes, unless the entry has kept them there. */
static int fetch_record(struct pfs_page_redo *p, const struct pfs_redo_entry *e,
                        const unsigned char **record)
{
    int err = 0;

    if (e->kept_bytes)
        return 0;
    if (p->fetched_lsn != e->lsn)
        err = pfs_crashed_read_record(p->x->cluster, e->lsn, e->len_bytes, &p->fetched);
    p->fetched_lsn = err ? 0 : e->lsn;
    *record = p->fetched.data;
    return err;
}

static int begin_job(struct page_visit *v)
{
    struct pfs_page_redo *p = v->p;
    int err;

    v->job = (struct pfs_redo_job){p->file->fork, p->first + v->slot, 0};
    v->job_at = p->message.len;
    p->in_message |= pfs_slot_bit(v->slot);
    err = pfs_buf_add(&p->message, &v->job, sizeof(v->job));
    return err ? err : pfs_buf_add(&p->message, p->pages[v->slot], PFS_REDO_PAGE);
}

static int add_to_job(struct page_visit *v, const struct pfs_redo_entry *e,
                      const unsigned char *record)
{
    struct pfs_page_redo *p = v->p;
    const pfs_lsn end = end_of(p, e);
    int err = p->in_message >> v->slot & 1 ? 0 : begin_job(v);

    if (err || (err = pfs_buf_add(&p->message, &end, sizeof(end))))
        return err;
    v->job.n_records++;
    n_replayed++;
    memcpy(p->message.data + v->job_at, &v->job, sizeof(v->job));
    if (e->is_isolated)
        return pfs_buf_add(&p->message, record, e->kept_bytes);
    if ((err = fetch_record(p, e, &record)))
        return err;
    return pfs_page_record_isolate(record, p->x->cluster->first.page.magic, v->job.fork,
                                   v->job.block, &p->message);
}

/* --- shared versions -------------------------------------------------------------------------- */

static struct pfs_version_key key_of(const struct pfs_page_redo *p, unsigned slot)
{
    const struct pfs_redo_page_id page = {p->file->relation->file, p->file->fork, p->first + slot};

    return (struct pfs_version_key){p->program, p->bases[slot], p->x->cluster->uid, page};
}

static struct pfs_version_name newest_of(const struct pfs_page_redo *p, unsigned slot)
{
    return (struct pfs_version_name){pfs_slot_page(p, slot)->last, pfs_slot_page(p, slot)->digest};
}

static void share(const struct pfs_page_redo *p, unsigned slot, struct pfs_version_name name)
{
    const struct pfs_version_key key = key_of(p, slot);

    if (p->program)
        pfs_page_versions_put(&key, name, pfs_redo_page_is_hot(pfs_slot_page(p, slot)),
                              p->pages[slot]);
}

static int advance(void *name, const struct pfs_redo_entry *e, const unsigned char *kept)
{
    struct pfs_version_name *n = name;

    (void)kept;
    if (e->lsn > n->last)
        *n = (struct pfs_version_name){e->lsn, n->digest + e->hash};
    return 0;
}

/* Go on from a shared version, if its records and our later ones add up to all of ours. */
static int take_version(struct page_visit *v)
{
    struct pfs_page_redo *p = v->p;
    const struct pfs_version_key key = key_of(p, v->slot);
    const struct pfs_version_name newest = newest_of(p, v->slot);
    unsigned char page[PFS_REDO_PAGE];
    const struct pfs_version_name found = pfs_page_versions_get(&key, newest, page);
    struct pfs_version_name sum = found;
    int err = 0;

    if (found.last && found.last < newest.last)
        err = pfs_redo_index_read(p->x, p->file->relation, key.page.fork, key.page.block,
                                  found.last, advance, &sum);
    if (err || !found.last || sum.digest != newest.digest)
        return err;
    if (PFS_FAILPOINT("redo-wrong-version")) /* which the oracle must find */
        page[PFS_REDO_PAGE - 1] ^= 1;
    memcpy(p->pages[v->slot], page, PFS_REDO_PAGE);
    p->changed |= pfs_slot_bit(v->slot);
    v->done = found;
    v->is_stored = false;
    return 0;
}

/* --- one page --------------------------------------------------------------------------------- */

/* Such a record has up to 32 images, which needn't all be sent for each of them. */
static int restore_image(struct pfs_page_redo *p, unsigned slot, const struct pfs_redo_entry *e,
                         const unsigned char *record)
{
    unsigned char *page = p->pages[slot];
    struct pfs_pg_record_parts parts;
    bool is_restored = false;
    int err = fetch_record(p, e, &record);

    if (err || (err = pfs_page_record_decode(record, p->x->cluster->first.page.magic, &parts)))
        return err;
    for (const struct pfs_pg_block_ref *b = parts.blocks; b < parts.blocks + parts.n_blocks; b++)
        if (b->fork == p->file->fork && b->block == p->first + slot && b->image)
            is_restored = pfs_pg_page_image_restore(b, page, PFS_REDO_PAGE);
    if (!is_restored)
        return pfs_fail(PFS_ECORRUPT, "the image at %s is damaged", pfs_lsn_print(e->lsn).s);
    if (!pfs_data_page_is_new(page))
        pfs_data_page_set_lsn(page, end_of(p, e));
    p->changed |= pfs_slot_bit(slot);
    return 0;
}

/* The redo process would take an empty page for a dropped one, and skip the records. */
static int check_base(const struct page_visit *v)
{
    const struct pfs_page_redo *p = v->p;
    const uint32_t block = p->first + v->slot;

    if (p->file->fork == PFS_FORK_MAIN && pfs_data_page_is_new(p->pages[v->slot]))
        return pfs_fail(PFS_ECORRUPT, "the WAL changes block %u, which is empty", block);
    if (v->is_stored && !pfs_slot_is_intact(p, v->slot))
        return pfs_fail(PFS_ECORRUPT, "block %u has an invalid checksum", block);
    return 0;
}

/* Keep what has been done before a cancel: otherwise a very hot page would never be finished. */
static int end_round(const struct page_visit *v)
{
    int err = exchange(v->p);

    if (!err && (err = pfs_canceled()))
        share(v->p, v->slot, v->done);
    return err;
}

static int apply_entry(void *visit, const struct pfs_redo_entry *e, const unsigned char *kept)
{
    struct page_visit *v = visit;
    const bool is_map = e->page.fork != PFS_FORK_MAIN;
    int err;

    if (e->lsn <= v->done.last)
        return 0;
    assert(!v->done.last || !e->replaces);
    (void)advance(&v->done, e, kept);
    if (e->replaces)
        memset(v->p->pages[v->slot], 0, PFS_REDO_PAGE);
    if (e->is_image) /* without full_page_writes, a record for hints has none, and does nothing */
        return e->replaces ? restore_image(v->p, v->slot, e, kept) : 0;
    if (e->lsn < v->lsn && !e->ignores_lsn)
        return 0;
    if (!v->is_behind && !e->replaces && (err = check_base(v)))
        return err;
    v->is_behind = true;
    /* Planted faults, which the oracle must find. */
    if (PFS_FAILPOINT(is_map ? "redo-skip-map" : "redo-skip-page"))
        return 0;
    err = add_to_job(v, e, kept);
    return err || v->p->message.len < ROUND_BYTES ? err : end_round(v);
}

static int redo_page(struct pfs_page_redo *p, unsigned slot)
{
    const struct pfs_lazy_file *f = p->file;
    struct page_visit v = {.p = p, .slot = slot, .is_stored = !pfs_slot_page(p, slot)->is_replaced};
    int err;

    v.lsn = v.is_stored ? pfs_data_page_lsn(p->pages[slot]) : 0;
    p->bases[slot] = v.is_stored ? pfs_checksum(p->pages[slot], PFS_REDO_PAGE) : 0;
    if ((err = take_version(&v)) || v.done.last == pfs_slot_page(p, slot)->last)
        return err;
    p->unshared |= pfs_slot_bit(slot);
    err = pfs_redo_index_read(p->x, f->relation, f->fork, p->first + slot, v.done.last, apply_entry,
                              &v);
    assert(err || v.done.digest == pfs_slot_page(p, slot)->digest);
    return err || f->fork == PFS_FORK_MAIN ? err : exchange(p);
}

/* --- the group -------------------------------------------------------------------------------- */

int pfs_page_replay_begin(struct pfs_page_redo *p, uint64_t slots)
{
    int err = 0;

    p->in_message = p->unshared = p->message.len = 0;
    p->turn.first = key_of(p, 0).page;
    pfs_version_turn_begin(&p->turn);
    for (unsigned slot = 0; slot < PFS_GROUP_BLOCKS && !err; slot++)
        if (slots >> slot & 1)
            err = redo_page(p, slot);
    if (err || (err = send_pages(p)))
        pfs_version_turn_end(&p->turn);
    return err;
}

int pfs_page_replay_end(struct pfs_page_redo *p)
{
    const int err = receive_pages(p);

    for (unsigned slot = 0; slot < PFS_GROUP_BLOCKS && !err; slot++)
        if ((p->unshared & p->changed) >> slot & 1)
            share(p, slot, newest_of(p, slot));
    pfs_version_turn_end(&p->turn);
    return err;
}
