#include "fs/postgres/redo/wal_writer.h"

#include <assert.h>

#include "base/bytes.h"
#include "fs/postgres/crc32c.h"
#include "fs/postgres/redo/record_kinds.h"

#define MARGIN_BYTES 128 /* more than a page header, a switch and the shortest filler */

static const unsigned char zeros[PFS_REDO_PAGE];

size_t pfs_wal_header_bytes(pfs_lsn lsn, uint32_t segment_bytes)
{
    if (lsn % PFS_REDO_PAGE)
        return 0;
    return lsn % segment_bytes ? sizeof(struct pfs_pg_page_header)
                               : sizeof(struct pfs_pg_segment_header);
}

pfs_lsn pfs_wal_record_end(pfs_lsn lsn, uint32_t len_bytes, uint32_t segment_bytes)
{
    for (size_t left = len_bytes, n; left > 0; left -= n) {
        lsn += pfs_wal_header_bytes(lsn, segment_bytes);
        n = pfs_min64(left, PFS_REDO_PAGE - lsn % PFS_REDO_PAGE);
        lsn += n;
    }
    return pfs_round_up(lsn, 8);
}

/* Write the page header, if one is due. rest_bytes: of the record that continues there. */
static void begin_page(struct pfs_wal_writer *w, size_t rest_bytes)
{
    const size_t len = pfs_wal_header_bytes(w->at, w->model.segment_bytes);

    if (len == 0)
        return;
    w->model.page.flags = (rest_bytes ? PFS_PG_PAGE_CONTINUES : 0) |
                          (len == sizeof(w->model) ? PFS_PG_PAGE_IS_FIRST : 0);
    w->model.page.lsn = w->at;
    w->model.page.rest_bytes = (uint32_t)rest_bytes;
    memset(w->page, 0, sizeof(w->page));
    memcpy(w->page, &w->model, len);
    w->at += len;
}

/* Append a part of a record, which later_bytes follow. NULL stands for zeros. */
static int put(struct pfs_wal_writer *w, const unsigned char *bytes, size_t len, size_t later_bytes)
{
    int err = 0;

    for (size_t done = 0, n; done < len && !err; done += n) {
        begin_page(w, len - done + later_bytes);
        n = pfs_min64(len - done, PFS_REDO_PAGE - w->at % PFS_REDO_PAGE);
        if (bytes)
            memcpy(w->page + w->at % PFS_REDO_PAGE, bytes + done, n);
        w->at += n;
        if (w->at % PFS_REDO_PAGE == 0)
            err = w->emit(w->ctx, w->at - PFS_REDO_PAGE, w->page);
    }
    return err;
}

/* Append a record of which the first given_bytes are given, and the rest are zeros. */
static int add_padded(struct pfs_wal_writer *w, const unsigned char *record, size_t given_bytes)
{
    const size_t body_bytes = given_bytes - PFS_RECORD_HEAD;
    const size_t zero_bytes = pfs_get32(record) - given_bytes;
    uint32_t crc = pfs_crc32c(0, record + PFS_RECORD_HEAD, body_bytes);
    unsigned char head[PFS_RECORD_HEAD];
    int err;

    for (size_t done = 0; done < zero_bytes; done += sizeof(zeros))
        crc = pfs_crc32c(crc, zeros, pfs_min64(zero_bytes - done, sizeof(zeros)));
    memcpy(head, record, sizeof(head));
    pfs_put64(head + PFS_RECORD_PREVIOUS_AT, w->previous);
    pfs_put32(head + PFS_RECORD_CRC_AT, pfs_crc32c(crc, head, PFS_RECORD_CRC_AT));
    begin_page(w, 0);
    w->previous = w->at;
    err = put(w, head, sizeof(head), body_bytes + zero_bytes);
    if (!err)
        err = put(w, record + PFS_RECORD_HEAD, body_bytes, zero_bytes);
    if (!err)
        err = put(w, NULL, zero_bytes, 0);
    return err ? err : put(w, NULL, pfs_round_up(w->at, 8) - w->at, 0);
}

int pfs_wal_writer_add(struct pfs_wal_writer *w, const unsigned char *record)
{
    return add_padded(w, record, pfs_get32(record));
}

int pfs_wal_writer_add_data(struct pfs_wal_writer *w, unsigned type, const void *data,
                            uint8_t len_bytes)
{
    unsigned char record[PFS_RECORD_HEAD + 2 + UINT8_MAX] = {[PFS_RECORD_HEAD] = PFS_TAG_SHORT_DATA,
                                                             len_bytes};

    pfs_put32(record, PFS_RECORD_HEAD + (len_bytes ? 2u + len_bytes : 0));
    pfs_put16(record + PFS_RECORD_TYPE_AT, (uint16_t)type);
    memcpy(record + PFS_RECORD_HEAD + 2, data, len_bytes);
    return pfs_wal_writer_add(w, record);
}

int pfs_wal_writer_add_filler(struct pfs_wal_writer *w, uint32_t len_bytes, uint32_t xid)
{
    unsigned char record[PFS_RECORD_HEAD + 5] = {[PFS_RECORD_HEAD] = PFS_TAG_LONG_DATA};

    assert(len_bytes == PFS_RECORD_HEAD || len_bytes >= sizeof(record));
    pfs_put32(record, len_bytes);
    pfs_put32(record + PFS_RECORD_XID_AT, xid);
    pfs_put16(record + PFS_RECORD_TYPE_AT, XLOG_NOOP);
    pfs_put32(record + PFS_RECORD_HEAD + 1, len_bytes - (uint32_t)sizeof(record));
    return add_padded(w, record, pfs_min64(len_bytes, sizeof(record)));
}

int pfs_wal_writer_flush(struct pfs_wal_writer *w)
{
    const size_t used = w->at % PFS_REDO_PAGE;

    return used ? w->emit(w->ctx, w->at - used, w->page) : 0;
}

int pfs_wal_writer_skip_to(struct pfs_wal_writer *w, pfs_lsn lsn, uint32_t xid)
{
    const uint32_t segment_bytes = w->model.segment_bytes;
    uint64_t gap_bytes;
    int err;

    assert(lsn >= w->at);
    while ((w->at + MARGIN_BYTES) / segment_bytes < (lsn - MARGIN_BYTES) / segment_bytes) {
        if ((err = pfs_wal_writer_add_data(w, XLOG_SWITCH, zeros, 0)) ||
            (err = pfs_wal_writer_flush(w)))
            return err;
        w->at = pfs_round_up(w->at, segment_bytes);
    }
    gap_bytes = lsn - w->at;
    for (pfs_lsn page = pfs_round_up(w->at, PFS_REDO_PAGE); page < lsn; page += PFS_REDO_PAGE)
        gap_bytes -= pfs_wal_header_bytes(page, segment_bytes);
    return gap_bytes ? pfs_wal_writer_add_filler(w, (uint32_t)gap_bytes, xid) : 0;
}
