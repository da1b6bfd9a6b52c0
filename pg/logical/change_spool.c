#include "pg/logical/change_spool.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/bytes.h"

#define KEEPALIVE UINT64_MAX /* as a length */

/* Before each message's data. */
struct header {
    pfs_lsn lsn;
    uint64_t len_bytes;
};

void pfs_change_spool_init(struct pfs_change_spool *spool, const char *dir, uint64_t capacity_bytes)
{
    *spool = (struct pfs_change_spool){.fd = open(dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600),
                                       .capacity_bytes = capacity_bytes};
    pfs_buf_init(&spool->tail, PFS_CHANGE_SPOOL_MEMORY_BYTES);
    pfs_buf_init(&spool->message, capacity_bytes + PFS_CHANGE_SPOOL_MEMORY_BYTES);
}

void pfs_change_spool_release(struct pfs_change_spool *spool)
{
    pfs_close_quietly(spool->fd);
    pfs_buf_release(&spool->tail);
    pfs_buf_release(&spool->message);
}

/* --- adding ----------------------------------------------------------------------------------- */

static size_t until_wrap(const struct pfs_change_spool *spool, uint64_t offset, size_t len_bytes)
{
    return pfs_min64(len_bytes, spool->capacity_bytes - offset % spool->capacity_bytes);
}

/* Append bytes to the file, apart from those that are forgotten already. */
static bool store(struct pfs_change_spool *spool, const void *data, size_t len_bytes)
{
    const uint64_t start = spool->stored;

    spool->stored += len_bytes;
    if (spool->first >= spool->stored)
        return true;
    if (spool->stored - spool->first > spool->capacity_bytes)
        return false;
    for (uint64_t at = pfs_max64(start, spool->first); at < spool->stored;) {
        const ssize_t n =
            pwrite(spool->fd, (const char *)data + (at - start),
                   until_wrap(spool, at, spool->stored - at), (off_t)(at % spool->capacity_bytes));

        if (n <= 0)
            return false;
        at += (uint64_t)n;
        spool->has_written = true;
    }
    return true;
}

static bool append(struct pfs_change_spool *spool, const void *data, size_t len_bytes)
{
    if (spool->tail.len + len_bytes > PFS_CHANGE_SPOOL_MEMORY_BYTES) {
        if (!store(spool, spool->tail.data, spool->tail.len))
            return false;
        spool->tail.len = 0;
    }
    if (len_bytes > PFS_CHANGE_SPOOL_MEMORY_BYTES)
        return store(spool, data, len_bytes);
    return pfs_buf_add(&spool->tail, data, len_bytes) == 0;
}

void pfs_change_spool_add(struct pfs_change_spool *spool, const struct pfs_pg_wal_message *m)
{
    const struct header header = {m->lsn, m->data ? m->len_bytes : KEEPALIVE};

    assert(spool->next == spool->end);
    spool->end += sizeof(header) + m->len_bytes;
    spool->next = spool->end;
    if (!append(spool, &header, sizeof(header)) ||
        (m->data && !append(spool, m->data, m->len_bytes)))
        pfs_change_spool_clear(spool);
}

/* --- forgetting ------------------------------------------------------------------------------- */

void pfs_change_spool_trim(struct pfs_change_spool *spool, uint64_t offset)
{
    assert(offset <= spool->next);
    spool->first = pfs_max64(spool->first, offset);
    if (spool->has_written && spool->first >= spool->stored)
        spool->has_written = ftruncate(spool->fd, 0) != 0;
}

void pfs_change_spool_clear(struct pfs_change_spool *spool)
{
    spool->tail.len = 0;
    spool->next = spool->stored = spool->end;
    pfs_change_spool_trim(spool, spool->end);
}

/* --- reading again ---------------------------------------------------------------------------- */

bool pfs_change_spool_seek(struct pfs_change_spool *spool, uint64_t offset)
{
    assert(offset <= spool->end);
    if (offset < spool->first)
        return false;
    spool->next = offset;
    return true;
}

static int take(struct pfs_change_spool *spool, void *out, size_t len_bytes)
{
    const uint64_t until = spool->next + len_bytes;
    char *to = out;

    assert(until <= spool->end);
    while (spool->next < pfs_min64(until, spool->stored)) {
        const size_t wanted = pfs_min64(until, spool->stored) - spool->next;
        const ssize_t n = pread(spool->fd, to, until_wrap(spool, spool->next, wanted),
                                (off_t)(spool->next % spool->capacity_bytes));

        if (n <= 0)
            return pfs_fail_errno(n ? errno : EIO, "reading the spool of changes");
        to += n;
        spool->next += (uint64_t)n;
    }
    if (spool->next < until)
        memcpy(to, spool->tail.data + (spool->next - spool->stored), until - spool->next);
    spool->next = until;
    return 0;
}

int pfs_change_spool_read(struct pfs_change_spool *spool, struct pfs_pg_wal_message *out)
{
    struct header header = {0};
    int err;

    if (spool->next == spool->end)
        return 0;
    if ((err = take(spool, &header, sizeof(header))))
        return err;
    *out = (struct pfs_pg_wal_message){.lsn = header.lsn};
    if (header.len_bytes == KEEPALIVE)
        return 1;
    spool->message.len = 0;
    out->len_bytes = header.len_bytes;
    out->data = pfs_buf_extend(&spool->message, out->len_bytes + 1);
    if (!out->data)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = take(spool, out->data, out->len_bytes);
    return err ? err : 1;
}
