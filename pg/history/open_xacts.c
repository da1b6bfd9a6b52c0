/* Finds open transactions. Asking the server about each transaction would take minutes in an old
 * cluster. So it is only asked about those that have no outcome in the files of pg_xact, which may
 * lag behind it. */
#include "pg/history/open_xacts.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "pg/cluster/owner.h"

#define XIDS_PER_BYTE 4
#define SEGMENT_PAGES 32
#define LOW_BITS      0x55 /* of each transaction's two; exactly one is set once it has ended */

static const char range_query[] =
    "select next - age(datfrozenxid), next, current_setting('block_size') "
    "from pg_database, txid_snapshot_xmax(txid_current_snapshot()) next "
    "where datname = current_database()";

/* Add those of a segment that lie in `range`. Recovery has written each page at least once. */
static int scan_segment(const struct pfs_pg_side *side, uint64_t first, uint64_t segment_xids,
                        struct pfs_xid_run range, struct pfs_xid_set *out)
{
    const struct pfs_path name = pfs_path("pg_xact/%04X", (uint32_t)first / (uint32_t)segment_xids);
    FILE *f;
    int byte, err = pfs_pg_read_as_owner(side->cluster.data, name.s, &f);

    if (err)
        return err == PFS_ENOENT ? 0 : err;
    for (uint64_t at = first; !err && (byte = getc_unlocked(f)) >= 0; at += XIDS_PER_BYTE) {
        unsigned undecided = ~(unsigned)(byte ^ byte >> 1) & LOW_BITS;

        for (uint64_t xid = at; undecided && !err; xid++, undecided >>= 2)
            if (undecided & 1 && xid >= range.first && xid <= range.last)
                err = pfs_xid_set_add(out, xid, xid);
    }
    if (!err && ferror(f))
        err = pfs_fail(PFS_EIO, "can't read %s of a temporary server", name.s);
    fclose(f);
    return err;
}

int pfs_pg_open_xacts(const struct pfs_pg_side *side, struct pfs_xid_set *out)
{
    struct pfs_xid_set undecided = {0};
    int err = pfs_pg_sql_run(side->sql, range_query, 0, NULL);

    if (err)
        return err;
    const struct pfs_xid_run range = {strtoull(pfs_pg_sql_value(side->sql, 0, 0), NULL, 10),
                                      strtoull(pfs_pg_sql_value(side->sql, 0, 1), NULL, 10) - 1};
    const uint64_t page_bytes = pfs_max64(1, strtoull(pfs_pg_sql_value(side->sql, 0, 2), NULL, 10));
    const uint64_t step = SEGMENT_PAGES * page_bytes * XIDS_PER_BYTE;

    for (uint64_t first = range.first / step * step; first <= range.last && !err; first += step)
        err = scan_segment(side, first, step, range, &undecided);
    pfs_xid_set_sort(&undecided);
    if (!err)
        err = pfs_pg_xacts_where(side, &undecided, "txid_status(x) <> 'committed'", out);
    pfs_xid_set_release(&undecided);
    return err;
}

int pfs_pg_xacts_where(const struct pfs_pg_side *side, const struct pfs_xid_set *xids,
                       const char *condition, struct pfs_xid_set *out)
{
    const struct pfs_path query = pfs_path("select x from jsonb_array_elements($1) r, "
                                           "generate_series((r->>0)::int8, (r->>1)::int8) x "
                                           "where %s",
                                           condition);
    json_t *runs = pfs_xid_set_json(xids);
    char *text = json_dumps(runs, JSON_COMPACT);
    int err = text ? pfs_pg_sql_run(side->sql, query.s, 1, PFS_ARGS(text))
                   : pfs_fail(PFS_ENOMEM, "out of memory");

    for (int i = 0; !err && i < pfs_pg_sql_rows(side->sql); i++) {
        const uint64_t xid = strtoull(pfs_pg_sql_value(side->sql, i, 0), NULL, 10);

        err = pfs_xid_set_add(out, xid, xid);
    }
    pfs_xid_set_sort(out);
    json_decref(runs);
    free(text);
    return err;
}
