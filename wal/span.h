/* Finds record boundaries in raw journal bytes without decoding the records, for code that copies
 * journal from one disk to another. */
#ifndef PFS_WAL_SPAN_H
#define PFS_WAL_SPAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "wal/lsn.h"
#include "wal/record.h"
#include "wal/segment.h"

struct pfs_span {
    pfs_lsn begin, end; /* both are ends of records (or begin is the journal's beginning) */
    uint32_t data_len;  /* bytes of data; the rest up to `end` are zeros */
};

/* Find the longest run of whole records in `buf` that ends at or below `limit`. `buf` holds `len`
 * bytes of the journal from `begin`, a record boundary. out->data_len excludes trailing zeros. Set
 * `elided` if the bytes after `buf` are known to be zeros.
 *
 * A span never continues past the padding at the end of a segment. Only the header of a pad record
 * needs to be in `buf`, and padding that is too short for a header needn't be there at all. Only
 * record headers are checked: each must have its own LSN and a possible length.
 * Errors: PFS_ETORN no record ends in `buf`, because bytes are missing or aren't a record. */
int pfs_span_find(const struct pfs_segment_id *id, const void *buf, size_t len, bool elided,
                  pfs_lsn begin, pfs_lsn limit, struct pfs_span *out) PFS_MUST_USE;

/* Verify every record of [begin, end). Its first data_len bytes are in buf, the others are zeros.
 * `buf` needs space for PFS_RECORD_MAX further bytes, into which zeros are written as far as a
 * record extends past data_len. *len_out is the offset in `buf` after the last record; of a pad
 * record, only the header counts. `entries` holds PFS_RECORD_ENTRIES_MAX elements, and is used as a
 * work area. Errors: PFS_ECORRUPT. */
int pfs_span_verify(const struct pfs_segment_id *id, void *buf, uint32_t data_len, pfs_lsn begin,
                    pfs_lsn end, struct pfs_entry *entries, size_t *len_out) PFS_MUST_USE;

#endif
