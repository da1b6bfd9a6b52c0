/* Compares a journal that was set aside with the volume, and replays the records that the volume
 * lacks. After a takeover, both machines use the same LSNs for different records. Time marks
 * distinguish these records, since each writer puts a mark into its first record
 * (fs/store/marks/marks.h). */
#include "fs/volume/unsent/unsent_journal.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/path.h"
#include "fs/store/manifest.h"
#include "fs/store/marks/marks.h"
#include "fs/tree/ivalue.h"
#include "wal/reader.h"

#define STOP 1 /* ends a walk without an error */

/* --- reading ---------------------------------------------------------------------------------- */

static struct pfs_path journal_dir(const struct pfs_unsent_journal *j)
{
    return pfs_path("branches/%u/journal", j->id.branch);
}

/* Trimmed segments keep their names until they are reused, in any order, and one may have its new
 * header already. So go back from where the layers end, as long as there is no gap. */
static int find_oldest_segment(struct pfs_unsent_journal *j, pfs_lsn *out)
{
    const uint64_t size = pfs_segment_size(&j->id);
    struct pfs_manifest m;
    struct pfs_file *file;
    int err = pfs_manifest_read(j->io, pfs_path("branches/%u", j->id.branch).s, &m);

    if (err)
        return err;
    *out = pfs_segment_start(&j->id, m.flushed);
    j->durable = m.durable;
    pfs_manifest_release(&m);
    for (; *out >= size; *out -= size) {
        err = pfs_segment_open(j->io, journal_dir(j).s, &j->id, *out - size, PFS_IO_RDONLY, &file);
        if (err)
            break;
        file->ops->close(file);
    }
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}

/* Set j->first if this segment has a record. A journal that was fetched begins in the middle of
 * one, and a header is valid only at its own LSN. */
static int search_segment(struct pfs_unsent_journal *j, pfs_lsn start, unsigned char *bytes)
{
    const size_t size = (size_t)pfs_segment_size(&j->id);
    struct pfs_record rec;
    struct pfs_file *file;
    int err = pfs_segment_open(j->io, journal_dir(j).s, &j->id, start, PFS_IO_RDONLY, &file);

    if (err)
        return err;
    err = file->ops->pread(file, bytes, size, PFS_SEGMENT_HEADER);
    file->ops->close(file);
    for (size_t at = 0; !err && !j->first && at + PFS_RECORD_HEADER <= size; at += 8)
        if (pfs_get64(bytes + at) && pfs_record_decode_header(bytes + at, start + at, &rec) == 0)
            j->first = start + at;
    return err;
}

static int find_first_record(struct pfs_unsent_journal *j)
{
    pfs_lsn oldest;
    int err = find_oldest_segment(j, &oldest);
    unsigned char *bytes;

    if (err) /* without a manifest, it was still being fetched or created */
        return err == PFS_ENOENT ? 0 : err;
    bytes = malloc(pfs_segment_size(&j->id));
    if (!bytes)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = search_segment(j, oldest, bytes);
    /* A branch that was fetched up to the end of a segment has none until its first write. */
    if (err == PFS_ENOENT && j->durable == oldest)
        j->end = oldest;
    else if (err == PFS_ENOENT)
        err = pfs_context(PFS_ECORRUPT, "its journal is missing");
    while (!err && !j->first)
        err = search_segment(j, oldest += pfs_segment_size(&j->id), bytes);
    free(bytes);
    return err == PFS_ENOENT ? 0 : err;
}

struct walk {
    struct pfs_unsent_journal *j;
    struct pfs_store *store;
    struct pfs_record rec;
    struct pfs_entry *entries;
    pfs_lsn end;      /* of rec */
    pfs_lsn mark_lsn; /* of the last time mark that both have; or 0 */
    uint64_t max_ino;
};

/* Call `visit` for each record after j->common. */
static int walk_records(struct walk *w, int (*visit)(struct walk *w))
{
    struct pfs_unsent_journal *j = w->j;
    struct pfs_reader *reader;
    int err = pfs_reader_create(j->io, journal_dir(j).s, &j->id, j->common, 0, &reader);

    if (err)
        return err;
    while (!err && (err = pfs_reader_next(reader, &w->rec, &w->entries)) == 0) {
        w->end = w->rec.lsn + w->rec.len;
        err = pfs_canceled();
        if (!err && w->rec.n_entries > 0)
            err = visit(w);
    }
    if (err == PFS_ETORN && pfs_reader_check_tail(reader))
        snprintf(j->damage, sizeof(j->damage), "%.511s", pfs_err_message());
    else if (err == PFS_ETORN && pfs_reader_position(reader) < j->durable)
        snprintf(j->damage, sizeof(j->damage), "%.64s ends before LSN %s", journal_dir(j).s,
                 pfs_lsn_print(j->durable).s);
    if (err == PFS_ETORN)
        j->end = pfs_reader_position(reader);
    pfs_reader_destroy(reader);
    return err == PFS_ETORN || err == STOP ? 0 : err;
}

/* A record's time mark is its last entry. */
static bool get_mark(const struct walk *w, struct pfs_time_mark *out)
{
    const struct pfs_entry *e = &w->entries[w->rec.n_entries - 1];

    return e->key.type == PFS_KEY_MARK && e->key.a == PFS_MARK_TIME &&
           pfs_time_mark_decode(e->data, e->len, w->end, out) == 0;
}

/* --- comparing -------------------------------------------------------------------------------- */

/* The first pass looks only at marks, which are cheap to find. A mark that is missing may have
 * expired, so it goes on to the end. */
static int compare_mark(struct walk *w)
{
    struct pfs_unsent_journal *j = w->j;
    struct pfs_time_mark here, there;
    int err;

    if (!j->oldest_ns)
        j->oldest_ns = w->rec.time_ns;
    if (w->rec.op != PFS_OP_TIMES) {
        j->changed = w->end;
        j->newest_ns = w->rec.time_ns;
    }
    if (!w->store || !get_mark(w, &here))
        return 0;
    err = pfs_marks_at_lsn(w->store, w->end, &there);
    if (!err && there.lsn == here.lsn && there.time_ns == here.time_ns)
        w->mark_lsn = w->end;
    return err == PFS_ENOENT ? 0 : err;
}

static int found_one(void *ctx, const struct pfs_page_version *version)
{
    (void)ctx, (void)version;
    return STOP;
}

/* The second pass looks at the records up to the next mark. The volume has one of them if it has a
 * version from it, and no other writer's mark before that. */
static int compare_record(struct walk *w)
{
    struct pfs_time_mark mark;
    int err;

    if (get_mark(w, &mark) || w->end > pfs_store_head(w->store))
        return STOP;
    err = pfs_marks_at_lsn(w->store, w->end, &mark);
    if (err)
        return err == PFS_ENOENT ? STOP : err;
    if (w->mark_lsn ? mark.lsn != w->mark_lsn
                    : mark.lsn > w->j->first || mark.time_ns > w->rec.time_ns)
        return STOP;
    err = pfs_store_versions(w->store, &w->entries[0].key, w->end - 1, w->end, found_one, NULL);
    if (err == STOP)
        w->j->common = w->end;
    return err == STOP ? 0 : err;
}

int pfs_unsent_journal_compare(struct pfs_unsent_journal *j, struct pfs_store *store)
{
    struct walk w = {.j = j, .store = store};
    int err = find_first_record(j);

    if (err || !j->first)
        return err;
    j->common = j->first;
    err = walk_records(&w, compare_mark);
    j->common = pfs_max64(j->first, w.mark_lsn);
    return err || !store || j->changed <= j->common ? err : walk_records(&w, compare_record);
}

/* --- replaying -------------------------------------------------------------------------------- */

pfs_lsn pfs_unsent_journal_translate(const struct pfs_unsent_journal *j, pfs_lsn lsn)
{
    size_t low = 0, high;

    while (j && lsn <= j->common)
        j = j->parent;
    if (!j)
        return lsn;
    assert(j->n_moved > 0 && j->moved[0].old == j->common);
    for (high = j->n_moved; high - low > 1;) {
        const size_t middle = low + (high - low) / 2;

        if (j->moved[middle].old <= lsn)
            low = middle;
        else
            high = middle;
    }
    return j->moved[low].new;
}

static int note_moved(struct pfs_unsent_journal *j, pfs_lsn old, pfs_lsn new)
{
    if (pfs_array_grow(&j->moved, j->n_moved, 1, sizeof(*j->moved)))
        return PFS_ENOMEM;
    j->moved[j->n_moved++] = (struct pfs_moved_lsn){old, new};
    return 0;
}

/* An inode has the LSNs of its truncations, which decide what is left of each page. Rewrite them in
 * the reader's buffer, where the value keeps its length. */
static int translate_inode(const struct walk *w, const struct pfs_entry *e)
{
    unsigned char bytes[PFS_IVALUE_MAX];
    struct pfs_ivalue inode;
    uint32_t len;
    const int err = pfs_ivalue_decode(e->data, e->len, w->end, &inode);

    if (err)
        return err;
    for (unsigned i = 0; i < inode.n_truncations; i++) {
        pfs_lsn *lsn = &inode.truncations[i].lsn;

        *lsn = *lsn == w->end ? 0 : pfs_unsent_journal_translate(w->j, *lsn);
    }
    len = pfs_ivalue_encode(&inode, bytes);
    pfs_ivalue_release(&inode);
    if (len != e->len)
        return pfs_fail(PFS_ECORRUPT, "the inode at LSN %s has an unknown format",
                        pfs_lsn_print(w->end).s);
    memcpy((void *)(uintptr_t)e->data, bytes, len);
    return 0;
}

static int replay_record(struct walk *w)
{
    unsigned n = w->rec.n_entries;
    struct pfs_time_mark mark;
    pfs_lsn lsn;
    int err = 0;

    if (get_mark(w, &mark)) { /* the store makes marks of its own */
        pfs_store_note_pg_lsn(w->store, mark.pg_lsn);
        n--;
    }
    for (const struct pfs_entry *e = w->entries; e < w->entries + n && !err; e++) {
        if (e->key.type != PFS_KEY_INODE)
            continue;
        while (w->max_ino < e->key.a) /* new files mustn't get this number */
            w->max_ino = pfs_store_new_ino(w->store);
        if (e->kind == PFS_KIND_VALUE)
            err = translate_inode(w, e);
    }
    if (err || n == 0)
        return err;
    err = pfs_store_commit(w->store, w->rec.op, w->entries, n, &lsn);
    return err ? err : note_moved(w->j, w->end, lsn);
}

int pfs_unsent_journal_replay(struct pfs_unsent_journal *j, struct pfs_store *store)
{
    struct walk w = {.j = j, .store = store};
    int err = note_moved(j, j->common, pfs_store_head(store));

    if (!err)
        err = walk_records(&w, replay_record);
    if (!err && w.end < j->changed)
        err = pfs_fail(PFS_ECORRUPT, "its journal has changed while it was read");
    return err ? err : pfs_store_sync(store, pfs_store_head(store));
}
