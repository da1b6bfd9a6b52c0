#include "pg/policy/visibility_maps.h"

#include <fcntl.h>
#include <unistd.h>

#include "base/bytes.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/server.h"
#include "pg/files/data_page.h"
#include "pg/files/map_repair.h"

#define RECORDS_PER_LOOK 1024 /* for an interrupt */

struct map_filling {
    const char *data;
    bool (*interrupted)(void);
    uint64_t records;
    struct pfs_map_repair repair;
};

static int note_record(void *filling, const struct pfs_pg_record *record)
{
    struct map_filling *f = filling;

    if (f->interrupted && ++f->records % RECORDS_PER_LOOK == 0 && f->interrupted())
        return PFS_ECANCELED;
    return pfs_map_repair_note_record(&f->repair, record);
}

static int fill_page(void *filling, const char *path, uint64_t offset, const unsigned char *page)
{
    const struct map_filling *f = filling;
    unsigned char stored[PFS_REDO_PAGE];
    ssize_t got;
    int fd;

    if (pfs_pg_open_as_owner(f->data, path, O_RDWR, &fd))
        return 0;
    got = pread(fd, stored, sizeof(stored), (off_t)offset);
    if (got >= 0 && pfs_all_zero(stored, (size_t)got))
        (void)!pwrite(fd, page, PFS_REDO_PAGE, (off_t)offset);
    close(fd);
    return 0;
}

void pfs_pg_visibility_maps_fill(const struct pfs_pg_cluster *c, bool (*interrupted)(void))
{
    struct map_filling f = {.data = c->data, .interrupted = interrupted};
    struct pfs_pg_control control;
    struct pfs_pg_server server;

    if (pfs_pg_cluster_control(c, PFS_PG_CONTROL_ALL, &control) ||
        control.block_bytes != PFS_REDO_PAGE)
        return;
    pfs_pg_owner_begin(c);
    (void)!pfs_pg_wal_walk(pfs_path("%s/pg_wal", c->data).s, &control,
                           pfs_pg_control_timeline(&control), control.redo, note_record, &f);
    pfs_pg_owner_end();
    pfs_pg_server_look(c->data, &server);
    pfs_pg_owner_begin(c);
    if (!server.pid)
        (void)!pfs_map_repair_each(&f.repair, fill_page, &f);
    pfs_pg_owner_end();
    pfs_map_repair_release(&f.repair);
}
