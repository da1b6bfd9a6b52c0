/* Reads a volume's layers and journal from the local directories of pageservers and mounts, for a
 * recovery.
 *
 * A directory is used only if its catalog names the same incarnation. Its layers then have only
 * committed records of the same journals. Its journal may end in records that were never committed,
 * so it is used only where the safekeepers have none. */
#include <errno.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>

#include "base/path.h"
#include "fs/layout/home.h"
#include "fs/repair/recover_impl.h"
#include "wal/reader.h"

static struct pfs_path journal_dir(uint32_t branch)
{
    return pfs_path("branches/%u/journal", (unsigned)branch);
}

/* Errors: PFS_ESTALE it belongs to other journals; those of reading its catalog. */
static int take_catalog(struct recovery *r, struct pfs_volume_dir *disk)
{
    struct pfs_catalog c;
    int err = pfs_volume_dir_catalog(disk, &c);

    if (err)
        return err;
    if (c.safekeepers.n == 0 || c.incarnation != r->catalog.incarnation)
        err = pfs_fail(PFS_ESTALE, "a recovery or a copy lies between it and this state");
    if (err || c.generation <= r->catalog.generation) {
        pfs_catalog_release(&c);
        return err;
    }
    pfs_catalog_release(&r->catalog);
    r->catalog = c;
    return 0;
}

/* No lock is taken, since a served mount's directory lasts only as long as the mount. All that is
 * read is verified. Sets *found if it is a directory of this volume. */
static int open_disk(struct recovery *r, const char *path, bool *found)
{
    struct pfs_volume_dir *disk;
    int err = pfs_volume_dir_open(path, PFS_VOLUME_PEEK, 0, &disk);

    if (!err) {
        if (memcmp(pfs_volume_dir_info(disk)->uuid, r->volume.uuid, 16) != 0)
            err = PFS_ENOENT;
        else if (r->n_disks == PFS_RECOVER_DISKS_MAX)
            err = pfs_fail(PFS_EINVAL, "%s: too many local directories are given", path);
        else if (r->salvage)
            err = take_catalog(r, disk);
        if (err)
            pfs_volume_dir_close(disk);
        else
            r->disks[r->n_disks++] = disk;
    }
    *found |= err != PFS_ENOENT;
    if (err != PFS_ESTALE && err != PFS_ECORRUPT)
        return err == PFS_ENOENT ? 0 : err;
    pfs_rec_copy(r, pfs_path("%s isn't used: %s", path, pfs_err_message()).s);
    return 0;
}

static int is_unreadable(const char *path, int errnum)
{
    return errnum != ENOENT && errnum != ENOTDIR && errnum != EACCES &&
           pfs_fail_errno(errnum, "%s", path);
}

/* Errors: a directory can't be listed, so a copy in it might be missed. */
static int add_matches(const char *pattern, int flags, glob_t *found)
{
    const int result = glob(pattern, flags, is_unreadable, found);

    if (result == GLOB_NOSPACE)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return result == GLOB_ABORTED ? PFS_EIO : 0;
}

/* A pageserver has a directory for each volume below its own, and a served mount one beside it. */
static int open_all_at(struct recovery *r, const char *path)
{
    glob_t others = {0};
    bool found = false;
    int err = open_disk(r, path, &found);

    if (!err)
        err = add_matches(pfs_path("%s/%s*", path, r->volume.uuid_text).s, 0, &others);
    if (!err)
        err = add_matches(pfs_path("%s.ro-*", path).s, GLOB_APPEND, &others);
    for (size_t i = 0; i < others.gl_pathc && !err; i++)
        err = open_disk(r, others.gl_pathv[i], &found);
    globfree(&others);
    if (!found && r->salvage)
        pfs_rec_copy(r, pfs_path("%s has nothing of this volume", path).s);
    return err;
}

int pfs_rec_open_disks(struct recovery *r)
{
    int err = 0;

    for (const char *const *path = r->how->disks; path && *path && !err; path++)
        err = open_all_at(r, pfs_home_real_name(*path).s);
    return err;
}

void pfs_rec_close_disks(struct recovery *r)
{
    while (r->n_disks > 0)
        pfs_volume_dir_close(r->disks[--r->n_disks]);
}

int pfs_rec_disk_manifest(struct pfs_volume_dir *disk, uint32_t branch, struct pfs_manifest *out)
{
    return pfs_manifest_read(pfs_volume_dir_io(disk), pfs_path("branches/%u", (unsigned)branch).s,
                             out);
}

/* Whatever can't be read ends the journal: another copy may have the rest. */
static pfs_lsn journal_end(struct pfs_volume_dir *disk, const struct pfs_segment_id *id,
                           pfs_lsn from, uint64_t prev, pfs_lsn limit)
{
    const struct pfs_path dir = journal_dir(id->branch);
    struct pfs_entry *entries;
    struct pfs_reader *reader;
    struct pfs_record rec;
    pfs_lsn end;

    if (pfs_reader_create(pfs_volume_dir_io(disk), dir.s, id, from, prev, &reader))
        return from;
    while (pfs_reader_position(reader) < limit && pfs_reader_next(reader, &rec, &entries) == 0)
        continue;
    end = pfs_reader_position(reader);
    pfs_reader_destroy(reader);
    return end;
}

struct pfs_volume_dir *pfs_rec_disk_after(const struct recovery *r, const struct pfs_segment_id *id,
                                          const struct rec_way *way, pfs_lsn limit, pfs_lsn *end)
{
    const pfs_lsn from = pfs_root_branch_end(&way->ref);
    struct pfs_volume_dir *best = NULL;

    *end = from;
    for (unsigned i = 0; i < r->n_disks; i++) {
        const pfs_lsn reach = journal_end(r->disks[i], id, from, way->tail, limit);

        if (reach > *end) {
            *end = reach;
            best = r->disks[i];
        }
    }
    return best;
}

static struct pfs_path describe_layers(struct pfs_volume_dir *disk, uint32_t branch)
{
    struct pfs_path text = {"no layers"};
    struct pfs_manifest m;

    if (pfs_rec_disk_manifest(disk, branch, &m))
        return text;
    if (m.n_runs > 0)
        text = pfs_path("a list of layers up to LSN %s", pfs_lsn_print(m.flushed).s);
    pfs_manifest_release(&m);
    return text;
}

static struct pfs_path describe_journal(struct pfs_volume_dir *disk,
                                        const struct pfs_segment_id *id)
{
    struct pfs_path text = {"no journal"};
    pfs_lsn *starts;
    unsigned n;

    if (pfs_segment_list(pfs_volume_dir_io(disk), journal_dir(id->branch).s, id, &starts, &n))
        return text;
    if (n > 0)
        text = pfs_path("journal from the segment at LSN %s on", pfs_lsn_print(starts[0]).s);
    free(starts);
    return text;
}

void pfs_rec_report_disks(const struct recovery *r, const struct pfs_segment_id *id,
                          const struct pfs_branch_ref *ref)
{
    for (unsigned i = 0; i < r->n_disks; i++)
        pfs_rec_copy(r, pfs_path("branch %s: %s has %s, and %s", pfs_rec_name(ref),
                                 pfs_volume_dir_path(r->disks[i]),
                                 describe_layers(r->disks[i], ref->id).s,
                                 describe_journal(r->disks[i], id).s)
                            .s);
}
