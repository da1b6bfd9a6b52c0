#include "pg/wire/framer.h"

#include <assert.h>

#include "base/bytes.h"

enum pfs_pg_frame_result pfs_pg_frame(const unsigned char *bytes, size_t len,
                                      struct pfs_pg_message *out)
{
    *out = (struct pfs_pg_message){0};
    if (len < PFS_PG_HEADER_BYTES)
        return PFS_FRAME_PARTIAL_HEADER;
    const uint32_t length = pfs_pg_get32(bytes + 1);

    if (length < sizeof(length))
        return PFS_FRAME_INVALID;
    out->type = (char)bytes[0];
    out->body = (const char *)bytes + PFS_PG_HEADER_BYTES;
    out->len = length - sizeof(length);
    return len < pfs_pg_message_size(out) ? PFS_FRAME_PARTIAL_BODY : PFS_FRAME_COMPLETE;
}

/* The size of the current message; until its header is complete, only that of the header. */
static size_t known_size(const struct pfs_pg_framer *f)
{
    struct pfs_pg_message m;

    (void)pfs_pg_frame(f->prefix, f->prefix_len, &m);
    return pfs_pg_message_size(&m);
}

size_t pfs_pg_framer_advance(struct pfs_pg_framer *f, const unsigned char *bytes, size_t len)
{
    if (pfs_pg_framer_at_boundary(f))
        f->prefix_len = 0;
    const size_t n = pfs_min64(len, known_size(f) - f->offset);

    assert(n > 0);
    for (size_t i = 0; i < n && f->prefix_len < sizeof(f->prefix); i++)
        f->prefix[f->prefix_len++] = bytes[i];
    f->offset += n;
    if (f->offset == known_size(f))
        f->offset = 0;
    return n;
}
