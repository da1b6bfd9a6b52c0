#include "fs/postgres/pg_control.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "fs/postgres/crc32c.h"
#include "fs/postgres/wal/pg_segments.h"

#define OLDEST       1002
#define NEWEST_MAJOR 19
#define LAYOUT_MAX   9999 /* a greater number is damage, or has another byte order */
#define KNOWN        "pagefs knows those of Postgres 10 to 19"
#define PAUSE_MAX_MS 256

/* The file's structure is that of the C compiler, so the compiler finds the places here, too. */
struct head {
    uint64_t system_id;
    uint32_t layout, catalog, state;
    int64_t time;
    uint64_t checkpoint;
};

/* The start of the copy of the checkpoint's record. */
struct checkpoint {
    uint64_t redo;
    uint32_t timeline, previous_timeline;
    uint8_t full_page_writes;
};

/* What follows that copy. */
struct recovery {
    uint64_t unlogged_lsn, min_recovery;
    uint32_t min_recovery_timeline;
    uint64_t backup_start, backup_end;
    uint8_t backup_end_required;
    uint32_t wal_level;
    uint8_t wal_log_hints;
    uint32_t connections, workers;
    uint32_t more_limits[3]; /* WAL senders (since Postgres 12), prepared transactions, locks */
};

/* Offsets in the file where 64-bit numbers are aligned to 8 bytes, from catalog/pg_control.h of
 * each version. tests/sh/fs/postgres/pg_wal_reader.t compares the result with pg_controldata. */
static const struct layout {
    uint32_t number;
    uint16_t checkpoint, recovery, align, block, wal_page, crc;
    uint16_t next_xid, oldest_xid, checkpoint_time; /* 0: transactions have no 64-bit numbers */
} layouts[] = {
    {OLDEST, 48, 128, 200, 216, 224, 288, 0, 0, 0},   /* Postgres 10 */
    {1100, 40, 120, 192, 208, 216, 280, 0, 0, 0},     /* 11 */
    {1201, 40, 128, 204, 216, 224, 288, 64, 84, 104}, /* 12 */
    {1300, 40, 128, 204, 216, 224, 288, 64, 84, 104}, /* 13 to 16 */
    {1700, 40, 128, 204, 216, 224, 288, 64, 84, 104}, /* 17 */
    {1800, 40, 128, 204, 216, 224, 292, 64, 84, 104}, /* 18 */
    {1905, 40, 136, 212, 224, 236, 308, 72, 96, 112}, /* 19 */
};

static const struct layout *find_layout(uint32_t number)
{
    for (size_t i = 0; i < sizeof(layouts) / sizeof(*layouts); i++)
        if (layouts[i].number == number && _Alignof(struct head) == 8)
            return &layouts[i];
    return NULL;
}

static uint32_t u32_at(const unsigned char *bytes, size_t at)
{
    uint32_t value;

    memcpy(&value, bytes + at, sizeof(value));
    return value;
}

/* In an unknown layout the checksum may be anywhere behind the head. */
static bool has_checksum(const unsigned char *bytes, const struct layout *l)
{
    const size_t last = l ? l->crc : PFS_PG_CONTROL_BYTES - sizeof(uint32_t);

    for (size_t at = l ? l->crc : sizeof(struct head) + sizeof(struct checkpoint); at <= last;
         at += sizeof(uint32_t))
        if (pfs_crc32c(0, bytes, at) == u32_at(bytes, at))
            return true;
    return false;
}

static bool is_size(uint32_t bytes, uint32_t least, uint32_t most)
{
    return bytes >= least && bytes <= most && (bytes & (bytes - 1)) == 0;
}

bool pfs_pg_wal_shape_is_valid(const struct pfs_pg_wal_shape *shape)
{
    return is_size(shape->segment_bytes, 1 << 20, 1 << 30) &&
           is_size(shape->page_bytes, 1 << 10, 1 << 16) && is_size(shape->align_bytes, 4, 8);
}

static bool decode_rest(const unsigned char *bytes, const struct layout *l,
                        struct pfs_pg_control *c)
{
    const bool has_senders = l->number >= 1201;
    struct recovery r;

    memcpy(&r, bytes + l->recovery, sizeof(r));
    c->min_recovery = r.min_recovery;
    c->min_recovery_timeline = r.min_recovery_timeline;
    c->wal_level = (enum pfs_pg_wal_level)r.wal_level;
    c->shape = (struct pfs_pg_wal_shape){.segment_bytes = u32_at(bytes, l->wal_page + 4u),
                                         .page_bytes = u32_at(bytes, l->wal_page),
                                         .align_bytes = u32_at(bytes, l->align)};
    c->block_bytes = u32_at(bytes, l->block);
    if (l->next_xid) {
        memcpy(&c->next_xid, bytes + l->next_xid, sizeof(c->next_xid));
        c->oldest_xid = u32_at(bytes, l->oldest_xid);
        memcpy(&c->checkpoint_s, bytes + l->checkpoint_time, sizeof(c->checkpoint_s));
    }
    c->limits[0] = (struct pfs_pg_limit){"max_connections", r.connections, 100};
    c->limits[1] =
        (struct pfs_pg_limit){"max_prepared_transactions", r.more_limits[has_senders], 0};
    c->limits[2] = (struct pfs_pg_limit){
        "max_locks_per_transaction", r.more_limits[has_senders + 1], l->number > 1800 ? 128 : 64};
    c->limits[3] = (struct pfs_pg_limit){"max_worker_processes", r.workers, 8};
    c->limits[4] = (struct pfs_pg_limit){"max_wal_senders", has_senders ? r.more_limits[0] : 0, 10};
    return r.wal_level <= PFS_PG_WAL_LOGICAL && is_size(c->block_bytes, 1 << 10, 1 << 15) &&
           pfs_pg_wal_shape_is_valid(&c->shape);
}

/* Later versions have kept these fields in front of a number that tests the format of doubles. */
static enum pfs_pg_wal_level guess_wal_level(const unsigned char *bytes)
{
    static const double test = 1234567.0;
    const size_t distance = sizeof(struct recovery) + 8;
    const unsigned char *at =
        memmem(bytes + distance, PFS_PG_CONTROL_BYTES - distance, &test, sizeof(test));
    struct recovery r = {0};

    if (at)
        memcpy(&r, at - distance, sizeof(r));
    return r.wal_level == PFS_PG_WAL_MINIMAL && r.connections > 0 && r.more_limits[0] == 0
               ? PFS_PG_WAL_MINIMAL /* which allows no WAL senders */
               : PFS_PG_WAL_REPLICA;
}

uint32_t pfs_pg_control_layout(const void *bytes)
{
    return u32_at(bytes, offsetof(struct head, layout));
}

int pfs_pg_control_decode(const void *bytes, size_t len_bytes, enum pfs_pg_control_part need,
                          struct pfs_pg_control *out)
{
    struct checkpoint checkpoint;
    const struct layout *l;
    struct pfs_pg_control c;
    struct head head;

    *out = (struct pfs_pg_control){0};
    if (len_bytes < PFS_PG_CONTROL_BYTES)
        return pfs_fail(PFS_ECORRUPT, "it has only %zu bytes", len_bytes);
    memcpy(&head, bytes, sizeof(head));
    l = find_layout(head.layout);
    if (!has_checksum(bytes, l) || head.layout > LAYOUT_MAX)
        return pfs_fail(PFS_ECORRUPT, "its checksum is wrong");
    if (!l && (need == PFS_PG_CONTROL_ALL || head.layout <= OLDEST))
        return pfs_fail(PFS_ENOTSUP, "its layout has version %u, and " KNOWN, head.layout);
    memcpy(&checkpoint, (const char *)bytes + (l ? l->checkpoint : sizeof(head)),
           sizeof(checkpoint));
    c = (struct pfs_pg_control){.system_id = head.system_id,
                                .layout = head.layout,
                                .state = (enum pfs_pg_state)head.state,
                                .written_s = head.time,
                                .checkpoint = head.checkpoint,
                                .redo = checkpoint.redo,
                                .timeline = checkpoint.timeline,
                                .full_page_writes = checkpoint.full_page_writes != 0,
                                .wal_level = guess_wal_level(bytes)};
    if (head.state > PFS_PG_IN_PRODUCTION || c.redo > c.checkpoint || c.timeline == 0 ||
        (l && !decode_rest(bytes, l, &c)))
        return pfs_fail(PFS_ECORRUPT, "it has impossible values for its version, %u", head.layout);
    *out = c;
    return 0;
}

/* A server rewrites the file in place, and a reader may see half of that, for as long as the server
 * is kept off the CPU. So a file that seems damaged is read again, with pauses. */
int pfs_pg_control_read(const char *data, enum pfs_pg_control_part need, struct pfs_pg_control *out)
{
    unsigned char bytes[PFS_PG_CONTROL_BYTES];
    FILE *f;
    int err = pfs_pg_file_open(data, "global/pg_control", &f);

    *out = (struct pfs_pg_control){0};
    if (err)
        return err;
    for (int pause_ms = 1;; pause_ms *= 2) {
        const ssize_t n = pread(fileno(f), bytes, sizeof(bytes), 0);

        err = n < 0 ? pfs_fail_errno(errno, "reading it")
                    : pfs_pg_control_decode(bytes, (size_t)n, need, out);
        if (err != PFS_ECORRUPT || pause_ms > PAUSE_MAX_MS)
            break;
        (void)poll(NULL, 0, pause_ms);
    }
    fclose(f);
    return err ? pfs_context(err, "%s/global/pg_control", data) : 0;
}

int pfs_pg_version_check(unsigned major, const struct pfs_pg_control *control)
{
    const bool has_layout = find_layout(control->layout) != NULL;

    if (has_layout && major <= NEWEST_MAJOR)
        return 0;
    return pfs_fail(PFS_ENOTSUP,
                    "this pagefs doesn't know the formats of Postgres %u (pg_control version %u). "
                    "Storage, branches and snapshots work, but points in time are approximate, "
                    "and %spoints at a transaction, `pg log` and `undo` don't work: upgrade pagefs",
                    major, control->layout, has_layout ? "" : "replicas, ");
}

uint32_t pfs_pg_control_timeline(const struct pfs_pg_control *control)
{
    return control->timeline > control->min_recovery_timeline ? control->timeline
                                                              : control->min_recovery_timeline;
}
