#include "fs/postgres/wal/pg_xact_record.h"

#include <string.h>

#define KIND_MASK      0x70
#define HAS_FLAGS      0x80
#define FORCED         (UINT32_C(1) << 31)
#define US_UNTIL_2000  INT64_C(946684800000000)
#define LAYOUT_LONG_ID 1800 /* from here on, statistics have ids of 64 bits */

enum { COMMIT = 0x00, ABORT = 0x20, COMMIT_PREPARED = 0x30, ABORT_PREPARED = 0x40 };
enum {
    DATABASE = 1 << 0,
    SUBXIDS = 1 << 1,
    RELATIONS = 1 << 2,
    INVALIDATIONS = 1 << 3,
    PREPARED = 1 << 4,
    ORIGIN = 1 << 5,
    STATISTICS = 1 << 8,
};

struct cursor {
    const unsigned char *at; /* NULL: the data has ended too soon */
    size_t left_bytes;
};

/* Copy the next bytes to out, unless that is NULL. */
static void take(struct cursor *c, void *out, uint64_t len_bytes)
{
    if (!c->at || len_bytes > c->left_bytes) {
        c->at = NULL;
        return;
    }
    if (out)
        memcpy(out, c->at, len_bytes);
    c->at += len_bytes;
    c->left_bytes -= len_bytes;
}

/* Returns the count. */
static uint32_t skip_list(struct cursor *c, size_t each_bytes)
{
    uint32_t n = 0;

    take(c, &n, sizeof(n));
    take(c, NULL, (uint64_t)n * each_bytes);
    return n;
}

bool pfs_pg_xact_is_end(const struct pfs_pg_record *record)
{
    const unsigned kind = record->type & KIND_MASK;

    return record->type >> 8 == PFS_PG_TRANSACTIONS &&
           (kind == COMMIT || kind == ABORT || kind == COMMIT_PREPARED || kind == ABORT_PREPARED);
}

int pfs_pg_xact_decode(const struct pfs_pg_record *record, uint32_t layout, struct pfs_pg_xact *out)
{
    const unsigned kind = record->type & KIND_MASK;
    struct cursor c = {record->data, record->data_bytes};
    uint64_t time_us = 0;
    uint32_t flags = 0;

    *out = (struct pfs_pg_xact){.commits = kind == COMMIT || kind == COMMIT_PREPARED,
                                .xid = record->xid};
    take(&c, &time_us, sizeof(time_us));
    out->time_ns = (time_us + US_UNTIL_2000) * 1000;
    if (record->type & HAS_FLAGS)
        take(&c, &flags, sizeof(flags));
    out->is_forced = flags & FORCED;
    if (flags & DATABASE) {
        take(&c, &out->database, sizeof(out->database));
        take(&c, NULL, sizeof(uint32_t));
    }
    if (flags & SUBXIDS) {
        out->n_subxids = skip_list(&c, sizeof(uint32_t));
        out->subxids = c.at ? c.at - (size_t)out->n_subxids * sizeof(uint32_t) : NULL;
    }
    if (flags & RELATIONS) {
        out->n_dropped = skip_list(&c, 12);
        out->dropped = c.at ? c.at - (size_t)out->n_dropped * 12 : NULL;
    }
    if (flags & PREPARED) {
        if (flags & STATISTICS)
            (void)skip_list(&c, layout >= LAYOUT_LONG_ID ? 16 : 12);
        if (flags & INVALIDATIONS)
            (void)skip_list(&c, 16);
        take(&c, &out->xid, sizeof(out->xid));
    }
    if (c.at && (flags & ORIGIN) && c.left_bytes >= 2 * sizeof(time_us)) {
        memcpy(&out->origin_lsn, c.at + c.left_bytes - 2 * sizeof(time_us), sizeof(pfs_lsn));
        memcpy(&time_us, c.at + c.left_bytes - sizeof(time_us), sizeof(time_us));
        out->origin_ns = time_us ? (time_us + US_UNTIL_2000) * 1000 : 0;
    }
    if (c.at)
        return 0;
    return pfs_fail(PFS_ECORRUPT, "the record of a transaction at %s has an unknown format",
                    pfs_lsn_print(record->lsn).s);
}

bool pfs_pg_xact_has(const struct pfs_pg_xact *xact, uint32_t xid)
{
    for (size_t i = 0; i < xact->n_subxids; i++)
        if (pfs_pg_xact_subxid(xact, i) == xid)
            return true;
    return xact->xid == xid;
}

uint32_t pfs_pg_xact_subxid(const struct pfs_pg_xact *xact, size_t i)
{
    uint32_t xid;

    memcpy(&xid, xact->subxids + i * sizeof(xid), sizeof(xid));
    return xid;
}

uint64_t pfs_pg_xid_with_epoch(uint64_t xid, uint64_t next_xid)
{
    const int64_t near = (int64_t)next_xid + (int32_t)((uint32_t)xid - (uint32_t)next_xid);

    return xid >> 32 || near < 0 ? xid : (uint64_t)near;
}
