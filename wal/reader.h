/* Reading a journal record by record: recovery, `pagefs journal dump`, `pagefs check`. */
#ifndef PFS_WAL_READER_H
#define PFS_WAL_READER_H

#include "base/err.h"
#include "base/io.h"
#include "wal/record.h"
#include "wal/segment.h"

struct pfs_reader;

/* Start at lsn, the start of a record or a segment. prev is the checksum of the record before it, 0
 * if unknown. Errors: PFS_ENOENT the segment doesn't exist; PFS_ECORRUPT, PFS_EVERSION, PFS_EIO. */
int pfs_reader_create(struct pfs_io *io, const char *dir, const struct pfs_segment_id *id,
                      pfs_lsn lsn, uint64_t prev, struct pfs_reader **out) PFS_MUST_USE;
void pfs_reader_destroy(struct pfs_reader *reader);

/* Tell the reader the checksum of the valid record that ends at `lsn`. The reader treats a
 * different record there as left over from an earlier run, and thus as the end of the journal. */
void pfs_reader_expect(struct pfs_reader *reader, pfs_lsn lsn, uint64_t checksum);

/* Make the reader stop at `lsn`, and ignore any records after it. */
void pfs_reader_limit(struct pfs_reader *reader, pfs_lsn lsn);

/* Read the next record; pads are skipped. *entries_out (rec->n_entries of them) and the data they
 * point to are borrowed until the next call. Errors: PFS_ETORN no valid record follows the last one
 * (the message says where and why); PFS_ECORRUPT, PFS_EVERSION (a segment's header), PFS_EIO. */
int pfs_reader_next(struct pfs_reader *reader, struct pfs_record *rec,
                    struct pfs_entry **entries_out) PFS_MUST_USE;

/* The LSN at which the next record begins; the checksum of the last record read. */
pfs_lsn pfs_reader_position(const struct pfs_reader *reader);
uint64_t pfs_reader_prev(const struct pfs_reader *reader);

/* Find the checksum of the record that ends at `end`, from which the journal is to continue. `from`
 * (<= end) is the end of a record with checksum from_prev (0: none, or unknown), and everything
 * between must exist. Reads only the segment of `end`. Errors: PFS_ECORRUPT no record ends
 * there. */
int pfs_reader_find_prev(struct pfs_io *io, const char *dir, const struct pfs_segment_id *id,
                         pfs_lsn from, uint64_t from_prev, pfs_lsn end,
                         uint64_t *prev_out) PFS_MUST_USE;

/* After PFS_ETORN: tell the torn tail of a crash from damage to durable data, by searching what
 * follows for a record that proves the damage. Returns 0 for a torn tail, or PFS_ECORRUPT with file
 * and offset of the damage in the message. */
int pfs_reader_check_tail(struct pfs_reader *reader) PFS_MUST_USE;

#endif
