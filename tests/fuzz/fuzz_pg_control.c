/* Any bytes as a control file of Postgres, as they are and with a right checksum in each place
 * where a version has it. What is accepted is safe to compute with. They are also
 * taken for the file of a replication slot. */
#include <assert.h>
#include <string.h>

#include "fs/postgres/crc32c.h"
#include "fs/postgres/logical_slots.h"
#include "fs/postgres/pg_control.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void decode(const uint8_t *bytes, size_t size)
{
    struct pfs_pg_control head, all;
    const int head_err = pfs_pg_control_decode(bytes, size, PFS_PG_CONTROL_HEAD, &head);
    const int err = pfs_pg_control_decode(bytes, size, PFS_PG_CONTROL_ALL, &all);

    assert(err == head_err || err == PFS_ENOTSUP);
    assert(head_err == 0 || head_err == PFS_ECORRUPT || head_err == PFS_ENOTSUP);
    assert(head_err || (head.state <= PFS_PG_IN_PRODUCTION && head.redo <= head.checkpoint &&
                        pfs_pg_control_timeline(&head) > 0));
    assert(err ? head.shape.segment_bytes == 0
               : pfs_pg_wal_shape_is_valid(&all.shape) && all.wal_level <= PFS_PG_WAL_LOGICAL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const size_t places[] = {280, 288, 292};
    uint8_t bytes[PFS_PG_CONTROL_BYTES] = {0};
    struct pfs_slot slot;

    assert(pfs_slot_decode(data, size, &slot) || !slot.persistent);
    decode(data, size);
    memcpy(bytes, data, size < sizeof(bytes) ? size : sizeof(bytes));
    for (size_t i = 0; i < sizeof(places) / sizeof(*places); i++) {
        const uint32_t crc = pfs_crc32c(0, bytes, places[i]);

        memcpy(bytes + places[i], &crc, sizeof(crc));
    }
    decode(bytes, sizeof(bytes));
    return 0;
}
