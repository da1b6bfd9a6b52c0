/* Records, on the safekeeper's disk, the sequence number of each volume's newest *root*: the object
 * that lists the volume's current objects in object storage. The number reveals when a copy that is
 * used under the volume's own name is out of date (docs/design/object-storage.md).
 *
 * The file has the number and its checksum, 8 bytes each, and is overwritten in place. A volume may
 * get a new root each second, so the file is synced only before journal is dropped. Until then,
 * losing the number in a power cut is harmless, because the journal here still has everything that
 * an older root lacks. Errors never prevent the dropping of journal, which may be what frees the
 * disk; the other safekeepers know the number, too. */
#include <stdlib.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/log.h"
#include "base/path.h"
#include "consensus/safekeeper/safekeeper_impl.h"

#define FILE_BYTES 16

static struct pfs_path file_of(const struct sk_volume *v)
{
    return pfs_path("volumes/%s/root", v->text);
}

void sk_root_load(struct pfs_safekeeper *sk, struct sk_volume *v)
{
    void *data;
    size_t len;
    int err = pfs_io_read_file(sk->io, file_of(v).s, FILE_BYTES, &data, &len);

    if (!err) {
        if (len == FILE_BYTES && pfs_checksum(data, 8) == pfs_get64((unsigned char *)data + 8))
            v->root = pfs_get64(data);
        else
            err = pfs_fail(PFS_ECORRUPT, "%s is damaged", file_of(v).s);
        free(data);
    }
    if (err && err != PFS_ENOENT)
        pfs_log_warn("safekeeper", "the newest root is unknown until its owner reports one: %s",
                     pfs_err_message());
}

static int save(struct pfs_io *io, const struct sk_volume *v, bool sync)
{
    unsigned char data[FILE_BYTES];
    struct pfs_file *file;
    int err = io->ops->open(io, file_of(v).s, PFS_IO_RDWR, &file);

    if (err == PFS_ENOENT)
        err = io->ops->open(io, file_of(v).s, PFS_IO_RDWR | PFS_IO_CREATE, &file);
    if (err)
        return err;
    pfs_put64(data, v->root);
    pfs_put64(data + 8, pfs_checksum(data, 8));
    err = io->ops->pwritev(file, &(struct iovec){data, sizeof(data)}, 1, 0);
    if (!err && sync)
        err = io->ops->sync(file);
    io->ops->close(file);
    return err || !sync ? err : io->ops->sync_dir(io, pfs_path("volumes/%s", v->text).s);
}

void sk_root_note(struct pfs_safekeeper *sk, struct sk_volume *v, uint64_t root)
{
    if (root <= v->root || root > INT64_MAX)
        return;
    v->root = root;
    v->root_is_synced = false;
    (void)save(sk->io, v, false); /* sk_root_sync() tries again */
}

void sk_root_sync(struct pfs_safekeeper *sk, struct sk_volume *v)
{
    if (v->root == 0 || v->root_is_synced)
        return;
    v->root_is_synced = save(sk->io, v, true) == 0;
    if (!v->root_is_synced)
        pfs_log_warn("safekeeper", "can't save the number of a root: %s", pfs_err_message());
}

void sk_root_remove(struct pfs_safekeeper *sk, const struct sk_volume *v)
{
    (void)sk->io->ops->unlink(sk->io, file_of(v).s);
}
