#include "tests/lib/pg_sample.h"

#include <assert.h>
#include <ftw.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/postgres/crc32c.h"
#include "tests/lib/golden.h"

size_t pg_sample_read(unsigned version, const char *name, void *buf, size_t size)
{
    char path[64];
    size_t len;

    snprintf(path, sizeof(path), "postgres/%u/%s", version, name);
    len = golden_read(path, buf, size);
    assert(len > 0);
    return len;
}

void pg_sample_control(unsigned version, unsigned char *bytes)
{
    pg_sample_read(version, "pg_control", bytes, PFS_PG_CONTROL_BYTES);
}

void pg_sample_set(unsigned char *bytes, size_t at, uint32_t value, size_t crc_at)
{
    memcpy(bytes + at, &value, sizeof(value));
    value = pfs_crc32c(0, bytes, crc_at);
    memcpy(bytes + crc_at, &value, sizeof(value));
}

void pg_dir_make(char dir[static 256])
{
    const char *tmp = getenv("TMPDIR");

    snprintf(dir, 256, "%s/pagefs-test.XXXXXX", tmp ? tmp : "/tmp");
    if (!mkdtemp(dir) || chmod(dir, 0755) != 0)
        abort();
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    (void)st, (void)type, (void)ftw;
    return remove(path);
}

void pg_dir_remove(const char *dir)
{
    if (nftw(dir, remove_one, 8, FTW_DEPTH | FTW_PHYS) != 0)
        abort();
}

void pg_dir_put(const char *dir, const char *name, const void *bytes, size_t len_bytes)
{
    char path[PATH_MAX];
    FILE *f;

    for (const char *slash = name; (slash = strchr(slash + 1, '/'));) {
        snprintf(path, sizeof(path), "%s/%.*s", dir, (int)(slash - name), name);
        (void)mkdir(path, 0755);
    }
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    f = fopen(path, "we");
    if (!f || fwrite(bytes, 1, len_bytes, f) != len_bytes || fclose(f) != 0)
        abort();
}

void pg_dir_put_text(const char *dir, const char *name, const char *text)
{
    pg_dir_put(dir, name, text, strlen(text));
}

void pg_print_control(FILE *f, const struct pfs_pg_control *c)
{
    static const char *const states[] = {
        "starting up",       "shut down",           "shut down in recovery", "shutting down",
        "in crash recovery", "in archive recovery", "in production"};
    static const char *const levels[] = {"minimal", "replica", "logical"};

    fprintf(f, "pg_control version number: %u\n", c->layout);
    fprintf(f, "Database system identifier: %" PRIu64 "\n", c->system_id);
    fprintf(f, "Database cluster state: %s\n", states[c->state]);
    fprintf(f, "Latest checkpoint location: %s\n", pfs_lsn_print(c->checkpoint).s);
    fprintf(f, "Latest checkpoint's REDO location: %s\n", pfs_lsn_print(c->redo).s);
    fprintf(f, "Latest checkpoint's TimeLineID: %u\n", c->timeline);
    fprintf(f, "Minimum recovery ending location: %s\n", pfs_lsn_print(c->min_recovery).s);
    fprintf(f, "Min recovery ending loc's timeline: %u\n", c->min_recovery_timeline);
    fprintf(f, "wal_level setting: %s\n", levels[c->wal_level]);
    fprintf(f, "max_connections setting: %u\n", c->limits[0].value);
    fprintf(f, "max_worker_processes setting: %u\n", c->limits[3].value);
    if (c->layout >= 1201)
        fprintf(f, "max_wal_senders setting: %u\n", c->limits[4].value);
    fprintf(f, "max_prepared_xacts setting: %u\n", c->limits[1].value);
    fprintf(f, "max_locks_per_xact setting: %u\n", c->limits[2].value);
    fprintf(f, "Maximum data alignment: %u\n", c->shape.align_bytes);
    fprintf(f, "WAL block size: %u\n", c->shape.page_bytes);
    fprintf(f, "Bytes per WAL segment: %u\n", c->shape.segment_bytes);
}

int pg_print_record(void *f, const struct pfs_pg_record *record)
{
    static const char *const managers[] = {
        "XLOG",       "Transaction",   "Storage", "CLOG",     "Database",
        "Tablespace", "MultiXact",     "RelMap",  "Standby",  "Heap2",
        "Heap",       "Btree",         "Hash",    "Gin",      "Gist",
        "Sequence",   "SPGist",        "BRIN",    "CommitTs", "ReplicationOrigin",
        "Generic",    "LogicalMessage"};
    const unsigned manager = record->type >> 8;

    fprintf(f, "%s %u %u %s", pfs_lsn_print(record->lsn).s, record->len_bytes, record->xid,
            manager < sizeof(managers) / sizeof(*managers) ? managers[manager] : "?");
    if (record->type == PFS_PG_CHECKPOINT_SHUTDOWN)
        fprintf(f, " CHECKPOINT_SHUTDOWN");
    if (record->type == PFS_PG_SWITCH)
        fprintf(f, " SWITCH");
    if (record->type == PFS_PG_TABLESPACE_CREATE && record->data_bytes > 4)
        fprintf(f, " CREATE \"%.*s\"", (int)record->data_bytes - 4, record->data + 4);
    fputc('\n', f);
    return 0;
}
