#include "fs/postgres/pg_recovery.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "fs/postgres/wal/pg_segments.h"
#include "fs/postgres/wal/pg_wal_reader.h"

#define OID_BYTES 4

struct recovery {
    struct pfs_pg_control start; /* with the checkpoint of a backup_label, if there is one */
    char wal[PATH_MAX + 16];
    bool has_segment, has_checkpoint;
    pfs_pg_tablespace_cb *cb;
    void *ctx;
    int verdict; /* the last result of cb */
};

static int read_backup_label(const char *data, struct pfs_pg_control *start)
{
    unsigned high, low;
    FILE *f;
    int err = pfs_pg_file_open(data, "backup_label", &f);

    if (!f)
        return err == PFS_ENOENT ? 0 : err;
    if (fscanf(f, "START WAL LOCATION: %X/%X (file %8X%*16[0-9A-F])", &high, &low,
               &start->timeline) == 3) {
        start->redo = (pfs_lsn)high << 32 | low;
        start->checkpoint = fscanf(f, " CHECKPOINT LOCATION: %X/%X", &high, &low) == 2
                                ? (pfs_lsn)high << 32 | low
                                : start->redo;
    } else {
        err = pfs_fail(PFS_ECORRUPT, "%s/backup_label doesn't say where recovery begins", data);
    }
    fclose(f);
    return err;
}

static int see_record(void *ctx, const struct pfs_pg_record *record)
{
    struct recovery *r = ctx;

    r->has_checkpoint |= record->lsn == r->start.checkpoint;
    if (record->type != PFS_PG_TABLESPACE_CREATE)
        return 0;
    if (record->data_bytes <= OID_BYTES || record->data[record->data_bytes - 1] != '\0')
        return pfs_fail(PFS_ECORRUPT, "the record of a tablespace at %s has an unknown format",
                        pfs_lsn_print(record->lsn).s);
    r->verdict = r->cb(r->ctx, (const char *)record->data + OID_BYTES);
    return r->verdict;
}

/* A timeline that lacks the first segment can't be recovered, but another one may have it. */
static int walk_timeline(struct recovery *r, uint32_t timeline)
{
    const int err = pfs_pg_wal_walk(r->wal, &r->start, timeline, r->start.redo, see_record, r);

    if (err == PFS_ENOENT && !r->verdict)
        return 0;
    r->has_segment = true;
    return err;
}

static int walk_later_timelines(struct recovery *r)
{
    DIR *dir = opendir(r->wal);
    const struct dirent *entry;
    int err = 0;

    if (!dir)
        return pfs_fail_errno(errno, "%s", r->wal);
    for (errno = 0; !err && (entry = readdir(dir)); errno = 0) {
        char *suffix;
        const unsigned long timeline = strtoul(entry->d_name, &suffix, 16);

        if (strcmp(suffix, ".history") == 0 && timeline > r->start.timeline)
            err = walk_timeline(r, (uint32_t)timeline);
    }
    if (!err && errno)
        err = pfs_fail_errno(errno, "%s", r->wal);
    closedir(dir);
    return err;
}

int pfs_pg_recovery_tablespaces(const char *data, const struct pfs_pg_control *control,
                                pfs_pg_tablespace_cb *cb, void *ctx)
{
    struct recovery r = {.start = *control, .cb = cb, .ctx = ctx};
    int err;

    snprintf(r.wal, sizeof(r.wal), "%s/pg_wal", data);
    if ((err = read_backup_label(data, &r.start)) || (err = walk_timeline(&r, r.start.timeline)) ||
        (err = walk_later_timelines(&r)) || r.has_checkpoint)
        return err;
    if (!r.has_segment)
        return pfs_fail(PFS_ENOENT, "%s lacks the WAL at %s, where recovery begins", r.wal,
                        pfs_lsn_print(r.start.redo).s);
    return pfs_fail(PFS_ECORRUPT, "the WAL in %s ends before the checkpoint at %s", r.wal,
                    pfs_lsn_print(r.start.checkpoint).s);
}
