/* Any bytes as a piece of journal. What is accepted has the checksum and the length that it must
 * have. The first byte, if it is odd, has the header made to match what is behind it. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "fs/layout/journal_piece.h"

#define LEN 1000

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct pfs_segment_id whose = {.uuid = "uuid of a volum", .branch = 1};
    struct pfs_piece_ref piece = {.from = 0x1000000, .to = 0x1000000 + LEN};
    static const unsigned char zeros[LEN];
    struct pfs_buf object, out;

    pfs_buf_init(&object, PFS_PIECE_MAX);
    pfs_buf_init(&out, LEN);
    assert(pfs_piece_encode(&whose, &piece, zeros, &object) == 0);
    if (size > 0 && (data[0] & 1)) {
        object.len = PFS_PIECE_HEADER;
        pfs_put64(object.data + 56, size - 1);
    } else {
        object.len = 0;
    }
    if (size > 1)
        assert(pfs_buf_add(&object, data + 1, size - 1) == 0);
    if (pfs_piece_decode("x", &whose, &piece, object.data, object.len, &out) == 0) {
        assert(out.len == LEN);
        assert(pfs_checksum(out.data, out.len) == piece.checksum);
    } else {
        assert(out.len == 0 && pfs_err_message()[0]);
    }
    pfs_buf_release(&object);
    pfs_buf_release(&out);
    return 0;
}
