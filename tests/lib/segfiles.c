#include "tests/lib/segfiles.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "wal/reader.h"

int segfiles_open(const struct pfs_acquire *how, pfs_lsn start, struct pfs_file **out)
{
    unsigned char header[PFS_SEGMENT_HEADER];
    struct iovec iov = {.iov_base = header, .iov_len = sizeof(header)};
    char name[PFS_SEGMENT_NAME];
    int err = pfs_segment_open(how->io, how->dir, &how->id, start, PFS_IO_RDWR, out);

    if (err != PFS_ENOENT)
        return err;
    pfs_segment_name(name, how->dir, start);
    err = how->io->ops->open(how->io, name, PFS_IO_RDWR | PFS_IO_CREATE, out);
    if (err)
        return err;
    pfs_segment_encode_header(header, &how->id, start);
    err = how->io->ops->allocate(*out, PFS_SEGMENT_HEADER + pfs_segment_size(&how->id));
    if (!err)
        err = how->io->ops->pwritev(*out, &iov, 1, 0);
    if (err)
        how->io->ops->close(*out);
    return err;
}

int segfiles_move(const struct pfs_acquire *how, pfs_lsn from, pfs_lsn to, unsigned char *bytes,
                  bool write)
{
    int err = 0;

    while (from < to && !err) {
        const uint64_t off = pfs_segment_offset(&how->id, from);
        const size_t len = (size_t)pfs_min64(to - from, pfs_segment_size(&how->id) - off);
        struct iovec iov = {.iov_base = bytes, .iov_len = len};
        struct pfs_file *file;

        err = segfiles_open(how, from - off, &file);
        if (err)
            return err;
        err = write ? file->ops->pwritev(file, &iov, 1, PFS_SEGMENT_HEADER + off)
                    : file->ops->pread(file, bytes, len, PFS_SEGMENT_HEADER + off);
        file->ops->close(file);
        from += len;
        bytes += len;
    }
    return err;
}

int segfiles_wipe(const struct pfs_acquire *how, pfs_lsn lsn)
{
    const uint64_t size = pfs_segment_size(&how->id);
    unsigned char *zeros = calloc(1, (size_t)size);
    char name[PFS_SEGMENT_NAME];
    pfs_lsn *starts = NULL;
    unsigned n = 0;
    int err = zeros ? pfs_segment_list(how->io, how->dir, &how->id, &starts, &n) : PFS_ENOMEM;

    for (unsigned i = 0; i < n && !err; i++) {
        pfs_segment_name(name, how->dir, starts[i]);
        if (starts[i] >= lsn && starts[i] != how->first)
            err = how->io->ops->unlink(how->io, name);
        else if (starts[i] + size > lsn)
            err = segfiles_move(how, pfs_max64(lsn, starts[i]), starts[i] + size, zeros, true);
    }
    free(starts);
    free(zeros);
    return err;
}

int segfiles_end(const struct pfs_acquire *how, pfs_lsn *end)
{
    struct pfs_entry *entries;
    struct pfs_reader *reader;
    struct pfs_record rec;
    int err = pfs_reader_create(how->io, how->dir, &how->id, how->from, 0, &reader);

    if (err)
        return err;
    while ((err = pfs_reader_next(reader, &rec, &entries)) == 0)
        continue;
    *end = pfs_reader_position(reader);
    pfs_reader_destroy(reader);
    return err == PFS_ETORN ? 0 : err;
}
