#include "pg/policy/visibility_maps.h"

#include <fcntl.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "fs/client/compute_mount.h"
#include "fs/postgres/data_page.h"
#include "fs/postgres/map_repair.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/unlogged.h"
#include "pg/process/server.h"

#define RECORDS_PER_CHECK 1024 /* for an interrupt */

struct map_filling {
    const struct pfs_pg_cluster *cluster;
    uint64_t records;
    struct pfs_map_repair repair;
    const struct pfs_map_page *page;
};

static int note_record(void *filling, const struct pfs_pg_record *record)
{
    struct map_filling *f = filling;

    if (++f->records % RECORDS_PER_CHECK == 0 && pfs_is_canceled())
        return PFS_ECANCELED;
    return pfs_map_repair_note_record(&f->repair, record);
}

static void fill_file(const char *data, const char *path, const struct pfs_map_page *page)
{
    unsigned char stored[PFS_REDO_PAGE];
    ssize_t got;
    int fd;

    if (pfs_pg_open_as_owner(data, path, O_RDWR, &fd))
        return;
    got = pread(fd, stored, sizeof(stored), (off_t)page->offset);
    if (got >= 0 && pfs_all_zero(stored, (size_t)got))
        (void)!pwrite(fd, page->bytes, PFS_REDO_PAGE, (off_t)page->offset);
    close(fd);
}

/* The link of a copy's tablespace may still lead to its original's files. */
static bool is_in_branch(const char *data, const char *path)
{
    const struct pfs_path full = pfs_path("%s/%s", data, path);
    struct stat ours, theirs;

    return stat(data, &ours) == 0 && stat(full.s, &theirs) == 0 && ours.st_dev == theirs.st_dev &&
           pfs_client_branch_id(data) == pfs_client_branch_id(full.s);
}

/* dir: `base`, or a tablespace's directory for this version. */
static int fill_in_tablespace(void *filling, const char *data, const char *dir)
{
    const struct pfs_map_page *page = ((struct map_filling *)filling)->page;
    const struct pfs_path link = pfs_path("pg_tblspc/%u/", page->table.tablespace);
    const struct pfs_path path = pfs_path("%s/%u/%s", dir, page->table.database, page->name);

    if (strncmp(dir, link.s, strlen(link.s)) == 0 && is_in_branch(data, path.s))
        fill_file(data, path.s, page);
    return 0;
}

static int fill_page(void *filling, const struct pfs_map_page *page)
{
    struct map_filling *f = filling;
    const char *data = f->cluster->data;

    f->page = page;
    if (page->table.tablespace == PFS_TABLESPACE_GLOBAL)
        fill_file(data, pfs_path("global/%s", page->name).s, page);
    else if (page->table.tablespace == PFS_TABLESPACE_DEFAULT)
        fill_file(data, pfs_path("base/%u/%s", page->table.database, page->name).s, page);
    else
        return pfs_pg_unlogged_each_dir(f->cluster, fill_in_tablespace, f);
    return 0;
}

void pfs_pg_visibility_maps_fill(const struct pfs_pg_cluster *c)
{
    struct map_filling f = {.cluster = c};
    struct pfs_pg_control control;
    struct pfs_pg_server server;

    if (pfs_pg_cluster_control(c, PFS_PG_CONTROL_ALL, &control) ||
        control.block_bytes != PFS_REDO_PAGE)
        return;
    pfs_pg_owner_begin(c);
    (void)!pfs_pg_wal_walk(pfs_path("%s/pg_wal", c->data).s, &control,
                           pfs_pg_control_timeline(&control), control.redo, note_record, &f);
    pfs_pg_owner_end();
    const bool is_stopped = pfs_pg_server_inspect(c->data, &server) == 0 && !server.pid;

    pfs_pg_owner_begin(c);
    if (is_stopped)
        (void)!pfs_map_repair_each(&f.repair, fill_page, &f);
    pfs_pg_owner_end();
    pfs_map_repair_release(&f.repair);
}
