#include "fs/postgres/map_repair.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "fs/postgres/data_page.h"
#include "fs/postgres/pg_data_dir.h"
#include "fs/postgres/wal/pg_record_types.h"
#include "fs/tree/named_files.h"

#define LAST_MAP_BLOCK (UINT32_MAX / PFS_VISIBLE_BLOCKS)

/* In blocks of a table's visibility map. */
struct table_map {
    struct pfs_pg_file_id file;
    uint32_t read_end;         /* records have read pages below this */
    uint32_t gap_from, gap_to; /* those of them that were truncated afterwards */
};

/* --- which pages ------------------------------------------------------------------------------ */

/* Such a record creates a page of the map that is missing. */
static bool sets_map_bits(unsigned type, const struct pfs_pg_record_parts *parts)
{
    if ((type & ~(unsigned)XLOG_HEAP_INIT_PAGE) == XLOG_HEAP2_MULTI_INSERT)
        return parts->main_bytes > 0 && parts->main[0] & XLH_INSERT_ALL_FROZEN_SET;
    return type == XLOG_HEAP2_VISIBLE || pfs_pg_type_is_pruning(type);
}

static bool reads_map_page(const struct pfs_pg_block_ref *ref)
{
    return ref->fork == PFS_FORK_VISIBLE && ref->block <= LAST_MAP_BLOCK && !ref->image;
}

static int note_read(struct pfs_map_repair *r, const struct pfs_pg_block_ref *ref)
{
    struct table_map *map;
    const int err =
        pfs_oid_map_put(&r->tables, pfs_pg_relation_key(&ref->file), sizeof(*map), &map);

    if (err)
        return err;
    map->file = ref->file;
    map->read_end = (uint32_t)pfs_max64(map->read_end, ref->block + 1);
    return 0;
}

static void note_truncation(struct pfs_map_repair *r, const struct pfs_pg_truncation *t)
{
    struct table_map *map = pfs_oid_map_get(&r->tables, pfs_pg_relation_key(&t->file));
    const uint64_t kept = ((uint64_t)t->blocks + PFS_VISIBLE_BLOCKS - 1) / PFS_VISIBLE_BLOCKS;

    if (!map || !(t->forks & SMGR_TRUNCATE_VM))
        return;
    map->gap_from = (uint32_t)(map->gap_to ? pfs_min64(map->gap_from, kept) : kept);
    map->gap_to = map->read_end;
}

int pfs_map_repair_note(struct pfs_map_repair *r, unsigned type,
                        const struct pfs_pg_record_parts *parts)
{
    struct pfs_pg_truncation truncation;
    int err = 0;

    if (type == XLOG_SMGR_TRUNCATE && parts->main_bytes >= sizeof(truncation))
        note_truncation(r, memcpy(&truncation, parts->main, sizeof(truncation)));
    for (unsigned i = 0; i < parts->n_blocks && !err; i++)
        if (reads_map_page(&parts->blocks[i]) && !sets_map_bits(type, parts))
            err = note_read(r, &parts->blocks[i]);
    return err;
}

int pfs_map_repair_note_record(void *repair, const struct pfs_pg_record *record)
{
    struct pfs_pg_record_parts parts;
    const int err = pfs_pg_record_parts_decode(record, &parts);

    return err ? err : pfs_map_repair_note(repair, record->type, &parts);
}

void pfs_map_repair_release(struct pfs_map_repair *r)
{
    pfs_oid_map_release(&r->tables, free);
}

/* A cluster without checksums ignores them. */
static int offer_gap(const struct table_map *map, pfs_map_page_cb *cb, void *ctx)
{
    unsigned char bytes[PFS_REDO_PAGE];
    int err = 0;

    for (uint32_t block = map->gap_from; block < map->gap_to && !err; block++) {
        const struct pfs_fork_name name = pfs_fork_name(map->file.database, map->file.number,
                                                        PFS_FORK_VISIBLE, block / PFS_FILE_BLOCKS);
        const struct pfs_map_page page = {map->file, strrchr(name.s, '/') + 1,
                                          block % PFS_FILE_BLOCKS * PFS_REDO_PAGE, bytes};

        pfs_data_page_init(bytes);
        pfs_data_page_set_checksum(bytes, block);
        err = cb(ctx, &page);
    }
    return err;
}

int pfs_map_repair_each(const struct pfs_map_repair *r, pfs_map_page_cb *cb, void *ctx)
{
    int err = 0;

    for (size_t i = 0; i < r->tables.n_slots && !err; i++)
        if (r->tables.slots[i].value)
            err = offer_gap(r->tables.slots[i].value, cb, ctx);
    return err;
}

/* --- in a tree -------------------------------------------------------------------------------- */

struct tree_repair {
    struct pfs_tree *tree;
    struct pfs_attr data;
    pfs_renewed_cb *renewed;
    void *ctx;
    const struct pfs_map_page *page;
};

static int write_if_missing(struct pfs_tree *tree, uint64_t ino, const struct pfs_map_page *page,
                            bool *is_missing)
{
    unsigned char stored[PFS_REDO_PAGE];
    struct pfs_handle *file;
    size_t got;
    int err = pfs_tree_open_file(tree, ino, O_RDWR | O_NOATIME, &file);

    if (err)
        return err;
    err = pfs_file_read(tree, file, stored, sizeof(stored), page->offset, &got);
    *is_missing = !err && pfs_all_zero(stored, got);
    if (*is_missing)
        err = pfs_file_write(tree, file, page->bytes, PFS_REDO_PAGE, page->offset, 0);
    pfs_tree_release(tree, file);
    return err;
}

/* A file that is missing belongs to a dropped table, whose notes replay does withdraw. */
static int fill_in_database(void *repair, const struct pfs_pg_database_dir *dir)
{
    const struct tree_repair *t = repair;
    const struct pfs_map_page *page = t->page;
    struct pfs_attr file;
    bool was_missing = false;
    int err;

    if (dir->tablespace != page->table.tablespace || dir->database != page->table.database)
        return 0;
    err = pfs_named_find(t->tree, dir->ino, page->name, &file);
    if (err || !file.ino || !S_ISREG(file.mode) || file.uid != t->data.uid)
        return err;
    err = write_if_missing(t->tree, file.ino, page, &was_missing);
    if (was_missing)
        t->renewed(t->ctx, dir->ino, page->name, file.ino);
    return err;
}

static int fill_in_tree(void *repair, const struct pfs_map_page *page)
{
    struct tree_repair *t = repair;

    t->page = page;
    return pfs_pg_data_dir_databases(t->tree, t->data.ino, fill_in_database, t);
}

int pfs_map_repair_in_tree(const struct pfs_map_repair *r, struct pfs_tree *tree, uint64_t data,
                           pfs_renewed_cb *renewed, void *ctx)
{
    struct tree_repair t = {.tree = tree, .renewed = renewed, .ctx = ctx};
    const int err = pfs_tree_getattr(tree, data, &t.data);

    return err ? err : pfs_map_repair_each(r, fill_in_tree, &t);
}
