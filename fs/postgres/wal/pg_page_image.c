/* Decompresses page images. pglz exists only inside Postgres, so it is decoded here. Its data
 * consists of literal bytes and of matches, which repeat earlier output.
 *
 * Each bit of a control byte, from the lowest, announces a literal (0) or a match (1). A
 * match has its length less 3 in the low half of its first byte, and its distance in the high half
 * and the second byte. If the length is 18, a third byte adds to it. */
#include "fs/postgres/wal/pg_page_image.h"

#include <lz4.h>
#include <string.h>
#include <zstd.h>

struct unpacking {
    const unsigned char *in, *in_end;
    unsigned char *out;
    size_t done_bytes, out_bytes;
    bool failed;
};

static unsigned next_byte(struct unpacking *u)
{
    u->failed |= u->in == u->in_end;
    return u->failed ? 0 : *u->in++;
}

static void add_literals(struct unpacking *u, size_t n)
{
    u->failed |= n > (size_t)(u->in_end - u->in) || n > u->out_bytes - u->done_bytes;
    if (u->failed)
        return;
    memcpy(u->out + u->done_bytes, u->in, n);
    u->in += n;
    u->done_bytes += n;
}

static void add_match(struct unpacking *u, size_t distance, size_t n)
{
    u->failed |= distance == 0 || distance > u->done_bytes || n > u->out_bytes - u->done_bytes;
    for (; n > 0 && !u->failed; n--, u->done_bytes++)
        u->out[u->done_bytes] = u->out[u->done_bytes - distance];
}

static void unpack_pglz(struct unpacking *u)
{
    /* The bit above those of the control byte tells when they are used up. */
    for (unsigned control = 1; u->in < u->in_end && !u->failed; control >>= 1) {
        if (control == 1)
            control = next_byte(u) | 0x100;
        if (control & 1) {
            const unsigned first = next_byte(u), distance = (first & 0xF0) << 4 | next_byte(u);
            const unsigned n = (first & 0x0F) + 3;

            add_match(u, distance, n == 18 ? n + next_byte(u) : n);
        } else {
            add_literals(u, 1);
        }
    }
}

bool pfs_pg_page_image_restore(const struct pfs_pg_block_ref *block, unsigned char *page,
                               size_t page_bytes)
{
    const size_t hole_at = block->hole_at;
    const size_t hole_bytes =
        block->compression == PFS_PG_PLAIN ? page_bytes - block->image_bytes : block->hole_bytes;
    struct unpacking u = {.in = block->image,
                          .in_end = block->image + block->image_bytes,
                          .out = page,
                          .out_bytes = page_bytes - hole_bytes};

    if (hole_bytes > page_bytes || hole_at > u.out_bytes)
        return false;
    if (block->compression == PFS_PG_PLAIN)
        add_literals(&u, block->image_bytes);
    else if (block->compression == PFS_PG_PGLZ)
        unpack_pglz(&u);
    else if (block->compression == PFS_PG_LZ4)
        u.done_bytes = (size_t)LZ4_decompress_safe((const char *)block->image, (char *)page,
                                                   block->image_bytes, (int)u.out_bytes);
    else
        u.done_bytes = ZSTD_decompress(page, u.out_bytes, block->image, block->image_bytes);
    if (u.failed || u.done_bytes != u.out_bytes)
        return false;
    memmove(page + hole_at + hole_bytes, page + hole_at, u.out_bytes - hole_at);
    memset(page + hole_at, 0, hole_bytes);
    return true;
}
