/* Keeps the pages of Postgres' catalogs in memory, and redoes the WAL on them.
 *
 * A page is read from its file when the WAL first changes it. Pages are always read from the same
 * state of the branch, and all changes since that state's checkpoint are redone, so the page is
 * current.
 *
 * VACUUM FULL writes a catalog to a new file, as page images. Before that it adds a row to pg_class
 * that names the file and the catalog, so this module starts to track the new file before its first
 * page is written. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/path.h"
#include "fs/postgres/names/pg_names_impl.h"
#include "fs/postgres/wal/pg_page_image.h"
#include "fs/postgres/wal/pg_record_types.h"
#include "fs/tree/named_files.h"

#define SEGMENT_BYTES (UINT32_C(1) << 30) /* of a relation's files */
#define ROWS_MAX      ((size_t)8 << 20)   /* in memory */
#define MAP_MAGIC     0x592717

/* --- files ------------------------------------------------------------------------------------ */

static void destroy_page(void *page)
{
    pfs_pg_heap_page_release(page);
    free(page);
}

static void destroy_file(void *value)
{
    struct names_file *file = value;

    pfs_oid_map_release(&file->pages, destroy_page);
    free(file);
}

void names_drop_pages(struct names_database *db)
{
    for (size_t i = 0; i < db->catalog_files.n_slots; i++) {
        struct names_file *file = db->catalog_files.slots[i].value;

        if (file)
            pfs_oid_map_release(&file->pages, destroy_page);
    }
}

void names_database_destroy(void *database)
{
    struct names_database *db = database;

    if (!db)
        return;
    pfs_oid_map_release(&db->catalog_files, destroy_file);
    pfs_oid_map_release(&db->objects, free);
    pfs_oid_map_release(&db->owners, free);
    free(db);
}

int names_watch(struct names_database *db, enum names_catalog catalog, uint32_t number,
                bool is_current)
{
    struct names_file *file;
    int err;

    /* Each database describes pg_database, but the file is a shared one. */
    if (catalog == NAMES_CATALOGS || (catalog == NAMES_DATABASE) != (db->oid == 0))
        return 0;
    err = pfs_oid_map_put(&db->catalog_files, number, sizeof(*file), &file);
    if (err)
        return err;
    db->has_new_file |= file->number != number;
    file->number = number;
    file->catalog = catalog;
    if (is_current)
        db->file_of[catalog] = number;
    return 0;
}

int names_watch_fact(struct pfs_pg_names *n, const struct names_fact *fact)
{
    const bool is_shared = names_catalog_of(fact->table) == NAMES_DATABASE;
    struct names_database *db = pfs_oid_map_get(&n->databases, is_shared ? 0 : fact->database);

    if (!db || fact->catalog != NAMES_CLASS)
        return 0;
    /* Where the map has the file, that of a copy is named after its oid. */
    if (fact->table)
        return names_watch(db, names_catalog_of(fact->table), fact->file ? fact->file : fact->oid,
                           false);
    return fact->file ? names_watch(db, names_catalog_of(fact->oid), fact->file, false) : 0;
}

int names_own(struct names_database *db, uint32_t tablespace, uint32_t number, uint32_t oid)
{
    uint32_t *owner;
    const int err =
        pfs_oid_map_put(&db->owners, names_key(tablespace, number), sizeof(oid), &owner);

    if (!err)
        *owner = oid;
    return err;
}

/* A magic number, a count, and that many pairs of a relation and its file. */
int names_map(struct names_database *db, const unsigned char *map, size_t len_bytes)
{
    int err = 0;

    if (len_bytes < 8 || pfs_pg_uint32(map) != MAP_MAGIC ||
        pfs_pg_uint32(map + 4) > (len_bytes - 8) / 8) {
        db->is_lost = true;
        return 0;
    }
    for (size_t i = 1; i <= pfs_pg_uint32(map + 4) && !err; i++) {
        const uint32_t oid = pfs_pg_uint32(map + 8 * i), number = pfs_pg_uint32(map + 8 * i + 4);

        err = names_own(db, 0, number, oid);
        if (!err)
            err = names_watch(db, names_catalog_of(oid), number, true);
    }
    return err;
}

/* --- pages ------------------------------------------------------------------------------------ */

static int tree_of(struct pfs_pg_names *n, const struct names_database *db, struct pfs_tree **out)
{
    const struct pfs_history *h = &n->history->life.history;
    int err = 0;

    if (db->state != n->first_lsn && (!n->later || n->later_lsn != db->state)) {
        pfs_history_close(h, n->later);
        n->later = NULL;
        n->later_lsn = db->state;
        err = pfs_history_open(h, db->state, &n->later);
    }
    *out = db->state == n->first_lsn ? n->first.tree : n->later;
    return err;
}

/* A page that is damaged loses its database. One that isn't in the file is empty. */
static int read_page(struct pfs_pg_names *n, struct names_database *db, uint32_t number,
                     uint32_t block, struct pfs_pg_heap_page *page, bool *exists)
{
    const uint32_t page_bytes = n->first.block_bytes, per_file = SEGMENT_BYTES / page_bytes;
    const struct pfs_path name =
        block < per_file ? pfs_path("%u", number) : pfs_path("%u.%u", number, block / per_file);
    unsigned char bytes[PFS_PG_PAGE_BYTES_MAX];
    struct pfs_handle *file;
    struct pfs_tree *tree;
    struct pfs_attr attr;
    size_t got = 0;
    int err;

    *exists = false;
    page->n_rows = 0;
    if ((err = tree_of(n, db, &tree)) || (err = pfs_named_find(tree, db->dir, name.s, &attr)) ||
        !attr.ino || !S_ISREG(attr.mode) ||
        (err = pfs_tree_open_file(tree, attr.ino, O_RDONLY | O_NOATIME, &file)))
        return err;
    err = pfs_file_read(tree, file, bytes, page_bytes, (uint64_t)(block % per_file) * page_bytes,
                        &got);
    pfs_tree_release(tree, file);
    *exists = !err && got == page_bytes;
    if (!*exists)
        return err;
    err = pfs_pg_heap_page_decode(page, bytes, page_bytes);
    db->is_lost |= err == PFS_ECORRUPT;
    return err == PFS_ECORRUPT ? 0 : err;
}

int names_scan(struct pfs_pg_names *n, struct names_database *db, enum names_catalog catalog,
               names_row_cb *cb, void *ctx)
{
    const struct names_file *file = pfs_oid_map_get(&db->catalog_files, db->file_of[catalog]);
    struct pfs_pg_heap_page stored = {0};
    bool exists = true;
    int err = 0;

    for (uint32_t block = 0; file && !err && (exists || block < file->n_blocks); block++) {
        const struct pfs_pg_heap_page *page = pfs_oid_map_get(&file->pages, block);

        err = pfs_canceled();
        if (!err && !page) {
            err = read_page(n, db, file->number, block, &stored, &exists);
            page = &stored;
        }
        for (size_t i = 0; !err && i < page->n_rows; i++)
            err = page->rows[i].xmin ? cb(ctx, &page->rows[i]) : 0;
    }
    pfs_pg_heap_page_release(&stored);
    return err;
}

/* --- redo ------------------------------------------------------------------------------------- */

struct changing {
    struct pfs_pg_names *n;
    const struct pfs_pg_record *record;
    bool is_loading;
    struct names_database *db;
    struct names_file *file;
};

static int hold_row(void *ctx, const struct pfs_pg_heap_row *row, int sign)
{
    const struct changing *c = ctx;
    struct names_fact fact;
    int err;

    if (!names_fact_of(row, c->n->version, c->db->oid, c->file->catalog, &fact))
        return 0;
    err = names_watch_fact(c->n, &fact);
    return err ? err : names_hold(c->n, c->record->xid, c->record->lsn, &fact, sign);
}

static bool enter_database(struct changing *c, uint32_t oid)
{
    c->db = pfs_oid_map_get(&c->n->databases, oid);
    return c->db && !c->db->is_lost && c->db->is_loading == c->is_loading;
}

static int redo_block(struct changing *c, const struct pfs_pg_record_parts *parts,
                      const struct pfs_pg_block_ref *block)
{
    const struct pfs_pg_heap_redo redo = {
        c->record, parts, block, c->n->first.block_bytes, c->is_loading ? NULL : hold_row, c};
    struct pfs_pg_heap_page *page;
    size_t had;
    bool exists;
    int err = 0;

    if (block->fork != 0 || !enter_database(c, block->file.database) ||
        !(c->file = pfs_oid_map_get(&c->db->catalog_files, block->file.number)))
        return 0;
    if (c->n->n_rows > ROWS_MAX)
        return pfs_fail(PFS_ENOMEM, "the cluster's catalogs have too many changed rows");
    page = pfs_oid_map_get(&c->file->pages, block->block);
    had = page ? page->n_rows : 0;
    if (!page) {
        err = pfs_oid_map_put(&c->file->pages, block->block, sizeof(*page), &page);
        if (!err && !block->image && !block->is_new)
            err = read_page(c->n, c->db, c->file->number, block->block, page, &exists);
        if (err)
            return err;
        c->file->n_blocks = (uint32_t)pfs_max64(c->file->n_blocks, block->block + 1);
    }
    err = pfs_pg_heap_page_redo(page, &redo);
    c->n->n_rows += page->n_rows - had;
    c->db->is_lost |= err == PFS_ECORRUPT;
    return err == PFS_ECORRUPT ? 0 : err;
}

/* The number of a catalog's former file may be given out again. */
static void forget_file(struct names_database *db, uint32_t number)
{
    const struct names_file *file = pfs_oid_map_get(&db->catalog_files, number);

    if (file && db->file_of[file->catalog] != number)
        destroy_file(pfs_oid_map_take(&db->catalog_files, number));
}

int names_redo(struct pfs_pg_names *n, const struct pfs_pg_record *record, bool is_loading)
{
    struct changing c = {.n = n, .record = record, .is_loading = is_loading};
    const unsigned char *data = record->data;
    struct pfs_pg_record_parts parts;
    int err;

    /* A database, its tablespace, a length, and the map. */
    if (record->type == XLOG_RELMAP_UPDATE && record->data_bytes >= 12)
        return enter_database(&c, pfs_pg_uint32(data))
                   ? names_map(c.db, data + 12, record->data_bytes - 12)
                   : 0;
    /* A tablespace, a database, a file, and a fork. */
    if (record->type == XLOG_SMGR_CREATE && record->data_bytes >= 16 && !is_loading &&
        pfs_pg_uint32(data + 12) == 0 && enter_database(&c, pfs_pg_uint32(data + 4)))
        forget_file(c.db, pfs_pg_uint32(data + 8));
    if (!pfs_pg_heap_has_redo(record))
        return 0;
    err = pfs_pg_record_parts_decode(record, &parts);
    for (unsigned i = 0; !err && i < parts.n_blocks; i++)
        err = redo_block(&c, &parts, &parts.blocks[i]);
    return err;
}
