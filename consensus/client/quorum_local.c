/* Recovers the local files of a replicated journal before this process is elected its writer.
 *
 * Commits don't sync these files, and the last records may have been superseded by another
 * writer's. But each record says what was committed when it was written. So all valid records below
 * the highest of these LSNs are committed. The rest is dropped, durably, so that it is never
 * mistaken for the continuation of records that are later written before it (rawlog.c). In a
 * *fresh* journal, which was never replicated, all valid records are kept. */
#include <assert.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/log.h"
#include "consensus/client/quorum_impl.h"
#include "wal/reader.h"

struct scan {
    pfs_lsn end;       /* end of the valid records */
    pfs_lsn committed; /* the highest LSN that they say is committed */
};

/* Read the valid records from `from` on, but none that ends behind limit. out->end is the end of
 * the last one. Errors: PFS_ECORRUPT the segment at out->end can't be read. */
static int scan_to(const struct pfs_acquire *how, pfs_lsn from, pfs_lsn limit, struct scan *out)
{
    struct pfs_entry *entries;
    struct pfs_reader *reader;
    struct pfs_record rec;
    int err = pfs_reader_create(how->io, how->dir, &how->id, from, 0, &reader);

    *out = (struct scan){.end = from};
    if (err)
        return err;
    while ((err = pfs_reader_next(reader, &rec, &entries)) == 0) {
        if (rec.lsn + rec.len > limit)
            break;
        out->end = rec.lsn + rec.len;
        out->committed = pfs_max64(out->committed, pfs_min64(rec.durable, rec.lsn));
    }
    if (err && pfs_reader_position(reader) <= limit) /* padding may follow the last record */
        out->end = pfs_reader_position(reader);
    pfs_reader_destroy(reader);
    return err == PFS_ETORN ? 0 : err;
}

/* Find the last end of a record at or below lsn. `first` is one, and all after it is valid. */
static int find_end_below(const struct pfs_acquire *how, pfs_lsn first, pfs_lsn lsn, pfs_lsn *out)
{
    struct scan scan;
    int err;

    *out = first;
    if (lsn <= first)
        return 0;
    err = scan_to(how, pfs_max64(first, pfs_segment_start(&how->id, lsn - 1)), lsn, &scan);
    *out = scan.end;
    return err;
}

/* Remove the unreadable segment at lsn and all later ones. Their journal is fetched again.
 * Opening the log syncs the directory, before anything is written. */
static int drop_segments(const struct pfs_acquire *how, pfs_lsn lsn)
{
    char name[PFS_SEGMENT_NAME];
    pfs_lsn *starts = NULL;
    unsigned n = 0;
    int err = pfs_segment_list(how->io, how->dir, &how->id, &starts, &n);

    for (unsigned i = 0; i < n && !err; i++) {
        if (starts[i] + pfs_segment_size(&how->id) <= lsn)
            continue;
        pfs_segment_name(name, how->dir, starts[i]);
        err = how->io->ops->unlink(how->io, name);
    }
    free(starts);
    return err;
}

/* Whether all segments are there, up to the one that how->from is in the middle of. */
static bool reaches_from(const struct pfs_acquire *how)
{
    struct pfs_file *file;

    for (pfs_lsn start = how->first; start < how->from; start += pfs_segment_size(&how->id)) {
        if (pfs_segment_open(how->io, how->dir, &how->id, start, PFS_IO_RDONLY, &file))
            return false;
        how->io->ops->close(file);
    }
    return pfs_segment_offset(&how->id, how->from) != 0;
}

/* A fresh journal lacks records below how->from, as it does if the layers have come from object
 * storage. Those above are nowhere else, so they stay, and the quorum's journal begins there. */
static int scan_above_layers(const struct pfs_acquire *how, pfs_lsn *first, pfs_lsn *have)
{
    struct scan scan;
    int err = scan_to(how, how->from, PFS_LSN_MAX, &scan);

    if (err == PFS_ENOENT && pfs_segment_offset(&how->id, how->from) == 0)
        err = 0; /* that segment is yet to be made */
    if (!err && scan.end < how->known)
        err = pfs_fail(PFS_ECORRUPT, "%s: the journal ends at LSN %s, but once reached %s",
                       how->dir, pfs_lsn_print(scan.end).s, pfs_lsn_print(how->known).s);
    *first = how->from;
    *have = scan.end;
    return err == PFS_ENOENT ? PFS_ECORRUPT : err;
}

/* A writer may have to send the records below how->from to a safekeeper. A follower has applied
 * them, and doesn't read them again. */
static int scan_log(const struct pfs_acquire *how, bool follows, pfs_lsn *first, pfs_lsn *have)
{
    struct scan scan;
    int err =
        scan_to(how, follows && reaches_from(how) ? how->from : how->first, PFS_LSN_MAX, &scan);

    if (err == PFS_ECORRUPT && !how->fresh) {
        pfs_log_warn("quorum", "%s; fetching the journal from the safekeepers", pfs_err_message());
        err = drop_segments(how, pfs_segment_start(&how->id, scan.end));
        /* The records before the damage in the same segment are gone, too. */
        scan.end = pfs_max64(how->first, pfs_segment_start(&how->id, scan.end));
    }
    if (err)
        return err;
    if (scan.end < how->from && how->fresh)
        return scan_above_layers(how, first, have);
    scan.committed = pfs_max64(scan.committed, how->known);
    *first = scan.end < how->from ? how->from : how->first;
    if (scan.end <= how->from)
        *have = how->from;
    else if (how->fresh || scan.committed >= scan.end)
        *have = scan.end;
    else
        err = find_end_below(how, how->from, scan.committed, have);
    return err;
}

/* Where to start looking for the log's end: not where a segment begins that doesn't exist yet. */
static pfs_lsn scan_start(const struct pfs_acquire *how, pfs_lsn first, pfs_lsn have)
{
    if (have == first || pfs_segment_offset(&how->id, have) != 0)
        return have;
    return pfs_max64(have > how->from ? how->from : first, pfs_segment_start(&how->id, have - 1));
}

bool pfs_quorum_local_has(const struct pfs_acquire *how, pfs_lsn lsn, pfs_lsn *have_out)
{
    pfs_lsn first;

    return scan_log(how, true, &first, have_out) == 0 && *have_out >= lsn && first == how->first &&
           (*have_out > how->from || reaches_from(how));
}

int pfs_quorum_local_open(const struct pfs_acquire *how, bool keep, struct pfs_rawlog **out,
                          pfs_lsn *first_out, pfs_lsn *have_out)
{
    int err = scan_log(how, keep, first_out, have_out);

    assert(how->first <= how->from && pfs_segment_offset(&how->id, how->first) == 0);
    if (!err)
        err = pfs_rawlog_open(how->io, how->dir, &how->id, *first_out,
                              scan_start(how, *first_out, *have_out), out);
    if (err)
        return err;
    if (pfs_rawlog_end(*out) == 0)
        err = pfs_rawlog_reset(*out, *first_out);
    else if (pfs_rawlog_end(*out) < *have_out)
        err = pfs_fail(PFS_EIO, "%s: the journal changed while it was being read", how->dir);
    else if (pfs_rawlog_end(*out) > *have_out && !keep)
        err = pfs_rawlog_truncate(*out, *have_out);
    if (err)
        pfs_rawlog_close(*out);
    return err;
}
