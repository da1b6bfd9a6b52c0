/* What CopyData carries after START_REPLICATION: see "Streaming Replication Protocol" in Postgres'
 * manual. LSNs and times are u64.
 *
 *     offset   XLogData            primary keepalive    standby status update
 *     0        'w'                 'k'                  'r'
 *     1        the data's LSN      the end of the WAL   the LSN that is written
 *     9        the end of the WAL  the time             the LSN that is flushed
 *     17       the time            u8: reply now        the LSN that is applied
 *     25       the data                                 the time
 *     33                                                u8: reply now */
#ifndef PFS_PG_WIRE_WAL_STREAM_H
#define PFS_PG_WIRE_WAL_STREAM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PFS_WAL_STREAM_STATUS_BYTES 34

struct pfs_pg_wal_message {
    uint64_t lsn; /* of the data; without data, how far the server has sent */
    char *data;   /* points into the message; NULL in a keepalive */
    size_t len_bytes;
};

/* Decode XLogData or a keepalive. False: it is too short for either. */
bool pfs_wal_stream_decode(char *bytes, size_t len, struct pfs_pg_wal_message *out);
/* Build a status update that confirms everything up to lsn, and asks for a reply. */
void pfs_wal_stream_build_status(char out[PFS_WAL_STREAM_STATUS_BYTES], uint64_t lsn);
/* If the message is a standby status update, clear its flushed and applied LSNs. No commit waits
 * for a standby that reports only its written LSN, but a server that shuts down still learns that
 * all WAL has arrived. */
void pfs_wal_stream_confirm_nothing(unsigned char *bytes, size_t len);

#endif
