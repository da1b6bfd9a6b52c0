/* Loads Postgres' catalogs from one state of a branch. The files lag the WAL, each page by a
 * different amount, so the WAL is redone on them first. Only then do the rows tell in which files
 * the other catalogs are. If one of those files wasn't included in the redo, which happens only
 * after a VACUUM FULL, the redo is repeated.
 *
 * A new database is read from the first state that has its commit: nobody can have used it yet. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/path.h"
#include "fs/postgres/names/pg_names_impl.h"
#include "fs/postgres/pg_data_dir.h"
#include "fs/tree/named_files.h"

#define MAP_BYTES      1024
#define XID_PAGE_BYTES 1024 /* the smallest block size */
#define XIDS_PER_BYTE  4
#define FIRST_XID      3 /* lower ones are always committed */
#define ROUNDS_MAX     4
#define REACHED        1 /* ends a walk */

/* --- transactions ----------------------------------------------------------------------------- */

/* As in pg_xact, where 3 means that a parent hasn't ended yet. */
enum outcome { RUNNING, COMMITTED, ABORTED, UNKNOWN };

struct xid_page {
    bool is_stored;
    unsigned char bits[XID_PAGE_BYTES];
};

static int read_xid_page(struct pfs_pg_names *n, uint32_t number, struct xid_page *page)
{
    const uint32_t per_file = n->first.block_bytes / XID_PAGE_BYTES * 32;
    struct pfs_tree *tree = n->first.tree;
    struct pfs_handle *file;
    uint64_t ino;
    size_t got = 0;
    int err = pfs_pg_find_path(tree, n->history->life.data,
                               pfs_path("pg_xact/%04X", number / per_file).s, &ino);

    if (err || !ino || (err = pfs_tree_open_file(tree, ino, O_RDONLY | O_NOATIME, &file)))
        return err;
    err = pfs_file_read(tree, file, page->bits, XID_PAGE_BYTES,
                        (uint64_t)(number % per_file) * XID_PAGE_BYTES, &got);
    pfs_tree_release(tree, file);
    page->is_stored = got == XID_PAGE_BYTES;
    return err;
}

static int find_xid_page(struct pfs_pg_names *n, uint32_t xid, struct xid_page **out)
{
    const uint32_t number = xid / XIDS_PER_BYTE / XID_PAGE_BYTES;
    int err;

    if ((*out = pfs_oid_map_get(&n->xid_pages, number)))
        return 0;
    err = pfs_oid_map_put(&n->xid_pages, number, sizeof(**out), out);
    return err ? err : read_xid_page(n, number, *out);
}

int names_note_end(struct pfs_pg_names *n, const struct pfs_pg_xact *xact)
{
    for (size_t i = 0; i <= xact->n_subxids; i++) {
        const uint32_t xid = i < xact->n_subxids ? pfs_pg_uint32(xact->subxids + 4 * i) : xact->xid;
        const unsigned shift = xid % XIDS_PER_BYTE * 2, bits = xact->commits ? COMMITTED : ABORTED;
        struct xid_page *page;
        unsigned char *byte;
        const int err = find_xid_page(n, xid, &page);

        if (err)
            return err;
        byte = &page->bits[xid / XIDS_PER_BYTE % XID_PAGE_BYTES];
        *byte = (unsigned char)((*byte & ~(3u << shift)) | bits << shift);
    }
    return 0;
}

static int outcome_of(struct pfs_pg_names *n, uint32_t xid, bool is_committed, enum outcome *out)
{
    struct xid_page *page;
    int err;

    *out = xid ? COMMITTED : ABORTED;
    if (xid < FIRST_XID || is_committed)
        return 0;
    if ((err = find_xid_page(n, xid, &page)))
        return err;
    *out = page->bits[xid / XIDS_PER_BYTE % XID_PAGE_BYTES] >> xid % XIDS_PER_BYTE * 2 & 3;
    if (*out == UNKNOWN)
        *out = RUNNING;
    /* The checkpoint has written the pages of all that had begun, so this one has been removed. */
    if (*out == RUNNING && !page->is_stored && (int32_t)(xid - (uint32_t)n->first.next_xid) < 0)
        *out = UNKNOWN;
    return 0;
}

/* --- rows ------------------------------------------------------------------------------------- */

struct scanning {
    struct pfs_pg_names *n;
    struct names_database *db;
    enum names_catalog catalog;
    struct names_facts *committed; /* NULL: only look for the files of catalogs */
};

static int watch_files(struct scanning *s, const struct names_fact *fact, bool is_committed)
{
    if (is_committed && fact->catalog == NAMES_CLASS && fact->file && !fact->table)
        return names_watch(s->db, names_catalog_of(fact->oid), fact->file, true);
    return names_watch_fact(s->n, fact);
}

static int take_row(void *ctx, const struct pfs_pg_heap_row *row)
{
    struct scanning *s = ctx;
    enum outcome added, removed = UNKNOWN;
    struct names_fact fact;
    int err = outcome_of(s->n, row->xmin, row->xmin_committed, &added);

    if (!err && !row->xmax_is_multi)
        err = outcome_of(s->n, row->xmax, row->xmax_committed, &removed);
    if (err || added == ABORTED || removed == COMMITTED ||
        !names_fact_of(row, s->n->version, s->db->oid, s->catalog, &fact))
        return err;
    if (!s->committed)
        return watch_files(s, &fact, added == COMMITTED);
    s->db->is_lost |= s->catalog <= NAMES_INDEX && (added == UNKNOWN || removed == UNKNOWN);
    if (added == RUNNING)
        err = names_hold(s->n, row->xmin, 0, &fact, 1);
    else if (s->catalog <= NAMES_INDEX || s->catalog == NAMES_INHERITS)
        err = names_add(s->committed, &fact, 1);
    return err || removed != RUNNING ? err : names_hold(s->n, row->xmax, 0, &fact, -1);
}

static int read_rows(struct pfs_pg_names *n, struct names_database *db)
{
    struct names_facts committed = {0};
    struct scanning s = {.n = n, .db = db, .committed = &committed};
    int err = 0;

    for (; s.catalog < NAMES_CATALOGS && !db->is_lost && !err; s.catalog++)
        err = names_scan(n, db, s.catalog, take_row, &s);
    if (!err)
        err = names_settle(n, &committed, false);
    free(committed.list);
    db->is_loading = false;
    return err;
}

/* --- databases -------------------------------------------------------------------------------- */

struct loading {
    struct pfs_pg_names *n;
    struct pfs_pg_cluster_state *s;
    pfs_lsn state;
    uint32_t only; /* the database; 0: all, and to the end of the WAL */
    pfs_lsn from;
};

/* A database has its map in the directory that has its catalogs. */
static int add_database(void *ctx, const struct pfs_pg_database_dir *dir)
{
    const struct loading *l = ctx;
    unsigned char map[MAP_BYTES];
    size_t len_bytes = sizeof(map);
    struct names_database *db;
    struct pfs_attr attr;
    int err;

    if (l->only && l->only != dir->database)
        return 0;
    err = pfs_named_read(l->s->tree, dir->ino, "pg_filenode.map", map, &len_bytes, &attr);
    if (err || !len_bytes ||
        (err = pfs_oid_map_put(&l->n->databases, dir->database, sizeof(*db), &db)))
        return err;
    db->is_lost |= db->dir != 0; /* It is being moved to another tablespace. */
    db->oid = dir->database;
    db->state = l->state;
    db->dir = dir->ino;
    db->is_loading = true;
    for (enum names_catalog c = 0; c < NAMES_CATALOGS && !err; c++)
        err = names_watch(db, c, names_catalog_oid(c), true);
    return err ? err : names_map(db, map, len_bytes);
}

static int redo(void *ctx, const struct pfs_pg_record *record)
{
    const struct loading *l = ctx;
    struct pfs_pg_xact xact;
    int err = pfs_canceled();

    if (err)
        return err;
    if (l->only)
        return record->lsn >= l->n->position ? REACHED : names_redo(l->n, record, true);
    l->n->position = record->next;
    if (!pfs_pg_xact_is_end(record))
        return names_redo(l->n, record, true);
    err = pfs_pg_xact_decode(record, l->s->control.layout, &xact);
    return err ? err : names_note_end(l->n, &xact);
}

/* The next database that is being loaded, from slot *i on; or NULL. */
static struct names_database *next_loading(const struct pfs_pg_names *n, size_t *i)
{
    while (*i < n->databases.n_slots) {
        struct names_database *db = n->databases.slots[(*i)++].value;

        if (db && db->is_loading)
            return db;
    }
    return NULL;
}

static int redo_once(struct loading *l, bool is_last, bool *again)
{
    struct names_database *db;
    int err;

    for (size_t i = 0; (db = next_loading(l->n, &i));) {
        names_drop_pages(db);
        db->has_new_file = false;
    }
    err = pfs_pg_wal_read(&l->s->wal, l->from, redo, l);
    err = err == REACHED ? 0 : err;
    *again = false;
    for (size_t i = 0; !err && (db = next_loading(l->n, &i));) {
        struct scanning s = {.n = l->n, .db = db, .catalog = NAMES_CLASS};

        err = names_scan(l->n, db, NAMES_CLASS, take_row, &s);
    }
    for (size_t i = 0; (db = next_loading(l->n, &i));) {
        db->is_lost |= db->has_new_file && is_last;
        *again |= db->has_new_file && !db->is_lost;
    }
    return err;
}

static int load(struct loading *l)
{
    struct names_database *db;
    bool again = true;
    int err = pfs_pg_data_dir_databases(l->s->tree, l->s->of->data, add_database, l);

    for (unsigned round = 1; again && !err; round++)
        err = redo_once(l, round == ROUNDS_MAX, &again);
    for (size_t i = 0; !err && (db = next_loading(l->n, &i));)
        err = read_rows(l->n, db);
    return err;
}

int names_load_all(struct pfs_pg_names *n)
{
    struct loading l = {n, &n->first, n->first_lsn, 0, n->first.control.redo};
    const int err = load(&l);

    if (!err && n->position <= n->first.control.checkpoint)
        return pfs_fail(PFS_ENOTSUP, "the cluster lacks the WAL of its last checkpoint");
    return err;
}

int names_load_new(struct pfs_pg_names *n, uint32_t oid, pfs_lsn since)
{
    struct pfs_pg_cluster_state s = {0};
    struct loading l = {.n = n, .s = &s, .only = oid};
    int err = pfs_pg_wal_history_first(n->history, pfs_pg_wal_history_has, n->position, &l.state);

    names_database_destroy(pfs_oid_map_take(&n->databases, oid));
    if (!err && l.state)
        err = pfs_pg_cluster_state_open(&n->history->life, l.state, &s);
    l.from = pfs_max64(since, s.control.redo);
    /* WAL that was copied here may have come before the files, or long after them. */
    if (!err && s.exists && s.runs && s.control.checkpoint < n->position)
        err = load(&l);
    pfs_pg_cluster_state_close(&s);
    return err;
}
