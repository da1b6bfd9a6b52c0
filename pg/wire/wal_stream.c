#include "pg/wire/wal_stream.h"

#include <endian.h>
#include <string.h>

enum { XLOG_DATA = 'w', STANDBY_STATUS_UPDATE = 'r' };
enum { LSN_AT = 1, FLUSHED_AT = 9, KEEPALIVE_BYTES = 18, DATA_AT = 25, REPLY_NOW_AT = 33 };

bool pfs_wal_stream_decode(char *bytes, size_t len, struct pfs_pg_wal_message *out)
{
    uint64_t lsn;

    if (len < KEEPALIVE_BYTES)
        return false;
    memcpy(&lsn, bytes + LSN_AT, sizeof(lsn));
    *out = (struct pfs_pg_wal_message){.lsn = be64toh(lsn)};
    if (bytes[0] == XLOG_DATA && len >= DATA_AT) {
        out->data = bytes + DATA_AT;
        out->len_bytes = len - DATA_AT;
    }
    return true;
}

void pfs_wal_stream_build_status(char out[PFS_WAL_STREAM_STATUS_BYTES], uint64_t lsn)
{
    const uint64_t positions[] = {htobe64(lsn), htobe64(lsn), htobe64(lsn)};

    memset(out, 0, PFS_WAL_STREAM_STATUS_BYTES);
    out[0] = STANDBY_STATUS_UPDATE;
    memcpy(out + LSN_AT, positions, sizeof(positions));
    out[REPLY_NOW_AT] = 1;
}

void pfs_wal_stream_confirm_nothing(unsigned char *bytes, size_t len)
{
    if (len >= PFS_WAL_STREAM_STATUS_BYTES && bytes[0] == STANDBY_STATUS_UPDATE)
        memset(bytes + FLUSHED_AT, 0, 2 * sizeof(uint64_t));
}
